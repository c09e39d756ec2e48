//! `deploy/provider-conformance` against BIND, Knot, moto and the imitations.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::binary::holdfast;
use holdfast_tests::process::{Process, run};
use holdfast_tests::scenario::bare_scenario;
use holdfast_tests::{Scene, poll, workspace};
use rustix::process::Signal;

use super::{Clouds, PATIENCE, Primary, TSIG, provider};

/// Keys of the user's manifest that the script must ignore.
const IGNORED: &str = "owner: prod, adopt: [www.example.org], dry_run: true";
/// Seven checks and the cleanup.
const STEPS: usize = 8;

fn script(scene: &Scene, manifest: &str) -> Result<Command> {
    let file = scene.dir().join("provider.yaml");
    fs::write(&file, manifest)?;
    let mut command = scene.cluster.client.command(workspace().join("target/venv/bin/python"));
    command.arg(workspace().join("deploy/provider-conformance")).arg(file);
    command.args(["--scratch-zone", "example.org", "--binary"]).arg(holdfast()?);
    command.env("AWS_EC2_METADATA_DISABLED", "true").env("no_proxy", "*").env("TSIG", TSIG);
    Ok(command)
}

/// The script passes, and leaves the zone as it found it.
fn check_passes(
    scene: &Scene,
    manifest: &str,
    zone: impl Fn() -> Result<Vec<String>>,
) -> Result<()> {
    let before = zone()?;
    ensure!(before.iter().any(|record| record.starts_with("www.")), "{before:?}");
    let output = run(&mut script(scene, manifest)?)?.ok().context(manifest.to_owned())?;
    ensure!(output.lines().filter(|line| line.starts_with("ok ")).count() == STEPS, "{output}");
    let after = zone()?;
    ensure!(after == before, "{before:?} became {after:?}");
    Ok(())
}

/// Returns the zone without the records that every update changes.
fn transfer(primary: &Primary) -> Result<Vec<String>> {
    let mut dig = primary.host.command("dig");
    dig.arg(format!("@{}", primary.host.address));
    dig.args(["-y", &format!("hmac-sha256:holdfast:{TSIG}"), "example.org", "AXFR"]);
    let text = run(dig.args(["+noall", "+answer"]))?.ok()?;
    let is_stable = |line: &&str| {
        matches!(line.split_whitespace().nth(3), Some("A" | "AAAA" | "CNAME" | "NS" | "TXT"))
    };
    Ok(sorted(text.lines().filter(is_stable)))
}

fn sorted<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn bind_and_signed_knot_pass() -> Result<()> {
    bare_scenario(|scene| {
        let primaries = [Primary::start(scene, "named", 41)?, Primary::start(scene, "knotd", 43)?];
        for primary in &primaries {
            check_passes(scene, &primary.manifest("${TSIG}", IGNORED), || transfer(primary))?;
        }
        Ok(primaries)
    })
}

#[test]
fn moto_and_the_imitations_pass() -> Result<()> {
    bare_scenario(|scene| {
        let clouds = Clouds::start(scene)?;
        let url = format!("http://{}", clouds.address);
        let route53 = format!("type: route53, url: \"{url}\", access_key_id: KEY");
        for (api, keys) in [
            ("route53", format!("{route53}, zone_id: {}", clouds.zone_id)),
            ("cloudflare", format!("type: cloudflare, url: \"{url}/client/v4\", zone_id: 0a1b")),
            ("moto", format!("{route53}, zone_id: MOTO")),
        ] {
            let manifest = provider(api, &format!("{keys}, secret: hunter2hunter2, {IGNORED}"));
            let list = || clouds.host.http(clouds.address, &format!("/test/{api}/records"));
            check_passes(scene, &manifest, || {
                Ok(sorted(poll::until(api, PATIENCE, list)?.1.lines()))
            })?;
        }
        Ok(clouds)
    })
}

#[test]
fn a_refused_failed_or_interrupted_run_leaves_no_records() -> Result<()> {
    bare_scenario(|scene| {
        let bind = Primary::start(scene, "named", 41)?;
        let before = transfer(&bind)?;
        let manifest = bind.manifest(TSIG, "");
        for unusable in [
            manifest.replace("example.org", "other.example.org"),
            manifest.repeat(2),
            bind.manifest("d3Jvbmcga2V5", ""),
            bind.manifest("${UNSET_SECRET}", ""),
            bind.manifest(TSIG, "misspelled: key"),
        ] {
            let output = run(&mut script(scene, &unusable)?)?;
            ensure!(output.code == 2 && !output.stderr.contains(TSIG), "{unusable}: {output:?}");
        }

        // Holdfast refuses this value, after the script has written its first records.
        let output = run(&mut script(scene, &bind.manifest(TSIG, "min_ttl: 2h"))?)?;
        ensure!(output.code == 1 && output.stdout.contains("min_ttl"), "{output:?}");

        let log = scene.dir().join("conformance.out");
        let mut process = Process::start("the script", &mut script(scene, &manifest)?, &log)?;
        poll::until_equal("the agent's first write", PATIENCE, &true, || {
            Ok(process.said().contains("ok      free names"))
        })?;
        process.signal(Signal::TERM)?;
        ensure!(process.ended(PATIENCE)?.code() == Some(1), "{}", process.said());

        let id = "0123456789ab";
        bind.nsupdate(scene, &format!("update add plain.hf-test-{id}.example.org 60 A 192.0.2.1"))?;
        run(script(scene, &manifest)?.args(["--clean", id]))?.ok()?;
        let after = transfer(&bind)?;
        ensure!(after == before, "{before:?} became {after:?}");
        Ok(bind)
    })
}
