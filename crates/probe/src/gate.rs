//! Bounds the probes under way, and shares the places when too many are due.
//!
//! An endpoint that hangs keeps its place a thousand times longer than one that answers. In one
//! queue, such endpoints would soon have all places. So each [`Lane`] has its own queue.
//!
//! - A free place goes to the waiting lane that has the fewest, by [`WEIGHTS`]. So no lane starves.
//! - Slow probes often end in waves. They leave some places free, so that a quick one waits for no wave.
//! - Within a lane, the target with the most rounds in vain is first ([`Rank`]). So overload stretches all
//!   intervals by the same factor, and long ones do not crowd out short ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;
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

/// The order within a lane: a target's rounds in a row that were late or decided nothing, and its deadline.
pub(crate) type Rank = (Reverse<u32>, Instant);
/// A rank, and a number that tells equal ones apart.
type Ticket = (Rank, u64);

/// A number of places for probes.
#[derive(Debug)]
pub(crate) struct Gate(Mutex<Lanes>);

#[derive(Debug, Default)]
struct Lanes {
    size: usize,
    taken: [usize; 3],
    waiting: [BTreeMap<Ticket, oneshot::Sender<()>>; 3],
    tickets: u64,
}

/// A place at a gate, or in its queue, until it is dropped.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    gate: &'a Gate,
    lane: Lane,
    ticket: Option<Ticket>,
}

impl Gate {
    pub(crate) fn new(size: usize) -> Self {
        Self(Mutex::new(Lanes { size: size.max(1), ..Lanes::default() }))
    }

    /// Takes a place if one is free.
    pub(crate) fn try_enter(&self, lane: Lane) -> Option<Place<'_>> {
        self.lock().take(lane).then(|| Place { gate: self, lane, ticket: None })
    }

    /// Waits for a place, also beyond the deadline. This may be cancelled safely.
    pub(crate) async fn enter(&self, lane: Lane, rank: Rank) -> Place<'_> {
        let (ticket, called) = self.lock().take_or_queue(lane, rank).unzip();
        let place = Place { gate: self, lane, ticket };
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

impl Lanes {
    fn has_room(&self, lane: Lane) -> bool {
        let (size, [quick, slow, hanging]) = (self.size, self.taken);
        quick + slow + hanging < size
            && (lane == Lane::Quick || slow + hanging < size - size / 8)
            && (lane != Lane::Hanging || hanging < size - size / 4)
    }

    fn take(&mut self, lane: Lane) -> bool {
        let has_room = self.has_room(lane);
        self.taken[lane as usize] += usize::from(has_room);
        has_room
    }

    fn take_or_queue(&mut self, lane: Lane, rank: Rank) -> Option<(Ticket, oneshot::Receiver<()>)> {
        if self.take(lane) {
            return None;
        }
        self.tickets += 1;
        let (ticket, (call, called)) = ((rank, self.tickets), oneshot::channel());
        self.waiting[lane as usize].insert(ticket, call);
        Some((ticket, called))
    }

    /// Gives a place that became free to whoever is next.
    fn hand_on(&mut self) -> Option<oneshot::Sender<()>> {
        let open = [Lane::Quick, Lane::Slow, Lane::Hanging].into_iter();
        let firsts = open.filter(|lane| self.has_room(*lane)).filter_map(|lane| {
            let lane = lane as usize;
            Some((self.taken[lane] * WEIGHTS[lane], *self.waiting[lane].first_key_value()?.0, lane))
        });
        let (_, ticket, lane) = firsts.min()?;
        self.taken[lane] += 1;
        self.waiting[lane].remove(&ticket)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let (mut lanes, lane) = (self.gate.lock(), self.lane as usize);
        if self.ticket.is_some_and(|ticket| lanes.waiting[lane].remove(&ticket).is_some()) {
            return;
        }
        lanes.taken[lane] -= 1;
        let next = lanes.hand_on();
        drop(lanes);
        if let Some(call) = next {
            // Whoever has just given up frees the place again.
            let _ = call.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn fill(gate: &Gate, lane: Lane) -> Vec<Place<'_>> {
        std::iter::from_fn(|| gate.try_enter(lane)).collect()
    }

    #[test]
    fn slower_lanes_leave_places_to_quicker_ones() {
        for (size, shares) in [(16, [12, 2, 2]), (512, [384, 64, 64]), (1, [1, 0, 0])] {
            let gate = Gate::new(size);
            let places = [Lane::Hanging, Lane::Slow, Lane::Quick].map(|lane| fill(&gate, lane));
            assert_eq!(places.each_ref().map(Vec::len), shares);
        }
    }

    #[test]
    fn a_free_place_goes_to_the_smallest_lane_and_its_first_rank() {
        let (gate, now) = (Gate::new(16), Instant::now());
        let mut places = fill(&gate, Lane::Quick);
        let mut waiting = [(Lane::Quick, 3), (Lane::Slow, 1), (Lane::Slow, 2)]
            .map(|(lane, rounds)| gate.enter(lane, (Reverse(rounds), now)).boxed());
        assert!(waiting.iter_mut().all(|one| one.now_or_never().is_none()));
        places.pop();
        let entered = waiting.each_mut().map(|one| one.now_or_never());
        assert_eq!(entered.each_ref().map(Option::is_some), [false, false, true]);
    }

    #[test]
    fn giving_up_loses_no_place_and_makes_none() {
        let gate = Gate::new(1);
        let place = fill(&gate, Lane::Quick);
        let mut waiting =
            [(); 2].map(|()| gate.enter(Lane::Slow, (Reverse(0), Instant::now())).boxed());
        assert!(waiting.iter_mut().all(|one| one.now_or_never().is_none()));
        let [early, late] = waiting;
        drop(early);
        assert!(gate.try_enter(Lane::Quick).is_none());
        drop((place, late));
        assert_eq!(fill(&gate, Lane::Quick).len(), 1);
    }
}
