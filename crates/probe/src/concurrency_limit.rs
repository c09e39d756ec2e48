//! A bound on open probes. Checks with short, usual and long intervals take turns, each in order
//! of arrival.
//!
//! The default bounds are those of the machine: open files and local ports. When one fills up,
//! overlapping probes are dropped first. Endpoints that are known to be slow or down cannot take
//! the last slots, so they do not delay the probes of endpoints that answer.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// What the last probe of a target says about the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// It ended soon, or there was none. May use all slots.
    Quick,
    /// It took long. May use seven eighths of the slots.
    Slow,
    /// It failed slowly, and the target is down. May use three quarters of the slots.
    Hanging,
}

impl Lane {
    /// Returns how many of a limit's slots this lane and the slower ones may use together.
    pub(crate) fn slot_quota(self, size: usize) -> usize {
        match self {
            Self::Quick => size,
            Self::Slow => size - size / 8,
            Self::Hanging => size - size / 4,
        }
    }
}

/// The intervals at which the next queue begins.
const QUEUE_BOUNDS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(30)];
/// Number of queues that take turns.
pub(crate) const QUEUES: usize = QUEUE_BOUNDS.len() + 1;

/// Returns the queue in which the probes of a check with this interval wait.
pub(crate) fn queue_index_for_interval(interval: Duration) -> usize {
    QUEUE_BOUNDS.partition_point(|bound| *bound <= interval)
}

/// The slots that a probe holds until this is dropped.
pub(crate) type Permits<'a> = Vec<SemaphorePermit<'a>>;

/// A number of slots for probes.
#[derive(Debug)]
pub(crate) struct ConcurrencyLimit {
    size: usize,
    /// The free slots of each lane. A probe takes one of its own lane and of each quicker lane.
    lanes: [Semaphore; 3],
    /// The queues of each lane. Only the first probe of each waits for the lane's slots.
    queues: OnceLock<Box<[[Mutex<()>; QUEUES]; 3]>>,
}

impl ConcurrencyLimit {
    pub(crate) fn new(size: usize) -> Self {
        let size = size.clamp(1, Semaphore::MAX_PERMITS);
        let lanes = [Lane::Quick, Lane::Slow, Lane::Hanging];
        Self {
            size,
            lanes: lanes.map(|lane| Semaphore::new(lane.slot_quota(size))),
            queues: OnceLock::new(),
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Returns `true` if more slots are free than the eighth that is kept for first probes.
    pub(crate) fn has_spare_slots(&self) -> bool {
        self.lanes[Lane::Quick as usize].available_permits() > self.size / 8
    }

    /// Adds `count` slots to `permits` if they are free. After `None`, `permits` must be dropped.
    pub(crate) fn try_acquire<'a>(
        &'a self,
        lane: Lane,
        count: u32,
        permits: &mut Permits<'a>,
    ) -> Option<()> {
        for semaphore in self.semaphores(lane) {
            permits.push(semaphore.try_acquire_many(count).ok()?);
        }
        Some(())
    }

    /// Waits for `count` slots, and adds them to `permits`.
    pub(crate) async fn acquire<'a>(
        &'a self,
        lane: Lane,
        queue: usize,
        count: u32,
        permits: &mut Permits<'a>,
    ) {
        let queues = self.queues.get_or_init(Box::default)[..=lane as usize].iter().rev();
        for (step, (semaphore, queues)) in self.semaphores(lane).zip(queues).enumerate() {
            // A slow probe queues only once, or it would hold a slot of its lane all that time.
            let has_queued = lane == Lane::Slow && step > 0;
            let _first_in_queue = if has_queued { None } else { Some(queues[queue].lock().await) };
            permits.push(semaphore.acquire_many(count).await.expect("it is never closed"));
        }
    }

    /// The narrowest comes first, so a probe that waits for its lane holds no slot of another.
    fn semaphores(&self, lane: Lane) -> impl Iterator<Item = &Semaphore> {
        self.lanes[..=lane as usize].iter().rev()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(limit: &ConcurrencyLimit, lane: Lane) -> Vec<Permits<'_>> {
        let next = || {
            let mut permits = Permits::new();
            limit.try_acquire(lane, 1, &mut permits).map(|()| permits)
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn slower_lanes_leave_slots_to_quicker_ones() {
        for (size, shares) in [(16, [12, 2, 2]), (512, [384, 64, 64]), (1, [1, 0, 0])] {
            let limit = ConcurrencyLimit::new(size);
            let held = [Lane::Hanging, Lane::Slow, Lane::Quick].map(|lane| fill(&limit, lane));
            assert_eq!(held.each_ref().map(Vec::len), shares);
        }
    }

    #[test]
    fn the_last_eighth_is_not_spare() {
        let limit = ConcurrencyLimit::new(16);
        let mut held = fill(&limit, Lane::Quick);
        held.truncate(14);
        assert!(!limit.has_spare_slots());
        held.truncate(13);
        assert!(limit.has_spare_slots());
    }
}
