//! Evidence of a run: the audit chain from its start to its end or its last sign-off, without gaps.
//!
//! The file has nothing but records, so every figure of its report is under their hashes. Whoever
//! rewrites all of them changes the last hash, which `--head` compares with a trusted one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use holdfast_audit::{Contiguity, record_from_json, verify_export};
use holdfast_state::ActorKind;
use holdfast_state::audit::chain::{Content, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_state::recovery::drill::{DrillRun, DrillSignOff};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;
use tokio_stream::StreamExt as _;

use super::{get, report};
use crate::client::{Client, rpc};
use crate::command::audit::{create, list, unwritable};
use crate::events::detail_of;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, json};
use crate::polling::Polling;
use crate::session::{Outcome, Session};

/// Most records in the timeline of a report.
const MOST_SHOWN: usize = 200;
/// Most records about drills among which those of one run are searched.
const MOST_SEARCHED: u32 = 10_000;
/// Time in which the audit log of an agent has to get the last records of a run.
const CATCHING_UP: Duration = Duration::from_secs(10);

/// What a file of evidence proves.
#[derive(Debug)]
struct Evidence {
    run: DrillRun,
    /// First records from the start of the run to its end.
    timeline: Vec<Record>,
    /// People and programs that acted in that time.
    participants: BTreeSet<String>,
    /// First notification that a receiver accepted in that time.
    told_at: Option<Timestamp>,
    /// First acknowledgement of an alert in that time.
    acknowledged_at: Option<Timestamp>,
    /// Number of records in the file.
    records: u64,
    head: Head,
    /// `true` if a trusted hash was given, so that the file is not only consistent.
    is_anchored: bool,
}

/// Reads a file of evidence, whose last hash must be `trusted`. Errors: what is wrong with it.
fn read(mut input: impl Read, trusted: Option<&str>) -> Result<Evidence, String> {
    let mut text = String::new();
    input
        .read_to_string(&mut text)
        .map_err(|error| format!("{error}; is it compressed or converted?"))?;
    // Mail and Windows change the ends of lines, which no hash covers.
    let lines = text.trim_start_matches('\u{feff}').lines().filter(|line| !line.is_empty());
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    let checked =
        verify_export(&mut text.as_bytes(), Contiguity::Chain, None).map_err(|e| e.to_string())?;
    if let Some(finding) = checked.finding {
        return Err(format!("it was edited or reformatted: {finding}"));
    }
    let last = checked.head.hash.to_string();
    if trusted.is_some_and(|trusted| !trusted.eq_ignore_ascii_case(&last)) {
        return Err(format!("its head hash is {last}, which differs from --head"));
    }
    let mut records = text.lines().map(record_from_json);
    let first = records.next().ok_or("it is empty")??;
    let Event::DrillStarted { run: id, .. } = first.content.event else {
        return Err("its first audit record is not the start of a drill run".into());
    };
    let (mut timeline, mut participants) = (Vec::new(), BTreeSet::new());
    let (mut told_at, mut acknowledged_at, mut ended) = (None, None, None::<DrillRun>);
    for record in [Ok(first)].into_iter().chain(records) {
        let record = record?;
        let Content { at, actor, event, .. } = &record.content;
        if let Some(run) = &mut ended {
            if let Event::DrillSigned { run: signed, comment } = event
                && *signed == id
            {
                let (by, comment) = (actor.name.clone(), comment.clone());
                run.sign_offs.push(DrillSignOff { by, at: *at, comment });
            }
            continue;
        }
        match event {
            Event::DrillEnded(run) if run.id == id => ended = Some(DrillRun::clone(run)),
            Event::NoticeDelivered { .. } => told_at = told_at.or(Some(*at)),
            Event::AlertAcknowledged { withdrawn: false, .. } => {
                acknowledged_at = acknowledged_at.or(Some(*at));
            }
            _ => {}
        }
        if matches!(actor.kind, ActorKind::Person | ActorKind::Workload) {
            participants.insert(actor.name.clone());
        }
        if timeline.len() < MOST_SHOWN && !matches!(event, Event::ObjectiveRecorded { .. }) {
            timeline.push(record);
        }
    }
    let run = ended.ok_or_else(|| format!("it does not include the end of drill run {id}"))?;
    let (records, head, is_anchored) = (checked.checked, checked.head, trusted.is_some());
    Ok(Evidence {
        run,
        timeline,
        participants,
        told_at,
        acknowledged_at,
        records,
        head,
        is_anchored,
    })
}

