//! Placements and faults that recovery plans and drills apply to a service, alongside overrides.
//!
//! A placement does not expire. It changes which pool is preferred, so no automatic return undoes
//! it, and a placed pool that dies is still left. A fault acts like a drain and changes no verdict,
//! so it burns no error budget. It ends at its lease, whatever happens to its drill.
//!
//! Invariant: neither leads to an empty answer, or to an endpoint that is down while one is up.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::id::{EndpointName, PoolName, RegionName, ResourceName};
use holdfast_types::logic_version::CNAME_FLATTENING;
use holdfast_types::sparse::{Empty, Sparse};
use holdfast_types::spec::{Policy, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::capacity::ReportedCapacities;
use crate::intent::{Intent, IntentEffect, IntentOwner, LastMove};
use crate::overrides::{Order, TrafficGoal};

/// Name of the built-in plan that leaves a region.
pub const EVACUATE: &str = "evacuate";

/// A safety rule's refusal of a change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("safety rule {rule} refuses this: {problem}")]
pub struct RuleRefusal {
    /// The rule.
    pub rule: ResourceName,
    /// What the rule has against the change.
    pub problem: String,
    /// Time at which the refusal ends by itself, if it does.
    pub until: Option<Timestamp>,
}

/// Pools to which a plan leads the clients of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolLayout {
    /// Pool that gets `share` of the answers.
    pub pool: Option<PoolName>,
    /// Share of that pool in percent, 1–100; the rest is answered as without the pool.
    pub share: u8,
    /// Pools that get no clients while others are up.
    pub drained: BTreeSet<PoolName>,
}

impl PoolLayout {
    /// Share of a pool that gets all answers.
    pub const WHOLE: u8 = 100;

    /// Creates a layout that gives a pool this share, and drains nothing.
    pub fn to(pool: PoolName, share: u8) -> Self {
        Self { pool: Some(pool), share, drained: BTreeSet::new() }
    }

    /// Checks that a service can follow the layout. Errors: the reason why it cannot.
    pub fn check(&self, spec: &Service, version: u32) -> Result<(), String> {
        let id = &spec.id;
        let is_missing = |name: &&PoolName| spec.pools.iter().all(|pool| pool.name != **name);
        if let Some(name) = self.pool.iter().chain(&self.drained).find(is_missing) {
            return Err(format!("service {id} has no pool {name}"));
        }
        if spec.pools.iter().all(|pool| self.drained.contains(&pool.name)) {
            return Err(format!("every pool of service {id} would be drained"));
        }
        let Some(pool) = &self.pool else { return Ok(()) };
        if self.drained.contains(pool) {
            return Err(format!("pool {pool} of service {id} would be drained and get clients"));
        }
        if !(1..=Self::WHOLE).contains(&self.share) {
            return Err(format!("a share is 1 to 100 percent, not {}", self.share));
        }
        if self.share == Self::WHOLE {
            return Ok(());
        }
        if spec.is_exclusive() {
            return Err(format!("service {id} is exclusive, so it moves only as a whole"));
        }
        if matches!(spec.policy, Policy::Steered(_)) {
            return Err(format!("service {id} chooses by client, so it moves only as a whole"));
        }
        if version < CNAME_FLATTENING && spec.mixes_names_and_ips() {
            return Err(format!("service {id} has names and addresses, which share no answer"));
        }
        Ok(())
    }
}

impl fmt::Display for PoolLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let share = self.pool.iter().map(|pool| format!("pool {pool} gets {} %", self.share));
        let drained = self.drained.iter().map(|pool| format!("pool {pool} is drained"));
        let parts: Vec<String> = share.chain(drained).collect();
        if parts.is_empty() {
            f.write_str("no pool is led")
        } else {
            f.write_str(&parts.join(", "))
        }
    }
}

