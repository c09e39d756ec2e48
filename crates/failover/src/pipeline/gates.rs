//! Stage 5, gate: whether an automatic change that clients would see may happen now.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{self, AddressFamily, Endpoint, Mode, Policy, Pool};
use holdfast_types::time::Timestamp;

use self::Kind::{BelowMinUp, Failback, Failover, NewEndpoint, WithinPool};
use super::{DraftDecision, Pipeline, RoutingMemory};
use crate::decision::{Basis, BlockReason, Cause, Selection, Served};
use crate::intent::{IntentEffect, Precedence};
use crate::quorum::Verdict;
use crate::selection::Blocked;

/// What a change does to clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A new endpoint is served after its first verdict.
    NewEndpoint,
    /// Endpoints or weights change without a move to another pool, or a total outage ends.
    WithinPool,
    /// Clients leave a pool that is dead or avoided, or return to a manual failover's target.
    Failover,
    /// Clients leave a pool that still works, but is below `min_up`.
    BelowMinUp,
    /// Clients leave a pool that works for a better one.
    Failback,
}

const EVERY_KIND: &[Kind] = &[NewEndpoint, WithinPool, Failover, BelowMinUp, Failback];

/// Each gate with the kinds of change that it holds. The first one that is closed is reported.
const GATES: [(Gate, &[Kind]); 12] = [
    (observe_mode_gate, EVERY_KIND),
    (pause_gate, EVERY_KIND),
    (manual_failback_gate, &[Failback]),
    (maintenance_window_gate, &[Failback]),
    (hold_down_gate, &[Failback]),
    (cooldown_gate, &[Failback]),
    (warm_up_gate, &[WithinPool, Failover, BelowMinUp, Failback]),
    (flap_damping_gate, &[WithinPool]),
    (service_move_limit_gate, &[BelowMinUp, Failback]),
    (cluster_move_limit_gate, &[Failover, BelowMinUp, Failback]),
    (approval_gate, EVERY_KIND),
    (removal_limit_gate, EVERY_KIND),
];

/// Returns why it is closed, and when it opens if it does so by itself.
type Gate = fn(&Pipeline<'_>, &ProposedAnswerChange<'_>) -> GateBlock;
type GateBlock = Option<(BlockReason, Option<Timestamp>)>;

/// Why a change is proposed.
#[derive(Debug, Clone, Copy)]
pub(super) enum ChangeMotive<'a> {
    /// Something is down.
    Failure,
    /// A new endpoint is up.
    FirstVerdict,
    /// Something is up after everything was down.
    EndOfOutage,
    /// An endpoint is up again.
    Recovery { pool: &'a Pool, endpoint: &'a Endpoint },
    /// A better pool is up.
    Failback { pool: &'a Pool, up_since: Option<Timestamp> },
    /// Advisory checks or headroom have changed.
    Load,
}

/// A proposed change of the answer.
struct ProposedAnswerChange<'a> {
    from: &'a Selection,
    to: &'a Selection,
    /// The memory before the change.
    memory: &'a RoutingMemory<'a>,
    motive: ChangeMotive<'a>,
    kind: Kind,
    /// `true` if it leaves a failed pool, and the cluster's budget does not count that.
    is_exempt: bool,
}

impl<'a> Pipeline<'a> {
    /// Adopts a change of the memory, or records the gate that holds it.
    pub(super) fn propose(
        &self,
        draft: &mut DraftDecision<'a>,
        next: RoutingMemory<'a>,
        motive: ChangeMotive<'a>,
    ) {
        let Some((next, to)) = self.adopt_if_clients_unaffected(draft, next) else { return };
        let from = &draft.answer;
        let cause = self.change_cause(draft, &to, motive);
        let kind = self.classify_change(from, &to, motive);
        let is_exempt = self.inputs.limits.exempts_outages
            && cause == Some(Cause::Failed)
            && from.changes_pool(&to);
        let change =
            ProposedAnswerChange { from, to: &to, memory: &draft.memory, motive, kind, is_exempt };
        let mut gates = GATES.iter().filter(|(_, kinds)| kinds.contains(&kind));
        if let Some((reason, until)) = gates.find_map(|(gate, _)| gate(self, &change)) {
            draft.recheck = draft.recheck.into_iter().chain(until).min();
            draft.blocked.get_or_insert(Blocked { reason, until, wanted: to });
            return;
        }
        draft.memory = next;
        draft.answer = to;
        if is_exempt || matches!(draft.cause, None | Some(Cause::Judged)) {
            draft.cause = cause.or(draft.cause);
        }
    }

