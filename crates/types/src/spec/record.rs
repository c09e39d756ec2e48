//! DNS records: the supported types, and the data of each.
//!
//! A type is its number (RFC 3597), so types without a variant here are stored, answered and
//! printed as [`RecordData::Other`]. [`RecordData::Alias`] never leaves the agent: an answer holds
//! the addresses of its target instead.
//!
//! Invariant: data that [`validate`](RecordData::validate) accepts can be put on the wire.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::svcb::{Binding, SvcParams};
use crate::name::DnsName;

/// A record or query type, as its number (IANA, DNS parameters).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Kind(pub u16);

impl Kind {
    /// IPv4 address.
    pub const A: Self = Self(1);
    /// Name server.
    pub const NS: Self = Self(2);
    /// Canonical name.
    pub const CNAME: Self = Self(5);
    /// Start of authority.
    pub const SOA: Self = Self(6);
    /// Name for an address (reverse DNS).
    pub const PTR: Self = Self(12);
    /// Mail exchange.
    pub const MX: Self = Self(15);
    /// Text.
    pub const TXT: Self = Self(16);
    /// IPv6 address.
    pub const AAAA: Self = Self(28);
    /// Server and port of a service.
    pub const SRV: Self = Self(33);
    /// Redirection of all names below the owner.
    pub const DNAME: Self = Self(39);
    /// Digest of a delegated zone's key.
    pub const DS: Self = Self(43);
    /// Service binding.
    pub const SVCB: Self = Self(64);
    /// Service binding for HTTP.
    pub const HTTPS: Self = Self(65);
    /// ANY query, for which one record set is enough (RFC 8482).
    pub const ANY: Self = Self(255);
    /// Authorities that may issue certificates.
    pub const CAA: Self = Self(257);
    /// Private-use type that stores a [`RecordData::Alias`]; no client gets it.
    pub const ALIAS: Self = Self(65_401);

    /// Returns `true` if the type is for queries or messages only, so that no record can have it.
    pub fn is_meta(self) -> bool {
        matches!(self.0, 0 | 41 | 128..=255 | 0xffff)
    }

    /// Returns `true` if only signing makes records of this type.
    pub fn is_made_by_signing(self) -> bool {
        // RRSIG, NSEC, NSEC3 and NSEC3PARAM.
        matches!(self.0, 46 | 47 | 50 | 51)
    }
}

/// Data of one record.
///
/// Every record pays for the largest variant, so the parts of rare ones are boxed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RecordData {
    /// An IPv4 address.
    A(Ipv4Addr),
    /// An IPv6 address.
    Aaaa(Ipv6Addr),
    /// The canonical name.
    Cname(DnsName),
    /// Server and port of a service (RFC 2782).
    Srv {
        /// Priority of the server; the lowest comes first.
        priority: u16,
        /// Share among servers of equal priority.
        weight: u16,
        /// Port of the service.
        port: u16,
        /// Host of the service; the root if the service does not exist.
        target: DnsName,
    },
    /// Texts of up to 255 bytes each.
    Txt(Box<[Vec<u8>]>),
    /// A name server; below the apex, it makes a delegation.
    Ns(DnsName),
    /// A mail exchange.
    Mx {
        /// Preference of the exchange; the lowest comes first.
        preference: u16,
        /// Mail host; the root if the domain accepts no mail (RFC 7505).
        exchange: DnsName,
    },
    /// Authorities that may issue certificates (RFC 8659).
    Caa {
        /// Flags; 128 if the property must be understood.
        flags: u8,
        /// Property, such as `issue`.
        tag: Box<String>,
        /// Value of the property.
        value: Box<Vec<u8>>,
    },
    /// Target name; in reverse DNS, the name of an address.
    Ptr(DnsName),
    /// A service binding (RFC 9460).
    Svcb(Box<Binding>),
    /// A service binding for HTTP (RFC 9460).
    Https(Box<Binding>),
    /// A name in our zones whose addresses are answered as the owner's own, also at the apex.
    Alias(DnsName),
    /// The name to which all names below the owner are redirected (RFC 6672).
    Dname(DnsName),
    /// Digest of a delegated zone's key (RFC 4034, 5).
    Ds {
        /// Tag of the key.
        key_tag: u16,
        /// Algorithm of the key.
        algorithm: u8,
        /// Algorithm of the digest.
        digest_type: u8,
        /// The digest.
        digest: Box<[u8]>,
    },
    /// Data of a type without a variant of its own, in wire format (RFC 3597).
    Other {
        /// Type of the record.
        kind: Kind,
        /// Data in wire format, without compressed names.
        data: Box<[u8]>,
    },
}

impl RecordData {
    /// Most bytes of one record's data.
    pub const MAX_BYTES: usize = 8192;

    /// Returns the record's type.
    pub fn kind(&self) -> Kind {
        match self {
            Self::A(_) => Kind::A,
            Self::Aaaa(_) => Kind::AAAA,
            Self::Cname(_) => Kind::CNAME,
            Self::Srv { .. } => Kind::SRV,
            Self::Txt(_) => Kind::TXT,
            Self::Ns(_) => Kind::NS,
            Self::Mx { .. } => Kind::MX,
            Self::Caa { .. } => Kind::CAA,
            Self::Ptr(_) => Kind::PTR,
            Self::Svcb(_) => Kind::SVCB,
            Self::Https(_) => Kind::HTTPS,
            Self::Alias(_) => Kind::ALIAS,
            Self::Dname(_) => Kind::DNAME,
            Self::Ds { .. } => Kind::DS,
            Self::Other { kind, .. } => *kind,
        }
    }

