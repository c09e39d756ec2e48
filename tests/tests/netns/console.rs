//! The console in Debian's Chromium, in front of a cluster in three regions. `fixtures/console.js` is the operator.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::process::Process;
use holdfast_tests::scenario::{NAME, SHOP, scenario_in};
use holdfast_tests::{Scene, holdfast, poll, workspace};
use rustix::process::Signal;

/// Longest time for a step of the browser, on a busy machine as well.
const STEP: Duration = Duration::from_secs(60);
/// Longest time from a decision to the screen.
const LIVE_MS: u64 = 1_000;
const OBJECTIVE: &str = "apiVersion: holdfast/v1\nkind: Slo\nmetadata: { name: shop-up }\n\
                         spec: { service: shop, target: 99.9 }\n";

/// Waits for a line with this begin, and returns its rest.
fn hear(process: &mut Process, begin: &str) -> Result<String> {
    let heard = poll::until(begin, STEP, || {
        let (runs, said) = (process.runs()?, process.said());
        let rest = said.lines().find_map(|line| line.strip_prefix(begin)).map(str::to_owned);
        ensure!(rest.is_some() || !runs, "{said}");
        Ok(rest)
    })?;
    heard.with_context(|| format!("it ended before {begin:?}: {}", process.said()))
}

fn browser(scene: &Scene, link: &str) -> Result<Process> {
    let modules = workspace().join("target/browser/node_modules");
    ensure!(modules.is_dir(), "there is no {}; run .ci/install", modules.display());
    let mut command = scene.cluster.client.command("node");
    command.arg(workspace().join("tests/fixtures/console.js")).env("NODE_PATH", modules);
    command.arg(link).arg(scene.cluster.addresses()[0].to_string()).arg(NAME);
    command.args([scene.eu.address(), scene.us.address()].map(|address| address.to_string()));
    Process::start("chromium", &mut command, &scene.dir().join("browser.out"))
}

#[test]
fn an_operator_drains_by_keyboard_and_sees_a_failover_within_a_second() -> Result<()> {
    scenario_in(&["eu", "us", "ap"], |scene| {
        scene.cluster.apply(OBJECTIVE)?;
        scene.cluster.cli(&["incident", "open", "Checkout is slow", "--service", SHOP])?.ok()?;
        let mut command = scene.cluster.client.command(holdfast()?);
        command.args(["ui", "--context"]).arg(scene.dir().join("context.toml"));
        let mut console = Process::start("ui", &mut command, &scene.dir().join("ui.out"))?;
        let mut browser = browser(scene, &hear(&mut console, "console: ")?)?;

        hear(&mut browser, "please kill eu")?;
        scene.eu.kill()?;
        let seen: u64 = hear(&mut browser, "seen at ")?.parse()?;
        scene.await_failover(&scene.answer_us())?;
        let status = scene.cluster.service_as_seen_by(0, SHOP)?.status.context("its status")?;
        let late = seen.saturating_sub(status.selected_at_ms);
        println!("the failover was on the screen {late} ms after its decision");
        ensure!(late <= LIVE_MS, "the failover was on the screen only after {late} ms");

        hear(&mut browser, "please end the console")?;
        console.signal(Signal::TERM)?;
        ensure!(console.ended(STEP)?.success(), "{}", console.said());
        ensure!(browser.ended(STEP)?.success(), "{}", browser.said());
        let orders = scene.cluster.cli(&["audit", "search", "--kind", "override.*"])?.ok()?;
        let is_audited = orders.contains("a new disk") && orders.contains("the disk is in");
        ensure!(is_audited && orders.lines().count() == 2, "{orders}");
        Ok(())
    })
}
