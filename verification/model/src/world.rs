//! The world of one run, and the loop that takes its events in the order of their times.
//!
//! An agent has a *seat* in the global group and one in its region's group. Each seat has a real
//! state, observes for its group, and holds that group's lease.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::observation::Report;
use holdfast_failover::sample::Sample;
use holdfast_state::{Command, State, View};
use holdfast_types::{AgentId, Timestamp};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::catalogue::Catalogue;
use crate::database::Database;
use crate::leases::{Guard, Holder, Lease};
use crate::liveness::Outage;
use crate::net::Net;
use crate::observing::{Observer, Start};
use crate::oracle::Oracle;
use crate::paging::Pager;
use crate::raft::Group;
use crate::serving::{Resolver, Server};
use crate::{MS, Micros, ModelSabotage, Swarm};

/// The wall clock when a run begins.
const BEGIN_MS: u64 = 1_800_000_000_000;
/// What TCP takes to send a lost message again.
const RETRANSMISSION: Micros = 200 * MS;

/// What did not hold: the property, a colon, and the evidence.
pub(crate) type Broken = String;
/// The result of a step.
pub(crate) type Step = Result<(), Broken>;

/// Something that is to happen. `token`, `boot` and `term` make an event void that was overtaken.
pub(crate) enum Due {
    Strike(usize),
    Mend(usize),
    Tick,
    Probe { seat: usize, site: usize, token: u64 },
    Overdue { seat: usize, site: usize, token: u64 },
    Join { seat: usize, site: usize, token: u64 },
    Probed { seat: usize, site: usize, token: u64, ended: Box<(usize, Sample, Start)> },
    Confirm { seat: usize, site: usize },
    Bulletin { seat: usize, term: u64, report: Box<Report> },
    Reported { seat: usize, boot: u64, term: u64 },
    Propose { group: usize, term: u64, command: Box<Command> },
    Commit { group: usize, term: u64 },
    Learn { seat: usize, from: usize, upto: usize },
    Elect { group: usize, token: u64 },
    Deadline { group: usize },
    Read { holder: Holder, seat: usize, sent: Duration, upto: usize },
}

/// An agent in one group.
pub(crate) struct Seat {
    pub(crate) agent: usize,
    pub(crate) group: usize,
    pub(crate) state: State,
    pub(crate) view: Arc<View>,
    /// Entries of the log that it has applied.
    pub(crate) applied: usize,
    /// Until then, entries are on their way to it.
    pub(crate) learns_until: Micros,
    pub(crate) observer: Observer,
    pub(crate) lease: Lease,
}

/// The process of an agent.
pub(crate) struct Process {
    pub(crate) is_down: bool,
    pub(crate) boot: u64,
    pub(crate) started: Micros,
    /// The pace of its monotonic clock, in percent.
    pub(crate) pace: u64,
}

/// Everything that a run consists of.
pub(crate) struct World {
    pub(crate) swarm: Swarm,
    pub(crate) catalogue: Catalogue,
    pub(crate) now: Micros,
    pub(crate) dice: ChaCha8Rng,
    pub(crate) net: Net,
    pub(crate) processes: Vec<Process>,
    /// The global group, then that of each region.
    pub(crate) groups: Vec<Group>,
    /// The seats in the global group have the places of their agents.
    pub(crate) seats: Vec<Seat>,
    pub(crate) guards: Vec<Guard>,
    pub(crate) database: Option<Database>,
    pub(crate) servers: Vec<Server>,
    pub(crate) resolvers: Vec<Resolver>,
    pub(crate) oracle: Oracle,
    /// The receiver of each group; empty if the run sends no notifications.
    pub(crate) pagers: Vec<Pager>,
    pub(crate) outages: Vec<Option<Outage>>,
    /// Time between two rounds of the work that agents do by timers.
    pub(crate) tick: Micros,
    /// Whether faults, elections and decisions are printed.
    pub(crate) shows: bool,
    queue: BinaryHeap<Reverse<(Micros, u64, usize)>>,
    pending: Vec<Option<Due>>,
    vacant: Vec<usize>,
    tokens: u64,
}

/// The id of the agent at a place.
pub(crate) fn id_of(agent: usize) -> AgentId {
    AgentId(agent as u64 + 1)
}

/// The time of the wall clock at a moment of the run.
pub(crate) fn stamp(at: Micros) -> Timestamp {
    Timestamp(BEGIN_MS + at / MS)
}

