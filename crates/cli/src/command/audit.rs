//! Commands for the contacted member's audit log: events, proofs, reports and retention.

mod anchored;
mod archived;
mod checkpoint;
pub(crate) mod events;
mod feed;
mod hold;
mod proof;
pub(crate) mod records;
pub(crate) mod report;
pub(crate) mod retention;
mod votes;

use std::path::{Path, PathBuf};

pub(crate) use holdfast_client::reads::{list_records as list, verify_audit_log as verify_of};
use holdfast_wire::pb::v1 as pb;
use tokio_stream::StreamExt as _;

use crate::client::rpc;
use crate::command::audit::events::FilterArgs;
use crate::durable::{self, Draft};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Format, Page, json, note};
use crate::session::{Outcome, Session};
use crate::stale_reads::{report_age, report_audit_problem, seek_quorum};

/// Commands of `audit`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show the latest records; with `--follow`, stream new ones.
    Tail(TailArgs),
    /// Show the records that match the filters.
    Search(SearchArgs),
    /// Verify the hash chain of the audit log or an export against the replicated head or checkpoints.
    Verify(VerifyArgs),
    /// Get a signed checkpoint of the audit log as it is now.
    Checkpoint(checkpoint::CheckpointArgs),
    /// Write a proof that a record is in the audit log, or that the log has only been appended to.
    Prove(proof::ProveArgs),
    /// Write records as JSON Lines to a file or to standard output.
    Export(ExportArgs),
    /// Show and set how long records are kept.
    #[command(subcommand)]
    Retention(retention::Args),
    /// Place, list and release legal holds, which keep records from being pruned.
    #[command(subcommand)]
    Hold(hold::Args),
    /// Show the streams that send records to a SIEM.
    #[command(subcommand)]
    Stream(retention::StreamArgs),
}

/// Arguments of `audit tail`.
#[derive(Debug, clap::Args)]
pub(crate) struct TailArgs {
    /// Number of latest records to show.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(0..=1000), value_name = "N")]
    last: u32,
    /// Stream new records until Ctrl-C.
    #[arg(long, short)]
    follow: bool,
    /// Write each record as one line for a SIEM.
    #[arg(long, value_enum, value_name = "FORM")]
    format: Option<feed::Form>,
    /// Resume after the record saved in this cursor file, and keep the file updated; a new file starts at the first
    /// record.
    #[arg(long, value_name = "FILE", requires = "follow", conflicts_with = "last")]
    cursor: Option<PathBuf>,
    #[command(flatten)]
    filter: FilterArgs,
}

/// Arguments of `audit search`.
#[derive(Debug, clap::Args)]
pub(crate) struct SearchArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Maximum number of records to show.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000), value_name = "N")]
    limit: u32,
    /// Show the newest records first.
    #[arg(long)]
    newest_first: bool,
    /// Write records as sentences, as in the timeline of an incident.
    #[arg(long)]
    sentences: bool,
}

/// Arguments of `audit verify`.
#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// First record to verify [default: the oldest retained record].
    #[arg(long, value_name = "SEQUENCE")]
    first: Option<u64>,
    /// Last record to verify [default: the end, which is then compared with the replicated head].
    #[arg(long, value_name = "SEQUENCE")]
    last: Option<u64>,
    /// Verify this file from `holdfast audit export` instead, without an agent.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Compare with a checkpoint, or with all checkpoints in a directory; their signers must be trusted by the CA in
    /// --ca.
    #[arg(long, value_name = "FILE|DIR")]
    checkpoint: Vec<PathBuf>,
    /// Verify this file from `holdfast audit prove` instead, without an agent.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "checkpoint", "first", "last", "votes"])]
    proof: Option<PathBuf>,
    /// Accept unsigned checkpoints, as written by a cluster without TLS.
    #[arg(long)]
    allow_unsigned: bool,
    /// Also check that each change of health status to down has enough validly signed votes.
    #[arg(long)]
    votes: bool,
}

/// Arguments of `audit export`.
#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// File to create for the records; it must not exist [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Runs a command about the audit chain.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Tail(args) if args.format.is_some() || args.cursor.is_some() => {
            feed::run(&args, session).await
        }
        Args::Retention(args) => retention::run(args, session).await,
        Args::Hold(args) => hold::run(args, session).await,
        Args::Stream(args) => retention::run_for_streams(args, session).await,
        Args::Tail(args) => {
            let filter = args.filter.filter();
            if args.follow {
                events::follow(session, filter, args.last).await
            } else {
                events::show_last(session, filter, args.last).await
            }
        }
        Args::Search(args) => search(&args, session).await,
        Args::Verify(args) => verify(&args, session).await,
        Args::Checkpoint(args) => checkpoint::run(&args, session).await,
        Args::Prove(args) => proof::run(&args, session).await,
        Args::Export(args) => export(args, session).await,
    }
}

async fn search(args: &SearchArgs, session: &Session) -> Outcome {
    let mut client = session.client()?;
    seek_quorum(&client).await;
    let answer = list(&mut client, args.filter.filter(), args.newest_first, args.limit).await?;
    report_age(&client).await;
    let page = match args.sentences {
        true => events::in_sentences(&answer),
        false => events::page(&answer, session.out.format),
    };
    session.finish(&page)
}

