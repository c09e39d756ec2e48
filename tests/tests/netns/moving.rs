//! A zone moves between the global group and a region's, while clients ask for its names.

use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_tests::manifest::ZONE;
use holdfast_tests::scenario::{NAME, SHOP, scenario_in};
use holdfast_tests::{Scene, dns, load, poll};

/// Moves the zone, while an agent of the region and a foreign one must answer with `expected`.
fn move_under_load(scene: &Scene, to: &str, expected: std::net::Ipv4Addr) -> Result<()> {
    let (cluster, client) = (&scene.cluster, &scene.cluster.client);
    let (own, foreign) = (cluster.addresses()[0], cluster.addresses()[2]);
    let before = dns::serial(client, own, ZONE)?;
    let story = || -> Result<()> {
        let told = cluster.cli(&["zone", "move", ZONE, "--to", to])?.ok()?;
        ensure!(told.contains(&format!("moved to group {to}")), "{told}");
        Ok(())
    };
    load::during(client, (own, 53).into(), expected, || {
        load::during(client, (foreign, 53).into(), expected, story).map(drop)
    })?;
    let after = dns::serial(client, own, ZONE)?;
    ensure!(after > before, "the serial went from {before} to {after}");
    let owners = cluster.cli(&["zone", "owners", "-o", "json"])?.json()?;
    ensure!(owners["zones"][0]["owner"] == to, "{owners}");
    Ok(())
}

/// Checks that commands tell of the zone in group eu as people expect.
fn check_words(scene: &Scene) -> Result<()> {
    for (line, expected) in [
        (&["coverage"][..], "1 service"),
        (&["history", "service", SHOP], "moved here from group global"),
        (&["history", "service", SHOP, "--in", "global"], "moved to group eu"),
        (&["cluster", "status", "--in", "eu"], "group eu (2)"),
        (&["report", "--period", "this-month", "--in", "eu"], "(group eu, and services that"),
    ] {
        let told = scene.cluster.cli(line)?.ok()?;
        ensure!(told.contains(expected), "{line:?}: {told}");
    }
    Ok(())
}

fn epoch(scene: &Scene) -> Result<u64> {
    let answer = scene.cluster.cli(&["service", "get", SHOP, "-o", "json"])?.json()?;
    let epoch = answer["service"]["status"]["epoch"].as_u64();
    epoch.ok_or_else(|| anyhow::anyhow!("no epoch in {answer}"))
}

#[test]
fn a_zone_moves_to_a_region_fails_over_there_and_moves_back() -> Result<()> {
    scenario_in(&["eu", "us", "ap"], |scene| {
        let refused = scene.cluster.cli(&["zone", "move", ZONE, "--to", "eu"])?;
        ensure!(refused.code == 3 && refused.stderr.contains("region add eu"), "{refused:?}");
        scene.form_group("eu")?;
        let part = scene.cluster.cli(&["zone", "move", NAME, "--to", "eu"])?;
        ensure!(part.code == 3 && part.stderr.contains("which uses the name"), "{part:?}");
        let first = epoch(scene)?;
        move_under_load(scene, "eu", scene.eu.address())?;
        check_words(scene)?;
        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())?;
        let moves = ["audit", "search", "--kind", "selection.changed", "--in", "eu"];
        // DNS does not wait for the audit log.
        poll::until("the region group's record of the failover", Duration::from_secs(10), || {
            let moves = scene.cluster.cli(&moves)?.ok()?;
            ensure!(moves.contains("because the endpoints it was serving are down"), "{moves}");
            Ok(())
        })?;
        let second = epoch(scene)?;
        ensure!(second > first, "the epoch went from {first} to {second}");
        move_under_load(scene, "global", scene.us.address())?;
        ensure!(epoch(scene)? == second, "a move is no change of the answer");
        scene.eu.revive()?;
        scene.await_failover(&scene.answer_eu())
    })
}
