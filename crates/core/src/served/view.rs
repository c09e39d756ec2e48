//! The view: the published part of the state, immutable, and published once per batch.
//!
//! Probes, DNS, the API and effects get a [`View`] and nothing else. Unchanged parts are shared
//! with the view before. So a publication costs only what changed, and so does finding the changes
//! ([`SharedMap::differences`]). DNS serves the part [`Answers`]. An agent keeps it on disk, to
//! answer after a restart without quorum.

mod name_answers;
mod sets;

pub use self::name_answers::{NameAnswers, NameTerms};
pub use self::sets::RecordSets;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::access::Rights;
use crate::alert::{AlertGroups, Alerts, Outbox};
use crate::audit::Head;
use crate::authorization::{Authorization, Authorizations};
use crate::call::HookCalls;
use crate::copied::Copied;
use crate::decision::{BlockReason, Selection, Step};
use crate::drill::Drills;
use crate::guidance::Guidance;
use crate::hosts::Hosts;
use crate::id::{
    AgentId, AgentName, BootId, CheckName, EndpointName, Epoch, GroupId, OverrideId, RegionName,
    RequestId, ResourceName, ServiceId,
};
use crate::incident::{Incidents, OutsideChanges};
use crate::name::DnsName;
use crate::objective::{Objective, Objectives};
use crate::outages::Outages;
use crate::overrides::{Override, Pause};
use crate::pauses::{PausedPart, Pauses, pauses_of};
use crate::plan::Plans;
use crate::propagation::Convergence;
use crate::quorum::{Evidence, Tally, Verdict};
use crate::readiness::PlanChecks;
use crate::regions::{Ownership, RegionGroup, ZoneOwner};
use crate::reroute::Rerouting;
use crate::resource::{Resources, Slo};
use crate::revision::{Pending, Revisions};
use crate::run::{Headrooms, Runs};
use crate::safety::{RuleBook, Shift, Situation};
use crate::sample::EndpointRole;
use crate::selection::Blocked;
use crate::shared_map::SharedMap;
use crate::sight::{RegionSight, sights};
use crate::signing::Signing;
use crate::spec::{AddressFamily, CheckKind, Record, RecordData, Service, Settings, Zone};
use crate::steer::{RegionRoutes, Ring, Shares, Steering};
use crate::time::Timestamp;
use crate::tsig::TsigKey;
use crate::ttl::Ttl;

/// Records that dynamic updates made in a zone, by name.
///
/// The records of one name are sorted by type and data.
pub type Dynamic = SharedMap<DnsName, Vec<Record>>;

/// Zones and names that DNS serves, with the log index from which they come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    /// Group that decided these answers.
    pub group: GroupId,
    /// [`Generation`](crate::Generation) of the group; a higher one outranks any index.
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
}

