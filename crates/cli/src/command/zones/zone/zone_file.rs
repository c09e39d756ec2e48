//! `holdfast zone import`, `diff` and `export`: zones as master files (RFC 1035, 5).
//!
//! An import replaces the records, name servers and SOA of a zone by those of the file, and keeps what no file can say
//! of it, such as who may copy it. Read and checked before anything is sent. Exports of other servers are master files of many
//! habits; that of Route 53 is none.

mod foreign_formats;
mod route53;

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use holdfast_types::DnsName;
use holdfast_types::hash::Hash;
use holdfast_types::spec::{Record, Zone};
use holdfast_types::zone::copied::is_newer;
use holdfast_types::zone::presentation::{
    ALIAS_MARK, apex_of_zone_file, parse_zone_file, write_zone_file,
};
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use super::name_servers;
use crate::client::Client;
use crate::command::resources::{apply, export, history};
use crate::command::zones::zone;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{self, Page};
use crate::session::{Outcome, Session};
use crate::stale_reads::existing;
use crate::text_input;

/// The largest file that is read, in bytes.
const MAX_INPUT: u64 = 64 << 20;
/// How often an import reads the zone and writes it, if someone else changes it in between.
const IMPORT_ATTEMPTS: usize = 10;

/// Arguments of `zone import`.
#[derive(Debug, clap::Args)]
pub(crate) struct ImportArgs {
    /// Zone file in master file format; $INCLUDE is not supported.
    file: PathBuf,
    /// Apex of the zone; required if the file does not specify it.
    #[arg(long, value_name = "ZONE")]
    zone: Option<DnsName>,
    /// Only check whether the cluster would accept it.
    #[arg(long)]
    dry_run: bool,
    /// Reject the change unless this is the stored revision; 0 only creates.
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    #[command(flatten)]
    note: history::Note,
}

/// Arguments of `zone diff`.
#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    /// Zone file in master file format; $INCLUDE is not supported.
    file: PathBuf,
    /// Apex of the zone; required if the file does not specify it.
    #[arg(long, value_name = "ZONE")]
    zone: Option<DnsName>,
    /// Exit with code 2 if there are differences.
    #[arg(long)]
    exit_code: bool,
}

/// Arguments of `zone export`.
#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    /// The zone's apex.
    zone: DnsName,
    /// Show the contacted agent's local state without asking the leader.
    #[arg(long)]
    stale: bool,
}

/// Declares the zone that a file holds.
pub(crate) async fn import(args: &ImportArgs, session: &Session) -> Outcome {
    let file = read_and_note(&args.file, args.zone.as_ref())?;
    // The request depends on the stored zone, so its repetition is recognised by the input.
    let intent = Hash::of(format!("{file:?} {:?} {:?}", args.if_revision, args.note).as_bytes());
    let client = session.client()?.requiring_quorum().with_intent(Some(intent));
    let client = args.note.on(client).await?;
    for attempt in 0..IMPORT_ATTEMPTS {
        let (zone, revision) = with_stored_settings(&client.apart(), file.clone()).await?;
        // Without a condition, the settings that were read could undo a concurrent edit.
        let condition = (args.if_revision.or(Some(revision)), args.dry_run);
        match apply::declare_zone(&client, &zone, attempt, condition, &args.note, session).await {
            Err(failure)
                if args.if_revision.is_none() && failure.reason() == Some("STALE_REVISION") => {}
            outcome => return outcome,
        }
    }
    let message = format!("cannot import zone {}: someone else keeps changing it", file.name);
    Err(Failure::new(Exit::Blocked, message).next("try again later, with a new request id"))
}

/// Adds the stored settings that no file can hold, and returns their revision; 0 for a new zone.
async fn with_stored_settings(client: &Client, mut file: Zone) -> Result<(Zone, u64), Failure> {
    let Some(answer) = existing(zone::get(client, file.name.as_str(), false).await)? else {
        return Ok((file, 0));
    };
    let served = name_servers::served(&answer)?;
    let stored: Zone = export::decode("zone", answer.zone)?;
    // The import of an export must not freeze the list.
    if stored.uses_members_as_name_servers() && name_servers::have_same_name_servers(&served, &file)
    {
        file.name_servers.clear();
    }
    let Zone { soa, name_servers, ttl, records, .. } = file;
    Ok((Zone { soa, name_servers, ttl, records, ..stored }, answer.revision))
}

