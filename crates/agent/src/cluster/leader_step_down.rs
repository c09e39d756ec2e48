//! Steps down a leader whose audit store is unhealthy (it would reject every change), or that
//! accepts no connections (it keeps its quorum over outbound ones but receives no reports). A busy
//! log is no reason: the next leader would be as busy, and would restart the warm-up.
//!
//! ```text
//! well ──store halted, or behind for long; unheard──▶ ailing ──store writable──▶ well
//!        ailing, leads:    polls the voters, transfers to a healthy one, with backoff;
//!                          after a short previous term, waits for this term's warm-up
//!        ailing, follows:  does not stand for election, unless nobody leads for long
//! ```
//!
//! Leadership outranks auditing: with no healthy voter, the leader stays and decides failovers. An
//! unhealthy member may hold needed entries, so it still campaigns if nobody else wins. If stores
//! fail in turn, at least every second leader completes the warm-up that blocks automatic failover.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{AuditSink as _, GroupStatus, RaftRole};
use holdfast_failover::status::Agent;
use holdfast_types::AgentId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::cluster::replica_check::ReplicaChecker;
use crate::failover::probe_reports::receiver::ReportReceiver;

/// How often a store that may be ailing is looked at; a halt and a change of the group are noticed at once.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long a store may be behind before leadership is handed over for it.
const BEHIND_PATIENCE: Duration = Duration::from_secs(3);
/// How long most observers are silent to a leader before it hands over; those of a new group have yet to speak.
const DEAF_PATIENCE: Duration = Duration::from_secs(5);
/// How long nobody leads before an ailing member stands for election.
const FORBEARANCE: Duration = Duration::from_secs(1);
/// The pause after the first handing over; it doubles.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause, and how long a member is well before the pause is the first one again.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// How long a leader has to decide, beyond its warm-up.
const DECIDING: Duration = Duration::from_secs(2);
/// The group's time passes slower than this clock by less than this part.
const SLOWER: u32 = 4;

/// Hands leadership over when this member's audit store ails.
#[derive(Debug)]
pub(crate) struct LeaderStepDown {
    /// How the members stand.
    pub(crate) replicas: Arc<ReplicaChecker>,
    /// Whose messages arrive.
    pub(crate) hub: Arc<ReportReceiver>,
}

/// What is remembered from look to look.
#[derive(Debug)]
struct StepDownState {
    behind_since: Option<Instant>,
    deaf_since: Option<Instant>,
    leaderless_since: Option<Instant>,
    last_ailed: Option<Instant>,
    next_try: Instant,
    pause: Duration,
    reign: Option<LeaderTenure>,
}

/// How long the present leader has led.
#[derive(Debug, Clone, Copy)]
struct LeaderTenure {
    term: u64,
    since: Instant,
    /// The leader before it led too short to decide anything.
    hasty: bool,
}

impl LeaderTenure {
    /// What is known after the leader of `term` was seen, for whom `enough` is long enough.
    fn after(earlier: Option<Self>, term: u64, enough: Duration, now: Instant) -> Self {
        match earlier {
            Some(same) if same.term == term => same,
            Some(other) => Self { term, since: now, hasty: now - other.since < enough },
            None => Self { term, since: now, hasty: false },
        }
    }

    /// Whether the present leader may hand over.
    fn may_end(&self, enough: Duration, now: Instant) -> bool {
        !self.hasty || now - self.since >= enough
    }
}

/// How long a leader has to lead so that failovers can be decided.
fn enough(warm_up: Duration) -> Duration {
    warm_up + warm_up / SLOWER + DECIDING
}

