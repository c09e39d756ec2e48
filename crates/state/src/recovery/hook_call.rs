//! Calls of hooks: the group opens one, an agent or a guard claims it through the log, and reports
//! its result.
//!
//! ```text
//! open ─▶ Waiting ──Claim──▶ Claimed ──Report, or its time is over──▶ ended: the owner reads it in that entry
//!          ▲  ▲                │  │
//!          │  └──── Release ───┘  │ failed, and attempts are left
//!          └────── Resting ◀──────┘
//! ```
//!
//! Invariants: no attempt starts without a committed claim, and a call has one claim at a time.
//! Every attempt has the same idempotency key and epoch. Every call ends.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use holdfast_failover::writer::{DEMOTE, WriterAction};
use holdfast_ops::resource::{Hook, HookNumber, HookSide, HookType};
pub use holdfast_types::id::CallId;
use holdfast_types::id::{
    AgentId, AgentName, EndpointName, Epoch, PoolName, RegionName, ResourceName, ServiceId,
};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

/// Action that asks whether a hook answers.
pub const PING: &str = "ping";
/// Action that asks for any other number.
pub const QUERY: &str = "query";
/// Action that stops a former writer.
pub const FENCE: &str = "fence";

/// Most addresses of a pool that a call names.
const MOST_ADDRESSES: usize = 32;

/// Returns `true` for an action that changes nothing.
pub fn only_reads(action: &str) -> bool {
    Hook::QUESTIONS.contains(&action)
}

/// Part of the state that opened a call, and reads its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallOwner {
    /// A person tests the hook.
    Test,
    /// The run of a plan with this id.
    Run(u64),
    /// An exclusive service fences its former writer.
    Fence(ServiceId),
    /// The drill of this name.
    Drill(ResourceName),
    /// The check of readiness for the plan or hook of this name.
    Readiness(ResourceName),
    /// The switchover of an exclusive service.
    Writer(ServiceId),
}

impl fmt::Display for CallOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Test => f.write_str("test"),
            Self::Run(id) => write!(f, "run/{id}"),
            Self::Fence(id) | Self::Writer(id) => write!(f, "service/{id}"),
            Self::Drill(name) => write!(f, "drill/{name}"),
            Self::Readiness(name) => write!(f, "readiness/{name}"),
        }
    }
}

/// Place that clients leave, or to which they go.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallSide {
    /// The pool, if the call is about one.
    pub pool: Option<PoolName>,
    /// Region of the place, if it is known.
    pub region: Option<RegionName>,
    /// Addresses of the pool's first endpoints.
    pub addresses: Vec<String>,
    /// Their ports, in the same order.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Their names, in the same order.
    #[serde(default)]
    pub endpoints: Vec<EndpointName>,
}

impl CallSide {
    /// Describes a pool of a service.
    pub fn of(service: &Service, pool: &PoolName) -> Self {
        let declared = service.pools.iter().find(|one| one.name == *pool);
        let endpoints = declared.into_iter().flat_map(|one| &one.endpoints).take(MOST_ADDRESSES);
        Self {
            pool: Some(pool.clone()),
            region: declared.and_then(|one| one.region.clone()),
            addresses: endpoints.clone().map(|endpoint| endpoint.address.to_string()).collect(),
            ports: endpoints.clone().map(|endpoint| endpoint.port).collect(),
            endpoints: endpoints.map(|endpoint| endpoint.name.clone()).collect(),
        }
    }

    /// Describes a whole region.
    pub fn in_region(region: RegionName) -> Self {
        Self { region: Some(region), ..Self::default() }
    }
}

/// A call that an owner wants to open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCall {
    /// Owner of the call.
    pub owner: CallOwner,
    /// Name of the hook.
    pub hook: ResourceName,
    /// What the hook is asked to do, such as `promote`.
    pub action: String,
    /// Service that the call is about.
    pub service: Option<ServiceId>,
    /// Place that clients leave.
    pub from: CallSide,
    /// Place to which clients go.
    pub to: CallSide,
    /// Log index by which the hook orders calls; that of the present entry if absent.
    pub epoch: Option<Epoch>,
    /// Parameters, which are laid over those of the hook.
    pub parameters: BTreeMap<String, String>,
    /// Time for one attempt; that of the hook if absent.
    pub timeout: Option<Duration>,
    /// Most attempts; those of the hook if absent.
    pub attempts: Option<u32>,
}

