//! Dynamic updates (RFC 2136) over TCP, with prerequisites as the compare-and-swap.
//!
//! A scan is a zone transfer, and a lookup is a few signed queries. A query cannot tell a record
//! from a wildcard's, but no wildcard applies to a name that has a marker below it.
//!
//! A server ignores a CNAME beside other records, yet deletes the addresses that it was to replace.
//! So prerequisites first test for other types. They cannot list every type, so each new CNAME is
//! also confirmed afterwards.
//!
//! Knot counts the DNSSEC records of the replaced addresses as such other records. In a signed zone,
//! the update therefore deletes the whole name. If the key may not do that, the addresses stay.

mod response;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use data_encoding::BASE64;
use futures_util::future::try_join_all;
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

use self::response::Response;
use super::{Connections, Cursor, Failure, Found, Limits, MOST_RECORDS, Page, Provider};
use crate::ownership::stamp;
use crate::records::{Change, Kind};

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

/// Bytes of prerequisites that leave room in a message for the zone's name and the signature.
const PREREQUISITE_BYTES: usize = 60_000;
/// Bytes of a prerequisite beyond the text of its name.
const PREREQUISITE_OVERHEAD: usize = 12;
/// Most tests of prerequisites that are in progress together.
const CONCURRENT_TESTS: usize = 8;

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

    async fn send(&self, mut message: Message, query: Query) -> Result<Exchange, Failure> {
        message.add_query(query);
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

    async fn send_update(&self, mut update: Message) -> Result<ResponseCode, Failure> {
        update.metadata.op_code = OpCode::Update;
        let zone = Query::query(self.zone.clone(), RecordType::SOA);
        let mut exchange = self.send(update, zone).await?;
        Ok(self.receive(&mut exchange, |_| true).await?.code)
    }

    async fn update(&self, update: Message) -> Result<(), Failure> {
        require_success(self.send_update(update).await?)
    }

    async fn query(&self, name: &DnsName, kind: RecordType) -> Result<Response, Failure> {
        let message = Message::query();
        let mut exchange = self.send(message, Query::query(encode_name(name)?, kind)).await?;
        let response = self.receive(&mut exchange, |_| true).await?;
        // After a CNAME, the code is about its target.
        if response.code != ResponseCode::NXDomain && response.records.is_empty() {
            require_success(response.code)?;
        }
        if !response.is_authoritative {
            let why = format!("it is not authoritative for {name}; check `server` and `zone`");
            return Err(Failure::failed(why));
        }
        Ok(response)
    }

    /// Tests for a DNSKEY with a prerequisite, which needs neither a query nor a transfer.
    async fn is_zone_signed(&self) -> Result<bool, Failure> {
        let mut test = Message::query();
        test.add_answer(whole_set(self.zone.clone(), RecordType::DNSKEY, DNSClass::NONE));
        Ok(self.send_update(test).await? == ResponseCode::YXRRSet)
    }

    /// Returns `true` if the server confirms that these names have only addresses, and `false` if
    /// it does not support the test. Errors: a name has other records.
    async fn names_hold_only_addresses(&self, names: &[&DnsName]) -> Result<bool, Failure> {
        let mut tests = build_protected_type_checks(names)?;
        let mut codes = Vec::new();
        while !tests.is_empty() {
            let next = tests.split_off(tests.len().saturating_sub(CONCURRENT_TESTS));
            let requests: Vec<_> = next.into_iter().map(|test| self.send_update(test)).collect();
            codes.extend(try_join_all(requests).await?);
        }
        are_protected_types_absent(&codes)
    }

    /// Returns `true` if the zone is signed, so that these names must be cleared for a CNAME.
    /// Errors: the key may not do that.
    async fn must_clear_names_for_cname(&self, names: &[&DnsName]) -> Result<bool, Failure> {
        // A signed zone has also shown that the server obeys the prerequisite of the next request.
        if names.is_empty() || !self.is_zone_signed().await? {
            return Ok(false);
        }
        let test = dry_run_deletion(&self.zone, names)?;
        let result = match self.send_update(test).await {
            Ok(ResponseCode::YXRRSet) => Ok(()),
            response => response.and_then(require_success),
        };
        match result {
            Err(failure) if failure.is_rejection() => Err(Failure::failed(
                "in a signed zone, a change to a CNAME must delete the whole name, which the key \
                 may not do; allow it the type ANY (`update-type` in Knot), or set \
                 `dns.flatten: true` in the service",
            )),
            result => result.map(|()| true),
        }
    }

    /// Succeeds if each of these names has a CNAME.
    async fn check_cnames_exist(&self, names: &[&DnsName]) -> Result<(), Failure> {
        let mut check = Message::query();
        for name in names {
            check.add_answer(whole_set(encode_name(name)?, RecordType::CNAME, DNSClass::ANY));
        }
        self.update(check).await
    }

    /// Checks the new CNAMEs of an accepted update. An ignored one is sent once more, now that the
    /// addresses are gone. If it is ignored again, the addresses are restored.
    async fn confirm(&self, changes: &[Change]) -> Result<(), Failure> {
        let names = new_cnames(changes);
        if names.is_empty() || self.check_cnames_exist(&names).await.is_ok() {
            return Ok(());
        }
        let mut result = Ok(());
        for name in names {
            // The prerequisites of both updates fail where the CNAME exists.
            let again = encode(&cname_retry_changes(changes, name))?;
            drop(self.update(again).await);
            let Err(failure) = self.check_cnames_exist(&[name]).await else { continue };
            let restore = encode(&undo(changes, name))?;
            let why = match self.update(restore).await {
                Ok(()) => format!(
                    "it ignored the CNAME of {name}, which may have records of other types; set \
                     `dns.flatten: true` in the service"
                ),
                Err(_) => format!("the CNAME of {name} could not be confirmed: {}", failure.why),
            };
            result = Err(Failure::unavailable(why));
        }
        result
    }

    /// Returns the next message of a response, if its signature is valid.
    async fn receive(
        &self,
        exchange: &mut Exchange,
        is_last: impl FnOnce(&Response) -> bool,
    ) -> Result<Response, Failure> {
        let length = exchange.stream.read_u16().await.map_err(|error| broken(&error))?;
        let mut bytes = vec![0; length.into()];
        exchange.stream.read_exact(&mut bytes).await.map_err(|error| broken(&error))?;
        let response = Response::parse(&bytes).map_err(|error| {
            Failure::unavailable(format!("its response is malformed: {error}; check `server`"))
        })?;
        let code = response.code;
        let is_last = code != ResponseCode::NoError || is_last(&response);
        exchange.response.verify(&bytes, is_last, self.seconds()).map_err(|why| {
            failure_from_response_code(code, format!("{why} (response: {code}); {CHECK_KEY}"))
        })?;
        Ok(response)
    }
}

