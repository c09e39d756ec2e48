//! One failover as an agent saw it: its moments, and the spans between them.
//!
//! ```text
//! failover ├──────────────────────────────────────┤   the leader
//!   detect ├───────────┤                              the leader: first failed probe to verdict
//!   decide             ├─────────────┤                the leader: brakes, agreement and apply
//!   publish                          ├────────────┤   each agent: apply to DNS
//! ```
//!
//! All ids follow from the decision, so the spans of all agents join without a context in any message.

use std::time::Duration;

use holdfast_failover::decision::{Cause, Selection};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_notify::TraceSpan;
use holdfast_state::View;
use holdfast_state::audit::chain::Hash;
use holdfast_state::log::event::Event;
use holdfast_types::{ServiceId, Timestamp};
use tokio::time::Instant;

use super::AnswerChange;

const ROOT: &str = "failover";
const DETECT: &str = "detect";
const DECIDE: &str = "decide";
const PUBLISH: &str = "publish";
/// The phases of a failover, in order.
pub(super) const PHASE_NAMES: [&str; 3] = [DETECT, DECIDE, PUBLISH];

/// The most endpoints of an answer that are named.
const MOST_NAMED: usize = 4;

/// A failover that DNS serves. Its moments are times since 1970, and none lies before the one above it.
#[derive(Debug)]
pub(super) struct Failover {
    pub(super) service: ServiceId,
    pub(super) from: String,
    pub(super) to: String,
    pub(super) cause: Cause,
    pub(super) actor: String,
    pub(super) index: u64,
    /// SHA-256 of `CLUSTER/INDEX/SERVICE`, whose first half is the id of the trace.
    hash: Hash,
    first_failure: Option<Duration>,
    verdict: Duration,
    applied: Duration,
    served: Duration,
}

impl Failover {
    /// Dates a decision that DNS has served since `served`. `now` is one moment on both clocks.
    pub(super) fn of(
        cluster: &str,
        AnswerChange { content, actor, applied }: AnswerChange,
        view: &View,
        served: Instant,
        now: (Instant, Timestamp),
    ) -> Option<Self> {
        let Event::SelectionChanged { from, to, cause, trouble_since, .. } = content.event else {
            return None;
        };
        let (service, index) = (content.service?, content.index);
        let status = view.services.get(&service).filter(|_| cause == Cause::Failed);
        let verdict = status.and_then(|status| verdict_of(status, &from, content.at));
        let verdict = since_1970(verdict.unwrap_or(content.at));
        // Three clocks meet here: an observer's, the group's, and the group's as this agent heard it.
        let by_wall = since_1970(now.1).saturating_sub(now.0.saturating_duration_since(applied));
        let applied_at = by_wall.max(since_1970(content.at));
        Some(Self {
            hash: Hash::of(format!("{cluster}/{index}/{service}").as_bytes()),
            first_failure: trouble_since.map(|since| since_1970(since).min(verdict)),
            verdict,
            applied: applied_at,
            served: applied_at + served.saturating_duration_since(applied),
            from: named(&from),
            to: named(&to),
            service,
            cause,
            actor,
            index,
        })
    }

    /// Returns the id of the trace in hexadecimal digits.
    pub(super) fn trace_id(&self) -> String {
        self.hash.to_string().chars().take(32).collect()
    }

    /// Returns the time from the first failed probe, or else from the decision, to this agent's DNS.
    pub(super) fn duration(&self) -> Duration {
        self.served - self.began()
    }

    /// Returns the name, the start and the end of each phase.
    pub(super) fn phases(&self) -> impl Iterator<Item = (&'static str, Duration, Duration)> {
        let detect = self.first_failure.map(|start| (DETECT, start, self.verdict));
        let others = [(DECIDE, self.verdict, self.applied), (PUBLISH, self.applied, self.served)];
        detect.into_iter().chain(others)
    }

    /// Returns the spans of one agent. Only the leader has those that are the same for all.
    pub(super) fn spans(&self, agent: &str, leads: bool) -> Vec<TraceSpan> {
        let attributes = vec![
            ("holdfast.service", self.service.to_string()),
            ("holdfast.from", self.from.clone()),
            ("holdfast.to", self.to.clone()),
            ("holdfast.cause", self.cause.label().to_owned()),
            ("holdfast.actor", self.actor.clone()),
            ("holdfast.index", self.index.to_string()),
        ];
        let span = |(name, start, end): (&'static str, Duration, Duration)| TraceSpan {
            trace: std::array::from_fn(|at| self.hash.0[at]),
            id: self.span_id(name, if name == PUBLISH { agent } else { "" }),
            parent: (name != ROOT).then(|| self.span_id(ROOT, "")),
            name,
            start,
            end,
            attributes: attributes.clone(),
        };
        let all = [(ROOT, self.began(), self.served)].into_iter().chain(self.phases());
        all.filter(|(name, ..)| leads || *name == PUBLISH).map(span).collect()
    }

    fn began(&self) -> Duration {
        self.first_failure.unwrap_or(self.verdict)
    }

    fn span_id(&self, name: &str, agent: &str) -> [u8; 8] {
        let hash = Hash::of(format!("{}/{name}/{agent}", self.hash).as_bytes());
        std::array::from_fn(|at| hash.0[at])
    }
}

fn since_1970(at: Timestamp) -> Duration {
    Duration::from_millis(at.0)
}

/// Returns the time of the last verdict against the former answer. A brake puts it before the decision.
fn verdict_of(status: &ServiceStatus, from: &Selection, decided: Timestamp) -> Option<Timestamp> {
    let down = status.endpoints.iter().filter(|one| one.verdict == Verdict::Down);
    let left = down.filter(|one| from.served.iter().any(|served| served.endpoint == one.endpoint));
    left.map(|one| one.since).filter(|since| *since <= decided).max()
}

/// Names an answer by its first endpoints, such as `eu/eu-1, eu/eu-2`.
fn named(selection: &Selection) -> String {
    let first = selection.served.iter().take(MOST_NAMED);
    let names: Vec<String> = first.map(|one| format!("{}/{}", one.pool, one.endpoint)).collect();
    match selection.served.len() {
        0 => "nothing".to_owned(),
        1..=MOST_NAMED => names.join(", "),
        all => format!("{} and {} more", names.join(", "), all - MOST_NAMED),
    }
}
