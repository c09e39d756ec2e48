//! `holdfast dns …`: what DNS answers, told by the function that answers it.

mod propagation;
mod providers;
pub(crate) mod ttl;

use std::fmt::Write as _;

pub(crate) use holdfast_client::reads::{dump_answers as dump, preview_answer as previewed};
use holdfast_types::spec::Prefix;
use holdfast_types::{DnsName, Generation};
use holdfast_wire::pb::v1 as pb;

use crate::client::Client;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, json};
use crate::session::{Outcome, Session};

/// Commands of `dns`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show the answer to one DNS query.
    Answer(AnswerArgs),
    /// Show every name that has records, with its answer.
    Dump(DumpArgs),
    /// Query name servers and resolvers for a name from every agent, and show the answers.
    Propagation(propagation::Args),
    /// Show whether each DNS provider is in sync, with planned changes and conflicts.
    Providers(providers::Args),
    /// Temporarily lower the TTL of a service.
    #[command(subcommand)]
    Ttl(ttl::Args),
}

/// Arguments of `dns answer`.
#[derive(Debug, clap::Args)]
pub(crate) struct AnswerArgs {
    /// Name to query.
    name: DnsName,
    /// Record type to query.
    #[arg(default_value = "A")]
    kind: String,
    /// Rotation position for a service with rotating or weighted answers; the same value gives the same answer.
    #[arg(long, default_value_t = 0, value_name = "N")]
    turn: u32,
    /// Client address or subnet, such as 192.0.2.7 or 192.0.2.0/24 [default: none].
    #[arg(long, value_name = "ADDR[/LEN]")]
    client: Option<Prefix>,
    /// Show the matching rule, its pool and records, and the size of the subnet that they apply to.
    #[arg(long)]
    explain: bool,
}

/// Arguments of `dns dump`.
#[derive(Debug, clap::Args)]
pub(crate) struct DumpArgs {
    /// Show only the names of this zone.
    #[arg(long, value_name = "APEX")]
    zone: Option<DnsName>,
}

/// Runs a command about DNS.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let page = match args {
        Args::Answer(args) => {
            let kind = args.kind.to_ascii_uppercase();
            let message = pb::PreviewAnswerRequest {
                name: args.name.to_string(),
                r#type: kind.clone(),
                turn: args.turn,
                client: args.client.map(|client| client.to_string()).unwrap_or_default(),
            };
            let mut answer = previewed(&session.client()?, message).await?;
            if !args.explain && answer.rcode != "SERVFAIL" {
                answer.steps.clear();
            }
            answer_page(&answer, args.name.as_str(), &kind)
        }
        Args::Propagation(args) => return propagation::run(args, session).await,
        Args::Providers(args) => return providers::run(&args, session).await,
        Args::Ttl(args) => return ttl::run(args, session).await,
        Args::Dump(args) => {
            let zone = args.zone.map(|zone| zone.to_string()).unwrap_or_default();
            dump_page(&dump(&mut session.client_for_named_agents()?, &zone).await?)
        }
    };
    session.finish(&page)
}

