//! What releases stored opens whole: `tests/released/NAME.tar.gz` has the data directories, certificates and configurations
//! of three agents after a life with every kind of declaration, and in `said/` what they answered. That of `3d42453` has all of
//! it in the log, that of `3d42453-snapshot` in a snapshot.
//!
//! A newer release may say more than the one that stored it did; what that one said has to be there. The agents have the
//! addresses that their membership names, on the loopback of a namespace of their own.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use holdfast_audit::{Contiguity, verify_export};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::process::{Output, Process, check_no_complaint, must, run, tail};
use holdfast_tests::signatures::Keys;
use holdfast_tests::{dns, holdfast, poll, workspace};
use rustix::process::Signal;
use serde_json::Value;

/// The agents of an archive.
const AGENTS: [u16; 3] = [1, 2, 3];
/// The signed zone of every archive.
const SIGNED: &str = "signed.test";
/// One agent alone answers from its disk, without waiting for anybody.
const ALONE_LIMIT: Duration = Duration::from_secs(10);

type Check = fn(&Stored) -> Result<()>;

/// What has to hold once all agents run, in this order.
const CHECKS: [(&str, Check); 8] = [
    ("the audit chain", Stored::the_chain_goes_on),
    ("the declarations", Stored::declarations_are_there),
    ("the TSIG keys", |stored| stored.lists_what_was_listed("tsig.txt", &["tsig", "list"])),
    ("the settings", |stored| stored.lists_what_was_listed("settings.txt", &["settings", "show"])),
    ("the orders", Stored::orders_are_in_force),
    ("the keys of the signed zone", Stored::zones_keep_their_keys),
    ("the signatures", Stored::every_agent_signs),
    ("a change", Stored::a_change_is_taken),
];

/// A copy of an archive, and the agents that run on it.
struct Stored {
    agents: Vec<(u16, Process)>,
    _servers: Option<Process>,
    home: PathBuf,
    host: Host,
    binary: PathBuf,
    _lab: Lab,
    _place: tempfile::TempDir,
}

impl Stored {
    fn unpack(archive: &Path, name: &str) -> Result<Self> {
        let place = tempfile::Builder::new().prefix("holdfast-stored-").tempdir()?;
        let words = ["-xzf".as_ref(), archive.as_os_str(), "-C".as_ref(), place.path().as_os_str()];
        must("tar", words)?;
        let mut lab = Lab::new()?;
        let host = lab.host("stored", Ipv4Addr::new(10, 77, 0, 2))?;
        let (home, binary) = (place.path().join(name), holdfast()?);
        // The endpoints, receivers and hooks that the archive's declarations name.
        let servers = home.join("servers.py").exists().then(|| {
            let mut command = host.command("python3");
            command.args(["servers.py", "127.0.2.1", "127.0.3.1"]).current_dir(&home);
            Process::start("servers", &mut command, &home.join("servers.log"))
        });
        Ok(Self {
            agents: Vec::new(),
            _servers: servers.transpose()?,
            home,
            host,
            binary,
            _lab: lab,
            _place: place,
        })
    }

    fn start(&mut self, agent: u16) -> Result<()> {
        let mut command = self.host.command(&self.binary);
        command.args(["agent", "--config", &format!("a{agent}.toml")]).current_dir(&self.home);
        let process = Process::start(&format!("a{agent}"), &mut command, &self.log(agent))?;
        self.agents.push((agent, process));
        Ok(())
    }

    /// Asks every agent to stop, and waits until it has.
    fn stop(&mut self) -> Result<()> {
        for (agent, mut process) in std::mem::take(&mut self.agents) {
            process.signal(Signal::TERM)?;
            let status = process.ended(LIMIT)?;
            ensure!(status.success(), "a{agent} ended with {status}");
        }
        Ok(())
    }

    fn log(&self, agent: u16) -> PathBuf {
        self.home.join(format!("again-a{agent}.log"))
    }

    /// What the release said, and wrote to this file.
    fn said(&self, file: &str) -> Result<String> {
        std::fs::read_to_string(self.home.join("said").join(file)).context(file.to_owned())
    }

    fn cli(&self, words: &[&str]) -> Result<Output> {
        let mut command = self.host.command(&self.binary);
        command.args(["--context", "context.toml", "--yes"]).args(words).current_dir(&self.home);
        run(&mut command)
    }

