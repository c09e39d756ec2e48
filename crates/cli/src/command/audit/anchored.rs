//! `holdfast audit verify` of an exported file, against checkpoints, and of signed votes.
//!
//! This program computes every hash and root itself, also of a live log, so it need not trust an
//! agent. A file must begin with record 1, or with that of `--first`, because else nobody would
//! notice that its beginning was cut off.

use std::path::Path;

use holdfast_audit::{
    Anchoring, Anchors, Contiguity, Mismatch, Tampering, TamperingKind, verify_export_with,
};
use holdfast_state::audit::chain::{Head, Record};
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use super::VerifyArgs;
use super::checkpoint::{self, Trust};
use super::votes::Votes;
use crate::client::Client;
use crate::command::audit::records;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, shown};
use crate::session::{Outcome, Session};

/// What was found in some records.
#[derive(Debug)]
struct Found {
    first: u64,
    /// End of the good records.
    head: Head,
    /// First bad record, by the chain's own hashes.
    broken: Option<Tampering>,
    /// `None` if no checkpoint was named.
    anchoring: Option<Anchoring>,
    /// `true` for a live log, which may have been pruned since its last checkpoint.
    is_live: bool,
    /// `true` if no quorum confirmed that the agent has the latest records.
    may_be_behind: bool,
    warnings: Vec<String>,
    /// `None` without `--votes`.
    votes: Option<Votes>,
}

/// The checkpoints of the command line, whose signatures fit.
pub(super) struct Signed {
    /// `None` if none was named.
    anchors: Option<Anchors>,
    warning: Option<String>,
    /// `None` without `--votes`.
    votes: Option<Votes>,
}

impl Signed {
    /// Reads them, and leaves out those beyond `--last`. Errors: one cannot be trusted.
    pub(super) fn read(args: &VerifyArgs, session: &Session) -> Result<Self, Failure> {
        let votes = Votes::asked(args, session)?;
        if args.checkpoint.is_empty() {
            return Ok(Self { anchors: None, warning: None, votes });
        }
        let (trust, mut trees) = (Trust::new(&session.options, args.allow_unsigned)?, Vec::new());
        for path in &args.checkpoint {
            for file in checkpoint::files_at(path)? {
                let one = checkpoint::read(&file)?;
                trust.signer(&one, &file)?;
                if args.last.is_none_or(|last| one.size() <= last) {
                    trees.push((one.tree, one.at));
                }
            }
        }
        Ok(Self { anchors: Some(Anchors::new(trees)), warning: trust.warning(), votes })
    }

    fn see(&mut self, record: &Record) {
        if let Some(anchors) = &mut self.anchors {
            anchors.see(record);
        }
        if let Some(votes) = &mut self.votes {
            votes.see(record);
        }
    }

    fn finish(self, first: u64, head: Head, broken: Option<Tampering>) -> Found {
        let (anchoring, warnings) =
            (self.anchors.map(Anchors::finish), Vec::from_iter(self.warning));
        Found {
            first,
            head,
            broken,
            anchoring,
            is_live: false,
            may_be_behind: false,
            warnings,
            votes: self.votes,
        }
    }
}

/// Verifies an exported file without an agent.
pub(super) fn file(path: &Path, args: &VerifyArgs, session: &Session) -> Outcome {
    let unreadable = |why: &dyn std::fmt::Display| {
        Failure::error(format!("cannot read {}: {why}", path.display()))
            .next("specify a file written by `holdfast audit export --out FILE`")
    };
    let mut input = records::opened(path).map_err(|error| unreadable(&error))?;
    let (mut signed, mut begins) = (Signed::read(args, session)?, None);
    let mut seen = |record: &Record| {
        begins = begins.or(Some(record.sequence));
        signed.see(record);
    };
    let checked = verify_export_with(&mut input, Contiguity::Chain, None, &mut seen);
    let checked = checked.map_err(|error| unreadable(&error))?;
    let Some(begins) = begins else {
        let why = checked
            .finding
            .map_or("it contains no records".to_owned(), |bad| shown(&bad.detail).into_owned());
        return Err(unreadable(&why));
    };
    let cut = cut_off((begins, checked.head.length), args);
    let mut found = signed.finish(begins, checked.head, checked.finding.or(cut));
    if found.broken.as_ref().is_some_and(|bad| bad.kind == TamperingKind::Delete) {
        found.warnings.push("filtered exports have gaps; export again without a filter".to_owned());
    }
    found.show(session)
}

