//! Vocabulary of decisions: what is served, and for which reasons.
//!
//! `selection` decides in these terms, events record them, and `explain` prints them.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::id::{EndpointName, OverrideId, PoolName};
use crate::quorum::Verdict;
use crate::spec::{Address, AllDown};
use crate::time::Timestamp;

/// An endpoint that DNS answers hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// Pool of the endpoint.
    pub pool: PoolName,
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Address in the answer.
    pub address: Address,
    /// Port in SRV answers.
    pub port: u16,
    /// Share of the answers: pool weight × endpoint weight.
    pub weight: u32,
}

/// Endpoints with which a service's name is answered, and the basis of that choice.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// Pool in charge; only for `failover`.
    pub active: Option<PoolName>,
    /// Served endpoints in order of preference.
    ///
    /// The list is empty only if the service has no endpoints or `refused` is set.
    pub served: Vec<Served>,
    /// `true` if queries get SERVFAIL, because nothing is up and the service is `fail_closed`.
    pub refused: bool,
    /// Basis of the choice.
    pub basis: Basis,
}

impl Selection {
    /// Returns `true` if clients get the same answer; of the basis, only a split matters.
    pub fn same_answer(&self, other: &Self) -> bool {
        let is_split = |one: &Self| one.basis == Basis::Split;
        self.active == other.active
            && self.served == other.served
            && self.refused == other.refused
            && is_split(self) == is_split(other)
    }

    /// Returns `true` if the change leads clients to another pool.
    ///
    /// While nothing is up, no pool is in charge of the answer, so a change from that state does
    /// not count.
    pub fn changes_pool(&self, to: &Self) -> bool {
        self.basis != Basis::AllDown && self.active != to.active
    }
}

/// Basis on which endpoints are served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Basis {
    /// Nothing has been judged yet, so the preferred pool is served on trust.
    #[default]
    Unjudged,
    /// Observers see the served endpoints up.
    Healthy,
    /// Orders of operators decide it, or leave nothing to serve but what they drained.
    Ordered,
    /// Nothing is up, so the all-down policy decides.
    AllDown,
    /// A plan gives one pool a share, so each answer has one endpoint, by weight.
    Split,
}

impl Basis {
    /// Name of the basis: `unjudged`, `healthy`, `ordered`, `all_down` or `split`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unjudged => "unjudged",
            Self::Healthy => "healthy",
            Self::Ordered => "ordered",
            Self::AllDown => "all_down",
            Self::Split => "split",
        }
    }
}

/// Cause of a change of the selection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// The declaration changed.
    Declared,
    /// An operator's order began or ended.
    Ordered,
    /// A served endpoint failed.
    Failed,
    /// An endpoint that was down recovered.
    Recovered,
    /// A new endpoint was found up for the first time.
    Judged,
}

impl Cause {
    /// Name of the cause: `declared`, `ordered`, `failed`, `recovered` or `judged`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Declared => "declared",
            Self::Ordered => "ordered",
            Self::Failed => "failed",
            Self::Recovered => "recovered",
            Self::Judged => "judged",
        }
    }

    /// Returns `true` if the change counts as an automatic move.
    pub fn is_automatic(self) -> bool {
        matches!(self, Self::Failed | Self::Recovered)
    }
}

/// Brake that blocks a move for which the verdicts ask.
///
/// Each brake has a metric label and a next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BlockReason {
    /// Automatic moves are paused.
    Paused,
    /// A leader took office only recently.
    WarmUp,
    /// The service moved only recently.
    Cooldown,
    /// The recovered pool or endpoint has not been up for long enough.
    HoldDown,
    /// Failback is manual.
    ManualFailback,
    /// The service has used up its budget of moves.
    ServiceBudget,
    /// The group has used up its budget of moves.
    GroupBudget,
    /// The service is in observe mode.
    ObserveMode,
    /// A maintenance window holds returns to the pool back.
    Maintenance,
    /// The move waits for an operator's approval.
    Approval,
    /// Only orders and plans move the service between pools.
    ManualMode,
    /// A plan with a trigger moves the service between pools.
    AwaitsPlan,
    /// A safety rule refuses the move.
    SafetyRule,
    /// The move would leave the region, which `prevent_cross_region` forbids.
    CrossRegion,
    /// The group has removed as many endpoints from answers as its window allows.
    RemovalBudget,
    /// So many endpoints are down that the verdicts are in doubt.
    Panic,
}

impl BlockReason {
    /// All brakes.
    pub const ALL: [Self; 16] = [
        Self::Paused,
        Self::WarmUp,
        Self::Cooldown,
        Self::HoldDown,
        Self::ManualFailback,
        Self::ServiceBudget,
        Self::GroupBudget,
        Self::ObserveMode,
        Self::Maintenance,
        Self::Approval,
        Self::ManualMode,
        Self::AwaitsPlan,
        Self::SafetyRule,
        Self::CrossRegion,
        Self::RemovalBudget,
        Self::Panic,
    ];

