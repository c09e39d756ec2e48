//! Snapshot: all replicated data, which snapshots store and the state hash covers.
//!
//! Derived data (indexes, views) is not included. So restoring a snapshot and replaying the rest of
//! the log gives the same bytes as replaying everything. Large collections are shared with the copy
//! from which a snapshot is written, so making that copy blocks nobody.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Selection, Step};
use holdfast_failover::delivery::{Delivery, FailingProviders};
use holdfast_failover::flapping::Flaps;
use holdfast_failover::host_names::Hosts;
use holdfast_failover::observation::Target;
pub use holdfast_failover::opinions::OpinionState;
use holdfast_failover::opinions::Opinions;
use holdfast_failover::outages::Outages;
use holdfast_failover::overrides::{Override, Pause};
use holdfast_failover::pauses::Pauses;
use holdfast_failover::placement::Guidance;
use holdfast_failover::propagation::Convergence;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::registration::RegistrationLeases;
use holdfast_failover::removals::Removals;
use holdfast_failover::reroute::Rerouting;
use holdfast_failover::sample::EndpointRole;
use holdfast_failover::selection::{Automatic, Blocked, Departures};
use holdfast_failover::shadow::ShadowComparison;
use holdfast_failover::status::Agent;
use holdfast_failover::ttl::Ttl;
use holdfast_failover::writer_lease::Authorizations;
use holdfast_ops::alert::{AgentConditions, AlertGroups, Alerts, Outbox};
use holdfast_ops::incident::{Incidents, OutsideChanges};
use holdfast_ops::resource::Resources;
use holdfast_ops::slo::Objectives;
use holdfast_types::id::{
    AgentId, BootId, CheckName, EndpointName, Epoch, GroupId, OverrideId, RequestId, ResourceName,
    ServiceId,
};
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::small_map::SmallMap;
use holdfast_types::sparse::Sparse;
use holdfast_types::spec::{Record, Service, Settings, Zone};
use holdfast_types::time::{Timestamp, for_certain};
use holdfast_types::zone::copied::{Copied, is_newer};
use holdfast_types::zone::signing::Signing;
use holdfast_types::zone::tsig::TsigKey;
use serde::{Deserialize, Serialize};

use crate::StoredReply;
use crate::access::credentials::Credentials;
use crate::audit::chain::Head;
use crate::audit::retention::Retention;
use crate::cluster::membership::Membership;
use crate::failover::offline_override::OfflineMarks;
use crate::recovery::drill::Drills;
use crate::recovery::hook_call::HookCalls;
use crate::recovery::readiness::PlanChecks;
use crate::recovery::run::{Headrooms, Runs};
use crate::resources::revision::{Pending, Revisions};
use crate::resources::window_schedule::Plans;
use crate::view::Dynamic;

