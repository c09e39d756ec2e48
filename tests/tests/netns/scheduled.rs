//! Scheduled backups: the guide, agents that die or restart, and stores that fail.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::bucket::{BUCKET_SECRET, BucketServer};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::guide::{Guide, Reader, shell_blocks};
use holdfast_tests::{Scene, manifest, poll, scenario};
use serde_json::Value;

use crate::disks::SmallDisk;

const GUIDE: Guide = Guide(include_str!("../../../docs/guides/back-up.md"));
const RUNBOOKS: [&str; 2] = [
    include_str!("../../../docs/runbooks/backup-fails.md"),
    include_str!("../../../docs/runbooks/rehearsal-failed.md"),
];
/// The directory that the guide names.
const DIRECTORY: &str = "/var/backups/holdfast";
const PERIOD_MS: u64 = 2000;

/// Stops the agents, gives each its table, and starts all.
fn plan(scene: &mut Scene, table: impl Fn(usize) -> String) -> Result<()> {
    for place in scene.cluster.running() {
        ensure!(scene.cluster.terminate(place)?.success());
    }
    for (place, node) in scene.cluster.nodes().iter().enumerate() {
        fs::write(node.config(), format!("{}\n{}", scene.cluster.config_text(node), table(place)))?;
    }
    let first = scene.cluster.nodes()[0].config();
    scene.cluster.cli(&["check-config", &first.to_string_lossy()])?.ok()?;
    scene.cluster.revive()
}

/// Ends the schedule, so that the cluster comes to rest.
fn withdraw(scene: &mut Scene) -> Result<()> {
    plan(scene, |_| String::new())?;
    until(scene, "no schedule", |it| list(it, "schedules").is_empty()).map(drop)
}

/// Waits until `backup status` says something, and returns that.
fn until(scene: &Scene, what: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
    poll::until(what, LIMIT, || {
        let status = scene.cluster.cli(&["backup", "status", "-o", "json"])?.json()?;
        ensure!(holds(&status), "{status}");
        Ok(status)
    })
}

fn list<'a>(status: &'a Value, part: &str) -> &'a [Value] {
    status["ledger"][part].as_array().map_or(&[], Vec::as_slice)
}

fn newest(status: &Value) -> &Value {
    list(status, "entries").last().unwrap_or(&Value::Null)
}

/// Waits for a backup that begins after this call.
fn next_backup(scene: &Scene) -> Result<Value> {
    let now = until(scene, "a status", |_| true)?["now_ms"].as_u64();
    until(scene, "a further backup", |it| newest(it)["taken_at_ms"].as_u64() > now)
}

fn fails(status: &Value, reason: &str) -> bool {
    list(status, "failures").iter().any(|failure| failure["why"].to_string().contains(reason))
}

/// Errors: the audit log has two backups of one period.
fn one_a_period(scene: &Scene) -> Result<()> {
    let said = scene.cluster.cli(&["audit", "search", "--kind", "backup.taken"])?.ok()?;
    let names = said.split_whitespace().filter(|word| word.ends_with(".backup"));
    let time = |name: &str| name.split(['T', 'Z']).nth(1)?.parse::<u64>().ok();
    let mut periods: Vec<u64> = names.filter_map(time).map(|it| it * 1000 / PERIOD_MS).collect();
    periods.sort_unstable();
    ensure!(periods.len() > 3 && periods.windows(2).all(|two| two[0] != two[1]), "{said}");
    Ok(())
}

fn backups_in(directory: &Path) -> Result<Vec<PathBuf>> {
    let files: Result<Vec<_>> = fs::read_dir(directory)?.map(|it| Ok(it?.path())).collect();
    Ok(files?.into_iter().filter(|it| it.extension().is_some_and(|end| end == "backup")).collect())
}

/// Loses all data directories, and restores these files.
fn restore(scene: &mut Scene, reader: &Reader<'_>, files: &str) -> Result<()> {
    for place in scene.cluster.running() {
        scene.cluster.kill9(place)?;
        scene.cluster.wipe(place)?;
    }
    scene.cluster.revive()?;
    scene.cluster.await_newest_rules()?;
    scene.cluster.await_output(&["backup", "status"], &["no backup is scheduled"])?;
    let key = "--sealing-key pki/seal.key";
    reader.does(&format!("holdfast cluster restore {files} {key} --reason test --yes"))?;
    scene.await_everywhere(&scene.answer_eu())
}

