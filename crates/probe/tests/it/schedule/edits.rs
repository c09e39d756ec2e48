//! An edit of a service renews and repeats only what it affects.

use holdfast_failover::latency::{band, micros};
use holdfast_failover::opinions::{CountedOpinions, OpinionState};
use holdfast_types::BootId;
use holdfast_types::small_map::SmallMap;
use holdfast_watch::WatchExt as _;

use super::*;

fn shop_status(view: &mut View) -> &mut ServiceStatus {
    Arc::make_mut(view.services.get_mut(&a().service).expect("declared"))
}

fn recorded(observation: &Observation) -> OpinionState {
    OpinionState {
        state: observation.state,
        failure: None,
        since: observation.since,
        band: band(observation.latency),
        sequence: 1,
        boot: BootId(1),
        recorded_at: Timestamp(0),
        abstention: None,
        latency_us: Some(micros(observation.latency)),
        vote: None,
        role: None,
        drill_fault: None,
        failure_percent: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn an_opinion_is_repeated_only_if_the_group_lacks_it() {
    let stage = Stage::of(&[one()]);
    let current = recorded(&stage.changes().await[0]);
    let outdated = OpinionState { state: ObserverState::Down, ..current.clone() };
    let region = Some(RegionName::new("eu").expect("valid"));
    for (case, observer, opinion, region, repeated) in [
        ("recorded", 1, &current, &region, 0),
        ("outdated", 1, &outdated, &region, 1),
        ("void", 1, &current, &None, 1),
        ("missing", 2, &current, &region, 1),
    ] {
        let opinions: SmallMap<_, _> = [(AgentId(observer), opinion.clone())].into_iter().collect();
        let mut latest = view(&[one()]);
        let status = shop_status(&mut latest);
        status.endpoints[0].checks[0].opinions =
            CountedOpinions::new(opinions.into(), Arc::from([region.clone()]));
        stage.digest.resend_unrecorded_opinions(status, AgentId(1));
        assert_eq!(stage.digest.take_changes().len(), repeated, "{case}");
    }
}

fn large_service() -> Service {
    let endpoints = (0..20).map(|n| place(&format!("e{n}"), n)).collect();
    service("shop", endpoints, vec![tcp_check()])
}

/// Returns what is probed during the next seconds.
async fn next_probes(stage: &Stage) -> BTreeMap<Target, Arc<ProbeSpec>> {
    sleep(ms(10)).await;
    stage.script.forget();
    sleep(2 * SECOND).await;
    let probes = stage.script.probes.lock().expect("nobody panics with it");
    probes.iter().map(|(_, spec)| (spec.target.clone(), spec.clone())).collect()
}

#[tokio::test(start_paused = true)]
async fn a_registration_renews_one_target_and_frees_the_former_declaration() {
    let mut shop = large_service();
    let stage = Stage::of(std::slice::from_ref(&shop));
    let former =
        Arc::downgrade(&stage.view.current().services.get(&shop.id).expect("declared").spec);
    let before = next_probes(&stage).await;
    shop.pools[0].endpoints.remove(3);
    shop.pools[0].endpoints.push(place("e3", 99));
    stage.view.send_replace(Arc::new(view(&[shop])));
    let mut renewed = next_probes(&stage).await;
    renewed.retain(|target, spec| !Arc::ptr_eq(spec, &before[target]));
    let moved = target("shop", "e3");
    assert_eq!(renewed.keys().collect::<Vec<_>>(), [&moved]);
    assert!(std::ptr::eq(&*renewed[&moved].check, &*before[&moved].check));
    assert_eq!(former.strong_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_edited_service_is_probed_like_a_new_one() {
    type Edit = fn(&mut Service);
    let edits: [(u64, Edit); 9] = [
        (1, |shop| shop.pools[0].endpoints.push(place("new", 50))),
        (1, |shop| drop(shop.pools[0].endpoints.remove(0))),
        (1, |shop| shop.pools[0].endpoints[5].port += 1),
        (1, |shop| shop.pools[0].endpoints[6].weight += 1),
        (1, |shop| shop.dns.name = DnsName::new("other.test").expect("valid")),
        (1, |shop| shop.checks[0].fall += 1),
        (2, |_| {}),
        (2, |shop| shop.pools[0].endpoints.truncate(2)),
        (2, |shop| *shop = large_service()),
    ];
    let fingerprints = |stage: &Stage| -> Vec<_> {
        stage.digest.full().into_iter().map(|it| (it.target, it.fingerprint)).collect()
    };
    let mut shop = [large_service()];
    let edited = Stage::of(&shop);
    sleep(2 * SECOND).await;
    for (number, (revision, edit)) in edits.into_iter().enumerate() {
        edit(&mut shop[0]);
        edited.view.send_replace(Arc::new(declared_at(revision, &shop)));
        let fresh = Stage::new(declared_at(revision, &shop), SchedulerConfig::default());
        assert_eq!(next_probes(&edited).await, next_probes(&fresh).await, "edit {number}");
        assert_eq!(fingerprints(&edited), fingerprints(&fresh), "edit {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn all_probes_need_ipv4_once_the_service_cannot_answer_with_a_cname() {
    let stage = Stage::of(&[large_service()]);
    sleep(2 * SECOND).await;
    let mut at_apex = view(&[large_service()]);
    shop_status(&mut at_apex).allows_cname = false;
    stage.view.send_replace(Arc::new(at_apex));
    assert_eq!(next_probes(&stage).await.values().filter(|spec| spec.needs_ipv4).count(), 20);
}
