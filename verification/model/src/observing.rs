//! Observers as the agent runs them: real samplers and rounds at their turns, hints, reports and silence.
//!
//! This follows `probe::attempt`, `probe::slot` and `agent::observe`. An observer of the global group
//! reports a silent endpoint as down only after two failures of probes that began after another region
//! had answered. Regions have no anchors.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_failover::probe_round::ProbeRound;
use holdfast_failover::sample::{
    Abstention, AbstentionKind, Failure, FailureKind, Finding, Phase, Sample,
};
use holdfast_failover::sampler::Sampler;
use holdfast_failover::stagger::Stagger;
use holdfast_state::Command;
use holdfast_types::{BootId, EndpointName, Timestamp};
use rand::RngExt as _;

use crate::net::Meets;
use crate::swarm::ProbeTiming;
use crate::world::{Due, World, id_of, stamp};
use crate::{MS, Micros, ModelSabotage, SECOND};

/// How often an observer without news calls the leader.
const REPORT_EVERY: Micros = SECOND;
/// After so long without a call, the leader voids an observer's opinions.
const SILENT_AFTER: Micros = 3 * SECOND;
/// Failures that prove a fault of the endpoint.
const PROOFS: u8 = 2;
/// The pause after which a paused process looks whether it runs again.
const WAKING: Micros = 100 * MS;

/// What was known when a probe began.
#[derive(Clone, Copy)]
pub(crate) struct Start {
    wall: Timestamp,
    /// Whether a sentinel had answered since the failure began.
    is_vouched: bool,
}

/// A round under way.
struct Running {
    round: ProbeRound<Start>,
    began: Micros,
    last_start: Micros,
    hints: bool,
    was_overdue: bool,
}

/// One site on the schedule of an observer.
struct Slot {
    endpoint: EndpointName,
    sampler: Sampler,
    fingerprint: u64,
    phase: Micros,
    due: Micros,
    token: u64,
    running: Option<Running>,
    /// When a sentinel can first have answered since the present failure began.
    vouched_at: Option<Micros>,
    /// Proofs of the present failure; `None` without a failure.
    proofs: Option<u8>,
    shown: ObserverState,
}

/// What a seat observes, and what its leader knows of it.
pub(crate) struct Observer {
    slots: Vec<Option<Slot>>,
    changed: BTreeSet<usize>,
    is_sending: bool,
    needs_full: bool,
    sequence: u64,
    heard_at: Micros,
}

impl Observer {
    pub(crate) fn new(sites: usize) -> Self {
        Self {
            slots: (0..sites).map(|_| None).collect(),
            changed: BTreeSet::new(),
            is_sending: false,
            needs_full: true,
            sequence: 0,
            heard_at: 0,
        }
    }

    /// Forgets everything, as a process does that ends. The leader remembers its last call.
    pub(crate) fn stop(&mut self) {
        *self = Self { heard_at: self.heard_at, ..Self::new(self.slots.len()) };
    }
}

impl Slot {
    fn is_in_doubt(&self) -> bool {
        self.sampler.state() == ObserverState::Down && self.proofs < Some(PROOFS)
    }
}

impl World {
    /// Probes what the seat's view declares. As in the agent, a renamed endpoint is a new target,
    /// which is reported as soon as it has a result.
    pub(crate) fn follow_view(&mut self, seat: usize) {
        let view = self.seats[seat].view.clone();
        for site in 0..self.catalogue.sites.len() {
            let target = &self.catalogue.sites[site].target;
            let status = view.services.get(&target.service);
            let mut endpoints = status.into_iter().flat_map(|status| &status.endpoints);
            let endpoint = endpoints.find(|one| self.catalogue.sites[site].is_named(&one.endpoint));
            let observer = &mut self.seats[seat].observer;
            let Some(declared) = endpoint else {
                observer.slots[site] = None;
                continue;
            };
            let fingerprint = declared.checks[0].fingerprint;
            match &mut observer.slots[site] {
                Some(slot) if slot.endpoint == declared.endpoint => {
                    if std::mem::replace(&mut slot.fingerprint, fingerprint) != fingerprint {
                        observer.changed.insert(site);
                    }
                }
                _ => {
                    observer.changed.remove(&site);
                    self.add_slot(seat, site, declared.endpoint.clone(), fingerprint);
                }
            }
        }
    }