impl LeaderStepDown {
    /// Looks after leadership until cancelled.
    pub(crate) async fn run(self: Arc<Self>, cancel: CancellationToken) {
        let mut status = self.replicas.group.status();
        let mut health = self.replicas.audit.watch_health();
        let mut memory = StepDownState {
            behind_since: None,
            deaf_since: None,
            leaderless_since: None,
            last_ailed: None,
            next_try: Instant::now(),
            pause: FIRST_PAUSE,
            reign: None,
        };
        loop {
            let seen = status.current_and_update();
            health.mark_unchanged();
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                () = self.look(&seen, &mut memory) => {}
            }
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                changed = status.changed() => if changed.is_err() { return cancel.cancelled().await },
                changed = health.changed() => if changed.is_err() { return cancel.cancelled().await },
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    async fn look(&self, status: &GroupStatus, memory: &mut StepDownState) {
        let now = Instant::now();
        let enough = enough(self.replicas.group.view().current().settings.warm_up);
        if status.leader.is_some() {
            memory.reign = Some(LeaderTenure::after(memory.reign, status.term, enough, now));
        }
        let ailment = self.ailment(now, memory);
        let is_deaf = ailment.is_none();
        let Some(why) = ailment.or_else(|| self.deafness(status, now, memory)) else {
            self.replicas.group.stand_for_election(true);
            if memory.last_ailed.is_some_and(|last| now - last > LONGEST_PAUSE) {
                memory.pause = FIRST_PAUSE;
            }
            return;
        };
        memory.last_ailed = Some(now);
        if status.role == RaftRole::Leader {
            memory.leaderless_since = None;
            self.replicas.group.stand_for_election(false);
            let may_end = memory.reign.is_none_or(|reign| reign.may_end(enough, now));
            if may_end && now >= memory.next_try {
                self.hand_over(status, &why, is_deaf).await;
                memory.next_try = Instant::now() + memory.pause;
                memory.pause = (memory.pause * 2).min(LONGEST_PAUSE);
            }
            return;
        }
        // A follower has its quorum as long as it hears the leader.
        let leaderless = (!status.quorum_ok).then(|| memory.leaderless_since.unwrap_or(now));
        memory.leaderless_since = leaderless;
        let forsaken = leaderless.is_some_and(|since| now - since >= FORBEARANCE);
        self.replicas.group.stand_for_election(forsaken);
    }

    /// Why leadership would be better elsewhere.
    fn ailment(&self, now: Instant, memory: &mut StepDownState) -> Option<String> {
        let why = self.replicas.bridge.refuse_mutations();
        memory.behind_since = why.is_some().then(|| memory.behind_since.unwrap_or(now));
        let long = memory.behind_since.is_some_and(|since| now - since >= BEHIND_PATIENCE);
        why.filter(|_| long || self.replicas.audit.halted().is_some())
    }

    /// Why a leader that has its quorum cannot decide a failover: most voters that observe are silent to it.
    fn deafness(
        &self,
        status: &GroupStatus,
        now: Instant,
        memory: &mut StepDownState,
    ) -> Option<String> {
        let view = self.replicas.group.view().current();
        let mut agents = BTreeMap::clone(&view.agents);
        // Those that do not probe report all the same.
        agents.values_mut().for_each(|one| one.observer |= !view.roles_of(one.id).prober);
        let voters = status.members.iter().filter(|member| member.voter);
        let voters: Vec<AgentId> = voters.map(|member| member.id).collect();
        let callers = self.hub.callers();
        let leads = status.role == RaftRole::Leader && status.quorum_ok;
        let deaf = leads && is_deaf(&voters, &agents, &callers);
        memory.deaf_since = deaf.then(|| memory.deaf_since.unwrap_or(now));
        let long = memory.deaf_since.is_some_and(|since| now - since >= DEAF_PATIENCE);
        let why = "this leader is not receiving messages from most agents: check listen.peer, the \
         firewall, and their load";
        long.then(|| why.to_owned())
    }

    async fn hand_over(&self, status: &GroupStatus, why: &str, is_deaf: bool) {
        let Some(heir) = self.heir(status, is_deaf).await else {
            tracing::error!(
                why,
                "this leader is unhealthy, and no other voter could take over; fix the cause in \
                 the `why` field, or bring another voter back"
            );
            return;
        };
        let gone = self.replicas.group.yield_to(heir).await;
        tracing::warn!(why, %heir, gone, "transferring leadership to a healthy voter");
    }

    /// The voter that is well and has applied most. Whoever cannot connect to this one needs a quorum among the others.
    async fn heir(&self, status: &GroupStatus, is_deaf: bool) -> Option<AgentId> {
        let voters = status.members.iter().filter(|member| member.voter).map(|member| member.id);
        let voters: Vec<AgentId> = voters.collect();
        let standings = self.replicas.ask().await;
        let others = standings.keys().filter(|id| voters.contains(id)).count();
        if is_deaf && 2 * others <= voters.len() {
            return None;
        }
        let well = standings.iter().filter(|(id, s)| s.writable && voters.contains(id));
        well.max_by_key(|(_, standing)| standing.index).map(|(id, _)| *id)
    }
}

/// Whether a majority of the voters observes, and no majority is heard or among the callers.
fn is_deaf(
    voters: &[AgentId],
    agents: &BTreeMap<AgentId, Agent>,
    callers: &BTreeSet<AgentId>,
) -> bool {
    let observers = || voters.iter().filter(|id| agents.get(id).is_some_and(|one| one.observer));
    let is_heard = |id: &AgentId| agents.get(id).is_some_and(|one| one.heard.is_some());
    let arrive = observers().filter(|id| is_heard(id) || callers.contains(id)).count();
    observers().count() * 2 > voters.len() && arrive * 2 <= voters.len()
}

#[cfg(test)]
mod tests {
    use holdfast_types::{AgentName, BootId, RegionName};

