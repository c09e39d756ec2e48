//! The record sets of one name, in little memory.
//!
//! Most names are hosts: they have one address, or one of each family with one TTL. These addresses
//! lie in the value itself, and their sets are made when somebody asks for them. All other sets are
//! listed.
//!
//! Invariant: the form follows from the sets. So equal sets are equal values, and both forms are
//! stored as the list of their sets.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr};
use core::time::Duration;

use holdfast_types::spec::{Kind, RecordData};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Pick, RecordSet};

/// Record sets of one name, one per type.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordSets(Form);

#[derive(Clone, PartialEq, Eq)]
enum Form {
    Host(Host),
    Listed(Box<[RecordSet]>),
}

/// One or two sets with one TTL, each of one address with the weight 1.
#[derive(Clone, PartialEq, Eq)]
struct Host {
    families: Families,
    /// TTL in seconds, the lowest byte first.
    ttl: [u8; 3],
    v4: Ipv4Addr,
    v6: Ipv6Addr,
}

/// Families of a host's sets in their order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Families {
    V4,
    V6,
    V4First,
    V6First,
}

impl Families {
    fn kinds(self) -> &'static [Kind] {
        match self {
            Self::V4 => &[Kind::A],
            Self::V6 => &[Kind::AAAA],
            Self::V4First => &[Kind::A, Kind::AAAA],
            Self::V6First => &[Kind::AAAA, Kind::A],
        }
    }
}

impl Host {
    /// Packs sets; `None` if anything of them would be lost.
    fn of(sets: &[RecordSet]) -> Option<Self> {
        use RecordData::{A, Aaaa};
        let (first, second) = match sets {
            [only] => (only, None),
            [first, second] if first.ttl == second.ttl => (first, Some(sole_record(second)?)),
            _ => return None,
        };
        let (families, v4, v6) = match (sole_record(first)?, second) {
            (A(v4), None) => (Families::V4, *v4, Ipv6Addr::UNSPECIFIED),
            (Aaaa(v6), None) => (Families::V6, Ipv4Addr::UNSPECIFIED, *v6),
            (A(v4), Some(Aaaa(v6))) => (Families::V4First, *v4, *v6),
            (Aaaa(v6), Some(A(v4))) => (Families::V6First, *v4, *v6),
            _ => return None,
        };
        let [low, middle, high, ..] = first.ttl.as_secs().to_le_bytes();
        let host = Self { families, ttl: [low, middle, high], v4, v6 };
        (Duration::from_secs(host.seconds().into()) == first.ttl).then_some(host)
    }

    fn seconds(&self) -> u32 {
        let [low, middle, high] = self.ttl;
        u32::from_le_bytes([low, middle, high, 0])
    }

    /// Returns the TTL and the record of each set.
    fn records(&self) -> impl Iterator<Item = (u32, RecordData)> {
        self.families.kinds().iter().map(move |kind| match *kind {
            Kind::A => (self.seconds(), RecordData::A(self.v4)),
            _ => (self.seconds(), RecordData::Aaaa(self.v6)),
        })
    }
}

/// Returns the record of a set that has one, without a choice or a weight.
fn sole_record(set: &RecordSet) -> Option<&RecordData> {
    match set.records.as_slice() {
        [(data, 1)] if set.pick == Pick::All => Some(data),
        _ => None,
    }
}

fn set_of_one((ttl, data): (u32, RecordData)) -> RecordSet {
    RecordSet { ttl: Duration::from_secs(ttl.into()), pick: Pick::All, records: [(data, 1)].into() }
}

fn kind_of(set: &RecordSet) -> Option<Kind> {
    set.records.first().map(|(data, _)| data.kind())
}

