//! The view: an immutable copy of the readable state, published once per batch.
//!
//! The API and the agent's tasks read a [`View`]; DNS and probes see it only as a [`FailoverView`].
//! Unchanged parts are shared with the previous view, so the cost of publishing and of diffing is
//! proportional to the change ([`SharedMap::differences`]).

pub(crate) mod publish;

use holdfast_failover::answers::Answers;
use holdfast_failover::status::{Agent, ServiceStatus};

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::BlockReason;
use holdfast_failover::input::{FailoverView, LatencyThresholds};
use holdfast_failover::outages::Outages;
use holdfast_failover::overrides::{Override, Pause};
use holdfast_failover::pauses::{PausedPart, Pauses, pauses_of};
use holdfast_failover::writer_lease::Authorizations;
use holdfast_ops::alert::{AlertGroups, Alerts, Outbox};
use holdfast_ops::incident::{Incidents, OutsideChanges};
use holdfast_ops::resource::{Resources, Slo};
use holdfast_ops::slo::{Objective, Objectives};
use holdfast_types::id::{AgentId, OverrideId, RegionName, RequestId, ResourceName, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Record, Settings, Zone};
use holdfast_types::time::Timestamp;
use holdfast_types::zone::copied::Copied;

use crate::access::rbac::Rights;
use crate::analysis::advice::PROGRAM;
use crate::analysis::remedies::{step_in_manual_mode, step_towards_standby};
use crate::analysis::summary::IntentReader;
use crate::audit::chain::Head;
use crate::recovery::drill::Drills;
use crate::recovery::hook_call::HookCalls;
use crate::recovery::readiness::PlanChecks;
use crate::recovery::run::{Headrooms, Runs};
use crate::recovery::safety::{RuleBook, Shift, Situation};
use crate::regions::registry::{Ownership, RegionGroup};
use crate::resources::revision::{Pending, Revisions};
use crate::resources::window_schedule::Plans;

/// Records that dynamic updates made in a zone, by name.
///
/// The records of one name are sorted by type and data.
pub type Dynamic = SharedMap<DnsName, Vec<Record>>;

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
    /// Thresholds of the latency SLOs among the resources.
    pub latency_thresholds: LatencyThresholds,
    /// Rights that follow from roles and bindings.
    pub rights: Arc<Rights>,
    /// Day on which each binding was last used, or changed before logic version 8.
    pub bindings_used: Arc<BTreeMap<ResourceName, Timestamp>>,
    /// Requests for access, and the lockdown.
    pub elevations: Arc<crate::access::elevation::Elevations>,
    /// Changes that need a second person.
    pub approvals: Arc<crate::access::approvals::Approvals>,
    /// Resources that were changed outside their sets.
    pub drift: Arc<crate::resources::drift::Drifts>,
    /// The last evacuation of each region.
    pub evacuations: crate::recovery::evacuation::Evacuations,
    /// DNS providers whose requests keep failing.
    pub failing_providers: Arc<holdfast_failover::delivery::FailingProviders>,
    /// Sealing keys of the agents, and the one that seals.
    pub sealing: Arc<crate::access::sealing::SealingState>,
    /// What this region group has from the global group.
    pub inheritance: Option<Arc<crate::regions::inherited_config::Inheritance>>,
    /// Keys of each signed zone, also of one that has no copy to serve yet.
    pub zone_keys: SharedMap<DnsName, Vec<holdfast_types::zone::signing::ZoneKey>>,
    /// Revoked certificates and join tokens.
    pub credentials: Arc<crate::access::credentials::Credentials>,
    /// Revisions of each declaration, by a name such as `service/shop`.
    pub revisions: SharedMap<String, Revisions>,
    /// Owner of the set to which a declaration belongs, if it has one.
    pub owners: SharedMap<String, String>,
    /// Provisional changes that wait for confirmation, by the request id of their run.
    pub pending: Arc<BTreeMap<RequestId, Pending>>,
    /// Admitted agents by id.
    pub agents: Arc<BTreeMap<AgentId, Agent>>,
    /// Roles of the agents that do not have all.
    pub roles: Arc<BTreeMap<AgentId, crate::cluster::agent_roles::AgentRoles>>,
    /// Addresses at which resolvers reach each agent.
    pub dns_addresses: Arc<BTreeMap<AgentId, Vec<core::net::IpAddr>>>,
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
    /// Log index at which monitoring stopped after a panic; `None` while it runs.
    pub monitoring_stopped: Option<u64>,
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
    pub retention: Arc<crate::audit::retention::Retention>,
    /// Record of scheduled backups.
    pub backups: Arc<crate::backup::ledger::BackupLedger>,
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
    pub offline: crate::failover::offline_override::OfflineMarks,
    /// Last reported headroom of pools.
    pub headroom: Headrooms,
    /// Registration leases that have not expired.
    pub leases: holdfast_failover::registration::RegistrationLeases,
    /// Readiness of recovery plans.
    pub readiness: PlanChecks,
    /// Register of region groups; empty in a region group.
    pub region_groups: Arc<BTreeMap<RegionName, RegionGroup>>,
    /// Owners of zones, and the releases under way.
    pub ownership: Arc<Ownership>,
}