fn open(path: &Path, trusted: Option<&str>) -> Result<Evidence, Failure> {
    let file = File::open(path).map_err(|error| {
        Failure::error(format!("cannot read {}: {error}", path.display()))
            .next("specify a file that `holdfast drill evidence` wrote")
    })?;
    read(file, trusted).map_err(|problem| {
        Failure::error(format!(
            "the evidence file {} failed verification: {problem}",
            path.display()
        ))
        .next("export it again: holdfast drill evidence RUN --out FILE")
    })
}

fn page(evidence: &Evidence) -> Page {
    let Evidence { run, participants, head, .. } = evidence;
    let after = |at: Timestamp| millis(at.since(run.times.started_at));
    let (told, acknowledged) = (evidence.told_at.map(after), evidence.acknowledged_at.map(after));
    let timeline: Vec<pb::AuditRecord> = evidence.timeline.iter().map(Record::to_proto).collect();
    let data = json!({
        "run": json::of(&run.to_proto()),
        "findings": report::findings(run),
        "participants": participants,
        "told_after_ms": told,
        "acknowledged_after_ms": acknowledged,
        "timeline": timeline.iter().map(json::of).collect::<Vec<_>>(),
        "records": evidence.records,
        "last_sequence": head.length,
        "head": head.hash.to_string(),
        "anchored": evidence.is_anchored,
    });
    let when = |ms: Option<u64>| {
        ms.map_or_else(|| "none".to_owned(), |ms| format!("after {}", humanize::duration(ms)))
    };
    let names: Vec<&str> = participants.iter().map(String::as_str).collect();
    let mut lines = vec![
        format!("participants: {}", humanize::dash(&names.join(", "))),
        format!("notification: {}; acknowledgement: {}", when(told), when(acknowledged)),
    ];
    lines.extend(timeline.iter().map(|record| {
        let (at, subject) = (humanize::duration(after(Timestamp(record.at_ms))), &record.service);
        format!("{at:>8}  {} {} {}", humanize::dash(subject), record.kind, detail_of(record))
    }));
    if timeline.len() == MOST_SHOWN {
        lines.push(format!(
            "only the first {MOST_SHOWN} audit records are shown; see the file for all"
        ));
    }
    lines.push(format!("OK {} records, chain verified; head {}", evidence.records, head.hash));
    lines.push(match evidence.is_anchored {
        true => "the head matches the trusted hash, so no record was changed".to_owned(),
        false => format!(
            "NOT ANCHORED: a rewritten file would pass too; set --head to the hash from \
             `holdfast audit verify --last {}`",
            head.length
        ),
    });
    report::page(data, run, &[]).text(report::text(&lines))
}

/// Checks a file of evidence, and shows what it proves.
pub(super) fn verify(path: &Path, trusted: Option<&str>, session: &Session) -> Outcome {
    session.finish(&page(&open(path, trusted)?))
}

/// Returns `true` if a record is the start, the end or a sign-off of a run.
fn is_about(record: &pb::AuditRecord, run: u64) -> bool {
    use pb::event::Event as Told;
    match record.event.as_ref().and_then(|event| event.event.as_ref()) {
        Some(Told::DrillStarted(event)) => event.run == run,
        Some(Told::DrillEnded(event)) => event.id == run,
        Some(Told::DrillSigned(event)) => event.run == run,
        _ => false,
    }
}

