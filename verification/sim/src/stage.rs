//! What everything in a run shares: the network, the world, the clocks, the oracle, and who is running.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_agent::world::{AnswersSource, AuditLog};
use holdfast_consensus::{Group, RaftRole};
use holdfast_state::View;
use holdfast_types::spec::Service;
use holdfast_types::{AgentId, GroupId};
use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::catalogue;
use crate::clock::Clocks;
use crate::coverage::Coverage;
use crate::net::Net;
use crate::oracle::Oracle;
use crate::placement::Placement;
use crate::plan::Plan;
use crate::reach::Members;
use crate::sabotage::Sabotage;
use crate::trace::Trace;
use crate::truth::Truth;
use crate::world::World;

/// How often a condition is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// A running agent, for whoever uses it.
#[derive(Clone)]
pub(crate) struct Live {
    pub(crate) group: Group,
    pub(crate) audit: AuditLog,
    pub(crate) answers: AnswersSource,
    /// Cancelled when its machine stops.
    pub(crate) gone: CancellationToken,
}

impl Live {
    pub(crate) fn view(&self) -> Arc<View> {
        self.group.view().current()
    }
}

/// What everything in a run shares, with the agents, the services and the oracle of one group.
pub(crate) struct Stage {
    pub(crate) group: GroupId,
    /// The stages of the regions' groups, if this is the global one.
    pub(crate) regions: Vec<Arc<Stage>>,
    /// The exclusive service, if it is declared.
    pub(crate) vault: Service,
    pub(crate) plan: Plan,
    pub(crate) trace: Trace,
    pub(crate) coverage: Coverage,
    pub(crate) net: Net,
    pub(crate) world: World,
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) oracle: Oracle,
    pub(crate) services: Arc<Vec<Service>>,
    live: Mutex<BTreeMap<AgentId, Live>>,
    /// Who belongs to the cluster.
    roster: Mutex<BTreeSet<AgentId>>,
    requests: AtomicU64,
}

/// The services of a group in a run with regions.
fn only(plan: &Plan, service: Service) -> Arc<Vec<Service>> {
    Arc::new(vec![if plan.is_timed { catalogue::timed(service) } else { service }])
}

impl Stage {
    pub(crate) fn new(plan: Plan, trace: Trace) -> Self {
        let coverage = Coverage::default();
        let lone = plan.sabotage == Some(Sabotage::LoneWitness);
        let is_tiered = plan.placement == Placement::TIERED;
        let services = match is_tiered {
            true => only(&plan, catalogue::small(0, "shop", "sim.test")),
            false => Arc::new(catalogue::services(lone)),
        };
        let world = World::new(plan.seed, coverage.clone());
        let net = Net::new(&plan, trace.clone(), coverage.clone());
        let truth = Truth::new(world.clone(), net.clone(), &services);
        let stopped = plan.sabotage == Some(Sabotage::StoppedClocks);
        let mut stage = Self {
            group: GroupId::GLOBAL,
            regions: Vec::new(),
            vault: catalogue::vault(),
            net,
            clocks: Arc::new(Clocks::new(plan.seed, stopped, &coverage)),
            oracle: Oracle::new(trace.clone(), truth, is_tiered),
            world,
            roster: Mutex::new(plan.placement.agents()),
            requests: AtomicU64::new(0),
            plan,
            trace,
            coverage,
            services,
            live: Mutex::default(),
        };
        if is_tiered {
            stage.regions = (1..=3).map(|number| Arc::new(stage.of_region(number))).collect();
        }
        stage
    }

    /// The stage of the group that the region with this number is going to have.
    fn of_region(&self, number: u8) -> Self {
        let (group, apex) = (GroupId(1 + u32::from(number)), format!("region-{number}.test"));
        let services = only(&self.plan, catalogue::small(number, &format!("cart-{number}"), &apex));
        let net = self.net.of_group(group);
        let mut roster = self.plan.placement.agents();
        roster
            .retain(|agent| self.plan.placement.group_of(*agent) == Some(usize::from(number) - 1));
        Self {
            group,
            regions: Vec::new(),
            vault: catalogue::within(&apex, catalogue::vault_of(number)),
            plan: self.plan.clone(),
            trace: self.trace.clone(),
            coverage: self.coverage.clone(),
            oracle: self.oracle.beside(Truth::new(self.world.clone(), net.clone(), &services)),
            net,
            world: self.world.clone(),
            clocks: self.clocks.clone(),
            services,
            live: Mutex::default(),
            roster: Mutex::new(roster),
            requests: AtomicU64::new(0),
        }
    }

