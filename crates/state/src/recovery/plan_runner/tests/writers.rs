//! The writer's identity under edits, deletions and losses, and writers that plans promote.

use holdfast_failover::answer::{Code, Kind, answer};
use holdfast_failover::decision::Cause;
use holdfast_failover::observation::ObserverState::{Down, Up};
use holdfast_failover::overrides::Order;
use holdfast_failover::steer::Client;

use super::switchovers::{drain, exclusive};
use super::*;
use crate::regions::registry::ZoneMove;

/// Returns a service without hooks that has failed over to us, and whose pool eu is up again.
fn failed_over() -> Site {
    let mut site = Site::with([exclusive(false)].into());
    site.see("db", &["eu"], Down);
    site.end_lease();
    site.see("db", &["eu"], Up);
    assert_eq!(site.published(), "us");
    site
}

fn edit(site: &mut Site, change: fn(&mut Service)) -> Result<Reply, Rejection> {
    let mut service = exclusive(false);
    change(&mut service);
    site.apply(person("ann"), Command::ApplyService { service, if_revision: None })
}

fn release(site: &mut Site, actor: Actor) -> Result<Reply, Rejection> {
    let service: ServiceId = named("db");
    let grant = site.state.data.authorizations.get(&service).expect("a grant");
    let (endpoint, epoch) = (grant.holder.endpoint.clone(), grant.epoch);
    site.apply(actor, Command::ReleaseAuthorization { service, endpoint, epoch })
}

fn delete(site: &mut Site) {
    site.must(Command::DeleteService { id: named("db"), if_revision: None });
}

#[test]
fn no_edit_returns_to_the_former_writer_with_or_without_a_deletion() {
    let edits: [fn(&mut Service); 7] = [
        |_| {},
        |it| it.pools[1].name = named("west"),
        |it| it.pools[1].endpoints[0].name = named("west"),
        |it| it.pools[1].endpoints[0].port = 81,
        |it| it.checks[0].name = named("other"),
        |it| (it.pools[0].name, it.pools[1].name) = (named("us"), named("eu")),
        |it| {
            (it.pools[0].endpoints[0].name, it.pools[1].endpoints[0].name) =
                (named("us"), named("eu"))
        },
    ];
    for (change, is_deleted) in edits.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut site = failed_over();
        if is_deleted {
            delete(&mut site);
        }
        edit(&mut site, change).expect("possible");
        site.end_lease();
        site.pass(MINUTE);
        assert_eq!(site.published(), "us");
    }
}

#[test]
fn a_manifest_cannot_remove_the_writer_and_a_deletion_makes_it_unknown() {
    let (mut site, without_us) = (failed_over(), |it: &mut Service| it.pools.truncate(1));
    let refusal = edit(&mut site, without_us).expect_err("us has the data");
    assert!(format!("{refusal:?}").contains("holdfast switchover db --to POOL"));
    delete(&mut site);
    site.end_lease();
    edit(&mut site, without_us).expect("possible");
    site.end_lease();
    assert_eq!((site.published(), site.is_down()), (String::new(), true));
    site.switchover("eu", false).expect_err("it needs force");
    let guard = Actor::new(ActorKind::Workload, "eu");
    release(&mut site, guard.clone()).expect("a guard reports that its server has stopped");
    let request =
        holdfast_failover::placement::SteerRequest::Switchover { pool: named("eu"), force: true };
    let (service, reason, overriding) = (named("db"), "x".into(), Vec::new());
    site.apply(guard, Command::Steer { service, request, reason, overriding })
        .expect_err("only a person names the writer");
    assert_eq!(site.published(), "");
    site.switchover("eu", true).expect("possible");
    assert_eq!((site.published(), site.is_down()), ("eu".into(), false));
}

#[test]
fn the_writer_follows_its_name_to_another_service_after_its_lease() {
    let (mut site, renamed) = (failed_over(), |it: &mut Service| it.id = named("orders"));
    delete(&mut site);
    edit(&mut site, renamed).expect_err("us may still write");
    site.end_lease();
    edit(&mut site, renamed).expect("possible");
    assert_eq!(site.published(), "us");
}

#[test]
fn the_writer_and_its_generation_move_with_the_zone() {
    let (mut site, apex) = (failed_over(), zone().name);
    *site.state.data.unindexed().generation = 7;
    site.checker = None;
    delete(&mut site);
    site.state.check_writers_stopped(&apex).expect_err("us may still write");
    site.end_lease();
    let mut other = Site::with(Vec::new());
    other.state.replace_writers(&apex, site.state.writers_within(&apex));
    edit(&mut other, |_| {}).expect("possible");
    assert_eq!(
        (other.published(), other.state.view().generation_of(Some(&named("db")))),
        ("us".into(), 7)
    );
}