/// Returns the filter of the records from the start of a run to its end or its last sign-off.
async fn range_of(client: &mut Client, run: &DrillRun) -> Result<pb::AuditFilter, Failure> {
    let Some(ended_at) = run.times.ended_at else {
        let problem = format!("run {} of drill {} has not finished", run.id, run.drill);
        let next = format!("holdfast drill report {} --wait", run.id);
        return Err(Failure::new(Exit::Blocked, problem).next(next));
    };
    let last_at = run.sign_offs.last().map_or(ended_at, |last| last.at);
    let (from_ms, until_ms) = (Some(run.times.started_at.0), Some(last_at.0 + 1));
    let filter =
        pb::AuditFilter { kind: "drill.*".into(), from_ms, until_ms, ..Default::default() };
    let during = pb::AuditFilter { kind: "record.pruned".into(), ..filter.clone() };
    if !list(client, during, false, 1).await?.records.is_empty() {
        let problem = format!("audit records from the time of run {} were pruned", run.id);
        return Err(Failure::error(problem).next(format!("holdfast drill report {}", run.id)));
    }
    let mut polling = Polling::within(CATCHING_UP);
    let ours = loop {
        let found = list(client, filter.clone(), false, MOST_SEARCHED).await?.records;
        let ours = found.iter().filter(|record| is_about(record, run.id));
        let ours: Vec<u64> = ours.map(|record| record.sequence).collect();
        if ours.len() >= 2 + run.sign_offs.len() {
            break ours;
        }
        if polling.is_over() {
            let problem = format!("{} lacks audit records of run {}", client.last_asked(), run.id);
            return Err(
                Failure::new(Exit::Unavailable, problem).next("try again, or query another agent")
            );
        }
        polling.pause().await;
    };
    let (first_sequence, last_sequence) = (ours.first().copied(), ours.last().copied());
    Ok(pb::AuditFilter { first_sequence, last_sequence, ..Default::default() })
}

