//! The writer of an exclusive service: the endpoint that has the data, and its switchover.
//!
//! ```text
//! lag ─▶ demote ─▶ withdraw, and fence ─▶ grant ─▶ promote ─▶ verify ─▶ publish ─▶ rejoin
//! ```
//!
//! `state/writers` runs the procedure; this module has the data. ADR 15 has the reasons.
//!
//! Invariant: a standby is marked as behind before the writer may commit without it, and only a
//! forced switchover promotes a marked standby.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::id::{CallId, EndpointName, OverrideId, ResourceName, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::Served;
use crate::diagnosis::{Diagnosis, LastFailover, Remedy, Symptom, WriterFault};
use crate::overrides::Override;

/// Hook action that asks for the lag of replication, in seconds.
pub const LAG: &str = "lag";
/// Hook action that makes a standby the writer.
pub const PROMOTE: &str = "promote";
/// Hook action that makes a writer a standby.
pub const DEMOTE: &str = "demote";

/// The writer of an exclusive service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The last endpoint that got the lease.
    pub endpoint: Served,
    /// Whether that endpoint accepts writes.
    pub state: WriterState,
    /// `true` if DNS may answer the endpoint while it has the lease.
    pub published: bool,
    /// `true` if another endpoint may have written since, so that an operator has to decide.
    pub unknown: bool,
    /// The writer before this one, until this one is writable.
    pub previous: Option<EndpointName>,
    /// `true` while the previous writer still has every commit.
    pub revertible: bool,
    /// Switchover whose target does not have the lease yet.
    pub switchover: Option<Switchover>,
    /// Why the last request for a switchover was not carried out; may be empty.
    pub refusal: String,
    /// The other endpoints, if the service declares a switchover hook.
    pub standbys: BTreeMap<EndpointName, Standby>,
    /// Open call of the hook.
    pub call: Option<WriterCall>,
    /// Last failure of `promote` or `verify`.
    pub retry: Option<WriterRetry>,
    /// Present while no endpoint accepts writes for a reason other than a verdict.
    pub outage: Option<WriteOutage>,
    /// Lowest generation of its fencing tokens, which may come from another group.
    pub generation: u64,
    /// Fence hook that was declared before the open withdrawal began.
    pub fence: Option<ResourceName>,
    /// Time until which a cancelled promotion may still take effect, and undo an earlier fence.
    pub fence_after: Timestamp,
    /// `true` if the endpoint was fenced or released since its last grant.
    pub stopped: bool,
    /// `true` once a hook or a plan has promoted this service, even if it was removed since.
    pub needs_promotion: bool,
    /// Last error of the fence hook during the open withdrawal.
    pub fence_error: Option<String>,
    /// Overrides that the command for the open switchover has ended. They return if it fails.
    #[serde(default)]
    pub ended_overrides: Vec<Override>,
    /// Drain that this command has created. It ends if the switchover fails.
    pub created_override: Option<OverrideId>,
    /// What is wrong with the endpoint, while it is down.
    pub diagnosis: Option<Diagnosis>,
    /// The last failover, if it may not have helped.
    pub last_failover: Option<LastFailover>,
    /// Checks of the endpoints that are up, if the switchover hook runs on their guards.
    #[serde(default)]
    pub guard_checks: BTreeMap<EndpointName, GuardCheck>,
}

impl Writer {
    /// Creates the record of an endpoint that is assumed to accept writes.
    pub fn new(endpoint: Served) -> Self {
        Self {
            endpoint,
            state: WriterState::Writable,
            published: true,
            unknown: false,
            previous: None,
            revertible: false,
            switchover: None,
            refusal: String::new(),
            standbys: BTreeMap::new(),
            call: None,
            retry: None,
            outage: None,
            generation: 0,
            fence: None,
            fence_after: Timestamp(0),
            stopped: false,
            needs_promotion: false,
            fence_error: None,
            ended_overrides: Vec::new(),
            created_override: None,
            diagnosis: None,
            last_failover: None,
            guard_checks: BTreeMap::new(),
        }
    }

