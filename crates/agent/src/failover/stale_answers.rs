//! Marks DNS answers as stale after `dns.stale_after` without a quorum, and the decisions for
//! proxies and pollers after the group's grace period.
//!
//! Stale answers are still served. A starting agent does not know the age of its state, so its
//! answers are stale until it reaches a quorum.

use std::time::Duration;

use holdfast_consensus::{Group, GroupStatus};
use holdfast_dns::Publisher;
use holdfast_types::time::spelled;
use holdfast_watch::WatchExt as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::readiness::HealthPart;
use crate::context::tasks::Tasks;

/// Longest time between two confirmations, and so the most by which the mark comes early.
const PAUSE: Duration = Duration::from_secs(1);

/// Keeps the answers of a group fresh while this agent hears its quorum.
pub(crate) fn begin(tasks: &Tasks, group: &Group, config: &AgentConfig, publisher: &Publisher) {
    tasks.run("contact", (group.clone(), publisher.clone()), |(group, publisher)| async move {
        loop {
            publisher.mark_decisions_fresh(group.time_until_stale());
            tokio::time::sleep(PAUSE / 2).await;
        }
    });
    let Some(bound) = config.dns.stale_after else { return };
    publisher.keep_fresh(Duration::ZERO);
    let (status, to, token) = (group.status(), publisher.clone(), tasks.cancel_token());
    tasks.supervise("freshness", move || confirm(status.clone(), to.clone(), bound, token.clone()));
}

async fn confirm(
    status: watch::Receiver<GroupStatus>,
    publisher: Publisher,
    bound: Duration,
    cancel: CancellationToken,
) {
    loop {
        if status.read(|status| status.quorum_ok) {
            publisher.keep_fresh(bound);
        }
        if cancel.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_none() {
            return;
        }
    }
}

/// Says whether answers are marked as stale.
pub(crate) fn part(bound: Duration, is_overdue: bool) -> HealthPart {
    let detail = match is_overdue {
        true => format!(
            "answers are marked as stale (EDE 3): no quorum for {}, or since the agent started",
            spelled(bound)
        ),
        false => format!("a quorum was reachable within {}", spelled(bound)),
    };
    HealthPart { part: "freshness", ready: !is_overdue, detail }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn answers_are_stale_from_the_bound_on_until_a_quorum_is_back() {
        let (bound, day) = (Duration::from_secs(60), Duration::from_secs(86_400));
        let (publisher, source) = holdfast_dns::channel();
        let status = watch::Sender::new(GroupStatus { quorum_ok: true, ..GroupStatus::default() });
        let cancel = CancellationToken::new();
        let task = tokio::spawn(confirm(status.subscribe(), publisher, bound, cancel.clone()));
        sleep(10 * bound).await;
        assert!(!source.is_overdue(), "a quiet group is no stale one");
        status.send_modify(|status| status.quorum_ok = false);
        sleep(bound - 2 * PAUSE).await;
        assert!(!source.is_overdue());
        sleep(3 * PAUSE).await;
        assert!(source.is_overdue());
        sleep(day).await;
        assert!(source.is_overdue());
        status.send_modify(|status| status.quorum_ok = true);
        sleep(2 * PAUSE).await;
        assert!(!source.is_overdue());
        cancel.cancel();
        task.await.expect("it ends");
        sleep(bound).await;
        assert!(source.is_overdue(), "an agent that has stopped hears no quorum");
    }
}