/// Finds that a file lacks records at its beginning, or before `--last`.
fn cut_off((begins, ends): (u64, u64), args: &VerifyArgs) -> Option<Tampering> {
    let first = args.first.unwrap_or(1).max(1);
    if begins > first {
        let detail = format!(
            "the audit records start at {begins}; if that is intended, add --first {begins}"
        );
        return Some(Tampering { sequence: first, kind: TamperingKind::Delete, detail });
    }
    let last = args.last.filter(|last| *last > ends)?;
    let detail = format!("the file ends before audit record {last}");
    Some(Tampering { sequence: ends + 1, kind: TamperingKind::TruncatedTail, detail })
}

/// Reads the log of a member, and compares it with checkpoints.
pub(super) async fn live(
    client: &mut Client,
    mut signed: Signed,
    may_be_behind: bool,
    args: &VerifyArgs,
    session: &Session,
) -> Outcome {
    let first = args.first.unwrap_or(1).max(1);
    if let Some(votes) = signed.votes.as_mut().filter(|_| first > 1) {
        let (kind, last_sequence) = ("observer.certified".to_owned(), Some(first - 1));
        let earlier = pb::AuditFilter { kind, last_sequence, ..Default::default() };
        let reading = records::from_member(client, earlier, |record| {
            votes.see(record);
            Ok(())
        });
        reading.await?;
    }
    let (first_sequence, last_sequence) = (Some(first), args.last);
    let filter = pb::AuditFilter { first_sequence, last_sequence, ..Default::default() };
    let (mut head, mut broken) = (Head { length: first - 1, ..Head::EMPTY }, None);
    let reading = records::from_member(client, filter, |record| {
        let links = record.previous == head.hash || first > 1 && record.sequence == first;
        if broken.is_none() && links && record.sequence == head.length + 1 && record.is_intact() {
            head = record.head();
            signed.see(record);
        } else if broken.is_none() && head.length < first && record.sequence > first {
            broken = cut_off((record.sequence, u64::MAX), args);
        } else if broken.is_none() {
            let detail = "the agent sent an unexpected response".to_owned();
            broken =
                Some(Tampering { sequence: head.length + 1, kind: TamperingKind::Flip, detail });
        }
        Ok(())
    });
    reading.await?;
    Found { is_live: true, may_be_behind, ..signed.finish(first, head, broken) }.show(session)
}

