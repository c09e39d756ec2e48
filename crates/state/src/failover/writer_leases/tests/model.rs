//! S6 in a model that is cheap enough for thousands of seeds: the real state and the real watch.
//!
//! Each step is one thing that a random party does, so every message may be late or lost, and every
//! party may pause. Clocks drift by 1 %, and the group's time runs three times too fast.
//!
//! Whoever acts under a grant must find that grant in the committed state. So no two overlap.

use holdfast_failover::writer_lease::{Authorizations, LeaseWatch, held_for};

use super::*;

const SEEDS: u64 = 2000;
const STEPS: usize = 150;
/// Long enough that the slack hides no drift.
const LEASE: Duration = Duration::from_secs(60);

/// A committed state, as far as leases need it.
#[derive(Clone, Default)]
struct Known {
    index: u64,
    grants: Authorizations,
    members_left: u64,
}

/// The process of an agent, or of an endpoint's guard.
#[derive(Clone, Default)]
struct Party {
    /// Id of the agent; 0 for a guard.
    id: u64,
    /// Endpoint of the guard.
    guards: Option<&'static str>,
    /// Pace of its clock, in hundredths of the true one.
    pace: u32,
    started: Duration,
    known: Known,
    /// Send time of the last confirmed read.
    confirmed: Option<Duration>,
    /// A reply that is on its way, with the send time of its read.
    reply: Option<(Duration, Known)>,
}

impl Party {
    fn clock(&self, now: Duration) -> Duration {
        (now - self.started) * self.pace / 100
    }

    fn learn(&mut self, known: Known) {
        if known.index > self.known.index {
            self.known = known;
        }
    }

    /// Returns the grant under which it answers or writes.
    fn acts(&self, now: Duration, held: fn(Duration) -> Duration) -> Option<Epoch> {
        let grant = self.known.grants.values().next()?;
        let holder = grant.active()?.endpoint.as_str();
        let holds = self.clock(now) < self.confirmed? + held(grant.lease);
        (holds && self.guards.is_none_or(|own| own == holder)).then_some(grant.epoch)
    }
}

struct World {
    group: Group,
    dice: u64,
    now: Duration,
    /// Three agents, two guards, and then the processes that were replaced.
    parties: Vec<Party>,
    watches: [LeaseWatch; 3],
    under_way: Vec<Command>,
    grants: usize,
}

impl World {
    fn new(group: Group, seed: u64) -> Self {
        let watches = [1, 2, 3].map(|id| LeaseWatch::new(AgentId(id)));
        let (parties, under_way) = (Vec::new(), Vec::new());
        let mut world =
            Self { group, dice: seed, now: 2 * LEASE, parties, watches, under_way, grants: 0 };
        for (id, guards) in [(1, None), (2, None), (3, None), (0, Some("e1")), (0, Some("e2"))] {
            let pace = [99, 101][world.below(2)];
            world.parties.push(Party { id, guards, pace, ..Party::default() });
        }
        world
    }

    fn below(&mut self, limit: usize) -> usize {
        self.dice = self.dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(self.dice >> 33).expect("31 bits") % limit
    }

    fn committed(&self) -> Known {
        let data = &self.group.state.data;
        let (grants, members_left) = (data.authorizations.clone(), data.membership.departures());
        Known { index: data.index, grants, members_left }
    }

    fn step(&mut self) {
        let (place, known) = (self.below(5), self.committed());
        match self.below(100) {
            0..20 => {
                let (party, members) =
                    (&mut self.parties[place], &self.group.state.data.membership);
                if party.id == 0 || members.members.contains_key(&AgentId(party.id)) {
                    party.reply = Some((party.clock(self.now), known));
                }
            }
            20..40 => {
                if let Some((sent, known)) = self.parties[place].reply.take() {
                    self.parties[place].learn(known);
                    self.parties[place].confirmed = Some(sent);
                }
            }
            40..62 => {
                self.parties[place].learn(known);
                self.react(place);
            }
            62..84 => self.deliver(),
            84..88 if self.group.grant().active().is_some() => {
                let is_first = self.group.grant().holder.pool.as_str() == "eu";
                self.group.pin(if is_first { "us" } else { "eu" });
            }
            88..92 => self.now += LEASE / [2, 2, 10, 100, 1000][place],
            92..98 => self.await_watch(place % 3),
            98 => self.replace(place % 3),
            99 if place == 0 => self.group.has_members(&[1, 2]),
            99 => {
                let lease = LEASE / [1, 30][self.below(2)];
                self.group.declare(exclusive(Exclusive { lease, ..Exclusive::default() }));
            }
            _ => {}
        }
    }