/// Says line by line what a file has otherwise than the zone.
pub(crate) async fn diff(args: &DiffArgs, session: &Session) -> Outcome {
    let zone = read_and_note(&args.file, args.zone.as_ref())?;
    let client = session.client()?.about(Some(format!("name/{}", zone.name)));
    let lines = match existing(zone::get(&client, zone.name.as_str(), false).await)? {
        Some(stored) => {
            let next = next_serial(stored.serial, zone.soa.serial);
            let serial = stored.serial;
            let stored = name_servers::served(&stored)?;
            differences(Some((&stored, serial)), &zone, next)
        }
        None => {
            // Serials of new zones come from the log.
            let index = zone::list(&client, false).await?.index;
            let before = u32::try_from(index & u64::from(u32::MAX)).unwrap_or_default();
            differences(None, &zone, next_serial(before, zone.soa.serial))
        }
    };
    let differs = !lines.is_empty();
    let text =
        if differs { lines.join("\n") } else { format!("zone {} matches the file", zone.name) };
    session
        .out
        .page(&Page::line(json!({ "zone": zone.name.to_string(), "changes": lines }), text))?;
    Ok(if args.exit_code && differs { Exit::Differs } else { Exit::Success })
}

/// The least serial that the SOA can get from a declaration, in the circle of RFC 1982.
///
/// `before` is the last one of the cluster, and `in_file` that of the file; 0 for a file without one.
fn next_serial(before: u32, in_file: u32) -> u32 {
    let next = before.wrapping_add(1);
    if in_file > 0 && !is_newer(next, in_file) { in_file.wrapping_add(1) } else { next }
}

/// The lines of master files that go (`-`) and come (`+`), sorted by name. Each zone stands with its serial.
///
/// A serial alone is no difference, because serials go on by themselves.
fn differences(stored: Option<(&Zone, u32)>, zone: &Zone, next: u32) -> Vec<String> {
    let lines = |zone: &Zone| -> BTreeSet<String> {
        let text = write_zone_file(zone, 0);
        text.lines().filter(|line| *line != ALIAS_MARK).map(ToOwned::to_owned).collect()
    };
    let served = stored.map_or(0, |(_, serial)| serial);
    let before = stored.map(|(zone, _)| lines(zone)).unwrap_or_default();
    let after = lines(zone);
    let gone = before.difference(&after).map(|line| (line, '-', served));
    let come = after.difference(&before).map(|line| (line, '+', next));
    let mut all: Vec<_> = gone.chain(come).collect();
    all.sort_by_key(|(line, sign, _)| {
        (line.split(' ').next().map(ToOwned::to_owned), *sign == '+')
    });
    let shown = |(line, sign, serial): (&String, char, u32)| {
        format!("{sign} {}", with_serial(line, serial))
    };
    all.into_iter().map(shown).collect()
}

/// The line with this serial if it is an SOA record.
fn with_serial(line: &str, serial: u32) -> String {
    // Owner, TTL, class, type, primary, mailbox, serial.
    let serial = serial.to_string();
    let mut fields: Vec<&str> = line.split(' ').collect();
    if fields.get(3) == Some(&"SOA")
        && let Some(field) = fields.get_mut(6)
    {
        *field = &serial;
    }
    fields.join(" ")
}

/// The zone that a file holds; prints what is read differently than it is written.
fn read_and_note(path: &Path, apex: Option<&DnsName>) -> Result<Zone, Failure> {
    let (zone, notes) = read(path, apex)?;
    notes.iter().for_each(|note| output::note(note));
    Ok(zone)
}

