//! `kind: Zone`: the shape of its manifest, the defaults, and the way there and back.
//!
//! Names and data are read as in a zone file: `@` is the apex, and what has no final dot lies below it ([`names`]). TXT is
//! also one text without quotes, or a list of texts.

mod plain;

use std::net::IpAddr;
use std::time::Duration;

use holdfast_types::DnsName;
use holdfast_types::spec::{Kind, NameServer, Record, RecordData, Soa, SpecError, Zone};
use holdfast_types::zone::presentation::{escaped, parse_data, parse_data_with, unescaped};
use serde::{Deserialize, Serialize};

use super::dnssec::DnssecForm;
use super::duration::Span;
use super::names;
use super::primaries::PrimariesForm;
use super::transfer::TransferForm;
use super::updates::UpdateForm;
pub(super) use plain::PreparsedRecords;

const TTL: Duration = Duration::from_secs(300);
const MAILBOX: &str = "hostmaster";

/// `spec` of a zone.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ZoneForm {
    #[serde(default)]
    soa: SoaForm,
    /// The TTL of records without one. Default: `5m`.
    #[serde(default = "default_ttl")]
    ttl: Span,
    /// Default: the agents of the group. None where the zone comes from primaries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    name_servers: Vec<NameServerForm>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    records: Vec<RecordForm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    transfer: Option<TransferForm>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    updates: Vec<UpdateForm>,
    /// Whether answers differ by client network (ECS).
    #[serde(default, skip_serializing_if = "is_false")]
    client_subnet: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    primaries: Option<PrimariesForm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dnssec: Option<DnssecForm>,
}

fn is_false(value: &bool) -> bool {
    !value
}