/// All replicated data of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Id of the group.
    pub group: GroupId,
    /// Generation of the group, which grows with each recovery by force.
    pub generation: u64,
    /// Index of the last applied entry.
    pub index: u64,
    /// The group's time.
    pub at: Timestamp,
    /// Logic version in force.
    pub logic_version: u32,
    /// The group's settings.
    pub settings: Settings,
    /// Last leader's term and id.
    pub term: Option<(u64, AgentId)>,
    /// End of the warm-up, before which no automatic move happens.
    pub warm_up_until: Timestamp,
    /// Pause in force, if any.
    pub pause: Option<Pause>,
    /// Head of the audit chain.
    pub audit: Head,
    /// Members of the group, as Raft's log names them.
    pub membership: Membership,
    /// Admitted agents by id.
    pub agents: BTreeMap<AgentId, AgentState>,
    /// Zones by apex.
    pub zones: BTreeMap<DnsName, ZoneState>,
    /// Time until which caches may hold data of a deleted zone, by apex.
    pub deleted_zones: BTreeMap<DnsName, Timestamp>,
    /// TSIG keys by name.
    pub tsig_keys: Arc<BTreeMap<DnsName, TsigKey>>,
    /// Services by id.
    pub services: SharedMap<ServiceId, Arc<ServiceState>>,
    /// Overrides in force by id.
    pub overrides: BTreeMap<OverrideId, Override>,
    /// Times of all automatic moves within the group's window, oldest first.
    pub moves: VecDeque<Timestamp>,
    /// Results of remembered requests, by request id.
    pub replies: SharedMap<RequestId, StoredReply>,
    /// Remembered requests except those below, oldest first.
    pub reply_order: VecDeque<(Timestamp, RequestId)>,
    /// Remembered dynamic updates and reports of events, oldest first.
    pub update_order: VecDeque<(Timestamp, RequestId)>,
    /// Declared resources.
    pub resources: Resources,
    /// Day on which each binding was last used, or changed before logic version 8.
    pub bindings_used: Arc<BTreeMap<ResourceName, Timestamp>>,
    /// Revisions of each declaration, by a name such as `service/shop`.
    pub revisions: SharedMap<String, Revisions>,
    /// Owner of the set to which a declaration belongs, if it has one.
    pub owners: SharedMap<String, String>,
    /// Provisional changes that wait for confirmation, by the request id of their run.
    pub pending: Arc<BTreeMap<RequestId, Pending>>,
    /// Last serial of each deleted zone, until the log index has passed it.
    pub deleted_serials: BTreeMap<DnsName, u32>,
    /// Alerts that fire, and those that ended a short while ago.
    pub alerts: Alerts,
    /// Number of times that an alert found no room, since the state last had room for many.
    pub alerts_dropped: u64,
    /// Last notices about each group of alerts.
    #[serde(with = "holdfast_ops::alert::pairs")]
    pub groups: AlertGroups,
    /// Letters that the leader sends, and what each receiver knows.
    pub outbox: Arc<Outbox>,
    /// Times of all declared windows and freezes.
    pub plans: Plans,
    /// Time up to which maintenance windows have begun and ended.
    pub turned_at: Timestamp,
    /// Open incidents, and the last closed ones.
    pub incidents: Incidents,
    /// Latest changes from outside.
    pub changes: Arc<OutsideChanges>,
    /// Outages of each service on the last days.
    pub outages: SharedMap<ServiceId, Arc<Outages>>,
    /// Pauses of regions and services in force.
    #[serde(with = "holdfast_ops::alert::pairs")]
    pub pauses: Pauses,
    /// Time up to which people were warned of what ends or is due.
    pub warned_at: Timestamp,
    /// Outages of each journey on the last days.
    pub journeys: SharedMap<ResourceName, Arc<Outages>>,
    /// Objectives with their ledgers.
    pub objectives: Objectives,
    /// `true` once a leader has kept watch; from then on, a silent log means that nobody watched.
    pub watched: bool,
    /// Open calls of hooks, and the latest tests.
    pub calls: HookCalls,
    /// Writers of exclusive services.
    pub authorizations: Authorizations,
    /// Open runs of recovery plans, and the last ones that ended.
    pub runs: Runs,
    /// Last reported headroom of pools.
    pub headroom: Headrooms,
    /// Plans whose trigger has fired for a failure that still lasts.
    pub fired: BTreeSet<ResourceName>,
    /// Runs and schedules of drills.
    pub drills: Arc<Drills>,
    /// Readiness of recovery plans.
    pub readiness: PlanChecks,
    /// Marks of spools and of offline orders.
    pub offline: OfflineMarks,
    /// Retention of audit records.
    pub retention: Arc<Retention>,
    /// Sealing keys of the agents, and the one that seals.
    pub sealing: Arc<crate::access::sealing::SealingState>,
    /// Requests for access, and the lockdown.
    pub elevations: Arc<crate::access::elevation::Elevations>,
    /// Revoked certificates and join tokens.
    pub credentials: Arc<Credentials>,
    /// Record of scheduled backups.
    pub backups: Arc<crate::backup::ledger::BackupLedger>,
    /// Head up to which the audit chain is lost, because a restored backup lacked these records.
    pub audit_base: Option<Head>,
    /// Region groups, and the owners of zones.
    pub ownership: Arc<crate::regions::registry::Ownership>,
    /// What this region group has from the global group; `None` before its first heritage.
    pub inheritance: Option<Arc<crate::regions::inherited_config::Inheritance>>,
    /// What the brakes on removals remember.
    pub removals: Removals,
    /// Last writers of deleted services, and the losses that may have erased others.
    pub writers: Arc<holdfast_failover::writer::WriterHistory>,
    /// Log index at which monitoring stopped after a panic; `None` while it runs.
    pub monitoring_stopped: Option<u64>,
    /// Registration leases that have not expired.
    pub leases: RegistrationLeases,
    /// Changes that need a second person.
    pub approvals: Arc<crate::access::approvals::Approvals>,
    /// Resources that were changed outside their sets.
    pub drift: Arc<crate::resources::drift::Drifts>,
    /// Open sweeps over the services.
    pub sweeps: Vec<crate::failover::sweeps::Sweep>,
    /// The last evacuation of each region.
    pub evacuations: crate::recovery::evacuation::Evacuations,
    /// DNS providers whose requests keep failing.
    pub failing_providers: Arc<FailingProviders>,
}