/// The zone and the notes. Without an apex it is the zone that the file names.
fn read(path: &Path, apex: Option<&DnsName>) -> Result<(Zone, Vec<String>), Failure> {
    let unreadable = |problem: String| Failure::error(format!("{}: {problem}", path.display()));
    let file: Box<dyn std::io::Read> = if path.as_os_str() == "-" {
        Box::new(std::io::stdin().lock())
    } else {
        Box::new(std::fs::File::open(path).map_err(|error| unreadable(error.to_string()))?)
    };
    let mut bytes = Vec::new();
    let read = file.take(MAX_INPUT + 1).read_to_end(&mut bytes);
    if read.map_err(|error| unreadable(error.to_string()))? as u64 > MAX_INPUT {
        return Err(unreadable(format!("exceeds the limit of {MAX_INPUT} bytes")));
    }
    // Records may hold bytes that are no text.
    let text = text_input::decode_text_or_keep_bytes(bytes);
    if let Some(other) = foreign_formats::of(&text) {
        return Err(unreadable(other.what.to_owned()).next(other.next));
    }
    let wrong = |problem: String| {
        let next =
            "correct the file, or the name after --zone, and repeat the command; nothing was sent";
        unreadable(problem).next(next)
    };
    let named = match apex {
        Some(apex) => Some(apex.clone()),
        None => apex_in(&text).map_err(wrong)?,
    };
    let apex = named.ok_or_else(|| {
        unreadable("it has no SOA record that names the zone".into())
            .next("add `--zone` and the zone's name, such as `--zone example.com`")
    })?;
    read_as(&text, &apex).map_err(wrong)
}

/// The zone that a file names; `None` where its SOA record has a relative name.
fn apex_in(text: &[u8]) -> Result<Option<DnsName>, String> {
    let of_route53 = route53::to_master_file(text, &DnsName::root())?;
    let text = of_route53.as_ref().map_or(text, |entries| entries.text.as_bytes());
    apex_of_zone_file(text).map_err(|fault| fault.to_string())
}

fn read_as(text: &[u8], apex: &DnsName) -> Result<(Zone, Vec<String>), String> {
    match route53::to_master_file(text, apex)? {
        Some(route53::Entries { text, notes }) => {
            of_route53(&text, apex).map(|(zone, more)| (zone, [notes, more].concat()))
        }
        None => parse_zone_file(text, apex)
            .map_err(|fault| fault.to_string())
            .and_then(|file| file.into_valid_zone(apex)),
    }
}

/// The zone of an export of Route 53, and the notes. Errors show the entry, because the user's file lacks its line.
fn of_route53(entries: &str, apex: &DnsName) -> Result<(Zone, Vec<String>), String> {
    let entries = format!("$ORIGIN .\n{entries}");
    let file = parse_zone_file(entries.as_bytes(), apex).map_err(|fault| {
        let entry = entries.lines().nth(fault.line - 1).unwrap_or_default();
        format!("{entry}: {}", fault.problem)
    })?;
    let (zone, notes) = file.into_zone(apex)?;
    zone.require_name_servers().map_err(|error| error.with_remedy())?;
    zone.validate().map_err(|error| error.with_remedy())?;
    Ok((zone, notes))
}

/// Prints a zone's records, declared and of dynamic updates, as a master file.
pub(crate) async fn export(args: &ExportArgs, session: &Session) -> Result<(), Failure> {
    let answer = zone::get(&session.client()?, args.zone.as_str(), args.stale).await?;
    session.out.raw(&master_file(answer)?)
}

