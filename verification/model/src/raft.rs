//! A model of Raft: one log for each group, which grows only while its leader reaches a majority.
//!
//! ```text
//! propose ─▶ in flight ──a round trip to the majority──▶ committed ─▶ each replica, late or through another member
//!                └── the leader loses its majority ─▶ election ─▶ any first part is committed, the rest is lost
//! ```
//!
//! An election takes as long as in the product: the lease of the old leader, a random timeout, a
//! pre-vote and a vote. Raft's own safety is assumed here, and tested on the real one elsewhere.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use holdfast_failover::overrides::Order;
use holdfast_state::cluster::membership::Member;
use holdfast_state::{Actor, Command, Entry, State, View};
use holdfast_types::GroupId;
use rand::RngExt as _;

use crate::catalogue::{named, region_name};
use crate::leases::Lease;
use crate::observing::Observer;
use crate::world::{Due, Seat, Step, World, id_of, stamp};
use crate::{MS, Micros, ModelSabotage};

/// Shortest election timeout of a region's group.
const REGION_ELECTION: Micros = 150 * MS;
/// How long a member waits for a silent leader before it asks other members.
const RELAY_AFTER: Micros = 1000 * MS;
/// How long a call waits for the leader before it goes through another member.
const DETOUR_AFTER: Micros = 500 * MS;

/// One Raft group.
pub(crate) struct Group {
    pub(crate) seats: Vec<usize>,
    pub(crate) voters: Vec<usize>,
    /// The seat that was elected last.
    pub(crate) leader: usize,
    pub(crate) term: u64,
    /// Since when the leader has had a majority; `None` while it has none.
    pub(crate) led_since: Option<Micros>,
    /// The committed entries from `forgotten` on; all replicas have the earlier ones.
    log: VecDeque<Entry>,
    forgotten: usize,
    /// The newest view of any replica.
    pub(crate) view: Arc<View>,
    in_flight: VecDeque<Entry>,
    /// When the last entry in flight will be committed.
    pub(crate) commits_at: Micros,
    election: Option<u64>,
    deadline: Option<Micros>,
}

impl Group {
    /// The number of committed entries.
    pub(crate) fn committed(&self) -> usize {
        self.forgotten + self.log.len()
    }
}

/// The id of the group at a place.
pub(crate) fn group_id(group: usize) -> GroupId {
    GroupId(group as u32 + 1)
}

impl World {
    /// Creates a group with its seats. Its first voter leads.
    pub(crate) fn form(&mut self, group: usize) {
        let regions = self.net.regions.clone();
        let agents = (0..regions.len()).filter(|agent| group == 0 || regions[*agent] + 1 == group);
        let votes = |agent: &usize| {
            let before = regions[..*agent].iter().filter(|one| **one == regions[*agent]).count();
            group > 0 || before < self.swarm.voters[regions[*agent]]
        };
        let voting: Vec<usize> = agents.clone().filter(votes).collect();
        let members: BTreeMap<_, _> =
            agents.clone().map(|agent| (id_of(agent), member(agent, regions[agent]))).collect();
        let mut state = State::new(group_id(group));
        state.take_membership(0, members, voting.iter().copied().map(id_of).collect(), false);
        let (view, mut seats, mut voters) = (state.view(), Vec::new(), Vec::new());
        for agent in agents {
            seats.push(self.seats.len());
            voters.extend(voting.contains(&agent).then_some(self.seats.len()));
            self.seats.push(Seat {
                agent,
                group,
                state: state.clone(),
                view: view.clone(),
                applied: 0,
                learns_until: 0,
                observer: Observer::new(self.catalogue.sites.len()),
                lease: Lease::new(agent),
            });
        }
        self.groups.push(Group {
            leader: voters[0],
            seats,
            voters,
            term: 1,
            led_since: Some(0),
            log: VecDeque::new(),
            forgotten: 0,
            view,
            in_flight: VecDeque::new(),
            commits_at: 0,
            election: None,
            deadline: None,
        });
    }

