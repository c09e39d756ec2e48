//! Region groups, and the owner of each zone.
//!
//! The global group keeps the register of region groups. Each zone has one owner, and moves only
//! between the global group and a region group:
//!
//! ```text
//! old group   Release ─▶ frozen, still served ─────────────────────▶ Learn ─▶ forgotten, or resumed
//!                └─ proof + parcel ─▶ courier ─┐                       ▲
//! new group                                    └▶ Acquire ─▶ owned ────┤
//!                                                    └─────▶ declined ─┘
//! ```
//!
//! Invariants: an owner epoch has one owner. A group that has released a zone decides for it again
//! only at a higher epoch. So the old group cannot cancel a release: the new one declines it, which
//! gives the zone back at the next epoch. Of two entries about an apex, the higher epoch holds.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use holdfast_failover::answers::ZoneOwner;
use holdfast_types::hash::Hash;
use holdfast_types::id::{AgentId, GroupId, RegionName, ServiceId};
use holdfast_types::logic_version::ZONE_MOVE_SERVICES;
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Name of the global group for people; no region group can have it.
pub const GLOBAL_NAME: &str = "global";

/// Stands for the receiver in the dry run of a release to a group that does not exist yet.
pub const FUTURE_GROUP: GroupId = GroupId(0);

/// Entry of a region group in the register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionGroup {
    /// Id of the group, which is never used again.
    pub id: GroupId,
    /// Region whose agents are the members.
    pub region: RegionName,
    /// Members of the region at the founding.
    pub founders: BTreeSet<AgentId>,
    /// Number of the founding: 1, and higher when the group is founded anew.
    pub founding: u64,
    /// Time of the founding.
    pub since: Timestamp,
    /// The founders that vote, as the global group knew them then; the first log entry names them.
    pub first_voters: BTreeMap<AgentId, crate::cluster::membership::Member>,
}

impl RegionGroup {
    /// Returns how many of so many agents get a vote: an odd number, and five at most.
    pub fn votes_among(candidates: usize) -> usize {
        let most = candidates.min(5);
        if most.is_multiple_of(2) { most.saturating_sub(1) } else { most }
    }
}

/// A change of the register of region groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegionChange {
    /// Founds a group with the present members of a region.
    Add {
        /// The region.
        region: RegionName,
    },
    /// Removes a group; refused while it owns or receives a zone.
    Remove {
        /// The region.
        region: RegionName,
    },
    /// Founds a lost group anew, empty and under the same id.
    ///
    /// It is refused while most of the lost group's voters are still members.
    Refound {
        /// The region.
        region: RegionName,
    },
    /// Records the voters of a group, as its leader reports them.
    NoteVoters {
        /// The region.
        region: RegionName,
        /// Founding to which the voters belong.
        founding: u64,
        /// The voters.
        voters: BTreeSet<AgentId>,
    },
}

impl RegionChange {
    /// Name of the command in metrics, logs and the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Add { .. } => "add_region",
            Self::Remove { .. } => "remove_region",
            Self::Refound { .. } => "refound_region",
            Self::NoteVoters { .. } => "note_region_voters",
        }
    }
}

/// Proof that a group has committed the release of an apex.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseProof {
    /// Group that released the apex.
    pub from: GroupId,
    /// Generation of that group.
    pub generation: u64,
    /// Log index of the release.
    pub index: u64,
    /// The apex.
    pub apex: DnsName,
    /// The only group that may acquire it.
    pub to: GroupId,
    /// Owner epoch of that group.
    pub epoch: u64,
    /// SHA-256 of the parcel's bytes.
    pub parcel: Hash,
}

/// A zone with all that decides its answers, in the stored encoding.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parcel {
    /// Logic version of the encoding.
    pub version: u32,
    /// The encoded content.
    pub bytes: Arc<Vec<u8>>,
}

impl Parcel {
    /// Most bytes of a parcel, which travels in one log entry.
    pub const MOST_BYTES: usize = 2 << 20;
}

impl fmt::Debug for Parcel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Parcel({}, version {})", Hash::of(&self.bytes), self.version)
    }
}

/// A release whose outcome the old group has not learnt yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneRelease {
    /// The proof.
    pub proof: ReleaseProof,
    /// The zone at the release.
    pub parcel: Parcel,
    /// Time of the release.
    pub since: Timestamp,
}

/// A step in the move of a zone from one group to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZoneMove {
    /// Freezes a zone, or an apex that is not declared, and offers it to another group.
    Release {
        /// The apex.
        apex: DnsName,
        /// The new owner.
        to: GroupId,
    },
    /// Takes a released zone, or declines it if it does not fit.
    Acquire {
        /// Proof of the release.
        proof: ReleaseProof,
        /// The zone.
        parcel: Parcel,
    },
    /// Takes over the committed entry of the other group, unless it is older.
    ///
    /// The group forgets a zone that is another's, and resumes one that is its own.
    Learn {
        /// The apex.
        apex: DnsName,
        /// Owner in that entry.
        owner: GroupId,
        /// Owner epoch in that entry.
        epoch: u64,
        /// Reason for which the other group declined the zone; empty if it did not.
        declined: String,
    },
    /// Takes an apex back from the group of a region that has no members any more.
    Reclaim {
        /// The apex.
        apex: DnsName,
    },
}

