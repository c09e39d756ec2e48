//! Exhaustive check that no withdrawal expires while a lease under its grant lasts (S6).
//!
//! Two agents that can lead run the product's `LeaseWatch` and `RenewalLog`. The search tries every
//! order of their steps, so any step can be late or never happen. That includes pauses, lost
//! messages, and leaders that have not noticed their election or their successor.
//!
//! One holder suffices, because further ones can only delay the expiry. Its clock is 1% slow, those
//! of the leaders are 1% fast, and its requests arrive at once, which is the worst case of each.
//! Of Raft, the search assumes only that a quorum confirms no term after a later election.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::decision::Served;
use holdfast_failover::writer_lease::{
    Authorization, Authorizations, LeaseHolder, LeaseWatch, RenewalLog, Withdrawal, held_for,
};
use holdfast_types::spec::Address;
use holdfast_types::{AgentId, Epoch, Timestamp};

use crate::catalogue::named;

/// Long enough that the fixed slack hides no drift.
const LEASE: Duration = Duration::from_secs(60);
/// Two ticks outlast a lease.
const TICK: Duration = Duration::from_secs(40);
const HOLDING_AGENT: AgentId = AgentId(8);
/// A member that neither renews nor acknowledges, so that only an expiry ends the withdrawal.
const DEAD_AGENT: AgentId = AgentId(9);

/// The most steps of each kind in one history.
#[derive(Debug, Clone, Copy, Hash, clap::Args)]
pub struct LeaseBounds {
    /// How often time advances, by two thirds of a lease.
    #[arg(long, default_value_t = 2)]
    pub ticks: u8,
    /// Renewals.
    #[arg(long, default_value_t = 2)]
    pub renewals: u8,
    /// Elections, restarts, longer leases and removals of the holder, together.
    #[arg(long, default_value_t = 2)]
    pub changes: u8,
}

/// An unsafe variant of the protocol, which the search must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LeaseSabotage {
    /// The leader records a renewal when it replies.
    LateRecord,
    /// A leader uses its record without having its term confirmed.
    UnconfirmedTerm,
}

/// Searches all histories within the bounds, and returns the number of distinct states.
///
/// Errors: a history in which the lease outlasts the withdrawal.
pub fn search(bounds: LeaseBounds, sabotage: Option<LeaseSabotage>) -> Result<usize, String> {
    let holders = [LeaseHolder::Guard(named("db"), named("e1")), LeaseHolder::Agent(HOLDING_AGENT)];
    let starts = holders.map(|holder| (System::new(holder, bounds, sabotage), Vec::new()));
    let mut pending = Vec::from(starts);
    let mut visited = BTreeSet::new();
    while let Some((system, history)) = pending.pop() {
        if !system.is_safe() {
            return Err(format!("S6: {:?} outlasts its grant after {history:?}", system.holder));
        }
        for step in system.enabled_steps() {
            let mut next = system.clone();
            next.take(step);
            let mut hasher = DefaultHasher::new();
            next.hash(&mut hasher);
            if visited.insert(hasher.finish()) {
                pending.push((next, [history.as_slice(), &[step]].concat()));
            }
        }
    }
    Ok(visited.len())
}

/// One atomic step. Numbers are places in `System::agents`.
#[derive(Debug, Clone, Copy)]
enum Step {
    Tick,
    Withdraw,
    Lengthen,
    RemoveHolder,
    Elect(usize),
    NoticeElection(usize),
    Restart(usize),
    Request(usize),
    RequestThroughOlderAgent(usize),
    TakeIndex(Renewal),
    ConfirmRenewal(Renewal),
    Reply(Renewal),
    See(usize),
    ConfirmTerm(usize),
    Count(usize),
}

/// The replicated state.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Committed {
    lease: Duration,
    is_withdrawn: bool,
    is_holder_removed: bool,
}

/// A renewal in progress.
#[derive(Debug, Clone, Copy, Hash)]
struct Renewal {
    sent: Duration,
    agent: usize,
    /// The term in which its index was taken.
    term: Option<u64>,
    is_confirmed: bool,
}

#[derive(Clone, Hash)]
struct Agent {
    started: Duration,
    /// The last term that it won, which survives a restart.
    won: Option<u64>,
    seen: Option<Committed>,
    /// The term that a quorum has confirmed for the pending `Count`.
    confirmed: Option<u64>,
    log: RenewalLog,
    watch: LeaseWatch,
}