    /// What `dig +short` prints, sorted.
    fn dig(&self, agent: u16, question: &str) -> Result<Vec<String>> {
        let mut command = self.host.command("dig");
        command.args(["@127.0.0.1", "-p", &dns_port(agent).to_string()]);
        command.args(["+short", "+time=1", "+tries=1"]).args(question.split(' '));
        Ok(sorted(run(&mut command)?.ok()?.lines()))
    }

    /// What an agent says to a question that asks for signatures.
    fn ask(&self, agent: u16, name: &str, kind: RecordType) -> Result<Message> {
        let query = dns::query_signed(Query::query(Name::from_ascii(format!("{name}."))?, kind));
        let server = (Ipv4Addr::LOCALHOST, dns_port(agent)).into();
        self.host.inside(|| dns::over_udp(server, query, Duration::from_secs(1)))
    }

    /// Each question that the release was asked, with its answer.
    fn released_answers(&self) -> Result<Vec<(String, Vec<String>)>> {
        let said = self.said("answers.txt")?;
        let answers = said.split("; ").skip(1).map(|part| {
            let (question, answer) = part.split_once('\n').unwrap_or((part, ""));
            (question.to_owned(), sorted(answer.lines()))
        });
        Ok(answers.collect())
    }

    /// Without a quorum, from its stored view.
    fn answers_as_before(&self, agent: u16) -> Result<()> {
        let told = self.released_answers()?;
        ensure!(!told.is_empty(), "the archive has no answers");
        told.iter().try_for_each(|(question, answer)| {
            poll::until_equal(question, ALONE_LIMIT, answer, || self.dig(agent, question))
        })
    }

    /// `status` succeeds without a quorum too, and then dates its answer with `as_of`.
    fn await_leader(&self) -> Result<()> {
        poll::until("a leader", LIMIT, || {
            let status = self.cli(&["--timeout", "2s", "--output", "json", "status"])?.json()?;
            ensure!(status.get("as_of").is_none(), "no quorum confirms the status");
            Ok(())
        })
    }

    fn the_chain_goes_on(&self) -> Result<()> {
        self.cli(&["audit", "verify"])?.ok()?;
        let old = hashes(&self.said("audit.jsonl")?)?;
        let new = hashes(&self.cli(&["audit", "export"])?.ok()?)?;
        ensure!(!old.is_empty(), "the archive has no records");
        ensure!(new.starts_with(&old), "it does not begin with the {} stored records", old.len());
        // 7adf2b14 records the export itself, so the head that it verified afterwards is one further.
        let verified = self.said("verify.txt")?;
        let mut ends = new[old.len() - 1..].iter().take(2);
        ensure!(ends.any(|hash| verified.contains(hash)), "the release verified another head");
        Ok(())
    }

    fn declarations_are_there(&self) -> Result<()> {
        let (old, new) = (self.said("export.yaml")?, self.cli(&["export"])?.ok()?);
        let missing: Vec<&str> =
            old.lines().filter(|old| new.lines().all(|new| new != *old)).collect();
        ensure!(missing.is_empty(), "the export lacks {missing:?}");
        let words = ["apply", "--dry-run", "server", "--exit-code", "-f", "said/export.yaml"];
        self.cli(&words)?.ok().context("what was exported is not what is stored")?;
        Ok(())
    }

    /// Every row that the release printed is there, perhaps with more columns.
    fn lists_what_was_listed(&self, file: &str, words: &[&str]) -> Result<()> {
        let (old, new) = (self.said(file)?, self.cli(words)?.ok()?);
        let cells = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let rows: Vec<_> = new.lines().map(cells).collect();
        ensure!(old.lines().count() > 1, "the archive lists nothing");
        for line in old.lines().skip(1) {
            ensure!(rows.iter().any(|row| row.starts_with(&cells(line))), "no {line:?} in {new}");
        }
        Ok(())
    }

    /// Every order that the release took and did not end is in force, or was ended when its time had come.
    fn orders_are_in_force(&self) -> Result<()> {
        let old = records(&self.said("audit.jsonl")?)?;
        let ended = |records: &[Value], id: &Value| {
            let ends = |record: &Value| record["event"]["OverrideEnded"]["order"]["id"] == *id;
            records.iter().any(ends)
        };
        let set = old.iter().map(|record| &record["event"]["OverrideSet"]["id"]);
        let open: Vec<&Value> = set.filter(|id| id.is_u64() && !ended(&old, id)).collect();
        ensure!(!open.is_empty(), "the archive has no order in force");
        open.into_iter().try_for_each(|id| {
            let number = id.to_string();
            let first = |line: &str| line.split_whitespace().next() == Some(&number);
            poll::until(&format!("order {id}"), LIMIT, || {
                let in_force = self.cli(&["override", "list"])?.ok()?.lines().any(first);
                let recorded = records(&self.cli(&["audit", "export"])?.ok()?)?;
                ensure!(in_force || ended(&recorded, id), "it is neither in force nor ended");
                Ok(())
            })
        })
    }

