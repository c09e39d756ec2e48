//! The properties of safety, and L2 and L4, checked at each step that could break them.
//!
//! Each group has a checker of the core (S1–S4, S8, S9, S13, S14), which sees every batch of every
//! replica. This file adds what needs the truth: raw probes, cuts, real time, and several groups.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use holdfast_failover::answer::Code;
use holdfast_failover::decision::{Basis, Cause};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{Evidence, Verdict};
use holdfast_failover::sample::Finding;
use holdfast_failover::writer_lease::AuthorizationStep;
use holdfast_state::View;
use holdfast_state::analysis::invariant::{Checker, Observed, Witness};
use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::OwnershipStep;
use holdfast_types::Timestamp;

use crate::catalogue::{Catalogue, ROAMING, TTL};
use crate::observing::micros;
use crate::serving::Given;
use crate::world::{Step, World, id_of};
use crate::zones::decides;
use crate::{MS, Micros, ModelSabotage, ModelTotals, SECOND, Swarm};

/// The raw probes of one seat at one site, counted without the sampler.
#[derive(Clone, Default)]
struct Raw {
    /// The last failures in a row, at most `fall`.
    failures: VecDeque<Timestamp>,
    passes: u16,
    /// The first probes of all runs of `fall` failures.
    runs: BTreeSet<Timestamp>,
    /// Until when the seat had a reason to say down; the end of time while it has.
    failing_until: Option<Micros>,
}

/// What the checks remember.
pub(crate) struct Oracle {
    pub(crate) checkers: [Checker; 4],
    pub(crate) totals: ModelTotals,
    /// By service: when each epoch was committed, and by which group.
    pub(crate) epochs: Vec<Vec<(Micros, usize, u64)>>,
    /// When a service left a dead pool, each time.
    pub(crate) failovers: Vec<Micros>,
    /// The sites that any agent has answered for a service under an epoch.
    answered: BTreeMap<(usize, u64), Vec<usize>>,
    raw: Vec<Vec<Raw>>,
    rise: u16,
    fall: usize,
}

impl Oracle {
    pub(crate) fn new(swarm: &Swarm, catalogue: &Catalogue) -> Self {
        Self {
            checkers: Default::default(),
            totals: ModelTotals::default(),
            epochs: vec![Vec::new(); catalogue.services.len()],
            failovers: Vec::new(),
            answered: BTreeMap::new(),
            raw: vec![vec![Raw::default(); catalogue.sites.len()]; 2 * swarm.regions().len()],
            rise: swarm.rise,
            fall: swarm.fall.into(),
        }
    }

    pub(crate) fn note_probe(
        &mut self,
        at: (usize, usize),
        found: &Finding,
        wall: Timestamp,
        now: Micros,
    ) {
        let raw = &mut self.raw[at.0][at.1];
        match found {
            Finding::Pass => {
                raw.failures.clear();
                raw.passes = raw.passes.saturating_add(1);
                if raw.passes == self.rise {
                    raw.failing_until = raw.failing_until.map(|until| until.min(now));
                }
            }
            Finding::Fail(_) => {
                raw.passes = 0;
                raw.failures.push_back(wall);
                if raw.failures.len() == self.fall {
                    raw.runs.extend(raw.failures.pop_front());
                    raw.failing_until = Some(Micros::MAX);
                }
            }
            Finding::Abstain(_) => {}
        }
    }

    /// Notes that the process of a seat has ended.
    pub(crate) fn note_stop(&mut self, seat: usize, now: Micros) {
        for raw in &mut self.raw[seat] {
            raw.failures.clear();
            raw.failing_until = raw.failing_until.map(|until| until.min(now));
        }
    }
}

impl World {
    /// Checks a seat's view and new records. Those beyond the index `known` are new to all.
    pub(crate) fn check_replica(&mut self, place: usize, records: &[Record], known: u64) -> Step {
        let seat = &self.seats[place];
        let (group, spoiled) = (seat.group, self.spoiled(&seat.view));
        let view = spoiled.as_ref().unwrap_or(&seat.view);
        // Hashing every state would take half of a run with a database.
        let is_hashed = self.database.is_none() || seat.applied.is_multiple_of(32);
        let hash = is_hashed.then(|| seat.state.hash());
        let witness = Witness { node: id_of(seat.agent), view, records, hash };
        let checked = self.oracle.checkers[group].check(&witness);
        checked
            .map_err(|violation| format!("{violation} (group {group}, agent {})", seat.agent))?;
        self.oracle.totals.views += 1;
        let mut news = records.iter().filter(|record| record.content.index > known);
        news.try_for_each(|record| self.check_record(group, record))?;
        let deciders = self.groups.iter().filter(|group| decides(&group.view, ROAMING));
        match deciders.count() {
            0 | 1 => Ok(()),
            _ => Err("S1: two groups decide for one zone".into()),
        }
    }