impl NewCall {
    /// Creates a call that is about no service, and has the hook's own settings.
    pub fn new(owner: CallOwner, hook: ResourceName, action: &str) -> Self {
        Self {
            owner,
            hook,
            action: action.into(),
            service: None,
            from: CallSide::default(),
            to: CallSide::default(),
            epoch: None,
            parameters: BTreeMap::new(),
            timeout: None,
            attempts: None,
        }
    }
}

/// What an open call waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallPhase {
    /// An agent may claim it.
    Waiting,
    /// This agent makes an attempt.
    Claimed(AgentId),
    /// An attempt failed, and the next one is not due yet.
    Resting,
    /// The guard of [`Call::guard`] makes an attempt.
    AtGuard,
}

/// An open call of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// Id of the call.
    pub id: CallId,
    /// Owner of the call.
    pub owner: CallOwner,
    /// Name of the hook.
    pub hook: ResourceName,
    /// What the hook is asked to do.
    pub action: String,
    /// Service that the call is about.
    pub service: Option<ServiceId>,
    /// Place that clients leave.
    pub from: CallSide,
    /// Place to which clients go.
    pub to: CallSide,
    /// Log index by which the hook recognises a delayed call.
    pub epoch: Epoch,
    /// Parameters of the hook and of the owner.
    pub parameters: BTreeMap<String, String>,
    /// Time for one attempt.
    pub timeout: Duration,
    /// Most attempts that may fail.
    pub attempts: u32,
    /// Time at which the call was opened.
    pub opened_at: Timestamp,
    /// What the call waits for.
    pub phase: CallPhase,
    /// Time at which that phase is over.
    pub due: Timestamp,
    /// Number of claims so far, which is the number of the latest.
    pub claims: u32,
    /// Number of attempts that failed.
    pub failures: u32,
    /// Endpoint whose guard runs the call; absent if an agent does.
    pub guard: Option<EndpointName>,
    /// Time for which a renewable claim lasts; absent if claims last for the whole attempt.
    pub lease: Option<Duration>,
    /// Time beyond which the present claim cannot be renewed, if it is renewable.
    pub deadline: Option<Timestamp>,
}

impl Call {
    /// Returns `true` if an agent or a guard makes an attempt.
    pub fn is_claimed(&self) -> bool {
        matches!(self.phase, CallPhase::Claimed(_) | CallPhase::AtGuard)
    }

    /// Returns `true` if the guard of this endpoint runs the call.
    pub fn is_assigned_to_endpoint_guard(
        &self,
        service: &ServiceId,
        endpoint: &EndpointName,
    ) -> bool {
        self.service.as_ref() == Some(service) && self.guard.as_ref() == Some(endpoint)
    }

    /// Returns the endpoint that the action applies to. The parameter `side` can choose it.
    pub fn target_endpoint(&self) -> Option<&EndpointName> {
        let is_from = match self.parameters.get("side").map(String::as_str) {
            Some("from") => true,
            Some("to") => false,
            _ if self.action == PING => self.to.endpoints.is_empty(),
            _ => [DEMOTE, FENCE, WriterAction::Rejoin.label()].contains(&self.action.as_str()),
        };
        let side = if is_from { &self.from } else { &self.to };
        side.endpoints.first()
    }

    /// Returns the agent that makes an attempt.
    pub fn claimed_by(&self) -> Option<AgentId> {
        if let CallPhase::Claimed(agent) = self.phase { Some(agent) } else { None }
    }

    /// Returns the key by which a hook recognises a repetition.
    ///
    /// The time keeps keys of two clusters apart, and those from before a restored backup.
    pub fn idempotency_key(&self) -> String {
        format!("call-{}-{}", self.opened_at.0, self.id)
    }

    /// Returns `true` if an agent must not send this call, but only look whether the hook is there.
    ///
    /// A program that ignores the action would take a question for an order.
    pub fn only_looks_at(&self, hook: &Hook) -> bool {
        let is_check = matches!(self.owner, CallOwner::Test | CallOwner::Readiness(_));
        (is_check || self.action == PING) && !hook.is_harmless(&self.action)
    }

    /// Returns `true` if the declaration lets this agent run the command of the call.
    pub fn may_run_at(&self, hook: &Hook, agent: &AgentName, region: &RegionName) -> bool {
        let side = hook.side.map(|side| match side {
            HookSide::From => &self.from,
            HookSide::To => &self.to,
        });
        // A ping that names no places may come from everywhere.
        let is_at = |side: &CallSide| match &side.region {
            Some(wanted) => wanted == region,
            None => self.action == PING,
        };
        hook.r#type == HookType::Command
            && (hook.agents.is_empty() || hook.agents.contains(agent))
            && (hook.regions.is_empty() || hook.regions.contains(region))
            && side.is_none_or(is_at)
    }
}