async fn verify(args: &VerifyArgs, session: &Session) -> Outcome {
    if let Some(path) = &args.proof {
        let trust = checkpoint::Trust::new(&session.options, args.allow_unsigned)?;
        return proof::show(path, &trust, session);
    }
    if let Some(path) = &args.file {
        return anchored::file(path, args, session);
    }
    // Read first, so that the log has all that they cover.
    let signed = anchored::Signed::read(args, session)?;
    let mut client = session.client_for_named_agents()?;
    // Who is cut off compares with what was replicated before.
    seek_quorum(&client).await;
    client.begin_again();
    let mut answer = verify_of(&client, args.first, args.last).await?;
    report_age(&client).await;
    // Older agents do not set the flag.
    answer.may_be_behind |= client.as_of().get().is_some();
    if !answer.intact {
        report_audit_problem(&client).await;
    }
    if answer.intact && (args.votes || !args.checkpoint.is_empty()) {
        return anchored::live(&mut client, signed, answer.may_be_behind, args, session).await;
    }
    session.out.page(&verify_page(&answer))?;
    Ok(if answer.intact { Exit::Success } else { Exit::Error })
}

fn verify_page(answer: &pb::VerifyLogResponse) -> Page {
    let head = answer.head.clone().unwrap_or_default();
    let range = format!("{}..{}", answer.first_sequence, head.length);
    let checked = humanize::count(usize::try_from(answer.checked).unwrap_or(usize::MAX), "record");
    let mut text = if answer.intact {
        let against = match &answer.replicated_head {
            Some(_) if answer.may_be_behind => {
                ", but this agent may be behind the cluster".to_owned()
            }
            Some(replicated) if *replicated == head => {
                ", up to date with the cluster's latest record".to_owned()
            }
            Some(replicated) => format!(", the cluster's log ends at {}", replicated.length),
            None => String::new(),
        };
        let pruned = match answer.pruned {
            0 => String::new(),
            stubs => format!(" ({stubs} pruned)"),
        };
        format!("OK {checked} {range}{pruned}, chain verified{against}\nhead {}", head.hash)
    } else {
        format!("NOT INTACT: only {checked} {range} verified")
    };
    if let (Some(first), Some(last)) = (answer.missing_first, answer.missing_last) {
        text =
            format!("{text}\naudit records {first}..{last} have not been received from a peer yet");
    }
    let finding = answer.finding.as_ref().map(|finding| {
        format!(
            "{} at record {}: {}",
            humanize::tampering(finding.kind),
            finding.sequence,
            finding.detail
        )
    });
    Page::line(json::of(answer), text).warnings(finding)
}

async fn export(args: ExportArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::ExportLogRequest { filter: Some(args.filter.filter()), binary: false };
    let mut stream = rpc!(client.call("export the audit chain"), audit.export_log(message)).await?;
    report_audit_problem(&client).await;
    let mut file = args.out.as_deref().map(create).transpose()?;
    let mut lines = 0;
    while let Some(part) = stream.next().await {
        let part = part.map_err(|status| Failure::refused("export the audit chain", &status))?;
        lines += part.lines.lines().count();
        match (&mut file, &args.out) {
            (Some(file), Some(path)) => {
                file.append(&part.lines).map_err(|error| unwritable(path, &error))?
            }
            _ => session.out.raw(&part.lines)?,
        }
    }
    if let (Some(file), Some(path)) = (file, &args.out) {
        file.finish().map_err(|error| unwritable(path, &error))?;
        let file = path.display().to_string();
        note(&format!("{} written to {file}", humanize::count(lines, "record")));
        if session.out.format == Format::Json {
            session.out.json(&serde_json::json!({ "records": lines, "file": file }))?;
        }
    }
    Ok(Exit::Success)
}

/// Begins a new file for records: a part of the log would look like all of it.
pub(super) fn create(path: &Path) -> Result<Draft, Failure> {
    Draft::of(path, 0o666).map_err(|error| unwritable(path, &error))
}

/// Returns the failure to write such a file.
pub(super) fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    durable::unwritten(path, error, "choose another file with --out")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(length: u64) -> Option<pb::AuditHead> {
        Some(pb::AuditHead { length, hash: "ab".repeat(4) })
    }

    #[test]
    fn an_intact_chain_says_what_was_compared() {
        let answer = pb::VerifyLogResponse {
            intact: true,
            checked: 90,
            first_sequence: 1,
            head: head(90),
            replicated_head: head(90),
            ..pb::VerifyLogResponse::default()
        };
        let text = verify_page(&answer).render(Format::Table, false).expect("printable");
        let expected = "OK 90 records 1..90, chain verified, up to date with the cluster's latest record\nhead abababab\n";
        assert_eq!(text, expected);

        let behind = pb::VerifyLogResponse { may_be_behind: true, ..answer };
        let text = verify_page(&behind).render(Format::Table, false).expect("printable");
        assert!(
            text.contains("chain verified, but this agent may be behind the cluster"),
            "{text}"
        );
    }

    #[test]
    fn a_broken_chain_names_the_first_bad_record() {
        let answer = pb::VerifyLogResponse {
            checked: 41,
            first_sequence: 1,
            head: head(41),
            finding: Some(pb::Tampering {
                sequence: 42,
                kind: pb::TamperingKind::Flip as i32,
                detail: "its hash does not fit".into(),
            }),
            ..pb::VerifyLogResponse::default()
        };
        let text = verify_page(&answer).render(Format::Table, false).expect("printable");
        assert!(text.contains("NOT INTACT"), "{text}");
        assert!(text.contains("! flip at record 42: its hash does not fit\n"), "{text}");
    }
}
