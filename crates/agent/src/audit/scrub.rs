//! Scrubs the local audit store for tampering, and records each finding in the group.
//!
//! ```text
//! opening the store ─┐                      ┌─▶ Attest ─▶ record `audit.altered`
//! the daily scrub ───┴─▶ alterations on disk┴─▶ for a day: alert, metric, `doctor`
//! ```
//!
//! A finding stays on disk, across restarts, until the group has recorded it. Persistent damage is
//! found by every scrub and reported again after a day.
//!
//! The same task completes the index, closes idle segments, and compacts the store after prunings.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join4;
use holdfast_audit::{Alteration, AuditLog, Scrubbed};
use holdfast_consensus::Group;
use holdfast_state::audit::attestation::Attestation;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::logic_version::ATTESTATIONS;
use holdfast_types::seam::Clock;
use holdfast_types::{AgentId, RequestId, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::config::AgentConfig;
use crate::context::AgentContext;

/// 1 while an alteration is young.
pub(crate) const ALTERED: &str = "holdfast_audit_altered";

/// Time for which an alteration is shown after the group has recorded it.
const SHOWN_FOR: Duration = Duration::from_secs(86_400);
/// Pause between two scrubs.
const SCRUB_EVERY: Duration = SHOWN_FOR;
/// Pause between two steps of a scrub, which leaves the disk to others.
const STEP_PAUSE: Duration = Duration::from_millis(20);
/// Pause between two passes of compaction.
const COMPACT_EVERY: Duration = Duration::from_secs(60);
/// Time between two passes that complete the index and close idle segments.
const INDEX_INTERVAL: Duration = Duration::from_secs(5);
/// A burst lasts while this many records are stored within [`BURST_WINDOW`].
const BURST_RECORDS: u64 = 128;
/// Longer than the time between two syncs of a busy store.
const BURST_WINDOW: Duration = Duration::from_millis(250);
/// Pause between two looks at the alterations, and before a scrub is begun again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

fn is_young(alteration: &Alteration, now: Timestamp) -> bool {
    alteration.told_at.is_none_or(|told| now.since(told) < SHOWN_FOR)
}

/// Describes the latest alteration that is still shown; `None` if there is none.
pub(crate) fn latest(audit: &AuditLog, now: Timestamp) -> Option<String> {
    let Alteration { first, last, reason, .. } =
        audit.alterations().into_iter().rfind(|one| is_young(one, now))?;
    Some(match last {
        Some(last) => format!("records {first}..{last}: {reason}"),
        None => format!("all records: {reason}"),
    })
}

/// Begins to scrub the store, and to tell its alterations.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig, clock: Arc<dyn Clock>) {
    let actor = Actor::new(ActorKind::Agent, config.node.name.to_string());
    let (group, audit) = (agent.group.clone(), agent.audit.clone());
    let watch = Arc::new(AuditScrubber { agent: config.node.id, actor, group, audit, clock });
    agent.tasks.run("scrub", watch, |watch| async move {
        join4(
            watch.keep_scrubbing(),
            watch.run_indexer(),
            watch.keep_compacting(),
            watch.keep_telling(),
        )
        .await;
    });
}

struct AuditScrubber {
    agent: AgentId,
    actor: Actor,
    group: Group,
    audit: AuditLog,
    clock: Arc<dyn Clock>,
}

impl AuditScrubber {
    async fn keep_scrubbing(&self) {
        let (mut before, mut suspected) = (Head::EMPTY, None);
        loop {
            let audit = self.audit.clone();
            let step = spawn_blocking(move || audit.scrub(before)).await;
            let pause;
            (before, pause) = match step.unwrap_or(Scrubbed::Postponed) {
                Scrubbed::Reached(head) => (head, STEP_PAUSE),
                Scrubbed::Whole => {
                    suspected = None;
                    (Head::EMPTY, SCRUB_EVERY)
                }
                Scrubbed::Postponed => (Head::EMPTY, LOOK_EVERY),
                // A store that was opened again meanwhile shows it only once.
                Scrubbed::Found(found) if suspected.as_ref() != Some(&found.first) => {
                    suspected = Some(found.first);
                    (Head::EMPTY, LOOK_EVERY)
                }
                Scrubbed::Found(found) => (Head::EMPTY, self.note(found).await),
            };
            sleep(pause).await;
        }
    }

