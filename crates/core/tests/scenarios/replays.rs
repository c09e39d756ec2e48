//! The audit log of a script, replayed against its declaration and against changed ones.

use std::fs;
use std::time::Duration;

use holdfast_core::Timestamp;
use holdfast_core::decision::BlockReason;
use holdfast_core::event::Event;
use holdfast_core::policy_replay::{AnswerMoves, PolicyReplay, ReplayedPolicy, paired};
use holdfast_core::spec::{Failback, Mode, RegionRule, Service};

use crate::trace;
use crate::world::World;

/// Scripts in which observers that are heard drop their opinions, which leaves no record.
const UNRECORDED: &[&str] = &[
    "102_what_was_down_when_last_heard_of_leaves_with_the_next",
    "106_what_was_down_when_last_heard_of_is_better_than_what_is",
    "112_what_an_order_holds_up_is_something_better",
    "113_a_detour_that_was_down_is_not_the_way",
];

/// Fewer replayed moves than this mean that the test has lost its scripts.
const FEWEST_MOVES: usize = 130;

/// Pool eu dies after a minute, and is back a minute later.
const OUTAGE: &str = r#"zone example.test
agents eu: a1
agents us: a2
agents ap: a3
service shop pools="eu(10): e1; us(20): e2" hold_down=5m
report all *=up
at 1m
report all e1=down
at 1m
report all e1=up
at 1h"#;

fn played(script: &str) -> World {
    let mut world = World::new();
    for block in script.split("\n\n") {
        let commands = block.split("\n----").next().unwrap_or_default();
        commands.lines().filter(|line| !line.starts_with('#')).for_each(|line| world.run(line));
    }
    world
}

fn replayed(world: &World, service: &Service, first: usize, lost: Option<&str>) -> ReplayedPolicy {
    let mut replay = PolicyReplay::new(service, Timestamp(0)).expect("it is valid");
    world.records[first..].iter().for_each(|record| replay.record(&record.content));
    replay.finish(world.now, lost.map(crate::parse::parse).as_ref())
}

fn lines(moves: &AnswerMoves) -> Vec<String> {
    let lines = moves.moves.iter().map(|one| {
        format!("{} {} {}", trace::moment(one.at), one.cause.label(), trace::selection(&one.to))
    });
    lines.collect()
}

/// The service of [`OUTAGE`] with a change, replayed.
fn with(change: impl Fn(&mut Service), lost: Option<&str>) -> ReplayedPolicy {
    let world = played(OUTAGE);
    let stored = world.state.snapshot().services.values().next().expect("it is declared");
    let mut service = Service::clone(&stored.spec);
    change(&mut service);
    replayed(&world, &service, 0, lost)
}

#[test]
fn an_unchanged_declaration_makes_the_recorded_moves() {
    let (mut moves, mut differing) = (0, Vec::new());
    for path in crate::scripts() {
        let text = fs::read_to_string(&path).expect("a script is text");
        // A replay goes by the newest rules.
        if !text.contains("\nverdict ") || text.contains("\nrules ") {
            continue;
        }
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let world = played(&text);
        for stored in world.state.snapshot().services.values() {
            let found = replayed(&world, &stored.spec, 0, None);
            if found.changed_at.is_some() || !found.windows.is_empty() {
                continue;
            }
            let (was, would) = (lines(&found.recorded), lines(&found.replayed));
            moves += was.len();
            if (was != would) != UNRECORDED.contains(&&*name) {
                differing.push(format!("{name}\n  recorded {was:?}\n  replayed {would:?}"));
            }
        }
    }
    assert!(differing.is_empty(), "{moves} moves\n{}", differing.join("\n"));
    assert!(moves >= FEWEST_MOVES, "{moves} moves");
}

#[test]
fn a_longer_hold_down_returns_later() {
    let found = with(|service| service.failover.hold_down = Duration::from_secs(1200), None);
    assert_eq!(lines(&found.recorded), ["[1m] failed us[e2]", "[7m] recovered eu[e1]"]);
    assert_eq!(lines(&found.replayed), ["[1m] failed us[e2]", "[22m] recovered eu[e1]"]);
    let pairs = paired(&found.recorded, &found.replayed);
    let sides: Vec<_> = pairs.iter().map(|(was, would)| (was.is_some(), would.is_some())).collect();
    assert_eq!(sides, [(true, true), (true, false), (false, true)]);
    assert_eq!(found.recorded.moves[1].brake, Some(BlockReason::HoldDown));
}

#[test]
fn other_rules_and_priorities_make_other_moves() {
    let moves = |change: fn(&mut Service)| lines(&with(change, None).replayed);
    assert_eq!(moves(|it| it.failover.failback = Failback::Manual), ["[1m] failed us[e2]"]);
    assert_eq!(moves(|it| it.failover.mode = Mode::Observe), [""; 0]);
    assert_eq!(moves(|it| it.pools[1].priority = 1), [""; 0]);
}

#[test]
fn an_endpoint_that_nobody_probed_is_named_and_never_up() {
    let found = with(|it| it.pools[1].endpoints[0].name = crate::parse::parse("e9"), None);
    assert_eq!(found.unobserved, [crate::parse::parse("e9")]);
    assert_eq!(found.undeclared, [crate::parse::parse("e2")].into());
    assert!(found.replayed.moves.iter().all(|one| one.to != found.recorded.moves[0].to));
}

#[test]
fn records_that_begin_late_take_the_endpoints_for_up() {
    let world = played(OUTAGE);
    let service = &world.state.snapshot().services.values().next().expect("it is declared").spec;
    let is_verdict = |event: &Event| matches!(event, Event::VerdictChanged { .. });
    let later = |at: Timestamp| at > trace::START;
    let first =
        world.records.iter().position(|it| later(it.content.at) && is_verdict(&it.content.event));
    let found = replayed(&world, service, first.expect("e1 fails"), None);
    assert!(found.begins_late);
    assert_eq!(lines(&found.replayed), lines(&found.recorded));
}

#[test]
fn a_lost_region_is_left_if_the_other_observers_can_decide() {
    let loss = |regions| {
        let change = |service: &mut Service| {
            service.pools[0].region = Some(crate::parse::parse("eu"));
            service.quorum.regions = regions;
        };
        let loss = with(change, Some("eu")).loss.expect("it was asked for");
        assert_eq!((loss.endpoints, loss.observers), (1, 1));
        (loss.decidable, loss.moves.moves.len(), loss.still_served.len())
    };
    assert_eq!(loss(RegionRule::Majority), (true, 1, 0));
    assert_eq!(loss(RegionRule::All), (false, 0, 1));
}