    use super::*;

    #[test]
    fn a_leader_is_deaf_while_most_observers_are_silent_to_it() {
        let agent = |observer, heard: bool| Agent {
            id: AgentId(1),
            name: AgentName::new("a").expect("valid"),
            region: RegionName::new("eu").expect("valid"),
            observer,
            heard: heard.then_some(BootId(1)),
        };
        let deaf = |heard: [(bool, bool); 3]| {
            let agents = heard.map(|(observer, heard)| agent(observer, heard));
            let voters = [1, 2, 3].map(AgentId);
            is_deaf(&voters, &voters.into_iter().zip(agents).collect(), &BTreeSet::new())
        };
        assert!(deaf([(true, true), (true, false), (true, false)]), "itself alone");
        assert!(!deaf([(true, true), (true, true), (true, false)]), "one is silent");
        assert!(!deaf([(true, true), (false, false), (false, false)]), "nobody else observes");
    }

    #[test]
    fn a_leader_whose_reports_arrive_late_is_not_deaf() {
        let deaf = |count: u64, callers: &[u64]| {
            let unheard = |id| Agent {
                id,
                name: AgentName::new("a").expect("valid"),
                region: RegionName::new("eu").expect("valid"),
                observer: true,
                heard: None,
            };
            let voters: Vec<AgentId> = (1..=count).map(AgentId).collect();
            let agents = voters.iter().map(|id| (*id, unheard(*id))).collect();
            is_deaf(&voters, &agents, &callers.iter().copied().map(AgentId).collect())
        };
        assert!(!deaf(1, &[1]), "an agent alone reaches itself");
        assert!(!deaf(3, &[1, 2]), "a majority reaches it");
        assert!(deaf(3, &[1, 9]), "only a learner does");
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_leaders_in_a_row_one_leads_for_long_enough() {
        let enough = enough(Duration::from_secs(600));
        let begun = Instant::now();
        let second = |number: u64| begun + Duration::from_secs(number);
        let first = LeaderTenure::after(None, 1, enough, begun);
        assert!(first.may_end(enough, begun), "nothing is known of an earlier one");
        let next = LeaderTenure::after(Some(first), 2, enough, second(30));
        assert!(!next.may_end(enough, second(30) + enough / 2));
        let next = LeaderTenure::after(Some(next), 2, enough, second(60));
        assert!(next.may_end(enough, second(30) + enough));
        let last = LeaderTenure::after(Some(next), 5, enough, second(30) + enough);
        assert!(last.may_end(enough, second(30) + enough));
    }
}
