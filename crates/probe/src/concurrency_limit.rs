//! Limits concurrent probes and shares the slots fairly under overload.
//!
//! An endpoint that hangs keeps its slot a thousand times longer than one that answers. In one
//! queue, such endpoints would soon have all slots. So each [`Lane`] has its own queue.
//!
//! - A free slot goes to the waiting lane that has the fewest, by [`WEIGHTS`]. So no lane starves.
//! - Slow probes often end in waves. They leave some slots free, so fast probes need not wait.
//! - Within a lane, targets are ordered by most missed rounds ([`Rank`]), so overload stretches all
//!   intervals by the same factor, and long ones do not crowd out short ones.
//! - Once two namespaces were seen, each may fill only three quarters of it, by the same rules.
//!   Within a lane, namespaces take turns: of the next [`COMPARED`], the least served goes first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;
use tokio::time::Instant;

/// What the last probe of a target says about the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// It ended soon, or there was none.
    Quick,
    /// It took long.
    Slow,
    /// It failed slowly, and the target has been found down.
    Hanging,
}

/// How much a place counts in each lane. To find a failure is more urgent than to see that it lasts.
const WEIGHTS: [usize; 3] = [1, 1, 8];
/// Most namespaces that compete for one free place. It bounds the work under the lock.
const COMPARED: usize = 8;

/// The order within a lane: a target's rounds in a row that were late or decided nothing, and its deadline.
pub(crate) type Rank = (Reverse<u32>, Instant);
/// A rank, and a number that tells equal ones apart.
type Ticket = (Rank, u64);

/// The hash of a namespace.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tenant(u64);

impl Tenant {
    pub(crate) fn of(namespace: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(namespace.as_bytes());
        Self(hasher.finish())
    }
}

/// The probes of one tenant that wait in one lane; never empty.
type Queue = BTreeMap<Ticket, oneshot::Sender<()>>;

/// A number of places for probes.
#[derive(Debug)]
pub(crate) struct ConcurrencyLimit(Mutex<Lanes>);

#[derive(Debug, Default)]
struct Lanes {
    size: usize,
    taken: [usize; 3],
    /// The first tenant that came.
    first: Option<Tenant>,
    /// The places of each tenant, from the arrival of a second one on.
    shares: Option<BTreeMap<Tenant, [usize; 3]>>,
    waiting: [BTreeMap<Tenant, Queue>; 3],
    /// Where the search for the next tenant begins in each lane.
    turns: [Tenant; 3],
    tickets: u64,
}

/// A place at a gate, or in its queue, until it is dropped.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    gate: &'a ConcurrencyLimit,
    tenant: Tenant,
    lane: Lane,
    ticket: Option<Ticket>,
}

impl ConcurrencyLimit {
    pub(crate) fn new(size: usize) -> Self {
        Self(Mutex::new(Lanes { size: size.max(1), ..Lanes::default() }))
    }

    /// Takes a place if one is free.
    pub(crate) fn try_enter(&self, tenant: Tenant, lane: Lane) -> Option<Place<'_>> {
        self.lock().take(tenant, lane).then(|| Place { gate: self, tenant, lane, ticket: None })
    }

    /// Waits for a place, also beyond the deadline. This may be cancelled safely.
    pub(crate) async fn enter(&self, tenant: Tenant, lane: Lane, rank: Rank) -> Place<'_> {
        let (ticket, called) = self.lock().take_or_queue(tenant, lane, rank).unzip();
        let place = Place { gate: self, tenant, lane, ticket };
        if let Some(called) = called {
            // The sender leaves the queue only with a place.
            let _ = called.await;
        }
        place
    }

    fn lock(&self) -> MutexGuard<'_, Lanes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn has_room(size: usize, [quick, slow, hanging]: [usize; 3], lane: Lane) -> bool {
    quick + slow + hanging < size
        && (lane == Lane::Quick || slow + hanging < size - size / 8)
        && (lane != Lane::Hanging || hanging < size - size / 4)
}