    fn spoiled(&self, view: &View) -> Option<View> {
        let mut view = self.swarm.sabotage.filter(|_| self.now > 0).map(|_| view.clone())?;
        match self.swarm.sabotage? {
            ModelSabotage::LostNames => Arc::make_mut(&mut view.answers).names = Default::default(),
            ModelSabotage::IgnoredBudget => view.settings.max_moves = Some(1),
            _ => {}
        }
        Some(view)
    }

    fn check_record(&mut self, group: usize, record: &Record) -> Step {
        let (id, totals) = (record.content.service.as_ref(), &mut self.oracle.totals);
        let service = self.catalogue.services.iter().position(|one| Some(&one.spec.id) == id);
        match (&record.content.event, service) {
            (
                Event::VerdictChanged { endpoint, to: Verdict::Down, evidence, .. },
                Some(service),
            ) => {
                totals.verdicts_down += 1;
                let mut sites = self.catalogue.services[service].sites.iter().copied();
                let site = sites.find(|site| self.catalogue.sites[*site].is_named(endpoint));
                self.check_down(group, site.ok_or("S3: a verdict on no endpoint")?, evidence)?;
            }
            (Event::SelectionChanged { epoch, cause, from, to, .. }, Some(service)) => {
                if *cause == Cause::Failed && from.active != to.active {
                    totals.failovers += 1;
                    self.oracle.failovers.push(self.now);
                    let arrives = from.active.is_some() && to.basis == Basis::Healthy;
                    if let Some(pager) = self.pagers.get_mut(group).filter(|_| arrives) {
                        let id = self.catalogue.services[service].spec.id.to_string();
                        pager.failovers.insert((id, record.content.at), self.now);
                    }
                }
                self.oracle.epochs[service].push((self.now, group, epoch.0));
                let offered = &self.catalogue.services[service];
                self.show(|| {
                    format!("group {group} leads {} to {:?}: {cause:?}", offered.spec.id, to.active)
                });
                if cause.is_automatic() && !decides(&self.groups[group].view, offered.zone) {
                    return Err(format!(
                        "S7: group {group} moved {}, which is not its own",
                        offered.spec.id
                    ));
                }
            }
            (Event::AuthorizationChanged { step, .. }, _) if self.now > 0 => {
                totals.grants += u64::from(*step == AuthorizationStep::Granted);
                totals.expiries += u64::from(*step == AuthorizationStep::Expired);
            }
            (Event::Ownership(news), _) if self.now > 0 => {
                totals.zone_moves += u64::from(news.step == OwnershipStep::ZoneAcquired);
                self.show(|| format!("group {group}: {}", news.told()));
            }
            _ => {}
        }
        Ok(())
    }

    /// S3 and L2: holds a verdict of down against the raw probes.
    fn check_down(&self, group: usize, site: usize, evidence: &[Evidence]) -> Step {
        let (seats, target) = (&self.groups[group].seats, &self.catalogue.sites[site].target);
        self.show(|| format!("group {group} says that {target} is down: {evidence:?}"));
        let raw = |seat: &usize| &self.oracle.raw[*seat][site];
        for opinion in evidence.iter().filter(|opinion| opinion.state == ObserverState::Down) {
            let seat = seats.iter().find(|seat| id_of(self.seats[**seat].agent) == opinion.agent);
            if !seat.is_some_and(|seat| raw(seat).runs.contains(&opinion.since)) {
                return Err(format!(
                    "S3: no run of failed probes bears out {opinion:?} on {target}"
                ));
            }
        }
        // An opinion outlives its reason while its observer falls silent, or no leader takes reports.
        let lately = self.now.saturating_sub(8 * SECOND);
        let is_steady = self.groups[group].led_since.is_some_and(|since| since <= lately);
        let from = Some(if is_steady { lately } else { 0 });
        let failing = seats.iter().filter(|seat| raw(seat).failing_until >= from).count();
        let opinions = evidence.iter().filter(|one| one.state != ObserverState::Unknown).count();
        match failing * 2 > opinions.max(self.groups[group].voters.len() / 2 + 1) {
            true => Ok(()),
            false => Err(format!(
                "L2: {target} is down, and {failing} of {opinions} observers failed to reach it"
            )),
        }
    }

