//! Dynamic updates (RFC 2136) over TCP, with prerequisites as the compare-and-swap.
//!
//! The zone is read by AXFR, because queries cannot tell a record from a wildcard's.
//!
//! A server ignores a CNAME beside other records, yet accepts the rest of the update. No prerequisite
//! can exclude every other type, so each new CNAME is also confirmed afterwards.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use data_encoding::BASE64;
use hickory_proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{CNAME, TXT};
use hickory_proto::rr::{self, DNSClass, Name, RData, RecordType};
use holdfast_dns::{TsigClient, TsigResponse, wire_name};
use holdfast_notify::Courier;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use holdfast_types::seam::Clock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{Connections, Cursor, Failure, Limits, MOST_RECORDS, Page, Provider};
use crate::records::{Change, Kind, Record};

const CHECK_KEY: &str = "check `zone`, `key_name`, `algorithm` and `secret`";
/// The types that most often keep a CNAME from being created.
const RIVALS: [RecordType; 8] = [
    RecordType::A,
    RecordType::AAAA,
    RecordType::TXT,
    RecordType::MX,
    RecordType::NS,
    RecordType::SRV,
    RecordType::CAA,
    RecordType::HTTPS,
];

pub(super) struct Rfc2136 {
    courier: Courier,
    clock: Arc<dyn Clock>,
    host: String,
    port: u16,
    zone: Name,
    key: TsigClient,
}

/// A request that waits for its response.
struct Exchange {
    stream: TcpStream,
    response: TsigResponse,
}

impl Rfc2136 {
    pub(super) fn new(spec: &DnsProvider, with: &Connections<'_>) -> Result<Self, String> {
        let (host, port) = spec.host_and_port().ok_or("server: it is not HOST or HOST:PORT")?;
        let secret =
            BASE64.decode(spec.secret.as_bytes()).map_err(|_| "secret: it is not base64")?;
        let key_name = spec.key_name.clone().ok_or("key_name: it is missing")?;
        Ok(Self {
            courier: (with.courier)(None),
            clock: with.clock.clone(),
            host: host.to_owned(),
            port,
            zone: wire_name(&spec.zone).ok_or("zone: it is not a DNS name")?,
            key: TsigClient::new(key_name, spec.algorithm()?, &secret),
        })
    }

    fn seconds(&self) -> u64 {
        self.clock.now().0 / 1000
    }

    async fn send(&self, mut message: Message, kind: RecordType) -> Result<Exchange, Failure> {
        message.add_query(Query::query(self.zone.clone(), kind));
        let too_large = || Failure::failed("the update does not fit into a DNS message");
        let mut bytes = message.to_vec().map_err(|_| too_large())?;
        let is_truncated = bytes[2] & 0b10 != 0;
        let response = self.key.sign(&mut bytes, self.seconds());
        let length = u16::try_from(bytes.len()).ok().filter(|_| !is_truncated);
        let framed = [&length.ok_or_else(too_large)?.to_be_bytes()[..], &bytes].concat();
        let mut stream = self.courier.connect(&self.host, self.port).await?;
        stream.write_all(&framed).await.map_err(|error| broken(&error))?;
        Ok(Exchange { stream, response })
    }

    async fn update(&self, mut update: Message) -> Result<(), Failure> {
        update.metadata.op_code = OpCode::Update;
        let mut exchange = self.send(update, RecordType::SOA).await?;
        self.receive(&mut exchange, |_| true).await.map(drop)
    }

    /// Checks the new CNAMEs of an accepted update, and restores the addresses of ignored ones.
    async fn confirm(&self, changes: &[Change]) -> Result<(), Failure> {
        let mut check = Message::query();
        for change in changes.iter().filter(|it| creates_cname(it)) {
            let name = wire_name(&change.name);
            check.answers.extend(name.map(|it| whole_set(it, RecordType::CNAME, DNSClass::ANY)));
        }
        if check.answers.is_empty() {
            return Ok(());
        }
        let Err(Failure { why, .. }) = self.update(check).await else { return Ok(()) };
        for change in changes.iter().filter(|it| creates_cname(it)) {
            let undo = encode(&undo(changes, &change.name))?;
            // Its prerequisites fail where the CNAME exists.
            if self.update(undo).await.is_ok() {
                tracing::warn!(name = %change.name, "a DNS provider ignored a CNAME");
            }
        }
        Err(Failure::failed(format!("a new CNAME could not be confirmed: {why}")))
    }