    /// Name of the brake in metrics and in the CLI's output.
    pub fn label(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::WarmUp => "warm_up",
            Self::Cooldown => "cooldown",
            Self::HoldDown => "hold_down",
            Self::ManualFailback => "manual_failback",
            Self::ServiceBudget => "service_budget",
            Self::GroupBudget => "group_budget",
            Self::ObserveMode => "observe_mode",
            Self::Maintenance => "maintenance",
            Self::Approval => "approval",
            Self::ManualMode => "manual_mode",
            Self::AwaitsPlan => "awaits_plan",
            Self::SafetyRule => "safety_rule",
            Self::CrossRegion => "cross_region",
            Self::RemovalBudget => "removal_budget",
            Self::Panic => "panic",
        }
    }

    /// Returns `true` if the declaration, a plan or a safety rule sets the brake.
    pub fn is_declared_hold(self) -> bool {
        matches!(
            self,
            Self::Approval
                | Self::ManualMode
                | Self::AwaitsPlan
                | Self::SafetyRule
                | Self::CrossRegion
        )
    }

    /// Returns what an operator can do about the brake.
    pub fn next_step(self) -> &'static str {
        match self {
            Self::Paused => "holdfast resume --reason …",
            Self::WarmUp | Self::Cooldown | Self::HoldDown => {
                "wait, or holdfast override set SERVICE --pin POOL …"
            }
            Self::ManualFailback => {
                "holdfast override set SERVICE --pin POOL --for 5m --reason failback"
            }
            Self::ServiceBudget | Self::GroupBudget => {
                "find what flaps (holdfast audit search), then holdfast override set SERVICE --pin POOL …"
            }
            Self::ObserveMode => "set failover.mode: enforce in the manifest",
            Self::Maintenance => "holdfast maintenance list, then holdfast maintenance end NAME",
            Self::Approval | Self::CrossRegion => {
                "holdfast service approve SERVICE --to POOL --reason …"
            }
            Self::ManualMode => "holdfast override set SERVICE --pin POOL --for 5m --reason …",
            Self::RemovalBudget => "wait, or holdfast override set SERVICE --drain ENDPOINT …",
            Self::Panic => {
                "holdfast status --by-region, then holdfast settings set --panic-percent none"
            }
            Self::AwaitsPlan => "holdfast plan status",
            Self::SafetyRule => {
                "holdfast service approve SERVICE --to POOL --override-rule RULE --reason …"
            }
        }
    }
}

/// One step in the explanation of a decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// An operator pinned a pool.
    Pinned {
        /// Name of the pool.
        pool: PoolName,
        /// Id of the override.
        order: OverrideId,
    },
    /// A pool was judged.
    Pool {
        /// Name of the pool.
        pool: PoolName,
        /// Priority of the pool.
        priority: u16,
        /// Number of endpoints that are up.
        up: u16,
        /// Number of endpoints without a fresh verdict, which stay served.
        held: u16,
        /// Number of endpoints that are not served: down, forced down or drained.
        out: u16,
        /// Number of endpoints that must be up.
        min_up: u16,
        /// Judgement on the pool.
        standing: Standing,
    },
    /// The verdicts ask for this selection.
    Wanted {
        /// Pool in charge; only for `failover`.
        active: Option<PoolName>,
        /// Number of served endpoints.
        endpoints: u16,
    },
    /// Nothing is up, so the all-down policy was applied.
    AllDown {
        /// The policy.
        policy: AllDown,
    },
    /// A brake blocks the move.
    Blocked {
        /// The brake.
        reason: BlockReason,
        /// Time at which the brake ends, if it ends by itself.
        until: Option<Timestamp>,
    },
    /// The answer stays as it is.
    Kept,
    /// The answer changed.
    Moved {
        /// Cause of the change.
        cause: Cause,
    },
}

/// Judgement on a pool: whether a service can move to it, or stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Standing {
    /// Enough endpoints are up, so a service can move to the pool.
    Up,
    /// Too few are known to be up, and too few to be down.
    ///
    /// A service can stay on the pool, but not move to it.
    Unsure,
    /// Too few endpoints are left.
    Down,
}

impl Standing {
    /// Name of the judgement: `up`, `unsure` or `down`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Unsure => "unsure",
            Self::Down => "down",
        }
    }
}

/// The verdict and the orders that count for one endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footing {
    /// Verdict of the observers.
    pub judged: Verdict,
    /// Verdict that an operator forces instead (`force_up`, `force_down`).
    pub forced: Option<Verdict>,
    /// `true` if an operator drained the endpoint.
    pub drained: bool,
    /// Time since which the endpoint has been up without a break.
    pub up_since: Option<Timestamp>,
    /// `true` if too few opinions are fresh, so the last verdict is kept.
    pub stale: bool,
}

impl Footing {
    /// Returns the forced verdict, or else the fresh one.
    pub fn verdict(&self) -> Verdict {
        self.forced.unwrap_or(self.known())
    }

    /// Returns the observers' verdict; unknown if it is stale.
    pub fn known(&self) -> Verdict {
        if self.stale { Verdict::Unknown } else { self.judged }
    }
}
