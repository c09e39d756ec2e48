//! Zones: the parts of the DNS name space that the agents answer for, with their static records.

use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

use super::bounds::{LONGEST_TTL, within};
use super::owners::{Owners, validate_record};
use super::{
    Dnssec, Primaries, PropagationDelays, Record, SpecError, Transfer, UpdateRule, spec_error,
};
use crate::logic_version::IMPORTED_SERIALS;
use crate::name::DnsName;

/// Fields of a zone's SOA record (RFC 1035, 3.3.13), except for its primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Soa {
    /// Mailbox of the responsible person, as a domain name.
    pub mailbox: DnsName,
    /// Interval at which secondaries look for changes; 1 s – 366 days.
    pub refresh: Duration,
    /// Interval of the next attempt after a failure; 1 s – 366 days.
    pub retry: Duration,
    /// Time after which secondaries drop the zone without contact; 1 s – 366 days.
    pub expire: Duration,
    /// Time for which resolvers may keep a negative answer (RFC 2308); at most 1 day.
    ///
    /// Negative answers never exceed the smallest TTL of the zone.
    pub negative_ttl: Duration,
    /// Highest serial that the zone had elsewhere, from which its serials continue; 0 if none.
    pub serial: u32,
}

impl Soa {
    /// Creates SOA fields with default times.
    ///
    /// A negative answer is kept for half a minute, so it does not outlive the mistake behind it.
    pub fn new(mailbox: DnsName) -> Self {
        Self {
            mailbox,
            refresh: Duration::from_secs(3600),
            retry: Duration::from_secs(600),
            expire: Duration::from_secs(14 * 86_400),
            negative_ttl: Duration::from_secs(30),
            serial: 0,
        }
    }
}

/// A name server of a zone with its addresses, which become glue if it is in the zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameServer {
    /// Name of the server.
    pub name: DnsName,
    /// Addresses of the server; required if its name is in the zone.
    pub addresses: Vec<IpAddr>,
}

impl NameServer {
    /// Most addresses of an agent that become glue.
    pub const MAX_AGENT_ADDRESSES: usize = 8;

    /// Returns the server's A and AAAA records.
    pub fn glue(&self, ttl: Duration) -> impl Iterator<Item = Record> {
        let data = self.addresses.iter().map(|address| (*address).into());
        data.map(move |data| Record { name: self.name.clone(), ttl, data })
    }
}

/// A zone that the agents answer for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// Apex of the zone.
    pub name: DnsName,
    /// Fields of the SOA record.
    pub soa: Soa,
    /// Name servers; none if the zone has primaries, or if they follow the members.
    ///
    /// The first one is the SOA's MNAME.
    pub name_servers: Vec<NameServer>,
    /// TTL of SOA, NS and glue; at most 1 day.
    pub ttl: Duration,
    /// Static records of the zone.
    #[serde(deserialize_with = "read_compactly")]
    pub records: Vec<Record>,
    /// `true` if answers depend on the client's network that a resolver sends (RFC 7871).
    pub client_subnet: bool,
    /// Servers that may copy the zone, and servers that are notified of changes.
    pub transfer: Transfer,
    /// Rules for dynamic updates.
    pub updates: Vec<UpdateRule>,
    /// DNSSEC settings, which count once the zone has keys.
    pub dnssec: Option<Dnssec>,
    /// Servers from which the zone is copied, with its SOA, name servers and records.
    pub primaries: Option<Primaries>,
}

fn read_compactly<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Record>, D::Error> {
    let mut records: Vec<Record> = Vec::deserialize(deserializer)?;
    Record::compact(&mut records);
    Ok(records)
}

impl Zone {
    /// Most records of a zone, including those of dynamic updates.
    pub const MAX_RECORDS: usize = 100_000;
    /// Most bytes of these records on the wire, with uncompressed names.
    pub const MAX_BYTES: usize = 32 << 20;

    /// Creates a zone with nothing but its apex, which no server may copy.
    pub fn new(name: DnsName, soa: Soa, name_servers: Vec<NameServer>, ttl: Duration) -> Self {
        Self {
            name,
            soa,
            name_servers,
            ttl,
            records: Vec::new(),
            client_subnet: false,
            transfer: Transfer::default(),
            updates: Vec::new(),
            dnssec: None,
            primaries: None,
        }
    }

    /// Returns the zone without its records, which it does not copy.
    pub fn head(&self) -> Self {
        let Self { name, soa, name_servers, ttl, .. } = self;
        let Self { client_subnet, transfer, updates, dnssec, primaries, .. } = self;
        Self {
            client_subnet: *client_subnet,
            transfer: transfer.clone(),
            updates: updates.clone(),
            dnssec: dnssec.clone(),
            primaries: primaries.clone(),
            ..Self::new(name.clone(), soa.clone(), name_servers.clone(), *ttl)
        }
    }

    /// Returns `true` if the name servers are the agents of the zone's group.
    pub fn uses_members_as_name_servers(&self) -> bool {
        self.name_servers.is_empty() && self.primaries.is_none()
    }

