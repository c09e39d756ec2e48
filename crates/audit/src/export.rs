//! The chain as JSON Lines, and the proof that such a file is genuine without the store.
//!
//! One record is one line, in one canonical form: a fixed order of keys, hashes in hexadecimal, times in RFC 3339
//! with milliseconds, request ids as UUIDs. A line reads back to exactly the record with its stored bytes, so the hash
//! can be recomputed; a line that is not in its canonical form was edited. The line has the parts that the record had
//! when it was written, whatever was added to the types since.

use std::io::{self, BufRead};
use std::ops::ControlFlow;

use holdfast_state::Actor;
use holdfast_state::audit::chain::{Content, Hash, Head, Record};
use holdfast_state::audit::retention::Coverage;
use holdfast_state::log::event::Event;
use holdfast_types::{RequestId, ServiceId, Timestamp, stored};
use serde::{Deserialize, Serialize};

use crate::ExportError;
use crate::log::AuditLog;
use crate::query::{Page, Query};
use crate::verify::{Tampering, TamperingKind, Verification, Walker};

/// The longest line that is read.
const LINE_BYTES: u64 = 16 << 20;

/// A record as it is exported; the order of the fields is the order of the keys.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    sequence: u64,
    index: u64,
    at: String,
    actor: Actor,
    request_id: Option<String>,
    service: Option<ServiceId>,
    kind: String,
    event: Event,
    previous: String,
    hash: String,
}

/// A page of an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exported {
    /// Whole lines, one for each record.
    pub lines: String,
    /// Goes on from here; a page may be empty and still have more behind it.
    pub next: Option<u64>,
}

/// What a file claims to hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contiguity {
    /// A part of the chain without gaps: links are checked.
    Chain,
    /// What a filter let through: each record is checked for itself, and that the order is kept.
    Selection,
}

/// The canonical line of a record, without the line's end.
pub fn record_to_json(record: &Record) -> String {
    let Record { sequence, previous, hash, content, .. } = record;
    let line = Line {
        sequence: *sequence,
        index: content.index,
        at: content.at.to_string(),
        actor: content.actor.clone(),
        request_id: content.request_id.map(|id| id.to_string()),
        service: content.service.clone(),
        kind: content.event.kind().to_owned(),
        event: content.event.clone(),
        previous: previous.to_string(),
        hash: hash.to_string(),
    };
    serde_json::to_string(&record.as_written(&line))
        .expect("text keys and plain data always make JSON")
}

/// The record of a line. Errors: it is not one, or not in its canonical form, as an edited line.
pub fn record_from_json(text: &str) -> Result<Record, String> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let line: Line = stored::read_named(&mut parser).map_err(|e| e.to_string())?;
    parser.end().map_err(|e| e.to_string())?;
    let request_id = match &line.request_id {
        None => None,
        Some(id) => {
            Some(parse_request_id(id).ok_or_else(|| format!("{id:?} is not a request id"))?)
        }
    };
    let hash = |text: &str| parse_hash(text).ok_or_else(|| format!("{text:?} is not a hash"));
    let content = Content {
        index: line.index,
        at: parse_timestamp(&line.at).ok_or_else(|| format!("{:?} is not a time", line.at))?,
        actor: line.actor,
        request_id,
        service: line.service,
        event: line.event,
    };
    let record =
        Record::from_parts(line.sequence, hash(&line.previous)?, content, hash(&line.hash)?);
    if record_to_json(&record) == text {
        Ok(record)
    } else {
        Err("the record was reformatted after it was exported".into())
    }
}

impl AuditLog {
    /// The records that a query finds, as lines.
    pub fn export(&self, query: &Query) -> Result<Exported, ExportError> {
        let page = self.export_records(query)?;
        let lines = page.records.iter().map(|record| record_to_json(record) + "\n").collect();
        Ok(Exported { lines, next: page.next })
    }

    /// As [`query`](Self::query), but a record that cannot be decoded is an error.
    pub fn export_records(&self, query: &Query) -> Result<Page, ExportError> {
        let page = self.query(query)?;
        if page.undecodable > 0 {
            return Err(ExportError::Undecodable { sequence: query.after.unwrap_or(0) + 1 });
        }
        Ok(page)
    }
}

