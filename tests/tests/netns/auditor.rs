//! The guide for auditors, done word for word, with forged files; and a changed byte on an agent's disk.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use holdfast_audit::{record_from_json, record_to_json};
use holdfast_state::State;
use holdfast_state::audit::chain::{Head, Record};
use holdfast_state::log::event::Event;
use holdfast_tests::cluster::Cluster;
use holdfast_tests::guide::{Guide, LIMIT, Reader};
use holdfast_tests::lab::Lab;
use holdfast_tests::manifest::{self, BRISK, Service, WEB};
use holdfast_tests::poll;
use serde_json::{Value, json};

const GUIDE: Guide = Guide(include_str!("../../../docs/guides/audit-log.md"));
const REASON: &str = "for the change of the core switch";
const RECEIVER: &str = "apiVersion: holdfast/v1\nkind: Receiver\nmetadata: { name: pager }\nspec:\n  \
    type: slack\n  url: https://10.77.0.1:9/services/T012/B012/0123456789\n";

/// Starts three agents whose configurations end with `more`, and gives the log a few records.
fn start(lab: &mut Lab, dir: &Path, more: &str) -> Result<Cluster> {
    let mut cluster = Cluster::prepare(lab, dir, &["eu", "us", "ap"])?;
    for place in 0..3 {
        let node = &cluster.nodes()[place];
        std::fs::write(node.config(), format!("{}\n{more}", cluster.config_text(node)))?;
        cluster.start_node(place)?;
    }
    cluster.await_ready()?;
    cluster.await_newest_rules()?;
    cluster.cli(&["pause", "--for", "1h", "--reason", REASON, "--yes"])?.ok()?;
    cluster.cli(&["resume", "--yes"])?.ok()?;
    Ok(cluster)
}

/// Returns the records of a kind.
fn search(cluster: &Cluster, kind: &str) -> Result<Vec<Value>> {
    let found = cluster.cli(&["audit", "search", "--kind", kind, "-o", "json"])?.json()?;
    Ok(found["records"].as_array().cloned().unwrap_or_default())
}

/// Waits until a checkpoint of the whole log is in the directory.
fn await_checkpoint(cluster: &Cluster, dir: &Path) -> Result<()> {
    let words = ["audit", "verify", "--checkpoint", &dir.to_string_lossy(), "-o", "json"];
    poll::until("a checkpoint of the whole log", LIMIT, || {
        let found = cluster.cli(&words)?.json()?;
        ensure!(found["covered_through"] == found["head"]["length"], "{found}");
        Ok(())
    })
}

/// Returns the lines with another actor in one record, and all hashes from there made anew.
fn rewritten(lines: &[&str], sequence: u64) -> Result<Vec<String>> {
    let mut head = Head::EMPTY;
    let anew = lines.iter().map(|line| {
        let mut record = record_from_json(line).map_err(anyhow::Error::msg)?;
        if record.sequence >= sequence {
            record.content.actor.name = "mallory".into();
            record = Record::after(&head, record.content, State::LOGIC_VERSION);
        }
        head = record.head();
        Ok(record_to_json(&record))
    });
    anew.collect()
}

/// Each forgery of the export is refused with its kind and its place.
fn forgeries_are_pinpointed(auditor: &Reader<'_>, verify: &str) -> Result<()> {
    let path = auditor.dir.join("evidence/audit.jsonl");
    let text = std::fs::read_to_string(&path)?;
    let lines: Vec<&str> = text.lines().collect();
    let paused = lines.iter().position(|line| line.contains(REASON)).context("no pause")?;
    let finding = |lines: &[&str]| -> Result<Value> {
        std::fs::write(&path, format!("\u{feff}{}\r\n", lines.join("\r\n")))?;
        let said =
            auditor.does(&format!("! {} -o json", verify.trim_end().replace("\\\n", " ")))?;
        let found = &serde_json::from_str::<Value>(&said)?["finding"];
        Ok(json!([found["kind"], found["sequence"]]))
    };
    let edited = lines[paused].replace(REASON, "for no reason");
    let [mut flipped, mut deleted, mut swapped] = [(); 3].map(|()| lines.clone());
    flipped[paused] = &edited;
    deleted.remove(paused);
    swapped.swap(paused, paused + 1);
    let anew = rewritten(&lines, 1)?;
    let anew: Vec<&str> = anew.iter().map(String::as_str).collect();
    for (lines, kind, sequence) in [
        (&flipped[..], "flip", paused + 1),
        (&deleted[..], "delete", paused + 1),
        (&lines[1..], "delete", 1),
        (&swapped[..], "reorder", paused + 1),
        (&lines[..paused], "truncated_tail", paused + 1),
        (&anew[..], "rewritten", 1),
    ] {
        assert_eq!(finding(lines)?, json!([kind, sequence]));
    }
    std::fs::write(&path, format!("\u{feff}{}\r\n", lines.join("\r\n")))?;
    auditor.does(verify).map(drop)
}