    /// Returns the endpoint that has the lease, or gets it next.
    pub fn selected(&self) -> &EndpointName {
        let accepted = self.switchover.as_ref().filter(|it| it.phase == SwitchoverPhase::Fence);
        accepted.map_or(&self.endpoint.endpoint, |switchover| &switchover.to)
    }

    /// Returns `true` if an endpoint may lack acknowledged commits.
    pub fn is_behind(&self, name: &EndpointName) -> bool {
        self.standbys.get(name).is_some_and(|standby| standby.behind)
    }

    /// Returns `true` if the endpoint is down, and a failover is not the remedy.
    pub fn is_down_without_failover(&self) -> bool {
        self.diagnosis.is_some_and(|it| it.fault.rule().remedy != Remedy::FailOver)
    }

    /// Returns the failover that replaced another endpoint for this symptom.
    pub fn last_failover_for_symptom(&self, symptom: Symptom) -> Option<&LastFailover> {
        let last = self.last_failover.as_ref();
        last.filter(|last| last.symptom == symptom && last.from != self.endpoint.endpoint)
    }

    /// Describes the diagnosis, such as `eu-1 is overloaded (action: alert, no failover)`.
    pub fn describe_diagnosis(&self) -> Option<String> {
        let diagnosis = self.diagnosis?;
        let rule = diagnosis.fault.rule();
        let last = self.last_failover_for_symptom(diagnosis.symptom);
        let last = last.filter(|_| diagnosis.fault == WriterFault::Recurring);
        let until = last.map(|last| format!(" until {}", last.backoff_end_time(&diagnosis)));
        let until = until.unwrap_or_default();
        let name = &self.endpoint.endpoint;
        Some(format!("{name} {} (action: {}{until})", rule.symptom, rule.remedy.label()))
    }

    /// Returns why the guard of an endpoint cannot run the switchover hook.
    pub fn guard_hook_error(&self, name: &EndpointName) -> Option<&str> {
        self.guard_checks.get(name)?.problem.as_deref()
    }

    /// Returns the endpoints whose guards cannot run the switchover hook, with the errors.
    pub fn guard_hook_errors(&self) -> impl Iterator<Item = (&EndpointName, &str)> {
        self.guard_checks.iter().filter_map(|(name, it)| Some((name, it.problem.as_deref()?)))
    }

    /// Returns a standby that fails to rejoin, with the hook's error.
    pub fn failed_rejoin(&self) -> Option<(&EndpointName, &str)> {
        self.standbys.iter().find_map(|(name, standby)| {
            let retry = standby.retry.as_ref().filter(|it| it.action == WriterAction::Rejoin)?;
            Some((name, retry.problem.as_str()))
        })
    }
}

/// Whether the writer accepts writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriterState {
    /// It does, as far as the procedure knows.
    Writable,
    /// The procedure has to promote it.
    Demoted,
    /// A plan has to promote it.
    AwaitsPlan,
    /// The hook has to confirm that it accepts writes.
    Unverified,
}

/// A change of the writer that was requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switchover {
    /// The next writer.
    pub to: EndpointName,
    /// Present phase.
    pub phase: SwitchoverPhase,
    /// Source of the request.
    pub origin: SwitchoverOrigin,
    /// `true` once the hook has demoted the writer, so that no fence is needed.
    pub demoted: bool,
}

/// Phase of a switchover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SwitchoverPhase {
    /// The preconditions are checked; nothing has changed yet.
    Check,
    /// The writer is being demoted.
    Demote,
    /// The lease is withdrawn, and the writer may not have stopped yet.
    Fence,
}

