//! Wrong answers, with a quorum and without: the runbook word for word, and all that an offline order must survive.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::guide::{Guide, Reader};
use holdfast_tests::manifest::{BRISK, Service, WEB};
use holdfast_tests::scenario::{NAME, SHOP};
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, poll, scenario};
use holdfast_wire::offline_key::order_from_text;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::offline_service_client::OfflineServiceClient;

const RUNBOOK: Guide = Guide(include_str!("../../../docs/runbooks/wrong-answer.md"));
const GUIDE: Guide = Guide(include_str!("../../../docs/guides/offline-overrides.md"));
pub(crate) const PIN: &str =
    "holdfast override set shop --pin us --reason fire --offline-key override.key";
pub(crate) const CLEAR: &str = "holdfast override clear --service shop --offline-key override.key";

pub(crate) fn reader(scene: &Scene) -> Reader<'_> {
    Reader { host: scene.cluster.client.clone(), dir: scene.dir() }
}

/// Makes the key as the guide says, and has every agent trust it.
pub(crate) fn prepare(scene: &mut Scene) -> Result<()> {
    let [make, _] = GUIDE.under("Prepare")?;
    let said = reader(scene).does(&make)?;
    let keys = said.find("[offline]").map(|at| &said[at..]).context("lines to add")?;
    for place in 0..3 {
        let config = scene.cluster.nodes()[place].config();
        std::fs::write(&config, std::fs::read_to_string(&config)? + keys)?;
        ensure!(scene.cluster.replace_node(place)?, "agent {place} is not replaced");
        scene.cluster.await_ready_of(place)?;
    }
    scene.cluster.await_newest_rules()
}

pub(crate) fn await_no_quorum(scene: &Scene, place: usize) -> Result<()> {
    poll::until_equal("the quorum", LIMIT, &false, || {
        Ok(scene.cluster.cluster_as_seen_by(place)?.quorum)
    })
}

/// Runs a command that has to fail for this reason.
pub(crate) fn refused(scene: &Scene, command: &str, why: &str) -> Result<()> {
    let said = reader(scene).does(&format!("if {command} 2>&1; then exit 1; fi"))?;
    ensure!(said.contains(why), "{command} does not say {why:?}:\n{said}");
    Ok(())
}

/// Sections 1 to 3: a wrong declaration is found, overridden and taken back.
fn mend_with_a_quorum(scene: &Scene) -> Result<()> {
    let (eu, us, reader) = (scene.eu.address(), scene.us.address(), reader(scene));
    let [order, end] = RUNBOOK.steps(2)?;
    let said = reader.does(&order)?;
    scene.await_everywhere(&scene.answer_us())?;
    let id = said.lines().find_map(|line| line.strip_prefix("undo: holdfast override clear "));
    reader.does(&end.replace("ID", id.context("the order's number")?))?;
    scene.await_everywhere(&scene.answer_eu())?;

    let endpoints = [("eu", us, HTTP), ("us", eu, HTTP)];
    let swapped = Service { name: SHOP, endpoints: &endpoints, check: WEB, failover: BRISK };
    scene.cluster.apply(&swapped.to_yaml())?;
    scene.await_everywhere(&scene.answer_us())?;
    let ([look], [undo]) = (RUNBOOK.steps(1)?, RUNBOOK.steps(3)?);
    let said = reader.does(&look)?;
    ensure!(said.contains("service.applied") && said.contains("override.ended"), "{said}");
    reader.does(&undo)?;
    scene.await_everywhere(&scene.answer_eu())
}

#[test]
fn an_operator_mends_a_wrong_answer_by_the_runbook_with_three_agents_and_with_one() -> Result<()> {
    scenario(|scene| {
        prepare(scene)?;
        let [_, check] = GUIDE.under("Prepare")?;
        reader(scene).does_until(&check, |said| said.contains("trust the same 1 offline key"))?;
        mend_with_a_quorum(scene)?;
        let [order, look, clear] = RUNBOOK.steps(4)?;
        refused(scene, order.trim(), "without --offline-key")?;

        for lost in [1, 2] {
            scene.cluster.kill9(lost)?;
        }
        await_no_quorum(scene, 0)?;
        let said = reader(scene).does(&order)?;
        ensure!(said.matches("not reached").count() == 2 && said.contains("10.77.0.22"), "{said}");
        ensure!(scene.cluster.ask(0, NAME)? == scene.answer_us(), "it answers as before");
        let said = reader(scene).does(&look)?;
        ensure!(said.matches("OFFLINE OVERRIDE").count() == 2 && said.contains("pin us"), "{said}");
        ensure!(scene.cluster.counter(0, "holdfast_offline_orders", &[])? > 0.0, "no metric");
        reader(scene).does(&clear)?;
        ensure!(scene.cluster.ask(0, NAME)? == scene.answer_eu(), "it is not cleared");

        let cluster = scene.cluster.cluster_as_seen_by(0)?.cluster;
        let [sign, deliver] = GUIDE.under("Sign on one host")?;
        reader(scene).does(&sign.replace("prod", &cluster))?;
        reader(scene).does(&deliver)?;
        ensure!(scene.cluster.ask(0, NAME)? == scene.answer_us(), "the file orders nothing");

        scene.cluster.revive()?;
        let [back] = RUNBOOK.steps(5)?;
        let said =
            reader(scene).does_until(&back, |said| said.contains("adopted it as override"))?;
        ensure!(said.contains("pin us") && said.contains("BreakglassUsed"), "{said}");
        scene.await_everywhere(&scene.answer_us())
    })
}