    /// Returns the name whose addresses a client needs next; answers add them if they are ours.
    pub fn target(&self) -> Option<&DnsName> {
        match self {
            Self::Srv { target, .. } | Self::Ns(target) | Self::Mx { exchange: target, .. } => {
                Some(target)
            }
            Self::Svcb(binding) | Self::Https(binding) => Some(&binding.target),
            _ => None,
        }
    }

    /// Returns the length of the data on the wire, with uncompressed names.
    pub fn wire_len(&self) -> usize {
        let name = DnsName::wire_len;
        match self {
            Self::A(_) => 4,
            Self::Aaaa(_) => 16,
            Self::Cname(target)
            | Self::Ns(target)
            | Self::Ptr(target)
            | Self::Alias(target)
            | Self::Dname(target) => name(target),
            Self::Srv { target, .. } => 6 + name(target),
            Self::Mx { exchange, .. } => 2 + name(exchange),
            Self::Txt(texts) => texts.iter().map(|text| text.len() + 1).sum(),
            Self::Caa { tag, value, .. } => 2 + tag.len() + value.len(),
            Self::Svcb(binding) | Self::Https(binding) => {
                2 + name(&binding.target) + binding.params.wire_len()
            }
            Self::Ds { digest, .. } => 4 + digest.len(),
            Self::Other { data, .. } => data.len(),
        }
    }

    /// Checks that a record can hold these data. Errors: the problem, and the allowed values.
    pub fn validate(&self) -> Result<(), String> {
        if self.wire_len() > Self::MAX_BYTES {
            return Err(format!("its data have more than {} bytes", Self::MAX_BYTES));
        }
        match self {
            Self::Txt(texts) if texts.is_empty() || texts.iter().any(|t| t.len() > 255) => {
                Err("a TXT record has one or more texts of at most 255 bytes".into())
            }
            Self::Caa { tag, .. }
                if !(1..=15).contains(&tag.len())
                    || !tag.bytes().all(|b| b.is_ascii_alphanumeric()) =>
            {
                Err("the tag of a CAA record is 1 to 15 letters and digits, such as issue".into())
            }
            Self::Ds { digest, .. } if digest.is_empty() => {
                Err("a DS record has a digest (RFC 4034, 5.1)".into())
            }
            Self::Svcb(binding) | Self::Https(binding) => binding.validate(),
            Self::Other { kind, .. } => validate_other(*kind),
            _ => Ok(()),
        }
    }
}

impl From<IpAddr> for RecordData {
    fn from(ip: IpAddr) -> Self {
        match ip {
            IpAddr::V4(ip) => Self::A(ip),
            IpAddr::V6(ip) => Self::Aaaa(ip),
        }
    }
}

fn validate_other(kind: Kind) -> Result<(), String> {
    const SHAPED: [Kind; 15] = [
        Kind::A,
        Kind::NS,
        Kind::CNAME,
        Kind::SOA,
        Kind::PTR,
        Kind::MX,
        Kind::TXT,
        Kind::AAAA,
        Kind::SRV,
        Kind::DNAME,
        Kind::DS,
        Kind::SVCB,
        Kind::HTTPS,
        Kind::CAA,
        Kind::ALIAS,
    ];
    if SHAPED.contains(&kind) {
        return Err(format!("records of type {} are declared in their own form", kind.0));
    }
    if kind.is_meta() {
        return Err(format!("type {} is one of questions, not of records", kind.0));
    }
    if kind.is_made_by_signing() {
        return Err(format!("records of type {} are made by signing the zone", kind.0));
    }
    Ok(())
}

/// A static record of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Owner name, inside the zone.
    pub name: DnsName,
    /// TTL of the record; 0 s – 1 day.
    pub ttl: Duration,
    /// Data of the record.
    pub data: RecordData,
}

impl Record {
    /// Makes records that are kept for long small: neighbours share their name, and no room is
    /// spare.
    pub fn compact(records: &mut Vec<Self>) {
        for next in 1..records.len() {
            let (before, after) = records.split_at_mut(next);
            let (known, name) = (&before[next - 1].name, &mut after[0].name);
            if name.as_str().as_ptr() != known.as_str().as_ptr() && *name == *known {
                *name = known.clone();
            }
        }
        if records.capacity() - records.len() > records.len() / 16 {
            // An allocator may shrink a block in place, and keep its end.
            let mut exact = Vec::with_capacity(records.len());
            exact.append(records);
            *records = exact;
        }
    }

    /// Returns the length of the record on the wire, with uncompressed names (RFC 1035, 3.2.1).
    pub fn wire_len(&self) -> usize {
        self.name.wire_len() + 10 + self.data.wire_len()
    }
}

/// Declared part of a service's HTTPS record, beside the served addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceBinding {
    /// Parameters such as `alpn`; the address hints are made from the served endpoints.
    pub params: SvcParams,
}