/// Source of a request for a switchover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SwitchoverOrigin {
    /// The selection; the request lasts as long as its cause.
    Selection,
    /// Likewise, after an operator approved the move.
    Approval,
    /// An operator's command, which is tried once.
    Command,
    /// An operator's command that skips the preconditions.
    Force,
}

/// What the group knows of a standby.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// `true` if it may lack acknowledged commits, until it has rejoined.
    pub behind: bool,
    /// `true` if the writer's commits do not wait for it.
    pub detached: bool,
    /// Time before which a healthy writer is not demoted for it again, after a failed switchover.
    pub avoided_until: Timestamp,
    /// Last failure of `lag`, `detach` or `rejoin`.
    pub retry: Option<WriterRetry>,
    /// Number of times in a row that it stalled commits although it was up.
    #[serde(default)]
    pub stalls: u32,
    /// Time at which it was last detached for that.
    #[serde(default)]
    pub stalled_at: Timestamp,
}

/// The periodic check that an endpoint's guard runs the switchover hook.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardCheck {
    /// The open `ping`.
    pub call: Option<CallId>,
    /// Earliest time of the next one.
    pub next_at: Timestamp,
    /// `true` if the last one failed.
    pub has_failed: bool,
    /// The last error, once the failure is confirmed.
    pub problem: Option<String>,
}

/// An action of the switchover hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriterAction {
    /// Proves that a standby can take over, and measures how much data it lacks.
    Lag,
    /// Stops the writer cleanly.
    Demote,
    /// Makes the holder of the lease the primary.
    Promote,
    /// Confirms that the holder of the lease accepts writes.
    Verify,
    /// Lets the writer commit without a standby.
    Detach,
    /// Makes an endpoint a standby of the writer.
    Rejoin,
    /// Verifies a writer that fails its checks, for its diagnosis.
    TestCommit,
}

impl WriterAction {
    /// Name of the action in the hook's request.
    pub fn label(self) -> &'static str {
        match self {
            Self::Lag => LAG,
            Self::Demote => DEMOTE,
            Self::Promote => PROMOTE,
            Self::Verify | Self::TestCommit => "verify",
            Self::Detach => "detach",
            Self::Rejoin => "rejoin",
        }
    }
}

/// An open call of the switchover hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterCall {
    /// Id of the call.
    pub id: CallId,
    /// Its action.
    pub action: WriterAction,
    /// The endpoint that it concerns beside the writer.
    pub other: EndpointName,
    /// Standbys that were marked for it, and are unmarked if the hook changes nothing.
    pub marked: Vec<EndpointName>,
    /// Value of [`Writer::revertible`] before the call.
    pub revertible: bool,
}

/// An action that is repeated later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterRetry {
    /// The action.
    pub action: WriterAction,
    /// Time of the next attempt.
    pub at: Timestamp,
    /// Number of attempts so far.
    pub attempts: u32,
    /// Error of the last attempt.
    pub problem: String,
}

/// A time in which no endpoint accepts writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOutage {
    /// Its beginning.
    pub since: Timestamp,
    /// Its present cause.
    pub cause: String,
    /// `false` while it is the short interruption of a switchover that goes well.
    pub alerts: bool,
}

/// What outlives exclusive services, and where that may have been lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterHistory {
    /// Last writers of the names that have no exclusive service now.
    pub former: BTreeMap<DnsName, FormerWriter>,
    /// Zones that were declared again after their group had lost them, with the time of that.
    pub lost: BTreeMap<DnsName, Timestamp>,
    /// Those whose services may still be missing, with the time until which that is assumed.
    pub incomplete: BTreeMap<DnsName, Timestamp>,
    /// Time of the last restore from a backup.
    pub restored_at: Option<Timestamp>,
}

/// The last writer of a service that was deleted, or is no longer exclusive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerWriter {
    /// The service.
    pub service: ServiceId,
    /// Time of the deletion or change.
    pub at: Timestamp,
    /// The writer at that time.
    pub writer: Writer,
}
