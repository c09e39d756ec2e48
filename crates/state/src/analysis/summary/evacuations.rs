//! Lists the evacuations in force, and presents them to programs that know only placements.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::intent::{IntentEffect, IntentOwner};
use holdfast_failover::placement::{EVACUATE, PoolLayout, ServicePlacement};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{RegionName, ResourceName, RunId};
use holdfast_types::time::Timestamp;

use crate::view::View;

/// An evacuation in force.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EvacuationSummary<'a> {
    /// Region or pool that the services prefer meanwhile.
    pub to: Option<&'a ResourceName>,
    /// Who started it; empty if that is no longer known.
    pub actor: &'a str,
    /// Why it was started.
    pub reason: &'a str,
    /// Time at which it was started.
    pub started_at: Timestamp,
    /// `true` once the return has begun.
    pub is_returning: bool,
    /// Number of services that are answered from the region.
    pub remaining: usize,
}

/// Returns the evacuations in force, including the placements from before logic version 19.
pub fn evacuations(view: &View) -> BTreeMap<&RegionName, EvacuationSummary<'_>> {
    let mut all = evacuations_from_placements(view);
    for (region, stored) in view.evacuations.iter().filter(|(_, it)| it.is_in_force()) {
        let summary = EvacuationSummary {
            to: stored.to.as_ref(),
            actor: &stored.actor,
            reason: &stored.reason,
            started_at: stored.started_at,
            is_returning: stored.is_returning,
            remaining: 0,
        };
        all.insert(region, summary);
    }
    for (region, summary) in &mut all {
        summary.remaining = view.services.values().filter(|it| is_served_from(it, region)).count();
    }
    all
}

fn evacuations_from_placements(view: &View) -> BTreeMap<&RegionName, EvacuationSummary<'_>> {
    let mut all = BTreeMap::new();
    for status in view.services.values() {
        let placed = status.guidance.placement.as_ref();
        let Some(placed) = placed.filter(|it| it.plan.as_str() == EVACUATE) else { continue };
        let drained =
            status.spec.pools.iter().filter(|it| placed.layout.drained.contains(&it.name));
        for region in drained.filter_map(|pool| pool.region.as_ref()) {
            let run = view.runs.get(&RunId(placed.run));
            let run = run.filter(|run| run.spec.region.as_ref() == Some(region));
            all.entry(region).or_insert_with(|| EvacuationSummary {
                to: run.and_then(|run| run.spec.to.as_ref()),
                actor: run.map_or("", |run| &run.by.name),
                reason: run.map_or("", |run| &run.reason),
                started_at: placed.set_at,
                ..EvacuationSummary::default()
            });
        }
    }
    all
}

fn is_served_from(status: &ServiceStatus, region: &RegionName) -> bool {
    let mut pools = status.spec.pools.iter().filter(|pool| pool.region.as_ref() == Some(region));
    pools.any(|pool| status.selection.served.iter().any(|served| served.pool == pool.name))
}

/// Returns the placement of a service, or else its evacuations as one of the plan `evacuate`.
pub fn reported_placement(view: &View, status: &ServiceStatus) -> Option<ServicePlacement> {
    let guidance = &status.guidance;
    if let Some(placed) = &guidance.placement {
        return Some(ServicePlacement::clone(placed));
    }
    let latest = guidance.evacuations().max_by_key(|record| record.start)?;
    let IntentOwner::Evacuation(region) = &latest.owner else { return None };
    let mut pools: Vec<_> = status.spec.pools.iter().map(|pool| &pool.name).collect();
    pools.sort_by_key(|pool| Some(*pool) != status.selection.active.as_ref());
    let drained: BTreeSet<_> =
        pools.iter().copied().filter(|it| guidance.drains(it)).cloned().collect();
    let mut own = guidance.intents.iter().filter(|record| record.owner == latest.owner);
    let destination = own.find(|it| it.effect != IntentEffect::Avoid).and_then(|preference| {
        pools.into_iter().find(|it| preference.selector.covers_pool(it) && !drained.contains(*it))
    });
    let layout = destination.map(|pool| PoolLayout::to(pool.clone(), PoolLayout::WHOLE));
    Some(ServicePlacement {
        plan: ResourceName::new(EVACUATE).ok()?,
        run: view.evacuations.get(region)?.run.0,
        set_at: latest.start,
        from: guidance
            .evacuated_home
            .as_deref()
            .cloned()
            .or_else(|| status.selection.active.clone()),
        reached: !status.selection.served.iter().any(|served| drained.contains(&served.pool)),
        had_all: false,
        layout: PoolLayout { drained, ..layout.unwrap_or_default() },
    })
}
