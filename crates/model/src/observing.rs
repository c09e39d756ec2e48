//! Observers as the agent runs them: real samplers at their turns, hints, bursts, reports and silence.
//!
//! This follows `probe::slot` and `agent::observe`. An observer of the global group reports a silent
//! endpoint as down only after two failures while it reached another region. Regions have no anchors.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_core::observation::{Extent, Observation, ObserverState, Report};
use holdfast_core::sample::{
    Abstention, AbstentionKind, Failure, FailureKind, Finding, Phase, Sample,
};
use holdfast_core::sampler::Sampler;
use holdfast_core::stagger::Stagger;
use holdfast_core::{BootId, Command, Timestamp};
use rand::Rng as _;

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

/// One site on the schedule of an observer.
struct Slot {
    sampler: Sampler,
    fingerprint: u64,
    phase: Micros,
    due: Micros,
    token: u64,
    is_running: bool,
    /// Probes that a burst has left, and its passes and failures in a row.
    burst: Option<(u16, u16, u16)>,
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

    fn count_in_burst(&mut self, finding: &Finding, (rise, fall): (u16, u16)) {
        let Some((left, passes, failures)) = self.burst else { return };
        let (passes, failures) = match finding {
            Finding::Pass => (passes + 1, 0),
            Finding::Fail(_) => (0, failures + 1),
            Finding::Abstain(_) => (passes, failures),
        };
        let goes_on = left > 1 && passes < rise && failures < fall;
        self.burst = goes_on.then_some((left - 1, passes, failures));
    }
}

impl World {
    /// Probes what the seat's view declares.
    pub(crate) fn follow_view(&mut self, seat: usize) {
        let view = self.seats[seat].view.clone();
        for site in 0..self.catalogue.sites.len() {
            let target = &self.catalogue.sites[site].target;
            let status = view.services.get(&target.service);
            let mut endpoints = status.into_iter().flat_map(|status| &status.endpoints);
            let endpoint = endpoints.find(|one| one.endpoint == target.endpoint);
            let fingerprint = endpoint.map(|one| one.checks[0].fingerprint);
            let observer = &mut self.seats[seat].observer;
            match (&mut observer.slots[site], fingerprint) {
                (slot, None) => *slot = None,
                (None, Some(fingerprint)) => self.add_slot(seat, site, fingerprint),
                (Some(slot), Some(new)) if slot.fingerprint != new => {
                    slot.fingerprint = new;
                    observer.changed.insert(site);
                }
                _ => {}
            }
        }
    }