    /// Commits a command on all replicas at once, before the faults. Errors: it is refused.
    pub(crate) fn enact(&mut self, group: usize, command: Command) -> Step {
        let (what, entry) = (command.label(), self.entry(command));
        let mut trial = self.seats[self.groups[group].leader].state.clone();
        let outcome = trial.apply(trial.index() + 1, &entry).outcome;
        outcome.result.map_err(|why| format!("setup: {what} is refused: {why}"))?;
        self.groups[group].log.push_back(entry);
        let upto = self.groups[group].committed();
        self.groups[group].seats.clone().into_iter().try_for_each(|seat| self.learn(seat, upto))
    }

    fn entry(&self, command: Command) -> Entry {
        Entry {
            at: stamp(self.now),
            request_id: None,
            actor: Actor::system(),
            command,
            digest: None,
        }
    }

    pub(crate) fn are_linked(&self, one: usize, other: usize) -> bool {
        self.net.linked(self.seats[one].agent, self.seats[other].agent)
    }

    fn reaches_majority(&self, seat: usize) -> bool {
        let voters = &self.groups[self.seats[seat].group].voters;
        let reached = voters.iter().filter(|voter| self.are_linked(seat, **voter)).count();
        reached * 2 > voters.len()
            || reached > 0 && self.is_sabotaged(ModelSabotage::MinorityCommits)
    }

    /// The time in which a majority of the voters answers this seat.
    pub(crate) fn majority_round_trip(&mut self, seat: usize) -> Micros {
        let (me, voters) =
            (self.seats[seat].agent, self.groups[self.seats[seat].group].voters.clone());
        let mut trips = Vec::new();
        for voter in &voters {
            let other = self.seats[*voter].agent;
            if self.net.linked(me, other) {
                trips.push(self.delay(me, other) + self.delay(other, me));
            }
        }
        trips.sort_unstable();
        trips.get(voters.len() / 2).copied().unwrap_or(0)
    }

    /// The member through which a seat reaches a leader with a majority; the leader itself if it can.
    pub(crate) fn way_to_leader(&self, seat: usize) -> Option<usize> {
        let group = &self.groups[self.seats[seat].group];
        group.led_since?;
        let mut ways = std::iter::once(&group.leader).chain(&group.seats).copied();
        ways.find(|way| self.are_linked(seat, *way) && self.are_linked(*way, group.leader))
    }

    /// The time that a call of a seat takes to the leader; `None` if it does not arrive.
    pub(crate) fn time_to_leader(&mut self, seat: usize) -> Option<Micros> {
        let (way, leader) = (self.way_to_leader(seat)?, self.groups[self.seats[seat].group].leader);
        let [from, through, to] = [seat, way, leader].map(|seat| self.seats[seat].agent);
        let detour = if way == leader { 0 } else { DETOUR_AFTER };
        Some(detour + self.delay(from, through) + self.delay(through, to))
    }

    /// Sends a command to the leader. It is lost if there is no way.
    pub(crate) fn submit(&mut self, seat: usize, command: Command) {
        let Some(wait) = self.time_to_leader(seat) else { return };
        let group = self.seats[seat].group;
        let (term, command) = (self.groups[group].term, Box::new(command));
        self.after(wait, Due::Propose { group, term, command });
    }

    /// Has the leader of this term append a command.
    pub(crate) fn propose_in(&mut self, group: usize, term: u64, command: Command) {
        if self.groups[group].term == term {
            self.propose_as(group, Actor::system(), command);
        }
    }

    /// Has the present leader append the command of an actor.
    pub(crate) fn propose_as(&mut self, group: usize, actor: Actor, command: Command) {
        if self.groups[group].led_since.is_some() {
            let entry = Entry { actor, ..self.entry(command) };
            self.groups[group].in_flight.push_back(entry);
            self.replicate(group);
        }
    }

    pub(crate) fn propose(&mut self, group: usize, command: Command) {
        self.propose_in(group, self.groups[group].term, command);
    }

    /// Lets one more entry in flight be committed when a majority has stored it.
    fn replicate(&mut self, group: usize) {
        let takes = self.majority_round_trip(self.groups[group].leader) + self.swarm.sync_ms * MS;
        let Group { commits_at, term, .. } = &mut self.groups[group];
        *commits_at = (self.now + takes).max(*commits_at);
        let (wait, term) = (*commits_at - self.now, *term);
        self.after(wait, Due::Commit { group, term });
    }

