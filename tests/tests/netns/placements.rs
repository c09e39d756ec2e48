//! Agents in several regions, some of which die, while an endpoint fails: who is heard decides, and soon.
//!
//! Each story is a row of the table in docs/development/adr/0006. What the arithmetic gives for every placement is tried in `core`.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::dns::Answer;
use holdfast_tests::manifest::{BRISK, Service, WEB};
use holdfast_tests::process::Process;
use holdfast_tests::scenario::{NAME, SHOP, scenario_in};
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, poll};
use holdfast_wire::pb::v1 as pb;
use tokio::time::Instant;

/// From the fault to the answer of every agent that lives, on a busy machine as well.
const DECIDED: Duration = Duration::from_secs(5);
/// Where many endpoints are.
const RACK: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 31);
/// Where no host is.
const NOBODY: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 99);
/// A check once a second of whether connections are taken.
const TCP: &str = "type: tcp, interval: 1s, timeout: 700ms, rise: 2, fall: 2, confirm: 100ms";

/// Kills agents and waits until the group knows that they are silent: what is measured afterwards is the failover alone.
fn lose(scene: &mut Scene, places: &[usize]) -> Result<()> {
    for &place in places {
        scene.cluster.kill9(place)?;
    }
    let left = scene.cluster.running();
    let leader = scene.cluster.leader_among(&left)?;
    poll::until("that the dead are silent", LIMIT, || {
        let status = scene.cluster.service_as_seen_by(leader, SHOP)?.status.unwrap_or_default();
        let checks = status.endpoints.iter().flat_map(|endpoint| &endpoint.checks);
        let heard =
            |opinion: &pb::Evidence| places.iter().any(|&place| opinion.agent == place as u64 + 1);
        ensure!(!checks.flat_map(|check| &check.opinions).any(heard), "they still have a say");
        Ok(())
    })
}

/// Lets the preferred site fail, and waits until every agent that lives answers the other one.
fn fails_over_in_time(scene: &mut Scene) -> Result<()> {
    let begun = Instant::now();
    scene.eu.kill()?;
    scene.await_everywhere(&scene.answer_us())?;
    let took = begun.elapsed();
    ensure!(took < DECIDED, "it took {took:?}");
    Ok(())
}

#[test]
fn two_of_five_die_in_different_regions() -> Result<()> {
    scenario_in(&["eu", "us", "ap", "eu", "us"], |scene| {
        lose(scene, &[0, 1])?;
        fails_over_in_time(scene)?;
        // Whoever collects metrics is told when the next failure could not be decided any more.
        let undecidable =
            |scene: &Scene| scene.cluster.counter(2, "holdfast_services_undecidable", &[]);
        ensure!(undecidable(scene)? == 0.0, "three of five are a quorum");
        scene.cluster.kill9(3)?;
        poll::until("that no failure can be decided", LIMIT, || {
            ensure!(undecidable(scene)? == 1.0, "it is not told");
            Ok(())
        })
    })
}

#[test]
fn a_whole_region_of_five_dies() -> Result<()> {
    scenario_in(&["eu", "us", "ap", "eu", "us"], |scene| {
        lose(scene, &[1, 4])?;
        fails_over_in_time(scene)
    })
}

/// The smaller of two regions dies together with the endpoint in it.
#[test]
fn the_smaller_region_dies_with_its_endpoint() -> Result<()> {
    scenario_in(&["us", "us", "eu"], |scene| {
        scene.cluster.kill9(2)?;
        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())
    })
}

/// Most of what is watched dies with a region: the others do not take that for a fault of their own network.
#[test]
fn the_smaller_region_dies_with_most_endpoints() -> Result<()> {
    scenario_in(&["us", "us", "eu"], |scene| most_endpoints_die_with(scene, 2))
}

#[test]
fn a_small_region_of_three_dies_with_most_endpoints() -> Result<()> {
    scenario_in(&["us", "us", "us", "eu", "ap"], |scene| most_endpoints_die_with(scene, 3))
}