    /// Returns the next message of a response, if its signature is valid.
    async fn receive(
        &self,
        exchange: &mut Exchange,
        is_last: impl FnOnce(&Message) -> bool,
    ) -> Result<Message, Failure> {
        let length = exchange.stream.read_u16().await.map_err(|error| broken(&error))?;
        let mut bytes = vec![0; length.into()];
        exchange.stream.read_exact(&mut bytes).await.map_err(|error| broken(&error))?;
        let unreadable = |error| Failure::failed(format!("its response is malformed: {error}"));
        let message = Message::from_vec(&bytes).map_err(unreadable)?;
        let code = message.metadata.response_code;
        let is_last = code != ResponseCode::NoError || is_last(&message);
        exchange
            .response
            .verify(&bytes, is_last, self.seconds())
            .map_err(|why| Failure::failed(format!("{why} (response: {code}); {CHECK_KEY}")))?;
        match code {
            ResponseCode::NoError => Ok(message),
            _ => Err(Failure::failed(explain(code))),
        }
    }
}

/// Returns the cause and the next step for an error code in a correctly signed response.
fn explain(code: ResponseCode) -> String {
    let next = match code {
        ResponseCode::NXRRSet | ResponseCode::YXRRSet => {
            return "the records have changed since they were read".into();
        }
        ResponseCode::ServFail => {
            "see its log; the zone may not be loaded, or a name may have too many records"
        }
        ResponseCode::NotAuth | ResponseCode::NotZone => {
            "check that `zone` is the apex of a zone on `server`, and that the key may use it"
        }
        ResponseCode::Refused => {
            "see its log; it may forbid the name (BIND's check-names forbids underscores), or the \
             key may lack permission to transfer the zone and update A, AAAA, CNAME and TXT records"
        }
        _ => "see its log",
    };
    format!("it responded {code}; {next}")
}

fn broken(error: &std::io::Error) -> Failure {
    Failure::failed(format!("the connection broke: {error}; check `server`"))
}

/// Converts a transferred record; `None` for DNSSEC records, which may be beside a CNAME.
fn record_of(record: &rr::Record) -> Option<Record> {
    let (kind, value) = match &record.data {
        RData::A(ip) => (Kind::A, ip.to_string()),
        RData::AAAA(ip) => (Kind::Aaaa, ip.to_string()),
        RData::CNAME(target) => (Kind::Cname, target.0.to_ascii()),
        RData::TXT(text) => (Kind::Txt, text.to_string()),
        RData::NS(_) => (Kind::Ns, String::new()),
        _ if record.record_type() == RecordType::DNAME => (Kind::Dname, String::new()),
        _ if matches!(record.record_type(), RecordType::RRSIG | RecordType::NSEC) => return None,
        _ => (Kind::Other, String::new()),
    };
    let name = DnsName::of_labels(record.name.len(), record.name.iter());
    Some(Record { name, kind, ttl: record.ttl, value, handle: String::new(), feature: None })
}

fn data_of(kind: Kind, value: &str) -> Option<RData> {
    match kind {
        Kind::A => value.parse().ok().map(RData::A),
        Kind::Aaaa => value.parse().ok().map(RData::AAAA),
        Kind::Cname => wire_name(&DnsName::new(value).ok()?).map(|name| RData::CNAME(CNAME(name))),
        Kind::Txt => Some(RData::TXT(TXT::new(vec![value.to_owned()]))),
        Kind::Ns | Kind::Dname | Kind::Other => None,
    }
}

fn creates_cname(change: &Change) -> bool {
    change.kind == Kind::Cname && change.before.is_none() && change.after.is_some()
}

/// Returns the changes that restore a name's addresses, if it has no CNAME and the fence is the same.
fn undo(changes: &[Change], name: &DnsName) -> Vec<Change> {
    let fence = changes.first().map(|it| Change { before: it.after.clone(), ..it.clone() });
    let at_name = changes.iter().filter(|it| it.name == *name);
    let restored =
        at_name.map(|it| Change { before: None, after: it.before.clone(), ..it.clone() });
    fence.into_iter().chain(restored).collect()
}

fn whole_set(name: Name, kind: RecordType, class: DNSClass) -> rr::Record {
    let mut record = rr::Record::update0(name, 0, kind);
    record.dns_class = class;
    record
}

fn encode(changes: &[Change]) -> Result<Message, Failure> {
    let mut update = Message::query();
    for change in changes {
        add(&mut update, change)
            .and_then(|()| exclude_rivals(&mut update, change, changes))
            .ok_or_else(|| Failure::failed(format!("cannot encode: {change}")))?;
    }
    Ok(update)
}

