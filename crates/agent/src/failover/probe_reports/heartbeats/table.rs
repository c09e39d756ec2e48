//! The leader's table of recent heartbeats, and the rules by which an endpoint counts as silent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_types::{AgentId, Timestamp};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::failover::probe_reports::receiver::Contact;

/// A look that comes so much later than planned says that this node stood still.
const STALL_THRESHOLD: Duration = Duration::from_millis(250);
/// How often it is looked whether this node stands still while it proposes.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which a client with the default timeout tries all its addresses twice.
const CLIENT_RECONNECT_TIME: Duration = Duration::from_secs(20);
/// How long a forced recovery counts as recent, which includes a restart of the survivor.
const RECENT_RECOVERY: Duration = Duration::from_secs(60);

/// When each endpoint last reported, in the present term.
#[derive(Debug, Default)]
pub(super) struct Table {
    term: u64,
    since: Option<Instant>,
    pub(super) last: BTreeMap<Target, Beat>,
    /// Since when each endpoint is known.
    awaited: BTreeMap<Target, Instant>,
    /// When the next look was planned.
    pub(super) planned: Option<Instant>,
    /// The agents that endpoints are held for; `None` is whichever one they were connected to.
    missing: BTreeSet<Option<AgentId>>,
    /// Whether the group was recently recovered by force.
    pub(super) is_recovered: bool,
}

/// The last report of an endpoint.
#[derive(Debug, Clone, Copy)]
pub(super) struct Beat {
    pub(super) at: Instant,
    pub(super) through: AgentId,
    /// Whether the endpoint reported that it is unhealthy.
    pub(super) is_failing: bool,
}

/// What the beats of an endpoint come to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum HeartbeatStatus {
    /// Its TTL ends then.
    Awaited(Instant),
    /// Its TTL has ended, but the agent through which it reports is not in contact: so it stays until then.
    Held { until: Instant, through: Option<AgentId> },
    /// It reported that it is unhealthy.
    Failing,
    /// It is silent.
    Silent,
    /// It is silent, and so is the agent through which it reported last.
    SilentWith(Option<AgentId>),
}

impl Table {
    pub(super) fn enter(&mut self, term: u64) {
        if self.term != term || self.since.is_none() {
            *self = Self { term, since: Some(Instant::now()), ..Self::default() };
        }
    }

    /// Forgets the endpoints that are gone, and notes since when the new ones are known.
    pub(super) fn follow(&mut self, targets: &BTreeSet<&Target>, now: Instant) {
        self.last.retain(|target, _| targets.contains(target));
        self.awaited.retain(|target, _| targets.contains(target));
        for target in targets {
            if !self.awaited.contains_key(*target) {
                self.awaited.insert((*target).clone(), now);
            }
        }
    }

    /// After a stall of this node nobody is called silent: the beats of that time may still be unread.
    pub(super) fn compensate_for_stall(&mut self, now: Instant) {
        let stalled = self
            .planned
            .is_some_and(|planned| now.saturating_duration_since(planned) > STALL_THRESHOLD);
        if stalled {
            self.since = Some(now);
            self.last.values_mut().for_each(|beat| beat.at = now);
        }
    }

    /// What the beats of an endpoint come to, given the contact with agents.
    pub(super) fn status(
        &self,
        target: &Target,
        ttl: Duration,
        contact: impl FnOnce(Option<AgentId>) -> Contact,
        now: Instant,
    ) -> HeartbeatStatus {
        let last = self.last.get(target);
        if last.is_some_and(|beat| beat.is_failing) {
            return HeartbeatStatus::Failing;
        }
        let known = self.awaited.get(target).copied().max(self.since);
        let at = last.map(|beat| beat.at).or(known).unwrap_or(now);
        if now < at + ttl {
            return HeartbeatStatus::Awaited(at + ttl);
        }
        let through = last.map(|beat| beat.through);
        if self.is_recovered && last.is_none() && now < at + CLIENT_RECONNECT_TIME {
            return HeartbeatStatus::Held { until: at + CLIENT_RECONNECT_TIME, through };
        }
        let contact = contact(through);
        let until = at + 2 * ttl;
        if contact.at >= at.max(contact.since) + ttl {
            HeartbeatStatus::Silent
        } else if now < until {
            HeartbeatStatus::Held { until, through }
        } else {
            HeartbeatStatus::SilentWith(through)
        }
    }

