//! Copied zones: the records that a primary gave, and how they change the copy before.
//!
//! ```text
//! leader: SOA, IXFR or AXFR ─▶ Fetched {since, removed, added} ══▶ apply: copy before − removed + added ─▶ Copied
//! ```
//!
//! The log holds fetched records as the difference to a copy that all replicas have. So a small
//! change of a large zone is a small entry, and all replicas serve the same records at the same
//! index. A difference to any other copy is refused.
//!
//! Invariant: a copy is as valid as a declaration ([`Zone::validate`]); an invalid one leaves the
//! copy before in place. The served serial is the group's own, and the primary's is kept for
//! comparison (RFC 1982). Records that the leader omits to keep a copy valid are named
//! ([`LeftOut`]).

mod left_out;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::name::DnsName;
use crate::spec::{Kind, LONGEST_TTL, NameServer, Record, RecordData, Soa, SpecError, Zone};
use crate::time::Timestamp;

pub use self::left_out::{LeftOut, Problem, may_lack};

/// Longest problem of a copy in bytes; a longer one is refused.
pub const LONGEST_PROBLEM: usize = 500;
/// Longest time in an SOA.
const LONGEST_TIME: Duration = Duration::from_secs(366 * 86_400);

/// Returns `true` if a serial is newer than another (RFC 1982, 3.2).
pub fn is_newer(serial: u32, than: u32) -> bool {
    serial != than && serial.wrapping_sub(than) < 1 << 31
}

/// Copy of a zone from a primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// Log index of the last change of the copied records.
    pub index: u64,
    /// The group's time at the last change of the serial.
    pub at: Timestamp,
    /// Serial at the primary; `None` for records that were declared before the zone had primaries.
    pub serial: Option<u32>,
    /// Address of the primary.
    pub from: Option<SocketAddr>,
    /// Primary server in the SOA (MNAME).
    pub mname: DnsName,
    /// SOA, name servers and records; the records are sorted by name.
    pub zone: Arc<Zone>,
}

/// Records that a primary gave, as the difference to the copy before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetched {
    /// Log index of the copy that the difference changes; 0 if this is the whole zone.
    pub since: u64,
    /// Serial at the primary.
    pub serial: u32,
    /// Address of the primary.
    pub from: SocketAddr,
    /// Primary server in the SOA (MNAME).
    pub mname: DnsName,
    /// Other fields of the SOA.
    pub soa: Soa,
    /// TTL of the SOA.
    pub ttl: Duration,
    /// Removed records; their TTLs do not count.
    pub removed: Vec<Record>,
    /// Added records, including the NS records of the apex.
    pub added: Vec<Record>,
}

impl Fetched {
    /// Most bytes of one difference on the wire; the log holds as much in memory.
    pub const MAX_BYTES: usize = 12 << 20;

    /// Checks that a valid zone results, as applying the log entry does. Errors: the reason why
    /// not.
    pub fn check(&self, apex: &DnsName, before: Option<&Copied>) -> Result<(), SpecError> {
        merged(apex, before, self).map(drop)
    }

    /// Returns the approximate size of the records in the log, in bytes.
    pub fn size(&self) -> usize {
        let one = |record: &Record| record.name.wire_len() + record.data.wire_len() + 16;
        self.removed.iter().chain(&self.added).map(one).sum()
    }
}

/// Records of a copy with their TTLs, each once, including the apex's NS records.
pub type Records = BTreeMap<(DnsName, RecordData), Duration>;

impl Copied {
    /// Creates a copy from the declared records of a zone that gets primaries.
    pub fn of_declared(zone: &Zone, revision: u64) -> Self {
        let mut sorted =
            Zone::new(zone.name.clone(), zone.soa.clone(), zone.name_servers.clone(), zone.ttl);
        sorted.records = zone.records.clone();
        sorted.records.sort_by(|a, b| a.name.cmp(&b.name));
        Self {
            index: revision,
            at: Timestamp(0),
            serial: None,
            from: None,
            mname: zone.mname().clone(),
            zone: Arc::new(sorted),
        }
    }

    /// Returns every record except the SOA.
    pub fn records(&self) -> Records {
        let zone = &self.zone;
        let server = |server: &NameServer| {
            ((zone.name.clone(), RecordData::Ns(server.name.clone())), zone.ttl)
        };
        let addresses = zone.name_servers.iter().flat_map(|server| {
            let own = server.addresses.iter().filter(|_| server.name.is_within(&zone.name));
            own.map(|ip| ((server.name.clone(), RecordData::from(*ip)), zone.ttl))
        });
        let record = |record: &Record| ((record.name.clone(), record.data.clone()), record.ttl);
        let servers = zone.name_servers.iter().map(server);
        servers.chain(addresses).chain(zone.records.iter().map(record)).collect()
    }

    /// Returns `true` if the copy has records at a name.
    pub fn has(&self, name: &DnsName) -> bool {
        let at = self.zone.records.partition_point(|record| record.name < *name);
        self.zone.records.get(at).is_some_and(|record| record.name == *name)
    }
}

/// Returns the resulting zone. Errors: it is invalid, or the difference does not fit the copy
/// before.
pub fn merged(
    apex: &DnsName,
    before: Option<&Copied>,
    fetched: &Fetched,
) -> Result<Zone, SpecError> {
    let problem = |field: &str, problem: String| SpecError { field: field.into(), problem };
    let mut records = match fetched.since {
        0 => Records::new(),
        _ => before.map(Copied::records).unwrap_or_default(),
    };
    for record in &fetched.removed {
        if records.remove(&(record.name.clone(), record.data.clone())).is_none() {
            let why = alloc::format!("{} {} is not there", record.name, record.data.kind());
            return Err(problem("removed", why));
        }
    }
    for record in &fetched.added {
        records.insert((record.name.clone(), record.data.clone()), record.ttl.min(LONGEST_TTL));
    }
    let time = |time: Duration| time.clamp(Duration::from_secs(1), LONGEST_TIME);
    let soa = Soa {
        mailbox: fetched.soa.mailbox.clone(),
        refresh: time(fetched.soa.refresh),
        retry: time(fetched.soa.retry),
        expire: time(fetched.soa.expire),
        negative_ttl: fetched.soa.negative_ttl.min(LONGEST_TTL),
        serial: 0,
    };
    let mut zone = Zone::new(apex.clone(), soa, Vec::new(), fetched.ttl.min(LONGEST_TTL));
    for ((name, data), ttl) in records {
        match data {
            RecordData::Ns(server) if name == *apex => {
                zone.name_servers.push(NameServer { name: server, addresses: Vec::new() });
            }
            data => zone.records.push(Record { name, ttl, data }),
        }
    }
    if zone.name_servers.is_empty() {
        return Err(problem("records", "the apex has no NS records".into()));
    }
    if let Some(signed) = zone.records.iter().find(|record| is_signature(record.data.kind())) {
        let why = alloc::format!(
            "{} has {} records: zones are signed here as they are answered, so a signed copy would be taken for \
             forged; give the zone out unsigned, or declare `dnssec` here",
            signed.name,
            signed.data.kind()
        );
        return Err(problem("records", why));
    }
    zone.validate_records()?;
    Record::compact(&mut zone.records);
    Ok(zone)
}

/// Returns `true` if only signed zones have records of this type: DNSKEY, and what signing makes.
fn is_signature(kind: Kind) -> bool {
    kind.is_made_by_signing() || kind == Kind(48)
}
