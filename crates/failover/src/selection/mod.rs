//! The selector of logic versions 1 to 18, and the stored types that it shares with its successor,
//! the [pipeline](crate::pipeline).
//!
//! **Frozen.** Old logs must replay to the same bytes, so no decision here may change.
//!
//! A service has an *automatic state*: its admitted endpoints and the active pool. Verdicts
//! change that state, and overrides apply on top of it. So an override takes effect at once,
//! whatever the brakes say, and when it ends the automatic state serves again.
//!
//! ```text
//!   declaration, overrides ──▶ fit ─────────────┐
//!   verdict down ──▶ departure ──gates──▶ automatic state ──▶ project(overrides) ──▶ Selection
//!   verdict up   ──▶ return    ──gates──▶───────┘
//! ```
//!
//! A *brake* is anything that can block a change, such as a pause or a budget. A *gate* is the
//! function that checks the brakes for one kind of change.
//!
//! A move leads clients from one pool to another. A departure leaves a dead pool. Only observe
//! mode, a pause, the warm-up and the group's budget hold it back. A return also waits for
//! maintenance windows, the hold-down and the cooldown, and needs `failback: auto`. It must leave
//! room in the budget for the departure that may follow, so a pool that flaps ends up *out*. The
//! service's budget holds back returns, and moves that are merely better. When nothing is up, the
//! first recovery is a rescue and waits like a departure.
//!
//! Within a pool no budget counts. A dead endpoint leaves at once and comes back as soon as it is
//! up, unless it has left [`Departures::FLAP_THRESHOLD`] times within the hold-down or is flapping
//! ([`crate::flapping`]). Changes that no client can see need no gate at all. Logic version 1 has
//! the gates of a move there as well, and lets a return skip the hold-down when most of a pool is out.
//!
//! A plan can prefer another pool, or give one a share of the answers ([`SelectionConstraints`]). A mode, a plan
//! or a safety rule can hold every move between pools, after all other brakes have let it pass.
//! `prevent_cross_region` then holds moves to another region, and the group's brakes on removals
//! ([`crate::removals`]) hold departures within the answer.
//!
//! An address family that the serving pool cannot answer moves by itself (`families`).
//! Load lowers weights, and a pool without headroom can spill over to later ones (`load`).
//!
//! A stale verdict moves nothing by itself, in neither direction. Only a departure may choose a
//! pool whose last verdict was up, rather than treat everything as down. It also removes endpoints
//! whose last verdict was down.
//!
//! Invariants: no move leads to something that is not up. A service with endpoints never has an
//! empty answer; `fail_closed` gives SERVFAIL instead.

mod depart;
mod departures;
mod families;
mod fit;
mod gates;
mod load;
mod project;
mod reasons;
mod returns;
mod selector;
mod shares;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, OverrideId, PoolName};
use holdfast_types::small_map::SmallMap;
use holdfast_types::sparse::Sparse;
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use crate::decision::{ApprovedMove, BlockReason, Cause, EndpointHealth, Selection, Served, Step};
use crate::quorum::Verdict;
use crate::removals::RemovalRoom;
pub use departures::Departures;
pub use families::Families;
pub use project::serve;
use selector::Selector;
pub(crate) use shares::distribute_traffic_share;

/// Automatic state of a service, which follows from the decisions so far without operators' overrides.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Automatic {
    /// Active pool; only for `failover`.
    pub active: Option<PoolName>,
    /// Pool that serves instead, while overrides leave the active one too few endpoints.
    pub detour: Option<PoolName>,
    /// Admission of each endpoint to the answers.
    pub admission: SmallMap<EndpointName, Admission>,
    /// Pool that answers the address family of which the serving pool has no usable endpoint.
    pub family_pool: Option<PoolName>,
    /// Share of its weight, in percent, of each endpoint that advisory checks limit.
    pub lowered: BTreeMap<EndpointName, u8>,
    /// Pools that are fit to take a spill, if the service asks for spills.
    pub spill_pools: Vec<PoolName>,
    /// Reported capacities by which a spill is divided. They lag while a gate holds the change.
    pub spill_capacities: Sparse<BTreeMap<PoolName, u16>>,
}