    fn add_slot(&mut self, seat: usize, site: usize, endpoint: EndpointName, fingerprint: u64) {
        let (known, at) = (&self.seats[seat], &self.catalogue.sites[site]);
        let check = &self.catalogue.services[at.service].spec.checks[0];
        let interval = self.swarm.interval_ms * MS;
        let stagger = Stagger::of(known.view.agents.values(), id_of(known.agent));
        let phase = match stagger.filter(|_| self.swarm.timing != ProbeTiming::RandomPhases) {
            Some(turn) => micros(turn.phase(Stagger::spread(&at.target), check.interval)),
            None => self.dice.random_range(0..interval),
        };
        self.seats[seat].observer.slots[site] = Some(Slot {
            endpoint,
            sampler: Sampler::new(check),
            fingerprint,
            phase,
            due: 0,
            token: 0,
            running: None,
            vouched_at: None,
            proofs: None,
            shown: ObserverState::Unknown,
        });
        let first = self.now + self.dice.random_range(0..interval.min(SECOND));
        self.schedule(seat, site, first);
    }

    fn slot(&mut self, seat: usize, site: usize) -> Option<&mut Slot> {
        self.seats[seat].observer.slots[site].as_mut()
    }

    fn schedule(&mut self, seat: usize, site: usize, due: Micros) {
        let token = self.token();
        let Some(slot) = self.slot(seat, site) else { return };
        (slot.due, slot.token, slot.running) = (due, token, None);
        self.after(due - self.now, Due::Probe { seat, site, token });
    }

    /// The round that an event belongs to, unless it is over.
    fn running(&mut self, seat: usize, site: usize, token: u64) -> Option<&mut Running> {
        self.slot(seat, site).filter(|slot| slot.token == token)?.running.as_mut()
    }

    /// Begins a round.
    pub(crate) fn probe(&mut self, seat: usize, site: usize, token: u64) {
        let (runs, now) = (self.net.runs(self.seats[seat].agent), self.now);
        let Some(slot) = self.slot(seat, site).filter(|slot| slot.token == token) else { return };
        if !runs {
            return self.schedule(seat, site, now + WAKING);
        }
        let plan = slot.sampler.plan();
        let (round, hints) = (ProbeRound::new(plan), plan.hints);
        slot.running =
            Some(Running { round, began: now, last_start: now, hints, was_overdue: false });
        let takes = self.send_probe((seat, site), token, (0, plan.timeout));
        if let Some(overdue) = plan.overdue.map(micros).filter(|overdue| *overdue < takes) {
            self.after(overdue, Due::Overdue { seat, site, token });
        }
    }

    /// Sends the probe with this place and time limit, and returns how long it takes.
    fn send_probe(&mut self, at: (usize, usize), token: u64, which: (usize, Duration)) -> Micros {
        let ((seat, site), now) = (at, self.now);
        let agent = self.seats[seat].agent;
        self.oracle.totals.probes += 1;
        let (finding, takes) = self.try_site(agent, site, micros(which.1));
        let sample = Sample { finding, latency: Duration::from_micros(takes), role: None };
        let vouched_at = self.slot(seat, site).and_then(|slot| slot.vouched_at);
        let is_vouched = vouched_at.is_some_and(|at| at <= now) && self.net.has_sentinel(agent);
        let start = Start { wall: stamp(now + self.net.ahead(agent)), is_vouched };
        let ended = Box::new((which.0, sample, start));
        self.after(takes, Due::Probed { seat, site, token, ended });
        takes
    }