    fn add_slot(&mut self, seat: usize, site: usize, fingerprint: u64) {
        let (known, at) = (&self.seats[seat], &self.catalogue.sites[site]);
        let check = &self.catalogue.services[at.service].spec.checks[0];
        let interval = self.swarm.interval_ms * MS;
        let stagger = Stagger::of(known.view.agents.values(), id_of(known.agent));
        let phase = match stagger.filter(|_| self.swarm.timing != ProbeTiming::RandomPhases) {
            Some(turn) => micros(turn.phase(Stagger::spread(&at.target), check.interval)),
            None => self.dice.random_range(0..interval),
        };
        self.seats[seat].observer.slots[site] = Some(Slot {
            sampler: Sampler::new(check),
            fingerprint,
            phase,
            due: 0,
            token: 0,
            is_running: false,
            burst: None,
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
        (slot.due, slot.token, slot.is_running) = (due, token, false);
        self.after(due - self.now, Due::Probe { seat, site, token });
    }

    pub(crate) fn probe(&mut self, seat: usize, site: usize, token: u64) {
        let agent = self.seats[seat].agent;
        let runs = self.net.runs(agent);
        let Some(slot) = self.slot(seat, site).filter(|slot| slot.token == token) else { return };
        if !runs {
            return self.schedule(seat, site, self.now + WAKING);
        }
        slot.is_running = true;
        let timeout = micros(slot.sampler.timeout());
        let (finding, takes) = self.try_site(agent, site, timeout);
        let sample = Box::new(Sample { finding, latency: Duration::from_micros(takes) });
        let wall = stamp(self.now + self.net.ahead(agent));
        self.after(takes, Due::Probed { seat, site, token, sample, wall });
    }

    /// What a probe finds, and after how long.
    fn try_site(&mut self, agent: usize, site: usize, timeout: Micros) -> (Finding, Micros) {
        if self.net.is_overloaded(agent) {
            self.net.feel_overload(agent);
            return (Finding::Abstain(Abstention::new(AbstentionKind::Late, "")), 0);
        }
        let trip = self.net.round_trip(self.net.regions[agent], self.catalogue.sites[site].region);
        let takes = trip + self.dice.random_range(0..=trip / 10);
        let (meets, is_lost) = (self.net.meets(agent, site), self.is_lost());
        if meets != Meets::Answer || is_lost {
            self.net.feel_probe(agent, site, is_lost);
        }
        let failure = |kind| Finding::Fail(Failure::new(Phase::Connect, kind, ""));
        match meets {
            _ if self.is_sabotaged(ModelSabotage::BlindProbers) => (Finding::Pass, takes),
            _ if is_lost || takes > timeout => (failure(FailureKind::Timeout), timeout),
            Meets::Silence => (failure(FailureKind::Timeout), timeout),
            Meets::Refusal => (failure(FailureKind::Refused), takes),
            Meets::Answer => (Finding::Pass, takes),
        }
    }

    pub(crate) fn probed(
        &mut self,
        at: (usize, usize),
        token: u64,
        sample: &Sample,
        wall: Timestamp,
    ) {
        let (seat, site) = at;
        let (agent, is_global) = (self.seats[seat].agent, self.seats[seat].group == 0);
        if self.slot(seat, site).is_none_or(|slot| slot.token != token) {
            return;
        }
        if !self.net.runs(agent) {
            return self.schedule(seat, site, self.now + WAKING);
        }
        self.oracle.note_probe(at, &sample.finding, wall, self.now);
        let hasty = self.is_sabotaged(ModelSabotage::HastyObservers);
        let observer = &mut self.seats[seat].observer;
        let Some(slot) = observer.slots[site].as_mut() else { return };
        let recorded = slot.sampler.record(sample, wall);
        match &sample.finding {
            Finding::Fail(failure) => {
                (1..if hasty { self.swarm.fall } else { 1 }).for_each(|_| {
                    slot.sampler.record(sample, wall);
                });
                let proves = u8::from(self.net.has_sentinel(agent));
                let proofs = slot.proofs.map_or(0, |proofs| proofs.saturating_add(proves));
                let is_certain = failure.kind.is_answer() || !is_global;
                slot.proofs = Some(if is_certain { PROOFS } else { proofs });
            }
            Finding::Pass if slot.sampler.state() != ObserverState::Down => slot.proofs = None,
            Finding::Pass | Finding::Abstain(_) => {}
        }
        slot.count_in_burst(&sample.finding, (self.swarm.rise, self.swarm.fall));
        let shown = if slot.is_in_doubt() { ObserverState::Unknown } else { slot.sampler.state() };
        if std::mem::replace(&mut slot.shown, shown) != shown {
            observer.changed.insert(site);
            self.oracle.totals.opinions_down += u64::from(shown == ObserverState::Down);
        }
        let may_hurry = self.swarm.timing != ProbeTiming::Grid;
        let hurries = may_hurry && (slot.sampler.is_deciding() || slot.burst.is_some());
        let (due, phase) = (slot.due, slot.phase);
        let next = match hurries {
            true => self.now + self.swarm.confirm_ms() * MS,
            false => self.next_turn(agent, phase, due),
        };
        self.schedule(seat, site, next);
        if recorded.suspect && may_hurry {
            self.hint(seat, site);
        }
        self.report(seat);
    }

    /// Asks every observer of the seat's group to confirm.
    fn hint(&mut self, seat: usize, site: usize) {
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
        let probes = self.swarm.rise.max(self.swarm.fall);
        let Some(slot) = self.slot(seat, site).filter(|slot| slot.burst.is_none()) else { return };
        slot.burst = Some((probes, 0, 0));
        if !slot.is_running {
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
        let target = self.catalogue.sites[site].target.clone();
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
