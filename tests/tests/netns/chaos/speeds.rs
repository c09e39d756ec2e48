//! How fast both tiers fail over, with default timers, probes every 5 s, and a delay line between the regions.
//!
//! It prints what it measures beside the goals, and fails only if a failover does not happen. The endpoints lie in `eu`. A
//! time runs from the fault to the first new DNS answer, so it is no shorter than that to the decision.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use hickory_proto::op::Query;
use hickory_proto::rr::{Name, RData, RecordType};
use holdfast_check::GLOBAL;
use holdfast_tests::manifest::{Service, ZONE};
use holdfast_tests::net::{DelayLine, Drops, narrow, widen};
use holdfast_tests::regions::{self, service_in, zone_of};
use holdfast_tests::scenario::logs;
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, dns, poll};
use tokio::time::Instant;

use super::setting;
use super::stage::{FREELY, LIMIT, REGIONS, check_at_rest};

const INTERVAL: Duration = Duration::from_secs(5);
/// Until far observers have learnt their new latency. Before, fewer of their probes overlap.
const LEARNING: Duration = INTERVAL.saturating_mul(16);
/// Between two rounds of questions.
const ASK_EVERY: Duration = Duration::from_millis(10);
/// Each service with its group and its check. `rise` only shortens the time between two trials.
const SERVICES: [(&str, &str, &str); 3] = [
    ("region", "eu", "type: http, path: /, interval: 5s, rise: 1"),
    ("region-timeout-1s", "eu", "type: http, path: /, interval: 5s, rise: 1, timeout: 1s"),
    ("global", GLOBAL, "type: http, path: /, interval: 5s, rise: 1"),
];

/// The names of all cases.
const ALL: &str = "refused,black-hole,death,throttle";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    Refused,
    BlackHole,
    Death,
    Throttle,
}

fn set(scene: &Scene) -> Result<()> {
    REGIONS.into_iter().try_for_each(|region| scene.form_group(region))?;
    scene.give_zone("eu")?;
    let endpoints = [("a", scene.eu.address(), HTTP), ("b", scene.us.address(), HTTP)];
    for (name, group, check) in SERVICES {
        let service = Service { name, endpoints: &endpoints, check, failover: FREELY };
        let text = if group == GLOBAL { service.to_yaml() } else { service_in(group, &service) };
        scene.cluster.apply(&text)?;
    }
    Ok(())
}

/// Waits until all services are at rest, and then for a random part of an interval.
fn rest(scene: &Scene) -> Result<()> {
    for (name, group, _) in SERVICES {
        poll::until("rest", LIMIT, || check_at_rest(scene, group, name, "a"))?;
    }
    poll::pause(INTERVAL + INTERVAL.mul_f64(rand::random()));
    Ok(())
}

fn answers(server: Ipv4Addr, name: &Name, expected: Ipv4Addr) -> bool {
    let query = dns::query(Query::query(name.clone(), RecordType::A));
    let is_it = |data: &RData| matches!(data, RData::A(address) if address.0 == expected);
    let reply = dns::over_udp((server, 53).into(), query, Duration::from_millis(200));
    reply.is_ok_and(|reply| reply.answers.iter().any(|record| is_it(&record.data)))
}

/// For each of these services, the seconds from a fault until one of its group's living agents answers `b`.
fn time(
    scene: &Scene,
    services: &[(&str, &str, &str)],
    living: &[usize],
    fault: Instant,
) -> Result<Vec<f64>> {
    let mut watched = Vec::new();
    for &(name, group, _) in services {
        let (zone, places) = match group {
            GLOBAL => (ZONE.to_owned(), living.to_vec()),
            _ => (zone_of(group), scene.places_in(group)),
        };
        watched.push((
            Name::from_ascii(format!("{name}.{zone}."))?,
            scene.addresses_of(&places),
            None,
        ));
    }
    let expected = scene.us.address();
    scene.cluster.client.inside(|| {
        while watched.iter().any(|(_, _, took)| took.is_none()) {
            ensure!(fault.elapsed() < LIMIT, "no failover within {LIMIT:?}: {watched:?}");
            for (name, servers, took) in watched.iter_mut().filter(|(_, _, took)| took.is_none()) {
                let has_moved = servers.iter().any(|server| answers(*server, name, expected));
                *took = has_moved.then(|| fault.elapsed().as_secs_f64());
            }
            poll::pause(ASK_EVERY);
        }
        Ok(())
    })?;
    Ok(watched.into_iter().filter_map(|(_, _, took)| took).collect())
}

/// Prints and returns p50 and p99 of one column, by nearest rank.
fn tell(what: &str, trials: &[Vec<f64>], column: usize, goal: &str) -> [f64; 2] {
    let mut times: Vec<f64> = trials.iter().map(|trial| trial[column]).collect();
    times.sort_by(f64::total_cmp);
    let [p50, p99] = [50, 99].map(|percent| times[(times.len() * percent).div_ceil(100) - 1]);
    println!("{what:<52} p50 {p50:5.2} s  p99 {p99:5.2} s  (n {}) {goal}", times.len());
    [p50, p99]
}

fn lay(scene: &Scene, milliseconds: u64) -> Result<DelayLine> {
    let sites = [("eu", scene.eu.address()), ("eu", scene.us.address())];
    let line = DelayLine::lay(scene, Duration::from_millis(milliseconds), &sites)?;
    println!("round trip between regions: {:.0?}", line.measured);
    Ok(line)
}