impl Lanes {
    /// Returns how many places a tenant has of a shared gate; `None` if its share is used up.
    fn load(&self, tenant: Tenant, lane: Lane) -> Option<usize> {
        let share = self.shares.as_ref().and_then(|shares| shares.get(&tenant));
        let share = share.copied().unwrap_or_default();
        has_room(self.size - self.size / 4, share, lane).then(|| share.iter().sum())
    }

    fn take(&mut self, tenant: Tenant, lane: Lane) -> bool {
        let first = *self.first.get_or_insert(tenant);
        if first != tenant && self.shares.is_none() {
            self.shares = Some(BTreeMap::from([(first, self.taken)]));
        }
        if !has_room(self.size, self.taken, lane) || self.load(tenant, lane).is_none() {
            return false;
        }
        self.occupy(tenant, lane as usize);
        true
    }

    fn occupy(&mut self, tenant: Tenant, lane: usize) {
        self.taken[lane] += 1;
        if let Some(shares) = &mut self.shares {
            shares.entry(tenant).or_default()[lane] += 1;
        }
    }

    fn release(&mut self, tenant: Tenant, lane: usize) {
        self.taken[lane] -= 1;
        let Some(shares) = &mut self.shares else { return };
        let Some(share) = shares.get_mut(&tenant) else { return };
        share[lane] -= 1;
        if *share == [0; 3] {
            shares.remove(&tenant);
        }
    }

    fn take_or_queue(
        &mut self,
        tenant: Tenant,
        lane: Lane,
        rank: Rank,
    ) -> Option<(Ticket, oneshot::Receiver<()>)> {
        if self.take(tenant, lane) {
            return None;
        }
        self.tickets += 1;
        let (ticket, (call, called)) = ((rank, self.tickets), oneshot::channel());
        self.waiting[lane as usize].entry(tenant).or_default().insert(ticket, call);
        Some((ticket, called))
    }

    fn dequeue(
        &mut self,
        tenant: Tenant,
        lane: usize,
        ticket: Ticket,
    ) -> Option<oneshot::Sender<()>> {
        let queue = self.waiting[lane].get_mut(&tenant)?;
        let call = queue.remove(&ticket);
        if queue.is_empty() {
            self.waiting[lane].remove(&tenant);
        }
        call
    }

    /// Returns who is next in a lane. A share is over half of the gate, so at most one is used up.
    fn next_in(&self, lane: Lane) -> Option<(Ticket, Tenant)> {
        let (queues, turn) = (&self.waiting[lane as usize], self.turns[lane as usize]);
        let in_turn = queues.range(turn..).chain(queues.range(..turn));
        let open =
            in_turn.filter_map(|(tenant, queue)| Some((self.load(*tenant, lane)?, *tenant, queue)));
        let (_, tenant, queue) = open.take(COMPARED).min_by_key(|(load, ..)| *load)?;
        Some((*queue.first_key_value()?.0, tenant))
    }