impl World {
    /// Forms the groups and declares the catalogue. Errors: a group refuses that.
    pub(crate) fn new(swarm: &Swarm, tick: Micros) -> Result<Self, Broken> {
        let catalogue = Catalogue::of(swarm);
        let mut world = Self {
            swarm: swarm.clone(),
            now: 0,
            dice: ChaCha8Rng::seed_from_u64(swarm.seed),
            net: Net::new(swarm, &catalogue),
            processes: Vec::new(),
            groups: Vec::new(),
            seats: Vec::new(),
            guards: Vec::new(),
            database: None,
            pagers: Vec::new(),
            servers: Vec::new(),
            resolvers: Resolver::all(catalogue.services.len()),
            oracle: Oracle::new(swarm, &catalogue),
            outages: catalogue.services.iter().map(|_| None).collect(),
            catalogue,
            tick,
            shows: false,
            queue: BinaryHeap::new(),
            pending: Vec::new(),
            vacant: Vec::new(),
            tokens: 0,
        };
        for _ in swarm.regions() {
            let pace = world.draw_pace();
            world.processes.push(Process { is_down: false, boot: 1, started: 0, pace });
            world.servers.push(Server::new(world.catalogue.services.len()));
        }
        (0..4).for_each(|group| world.form(group));
        world.create_database();
        world.declare_everything()?;
        if world.database.is_none() {
            world.post_guards();
        }
        for (place, strike) in swarm.strikes.iter().enumerate() {
            world.after(strike.at, Due::Strike(place));
            world.after(strike.at + strike.lasts, Due::Mend(place));
        }
        world.after(0, Due::Tick);
        Ok(world)
    }

    pub(crate) fn draw_pace(&mut self) -> u64 {
        if self.swarm.drift { [99, 101][self.dice.random_range(0..2)] } else { 100 }
    }

    pub(crate) fn is_sabotaged(&self, how: ModelSabotage) -> bool {
        self.swarm.sabotage == Some(how)
    }

    /// A number that no other call returns.
    pub(crate) fn token(&mut self) -> u64 {
        self.tokens += 1;
        self.tokens
    }

    /// Lets something happen after this time.
    pub(crate) fn after(&mut self, wait: Micros, due: Due) {
        let place = self.vacant.pop().unwrap_or_else(|| {
            self.pending.push(None);
            self.pending.len() - 1
        });
        self.pending[place] = Some(due);
        let order = self.token();
        self.queue.push(Reverse((self.now + wait, order, place)));
    }

    /// The time that a message takes from one agent to another.
    pub(crate) fn delay(&mut self, from: usize, to: usize) -> Micros {
        if from == to {
            return 0;
        }
        let way = self.net.round_trip(self.net.regions[from], self.net.regions[to]) / 2;
        let again = if self.is_lost() { RETRANSMISSION } else { 0 };
        way + self.dice.random_range(0..=way / 10) + again
    }

    pub(crate) fn is_lost(&mut self) -> bool {
        self.net.loss_permille > 0 && self.dice.random_ratio(self.net.loss_permille, 1000)
    }

    pub(crate) fn show(&self, line: impl FnOnce() -> String) {
        if self.shows {
            println!("{:>8} ms {}", self.now / MS, line());
        }
    }

    /// Takes all events up to this time. Errors: the first property that does not hold.
    pub(crate) fn run_until(&mut self, end: Micros) -> Step {
        while let Some(&Reverse((at, _, place))) = self.queue.peek().filter(|next| next.0.0 <= end)
        {
            self.queue.pop();
            self.now = at;
            self.vacant.push(place);
            let due = self.pending[place].take().expect("what is queued is pending");
            self.oracle.totals.steps += 1;
            self.take(due)?;
        }
        self.now = self.now.max(end);
        Ok(())
    }

    fn take(&mut self, due: Due) -> Step {
        match due {
            Due::Strike(place) => return self.strike(place),
            Due::Mend(place) => return self.mend(place),
            Due::Tick => return self.tend(),
            Due::Commit { group, term } => return self.commit(group, term),
            Due::Learn { seat, from, upto } => return self.receive(seat, from, upto),
            Due::Elect { group, token } => return self.elect(group, token),
            Due::Read { holder, seat, sent, upto } => return self.renew(holder, seat, sent, upto),
            Due::Probe { seat, site, token } => self.probe(seat, site, token),
            Due::Overdue { seat, site, token } => self.overdue(seat, site, token),
            Due::Join { seat, site, token } => self.join(seat, site, token),
            Due::Probed { seat, site, token, ended } => self.probed((seat, site), token, *ended),
            Due::Confirm { seat, site } => self.confirm(seat, site),
            Due::Bulletin { seat, term, report } => self.take_bulletin(seat, term, *report),
            Due::Reported { seat, boot, term } => self.reported(seat, boot, term),
            Due::Propose { group, term, command } => self.propose_in(group, term, *command),
            Due::Deadline { group } => self.meet_deadline(group),
        }
        Ok(())
    }

    /// Does what agents do by timers, and checks what time alone can break.
    fn tend(&mut self) -> Step {
        self.after(self.tick, Due::Tick);
        for group in 0..self.groups.len() {
            self.tend_group(group);
            self.notice_silence(group);
        }
        for seat in 0..self.seats.len() {
            if self.net.runs(self.seats[seat].agent) {
                self.catch_up(seat);
                self.tend_observer(seat);
                self.tend_lease(seat);
            }
        }
        self.tend_guards();
        self.carry_zones();
        self.feed()?;
        self.resolve()?;
        self.check_currency()?;
        self.tend_pagers()?;
        // A database may have to stay on a dead server, so L6 and L7 replace L1 and L3.
        if self.database.is_some() { self.tend_database() } else { self.check_outages() }
    }
}