#[test]
fn backups_are_taken_kept_and_rehearsed_as_the_guide_says_while_agents_come_and_go() -> Result<()> {
    scenario(|scene| {
        let (dir, kept) = (scene.dir().to_owned(), scene.dir().join("kept"));
        let reader = Reader { host: scene.cluster.client.clone(), dir: &dir };
        let here = |text: &str| text.replace(DIRECTORY, &kept.to_string_lossy());
        scene.cluster.apply(&manifest::signed_zone(&scene.cluster.addresses()))?;
        reader.does("holdfast tsig add key.hf.test && holdfast zone dnssec enable hf.test")?;
        scene.cluster.await_output(&["doctor", "--quick"], &["no backup is scheduled"])?;
        fs::create_dir(&kept)?;
        fs::write(kept.join("test-notes.txt"), "not ours")?;
        let table = here(&GUIDE.block("Schedule backups", "toml")?).replace("\"15m\"", "\"2s\"");
        let table = table.replace("keep = 96", "keep = 2").replace("\"daily\"", "\"1s\"");
        plan(scene, |_| table.clone())?;
        let status = until(scene, "a rehearsal", |it| it["ledger"]["proven"]["secrets"] == 2)?;
        ensure!(status["ledger"]["proven"]["records"].as_u64() > Some(5), "{status}");
        let [look, verify] = GUIDE.under("Monitor backups")?;
        let verify = verify.replace("/etc/holdfast", "pki");
        reader
            .does_until(&look, |said| said.contains("restored test-") && said.contains("passed"))?;
        reader.does_until(&here(&verify), |said| said.contains("TSIG keys 1"))?;

        let leader = scene.cluster.leader()?;
        poll::until("a backup by a follower", LIMIT, || {
            let agent = newest(&next_backup(scene)?)["agent"].clone();
            ensure!(agent != scene.cluster.nodes()[leader].name.as_str(), "{agent} leads");
            Ok(())
        })?;
        scene.cluster.kill9((leader + 1) % 3)?;
        next_backup(scene)?;
        next_backup(scene)?;
        one_a_period(scene)?;
        scene.cluster.await_audited(&["--kind", "backup.deleted"], &["test-"])?;
        // The two newest, the one that was rehearsed last, and one that has just come.
        ensure!(backups_in(&kept)?.len() <= 4 && kept.join("test-notes.txt").exists());
        let proven = "holdfast_backup_rehearsal_last_timestamp_seconds";
        ensure!(scene.cluster.counter(leader, proven, &[])? > 0.0);
        withdraw(scene)
    })
}

#[test]
fn a_full_directory_and_an_altered_series_raise_alerts_until_they_are_mended_long() -> Result<()> {
    scenario(|scene| {
        let (dir, own) = (scene.dir().to_owned(), scene.dir().join("own0"));
        let reader = Reader { host: scene.cluster.client.clone(), dir: &dir };
        fs::create_dir(&own)?;
        let disk = SmallDisk::under(own.clone(), "1m")?;
        let filler = disk.fill_up()?;
        let rest = "every = '2s'\nincrements = 50\nrehearse = '1s'";
        plan(scene, |place| format!("[backup]\nto = '{}/own{place}'\n{rest}", dir.display()))?;
        until(scene, "a full disk", |it| fails(it, "No space left on device"))?;
        scene.cluster.await_output(&["alert", "list"], &["BackupFails"])?;
        next_backup(scene)?;
        ensure!(fs::read_dir(&own)?.count() <= 2 && backups_in(&own)?.is_empty(), "half a file");
        fs::remove_file(filler)?;
        until(scene, "health", |it| it["healthy"] == true && newest(it)["follows"] != "")?;

        // Each agent has a directory of its own, and every series begins with an altered file.
        let status = until(scene, "a status", |_| true)?;
        for entry in list(&status, "entries").iter().filter(|entry| entry["follows"] == "") {
            let text = |key: &str| entry[key].as_str().context("a text");
            let file = Path::new(text("store")?).join(text("name")?);
            fs::write(&file, fs::read(&file)?.into_iter().rev().collect::<Vec<u8>>())?;
        }
        scene.cluster.await_audited(&["--kind", "backup.rehearsal_failed"], &["was altered"])?;
        scene.cluster.await_audited(&["--kind", "alert.began"], &["RehearsalFailed"])?;
        for block in RUNBOOKS.into_iter().flat_map(|page| shell_blocks(page.lines())) {
            reader.does(&block)?;
        }
        until(scene, "a sound series", |it| {
            it["healthy"] == true && newest(it)["passed"] == true && newest(it)["follows"] != ""
        })?;
        withdraw(scene)
    })
}

