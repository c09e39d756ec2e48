//! The decision: which endpoints a service's name is answered with.
//!
//! [`decide`] is a pure function of the service, the health of its endpoints, its
//! [overrides](crate::intent), the previous decision, the cluster's limits and the time.
//!
//! | stage | question | module |
//! |---|---|---|
//! | 1. health | Which endpoints are up, forced or avoided? | `health` |
//! | 2. restrict | Which pools may serve at all? | `choose` |
//! | 3. classify | How well can each of them serve? | `choose` |
//! | 4. rank | Which pool of the best class serves? | `choose` |
//! | 5. gate | May the answer change now? | `gates` |
//! | 6. shape | Which endpoints, with which weights? | `shape`, `families`, `load` |
//!
//! A decision remembers two things. An endpoint is *admitted* until its failure has passed the
//! gates, and again once its recovery has. The *home pool* is the one that serves when no override
//! diverts traffic; a failover, a failback or a plan's switch changes it. Stages 2 to 4 and 6 work
//! on this memory, and so the stages run in two rounds:
//!
//! 1. With the previous memory, fitted to any edit (`reconcile`), and without gates. That is why an
//!    override or an edit takes effect at once, and why traffic goes home when an override ends.
//! 2. For each change of the memory that health asks for (`changes`). It is adopted if clients
//!    cannot see it or no gate holds it, and is otherwise reported as blocked.

mod changes;
mod choose;
mod families;
mod gates;
mod health;
mod ipv4_recovery;
mod load;
mod memory;
mod reasons;
mod reconcile;
mod shape;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cell::OnceCell;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{Pool, Service};
use holdfast_types::time::Timestamp;

use crate::capacity::ReportedCapacities;
pub use crate::decision::EndpointHealth;
use crate::decision::{ApprovedMove, BlockReason, Cause, Selection};
use crate::intent::{Intent, IntentEffect, Precedence};
use crate::quorum::Verdict;
use crate::removals::RemovalRoom;
use crate::selection::{Automatic, Blocked, Decision, Families};
pub use choose::pin_in_force;
pub use health::{apply_overrides, strongest_avoiding_intent};
use memory::RoutingMemory;

/// Most passes over the changes. One change can enable another, as a recovery does a failover.
const MAX_PASSES: usize = 4;

/// Everything that a decision depends on.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    /// The service.
    pub spec: &'a Service,
    /// `true` if the service has just been created or edited.
    pub is_edited: bool,
    /// Address families of its endpoints.
    pub families: Families<'a>,
    /// Health of its endpoints, after [`apply_overrides`].
    pub health: &'a BTreeMap<EndpointName, EndpointHealth>,
    /// Its overrides; those of one kind with the oldest first.
    pub overrides: &'a [Intent],
    /// Capacities that replace the declared ones.
    pub capacities: &'a ReportedCapacities,
    /// The previous decision.
    pub previous: PreviousDecision<'a>,
    /// Limits on automatic changes.
    pub limits: AutomationLimits<'a>,
    /// The cluster's time.
    pub now: Timestamp,
}

/// What earlier decisions have left.
#[derive(Debug, Clone, Copy)]
pub struct PreviousDecision<'a> {
    /// The home pool and the admissions.
    pub memory: &'a Automatic,
    /// The answer.
    pub answer: &'a Selection,
    /// The overrides under which it was given.
    pub overrides: &'a [Intent],
    /// The last answer with an endpoint that was up.
    pub last_good: Option<&'a Selection>,
    /// Times of the automatic moves, oldest first.
    pub moves: &'a [Timestamp],
}

/// Limits that the cluster puts on the automatic changes of one service; none by default.
#[derive(Debug, Clone, Copy, Default)]
pub struct AutomationLimits<'a> {
    /// End of the new leader's warm-up.
    pub warm_up_until: Timestamp,
    /// Time until which the cluster's budget of moves has no room for this service.
    pub budget_full_until: Option<Timestamp>,
    /// Room that the removal budget and the panic threshold leave.
    pub removals: Option<RemovalRoom>,
    /// `true` if leaving a failed pool is exempt from the two limits above.
    pub exempts_outages: bool,
    /// The mode, triggered plan or safety rule that holds every move, with its end if it has one.
    pub hold: Option<(BlockReason, Option<Timestamp>)>,
    /// The held move that an operator has approved.
    pub approved: Option<ApprovedMove<'a>>,
    /// `true` if `fail_open` must stay in the home pool, because moves are not automatic.
    pub confines_fail_open: bool,
}