/// An admitted agent, with the progress of its reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentState {
    /// Description of the agent.
    pub agent: Agent,
    /// Last boot that sent a report, even if the agent is silent.
    pub boot: Option<BootId>,
    /// Number of the last report of that boot.
    pub sequence: u64,
    /// Last target of the last page, while a digest is incomplete.
    pub paged: Option<Target>,
    /// Last report of the agent about itself.
    pub conditions: Option<AgentConditions>,
    /// Roles of the agent, unless it has all.
    pub roles: Option<crate::cluster::agent_roles::AgentRoles>,
    /// Mark of the certificates of its last ballot, which the audit chain has.
    pub signer: Option<holdfast_types::octets::Octets>,
    /// Boot and number of the last report whose opinions are void, until a sweep has removed them.
    pub void_through: Option<(BootId, u64)>,
    /// Addresses at which resolvers reach the agent.
    pub dns_addresses: Vec<core::net::IpAddr>,
    /// Time until which the agent counts as reachable while it sends its digest after a restart.
    pub grace_until: Option<Timestamp>,
}

impl AgentState {
    /// Returns `true` if the agent reported before, and is not heard now.
    pub fn fell_silent(&self) -> bool {
        self.reports() && self.agent.heard.is_none() && self.boot.is_some()
    }

    /// Returns `true` if the agent sends reports; those of one that does not probe are empty.
    pub(crate) fn reports(&self) -> bool {
        self.agent.observer || self.declines_probes()
    }

    /// Returns `true` if the agent's roles say that it does not probe.
    pub(crate) fn declines_probes(&self) -> bool {
        self.roles.is_some_and(|roles| !roles.prober)
    }
}

/// Replicated data of one zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneState {
    /// Declaration of the zone.
    pub zone: Arc<Zone>,
    /// Log index of the declaration's last change.
    pub revision: u64,
    /// Log index of the last change of anything in the zone.
    pub touched: u64,
    /// Keys that sign the zone.
    pub signing: Signing,
    /// Copied records, if the zone has primaries.
    pub copied: Option<Arc<Copied>>,
    /// Reason why the primaries give no newer copy, if they have failed for long.
    pub stale: Option<String>,
    /// Records that dynamic updates made; none if the zone has primaries.
    pub dynamic: Dynamic,
    /// Time until which caches may hold data under TTLs that were lowered since.
    pub former_ttls_until: Timestamp,
    /// Difference by which the zone's serials are ahead of the log index.
    pub serial_lead: u32,
    /// Name servers of a zone that declares none.
    pub member_servers: Vec<holdfast_types::spec::NameServer>,
    /// NS and glue records of the zones below it that region groups own.
    pub delegations: Vec<Record>,
    /// Number of times that secondaries were made to transfer the whole zone.
    pub resyncs: u32,
}

impl ZoneState {
    /// Creates the state of a zone that was just declared.
    pub fn new(mut zone: Zone, index: u64) -> Self {
        Record::compact(&mut zone.records);
        Self {
            zone: Arc::new(zone),
            revision: index,
            touched: index,
            signing: Signing::default(),
            copied: None,
            stale: None,
            dynamic: Dynamic::new(),
            former_ttls_until: Timestamp(0),
            serial_lead: 0,
            member_servers: Vec::new(),
            delegations: Vec::new(),
            resyncs: 0,
        }
    }

    /// Returns the records below the apex that follow from the members.
    pub(crate) fn glue_and_delegation_records(&self) -> impl Iterator<Item = Record> {
        let glue = self.member_servers.iter().flat_map(|server| server.glue(self.zone.ttl));
        glue.chain(self.delegations.iter().cloned())
    }

    /// Returns the SOA's serial, which grows with the log, in serial arithmetic (RFC 1982).
    pub fn serial(&self) -> u32 {
        ((self.touched & 0xffff_ffff) as u32).wrapping_add(self.serial_lead)
    }