/// The first endpoint refuses connections, or swallows all packets. The three services are timed side by side.
fn endpoint_fails(scene: &mut Scene, case: Case, trials: usize) -> Result<()> {
    let (line, all) = (lay(scene, 150)?, scene.cluster.running());
    if case == Case::BlackHole {
        poll::pause(LEARNING);
    }
    let mut times = Vec::new();
    for _ in 0..trials {
        rest(scene)?;
        let fault = Instant::now();
        if case == Case::Refused {
            scene.eu.kill()?;
            times.push(time(scene, &SERVICES, &all, fault)?);
            scene.eu.revive()?;
        } else {
            let hole = Drops::black_hole(&scene.eu.host)?;
            times.push(time(scene, &SERVICES, &all, fault)?);
            hole.lift()?;
        }
    }
    let (fault, goal) =
        if case == Case::Refused { ("refused", "goal 3 s") } else { ("black hole", "goal 5 s") };
    let region = tell(&format!("{fault}: region"), &times, 0, goal);
    tell(&format!("{fault}: region, with timeout 1s"), &times, 1, goal);
    let global = tell(&format!("{fault}: global"), &times, 2, "");
    let [p50, p99] = [global[0] - region[0], global[1] - region[1]];
    println!("{fault}: global adds {p50:+.2} s to p50 and {p99:+.2} s to p99; goal 0.5 s");
    line.lift().map(drop)
}

/// Has the first agent lead. A refusal is printed, and spoils no measurement.
fn lead_in_eu(scene: &Scene) -> Result<()> {
    poll::until("a leader in eu", LIMIT, || {
        if scene.cluster.leader()? != 0 {
            let handed = scene.cluster.cli(&["cluster", "transfer-leader", "a1", "--yes"])?.ok();
            handed.inspect_err(|error| println!("the hand-over is repeated: {error:#}"))?;
        }
        Ok(())
    })
}

/// The agents of `eu` fall silent with the global leader among them, and the endpoint refuses.
fn region_dies(scene: &mut Scene, trials: usize) -> Result<()> {
    let line = lay(scene, 100)?;
    let (dead, living) = (scene.places_in("eu"), scene.places_outside("eu"));
    let mut times = Vec::new();
    for _ in 0..trials {
        lead_in_eu(scene)?;
        rest(scene)?;
        ensure!(scene.cluster.leader()? == 0, "the leader has left eu");
        let fault = Instant::now();
        dead.iter().try_for_each(|&place| scene.cluster.pause(place))?;
        scene.eu.kill()?;
        times.push(time(scene, &SERVICES[2..], &living, fault)?);
        dead.iter().try_for_each(|&place| scene.cluster.kill9(place))?;
        scene.eu.revive()?;
        scene.cluster.revive()?;
    }
    tell("a region dies with the global leader", &times, 0, "goal 5 s");
    line.lift().map(drop)
}

/// The link of the global leader is nearly shut, and the endpoint refuses.
fn leader_is_throttled(scene: &mut Scene, trials: usize) -> Result<()> {
    let (line, others) = (lay(scene, 100)?, scene.places_outside("eu"));
    let mut times = Vec::new();
    for _ in 0..trials {
        lead_in_eu(scene)?;
        rest(scene)?;
        narrow(&scene.cluster.nodes()[0].host)?;
        let fault = Instant::now();
        scene.eu.kill()?;
        times.push(time(scene, &SERVICES[2..], &others, fault)?);
        ensure!(widen(&scene.cluster.nodes()[0].host)? > 0, "no packet had to wait");
        scene.eu.revive()?;
    }
    tell("the global leader's link is nearly shut", &times, 0, "");
    line.lift().map(drop)
}

/// The cases that a list with commas names. Errors: one is unknown.
fn cases_of(names: &str) -> Result<Vec<Case>> {
    let case = |name: &str| match name.trim() {
        "refused" => Ok(Case::Refused),
        "black-hole" => Ok(Case::BlackHole),
        "death" => Ok(Case::Death),
        "throttle" => Ok(Case::Throttle),
        other => bail!("HOLDFAST_CASES: {other:?} is no case; choose from {ALL}"),
    };
    names.split(',').map(case).collect()
}

/// `HOLDFAST_CASES` chooses the faults, and `HOLDFAST_TRIALS` says how often each is measured.
/// `HOLDFAST_OTHERS` is the number of agents in each region but `eu`: fewer spare the processors.
#[test]
fn failovers_of_both_tiers_are_timed_long() -> Result<()> {
    let trials = setting("HOLDFAST_TRIALS")?.unwrap_or(3_usize).max(1);
    let cases = cases_of(setting::<String>("HOLDFAST_CASES")?.as_deref().unwrap_or(ALL))?;
    let others = setting("HOLDFAST_OTHERS")?.unwrap_or(3).max(1);
    let placement = REGIONS.map(|region| (region, if region == "eu" { 3 } else { others }, 1));
    let mut scene = regions::scene_with(&placement, "", |_| Ok(()))?;
    let told = set(&scene).and_then(|()| {
        cases.into_iter().try_for_each(|case| match case {
            Case::Death => region_dies(&mut scene, trials),
            Case::Throttle => leader_is_throttled(&mut scene, trials),
            Case::Refused | Case::BlackHole => endpoint_fails(&mut scene, case, trials),
        })
    });
    told.map_err(|error| anyhow::anyhow!("{error:#}{}", logs(scene.dir())))
}
