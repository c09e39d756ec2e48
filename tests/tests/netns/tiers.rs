//! Agents that run their region's group beside the global one.

use anyhow::{Result, ensure};
use holdfast_tests::cluster::{CLUSTER, LIMIT};
use holdfast_tests::manifest::{BRISK, Service, WEB};
use holdfast_tests::scenario::{EU, NAME, US};
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, poll, regions};

/// The name of the region's service.
const CART: &str = "cart.eu.test";

/// Gives `eu` a group with a zone, and a service with the endpoints of `shop`.
fn give_cart(scene: &Scene) -> Result<()> {
    scene.form_group("eu")?;
    scene.give_zone("eu")?;
    let endpoints = [("eu", EU, HTTP), ("us", US, HTTP)];
    let cart = Service { name: "cart", endpoints: &endpoints, check: WEB, failover: BRISK };
    scene.cluster.apply(&regions::service_in("eu", &cart))?;
    scene.cluster.await_answer(&scene.cluster.running(), CART, &scene.answer_eu())
}

/// Waits until an agent is ready although it hears no global leader.
fn await_ready_alone(scene: &Scene, place: usize) -> Result<()> {
    poll::until("an agent that is ready by its region alone", LIMIT, || {
        let (code, parts) = scene.cluster.readiness(place)?;
        ensure!(code == 200 && parts.contains(r#""quorum","ready":false"#), "{code}: {parts}");
        Ok(())
    })
}

#[test]
fn a_region_that_is_cut_off_decides_for_its_own_service_also_after_a_restart() -> Result<()> {
    regions::scenario(&[("eu", 1, 1), ("us", 1, 1), ("ap", 1, 1)], |scene| {
        scene.declare_shop()?;
        give_cart(scene)?;
        let status = scene.cluster.cli(&["cluster", "status"])?.ok()?;
        ensure!(status.contains("group eu: agent 1 leads"), "{status}");
        let services = |labels: &[&str]| scene.cluster.counter(0, "holdfast_services", labels);
        let counted = [services(&[])?, services(&["group=\"2\""])?].map(|sum| sum.to_string());
        ensure!(counted == ["2", "1"], "of both groups, and of the region's: {counted:?}");

        scene.cut_region("eu")?;
        scene.eu.kill()?;
        scene.cluster.await_answer(&[0], CART, &scene.answer_us())?;
        scene.cluster.await_answer(&[1, 2], NAME, &scene.answer_us())?;
        await_ready_alone(scene, 0)?;
        ensure!(scene.cluster.ask(0, NAME)? == scene.answer_eu(), "it moved a global service");

        scene.cluster.kill9(0)?;
        scene.cluster.start_node(0)?;
        await_ready_alone(scene, 0)?;
        ensure!(scene.cluster.replace_node(0)?, "the region's stores were not given up");
        scene.eu.revive()?;
        scene.cluster.await_answer(&[0], CART, &scene.answer_eu())?;

        scene.lab.heal()?;
        scene.await_everywhere(&scene.answer_eu())?;
        scene.cluster.await_answer(&[1, 2], CART, &scene.answer_eu())
    })
}

#[test]
fn a_regions_group_is_recovered_from_one_agent_and_ends_with_its_data_set_aside_long() -> Result<()>
{
    regions::scenario(&[("eu", 3, 1), ("us", 1, 1), ("ap", 1, 1)], |scene| {
        give_cart(scene)?;
        for place in [1, 2] {
            scene.cluster.kill9(place)?;
        }
        let recover =
            ["cluster", "recover", "--in", "eu", "--force-new-cluster", "--confirm", CLUSTER];
        poll::until("the recovery", LIMIT, || scene.cluster.cli_at(0, &recover)?.ok())?;
        scene.eu.kill()?;
        scene.cluster.await_answer(&[0, 3, 4], CART, &scene.answer_us())?;

        scene.cluster.cli(&["region", "remove", "eu", "--yes"])?.ok()?;
        scene.cluster.revive()?;
        for node in &scene.cluster.nodes()[..3] {
            poll::until("the region's data set aside", LIMIT, || {
                let files = std::fs::read_dir(node.data())?.flatten();
                let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
                let names: Vec<_> = names.filter(|name| name.starts_with("region")).collect();
                ensure!(names.len() == 1 && names[0].starts_with("region.ended-2-"), "{names:?}");
                Ok(())
            })?;
        }
        scene.cluster.await_answer(&scene.cluster.running(), CART, &scene.answer_us())
    })
}