/// Verifies an exported file offline: every line's form, every hash, every link and, where it is known, the end.
/// The record before the first line is taken on trust unless that is the chain's first. Errors: the file cannot be
/// read; a line that is bad is a finding.
pub fn verify_export(
    input: &mut dyn BufRead,
    contiguity: Contiguity,
    replicated: Option<&Head>,
) -> Result<Verification, ExportError> {
    verify_export_with(input, contiguity, replicated, &mut |_| {})
}

/// As [`verify_export`], and shows `seen` each record that is read, also the first bad one.
pub fn verify_export_with(
    input: &mut dyn BufRead,
    contiguity: Contiguity,
    replicated: Option<&Head>,
    seen: &mut dyn FnMut(&Record),
) -> Result<Verification, ExportError> {
    let mut check =
        FileCheck { contiguity, walker: None, last: 0, jump: None, coverage: Coverage::default() };
    let mut number = 0;
    loop {
        number += 1;
        let Some(line) = read_line(input, number)? else { break };
        // Editors and mail add these, and no hash covers them.
        let line = line.trim_start_matches('\u{feff}').trim_end_matches('\r');
        if line.is_empty() {
            continue;
        }
        let step = match record_from_json(line).inspect(|record| seen(record)) {
            Ok(record) => check.record(&record),
            Err(reason) => {
                check.flip(format!("line {number}: {reason}"));
                ControlFlow::Break(())
            }
        };
        if step.is_break() {
            break;
        }
    }
    Ok(check.finish(replicated))
}

fn read_line(input: &mut dyn BufRead, number: u64) -> Result<Option<String>, ExportError> {
    let mut bytes = Vec::new();
    let size = io::Read::take(&mut *input, LINE_BYTES).read_until(b'\n', &mut bytes)?;
    // A byte that is no UTF-8 is a changed record like any other.
    let mut line = String::from_utf8_lossy(&bytes).into_owned();
    if size == 0 {
        return Ok(None);
    }
    if u64::try_from(size).is_ok_and(|size| size == LINE_BYTES) && !line.ends_with('\n') {
        return Err(ExportError::Line {
            line: number,
            reason: format!("longer than {LINE_BYTES} bytes"),
        });
    }
    line.truncate(line.trim_end_matches('\n').len());
    Ok(Some(line))
}

/// Feeds lines to a [`Walker`], and tells a missing line from a moved one.
#[derive(Debug)]
struct FileCheck {
    contiguity: Contiguity,
    walker: Option<Walker>,
    last: u64,
    /// A sequence was skipped: the sequence, until it shows up (reorder) or the file ends (delete).
    jump: Option<(u64, u64)>,
    /// The stubs of a chain. A selection may lack any record, so its stubs hide nothing.
    coverage: Coverage,
}