/// Decides which endpoints of a service are served.
pub fn decide(inputs: &Inputs<'_>) -> Decision {
    let pipeline = Pipeline::new(*inputs);
    let mut draft = pipeline.follow_overrides_and_edits();
    let settled = (0..MAX_PASSES).any(|_| {
        let before = draft.memory.clone();
        pipeline.propose_health_changes(&mut draft);
        draft.memory == before
    });
    pipeline.finish_decision(draft, settled)
}

/// The inputs, with what several stages derive from them.
struct Pipeline<'a> {
    inputs: Inputs<'a>,
    /// The pools in their [usual order](Self::failback_rank).
    pools: Vec<&'a Pool>,
    /// The pinned pool.
    pin: Option<&'a Pool>,
    /// The pool that gets a percentage of the answers.
    share: Option<(&'a Pool, u8)>,
    /// How strongly each avoided endpoint is avoided.
    avoided: BTreeMap<&'a EndpointName, Precedence>,
    /// `true` if IPv4 and IPv6 can fail separately.
    is_dual_stack: bool,
    /// `true` if the last verdict on any endpoint is down.
    has_failures: bool,
    /// The endpoints that are forced up or down.
    forced: BTreeMap<&'a EndpointName, Verdict>,
    /// The endpoints of the previous answer, which most decisions do not need.
    previously_served: OnceCell<BTreeSet<EndpointName>>,
    /// The pools in which no endpoint can serve.
    dead_pools: OnceCell<BTreeSet<PoolName>>,
}

/// A decision in progress.
struct DraftDecision<'a> {
    memory: RoutingMemory<'a>,
    answer: Selection,
    /// `true` if an override or an edit has changed the answer.
    is_overridden: bool,
    /// Cause of the automatic change, if there is one.
    cause: Option<Cause>,
    /// The first change that a gate holds.
    blocked: Option<Blocked>,
    /// Earliest time at which a gate opens.
    recheck: Option<Timestamp>,
}

impl<'a> Pipeline<'a> {
    fn new(inputs: Inputs<'a>) -> Self {
        let share = shape::active_traffic_share(inputs.spec, inputs.overrides);
        let mut pipeline = Self {
            inputs,
            pools: Vec::new(),
            pin: pin_in_force(inputs.spec, inputs.overrides).map(|(_, pool)| pool),
            share,
            avoided: health::avoided_endpoints(&inputs, share.map(|(pool, _)| pool)),
            is_dual_stack: inputs.spec.is_dual_stack(),
            has_failures: inputs.health.values().any(|health| health.judged == Verdict::Down),
            forced: health::forced_endpoints(&inputs),
            previously_served: OnceCell::new(),
            dead_pools: OnceCell::new(),
        };
        let mut pools: Vec<&Pool> = inputs.spec.pools.iter().collect();
        pools.sort_by_key(|pool| pipeline.failback_rank(pool));
        pipeline.pools = pools;
        pipeline
    }

    /// Runs every stage but the gates: chooses the serving pool, and returns its answer.
    fn answer(&self, memory: &mut RoutingMemory<'a>) -> Selection {
        memory.serving = self.choose_pool(memory);
        let answer = self.main_answer(memory);
        let answer = self.add_answer_for_missing_family(answer, memory);
        self.with_load(answer, memory)
    }

    fn pool(&self, name: Option<&PoolName>) -> Option<&'a Pool> {
        self.inputs.spec.pools.iter().find(|pool| Some(&pool.name) == name)
    }

    fn records(&self, effect: IntentEffect) -> impl Iterator<Item = &'a Intent> {
        self.inputs.overrides.iter().filter(move |record| record.has_active_effect(effect))
    }
}
