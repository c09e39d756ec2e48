//! What becomes of a database whose writer fails its checks, by the cause of the failure.

use holdfast_failover::observation::ObserverState::{Down, Up};
use holdfast_failover::sample::FailureKind::{
    AwaitsStandby, Overloaded, Refused, Timeout, Unwritable,
};
use holdfast_types::spec::{AllDown, CheckKind, HeartbeatCheck};

use super::switchovers::{drain, exclusive, running};
use super::*;
use crate::analysis::advice::advice;

impl Site {
    fn fails(&mut self, endpoint: &str, kind: FailureKind) {
        self.observe(AgentId(1), "db", &[endpoint], Down, Some(kind));
    }

    /// Checks that the page and `explain` both contain a diagnosis.
    #[track_caller]
    fn diagnoses(&mut self, text: &str) {
        assert!(self.is_down());
        let view = self.state.view();
        let key = holdfast_ops::alert::AlertKey::new("ServiceDown", "db");
        let summary = advice(&view, &key).summary;
        assert!(summary.contains(text), "{summary}");
        let explained = self.explanation();
        assert!(explained.contains(text), "{explained}");
    }

    /// Completes a failover from a writer whose guard still runs, and lets that server rejoin.
    #[track_caller]
    fn replaces(&mut self, from: &str, to: &str) {
        self.answer("lag", 0);
        let service: ServiceId = named("db");
        let epoch = self.state.data.authorizations.get(&service).expect("granted").epoch;
        self.must(Command::ReleaseAuthorization { service, epoch, endpoint: named(from) });
        self.end_lease();
        self.answer("promote", 0);
        self.answer("verify", 0);
        assert_eq!(self.published(), to);
        self.see("db", &[from], Up);
        self.answer("rejoin", 0);
    }

    #[track_caller]
    fn stays_idle(&mut self, duration: Duration) {
        self.pass(duration);
        assert_eq!(self.calls().first().map(|call| call.action.as_str()), None);
    }

    #[track_caller]
    fn commit_hangs(&mut self) {
        self.end("verify", CallResult::new(CallStatus::TimedOut, ""));
    }
}

#[test]
fn a_writer_that_waits_is_detached_and_its_standby_rejoins_ever_later() {
    let mut site = running(|_| {});
    for pause in [2, 8, 32] {
        site.fails("eu", AwaitsStandby);
        site.diagnoses("eu is waiting for a standby (action: detach the standby)");
        assert_eq!(site.answer("detach", 0).from.pool, Some(named("us")));
        site.see("db", &["eu"], Up);
        site.stays_idle((pause - 1) * SECOND);
        site.pass(SECOND);
        site.answer("rejoin", 0);
        assert_eq!(site.published(), "eu");
    }
}

#[test]
fn a_detach_that_never_reached_a_lost_writer_does_not_delay_the_failover() {
    let mut site = running(|_| {});
    site.fails("eu", AwaitsStandby);
    assert_eq!(site.calls()[0].action, "detach");
    site.fails("eu", Timeout);
    site.answer("lag", 0);
    site.takes_over("us");
}

#[test]
fn a_rejoin_that_stalls_commits_is_cancelled() {
    let mut site = running(|_| {});
    site.fails("us", Unwritable);
    site.answer("detach", 0);
    site.see("db", &["us"], Up);
    site.pass(5 * SECOND);
    assert_eq!(site.calls()[0].action, "rejoin");
    site.fails("eu", AwaitsStandby);
    site.answer("detach", 0);
}

#[test]
fn a_writer_that_cannot_detach_is_replaced_only_by_a_standby_with_every_commit() {
    for (status, next) in [(CallStatus::Refused, "lag"), (CallStatus::TimedOut, "detach")] {
        let mut site = running(|_| {});
        site.fails("eu", AwaitsStandby);
        site.pass(20 * SECOND);
        site.diagnoses("cannot be detached");
        site.end("detach", CallResult::new(status, ""));
        site.pass(SECOND);
        site.answer(next, 0);
    }
}

