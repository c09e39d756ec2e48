//! Collects the override records of a service from their owners.
//!
//! Each owner stores what it was asked for once: an override, a window, an evacuation, a plan's
//! placement, a drill's fault or a pause. Selectors are matched at every decision, so they cover
//! services and pools that are added later.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::{Cause, Selection};
use holdfast_failover::intent::{
    Intent, IntentEffect, IntentObstacle, IntentOwner, IntentSelector, LastMove, Precedence,
};
use holdfast_failover::pauses::pauses_of;
use holdfast_failover::placement::ServicePlacement;
use holdfast_failover::ttl::short_ttl;
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec};
use holdfast_types::id::{ResourceName, RunId};
use holdfast_types::spec::Service;

use crate::recovery::run::PlanRun;
use crate::{ServiceState, State};

impl State {
    /// Returns all override records of a service.
    pub(crate) fn service_intents(&self, service: &ServiceState) -> Vec<Intent> {
        let mut records = self.operator_intents(service);
        for record in self.maintenance_window_intents(&service.spec) {
            records.extend(service.split_drain_by_safety_rules(record));
        }
        records.extend(self.lower_ttl_intent(service));
        records.extend(self.drill_intent(service));
        let pauses = pauses_of((self.data.pause.as_ref(), &self.data.pauses), &service.spec);
        records.extend(pauses.map(|(part, pause)| Intent::from_pause(part, pause)));
        records
    }

    /// Returns the records of overrides, plans and evacuations.
    pub(super) fn operator_intents(&self, service: &ServiceState) -> Vec<Intent> {
        let overrides = self.orders_of(&service.spec.id);
        let mut records: Vec<Intent> =
            overrides.flat_map(|stored| Intent::from_override(stored, &service.spec)).collect();
        records.extend(self.recovery_plan_intents(service));
        records.extend(self.evacuation_intents(service));
        records
    }

    fn recovery_plan_intents(&self, service: &ServiceState) -> Vec<Intent> {
        let Some(placed) = &service.guidance.placement else { return Vec::new() };
        let drain =
            plan_drain_intent(placed, self.data.runs.get(&RunId(placed.run)).map(|run| &**run));
        let guide = service.guide(self.data.logic_version);
        let mut records = Vec::new();
        if let Some(pool) = guide.preferred {
            records.push(drain.with_effect(IntentEffect::Prefer, IntentSelector::pool(pool)));
        }
        if let Some((pool, percent)) = guide.share {
            records
                .push(drain.with_effect(IntentEffect::Share(percent), IntentSelector::pool(pool)));
        }
        if !placed.layout.drained.is_empty() {
            records.push(drain);
        }
        records
    }

    /// Returns the record of a run's `lower_ttl` step.
    fn lower_ttl_intent(&self, service: &ServiceState) -> Option<Intent> {
        let run = self.data.runs.get(&RunId(service.guidance.ttl_lowered_by?))?;
        Some(Intent {
            owner: IntentOwner::Plan(run.plan.clone()),
            selector: IntentSelector::Service,
            effect: IntentEffect::Ttl(short_ttl(&service.spec.dns, self.data.settings.ttl_floor)),
            start: run.started_at,
            expiry: None,
            actor: run.by.name.clone(),
            reason: run.reason.clone(),
            obstacle: None,
        })
    }

    /// A fault moves traffic only where a real failure would do so by itself.
    fn drill_intent(&self, service: &ServiceState) -> Option<Intent> {
        Intent::from_fault(&service.guidance, self.data.at)
            .filter(|_| self.would_fault_move_traffic(&service.spec.id))
    }

    /// Returns what the open maintenance windows ask of a service.
    pub(super) fn maintenance_window_intents(&self, spec: &Service) -> Vec<Intent> {
        let mut windows = self.index.windows.steering_at(self.data.at).peekable();
        let mut records = Vec::new();
        if windows.peek().is_none() {
            return records;
        }
        let endpoints: Vec<_> = self.endpoints_of(spec).collect();
        for (name, window, span) in windows {
            let (pools, covered): (BTreeSet<_>, BTreeSet<_>) = endpoints
                .iter()
                .filter(|(.., labels)| window.covers.matches(labels))
                .map(|(pool, endpoint, _)| ((*pool).clone(), (*endpoint).clone()))
                .unzip();
            if covered.is_empty() {
                continue;
            }
            let drain = Intent {
                owner: IntentOwner::Window(name.clone()),
                selector: IntentSelector::Endpoints(covered),
                effect: IntentEffect::Avoid,
                start: span.from,
                expiry: Some(span.until),
                actor: self.maintenance_window_author(name).unwrap_or_default(),
                reason: self.maintenance_window_reason(name).unwrap_or_default(),
                obstacle: None,
            };
            if window.holds_failback {
                records.push(
                    drain.with_effect(IntentEffect::HoldFailback, IntentSelector::Pools(pools)),
                );
            }
            if window.pauses {
                records.push(drain.with_effect(IntentEffect::HoldAll, IntentSelector::Service));
            }
            if window.drains {
                records.push(drain);
            }
        }
        records
    }