    /// The stage of an agent's region, if that has a group.
    pub(crate) fn region_of(&self, agent: AgentId) -> Option<&Arc<Stage>> {
        self.regions.get(self.plan.placement.group_of(agent)?)
    }

    /// Who belongs to the cluster, by id.
    pub(crate) fn agents(&self) -> Vec<AgentId> {
        self.roster().iter().copied().collect()
    }

    /// The agent belongs to the cluster from now on, or no longer.
    pub(crate) fn enrol(&self, agent: AgentId, belongs: bool) {
        let mut roster = self.roster();
        if belongs {
            roster.insert(agent)
        } else {
            roster.remove(&agent)
        };
    }

    /// Whether an agent votes in this group.
    pub(crate) fn votes(&self, agent: AgentId) -> bool {
        self.group != GroupId::GLOBAL || self.plan.placement.votes(agent)
    }

    /// Nobody joins or leaves at the moment.
    pub(crate) fn note_members(&self) {
        let all = self.roster().clone();
        let voters = all.iter().copied().filter(|agent| self.votes(*agent)).collect();
        self.net.admit(Some(Members { all, voters }));
    }

    /// The number of the operator's next request.
    pub(crate) fn next_request(&self) -> u128 {
        self.requests.fetch_add(1, Ordering::Relaxed).into()
    }

    /// An agent, while it runs.
    pub(crate) fn agent(&self, id: AgentId) -> Option<Live> {
        self.lock().get(&id).cloned()
    }

    /// Every agent of the cluster that runs, by id.
    pub(crate) fn running(&self) -> Vec<(AgentId, Live)> {
        let roster = self.roster().clone();
        let live = self.lock();
        live.iter()
            .filter(|(id, _)| roster.contains(id))
            .map(|(id, live)| (*id, live.clone()))
            .collect()
    }

    /// What every running agent answers from, also one that the cluster has removed.
    pub(crate) fn servers(&self) -> Vec<(AgentId, AnswersSource)> {
        self.lock().iter().map(|(id, live)| (*id, live.answers.clone())).collect()
    }

    /// Whether every agent of the cluster runs.
    pub(crate) fn is_complete(&self) -> bool {
        self.running().len() == self.agents().len()
    }

    pub(crate) fn enter(&self, id: AgentId, live: Live) {
        self.lock().insert(id, live);
    }

    pub(crate) fn leave(&self, id: AgentId) {
        if let Some(live) = self.lock().remove(&id) {
            live.gone.cancel();
        }
    }

    /// Who leads with a quorum, where anybody does.
    pub(crate) fn leader(&self) -> Option<AgentId> {
        let leads = |live: &Live| {
            live.group.status().read(|status| status.role == RaftRole::Leader && status.quorum_ok)
        };
        self.running().into_iter().find(|(_, live)| leads(live)).map(|(id, _)| id)
    }

    /// Waits until all agents run and `holds` of each. Errors: it does not within `limit`.
    pub(crate) async fn until_all(
        &self,
        what: &str,
        limit: Duration,
        holds: impl Fn(&Live) -> bool,
    ) -> Result<Duration, String> {
        self.until(what, limit, || {
            self.is_complete() && self.running().iter().all(|(_, live)| holds(live))
        })
        .await
    }

    /// Waits until `holds`; returns how long that took. Errors: it does not within `limit`.
    pub(crate) async fn until(
        &self,
        what: &str,
        limit: Duration,
        holds: impl Fn() -> bool,
    ) -> Result<Duration, String> {
        let begun = Instant::now();
        while !holds() {
            if begun.elapsed() > limit {
                return Err(format!(
                    "not within {limit:?}: {what}; group {}: {}",
                    self.group,
                    self.standing()
                ));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(begun.elapsed())
    }

    /// How every agent stands, for people.
    pub(crate) fn standing(&self) -> String {
        let describe = |(id, live): (AgentId, Live)| {
            let status = live.group.status().current();
            let (index, hash, head) = live.group.state_hash();
            let halted = status.halted.map_or_else(String::new, |why| format!(" halted: {why}"));
            format!(
                "agent {id} is {:?} in term {} of leader {:?} at index {index} state {} records {}{halted}",
                status.role,
                status.term,
                status.leader.map(|leader| leader.0),
                &hash.to_string()[..12],
                head.length,
            )
        };
        self.running().into_iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    fn roster(&self) -> MutexGuard<'_, BTreeSet<AgentId>> {
        self.roster.lock()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AgentId, Live>> {
        self.live.lock()
    }
}
