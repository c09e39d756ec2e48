//! The two kinds of TXT records that Holdfast keeps in a provider's zone.
//!
//! ```text
//! _holdfast.NAME        "holdfast owner=prod"                                     marks one name
//! _holdfast-HASH.ZONE   "holdfast owner=prod generation=0 index=812 sequence=7"   fences all writes
//! ```
//!
//! Each owner has its own fence, so clusters that share a zone do not disturb each other.

use data_encoding::HEXLOWER;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use sha2::{Digest as _, Sha256};

use crate::desired::Position;
use crate::records::{Change, Kind, RecordSet, Zone};

const PREFIX: &str = "holdfast owner=";
/// TTL of both kinds, which every provider accepts. Holdfast never reads them through a resolver.
const TTL: u32 = 300;

/// The identity under which one cluster writes to one zone.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    name: String,
    pub(crate) fence: DnsName,
}

/// What the marker of a name says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Marker<'a> {
    Absent,
    Own,
    Foreign(&'a str),
}

impl Owner {
    /// `cluster` is the owner unless the provider names one. Errors: the zone's name is too long.
    pub(crate) fn new(provider: &DnsProvider, cluster: &str) -> Result<Self, String> {
        let name = if provider.owner.is_empty() { cluster } else { &provider.owner };
        let name = name.replace(|character| !DnsProvider::fits_owner(character), "_");
        let label = format!("_holdfast-{}", HEXLOWER.encode(&Sha256::digest(&name)[..6]));
        let fence = provider.zone.child(&label);
        let fence = fence
            .map_err(|_| "the zone's name is too long to add Holdfast's ownership TXT record")?;
        Ok(Self { name, fence })
    }

    /// Returns the name of a name's marker; `None` if that would be too long.
    pub(crate) fn marker_name(name: &DnsName) -> Option<DnsName> {
        name.child("_holdfast").ok()
    }

    pub(crate) fn marker<'a>(&self, zone: &'a Zone, marker: &DnsName) -> Marker<'a> {
        let Some(set) = zone.get(marker, Kind::Txt) else { return Marker::Absent };
        let mut owners = set.values.keys().map(|text| text.strip_prefix(PREFIX).unwrap_or(text));
        owners.find(|owner| *owner != self.name).map_or(Marker::Own, Marker::Foreign)
    }

    /// Returns `true` if a name has this owner's marker.
    pub(crate) fn owns(&self, zone: &Zone, name: &DnsName) -> bool {
        Self::marker_name(name).is_some_and(|marker| self.marker(zone, &marker) == Marker::Own)
    }

    /// Returns the names that have a marker of any owner.
    pub(crate) fn marked(zone: &Zone) -> impl Iterator<Item = DnsName> {
        zone.names().filter_map(Self::name_from_ownership_marker)
    }

    /// Returns the name that a marker belongs to; `None` if this is not the name of a marker.
    pub(crate) fn name_from_ownership_marker(marker: &DnsName) -> Option<DnsName> {
        if marker.as_str().starts_with("_holdfast.") { marker.parent() } else { None }
    }

    /// Returns the change that creates a marker.
    pub(crate) fn claim(&self, marker: DnsName) -> Change {
        let after = Some(RecordSet::new(TTL, [format!("{PREFIX}{}", self.name)]));
        Change { name: marker, kind: Kind::Txt, before: None, after }
    }

    pub(crate) fn fence_in<'a>(&self, zone: &'a Zone) -> Option<&'a RecordSet> {
        zone.get(&self.fence, Kind::Txt)
    }

    /// Returns the change that advances the fence. Errors: it is already beyond this position.
    pub(crate) fn advance(&self, zone: &Zone, to: Position) -> Result<Change, String> {
        let before = self.fence_in(zone).cloned();
        // Cloudflare lets two leaders each create a first fence.
        let stamps = before.iter().flat_map(|set| set.values.keys()).filter_map(|it| stamp(it));
        let (position, sequence) = stamps.max().unwrap_or_default();
        if position > to {
            return Err(format!(
                "the zone was written at generation {}, index {}, which is ahead of this cluster; \
                 if another cluster is also owner {}, set a different `owner` in one of them, and \
                 if that cluster is gone, delete the TXT record {}",
                position.generation, position.index, self.name, self.fence
            ));
        }
        let text = format!(
            "{PREFIX}{} generation={} index={} sequence={}",
            self.name,
            to.generation,
            to.index,
            sequence.wrapping_add(1)
        );
        let after = Some(RecordSet::new(TTL, [text]));
        Ok(Change { name: self.fence.clone(), kind: Kind::Txt, before, after })
    }
}

/// Reads the position and sequence number in a fence.
pub(crate) fn stamp(text: &str) -> Option<(Position, u64)> {
    let number = |key: &str| -> Option<u64> {
        text.split(' ').find_map(|word| word.strip_prefix(key))?.parse().ok()
    };
    let position = Position { generation: number("generation=")?, index: number("index=")? };
    Some((position, number("sequence=")?))
}
