//! Reads the override records of services from a view.
//!
//! From logic version 19, each decision stores them. Below it, they are derived from their owners.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::intent::{
    Intent, IntentEffect, IntentObstacle, IntentOwner, IntentSelector,
};
use holdfast_failover::overrides::{Override, with_ticket};
use holdfast_failover::pauses::pauses_of;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::Effect;
use holdfast_types::id::{RunId, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::spec::Policy;
use holdfast_types::time::Timestamp;

use crate::analysis::steering_windows::SteeringWindows;
use crate::failover::intents::plan_drain_intent;
use crate::view::View;

/// Reads the records of any service of a view.
#[derive(Debug)]
pub(crate) struct IntentReader<'a> {
    view: &'a View,
    /// Present below logic version 19.
    owners: Option<IntentSources<'a>>,
}

#[derive(Debug)]
struct IntentSources<'a> {
    overrides: BTreeMap<&'a ServiceId, Vec<&'a Override>>,
    windows: SteeringWindows<'a>,
}

impl<'a> IntentReader<'a> {
    pub(crate) fn new(view: &'a View) -> Self {
        let owners = (view.answers.logic_version < OVERRIDE_RECORDS).then(|| {
            let mut overrides: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for stored in view.overrides.values() {
                overrides.entry(&stored.service).or_default().push(stored);
            }
            IntentSources { overrides, windows: SteeringWindows::of(view) }
        });
        Self { view, owners }
    }

    /// Returns all records of a service. Their reasons include the ticket.
    pub(crate) fn of(&self, status: &ServiceStatus) -> Vec<Intent> {
        let view = self.view;
        let mut records = match &self.owners {
            Some(owners) => owners.records(view, status),
            None => status.guidance.intents.clone(),
        };
        // A failback is over with its decision, and a fault has a record only if it moves traffic.
        records.retain(|it| !matches!(it.owner, IntentOwner::Failback | IntentOwner::Drill(_)));
        records.extend(drill_intent(status));
        for record in &mut records {
            if let IntentOwner::Override(id) | IntentOwner::Failover(id) = &record.owner
                && let Some(stored) = view.overrides.get(id)
            {
                record.reason = with_ticket(&stored.reason, &stored.ticket);
            }
        }
        for (part, pause) in pauses_of((view.pause.as_ref(), &view.pauses), &status.spec) {
            let reason = with_ticket(&pause.reason, &pause.ticket);
            records.push(Intent { reason, ..Intent::from_pause(part, pause) });
        }
        records
    }
}

impl IntentSources<'_> {
    fn records(&self, view: &View, status: &ServiceStatus) -> Vec<Intent> {
        let overrides = self.overrides.get(&status.spec.id).into_iter().flatten();
        overrides
            .flat_map(|stored| Intent::from_override(stored, &status.spec))
            .chain(recovery_plan_intents(view, status))
            .chain(self.maintenance_intents(status))
            .collect()
    }

    fn maintenance_intents(&self, status: &ServiceStatus) -> Vec<Intent> {
        let guidance = &status.guidance;
        let mut records = Vec::new();
        for (window, covered) in self.windows.endpoints_by_window(&status.spec) {
            let pools = covered.iter().map(|(pool, _)| pool.name.clone()).collect();
            let endpoints: BTreeSet<_> = covered.iter().map(|(_, it)| it.name.clone()).collect();
            let is_withheld = !endpoints.is_subset(&guidance.window_drains);
            let owner = IntentOwner::Window(window.name.clone());
            let record = Intent {
                expiry: Some(window.span.until),
                reason: window.spec.reason.clone(),
                ..Intent::drain(owner, IntentSelector::Endpoints(endpoints), window.span.from)
            };
            if window.spec.effects.contains(&Effect::HoldFailback) {
                let pools = IntentSelector::Pools(pools);
                records.push(record.with_effect(IntentEffect::HoldFailback, pools));
            }
            if window.spec.effects.contains(&Effect::Drain) {
                let rule = guidance.withheld_by.clone().filter(|_| is_withheld);
                records.push(Intent { obstacle: rule.map(IntentObstacle::SafetyRule), ..record });
            }
        }
        records
    }
}

fn recovery_plan_intents(view: &View, status: &ServiceStatus) -> Vec<Intent> {
    let Some(placed) = &status.guidance.placement else { return Vec::new() };
    let record = plan_drain_intent(placed, view.runs.get(&RunId(placed.run)).map(|run| &**run));
    let effect = match status.spec.policy {
        Policy::Failover if placed.is_whole() => IntentEffect::Prefer,
        _ => IntentEffect::Share(placed.layout.share),
    };
    let target = placed.layout.pool.as_ref().map(IntentSelector::pool);
    let preference = target.map(|pool| record.with_effect(effect, pool));
    preference.into_iter().chain((!placed.layout.drained.is_empty()).then_some(record)).collect()
}

fn drill_intent(status: &ServiceStatus) -> Option<Intent> {
    let fault = status.guidance.fault.as_ref()?;
    let record = Intent::from_fault(&status.guidance, Timestamp::default())?;
    Some(Intent { expiry: Some(fault.until), ..record })
}