impl Answers {
    /// Returns these answers with other data at names of services, as offline orders give it.
    ///
    /// A name keeps its data if it no longer belongs to that service, or if the service is
    /// exclusive. No serial changes: only the group counts these.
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
            if self.names.get(name).is_some_and(fits) && !is_exclusive {
                answers.names.insert(name.clone(), Arc::new(data.clone()));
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
}

impl ZoneAnswers {
    /// Creates an unsigned zone whose services have no smaller TTL than itself.
    pub fn new(zone: Zone, serial: u32) -> Self {
        let (mname, negative_ttl) = (zone.mname().clone(), zone.soa.negative_ttl);
        Self { zone, serial, negative_ttl, mname, signing: Signing::default() }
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

/// State of one check of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckStatus {
    /// Name of the check.
    pub check: CheckName,
    /// Mark that observers send with their opinions on this check.
    pub fingerprint: u64,
    /// Verdict under this check, which may be a held one.
    pub verdict: Verdict,
    /// Count of the opinions.
    pub tally: Tally,
    /// Opinions of the observers.
    pub opinions: Vec<Evidence>,
    /// Observers that have signed their opinion of down.
    pub signed_by: Vec<AgentId>,
}

/// State of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointStatus {
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Verdict over all checks.
    pub verdict: Verdict,
    /// `true` if too few opinions are fresh, so the last verdict is kept.
    pub stale: bool,
    /// `true` if some regions see the endpoint failing, but too few for a verdict.
    pub partial: bool,
    /// Time of the verdict's last change.
    pub since: Timestamp,
    /// State of each check.
    pub checks: Vec<CheckStatus>,
    /// Role on which the observers last agreed; only an endpoint that is up has one.
    pub role: Option<EndpointRole>,
    /// `true` if the endpoint was chosen for the read name.
    pub serves_reads: bool,
}

/// State of a service, with the explanation of its last decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// Shortest TTL of any answer, from the group's settings.
    pub ttl_floor: Duration,
    /// Declaration of the service.
    pub spec: Arc<Service>,
    /// Log index of the declaration's last change.
    pub revision: u64,
    /// Epoch of the service's answer.
    pub epoch: Epoch,
    /// Present selection.
    pub selection: Selection,
    /// Time of the selection's last change.
    pub selected_at: Timestamp,
    /// Explanation of the last decision.
    pub steps: Vec<Step>,
    /// Time of the last decision.
    pub decided_at: Timestamp,
    /// Writer of an exclusive service, if it has one.
    pub authorization: Option<Arc<Authorization>>,
    /// Writer of an exclusive service, with its switchover.
    pub writer: Option<Arc<crate::writer::Writer>>,
    /// Move that a brake blocks, if any.
    pub blocked: Option<Blocked>,
    /// Times of the automatic moves within the window.
    pub moves: Vec<Timestamp>,
    /// State of each endpoint.
    pub endpoints: Vec<EndpointStatus>,
    /// TTL of the answers.
    pub ttl: Ttl,
    /// Result of the last change that was followed at name servers and resolvers.
    pub convergence: Option<Convergence>,
    /// What plans, drills and safety rules keep of the service.
    pub guidance: Guidance,
    /// Blind spots of regions, and the routes around them.
    pub rerouting: Rerouting,
    /// Resolved addresses of the host-name endpoints.
    pub hosts: Hosts,
    /// `false` at a zone apex and with `dns.flatten`.
    pub allows_cname: bool,
}

impl ServiceStatus {
    /// Returns `true` if the endpoint is a standby, and the service's name is meant for primaries.
    pub fn excludes_by_role(&self, endpoint: &EndpointStatus) -> bool {
        endpoint.role.is_some_and(EndpointRole::is_standby) && self.spec.follows_primary()
    }

    /// Returns `true` if the name is meant for primaries, and only standbys are up.
    pub fn lacks_primary(&self) -> bool {
        let best = self.endpoints.iter().filter_map(|one| one.role).min();
        best.is_some_and(EndpointRole::is_standby) && self.spec.follows_primary()
    }

    /// Returns `true` if the name gets SERVFAIL until the next writer is published.
    pub fn is_between_writers(&self) -> bool {
        self.authorization.as_ref().is_some_and(|grant| grant.active().is_none())
            || self.writer.as_ref().is_some_and(|writer| !writer.published)
    }

    /// Returns the address family whose clients get no working address, unless all is down.
    pub fn failing_family(&self) -> Option<AddressFamily> {
        self.selection.failing_family(&self.spec, &self.hosts, |name| {
            self.endpoints.iter().any(|one| {
                one.endpoint == *name
                    && (one.verdict == Verdict::Down || self.excludes_by_role(one))
            })
        })
    }

    /// Returns how each region sees an endpoint; nothing if it has only heartbeats.
    pub fn sights(&self, endpoint: &EndpointStatus) -> Vec<RegionSight> {
        let is_probed = |status: &&CheckStatus| {
            let mut declared = self.spec.checks.iter().filter(|it| it.name == status.check);
            declared.any(|check| !matches!(check.kind, CheckKind::Heartbeat(_)))
        };
        let probed = endpoint.checks.iter().filter(is_probed);
        sights(probed.map(|check| (&check.tally, &check.opinions[..])))
    }
}

/// An agent that the group has admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// Id of the agent.
    pub id: AgentId,
    /// Name of the agent.
    pub name: AgentName,
    /// Region of the agent.
    pub region: RegionName,
    /// `true` if the agent probes endpoints and counts in quorums.
    pub observer: bool,
    /// Boot that last sent a report; `None` while the agent is silent.
    pub heard: Option<BootId>,
}

/// State of a zone that is copied from primaries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyStatus {
    /// The served copy.
    pub copied: Option<Arc<Copied>>,
    /// Reason why there was no newer copy for long, and the records that the copy lacks.
    pub stale: Option<String>,
}

