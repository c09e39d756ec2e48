//! `holdfast zone …`: the zones that the agents answer for.

mod dnssec;
pub(crate) mod migration;
pub(crate) mod name_servers;
mod zone_file;

use std::fmt::Write as _;

pub(crate) use holdfast_client::reads::{get_zone as get, list_zones as list};
use holdfast_types::DnsName;
use holdfast_types::spec::RecordData;
use holdfast_types::zone::copied::Problem;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::command::resources::history::unconfirmed::Trial;
use crate::command::resources::{apply, export, history};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::manifest::Manifest;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, json, note};
use crate::session::{Outcome, Session};

/// Commands of `zone`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Create a zone, with each agent as one of its name servers.
    Create(CreateArgs),
    /// Show one zone with its records.
    Get(GetArgs),
    /// Show all zones.
    List(StaleArgs),
    /// Delete a zone, unless a service still has a name in it.
    Delete(DeleteArgs),
    /// Create, show, roll over and remove a zone's DNSSEC keys.
    #[command(subcommand)]
    Dnssec(dnssec::Args),
    /// Replace the records, name servers and SOA of a zone with those from a zone file.
    Import(zone_file::ImportArgs),
    /// Show the changes that `zone import` would make.
    Diff(zone_file::DiffArgs),
    /// Print a zone's records as a zone file.
    Export(zone_file::ExportArgs),
    /// Print the NS and glue records for the parent zone, or let them follow the members.
    NameServers(name_servers::Args),
    /// Move a zone and its services to another group, and wait for the move to complete.
    Move(migration::MoveArgs),
    /// Show which group owns each zone.
    Owners(StaleArgs),
}

/// Arguments of `zone create`.
#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
    /// Apex of the zone, such as example.test.
    zone: DnsName,
    #[command(flatten)]
    note: history::Note,
}

/// Arguments of `zone get`.
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Apex of the zone, such as example.test.
    zone: DnsName,
    /// Print the zone as a manifest for `apply`.
    #[arg(long, value_enum, value_name = "LANGUAGE")]
    manifest: Option<export::Language>,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `zone delete`.
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Apex of the zone, such as example.test.
    zone: DnsName,
    #[command(flatten)]
    note: history::Note,
}

impl GetArgs {
    pub(crate) fn of(zone: DnsName, manifest: Option<export::Language>, stale: bool) -> Self {
        Self { zone, manifest, stale }
    }
}

impl DeleteArgs {
    pub(crate) fn of(zone: DnsName, note: history::Note) -> Self {
        Self { zone, note }
    }
}

/// Runs a command about zones.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Create(args) => return Box::pin(create(&args, session)).await,
        Args::Get(args) => {
            let answer = get(&session.client()?, args.zone.as_str(), args.stale).await?;
            if let Some(language) = args.manifest {
                return export::print(session, &export::zone_manifest(answer.zone)?, language);
            }
            session.out.page(&get_page(&answer))?;
        }
        Args::List(args) => {
            let answer = list(&session.client()?, args.stale).await?;
            session.out.page(&list_page(&answer))?;
        }
        Args::Delete(args) => delete_confirmed(&args, session).await?,
        Args::Dnssec(args) => return dnssec::run(args, session).await,
        Args::Import(args) => return zone_file::import(&args, session).await,
        Args::Diff(args) => return zone_file::diff(&args, session).await,
        Args::Export(args) => zone_file::export(&args, session).await?,
        Args::NameServers(args) => return name_servers::run(&args, session).await,
        Args::Move(args) => migration::run(&args, session).await?,
        Args::Owners(args) => migration::owners(&args, session).await?,
    }
    Ok(Exit::Success)
}

/// Creates an empty zone. Errors: it exists, and would lose its records.
async fn create(args: &CreateArgs, session: &Session) -> Outcome {
    let name = &args.zone;
    let zone =
        name_servers::empty_zone(name).map_err(|failure| failure.instead("correct the name"))?;
    let client = args.note.on(session.client()?).await?;
    // Revision 0 only creates.
    match apply::declare_if(&client, &Manifest::Zone(zone), Some(0), &args.note, session).await {
        Err(failure) if failure.reason() == Some("STALE_REVISION") => {
            Err(Failure::error(format!("zone {name} already exists"))
                .next(format!("holdfast get zone {name}")))
        }
        outcome => outcome.inspect(|_| {
            note(&format!(
                "next: delegate it with the records of `holdfast zone name-servers {name}`"
            ));
        }),
    }
}

/// Deletes a zone.
pub(crate) async fn delete(
    client: &Client,
    zone: &DnsName,
    request_id: String,
) -> Result<pb::DeleteZoneResponse, Failure> {
    let message = pb::DeleteZoneRequest { request_id, zone: zone.to_string() };
    rpc!(client.settle(format!("delete zone {zone}")), registry.delete_zone(message)).await
}

