//! What a plan may declare, and which pools its places mean.

use alloc::string::ToString;

use serde_json::{Value, json};

use super::*;
use crate::resource::tests::spec;

fn plan(written: Value) -> RecoveryPlan {
    let declared = spec(ResourceKind::Plan, written).expect("it is readable");
    RecoveryPlan::of(&declared).expect("it is a plan").clone()
}

#[test]
fn a_wrong_step_is_refused_with_its_place_and_key() {
    for (steps, wrong) in [
        (json!([{ "type": "check" }, { "type": "switch", "share": 10 }]), ""),
        (json!([]), "steps"),
        (json!([{ "type": "lag" }]), "steps[0].hook"),
        (json!([{ "type": "hook", "hook": "pg", "name": "lag" }]), "steps[0].action"),
        (json!([{ "type": "switch", "hook": "pg" }]), "steps[0].hook"),
        (json!([{ "type": "switch" }, { "type": "switch" }]), "steps[1].name"),
        (json!([{ "type": "switch", "on_failure": "continue" }]), "steps[0].on_failure"),
        (json!([{ "type": "switch", "ungraceful": "skip" }]), "steps[0].ungraceful"),
        (json!([{ "type": "switch", "services": ["other"] }]), "steps[0].services"),
        (json!([{ "type": "drain", "duration": "1m" }]), "steps[0].duration"),
        (json!([{ "type": "ramp", "shares": [50, 10] }]), "steps[0].shares"),
        (json!([{ "type": "bake", "duration": "1m", "hook": "x" }]), "steps[0].max_errors"),
        (json!([{ "type": "wait", "duration": "1m", "timeout": "1m" }]), "steps[0].timeout"),
        (json!([{ "type": "notify", "message": "a\nb" }]), "steps[0].message"),
        (
            json!([{ "type": "drain" }, { "type": "switch", "with_previous": true }]),
            "steps[1].with_previous",
        ),
    ] {
        let refused = plan(json!({ "services": ["shop"], "steps": steps })).validate().err();
        assert_eq!(refused.map(|error| error.field).unwrap_or_default(), wrong, "{steps}");
    }
}

#[test]
fn services_of_a_step_without_a_value_do_not_mean_all() {
    let written = json!({ "region": "eu", "steps": [{ "type": "switch", "services": null }] });
    let refused = spec(ResourceKind::Plan, written).expect_err("it is no list");
    assert!(format!("{refused:?}").contains("`services` has no value"), "{refused:?}");
}

#[test]
fn a_trigger_needs_a_place_that_can_fail() {
    let steps = json!([{ "type": "switch" }]);
    let mut written = json!({ "services": ["shop"], "trigger": "auto", "steps": steps });
    let refused = plan(written.clone()).validate().expect_err("no place").to_string();
    assert!(refused.starts_with("trigger: "), "{refused}");
    written["from"] = json!("eu");
    assert_eq!(plan(written).validate(), Ok(()));
}

#[test]
fn a_region_is_left_by_a_plan_away_and_entered_by_a_plan_back() {
    let steps = json!([{ "type": "switch" }]);
    let away = plan(json!({ "region": "eu", "steps": steps }));
    assert_eq!((away.source(), away.destination()), (Some("eu"), None));
    let back = plan(json!({ "region": "eu", "direction": "back", "steps": steps }));
    assert_eq!((back.source(), back.destination()), (None, Some("eu")));
}