    /// Continues from the serials that the zone had elsewhere, or before it was deleted.
    ///
    /// Secondaries of the `stored` zone know our serials, so these never go back.
    pub(crate) fn go_on_from(&mut self, stored: Option<&Self>, deleted: Option<u32>) {
        self.serial_lead = stored.map_or(0, |stored| stored.serial_lead);
        self.resyncs = stored.map_or(0, |stored| stored.resyncs);
        let taken_over = stored.filter(|_| self.zone.primaries.is_none());
        let copied = taken_over.and_then(|stored| stored.copied.as_ref()?.serial);
        for before in [Some(self.zone.soa.serial), copied, deleted].into_iter().flatten() {
            if before > 0 && !is_newer(self.serial(), before) {
                let missing = before.wrapping_sub(self.serial()).wrapping_add(1);
                self.serial_lead = self.serial_lead.wrapping_add(missing);
            }
        }
    }

    /// Returns the time until which caches may hold the zone's own data, if it changed now.
    pub(crate) fn kept_until(&self, now: Timestamp) -> Timestamp {
        self.former_ttls_until.max(now + for_certain(self.longest_ttl()))
    }

    /// Returns the time at which every cache knows the newest key, if that is still to come.
    pub(crate) fn key_due(&self) -> Option<Timestamp> {
        self.signing.due(self.zone.propagation_delays())
    }

    /// Returns the longest TTL of the zone's own data; its services have theirs.
    pub(crate) fn longest_ttl(&self) -> Duration {
        let updated = self.dynamic.values().flatten().map(|record| record.ttl).max();
        self.served().map(|zone| zone.longest_ttl()).max(updated).unwrap_or_default()
    }

    /// Returns the zone whose records are served, declared or copied; `None` before the first copy.
    pub fn served(&self) -> Option<&Arc<Zone>> {
        match &self.zone.primaries {
            None => Some(&self.zone),
            Some(_) => self.copied.as_ref().map(|copied| &copied.zone),
        }
    }
}

/// Replicated data of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceState {
    /// Declaration of the service.
    pub spec: Arc<Service>,
    /// Log index of the declaration's last change.
    pub revision: u64,
    /// Log index at which the answer last changed.
    pub epoch: Epoch,
    /// Present selection.
    pub selection: Arc<Selection>,
    /// Time of the selection's last change.
    pub selected_at: Timestamp,
    /// Last selection from a time when something was up.
    pub last_good: Option<Arc<Selection>>,
    /// Automatic state of the service.
    pub automatic: Automatic,
    /// Move that a brake blocks, if any.
    pub blocked: Option<Box<Blocked>>,
    /// Times of the automatic moves within the window, oldest first.
    pub moves: Vec<Timestamp>,
    /// Explanation of the last decision.
    pub steps: Arc<[Step]>,
    /// Time of the last decision.
    pub decided_at: Timestamp,
    /// Endpoints by name.
    pub endpoints: SmallMap<EndpointName, EndpointState>,
    /// TTL of the answers.
    pub ttl: Ttl,
    /// Result of the last change that was followed at name servers and resolvers.
    pub convergence: Option<Arc<Convergence>>,
    /// Times at which dead endpoints left the answer; empty from logic version 19.
    pub departures: BTreeMap<EndpointName, Departures>,
    /// Earliest time at which a blocked change may happen.
    pub recheck: Option<Timestamp>,
    /// Checks that too few observers can judge, as the last event about them says.
    pub unjudged: BTreeSet<CheckName>,
    /// What plans, drills and safety rules keep of the service.
    pub guidance: Sparse<Guidance>,
    /// Blind spots of regions, and the routes around them.
    pub rerouting: Sparse<Rerouting>,
    /// Resolved addresses of the host-name endpoints.
    pub hosts: Hosts,
    /// Writer of an exclusive service.
    pub writer: Option<Arc<holdfast_failover::writer::Writer>>,
    /// Id of the lease of each endpoint that is in the spec, but not in the manifest.
    pub leased: BTreeMap<EndpointName, String>,
    /// State at each DNS provider that writes the name.
    pub deliveries: Vec<Delivery>,
}