    pub(crate) fn overdue(&mut self, seat: usize, site: usize, token: u64) {
        let runs = self.net.runs(self.seats[seat].agent);
        let Some(running) = self.running(seat, site, token).filter(|_| runs) else { return };
        running.was_overdue = true;
        if running.hints {
            self.hint(seat, site);
        }
        self.ask_sentinels(seat, site);
        self.await_join(seat, site, token);
    }

    fn ask_sentinels(&mut self, seat: usize, site: usize) {
        let answered = self.now + self.swarm.round_trip_ms * MS;
        if let Some(slot) = self.slot(seat, site) {
            slot.vouched_at.get_or_insert(answered);
        }
    }

    fn await_join(&mut self, seat: usize, site: usize, token: u64) {
        let Some(running) = self.running(seat, site, token) else { return };
        if let Some(at) = running.round.joins_at().map(|after| running.began + micros(after)) {
            self.after(at - self.now, Due::Join { seat, site, token });
        }
    }

    pub(crate) fn join(&mut self, seat: usize, site: usize, token: u64) {
        let (runs, now) = (self.net.runs(self.seats[seat].agent), self.now);
        let Some(running) = self.running(seat, site, token).filter(|_| runs) else { return };
        let Some(which) = running.round.join() else { return };
        running.last_start = now;
        self.send_probe((seat, site), token, which);
        self.await_join(seat, site, token);
    }

    /// What a probe finds, and after how long.
    fn try_site(&mut self, agent: usize, site: usize, timeout: Micros) -> (Finding, Micros) {
        if self.net.is_overloaded(agent) {
            self.net.feel_overload(agent);
            return (Finding::Abstain(Abstention::new(AbstentionKind::Late, "")), 0);
        }
        let trip = self.net.round_trip(self.net.regions[agent], self.catalogue.sites[site].region);
        let takes = trip + self.dice.random_range(0..=trip / 10);
        let (meets, is_lost) =
            (self.net.meets(agent, site).max(self.meets_server(site)), self.is_lost());
        if meets != Meets::Answer || is_lost {
            self.net.feel_probe(agent, site, is_lost);
        }
        let failure = |kind| Finding::Fail(Failure::new(Phase::Connect, kind, ""));
        match meets {
            _ if self.is_sabotaged(ModelSabotage::BlindProbers) => (Finding::Pass, takes),
            _ if is_lost || takes > timeout => (failure(FailureKind::Timeout), timeout),
            Meets::Silence => (failure(FailureKind::Timeout), timeout),
            Meets::Refusal => (failure(FailureKind::Refused), takes),
            Meets::Answer => {
                let reported = self.database.as_ref().and_then(|it| it.reported_failure(site));
                (reported.map_or(Finding::Pass, failure), takes)
            }
        }
    }

    /// Takes the result of a probe. If that ends its round, records it and plans the next one.
    pub(crate) fn probed(&mut self, at: (usize, usize), token: u64, ended: (usize, Sample, Start)) {
        let ((seat, site), (place, sample, start)) = (at, ended);
        let agent = self.seats[seat].agent;
        let runs = self.net.runs(agent);
        let Some(running) = self.running(seat, site, token) else { return };
        if !runs {
            return self.schedule(seat, site, self.now + WAKING);
        }
        let Some(samples) = running.round.end(place, sample, start) else { return };
        let (last_start, was_overdue) = (running.last_start, running.was_overdue);
        let mut suspects = false;
        for (sample, start) in samples {
            suspects |= self.record(at, &sample, start);
        }
        let observer = &mut self.seats[seat].observer;
        let Some(slot) = observer.slots[site].as_mut() else { return };
        let shown = if slot.is_in_doubt() { ObserverState::Unknown } else { slot.sampler.state() };
        if std::mem::replace(&mut slot.shown, shown) != shown {
            observer.changed.insert(site);
            self.oracle.totals.opinions_down += u64::from(shown == ObserverState::Down);
        }
        let (due, phase) = (slot.due, slot.phase);
        let next = match slot.sampler.hurry().filter(|_| self.swarm.timing != ProbeTiming::Grid) {
            Some(gap) => self.now.max(last_start + micros(gap)),
            None => self.next_turn(agent, phase, due),
        };
        self.schedule(seat, site, next);
        if suspects && !was_overdue {
            self.hint(seat, site);
        }
        self.report(seat);
    }

