//! DNS answers: computes the authoritative answer to a question from one view, as a pure function.
//!
//! ```text
//! zone ─▶ closest encloser ─┬─ cut above: referral with glue (RFC 9471), or DNAME (RFC 6672) ─┐
//!                           ├─ the name, or the wildcard below its encloser (RFC 4592)        ├─▶ CNAME: once more
//!                           └─ neither: NXDOMAIN, or NODATA at what lies above names          ┘
//! ```
//!
//! It follows RFC 1034, 4.3.2, without recursion. A registered name never gives NXDOMAIN, and an
//! address set is never empty. A service without endpoints gives NODATA. A fail-closed one gives
//! SERVFAIL, and so does an ALIAS whose target has no address.
//!
//! Every lookup searches a sorted map, so "no such name" costs as much as a hit, whatever the
//! zone's size.
//!
//! This module does not know the wire format. The server handles case, compression, EDNS and
//! truncation.

mod place;
mod walk;
mod whole;

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::name::DnsName;
use holdfast_types::spec::{RecordData, Soa};

use crate::answers::{Answers, ZoneAnswers};
use crate::steer::Client;

pub use holdfast_types::spec::Kind;
pub use place::{Cut, cut_above, exists_within, zone_of};
pub use whole::all_records;
pub use whole::flattened;

/// Response code of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// There is an answer, or the name exists without data of this type.
    NoError,
    /// Neither the name nor anything below it exists.
    NameError,
    /// The name is in none of the group's zones.
    Refused,
    /// A fail-closed service has nothing up, or an ALIAS leads to no address.
    ServerFailure,
    /// A DNAME makes the name too long (YXDOMAIN).
    NameTooLong,
}

/// A record in an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerRecord {
    /// Owner name of the record.
    pub name: DnsName,
    /// TTL of the record.
    pub ttl: Duration,
    /// Data of the record.
    pub data: AnswerData,
}

/// Data of a record in an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnswerData {
    /// Declared data, or data that a service's selection gives.
    Record(RecordData),
    /// The start of authority of a zone.
    Soa {
        /// Primary server of the zone (MNAME).
        primary: DnsName,
        /// Declared fields of the SOA.
        soa: Soa,
        /// Serial of the zone.
        serial: u32,
        /// Negative TTL, which is the MINIMUM field.
        minimum: Duration,
    },
}

impl AnswerData {
    /// Returns the record's type.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Record(data) => data.kind(),
            Self::Soa { .. } => Kind::SOA,
        }
    }
}

/// Answer to a DNS question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Response code.
    pub code: Code,
    /// `true` if the answer is authoritative (AA).
    pub authoritative: bool,
    /// Answer section.
    pub answers: Vec<AnswerRecord>,
    /// Authority section: the SOA of a negative answer, or the name servers of a referral.
    pub authority: Vec<AnswerRecord>,
    /// Additional section: addresses of targets in our zones.
    pub additional: Vec<AnswerRecord>,
    /// Number of leading additional records without which the answer is truncated (RFC 9471).
    pub required: usize,
    /// Length of the prefix around the client for which the answer holds (RFC 7871); 0 for all
    /// clients.
    pub scope: u8,
    /// `true` if another client or another turn might get other records.
    pub varies: bool,
    /// Lease without which the answer must not be given, because it names a writer.
    pub lease: Option<Duration>,
    /// Names on the way whose data needs a lease. Each needs that of the group that owns it.
    pub leased: Vec<DnsName>,
}

impl Answer {
    fn bare(code: Code) -> Self {
        Self {
            code,
            authoritative: matches!(code, Code::NoError | Code::NameError),
            answers: Vec::new(),
            authority: Vec::new(),
            additional: Vec::new(),
            required: 0,
            scope: 0,
            varies: false,
            lease: None,
            leased: Vec::new(),
        }
    }
}

/// Answers one question of class IN for a client; equal clients get equal answers.
pub fn answer(view: &Answers, name: &DnsName, kind: Kind, client: &Client) -> Answer {
    walk::answer(view, name, kind, client)
}

/// Returns the SOA record for a zone's negative answers.
pub fn negative_soa(zone: &ZoneAnswers) -> AnswerRecord {
    soa_record(zone, zone.negative_ttl.min(zone.zone.ttl))
}

fn soa_record(zone: &ZoneAnswers, ttl: Duration) -> AnswerRecord {
    let apex = &zone.zone;
    AnswerRecord {
        name: apex.name.clone(),
        ttl,
        data: AnswerData::Soa {
            primary: zone.mname.clone(),
            soa: apex.soa.clone(),
            serial: zone.serial,
            minimum: zone.negative_ttl,
        },
    }
}