impl Agent {
    fn start(started: Duration, won: Option<u64>) -> Rc<Self> {
        let log = RenewalLog::default();
        let watch = LeaseWatch::new(AgentId(1));
        Rc::new(Self { started, won, seen: None, confirmed: None, log, watch })
    }
}

/// A state of the search. Its times are true ones.
#[derive(Clone, Hash)]
struct System {
    holder: LeaseHolder,
    sabotage: Option<LeaseSabotage>,
    left: LeaseBounds,
    now: Duration,
    term: u64,
    committed: Committed,
    agents: [Rc<Agent>; 2],
    renewal: Option<Renewal>,
    /// When the last successful renewal was sent.
    renewed_at: Option<Duration>,
    /// The earliest expiry that any process has scheduled, whether or not it leads.
    expires_at: Duration,
}

impl System {
    fn new(holder: LeaseHolder, left: LeaseBounds, sabotage: Option<LeaseSabotage>) -> Self {
        let mut system = Self {
            holder,
            sabotage,
            left,
            now: Duration::ZERO,
            term: 1,
            committed: Committed { lease: LEASE, is_withdrawn: false, is_holder_removed: false },
            agents: [Some(1), None].map(|won| Agent::start(Duration::ZERO, won)),
            renewal: None,
            renewed_at: None,
            expires_at: Duration::MAX,
        };
        for step in [Step::NoticeElection(0), Step::See(0), Step::See(1)] {
            system.take(step);
        }
        system
    }

    /// An agent applies a longer lease to its earlier renewal too, so the longest one counts.
    fn is_safe(&self) -> bool {
        let held = held_for(self.committed.lease) * 100 / 99;
        self.renewed_at.is_none_or(|sent| sent + held <= self.expires_at)
    }

    fn enabled_steps(&self) -> impl Iterator<Item = Step> {
        let is_active = !self.committed.is_withdrawn;
        let may_change = self.left.changes > 0;
        let may_renew = is_active && !self.committed.is_holder_removed;
        let is_agent = matches!(self.holder, LeaseHolder::Agent(_));
        let mut steps = vec![
            (Step::Tick, self.left.ticks > 0),
            (Step::Withdraw, is_active),
            (Step::Lengthen, may_change && is_active),
            (Step::RemoveHolder, may_change && may_renew && is_agent),
        ];
        steps.extend(self.renewal.map(|renewal| match renewal.term {
            None => (Step::TakeIndex(renewal), may_renew),
            Some(_) if renewal.is_confirmed => (Step::Reply(renewal), true),
            Some(term) => (Step::ConfirmRenewal(renewal), term == self.term),
        }));
        for (place, agent) in self.agents.iter().enumerate() {
            let is_counting = agent.confirmed.is_some();
            let has_quorum = agent.won == Some(self.term)
                || self.sabotage == Some(LeaseSabotage::UnconfirmedTerm);
            let may_count = !is_counting && agent.watch.needs_renewal_ages();
            steps.extend([
                (Step::Elect(place), may_change),
                (Step::Restart(place), may_change),
                (Step::NoticeElection(place), agent.won.is_some()),
                (Step::Request(place), self.left.renewals > 0),
                (Step::RequestThroughOlderAgent(place), self.left.renewals > 0),
                (Step::See(place), !is_counting && agent.seen != Some(self.committed)),
                (Step::ConfirmTerm(place), may_count && has_quorum),
                (Step::Count(place), is_counting),
            ]);
        }
        steps.into_iter().filter_map(|(step, is_enabled)| is_enabled.then_some(step))
    }