#[test]
fn a_zone_that_was_lost_has_higher_numbers_no_nxdomain_and_no_writer() {
    let (mut site, apex) = (Site::with(Vec::new()), zone().name);
    site.must(Command::DeleteZone { name: apex.clone() });
    site.must(Command::MoveZone(ZoneMove::Learn {
        apex: apex.clone(),
        owner: GroupId(1),
        epoch: 2,
        declined: String::new(),
    }));
    site.must(Command::ApplyZone { zone: zone(), if_revision: None });
    assert!(site.state.data.zones[&apex].serial() > 100_000_000);
    edit(&mut site, |_| {}).expect("possible");
    site.end_lease();
    assert_eq!((site.published(), site.is_down()), (String::new(), true));
    site.switchover("us", true).expect("possible");
    assert_eq!(site.published(), "us");
    assert!(site.state.view().generation_of(Some(&named("db"))) > 1_000_000_000_000);
    for code in [Code::ServerFailure, Code::NameError] {
        assert_eq!(
            answer(
                &site.state.view().answers,
                &named("shop.example.test"),
                Kind::A,
                &Client::anybody(0)
            )
            .code,
            code
        );
        site.pass(16 * MINUTE);
    }
}

#[test]
fn removing_the_fence_ends_no_open_withdrawal() {
    let mut site = Site::with(Vec::new());
    edit(&mut site, |it| {
        it.failover
            .exclusive
            .iter_mut()
            .for_each(|it| (it.guarded, it.fence) = (false, Some(named("pg"))))
    })
    .expect("possible");
    site.pin("db", "us", MINUTE);
    edit(&mut site, |it| it.failover.exclusive.iter_mut().for_each(|it| it.guarded = false))
        .expect("possible");
    site.end_lease();
    assert_eq!(site.published(), "");
}

/// Returns a database whose plan `away` demotes, switches and promotes.
fn planned() -> Site {
    with_plan(Site::with([exclusive(false)].into()))
}

fn with_plan(mut site: Site) -> Site {
    let steps = json!([
        { "type": "hook", "name": "demote", "hook": "pg", "ungraceful": "skip" },
        { "type": "switch" },
        { "type": "hook", "name": "promote", "hook": "pg" },
    ]);
    site.plan(
        "away",
        json!({ "services": ["db"], "from": "eu", "to": "us", "trigger": "auto", "steps": steps }),
    );
    site
}

#[test]
fn overrides_do_not_move_a_writer_past_its_plan() {
    let mut site = planned();
    for order in [drain("eu"), Order::Pin(named("us"))] {
        let refusal = site.override_db(order).expect_err("nothing would promote us");
        assert!(format!("{refusal:?}").contains("holdfast plan run away"));
    }
    for order in [drain("us"), Order::Pin(named("eu"))] {
        site.override_db(order).expect("the writer stays");
    }
}

#[test]
fn a_plan_demotes_nothing_for_a_move_that_is_held() {
    let holds: [fn(&mut Site); 4] = [
        |site| site.must(Command::Pause { reason: "x".into(), lasting: MINUTE }),
        |site| site.pin("db", "eu", MINUTE),
        |site| site.see("db", &["us"], Down),
        |site| assert!(site.override_db(drain("us")).is_ok()),
    ];
    for hold in holds {
        let mut site = planned();
        hold(&mut site);
        site.start(RunOf::Plan(named("away"))).expect("possible");
        site.is(RunState::Blocked, "the writer stays");
        assert!(site.calls().is_empty());
    }
}

#[test]
fn a_rollback_after_the_demotion_promotes_the_writer_again() {
    let mut site = planned();
    site.start(RunOf::Plan(named("away"))).expect("possible");
    site.must(Command::Pause { reason: "x".into(), lasting: MINUTE });
    site.answer("demote", 0);
    site.change(RunChange::Rollback);
    assert_eq!(site.answer("promote", 0).to.pool, Some(named("eu")));
    assert!(site.service("db").write_outage().is_none());
}

#[test]
fn a_crash_is_a_failure_until_the_plan_has_promoted_and_the_missing_way_back_is_found() {
    let mut site = planned();
    site.see("db", &["eu"], Down);
    site.end_lease();
    assert_eq!((site.is_down(), site.last_cause()), (true, Some(Cause::Failed)));
    site.answer("promote", 0);
    assert!(!site.is_down());
    site.pass(2 * SECOND);
    assert!(
        format!("{:?}", site.state.data.readiness)
            .contains("no plan with a trigger fails db over from pool us")
    );
}

#[test]
fn a_writer_whose_plan_was_deleted_is_not_taken_for_promoted() {
    let mut site = planned();
    site.must(Command::DeleteResource {
        key: holdfast_ops::resource::RecoveryPlan::key(&named("away")),
        if_revision: None,
    });
    site.see("db", &["eu"], Down);
    site.end_lease();
    assert_eq!((site.published(), site.is_down()), ("eu".into(), true));
    site.switchover("us", false).expect_err("nothing would promote us");
    site.switchover("us", true).expect("possible");
    site.end_lease();
    assert!(!site.is_down());
}

