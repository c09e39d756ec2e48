//! Records as all providers have them, and changes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use holdfast_types::DnsName;

/// Type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    A,
    Aaaa,
    Cname,
    Txt,
    Ns,
    Dname,
    Other,
}

impl Kind {
    /// The types that Holdfast manages at the name of a service.
    pub(crate) const MANAGED: [Self; 3] = [Self::A, Self::Aaaa, Self::Cname];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::A => "A",
            Self::Aaaa => "AAAA",
            Self::Cname => "CNAME",
            Self::Txt => "TXT",
            Self::Ns => "NS",
            Self::Dname => "DNAME",
            Self::Other => "other",
        }
    }

    pub(crate) fn named(label: &str) -> Self {
        let mut known = Self::MANAGED.into_iter().chain([Self::Txt, Self::Ns, Self::Dname]);
        known.find(|kind| kind.label() == label).unwrap_or(Self::Other)
    }

    /// Returns the one spelling in which values of this type are compared.
    pub(crate) fn canonical(self, value: &str) -> String {
        match self {
            Self::A | Self::Aaaa => {
                value.parse::<IpAddr>().map_or_else(|_| value.into(), |ip| ip.to_string())
            }
            Self::Cname => value.trim_end_matches('.').to_ascii_lowercase(),
            Self::Txt => value.trim_matches('"').into(),
            Self::Ns | Self::Dname | Self::Other => String::new(),
        }
    }

    /// Returns a canonical value as the HTTP APIs expect it.
    pub(crate) fn spelled(self, value: &str) -> String {
        if self == Self::Txt { format!("\"{value}\"") } else { value.into() }
    }
}

/// One record of a listing.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub(crate) name: DnsName,
    pub(crate) kind: Kind,
    pub(crate) ttl: u32,
    /// The value in any spelling.
    pub(crate) value: String,
    /// What the provider needs to change the record: its id, or its own spelling of the value.
    pub(crate) handle: String,
    /// The provider's own feature that the record uses, such as `an alias`.
    pub(crate) feature: Option<&'static str>,
}

/// The records of one type at one name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RecordSet {
    /// The TTL; 0 if the records differ in it.
    pub(crate) ttl: u32,
    /// Each canonical value with its [handle](Record::handle), which is empty until it is written.
    pub(crate) values: BTreeMap<String, String>,
    pub(crate) feature: Option<&'static str>,
}

impl RecordSet {
    pub(crate) fn new(ttl: u32, values: impl IntoIterator<Item = String>) -> Self {
        let values = values.into_iter().map(|value| (value, String::new())).collect();
        Self { ttl, values, feature: None }
    }

    /// Returns `true` if resolvers cannot tell the two sets apart.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self.ttl == other.ttl && self.values.keys().eq(other.values.keys())
    }
}

impl fmt::Display for RecordSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MOST_SHOWN: usize = 8;
        let shown: Vec<&str> = self.values.keys().take(MOST_SHOWN).map(String::as_str).collect();
        f.write_str(&shown.join(", "))?;
        if self.values.len() > MOST_SHOWN {
            write!(f, " and {} more", self.values.len() - MOST_SHOWN)?;
        }
        write!(f, " (TTL {})", self.ttl)
    }
}

/// The replacement of one record set. It must fail unless the provider has `before`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub(crate) name: DnsName,
    pub(crate) kind: Kind,
    pub(crate) before: Option<RecordSet>,
    pub(crate) after: Option<RecordSet>,
}

impl Change {
    /// Returns `true` if it changes nothing, and only requires that the set is absent.
    pub(crate) fn is_condition(&self) -> bool {
        self.before.is_none() && self.after.is_none()
    }

    /// Returns the number of records that a request for this change has at most.
    pub(crate) fn size(&self) -> usize {
        self.before.iter().chain(&self.after).map(|set| set.values.len()).sum()
    }

    /// Returns `true` if the set has fewer records afterwards.
    pub(crate) fn shrinks(&self) -> bool {
        let count = |set: Option<&RecordSet>| set.map_or(0, |set| set.values.len());
        count(self.after.as_ref()) < count(self.before.as_ref())
    }

    /// Returns `true` unless only the TTL changes.
    pub(crate) fn moves_traffic(&self) -> bool {
        let sets = self.before.as_ref().zip(self.after.as_ref());
        sets.is_none_or(|(before, after)| !before.values.keys().eq(after.values.keys()))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, kind, .. } = self;
        let kind = kind.label();
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => write!(f, "change {name} {kind} {before} to {after}"),
            (None, Some(after)) => write!(f, "create {name} {kind} {after}"),
            (Some(before), None) => write!(f, "delete {name} {kind} {before}"),
            (None, None) => Ok(()),
        }
    }
}

/// The records of a zone, as they were last read or written.
#[derive(Debug, Clone, Default)]
pub(crate) struct Zone(BTreeMap<DnsName, BTreeMap<Kind, RecordSet>>);

impl Zone {
    pub(crate) fn get(&self, name: &DnsName, kind: Kind) -> Option<&RecordSet> {
        self.0.get(name)?.get(&kind)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &DnsName> {
        self.0.keys()
    }

    pub(crate) fn kinds_at(&self, name: &DnsName) -> BTreeSet<Kind> {
        self.0.get(name).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    pub(crate) fn add(&mut self, record: Record) {
        let Record { name, kind, ttl, value, handle, feature } = record;
        let sets = self.0.entry(name).or_default();
        let set = sets.entry(kind).or_insert_with(|| RecordSet::new(ttl, []));
        if set.ttl != ttl {
            set.ttl = 0;
        }
        set.feature = set.feature.or(feature);
        set.values.insert(kind.canonical(&value), handle);
    }

    pub(crate) fn apply(&mut self, change: Change) {
        let sets = self.0.entry(change.name).or_default();
        match change.after {
            Some(set) => sets.insert(change.kind, set),
            None => sets.remove(&change.kind),
        };
    }
}
