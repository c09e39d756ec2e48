//! Records as all providers have them, and changes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use holdfast_types::DnsName;
use serde::{Deserialize, Serialize};

/// The lowest TTL of a Cloudflare zone without an Enterprise plan.
pub(crate) const CLOUDFLARE_MIN_TTL: u32 = 60;
/// The TTL assumed for an alias, which has that of its target. This is a load balancer's.
const ALIAS_TTL: u32 = 60;

/// Type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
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
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) name: DnsName,
    pub(crate) kind: Kind,
    pub(crate) ttl: u32,
    /// The value in any spelling.
    pub(crate) value: String,
    /// What the provider needs to change the record: its id, or its own spelling of the value.
    pub(crate) handle: String,
    pub(crate) feature: Option<Feature>,
}

/// What distinguishes a record from a plain one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Feature {
    /// Clients connect to Cloudflare, which forwards to the record's value.
    Proxied,
    /// The record stands for this Route 53 set, which has the values and the TTL.
    Route(Route),
    /// Something that Holdfast cannot preserve, such as `a Route 53 health check`.
    Unsupported(String),
}

/// A Route 53 record set that is weighted, an alias or both, with all that its deletion must name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Route {
    pub(crate) weight: Option<Weight>,
    pub(crate) destination: Destination,
}

/// The share of a set among those of its name and type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Weight {
    pub(crate) identifier: String,
    pub(crate) value: u8,
}

/// What a [`Route`] answers with.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Destination {
    /// Values in the provider's spelling.
    Values { ttl: u32, values: Vec<String> },
    /// The records of a host, whose name is in canonical spelling.
    Alias { host: String, zone_id: String, evaluates_health: bool },
}

impl Destination {
    /// Returns the addresses or host names in canonical spelling.
    pub(crate) fn values(&self, kind: Kind) -> Vec<String> {
        match self {
            Self::Values { values, .. } => {
                values.iter().map(|value| kind.canonical(value)).collect()
            }
            Self::Alias { host, .. } => vec![host.clone()],
        }
    }

    fn ttl(&self) -> u32 {
        match self {
            Self::Values { ttl, .. } => *ttl,
            Self::Alias { .. } => ALIAS_TTL,
        }
    }
}

impl Route {
    /// Returns the weight, which is 1 for the only set of a name and type.
    pub(crate) fn effective_weight(&self) -> u8 {
        self.weight.as_ref().map_or(1, |weight| weight.value)
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.destination {
            Destination::Values { values, .. } => f.write_str(&values.join(" "))?,
            Destination::Alias { host, .. } => write!(f, "alias {host}")?,
        }
        self.weight.as_ref().map_or(Ok(()), |weight| write!(f, " weight {}", weight.value))
    }
}

/// The record sets at one name.
pub(crate) type RecordSetsByKind = BTreeMap<Kind, RecordSet>;

/// The records of one type at one name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordSet {
    /// The TTL; 0 if the records differ in it, or are proxied, so that no resolver has their values.
    pub(crate) ttl: u32,
    /// Each canonical value with its [handle](Record::handle), which is empty until it is written.
    pub(crate) values: BTreeMap<String, String>,
    pub(crate) is_proxied: bool,
    /// Route 53's aliases and weighted sets. If there are any, `ttl` and `values` summarize them.
    pub(crate) routes: Vec<Route>,
    /// See [`Feature::Unsupported`].
    pub(crate) unsupported: Option<String>,
}

impl RecordSet {
    pub(crate) fn new(ttl: u32, values: impl IntoIterator<Item = String>) -> Self {
        let values = values.into_iter().map(|value| (value, String::new())).collect();
        Self { ttl, values, ..Self::default() }
    }

    /// Creates a set whose values are those of the routes that get traffic.
    pub(crate) fn from_routes(kind: Kind, mut routes: Vec<Route>) -> Self {
        routes.sort();
        // Route 53 uses all sets equally if all weights are 0.
        let has_weights = routes.iter().any(|route| route.effective_weight() > 0);
        let used = routes.iter().filter(|route| !has_weights || route.effective_weight() > 0);
        let ttl = used.clone().map(|route| route.destination.ttl()).max().unwrap_or_default();
        let summary = Self::new(ttl, used.flat_map(|route| route.destination.values(kind)));
        Self { routes, ..summary }
    }

    /// Returns `true` if both sets have the same values with the same weights.
    pub(crate) fn has_same_targets(&self, other: &Self) -> bool {
        self.values.keys().eq(other.values.keys())
            && self
                .routes
                .iter()
                .map(Route::effective_weight)
                .eq(other.routes.iter().map(Route::effective_weight))
    }

    /// Returns `true` if resolvers cannot tell the two sets apart.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self.ttl == other.ttl
            && self.is_proxied == other.is_proxied
            && self.routes == other.routes
            && self.has_same_targets(other)
    }
}

impl fmt::Display for RecordSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_SHOWN: usize = 8;
        let all: Vec<String> = if self.routes.is_empty() {
            self.values.keys().cloned().collect()
        } else {
            self.routes.iter().map(ToString::to_string).collect()
        };
        f.write_str(&all[..all.len().min(MAX_SHOWN)].join(", "))?;
        if all.len() > MAX_SHOWN {
            write!(f, " and {} more", all.len() - MAX_SHOWN)?;
        }
        if self.is_proxied { f.write_str(" (proxied)") } else { write!(f, " (TTL {})", self.ttl) }
    }
}

/// The replacement of one record set. It must fail unless the provider has `before`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
        self.before
            .iter()
            .chain(&self.after)
            .map(|set| set.values.len().max(set.routes.len()))
            .sum()
    }

    /// Returns `true` if the set has fewer records afterwards.
    pub(crate) fn shrinks(&self) -> bool {
        let count = |set: Option<&RecordSet>| set.map_or(0, |set| set.values.len());
        count(self.after.as_ref()) < count(self.before.as_ref())
    }

    /// Returns `true` unless only the TTL changes.
    pub(crate) fn moves_traffic(&self) -> bool {
        let sets = self.before.as_ref().zip(self.after.as_ref());
        sets.is_none_or(|(before, after)| !before.has_same_targets(after))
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
        match feature {
            Some(Feature::Route(route)) => {
                let RecordSet { mut routes, unsupported, .. } = std::mem::take(set);
                // Two pages may overlap.
                routes.retain(|known| *known != route);
                routes.push(route);
                *set = RecordSet { unsupported, ..RecordSet::from_routes(kind, routes) };
                return;
            }
            Some(Feature::Proxied) => set.is_proxied = true,
            Some(Feature::Unsupported(feature)) => set.unsupported = Some(feature),
            None => {}
        }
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