#[test]
fn a_writer_that_fails_while_it_is_declared_again_is_fenced() {
    let fenced = |it: &mut Service| {
        it.failover
            .exclusive
            .iter_mut()
            .for_each(|it| (it.guarded, it.fence) = (false, Some(named("pg"))))
    };
    let mut site = Site::with(Vec::new());
    edit(&mut site, fenced).expect("possible");
    let (name, region, peer_address, api_address) = Default::default();
    let silent = crate::cluster::membership::Member {
        name,
        region,
        peer_address,
        api_address,
        directory: 0,
    };
    site.checker = None;
    site.state.take_membership(
        site.state.index() + 1,
        [(AgentId(1), silent)].into(),
        [AgentId(1)].into(),
        false,
    );
    delete(&mut site);
    edit(&mut site, fenced).expect("possible");
    site.pin("db", "us", MINUTE);
    site.end_lease();
    assert_eq!(site.published(), "");
    assert!(site.state.data.calls.open.values().any(|call| call.action == "fence"));
}

#[test]
fn a_triggered_run_ends_if_the_writer_recovers_while_its_lag_is_checked() {
    let mut site = planned();
    let steps = json!([{ "type": "lag", "hook": "pg", "max_lag": "1s" }, { "type": "switch" }]);
    site.plan(
        "away",
        json!({ "services": ["db"], "from": "eu", "trigger": "auto", "steps": steps }),
    );
    site.see("db", &["eu"], Down);
    site.refuse("lag");
    site.see("db", &["eu"], Up);
    site.is(RunState::Aborted, "the writer works again");
}

#[test]
fn neither_a_fence_nor_a_release_overtakes_a_cancelled_promotion_step() {
    let mut site = Site::with(Vec::new());
    edit(&mut site, |it| {
        let rules = it.failover.exclusive.as_mut().expect("exclusive");
        (rules.guarded, rules.fence) = (false, Some(named("pg")));
    })
    .expect("possible");
    site.see("db", &POOLS, Up);
    let mut site = with_plan(site);
    site.start(RunOf::Plan(named("away"))).expect("possible");
    site.answer("demote", 0);
    release(&mut site, person("ann")).expect("possible");
    site.end_lease();
    let (id, change) =
        (site.calls()[0].id, crate::recovery::hook_call::CallChange::Claim { claim: 1 });
    site.must(Command::ChangeCall { agent: AgentId(1), id, change });
    site.change(RunChange::Abort);
    site.switchover("eu", true).expect("possible");

    let fences = |site: &Site| site.state.data.calls.open.values().any(|it| it.action == "fence");
    site.end_lease();
    assert!(!fences(&site));
    release(&mut site, person("ann")).expect_err("the hook may still promote us");
    site.pass(70 * MINUTE);
    site.end_lease();
    assert!(fences(&site));
    release(&mut site, person("ann")).expect("the hook has timed out");
}

#[test]
fn a_name_that_a_writer_has_left_gives_its_next_service_no_writer() {
    for is_deleted in [false, true] {
        let mut site = failed_over();
        if is_deleted {
            delete(&mut site);
        }
        edit(&mut site, |it| it.dns.name = named("new.example.test")).expect("possible");
        site.end_lease();
        edit(&mut site, |it| it.id = named("orders")).expect("possible");
        site.end_lease();
        assert_eq!((site.published(), site.serves("db")), (String::new(), "us".into()));
        assert_eq!(site.alerts_of("ServiceDown"), ["ServiceDown/orders"]);
        let preview = site.state.preview_order(&named("orders"), &Order::Pin(named("eu")), MINUTE);
        assert!(preview.expect("possible").is_empty(), "no override names a writer");
    }
}

#[test]
fn a_service_that_returns_to_an_earlier_name_keeps_its_last_writer() {
    let mut site = failed_over();
    edit(&mut site, |it| it.dns.name = named("new.example.test")).expect("possible");
    site.switchover("eu", false).expect("possible");
    site.end_lease();
    delete(&mut site);
    edit(&mut site, |_| {}).expect("possible");
    site.end_lease();
    assert_eq!(site.published(), "eu");
}

#[test]
fn an_outage_names_the_error_of_the_fence() {
    let mut site = Site::with(Vec::new());
    edit(&mut site, |it| {
        let rules = it.failover.exclusive.as_mut().expect("exclusive");
        (rules.guarded, rules.fence) = (false, Some(named("pg")));
    })
    .expect("possible");
    site.pin("db", "us", MINUTE);
    let fence = site.state.data.calls.open.values().find(|it| it.action == "fence").cloned();
    site.report(&fence.expect("called"), CallResult::new(CallStatus::Refused, "no power switch"));
    let cause = &site.service("db").write_outage().expect("nobody writes").cause;
    assert!(cause.contains("no power switch"), "{cause}");
    release(&mut site, person("ann")).expect("possible");
    site.end_lease();
    assert_eq!(site.state.writer_of(&named("db")).expect("exclusive").refusal, "");
}

#[test]
fn a_promotion_step_that_began_under_an_earlier_grant_is_repeated() {
    let mut site = planned();
    site.see("db", &["eu"], Down);
    site.end_lease();
    edit(&mut site, |it| it.pools[1].endpoints[0].name = named("west")).expect("possible");
    site.end_lease();
    site.answer("promote", 0);
    assert!(site.is_down());
    site.pass(SECOND);
    site.answer("promote", 0);
    assert!(site.service("db").write_outage().is_none());
}
