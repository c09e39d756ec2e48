//! Override records: what operators, windows, plans and drills ask of one service.
//!
//! Every way of steering traffic becomes an [`Intent`], and the [pipeline](crate::pipeline) knows
//! no other. Each record belongs to one owner, so ending one never edits another. Where two
//! conflict, [`Precedence`] decides.

mod status;

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::id::{EndpointName, OverrideId, PoolName, RegionName, ResourceName, ServiceId};
use holdfast_types::spec::Service;
use holdfast_types::time::{Timestamp, spelled};
use serde::{Deserialize, Serialize};

use crate::decision::Cause;
use crate::overrides::{Order, Override, Pause, Scope};
use crate::pauses::PausedPart;
use crate::placement::Guidance;
pub use status::IntentStatus;

/// One override of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// What the record belongs to, and ends with.
    pub owner: IntentOwner,
    /// Endpoints to which it applies.
    pub selector: IntentSelector,
    /// What it asks for.
    pub effect: IntentEffect,
    /// Time at which it began.
    pub start: Timestamp,
    /// Time at which it ends by itself, if it does.
    pub expiry: Option<Timestamp>,
    /// Who asked for it; empty if that is no longer known.
    pub actor: String,
    /// Why it was asked for.
    pub reason: String,
    /// What keeps it from being applied, if anything does.
    pub obstacle: Option<IntentObstacle>,
}

/// What an override record belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IntentOwner {
    /// A drain, pin, forced health or lowered TTL.
    Override(OverrideId),
    /// A manual failover.
    Failover(OverrideId),
    /// A manual failback, which lasts for one decision.
    Failback,
    /// The evacuation of a region.
    Evacuation(RegionName),
    /// A maintenance window.
    Window(ResourceName),
    /// A recovery plan.
    Plan(ResourceName),
    /// A drill.
    Drill(ResourceName),
    /// The pause of a region or service, or else of the cluster.
    Pause(Option<PausedPart>),
}

/// The endpoints of a service that a record applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentSelector {
    /// All of them.
    Service,
    /// Those of these pools.
    Pools(BTreeSet<PoolName>),
    /// These.
    Endpoints(BTreeSet<EndpointName>),
}

/// What a record asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentEffect {
    /// Serve only this pool, whatever its health.
    Pin,
    /// Serve these endpoints only if no others can serve.
    Avoid,
    /// Rank these pools first.
    Prefer,
    /// Give this pool a percentage of the answers.
    Share(u8),
    /// Treat these endpoints as up.
    ForceUp,
    /// Treat these endpoints as down.
    ForceDown,
    /// Make no automatic change.
    HoldAll,
    /// Make no automatic failback to these pools.
    HoldFailback,
    /// Limit the TTL.
    Ttl(Duration),
}

/// What keeps a record from being applied to a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentObstacle {
    /// This safety rule refuses it.
    SafetyRule(ResourceName),
    /// The service depends on this one, which has not left the region.
    Dependency(ServiceId),
    /// The service is exclusive and has no switchover hook.
    NoSwitchoverHook,
}

/// The table of precedence, from the weakest to the strongest.
///
/// The strongest preference ranks its pools first. If everything that is healthy is avoided, what
/// the weakest record avoids is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precedence {
    /// Health checks and pool priorities.
    Automatic,
    /// The fault of a drill.
    Drill,
    /// A plan's switch, ramp or drain.
    Plan,
    /// Forced health. An endpoint that is forced down counts as dead, so only a pin serves it.
    Forced,
    /// The destination of an evacuation.
    Destination,
    /// A manual failover.
    Failover,
    /// A drain, a draining window or an evacuation.
    Drain,
    /// A pin.
    Pin,
}

impl Precedence {
    /// The rows as the manual prints them, the strongest first.
    pub const TABLE: [(Self, &'static str); 8] = [
        (Self::Pin, "Pin"),
        (Self::Drain, "Drain, draining maintenance window, evacuation"),
        (Self::Failover, "Manual failover"),
        (Self::Destination, "Destination of an evacuation"),
        (Self::Forced, "Forced health"),
        (Self::Plan, "Switch, ramp or drain of a plan"),
        (Self::Drill, "Fault of a drill"),
        (Self::Automatic, "Health checks and pool priorities"),
    ];
}

/// The last change of an answer, unless an edit or a first verdict made it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMove {
    /// Kind of cause.
    pub cause: Cause,
    /// Pool that served before.
    pub from: Option<PoolName>,
    /// The override that caused it, if one did.
    pub by: Option<Intent>,
    /// `true` if the end of that override caused it.
    pub has_ended: bool,
}