/// The answer that a member would give.
pub(crate) async fn preview(
    client: &Client,
    name: &str,
    kind: &str,
    turn: u32,
) -> Result<pb::PreviewAnswerResponse, Failure> {
    let (name, r#type, client_told) = (name.to_owned(), kind.to_owned(), String::new());
    let message = pb::PreviewAnswerRequest { name, r#type, turn, client: client_told };
    previewed(client, message).await
}

/// Said of answers from signed zones.
const SIGNED_ZONE_NOTE: &str = ";; response without DNSSEC: the zone is signed, so a client that requests \
 DNSSEC also gets\n;; signatures, and NOERROR for a nonexistent name under compact denial of \
 existence (RFC 9824)\n";

fn answer_page(answer: &pb::PreviewAnswerResponse, name: &str, kind: &str) -> Page {
    let mut text = format!(
        ";; {name} {kind}: {}{}, {} answers, {} authority, {} additional\n",
        answer.rcode,
        if answer.authoritative { ", authoritative" } else { "" },
        answer.answers.len(),
        answer.authority.len(),
        answer.additional.len()
    );
    for record in answer.answers.iter().chain(&answer.authority).chain(&answer.additional) {
        text.push_str(&zone_line(record));
    }
    for step in &answer.steps {
        let _ = writeln!(text, ";; {step}");
    }
    if answer.signed {
        text.push_str(SIGNED_ZONE_NOTE);
    }
    if answer.service.is_empty() {
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            ";; index {} generation {}",
            answer.index,
            Generation(answer.generation)
        );
    } else {
        let _ = writeln!(
            text,
            ";; service {} epoch {} index {} generation {}",
            answer.service,
            answer.epoch,
            answer.index,
            Generation(answer.generation)
        );
    }
    Page::line(json::of(answer), text)
}

/// A record as it stands in a zone file.
fn zone_line(record: &pb::AnswerRecord) -> String {
    let name = record.name.trim_end_matches('.');
    format!("{name}. {} IN {} {}\n", record.ttl_ms / 1000, record.r#type, record.data)
}

fn dump_page(answer: &pb::DumpAnswersResponse) -> Page {
    let mut table = Table::new(["NAME", "TTL", "TYPE", "DATA", "SERVICE"]).wide(["EPOCH"]);
    for name in &answer.names {
        let service = humanize::dash(&name.service);
        if name.refused {
            table.row([
                name.name.as_str().into(),
                "-".into(),
                "-".into(),
                "SERVFAIL".into(),
                service.into(),
                Cell::new(name.epoch),
            ]);
        }
        for record in &name.records {
            table.row([
                record.name.as_str().into(),
                humanize::seconds(record.ttl_ms).into(),
                record.r#type.as_str().into(),
                record.data.as_str().into(),
                service.into(),
                Cell::new(name.epoch),
            ]);
        }
    }
    let head = format!("at index {}, {}", answer.index, humanize::moment(answer.at_ms));
    Page::line(json::of(answer), head).table(table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn record(data: &str) -> pb::AnswerRecord {
        pb::AnswerRecord {
            name: "shop.example.test".into(),
            ttl_ms: 5000,
            r#type: "A".into(),
            data: data.into(),
        }
    }

    #[test]
    fn an_answer_reads_like_digs() {
        let answer = pb::PreviewAnswerResponse {
            rcode: "NOERROR".into(),
            authoritative: true,
            answers: vec![record("192.0.2.1")],
            index: 90,
            service: "shop".into(),
            epoch: 88,
            ..pb::PreviewAnswerResponse::default()
        };
        let text = answer_page(&answer, "shop.example.test", "A")
            .render(Format::Table, false)
            .expect("printable");
        let expected = ";; shop.example.test A: NOERROR, authoritative, 1 answers, 0 authority, 0 additional\n\
            shop.example.test. 5 IN A 192.0.2.1\n;; service shop epoch 88 index 90 generation 0\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn an_answer_from_a_signed_zone_says_to_whom_it_is_given() {
        let told = |signed| {
            let rcode = "NXDOMAIN".into();
            let answer = pb::PreviewAnswerResponse { rcode, signed, ..Default::default() };
            let page = answer_page(&answer, "nope.example.test", "A");
            page.render(Format::Table, false).expect("printable")
        };
        assert!(told(true).contains("response without DNSSEC"), "{}", told(true));
        assert!(!told(false).contains("DNSSEC"), "{}", told(false));
    }

    #[test]
    fn a_dump_has_a_row_for_each_record_and_refusal() {
        let name = |refused, records| pb::NameAnswers {
            name: "shop.example.test".into(),
            service: "shop".into(),
            epoch: 88,
            refused,
            records,
        };
        let answer = pb::DumpAnswersResponse {
            names: vec![name(false, vec![record("192.0.2.1")]), name(true, vec![])],
            index: 9,
            ..pb::DumpAnswersResponse::default()
        };
        let csv = dump_page(&answer).render(Format::Csv, false).expect("printable");
        let expected = "name,ttl,type,data,service,epoch\nshop.example.test,5s,A,192.0.2.1,shop,88\n\
            shop.example.test,-,-,SERVFAIL,shop,88\n";
        assert_eq!(csv, expected);
    }
}
