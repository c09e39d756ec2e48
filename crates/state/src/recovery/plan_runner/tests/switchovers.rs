//! The switchover of a database that declares a hook, whatever asks for it.

use holdfast_failover::answer::{AnswerData, Kind, answer};
use holdfast_failover::decision::Cause;
use holdfast_failover::observation::ObserverState::{Down, Up};
use holdfast_failover::overrides::TrafficGoal;
use holdfast_failover::overrides::{Order, Scope};
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::steer::Client;
use holdfast_types::spec::{Exclusive, Failback, Mode, SwitchoverRules};

use super::*;

pub(super) fn exclusive(has_hook: bool) -> Service {
    let mut service = declared("db");
    let switchover = has_hook.then(|| SwitchoverRules { hook: named("pg"), max_lag: None });
    service.failover.exclusive = Some(Exclusive { switchover, ..Exclusive::default() });
    service.failover.failback = Failback::Manual;
    service
}

pub(super) fn running(change: impl FnOnce(&mut Service)) -> Site {
    let mut service = exclusive(true);
    change(&mut service);
    let mut site = Site::with([service].into());
    assert_eq!(site.published(), "", "the first writer is verified first");
    site.answer("verify", 0);
    assert_eq!(site.published(), "eu");
    site
}

pub(super) fn drain(pool: &str) -> Order {
    Order::Drain(Scope::Pool(named(pool)))
}

impl Site {
    /// Returns the pool whose address DNS answers, or that address; empty for no answer.
    pub(super) fn published(&mut self) -> String {
        let found = answer(
            &self.state.view().answers,
            &named("db.example.test"),
            Kind::A,
            &Client::anybody(0),
        );
        let Some(AnswerData::Record(data)) = found.answers.first().map(|it| &it.data) else {
            return String::new();
        };
        data.to_string().replace("10.0.0.1", "eu").replace("10.0.0.2", "us")
    }

    pub(super) fn end_lease(&mut self) {
        let grants = self.state.data.authorizations.iter().map(|(id, it)| (id.clone(), it.epoch));
        self.must(Command::ExpireLeases { grants: grants.collect() });
        self.settle();
    }

    pub(super) fn steer_db(&mut self, request: SteerRequest) -> Result<Reply, Rejection> {
        let command = Command::Steer {
            service: named("db"),
            request,
            reason: "a test".into(),
            overriding: Vec::new(),
        };
        let result = self.apply(person("ann"), command);
        self.settle();
        result
    }

    pub(super) fn override_db(&mut self, order: Order) -> Result<Reply, Rejection> {
        self.steer_db(SteerRequest::Order {
            order,
            lasting: 60 * MINUTE,
            ticket: String::new(),
            failover: false,
        })
    }

    pub(super) fn switchover(&mut self, pool: &str, force: bool) -> Result<Reply, Rejection> {
        self.steer_db(SteerRequest::Switchover { pool: named(pool), force })
    }

    /// Lets the lease move, and the hook promote and verify its holder.
    #[track_caller]
    pub(super) fn takes_over(&mut self, pool: &str) {
        assert!(self.calls().is_empty(), "nothing is promoted before the old writer has stopped");
        self.end_lease();
        for action in ["promote", "verify"] {
            assert_eq!(self.published(), "");
            assert_eq!(self.answer(action, 0).to.pool, Some(named(pool)));
        }
        assert_eq!(self.published(), pool);
    }

    fn demotes(&mut self) {
        self.answer("lag", 0);
        self.answer("demote", 0);
    }

    pub(super) fn is_down(&self) -> bool {
        self.alerts_of("ServiceDown") == ["ServiceDown/db"]
    }

    pub(super) fn last_cause(&self) -> Option<Cause> {
        self.events.iter().rev().find_map(|event| match event {
            Event::SelectionChanged { cause, .. } => Some(*cause),
            _ => None,
        })
    }
}

