//! Partition drill: isolates the target agent from its peers for the duration of a lease.
//!
//! The agent cannot learn that its drill is over. So one kind of message passes: it asks the others
//! whether the drill still runs, and whether they have a quorum. Each yes renews the lease, which
//! the agent counts on its own monotonic clock. The partition ends at once if the drill is over, or
//! if the voters that answer are no majority. It never begins again for the same run.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::BoxStream;
use holdfast_state::View;
use holdfast_state::recovery::drill::DrillRun;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{
    Message, MessageKind, PeerAddress, PeerRefusal, RefusalReason, Wire, WireError,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::DrillRunner;

/// Pause between two questions for the lease.
const RENEW_EVERY: Duration = Duration::from_millis(250);
/// Time in which another agent has to answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// What an agent says of itself while it is cut off.
const ISOLATION_REASON: &str = "a drill has isolated this agent from its peers";

/// Answer of another agent about a run, as one byte.
const UNSURE: u8 = 0;
const RUNS: u8 = 1;
const OVER: u8 = 2;

/// Whether a drill has partitioned this agent.
#[derive(Debug, Default)]
pub(crate) struct DrillPartition {
    until: Mutex<Option<Instant>>,
}

/// A fault that ends by itself unless its lease is renewed.
pub(super) trait LeasedFault: Sync {
    /// Sets the end of the lease; `None` ends the fault at once.
    fn set(&self, until: Option<Instant>);

    /// Returns `true` until the lease ends.
    fn is_active(&self) -> bool;
}

impl LeasedFault for DrillPartition {
    fn set(&self, until: Option<Instant>) {
        *self.until.lock() = until;
    }

    fn is_active(&self) -> bool {
        let until = *self.until.lock();
        until.is_some_and(|until| Instant::now() < until)
    }
}

impl DrillPartition {
    fn stops(&self, message: &Message) -> bool {
        message.kind != MessageKind::DrillLease && self.is_active()
    }

    /// Checks that a message may come in. Errors: the agent is cut off.
    pub(crate) fn admit(&self, message: &Message) -> Result<(), PeerRefusal> {
        match self.stops(message) {
            true => Err(PeerRefusal::new(RefusalReason::StartingUp, ISOLATION_REASON)),
            false => Ok(()),
        }
    }

    fn let_out(&self, message: &Message) -> Result<(), WireError> {
        if self.stops(message) {
            Err(WireError::NotConnected(ISOLATION_REASON.to_owned()))
        } else {
            Ok(())
        }
    }
}

/// A transport that sends nothing while the agent is partitioned.
pub(crate) struct PartitionedWire {
    /// The real wire.
    pub(crate) wire: Arc<dyn Wire>,
    /// The cut.
    pub(crate) cut: Arc<DrillPartition>,
}

#[async_trait]
impl Wire for PartitionedWire {
    async fn call(
        &self,
        to: &PeerAddress,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.cut.let_out(&message)?;
        self.wire.call(to, message, timeout).await
    }

    async fn snapshot(
        &self,
        to: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.cut.let_out(&head)?;
        self.wire.snapshot(to, head, chunks, timeout).await
    }
}

/// What the answers of the other voters mean for a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Grant {
    /// They have a quorum, and the drill runs.
    Renewed,
    /// They are enough, but elect a leader or lag behind.
    Open,
    /// Too few of them answer.
    Needed,
    /// The drill is over.
    Over,
}

fn grant_by(answers: &[u8], voters: usize) -> Grant {
    if answers.contains(&OVER) {
        Grant::Over
    } else if 2 * answers.len() <= voters {
        Grant::Needed
    } else if answers.contains(&RUNS) {
        Grant::Renewed
    } else {
        Grant::Open
    }
}

/// Begins a cut once `ask` grants a lease. Returns `false` if the drill or its time is over first.
pub(super) async fn begin<F: Future<Output = Grant>>(
    cut: &dyn LeasedFault,
    end: Instant,
    ask: impl Fn() -> F,
) -> bool {
    while Instant::now() < end {
        let asked = Instant::now();
        match ask().await {
            Grant::Over => break,
            Grant::Renewed => {
                cut.set(Some(end.min(asked + DrillRun::LEASE)));
                return true;
            }
            Grant::Open | Grant::Needed => sleep(RENEW_EVERY).await,
        }
    }
    false
}

/// Keeps a cut until `end` at most, as far as the answers of `ask` allow it.
pub(super) async fn keep<F: Future<Output = Grant>>(
    cut: &dyn LeasedFault,
    end: Instant,
    ask: impl Fn() -> F,
) {
    while cut.is_active() {
        sleep(RENEW_EVERY).await;
        let asked = Instant::now();
        match ask().await {
            Grant::Over | Grant::Needed => cut.set(None),
            Grant::Renewed if cut.is_active() => cut.set(Some(end.min(asked + DrillRun::LEASE))),
            Grant::Renewed | Grant::Open => {}
        }
    }
}