async fn delete_confirmed(args: &DeleteArgs, session: &Session) -> Result<(), Failure> {
    let zone = &args.zone;
    session.confirm(&format!("delete zone {zone}"))?;
    let client = args.note.on(session.client()?).await?;
    let answer = delete(&client, zone, client.request_id()).await?;
    let text = format!("zone {zone} deleted (index {})", answer.index);
    let trial = Trial::of(&client, &args.note).await;
    let page = history::unconfirmed::line(json::of(&answer), text, trial.as_ref());
    let warning = crate::command::resources::drift::warning(&client, answer.index);
    session.out.page(&page.warnings(warning))
}

fn list_page(answer: &pb::ListZonesResponse) -> Page {
    let mut table = Table::new(["ZONE", "RECORDS", "SERIAL", "REVISION", "TRANSFERRED=copied"]);
    for zone in &answer.zones {
        table.row([
            zone.name.as_str().into(),
            Cell::new(zone.records.saturating_add(zone.dynamic)),
            Cell::new(zone.serial),
            Cell::new(zone.revision),
            zone.copy.as_ref().map_or_else(|| "-".to_owned(), copy_words).into(),
        ]);
    }
    let page = Page::new(json::of(answer))
        .table_or_placeholder(table, "no zones; create one with `holdfast zone create NAME`");
    if answer.zones.is_empty() {
        return page;
    }
    page.text("RECORDS does not count services; to list all records: holdfast dns dump")
}

fn get_page(answer: &pb::GetZoneResponse) -> Page {
    let zone = answer.zone.clone().unwrap_or_default();
    let mut text = format!(
        "zone {}  ttl {}  revision {}\n",
        zone.name,
        humanize::seconds(zone.ttl_ms),
        answer.revision
    );
    let servers =
        if zone.name_servers.is_empty() { &answer.name_servers } else { &zone.name_servers };
    for server in servers {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "name server {} {}", server.name, server.addresses.join(" "));
    }
    if let Some(copy) = &answer.copy {
        let _ = writeln!(text, "transferred: {}", copy_words(copy));
        let _ =
            writeln!(text, "records from its primaries: holdfast dns dump --zone {}", zone.name);
    }
    for line in settings_of(&zone, answer.signed) {
        let _ = writeln!(text, "{line}");
    }
    let mut table = Table::new(["NAME", "TTL", "TYPE", "DATA", "BY"]);
    let declared = zone.records.iter().map(|record| (record, "declaration"));
    let dynamic = answer.dynamic.iter().map(|record| (record, "update"));
    for (record, origin) in declared.chain(dynamic) {
        let (kind, data) = record_data(record.data.as_ref());
        table.row([
            record.name.as_str().into(),
            humanize::seconds(record.ttl_ms).into(),
            kind.into(),
            data.into(),
            origin.into(),
        ]);
    }
    let page = Page::line(json::of(answer), text);
    if table.is_empty() { page } else { page.table(table) }
}

/// How a zone is answered, given and changed, where it is not as every zone is; the manifest has it all.
fn settings_of(zone: &pb::Zone, signed: bool) -> Vec<String> {
    let mut lines = Vec::new();
    match (signed, &zone.dnssec) {
        (true, _) => lines.push(format!("signed: holdfast zone dnssec status {}", zone.name)),
        (false, Some(_)) => lines.push(format!(
            "configured for signing, but has no key yet: holdfast zone dnssec enable {}",
            zone.name
        )),
        (false, None) => {}
    }
    if zone.client_subnet {
        lines.push("answers are tailored to the client's network (client_subnet)".to_owned());
    }
    let none = pb::Transfer::default();
    let transfer = zone.transfer.as_ref().unwrap_or(&none);
    let told = |what: &str, named: &[String]| {
        (!named.is_empty()).then(|| format!("{what} {}", named.join(", ")))
    };
    lines.extend(told("transfers to", &transfer.allow));
    lines.extend(told("transfers with key", &transfer.keys));
    let notified: Vec<String> = transfer.notify.iter().map(|one| one.address.clone()).collect();
    lines.extend(told("notifies", &notified));
    lines.extend(zone.updates.iter().map(|rule| {
        let names = told(" of", &rule.names).unwrap_or_default();
        let what = match &rule.registers {
            Some(pb::Registers { pool, port }) => {
                format!(": endpoints of pool {pool}, port {port}")
            }
            None => String::new(),
        };
        format!("updates with key {}{names}{what}", rule.key)
    }));
    lines
}

/// Whence a copy comes, and what is wrong with it.
fn copy_words(copy: &pb::ZoneCopy) -> String {
    let mut words = match (copy.present, copy.serial) {
        (false, _) => "not yet, so the zone is not served".to_owned(),
        (true, Some(serial)) => format!("serial {serial} from {}", copy.from),
        (true, None) => "not yet, so the previous data is served".to_owned(),
    };
    if !copy.stale.is_empty() {
        // Writing to a String cannot fail.
        let what = match (copy.present, Problem::of(Some(&copy.stale)).failure) {
            (false, _) => "zone transfer failed: ",
            (true, Some(_)) => "stale: ",
            (true, None) => "",
        };
        let _ = write!(words, "; {what}{}", copy.stale);
    }
    words
}