/// An anchor that never answers is named by `doctor` in calm, and keeps nothing from being decided.
#[test]
fn anchors_are_mistyped_and_most_endpoints_die() -> Result<()> {
    scenario_in(&["us", "us", "eu"], |scene| {
        give_anchor(scene, (NOBODY, 443).into())?;
        poll::until("that doctor names the anchor", LIMIT, || {
            let told = scene.cluster.cli(&["doctor"])?.stdout;
            ensure!(told.contains("no response from 10.77.0.99:443"), "{told}");
            Ok(())
        })?;
        // What works while the anchor is silent does not depend on it.
        poll::throughout("the answer", Duration::from_secs(6), &scene.answer_eu(), || {
            scene.cluster.ask(0, NAME)
        })?;
        most_endpoints_die_with(scene, 2)
    })
}

/// The network takes an agent away, and with it the preferred endpoints of many services.
fn most_endpoints_die_with(scene: &mut Scene, agent: usize) -> Result<()> {
    let ports: Vec<u16> = (8000..8010).collect();
    let rack = scene.lab.host("rack", RACK)?;
    let serve = format!(
        "import select,socket\ns=[socket.create_server(('{RACK}',p)) for p in {ports:?}]\n\
         while 1: [x.accept()[0].close() for x in select.select(s,[],[])[0]]"
    );
    let log = scene.dir().join("rack.log");
    let rack = Process::start("rack", rack.command("python3").args(["-c", &serve]), &log)?;
    let names: Vec<String> = ports.iter().map(|port| format!("s{port}")).collect();
    for (name, port) in names.iter().zip(&ports) {
        let endpoints = [("eu", RACK, *port), ("us", scene.us.address(), HTTP)];
        let service = Service { name, endpoints: &endpoints, check: TCP, failover: BRISK };
        scene.cluster.apply(&service.to_yaml())?;
    }
    let left: Vec<usize> =
        scene.cluster.running().into_iter().filter(|&one| one != agent).collect();
    let answered = |scene: &Scene, address| {
        for name in &names {
            let name = format!("{name}.hf.test");
            scene.cluster.await_answer(&left, &name, &Answer::of(&[address]))?;
        }
        anyhow::Ok(())
    };
    for name in &names {
        await_up_for_every_observer(scene, name)?;
    }
    answered(scene, RACK)?;
    let alive: Vec<Ipv4Addr> =
        left.iter().map(|&place| scene.cluster.nodes()[place].address()).collect();
    let lost = [scene.cluster.nodes()[agent].address(), RACK, scene.eu.address()];
    scene.lab.part(&alive, &lost)?;
    let begun = Instant::now();
    answered(scene, scene.us.address())?;
    ensure!(begun.elapsed() < 2 * DECIDED, "it took {:?}", begun.elapsed());
    scene.lab.heal()?;
    scene.await_everywhere(&scene.answer_eu())?;
    answered(scene, RACK)?;
    // What dies with this story has to be decided before the answers are held against the records.
    drop(rack);
    answered(scene, scene.us.address())
}

/// Waits until every observer has seen the endpoint `eu` of a service pass its check.
///
/// The verdict can come earlier. An observer that has never reached an endpoint distrusts its
/// failure during the first 20 s in which the anchors are silent.
fn await_up_for_every_observer(scene: &Scene, service: &str) -> Result<()> {
    poll::until(&format!("that every observer sees eu of {service} up"), LIMIT, || {
        let status = scene.cluster.service_as_seen_by(0, service)?.status.unwrap_or_default();
        let endpoints = status.endpoints.iter().filter(|one| one.endpoint == "eu");
        let regions: Vec<_> = endpoints.flat_map(|one| &one.regions).collect();
        let up: u32 = regions.iter().map(|region| region.up).sum();
        ensure!(usize::try_from(up)? == scene.cluster.running().len(), "{regions:?}");
        Ok(())
    })
}

/// Whoever configures agents, declares a service or removes a member is told which loss would end failover.
#[test]
fn a_placement_that_one_loss_makes_blind_is_told() -> Result<()> {
    scenario_in(&["us", "us", "eu"], |scene| {
        let told = |scene: &Scene, words: &[&str], loss: &str| {
            let said = scene.cluster.cli(words)?;
            let wanted = format!("after the loss of {loss}");
            let is_told = said.stdout.contains(&wanted) || said.stderr.contains(&wanted);
            ensure!(said.code == 0 && is_told, "{words:?}: {said:?}");
            anyhow::Ok(())
        };
        let config = scene.cluster.nodes()[0].config();
        told(scene, &["check-config", &config.to_string_lossy()], "region us")?;

        let endpoints = [("eu", scene.eu.address(), HTTP), ("us", scene.us.address(), HTTP)];
        let service =
            Service { name: "everywhere", endpoints: &endpoints, check: WEB, failover: BRISK };
        let file = scene.dir().join("everywhere.yaml");
        std::fs::write(&file, service.to_yaml() + "  quorum: { regions: all }\n")?;
        told(scene, &["apply", "-f", &file.to_string_lossy(), "--yes"], "an agent in eu")?;

        scene.cluster.lose(2)?;
        // Both other votes are in one region, so the group keeps the member until nobody hears it.
        let remove = || told(scene, &["cluster", "remove", "a3", "--yes"], "an agent in us");
        poll::until("the member is removed", 4 * DECIDED, remove)
    })
}