/// Starts a fault, and keeps it for as long as `ask` renews its lease.
pub(super) async fn hold<F: Future<Output = Grant>>(
    cut: &dyn LeasedFault,
    end: Instant,
    ask: impl Fn() -> F,
) {
    if begin(cut, end, &ask).await {
        keep(cut, end, &ask).await;
    }
}

impl DrillRunner {
    /// Cuts this agent off whenever a drill names it, until the group ends on it.
    pub(super) async fn obey_cuts(&self) {
        let mut last = 0;
        while let Some((run, end)) = self.next_fault(last, false).await {
            last = run;
            tracing::warn!(run, "a drill is isolating this agent from its peers");
            hold(&*self.cut, end, || self.ask_for_lease(run)).await;
            tracing::info!(run, "this agent is no longer isolated from its peers");
        }
    }

    /// Waits for a run after `last` that kills this agent, or else cuts it off.
    ///
    /// Returns the run and the fault's latest end; `None` once the group has ended on this agent.
    pub(super) async fn next_fault(&self, last: u64, kills: bool) -> Option<(u64, Instant)> {
        let is_ours = |view: &Arc<View>| {
            view.drills.running().is_some_and(|run| {
                run.id > last
                    && run.is_in_force()
                    && run.agent == Some(self.peers.me())
                    && run.spec.fault.leader == kills
            })
        };
        let mut views = self.group.steady_view();
        let view = views.wait_for(is_ours).await.ok()?;
        view.drills.running().map(|run| (run.id, Instant::now() + run.spec.duration.0))
    }

    pub(super) async fn ask_for_lease(&self, run: u64) -> Grant {
        let voters = self.group.view().current().voters.clone();
        let others = voters.iter().copied().filter(|id| !self.peers.is_self(*id));
        let ask =
            |id| self.peers.call(id, MessageKind::DrillLease, run.to_be_bytes().into(), PATIENCE);
        let asked: Vec<_> = others.map(ask).collect();
        let answers = join_all(asked).await;
        let answers: Vec<u8> =
            answers.iter().flatten().filter_map(|body| body.first().copied()).collect();
        grant_by(&answers, voters.len())
    }

    /// Tells a cut-off agent whether its run goes on. `None` if the message names no run.
    pub(crate) fn grant_lease(&self, body: &[u8]) -> Option<Bytes> {
        let run = u64::from_be_bytes(body.try_into().ok()?);
        let latest = self.group.view().current().drills.runs.values().next_back().cloned();
        let has_quorum = self.group.status().read(|status| status.quorum_ok);
        let answer = match latest.filter(|latest| latest.id >= run) {
            Some(latest) if latest.id > run || !latest.is_in_force() => OVER,
            Some(_) if has_quorum => RUNS,
            _ => UNSURE,
        };
        Some(Bytes::from(vec![answer]))
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_lease_needs_a_majority_of_the_voters_beside_the_agent() {
        for (answers, voters, expected) in [
            (&[RUNS, UNSURE][..], 3, Grant::Renewed),
            (&[UNSURE, UNSURE], 3, Grant::Open),
            (&[RUNS], 3, Grant::Needed),
            (&[RUNS, RUNS], 4, Grant::Needed),
            (&[RUNS, RUNS, RUNS], 5, Grant::Renewed),
            (&[RUNS, OVER], 3, Grant::Over),
        ] {
            assert_eq!(grant_by(answers, voters), expected, "{answers:?} of {voters}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cut_ends_with_its_drill_its_quorum_its_lease_or_its_duration() {
        let lapse = 10 * SECOND - RENEW_EVERY + DrillRun::LEASE;
        for (later, lasts) in [
            (Grant::Over, 10 * SECOND),
            (Grant::Needed, 10 * SECOND),
            (Grant::Open, lapse),
            (Grant::Renewed, 60 * SECOND),
        ] {
            let (cut, began) = (DrillPartition::default(), Instant::now());
            let ask = || ready(if began.elapsed() < 10 * SECOND { Grant::Renewed } else { later });
            let look = async {
                sleep(lasts - RENEW_EVERY / 2).await;
                cut.is_active()
            };
            let ((), was_on) = tokio::join!(hold(&cut, began + 60 * SECOND, ask), look);
            assert!(was_on && !cut.is_active(), "{later:?}");
            assert!(began.elapsed() <= lasts + RENEW_EVERY, "{later:?}: {:?}", began.elapsed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cut_ends_by_itself_if_its_task_hangs() {
        let (cut, began) = (DrillPartition::default(), Instant::now());
        let ask = || async move {
            if began.elapsed() > Duration::ZERO {
                std::future::pending::<()>().await;
            }
            Grant::Renewed
        };
        let mut holding = std::pin::pin!(hold(&cut, began + 60 * SECOND, ask));
        for (wait, is_active) in [(DrillRun::LEASE - SECOND, true), (SECOND, false)] {
            tokio::time::timeout(wait, &mut holding).await.expect_err("it hangs");
            assert_eq!(cut.is_active(), is_active);
        }
    }
}
