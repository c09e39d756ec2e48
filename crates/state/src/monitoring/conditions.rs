//! Conditions: what holds in a snapshot, and so has an alert.
//!
//! Conditions are evaluated for one part of the state at a time, so an entry costs only what it
//! touched. This file evaluates a service, `group_conditions.rs` the group and its zones,
//! `journeys.rs` a journey, and `region_outages.rs` a region.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Basis, BlockReason, Cause};
use holdfast_failover::delivery::LagCause;
use holdfast_failover::outages::Outage;
use holdfast_failover::overrides::{Order, Override, Pause};
use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::{
    AlertFamily, AlertKey, Labels, OutsideAlert, OutsideReport, Severity, owner_of,
};
use holdfast_ops::resource::alert_rules;
use holdfast_types::id::{EndpointName, RegionName, RunId, ServiceId};
use holdfast_types::logic_version::{
    EARLY_WARNINGS, OVERRIDE_RECORDS, REDUNDANCY_BY_LOCATION, REROUTE_ALERTS,
};
use holdfast_types::spec::{AddressFamily, Mode, Pool, Service};
use holdfast_types::time::Timestamp;

use super::causes::{outer_causes, own_causes};
use super::group_conditions::{of_group, of_zone};
use super::journeys::{alerts_above, journey_of, of_journey};
use super::region_outages::{of_region, region_down};
use super::silence_expiry::of_hidden;
use super::slos::of_objectives;
use super::unmet_overrides::{
    failed_preferred_pool, is_preferred_pool_lost, override_needing_operator,
};
use crate::failover::observers::lacks_observers;
use crate::failover::outages::{current_answer_outage, outage_of};
use crate::store::index::{JourneyIndex, RegionIndex};
use crate::{EndpointState, ServiceState, Snapshot};

/// Time before the end of an order at which people are warned.
const WARNED_BEFORE: Duration = Duration::from_secs(3600);
/// Time after the begin of a pause at which people are reminded of it.
const REMINDED_AFTER: Duration = Duration::from_secs(3600);

/// A condition that holds, from which an alert follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Severity of the alert.
    pub severity: Severity,
    /// Labels of the alert.
    pub labels: Labels,
    /// Keys of the alerts that explain this one while they fire, the likeliest first.
    pub causes: Vec<AlertKey>,
    /// The last report, if the condition comes from outside.
    pub outside: Option<OutsideReport>,
}

/// Conditions that hold, by the keys of their alerts.
pub type Conditions = BTreeMap<AlertKey, Condition>;

impl Condition {
    pub(crate) fn new<'a>(
        family: AlertFamily,
        severity: Severity,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let named = [("alertname", family.label()), ("severity", severity.label())];
        let labels = Labels::fitting(named.into_iter().chain(labels));
        Self { severity, labels, causes: Vec::new(), outside: None }
    }
}

impl From<OutsideAlert> for Condition {
    fn from(alert: OutsideAlert) -> Self {
        let severity = alert.severity();
        let OutsideAlert { labels, report } = alert;
        Self { severity, labels, causes: Vec::new(), outside: Some(report) }
    }
}

/// Returns all conditions that hold in a state.
///
/// `apply` compares only what an entry touched; this is the reference for it.
pub fn conditions(data: &Snapshot) -> Conditions {
    let mut all = of_group(data);
    let journeys = JourneyIndex::of(&data.resources);
    let regions = RegionIndex::of(&data.services);
    let rules = alert_rules(&data.resources);
    for service in data.services.values() {
        let id = &service.spec.id;
        let orders = data.overrides.values().filter(|order| order.service == *id);
        let above = alerts_above(data, journeys.of_service(id));
        all.extend(of_service(data, &regions, service, orders, above));
    }
    for name in journeys.names() {
        let journey = journey_of(data, name);
        let holding = journey.map(|journey| of_journey(data, &regions, name, journey));
        all.extend(holding.unwrap_or_default());
    }
    for region in regions
        .troubled()
        .chain(data.evacuations.keys())
        .filter(|_| data.logic_version >= EARLY_WARNINGS)
    {
        let key = region_down(region.as_str());
        let below = all.values().filter(|condition| condition.causes.contains(&key));
        let worst = below.map(|condition| condition.severity).max().unwrap_or_default();
        all.extend(of_region(data, &regions, region, worst, &rules.route));
    }
    all.extend(data.zones.values().flat_map(|zone| of_zone(data, zone)));
    all.extend(of_objectives(data, data.objectives.keys()));
    all.extend(crate::recovery::check_readiness::conditions(data));
    all.extend(from_outside(data));
    all.extend(super::change_alerts::of_changes(data));
    all.extend(crate::access::expiry::alert_conditions(data));
    all.extend(data.alerts.keys().filter_map(|key| of_hidden(data, &rules.silences, key)));
    all
}