    /// Records a sample that counts. Returns `true` at the first failure of a site that was not down.
    fn record(&mut self, at: (usize, usize), sample: &Sample, start: Start) -> bool {
        let ((seat, site), wall) = (at, start.wall);
        self.oracle.note_probe(at, &sample.finding, wall, self.now);
        let is_hasty = self.is_sabotaged(ModelSabotage::HastyObservers);
        let (again, is_global) =
            (if is_hasty { self.swarm.fall } else { 1 }, self.seats[seat].group == 0);
        let Some(slot) = self.slot(seat, site) else { return false };
        let recorded = slot.sampler.record(sample, wall);
        match &sample.finding {
            Finding::Fail(failure) => {
                for _ in 1..again {
                    slot.sampler.record(sample, wall);
                }
                let proofs = slot.proofs.unwrap_or(0).saturating_add(start.is_vouched.into());
                let is_certain = failure.kind.is_answer() || !is_global;
                slot.proofs = Some(if is_certain { PROOFS } else { proofs });
                self.ask_sentinels(seat, site);
            }
            Finding::Pass if slot.sampler.state() != ObserverState::Down => {
                (slot.proofs, slot.vouched_at) = (None, None);
            }
            Finding::Pass | Finding::Abstain(_) => {}
        }
        recorded.suspect
    }

    /// Asks every observer of the seat's group to confirm.
    fn hint(&mut self, seat: usize, site: usize) {
        if self.swarm.timing == ProbeTiming::Grid {
            return;
        }
        for other in self.groups[self.seats[seat].group].seats.clone() {
            if self.are_linked(seat, other) {
                let way = self.delay(self.seats[seat].agent, self.seats[other].agent);
                self.after(way, Due::Confirm { seat: other, site });
            }
        }
    }

    /// The time of the regular probe that follows the one that was due.
    fn next_turn(&mut self, agent: usize, phase: Micros, due: Micros) -> Micros {
        let interval = self.swarm.interval_ms * MS;
        let phase = (phase + interval - self.net.ahead(agent) % interval) % interval;
        let jitter = self.dice.random_range(0..interval / 20);
        let after = |time: Micros| (time + interval - phase) / interval * interval + phase + jitter;
        let next = after(due);
        if next + interval / 2 <= self.now { after(self.now) } else { next.max(self.now) }
    }

    /// Begins a burst of probes, unless one is under way.
    pub(crate) fn confirm(&mut self, seat: usize, site: usize) {
        let slot = self.slot(seat, site).filter(|slot| !slot.sampler.is_bursting());
        let Some(slot) = slot else { return };
        slot.sampler.confirm();
        if slot.running.is_none() {
            self.schedule(seat, site, self.now);
        }
    }

    /// Looks again at what is in doubt, and sends what has not arrived.
    pub(crate) fn tend_observer(&mut self, seat: usize) {
        for site in 0..self.catalogue.sites.len() {
            let doubts = self.slot(seat, site).is_some_and(|slot| slot.is_in_doubt());
            if doubts && self.net.has_sentinel(self.seats[seat].agent) {
                self.confirm(seat, site);
            }
        }
        self.report(seat);
    }

    fn observation(&self, seat: usize, site: usize) -> Option<Observation> {
        let slot = self.seats[seat].observer.slots[site].as_ref()?;
        let site = &self.catalogue.sites[site];
        let target = Target { endpoint: slot.endpoint.clone(), ..site.target.clone() };
        let mut observation = slot.sampler.observation(target, slot.fingerprint);
        if slot.is_in_doubt() {
            (observation.state, observation.failure) = (ObserverState::Unknown, None);
            observation.abstention = Some(Abstention::new(AbstentionKind::CutOff, ""));
        }
        Some(observation)
    }