/// The gravest finding: its kind, its first and last record, and a sentence.
type Fault = (&'static str, u64, u64, String);

fn fault_of(mismatch: Mismatch, may_be_behind: bool) -> Fault {
    match mismatch {
        Mismatch::Rewritten { first, last } => {
            let detail = format!(
                "the audit chain was rewritten starting at a record in {first}..{last}; it does \
                 not match the checkpoint of {last} records"
            );
            ("rewritten", first, last, detail)
        }
        Mismatch::Truncated { end, signed } => {
            let advice = if may_be_behind {
                "this agent may be behind the cluster, so repeat the check when it has a quorum"
                    .to_owned()
            } else {
                format!("if the export is older than the checkpoint, add --last {end}")
            };
            let detail = format!(
                "the audit records end at {end}, but a signed checkpoint shows that there were \
                 {signed}; {advice}"
            );
            (TamperingKind::TruncatedTail.label(), end + 1, signed, detail)
        }
        Mismatch::Forked { restore, at, signed } => {
            let detail = format!(
                "the cluster was restored from a backup at {at} and continues that backup's chain; \
                 checkpoints of up to {signed} records cover records that the backup lacks. Verify \
                 them against an export from before the restore, and store them separately"
            );
            ("forked", restore, signed.max(restore), detail)
        }
    }
}

impl Found {
    fn fault(&self) -> Option<Fault> {
        if let Some(Tampering { sequence, kind, detail }) = &self.broken {
            return Some((kind.label(), *sequence, *sequence, shown(detail).into_owned()));
        }
        let anchoring = self.anchoring.as_ref()?;
        let unanchored = || {
            let detail = "no checkpoint falls within this range of audit records; specify a later \
                 checkpoint"
                .to_owned();
            (anchoring.matching == 0).then_some((
                "unanchored",
                self.first,
                self.head.length,
                detail,
            ))
        };
        // Anybody could append such a record to a file, and so make stubs of signed records.
        let pruning = anchoring.uncovered_pruning.filter(|_| !self.is_live).map(|sequence| {
            let detail = "this record documents a pruning, but no checkpoint covers it; specify a \
                later checkpoint";
            ("unanchored", sequence, sequence, detail.to_owned())
        });
        let difference = anchoring.difference.map(|it| fault_of(it, self.may_be_behind));
        difference.or_else(unanchored).or(pruning)
    }

    /// Says what the checkpoints leave open.
    fn doubts(&self) -> Vec<String> {
        let Some(Anchoring { covered, uncovered_pruning, .. }) = self.anchoring else {
            return vec![
                "NOT ANCHORED: a rewritten or shortened file would pass too; add --checkpoint"
                    .into(),
            ];
        };
        let end = self.head.length;
        let rest = (covered < end)
            .then(|| format!("no checkpoint covers audit records {}..{end} yet", covered + 1));
        let pruning = uncovered_pruning.map(|sequence| {
            format!(
                "they include record {sequence}, the only evidence that the missing records were \
                 pruned legitimately"
            )
        });
        rest.into_iter().chain(pruning).collect()
    }

    fn show(mut self, session: &Session) -> Outcome {
        let (first, Head { length: last, hash }) = (self.first, self.head);
        let Anchoring { matching, covered, .. } = self.anchoring.clone().unwrap_or_default();
        let (fault, mut finding) = (self.fault(), Value::Null);
        let text = if let Some((kind, from, to, detail)) = &fault {
            finding =
                json!({ "kind": kind, "sequence": from, "last_sequence": to, "detail": detail });
            let verdict = match *kind {
                "forked" => "FORKED BY A RESTORE",
                "unanchored" => "NOT VERIFIED",
                _ => "NOT INTACT",
            };
            format!("{verdict}: {} at record {from}: {detail}", kind.replace('_', " "))
        } else {
            let doubts = self.doubts();
            self.warnings.extend(doubts);
            let anchored = match matching {
                0 => String::new(),
                _ => format!(
                    "; records up to {covered} match {}",
                    humanize::count(matching, "checkpoint")
                ),
            };
            if self.may_be_behind {
                self.warnings.push("this agent may be behind the cluster".to_owned());
            }
            format!("OK records {first}..{last}, chain verified{anchored}\nhead {hash}")
        };
        // The votes of a chain that is not intact prove nothing.
        let votes = self.votes.take().filter(|_| fault.is_none());
        self.warnings.extend(votes.as_ref().and_then(Votes::warning));
        let text = match &votes {
            Some(votes) => format!("{}\n{text}", votes.text()),
            None => text,
        };
        let mut data = json!({
            "intact": fault.is_none(),
            "first_sequence": first,
            "head": { "length": last, "hash": hash.to_string() },
            "checkpoints": matching,
            "covered_through": covered,
            "finding": finding,
            "may_be_behind": self.may_be_behind,
            "warnings": self.warnings,
        });
        if let Some(votes) = &votes {
            data["votes"] = votes.data();
        }
        session.out.page(&Page::line(data, text).warnings(self.warnings))?;
        let holds = fault.is_none() && votes.as_ref().is_none_or(Votes::hold);
        Ok(if holds { Exit::Success } else { Exit::Error })
    }
}
