//! Agents that are as far apart as the slowest timers bear.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use holdfast_tests::manifest::Service;
use holdfast_tests::net::{DelayLine, Drops};
use holdfast_tests::scenario::logs;
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, poll, regions};

use super::stage::{LIMIT, REGIONS};

const ROUND_TRIP: Duration = Duration::from_millis(650);

/// Slower timers restart the agents, so these also have to connect over that distance.
fn await_slowest_timers(scene: &Scene) -> Result<()> {
    poll::until("slower timers", LIMIT, || {
        scene.cluster.running().into_iter().try_for_each(|place| {
            let seen = scene.cluster.cluster_as_seen_by(place)?;
            let heartbeat = seen.timers.as_ref().map(|timers| timers.heartbeat_ms);
            ensure!(seen.quorum && heartbeat == Some(1000), "{seen:?}");
            Ok(())
        })
    })
}

/// Each agent opens a new connection to the other region, and two of them ask a far leader.
fn every_agent_answers_for_all_groups(scene: &Scene) -> Result<()> {
    for place in scene.cluster.running() {
        let shown = scene.cluster.cli_at(place, &["status"])?.ok()?;
        ensure!(shown.matches("commit lag").count() == 2, "{shown}");
        ensure!(!shown.contains("margin unknown"), "{shown}");
        let file = scene.dir().join(format!("{place}.backup")).display().to_string();
        scene.cluster.cli_at(place, &["backup", "create", &file, "--require-quorum"])?.ok()?;
    }
    Ok(())
}

/// Leases and predictions go by the timers in force, and by the round trip.
fn the_distance_counts(scene: &Scene) -> Result<()> {
    let explained = scene.cluster.cli(&["service", "explain", "shop", "-o", "wide"])?.ok()?;
    ensure!(explained.contains("commit: 12.0s worst case"), "{explained}");
    let endpoints = [("a", scene.eu.address(), HTTP), ("b", scene.us.address(), HTTP)];
    let declare = |name: &str, lease: u32| {
        let failover = &format!("exclusive: {{ lease: {lease}s, guarded: false }}");
        let service = Service { name, endpoints: &endpoints, check: "type: tcp", failover };
        scene.cluster.apply(&service.to_yaml())
    };
    // An agent takes a short lease until it has measured ten round trips, so each try is a new service.
    let mut tries = 0..;
    poll::until("a refusal of the lease", LIMIT, || {
        let name = format!("short-{}", tries.next().unwrap_or_default());
        let refusal = declare(&name, 19).err().map(|error| format!("{error:#}"));
        ensure!(refusal.as_ref().is_some_and(|text| text.contains("round trip")), "{refusal:?}");
        Ok(())
    })?;
    declare("long", 30).map(drop)
}

/// Its many calls take longer than one timeout.
fn doctor_reaches_a_far_group(scene: &Scene) -> Result<()> {
    let found = scene.cluster.cli_at(0, &["doctor", "--quick", "--in", "us"])?.ok()?;
    ensure!(!found.contains("could not be listed"), "{found}");
    Ok(())
}

/// The verdict needs the observer that reaches the leader only through the third agent.
fn a_report_goes_around_a_cut(scene: &Scene) -> Result<()> {
    let leader = scene.cluster.leader()?;
    let [one, other] = [leader, (leader + 1) % 3].map(|place| &scene.cluster.nodes()[place]);
    let _cuts = [
        Drops::of_senders(&one.host, &[other.address(), scene.eu.address()])?,
        Drops::of_senders(&other.host, &[one.address(), scene.eu.address()])?,
    ];
    poll::until("the failover", LIMIT, || scene.await_everywhere(&scene.answer_us()))
}

#[test]
fn agents_that_drift_far_apart_answer_and_fail_over_long() -> Result<()> {
    let scene = regions::scene_with(&REGIONS.map(|region| (region, 1, 1)), "", |_| Ok(()))?;
    scene.form_group("us")?;
    scene.declare_shop()?;
    scene.await_everywhere(&scene.answer_eu())?;
    let _line = DelayLine::lay(&scene, ROUND_TRIP, &[])?;
    await_slowest_timers(&scene)
        .and_then(|()| every_agent_answers_for_all_groups(&scene))
        .and_then(|()| doctor_reaches_a_far_group(&scene))
        .and_then(|()| the_distance_counts(&scene))
        .and_then(|()| a_report_goes_around_a_cut(&scene))
        .map_err(|error| anyhow!("{error:#}{}", logs(scene.dir())))
}