/// The published part of the state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct View {
    /// Answers that DNS serves.
    pub answers: Arc<Answers>,
    /// Services by id.
    pub services: SharedMap<ServiceId, Arc<ServiceStatus>>,
    /// Declared zones by apex, with the log index of their last change.
    pub zones: SharedMap<DnsName, (Arc<Zone>, u64)>,
    /// Zones with primaries, once a copy succeeded or failed for long.
    pub copies: SharedMap<DnsName, Arc<CopyStatus>>,
    /// Records that dynamic updates made, by zone; zones without any are absent.
    pub dynamic: SharedMap<DnsName, Dynamic>,
    /// Declared resources.
    pub resources: Resources,
    /// Rights that follow from roles and bindings.
    pub rights: Arc<Rights>,
    /// Day on which each binding was last used, or changed before logic version 8.
    pub bindings_used: Arc<BTreeMap<ResourceName, Timestamp>>,
    /// Requests for access, and the lockdown.
    pub elevations: Arc<crate::elevation::Elevations>,
    /// Sealing keys of the agents, and the one that seals.
    pub sealing: Arc<crate::sealing::SealingState>,
    /// What this region group has from the global group.
    pub inheritance: Option<Arc<crate::heritage::Inheritance>>,
    /// Keys of each signed zone, also of one that has no copy to serve yet.
    pub zone_keys: SharedMap<DnsName, Vec<crate::signing::ZoneKey>>,
    /// Revoked certificates and join tokens.
    pub credentials: Arc<crate::credentials::Credentials>,
    /// Revisions of each declaration, by a name such as `service/shop`.
    pub revisions: SharedMap<String, Revisions>,
    /// Owner of the set to which a declaration belongs, if it has one.
    pub owners: SharedMap<String, String>,
    /// Provisional changes that wait for confirmation, by the request id of their run.
    pub pending: Arc<BTreeMap<RequestId, Pending>>,
    /// Admitted agents by id.
    pub agents: Arc<BTreeMap<AgentId, Agent>>,
    /// Roles of the agents that do not have all.
    pub roles: Arc<BTreeMap<AgentId, crate::roles::AgentRoles>>,
    /// Ids of the group's members.
    pub members: Arc<BTreeSet<AgentId>>,
    /// Ids of the group's voters.
    pub voters: Arc<BTreeSet<AgentId>>,
    /// Number that changes whenever a member leaves the group.
    pub members_left: u64,
    /// Writers of exclusive services.
    pub authorizations: Authorizations,
    /// Overrides in force by id.
    pub overrides: Arc<BTreeMap<OverrideId, Override>>,
    /// Pause in force, if any.
    pub pause: Option<Pause>,
    /// The group's settings.
    pub settings: Settings,
    /// Head of the audit chain.
    pub audit: Option<Head>,
    /// Last leader's term and id.
    pub term: Option<(u64, AgentId)>,
    /// End of the warm-up, before which no automatic move happens.
    pub warm_up_until: Timestamp,
    /// Alerts that fire, and those that ended a short while ago.
    pub alerts: Alerts,
    /// Notices that the leader sends, and what each receiver knows.
    pub outbox: Arc<Outbox>,
    /// Last notices about each group of alerts.
    pub groups: AlertGroups,
    /// Times of all declared windows and freezes.
    pub plans: Plans,
    /// Open incidents, and the last closed ones.
    pub incidents: Incidents,
    /// Retention of audit records.
    pub retention: Arc<crate::retention::Retention>,
    /// Record of scheduled backups.
    pub backups: Arc<crate::backups::BackupLedger>,
    /// Runs and schedules of drills.
    pub drills: Arc<Drills>,
    /// Latest changes from outside.
    pub changes: Arc<OutsideChanges>,
    /// Outages of each service on the last days.
    pub outages: SharedMap<ServiceId, Arc<Outages>>,
    /// Pauses of regions and services in force.
    pub pauses: Pauses,
    /// Outages of each journey on the last days.
    pub journeys: SharedMap<ResourceName, Arc<Outages>>,
    /// Objectives with their ledgers.
    pub objectives: Objectives,
    /// Open calls of hooks, and the latest tests.
    pub calls: HookCalls,
    /// Open runs of recovery plans, and the last ones that ended.
    pub runs: Runs,
    /// Marks of spools and of offline orders.
    pub offline: crate::offline::OfflineMarks,
    /// Last reported headroom of pools.
    pub headroom: Headrooms,
    /// Readiness of recovery plans.
    pub readiness: PlanChecks,
    /// Register of region groups; empty in a region group.
    pub region_groups: Arc<BTreeMap<RegionName, RegionGroup>>,
    /// Owners of zones, and the releases under way.
    pub ownership: Arc<Ownership>,
}