/// A layout in force, with the run that laid it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePlacement {
    /// Plan of the run.
    pub plan: ResourceName,
    /// Id of the run.
    pub run: u64,
    /// The layout.
    pub layout: PoolLayout,
    /// Time at which the layout began.
    pub set_at: Timestamp,
    /// Pool in charge before the run first placed the service; only for `failover`.
    pub from: Option<PoolName>,
    /// `true` once the answer has followed the layout.
    pub reached: bool,
    /// `true` if the layout's pool had all answers before the run gave it a share.
    pub had_all: bool,
}

impl ServicePlacement {
    /// Returns `true` if the pool gets all answers; a ramp takes none from a pool that had them all.
    pub fn is_whole(&self) -> bool {
        self.layout.share == PoolLayout::WHOLE || self.had_all
    }
}

/// Endpoints that a drill counts as down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InjectedFault {
    /// The drill.
    pub drill: ResourceName,
    /// The endpoints.
    pub endpoints: BTreeSet<EndpointName>,
    /// End of the lease, at which the fault ends by itself.
    pub until: Timestamp,
}

/// Endpoints whose probes a drill makes fail, until a quorum of observers has detected that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeFault {
    /// The drill.
    pub drill: ResourceName,
    /// The endpoints.
    pub endpoints: BTreeSet<EndpointName>,
    /// Start of the fault, by which observers refer to it.
    pub since: Timestamp,
    /// End of the lease, at which each observer ends the fault by itself.
    pub until: Timestamp,
    /// `true` if probes are refused at once; otherwise they time out.
    pub refuse: bool,
}

/// What plans, drills and safety rules keep of a service.
///
/// Every service has one, and few have a placement or a fault, so these are boxed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guidance {
    /// Placement in force.
    pub placement: Option<Box<ServicePlacement>>,
    /// Fault in force.
    pub fault: Option<Box<InjectedFault>>,
    /// Endpoints that maintenance windows drain; a safety rule takes none of them back.
    pub window_drains: BTreeSet<EndpointName>,
    /// Safety rule that keeps windows from draining more.
    pub withheld_by: Option<ResourceName>,
    /// Time at which an order, a plan or a failover last moved the answer.
    pub shifted_at: Option<Timestamp>,
    /// Fault that the observers have yet to detect. It does not affect the answer.
    pub probe_fault: Option<Box<ProbeFault>>,
    /// Override records of the last decision, except pauses; none before logic version 19.
    pub intents: Vec<Intent>,
    /// What last changed the answer.
    pub last_move: Option<Box<LastMove>>,
    /// Home pool that an evacuation made the service leave, and that its end restores.
    pub evacuated_home: Option<Box<PoolName>>,
    /// Open run that keeps the TTL at its minimum.
    pub ttl_lowered_by: Option<u64>,
    /// Capacities from fresh headroom reports, if the service uses them.
    pub capacities: Sparse<ReportedCapacities>,
}

impl Empty for Guidance {
    const EMPTY: &'static Self = &Self {
        placement: None,
        fault: None,
        window_drains: BTreeSet::new(),
        withheld_by: None,
        shifted_at: None,
        probe_fault: None,
        intents: Vec::new(),
        last_move: None,
        evacuated_home: None,
        ttl_lowered_by: None,
        capacities: Sparse::new(),
    };
}

impl Guidance {
    /// Returns `true` if the placement or an evacuation drains this pool.
    pub fn drains(&self, pool: &PoolName) -> bool {
        self.placement.as_ref().is_some_and(|placed| placed.layout.drained.contains(pool))
            || self.pool_evacuation(pool).is_some()
    }

    /// Returns `true` if an evacuation drains this pool.
    pub fn evacuates(&self, pool: &PoolName) -> bool {
        let is_placed_by_evacuation = self.placement.iter().all(|it| it.plan.as_str() == EVACUATE);
        self.pool_evacuation(pool).is_some() || self.drains(pool) && is_placed_by_evacuation
    }

    /// Returns the records by which evacuations drain pools.
    pub fn evacuations(&self) -> impl Iterator<Item = &Intent> {
        let drains =
            self.intents.iter().filter(|record| record.has_active_effect(IntentEffect::Avoid));
        drains.filter(|record| matches!(record.owner, IntentOwner::Evacuation(_)))
    }