#[test]
fn every_planned_request_takes_the_same_steps_and_pages_nobody() {
    type Request = fn(&mut Site) -> Result<Reply, Rejection>;
    let requests: [Request; 6] = [
        |site| site.switchover("us", false),
        |site| site.override_db(drain("eu")),
        |site| site.override_db(Order::Pin(named("us"))),
        |site| site.override_db(Order::ForceDown(Scope::Endpoint(named("eu")))),
        |site| {
            site.start(RunOf::Region {
                region: named("eu"),
                to: None,
                back: false,
                wave_size: None,
            })
        },
        |site| {
            site.plan("away", json!({ "services": ["db"], "steps": [{ "type": "switch" }] }));
            site.start(RunOf::Plan(named("away")))
        },
    ];
    for request in requests {
        let mut site = running(|_| {});
        request(&mut site).expect("possible");
        assert_eq!((site.published(), site.serves("db")), ("eu".into(), "eu".into()));
        site.demotes();
        site.takes_over("us");
        assert_eq!(site.answer("rejoin", 0).from.pool, Some(named("eu")));
        let pages =
            |key: String| key.starts_with("ServiceDown") || key.starts_with("FailoverBlocked");
        assert!(!site.state.data.alerts.keys().map(ToString::to_string).any(pages));
        assert!(site.state.data.runs.values().all(|run| run.state == RunState::Succeeded));
        site.pass(120 * MINUTE);
        assert_eq!((site.published(), site.calls().len()), ("us".into(), 0), "it never returns");
    }
}

#[test]
fn crashes_fail_over_in_both_directions_any_number_of_times() {
    let mut site = running(|_| {});
    for (from, to) in [("eu", "us"), ("us", "eu")].repeat(4) {
        site.see("db", &[from], Down);
        site.answer("lag", 1);
        assert!(site.is_down());
        site.takes_over(to);
        assert_eq!((site.is_down(), site.last_cause()), (false, Some(Cause::Failed)));
        site.see("db", &[from], Up);
        site.answer("rejoin", 0);
    }
}

#[test]
fn nothing_is_demoted_for_a_standby_that_lags() {
    let mut site = running(|_| {});
    site.switchover("us", false).expect("possible");
    site.answer("lag", 31);
    site.pass(MINUTE);
    assert!(site.calls().is_empty(), "a command is tried once");
    site.override_db(drain("eu")).expect("possible");
    site.answer("lag", 31);
    assert_eq!((site.published(), site.alerts_of("FailoverBlocked").len()), ("eu".into(), 1));
    site.pass(2 * SECOND);
    site.demotes();
    site.takes_over("us");
}

#[test]
fn a_failed_demotion_restores_the_writer_and_is_not_repeated_at_once() {
    let mut site = running(|_| {});
    site.override_db(drain("eu")).expect("possible");
    site.answer("lag", 0);
    site.refuse("demote");
    for action in ["promote", "verify", "rejoin"] {
        assert_eq!(site.answer(action, 0).to.pool, Some(named("eu")));
    }
    site.pass(4 * MINUTE);
    assert_eq!(
        (site.calls().len(), site.is_down(), site.alerts_of("FailoverBlocked").len()),
        (0, false, 1)
    );
    site.pass(MINUTE);
    site.demotes();
}

#[test]
fn a_target_that_dies_before_its_grant_restores_the_writer() {
    let mut site = running(|service| service.failover.mode = Mode::Manual);
    site.switchover("us", false).expect("possible");
    site.demotes();
    site.see("db", &["us"], Down);
    site.end_lease();
    assert_eq!(site.answer("promote", 0).to.pool, Some(named("eu")));
}

#[test]
fn only_a_promotion_that_changed_nothing_is_taken_back() {
    for status in [CallStatus::Refused, CallStatus::TimedOut] {
        let mut site = running(|_| {});
        site.override_db(drain("eu")).expect("possible");
        site.demotes();
        site.end_lease();
        site.end("promote", CallResult::new(status, "no"));
        if status == CallStatus::Refused {
            site.takes_over("eu");
            continue;
        }
        for _ in 0..3 {
            site.pass(10 * SECOND);
            assert_eq!((site.is_down(), site.serves("db")), (true, "us".into()));
            site.refuse("promote");
        }
    }
}