fn require_success(code: ResponseCode) -> Result<(), Failure> {
    if code == ResponseCode::NoError {
        Ok(())
    } else {
        Err(failure_from_response_code(code, explain(code)))
    }
}

fn failure_from_response_code(code: ResponseCode, why: String) -> Failure {
    match code {
        ResponseCode::NoError | ResponseCode::ServFail => Failure::unavailable(why),
        _ => Failure::failed(why),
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
            "check that the key may transfer the zone and update A, AAAA, CNAME and TXT records; \
             the server may also forbid the name, as BIND does for underscores"
        }
        _ => "see its log",
    };
    format!("it responded {code}; {next}")
}

fn broken(error: &std::io::Error) -> Failure {
    Failure::unavailable(format!("the connection broke: {error}; check `server`"))
}

fn encode_name(name: &DnsName) -> Result<Name, Failure> {
    wire_name(name).ok_or_else(|| Failure::failed(format!("cannot encode the name {name}")))
}

fn data_of(kind: Kind, value: &str) -> Option<RData> {
    match kind {
        Kind::A => value.parse().ok().map(RData::A),
        Kind::Aaaa => value.parse().ok().map(RData::AAAA),
        Kind::Cname => wire_name(&DnsName::new(value).ok()?).map(|name| RData::CNAME(CNAME(name))),
        Kind::Txt => TXT::try_from(value.to_owned()).ok().map(RData::TXT),
        Kind::Ns | Kind::Dname | Kind::Other => None,
    }
}

/// Returns the types in the registered and private ranges that must not be deleted with a name.
fn protected_record_types() -> impl Iterator<Item = RecordType> {
    use RecordType::{AAAA, CNAME, NSEC, NSEC3, OPT, RRSIG};
    let codes = (2..=127_u16).chain(256..=300).chain(32_768..=32_769).chain(65_280..=65_534);
    codes
        .map(RecordType::from)
        .filter(|kind| !matches!(kind, AAAA | CNAME | NSEC | NSEC3 | OPT | RRSIG))
}

