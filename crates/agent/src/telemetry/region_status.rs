//! Region tier status, for `/readyz`, `/metrics` and the status of the global tier.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use holdfast_consensus::GroupScope;
use holdfast_state::View;
use holdfast_types::{GroupId, RegionName};
use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};

use crate::access::keyring::RegionView;
use crate::config::AgentConfig;
use crate::context::readiness::HealthPart;
use crate::telemetry::node_status::AgentFacts;

/// Gauge that names the region of a group's number.
pub(crate) const INFO: &str = "holdfast_region_group_info";

/// The parts of a region tier, each with its name among those of the global one.
const PARTS: [(&str, &str); 6] = [
    ("dns", "region-dns"),
    ("signing", "region-signing"),
    ("quorum", "region-quorum"),
    ("replica", "region-replica"),
    ("audit", "region-audit"),
    ("tasks", "region-tasks"),
];

/// The region tier of a process. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct RegionTierStatus(Arc<Mutex<TierRegistry>>);

#[derive(Debug, Default)]
struct TierRegistry {
    present: Option<TierState>,
    /// Groups that have ended, whose series the recorder still has.
    ended: BTreeSet<GroupId>,
}

#[derive(Debug, Clone)]
struct TierState {
    group: GroupId,
    region: RegionName,
    /// Errors: why it does not run.
    facts: Result<AgentFacts, String>,
}

impl TierState {
    fn parts(&self) -> Vec<HealthPart> {
        let mut parts = self.facts.as_ref().map_or_else(
            |why| {
                let detail = format!("the region group is not running on this agent: {why}");
                vec![HealthPart { part: "quorum", ready: false, detail }]
            },
            AgentFacts::readiness,
        );
        parts.retain(|one| PARTS.iter().any(|(part, _)| *part == one.part));
        parts
    }
}

/// Returns `true` if a part is the region tier's.
fn is_of_region(part: &HealthPart) -> bool {
    PARTS.iter().any(|(_, name)| *name == part.part)
}

/// Returns `true` if an agent with these parts is ready.
///
/// A region that is cut off still decides for its own zones, so its agents stay ready. Their global
/// group has to run all the same, which the part `global` says.
pub(crate) fn is_ready(parts: &[HealthPart]) -> bool {
    let decides = parts.iter().any(|one| one.part == "region-quorum" && one.ready);
    parts.iter().all(|one| one.ready || decides && one.part == "quorum")
}

/// Records for the metrics which parts are ready.
pub(crate) fn measure_parts(parts: &[HealthPart]) {
    for HealthPart { part, ready, .. } in parts.iter().filter(|part| !is_of_region(part)) {
        metrics::gauge!("holdfast_ready", "part" => *part).set(f64::from(u8::from(*ready)));
    }
}

#[async_trait]
impl RegionView for RegionTierStatus {
    async fn current_view(&self) -> Option<Arc<View>> {
        let Some(standing) = self.present() else { return Some(Arc::default()) };
        let group = standing.facts.ok()?.group().clone();
        group.read_index().await.ok()?;
        Some(group.view().current())
    }
}

impl RegionTierStatus {
    fn lock(&self) -> MutexGuard<'_, TierRegistry> {
        self.0.lock()
    }

    fn present(&self) -> Option<TierState> {
        self.lock().present.clone()
    }

    /// Notes the facts of the tier with this configuration, or why it does not run.
    pub(crate) fn note(&self, config: &AgentConfig, facts: Result<AgentFacts, String>) {
        let (group, region) = (config.cluster.group, config.node.region.clone());
        let mut known = self.lock();
        known.ended.remove(&group);
        known.present = Some(TierState { group, region, facts });
    }

    /// Notes that the register has dropped a group.
    pub(crate) fn end(&self, group: GroupId) {
        let mut known = self.lock();
        known.ended.insert(group);
        known.present = None;
    }

    /// The groups that have ended in this process.
    pub(crate) fn ended(&self) -> BTreeSet<GroupId> {
        self.lock().ended.clone()
    }

    /// The facts of the tier, while it runs.
    pub(crate) fn running(&self) -> Option<AgentFacts> {
        self.present()?.facts.ok()
    }

    /// The parts that a region tier adds. `halted` is why the global group has stopped, if it has.
    pub(crate) fn parts(&self, halted: Option<&str>) -> Vec<HealthPart> {
        let Some(standing) = self.present() else { return Vec::new() };
        let detail = halted
            .map_or("this agent is a member", |_| "the group has stopped; see the `quorum` check");
        let global = HealthPart { part: "global", ready: halted.is_none(), detail: detail.into() };
        let renamed = |HealthPart { part, ready, detail }| {
            let (_, part) = PARTS.into_iter().find(|(own, _)| *own == part)?;
            Some(HealthPart { part, ready, detail: format!("{}: {detail}", standing.region) })
        };
        std::iter::once(global).chain(standing.parts().into_iter().filter_map(renamed)).collect()
    }

    /// Returns `true` if the region has a group that does not run here, or has no quorum.
    pub(crate) fn lacks_quorum(&self) -> bool {
        let has_quorum = |facts: AgentFacts| facts.group().status().read(|status| status.quorum_ok);
        self.present().is_some_and(|standing| !standing.facts.is_ok_and(has_quorum))
    }

    /// Sets the gauges of the region's group.
    pub(crate) fn measure(&self) {
        let Some(standing) = self.present() else { return };
        GroupScope::of_region(standing.group, standing.region.as_str()).within(|| {
            metrics::gauge!(INFO, "region" => standing.region.to_string()).set(1.0);
            measure_parts(&standing.parts());
            standing.facts.iter().for_each(AgentFacts::measure_group);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready_without(unready: &[&str]) -> bool {
        let part =
            |part| HealthPart { part, ready: !unready.contains(&part), detail: String::new() };
        is_ready(&["dns", "quorum", "global", "region-quorum"].map(part))
    }

    #[test]
    fn an_agent_of_a_region_that_is_cut_off_is_ready_and_one_whose_group_has_stopped_is_not() {
        assert!(ready_without(&[]) && ready_without(&["quorum"]));
        for unready in [&["region-quorum"][..], &["quorum", "global"], &["quorum", "dns"]] {
            assert!(!ready_without(unready), "{unready:?}");
        }
    }
}
