//! Commands that change the replicated state, their replies, and the reasons for which they are
//! refused.
//!
//! A command is imperative. An [`Entry`] is a command with its time and origin, as the log holds
//! it. A refusal is replicated like any other result, so a repeated request gets the same one.

mod actor;
mod label;
mod refusal_cause;
mod rejection;
mod reply;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::actor::{Actor, ActorKind};
pub use self::refusal_cause::{LimitKind, RefusalCause};
pub use self::rejection::Rejection;
pub use self::reply::{Outcome, Reply};
use holdfast_failover::observation::{Report, Target};
use holdfast_failover::overrides::Order;
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::propagation::Convergence;
use holdfast_failover::writer_lease::GrantKey;
use holdfast_ops::alert::{AgentConditions, AlertKey, Destination, OutboxChange, OutsideAlert};
use holdfast_ops::incident::{ChangeReport, IncidentChange, NewIncident};
use holdfast_ops::resource::{Resource, ResourceKey};
use holdfast_ops::slo::SliceCount;
use holdfast_types::id::{
    AgentId, AgentName, BootId, EndpointName, Epoch, IncidentId, OverrideId, PoolName, RegionName,
    RequestId, ResourceName, RunId, ServiceId,
};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Endpoint, Record, Service, SettingsChange, Zone};
use holdfast_types::time::Timestamp;
use holdfast_types::zone::copied::Fetched;
use holdfast_types::zone::patch::ZonePatch;
use holdfast_types::zone::signing::SigningChange;
use holdfast_types::zone::tsig::TsigKey;
use holdfast_types::zone::update::{Action, Change, ZoneUpdate};

use crate::access::credentials::CredentialChange;
use crate::access::rbac::Ask;
use crate::audit::attestation::Attestation;
use crate::audit::retention::{RetentionChange, RetentionReport};
use crate::cluster::membership::MembershipChange;
use crate::recovery::drill::{DrillChange, DrillSight};
use crate::recovery::hook_call::{CallChange, CallId, HookTest};
use crate::recovery::run::{RunChange, RunRequest};
use crate::resources::revision::Note;
use crate::resources::window_schedule::Plan;

/// One log entry: a command with its time and origin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's wall clock when it proposed the entry; `apply` never lets time go back.
    pub at: Timestamp,
    /// The client's number for this request, by which a repetition is recognised.
    ///
    /// A repetition within [`Entry::REPLAY_WINDOW`] gets the first answer. For a dynamic update,
    /// [`Entry::UPDATE_REPLAY_WINDOW`] holds.
    pub request_id: Option<RequestId>,
    /// Digest of the request as the client sent it, which a repetition must share.
    ///
    /// The command cannot stand in for it, because an agent seals secrets, generates keys and
    /// compares zones anew for each attempt. Absent where an agent chooses the request id itself.
    pub digest: Option<u64>,
    /// The actor that sent the command.
    pub actor: Actor,
    /// The command.
    pub command: Command,
}

impl Entry {
    /// Time for which the state remembers a request id.
    pub const REPLAY_WINDOW: Duration = Duration::from_secs(24 * 3600);
    /// Most request ids that the state remembers; it forgets the oldest first.
    pub const REPLAY_LIMIT: usize = 200_000;
    /// Time for which the state remembers the request id of a dynamic update.
    pub const UPDATE_REPLAY_WINDOW: Duration = ZoneUpdate::REPLAY_WINDOW;
    /// Most request ids of dynamic updates that the state remembers, beside the other ids.
    pub const UPDATE_REPLAY_LIMIT: usize = 200_000;
}