/// Returns the conditions that programs outside report, which hold until they end.
fn from_outside(data: &Snapshot) -> impl Iterator<Item = (AlertKey, Condition)> {
    data.alerts.iter().filter(|(_, alert)| alert.is_firing()).filter_map(|(key, alert)| {
        let report = alert.outside.clone().filter(|report| report.until > data.at)?;
        Some((key.clone(), OutsideAlert { labels: alert.labels.clone(), report }.into()))
    })
}

/// Returns the time from which an order or a pause counts as near its end.
///
/// Whoever gives an order for a short time remembers it, so there is none.
pub(crate) fn near_end(set_at: Timestamp, expires_at: Timestamp) -> Option<Timestamp> {
    let near = expires_at.before(WARNED_BEFORE);
    (near.since(set_at) > WARNED_BEFORE).then_some(near)
}

/// Returns the time from which people are reminded of a pause, if it lasts for so long.
pub(super) fn reminded_at(data: &Snapshot, pause: &Pause) -> Option<Timestamp> {
    let at = pause.set_at + REMINDED_AFTER;
    (data.logic_version >= EARLY_WARNINGS && at < pause.expires_at).then_some(at)
}

/// Returns the key of the alert that an override ends soon.
pub(crate) fn override_ends(order: &Override) -> AlertKey {
    let subject = format!("{}:{}", order.service, order.id);
    AlertKey::new(AlertFamily::OverrideEnds.label(), &subject)
}

/// A service, with the conditions that hold for it so far.
struct ServiceConditions<'a> {
    data: &'a Snapshot,
    regions: &'a RegionIndex,
    service: &'a ServiceState,
    /// Alerts of journeys that people get in place of those of the service.
    above: Vec<AlertKey>,
    /// Whether a manual failover or a pin applies; always `false` below logic version 19.
    is_moved_manually: bool,
    holding: Conditions,
}

/// Returns the alerts that say that clients of a service do not get what they should.
pub(crate) fn failures(
    data: &Snapshot,
    service: &ServiceState,
) -> impl Iterator<Item = AlertFamily> {
    let outage = outage_of(data, service);
    // A service without endpoints has nothing that could be up.
    let chose = service.selection.refused || !service.selection.served.is_empty();
    let blocked = service.blocked.as_ref();
    // A brake can keep the answer of an outage that is over.
    let is_over = blocked.is_some()
        && service.endpoints.values().any(|endpoint| endpoint.verdict == Verdict::Up);
    // Whoever declares observe mode wants no moves, and a switchover goes on by itself.
    let is_held = blocked.is_some_and(|blocked| {
        !matches!(blocked.reason, BlockReason::ObserveMode | BlockReason::Switchover)
    });
    let all = [
        (AlertFamily::ServiceDown, outage == Outage::Major),
        (AlertFamily::AllDown, chose && service.selection.basis == Basis::AllDown && !is_over),
        (
            AlertFamily::FailoverBlocked,
            is_held && current_answer_outage(data, service) != Outage::None,
        ),
    ];
    all.into_iter().filter(|(_, holds)| *holds).map(|(family, _)| family)
}

