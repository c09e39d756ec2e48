//! The record sets of one name, in little memory.
//!
//! Most names are hosts: they have one address, or one of each family. These addresses lie in the
//! value itself, and their sets are made when somebody asks for them. All other sets are listed.
//!
//! Invariant: the form follows from the sets. So equal sets are equal values, and both forms are
//! stored as the list of their sets.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr};
use core::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Pick, RecordSet};
use crate::spec::{Kind, RecordData};

/// Record sets of one name, one per type.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordSets(Form);

#[derive(Clone, PartialEq, Eq)]
enum Form {
    Host(Host),
    Listed(Box<[RecordSet]>),
}

/// One or two sets, each of one address with the weight 1.
#[derive(Clone, PartialEq, Eq)]
struct Host {
    /// Families of the sets in their order.
    families: [Option<Family>; 2],
    /// TTL of each set in seconds.
    ttls: [u32; 2],
    v4: Ipv4Addr,
    v6: Ipv6Addr,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    V4,
    V6,
}

impl Host {
    /// Packs sets; `None` if anything of them would be lost.
    fn of(sets: &[RecordSet]) -> Option<Self> {
        if !(1..=2).contains(&sets.len()) {
            return None;
        }
        let (v4, v6) = (Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED);
        let mut host = Self { families: [None; 2], ttls: [0; 2], v4, v6 };
        for (place, RecordSet { ttl, pick, records }) in sets.iter().enumerate() {
            if *pick != Pick::All || ttl.subsec_nanos() != 0 {
                return None;
            }
            host.ttls[place] = u32::try_from(ttl.as_secs()).ok()?;
            host.families[place] = Some(match records.as_slice() {
                [(RecordData::A(address), 1)] => {
                    host.v4 = *address;
                    Family::V4
                }
                [(RecordData::Aaaa(address), 1)] => {
                    host.v6 = *address;
                    Family::V6
                }
                _ => return None,
            });
        }
        (host.families[0] != host.families[1]).then_some(host)
    }

    /// Returns the TTL and the record of each set.
    fn records(&self) -> impl Iterator<Item = (u32, RecordData)> {
        self.families.into_iter().flatten().zip(self.ttls).map(move |(family, ttl)| match family {
            Family::V4 => (ttl, RecordData::A(self.v4)),
            Family::V6 => (ttl, RecordData::Aaaa(self.v6)),
        })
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
        let families = match &self.0 {
            Form::Host(host) => host.families,
            Form::Listed(_) => [None; 2],
        };
        let of_host = families.into_iter().flatten().map(|family| match family {
            Family::V4 => Kind::A,
            Family::V6 => Kind::AAAA,
        });
        of_host.chain(self.listed().iter().filter_map(kind_of))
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
    use proptest::prelude::*;

    use super::*;
    use crate::name::DnsName;
    use crate::spec::Record;
    use crate::stored::{self, LOGIC_VERSION};
    use crate::view::NameAnswers;

    /// Mostly the set of a host, and else one that differs from it in one way.
    fn set() -> impl Strategy<Value = RecordSet> {
        (any::<bool>(), 1..u8::MAX, 0..12_u8).prop_map(|(is_v4, byte, odd)| {
            let data = match is_v4 {
                true => RecordData::A([byte; 4].into()),
                false => RecordData::Aaaa([byte; 16].into()),
            };
            let mut set = set_of_one((byte.into(), data));
            match odd {
                0 => set.ttl += Duration::from_millis(1),
                1 => set.ttl += Duration::from_secs(1 << 32),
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
        assert!(size_of::<NameAnswers>() <= 80, "{}", size_of::<NameAnswers>());
        assert!(size_of::<Record>() <= 64, "{}", size_of::<Record>());
    }
}