    pub(crate) fn commit(&mut self, place: usize, term: u64) -> Step {
        let group = &mut self.groups[place];
        if group.term != term || group.led_since.is_none() {
            return Ok(());
        }
        let Some(entry) = group.in_flight.pop_front() else { return Ok(()) };
        group.log.push_back(entry);
        let (leader, upto) = (group.leader, group.committed());
        self.check_commit(place)?;
        self.learn(leader, upto)?;
        for seat in self.groups[place].seats.clone() {
            if seat != leader && self.are_linked(seat, leader) {
                self.send_entries(seat, leader, 0);
            }
        }
        self.forget(place);
        self.await_deadline(place);
        Ok(())
    }

    fn forget(&mut self, place: usize) {
        let group = &mut self.groups[place];
        let applied = group.seats.iter().map(|seat| self.seats[*seat].applied).min().unwrap_or(0);
        group.log.drain(..applied - group.forgotten);
        group.forgotten = applied;
    }

    fn send_entries(&mut self, seat: usize, from: usize, pause: Micros) {
        let agent = self.seats[seat].agent;
        let wait = pause + self.delay(self.seats[from].agent, agent) + self.net.lag(agent);
        self.seats[seat].learns_until = self.seats[seat].learns_until.max(self.now + wait);
        self.after(wait, Due::Learn { seat, from, upto: self.seats[from].applied });
    }

    /// Fetches what a seat has missed, from the leader or from a member that has more.
    pub(crate) fn catch_up(&mut self, seat: usize) {
        let Seat { group, applied, learns_until, .. } = self.seats[seat];
        let group = &self.groups[group];
        if applied == group.committed() || self.now < learns_until {
            return;
        }
        let mut sources = std::iter::once(&group.leader).chain(&group.seats).copied();
        let has_more =
            |from: &usize| self.are_linked(seat, *from) && self.seats[*from].applied > applied;
        if let Some(from) = sources.find(has_more) {
            self.send_entries(seat, from, if from == group.leader { 0 } else { RELAY_AFTER });
        }
    }

    pub(crate) fn receive(&mut self, seat: usize, from: usize, upto: usize) -> Step {
        if self.are_linked(seat, from) { self.learn(seat, upto) } else { Ok(()) }
    }

    /// Applies committed entries as one batch, publishes the view, and has it checked.
    pub(crate) fn learn(&mut self, place: usize, upto: usize) -> Step {
        let seat = &mut self.seats[place];
        if upto <= seat.applied {
            return Ok(());
        }
        let (group, mut records) = (&mut self.groups[seat.group], Vec::new());
        for number in seat.applied..upto {
            let entry = &group.log[number - group.forgotten];
            let misread =
                self.swarm.sabotage.filter(|_| place == 1).and_then(|how| misread(entry, how));
            let applied = seat.state.apply(number as u64 + 1, misread.as_ref().unwrap_or(entry));
            let is_new = number as u64 >= group.view.answers.index;
            if let Some(database) = self.database.as_mut().filter(|_| is_new) {
                database.note_outcome(&entry.actor, &applied.outcome);
            }
            records.extend(applied.records);
        }
        (seat.applied, seat.view) = (upto, seat.state.view());
        let known = group.view.answers.index;
        if seat.view.answers.index > known {
            group.view = seat.view.clone();
        }
        self.check_replica(place, &records, known)?;
        self.publish(place)?;
        self.follow_view(place);
        self.watch_withdrawals(place);
        Ok(())
    }

    fn await_deadline(&mut self, place: usize) {
        let group = &mut self.groups[place];
        let Some(next) = self.seats[group.leader].state.next_deadline() else { return };
        let at = (next.at.0.saturating_sub(stamp(0).0) * MS).max(self.now + 2 * MS);
        if group.deadline.is_none_or(|known| at < known) {
            group.deadline = Some(at);
            self.after(at - self.now, Due::Deadline { group: place });
        }
    }

    pub(crate) fn meet_deadline(&mut self, place: usize) {
        let group = &mut self.groups[place];
        if group.deadline.take_if(|at| *at == self.now).is_none() {
            return;
        }
        match self.seats[group.leader].state.next_deadline() {
            Some(next) if next.at <= stamp(self.now) => self.propose(place, Command::AdvanceTime),
            _ => self.await_deadline(place),
        }
    }

