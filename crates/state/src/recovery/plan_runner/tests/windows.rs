//! Maintenance windows with the effect `pause`.

use holdfast_failover::decision::BlockReason;
use holdfast_failover::pauses::PausedPart;

use super::*;

fn site() -> Site {
    Site::with([declared("db"), declared("web")].into())
}

/// Covers only the standby of `db`, which pauses the whole service.
fn paused() -> Site {
    let mut site = site();
    let window = json!({ "matchers": ["service=db", "pool=us"], "effects": ["pause"] });
    site.schedule(ResourceKind::Maintenance, window);
    site
}

fn pause_by_hand(site: &mut Site) {
    site.must(Command::SetPause {
        part: Some(PausedPart::Service(named("db"))),
        reason: "a test".into(),
        ticket: String::new(),
        lasting: 90 * MINUTE,
    });
}

#[test]
fn a_window_holds_the_failover_of_covered_services_until_it_ends() {
    let mut site = paused();
    let end = site.now + 60 * MINUTE;
    site.see("", &["eu"], ObserverState::Down);
    site.pass(59 * MINUTE);
    assert_eq!([site.serves("db"), site.serves("web")], ["eu", "us"]);
    let view = site.state.view();
    assert_eq!(["db", "web"].map(|name| view.paused_until(&named(name))), [Some(end), None]);
    assert_eq!(view.lifts(&named("db"), BlockReason::Paused), "holdfast maintenance end work");
    site.pass(MINUTE);
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn a_held_outage_raises_the_same_alerts_as_under_a_pause() {
    let mut by_hand = site();
    pause_by_hand(&mut by_hand);
    let [expected, alerts] = [by_hand, paused()].map(|mut site| {
        site.see("db", &["eu"], ObserverState::Down);
        site.pass(10 * MINUTE);
        assert!(!site.state.data.alerts.keys().any(|key| site.state.has_window_for(key)));
        site.alerts_of("")
    });
    assert_eq!(alerts, expected);
    assert!(alerts.iter().any(|key| key.starts_with("FailoverBlocked")), "{alerts:?}");
}

#[test]
fn a_window_and_a_pause_end_independently() {
    let resume =
        Command::EndPause { part: PausedPart::Service(named("db")), reason: String::new() };
    let delete = Command::DeleteResource { key: named("maintenance/work"), if_revision: None };
    for [first, second] in [[resume.clone(), delete.clone()], [delete, resume]] {
        let mut site = paused();
        pause_by_hand(&mut site);
        site.see("db", &["eu"], ObserverState::Down);
        site.must(first);
        assert_eq!(site.serves("db"), "eu");
        site.must(second);
        assert_eq!(site.serves("db"), "us");
    }
}

#[test]
fn a_triggered_plan_starts_when_the_window_ends() {
    let mut site = paused();
    let steps = json!([{ "type": "switch" }]);
    site.plan(
        "away",
        json!({ "services": ["db"], "from": "eu", "trigger": "auto", "steps": steps }),
    );
    let dry = site.state.dry_runner()(&request(RunOf::Plan(named("away")))).expect("possible");
    assert!(dry.steps[0].problem.as_ref().is_some_and(|text| text.contains("pause")), "{dry:?}");
    site.see("db", &["eu"], ObserverState::Down);
    assert!(site.state.data.runs.is_empty());
    site.pass(61 * MINUTE);
    site.is(RunState::Succeeded, "");
}
