//! Endpoints that fail, in every manner there is: the answer moves, and the evidence names the phase that failed.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use holdfast_failover::decision::Cause;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_state::log::event::Event;
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::dns::{self, Answer};
use holdfast_tests::epilogue::records_of;
use holdfast_tests::lab::Host;
use holdfast_tests::manifest::{BRISK, Service};
use holdfast_tests::scenario;
use holdfast_tests::scenario::{NAME, SHOP, bare_scenario, scenario_in};
use holdfast_tests::site::{HTTPS, Manners, Site};
use holdfast_tests::{Scene, poll};
use holdfast_wire::pb::v1 as pb;

/// Between two questions of a client that asks all the time.
const QUESTION_EVERY: Duration = Duration::from_millis(2);
/// How long answers are watched after a failover.
const WATCHED: Duration = Duration::from_secs(2);

/// The failures that observers saw when the endpoint was last found down; the record follows the answer.
fn evidence_against(
    cluster: &Cluster,
    service: &str,
    endpoint: &str,
) -> Result<Vec<(Phase, FailureKind)>> {
    poll::until("the record of the verdict", LIMIT, || {
        let records = records_of(cluster, 0, service)?;
        let found = records.iter().rev().find_map(|record| match &record.content.event {
            Event::VerdictChanged { endpoint: of, to: Verdict::Down, evidence, .. }
                if of.as_str() == endpoint =>
            {
                Some(
                    evidence
                        .iter()
                        .filter_map(|one| one.failure.as_ref().map(|f| (f.phase, f.kind)))
                        .collect(),
                )
            }
            _ => None,
        });
        found.ok_or_else(|| anyhow!("no verdict of down on {endpoint}"))
    })
}

/// The answer moved to `us` because something failed, every failure is this one, and `explain` names its phase.
fn check_failover(scene: &Scene, expected: (Phase, FailureKind)) -> Result<()> {
    scene.await_failover(&scene.answer_us())?;
    let failures = evidence_against(&scene.cluster, SHOP, "eu")?;
    ensure!(failures.len() >= 2, "a quorum of two needs two witnesses: {failures:?}");
    ensure!(failures.iter().all(|seen| *seen == expected), "{failures:?} instead of {expected:?}");
    poll::until("the record of the move", LIMIT, || {
        let moved = records_of(&scene.cluster, 0, SHOP)?.iter().any(|record| {
            matches!(record.content.event, Event::SelectionChanged { cause: Cause::Failed, .. })
        });
        if moved { Ok(()) } else { bail!("no failover is recorded") }
    })?;
    let told = scene.cluster.cli(&["service", "explain", SHOP, "-o", "json"])?.ok()?;
    let words = format!("{} {}", expected.0.label(), expected.1.label());
    ensure!(told.contains(&words), "explain does not say {words:?}: {told}");
    Ok(())
}

/// The site is well again: after its hold-down, the answer returns.
fn check_failback(scene: &Scene) -> Result<()> {
    scene.await_everywhere(&scene.answer_eu())
}

#[test]
fn a_killed_endpoint_is_left_and_returned_to() -> Result<()> {
    scenario(|scene| {
        scene.eu.kill()?;
        check_failover(scene, (Phase::Connect, FailureKind::Refused))?;
        scene.eu.revive()?;
        check_failback(scene)
    })
}

#[test]
fn an_endpoint_that_hangs_is_left() -> Result<()> {
    scenario(|scene| {
        scene.eu.answer(Manners::Hang)?;
        check_failover(scene, (Phase::FirstByte, FailureKind::Timeout))?;
        scene.eu.answer(Manners::Ok)?;
        check_failback(scene)
    })
}

#[test]
fn an_endpoint_that_serves_errors_is_left() -> Result<()> {
    scenario(|scene| {
        scene.eu.answer(Manners::Error)?;
        check_failover(scene, (Phase::Assert, FailureKind::Status))?;
        scene.eu.answer(Manners::Ok)?;
        check_failback(scene)
    })
}