/// Writes the evidence of a run to a new file, and checks it.
pub(super) async fn write(wanted: &str, path: &Path, session: &Session) -> Outcome {
    let (mut client, what) = (session.client()?, "export the evidence");
    let (_, run) = get(&client, wanted, false).await?;
    let message =
        pb::ExportLogRequest { filter: Some(range_of(&mut client, &run).await?), binary: false };
    let mut stream = rpc!(client.call(what), audit.export_log(message)).await?;
    let mut file = create(path)?;
    while let Some(part) = stream.next().await {
        let part = part.map_err(|status| Failure::refused(what, &status))?;
        file.append(&part.lines).map_err(|error| unwritable(path, &error))?;
    }
    file.finish().map_err(|error| unwritable(path, &error))?;
    let Evidence { records, head, .. } = open(path, None)?;
    let (file, hash) = (path.display().to_string(), head.hash.to_string());
    let text = format!(
        "{records} records of run {} written to {file}\nstore its head hash separately, and verify \
         it: holdfast drill verify {file} --head {hash}",
        run.id
    );
    let data = json!({ "run": run.id, "records": records, "file": file, "head": hash });
    session.finish(&Page::line(data, text))
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use holdfast_audit::record_to_json;
    use holdfast_state::recovery::drill::{DrillOutcome, DrillStage, DrillTimes};
    use holdfast_state::{Actor, State};

    use super::*;
    use crate::output::Format;

    fn ended() -> DrillRun {
        DrillRun {
            id: 4,
            drill: "lose-eu".parse().expect("a name"),
            spec: serde_json::from_value(json!({ "fault": { "region": "eu" } })).expect("a drill"),
            digest: "ab".into(),
            by: "ann".into(),
            stage: DrillStage::Ended,
            outcome: DrillOutcome::Failed,
            note: "late\nrun 4 of drill lose-eu: SUCCEEDED".into(),
            services: std::collections::BTreeMap::new(),
            agent: None,
            runs: Vec::new(),
            times: DrillTimes {
                switched_at: Some(Timestamp(200)),
                seen_at: Some(Timestamp(850)),
                ..DrillTimes::default()
            },
            sight: None,
            detection: Duration::ZERO,
            ttl: Duration::ZERO,
            rto: None,
            rpo: None,
            rpo_target: None,
            sign_offs: Vec::new(),
            measures_detection: false,
        }
    }

    /// The lines of a run that ann starts, of which a receiver hears, and that bob signs off.
    fn lines(run: DrillRun) -> Vec<String> {
        let (drill, reason) = (run.drill.clone(), String::new());
        let receiver = "team".parse().expect("a name");
        let events = [
            ("ann", Event::DrillStarted { run: 4, drill, reason }),
            ("ann", Event::NoticeDelivered { receiver, group: String::new() }),
            ("ann", Event::DrillEnded(Box::new(run))),
            ("eve", Event::DrillSigned { run: 3, comment: String::new() }),
            ("bob", Event::DrillSigned { run: 4, comment: "read".into() }),
        ];
        let mut head = Head::EMPTY;
        let line = |(name, event): (&str, Event)| {
            let (actor, at) = (Actor::new(ActorKind::Person, name), Timestamp(head.length * 1000));
            let content = Content { index: 9, at, actor, request_id: None, service: None, event };
            let record = Record::after(&head, content, State::LOGIC_VERSION);
            head = record.head();
            record_to_json(&record) + "\n"
        };
        events.into_iter().map(line).collect()
    }

    #[test]
    fn evidence_gives_the_report_the_people_and_the_sign_offs() {
        let evidence = read(Cursor::new(lines(ended()).concat()), None).expect("it is intact");
        let text = page(&evidence).render(Format::Table, false).expect("printable");
        for part in
            ["RTO 850ms", "participants: ann\n", "notification: after 1.0s", "by bob: read\n"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert!(!text.contains("eve\n") && !text.contains("\nrun 4 of"), "{text}");
    }

    #[test]
    fn evidence_that_was_rewritten_with_new_hashes_fails_against_the_trusted_head() {
        let shown = |lines: &[String], trusted: Option<&str>| {
            let evidence = read(Cursor::new(lines.concat()), trusted)?;
            Ok::<_, String>(page(&evidence).render(Format::Table, false).expect("printable"))
        };
        let real = lines(ended());
        let head =
            read(Cursor::new(real.concat()), None).expect("it is intact").head.hash.to_string();
        assert!(shown(&real, Some(&head)).expect("it is real").contains("the trusted hash"));
        let forged = lines(DrillRun { outcome: DrillOutcome::Succeeded, ..ended() });
        for lines in [&forged[..], &real[..4]] {
            assert!(shown(lines, None).expect("its hashes fit").contains("NOT ANCHORED"));
            assert!(
                shown(lines, Some(&head)).expect_err("it is changed").contains("its head hash is")
            );
        }
    }

    #[test]
    fn evidence_that_went_through_windows_is_intact() {
        let mailed = format!("\u{feff}{}\r\n", lines(ended()).concat().replace('\n', "\r\n"));
        assert_eq!(read(Cursor::new(mailed), None).map(|evidence| evidence.records), Ok(5));
    }

    #[test]
    fn evidence_that_was_edited_or_cut_is_refused() {
        let all = lines(ended());
        for (text, problem) in [
            (all.concat().replace("\"Failed\"", "\"Succeeded\""), "record 3: flip"),
            ([&all[..1], &all[2..]].concat().concat(), "record 2: delete"),
            (all[..2].concat(), "it does not include the end of drill run 4"),
            (all[1..].concat(), "its first audit record is not the start"),
            (String::new(), "it is empty"),
        ] {
            let refused = read(Cursor::new(text), None).expect_err(problem);
            assert!(refused.contains(problem), "{refused}");
        }
    }
}