/// Makes a new CNAME depend on the absence of the rivals that the update does not delete.
fn exclude_rivals(update: &mut Message, change: &Change, all: &[Change]) -> Option<()> {
    if creates_cname(change) {
        let name = wire_name(&change.name)?;
        let at_name = || all.iter().filter(|it| it.name == change.name);
        let stays = |kind: &RecordType| at_name().all(|it| it.kind.label() != kind.to_string());
        for kind in RIVALS.into_iter().filter(stays) {
            update.add_answer(whole_set(name.clone(), kind, DNSClass::NONE));
        }
    }
    Some(())
}

/// Adds a change to an update, whose prerequisites and updates are in the sections of a response.
fn add(update: &mut Message, change: &Change) -> Option<()> {
    let name = wire_name(&change.name)?;
    let kind: RecordType = change.kind.label().parse().ok()?;
    let record = |ttl, value: &String| {
        Some(rr::Record::from_rdata(name.clone(), ttl, data_of(change.kind, value)?))
    };
    if let Some(before) = &change.before {
        for value in before.values.keys() {
            update.add_answer(record(0, value)?);
        }
        update.add_authority(whole_set(name.clone(), kind, DNSClass::ANY));
    } else {
        update.add_answer(whole_set(name.clone(), kind, DNSClass::NONE));
    }
    if let Some(after) = &change.after {
        for value in after.values.keys() {
            update.add_authority(record(after.ttl, value)?);
        }
    }
    Some(())
}

#[async_trait]
impl Provider for Rfc2136 {
    /// As many of the longest records as fit into a message.
    fn limits(&self) -> Limits {
        Limits {
            gap: Duration::from_millis(50),
            records: 100,
            pages_by_offset: false,
            checks_absence: true,
        }
    }

    async fn list(&self, _: Cursor) -> Result<Page, Failure> {
        let mut exchange = self.send(Message::query(), RecordType::AXFR).await?;
        let (mut records, mut soas) = (Vec::new(), 0);
        // A transfer starts and ends with the SOA.
        while soas < 2 {
            let is_last = |message: &Message| {
                let is_soa = |record: &&rr::Record| record.record_type() == RecordType::SOA;
                soas += message.answers.iter().filter(is_soa).count();
                soas >= 2
            };
            let message = self.receive(&mut exchange, is_last).await?;
            records.extend(message.answers.iter().filter_map(record_of));
            if records.len() > MOST_RECORDS {
                return Err(Failure::too_many_records());
            }
        }
        Ok(Page { records, next: Vec::new() })
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let update = encode(changes)?;
        self.update(update).await?;
        self.confirm(changes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::RecordSet;

    fn change(name: &str, kind: Kind, before: Option<&str>, after: Option<&str>) -> Change {
        let set = |value: &str| RecordSet::new(30, [value.to_owned()]);
        let name = name.parse().expect("a name");
        Change { name, kind, before: before.map(set), after: after.map(set) }
    }

    fn to_cname() -> [Change; 3] {
        [
            change("fence.test", Kind::Txt, Some("1"), Some("2")),
            change("shop.test", Kind::A, Some("192.0.2.1"), None),
            change("shop.test", Kind::Cname, None, Some("lb.test")),
        ]
    }

    #[test]
    fn a_new_cname_requires_the_absence_of_the_types_that_are_not_deleted() {
        let Ok(update) = encode(&to_cname()) else { panic!("it cannot be encoded") };
        let absent = update.answers.iter().filter(|it| it.dns_class == DNSClass::NONE);
        let absent: Vec<_> = absent.map(|it| it.record_type().to_string()).collect();
        assert_eq!(absent, ["CNAME", "AAAA", "TXT", "MX", "NS", "SRV", "CAA", "HTTPS"]);
    }

    #[test]
    fn a_missing_zone_and_a_forbidden_name_get_their_own_advice() {
        assert!(explain(ResponseCode::NotAuth).contains("`zone` is the apex"));
        assert!(explain(ResponseCode::Refused).contains("forbid the name"));
    }

    #[test]
    fn a_condition_is_a_prerequisite_and_no_update() {
        let update = encode(&[change("d.test", Kind::Dname, None, None)]).expect("encodable");
        let required: Vec<_> =
            update.answers.iter().map(|it| (it.record_type(), it.dns_class)).collect();
        assert_eq!(required, [(RecordType::DNAME, DNSClass::NONE)]);
        assert!(update.authorities.is_empty());
    }

    #[test]
    fn addresses_are_restored_only_under_the_same_fence_and_without_a_cname() {
        let changes = to_cname();
        let expected = [
            change("fence.test", Kind::Txt, Some("2"), Some("2")),
            change("shop.test", Kind::A, None, Some("192.0.2.1")),
            change("shop.test", Kind::Cname, None, None),
        ];
        assert_eq!(undo(&changes, &changes[2].name), expected);
    }
}
