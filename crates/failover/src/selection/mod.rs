//! The selector of logic versions 1 to 18, and the stored types that it shares with its successor,
//! the [pipeline](crate::pipeline).
//!
//! **Frozen.** Old logs must replay to the same bytes, so no decision here may change.
//!
//! A service has an *automatic state*: its admitted endpoints and the pool in charge. Verdicts
//! change that state, and orders of operators apply on top of it. So an order takes effect at once,
//! whatever the brakes say, and when it ends the automatic state serves again.
//!
//! ```text
//!   declaration, orders ──▶ fit ────────────────┐
//!   verdict down ──▶ departure ──gates──▶ automatic state ──▶ project(orders) ──▶ Selection
//!   verdict up   ──▶ return    ──gates──▶───────┘
//! ```
//!
//! A move leads clients from one pool to another. A departure leaves a dead pool. Only observe
//! mode, a pause, the warm-up and the group's budget hold it back. A return also waits for
//! maintenance windows, the hold-down and the cooldown, and needs `failback: auto`. It must leave
//! room in the budget for the departure that may follow, so a pool that flaps ends up *out*. The
//! service's budget holds back returns, and moves that are merely better. When nothing is up, the
//! first recovery is a rescue and waits like a departure.
//!
//! Within a pool no budget counts. A dead endpoint leaves at once and comes back as soon as it is
//! up, unless it has left [`Departures::MOST`] times within the hold-down or is flapping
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
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use crate::decision::{ApprovedMove, BlockReason, Cause, Footing, Selection, Served, Step};
use crate::quorum::Verdict;
use crate::removals::RemovalRoom;
pub use departures::Departures;
pub use families::Families;
pub use project::serve;
use selector::Selector;
pub(crate) use shares::divided;

/// Automatic state of a service, which follows from the decisions so far without operators' orders.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Automatic {
    /// Pool in charge; only for `failover`.
    pub active: Option<PoolName>,
    /// Pool that serves instead, while orders leave the one in charge too few endpoints.
    pub detour: Option<PoolName>,
    /// Admission of each endpoint to the answers.
    pub admission: SmallMap<EndpointName, Admission>,
    /// Pool that answers the address family of which the serving pool has no usable endpoint.
    pub family_pool: Option<PoolName>,
    /// Share of its weight, in percent, of each endpoint that advisory checks limit.
    pub lowered: BTreeMap<EndpointName, u8>,
    /// Pools that are fit to take a spill, if the service asks for spills.
    pub spill_pools: Vec<PoolName>,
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
    /// Verdict and orders of each endpoint.
    pub footings: &'a BTreeMap<EndpointName, Footing>,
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
    /// changes, clients return to the pool in charge as soon as it is up.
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

/// What plans, modes and safety rules ask of a decision; nothing by default.
#[derive(Debug, Clone, Copy, Default)]
pub struct SelectionConstraints<'a> {
    /// Pool that ranks before all others, whatever its priority.
    pub preferred: Option<&'a PoolName>,
    /// Pool that gets a share of the answers, in percent.
    pub share: Option<(&'a PoolName, u8)>,
    /// Brake for every move between pools, with the time at which it ends by itself.
    pub hold: Option<(BlockReason, Option<Timestamp>)>,
    /// `true` if `fail_open` serves only the pool in charge, because others choose the next one.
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
    let automatic = selector.fitted();
    let selection = selector.project(&automatic);
    let mut course = DecisionContext {
        automatic,
        selection,
        by_people: false,
        cause: None,
        blocked: None,
        recheck: None,
    };
    selector.hand_over(&mut course);
    course.by_people = !course.selection.same_answer(inputs.current);
    let mut settled = false;
    for _ in 0..PASSES {
        let before = course.automatic.clone();
        (course.blocked, course.recheck) = (None, None);
        selector.leave_unseen(&mut course);
        selector.return_unseen(&mut course);
        selector.depart(&mut course);
        selector.take_back(&mut course);
        selector.rebalance(&mut course);
        settled = course.automatic == before;
        if settled {
            break;
        }
    }
    selector.note_load(&mut course);
    let removed =
        inputs.guide.room.map_or(0, |_| selector.removed(inputs.current, &course.selection));
    let steps = selector.without_share().reasoning(&course);
    let DecisionContext { automatic, selection, cause, blocked, recheck, .. } = course;
    Decision { automatic, selection, cause, blocked, steps, recheck, settled, removed }
}