impl RecordSets {
    /// Returns all sets; those of a host are made for the caller.
    pub fn all(&self) -> Cow<'_, [RecordSet]> {
        match &self.0 {
            Form::Host(host) => Cow::Owned(host.records().map(set_of_one).collect()),
            Form::Listed(sets) => Cow::Borrowed(&sets[..]),
        }
    }

    /// Returns all sets without making any, and none for a host.
    ///
    /// That is enough to find a set with a choice, or one of another type than A and AAAA.
    pub fn listed(&self) -> &[RecordSet] {
        match &self.0 {
            Form::Host(_) => &[],
            Form::Listed(sets) => sets,
        }
    }

    /// Returns the set of a type other than A and AAAA.
    pub fn listed_of(&self, kind: Kind) -> Option<&RecordSet> {
        self.listed().iter().find(|set| kind_of(set) == Some(kind))
    }

    /// Returns the set of any type.
    pub fn of(&self, kind: Kind) -> Option<Cow<'_, RecordSet>> {
        let Form::Host(host) = &self.0 else { return self.listed_of(kind).map(Cow::Borrowed) };
        let record = host.records().find(|(_, data)| data.kind() == kind)?;
        Some(Cow::Owned(set_of_one(record)))
    }

    /// Returns the types of the sets in their order.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        let of_host: &[Kind] = match &self.0 {
            Form::Host(host) => host.families.kinds(),
            Form::Listed(_) => &[],
        };
        of_host.iter().copied().chain(self.listed().iter().filter_map(kind_of))
    }

    /// Returns the TTL and the addresses of a host; `None` if the sets are listed.
    pub fn of_host(&self) -> Option<(Duration, Option<Ipv4Addr>, Option<Ipv6Addr>)> {
        let Form::Host(host) = &self.0 else { return None };
        let v4 = (host.families != Families::V6).then_some(host.v4);
        let v6 = (host.families != Families::V4).then_some(host.v6);
        Some((Duration::from_secs(host.seconds().into()), v4, v6))
    }

    /// Changes the sets as a list.
    pub fn change(&mut self, change: impl FnOnce(&mut Vec<RecordSet>)) {
        let mut sets = self.all().into_owned();
        change(&mut sets);
        *self = sets.into();
    }
}

impl From<Vec<RecordSet>> for RecordSets {
    fn from(mut sets: Vec<RecordSet>) -> Self {
        if let Some(host) = Host::of(&sets) {
            return Self(Form::Host(host));
        }
        sets.iter_mut().for_each(|set| set.records.shrink_to_fit());
        // An allocator may shrink a block in place, and keep its end.
        let mut exact = Vec::with_capacity(sets.len());
        exact.append(&mut sets);
        Self(Form::Listed(exact.into()))
    }
}
impl FromIterator<RecordSet> for RecordSets {
    fn from_iter<I: IntoIterator<Item = RecordSet>>(sets: I) -> Self {
        Vec::from_iter(sets).into()
    }
}
impl Default for RecordSets {
    fn default() -> Self {
        Self(Form::Listed(Box::default()))
    }
}
impl fmt::Debug for RecordSets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all().iter()).finish()
    }
}
impl Serialize for RecordSets {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.all().iter())
    }
}
impl<'de> Deserialize<'de> for RecordSets {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<RecordSet>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::name::DnsName;
    use holdfast_types::spec::Record;
    use holdfast_types::stored::{self, LOGIC_VERSION};
    use proptest::prelude::*;

    use super::*;
    use crate::answers::NameAnswers;

    /// Mostly the set of a host, and else one that differs from it in one way.
    fn set() -> impl Strategy<Value = RecordSet> {
        (any::<bool>(), 1..u8::MAX, 0..20_u8).prop_map(|(is_v4, byte, odd)| {
            let data = match is_v4 {
                true => RecordData::A([byte; 4].into()),
                false => RecordData::Aaaa([byte; 16].into()),
            };
            let mut set = set_of_one((86_400, data));
            match odd {
                0 => set.ttl += Duration::from_millis(1),
                1 => set.ttl += Duration::from_secs(1 << 24),
                6 => set.ttl += Duration::from_secs(1),
                2 => set.pick = Pick::Rotate(1),
                3 => set.records[0].1 = 2,
                4 => set.records.extend_from_within(..),
                5 => set.records[0].0 = RecordData::Cname(DnsName::root()),
                _ => {}
            }
            set
        })
    }

    proptest! {
        #[test]
        fn sets_come_back_as_they_were_given_and_are_stored_as_their_list(
            list in prop::collection::vec(set(), 0..4),
        ) {
            let sets = RecordSets::from(list.clone());
            prop_assert_eq!(sets.all().into_owned(), list.clone());
            let kinds: Vec<Kind> = list.iter().filter_map(kind_of).collect();
            prop_assert_eq!(sets.kinds().collect::<Vec<_>>(), kinds);
            for kind in [Kind::A, Kind::AAAA, Kind::CNAME] {
                let first = list.iter().find(|set| kind_of(set) == Some(kind));
                prop_assert_eq!(sets.of(kind).map(Cow::into_owned), first.cloned());
            }
            let expected = stored::encode(&list, LOGIC_VERSION);
            prop_assert_eq!(stored::encode(&sets, LOGIC_VERSION), expected);
        }
    }

    #[test]
    fn a_host_needs_no_list_and_what_each_name_has_stays_small() {
        let host = [RecordData::Aaaa(Ipv6Addr::LOCALHOST), RecordData::A(Ipv4Addr::LOCALHOST)];
        let sets: RecordSets = host.into_iter().map(|data| set_of_one((60, data))).collect();
        assert!(sets.listed().is_empty());
        assert!(size_of::<NameAnswers>() <= 32, "{}", size_of::<NameAnswers>());
        assert!(size_of::<Record>() <= 56, "{}", size_of::<Record>());
    }
}
