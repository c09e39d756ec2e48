//! The compiled form of the most usual name: one address, or one of each family with one TTL.
//!
//! ```text
//! │ TTL: 4 │ IPv4: 4, if it has one │ IPv6: 16, if it has one │
//! ```
//!
//! The length tells the families. All other bytes of a record are the same for each host, so they are not kept.

use holdfast_failover::answer::Kind;
use holdfast_failover::answers::NameAnswers;
use smallvec::SmallVec;

use super::{Plan, Records};
use crate::base::limits::HEADER;
use crate::base::record::seconds;

/// The bytes of a host, as [`bytes_of`] makes them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Host<'a>(pub(crate) &'a [u8]);

/// Packs a name. `None` if it is no host, or if more than its records decides its answers.
pub(super) fn bytes_of(here: &NameAnswers) -> Option<SmallVec<u8, 24>> {
    let (ttl, v4, v6) = here.sets.of_host().filter(|_| !here.refused && here.lease.is_none())?;
    let mut bytes: SmallVec<u8, 24> = SmallVec::from(seconds(ttl).to_be_bytes());
    bytes.extend(v4.into_iter().flat_map(|address| address.octets()));
    bytes.extend(v6.into_iter().flat_map(|address| address.octets()));
    Some(bytes)
}

impl<'a> Host<'a> {
    /// How a question of this type is answered here.
    #[inline]
    pub(super) fn plan(self, kind: Kind) -> Plan<'a> {
        let Some((ttl, addresses)) = self.0.split_first_chunk::<4>() else { return Plan::Handler };
        let records = match kind {
            Kind::A if addresses.len() != 16 => {
                addresses.first_chunk().map(|address| Records::V4(ttl, address))
            }
            Kind::AAAA => addresses.last_chunk().map(|address| Records::V6(ttl, address)),
            Kind::ANY => return Plan::Handler,
            _ => None,
        };
        records.map_or(Plan::NoData, Plan::Records)
    }
}

/// Writes the record of an address, whose owner is a pointer to the question. Returns the number of records.
#[inline]
pub(super) fn push<const N: usize>(
    kind: Kind,
    ttl: &[u8; 4],
    address: &[u8; N],
    out: &mut Vec<u8>,
) -> usize {
    let ([high, low], [a, b, c, d]) = (kind.0.to_be_bytes(), *ttl);
    // Class: IN. An address has 4 or 16 bytes.
    out.extend_from_slice(&[0xc0, HEADER as u8, high, low, 0, 1, a, b, c, d, 0, N as u8]);
    out.extend_from_slice(address);
    1
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use holdfast_failover::answers::{NameTerms, Pick, RecordSet, RecordSets};
    use holdfast_failover::steer::Client;
    use holdfast_types::spec::RecordData;

    use super::super::Data;
    use super::*;

    fn sets(records: &[&RecordData]) -> RecordSets {
        let set = |data: &&RecordData| RecordSet {
            ttl: Duration::from_secs(86_399),
            pick: Pick::All,
            records: vec![(RecordData::clone(data), 1)],
        };
        records.iter().map(set).collect()
    }

    fn told(plan: &Plan<'_>) -> String {
        let Plan::Records(records) = plan else { return format!("{plan:?}") };
        let mut out = Vec::new();
        let pushed = records.push(&Client::anybody(0), &mut out);
        format!("{pushed:?} {out:?}")
    }

    #[test]
    fn a_host_is_answered_as_its_listed_data_are() {
        let v4 = RecordData::A([192, 0, 2, 1].into());
        let v6 = RecordData::Aaaa([0x2001_u16, 0xdb8, 1, 2, 3, 4, 5, 6].into());
        for sets in [sets(&[&v4]), sets(&[&v6]), sets(&[&v4, &v6]), sets(&[&v6, &v4])] {
            let here = Arc::new(NameAnswers::of_zone(sets));
            let (bytes, data) = (bytes_of(&here).expect("a host"), Data::compile(here));
            for kind in [Kind::A, Kind::AAAA, Kind::TXT, Kind::CNAME, Kind::ANY] {
                assert_eq!(told(&Host(&bytes).plan(kind)), told(&data.plan(kind)), "{kind:?}");
            }
        }
    }

    #[test]
    fn a_closed_or_exclusive_name_is_not_packed() {
        let v4 = RecordData::A([192, 0, 2, 1].into());
        for terms in [
            NameTerms { refused: true, ..NameTerms::default() },
            NameTerms { lease: Some(Duration::from_secs(10)), ..NameTerms::default() },
        ] {
            assert_eq!(bytes_of(&NameAnswers::new(terms, sets(&[&v4]))), None);
        }
    }
}