/// Each forgery of a checkpoint or a proof is refused, and so is another authority.
fn only_the_cluster_signs(auditor: &Reader<'_>) -> Result<()> {
    let refused = |file: &str, change: &dyn Fn(&mut Value), words: &str| -> Result<String> {
        let mut content: Value = serde_json::from_slice(&std::fs::read(auditor.dir.join(file))?)?;
        change(&mut content);
        std::fs::write(auditor.dir.join("forged.json"), content.to_string())?;
        auditor.does(&format!("! holdfast audit verify {words} 2>&1"))
    };
    let last = "evidence/checkpoints/checkpoint-last.json";
    let with = |ca| format!("--file evidence/audit.jsonl --checkpoint forged.json --ca {ca}");
    let (ours, proof) =
        (with("evidence/authorities.pem"), "--proof forged.json --ca evidence/authorities.pem");
    auditor.does("holdfast ca init --cluster other --dir other")?;
    let unsigned = |it: &mut Value| (it["certificates"], it["signature"]) = (json!([]), json!(""));
    let other_leaf = |it: &mut Value| it["path"][0] = json!("0".repeat(64));
    for (said, expected) in [
        (refused(last, &|it| it["size"] = json!(3), &ours)?, "changed after it was signed"),
        (refused(last, &unsigned, &ours)?, "it has no signature"),
        (refused(last, &|_| {}, &with("other/ca.pem"))?, "cannot trust forged.json"),
        (
            refused("evidence/record.json", &other_leaf, proof)?,
            "does not match the checkpoint's root",
        ),
        (refused("evidence/grown.json", &|it| it["path"] = json!([]), proof)?, "does not continue"),
    ] {
        ensure!(said.contains(expected), "{expected} is not in {said}");
    }
    Ok(())
}

/// Declares a service with two endpoints at closed ports, and waits for their verdicts.
fn have_two_outages(cluster: &Cluster) -> Result<()> {
    let address = cluster.nodes()[0].address();
    let endpoints = [("e1", address, 9), ("e2", address, 10)];
    let service = Service { name: "shop", endpoints: &endpoints, check: WEB, failover: BRISK };
    cluster.apply(&manifest::zone(&cluster.addresses()))?;
    cluster.apply(&service.to_yaml())?;
    let verdicts = || Ok(search(cluster, "verdict.changed")?.len());
    poll::until_equal("two verdicts", LIMIT, &2, verdicts)?;
    poll::until("signed votes in explain", LIMIT, || {
        let said = cluster.cli(&["service", "explain", "shop", "-o", "wide"])?.stdout;
        ensure!(said.contains(" (signed)"), "{said}");
        Ok(())
    })?;
    let said = cluster.cli(&["audit", "verify", "--votes"])?.ok()?;
    ensure!(said.starts_with("OK 2 status changes to down: 2 signed"), "{said}");
    Ok(())
}