    /// Lets a party send what is due. Any agent may be the leader.
    fn react(&mut self, place: usize) {
        let party = &self.parties[place];
        let Some(watch) = self.watches.get_mut(place) else {
            let own = party.known.grants.iter().find(|(_, grant)| {
                grant.active().is_none() && party.guards == Some(grant.holder.endpoint.as_str())
            });
            return self.under_way.extend(own.map(|(id, grant)| Command::ReleaseAuthorization {
                service: id.clone(),
                endpoint: grant.holder.endpoint.clone(),
                epoch: grant.epoch,
            }));
        };
        let now = party.clock(self.now);
        watch.see(&party.known.grants, party.known.members_left, now);
        let (agent, grants) = (AgentId(party.id), watch.to_acknowledge(now));
        if !grants.is_empty() {
            self.under_way.push(Command::AcknowledgeWithdrawals { agent, grants });
        }
        let grants = watch.to_expire(now);
        if !grants.is_empty() {
            watch.told(&grants, now);
            self.under_way.push(Command::ExpireLeases { grants });
        }
    }

    /// Lets time pass to the very moment at which an agent has something due.
    fn await_watch(&mut self, place: usize) {
        let Some(due) = self.watches[place].next(true) else { return };
        let party = &self.parties[place];
        self.now = self.now.max(party.started + due * 100 / party.pace + Duration::from_micros(1));
        self.react(place);
    }

    fn deliver(&mut self) {
        if self.under_way.is_empty() {
            return;
        }
        let place = self.below(self.under_way.len());
        let command = self.under_way.swap_remove(place);
        if self.below(10) > 0 {
            self.group.at = Timestamp(0) + 3 * self.now;
            let steps = self.group.must(command);
            self.grants += steps.iter().filter(|step| step.ends_with("granted")).count();
        }
    }

    /// Starts another process of an agent, while the former one goes on answering.
    fn replace(&mut self, place: usize) {
        let former = self.parties[place].clone();
        let (id, pace) = (former.id, former.pace);
        self.parties[place] = Party { id, pace, started: self.now, ..Party::default() };
        self.watches[place] = LeaseWatch::new(AgentId(id));
        self.parties.push(former);
    }

    /// Runs all steps, and returns the number of grants; `None` if somebody outlasts a grant.
    fn run(mut self, held: fn(Duration) -> Duration) -> Option<usize> {
        for _ in 0..STEPS {
            self.step();
            let present = self.group.state.data.authorizations.values().next()?.epoch;
            let mut acting = self.parties.iter().filter_map(|party| party.acts(self.now, held));
            if acting.any(|epoch| epoch != present) {
                return None;
            }
        }
        Some(self.grants)
    }
}

fn group() -> Group {
    Group::with(Exclusive { lease: LEASE, ..Exclusive::default() })
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn nobody_acts_beyond_the_end_of_a_grant() {
    let (group, mut grants) = (group(), 0);
    for seed in 0..SEEDS {
        let run = World::new(group.clone(), seed).run(held_for);
        grants += run.unwrap_or_else(|| panic!("S6 does not hold with seed {seed}"));
    }
    assert!(grants > 2000, "the runs had only {grants} grants");
}

#[test]
fn a_holder_that_ignores_the_drift_is_found() {
    let group = group();
    assert!((0..SEEDS).any(|seed| World::new(group.clone(), seed).run(|lease| lease).is_none()));
}