/// Replicated data of one endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointState {
    /// Verdict over the required checks.
    pub verdict: Verdict,
    /// Time of the verdict's last change.
    pub since: Timestamp,
    /// Checks by name; those with an address of their own are only at the first endpoint.
    pub checks: SmallMap<CheckName, CheckState>,
    /// Time of the first probe that showed the verdict, if one did.
    pub probed_at: Option<Timestamp>,
    /// Role on which the observers last agreed; only an endpoint that is up has one.
    pub role: Option<EndpointRole>,
    /// `true` if the endpoint was chosen for the read name.
    pub serves_reads: bool,
    /// `true` if the endpoint is down, and has never been up with its present address and checks.
    pub never_up: bool,
    /// Recent failures, at the last change of the verdict.
    pub flaps: Flaps,
    /// `true` if panic, flapping and alerts ignore the endpoint's failure.
    pub expected_down: bool,
    /// `true` if the endpoint is treated as down because too many of its probes fail.
    pub ejected: bool,
    /// End of the last ejection, from which the hold-down runs.
    pub reinstated_at: Option<Timestamp>,
    /// `true` if that ejection ended because the endpoint looked clean, and it was not needed since.
    pub looked_clean: bool,
}

/// Replicated data of one check of an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckState {
    /// Mark of the probed check; opinions with another mark are ignored.
    ///
    /// See [`holdfast_failover::observation::fingerprint`].
    pub fingerprint: u64,
    /// Verdict that follows from the opinions; the last one if too few are fresh.
    pub verdict: Verdict,
    /// Opinions by observer; a heartbeat check has none.
    pub opinions: Opinions,
    /// Comparison with the endpoint's health, for a shadow check.
    pub comparison: Option<Box<ShadowComparison>>,
    /// Share of recent probes that failed for a quorum of observers; 0 until it reaches 15 %.
    pub failure_percent: u8,
    /// Unix time in seconds of the last heartbeat of a check with a durable TTL; otherwise 0.
    pub reported_at_secs: u32,
    /// Latest end of the wait for an observer's first result, while the check waits.
    pub wait_ends: Option<Timestamp>,
    /// `true` until the first verdict, if the endpoint was down when the check was added or changed.
    pub was_down: bool,
}

impl Snapshot {
    /// Creates the data of a group before its first entry.
    pub fn empty(group: GroupId) -> Self {
        Self {
            group,
            generation: 0,
            index: 0,
            at: Timestamp(0),
            logic_version: 1,
            settings: Settings::default(),
            term: None,
            warm_up_until: Timestamp(0),
            pause: None,
            audit: Head::EMPTY,
            audit_base: None,
            ownership: Arc::default(),
            membership: Membership::default(),
            agents: BTreeMap::new(),
            zones: BTreeMap::new(),
            deleted_zones: BTreeMap::new(),
            tsig_keys: Arc::default(),
            services: SharedMap::new(),
            overrides: BTreeMap::new(),
            moves: VecDeque::new(),
            removals: Removals::default(),
            replies: SharedMap::new(),
            reply_order: VecDeque::new(),
            update_order: VecDeque::new(),
            resources: Resources::new(),
            bindings_used: Arc::default(),
            sealing: Arc::default(),
            inheritance: None,
            elevations: Arc::default(),
            approvals: Arc::default(),
            drift: Arc::default(),
            sweeps: Vec::new(),
            evacuations: BTreeMap::new(),
            failing_providers: Arc::default(),
            credentials: Arc::default(),
            revisions: SharedMap::new(),
            owners: SharedMap::new(),
            pending: Arc::default(),
            deleted_serials: BTreeMap::new(),
            alerts: Alerts::new(),
            alerts_dropped: 0,
            groups: AlertGroups::new(),
            outbox: Arc::default(),
            plans: Plans::new(),
            turned_at: Timestamp(0),
            incidents: Incidents::new(),
            changes: Arc::default(),
            outages: SharedMap::new(),
            pauses: Pauses::new(),
            warned_at: Timestamp(0),
            journeys: SharedMap::new(),
            objectives: Objectives::new(),
            offline: OfflineMarks::default(),
            watched: false,
            runs: Runs::new(),
            headroom: Headrooms::new(),
            backups: Arc::default(),
            fired: BTreeSet::new(),
            readiness: PlanChecks::default(),
            calls: HookCalls::default(),
            authorizations: Authorizations::new(),
            retention: Arc::default(),
            drills: Arc::default(),
            writers: Arc::default(),
            monitoring_stopped: None,
            leases: RegistrationLeases::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_parts_take_no_room_in_a_service_or_an_opinion() {
        let sizes = [size_of::<ServiceState>(), size_of::<Guidance>(), size_of::<OpinionState>()];
        assert!(sizes[0] <= 512 && sizes[1] <= 144 && sizes[2] <= 88, "{sizes:?}");
    }
}
