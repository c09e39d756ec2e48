//! Tests of early answers, and of stopping and resuming monitoring.

extern crate std;

use core::time::Duration;
use std::panic::{AssertUnwindSafe, catch_unwind};

use holdfast_types::spec::fixtures::{service, zone};

use super::*;
use crate::log::command::{Actor, Command, Entry};
use crate::testing::{apply, with_route};

const NOW: Timestamp = Timestamp(1_000_000);

fn entry(command: Command) -> Entry {
    Entry { at: NOW, actor: Actor::system(), request_id: None, command, digest: None }
}

fn with_shop() -> State {
    let mut state = with_route(NOW);
    apply(&mut state, NOW, Command::ApplyZone { zone: zone(), if_revision: None });
    apply(&mut state, NOW, Command::ApplyService { service: service(), if_revision: None });
    state
}

fn stop(state: &mut State) {
    state.stop_monitoring(state.index() + 1);
    apply(state, NOW, Command::AdvanceTime);
}

fn resume() -> Command {
    Command::ResumeMonitoring { reason: "fixed".into() }
}

fn break_check(state: &mut State) {
    let spec = service();
    state.change_service(&spec.id, |it, _| it.unjudged.insert(spec.checks[0].name.clone()));
    apply(state, NOW, Command::AdvanceTime);
}

fn is_firing(state: &State) -> bool {
    let key = AlertKey::new("CheckUnjudged", "shop:web");
    state.data.alerts.get(&key).is_some_and(|alert| alert.is_firing())
}

#[test]
fn early_answers_are_final_with_and_without_monitoring() {
    let (mut running, mut stopped, spec) = (with_shop(), with_shop(), service());
    let index = running.index() + 1;
    let pin = entry(Command::SetOverride {
        service: spec.id.clone(),
        order: holdfast_failover::overrides::Order::Pin(spec.pools[1].name.clone()),
        reason: "a test".into(),
        lasting: Duration::from_secs(3600),
        ticket: "".into(),
    });
    let mut decided = running.begin_apply(index, &pin);
    let early = decided.early_view().expect("traffic moves");
    decided.finish().outcome.result.expect("possible");
    stopped.stop_monitoring(index);
    stopped.apply(index, &pin);
    assert_eq!(early.answers, running.view().answers);
    assert_eq!(early.answers, stopped.view().answers);
    assert!(running.begin_apply(index + 1, &entry(Command::AdvanceTime)).early_view().is_none());
}

#[test]
fn a_panic_is_attributed_to_monitoring() {
    let mut state = with_shop();
    assert!(!state.panicked_in_monitoring());
    let step = || state.monitor(|monitor| assert_eq!(monitor.index(), 0));
    assert!(catch_unwind(AssertUnwindSafe(step)).is_err());
    assert!(state.panicked_in_monitoring());
}

#[test]
fn stopped_monitoring_refuses_commands_and_has_no_deadline() {
    let mut state = with_shop();
    let lasting = Duration::from_secs(8 * 3600);
    apply(&mut state, NOW, Command::Pause { reason: "a test".into(), lasting });
    assert!(state.monitoring_due.is_some());
    stop(&mut state);
    let since = state.index();
    for mut state in [State::restore(state.snapshot().clone()), state] {
        assert_eq!(state.monitoring_due, None);
        let applied = state.apply(since + 1, &entry(Command::KeepWatch));
        assert_eq!(applied.outcome.result, Err(Rejection::MonitoringStopped(since)));
    }
}

#[test]
fn resuming_begins_missed_alerts_and_ends_those_of_deleted_services() {
    let mut state = with_shop();
    stop(&mut state);
    break_check(&mut state);
    assert!(!is_firing(&state));
    apply(&mut state, NOW, resume());
    assert!(is_firing(&state));
    stop(&mut state);
    apply(&mut state, NOW, Command::DeleteService { id: service().id, if_revision: None });
    assert!(is_firing(&state));
    apply(&mut state, NOW, resume());
    assert!(!is_firing(&state));
}

#[test]
fn a_resume_that_panics_is_refused() {
    let mut state = with_shop();
    stop(&mut state);
    let index = state.index() + 1;
    state.stop_monitoring(index);
    let result = state.apply(index, &entry(resume())).outcome.result;
    assert_eq!(result, Err(Rejection::MonitoringStopped(index)));
}
