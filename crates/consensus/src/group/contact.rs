//! Decides whether this agent's copy of a group's state is current or stale.
//!
//! The API, xDS and the decision listeners all take the answer from here. An election interrupts
//! contact with a quorum, so a copy stays current for a grace period that outlasts one.

use std::time::Duration;

use holdfast_watch::WatchExt as _;
use tokio::time::Instant;

use super::{Group, GroupStatus, RaftRole};
use crate::config::Timings;

/// An agent's contact with a quorum of one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuorumContact {
    /// It had contact within the grace period, so its state is current.
    Recent,
    /// It has just started. Its state is stale, but requests wait for the first contact.
    Awaited,
    /// Its state is stale, and clients should use another agent.
    Lost,
}

impl Group {
    /// Returns this agent's contact with a quorum.
    pub fn quorum_contact(&self) -> QuorumContact {
        self.0.status.read(|status| quorum_contact(status, self.0.config.timings, self.0.started))
    }

    /// Returns how long the state stays current without further contact; zero if it is stale.
    pub fn time_until_stale(&self) -> Duration {
        self.0.status.read(|status| time_until_stale(status, self.0.config.timings))
    }
}

/// Covers the old leader's lease, an election with split votes, and a busy host.
fn election_grace_period(timings: Timings) -> Duration {
    Duration::from_secs(3) + 4 * timings.election_max
}

fn time_until_stale(status: &GroupStatus, timings: Timings) -> Duration {
    if status.role == RaftRole::Stopped {
        return Duration::ZERO;
    }
    if status.quorum_ok {
        return election_grace_period(timings);
    }
    let silence = status.quorum_until.map_or(Duration::MAX, |at| at.elapsed());
    election_grace_period(timings).saturating_sub(silence)
}

fn quorum_contact(status: &GroupStatus, timings: Timings, started: Instant) -> QuorumContact {
    if !time_until_stale(status, timings).is_zero() {
        QuorumContact::Recent
    } else if started.elapsed() < election_grace_period(timings) {
        QuorumContact::Awaited
    } else {
        QuorumContact::Lost
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const TIMINGS: Timings = Timings::from_millis(250, 750, 1500);

    #[tokio::test(start_paused = true)]
    async fn contact_outlasts_an_election_but_not_a_partition_or_a_stop() {
        let started = Instant::now();
        advance(Duration::from_secs(60)).await;
        let electing = GroupStatus { quorum_until: Some(Instant::now()), ..GroupStatus::default() };
        advance(Duration::from_secs(8)).await;
        assert_eq!(quorum_contact(&electing, TIMINGS, started), QuorumContact::Recent);
        advance(Duration::from_secs(1)).await;
        assert_eq!(quorum_contact(&electing, TIMINGS, started), QuorumContact::Lost);
        let following = GroupStatus { quorum_ok: true, ..GroupStatus::default() };
        assert_eq!(quorum_contact(&following, TIMINGS, started), QuorumContact::Recent);
        let stopped = GroupStatus { role: RaftRole::Stopped, ..following };
        assert_eq!(quorum_contact(&stopped, TIMINGS, started), QuorumContact::Lost);
    }

    #[tokio::test(start_paused = true)]
    async fn a_starting_agent_awaits_a_quorum_for_one_grace_period() {
        let started = Instant::now();
        assert_eq!(
            quorum_contact(&GroupStatus::default(), TIMINGS, started),
            QuorumContact::Awaited
        );
        advance(election_grace_period(TIMINGS)).await;
        assert_eq!(quorum_contact(&GroupStatus::default(), TIMINGS, started), QuorumContact::Lost);
    }
}