    /// Notices that a leader has lost its majority, or has it again.
    pub(crate) fn tend_group(&mut self, place: usize) {
        let leader = self.groups[place].leader;
        for seat in &self.groups[place].seats {
            if !self.are_linked(leader, *seat) {
                self.net.feel_cut(self.seats[leader].agent, self.seats[*seat].agent);
            }
        }
        let has_majority = self.reaches_majority(leader);
        let group = &mut self.groups[place];
        if has_majority && group.led_since.is_none() {
            (group.led_since, group.election) = (Some(self.now), None);
            (0..group.in_flight.len()).for_each(|_| self.replicate(place));
            self.await_deadline(place);
        } else if !has_majority && group.election.is_none() {
            group.led_since = None;
            self.call_election(place, true);
        }
    }

    fn call_election(&mut self, group: usize, awaits_lease: bool) {
        let least = if group == 0 { self.swarm.election_ms * MS } else { REGION_ELECTION };
        let Group { voters, leader, .. } = &self.groups[group];
        let others = voters.len().max(2) - 1;
        let region = self.net.regions[self.seats[*leader].agent];
        let round_trip = self.net.round_trip(region, if group == 0 { region + 1 } else { region });
        let timeouts = (0..others).map(|_| self.dice.random_range(least..2 * least));
        let timeout = timeouts.min().unwrap_or(least);
        let lease = if awaits_lease { 2 * least } else { 0 };
        let token = self.token();
        self.groups[group].election = Some(token);
        let votes = 2 * (round_trip + self.swarm.sync_ms * MS);
        self.after(lease + timeout + votes, Due::Elect { group, token });
    }

    pub(crate) fn elect(&mut self, place: usize, token: u64) -> Step {
        if self.groups[place].election != Some(token) {
            return Ok(());
        }
        let mut able = self.groups[place].voters.clone();
        able.retain(|voter| self.reaches_majority(*voter));
        if able.is_empty() {
            self.call_election(place, false);
            return Ok(());
        }
        let leader = able[self.dice.random_range(0..able.len())];
        self.inaugurate(place, leader)
    }

    /// Hands the lead of the global group to an agent. Returns `false` if it cannot lead.
    pub(crate) fn hand_over(&mut self, agent: usize) -> Result<bool, String> {
        let can = self.groups[0].voters.contains(&agent) && self.reaches_majority(agent);
        if can {
            self.inaugurate(0, agent)?;
        }
        Ok(can)
    }

    fn inaugurate(&mut self, place: usize, leader: usize) -> Step {
        let group = &mut self.groups[place];
        group.in_flight.truncate(self.dice.random_range(0..=group.in_flight.len()));
        (group.leader, group.term) = (leader, group.term + 1);
        (group.led_since, group.election, group.commits_at) = (Some(self.now), None, self.now);
        let (term, upto, kept) = (group.term, group.committed(), group.in_flight.len());
        let agent = self.seats[leader].agent;
        self.oracle.totals.elections += 1;
        self.show(|| format!("agent {agent} leads group {place} in term {term}"));
        (0..kept).for_each(|_| self.replicate(place));
        self.propose(place, Command::BeginTerm { term, leader: id_of(agent) });
        self.greet_leader(place);
        self.learn(leader, upto)
    }
}

pub(crate) fn member(agent: usize, region: usize) -> Member {
    Member {
        name: format!("a{agent}"),
        region: region_name(region).to_string(),
        peer_address: format!("192.0.2.{}:7000", agent + 1),
        api_address: format!("192.0.2.{}:7001", agent + 1),
        directory: 0,
    }
}

/// The entry as a sabotaged replica reads it, if that differs.
fn misread(entry: &Entry, how: ModelSabotage) -> Option<Entry> {
    let mut entry = entry.clone();
    match (how, &mut entry.command) {
        (ModelSabotage::OtherTime, Command::RecordObservations(_)) => entry.at.0 += 1,
        (ModelSabotage::OtherOrder, Command::SetOverride { order, .. }) => {
            *order = Order::Pin(named("p2"));
        }
        _ => return None,
    }
    Some(entry)
}
