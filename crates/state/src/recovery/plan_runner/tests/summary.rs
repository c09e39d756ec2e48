//! The summary and the alerts of services that plans move.

use super::*;
use crate::analysis::summary::ServiceSummarizer;

fn triggered(trigger: &str) -> Site {
    let mut site = Site::with([declared("db")].into());
    let steps = json!([{ "type": "switch" }]);
    site.plan(
        "away",
        json!({ "services": ["db"], "from": "eu", "trigger": trigger, "steps": steps }),
    );
    site
}

fn is_ready(site: &mut Site) -> bool {
    let view = site.state.view();
    let status = view.services.values().next().expect("declared");
    ServiceSummarizer::new(&view, site.now, true).summarize(status).failover.obstacles.is_empty()
}

#[test]
fn readiness_predicts_whether_a_failure_moves_traffic() {
    for (trigger, moves) in [("manual", true), ("ask", false), ("auto", true)] {
        let mut site = triggered(trigger);
        assert_eq!(is_ready(&mut site), moves, "{trigger}");
        site.see("db", &["eu"], ObserverState::Down);
        site.pass(MINUTE);
        assert_eq!(site.serves("db") == "us", moves, "{trigger}");
    }
}

#[test]
fn a_pool_that_no_trigger_leaves_needs_an_operator() {
    let mut site = triggered("auto");
    site.see("db", &["eu"], ObserverState::Down);
    site.pass(MINUTE);
    site.see("db", &["eu"], ObserverState::Up);
    assert!(!is_ready(&mut site));
    site.see("db", &["us"], ObserverState::Down);
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn a_plans_pool_alerts_while_it_is_down_and_not_during_its_hold_down() {
    let mut site = triggered("manual");
    site.must(Command::StartRun(request(RunOf::Plan(named("away")))));
    site.pass(MINUTE);
    for (state, alerts) in [(ObserverState::Down, 1), (ObserverState::Up, 0)] {
        site.see("db", &["us"], state);
        assert_eq!(site.serves("db"), "eu");
        assert_eq!(site.alerts_of("OverrideUnmet").len(), alerts, "{state:?}");
    }
}