impl View {
    /// Returns the generation in the fencing tokens of a service, or else that of the group.
    pub fn generation_of(&self, id: Option<&ServiceId>) -> u64 {
        let writer = id.and_then(|id| Some(self.services.get(id)?.writer.as_ref()?.generation));
        let grant = id.and_then(|id| Some(self.authorizations.get(id)?.generation));
        self.answers.generation.max(writer.max(grant).unwrap_or_default())
    }

    /// Returns the roles of an agent: all, until it has declared others.
    pub fn roles_of(&self, agent: AgentId) -> crate::roles::AgentRoles {
        self.roles.get(&agent).copied().unwrap_or_default()
    }

    /// Returns the declaration of an objective.
    pub fn slo(&self, name: &ResourceName) -> Option<&Slo> {
        Slo::named(&self.resources, name)
    }

    /// Returns the objectives of a service, each with its name and its declaration.
    pub fn objectives_of<'a>(
        &'a self,
        id: &'a ServiceId,
    ) -> impl Iterator<Item = (&'a ResourceName, &'a Slo, &'a Objective)> {
        let own = self.objectives.iter().filter(move |(_, one)| one.terms.service == *id);
        own.filter_map(|(name, objective)| Some((name, self.slo(name)?, &**objective)))
    }

    /// Returns the pause that holds a service for longest, with its part unless it is the whole
    /// group.
    pub fn pause_of(&self, id: &ServiceId) -> Option<(Option<&PausedPart>, &Pause)> {
        let service = &self.services.get(id)?.spec;
        let pauses = pauses_of((self.pause.as_ref(), &self.pauses), service);
        pauses.max_by_key(|(_, pause)| pause.expires_at)
    }

    /// Returns the command that lifts a brake of a service, with the word `SERVICE` for its id.
    pub fn lifts(&self, id: &ServiceId, brake: BlockReason) -> String {
        match self.pause_of(id) {
            Some((Some(part), _)) if brake == BlockReason::Paused => {
                alloc::format!("holdfast resume {} --reason …", part.arguments())
            }
            _ if brake.is_declared_hold() => self.lifts_hold(id, brake),
            _ => brake.next_step().into(),
        }
    }

    /// Returns the command that lifts a declared hold, with the pool and the rule in it.
    fn lifts_hold(&self, id: &ServiceId, brake: BlockReason) -> String {
        let Some(status) = self.services.get(id) else { return brake.next_step().into() };
        let wanted = status
            .blocked
            .as_ref()
            .and_then(|blocked| status.selection.destination(&blocked.wanted));
        let step = brake.next_step().replace("POOL", wanted.map_or("POOL", |pool| pool.as_str()));
        match self.situation(id).and_then(|it| it.allows(Shift::Move, &[]).err()) {
            Some(refusal) => step.replace("RULE", refusal.rule.as_str()),
            None => step,
        }
    }

    /// Returns what safety rules look at; `None` if there is no such service.
    pub(crate) fn situation(&self, id: &ServiceId) -> Option<Situation<'_>> {
        let status = self.services.get(id)?;
        let orders = self.overrides.values().filter(|order| order.service == *id);
        let book = RuleBook::of(&self.resources);
        Some(Situation {
            spec: &status.spec,
            selection: &status.selection,
            logic_version: self.answers.logic_version,
            guidance: &status.guidance,
            verdicts: status.endpoints.iter().map(|one| (&one.endpoint, one.verdict)).collect(),
            orders: orders.map(|order| &order.order).collect(),
            rules: book.covering(&status.spec, (&self.resources, &self.owners)),
            paused_until: self.pause_of(id).map(|(_, pause)| pause.expires_at),
            at: self.answers.at,
        })
    }
}