/// Returns updates that change nothing, and require the absence of [`protected_record_types`] at these names.
fn build_protected_type_checks(names: &[&DnsName]) -> Result<Vec<Message>, Failure> {
    let mut absent = Vec::new();
    for name in names {
        let name = encode_name(name)?;
        absent.extend(
            protected_record_types().map(|kind| whole_set(name.clone(), kind, DNSClass::NONE)),
        );
    }
    let longest = names.iter().map(|name| name.as_str().len()).max().unwrap_or_default();
    let mut tests = Vec::new();
    for chunk in absent.chunks(PREREQUISITE_BYTES / (longest + PREREQUISITE_OVERHEAD)) {
        let mut test = Message::query();
        test.answers.extend_from_slice(chunk);
        tests.push(test);
    }
    Ok(tests)
}

/// Returns `true` if all [`build_protected_type_checks`] have passed. Errors: one has found a set.
fn are_protected_types_absent(codes: &[ResponseCode]) -> Result<bool, Failure> {
    if codes.contains(&ResponseCode::YXRRSet) {
        return Err(Failure::failed(
            "the name has records of other types, so it cannot be a CNAME; remove them, or set \
             `dns.flatten: true` in the service",
        ));
    }
    Ok(codes.iter().all(|code| *code == ResponseCode::NoError))
}

/// Returns a deletion of whole names that is never applied, because it requires a zone without an SOA.
fn dry_run_deletion(zone: &Name, names: &[&DnsName]) -> Result<Message, Failure> {
    let mut update = encode_with_name_deletions(&[], names)?;
    update.add_answer(whole_set(zone.clone(), RecordType::SOA, DNSClass::NONE));
    Ok(update)
}

/// Returns the names that have a CNAME for one pool, and addresses for another.
fn names_changing_type(sets: &[(DnsName, Kind)]) -> Vec<&DnsName> {
    let has_addresses =
        |name: &DnsName| sets.iter().any(|(other, kind)| other == name && *kind != Kind::Cname);
    let cnames = sets.iter().filter(|(_, kind)| *kind == Kind::Cname);
    cnames.map(|(name, _)| name).filter(|name| has_addresses(name)).collect()
}

fn creates_cname(change: &Change) -> bool {
    change.kind == Kind::Cname && change.before.is_none() && change.after.is_some()
}

fn new_cnames(changes: &[Change]) -> Vec<&DnsName> {
    changes.iter().filter(|change| creates_cname(change)).map(|change| &change.name).collect()
}

/// Returns the change that requires the fence to be as these changes left it.
fn unchanged_fence_condition(changes: &[Change]) -> Option<Change> {
    changes.first().map(|fence| Change { before: fence.after.clone(), ..fence.clone() })
}

/// Returns the changes that create a name's CNAME, if it has none and the fence is the same.
fn cname_retry_changes(changes: &[Change], name: &DnsName) -> Vec<Change> {
    let cname = changes.iter().find(|change| change.name == *name && creates_cname(change));
    unchanged_fence_condition(changes).into_iter().chain(cname.cloned()).collect()
}