/// Most evaluations of the verdicts in one decision.
///
/// A return can provide the pool for which a departure has waited.
const PASSES: usize = 4;

/// A decision in progress.
struct DecisionContext {
    automatic: Automatic,
    selection: Selection,
    /// `true` if an order or a declaration has changed the answer.
    by_people: bool,
    cause: Option<Cause>,
    blocked: Option<Blocked>,
    /// Earliest time at which a blocked change may happen.
    recheck: Option<Timestamp>,
}

/// Distance over which a change of the answer leads clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// To other endpoints of the same pool, or of all pools if all serve.
    Within,
    /// To another pool.
    Between,
    /// To another pool, away from one in which everything is dead.
    Away,
}

/// A brake, and the time at which it ends by itself, if it does.
type Held = (BlockReason, Option<Timestamp>);

impl Selector<'_> {
    /// Adopts `next` if no brake blocks it or clients cannot see it; otherwise records the blocked
    /// move.
    ///
    /// Without a cause, the change belongs to people's orders and declarations.
    fn attempt(
        &self,
        course: &mut DecisionContext,
        next: Automatic,
        cause: impl Into<Option<Cause>>,
        gate: impl FnOnce(Reach) -> Option<Held>,
    ) {
        let Some((next, wanted)) = self.take_unseen(course, next) else { return };
        let reach = self.reach(&course.selection, &wanted);
        // Whoever leaves what is dead does not merely go back.
        let cause = cause.into().map(|cause| match (reach, cause) {
            (Reach::Away, Cause::Recovered)
                if course.selection.left_by(&wanted).all(|one| self.is_found_down(one))
                    && (course.selection.family.is_none() && wanted.family.is_none()
                        || course.selection.left_by(&wanted).next().is_some()) =>
            {
                Cause::Failed
            }
            _ => cause,
        });
        let held = gate(reach).or_else(|| self.approval_gate(&course.selection, &wanted));
        match held.or_else(|| self.removal_gate(&course.selection, &wanted)) {
            Some((reason, until)) => {
                if self.inputs.departures.is_some() {
                    course.recheck = course.recheck.into_iter().chain(until).min();
                }
                course.blocked.get_or_insert(Blocked { reason, until, wanted });
            }
            None => {
                course.automatic = next;
                course.selection = wanted;
                let known = course.cause.filter(|cause| *cause != Cause::Judged);
                course.cause = known.or(cause).or(course.cause);
            }
        }
    }

    /// Returns how far a change leads clients.
    ///
    /// Under logic version 1 every change counts as a move.
    fn reach(&self, from: &Selection, to: &Selection) -> Reach {
        let is_drained =
            |one: &Served| self.inputs.version_8 && self.given_footing(&one.endpoint).drained;
        let dead = |one: &Served| self.is_found_down(one) || is_drained(one);
        if self.inputs.departures.is_none() {
            Reach::Between
        } else if !from.changes_pool(to) {
            Reach::Within
        } else if from.left_by(to).all(dead) {
            Reach::Away
        } else {
            Reach::Between
        }
    }

    /// Returns `true` if an endpoint was down at its last verdict, and no order keeps it up.
    fn is_found_down(&self, one: &Served) -> bool {
        let footing = self.footing(&one.endpoint);
        footing.judged == Verdict::Down && footing.forced != Some(Verdict::Up)
    }

    /// Adopts `next` if clients cannot see it; otherwise returns it with the selection that it
    /// would bring.
    fn take_unseen(
        &self,
        course: &mut DecisionContext,
        mut next: Automatic,
    ) -> Option<(Automatic, Selection)> {
        self.redirect(&mut next);
        if next == course.automatic {
            return None;
        }
        let wanted = self.project(&next);
        if !wanted.same_answer(&course.selection) {
            return Some((next, wanted));
        }
        // Behind a pin, the move would show when the pin ends.
        let leaves =
            |from: Option<&PoolName>| self.inputs.spec.forbids_move(from, next.active.as_ref());
        if leaves(course.automatic.active.as_ref()) && leaves(course.selection.active.as_ref()) {
            return None;
        }
        course.automatic = next;
        course.selection = wanted;
        None
    }
}
