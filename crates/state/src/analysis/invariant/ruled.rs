//! S8: no order, approval, fault or declaration passes a safety rule without overriding it.
//!
//! A rule judges a change by the state before it, so this check needs the views around one entry.
//! It skips batches, and entries in which something else may have come first. It does not judge
//! automatic moves, windows, placements or `wait`: the records do not show when these began.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::overrides::Order;
use holdfast_failover::placement::GuidanceChange;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::alert::labels_of_service;
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec, SafetyRule};
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::spec::{Endpoint, Pool, Service};

use super::{Property, Violation, broken};
use crate::audit::chain::Record;
use crate::log::event::Event;
use crate::view::View;

/// The last view of one node, if it has safety rules.
#[derive(Debug, Default)]
pub(super) struct Ruled(Option<View>);

impl Ruled {
    /// Checks a node's records. Errors: a change passed a rule that refuses it.
    pub(super) fn check(&mut self, view: &View, records: &[Record]) -> Result<(), Violation> {
        let next = rules(view).next().map(|_| view.clone());
        let Some(before) = core::mem::replace(&mut self.0, next) else { return Ok(()) };
        // The group reverts provisional changes whatever the rules say.
        let is_plain = view.answers.index == before.answers.index + 1
            && before.pending.is_empty()
            && before.resources == view.resources;
        if !is_plain {
            return Ok(());
        }
        let ids: BTreeSet<_> = records.iter().flat_map(|one| &one.content.service).collect();
        for id in ids {
            let own = records.iter().filter(|one| one.content.service.as_ref() == Some(id));
            let events: Vec<&Event> = own.map(|one| &one.content.event).collect();
            check_service(&before, view, id, &events)
                .map_err(|what| broken(Property::S8, format!("service {id}: {what}")))?;
        }
        Ok(())
    }
}

fn rules(view: &View) -> impl Iterator<Item = (&ResourceName, &SafetyRule)> {
    view.resources.iter().filter_map(|(key, state)| match &state.spec {
        ResourceSpec::SafetyRule(rule) => Some((&key.name, rule)),
        _ => None,
    })
}

fn check_service(
    before: &View,
    after: &View,
    id: &ServiceId,
    events: &[&Event],
) -> Result<(), String> {
    let Some(status) = before.services.get(id) else { return Ok(()) };
    let labels = labels_of_service(&status.spec, before.owners.get(&format!("service/{id}")));
    let is_overridden = |name: &ResourceName| {
        events.iter().any(|event| {
            matches!(event, Event::Guided(GuidanceChange::RuleOverridden { rule, .. }) if rule == name)
        })
    };
    let is_asked = events.iter().any(|event| match event {
        Event::OverrideSet(set) => !matches!(set.order, Order::LowerTtl(_)),
        Event::Guided(GuidanceChange::FaultInjected(_) | GuidanceChange::MoveApproved { .. }) => {
            true
        }
        _ => false,
    });
    let left = regions_left(before, after, status, events);
    for (name, rule) in rules(before) {
        if is_overridden(name) || !rule.covers().is_ok_and(|covers| covers.matches(&labels)) {
            continue;
        }
        let is_off = rule.switch.as_ref().is_some_and(|switch| is_off(before, switch));
        if is_off && (is_asked || left.is_some()) {
            return Err(format!("traffic moved while the switch of safety rule {name} was off"));
        }
        if left.zip(rule.min_regions).is_some_and(|(left, least)| left < usize::from(least)) {
            return Err(format!(
                "fewer regions remain in service than safety rule {name} requires"
            ));
        }
    }
    Ok(())
}

fn is_off(view: &View, switch: &ResourceName) -> bool {
    let key = ResourceKey { kind: ResourceKind::Switch, name: switch.clone() };
    let stored = view.resources.get(&key).map(|state| &state.spec);
    matches!(stored, Some(ResourceSpec::Switch(switch)) if !switch.enabled)
}

/// Returns the most regions that can be on, if an order or a declaration certainly turned one off.
fn regions_left(
    before: &View,
    after: &View,
    status: &ServiceStatus,
    events: &[&Event],
) -> Option<usize> {
    let (id, guidance) = (&status.spec.id, &status.guidance);
    let comes_first = |event: &&Event| match event {
        Event::Guided(change) => !matches!(change, GuidanceChange::RuleOverridden { .. }),
        other => matches!(other, Event::OverrideEnded { .. }),
    };
    let is_guided = guidance.has_plan_or_evacuation()
        || guidance.fault.is_some()
        || !guidance.window_drains.is_empty();
    if is_guided || events.iter().any(comes_first) {
        return None;
    }
    let was = regions_on(&status.spec, status, before)?;
    let is = match after.services.get(id) {
        Some(now) => regions_on(&now.spec, status, after)?,
        None => BTreeSet::new(),
    };
    (!was.is_subset(&is)).then_some(is.len())
}

/// Returns the regions that are up by the verdicts of `judged`, and that no order takes out.
///
/// `None` means that an order forces something up.
fn regions_on(spec: &Service, judged: &ServiceStatus, view: &View) -> Option<BTreeSet<String>> {
    let (mut pin, mut out) = (None, Vec::new());
    for set in view.overrides.values().filter(|set| set.service == spec.id) {
        match &set.order {
            Order::Pin(pool) => pin = Some(pool),
            Order::Drain(scope) | Order::ForceDown(scope) => out.push(scope),
            Order::ForceUp(_) => return None,
            Order::LowerTtl(_) => {}
        }
    }
    let is_on = |pool: &&Pool| {
        let counts = |one: &&Endpoint| {
            let mut known = judged.endpoints.iter();
            known.any(|it| it.endpoint == one.name && it.verdict == Verdict::Up)
                && !out.iter().any(|scope| scope.covers(&one.name, Some(&pool.name)))
        };
        pin.is_none_or(|pin| *pin == pool.name)
            && pool.endpoints.iter().filter(counts).count() >= usize::from(pool.min_up)
    };
    let place = |pool: &Pool| match &pool.region {
        Some(region) => format!("region {region}"),
        None => format!("pool {}", pool.name),
    };
    Some(spec.pools.iter().filter(is_on).map(place).collect())
}