/// How an attempt or a call ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallStatus {
    /// The hook did what it was asked.
    Succeeded,
    /// The hook failed, or was not reached; another attempt may succeed.
    Failed,
    /// The hook refused, so no further attempt is made.
    Refused,
    /// No result came in time; the effect may have happened.
    TimedOut,
    /// No agent claimed the call.
    Unclaimed,
    /// The owner no longer wants the result; the effect may have happened.
    Cancelled,
}

impl CallStatus {
    /// Name of the status in metrics and for people.
    pub fn label(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::TimedOut => "timed_out",
            Self::Unclaimed => "unclaimed",
            Self::Cancelled => "cancelled",
        }
    }
}

/// Result of an attempt, or of a whole call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallResult {
    /// How it ended.
    pub status: CallStatus,
    /// Number that the hook reported.
    pub value: Option<HookNumber>,
    /// Output of the hook, or the reason of a failure.
    pub output: String,
}

impl CallResult {
    /// Longest output in bytes.
    pub const LONGEST_OUTPUT: usize = 2048;

    /// Creates a result without a number. The output is cut, and loses control signs but newlines.
    pub fn new(status: CallStatus, output: &str) -> Self {
        let cut = &output[..output.floor_char_boundary(Self::LONGEST_OUTPUT)];
        let plain = cut.replace(|sign: char| sign.is_control() && sign != '\n', " ");
        Self { status, value: None, output: plain.trim().into() }
    }

    /// Creates a success without output.
    pub fn success(value: Option<HookNumber>) -> Self {
        Self { status: CallStatus::Succeeded, value, output: String::new() }
    }

    /// Returns `true` if the hook did what it was asked.
    pub fn succeeded(&self) -> bool {
        self.status == CallStatus::Succeeded
    }
}

impl fmt::Display for CallResult {
    /// Writes one line: the status, and the number or the first line of the output.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.status.label().replace('_', " "))?;
        match (self.value, self.output.lines().next()) {
            (Some(value), _) => write!(f, ": {value}"),
            (None, Some(line)) => write!(f, ": {line}"),
            (None, None) => Ok(()),
        }
    }
}

/// A call that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedCall {
    /// Id of the call.
    pub id: CallId,
    /// Owner of the call.
    pub owner: CallOwner,
    /// Name of the hook.
    pub hook: ResourceName,
    /// What the hook was asked to do.
    pub action: String,
    /// Service that the call was about.
    pub service: Option<ServiceId>,
    /// Epoch of the call.
    pub epoch: Epoch,
    /// Time at which the call was opened.
    pub opened_at: Timestamp,
    /// Number of attempts that agents claimed.
    pub attempts: u32,
    /// Agent that had the call at its end.
    pub agent: Option<AgentId>,
    /// The result.
    pub result: CallResult,
}

/// What an agent or a guard says about a call; `claim` is the number of its claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallChange {
    /// The agent asks for permission to make an attempt.
    Claim {
        /// One more than the call's claims so far.
        claim: u32,
    },
    /// The attempt has ended.
    Report {
        /// Number of the claim.
        claim: u32,
        /// Result of the attempt.
        result: CallResult,
    },
    /// The agent has a claim and makes no attempt, as after a restart.
    Release {
        /// Number of the claim.
        claim: u32,
    },
    /// Like `Claim`, with the promise to stop the attempt within [`Call::lease`] unless renewed.
    ClaimRenewable {
        /// One more than the call's claims so far.
        claim: u32,
    },
    /// Extends a renewable claim.
    Renew {
        /// Number of the claim.
        claim: u32,
    },
}

/// A person's test of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookTest {
    /// Name of the hook.
    pub hook: ResourceName,
    /// An action that only reads.
    pub action: String,
    /// Service that the call is about.
    pub service: Option<ServiceId>,
    /// Pool of that service that clients would leave.
    pub from: Option<PoolName>,
    /// Pool of that service to which clients would go.
    pub to: Option<PoolName>,
}

/// All calls of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookCalls {
    /// Id of the latest call.
    pub last: CallId,
    /// Open calls by id.
    pub open: SharedMap<CallId, Arc<Call>>,
    /// The latest tests that ended, oldest first; the epoch of each is the log index of its request.
    pub tests: Arc<VecDeque<EndedCall>>,
}

impl HookCalls {
    /// Most open calls.
    pub const MOST_OPEN: usize = 4096;
    /// Most tests that are open, and most that are remembered.
    pub const MOST_TESTS: usize = 16;
}
