//! `holdfast events`: what happened and what happens, from the audit chain, one line each.

pub(crate) mod follow;

use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;

use crate::command::audit::list;
use crate::command::cluster::support_bundle::redact_record;
use crate::events::{detail_of, line, sentence};
use crate::failure::Failure;
use crate::output::{Cell, Format, Page, Table, json, note};
use crate::session::{Outcome, Session};
use crate::stale_reads::{report_age, seek_quorum};
use crate::{clock, humanize};

pub(crate) use self::follow::{StreamPosition, follow, follow_with, show};

/// Arguments of `events`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show new events as they happen, until Ctrl-C.
    #[arg(long, short)]
    follow: bool,
    /// Number of latest events to show first.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=1000), value_name = "N")]
    last: u32,
    /// Remove secrets from the text output, for a support bundle.
    #[arg(long, hide = true, conflicts_with = "follow")]
    redact: bool,
    #[command(flatten)]
    filter: FilterArgs,
}

/// Which records are wanted: all conditions that are given hold.
#[derive(Debug, clap::Args)]
pub(crate) struct FilterArgs {
    /// Only records about this service.
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceId>,
    /// Only records caused by this actor.
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Only records of this kind, such as verdict.changed, or family, such as verdict.*.
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// Only records caused by this request.
    #[arg(long, value_name = "UUID")]
    request: Option<String>,
    /// Only records since this time, such as 30m for half an hour ago, or 2026-01-31T14:00:00Z.
    #[arg(long, value_parser = moment, value_name = "MOMENT")]
    since: Option<Timestamp>,
    /// Only records before this time.
    #[arg(long, value_parser = moment, value_name = "MOMENT")]
    until: Option<Timestamp>,
}

/// A moment, absolute or before now.
pub(crate) fn moment(text: &str) -> Result<Timestamp, String> {
    humanize::parse_moment(text, clock::now())
}

impl FilterArgs {
    /// The filter of the API.
    pub(crate) fn filter(&self) -> pb::AuditFilter {
        pb::AuditFilter {
            service: self.service.as_ref().map(ToString::to_string).unwrap_or_default(),
            actor: self.actor.clone().unwrap_or_default(),
            kind: self.kind.clone().unwrap_or_default(),
            request_id: self.request.clone().unwrap_or_default(),
            from_ms: self.since.map(|at| at.0),
            until_ms: self.until.map(|at| at.0),
            ..pb::AuditFilter::default()
        }
    }
}

/// Shows events.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let filter = args.filter.filter();
    if args.follow {
        follow(session, filter, args.last).await
    } else if args.redact {
        let mut answer = read_latest_events(session, filter, args.last).await?;
        answer.records = answer.records.iter().map(redact_record).collect();
        session.finish(&page(&answer, session.out.format))
    } else {
        show_last(session, filter, args.last).await
    }
}

/// Shows the last records that fit, the oldest of them first.
pub(crate) async fn show_last(session: &Session, filter: pb::AuditFilter, last: u32) -> Outcome {
    let answer = read_latest_events(session, filter, last).await?;
    session.finish(&page(&answer, session.out.format))
}

async fn read_latest_events(
    session: &Session,
    filter: pb::AuditFilter,
    last: u32,
) -> Result<pb::ListRecordsResponse, Failure> {
    let mut client = session.client()?;
    seek_quorum(&client).await;
    let has_start = filter.from_ms.is_some();
    let mut answer = list(&mut client, filter, true, last).await?;
    report_age(&client).await;
    if has_start && !answer.next_page_token.is_empty() {
        note(&format!(
            "warning: showing the last {}; earlier events are not shown. Raise --last (at most \
             1000), or use holdfast audit search with the same filters",
            answer.records.len()
        ));
    }
    answer.records.reverse();
    Ok(answer)
}

/// The records as a page.
pub(crate) fn page(answer: &pb::ListRecordsResponse, format: Format) -> Page {
    let (wide, now) = (format == Format::Wide, clock::now());
    written(answer, |record| line(record, wide, now))
}

/// The same, for readers who do not know the kinds of the audit log.
pub(crate) fn in_sentences(answer: &pb::ListRecordsResponse) -> Page {
    let now = clock::now();
    written(answer, |record| sentence(record, now))
}

fn written(answer: &pb::ListRecordsResponse, write: impl Fn(&pb::AuditRecord) -> String) -> Page {
    let lines: Vec<String> = answer.records.iter().map(write).collect();
    let text = if lines.is_empty() { "no records match".to_owned() } else { lines.join("\n") };
    Page::line(json::of(answer), text).rows(rows(answer))
}

fn rows(answer: &pb::ListRecordsResponse) -> Table {
    let mut table = Table::new([
        "SEQUENCE", "AT", "SERVICE", "KIND", "DETAIL", "ACTOR", "REQUEST", "INDEX", "HASH",
    ]);
    for record in &answer.records {
        table.row([
            Cell::new(record.sequence),
            humanize::moment(record.at_ms).into(),
            record.service.as_str().into(),
            record.kind.as_str().into(),
            detail_of(record).into(),
            record.actor.as_ref().map_or("", |actor| actor.name.as_str()).into(),
            record.request_id.as_str().into(),
            Cell::new(record.index),
            record.hash.as_str().into(),
        ]);
    }
    table
}

#[cfg(test)]
mod paging_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use clap::Parser as _;

    #[test]
    fn filters_are_made_of_flags() {
        let line = "holdfast events --service shop --kind verdict.* --since 1970-01-01T00:00:05Z";
        let Command::Events(args) = Cli::try_parse_from(line.split(' ')).expect("valid").command
        else {
            panic!("another command");
        };
        let expected = pb::AuditFilter {
            service: "shop".into(),
            kind: "verdict.*".into(),
            from_ms: Some(5000),
            ..pb::AuditFilter::default()
        };
        assert_eq!(args.filter.filter(), expected);
    }

    #[test]
    fn csv_has_a_row_for_each_record() {
        let record = pb::AuditRecord {
            sequence: 3,
            kind: "term.began".into(),
            ..pb::AuditRecord::default()
        };
        let answer =
            pb::ListRecordsResponse { records: vec![record], ..pb::ListRecordsResponse::default() };
        let csv = page(&answer, Format::Csv).render(Format::Csv, false).expect("printable");
        let expected = "sequence,at,service,kind,detail,actor,request,index,hash\n\
            3,1970-01-01T00:00:00.000Z,,term.began,,,,0,\n";
        assert_eq!(csv, expected);
    }

    #[test]
    fn no_records_are_told_as_such() {
        let text =
            page(&pb::ListRecordsResponse::default(), Format::Table).render(Format::Table, false);
        assert_eq!(text, Ok("no records match\n".to_owned()));
    }
}
