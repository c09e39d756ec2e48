//! Several switches in one entry.

use super::*;

/// Creates `a`, which is off, and `b`, which is on. A failover needs both.
fn site() -> Site {
    let mut site = Site::new();
    for (name, enabled) in [("a", false), ("b", true)] {
        site.declare(ResourceKind::Switch, name, json!({ "enabled": enabled })).expect("possible");
        site.declare(ResourceKind::SafetyRule, name, json!({ "switch": name })).expect("possible");
    }
    site
}

fn set(site: &mut Site, on: &[&str], off: &[&str]) -> Result<Reply, Rejection> {
    let names = |names: &[&str]| names.iter().map(|name| named(name)).collect();
    let command = Command::SetSwitches { on: names(on), off: names(off), reason: "a test".into() };
    site.apply(person("ann"), command)
}

fn positions(site: &Site) -> Vec<bool> {
    let is_on = |spec: &ResourceSpec| matches!(spec, ResourceSpec::Switch(it) if it.enabled);
    ResourceKind::Switch.among(&site.state.data.resources).map(|(_, it)| is_on(&it.spec)).collect()
}

#[test]
fn no_decision_sees_half_of_a_change() {
    let mut site = site();
    site.see("db", &["eu"], ObserverState::Down);
    set(&mut site, &["a"], &["b"]).expect("possible");
    assert_eq!(positions(&site), [true, false]);
    assert_eq!(site.serves("db"), "eu");
    set(&mut site, &["a", "b"], &[]).expect("possible");
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn an_invalid_request_changes_no_switch() {
    let mut site = site();
    for (on, off, expected) in [
        (&["a"][..], &["typo"][..], "switch typo does not exist"),
        (&["a"], &["b", "a"], "a is named twice"),
        (&[], &[], "1 to 32"),
        (&["a"; 33], &[], "1 to 32"),
    ] {
        let refused = set(&mut site, on, off).expect_err(expected);
        assert!(refused.to_string().contains(expected), "{refused}");
        assert_eq!(positions(&site), [false, true]);
    }
}

#[test]
fn a_batch_needs_the_permission_to_set_its_switches() {
    let mut site = site();
    let admins = json!({ "role": "admin", "subjects": ["user:root"] });
    let limited = json!({ "role": "operator", "subjects": ["user:ann"], "on": ["service/db"] });
    site.declare(ResourceKind::Binding, "people", admins).expect("possible");
    site.declare(ResourceKind::Binding, "ann", limited).expect("possible");
    let refused = set(&mut site, &["a"], &["b"]).expect_err("only the service is hers");
    assert!(refused.to_string().contains("switch/a"), "{refused}");
    assert_eq!(positions(&site), [false, true]);
    let unlimited = json!({ "role": "operator", "subjects": ["user:ann"] });
    site.declare(ResourceKind::Binding, "ann", unlimited).expect("possible");
    set(&mut site, &["a"], &[]).expect("an operator may");
    assert_eq!(positions(&site), [true, true]);
}