#[test]
fn another_symptom_restarts_the_time_to_detach_only_if_commits_were_released() {
    let failed = CallStatus::Refused;
    let passed = CallStatus::Succeeded;
    for (detach, test_commit, next) in
        [(failed, failed, "lag"), (passed, failed, "detach"), (failed, passed, "detach")]
    {
        let mut site = running(|_| {});
        site.fails("eu", AwaitsStandby);
        site.end("detach", CallResult::new(detach, ""));
        site.fails("eu", Overloaded);
        site.end("verify", CallResult::new(test_commit, ""));
        site.pass(20 * SECOND);
        site.fails("eu", AwaitsStandby);
        assert_eq!(site.explanation().contains("cannot be detached"), next == "lag");
        site.answer(next, 0);
    }
}

#[test]
fn an_overloaded_writer_pages_and_stays_until_it_dies() {
    let mut site = running(|service| service.failover.all_down = AllDown::FailClosed);
    site.fails("eu", Overloaded);
    for _ in 0..3 {
        site.refuse("verify");
        site.pass(10 * SECOND);
        site.diagnoses("eu is overloaded (action: alert, no failover)");
        assert_eq!(site.published(), "eu");
    }
    site.fails("eu", Refused);
    site.replaces("eu", "us");
}

#[test]
fn an_overloaded_writer_is_demoted_cleanly_on_request() {
    let mut site = running(|_| {});
    site.fails("eu", Overloaded);
    site.switchover("us", false).expect("possible");
    site.answer("lag", 0);
    site.answer("demote", 0);
}

#[test]
fn only_force_moves_a_healthy_writer_to_an_overloaded_standby() {
    let mut site = running(|_| {});
    site.switchover("us", false).expect("possible");
    site.fails("us", Overloaded);
    site.answer("lag", 0);
    site.stays_idle(SECOND);
    site.switchover("us", false).expect_err("it refuses clients");
    site.switchover("us", true).expect("possible");
}

#[test]
fn a_standby_whose_check_abstains_replaces_only_a_failed_writer() {
    let mut site = running(|_| {});
    site.see("db", &["us"], ObserverState::Unknown);
    site.switchover("us", false).expect_err("its health is unknown");
    site.fails("eu", Refused);
    site.replaces("eu", "us");
}

#[test]
fn a_drain_waits_for_an_overloaded_standby() {
    let mut site = running(|_| {});
    site.fails("us", Overloaded);
    site.override_db(drain("eu")).expect("possible");
    site.stays_idle(MINUTE);
    assert_eq!(site.published(), "eu");
    site.see("db", &["us"], Up);
    site.answer("lag", 0);
}

#[test]
fn a_guard_makes_no_test_commit_for_a_writer_that_times_out() {
    let mut site = running(|_| {});
    site.fails("eu", Timeout);
    site.replaces("eu", "us");
    site.declare(ResourceKind::Hook, "pg", json!({ "type": "guard" })).expect("possible");
    site.fails("us", Timeout);
    for _ in 0..29 {
        site.stays_idle(SECOND);
    }
    site.pass(SECOND);
    assert_eq!(site.calls()[0].action, "lag");
}

#[test]
fn an_overloaded_writer_triggers_no_plan() {
    let mut site = Site::with([exclusive(false)].into());
    let plan = json!({ "services": ["db"], "from": "eu", "trigger": "auto", "steps": database() });
    site.plan("away", plan);
    for (kind, runs) in [(Overloaded, 0), (Refused, 1)] {
        site.fails("eu", kind);
        site.pass(SECOND);
        assert_eq!(site.state.data.runs.len(), runs);
    }
}

#[test]
fn an_overloaded_standby_stays_attached_and_replaces_a_dead_writer() {
    let mut site = running(|_| {});
    site.fails("us", Overloaded);
    site.stays_idle(MINUTE);
    site.fails("eu", Refused);
    site.answer("lag", 0);
    site.takes_over("us");
}

#[test]
fn commits_that_hang_behind_an_overload_are_released() {
    for is_standby_fit in [true, false] {
        let mut site = running(|_| {});
        site.fails("eu", Overloaded);
        site.commit_hangs();
        site.pass(10 * SECOND);
        site.commit_hangs();
        if is_standby_fit {
            site.replaces("eu", "us");
            continue;
        }
        for _ in 0..3 {
            site.refuse("lag");
            site.pass(SECOND);
        }
        site.answer("detach", 0);
    }
}