impl ZoneMove {
    /// Name of the command in metrics, logs and the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Release { .. } => "release_zone",
            Self::Acquire { .. } => "acquire_zone",
            Self::Learn { .. } => "learn_zone_owner",
            Self::Reclaim { .. } => "reclaim_zone",
        }
    }
}

/// All that a group stores about groups and owners; empty until a region has a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The register; empty in a region group.
    pub groups: Arc<BTreeMap<RegionName, RegionGroup>>,
    /// Highest id that a region group has had.
    pub last_group: u32,
    /// Voters that the leader of each region group last reported.
    pub voters: BTreeMap<RegionName, BTreeSet<AgentId>>,
    /// Owner of each apex that has moved.
    pub owners: Arc<BTreeMap<DnsName, ZoneOwner>>,
    /// Zones that are frozen here, by apex.
    pub releases: BTreeMap<DnsName, ZoneRelease>,
    /// Reason for which the last move of an apex was declined, if it was.
    pub declined: BTreeMap<DnsName, String>,
    /// Difference by which epochs of services and ids of overrides are ahead of the log index.
    pub lead: u64,
    /// Services whose pause arrived with their zone, in place of the pause of a region or (`None`) of
    /// all services. Resuming that scope ends it.
    pub carried_pauses: BTreeMap<ServiceId, Option<RegionName>>,
}

impl Ownership {
    /// Most apexes whose owners a group remembers.
    pub const MOST_OWNERS: usize = 10_000;
    /// Most zones that are frozen in a group at once.
    pub const MOST_RELEASES: usize = 8;

    /// Returns the entry at or above a name that has the highest epoch, with its apex.
    ///
    /// No entry is ever removed, so that no old proof counts again.
    pub fn owner_of(&self, name: &DnsName) -> Option<(&DnsName, &ZoneOwner)> {
        if self.owners.is_empty() {
            return None;
        }
        let above = core::iter::successors(Some(name.clone()), DnsName::parent);
        above.filter_map(|apex| self.owners.get_key_value(&apex)).max_by_key(|(_, one)| one.epoch)
    }

    /// Returns `true` if a region group owns a zone at exactly this name, or is about to.
    pub(crate) fn is_region_apex(&self, name: &DnsName) -> bool {
        self.releases.contains_key(name)
            || self
                .owner_of(name)
                .is_some_and(|(at, owner)| at == name && owner.group.is_regional())
    }

    /// Returns the last owner epoch of an apex that this group knows, or has given out.
    pub fn last_epoch(&self, apex: &DnsName) -> Option<u64> {
        let released = self.releases.get(apex).map(|release| release.proof.epoch);
        released.max(self.owners.get(apex).map(|owner| owner.epoch))
    }

    /// Returns the highest owner epoch of an apex, and of those above and below it.
    pub fn highest_epoch(&self, apex: &DnsName) -> u64 {
        let above = core::iter::successors(apex.parent(), DnsName::parent);
        let below = self.owners.range(apex.clone()..).map(|(other, _)| other);
        let below = below.take_while(|other| other.is_within(apex)).cloned();
        above.chain(below).filter_map(|other| self.last_epoch(&other)).max().unwrap_or(0)
    }

    /// Returns `true` if the entry of another group replaces what this one knows.
    pub fn is_news(&self, apex: &DnsName, owner: GroupId, epoch: u64) -> bool {
        match (self.releases.get(apex), self.owners.get(apex)) {
            (Some(ZoneRelease { proof, .. }), _) => {
                epoch > proof.epoch || (epoch == proof.epoch && owner == proof.to)
            }
            (None, known) => epoch > known.map_or(0, |known| known.epoch),
        }
    }

    /// Returns the release that freezes a name.
    pub fn release_of(&self, name: &DnsName) -> Option<&ZoneRelease> {
        self.releases.values().find(|release| name.is_within(&release.proof.apex))
    }

    /// Returns the entry of a region group.
    pub fn group(&self, id: GroupId) -> Option<&RegionGroup> {
        self.groups.values().find(|group| group.id == id)
    }

    /// Returns the name of a group for people, or its number if this group does not know it.
    pub fn name_of(&self, id: GroupId) -> String {
        match self.group(id) {
            Some(group) => group.region.to_string(),
            None if id.is_regional() => id.0.to_string(),
            None => GLOBAL_NAME.into(),
        }
    }
}

/// Kind of a change of groups or owners.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnershipStep {
    /// A region got a group.
    RegionAdded,
    /// The group of a region was removed.
    RegionRemoved,
    /// The group of a region was founded anew.
    RegionRefounded,
    /// This group froze a zone and offered it to another.
    ZoneReleased,
    /// This group took a zone.
    ZoneAcquired,
    /// This group gave a released zone back.
    ZoneDeclined,
    /// This group dropped a zone that another owns.
    ZoneForgotten,
    /// This group learnt that it owns a zone at a higher epoch.
    ZoneResumed,
    /// This group took an apex back from a region without members.
    ZoneReclaimed,
    /// The record's service was frozen with its zone.
    ServiceReleased,
    /// This group decides for the record's service from now on; the note is a [`ServiceStanding`].
    ServiceAcquired,
    /// This group dropped the record's service with its zone.
    ServiceForgotten,
}