    /// Returns the record by which an evacuation drains this pool.
    pub fn pool_evacuation(&self, pool: &PoolName) -> Option<&Intent> {
        self.evacuations().find(|record| record.selector.covers_pool(pool))
    }

    /// Returns `true` if a plan or an evacuation steers the service.
    pub fn has_plan_or_evacuation(&self) -> bool {
        self.placement.is_some() || self.evacuations().next().is_some()
    }

    /// Returns `true` if the fault counts this endpoint as down.
    pub fn fails(&self, endpoint: &EndpointName) -> bool {
        self.fault.as_ref().is_some_and(|fault| fault.endpoints.contains(endpoint))
    }

    /// Returns `true` if the begin or the end of a pause changes what is due.
    pub fn heeds_pauses(&self) -> bool {
        self.fault.is_some() || self.placement.as_ref().is_some_and(|placed| !placed.reached)
    }
}

/// A fact about the guidance of a service, as the audit log has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuidanceChange {
    /// A run placed the service.
    Placed {
        /// Plan of the run.
        plan: ResourceName,
        /// Id of the run.
        run: u64,
        /// The new layout.
        layout: PoolLayout,
    },
    /// A placement ended.
    Unplaced {
        /// Plan that had placed the service.
        plan: ResourceName,
        /// Pool that takes charge again at once, if one does.
        back: Option<PoolName>,
        /// Reason for the end.
        reason: String,
    },
    /// A drill injected a fault.
    FaultInjected(InjectedFault),
    /// A fault ended.
    FaultWithdrawn {
        /// Drill of the fault.
        drill: ResourceName,
        /// Reason for the end.
        reason: String,
    },
    /// An actor approved a move that was held.
    MoveApproved {
        /// Pool to which the move leads.
        pool: PoolName,
        /// Reason for the approval.
        reason: String,
    },
    /// A safety rule would have refused a change, and was overridden by its name.
    RuleOverridden {
        /// The rule.
        rule: ResourceName,
        /// What the rule has against the change.
        problem: String,
    },
    /// A safety rule keeps a maintenance window from draining endpoints.
    DrainWithheld {
        /// The rule.
        rule: ResourceName,
        /// What the rule has against the drain.
        problem: String,
    },
    /// An actor asked for another writer.
    SwitchoverRequested {
        /// Pool of the next writer.
        pool: PoolName,
        /// `true` if the preconditions are skipped.
        force: bool,
        /// Reason for the request.
        reason: String,
    },
    /// An actor failed the service back.
    FailedBack {
        /// The preferred pool.
        pool: PoolName,
        /// Reason for the failback.
        reason: String,
    },
}

impl GuidanceChange {
    /// Name of the event in queries, metrics and exports.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Placed { .. } => "placement.set",
            Self::Unplaced { .. } => "placement.ended",
            Self::FaultInjected(_) => "fault.injected",
            Self::FaultWithdrawn { .. } => "fault.withdrawn",
            Self::MoveApproved { .. } => "move.approved",
            Self::RuleOverridden { .. } => "rule.overridden",
            Self::DrainWithheld { .. } => "drain.withheld",
            Self::SwitchoverRequested { .. } => "switchover.requested",
            Self::FailedBack { .. } => "failback.requested",
        }
    }
}