#[test]
fn an_endpoint_with_an_expired_certificate_is_left() -> Result<()> {
    bare_scenario(|scene| {
        let (dir, pki) = (scene.dir().to_path_buf(), scene.cluster.pki.clone());
        let secure = |scene: &mut Scene, name: &str, last: u8| {
            let address = Ipv4Addr::new(10, 77, 0, last);
            Site::start(&mut scene.lab, (name, address), &dir, Some(&pki))
        };
        let (eu, us) = (secure(scene, "eu-tls", 31)?, secure(scene, "us-tls", 32)?);
        let check = format!(
            "type: https, path: /, interval: 1s, timeout: 700ms, rise: 2, fall: 2, confirm: 100ms, tls: {{ ca_file: \"{}\" }}",
            pki.join("ca.pem").display()
        );
        let endpoints = [("eu", eu.address(), HTTPS), ("us", us.address(), HTTPS)];
        scene.cluster.apply(
            &Service { name: SHOP, endpoints: &endpoints, check: &check, failover: BRISK }
                .to_yaml(),
        )?;
        for endpoint in ["eu", "us"] {
            scene.cluster.await_verdict(0, (SHOP, endpoint), pb::Verdict::Up)?;
        }
        eu.answer(Manners::Expired)?;
        scene.await_failover(&Answer::of(&[us.address()]))?;
        let failures = evidence_against(&scene.cluster, SHOP, "eu")?;
        if failures.is_empty()
            || failures.iter().any(|seen| *seen != (Phase::Tls, FailureKind::Certificate))
        {
            bail!("{failures:?}");
        }
        Ok((eu, us))
    })
}

/// What the client of one agent was told during a failover.
#[derive(Debug, Default)]
struct Told {
    /// How often it was told the new answer.
    new: usize,
    /// What it was told besides. The old answer is right until the new one has come.
    wrong: Vec<Result<Answer>>,
}

/// Asks an agent all the time until `over`, while the old answer gives way to the new one.
fn ask_all_the_time(
    client: &Host,
    agent: Ipv4Addr,
    [old, new]: &[Answer; 2],
    over: &AtomicBool,
) -> Told {
    let mut told = Told::default();
    while !over.load(Ordering::Relaxed) {
        // As a resolver does: once more where no answer comes in time.
        let answer = dns::ask(client, agent, NAME).or_else(|_| dns::ask(client, agent, NAME));
        match answer {
            Ok(answer) if answer == *new => told.new += 1,
            Ok(answer) if answer == *old && told.new == 0 => {}
            answer => told.wrong.push(answer),
        }
        poll::pause(QUESTION_EVERY);
    }
    told
}

fn nobody_gets_a_wrong_answer(scene: &mut Scene) -> Result<()> {
    let (client, agents) = (scene.cluster.client.clone(), scene.cluster.addresses());
    let moves = [scene.answer_eu(), scene.answer_us()];
    let over = AtomicBool::new(false);
    let told = std::thread::scope(|scope| {
        let (client, moves, over) = (&client, &moves, &over);
        let ask = |agent| scope.spawn(move || ask_all_the_time(client, agent, moves, over));
        let clients: Vec<_> = agents.into_iter().map(ask).collect();
        let failed = scene.eu.kill().and_then(|()| scene.await_failover(&moves[1]));
        let failed = failed.and_then(|()| scene.keeps_answering(&moves[1], WATCHED));
        over.store(true, Ordering::Relaxed);
        let ended = clients.into_iter().map(|one| one.join().expect("it does not panic"));
        let told: Vec<Told> = ended.collect();
        failed.map(|()| told)
    })?;
    let right = told.iter().all(|one| one.new > 0 && one.wrong.is_empty());
    ensure!(right, "the clients of the agents were told: {told:?}");
    Ok(())
}

/// The placements 1/1/1, 2/1 and 2/2/1.
const PLACEMENTS: [&[&str]; 3] =
    [&["eu", "us", "ap"], &["us", "us", "eu"], &["eu", "us", "ap", "eu", "us"]];

#[test]
fn no_client_gets_a_wrong_answer_while_an_endpoint_fails() -> Result<()> {
    for regions in PLACEMENTS {
        let told = scenario_in(regions, nobody_gets_a_wrong_answer);
        told.with_context(|| format!("agents in {regions:?}"))?;
    }
    Ok(())
}