#[test]
fn a_full_writer_keeps_its_lease_until_its_standby_has_rejoined_and_proved_itself() {
    let mut site = running(|_| {});
    site.fails("us", Refused);
    site.answer("detach", 0);
    site.fails("eu", Unwritable);
    site.diagnoses("eu cannot write to its disk");
    site.stays_idle(MINUTE);
    site.see("db", &["us"], Up);
    site.answer("rejoin", 0);
    site.refuse("lag");
    site.pass(SECOND);
    assert_eq!(site.published(), "eu");
    site.replaces("eu", "us");
}

#[test]
fn a_failover_that_did_not_help_is_held_ever_longer() {
    let mut site = running(|_| {});
    site.fails("eu", Unwritable);
    site.replaces("eu", "us");
    for (from, to, hold) in [("us", "eu", 30), ("eu", "us", 60), ("us", "eu", 120)] {
        site.fails(from, Unwritable);
        site.stays_idle((hold - 1) * SECOND);
        site.diagnoses("is failing as the previous writer did");
        site.pass(SECOND);
        site.replaces(from, to);
    }
    site.pass(2 * MINUTE);
    site.fails("eu", Unwritable);
    site.replaces("eu", "us");
}

#[test]
fn a_second_slow_writer_stays_while_it_commits_and_is_replaced_when_it_dies() {
    let mut site = running(|_| {});
    site.fails("eu", Timeout);
    site.replaces("eu", "us");
    site.fails("us", Timeout);
    for _ in 0..20 {
        site.answer("verify", 0);
        site.pass(10 * SECOND);
    }
    site.fails("us", Refused);
    site.replaces("us", "eu");
}

#[test]
fn lost_hosts_are_replaced_without_delay() {
    let mut site = running(|_| {});
    for (from, to) in [("eu", "us"), ("us", "eu")] {
        site.fails(from, Timeout);
        site.answer("lag", 0);
        site.takes_over(to);
        site.see("db", &[from], Up);
        site.answer("rejoin", 0);
    }
}

#[test]
fn a_forced_switchover_names_the_heartbeat_that_it_waits_for() {
    let mut service = exclusive(true);
    let mut alive = service.checks[0].clone();
    alive.name = named("alive");
    alive.kind = CheckKind::Heartbeat(HeartbeatCheck { ttl: 5 * SECOND });
    service.checks.push(alive);
    let mut site = Site::with([service].into());
    site.switchover("us", true).expect("possible");
    site.end_lease();
    let cause = &site.service("db").write_outage().expect("nobody writes").cause;
    assert!(cause.contains("us sends no heartbeat for check alive"), "{cause}");
}

#[test]
fn a_healthy_standby_is_detached_only_if_detaching_the_faulty_one_does_not_help() {
    let mut site = running(|service| {
        let mut third = service.pools[1].clone();
        third.name = named("ap");
        third.priority = 3;
        third.endpoints[0].name = named("ap");
        third.endpoints[0].address = Address::Ip(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 3)));
        service.pools.push(third);
    });
    site.see("db", &["ap"], Up);
    site.fails("us", Unwritable);
    site.answer("detach", 0);
    site.fails("eu", AwaitsStandby);
    site.pass(11 * SECOND);
    for standby in ["us", "ap"] {
        assert_eq!(site.answer("detach", 0).from.pool, Some(named(standby)));
    }
}

#[test]
fn explain_offers_force_only_for_a_failed_writer_and_after_the_repair() {
    let mut site = running(|_| {});
    site.override_db(drain("eu")).expect("possible");
    site.answer("lag", 600);
    let text = site.explanation();
    assert!(text.contains("eu stays the writer") && !text.contains("--force"), "{text}");

    let mut site = running(|_| {});
    site.fails("us", Refused);
    site.answer("detach", 0);
    site.see("db", &["us"], Up);
    site.fails("eu", Refused);
    let text = site.explanation();
    let (repair, _) = text.split_once("--force").expect(&text);
    assert!(repair.contains("repair eu, which has every commit"), "{text}");
}