    /// Takes note of the agents that endpoints are held for; returns whether there are any.
    pub(super) fn miss(&mut self, missing: BTreeSet<Option<AgentId>>) -> bool {
        for through in missing.difference(&self.missing) {
            let through = describe_agent(*through);
            tracing::warn!(
                through,
                "an agent is unreachable: endpoints that report through it keep their status while \
                 they connect elsewhere"
            );
        }
        self.missing = missing;
        !self.missing.is_empty()
    }
}

/// Whether a generation, which is the time of its recovery, has just begun.
pub(super) fn is_recent_generation(generation: u64, now: Timestamp) -> bool {
    generation != 0 && now < Timestamp(generation) + RECENT_RECOVERY
}

/// Awaits a proposal. However long it takes, that is no stall of this node; one that comes meanwhile is forgiven.
pub(super) async fn with_stall_detection<T>(
    table: &Mutex<Table>,
    proposal: impl Future<Output = T>,
) -> T {
    let mut proposal = std::pin::pin!(proposal);
    loop {
        let planned = Instant::now() + STALL_CHECK_INTERVAL;
        table.lock().planned = Some(planned);
        let done = tokio::time::timeout_at(planned, &mut proposal).await;
        table.lock().compensate_for_stall(Instant::now());
        if let Ok(done) = done {
            return done;
        }
    }
}

/// An agent for people.
pub(super) fn describe_agent(agent: Option<AgentId>) -> String {
    agent.map_or_else(
        || "an unknown agent (before the last election)".to_owned(),
        |a| format!("agent {a}"),
    )
}

#[cfg(test)]
mod tests {

    use super::*;

    const TTL: Duration = Duration::from_secs(6);
    const AGENT: AgentId = AgentId(3);

    fn target() -> Target {
        Target {
            service: "shop".parse().expect("valid"),
            endpoint: "e1".parse().expect("valid"),
            check: "beat".parse().expect("valid"),
        }
    }

    /// What the beats come to after so many seconds: the last one came at 10 through [`AGENT`], unless `beat` is none;
    /// the contact with the agent is from `since` to `heard`.
    fn word(beat: Option<u32>, since: u32, heard: u32, after: u32) -> (HeartbeatStatus, Instant) {
        let begun = Instant::now();
        let second = |number: u32| begun + Duration::from_secs(1) * number;
        let last =
            beat.map(|at| (target(), Beat { at: second(at), through: AGENT, is_failing: false }));
        let last = last.into_iter().collect();
        let table = Table { since: Some(begun), last, ..Table::default() };
        let contact = |agent| {
            assert_eq!(
                agent,
                beat.map(|_| AGENT),
                "the agent that the last beat came through is asked for"
            );
            Contact { since: second(since), at: second(heard) }
        };
        (table.status(&target(), TTL, contact, second(after)), begun)
    }

