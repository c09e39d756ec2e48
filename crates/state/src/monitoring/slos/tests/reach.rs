//! Exclusions, windows and waivers reach only what they name.

use holdfast_ops::alert::Span;
use holdfast_ops::resource::ResourceKey;

use super::*;
use crate::resources::window_schedule::Plan;

fn declaration(kind: ResourceKind, called: &str, written: Value) -> Command {
    let spec = ResourceSpec::read(kind, written).expect("it can be read");
    Command::ApplyResource { resource: Resource { name: name(called), spec }, if_revision: None }
}

fn is_excluded(group: &Group, slo: &str) -> bool {
    !group.state.data.objectives.get(&name(slo)).expect("it is declared").excluded.is_empty()
}

#[test]
fn an_exclusion_reaches_only_the_objectives_that_it_matches() {
    let mut group = Group::with(service(), json!({}));
    group.slo("contract", "shop", json!({}));
    let written = json!({
        "type": "force_majeure", "matchers": ["slo=contract"], "reason": "a storm",
        "from": "2028-01-01T00:00:00Z", "until": "2028-01-01T01:00:00Z",
        "author": "ann", "approved_by": "ben",
    });
    group.must(declaration(ResourceKind::Exclusion, "storm", written));
    assert_eq!(["up", "contract"].map(|slo| is_excluded(&group, slo)), [false, true]);
    group.slo("later", "shop", json!({}));
    assert!(!is_excluded(&group, "later"));
}

#[test]
fn a_window_excludes_its_time_only_if_it_says_so() {
    for (effect, expected) in [("mute", false), ("exclude_from_objectives", true)] {
        let mut group = Group::with(service(), json!({}));
        let written = json!({
            "matchers": ["service=shop"], "effects": [effect], "reason": "a new switch",
            "start": "2028-01-01T00:00 UTC", "duration": "1h",
        });
        group.must(declaration(ResourceKind::Maintenance, "switch", written));
        let key = ResourceKey { kind: ResourceKind::Maintenance, name: name("switch") };
        let (declared, until) = (group.state.index(), Timestamp(START.0 + 3_600_000));
        let spans = [Span { from: START, until }].into();
        let plan = Plan { declared, rules: "2026c".into(), until, spans };
        group.must(Command::RecordPlan { term: 1, key, plan });
        assert_eq!(is_excluded(&group, "up"), expected, "{effect}");
    }
}

#[test]
fn a_waiver_does_not_follow_its_objective_to_another_service() {
    let mut group = Group::with(service(), json!({}));
    let mut web = service();
    web.id = "web".parse().expect("an id");
    web.dns.name = "web.example.test".parse().expect("a name");
    group.serve(web);
    let mut declare = |by: &str, service: &str, target: f64| {
        let waiver =
            json!({ "approved_by": "ann", "reason": "a fix", "until": "2029-01-01T00:00:00Z" });
        let written = json!({ "service": service, "target": target, "waivers": [waiver] });
        let command = declaration(ResourceKind::Slo, "up", written);
        group.apply(Actor::new(ActorKind::Person, by), command, None)
    };
    assert_eq!(declare("ann", "shop", 99.9), Ok(()));
    assert_eq!(declare("bob", "shop", 99.5), Ok(()));
    let refused = declare("bob", "web", 99.5).expect_err("ann approved it for shop");
    assert!(refused.contains("bob cannot approve in the name of ann"), "{refused}");
}