/// Votes prove their verdicts, and no others, even in a chain whose hashes were all made anew.
fn only_observers_vote(auditor: &Reader<'_>, verify: &str) -> Result<()> {
    let said = auditor.does(verify)?;
    ensure!(said.starts_with("OK 2 status changes to down: 2 signed"), "{said}");
    let text = std::fs::read_to_string(auditor.dir.join("evidence/audit.jsonl"))?;
    let counts = |change: &dyn Fn(&mut Event), ca: &str| -> Result<Value> {
        let (mut head, mut lines) = (Head::EMPTY, String::new());
        for line in text.trim_start_matches('\u{feff}').lines() {
            let mut content = record_from_json(line).map_err(anyhow::Error::msg)?.content;
            change(&mut content.event);
            let record = Record::after(&head, content, State::LOGIC_VERSION);
            head = record.head();
            lines += &(record_to_json(&record) + "\n");
        }
        std::fs::write(auditor.dir.join("forged.jsonl"), lines)?;
        let words =
            format!("! holdfast audit verify --file forged.jsonl --votes --ca {ca} -o json");
        let votes = &serde_json::from_str::<Value>(&auditor.does(&words)?)?["votes"];
        Ok(json!([votes["signed"], votes["too_few"], votes["forged"]]))
    };
    let moved = |event: &mut Event| match event {
        Event::VerdictChanged { endpoint, .. } if endpoint.as_str() == "e1" => {
            *endpoint = "e3".parse().expect("a name");
        }
        _ => {}
    };
    let one_left = |event: &mut Event| {
        if let Event::VerdictChanged { signed: Some(signed), .. } = event {
            signed.votes.truncate(1);
        }
    };
    assert_eq!(counts(&moved, "evidence/authorities.pem")?, json!([1, 0, 1]));
    assert_eq!(counts(&one_left, "evidence/authorities.pem")?, json!([0, 2, 0]));
    assert_eq!(counts(&|_| {}, "other/ca.pem")?, json!([0, 2, 0]));
    Ok(())
}

/// A store that takes nothing is told, and holds up no other.
fn a_failing_store_is_told(cluster: &Cluster, blocked: &Path) -> Result<()> {
    let (leader, failing) = (cluster.leader()?, "holdfast_audit_checkpoint_targets_failing");
    poll::until_equal("a store that fails", LIMIT, &1.0, || cluster.counter(leader, failing, &[]))?;
    let said = cluster.cli(&["doctor", "--quick"])?.stdout;
    ensure!(said.contains("blocked/store did not receive an audit checkpoint"), "{said}");
    std::fs::remove_file(blocked)?;
    std::fs::create_dir_all(blocked.join("store"))?;
    poll::until_equal("no store that fails", LIMIT, &0.0, || cluster.counter(leader, failing, &[]))
}

#[test]
fn an_auditor_verifies_the_log_without_the_cluster_and_finds_each_forgery() -> Result<()> {
    let dir = tempfile::Builder::new().prefix("holdfast-auditor-").tempdir()?;
    let (store, blocked) = (dir.path().join("checkpoints"), dir.path().join("blocked"));
    std::fs::create_dir(&store)?;
    std::fs::write(&blocked, "a file where a directory belongs")?;
    let stores = format!("{}/store\", \"{}", blocked.display(), store.display());
    let config = GUIDE.block("1.", "toml")?.replace("/mnt/write-once/holdfast", &stores);
    let mut lab = Lab::new()?;
    let mut cluster = start(&mut lab, dir.path(), &config.replace("\"10m\"", "\"1s\""))?;
    let operator = Reader { host: cluster.client.clone(), dir: dir.path() };
    await_checkpoint(&cluster, &store)?;
    a_failing_store_is_told(&cluster, &blocked)?;

    cluster.apply(RECEIVER)?;
    for _ in 0..3 {
        cluster.cli(&["get", "receiver", "pager"])?.ok()?;
    }
    let reads = || {
        let all = search(&cluster, "secret.read")?;
        Ok(all.iter().filter(|one| one.to_string().contains("receiver/pager")).count())
    };
    poll::until_equal("one record of three reads", LIMIT, &1, reads)?;

    have_two_outages(&cluster)?;

    let ([collect], [verify], [live]) = (GUIDE.steps(2)?, GUIDE.steps(3)?, GUIDE.steps(5)?);
    let ([prove, check], [votes]) = (GUIDE.steps(4)?, GUIDE.steps(6)?);
    operator.does(&collect)?;
    cluster.cli(&["pause", "--for", "1m", "--reason", "the log grows", "--yes"])?.ok()?;
    operator.does(&prove)?;
    ensure!(operator.does(&live)?.starts_with("OK records 1.."));
    await_checkpoint(&cluster, &store)?;

    (0..3).try_for_each(|place| cluster.kill9(place))?;
    std::fs::write(dir.path().join("context.toml"), "")?;
    let said = operator.does(&verify)?;
    ensure!(said.starts_with("OK records 1..") && said.contains(" checkpoints"), "{said}");
    let said = operator.does(&check)?;
    ensure!(
        said.contains("OK record 7 is one of") && said.contains("was only appended to"),
        "{said}"
    );
    forgeries_are_pinpointed(&operator, &verify)?;
    only_the_cluster_signs(&operator)?;
    only_observers_vote(&operator, &votes)
}