#[test]
fn a_rotation_of_the_sealing_key_begins_a_new_series_long() -> Result<()> {
    scenario(|scene| {
        let (dir, kept) = (scene.dir().to_owned(), scene.dir().join("kept"));
        let reader = Reader { host: scene.cluster.client.clone(), dir: &dir };
        fs::create_dir(&kept)?;
        let rest = "every = '2s'\nincrements = 50\nrehearse = 'never'";
        plan(scene, |_| format!("[backup]\nto = '{}'\n{rest}", kept.display()))?;
        until(scene, "a series", |it| newest(it)["follows"].as_str() > Some(""))?;
        let said = reader
            .does("cp -p pki/seal.key old.key; holdfast secret new-key --add pki/seal.key")?;
        let new = said.split_whitespace().last().context("the next step names the key")?;
        reader.does_until(&format!("holdfast secret rotate {new}"), |_| true)?;
        next_backup(scene)?;
        let status = next_backup(scene)?;
        ensure!(newest(&status)["follows"] != "", "no series goes on: {status}");
        let first = list(&status, "entries").iter().rfind(|entry| entry["follows"] == "");
        let first = first.and_then(|entry| entry["name"].as_str()).context("a whole backup")?;
        let said = reader.does(&format!(
            "holdfast backup verify kept/{first} --sealing-key old.key 2>&1 || :"
        ))?;
        ensure!(said.contains(&format!("encrypted under sealing key {new}")), "{said}");
        withdraw(scene)
    })
}

#[test]
fn a_bucket_that_hangs_or_is_unreachable_holds_nothing_up_long() -> Result<()> {
    scenario(|scene| {
        let dir = scene.dir().to_owned();
        let server = BucketServer::start(&mut scene.lab, &dir)?;
        let table = GUIDE.block("Write to S3", "toml")?.replace("backup-us", "kept");
        let table = table.replace("/etc/holdfast/s3.ini", &server.credentials.to_string_lossy());
        let table = table.replace("\"15m\"", "\"2s\"");
        let at = format!("endpoint = 'http://{}'", server.address);
        plan(scene, |_| format!("{table}{at}\n"))?;
        let status = until(scene, "a rehearsal", |it| it["ledger"]["proven"].is_object())?;
        ensure!(newest(&status)["store"] == "s3://kept/prod", "{status}");

        server.play("slow")?;
        let status = until(scene, "a turn that hangs", |it| {
            server.holds_a_request() && it["ledger"]["claim"].is_object()
        })?;
        scene
            .cluster
            .cli(&[
                "override", "set", "shop", "--pin", "us", "--for", "1h", "--reason", "test",
                "--yes",
            ])?
            .ok()?;
        scene.await_failover(&scene.answer_us())?;
        scene.cluster.await_output(&["alert", "list"], &["BackupOverdue"])?;
        scene.cluster.await_output(&["doctor", "--quick"], &["a backup is due every 2"])?;
        let holder = &status["ledger"]["claim"]["agent"];
        let place = scene.cluster.nodes().iter().position(|node| *holder == node.name.as_str());
        let (place, began) = (place.context("an agent")?, tokio::time::Instant::now());
        ensure!(scene.cluster.terminate(place)?.success());
        ensure!(began.elapsed() < Duration::from_secs(5), "the stop took {:?}", began.elapsed());
        server.play("full")?;
        scene.cluster.revive()?;
        until(scene, "a full bucket", |it| fails(it, "free up space there"))?;
        server.play("")?;
        scene.lab.close(server.host.address, server.address.port())?;
        until(scene, "an unreachable bucket", |it| fails(it, "connection failed"))?;
        scene.lab.heal()?;
        next_backup(scene)?;
        for node in scene.cluster.nodes() {
            let log = fs::read_to_string(node.log())?;
            ensure!(!log.contains(BUCKET_SECRET) && !log.contains("X-Amz-"), "{log}");
        }
        withdraw(scene)
    })
}

#[test]
fn a_series_that_a_command_took_is_rehearsed_and_restores_a_lost_cluster_long() -> Result<()> {
    scenario(|scene| {
        let (dir, kept) = (scene.dir().to_owned(), scene.dir().join("kept"));
        let reader = Reader { host: scene.cluster.client.clone(), dir: &dir };
        fs::create_dir(&kept)?;
        let table = GUIDE.block("Write to a command", "toml")?.replace("\"15m\"", "\"2s\"");
        let table = table.replace("/mnt/vault", &kept.to_string_lossy());
        let table = table.replace("[backup]\n", "[backup]\nincrements = 50\nrehearse = '1s'\n");
        plan(scene, |place| if place == 0 { table.clone() } else { String::new() })?;
        until(scene, "a rehearsed increment", |it| {
            newest(it)["passed"] == true && newest(it)["follows"] != ""
        })?;
        scene.cluster.kill9(0)?;
        scene.cluster.wipe(0)?;
        let before = backups_in(&kept)?;
        restore(scene, &reader, "kept/*.backup")?;
        let status = next_backup(scene)?;
        let is_new = |entry: &&Value| {
            !before.contains(&kept.join(entry["name"].as_str().unwrap_or_default()))
        };
        let first = list(&status, "entries").iter().find(is_new).context("a new backup")?;
        ensure!(first["follows"] == "", "a restored cluster begins a series of its own: {first}");
        withdraw(scene)
    })
}