/// Returns the changes that restore a name's addresses, if it has no CNAME and the fence is the same.
fn undo(changes: &[Change], name: &DnsName) -> Vec<Change> {
    let at_name = changes.iter().filter(|it| it.name == *name);
    let restored =
        at_name.map(|it| Change { before: None, after: it.before.clone(), ..it.clone() });
    unchanged_fence_condition(changes).into_iter().chain(restored).collect()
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

/// Like [`encode`], and first deletes every set at these names.
fn encode_with_name_deletions(changes: &[Change], names: &[&DnsName]) -> Result<Message, Failure> {
    let mut update = encode(changes)?;
    for name in names {
        update.authorities.insert(0, whole_set(encode_name(name)?, RecordType::ANY, DNSClass::ANY));
    }
    Ok(update)
}

/// Returns the deletion of a record that no service has, which needs the permission for its type.
fn permission_test_deletion(name: &DnsName, kind: Kind) -> Option<rr::Record> {
    let value = match kind {
        Kind::A => "255.255.255.254",
        Kind::Aaaa => "100::ffff:ffff:ffff:fffe",
        _ => "permission-check.holdfast.invalid",
    };
    let mut record = rr::Record::from_rdata(wire_name(name)?, 0, data_of(kind, value)?);
    record.dns_class = DNSClass::NONE;
    Some(record)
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
            page: 1000,
            lookups_per_name: 1,
            reads_ahead: false,
            pages_by_offset: false,
            checks_absence: true,
        }
    }

    async fn list(&self, _: Cursor) -> Result<Page, Failure> {
        let transfer = Query::query(self.zone.clone(), RecordType::AXFR);
        let mut exchange = self.send(Message::query(), transfer).await?;
        let mut records = Vec::new();
        let mut soas = 0;
        // A transfer starts and ends with the SOA.
        while soas < 2 {
            let response = self.receive(&mut exchange, |next| soas + next.soas >= 2).await?;
            require_success(response.code)?;
            soas += response.soas;
            records.extend(response.records);
            if records.len() > MOST_RECORDS {
                return Err(Failure::too_many_records());
            }
        }
        Ok(Page { records, next: Vec::new() })
    }

    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure> {
        let mut queries = Vec::new();
        for name in names {
            queries.push(self.query(name, RecordType::TXT));
            if !name.as_str().starts_with("_holdfast") {
                // Any of these shows a CNAME. MX is the type that most often rules one out.
                let kinds = [RecordType::A, RecordType::AAAA, RecordType::MX];
                queries.extend(kinds.map(|kind| self.query(name, kind)));
            }
        }
        let responses = try_join_all(queries).await?;
        let mut records: Vec<_> = responses.into_iter().flat_map(|it| it.records).collect();
        // A wildcard may answer for a fence that does not exist.
        records
            .retain(|it| !it.name.as_str().starts_with("_holdfast-") || stamp(&it.value).is_some());
        Ok(Found { records, names: names.len() })
    }

    async fn check_permissions(&self, sets: &[(DnsName, Kind)]) -> Result<(), Failure> {
        let mut update = Message::query();
        let deletions =
            sets.iter().filter_map(|(name, kind)| permission_test_deletion(name, *kind));
        update.authorities.extend(deletions);
        self.update(update).await?;
        self.must_clear_names_for_cname(&names_changing_type(sets)).await.map(drop)
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let mut replaced = new_cnames(changes);
        replaced.retain(|name| changes.iter().any(|it| it.name == **name && it.before.is_some()));
        let has_only_addresses = self.names_hold_only_addresses(&replaced).await?;
        let must_clear = has_only_addresses && self.must_clear_names_for_cname(&replaced).await?;
        let update = if must_clear {
            encode_with_name_deletions(changes, &replaced)?
        } else {
            encode(changes)?
        };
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
    fn a_signed_name_is_cleared_in_the_update_that_creates_its_cname() {
        let changes = to_cname();
        let update = encode_with_name_deletions(&changes, &[&changes[2].name]).expect("encodable");
        let types: Vec<_> =
            update.authorities.iter().map(|it| it.record_type().to_string()).collect();
        assert_eq!(types, ["ANY", "TXT", "TXT", "A", "CNAME"]);
    }

    #[test]
    fn the_permission_to_clear_is_tested_harmlessly_where_the_type_can_change() {
        let sets = [
            ("a.test", Kind::A),
            ("both.test", Kind::Aaaa),
            ("both.test", Kind::Cname),
            ("cname.test", Kind::Cname),
        ];
        let sets = sets.map(|(name, kind)| (DnsName::new(name).expect("a name"), kind));
        let names = names_changing_type(&sets);
        assert_eq!(names, [&sets[1].0]);
        let update = dry_run_deletion(&Name::root(), &names).expect("encodable");
        let records = update.answers.iter().chain(&update.authorities);
        let found: Vec<_> = records.map(|it| (it.record_type(), it.dns_class)).collect();
        assert_eq!(found, [(RecordType::SOA, DNSClass::NONE), (RecordType::ANY, DNSClass::ANY)]);
    }

    #[test]
    fn tests_for_other_types_change_nothing_and_fit_into_messages() {
        let name: DnsName = vec!["x".repeat(60); 4].join(".").parse().expect("a name");
        let mut types = Vec::new();
        for test in build_protected_type_checks(&[&name]).expect("encodable") {
            assert!(test.authorities.is_empty());
            assert!(test.to_vec().expect("encodable").len() < 61_000);
            types.extend(test.answers.iter().map(|it| it.record_type()));
        }
        assert!(types.contains(&RecordType::HINFO) && types.contains(&RecordType::Unknown(65_534)));
        assert!(!types.contains(&RecordType::AAAA) && !types.contains(&RecordType::RRSIG));
        assert!(types.contains(&RecordType::KEY));
    }

    #[test]
    fn an_unsupported_test_neither_permits_clearing_nor_stops_the_write() {
        use ResponseCode::{FormErr, NoError, NotImp, Refused, ServFail, YXRRSet};
        assert_eq!(are_protected_types_absent(&[NoError, NoError]), Ok(true));
        for code in [FormErr, NotImp, Refused, ServFail] {
            assert_eq!(are_protected_types_absent(&[NoError, code]), Ok(false), "{code}");
            assert!(are_protected_types_absent(&[code, YXRRSet]).is_err(), "{code}");
        }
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
