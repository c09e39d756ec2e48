//! What operators see of a guard that cannot run the switchover hook.

use holdfast_failover::observation::ObserverState::Down;
use holdfast_ops::alert::AlertKey;

use super::switchovers::running;
use super::*;
use crate::analysis::advice::advice;
use crate::analysis::explain::explain;
use crate::analysis::summary::ServiceSummarizer;
use crate::recovery::hook_call::CallChange;
use crate::recovery::hook_call::CallStatus::{Failed, Succeeded};

const READY: &str = "ready (standby: us)";
const NOT_READY: &str = "not ready: the standby's guard cannot run the switchover hook";

fn on_guards() -> Site {
    let mut site = running(|_| {});
    site.declare(ResourceKind::Hook, "pg", json!({ "type": "guard" })).expect("possible");
    site
}

impl Site {
    /// Lets time pass, in which these guards end each of their calls with these results.
    fn run_guards(&mut self, seconds: u32, guards: &[(&str, CallStatus)]) {
        for _ in 0..seconds {
            for (name, status) in guards {
                self.answer_on_guard(name, *status);
            }
            self.pass(SECOND);
        }
    }

    fn answer_on_guard(&mut self, name: &str, status: CallStatus) {
        let open = self.state.data.calls.open.clone();
        for call in open.values().filter(|call| call.guard == Some(named(name))) {
            let report =
                CallChange::Report { claim: 1, result: CallResult::new(status, "no psql") };
            for change in [CallChange::ClaimRenewable { claim: 1 }, report] {
                let command = Command::ChangeGuardCall {
                    service: named("db"),
                    endpoint: named(name),
                    id: call.id,
                    change,
                };
                self.apply(Actor::new(ActorKind::Workload, name), command).expect("its own call");
            }
        }
    }

    fn failover_readiness(&mut self) -> String {
        let view = self.state.view();
        let status = view.services.values().next().expect("declared");
        ServiceSummarizer::new(&view, self.now, true).summarize(status).failover.describe()
    }

    /// Returns the summary of `RedundancyLost`; empty unless it fires.
    fn redundancy_alert(&mut self) -> String {
        if self.alerts_of("RedundancyLost").is_empty() {
            return String::new();
        }
        advice(&self.state.view(), &AlertKey::new("RedundancyLost", "db")).summary
    }

    pub(super) fn explanation(&mut self) -> String {
        format!("{:?}", explain(&self.state.view(), &named("db"), self.now))
    }
}

#[test]
fn a_standby_that_loses_its_guard_is_reported_until_the_guard_returns() {
    let mut site = on_guards();
    for _ in 0..2 {
        site.run_guards(11, &[("eu", Succeeded), ("us", Succeeded)]);
        assert_eq!(site.failover_readiness(), READY);
        assert_eq!(site.redundancy_alert(), "");
        site.run_guards(41, &[("eu", Succeeded)]);
        assert_eq!(site.failover_readiness(), NOT_READY);
        assert!(site.redundancy_alert().contains("the guard of us did not run it"));
        assert!(site.explanation().contains("start that guard with --hook"));
        assert_eq!(site.published(), "eu");
    }
}

#[test]
fn a_hook_is_reported_after_its_second_failure_until_it_leaves_the_guards() {
    let mut site = on_guards();
    for expected in [READY, NOT_READY] {
        site.run_guards(6, &[("eu", Succeeded), ("us", Failed)]);
        assert_eq!(site.failover_readiness(), expected);
    }
    assert!(site.redundancy_alert().ends_with("on us: ping of hook pg failed: no psql"));
    let on_agents = json!({ "type": "command", "command": "pg" });
    site.declare(ResourceKind::Hook, "pg", on_agents).expect("possible");
    assert_eq!(site.failover_readiness(), READY);
    assert_eq!(site.redundancy_alert(), "");
}

#[test]
fn a_writer_without_its_hook_alerts_but_can_be_replaced() {
    let mut site = on_guards();
    site.run_guards(11, &[("us", Succeeded)]);
    assert_eq!(site.failover_readiness(), READY);
    assert!(site.redundancy_alert().contains("does not work on eu"));
}

#[test]
fn a_failover_does_not_wait_for_an_open_or_failed_ping() {
    for seconds in [1, 11] {
        let mut site = on_guards();
        site.pass(seconds * SECOND);
        site.see("db", &["eu"], Down);
        assert_eq!(site.calls()[0].action, "lag");
    }
}

#[test]
fn pings_end_with_their_service_and_are_not_audited() {
    let mut site = on_guards();
    site.events.clear();
    site.run_guards(30, &[("eu", Succeeded), ("us", Succeeded)]);
    assert!(site.events.is_empty(), "{:?}", site.events);
    assert_eq!(site.state.data.calls.open.len(), 2);
    site.must(Command::DeleteService { id: named("db"), if_revision: None });
    site.pass(MINUTE);
    assert!(site.state.data.calls.open.is_empty());
}

#[test]
fn explain_offers_no_force_for_a_guard_that_was_lost_since_its_last_ping() {
    let mut site = on_guards();
    site.run_guards(1, &[("eu", Succeeded), ("us", Succeeded)]);
    site.see("db", &["eu"], Down);
    site.pass(11 * SECOND);
    let text = site.explanation();
    assert!(text.contains("repair the guard of us") && !text.contains("--force"), "{text}");
}

#[test]
fn a_hook_cannot_change_to_a_type_that_its_service_cannot_use() {
    let mut site = running(|service| {
        let rules = service.failover.exclusive.as_mut().expect("exclusive");
        rules.guarded = false;
        rules.fence = Some(named("pg"));
    });
    let query = json!({ "type": "prometheus", "url": "https://metrics.test", "query": "up" });
    for hook in [json!({ "type": "guard" }), query] {
        let refusal = site.declare(ResourceKind::Hook, "pg", hook.clone()).expect_err("in use");
        assert!(refusal.to_string().contains("service db uses this hook"), "{refusal}");
        site.declare(ResourceKind::Hook, "unused", hook).expect("possible");
    }
}