/// Admission of an endpoint to the answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Admission {
    /// The endpoint was declared when others had verdicts, and waits for its own first verdict.
    New,
    /// The endpoint may be served.
    In,
    /// The endpoint was found down.
    Out,
}

/// Inputs of a decision.
#[derive(Debug)]
pub struct Inputs<'a> {
    /// Declaration of the service.
    pub spec: &'a Service,
    /// `true` if the declaration has just changed.
    pub declared: bool,
    /// Automatic state before the decision.
    pub automatic: &'a Automatic,
    /// Verdict and overrides of each endpoint.
    pub footings: &'a BTreeMap<EndpointName, EndpointHealth>,
    /// Pin in force, if any.
    pub pin: Option<(&'a PoolName, OverrideId)>,
    /// Present selection.
    pub current: &'a Selection,
    /// Last selection from a time when something was up.
    pub last_good: Option<&'a Selection>,
    /// Times at which endpoints left the answer; `None` if every change of the answer counts as a
    /// move.
    pub departures: Option<&'a BTreeMap<EndpointName, Departures>>,
    /// `true` if the rules of logic version 8 are in force.
    ///
    /// A drained endpoint that is up then serves before a dead one of another pool. After declared
    /// changes, clients return to the active pool as soon as it is up.
    pub version_8: bool,
    /// `true` if the rules of logic version 9 are in force.
    ///
    /// After an outage, all endpoints that are up then return together, if clients cannot see it.
    pub version_9: bool,
    /// `true` if the rules of logic version 15 are in force.
    ///
    /// The group's budget then also holds a move to a pool that recovers in the same entry.
    pub version_15: bool,
    /// Address families of the endpoints; `None` before logic version `DUAL_STACK`.
    pub families: Option<Families<'a>>,
    /// Brakes that can block a move.
    pub brakes: Brakes<'a>,
    /// What plans, modes and safety rules ask for.
    pub guide: SelectionConstraints<'a>,
}

// The fields keep their released names; these methods name the rules that they enable.
impl Inputs<'_> {
    /// Whether a drained endpoint that is up serves before a dead one of another pool.
    fn prefers_drained_to_down_endpoints(&self) -> bool {
        self.version_8
    }

    /// Whether a pool with new endpoints waits for their verdicts instead of counting as dead.
    fn awaits_new_endpoints(&self) -> bool {
        self.version_8
    }

    /// Whether all endpoints that are up return together after an outage.
    fn readmits_endpoints_together(&self) -> bool {
        self.version_9
    }

    /// Whether the group's budget also blocks a move to a pool that recovers in the same entry.
    fn move_limit_applies_to_recoveries(&self) -> bool {
        self.version_15
    }

    /// Whether only a change of pool is a move. Logic version 1 counts every change.
    fn counts_only_pool_changes_as_moves(&self) -> bool {
        self.departures.is_some()
    }
}

/// What plans, modes and safety rules ask of a decision; nothing by default.
#[derive(Debug, Clone, Copy, Default)]
pub struct SelectionConstraints<'a> {
    /// Pool that ranks before all others, whatever its priority.
    pub preferred: Option<&'a PoolName>,
    /// Pool that gets a share of the answers, in percent.
    pub share: Option<(&'a PoolName, u8)>,
    /// Brake for every move between pools, with the time at which it ends by itself.
    pub hold: Option<(BlockReason, Option<Timestamp>)>,
    /// `true` if `fail_open` serves only the active pool, because others choose the next one.
    pub stays: bool,
    /// Move that an operator has approved. It passes `hold` and the region and capacity gates.
    pub approved: Option<ApprovedMove<'a>>,
    /// Room that the brakes on removals leave; `None` if they set no limit.
    pub room: Option<RemovalRoom>,
    /// Endpoints that only a manual failover drains; they serve before other drained endpoints.
    pub spares: &'a [EndpointName],
}