    /// Adopts a change that clients cannot see. Returns any other, with its answer.
    pub(super) fn adopt_if_clients_unaffected(
        &self,
        draft: &mut DraftDecision<'a>,
        mut next: RoutingMemory<'a>,
    ) -> Option<(RoutingMemory<'a>, Selection)> {
        if next == draft.memory {
            return None;
        }
        let answer = self.answer(&mut next);
        if !answer.same_records(&draft.answer) {
            return Some((next, answer));
        }
        // A new home in another region would become visible, unapproved, when an override ends.
        let is_forbidden_from = |pool: Option<&Pool>| {
            self.inputs.spec.forbids_move(pool.map(|it| &it.name), next.home.map(|it| &it.name))
        };
        if !(is_forbidden_from(draft.memory.home) && is_forbidden_from(draft.memory.serving)) {
            draft.memory = next;
            draft.answer = answer;
        }
        None
    }

    /// Returns the kind of a change; the first arm that matches counts.
    fn classify_change(&self, from: &Selection, to: &Selection, motive: ChangeMotive<'_>) -> Kind {
        let is_move = from.changes_pool(to);
        let is_unfit =
            |it: &Served| self.has_failed(&it.endpoint) || self.health(&it.endpoint).drained;
        let destination = self.pool(from.destination(to));
        let is_urgent = || {
            from.left_by(to).all(is_unfit)
                || destination.is_some_and(|pool| self.is_preferred(pool, Precedence::Failover))
        };
        match motive {
            ChangeMotive::FirstVerdict => NewEndpoint,
            ChangeMotive::Load => WithinPool,
            _ if is_move && is_urgent() => Failover,
            ChangeMotive::Failback { .. } => Failback,
            _ if !is_move => WithinPool,
            ChangeMotive::Recovery { .. } => Failback,
            ChangeMotive::Failure | ChangeMotive::EndOfOutage => BelowMinUp,
        }
    }

    pub(super) fn is_automation_off(&self) -> bool {
        self.inputs.spec.failover.mode == Mode::Observe
            || self.records(IntentEffect::HoldAll).next().is_some()
    }

    fn block_until(&self, reason: BlockReason, until: Timestamp) -> GateBlock {
        (self.inputs.now < until).then_some((reason, Some(until)))
    }

    /// Returns the end of a flapping endpoint's hold-down, unless it has passed.
    fn flap_damping_end(&self, endpoint: &Endpoint) -> Option<Timestamp> {
        let health = self.health(&endpoint.name);
        let until =
            health.up_since.unwrap_or(self.inputs.now) + self.inputs.spec.failover.hold_down;
        (health.flapping && self.inputs.now < until).then_some(until)
    }

    /// Returns the number of failed endpoints whose removal counts against the cluster's limit.
    pub(super) fn count_removals_toward_limit(&self, from: &Selection, to: &Selection) -> usize {
        if !self.has_failures
            || from.pool_move(to).is_some()
            || [from.basis, to.basis].contains(&Basis::AllDown)
        {
            return 0;
        }
        from.left_by(to)
            .filter(|it| self.has_failed(&it.endpoint) && !self.is_excluded(&it.endpoint))
            .filter(|it| !self.is_exempt_from_removal_limit(it))
            .count()
    }