/// Type and data in presentation form; dashes for a kind of record that only a newer version knows.
fn record_data(data: Option<&pb::RecordData>) -> (String, String) {
    match data.cloned().map(RecordData::from_proto) {
        Some(Ok(data)) => (data.kind().to_string(), data.to_text()),
        _ => ("-".to_owned(), "-".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn a_zone_shows_servers_and_records() {
        let record = |name: &str, data| pb::Record {
            name: name.into(),
            ttl_ms: 60_000,
            data: Some(pb::RecordData { data: Some(data) }),
        };
        let zone = pb::Zone {
            name: "example.test".into(),
            ttl_ms: 300_000,
            name_servers: vec![pb::NameServer {
                name: "ns1.example.test".into(),
                addresses: vec!["192.0.2.1".into()],
            }],
            records: vec![
                record("www.example.test", pb::record_data::Data::A("192.0.2.9".into())),
                record(
                    "t.example.test",
                    pb::record_data::Data::Txt(pb::Txt { texts: vec!["a b".into()] }),
                ),
            ],
            ..pb::Zone::default()
        };
        let dynamic = record("d.example.test", pb::record_data::Data::A("192.0.2.8".into()));
        let answer = pb::GetZoneResponse {
            zone: Some(zone),
            revision: 4,
            index: 9,
            dynamic: vec![dynamic],
            ..Default::default()
        };
        let text = get_page(&answer).render(Format::Table, false).expect("printable");
        let expected = "zone example.test  ttl 300s  revision 4\nname server ns1.example.test 192.0.2.1\n\
            NAME              TTL  TYPE  DATA       BY\n\
            www.example.test  60s  A     192.0.2.9  declaration\n\
            t.example.test    60s  TXT   \"a b\"      declaration\n\
            d.example.test    60s  A     192.0.2.8  update\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_copy_says_whence_it_comes_and_what_is_wrong_with_it() {
        let none = pb::ZoneCopy::default();
        let before = pb::ZoneCopy { present: true, ..none.clone() };
        let from = "192.0.2.9:53".to_owned();
        let good = pb::ZoneCopy { serial: Some(7), from, ..before.clone() };
        let stale = pb::ZoneCopy { stale: "no answer in time".into(), ..good.clone() };
        for (copy, expected) in [
            (none, "not yet, so the zone is not served"),
            (before, "not yet, so the previous data is served"),
            (good, "serial 7 from 192.0.2.9:53"),
            (stale, "serial 7 from 192.0.2.9:53; stale: no answer in time"),
        ] {
            let zone = Some(pb::Zone { name: "example.test".into(), ..pb::Zone::default() });
            let answer = pb::GetZoneResponse { zone, copy: Some(copy), ..Default::default() };
            let text = get_page(&answer).render(Format::Table, false).expect("printable");
            assert!(text.contains(&format!("\ntransferred: {expected}\n")), "{text}");
            assert!(text.contains("holdfast dns dump --zone example.test"), "{text}");
        }
    }

    #[test]
    fn a_zone_says_how_it_is_signed_given_and_changed() {
        let texts = |all: &[&str]| all.iter().map(ToString::to_string).collect();
        let transfer = pb::Transfer {
            allow: texts(&["192.0.2.0/24"]),
            keys: texts(&["xfr.test"]),
            notify: vec![pb::NotifyTarget { address: "192.0.2.1:53".into(), key: None }],
        };
        let rule = |key: &str, names: &[&str]| pb::UpdateRule {
            key: key.into(),
            names: texts(names),
            types: Vec::new(),
            registers: None,
        };
        let registers = Some(pb::Registers { pool: "eu".into(), port: 443 });
        let registering = pb::UpdateRule { registers, ..rule("c.test", &["shop.example.test"]) };
        let zone = pb::Zone {
            name: "example.test".into(),
            client_subnet: true,
            transfer: Some(transfer),
            updates: vec![
                rule("a.test", &[]),
                rule("b.test", &["*.dyn.example.test"]),
                registering,
            ],
            dnssec: Some(pb::Dnssec::default()),
            ..pb::Zone::default()
        };
        let expected = [
            "signed: holdfast zone dnssec status example.test",
            "answers are tailored to the client's network (client_subnet)",
            "transfers to 192.0.2.0/24",
            "transfers with key xfr.test",
            "notifies 192.0.2.1:53",
            "updates with key a.test",
            "updates with key b.test of *.dyn.example.test",
            "updates with key c.test of shop.example.test: endpoints of pool eu, port 443",
        ];
        assert_eq!(settings_of(&zone, true), expected);
        let unsigned = &settings_of(&zone, false)[0];
        assert!(unsigned.contains("holdfast zone dnssec enable example.test"), "{unsigned}");
        assert!(settings_of(&pb::Zone::default(), false).is_empty());
    }

    #[test]
    fn the_records_of_a_zone_are_counted_with_those_of_updates() {
        let zone = pb::ZoneEntry { records: 2, dynamic: 3, ..pb::ZoneEntry::default() };
        let answer = pb::ListZonesResponse { zones: vec![zone], index: 9 };
        let csv = list_page(&answer).render(Format::Csv, false).expect("printable");
        assert_eq!(csv.lines().nth(1), Some(",5,0,0,-"), "{csv}");
    }
}