impl OwnershipStep {
    /// Logic version from which a move records a step for each service, which reports follow.
    pub const NAMES_SERVICES: u32 = ZONE_MOVE_SERVICES;

    /// Returns `true` for the steps that are recorded for each service of a zone.
    pub fn is_of_service(self) -> bool {
        matches!(self, Self::ServiceReleased | Self::ServiceAcquired | Self::ServiceForgotten)
    }
}

/// How a service stands when a group takes it over, which no earlier record of that group says.
///
/// Its words are `serves e1 e2; down e1`, with `refuses` for `serves` if queries are refused. They
/// are hashed, so they never change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceStanding {
    /// Endpoints of the selection.
    pub served: Vec<holdfast_types::id::EndpointName>,
    /// `true` if the selection refuses queries.
    pub refused: bool,
    /// Endpoints whose verdict is down.
    pub down: Vec<holdfast_types::id::EndpointName>,
}

impl ServiceStanding {
    /// Parses the note of a stored ownership event, which has no fields for these values.
    pub fn read(words: &str) -> Option<Self> {
        let (selection, down) = words.split_once("; down")?;
        let refusing = selection.strip_prefix("refuses");
        let served = refusing.or(selection.strip_prefix("serves"))?;
        let names = |list: &str| -> Option<Vec<holdfast_types::id::EndpointName>> {
            list.split_whitespace().map(|name| name.parse().ok()).collect()
        };
        Some(Self { served: names(served)?, refused: refusing.is_some(), down: names(down)? })
    }
}

impl fmt::Display for ServiceStanding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.refused { "refuses" } else { "serves" })?;
        self.served.iter().try_for_each(|name| write!(f, " {name}"))?;
        f.write_str("; down")?;
        self.down.iter().try_for_each(|name| write!(f, " {name}"))
    }
}

/// A change of groups or owners, as the audit chain records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnershipNews {
    /// What happened.
    pub step: OwnershipStep,
    /// Name of the region's group, or of the other group of a move; may be empty.
    pub group: String,
    /// Apex of the zone; empty for a change of the register.
    pub zone: String,
    /// Owner epoch of the zone, or the founding of the group.
    pub number: u64,
    /// Hash of the parcel, the reason of a refusal, or the founders; may be empty.
    pub note: String,
}

impl OwnershipNews {
    /// Kind of the event.
    pub fn kind(&self) -> &'static str {
        match self.step {
            OwnershipStep::RegionAdded => "region.added",
            OwnershipStep::RegionRemoved => "region.removed",
            OwnershipStep::RegionRefounded => "region.refounded",
            OwnershipStep::ZoneReleased => "zone.released",
            OwnershipStep::ZoneAcquired => "zone.acquired",
            OwnershipStep::ZoneDeclined => "zone.declined",
            OwnershipStep::ZoneForgotten => "zone.forgotten",
            OwnershipStep::ZoneResumed => "zone.resumed",
            OwnershipStep::ZoneReclaimed => "zone.reclaimed",
            OwnershipStep::ServiceReleased => "service.released",
            OwnershipStep::ServiceAcquired => "service.acquired",
            OwnershipStep::ServiceForgotten => "service.forgotten",
        }
    }

    /// Returns the change as a sentence without its full stop.
    pub fn told(&self) -> String {
        let Self { step, group, zone, number, note } = self;
        let what = match step {
            OwnershipStep::RegionAdded => return format!("region {group} got a group ({note})"),
            OwnershipStep::RegionRemoved => return format!("group {group} was removed"),
            OwnershipStep::RegionRefounded => {
                return format!("group {group} was founded anew ({note})");
            }
            OwnershipStep::ZoneReleased => format!("was released to group {group}"),
            OwnershipStep::ZoneAcquired => format!("was acquired from group {group}"),
            OwnershipStep::ZoneDeclined => format!("was given back to group {group}"),
            OwnershipStep::ZoneForgotten => format!("belongs to group {group}"),
            OwnershipStep::ZoneResumed => "belongs to this group".into(),
            OwnershipStep::ZoneReclaimed => format!("was taken back from the lost group {group}"),
            OwnershipStep::ServiceReleased => format!("takes the service to group {group}"),
            OwnershipStep::ServiceAcquired => "brings the service to this group".into(),
            OwnershipStep::ServiceForgotten => format!("took the service to group {group}"),
        };
        // No endpoint follows the last word if none is down.
        let note = note.strip_suffix("; down").filter(|_| step.is_of_service()).unwrap_or(note);
        let colon = if note.is_empty() { "" } else { ": " };
        format!("zone {zone} {what} at owner epoch {number}{colon}{note}")
    }
}