/// Four orders that the agent refuses; two others are taken and end.
fn try_void_orders(scene: &Scene) -> Result<()> {
    let (reader, cluster) = (reader(scene), scene.cluster.cluster_as_seen_by(0)?.cluster);
    let to = |file: &str| format!("--cluster {cluster} --sign-to {file}");
    reader.does(&format!("{PIN} --for 1s {}; {PIN} --for 1h {}", to("short"), to("long")))?;
    reader.does(&format!("holdfast override deliver long; {CLEAR}"))?;
    refused(scene, "holdfast override deliver long", "was cleared or replaced")?;

    reader.does(&format!("{PIN} --for 4s"))?;
    ensure!(scene.cluster.ask(0, NAME)? == scene.answer_us(), "it answers as before");
    scene.cluster.await_answer(&[0], NAME, &scene.answer_eu()).context("the order expires")?;
    refused(scene, "holdfast override deliver short", "expired")?;

    reader.does("holdfast override new-key foreign.key")?;
    let api = scene.cluster.nodes()[0].api();
    let foreign =
        format!("{} --for 1h --endpoint {api}", PIN.replace("override.key", "foreign.key"));
    refused(scene, &foreign, "does not trust the key")?;

    // The CLI would not send this one.
    reader.does(&format!("{PIN} --for 1h {}", to("altered")))?;
    let text = std::fs::read_to_string(scene.dir().join("altered"))?;
    let mut signed = order_from_text(&text).map_err(anyhow::Error::msg)?;
    *signed.order.last_mut().context("bytes")? ^= 1;
    let request = pb::DeliverOrderRequest { signed: Some(signed), dry_run: false };
    let answer = scene.cluster.call(0, async move |channel| {
        Ok(OfflineServiceClient::new(channel).deliver_order(request).await.err())
    })?;
    ensure!(answer.is_some_and(|status| status.message().contains("altered")), "it is taken");
    ensure!(scene.cluster.ask(0, NAME)? == scene.answer_eu(), "a void order has changed it");
    Ok(())
}

/// Waits until the audit log has each event of the first agent's spool, once.
fn await_records(scene: &Scene) -> Result<()> {
    let expected = [
        ("adopted it as override", 1),
        ("accepted \"pin to pool us", 3),
        ("accepted \"clear", 1),
        (": cleared", 1),
        ("\": expired", 1),
        ("VOID_ORDER", 3),
        ("UNTRUSTED_KEY", 1),
        ("was altered", 1),
        ("PERMISSION_DENIED", 1),
        ("", 13),
    ];
    poll::until_equal("the records", LIMIT, &expected, || {
        let said = scene.cluster.cli_at(1, &["audit", "search", "--kind", "offline.*"])?.ok()?;
        let own = || said.lines().filter(|line| line.contains(" agent a1 "));
        Ok(expected.map(|(words, _)| (words, own().filter(|line| line.contains(words)).count())))
    })
}

/// Heals the network while the first agent is asked all the time. Errors: it gave another answer.
fn heal_without_a_flicker(scene: &mut Scene) -> Result<()> {
    let (us, over) = (scene.answer_us(), AtomicBool::new(false));
    let (cluster, lab) = (&scene.cluster, &mut scene.lab);
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| -> Result<()> {
            while !over.load(Ordering::Relaxed) {
                let seen = cluster.ask(0, NAME)?;
                ensure!(seen == us, "it answered {seen:?} meanwhile");
                poll::pause(Duration::from_millis(2));
            }
            Ok(())
        });
        let holds = || {
            let orders = cluster.counter(0, "holdfast_offline_orders", &[])?;
            Ok(orders + cluster.counter(0, "holdfast_offline_events", &[])? > 0.0)
        };
        let healed = lab.heal().and_then(|()| poll::until_equal("its spool", LIMIT, &false, holds));
        over.store(true, Ordering::Relaxed);
        asking.join().expect("it does not panic").and(healed)
    })
}

#[test]
fn what_an_agent_does_while_it_is_cut_off_survives_restarts_and_is_recorded_once() -> Result<()> {
    scenario(|scene| {
        prepare(scene)?;
        let agents = scene.cluster.addresses();
        scene.lab.part(&agents[..1], &agents[1..])?;
        await_no_quorum(scene, 0)?;
        scene.cluster.leader_among(&[1, 2])?;
        try_void_orders(scene)?;
        let api = scene.cluster.nodes()[0].api();
        let program = format!("--cert pki/shop.pem --key pki/shop.key --endpoint {api}");
        refused(scene, &format!("holdfast override clear 7 {program}"), "has no role")?;

        let said = reader(scene).does(&format!("{PIN} --for 1h"))?;
        ensure!(said.matches("has a quorum: set the override there").count() == 2, "{said}");
        scene.cluster.kill9(0)?;
        scene.cluster.start_node(0)?;
        let first = poll::until("its first answer", LIMIT, || scene.cluster.ask(0, NAME))?;
        ensure!(first == scene.answer_us(), "after a restart it answers {first:?}");
        await_no_quorum(scene, 0)?;
        ensure!(scene.cluster.replace_node(0)?, "it is not replaced");
        await_no_quorum(scene, 0)?;
        refused(scene, "holdfast override deliver long", "was cleared or replaced")?;
        ensure!(scene.cluster.ask(1, NAME)? == scene.answer_eu(), "the group follows the order");

        heal_without_a_flicker(scene)?;
        scene.await_everywhere(&scene.answer_us())?;
        await_records(scene)
    })
}