/// Returns the conditions that hold for a service with these orders and [`alerts_above`] it.
pub(crate) fn of_service<'a>(
    data: &Snapshot,
    regions: &RegionIndex,
    service: &ServiceState,
    orders: impl Iterator<Item = &'a Override>,
    above: Vec<AlertKey>,
) -> Conditions {
    let orders: Vec<&Override> = orders.collect();
    let is_moved_manually = data.logic_version >= OVERRIDE_RECORDS
        && orders.iter().any(|it| it.is_failover() || matches!(it.order, Order::Pin(_)));
    let mut about = ServiceConditions {
        data,
        regions,
        service,
        above,
        is_moved_manually,
        holding: Conditions::new(),
    };
    let failing = service.failing_family(data);
    let label = failing.map(|family| ("family", family.label()));
    let cause = service.lacks_primary().then_some(("cause", "no_primary")).or(label);
    for family in failures(data, service) {
        about.holds(family, "", cause.as_slice());
    }
    if failing == Some(AddressFamily::Ipv6) {
        about.holds(AlertFamily::ServiceDegraded, "ipv6", label.as_slice());
    }
    let names = service.selection.served.iter().filter_map(|one| one.address.host_name());
    let mut hosts = names.filter_map(|name| service.hosts.0.get(name));
    if hosts.any(|host| host.agent.is_none()) && !service.allows_cname(data) {
        about.holds(AlertFamily::ServiceDegraded, "unresolved", &[]);
    }
    let grant = data.authorizations.get(&service.spec.id);
    let is_unfenced = grant.and_then(|it| it.withdrawal.as_ref()).is_some_and(|open| open.overdue);
    let placed = grant.and(service.guidance.placement.as_ref());
    let run = placed.and_then(|placed| data.runs.get(&RunId(placed.run)));
    if service.has_several_primaries() {
        about.holds(AlertFamily::ServiceDegraded, "primaries", &[("cause", "several_primaries")]);
    }
    if service.has_only_lagging_standbys()
        || service.writer.as_ref().is_some_and(|it| it.failed_rejoin().is_some())
        || service.writer.as_ref().is_some_and(|it| it.guard_hook_errors().next().is_some())
    {
        about.holds(AlertFamily::RedundancyLost, "", &[]);
    }
    let is_half_moved = service.spec.switchover().is_none()
        && run.is_some_and(|run| run.left_undone(&service.spec.id).is_some());
    if is_unfenced || is_half_moved || service.switchover_refusal().is_some() {
        about.holds(AlertFamily::FailoverBlocked, "", &[]);
    }
    if crate::recovery::drill_runner::lacks_drill(data, &service.spec) {
        about.holds(AlertFamily::DrillOverdue, "", &[]);
    }
    about.judge_degradation();
    about.raise_delivery_alerts();
    about.judge_endpoints();
    about.raise_override_alert();
    if data.logic_version >= EARLY_WARNINGS {
        about.judge_pools(&orders);
    }
    for check in &service.unjudged {
        let check = check.as_str();
        about.holds(AlertFamily::CheckUnjudged, check, &[("check", check)]);
    }
    let is_near = |order: &&Override| {
        near_end(order.set_at, order.expires_at).is_some_and(|near| near <= data.at)
    };
    for order in orders.into_iter().filter(is_near) {
        let (id, what) = (order.id.to_string(), order.order.label());
        about.holds(AlertFamily::OverrideEnds, &id, &[("order", what)]);
    }
    about.holding
}