    /// Sends the seat's news to the leader; one bulletin at a time is under way.
    fn report(&mut self, seat: usize) {
        let Observer { changed, is_sending, needs_full, .. } = &self.seats[seat].observer;
        if *is_sending || !needs_full && changed.is_empty() {
            return;
        }
        let Some(way) = self.time_to_leader(seat) else {
            self.seats[seat].observer.needs_full = true;
            return;
        };
        let (agent, term) = (self.seats[seat].agent, self.groups[self.seats[seat].group].term);
        let observer = &mut self.seats[seat].observer;
        let (is_full, changed) = (observer.needs_full, std::mem::take(&mut observer.changed));
        (observer.needs_full, observer.is_sending) = (false, true);
        observer.sequence += 1;
        let sites =
            (0..self.catalogue.sites.len()).filter(|site| is_full || changed.contains(site));
        let report = Box::new(Report {
            agent: id_of(agent),
            boot: BootId(self.processes[agent].boot),
            sequence: self.seats[seat].observer.sequence,
            extent: if is_full { Extent::WHOLE } else { Extent::Changes },
            observations: sites.filter_map(|site| self.observation(seat, site)).collect(),
            ballot: None,
        });
        self.after(way, Due::Bulletin { seat, term, report });
    }

    /// The leader's side: records the report, and replies.
    pub(crate) fn take_bulletin(&mut self, seat: usize, term: u64, report: Report) {
        let (agent, group, boot) = (self.seats[seat].agent, self.seats[seat].group, report.boot.0);
        if self.groups[group].term != term || self.way_to_leader(seat).is_none() {
            return self.after(0, Due::Reported { seat, boot, term: 0 });
        }
        self.propose(group, Command::RecordObservations(report));
        let back = self.delay(self.seats[self.groups[group].leader].agent, agent);
        self.after(
            self.groups[group].commits_at - self.now + back,
            Due::Reported { seat, boot, term },
        );
    }

    /// Takes the reply to a bulletin, or its absence.
    pub(crate) fn reported(&mut self, seat: usize, boot: u64, term: u64) {
        let (agent, group) = (self.seats[seat].agent, self.seats[seat].group);
        if self.processes[agent].boot != boot {
            return;
        }
        let has_arrived = self.groups[group].term == term && self.way_to_leader(seat).is_some();
        let observer = &mut self.seats[seat].observer;
        observer.is_sending = false;
        observer.needs_full |= !has_arrived;
        self.report(seat);
    }

    /// Has every observer send its whole digest to a new leader, which counts silence from now.
    pub(crate) fn greet_leader(&mut self, group: usize) {
        for seat in &self.groups[group].seats {
            let observer = &mut self.seats[*seat].observer;
            (observer.needs_full, observer.heard_at) = (true, self.now);
        }
    }

    /// The leader's side of the calls without news: asks for digests, and voids silent observers.
    pub(crate) fn notice_silence(&mut self, group: usize) {
        for place in 0..self.groups[group].seats.len() {
            let seat = self.groups[group].seats[place];
            let quiet = self.now - self.seats[seat].observer.heard_at;
            if quiet < REPORT_EVERY {
                continue;
            }
            let (agent, term) = (self.seats[seat].agent, self.groups[group].term);
            let heard = self.groups[group].view.agents.get(&id_of(agent)).and_then(|one| one.heard);
            let calls = self.way_to_leader(seat).is_some();
            let observer = &mut self.seats[seat].observer;
            if calls {
                let is_known = heard == Some(BootId(self.processes[agent].boot));
                observer.needs_full |= !is_known && !observer.is_sending;
                observer.heard_at = self.now;
            } else if let Some(boot) = heard.filter(|_| quiet >= SILENT_AFTER) {
                observer.heard_at = self.now;
                self.propose(group, Command::SilenceObserver { term, agent: id_of(agent), boot });
            }
        }
    }
}

/// A duration in microseconds.
pub(crate) fn micros(duration: Duration) -> Micros {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
