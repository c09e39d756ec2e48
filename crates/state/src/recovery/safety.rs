//! Safety rules: decides which rule refuses a change of a service.
//!
//! | part of a rule | refuses | an automatic move |
//! |---|---|---|
//! | `min_regions` | turning a region off if too few stay on | is never held: it turns nothing off |
//! | `switch` | every change while the switch is off | is held, also from a dead pool, which pages |
//! | `wait` | a change soon after the last one | is held unless something served is down |
//!
//! A rule judges a change when it begins, and never takes one back. No rule refuses the end of an
//! order, a window, a placement or a fault. A declaration counts only if it turns a region off or
//! ranks the pools anew. The state and readers of a view ask the same code.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::Selection;
use holdfast_failover::overrides::Order;
use holdfast_failover::placement::RuleRefusal;
use holdfast_failover::placement::{Guidance, PoolLayout};
use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::{Matchers, labels_of_service};
use holdfast_ops::resource::{
    ResourceKey, ResourceKind, ResourceSpec, ResourceState, Resources, SafetyRule,
};
use holdfast_types::id::{EndpointName, PoolName, ResourceName};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Endpoint, Pool, Service};
use holdfast_types::time::Timestamp;

/// Safety rules by name, each with its parsed matchers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RuleBook(BTreeMap<ResourceName, (Matchers, SafetyRule)>);

/// A rule that covers a service.
#[derive(Debug, Clone)]
pub(crate) struct Safeguard {
    pub(crate) name: ResourceName,
    rule: SafetyRule,
    is_switched_off: bool,
}

impl RuleBook {
    /// Reads the rules among the resources.
    pub(crate) fn of(resources: &Resources) -> Self {
        let mut book = Self::default();
        for (key, state) in ResourceKind::SafetyRule.among(resources) {
            book.changed(key, Some(state));
        }
        book
    }

    /// Reads the rules whose switch is off.
    pub(crate) fn from_switched_off_rules(resources: &Resources) -> Self {
        let mut book = Self::of(resources);
        book.0.retain(|_, (_, rule)| rule.switch.iter().any(|name| is_switch_off(resources, name)));
        book
    }

    /// Returns `true` if there is no rule.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that a resource comes, changes or goes.
    pub(crate) fn changed(&mut self, key: &ResourceKey, after: Option<&ResourceState>) {
        if key.kind != ResourceKind::SafetyRule {
            return;
        }
        self.0.remove(&key.name);
        if let Some(ResourceSpec::SafetyRule(rule)) = after.map(|state| &state.spec)
            && let Ok(covers) = rule.covers()
        {
            self.0.insert(key.name.clone(), (covers, rule.clone()));
        }
    }

    /// Returns the rules that cover a service, in the order of their names.
    pub(crate) fn covering(
        &self,
        spec: &Service,
        resources: &Resources,
        owners: &SharedMap<String, String>,
    ) -> Vec<Safeguard> {
        if self.is_empty() {
            return Vec::new();
        }
        let labels = labels_of_service(spec, owners.get(&format!("service/{}", spec.id)));
        let covering = self.0.iter().filter(|(_, (covers, _))| covers.matches(&labels));
        let safeguard = |(name, (_, rule)): (&ResourceName, &(Matchers, SafetyRule))| Safeguard {
            name: name.clone(),
            rule: rule.clone(),
            is_switched_off: rule
                .switch
                .as_ref()
                .is_some_and(|name| is_switch_off(resources, name)),
        };
        covering.map(safeguard).collect()
    }
}

fn is_switch_off(resources: &Resources, switch: &ResourceName) -> bool {
    let key = ResourceKey { kind: ResourceKind::Switch, name: switch.clone() };
    let stored = resources.get(&key).map(|state| &state.spec);
    !matches!(stored, Some(ResourceSpec::Switch(switch)) if switch.enabled)
}