    async fn run_indexer(&self) {
        let mut next: Option<u64> = None;
        loop {
            sleep(if next.is_some() { STEP_PAUSE } else { INDEX_INTERVAL }).await;
            if next.is_none() {
                // Searches need the index under sustained load too.
                let _ = timeout(INDEX_INTERVAL, self.await_low_append_rate()).await;
            }
            let audit = self.audit.clone();
            let step = move || {
                let next = audit.extend_index(next.unwrap_or(0));
                if next.is_none() {
                    audit.close_idle_segments();
                }
                next
            };
            next = spawn_blocking(step).await.ok().flatten();
        }
    }

    /// Waits until few records arrive, which leaves the CPU to a mass failover.
    async fn await_low_append_rate(&self) {
        loop {
            let before = self.audit.head().length;
            sleep(BURST_WINDOW).await;
            if self.audit.head().length < before + BURST_RECORDS {
                return;
            }
        }
    }

    async fn keep_compacting(&self) {
        let mut reached: Option<u64> = None;
        loop {
            sleep(if reached.is_some() { STEP_PAUSE } else { COMPACT_EVERY }).await;
            let (audit, after) = (self.audit.clone(), reached.unwrap_or(0));
            reached = spawn_blocking(move || audit.compact(after)).await.ok().flatten();
        }
    }

    /// Notes what a scrub has found, unless it is still shown. Returns the pause until the next scrub.
    async fn note(&self, found: Alteration) -> Duration {
        let now = self.clock.now();
        let is_same = |one: &Alteration| (one.first, &one.reason) == (found.first, &found.reason);
        let shown = self.audit.alterations().into_iter().rfind(is_same);
        if let Some(shown) = shown.filter(|one| is_young(one, now)) {
            return shown.told_at.map_or(SCRUB_EVERY, |told| (told + SHOWN_FOR).since(now));
        }
        let audit = self.audit.clone();
        drop(spawn_blocking(move || audit.note_alteration(found)).await);
        SCRUB_EVERY
    }

    async fn keep_telling(&self) {
        loop {
            let is_altered = latest(&self.audit, self.clock.now()).is_some();
            metrics::gauge!(ALTERED).set(u8::from(is_altered));
            let alterations = self.audit.alterations();
            if let Some(untold) = alterations.iter().find(|one| one.told_at.is_none())
                && self.tell(untold, request_id(self.agent, &self.group, &alterations)).await
            {
                let (audit, told, now) = (self.audit.clone(), untold.clone(), self.clock.now());
                drop(spawn_blocking(move || audit.note_told(&told, now)).await);
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Returns `true` once the group has recorded an alteration.
    async fn tell(&self, alteration: &Alteration, id: RequestId) -> bool {
        let group = &self.group;
        if group.logic_version() < ATTESTATIONS {
            return false;
        }
        let replicated = group.view().current().audit.map_or(0, |head| head.length);
        let command = Command::Attest(Attestation::StoreAltered {
            first: alteration.first,
            last: alteration.last.unwrap_or(replicated),
            reason: alteration.reason.clone(),
        });
        let outcome = group.propose(Some(id), self.actor.clone(), command).await;
        outcome.is_ok_and(|outcome| outcome.result.is_ok())
    }
}

/// Returns an id that stays the same while this agent repeats a request, so that it is recorded once.
fn request_id(agent: AgentId, group: &Group, alterations: &[Alteration]) -> RequestId {
    let boot = group.boot();
    let hash = Hash::of(format!("altered {agent} {boot:?} {alterations:?}").as_bytes());
    RequestId(u128::from_be_bytes(std::array::from_fn(|place| hash.0[place])))
}