    /// Returns as many failed endpoints of an answer as the cluster's limit lets leave.
    pub(super) fn endpoints_within_removal_limit<'s>(
        &self,
        answer: &'s Selection,
    ) -> BTreeSet<&'s EndpointName> {
        let Some(room) = self.inputs.limits.removals else { return BTreeSet::new() };
        let used = self.count_removals_toward_limit(self.inputs.previous.answer, answer);
        let (exempt, counted): (Vec<_>, Vec<_>) = answer
            .served
            .iter()
            .filter(|it| self.has_failed(&it.endpoint) && !self.health(&it.endpoint).stale)
            .partition(|it| self.is_exempt_from_removal_limit(it));
        let affordable = counted.into_iter().take(room.endpoints.saturating_sub(used));
        affordable.chain(exempt).map(|served| &served.endpoint).collect()
    }

    /// Returns `true` if an endpoint leaves without limit, because its whole pool is down.
    fn is_exempt_from_removal_limit(&self, served: &Served) -> bool {
        let is_dead = |pool: &Pool| self.dead_pools().contains(&pool.name);
        self.inputs.limits.exempts_outages && self.pool(Some(&served.pool)).is_some_and(is_dead)
    }

    fn dead_pools(&self) -> &BTreeSet<PoolName> {
        self.dead_pools.get_or_init(|| {
            let can_serve = |endpoint: &Endpoint| self.health(&endpoint.name).can_serve();
            let dead = self.pools.iter().filter(|pool| !pool.endpoints.iter().any(can_serve));
            dead.map(|pool| pool.name.clone()).collect()
        })
    }
}

fn observe_mode_gate(pipeline: &Pipeline<'_>, _: &ProposedAnswerChange<'_>) -> GateBlock {
    let is_observed = pipeline.inputs.spec.failover.mode == Mode::Observe;
    is_observed.then_some((BlockReason::ObserveMode, None))
}

fn pause_gate(pipeline: &Pipeline<'_>, _: &ProposedAnswerChange<'_>) -> GateBlock {
    let until = pipeline.records(IntentEffect::HoldAll).map(|record| record.expiry).max()?;
    Some((BlockReason::Paused, until))
}

fn manual_failback_gate(pipeline: &Pipeline<'_>, _: &ProposedAnswerChange<'_>) -> GateBlock {
    let is_manual = pipeline.inputs.spec.failover.failback == spec::Failback::Manual;
    is_manual.then_some((BlockReason::ManualFailback, None))
}

fn maintenance_window_gate(
    pipeline: &Pipeline<'_>,
    change: &ProposedAnswerChange<'_>,
) -> GateBlock {
    let (ChangeMotive::Recovery { pool, .. } | ChangeMotive::Failback { pool, .. }) = change.motive
    else {
        return None;
    };
    let holds = pipeline.records(IntentEffect::HoldFailback);
    let until = holds.filter(|it| it.selector.covers_pool(&pool.name)).map(|it| it.expiry).max()?;
    Some((BlockReason::Maintenance, until))
}

/// The destination must have been up for `hold_down`.
fn hold_down_gate(pipeline: &Pipeline<'_>, change: &ProposedAnswerChange<'_>) -> GateBlock {
    let up_since = match change.motive {
        ChangeMotive::Recovery { endpoint, .. } => pipeline.health(&endpoint.name).up_since,
        ChangeMotive::Failback { up_since, .. } => up_since,
        _ => return None,
    };
    let until = up_since.unwrap_or(pipeline.inputs.now) + pipeline.inputs.spec.failover.hold_down;
    pipeline.block_until(BlockReason::HoldDown, until)
}

/// The last automatic move must be `cooldown` ago.
fn cooldown_gate(pipeline: &Pipeline<'_>, _: &ProposedAnswerChange<'_>) -> GateBlock {
    let last_move = *pipeline.inputs.previous.moves.last()?;
    pipeline.block_until(BlockReason::Cooldown, last_move + pipeline.inputs.spec.failover.cooldown)
}

fn warm_up_gate(pipeline: &Pipeline<'_>, _: &ProposedAnswerChange<'_>) -> GateBlock {
    pipeline.block_until(BlockReason::WarmUp, pipeline.inputs.limits.warm_up_until)
}