impl Intent {
    /// Returns the record's row in the table of precedence.
    pub fn precedence(&self) -> Precedence {
        match (&self.owner, self.effect) {
            (IntentOwner::Failback, _) | (_, IntentEffect::Pin) => Precedence::Pin,
            (_, IntentEffect::HoldAll | IntentEffect::HoldFailback | IntentEffect::Ttl(_)) => {
                Precedence::Automatic
            }
            (IntentOwner::Failover(_), _) => Precedence::Failover,
            (IntentOwner::Plan(_), _) => Precedence::Plan,
            (IntentOwner::Drill(_), _) => Precedence::Drill,
            (_, IntentEffect::Avoid) => Precedence::Drain,
            (_, IntentEffect::Prefer | IntentEffect::Share(_)) => Precedence::Destination,
            (_, IntentEffect::ForceUp | IntentEffect::ForceDown) => Precedence::Forced,
        }
    }

    /// Returns `true` if the record has this effect, and no obstacle.
    pub fn has_active_effect(&self, effect: IntentEffect) -> bool {
        self.effect == effect && self.obstacle.is_none()
    }

    /// Returns the record that cancels this one's avoidance of an endpoint, if there is one.
    ///
    /// Plans and drills yield to an operator who pins the endpoint, forces it up or fails over to
    /// it. No other avoidance is ever cancelled, because the server may be under maintenance.
    pub fn cancelling_intent<'a>(
        &self,
        all: &'a [Self],
        pool: &PoolName,
        endpoint: &EndpointName,
    ) -> Option<&'a Self> {
        if self.precedence() > Precedence::Plan {
            return None;
        }
        all.iter().filter(|other| other.selector.covers(pool, endpoint)).find(|other| {
            matches!(other.effect, IntentEffect::Pin | IntentEffect::ForceUp)
                || other.is_failover_target()
        })
    }

    /// Returns `true` if the record names the target of a manual failover.
    pub fn is_failover_target(&self) -> bool {
        self.effect == IntentEffect::Prefer && matches!(self.owner, IntentOwner::Failover(_))
    }

    /// Returns a record of the same owner with another effect.
    pub fn with_effect(&self, effect: IntentEffect, selector: IntentSelector) -> Self {
        Self { effect, selector, ..self.clone() }
    }

    /// Returns the records of an operator's override.
    ///
    /// A manual failover prefers its target, and avoids the pool that it left and all pools whose
    /// priority is ahead of the target's.
    pub fn from_override(stored: &Override, spec: &Service) -> Vec<Self> {
        let (effect, selector) = match &stored.order {
            Order::Pin(pool) => (IntentEffect::Pin, IntentSelector::pool(pool)),
            Order::Drain(scope) => (IntentEffect::Avoid, scope.into()),
            Order::ForceUp(scope) => (IntentEffect::ForceUp, scope.into()),
            Order::ForceDown(scope) => (IntentEffect::ForceDown, scope.into()),
            Order::LowerTtl(ttl) => (IntentEffect::Ttl(*ttl), IntentSelector::Service),
        };
        let owner = match stored.is_failover() {
            true => IntentOwner::Failover(stored.id),
            false => IntentOwner::Override(stored.id),
        };
        let mut record = Self {
            owner,
            selector,
            effect,
            start: stored.set_at,
            expiry: Some(stored.expires_at),
            actor: stored.actor.clone(),
            reason: stored.reason.clone(),
            obstacle: None,
        };
        let target = spec.pools.iter().find(|pool| Some(&pool.name) == stored.target.as_ref());
        let Some(target) = target else { return Vec::from([record]) };
        if let IntentSelector::Pools(avoided) = &mut record.selector {
            let ahead = spec.pools.iter().filter(|pool| pool.priority < target.priority);
            avoided.extend(ahead.map(|pool| pool.name.clone()));
        }
        let preference =
            record.with_effect(IntentEffect::Prefer, IntentSelector::pool(&target.name));
        Vec::from([record, preference])
    }

    /// Returns a record that avoids endpoints, without an expiry, an actor or a reason.
    pub fn drain(owner: IntentOwner, selector: IntentSelector, start: Timestamp) -> Self {
        Self {
            owner,
            selector,
            effect: IntentEffect::Avoid,
            start,
            expiry: None,
            actor: String::new(),
            reason: String::new(),
            obstacle: None,
        }
    }

    /// Returns the record of a drill's fault, which starts `now` unless it is stored already.
    pub fn from_fault(guidance: &Guidance, now: Timestamp) -> Option<Self> {
        let fault = guidance.fault.as_ref()?;
        let owner = IntentOwner::Drill(fault.drill.clone());
        let stored = guidance.intents.iter().find(|record| record.owner == owner);
        let start = stored.map_or(now, |record| record.start);
        Some(Self::drain(owner, IntentSelector::Endpoints(fault.endpoints.clone()), start))
    }

    /// Returns the record of a pause.
    pub fn from_pause(part: Option<&PausedPart>, pause: &Pause) -> Self {
        Self {
            owner: IntentOwner::Pause(part.cloned()),
            selector: IntentSelector::Service,
            effect: IntentEffect::HoldAll,
            start: pause.set_at,
            expiry: Some(pause.expires_at),
            actor: pause.actor.clone(),
            reason: pause.reason.clone(),
            obstacle: None,
        }
    }
}