impl ServiceConditions<'_> {
    /// Judges what degrades the service although its endpoints are up.
    fn judge_degradation(&mut self) {
        let (service, family) = (self.service, AlertFamily::ServiceDegraded);
        for check in service.degrading_checks() {
            let labels = [("cause", "check"), ("check", check.as_str())];
            self.holds(family, &format!("check:{check}"), &labels);
        }
        if service.lacks_capacity() {
            self.holds(family, "capacity", &[("cause", "capacity")]);
        }
        if lacks_observers(self.data, &service.spec) {
            self.holds(family, "observers", &[("cause", "observers")]);
        }
        if self.data.logic_version >= REROUTE_ALERTS {
            for region in service.unserved_regions() {
                let labels = [("cause", "unreachable"), ("client_region", region.as_str())];
                self.holds(family, &format!("unreachable:{region}"), &labels);
            }
        }
    }

    /// Raises an alert for each overdue provider, unless its records are kept on purpose.
    fn raise_delivery_alerts(&mut self) {
        let service = self.service;
        for delivery in service.deliveries.iter().filter(|it| it.is_overdue()) {
            // An edit of a provider leaves all its names unconfirmed until the zone is read again.
            let has_moved = delivery.accepted_epoch != service.epoch;
            let reported = delivery.problem(&self.data.failing_providers).map(|it| it.cause);
            let cause = reported.or(has_moved.then_some(LagCause::Pending));
            let has_lost = delivery.accepted_index > 0 && !has_moved;
            if let Some(cause) = cause.filter(|cause| has_lost || *cause != LagCause::Held) {
                let provider = delivery.provider.as_str();
                let labels = [("provider", provider), ("cause", cause.label())];
                self.holds(AlertFamily::DnsProviderLags, provider, &labels);
            }
        }
    }

    /// Raises one alert for the unmet overrides.
    ///
    /// Only a failed target gives it a pool and a region. So a window that mutes what it drains
    /// does not hide that clients are still sent there.
    fn raise_override_alert(&mut self) {
        let Some(record) = override_needing_operator(self.service) else { return };
        if outage_of(self.data, self.service) == Outage::Major {
            return;
        }
        let target = failed_preferred_pool(self.service, &record);
        let pool = target.map_or("", |pool| pool.name.as_str());
        let region = target.and_then(|pool| pool.region.as_ref()).map_or("", RegionName::as_str);
        self.holds(AlertFamily::OverrideUnmet, "", &[("pool", pool), ("region", region)]);
    }

    /// Judges each endpoint, and how many are left.
    fn judge_endpoints(&mut self) {
        let service = self.service;
        if !service.has_failures() {
            return;
        }
        let (mut up, mut down) = (Vec::new(), 0_usize);
        for (pool, endpoint) in service.spec.endpoints() {
            match service.verdict_of(&endpoint.name) {
                Verdict::Up => up.push(&endpoint.name),
                Verdict::Unknown => {}
                Verdict::Down => {
                    down += 1;
                    let name = endpoint.name.as_str();
                    let region = pool.region.as_ref().map_or("", RegionName::as_str);
                    let place =
                        [("endpoint", name), ("pool", pool.name.as_str()), ("region", region)];
                    self.holds(AlertFamily::EndpointDown, name, &place);
                }
            }
        }
        let is_unexpected = |it: &EndpointState| it.verdict == Verdict::Down && !it.expected_down;
        let continues =
            down > 0 && self.is_firing_during_manual_move(AlertFamily::RedundancyLost, "");
        if !(continues || service.endpoints.values().any(is_unexpected))
            || up.len() + down != service.endpoints.len()
        {
            return;
        }
        let redundancy = &service.spec.context.redundancy;
        let is_in_one_place = self.data.logic_version >= REDUNDANCY_BY_LOCATION
            && redundancy.common_place(&up).is_some();
        if (1..redundancy.wanted()).contains(&up.len()) || is_in_one_place {
            self.holds(AlertFamily::RedundancyLost, "", &[]);
        }
    }

    /// Judges the pools that serve no clients because they failed, and what is left of the others.
    fn judge_pools(&mut self, orders: &[&Override]) {
        let service = self.service;
        if !service.has_failures() && service.selection.family.is_none() {
            return;
        }
        let (pools, selection) = (&service.spec.pools, &service.selection);
        let serving = pools.iter().find(|pool| Some(&pool.name) == selection.active.as_ref());
        let (mut up, mut down) = (0, 0);
        for pool in pools {
            let (living, failed) = self.count(pool, orders);
            let Some(serving) = serving.filter(|serving| serving.name != pool.name) else {
                (up, down) = (up + living, down + failed);
                continue;
            };
            let continues = self
                .is_firing_during_manual_move(AlertFamily::FailedOver, pool.name.as_str())
                && pool.priority < serving.priority
                && selection.basis != Basis::AllDown
                && pool
                    .endpoints
                    .iter()
                    .filter_map(|it| service.endpoints.get(&it.name))
                    .any(|it| it.is_down_or_ejected());
            let was_better = pool.priority < serving.priority;
            let failed_beside_override = was_better
                && selection.basis == Basis::Ordered
                && self.was_left_after_failure(pool);
            let is_short = living < usize::from(pool.min_up)
                || failed_beside_override && self.is_short_without_drained(pool, orders);
            if (failed == 0 && !continues) || !is_short {
                continue;
            }
            let family = match selection.basis {
                Basis::Healthy | Basis::Spill if was_better => AlertFamily::FailedOver,
                Basis::Ordered if failed_beside_override => AlertFamily::FailedOver,
                _ if continues || is_preferred_pool_lost(service, pool) => AlertFamily::FailedOver,
                _ => AlertFamily::PoolDown,
            };
            let name = pool.name.as_str();
            let region = pool.region.as_ref().map_or("", RegionName::as_str);
            self.holds(family, name, &[("pool", name), ("region", region)]);
        }
        if let Some(pool) = serving {
            self.judge_family(pool, orders);
        }
        if up > 0 && up < down {
            self.holds(AlertFamily::ServiceDegraded, "", &[]);
        }
    }

    /// Returns `true` if a failure, rather than an override, has moved clients off a pool.
    fn was_left_after_failure(&self, pool: &Pool) -> bool {
        let last_move = self.service.guidance.last_move.as_deref();
        let has_just_failed = last_move
            .is_some_and(|it| it.cause == Cause::Failed && it.from.as_ref() == Some(&pool.name));
        self.data.logic_version >= OVERRIDE_RECORDS
            && (has_just_failed || self.is_firing(AlertFamily::FailedOver, pool.name.as_str()))
    }

    /// Returns `true` if failures have left too few endpoints of a pool that are not drained.
    fn is_short_without_drained(&self, pool: &Pool, orders: &[&Override]) -> bool {
        let (living, failed) = self.count(&self.without_drained(pool, orders), orders);
        let min_up = usize::from(pool.min_up);
        living < min_up && living + failed >= min_up
    }

    fn without_drained(&self, pool: &Pool, orders: &[&Override]) -> Pool {
        let mut rest = pool.clone();
        rest.endpoints.retain(|endpoint| !self.is_drained(pool, &endpoint.name, orders));
        rest
    }

    fn is_drained(&self, pool: &Pool, endpoint: &EndpointName, orders: &[&Override]) -> bool {
        self.service.guidance.drains(&pool.name)
            || orders.iter().any(|order| match &order.order {
                Order::Drain(scope) => scope.covers(endpoint, Some(&pool.name)),
                _ => false,
            })
    }

    /// Returns `true` if an alert is already firing while an operator directs the traffic.
    ///
    /// Confirming an automatic failover by hand repairs nothing, so it must not resolve the alert.
    fn is_firing_during_manual_move(&self, family: AlertFamily, part: &str) -> bool {
        self.is_moved_manually && self.is_firing(family, part)
    }

    fn is_firing(&self, family: AlertFamily, part: &str) -> bool {
        let alert = self.data.alerts.get(&self.service_alert_key(family, part));
        alert.is_some_and(|alert| alert.is_firing())
    }

    fn service_alert_key(&self, family: AlertFamily, part: &str) -> AlertKey {
        let id = &self.service.spec.id;
        match part {
            "" => AlertKey::new(family.label(), id.as_str()),
            _ => AlertKey::of_part(family.label(), id, part),
        }
    }

    /// Judges an address family that has left the pool in charge because its endpoints failed.
    fn judge_family(&mut self, pool: &Pool, orders: &[&Override]) {
        let service = self.service;
        let Some(answer) = service.selection.family.as_ref() else { return };
        let was_left = self.was_left_after_failure(pool);
        let has_drained_standby = was_left && answer.basis == Basis::Ordered;
        if answer.pool.is_none() && !has_drained_standby {
            return;
        }
        let mut own = if was_left { self.without_drained(pool, orders) } else { pool.clone() };
        own.endpoints.retain(|one| service.hosts.has(&one.address, answer.family));
        if let (0, 1..) = self.count(&own, orders) {
            let name = pool.name.as_str();
            let region = pool.region.as_ref().map_or("", RegionName::as_str);
            let labels = [("pool", name), ("region", region), ("family", answer.family.label())];
            self.holds(AlertFamily::FailedOver, name, &labels);
        }
    }

    /// Returns how many endpoints of a pool are up, and how many have failed unexpectedly.
    ///
    /// An endpoint that an operator or a plan drained may go down: the clients left it before.
    fn count(&self, pool: &Pool, orders: &[&Override]) -> (usize, usize) {
        // Running on a standby is news even if the preferred pool has never been up.
        let serving =
            self.service.selection.active.as_ref().and_then(|it| self.service.pool_named(it));
        let is_preferred = serving.is_some_and(|serving| pool.priority < serving.priority);
        let is_news =
            |state: &EndpointState| !state.expected_down || state.never_up && is_preferred;
        let names = pool.endpoints.iter().map(|endpoint| &endpoint.name);
        let states = names.filter_map(|name| Some((name, self.service.endpoints.get(name)?)));
        let up = states.clone().filter(|(_, state)| state.verdict == Verdict::Up && !state.ejected);
        let down = states.filter(|(name, state)| {
            state.is_down_or_ejected() && is_news(state) && !self.is_drained(pool, name, orders)
        });
        (up.count(), down.count())
    }

    /// Returns `true` for an observed service that has never been up, such as a trial import.
    fn is_never_up_in_observe_mode(&self) -> bool {
        let states = || self.service.endpoints.values();
        self.service.spec.failover.mode == Mode::Observe
            && states().any(|state| state.expected_down)
            && states().all(|state| state.never_up)
    }

    /// Adds a condition of the service, or of a part of it.
    fn holds(&mut self, family: AlertFamily, part: &str, more: &[(&str, &str)]) {
        let spec = &self.service.spec;
        let id = &spec.id;
        let owner = self.data.owners.get(&["service/", id.as_str()].concat());
        let tier = spec.dns.tier.map(|tier| tier.number().to_string()).unwrap_or_default();
        let labels = [
            ("namespace", spec.id.namespace()),
            ("service", spec.id.name()),
            ("tier", tier.as_str()),
            ("owner", owner_of(spec, owner)),
        ];
        let follows = !matches!(
            family,
            AlertFamily::CheckUnjudged
                | AlertFamily::DnsProviderLags
                | AlertFamily::DrillOverdue
                | AlertFamily::OverrideEnds
        );
        let mut severity = family.severity(spec.dns.tier);
        if follows && (!self.above.is_empty() || self.is_never_up_in_observe_mode()) {
            severity = severity.min(Severity::Warning);
        }
        let labels = spec.context.metadata.labels().chain(labels).chain(more.iter().copied());
        let mut condition = Condition::new(family, severity, labels);
        let warns_early = self.data.logic_version >= EARLY_WARNINGS;
        condition.causes = own_causes(self.service, family, &condition.labels, warns_early);
        if matches!(
            family,
            AlertFamily::AllDown | AlertFamily::FailoverBlocked | AlertFamily::ServiceDown
        ) {
            condition.causes.extend(self.above.iter().cloned());
        }
        if follows {
            let regions = warns_early.then_some(self.regions);
            condition.causes.extend(outer_causes(self.service, &condition.labels, regions));
        }
        let key = self.service_alert_key(family, part);
        self.holding.insert(key, condition);
    }
}

/// Returns the services without which this one does not work.
pub(crate) fn needed(service: &Service) -> impl Iterator<Item = &ServiceId> {
    let needed = service.context.depends_on.iter().filter(|needed| !needed.soft);
    needed.map(|needed| &needed.service)
}

/// Returns the key of the alert that a service is down.
pub(super) fn service_down(id: &ServiceId) -> AlertKey {
    AlertKey::new(AlertFamily::ServiceDown.label(), id.as_str())
}