impl FileCheck {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let Some((wanted, _)) = self.jump {
            return if record.sequence == wanted {
                self.reorder(record)
            } else {
                ControlFlow::Continue(())
            };
        }
        if !record.is_intact() {
            let follows = self.walker.is_some() && self.contiguity == Contiguity::Chain;
            let place = if follows { self.last + 1 } else { record.sequence };
            let detail = "the record does not match its hash".into();
            return self.fail(place, TamperingKind::Flip, detail);
        }
        let previous = match (&self.walker, self.contiguity) {
            (Some(_), Contiguity::Selection) if record.sequence <= self.last => {
                return self.reorder(record);
            }
            (None, _) if record.sequence == 1 => Some(Hash::GENESIS),
            (None, _) | (Some(_), Contiguity::Selection) => Some(record.previous),
            (Some(_), Contiguity::Chain) => None,
        };
        if let Some(hash) = previous {
            let before = Head { length: record.sequence.saturating_sub(1), hash };
            self.restart(before);
        } else if record.sequence > self.last + 1 {
            self.jump = Some((self.last + 1, record.sequence));
            return ControlFlow::Continue(());
        } else if record.sequence <= self.last {
            return self.reorder(record);
        }
        self.last = record.sequence;
        self.walker
            .as_mut()
            .map_or(ControlFlow::Continue(()), |w| w.link(record.sequence, &record.link()))?;
        let covered = (self.contiguity == Contiguity::Chain).then(|| self.coverage.see(record));
        match (covered, &mut self.walker) {
            (Some(Err(stub)), Some(walker)) => walker.fail(stub.into()),
            _ => ControlFlow::Continue(()),
        }
    }

    /// Trusts the record before: at the file's beginning, and between the records of a selection.
    fn restart(&mut self, before: Head) {
        match &mut self.walker {
            Some(walker) => walker.rebase(before),
            None => self.walker = Some(Walker::new(before, 0)),
        }
    }

    fn reorder(&mut self, record: &Record) -> ControlFlow<()> {
        let place = self.jump.take().map_or(record.sequence, |(wanted, _)| wanted);
        let detail =
            format!("audit record {} is at the wrong position in the file", record.sequence);
        self.fail(place, TamperingKind::Reorder, detail)
    }

    fn flip(&mut self, detail: String) {
        let place = self.jump.take().map_or(self.last + 1, |(wanted, _)| wanted);
        let _ = self.fail(place, TamperingKind::Flip, detail);
    }

    fn fail(&mut self, sequence: u64, kind: TamperingKind, detail: String) -> ControlFlow<()> {
        let walker = self.walker.get_or_insert_with(|| Walker::new(Head::EMPTY, 0));
        walker.fail(Tampering { sequence, kind, detail })
    }

    fn finish(mut self, replicated: Option<&Head>) -> Verification {
        if let Some((wanted, next)) = self.jump.take() {
            let detail = format!("the record is missing, the next one is {next}");
            let _ = self.fail(wanted, TamperingKind::Delete, detail);
        }
        let mut walker = self.walker.unwrap_or_else(|| Walker::new(Head::EMPTY, 0));
        if self.contiguity == Contiguity::Chain {
            walker.reach(replicated.map_or(0, |head| head.length));
        }
        let mut found = walker.finish(replicated);
        found.account(self.coverage.finish().err());
        found
    }
}

/// Reads a hash of 64 hexadecimal digits.
pub fn parse_hash(text: &str) -> Option<Hash> {
    Hash::from_hex(text)
}

fn parse_request_id(text: &str) -> Option<RequestId> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    (digits.len() == 32).then(|| u128::from_str_radix(&digits, 16).ok().map(RequestId))?
}

/// The moment that [`Timestamp`] prints as `text`: `2026-11-21T02:24:46.123Z`, in UTC, with milliseconds.
fn parse_timestamp(text: &str) -> Option<Timestamp> {
    let (date, time) = text.strip_suffix('Z')?.split_once('T')?;
    let mut date = date.splitn(3, '-').map(|part| part.parse::<u64>().ok());
    let (year, month, day) = (date.next()??, date.next()??, date.next()??);
    let (clock, ms) = time.split_once('.')?;
    let mut clock = clock.splitn(3, ':').map(|part| part.parse::<u64>().ok());
    let (h, m, s) = (clock.next()??, clock.next()??, clock.next()??);
    if year < 1970
        || !(1..=12).contains(&month)
        || !(1..=31).contains(&day)
        || h > 23
        || m > 59
        || s > 59
    {
        return None;
    }
    let of_day = ((h * 60 + m) * 60 + s) * 1000 + ms.parse::<u64>().ok().filter(|ms| *ms < 1000)?;
    days(year, month, day)?.checked_mul(86_400_000)?.checked_add(of_day).map(Timestamp)
}

/// Days since 1970-01-01, by eras of 400 years that begin on 1 March.
fn days(year: u64, month: u64, day: u64) -> Option<u64> {
    let year = if month <= 2 { year - 1 } else { year };
    let (era, yoe) = (year / 400, year % 400);
    let doy = (153 * (if month > 2 { month - 3 } else { month + 9 }) + 2) / 5 + day - 1;
    let doe = yoe * 365 + yoe / 4 - yoe / 100 + doy;
    era.checked_mul(146_097)?.checked_add(doe)?.checked_sub(719_468)
}