    fn zones_keep_their_keys(&self) -> Result<()> {
        let said = self.said("dnssec.txt")?;
        let tag = said.lines().nth(1).and_then(|line| line.split_whitespace().next());
        let tag = tag.context("the archive has no key")?;
        let new = self.cli(&["zone", "dnssec", "status", SIGNED])?.ok()?;
        ensure!(new.lines().any(|line| line.starts_with(tag)), "no key {tag} in {new}");
        Ok(())
    }

    /// Each with the key that the release answered with.
    fn every_agent_signs(&self) -> Result<()> {
        let question = format!("{SIGNED} DNSKEY");
        let told = self.released_answers()?.into_iter().find(|(asked, _)| *asked == question);
        let (_, key) = told.context("the archive has no answer to the question for the key")?;
        for agent in AGENTS {
            poll::until(&format!("the signatures of a{agent}"), LIMIT, || {
                ensure!(self.dig(agent, &question)? == key, "another key");
                let keys = Keys::of(&self.ask(agent, SIGNED, RecordType::DNSKEY)?)?;
                keys.check(&self.ask(agent, &format!("www.{SIGNED}"), RecordType::A)?)
            })?;
        }
        Ok(())
    }

    fn a_change_is_taken(&self) -> Result<()> {
        let words = ["pause", "--for", "1s", "--reason", "a change of a newer release"];
        self.cli(&words)?.ok().map(drop)
    }

    /// The records that were taken away are genuine by themselves.
    fn the_exported_records_verify(&self) -> Result<()> {
        let lines = self.said("audit.jsonl")?;
        let found = verify_export(&mut lines.as_bytes(), Contiguity::Chain, None)?;
        ensure!(found.is_ok(), "{:?}", found.finding);
        ensure!(found.checked == lines.lines().count() as u64, "only {} verify", found.checked);
        Ok(())
    }
}

fn dns_port(agent: u16) -> u16 {
    7620 + agent
}

fn sorted<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    lines.sort();
    lines
}

fn records(lines: &str) -> Result<Vec<Value>> {
    lines.lines().map(|line| serde_json::from_str(line).context(line.to_owned())).collect()
}

fn hashes(lines: &str) -> Result<Vec<String>> {
    let hash = |record: &Value| record["hash"].as_str().map(str::to_owned).context("no hash");
    records(lines)?.iter().map(hash).collect()
}

/// Starts the agents of an archive, the first one alone, and goes through everything. Errors: all that is wrong.
fn open(archive: &Path, name: &str) -> Result<()> {
    let mut stored = Stored::unpack(archive, name)?;
    stored.the_exported_records_verify().context("the exported records")?;
    let mut begin = || {
        stored.start(1)?;
        stored.answers_as_before(1).context("one agent alone")?;
        stored.start(2)?;
        stored.start(3)?;
        stored.await_leader()
    };
    begin().map_err(|error| error.context(tail(&stored.log(1))))?;
    let mut wrong = Vec::new();
    let mut note = |what: &str, found: Result<()>| {
        if let Err(error) = found {
            wrong.push(format!("{what}: {error:#}"));
        }
    };
    for (what, check) in CHECKS {
        note(what, check(&stored));
    }
    note("the end", stored.stop());
    for agent in AGENTS {
        note("a log", check_no_complaint(&stored.log(agent)));
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

#[test]
fn what_releases_stored_opens_whole() -> Result<()> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(workspace().join("tests/released"))? {
        let archive = entry?.path();
        let name = archive.file_name().and_then(|name| name.to_str()?.strip_suffix(".tar.gz"));
        if let Some(name) = name.map(str::to_owned) {
            open(&archive, &name).with_context(|| format!("what {name} stored"))?;
            names.push(name);
        }
    }
    let wanted = ["3d42453", "3d42453-snapshot", "7adf2b14", "9d7a6a0d"].map(str::to_owned);
    ensure!(wanted.iter().all(|one| names.contains(one)), "a release is missing: {names:?}");
    Ok(())
}