/// Brakes for automatic moves at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Brakes<'a> {
    /// The group's time.
    pub at: Timestamp,
    /// End of the pause, if there is one.
    pub paused_until: Option<Timestamp>,
    /// End of the warm-up.
    pub warm_up_until: Timestamp,
    /// Times of the service's automatic moves, oldest first.
    pub moves: &'a [Timestamp],
    /// Time at which the group's budget has room again, if it has none.
    pub group_full_until: Option<Timestamp>,
    /// Pools to which clients do not return before a maintenance window ends.
    pub held_pools: &'a BTreeMap<PoolName, Timestamp>,
}

/// A move that a brake blocks.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Blocked {
    /// The brake.
    pub reason: BlockReason,
    /// Time at which the brake ends, if it ends by itself.
    pub until: Option<Timestamp>,
    /// Selection that the move would bring.
    pub wanted: Selection,
}

/// Result of a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// Automatic state after the decision.
    pub automatic: Automatic,
    /// Selection after the decision.
    pub selection: Selection,
    /// Cause of a change by the automatic state, if there was one.
    pub cause: Option<Cause>,
    /// Move that was blocked, if any.
    pub blocked: Option<Blocked>,
    /// Explanation of the decision, step by step.
    pub steps: Vec<Step>,
    /// Earliest time at which a blocked change may happen.
    pub recheck: Option<Timestamp>,
    /// `true` if another evaluation of the same verdicts would change nothing.
    pub settled: bool,
    /// Number of dead endpoints that left the answer, if the brakes on removals count them.
    pub removed: usize,
}

/// Decides which endpoints of a service are served.
pub fn decide(inputs: &Inputs<'_>) -> Decision {
    let selector = Selector::new(inputs);
    let automatic = selector.reconciled_state();
    let selection = selector.project(&automatic);
    let mut draft = DraftDecision {
        automatic,
        selection,
        changed_by_operator: false,
        cause: None,
        blocked: None,
        recheck: None,
    };
    selector.leave_emptied_pool(&mut draft);
    draft.changed_by_operator = !draft.selection.same_answer(inputs.current);
    let mut settled = false;
    for _ in 0..MAX_PASSES {
        let before = draft.automatic.clone();
        draft.blocked = None;
        draft.recheck = None;
        selector.remove_down_endpoints_outside_answer(&mut draft);
        selector.readmit_healthy_standbys(&mut draft);
        selector.apply_failures(&mut draft);
        selector.apply_recoveries(&mut draft);
        selector.rebalance(&mut draft);
        settled = draft.automatic == before;
        if settled {
            break;
        }
    }
    selector.set_cause_to_load(&mut draft);
    let removed = inputs
        .guide
        .room
        .map_or(0, |_| selector.count_removed_endpoints(inputs.current, &draft.selection));
    let steps = selector.without_share().explanation(&draft);
    let DraftDecision { automatic, selection, cause, blocked, recheck, .. } = draft;
    Decision { automatic, selection, cause, blocked, steps, recheck, settled, removed }
}

/// Maximum number of evaluations of the verdicts in one decision.
///
/// A return can provide the pool for which a departure has waited.
const MAX_PASSES: usize = 4;

/// A decision in progress.
struct DraftDecision {
    automatic: Automatic,
    selection: Selection,
    /// `true` if an override or a declaration has changed the answer.
    changed_by_operator: bool,
    cause: Option<Cause>,
    blocked: Option<Blocked>,
    /// Earliest time at which a blocked change may happen.
    recheck: Option<Timestamp>,
}

/// How far a change of the answer moves clients, which decides the gates that apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MoveScope {
    /// To other endpoints of the same pool, or of all pools if all serve.
    WithinPool,
    /// To another pool.
    BetweenPools,
    /// To another pool, away from one in which everything is dead.
    FromDeadPool,
}

/// A brake, and the time at which it ends by itself, if it does.
type BlockWithExpiry = (BlockReason, Option<Timestamp>);