#[test]
fn one_of_three_regions_dies_with_its_endpoint() -> Result<()> {
    scenario_in(&["eu", "us", "ap"], |scene| {
        scene.cluster.kill9(0)?;
        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())
    })
}

#[test]
fn a_probing_agent_elsewhere_dies() -> Result<()> {
    scenario_in(&["eu"; 3], |scene| {
        let prober = scene.cluster.join(&mut scene.lab, "us")?;
        scene.await_everywhere(&scene.answer_eu())?;
        lose(scene, &[prober])?;
        fails_over_in_time(scene)
    })
}

/// The leader does not hear one agent in each of two regions; the others do, and pass on what those see.
#[test]
fn the_leader_alone_does_not_hear_some() -> Result<()> {
    scenario_in(&["eu", "us", "ap", "eu", "us"], |scene| {
        let leader = scene.cluster.leader()?;
        let regions = [0, 1, 2, 0, 1];
        let unheard =
            |region: usize| (0..5).find(|&place| place != leader && regions[place] == region);
        let address = |place: usize| scene.cluster.nodes()[place].address();
        let unheard: Vec<_> = (0..2).filter_map(unheard).collect();
        for &place in &unheard {
            scene.lab.part(&[address(place)], &[address(leader)])?;
        }
        // Longer than an observer may be silent.
        poll::throughout("the answer", Duration::from_secs(5), &scene.answer_eu(), || {
            scene.cluster.ask(leader, NAME)
        })?;
        scene.eu.kill()?;
        // Those that do not hear the leader learn it from the others.
        let begun = Instant::now();
        scene.await_everywhere(&scene.answer_us())?;
        ensure!(begun.elapsed() < DECIDED, "it took {:?}", begun.elapsed());
        poll::until("that all five are heard", LIMIT, || {
            let status = scene.cluster.service_as_seen_by(leader, SHOP)?.status.unwrap_or_default();
            let checks = status.endpoints.iter().flat_map(|endpoint| &endpoint.checks);
            for check in checks {
                ensure!(check.opinions.len() == 5, "{} opinions", check.opinions.len());
            }
            Ok(())
        })
    })
}

/// Gives every agent this anchor, one after another.
fn give_anchor(scene: &mut Scene, anchor: SocketAddr) -> Result<()> {
    let anchor = format!("[probe]\nanchors = [\"{anchor}\"]\n\n[tls]\n");
    for place in scene.cluster.running() {
        let node = &scene.cluster.nodes()[place];
        let text = scene.cluster.config_text(node).replace("[tls]\n", &anchor);
        std::fs::write(node.config(), text)?;
        scene.cluster.terminate(place)?;
        scene.cluster.start_node(place)?;
        scene.cluster.await_ready_of(place)?;
    }
    Ok(())
}

/// A cluster in one place whose way out is cut calls nothing down, since its anchor does not answer either.
#[test]
fn a_cluster_that_is_cut_off_moves_nothing() -> Result<()> {
    scenario_in(&["eu"; 3], |scene| {
        give_anchor(scene, (scene.us.address(), 9).into())?;
        scene.await_everywhere(&scene.answer_eu())?;
        let agents = scene.cluster.addresses();
        scene.lab.part(&agents, &[scene.eu.address(), scene.us.address()])?;
        poll::throughout("the answer", Duration::from_secs(8), &scene.answer_eu(), || {
            scene.cluster.ask(0, NAME)
        })?;
        scene.lab.heal()?;
        for endpoint in ["eu", "us"] {
            scene.cluster.await_verdict(0, (SHOP, endpoint), pb::Verdict::Up)?;
        }
        fails_over_in_time(scene)
    })
}