#[test]
fn a_standby_that_was_detached_takes_over_only_by_force() {
    let mut site = running(|_| {});
    site.see("db", &["us"], Down);
    assert_eq!(site.answer("detach", 0).to.pool, Some(named("eu")));
    site.see("db", &["eu"], Down);
    site.see("db", &["us"], Up);
    site.refuse("rejoin");
    assert_eq!((site.is_down(), site.published()), (true, "eu".into()));
    let explained = format!(
        "{:?}",
        crate::analysis::explain::explain(&site.state.view(), &named("db"), site.now)
    );
    assert!(explained.contains("holdfast switchover db --to us --force"), "{explained}");
    site.switchover("us", true).expect("possible");
    site.takes_over("us");
}

#[test]
fn a_standby_that_fails_together_with_its_writer_can_take_over() {
    let mut site = running(|_| {});
    site.see("db", &POOLS, Down);
    site.refuse("detach");
    site.see("db", &["us"], Up);
    site.answer("lag", 0);
    site.takes_over("us");
}

#[test]
fn an_approval_lasts_for_the_whole_switchover() {
    let mut site = running(|service| service.failover.mode = Mode::Approve);
    site.see("db", &["eu"], Down);
    assert!(site.calls().is_empty());
    site.steer_db(SteerRequest::Approve(named("us"))).expect("it is held");
    site.answer("lag", 0);
    site.takes_over("us");
}

#[test]
fn a_pause_holds_the_rejoin() {
    let mut site = running(|_| {});
    site.must(Command::Pause { reason: "x".into(), lasting: MINUTE });
    site.switchover("us", false).expect("an operator outranks the pause");
    site.demotes();
    site.takes_over("us");
    assert!(site.calls().is_empty() && site.service("db").blocked.is_none());
    site.must(Command::Resume { reason: "x".into() });
    site.answer("rejoin", 0);
}

#[test]
fn a_promotion_that_hangs_pages() {
    let mut site = running(|_| {});
    site.switchover("us", false).expect("possible");
    site.demotes();
    site.end_lease();
    assert!(site.service("db").write_outage().is_some() && !site.is_down());
    site.pass(30 * SECOND);
    assert!(site.is_down());
}

#[test]
fn a_standby_that_is_removed_and_added_again_has_to_rejoin() {
    let (mut site, mut alone) = (running(|_| {}), exclusive(true));
    alone.pools.truncate(1);
    for service in [alone, exclusive(true)] {
        site.must(Command::ApplyService { service, if_revision: None });
    }
    site.see("db", &["us"], Up);
    site.answer("rejoin", 0);
}

#[test]
fn a_dead_standby_that_cannot_be_detached_pages() {
    let mut site = running(|_| {});
    site.see("db", &["us"], Down);
    site.refuse("detach");
    site.pass(31 * SECOND);
    assert!(site.is_down());
    site.answer("detach", 0);
    assert!(!site.is_down());
}

#[test]
fn a_return_waits_for_its_switchover() {
    let mut site = running(|_| {});
    for (id, back, pool) in [(1, false, "us"), (2, true, "eu")] {
        site.start(RunOf::Region { region: named("eu"), to: None, back, wave_size: None })
            .expect("possible");
        site.answer("lag", 100);
        assert_eq!(site.run(id).state, RunState::Blocked);
        site.pass(SECOND);
        site.demotes();
        site.takes_over(pool);
        site.answer("rejoin", 0);
        assert_eq!(site.run(id).state, RunState::Succeeded);
    }
    assert_eq!(site.share(), None);
}

#[test]
fn a_return_names_a_writer_whose_home_is_down() {
    let mut site = running(|_| {});
    let region = |back| RunOf::Region { region: named("eu"), to: None, back, wave_size: None };
    site.start(region(false)).expect("possible");
    site.demotes();
    site.takes_over("us");
    site.answer("rejoin", 0);
    site.see("db", &["eu"], Down);

    site.start(region(true)).expect("possible");
    site.pass(SECOND);
    assert_eq!(site.run(2).state, RunState::Failed);
    assert!(site.run(2).note.ends_with("failback`: db: its pool in the region is not up"));
}