/// A change that rules judge.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Shift<'a> {
    /// An operator gives an order.
    Order(&'a Order),
    /// This run lays a layout.
    Layout(u64, &'a PoolLayout),
    /// A window or a fault takes these endpoints out.
    Drain(&'a BTreeSet<EndpointName>),
    /// The service gets this declaration; one without pools stands for its deletion.
    Declare(&'a Service),
    /// The service moves to another pool by its verdicts.
    Move,
}

/// Everything of a service that rules look at.
#[derive(Debug, Clone)]
pub(crate) struct Situation<'a> {
    pub(crate) logic_version: u32,
    pub(crate) spec: &'a Service,
    pub(crate) selection: &'a Selection,
    pub(crate) guidance: &'a Guidance,
    pub(crate) verdicts: BTreeMap<&'a EndpointName, Verdict>,
    /// Orders in force, the oldest first.
    pub(crate) orders: Vec<&'a Order>,
    pub(crate) rules: Vec<Safeguard>,
    pub(crate) paused_until: Option<Timestamp>,
    pub(crate) at: Timestamp,
}

impl Situation<'_> {
    /// Returns the refusals of the rules that are overridden. Errors: another rule refuses.
    pub(crate) fn allows(
        &self,
        shift: Shift<'_>,
        overriding: &[ResourceName],
    ) -> Result<Vec<RuleRefusal>, RuleRefusal> {
        if self.rules.is_empty() {
            return Ok(Vec::new());
        }
        let left = self.fewest_left(shift);
        let moves_nobody = match shift {
            Shift::Order(Order::LowerTtl(_)) => true,
            Shift::Declare(after) => left.is_none() && keeps_ranks(self.spec, after),
            Shift::Order(_) | Shift::Layout(..) | Shift::Drain(_) | Shift::Move => false,
        };
        if moves_nobody {
            return Ok(Vec::new());
        }
        let refusals = self.rules.iter().filter_map(|one| self.refusal(one, shift, left));
        let (overridden, others): (Vec<_>, Vec<_>) =
            refusals.partition(|refusal| overriding.contains(&refusal.rule));
        // A refusal that does not end comes first: waiting for another one would not help.
        match others.into_iter().min_by_key(|refusal| refusal.until) {
            Some(refusal) => Err(refusal),
            None => Ok(overridden),
        }
    }

    fn refusal(
        &self,
        one: &Safeguard,
        shift: Shift<'_>,
        left: Option<usize>,
    ) -> Option<RuleRefusal> {
        let (id, rule) = (&self.spec.id, &one.rule);
        let refusal = |problem, until| Some(RuleRefusal { rule: one.name.clone(), problem, until });
        if let Some(switch) = rule.switch.as_ref().filter(|_| one.is_switched_off) {
            return refusal(format!("switch {switch} is off"), None);
        }
        if let Some(least) = rule.min_regions
            && let Some(left) = left
            && left < usize::from(least)
        {
            let problem = format!("{id} would keep {left} of the {least} regions that must be on");
            return refusal(problem, None);
        }
        let until = self.guidance.shifted_at? + rule.wait?.0;
        let placed = self.guidance.placement.as_ref().map(|placed| placed.run);
        // The run of a drill follows its fault.
        let is_drilled = self.guidance.fault.is_some();
        let goes_on = matches!(shift, Shift::Layout(run, _) if Some(run) == placed || is_drilled);
        if until <= self.at || goes_on || self.fails_clients() {
            return None;
        }
        refusal(format!("{id} moved only recently, and waits until {until}"), Some(until))
    }

    /// Returns `true` if some clients get no endpoint that lives.
    fn fails_clients(&self) -> bool {
        let is_down = |name: &EndpointName| self.verdicts.get(name) == Some(&Verdict::Down);
        self.selection.refused || self.selection.served.iter().any(|one| is_down(&one.endpoint))
    }

    /// Returns the fewest regions that a change leaves on, now or after the present orders.
    ///
    /// A pin or a forced verdict hides what lies under it, and no rule refuses its end.
    fn fewest_left(&self, shift: Shift<'_>) -> Option<usize> {
        if matches!(shift, Shift::Move) {
            return None;
        }
        let hides = |order: &&Order| matches!(order, Order::Pin(_) | Order::ForceUp(_));
        let later = self.orders.iter().any(hides).then(|| {
            let mut later = self.clone();
            later.orders.retain(|order| !hides(order));
            later.regions_left(shift)
        });
        self.regions_left(shift).into_iter().chain(later.flatten()).min()
    }

    /// Returns the number of regions that are on after a change, if it turns one off.
    ///
    /// A region without verdicts may be the one that lives, so it can be turned off, and is not on.
    fn regions_left(&self, shift: Shift<'_>) -> Option<usize> {
        let is_up: fn(Verdict) -> bool = |verdict| verdict == Verdict::Up;
        let may_live: fn(Verdict) -> bool = |verdict| verdict != Verdict::Down;
        let loses =
            |counts| !self.regions(Shift::Move, counts).is_subset(&self.regions(shift, counts));
        (loses(is_up) || loses(may_live)).then(|| self.regions(shift, is_up).len())
    }

    /// Returns the regions with a pool that has enough endpoints which count after a change.
    ///
    /// A pool without a region is one of its own.
    fn regions<'s>(
        &'s self,
        shift: Shift<'s>,
        counts: fn(Verdict) -> bool,
    ) -> BTreeSet<(bool, &'s str)> {
        let is_on = |pool: &&Pool| {
            let verdicts = pool.endpoints.iter().map(|one| self.verdict(shift, pool, one));
            verdicts.filter(|verdict| counts(*verdict)).count() >= usize::from(pool.min_up)
        };
        let spec = if let Shift::Declare(after) = shift { after } else { self.spec };
        let on = spec.pools.iter().filter(is_on);
        on.map(|pool| match &pool.region {
            Some(region) => (true, region.as_str()),
            None => (false, pool.name.as_str()),
        })
        .collect()
    }

    /// Returns what an endpoint counts as after a change; down if something takes it out.
    fn verdict(&self, shift: Shift<'_>, pool: &Pool, endpoint: &Endpoint) -> Verdict {
        let name = &endpoint.name;
        let mut verdict = self.verdicts.get(name).copied().unwrap_or_default();
        let is_there =
            |old: &Endpoint| old.address == endpoint.address && old.port == endpoint.port;
        if matches!(shift, Shift::Declare(_))
            && !self.spec.endpoint(name).is_some_and(|(_, old)| is_there(old))
        {
            verdict = Verdict::Unknown;
        }
        let mut is_out = self.guidance.window_drains.contains(name)
            || matches!(shift, Shift::Drain(more) if more.contains(name));
        // Orders outrank plans and drills.
        let mut is_led_off = match shift {
            Shift::Layout(_, layout) => layout.drained.contains(&pool.name),
            _ => self.guidance.drains(&pool.name),
        };
        is_led_off |= self.guidance.fails(name);
        let mut pin: Option<&PoolName> = None;
        let new = if let Shift::Order(order) = shift { Some(order) } else { None };
        for order in self.orders.iter().copied().chain(new) {
            match order {
                Order::Pin(pinned) => pin = Some(pinned),
                Order::ForceUp(scope) if scope.covers(name, Some(&pool.name)) => {
                    (verdict, is_led_off) = (Verdict::Up, false);
                }
                Order::ForceDown(scope) if scope.covers(name, Some(&pool.name)) => {
                    verdict = Verdict::Down;
                }
                Order::Drain(scope) => is_out |= scope.covers(name, Some(&pool.name)),
                Order::ForceUp(_) | Order::ForceDown(_) | Order::LowerTtl(_) => {}
            }
        }
        is_out |= pin.map_or(is_led_off, |pinned| *pinned != pool.name);
        is_out |= pin.is_none() && self.guidance.pool_evacuation(&pool.name).is_some();
        if is_out { Verdict::Down } else { verdict }
    }
}

/// Returns `true` if a declaration keeps the policy, and the rank of each pool that can serve.
///
/// A pool whose endpoints all get weight 0 stays on as a spare, but loses its clients.
fn keeps_ranks(before: &Service, after: &Service) -> bool {
    let rank = |pool: &Pool| {
        let has_weight = pool.endpoints.iter().any(|one| one.weight > 0);
        let can_serve = pool.endpoints.len() >= usize::from(pool.min_up);
        can_serve.then_some((pool.priority, pool.weight, has_weight))
    };
    let is_kept = |old: &Pool| {
        let new = after.pools.iter().find(|new| new.name == old.name);
        rank(old).is_none() || new.and_then(rank) == rank(old)
    };
    before.policy == after.policy && before.pools.iter().all(is_kept)
}