    fn take(&mut self, step: Step) {
        if matches!(step, Step::Lengthen | Step::RemoveHolder | Step::Elect(_) | Step::Restart(_)) {
            self.left.changes -= 1;
        }
        match step {
            Step::Tick => {
                self.left.ticks -= 1;
                self.now += TICK;
            }
            Step::Withdraw => self.committed.is_withdrawn = true,
            Step::Lengthen => self.committed.lease += LEASE,
            Step::RemoveHolder => self.committed.is_holder_removed = true,
            Step::Elect(place) => {
                self.term += 1;
                Rc::make_mut(&mut self.agents[place]).won = Some(self.term);
            }
            Step::NoticeElection(place) => self.run(place, |agent, now| {
                agent.log.record_election_win(agent.won.expect("it was elected"), now);
            }),
            Step::Restart(place) => {
                self.agents[place] = Agent::start(self.now, self.agents[place].won);
            }
            Step::Request(place) => self.request(place, self.holder.clone()),
            Step::RequestThroughOlderAgent(place) => self.request(place, LeaseHolder::Unknown),
            Step::TakeIndex(renewal) => {
                self.renewal = Some(Renewal { term: self.agents[renewal.agent].won, ..renewal });
            }
            Step::ConfirmRenewal(renewal) => {
                self.renewal = Some(Renewal { is_confirmed: true, ..renewal });
            }
            Step::Reply(renewal) => self.reply(renewal),
            Step::See(place) => self.see(place),
            Step::ConfirmTerm(place) => self.run(place, |agent, _| agent.confirmed = agent.won),
            Step::Count(place) => self.run(place, |agent, now| {
                let term = agent.confirmed.take().expect("a quorum has confirmed it");
                agent.watch.apply_renewal_ages(&agent.log.ages(term, now), now);
            }),
        }
    }

    /// Runs a step of an agent on its own clock, and notes the expiry that it then plans.
    fn run(&mut self, place: usize, step: impl FnOnce(&mut Agent, Duration)) {
        let agent = Rc::make_mut(&mut self.agents[place]);
        let clock = (self.now - agent.started) * 101 / 100;
        step(agent, clock);
        if let Some(due) = agent.watch.next(true) {
            self.expires_at = self.expires_at.min(agent.started + due * 100 / 101);
        }
    }

    fn request(&mut self, agent: usize, holder: LeaseHolder) {
        self.left.renewals -= 1;
        self.renewal = Some(Renewal { sent: self.now, agent, term: None, is_confirmed: false });
        if self.sabotage != Some(LeaseSabotage::LateRecord) {
            self.run(agent, |agent, now| agent.log.record(holder, now));
        }
    }

    fn reply(&mut self, renewal: Renewal) {
        self.renewal = None;
        self.renewed_at = Some(renewal.sent);
        if self.sabotage == Some(LeaseSabotage::LateRecord) {
            let holder = self.holder.clone();
            self.run(renewal.agent, |agent, now| agent.log.record(holder, now));
        }
    }

    fn see(&mut self, place: usize) {
        let committed = self.committed;
        let grants = self.grants();
        self.run(place, |agent, now| {
            agent.seen = Some(committed);
            agent.watch.see(&grants, committed.is_holder_removed.into(), now);
        });
    }

    /// The grant, whose withdrawal everybody but the holder and the dead agent has acknowledged.
    fn grants(&self) -> Authorizations {
        let is_guard = matches!(self.holder, LeaseHolder::Guard(..));
        let is_member = !is_guard && !self.committed.is_holder_removed;
        let withdrawal = Withdrawal {
            since: Timestamp(0),
            agents: is_member.then_some(HOLDING_AGENT).into_iter().chain([DEAD_AGENT]).collect(),
            endpoint: is_guard,
            fence: None,
            overdue: false,
            restored: false,
        };
        let address = Address::Ip([192, 0, 2, 1].into());
        let grant = Authorization {
            epoch: Epoch(1),
            holder: Served {
                pool: named("p1"),
                endpoint: named("e1"),
                address,
                port: 1,
                weight: 1,
            },
            since: Timestamp(0),
            lease: self.committed.lease,
            guarded: true,
            withdrawal: self.committed.is_withdrawn.then_some(withdrawal),
            generation: 0,
        };
        [(named("db"), Arc::new(grant))].into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: LeaseBounds = LeaseBounds { ticks: 1, renewals: 1, changes: 1 };

    #[test]
    fn no_lease_outlasts_its_grant() {
        let states = search(SMALL, None).expect("S6 holds");
        assert!(states > 1000, "only {states} states");
    }

    #[test]
    fn both_ordering_rules_are_needed() {
        for sabotage in [LeaseSabotage::LateRecord, LeaseSabotage::UnconfirmedTerm] {
            assert!(search(SMALL, Some(sabotage)).is_err(), "{sabotage:?}");
        }
    }
}