    /// Gives a free place to whoever is next.
    fn hand_on(&mut self) -> Option<oneshot::Sender<()>> {
        let open = [Lane::Quick, Lane::Slow, Lane::Hanging].into_iter();
        let firsts =
            open.filter(|lane| has_room(self.size, self.taken, *lane)).filter_map(|lane| {
                let (next, lane) = (self.next_in(lane)?, lane as usize);
                Some((self.taken[lane] * WEIGHTS[lane], next, lane))
            });
        let (_, (ticket, tenant), lane) = firsts.min()?;
        self.turns[lane] = Tenant(tenant.0.wrapping_add(1));
        self.occupy(tenant, lane);
        self.dequeue(tenant, lane, ticket)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let (mut lanes, lane) = (self.gate.lock(), self.lane as usize);
        if self.ticket.is_some_and(|ticket| lanes.dequeue(self.tenant, lane, ticket).is_some()) {
            return;
        }
        lanes.release(self.tenant, lane);
        let Some(first) = lanes.hand_on() else { return };
        // One probe may have waited for the lane, and another for the tenant's share.
        let more: Vec<_> = std::iter::from_fn(|| lanes.hand_on()).collect();
        drop(lanes);
        for call in std::iter::once(first).chain(more) {
            // Whoever has just given up frees the place again.
            let _ = call.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const A: Tenant = Tenant(1);
    const B: Tenant = Tenant(2);

    fn fill(gate: &ConcurrencyLimit, lane: Lane) -> Vec<Place<'_>> {
        std::iter::from_fn(|| gate.try_enter(A, lane)).collect()
    }

    #[test]
    fn slower_lanes_leave_places_to_quicker_ones() {
        for (size, shares) in [(16, [12, 2, 2]), (512, [384, 64, 64]), (1, [1, 0, 0])] {
            let gate = ConcurrencyLimit::new(size);
            let places = [Lane::Hanging, Lane::Slow, Lane::Quick].map(|lane| fill(&gate, lane));
            assert_eq!(places.each_ref().map(Vec::len), shares);
        }
    }

    #[test]
    fn a_free_place_goes_to_the_smallest_lane_and_its_first_rank() {
        let (gate, now) = (ConcurrencyLimit::new(16), Instant::now());
        let mut places = fill(&gate, Lane::Quick);
        let mut waiting = [(Lane::Quick, 3), (Lane::Slow, 1), (Lane::Slow, 2)]
            .map(|(lane, rounds)| gate.enter(A, lane, (Reverse(rounds), now)).boxed());
        assert!(waiting.iter_mut().all(|one| one.now_or_never().is_none()));
        places.pop();
        let entered = waiting.each_mut().map(|one| one.now_or_never());
        assert_eq!(entered.each_ref().map(Option::is_some), [false, false, true]);
    }

    #[test]
    fn giving_up_loses_no_place_and_makes_none() {
        let gate = ConcurrencyLimit::new(1);
        let place = fill(&gate, Lane::Quick);
        let mut waiting =
            [(); 2].map(|()| gate.enter(A, Lane::Slow, (Reverse(0), Instant::now())).boxed());
        assert!(waiting.iter_mut().all(|one| one.now_or_never().is_none()));
        let [early, late] = waiting;
        drop(early);
        assert!(gate.try_enter(A, Lane::Quick).is_none());
        drop((place, late));
        assert_eq!(fill(&gate, Lane::Quick).len(), 1);
    }

    #[test]
    fn a_namespace_leaves_a_quarter_of_a_shared_gate_to_the_others() {
        let gate = ConcurrencyLimit::new(16);
        drop(gate.try_enter(B, Lane::Quick));
        let places = [Lane::Hanging, Lane::Slow, Lane::Quick].map(|lane| fill(&gate, lane));
        assert_eq!(places.each_ref().map(Vec::len), [9, 2, 1]);
        let others = [(); 5].map(|()| gate.try_enter(B, Lane::Quick));
        assert_eq!(others.iter().flatten().count(), 4);
    }

    #[test]
    fn a_free_place_goes_to_the_namespace_with_the_fewest() {
        let (gate, now) = (ConcurrencyLimit::new(3), Instant::now());
        let mut places = fill(&gate, Lane::Quick);
        let mut waiting = [(A, 9), (B, 0)].map(|(tenant, rounds)| {
            gate.enter(tenant, Lane::Quick, (Reverse(rounds), now)).boxed()
        });
        assert!(waiting.iter_mut().all(|one| one.now_or_never().is_none()));
        places.pop();
        let entered = waiting.each_mut().map(|one| one.now_or_never());
        assert_eq!(entered.each_ref().map(Option::is_some), [false, true]);
    }

    #[test]
    fn more_namespaces_than_are_compared_all_get_their_turn() {
        let (mut lanes, now) = (Lanes { size: 1, ..Lanes::default() }, Instant::now());
        let tenants = (0..3 * COMPARED as u64).map(Tenant);
        assert!(lanes.take(A, Lane::Quick));
        for tenant in tenants.clone().chain(tenants.clone()) {
            assert!(lanes.take_or_queue(tenant, Lane::Quick, (Reverse(0), now)).is_some());
        }
        lanes.release(A, Lane::Quick as usize);
        for tenant in tenants.clone().chain(tenants) {
            assert_eq!(lanes.next_in(Lane::Quick).map(|(_, next)| next), Some(tenant));
            assert!(lanes.hand_on().is_some());
            lanes.release(tenant, Lane::Quick as usize);
        }
    }
}