    fn maintenance_window_author(&self, name: &ResourceName) -> Option<String> {
        let revisions = self.data.revisions.get(&format!("maintenance/{name}"))?;
        Some(revisions.last()?.actor.as_ref()?.name.clone())
    }

    fn maintenance_window_reason(&self, name: &ResourceName) -> Option<String> {
        let key = ResourceKey { kind: ResourceKind::Maintenance, name: name.clone() };
        match &self.data.resources.get(&key)?.spec {
            ResourceSpec::Maintenance(window) => Some(window.reason.clone()),
            _ => None,
        }
    }
}

impl ServiceState {
    /// Divides a window's drain into the part that safety rules have admitted, and the rest.
    fn split_drain_by_safety_rules(&self, record: Intent) -> Vec<Intent> {
        let IntentSelector::Endpoints(wanted) = &record.selector else {
            return Vec::from([record]);
        };
        let (admitted, withheld): (BTreeSet<_>, BTreeSet<_>) =
            wanted.iter().cloned().partition(|name| self.guidance.window_drains.contains(name));
        let obstacle = match &self.guidance.withheld_by {
            Some(rule) => IntentObstacle::SafetyRule(rule.clone()),
            None => IntentObstacle::NoSwitchoverHook,
        };
        [(admitted, None), (withheld, Some(obstacle))]
            .into_iter()
            .filter(|(endpoints, _)| !endpoints.is_empty())
            .map(|(endpoints, obstacle)| Intent {
                selector: IntentSelector::Endpoints(endpoints),
                obstacle,
                ..record.clone()
            })
            .collect()
    }

    /// Stores the records of a decision, and returns the former ones.
    ///
    /// Pauses are left out, because one begins and ends without a decision for every service.
    pub(super) fn replace_intents(&mut self, mut records: Vec<Intent>) -> Vec<Intent> {
        records.retain(|record| !matches!(record.owner, IntentOwner::Pause(_)));
        if self.guidance.intents == records {
            return records;
        }
        records.shrink_to_fit();
        core::mem::replace(&mut self.guidance.intents, records)
    }

    /// Records what has changed the answer, given the records of the decision before.
    pub(super) fn record_last_move(&mut self, cause: Cause, from: &Selection, former: &[Intent]) {
        if matches!(cause, Cause::Declared | Cause::Judged) {
            if self.guidance.last_move.is_some() {
                self.guidance.last_move = None;
            }
            return;
        }
        let present = &self.guidance.intents;
        let ended = former.iter().filter(|it| !present.contains(it)).map(|it| (it, true));
        let begun = present.iter().filter(|it| !former.contains(it)).map(|it| (it, false));
        // A switchover changes the answer some entries after the record that asked for it.
        let is_newly_met = |it: &&Intent| !it.is_followed(from) && it.is_followed(&self.selection);
        let lasting = present.iter().filter(is_newly_met).map(|record| (record, false));
        let by = strongest_traffic_intent(begun)
            .or_else(|| strongest_traffic_intent(ended))
            .or_else(|| strongest_traffic_intent(lasting));
        let by = by.filter(|_| cause == Cause::Ordered);
        let has_ended =
            by.is_some_and(|(it, has_ended)| has_ended && it.owner != IntentOwner::Failback);
        let by = by.map(|(record, _)| record.clone());
        let from = from.reported_pool().cloned();
        self.guidance.last_move = Some(Box::new(LastMove { cause, from, by, has_ended }));
    }
}

/// Returns the record that avoids the pools which a plan has drained.
pub(crate) fn plan_drain_intent(placed: &ServicePlacement, run: Option<&PlanRun>) -> Intent {
    let drained = IntentSelector::Pools(placed.layout.drained.clone());
    Intent {
        actor: run.map(|run| run.by.name.clone()).unwrap_or_default(),
        reason: run.map(|run| run.reason.clone()).unwrap_or_default(),
        ..Intent::drain(IntentOwner::Plan(placed.plan.clone()), drained, placed.set_at)
    }
}

/// Returns the strongest record that can move traffic.
fn strongest_traffic_intent<'a>(
    records: impl Iterator<Item = (&'a Intent, bool)>,
) -> Option<(&'a Intent, bool)> {
    records
        .filter(|(it, _)| it.obstacle.is_none() && it.precedence() > Precedence::Automatic)
        .max_by_key(|(it, _)| it.precedence())
}