impl FailoverView for View {
    fn answers(&self) -> &Arc<Answers> {
        &self.answers
    }

    fn services(&self) -> &SharedMap<ServiceId, Arc<ServiceStatus>> {
        &self.services
    }

    fn agents(&self) -> &BTreeMap<AgentId, Agent> {
        &self.agents
    }

    fn latency_thresholds(&self) -> &LatencyThresholds {
        &self.latency_thresholds
    }
}

impl View {
    /// Returns the generation in the fencing tokens of a service, or else that of the group.
    pub fn generation_of(&self, id: Option<&ServiceId>) -> u64 {
        let writer = id.and_then(|id| Some(self.services.get(id)?.writer.as_ref()?.generation));
        let grant = id.and_then(|id| Some(self.authorizations.get(id)?.generation));
        self.answers.generation.max(writer.max(grant).unwrap_or_default())
    }

    /// Returns the roles of an agent: all, until it has declared others.
    pub fn roles_of(&self, agent: AgentId) -> crate::cluster::agent_roles::AgentRoles {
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
        self.command_to_unblock_failover(id, brake, PROGRAM)
    }

    /// As [`Self::lifts`], with commands that start with `program`.
    pub(crate) fn command_to_unblock_failover(
        &self,
        id: &ServiceId,
        brake: BlockReason,
        program: &str,
    ) -> String {
        if brake == BlockReason::Paused
            && let Some((window, _)) = self.pausing_window(id)
        {
            return alloc::format!("{program} maintenance end {window}");
        }
        let step = self.services.get(id).and_then(|status| match brake {
            BlockReason::ManualMode => {
                step_in_manual_mode(status, &IntentReader::new(self).of(status), program)
            }
            BlockReason::Cooldown | BlockReason::HoldDown | BlockReason::ManualFailback => {
                step_towards_standby(status, brake, program)
            }
            _ => None,
        });
        if let Some(step) = step {
            return step;
        }
        // The program is filled in before any name, because a name may contain it.
        let template = brake.next_step().replace(PROGRAM, program);
        match self.pause_of(id) {
            Some((Some(part), _)) if brake == BlockReason::Paused => {
                alloc::format!("{program} resume {} --reason …", part.arguments())
            }
            _ if brake.is_declared_hold() => self.fill_pool_and_rule(id, template),
            _ => template,
        }
    }

    /// Returns the command that lifts a declared hold, with the pool and the rule in it.
    fn fill_pool_and_rule(&self, id: &ServiceId, template: String) -> String {
        let Some(status) = self.services.get(id) else { return template };
        let wanted = status
            .blocked
            .as_ref()
            .and_then(|blocked| status.selection.destination(&blocked.wanted));
        let step = template.replace("POOL", wanted.map_or("POOL", |pool| pool.as_str()));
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
            rules: book.covering(&status.spec, &self.resources, &self.owners),
            paused_until: self.paused_until(id),
            at: self.answers.at,
        })
    }
}