    /// S7: the global group commits nothing in a region that is cut off.
    pub(crate) fn check_commit(&mut self, group: usize) -> Step {
        self.oracle.totals.entries += 1;
        let region = self.net.regions[self.seats[self.groups[group].leader].agent];
        match group == 0 && self.net.is_cut(region) {
            true => Err(format!("S7: region {region} is cut off, and commits in the global group")),
            false => Ok(()),
        }
    }

    /// S1, S4 and S8, across all groups: checks an answer before an agent gives it.
    pub(crate) fn check_answer(&mut self, agent: usize, service: usize, given: &Given) -> Step {
        let spec = &self.catalogue.services[service].spec;
        let fail = |property, what| {
            Err(format!("{property}: agent {agent} answers {} {what}: {given:?}", spec.id))
        };
        self.oracle.totals.answers += 1;
        if self.servers[agent].given[service].as_ref().is_some_and(|last| last.epoch > given.epoch)
        {
            return fail("S4", "from an older epoch than before");
        }
        if given.ttl > micros(TTL) {
            return fail("S5", "with a longer TTL than declared");
        }
        if spec.is_exclusive() {
            return if given.sites.len() > 1 { fail("S6", "with two writers") } else { Ok(()) };
        }
        if given.code != Code::NoError || given.sites.is_empty() {
            return fail("S8", "without an address");
        }
        if *self.oracle.answered.entry((service, given.epoch)).or_insert(given.sites.clone())
            != given.sites
        {
            return fail("S1", "unlike another agent under the same epoch");
        }
        let address = |site: &usize| self.catalogue.sites[*site].pool.endpoints[0].address.clone();
        let addresses = given.sites.iter().map(address).collect();
        let observed =
            Observed { server: id_of(agent), service: spec.id.clone(), addresses, refused: false };
        self.oracle.checkers[given.group]
            .check_answer(&observed)
            .map_err(|broken| broken.to_string())
    }

    /// L4: an agent that runs answers every name that needs no lease.
    pub(crate) fn check_answering(&self, agent: usize) -> Step {
        for (service, offered) in self.catalogue.services.iter().enumerate() {
            let must = self.net.runs(agent) && !offered.spec.is_exclusive();
            if must && self.answer_of(agent, service).is_none() {
                return Err(format!(
                    "L4: agent {agent} runs, and does not answer {}",
                    offered.spec.id
                ));
            }
        }
        Ok(())
    }

    /// S6: guards, agents and the resolvers that keep TTLs know one writer at most.
    pub(crate) fn check_writers(&self) -> Step {
        let all = self.catalogue.services.iter().enumerate();
        for (service, offered) in all.filter(|(_, offered)| offered.spec.is_exclusive()) {
            let answers =
                (0..self.servers.len()).filter_map(|agent| self.answer_of(agent, service));
            let caches =
                self.resolvers.iter().filter(|one| one.keeps_ttl).map(|one| &one.cache[service]);
            let cached = caches.filter(|(_, until)| self.now < *until).flat_map(|(sites, _)| sites);
            let written = self.writers().filter(|site| offered.sites.contains(site));
            let mut sites =
                answers.flat_map(|given| &given.sites).chain(cached).copied().chain(written);
            let first = sites.next();
            if let Some((one, other)) = first.zip(sites.find(|site| Some(*site) != first)) {
                return Err(format!(
                    "S6: {} has two writers, sites {one} and {other}",
                    offered.spec.id
                ));
            }
        }
        Ok(())
    }

    /// Counts a client of a resolver, and whether no agent would give its answer any more.
    pub(crate) fn count_client(&mut self, resolver: usize, service: usize) {
        let (sites, resolver) =
            (&self.resolvers[resolver].cache[service].0, &self.resolvers[resolver]);
        let mut given = self.servers.iter().filter_map(|server| server.given[service].as_ref());
        let is_stale = !given.any(|given| given.sites == *sites);
        let kind = usize::from(!resolver.keeps_ttl);
        self.oracle.totals.clients[kind] += 1;
        self.oracle.totals.stale_clients[kind] += u64::from(is_stale);
    }

    /// The time in which a decision must reach a connected agent: the longest lag, and a relay.
    pub(crate) fn currency(&self) -> Micros {
        6 * SECOND + self.swarm.round_trip_ms * MS + self.tick
    }
}
