//! What an observer probes: the services that select it, at which address, and with which hints.

use holdfast_types::spec::{CheckEffect, ObserverSelection, PromqlCheck};
use holdfast_watch::WatchExt as _;

use super::*;

/// A view in which `n1` is in a region, and is the second of two observers.
fn from_region(region: &str, service: &Service) -> View {
    let observer = |id, name| {
        let (id, region) = (AgentId(id), RegionName::new(region).expect("valid"));
        (id, Agent { id, name: agent(name), region, observer: true, heard: None })
    };
    let agents = Arc::new(BTreeMap::from([observer(1, "n0"), observer(2, "n1")]));
    View { agents, ..view(std::slice::from_ref(service)) }
}

async fn first_probe(service: &Service) -> Arc<ProbeSpec> {
    let stage = Stage::new(from_region("eu", service), SchedulerConfig::default());
    sleep(2 * SECOND).await;
    stage.script.probes.lock().expect("nobody panics with it")[0].1.clone()
}

#[tokio::test(start_paused = true)]
async fn an_observer_probes_only_the_pools_for_which_it_is_selected() {
    let region = |name| RegionName::new(name).expect("valid");
    let mut shop = one();
    shop.pools[0].region = Some(region("eu"));
    let regions = vec![region("eu"), region("us")];
    let selection = ObserverSelection { regions, agents: vec![], outside_region: true };
    shop.quorum.observers = Some(Box::new(selection));
    let stage = Stage::of(std::slice::from_ref(&shop));
    for (region, is_selected) in [("eu", false), ("us", true), ("ap", false)] {
        stage.view.send_replace(Arc::new(from_region(region, &shop)));
        sleep(SECOND).await;
        stage.script.forget();
        sleep(3 * SECOND).await;
        assert_eq!(stage.script.count() > 0, is_selected, "{region}");
        assert_eq!(stage.state(&a()).is_some(), is_selected, "{region}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_with_an_address_is_probed_there_and_under_that_name() {
    let mut shop = one();
    shop.checks[0].effect = CheckEffect::Advisory;
    shop.checks[0].address = Some("status.vendor.test".parse().expect("valid"));
    let probe = first_probe(&shop).await;
    assert_eq!(Some(&probe.endpoint.address), shop.checks[0].address.as_ref());
    assert_eq!((probe.service.as_str(), probe.endpoint.port), ("status.vendor.test", 80));
}

#[tokio::test(start_paused = true)]
async fn an_observer_starts_with_the_prometheus_server_at_its_own_position() {
    let servers = ["http://p0.test", "http://p1.test", "http://p2.test"].map(String::from).to_vec();
    let promql = check(CheckKind::Promql(PromqlCheck { servers, ..PromqlCheck::default() }));
    let probe = first_probe(&service("shop", vec![place("a", 1)], vec![promql])).await;
    let CheckKind::Promql(probed) = &probe.check.kind else { panic!("{probe:?}") };
    assert_eq!(probed.servers, ["http://p1.test", "http://p2.test", "http://p0.test"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_required_check_hints_at_its_failures() {
    for effect in [CheckEffect::Required, CheckEffect::Advisory, CheckEffect::Shadow] {
        let stage = Stage::of(&[service(
            "shop",
            vec![place("a", 1)],
            vec![Check { effect, ..tcp_check() }],
        )]);
        sleep(3 * SECOND).await;
        stage.script.set("a", Does::Refuse);
        sleep(3 * SECOND).await;
        assert_eq!(stage.state(&a()), Some(ObserverState::Down));
        assert_eq!(stage.digest.take_suspects().is_empty(), effect != CheckEffect::Required);
    }
}

#[tokio::test(start_paused = true)]
async fn probes_borrow_their_check_from_the_view_until_they_change_it() {
    let stage = Stage::of(&[service("shop", vec![place("a", 1)], vec![tcp_check()])]);
    sleep(2 * SECOND).await;
    let view = stage.view.current();
    let declared = &view.services.get(&a().service).expect("declared").spec.checks[0];
    let probe = stage.script.probes.lock().expect("nobody panics with it")[0].1.clone();
    assert!(std::ptr::eq(&*probe.check, declared));
    let mut changed = probe.check.clone();
    changed.rise += 1;
    assert_eq!(*changed, Check { rise: declared.rise + 1, ..declared.clone() });
}

#[tokio::test(start_paused = true)]
async fn an_equal_view_frees_the_former_declarations_and_keeps_the_results() {
    let stage = Stage::of(&[one()]);
    sleep(3 * SECOND).await;
    let former =
        Arc::downgrade(&stage.view.current().services.get(&a().service).expect("declared").spec);
    assert_eq!(stage.digest.take_changes().len(), 1);
    stage.view.send_replace(Arc::new(view(&[one()])));
    sleep(3 * SECOND).await;
    stage.script.forget();
    assert_eq!(former.strong_count(), 0);
    assert_eq!(stage.state(&a()), Some(ObserverState::Up));
    assert!(stage.digest.take_changes().is_empty());
}