impl IntentSelector {
    /// Selects one pool.
    pub fn pool(name: &PoolName) -> Self {
        Self::Pools([name.clone()].into())
    }

    /// Returns `true` if it selects a whole pool.
    pub fn covers_pool(&self, pool: &PoolName) -> bool {
        match self {
            Self::Service => true,
            Self::Pools(pools) => pools.contains(pool),
            Self::Endpoints(_) => false,
        }
    }

    /// Returns `true` if it selects an endpoint of a pool.
    pub fn covers(&self, pool: &PoolName, endpoint: &EndpointName) -> bool {
        match self {
            Self::Endpoints(endpoints) => endpoints.contains(endpoint),
            Self::Service | Self::Pools(_) => self.covers_pool(pool),
        }
    }
}

impl From<&Scope> for IntentSelector {
    fn from(scope: &Scope) -> Self {
        match scope {
            Scope::Endpoint(name) => Self::Endpoints([name.clone()].into()),
            Scope::Pool(name) => Self::pool(name),
        }
    }
}

impl IntentOwner {
    /// Returns the command that ends this owner's records, or shows how to.
    pub fn end_command(&self, service: &ServiceId) -> String {
        use alloc::format;
        match self {
            Self::Override(id) => format!("holdfast override clear {id}"),
            Self::Failover(_) => format!("holdfast failback {service}"),
            Self::Failback | Self::Plan(_) => format!("holdfast explain {service}"),
            Self::Evacuation(region) => format!("holdfast region return {region} --reason TEXT"),
            Self::Window(name) => format!("holdfast maintenance end {name}"),
            Self::Drill(_) => "holdfast drill list".into(),
            Self::Pause(Some(part)) => format!("holdfast resume {}", part.arguments()),
            Self::Pause(None) => "holdfast resume".into(),
        }
    }
}

impl fmt::Display for IntentOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Override(id) => write!(f, "override {id}"),
            Self::Failover(id) => write!(f, "manual failover {id}"),
            Self::Failback => f.write_str("a manual failback"),
            Self::Evacuation(region) => write!(f, "the evacuation of {region}"),
            Self::Window(name) => write!(f, "maintenance {name}"),
            Self::Plan(name) => write!(f, "plan {name}"),
            Self::Drill(name) => write!(f, "drill {name}"),
            Self::Pause(Some(part)) => write!(f, "the pause of {part}"),
            Self::Pause(None) => f.write_str("the pause of the cluster"),
        }
    }
}

impl fmt::Display for IntentSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (noun, names): (_, Vec<&str>) = match self {
            Self::Service => return f.write_str("the service"),
            Self::Pools(names) => ("pool", names.iter().map(PoolName::as_str).collect()),
            Self::Endpoints(names) => {
                ("endpoint", names.iter().map(EndpointName::as_str).collect())
            }
        };
        let plural = if names.len() == 1 { "" } else { "s" };
        write!(f, "{noun}{plural} {}", names.join(", "))
    }
}

impl fmt::Display for Intent {
    /// Writes a sentence such as `maintenance rack-17 drains pool eu`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { owner, selector, .. } = self;
        match self.effect {
            IntentEffect::Pin => write!(f, "{owner} pins {selector}"),
            // `holdfast undrain` does not end a manual failover, so it is not called a drain.
            IntentEffect::Avoid if matches!(owner, IntentOwner::Failover(_)) => {
                write!(f, "{owner} keeps traffic off {selector}")
            }
            IntentEffect::Avoid => write!(f, "{owner} drains {selector}"),
            IntentEffect::Prefer => write!(f, "{owner} prefers {selector}"),
            IntentEffect::Share(percent) => write!(f, "{owner} sends {percent}% to {selector}"),
            IntentEffect::ForceUp => write!(f, "{owner} forces {selector} up"),
            IntentEffect::ForceDown => write!(f, "{owner} forces {selector} down"),
            IntentEffect::HoldAll => write!(f, "{owner} blocks automatic changes"),
            IntentEffect::HoldFailback => write!(f, "{owner} delays the failback to {selector}"),
            IntentEffect::Ttl(ttl) => write!(f, "{owner} lowers the TTL to {}", spelled(ttl)),
        }
    }
}

impl fmt::Display for IntentObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SafetyRule(rule) => write!(f, "safety rule {rule} refuses it"),
            Self::Dependency(service) => write!(f, "it depends on {service}, which has not moved"),
            Self::NoSwitchoverHook => f.write_str("only a plan of its own can move its writer"),
        }
    }
}