fn default_ttl() -> Span {
    Span(TTL)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct SoaForm {
    /// The zone's contact. Value: name or address. Default: `hostmaster` in the zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    mailbox: Option<String>,
    /// How often secondaries check for changes. Default: `1h`.
    refresh: Span,
    /// How soon they retry after a failure. Default: `10m`.
    retry: Span,
    /// How long they serve the zone while no agent responds. Default: `14d`.
    expire: Span,
    /// How long resolvers cache a negative answer. Default: `30s`.
    negative_ttl: Span,
    /// The highest serial that the zone had elsewhere; its serials continue from there. Default: `0`.
    #[serde(skip_serializing_if = "is_zero")]
    serial: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks for it")]
fn is_zero(value: &u32) -> bool {
    *value == 0
}

impl Default for SoaForm {
    fn default() -> Self {
        let mut form = Self::from(&Soa::new(DnsName::root()));
        form.mailbox = None;
        form
    }
}

impl From<&Soa> for SoaForm {
    fn from(soa: &Soa) -> Self {
        Self {
            mailbox: Some(names::absolute(&soa.mailbox)),
            refresh: Span(soa.refresh),
            retry: Span(soa.retry),
            expire: Span(soa.expire),
            negative_ttl: Span(soa.negative_ttl),
            serial: soa.serial,
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NameServerForm {
    /// A name server; without any, they [follow the members](dns/records.md#name-servers). Value: name.
    name: String,
    /// Its addresses, if it is inside the zone. Value: list of IP addresses. Default: `[]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    addresses: Vec<IpAddr>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordForm {
    /// The record's owner. Value: name; `@` is the apex.
    name: String,
    /// Its TTL. Default: that of the zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<Span>,
    /// Its type. Value: type, such as `MX`.
    #[serde(rename = "type")]
    kind: String,
    /// Its data. Value: text; for TXT also a list.
    data: Texts,
}

/// One text, or a list of them for TXT.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Texts {
    One(String),
    Many(Vec<String>),
}

/// Quotes that word processors make.
const TYPOGRAPHIC: [char; 6] =
    ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}', '\u{201a}'];

/// The longest text of a TXT record, in bytes.
const TEXT: usize = 255;

/// A text in as many as a record needs for it.
fn cut(text: Vec<u8>) -> Vec<Vec<u8>> {
    match text.len() {
        0..=TEXT => vec![text],
        _ => text.chunks(TEXT).map(<[u8]>::to_vec).collect(),
    }
}

impl RecordForm {
    /// The record in the zone of this apex. Errors: what is wrong, and what would be right.
    fn into_record(self, apex: &DnsName, ttl: Span) -> Result<Record, String> {
        let name = names::owner(&self.name, apex)?;
        let ttl = self.ttl.unwrap_or(ttl).0;
        let kind: Kind = self.kind.parse()?;
        let data = match self.data {
            Texts::Many(texts) if kind == Kind::TXT => {
                let bytes = |text: &String| unescaped(text.as_bytes());
                let texts = texts.iter().map(bytes).collect::<Result<Vec<_>, _>>()?;
                RecordData::Txt(texts.into_iter().flat_map(cut).collect())
            }
            Texts::Many(_) => {
                return Err(
                    "only TXT records accept a list of data; write one record for each value"
                        .into(),
                );
            }
            // Text may hold them; a name, an address or a number cannot.
            Texts::One(text) if kind != Kind::TXT && text.contains(TYPOGRAPHIC) => {
                return Err("the data contains typographic quotes; use straight ones".into());
            }
            Texts::One(text) if kind == Kind::TXT && !is_quoted(&text) => {
                // A block of YAML ends with a line feed.
                let text = text.trim_end_matches('\n');
                if text.contains('\n') {
                    return Err(
                        "record data cannot contain line breaks; write one line, or a list of \
                     strings"
                            .into(),
                    );
                }
                RecordData::Txt(cut(unescaped(text.as_bytes())?).into())
            }
            Texts::One(text) if kind == Kind::TXT => {
                let read = parse_data(kind, &text, Some(apex));
                match read.map_err(|problem| format!("{kind} data {text:?}: {problem}"))? {
                    RecordData::Txt(texts) => {
                        RecordData::Txt(texts.into_iter().flat_map(cut).collect())
                    }
                    other => other,
                }
            }
            Texts::One(text) => {
                let named =
                    |name: &[u8]| names::short_or_whole(&String::from_utf8_lossy(name), apex);
                let read = parse_data_with(kind, &text, &named);
                read.map_err(|problem| format!("{kind} data {text:?}: {problem}"))?
            }
        };
        Ok(Record { name, ttl, data })
    }
}

/// Whether a text is written as in a zone file: `"one" "two"`, also in brackets, with a comment, or with a quote missing, which
/// is then told.
fn is_quoted(text: &str) -> bool {
    let text = text.trim();
    let quotes = text.replace("\\\"", "").matches('"').count();
    let last = text.rsplit('"').next().unwrap_or_default().trim_start();
    let ends = last.is_empty() || last.starts_with([';', ')']) || quotes % 2 == 1;
    quotes > 0 && text.starts_with(['"', '(']) && ends
}

impl ZoneForm {
    /// Adds the records that were taken out of the text. `None` if some of the others are missing.
    pub(super) fn add(&mut self, plain: PreparsedRecords) -> Option<()> {
        self.records = plain.with(std::mem::take(&mut self.records))?;
        Some(())
    }

    /// The zone, with defaults, and found possible by the core's own rules.
    pub(super) fn into_zone(self, name: DnsName) -> Result<Zone, SpecError> {
        let at = |field: String| {
            move |e: &dyn std::fmt::Display| SpecError { field, problem: e.to_string() }
        };
        let mailbox = match self.soa.mailbox {
            Some(mailbox) => {
                names::mailbox(&mailbox, &name).map_err(|e| at("soa.mailbox".into())(&e))?
            }
            None => name.child(MAILBOX).map_err(|e| at("soa.mailbox".into())(&e))?,
        };
        let mut records = Vec::with_capacity(self.records.len());
        for form in self.records {
            let field = format!("records[{}]", form.name);
            records.push(form.into_record(&name, self.ttl).map_err(|e| at(field)(&e))?);
        }
        let updates = self.updates.into_iter().map(|form| form.into_rule(&name));
        let updates = updates.collect::<Result<_, _>>()?;
        let server = |form: NameServerForm| {
            let server = names::short_or_whole(&form.name, &name);
            let server = server.map_err(|e| at(format!("name_servers[{}]", form.name))(&e))?;
            Ok(NameServer { name: server, addresses: form.addresses })
        };
        let name_servers = self.name_servers.into_iter().map(server).collect::<Result<_, _>>()?;
        let zone = Zone {
            records,
            transfer: self.transfer.map(Into::into).unwrap_or_default(),
            updates,
            client_subnet: self.client_subnet,
            dnssec: self.dnssec.map(Into::into),
            primaries: self.primaries.map(Into::into),
            ..Zone::new(
                name,
                Soa {
                    mailbox,
                    refresh: self.soa.refresh.0,
                    retry: self.soa.retry.0,
                    expire: self.soa.expire.0,
                    negative_ttl: self.soa.negative_ttl.0,
                    serial: self.soa.serial,
                },
                name_servers,
                self.ttl.0,
            )
        };
        zone.validate()?;
        Ok(zone)
    }
}

impl From<&Zone> for ZoneForm {
    fn from(zone: &Zone) -> Self {
        let server = |server: &NameServer| NameServerForm {
            name: names::absolute(&server.name),
            addresses: server.addresses.clone(),
        };
        let data = |data: &RecordData| match data {
            RecordData::Txt(texts) => Texts::Many(texts.iter().map(|text| escaped(text)).collect()),
            data => Texts::One(data.to_text()),
        };
        let record = |record: &Record| RecordForm {
            name: record.name.to_string(),
            ttl: Some(Span(record.ttl)),
            kind: record.data.kind().to_string(),
            data: data(&record.data),
        };
        Self {
            soa: SoaForm::from(&zone.soa),
            ttl: Span(zone.ttl),
            name_servers: zone.name_servers.iter().map(server).collect(),
            records: zone.records.iter().map(record).collect(),
            transfer: TransferForm::of(&zone.transfer),
            updates: zone.updates.iter().map(Into::into).collect(),
            client_subnet: zone.client_subnet,
            dnssec: zone.dnssec.as_ref().map(Into::into),
            primaries: zone.primaries.as_ref().map(Into::into),
        }
    }
}
