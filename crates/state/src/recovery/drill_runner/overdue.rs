//! The alert `DrillOverdue`: a declared drill moves a service that has passed none for too long.
//!
//! It is a condition of the service. This module has the service compared again when a drill or
//! its plan changes, and when a pass gets too old.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::{Drill, RecoveryPlan};
use holdfast_types::id::ResourceName;
use holdfast_types::spec::{Service, Tier, drill_cadence};
use holdfast_types::time::Timestamp;

use crate::recovery::drill::DrillPass;
use crate::{Snapshot, State};

/// Returns the declared drills, each of which has a standing.
fn declared(data: &Snapshot) -> impl Iterator<Item = &Drill> {
    data.drills.standings.keys().filter_map(|name| Drill::named(&data.resources, name))
}

/// Returns `true` if a service is overdue, and a declared drill would move it.
pub(crate) fn lacks_drill(data: &Snapshot, service: &Service) -> bool {
    let moves = |drill: &Drill| {
        let plans = RecoveryPlan::with_children(&data.resources, drill.plan.as_ref());
        drill.moves() && drill.covers(&plans, service)
    };
    !data.drills.standings.is_empty()
        && data.drills.is_overdue(service, data.at)
        && declared(data).any(moves)
}

impl State {
    /// Returns `true` if a drill runs this plan, itself or by a step.
    pub(super) fn is_drilled_plan(&self, name: &ResourceName) -> bool {
        declared(&self.data).filter_map(|drill| drill.plan.as_ref()).any(|own| {
            let plan = RecoveryPlan::named(&self.data.resources, own);
            own == name || plan.is_some_and(|plan| plan.children().contains(name))
        })
    }

    /// Has the alerts of all overdue services compared.
    pub(super) fn uncheck_overdue(&mut self) {
        let data = &self.data;
        let all = data.services.iter();
        let overdue = all.filter(|(_, service)| data.drills.is_overdue(&service.spec, data.at));
        self.unchecked.services.extend(overdue.map(|(id, _)| id.clone()));
    }

    /// Returns the next time at which a pass gets too old for a tier, since tiers can change.
    pub(super) fn next_lapse(&self) -> Option<Timestamp> {
        let drills = &self.data.drills;
        let tiers = (0..).map_while(Tier::new);
        let cadences: Vec<Duration> = tiers.filter_map(|tier| drill_cadence(Some(tier))).collect();
        let lapse = |pass: &DrillPass| {
            let mut lapses = cadences.iter().map(|cadence| Timestamp((pass.at + *cadence).0 + 1));
            lapses.find(|lapse| *lapse > self.data.at)
        };
        drills.passed.values().filter(|_| !drills.standings.is_empty()).filter_map(lapse).min()
    }
}