    #[test]
    fn an_endpoint_whose_zone_arrives_late_in_a_term_has_a_whole_ttl() {
        let begun = Instant::now();
        let target = target();
        let last = [(target.clone(), Beat { at: begun, through: AGENT, is_failing: false })].into();
        let mut table = Table { since: Some(begun), last, ..Table::default() };
        let left = begun + TTL;
        let back = begun + 10 * TTL;
        table.follow(&BTreeSet::new(), left);
        table.follow(&[&target].into(), back);
        let word = |now| table.status(&target, TTL, |_| Contact { since: begun, at: now }, now);
        assert_eq!(
            [word(back), word(back + TTL)],
            [HeartbeatStatus::Awaited(back + TTL), HeartbeatStatus::Silent]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_endpoint_is_silent_only_where_its_agent_is_heard() {
        let until = |begun: Instant, after| begun + Duration::from_secs(after);
        let (awaited, begun) = word(Some(10), 0, 10, 15);
        assert_eq!(awaited, HeartbeatStatus::Awaited(until(begun, 16)));
        assert_eq!(word(Some(10), 0, 16, 16).0, HeartbeatStatus::Silent);
        assert_eq!(word(Some(10), 0, 17, 17).0, HeartbeatStatus::Silent);

        let (held, begun) = word(Some(10), 0, 15, 17);
        assert_eq!(
            held,
            HeartbeatStatus::Held { until: until(begun, 22), through: Some(AGENT) },
            "not heard"
        );
        let (held, begun) = word(Some(10), 14, 18, 18);
        assert_eq!(
            held,
            HeartbeatStatus::Held { until: until(begun, 22), through: Some(AGENT) },
            "just back"
        );
        assert_eq!(
            word(Some(10), 14, 20, 20).0,
            HeartbeatStatus::Silent,
            "back for a TTL, without a beat"
        );
        assert_eq!(
            word(Some(10), 0, 12, 22).0,
            HeartbeatStatus::SilentWith(Some(AGENT)),
            "bounded"
        );
    }

    /// How much younger the last beat is for what this node did while it proposed.
    async fn forgiven_by(proposal: impl Future<Output = ()>) -> Duration {
        let at = Instant::now();
        let last = BTreeMap::from([(target(), Beat { at, through: AGENT, is_failing: false })]);
        let table = Mutex::new(Table { since: Some(at), last, ..Table::default() });
        with_stall_detection(&table, proposal).await;
        table.lock().last[&target()].at - at
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_proposal_is_no_stall_and_a_stall_while_it_lasts_is_one() {
        assert_eq!(forgiven_by(tokio::time::sleep(TTL)).await, Duration::ZERO);
        let frozen = async {
            tokio::time::sleep(STALL_THRESHOLD).await;
            tokio::time::advance(TTL).await;
            tokio::time::sleep(TTL).await;
        };
        assert_eq!(forgiven_by(frozen).await, STALL_THRESHOLD + TTL);
        assert_eq!(forgiven_by(tokio::time::advance(TTL)).await, TTL, "and committed at once then");
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_leader_waits_for_every_agent() {
        let (awaited, begun) = word(None, 0, 0, 5);
        assert_eq!(awaited, HeartbeatStatus::Awaited(begun + TTL));
        assert_eq!(word(None, 0, 6, 6).0, HeartbeatStatus::Silent);
        let (held, begun) = word(None, 0, 5, 6);
        assert_eq!(held, HeartbeatStatus::Held { until: begun + 2 * TTL, through: None });
        assert_eq!(word(None, 0, 5, 12).0, HeartbeatStatus::SilentWith(None));
    }

    #[test]
    fn after_a_forced_recovery_an_endpoint_has_time_to_find_a_survivor() {
        let begun = Instant::now();
        let until = begun + CLIENT_RECONNECT_TIME;
        let status = |table: &Table, now| {
            table.status(&target(), TTL, |_| Contact { since: begun, at: now }, now)
        };
        let mut table = Table { since: Some(begun), is_recovered: true, ..Table::default() };
        assert_eq!(status(&table, begun + TTL), HeartbeatStatus::Held { until, through: None });
        assert_eq!(status(&table, until), HeartbeatStatus::Silent);
        table.last.insert(target(), Beat { at: begun, through: AGENT, is_failing: false });
        assert_eq!(status(&table, begun + TTL), HeartbeatStatus::Silent, "it had found one");

        assert!(is_recent_generation(5, Timestamp(5) + CLIENT_RECONNECT_TIME));
        assert!(
            !is_recent_generation(5, Timestamp(5) + RECENT_RECOVERY)
                && !is_recent_generation(0, Timestamp(5))
        );
    }

    #[test]
    fn only_the_faults_of_the_endpoint_fail_its_heartbeat() {
        use HeartbeatStatus::{Awaited, Failing, Held, Silent};
        let start = Instant::now();
        let now = start + TTL;
        let held = Held { until: now + TTL, through: Some(AGENT) };
        for (fault, is_failing, last_contact, planned, expected) in [
            ("the endpoint stops reporting", false, now, now, Silent),
            ("the endpoint reports a failure", true, now, now, Failing),
            ("its agent is unreachable", false, start, now, held),
            ("the leader stalls", false, now, start, Awaited(now + TTL)),
        ] {
            let last = [(target(), Beat { at: start, through: AGENT, is_failing })].into();
            let mut table =
                Table { since: Some(start), planned: Some(planned), last, ..Table::default() };
            table.compensate_for_stall(now);
            let contact = |_| Contact { since: start, at: last_contact };
            assert_eq!(table.status(&target(), TTL, contact, now), expected, "{fault}");
        }
    }
}