/// Errors: the zone's records are not declared here.
fn master_file(answer: pb::GetZoneResponse) -> Result<String, Failure> {
    let mut zone = name_servers::served(&answer)?;
    if zone.primaries.is_some() {
        let name = &zone.name;
        let why = format!(
            "zone {name} is a secondary zone, transferred from its primaries, so its manifest has \
             no records"
        );
        let next = format!(
            "transfer it from a primary, or from an agent that allows transfers: `dig @SERVER \
             {name} AXFR`"
        );
        return Err(Failure::error(why).next(next));
    }
    let dynamic = answer.dynamic.into_iter().map(|record| export::decode("record", Some(record)));
    zone.records.extend(dynamic.collect::<Result<Vec<Record>, _>>()?);
    Ok(write_zone_file(&zone, answer.serial))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_types::spec::{NameServer, Primaries, Soa};
    use holdfast_wire::Convert as _;

    use super::*;

    fn answer(primaries: Option<Primaries>) -> pb::GetZoneResponse {
        let name = |text: &str| DnsName::new(text).expect("a name");
        let second = Duration::from_secs(1);
        let soa = Soa { negative_ttl: second, ..Soa::new(name("admin.example.test")) };
        let server = NameServer { name: name("ns.elsewhere.test"), addresses: Vec::new() };
        let zone = Zone::new(name("example.test"), soa, vec![server], second);
        let zone = Some(Zone { primaries, ..zone }.to_proto());
        pb::GetZoneResponse { zone, revision: 3, serial: 77, ..Default::default() }
    }

    #[test]
    fn a_zone_is_printed_with_the_serial_that_is_served_and_a_copy_is_not() {
        let text = master_file(answer(None)).unwrap_or_else(|_| panic!("it is declared here"));
        let soa = text.lines().next().unwrap_or_default();
        assert!(soa.contains(" admin.example.test. 77 "), "{soa}");
        let address = "192.0.2.1:53".parse().expect("an address");
        let primaries = Primaries { addresses: vec![address], key: None };
        let refused = master_file(answer(Some(primaries))).expect_err("it is a copy");
        let told = format!("{refused:?}");
        assert!(told.contains("from its primaries") && told.contains("AXFR"), "{told}");
    }

    #[test]
    fn lines_may_end_with_a_carriage_return_alone() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("example.zone");
        let zone = |line_end: &str| {
            let lines = [
                "$ORIGIN example.test. ; ours",
                "@ 300 SOA ns admin 1 7200 900 1209600 300",
                "@ 300 NS ns",
                "ns 300 A 192.0.2.1",
                "",
            ];
            std::fs::write(&path, lines.join(line_end)).expect("written");
            read(&path, None).expect("a zone")
        };
        assert_eq!(zone("\r"), zone("\n"));
    }

    #[test]
    fn a_list_of_another_program_is_refused_with_the_command_that_writes_a_zone_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let apex = DnsName::new("example.test").expect("a name");
        for (file, told) in [
            ("---\nkind: dns#resourceRecordSet\nname: example.test.\n", "--zone-file-format"),
            ("ResourceRecordSets:\n- Name: example.test.\n", "--output json"),
            ("\0\0\0\x02\0\0\0\x01", "named-compilezone -f raw -F text -o OUT ZONE FILE"),
        ] {
            let path = dir.path().join("list");
            std::fs::write(&path, file).expect("written");
            for apex in [None, Some(&apex)] {
                let refused = read(&path, apex).expect_err("it is no zone file").to_string();
                assert!(refused.contains(told) && !refused.contains("SOA"), "{refused}");
            }
        }
    }

    /// Each sample says the same as other servers write it.
    #[test]
    fn exports_of_other_servers_are_read_alike() {
        let folder =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("src/command/zones/zone/zone_file/exports");
        let apex = DnsName::new("example.test").expect("a name");
        let read = |file: &Path| {
            // Windows DNS names the zone in comments alone.
            let is_named = file.extension().is_none_or(|extension| extension != "dns");
            if !is_named {
                let told = format!("{:?}", read(file, None).expect_err("no record names it"));
                assert!(told.contains("--zone"), "{told}");
            }
            let (mut zone, notes) = read(file, (!is_named).then_some(&apex))
                .unwrap_or_else(|failure| panic!("{}: {failure:?}", file.display()));
            zone.records.sort_by_key(|record| format!("{record:?}"));
            assert_eq!(notes, Vec::<String>::new(), "{}", file.display());
            zone
        };
        let bind = read(&folder.join("bind.zone"));
        assert_eq!((bind.name_servers.len(), bind.records.len()), (2, 9));
        let files: Vec<_> = std::fs::read_dir(&folder).expect("it is there").collect();
        assert_eq!(files.len(), 8);
        for file in files {
            let path = file.expect("readable").path();
            assert_eq!(read(&path), bind, "{}", path.display());
        }
    }

    #[test]
    fn names_in_an_export_of_route_53_are_absolute_without_a_final_dot_too() {
        let set = |name: &str, kind: &str, value: &str| {
            let values = json!([{ "Value": value }]);
            json!({ "Name": name, "Type": kind, "TTL": 60, "ResourceRecords": values })
        };
        let soa = "ns.other.test me.other.test 1 2 3 4 5";
        let alias = json!({ "HostedZoneId": "Z1", "DNSName": "lb.other.test" });
        let sets = json!([
            set("r53.test", "SOA", soa),
            set("r53.test", "NS", "ns.other.test"),
            set("shop.r53.test", "CNAME", "shops.myshopify.com"),
            set("r53.test.", "MX", "10 mail.example.net"),
            set("_sip._tcp.r53.test.", "SRV", "1 2 5060 sip.example.net"),
            set("lab.r53.test.", "NS", "ns.example.net"),
            set("ptr.r53.test.", "PTR", "host"),
            json!({ "Name": "app.r53.test", "Type": "A", "AliasTarget": alias }),
        ]);
        let text = json!({ "ResourceRecordSets": sets }).to_string();
        let apex = apex_in(text.as_bytes()).expect("it is read").expect("the SOA names it");
        let (zone, _) = read_as(text.as_bytes(), &apex).expect("it is a zone");
        let names = (apex.as_str(), zone.soa.mailbox.as_str(), zone.name_servers[0].name.as_str());
        assert_eq!(names, ("r53.test", "me.other.test", "ns.other.test"));
        let read = zone.records.iter().map(|one| format!("{} {}", one.name, one.data));
        let expected = [
            "shop.r53.test shops.myshopify.com.",
            "r53.test 10 mail.example.net.",
            "_sip._tcp.r53.test 1 2 5060 sip.example.net.",
            "lab.r53.test ns.example.net.",
            "ptr.r53.test host.",
            "app.r53.test lb.other.test.",
        ];
        assert_eq!(read.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn what_is_wrong_in_an_export_of_route_53_is_shown_itself() {
        let apex = DnsName::new("example.test").expect("a name");
        let start =
            "example.test. 900 SOA ns.other. me. 1 2 3 4 5\nexample.test. 900 NS ns.other.\n";
        let told = |entry: &str| of_route53(&format!("{start}{entry}\n"), &apex).map(|_| ());
        assert_eq!(told("a.example.test. 60 A 192.0.2.1"), Ok(()));
        let problem = told("a.example.test. 60 A 192.0.2").expect_err("it is no address");
        assert!(problem.starts_with("a.example.test. 60 A 192.0.2: "), "{problem}");
        let problem = told("example.test. 60 CNAME a.other.").expect_err("it is the apex");
        assert!(problem.starts_with("records[example.test]: a CNAME"), "{problem}");
    }

    #[test]
    fn a_difference_is_the_lines_that_go_and_come() {
        let zone = |text: &str| {
            let text = format!("$TTL 60\n@ SOA ns me 1 2 3 4 5\n@ NS ns.other.\n{text}");
            let apex = DnsName::new("example.test").expect("a name");
            let file = parse_zone_file(text.as_bytes(), &apex).expect("right");
            file.into_zone(&apex).expect("whole").0
        };
        let (before, after) = (zone("www A 192.0.2.1\nold A 192.0.2.9"), zone("www A 192.0.2.2"));
        assert_eq!(
            differences(Some((&before, 7)), &after, 8),
            [
                "- old.example.test. 60 IN A 192.0.2.9",
                "- www.example.test. 60 IN A 192.0.2.1",
                "+ www.example.test. 60 IN A 192.0.2.2",
            ]
        );
        assert_eq!(differences(Some((&before, 7)), &before, 8), Vec::<String>::new());
        let aliased = zone("www A 192.0.2.1\nold A 192.0.2.9\n@ ALIAS www");
        assert_eq!(
            differences(Some((&before, 7)), &aliased, 8),
            ["+ ; example.test. 60 IN ALIAS www.example.test."]
        );
        let created = differences(None, &after, 8);
        assert_eq!(created.len(), 3);
        let soa = |lines: &[String]| -> Vec<String> {
            lines.iter().filter(|line| line.contains(" SOA ")).cloned().collect()
        };
        let expected = "+ example.test. 60 IN SOA ns.other. me.example.test. 8 2 3 4 5";
        assert_eq!(soa(&created), [expected]);
        let mut slower = after.clone();
        slower.soa.refresh = Duration::from_secs(9);
        let changed = differences(Some((&after, 8)), &slower, 9);
        let expected = [
            "- example.test. 60 IN SOA ns.other. me.example.test. 8 2 3 4 5",
            "+ example.test. 60 IN SOA ns.other. me.example.test. 9 9 3 4 5",
        ];
        assert_eq!(changed, expected);
    }

    #[test]
    fn serials_go_on_from_the_cluster_and_from_the_file() {
        for (before, in_file, next) in [
            (812, 0, 813),
            (812, 2_026_121_801, 2_026_121_802),
            (812, 813, 814),
            (812, 812, 813),
            (2_026_121_900, 2_026_121_801, 2_026_121_901),
            (812, u32::MAX, 813),
            (u32::MAX - 1, u32::MAX, 0),
        ] {
            assert_eq!(next_serial(before, in_file), next, "{before}, {in_file}");
        }
    }
}