/// A flapping endpoint waits for its hold-down, unless most of its healthy peers would be waiting.
///
/// Its peers are the endpoints of its pool with its address families. Where all pools serve, an
/// endpoint that is alone in its pool is counted with the other pools, or it would never wait.
fn flap_damping_gate(pipeline: &Pipeline<'_>, change: &ProposedAnswerChange<'_>) -> GateBlock {
    let ChangeMotive::Recovery { pool, endpoint } = change.motive else { return None };
    let until = pipeline.flap_damping_end(endpoint)?;
    let spec = pipeline.inputs.spec;
    let counts_all_pools = spec.policy != Policy::Failover && pool.endpoints.len() == 1;
    let has_same_families = |peer: &&Endpoint| {
        let mut families = AddressFamily::ALL.into_iter();
        families.all(|it| {
            !pipeline.has_family(&endpoint.address, it) || pipeline.has_family(&peer.address, it)
        })
    };
    // A peer that is served does not lose its health by a change of its check.
    let is_healthy = |peer: &&Endpoint| match pipeline.last_verdict(&peer.name) {
        Verdict::Unknown => pipeline.is_usable(peer, change.memory),
        Verdict::Up | Verdict::Down => pipeline.health(&peer.name).can_serve(),
    };
    let healthy: Vec<&Endpoint> = spec
        .pools
        .iter()
        .filter(|other| counts_all_pools || other.name == pool.name)
        .flat_map(|pool| &pool.endpoints)
        .filter(has_same_families)
        .filter(is_healthy)
        .collect();
    let waiting = healthy
        .iter()
        .filter(|peer| change.memory.is_removed(peer) && pipeline.flap_damping_end(peer).is_some());
    (waiting.count() * 2 <= healthy.len()).then_some((BlockReason::HoldDown, Some(until)))
}

/// The service may move `max_moves` times per window. A failback leaves room for the next failover.
fn service_move_limit_gate(
    pipeline: &Pipeline<'_>,
    change: &ProposedAnswerChange<'_>,
) -> GateBlock {
    let rules = &pipeline.inputs.spec.failover;
    let reserved = usize::from(change.kind == Failback);
    let allowed = usize::from(rules.max_moves).saturating_sub(reserved).max(1);
    let oldest_counted = *pipeline.inputs.previous.moves.iter().nth_back(allowed - 1)?;
    pipeline.block_until(BlockReason::ServiceBudget, oldest_counted + rules.window)
}

fn cluster_move_limit_gate(
    pipeline: &Pipeline<'_>,
    change: &ProposedAnswerChange<'_>,
) -> GateBlock {
    let until = pipeline.inputs.limits.budget_full_until?;
    (!change.is_exempt).then_some((BlockReason::GroupBudget, Some(until)))
}

/// Any change of pool can need an operator: for the mode, a plan, a safety rule, another region or
/// a lack of headroom.
fn approval_gate(pipeline: &Pipeline<'_>, change: &ProposedAnswerChange<'_>) -> GateBlock {
    let ProposedAnswerChange { from, to, .. } = change;
    let limits = &pipeline.inputs.limits;
    let [source, destination] = from.pool_move(to)?;
    let is_approved = limits.approved.is_some() && limits.approved == from.approval(to);
    if is_approved || pipeline.is_ipv4_restored(from, to) {
        return None;
    }
    // An address family that rejoins the serving pool needs neither of the checks below.
    if limits.hold.is_some() || destination == from.active.as_ref() {
        return limits.hold;
    }
    if pipeline.inputs.spec.forbids_move(source, destination) {
        return Some((BlockReason::CrossRegion, None));
    }
    // An overloaded pool is better than no answer.
    let ipv4 = from.separate(AddressFamily::Ipv4).filter(|_| from.active == to.active);
    let has_answer = !from.refused && ipv4.is_none_or(|answer| !answer.endpoints.is_empty());
    let is_held = has_answer && pipeline.lacks_headroom(pipeline.pool(destination)?);
    is_held.then_some((BlockReason::Capacity, None))
}

/// The removal budget and the panic threshold keep failed endpoints beside ones that work.
fn removal_limit_gate(pipeline: &Pipeline<'_>, change: &ProposedAnswerChange<'_>) -> GateBlock {
    let room = pipeline.inputs.limits.removals?;
    let is_held = pipeline.count_removals_toward_limit(change.from, change.to) > 0
        && change.from.served.iter().any(|served| !pipeline.has_failed(&served.endpoint))
        && pipeline.count_removals_toward_limit(pipeline.inputs.previous.answer, change.to)
            > room.endpoints;
    is_held.then_some((room.brake, room.until))
}