#[test]
fn a_dead_writer_gets_no_new_address() {
    let (mut site, mut service) = (running(|_| {}), exclusive(true));
    site.see("db", &["eu"], Down);
    service.pools[0].endpoints[0].port += 1;
    site.apply(person("ann"), Command::ApplyService { service, if_revision: None })
        .expect_err("that server may be empty");
}

#[test]
fn a_return_that_is_given_up_does_not_make_the_writer_its_own_standby() {
    let mut site = running(|_| {});
    site.switchover("us", false).expect("possible");
    site.demotes();
    site.end_lease();
    site.refuse("promote");
    site.see("db", &["eu"], Down);
    site.end_lease();
    let writer = site.service("db").writer.as_ref().expect("exclusive");
    assert_eq!(writer.endpoint.endpoint.as_str(), "us");
    assert_eq!(Vec::from_iter(writer.standbys.keys().map(|it| it.as_str())), ["eu"]);
}

#[test]
fn a_renamed_writer_that_fails_its_verification_is_promoted_again() {
    let mut site = running(|it| {
        let rules = it.failover.exclusive.as_mut().expect("exclusive");
        (rules.guarded, rules.fence) = (false, Some(named("pg")));
    });
    let mut service = Service::clone(&site.service("db").spec);
    service.pools[0].endpoints[0].name = named("west");
    site.must(Command::ApplyService { service, if_revision: None });
    site.end_lease();
    site.refuse("verify");
    site.pass(SECOND);
    assert_eq!(site.answer("promote", 0).to.pool, Some(named("eu")));
}

fn move_writer(site: &mut Site, goal: TrafficGoal) -> Result<Reply, Rejection> {
    let request = SteerRequest::Move { goal, lasting: None, ticket: String::new() };
    let command = Command::Steer {
        service: named("db"),
        request,
        reason: String::new(),
        overriding: Vec::new(),
    };
    site.apply(person("ann"), command)
}

#[test]
fn a_failback_cancels_a_switchover_that_is_being_checked() {
    let mut site = running(|_| {});
    move_writer(&mut site, TrafficGoal::Failover(None)).expect("possible");
    assert_eq!(site.calls().len(), 1);
    move_writer(&mut site, TrafficGoal::Failback).expect("possible");
    assert!(site.calls().is_empty());
    assert!(site.service("db").writer.as_ref().is_some_and(|writer| writer.switchover.is_none()));
}

#[test]
fn a_refused_failover_of_a_writer_keeps_its_pin() {
    let mut site = running(|_| {});
    site.pin("db", "eu", 10 * MINUTE);
    site.go(json!([{ "type": "wait", "duration": "5m" }]));
    move_writer(&mut site, TrafficGoal::Failover(None)).expect_err("a run has the service");
    assert_eq!(site.state.data.overrides.len(), 1);
}

#[test]
fn a_command_changes_overrides_only_if_its_switchover_succeeds() {
    for goal in [TrafficGoal::Failover(None), TrafficGoal::Drain(Scope::Pool(named("eu")))] {
        let mut site = running(|_| {});
        if goal == TrafficGoal::Failover(None) {
            site.pin("db", "eu", 60 * MINUTE);
        }
        let before = site.state.data.overrides.clone();
        move_writer(&mut site, goal.clone()).expect("possible");
        site.answer("lag", 31);
        site.pass(MINUTE);
        assert_eq!(site.state.data.overrides, before);
        assert!(site.calls().is_empty(), "it is not tried again");

        move_writer(&mut site, goal).expect("possible");
        site.demotes();
        site.takes_over("us");
        assert_ne!(site.state.data.overrides, before);
    }
}

#[test]
fn a_writer_without_a_hook_stays_out_of_an_evacuated_region() {
    let mut site = Site::with([exclusive(false)].into());
    for (id, back) in [(1, false), (2, true)] {
        site.start(RunOf::Region { region: named("us"), to: None, back, wave_size: None })
            .expect("possible");
        site.pass(SECOND);
        assert_eq!(site.run(id).state, RunState::Succeeded);
        assert_eq!(site.serves("db"), "eu");
        assert_eq!(move_writer(&mut site, TrafficGoal::Failover(None)).is_ok(), back);
    }
}