impl fmt::Display for GuidanceChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Placed { plan, run, layout } => write!(f, "{layout} by plan {plan} (run {run})"),
            Self::Unplaced { plan, reason, .. } => {
                write!(f, "the placement of plan {plan} ended ({reason})")
            }
            Self::FaultInjected(fault) => fault.fmt(f),
            Self::FaultWithdrawn { drill, reason } => {
                write!(f, "the fault of drill {drill} ended ({reason})")
            }
            Self::MoveApproved { pool, reason } => {
                write!(f, "the move to pool {pool} was approved ({reason})")
            }
            Self::SwitchoverRequested { pool, force, reason } => {
                let how = if *force { "forced" } else { "requested" };
                write!(f, "a switchover to pool {pool} was {how} ({reason})")
            }
            Self::FailedBack { pool, reason } => {
                write!(f, "a failback to pool {pool} was requested ({reason})")
            }
            Self::RuleOverridden { rule, problem } => {
                write!(f, "safety rule {rule} was overridden ({problem})")
            }
            Self::DrainWithheld { rule, problem } => {
                write!(f, "safety rule {rule} keeps a maintenance window from draining ({problem})")
            }
        }
    }
}

impl fmt::Display for InjectedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.endpoints.iter().map(EndpointName::as_str).collect();
        write!(f, "drill {} counts {} as down", self.drill, names.join(", "))
    }
}

impl fmt::Display for ProbeFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.endpoints.iter().map(EndpointName::as_str).collect();
        write!(f, "drill {} makes the probes of {} fail", self.drill, names.join(", "))
    }
}

/// What an operator asks of a service in `Command::Steer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SteerRequest {
    /// Places an override, as `Command::SetOverride` does.
    Order {
        /// The order.
        order: Order,
        /// Duration of the override.
        lasting: Duration,
        /// Ticket in which the work is followed up; may be empty.
        ticket: String,
        /// `true` for a drain of a manual failover.
        failover: bool,
    },
    /// Lets the held move to this pool happen.
    Approve(PoolName),
    /// Ends the placement.
    Unplace,
    /// Makes the endpoint of a pool the writer.
    Switchover {
        /// The pool.
        pool: PoolName,
        /// `true` skips the preconditions and the demotion, and may lose data.
        force: bool,
    },
    /// Fails over, fails back, drains or undrains: completely, or not at all.
    Move {
        /// Where the traffic should be.
        goal: TrafficGoal,
        /// Duration of a failover or a drain; 24 hours by default.
        lasting: Option<Duration>,
        /// Ticket in which the work is followed up; may be empty.
        ticket: String,
    },
}

impl SteerRequest {
    /// Name of the command in metrics, logs and the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Order { .. } => "set_override",
            Self::Approve(_) => "approve_move",
            Self::Unplace => "end_placement",
            Self::Switchover { .. } => "switchover",
            Self::Move { goal, .. } => goal.label(),
        }
    }
}

/// A run's request to place a service.
#[derive(Debug, Clone)]
pub struct PlaceRequest<'a> {
    /// Plan of the run.
    pub plan: &'a ResourceName,
    /// Id of the run.
    pub run: u64,
    /// Layout that replaces the present one.
    pub layout: PoolLayout,
    /// Safety rules that the run overrides.
    pub overriding: &'a [ResourceName],
}

/// Reason for which a placement or a fault is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unplaceable {
    /// A pause holds the service until this time.
    #[error("a pause holds the service until {0}")]
    Paused(Timestamp),
    /// A safety rule refuses.
    #[error("{0}")]
    Rule(RuleRefusal),
    /// The service is missing, or cannot follow.
    #[error("{0}")]
    Impossible(String),
}

/// A pool that should serve, and is dead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedPool {
    /// Name of the pool.
    pub pool: PoolName,
    /// Region of the pool.
    pub region: Option<RegionName>,
    /// `true` if it is dead only by the fault of a drill.
    pub injected: bool,
}

/// Returns the pools of a service in a region.
pub fn pools_in(spec: &Service, region: &RegionName) -> BTreeSet<PoolName> {
    let there = spec.pools.iter().filter(|pool| pool.region.as_ref() == Some(region));
    there.map(|pool| pool.name.clone()).collect()
}

/// Returns the endpoints of a service in a region.
pub fn endpoints_in(spec: &Service, region: &RegionName) -> BTreeSet<EndpointName> {
    let there = spec.endpoints().filter(|(pool, _)| pool.region.as_ref() == Some(region));
    there.map(|(_, endpoint)| endpoint.name.clone()).collect()
}
