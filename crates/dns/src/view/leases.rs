//! The agent's lease, without which the name of an exclusive service is answered with SERVFAIL.
//!
//! A read that a quorum confirmed shows that no view from its position on was outdated when the
//! read was sent. One such read serves all names, each for its own lease. Nothing of it is stored,
//! so a process starts without a lease.
//!
//! Invariant: the clock is read for each answer, so a process that was stopped for longer than a
//! lease refuses its first question. Nothing here takes a lock.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use holdfast_failover::writer_lease::held_for;
use holdfast_types::seam::Clock;

use crate::view::publish::Position;

/// The confirmed reads of this agent.
#[derive(Default)]
pub(crate) struct Leases(ArcSwap<Reads>);

#[derive(Default, Clone)]
struct Reads {
    clock: Option<Arc<dyn Clock>>,
    /// Positions and send times, the newest first. The older one serves until its view is replaced.
    last: [Option<(Position, Duration)>; 2],
    /// Views before this position have no lease, whatever was confirmed.
    floor: Option<Position>,
}

impl std::fmt::Debug for Leases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Leases").field(&self.0.load().last).finish()
    }
}

impl Leases {
    /// Records a read that was sent at this uptime, and gave the view at this position.
    pub(crate) fn renew(&self, read: (Position, Duration), clock: &Arc<dyn Clock>) {
        self.0.rcu(|reads| Reads {
            clock: Some(Arc::clone(clock)),
            last: [Some(read), reads.last[0]],
            floor: reads.floor,
        });
    }

    /// Ends the leases of all views before this position.
    pub(crate) fn end_before(&self, position: Position) {
        self.0.rcu(|reads| Reads { floor: reads.floor.max(Some(position)), ..Reads::clone(reads) });
    }

    /// Tells whether the view at this position may answer a name with this lease now.
    pub(crate) fn hold(&self, view: Position, lease: Duration) -> bool {
        let reads = self.0.load();
        let Some(now) = reads.clock.as_ref().and_then(|clock| clock.uptime()) else { return false };
        let covers = |(read, sent): &(Position, Duration)| {
            read.generation == view.generation && *read <= view && now < *sent + held_for(lease)
        };
        reads.floor <= Some(view) && reads.last.iter().flatten().any(covers)
    }
}