impl Selector<'_> {
    /// Adopts `next` if no brake blocks it or clients cannot see it; otherwise records the blocked
    /// move.
    ///
    /// Without a cause, the change belongs to operators' overrides and declarations.
    fn try_change(
        &self,
        draft: &mut DraftDecision,
        next: Automatic,
        cause: impl Into<Option<Cause>>,
        gate: impl FnOnce(MoveScope) -> Option<BlockWithExpiry>,
    ) {
        let Some((next, wanted)) = self.adopt_if_answer_unchanged(draft, next) else { return };
        let scope = self.move_scope(&draft.selection, &wanted);
        // Leaving a dead pool is reported as a failover, even if a recovery made it possible.
        let cause = cause.into().map(|cause| match (scope, cause) {
            (MoveScope::FromDeadPool, Cause::Recovered)
                if self.removes_only_dead_endpoints(&draft.selection, &wanted) =>
            {
                Cause::Failed
            }
            _ => cause,
        });
        let held = gate(scope).or_else(|| self.approval_gate(&draft.selection, &wanted));
        match held.or_else(|| self.removal_gate(&draft.selection, &wanted)) {
            Some((reason, until)) => {
                if self.inputs.counts_only_pool_changes_as_moves() {
                    draft.recheck = draft.recheck.into_iter().chain(until).min();
                }
                draft.blocked.get_or_insert(Blocked { reason, until, wanted });
            }
            None => {
                draft.automatic = next;
                draft.selection = wanted;
                // A first verdict is the weakest cause; otherwise the earliest one is reported.
                let earlier = draft.cause.filter(|cause| *cause != Cause::Judged);
                draft.cause = earlier.or(cause).or(draft.cause);
            }
        }
    }

    /// Returns `true` if a change takes clients only off endpoints that are down.
    fn removes_only_dead_endpoints(&self, from: &Selection, to: &Selection) -> bool {
        let splits_families = from.family.is_some() || to.family.is_some();
        // An address family can move without any endpoint leaving, which is no failure.
        let leaves_any = !splits_families || from.left_by(to).next().is_some();
        leaves_any && from.left_by(to).all(|entry| self.has_failed(entry))
    }

    /// Returns how far a change leads clients.
    ///
    /// Under logic version 1 every change counts as a move.
    fn move_scope(&self, from: &Selection, to: &Selection) -> MoveScope {
        let is_drained = |entry: &Served| {
            self.inputs.prefers_drained_to_down_endpoints()
                && self.health_ignoring_traffic_share(&entry.endpoint).drained
        };
        let cannot_serve = |entry: &Served| self.has_failed(entry) || is_drained(entry);
        if !self.inputs.counts_only_pool_changes_as_moves() {
            MoveScope::BetweenPools
        } else if !from.changes_pool(to) {
            MoveScope::WithinPool
        } else if from.left_by(to).all(cannot_serve) {
            MoveScope::FromDeadPool
        } else {
            MoveScope::BetweenPools
        }
    }

    /// Returns `true` if an endpoint was down at its last verdict, and no override keeps it up.
    fn has_failed(&self, entry: &Served) -> bool {
        let health = self.health(&entry.endpoint);
        health.judged == Verdict::Down && health.forced != Some(Verdict::Up)
    }

    /// Adopts `next` if clients cannot see it; otherwise returns it with the selection that it
    /// would bring.
    fn adopt_if_answer_unchanged(
        &self,
        draft: &mut DraftDecision,
        mut next: Automatic,
    ) -> Option<(Automatic, Selection)> {
        self.redirect(&mut next);
        if next == draft.automatic {
            return None;
        }
        let wanted = self.project(&next);
        if !wanted.same_answer(&draft.selection) {
            return Some((next, wanted));
        }
        // Behind a pin, the move would show when the pin ends.
        let crosses_regions =
            |from: Option<&PoolName>| self.inputs.spec.forbids_move(from, next.active.as_ref());
        if crosses_regions(draft.automatic.active.as_ref())
            && crosses_regions(draft.selection.active.as_ref())
        {
            return None;
        }
        draft.automatic = next;
        draft.selection = wanted;
        None
    }
}