    /// Checks that the zone has name servers or primaries of its own, as a zone file must.
    pub fn require_name_servers(&self) -> Result<(), SpecError> {
        if self.uses_members_as_name_servers() {
            return Err(spec_error("name_servers", "a zone needs at least one"));
        }
        Ok(())
    }

    /// Returns the SOA's MNAME, which is the first name server.
    pub fn mname(&self) -> &DnsName {
        self.name_servers.first().map_or(&self.name, |server| &server.name)
    }

    /// Returns every TSIG key in the declaration with the manifest field that names it; keys may
    /// repeat.
    pub fn key_uses(&self) -> impl Iterator<Item = (&'static str, &DnsName)> {
        let asking = self.transfer.keys.iter().map(|key| ("transfer.keys", key));
        let told = self.transfer.notify.iter().filter_map(|target| target.key.as_ref());
        let copied = self.primaries.iter().filter_map(|primaries| primaries.key.as_ref());
        let updating = self.updates.iter().map(|rule| ("updates", &rule.key));
        asking
            .chain(told.map(|key| ("transfer.notify", key)))
            .chain(copied.map(|key| ("primaries.key", key)))
            .chain(updating)
    }

    /// Returns the longest TTL that the zone declares; services have their own.
    pub fn longest_ttl(&self) -> Duration {
        let records = self.records.iter().map(|record| record.ttl).max().unwrap_or_default();
        records.max(self.ttl).max(self.soa.negative_ttl)
    }

    /// Returns the propagation times for which key changes wait beside TTLs.
    pub fn propagation_delays(&self) -> PropagationDelays {
        self.dnssec.as_ref().map(|dnssec| dnssec.delays).unwrap_or_default()
    }

    /// Removes what an older logic version does not know.
    #[must_use]
    pub fn known_to(mut self, logic_version: u32) -> Self {
        if logic_version < IMPORTED_SERIALS {
            self.soa.serial = 0;
        }
        self
    }

    /// Checks that all fields are valid. Errors: the first invalid field, with the allowed values.
    pub fn validate(&self) -> Result<(), SpecError> {
        self.primaries.iter().try_for_each(|primaries| primaries.validate(self))?;
        if self.name.is_wildcard() {
            return Err(spec_error("name", "a zone has a name of its own, not a wildcard"));
        }
        if self.name.is_root() {
            return Err(spec_error("name", "the root is not ours to serve"));
        }
        self.validate_times()?;
        self.transfer.validate()?;
        self.validate_updates()?;
        self.dnssec.iter().try_for_each(Dnssec::validate)?;
        if self.dnssec.is_some() && self.transfer != Transfer::default() {
            let problem = "a signed zone is signed as it is answered, so copies of it would lack \
                           the signatures and be taken for forged; remove `transfer` or `dnssec`";
            return Err(spec_error("transfer", problem));
        }
        for server in &self.name_servers {
            if server.name.is_within(&self.name) && server.addresses.is_empty() {
                return Err(spec_error(
                    format!("name_servers[{}]", server.name),
                    "lies in the zone and so needs addresses, or no resolver can find it",
                ));
            }
        }
        self.validate_records()
    }

    /// Checks that the records are valid together; for a copied zone, nothing else is checked.
    pub(crate) fn validate_records(&self) -> Result<(), SpecError> {
        self.validate_size()?;
        Owners::of(self, self.records.iter())?.validate()
    }

    /// Checks that the zone does not have too many records or bytes.
    pub fn validate_size(&self) -> Result<(), SpecError> {
        if self.records.len() > Self::MAX_RECORDS {
            return Err(spec_error("records", format!("at most {}", Self::MAX_RECORDS)));
        }
        if self.records.iter().map(Record::wire_len).sum::<usize>() > Self::MAX_BYTES {
            let problem = format!("at most {} bytes in all", Self::MAX_BYTES);
            return Err(spec_error("records", problem));
        }
        Ok(())
    }

    /// Checks that a valid zone stays valid with these additional records. Errors: as for
    /// [`validate`](Self::validate).
    pub fn validate_with<'a>(
        &'a self,
        more: impl Iterator<Item = &'a Record>,
    ) -> Result<(), SpecError> {
        Owners::of(self, self.records.iter().chain(more))?.validate()
    }

    /// Checks changed records; `part` holds every name on which their validity depends, with all
    /// its records.
    pub fn validate_part<'a>(
        &'a self,
        mut changed: impl Iterator<Item = &'a Record>,
        part: impl Iterator<Item = (&'a DnsName, Vec<&'a Record>)>,
    ) -> Result<(), SpecError> {
        changed.try_for_each(|record| validate_record(self, record))?;
        Owners::part(self, part).validate()
    }

    fn validate_times(&self) -> Result<(), SpecError> {
        let (zero, year) = (Duration::ZERO, Duration::from_secs(366 * 86_400));
        within("ttl", self.ttl, (zero, LONGEST_TTL))?;
        within("soa.negative_ttl", self.soa.negative_ttl, (zero, LONGEST_TTL))?;
        for (field, time) in [
            ("soa.refresh", self.soa.refresh),
            ("soa.retry", self.soa.retry),
            ("soa.expire", self.soa.expire),
        ] {
            within(field, time, (Duration::from_secs(1), year))?;
        }
        Ok(())
    }
}
