//! The zones, names and record sets that DNS serves.
//!
//! An agent keeps [`Answers`] on disk, to answer after a restart without quorum.

mod name_answers;
mod sets;

pub use self::name_answers::{NameAnswers, NameTerms};
pub use self::sets::RecordSets;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::{Epoch, GroupId, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{RecordData, Zone};
use holdfast_types::time::Timestamp;
use holdfast_types::zone::signing::Signing;
use holdfast_types::zone::tsig::TsigKey;
use serde::{Deserialize, Serialize};

use crate::status::ServiceStatus;
use crate::steer::{RegionRoutes, Ring, Shares, Steering};

/// Zones and names that DNS serves, with the log index from which they come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    /// Group that decided these answers.
    pub group: GroupId,
    /// [`Generation`](holdfast_types::Generation) of the group; a higher one outranks any index.
    pub generation: u64,
    /// Log index of the last entry that these answers include.
    pub index: u64,
    /// The group's time at that index.
    pub at: Timestamp,
    /// Logic version in force, which decides which parts are written; 0 after reading a file.
    pub logic_version: u32,
    /// TSIG keys by name.
    pub tsig_keys: Arc<BTreeMap<DnsName, TsigKey>>,
    /// Zones by apex.
    pub zones: SharedMap<DnsName, Arc<ZoneAnswers>>,
    /// Every name with data, in canonical order.
    pub names: SharedMap<DnsName, Arc<NameAnswers>>,
    /// What this group knows of the owner of each apex that has moved.
    pub owners: Arc<BTreeMap<DnsName, ZoneOwner>>,
    /// Data that the names of external services would have; DNS never answers from it.
    pub external: SharedMap<DnsName, Arc<NameAnswers>>,
}

impl Answers {
    /// Returns the data at a name of a service, whether DNS answers it or the service is external.
    pub fn of_service(&self, name: &DnsName) -> Option<&Arc<NameAnswers>> {
        self.external.get(name).or_else(|| self.names.get(name))
    }

    /// Returns the epoch of the service that DNS answers at a name; 0 if there is none.
    pub fn epoch_for_name(&self, name: &DnsName) -> Epoch {
        let Some(here) = self.names.get(name) else { return Epoch::default() };
        if here.service.is_none() || here.epoch != Epoch::default() {
            return here.epoch;
        }
        // The name of an endpoint is directly below that of its service.
        name.parent().and_then(|own| self.names.get(&own)).map_or(here.epoch, |own| own.epoch)
    }

    /// Returns these answers with other data at names of services, as offline orders give it.
    ///
    /// A name keeps its data if it no longer belongs to that service, or if the service is
    /// exclusive. No serial changes.
    pub fn overlaid(
        &self,
        names: &[(DnsName, NameAnswers)],
        services: &SharedMap<ServiceId, Arc<ServiceStatus>>,
    ) -> Self {
        let mut answers = self.clone();
        for (name, data) in names {
            let status = data.service.as_ref().and_then(|id| services.get(id));
            let fits = |at: &Arc<NameAnswers>| at.service == data.service && at.lease.is_none();
            let is_exclusive = status.is_some_and(|status| status.spec.is_exclusive());
            for names in [&mut answers.names, &mut answers.external] {
                if names.get(name).is_some_and(fits) && !is_exclusive {
                    names.insert(name.clone(), Arc::new(data.clone()));
                }
            }
        }
        answers
    }
}

/// Data of a zone that its answers need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneAnswers {
    /// Declaration of the zone, without its static records.
    pub zone: Zone,
    /// Serial in the SOA: the log index of the zone's last change, in 32 bits.
    pub serial: u32,
    /// TTL of negative answers.
    ///
    /// It is at most the declared one, and at most the smallest TTL of the zone's services.
    pub negative_ttl: Duration,
    /// Primary server in the SOA (MNAME).
    pub mname: DnsName,
    /// Keys that sign the zone.
    pub signing: Signing,
    /// Number of resynchronizations of secondaries. No incremental transfer spans one.
    pub resyncs: u32,
}

impl ZoneAnswers {
    /// Creates an unsigned zone whose services have no smaller TTL than itself.
    pub fn new(zone: Zone, serial: u32) -> Self {
        let (mname, negative_ttl) = (zone.mname().clone(), zone.soa.negative_ttl);
        Self { zone, serial, negative_ttl, mname, signing: Signing::default(), resyncs: 0 }
    }
}

/// Method by which an answer is chosen from the records of a set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pick {
    /// All records in this order.
    All,
    /// Up to this many records, starting at a rotating place.
    Rotate(u8),
    /// One record, by weight.
    Weighted(Shares),
    /// One record, the same for each client network.
    Sticky(Ring),
    /// Records by the client's place or by measured latency.
    Steered(Arc<Steering>),
    /// Other records for the clients of regions that cannot reach the usual ones.
    Rerouted(Arc<RegionRoutes>),
}

/// Records of one type at one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordSet {
    /// TTL of the records.
    pub ttl: Duration,
    /// Method by which an answer is chosen from the records.
    pub pick: Pick,
    /// Records with their weights; all of one type, at least one.
    pub records: Vec<(RecordData, u32)>,
}

/// What a group knows of the owner of an apex.
///
/// A release does not change it: the old group stays the owner of the frozen zone until it learns
/// the outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneOwner {
    /// Group that owns the apex.
    pub group: GroupId,
    /// Owner epoch; 0 for an apex that has never left the global group.
    pub epoch: u64,
    /// `true` if this group's answers have the zone's data at `epoch`.
    ///
    /// It is `false` in the owner itself if the data was lost, until the zone is declared again.
    pub held: bool,
}