/// A change that is asked of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Creates or replaces a zone; an `if_revision` of 0 means "only create".
    ApplyZone {
        /// The declared zone.
        zone: Zone,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Replaces a zone as `ApplyZone` does, but carries only the differences to the stored zone.
    ///
    /// It is superseded if another revision is stored; the proposer then compares again.
    PatchZone {
        /// Differences between the stored and the declared zone.
        patch: ZonePatch,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Deletes a zone; refused while a service has a name in it.
    DeleteZone {
        /// Apex of the zone.
        name: DnsName,
    },
    /// Creates or replaces a resource; an `if_revision` of 0 means "only create".
    ApplyResource {
        /// The declared resource.
        resource: Resource,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Deletes a resource; refused while another resource refers to it.
    DeleteResource {
        /// Kind and name of the resource.
        key: ResourceKey,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Changes a declaration and records a note about the change.
    Noted {
        /// Reason, ticket and owner of the change.
        note: Note,
        /// The command that changes the declaration.
        change: Box<Command>,
    },
    /// Confirms provisional changes, or reverts them at once.
    SettleChange {
        /// Request id of the run that made the changes.
        id: RequestId,
        /// `true` confirms the changes, `false` reverts them.
        keep: bool,
    },
    /// Approves or rejects a pending change, or reviews an emergency change.
    DecideApproval {
        /// Id of the request.
        id: u64,
        /// The decision.
        decision: crate::access::approvals::ApprovalDecision,
        /// Comment; may be empty.
        comment: String,
    },
    /// Turns existing switches on and off: all of them, or none.
    SetSwitches {
        /// Switches to turn on.
        on: Vec<ResourceName>,
        /// Switches to turn off.
        off: Vec<ResourceName>,
        /// Reason, which each switch stores.
        reason: String,
    },
    /// Takes a resource out of its owner's set.
    ReleaseResource {
        /// The resource, such as `service/shop`.
        resource: String,
    },
    /// Checks whether the actor has a right, and changes nothing else.
    ///
    /// It records a denial, and the use of a binding.
    CheckRight(Ask),
    /// Records in the audit chain what an agent has seen, and changes nothing else.
    Attest(Attestation),
    /// Adds a TSIG key, or replaces one.
    ApplyTsigKey {
        /// Name of the key.
        name: DnsName,
        /// Algorithm and sealed secret of the key.
        key: TsigKey,
        /// `true` if the command may replace an existing key of this name.
        replace: bool,
    },
    /// Removes a TSIG key; refused while a zone refers to it.
    RemoveTsigKey {
        /// Name of the key.
        name: DnsName,
    },
    /// Changes records of a zone by a dynamic update (RFC 2136).
    UpdateZone(ZoneUpdate),
    /// Changes the keys that sign a zone.
    ChangeSigning {
        /// Apex of the zone.
        zone: DnsName,
        /// The requested change of the keys.
        change: SigningChange,
    },
    /// Records a copy of a zone that the leader fetched from a primary.
    RecordZoneCopy {
        /// Term of the leader that fetched the copy; the command is refused for an older term.
        term: u64,
        /// Apex of the zone.
        zone: DnsName,
        /// Revision of the zone's declaration that the leader fetched for; another stored revision
        /// refuses the command.
        declared: u64,
        /// The fetched records.
        fetched: Fetched,
    },
    /// Records whether the primaries of a zone provide it.
    RecordZoneSource {
        /// Term of the leader that reports this; the command is refused for an older term.
        term: u64,
        /// Apex of the zone.
        zone: DnsName,
        /// Revision of the zone's declaration that names the primaries; another stored revision
        /// refuses the command.
        declared: u64,
        /// Reason why the primaries have failed for long; `None` once they provide the zone.
        problem: Option<String>,
    },
    /// Creates or replaces a service; an `if_revision` of 0 means "only create".
    ApplyService {
        /// The declared service.
        service: Service,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Deletes a service and its overrides.
    DeleteService {
        /// Id of the service.
        id: ServiceId,
        /// Required stored revision; the command is refused if another one is stored.
        if_revision: Option<u64>,
    },
    /// Adds an endpoint to a pool, or replaces it.
    RegisterEndpoint {
        /// Service of the pool.
        service: ServiceId,
        /// Name of the pool.
        pool: PoolName,
        /// The endpoint.
        endpoint: Endpoint,
    },
    /// Removes an endpoint from its service.
    DeregisterEndpoint {
        /// Id of the service.
        service: ServiceId,
        /// Name of the endpoint.
        endpoint: EndpointName,
    },
    /// Registers endpoints of a service under a lease of the sender.
    RegisterLeased(holdfast_failover::registration::LeasedRegistration),
    /// Renews a lease of the sender, unless it has expired.
    RenewLease {
        /// Name of the lease.
        lease: ResourceName,
    },
    /// Records the opinions that an observer reports.
    RecordObservations(Report),
    /// Records which endpoints with a heartbeat check report, and which are silent.
    RecordHeartbeats {
        /// Term of the leader that reports this; the command is refused for an older term.
        term: u64,
        /// Each target with whether it reports, ascending by target.
        beats: Vec<(Target, bool)>,
    },
    /// Records how fast name servers and resolvers gave a changed answer.
    RecordConvergence {
        /// Term of the leader that measured this; the command is refused for an older term.
        term: u64,
        /// Service whose answer changed.
        service: ServiceId,
        /// The measured times and faults.
        convergence: Convergence,
    },
    /// Voids the opinions of an observer that the leader no longer hears.
    SilenceObserver {
        /// Term of the leader that reports this; the command is refused for an older term.
        term: u64,
        /// The silent observer.
        agent: AgentId,
        /// Boot of the observer that fell silent; opinions of another boot are kept.
        boot: BootId,
    },
    /// Places an override on a service for a limited time.
    SetOverride {
        /// Id of the service.
        service: ServiceId,
        /// The order, such as a pin or a drain.
        order: Order,
        /// Reason for the override; not empty.
        reason: String,
        /// Duration of the override, from 1 second to 30 days.
        lasting: Duration,
        /// Ticket in which the work is followed up; may be empty.
        ticket: String,
    },
    /// Ends an override.
    ClearOverride {
        /// Id of the override.
        id: OverrideId,
        /// Reason for ending it; may be empty.
        reason: String,
    },
    /// Pauses automatic moves in the whole group for a limited time.
    Pause {
        /// Reason for the pause; not empty.
        reason: String,
        /// Duration of the pause, from 1 second to 30 days.
        lasting: Duration,
    },
    /// Ends the pause of automatic moves.
    Resume {
        /// Reason for ending the pause; may be empty.
        reason: String,
    },
    /// Admits an agent, or replaces its name, region and role.
    AdmitAgent {
        /// Id of the agent.
        id: AgentId,
        /// Name of the agent.
        name: AgentName,
        /// Region of the agent.
        region: RegionName,
        /// `true` if the agent probes endpoints and so counts in quorums.
        observer: bool,
    },
    /// Removes an admitted agent.
    RemoveAgent {
        /// Id of the agent.
        id: AgentId,
    },
    /// Requests a change of the group's members, voters or leader; the leader carries it out
    /// afterwards.
    RequestMembership(MembershipChange),
    /// Records that a leader took office.
    BeginTerm {
        /// Term of the leader.
        term: u64,
        /// Agent that leads.
        leader: AgentId,
    },
    /// Changes the group's settings.
    ChangeSettings(SettingsChange),
    /// Advances the group's time to `Entry::at` and carries out what is due by then.
    AdvanceTime,
    /// Raises the logic version, once every member knows its rules.
    RaiseLogicVersion {
        /// The new logic version.
        version: u32,
    },
    /// Makes one surviving agent the whole group after a majority was lost for good.
    ///
    /// Nobody proposes this command. The survivor writes it into its own log, behind a membership
    /// that has it alone.
    RecoverGroup {
        /// The group's generation from this entry on.
        generation: u64,
        /// Agent that continues as the group.
        survivor: AgentId,
        /// Former members that this recovery removes.
        left_out: Vec<AgentId>,
        /// Reason for the recovery; may be empty.
        reason: String,
    },
    /// Acknowledges an alert, which ends its repetition and escalation.
    AcknowledgeAlert {
        /// Key of the alert.
        key: AlertKey,
        /// Comment for the others; may be empty.
        comment: String,
        /// `true` withdraws the acknowledgement.
        withdraw: bool,
    },
    /// Records the roles that an agent's configuration gives it.
    DeclareRoles {
        /// Agent that speaks of itself.
        agent: AgentId,
        /// Its roles.
        roles: crate::cluster::agent_roles::AgentRoles,
    },
    /// Records the conditions that only an agent itself knows, such as its clock.
    ReportConditions {
        /// Agent that reports.
        agent: AgentId,
        /// Every condition that holds there.
        reported: AgentConditions,
    },
    /// Asks for permission to notify a receiver, or records how an attempt ended.
    ChangeOutbox {
        /// Receiver, and the group of alerts that it is told about.
        to: Destination,
        /// The change.
        change: OutboxChange,
    },
    /// Records when a declared window or freeze takes place.
    RecordPlan {
        /// Term of the leader that made the plan; the command is refused for an older term.
        term: u64,
        /// The window or freeze.
        key: ResourceKey,
        /// Its times, for the declaration at the revision that the plan names.
        plan: Plan,
    },
    /// Opens an incident, whose id is the log index of this entry.
    OpenIncident(NewIncident),
    /// Changes an incident.
    ChangeIncident {
        /// Id of the incident.
        id: IncidentId,
        /// The change.
        change: IncidentChange,
    },
    /// Records the begin or the end of a change outside the cluster.
    ReportChange(ChangeReport),
    /// Records alerts that a program outside reports.
    ReportAlerts {
        /// Alerts that fire or ended, at most [`OutsideAlert::MOST_AT_ONCE`].
        alerts: Vec<OutsideAlert>,
    },
    /// Pauses automatic moves of a region, a service or the whole group for a limited time.
    SetPause {
        /// Part to pause; `None` for the whole group, as `Pause` does without a ticket.
        part: Option<PausedPart>,
        /// Reason for the pause; not empty.
        reason: String,
        /// Ticket in which the work is followed up; may be empty.
        ticket: String,
        /// Duration of the pause, from 1 second to 30 days.
        lasting: Duration,
    },
    /// Ends the pause of a region or a service.
    EndPause {
        /// The paused part.
        part: PausedPart,
        /// Reason for ending the pause; may be empty.
        reason: String,
    },
    /// Records good and bad events of an objective.
    RecordEvents {
        /// Name of the objective.
        slo: ResourceName,
        /// Term of the leader that asked Prometheus; `None` if a program reports the events.
        term: Option<u64>,
        /// Events by slice, at most [`SliceCount::MOST`].
        slices: Vec<SliceCount>,
    },
    /// Shows that the group can still record verdicts, for the objectives that these measure.
    KeepWatch,
    /// Resumes monitoring that stopped after a panic; does nothing if it runs.
    ResumeMonitoring {
        /// Reason, for the audit log.
        reason: String,
    },
    /// Claims a call of a hook for an agent, or records how its attempt ended.
    ChangeCall {
        /// Agent that speaks.
        agent: AgentId,
        /// Id of the call.
        id: CallId,
        /// The change.
        change: CallChange,
    },
    /// Claims a call of a hook for a guard, renews the claim, or records the result.
    ChangeGuardCall {
        /// Service of the guard.
        service: ServiceId,
        /// Endpoint of the guard.
        endpoint: EndpointName,
        /// Id of the call.
        id: CallId,
        /// The change.
        change: CallChange,
    },
    /// Calls a hook once, with an action that only reads.
    TestHook(HookTest),
    /// Approves a held move, ends a placement, or gives an order against named safety rules.
    Steer {
        /// Id of the service.
        service: ServiceId,
        /// What is asked.
        request: SteerRequest,
        /// Reason for it; not empty.
        reason: String,
        /// Safety rules that may not refuse it.
        overriding: Vec<ResourceName>,
    },
    /// Records that an agent no longer answers under these withdrawn grants.
    AcknowledgeWithdrawals {
        /// The agent.
        agent: AgentId,
        /// The grants; those that have ended are ignored.
        grants: Vec<GrantKey>,
    },
    /// Records that a whole lease has passed since the leader saw these grants withdrawn.
    ExpireLeases {
        /// The grants; those that have ended are ignored.
        grants: Vec<GrantKey>,
    },
    /// Records that the endpoint of a withdrawn grant has stopped writing.
    ReleaseAuthorization {
        /// Id of the service.
        service: ServiceId,
        /// Name of the endpoint.
        endpoint: EndpointName,
        /// Epoch of the grant.
        epoch: Epoch,
    },
    /// Starts a run of a recovery plan; the revision in the reply is the id of the run.
    StartRun(RunRequest),
    /// Approves, pauses, resumes, aborts or rolls back a run.
    ChangeRun {
        /// Id of the run.
        id: RunId,
        /// The change.
        change: RunChange,
        /// Reason for the change; may be empty.
        reason: String,
        /// Further safety rules that the run overrides from now on.
        override_rules: Vec<ResourceName>,
    },
    /// Records how much further load a pool can take.
    ReportHeadroom {
        /// Service of the pool.
        service: ServiceId,
        /// Name of the pool.
        pool: PoolName,
        /// Percentage of the service's whole load.
        percent: u16,
    },
    /// Records that name servers and resolvers give the answers for which a run waits.
    RecordSeen {
        /// Id of the run.
        run: RunId,
        /// Services with the epochs of the answers that the leader saw.
        seen: Vec<(ServiceId, Epoch)>,
    },
    /// Changes how long audit records are kept.
    ChangeRetention {
        /// The change.
        change: RetentionChange,
        /// Reason for the change.
        reason: String,
    },
    /// Prunes audit records, or records how far a stream has sent them.
    ReportRetention(RetentionReport),
    /// Revokes certificates, or changes a join token.
    ChangeCredentials(CredentialChange),
    /// Starts, aborts or signs off a drill; the reply to a start has the number of the run.
    ChangeDrill(DrillChange),
    /// Records that DNS gives the new answers of a drill.
    RecordDrillSight {
        /// Number of the drill's run.
        run: u64,
        /// What the leader saw.
        sight: DrillSight,
    },
    /// Records what an agent did without a quorum, and takes its offline orders over.
    ReplaySpool(crate::audit::spool::SpoolReplay),
    /// Takes a step of a rotation of sealing keys.
    ChangeSealing(crate::access::sealing::SealingChange),
    /// Asks for a role, decides about that, or begins or ends a lockdown.
    ChangeAccess(crate::access::elevation::AccessChange),
    /// Changes the register of region groups; the revision in the reply is the id of the group.
    ChangeRegion(crate::regions::registry::RegionChange),
    /// Takes a step in the move of a zone; the revision in the reply is the owner epoch.
    MoveZone(crate::regions::registry::ZoneMove),
    /// Takes over what the global group hands down to a region group.
    Inherit(Box<crate::regions::inherited_config::InheritedConfig>),
    /// Records what an agent resolved the host names of endpoints to.
    RecordAddresses {
        /// Id of the agent.
        agent: AgentId,
        /// Its lookups.
        lookups: Vec<holdfast_failover::host_names::HostLookup>,
    },
    /// Plans, claims or ends a scheduled backup or its rehearsal.
    ReportBackup {
        /// Id of the agent that reports.
        agent: AgentId,
        /// The report.
        report: crate::backup::ledger::BackupReport,
    },
    /// Records the addresses at which resolvers reach an agent.
    DeclareDnsAddresses {
        /// Id of the agent that reports.
        agent: AgentId,
        /// Its addresses; none if it does not serve DNS.
        addresses: Vec<core::net::IpAddr>,
    },
    /// Records which answers a DNS provider has accepted.
    RecordDelivery(Box<holdfast_failover::delivery::ProviderReport>),
    /// Records that the validating hooks accepted the change that the entry's request id identifies.
    RecordAcceptance,
}

impl Command {
    /// Returns the lowest logic version that understands the whole command.
    pub fn needed_version(&self) -> u32 {
        holdfast_types::stored::needed_for(self)
    }

    /// DNS names that will have data after this command, as far as the command alone shows them.
    pub fn names_to_come(&self) -> Vec<DnsName> {
        let names = |records: &[Record]| -> Vec<DnsName> {
            records.iter().map(|record| record.name.clone()).collect()
        };
        match self.change() {
            Self::ApplyZone { zone, .. } => names(&zone.records),
            Self::PatchZone { patch, .. } => {
                patch.splices.iter().flat_map(|splice| names(&splice.come)).collect()
            }
            Self::RecordZoneCopy { fetched, .. } => names(&fetched.added),
            Self::UpdateZone(update) => {
                let adds = |change: &&Change| matches!(change.action, Action::Add { .. });
                update.changes.iter().filter(adds).map(|change| change.name.clone()).collect()
            }
            Self::ApplyService { service, .. } => [service.dns.name.clone()].into(),
            Self::RegisterLeased(request) => {
                request.create.iter().map(|service| service.dns.name.clone()).collect()
            }
            _ => Vec::new(),
        }
    }
}