/// Changes a byte of the record of the pause, wherever the store has written it.
fn change_a_byte(db: &Path) -> Result<()> {
    let mut bytes = std::fs::read(db)?;
    let windows = bytes.windows(REASON.len()).enumerate();
    let places: Vec<usize> =
        windows.filter(|(_, text)| *text == REASON.as_bytes()).map(|(place, _)| place).collect();
    ensure!(!places.is_empty(), "the store lacks the record");
    places.into_iter().for_each(|place| bytes[place] ^= 0x20);
    Ok(std::fs::write(db, bytes)?)
}

#[test]
fn a_changed_byte_on_disk_is_told_and_a_crash_is_not() -> Result<()> {
    let dir = tempfile::Builder::new().prefix("holdfast-altered-").tempdir()?;
    let mut lab = Lab::new()?;
    let mut cluster = start(&mut lab, dir.path(), "")?;
    let leader = cluster.leader()?;
    let (crashed, altered) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.cli_at(altered, &["audit", "verify"])?.ok()?;
    cluster.kill9(crashed)?;
    cluster.start_node(crashed)?;
    cluster.await_ready()?;
    cluster.terminate(altered)?;
    change_a_byte(&cluster.nodes()[altered].data().join("audit/db"))?;
    cluster.start_node(altered)?;
    let name = &cluster.nodes()[altered].name;

    poll::until("the alert", LIMIT, || {
        let said = cluster.cli(&["alert", "list"])?.ok()?;
        ensure!(said.contains(&format!("AuditAltered/{name}")), "{said}");
        Ok(())
    })?;
    poll::until_equal("the record", LIMIT, &1, || Ok(search(&cluster, "audit.altered")?.len()))?;
    let told = &search(&cluster, "audit.altered")?[0]["event"]["audit_altered"];
    let pause = &search(&cluster, "automation.paused")?[0]["sequence"];
    let range = told["first_sequence"].as_u64()..=told["last_sequence"].as_u64();
    ensure!(told["agent"] == *name && range.contains(&pause.as_u64()), "{told}, {pause}");
    for (place, expected) in [(leader, 0.0), (crashed, 0.0), (altered, 1.0)] {
        let shown = || cluster.counter(place, "holdfast_audit_altered", &[]);
        poll::until_equal("the metric", LIMIT, &expected, shown)?;
    }
    let said = cluster.cli(&["doctor", "--quick"])?.stdout;
    ensure!(said.contains(&format!("the audit store of {name} was altered: records")), "{said}");
    let healed = || cluster.cli_at(altered, &["audit", "verify"])?.ok();
    poll::until("a whole log again", LIMIT, healed).map(drop)
}

#[test]
fn an_agent_that_lags_behind_a_checkpoint_says_that_it_may_be_behind() -> Result<()> {
    let dir = tempfile::Builder::new().prefix("holdfast-behind-").tempdir()?;
    let mut lab = Lab::new()?;
    let mut cluster = start(&mut lab, dir.path(), "")?;
    let checkpoint = dir.path().join("checkpoint.json");
    let checkpoint = checkpoint.to_string_lossy();
    cluster.cli_at(2, &["audit", "verify"])?.ok()?;
    cluster.terminate(2)?;
    cluster.cli(&["pause", "--for", "1h", "--reason", REASON, "--yes"])?.ok()?;
    cluster.cli(&["audit", "checkpoint", "--out", &checkpoint])?.ok()?;
    cluster.kill9(0)?;
    cluster.kill9(1)?;
    cluster.start_node(2)?;

    let verify = ["audit", "verify", "--checkpoint", &checkpoint];
    poll::until("a failure that names the lag", LIMIT, || {
        let output = cluster.cli_at(2, &verify)?;
        let names_lag = output.stdout.contains("this agent may be behind the cluster");
        ensure!(output.code == 1 && names_lag, "{output:?}");
        Ok(())
    })?;
    let votes = cluster.cli_at(2, &["audit", "verify", "--votes", "-o", "json"])?.json()?;
    assert_eq!(votes["may_be_behind"], true, "{votes}");

    cluster.start_node(0)?;
    poll::until("a match with the checkpoint", LIMIT, || cluster.cli_at(2, &verify)?.ok().map(drop))
}
