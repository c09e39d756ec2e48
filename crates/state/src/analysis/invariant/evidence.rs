//! S3: every automatic decision has valid evidence, which is counted again here.
//!
//! Source: the safety page, "from sample to verdict". The check has two halves. A verdict of up or
//! down must follow from its recorded opinions, counted without the code of `quorum`. An automatic
//! move must follow such a verdict: a departure from something down or ejected, a return to something
//! up, and never a move to something down. A database that is only overloaded can still replace a
//! failed writer, and a writer that its diagnosis keeps can return.
//!
//! Opinions are not counted again if their rule may have changed since. That happens by a
//! declaration, an agent that came or went, or a newer logic version. A heartbeat check has no
//! opinions.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use holdfast_failover::decision::{Basis, Cause, Selection};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{self, Verdict};
use holdfast_failover::sample::FailureKind;
use holdfast_failover::status::Agent;
use holdfast_types::id::{CheckName, EndpointName, RegionName, ServiceId};
use holdfast_types::logic_version::QUORUM_OF_OPINIONS;
use holdfast_types::spec::{AddressFamily, CheckKind, Quorum, RegionRule};

use super::{Property, Violation, brings_services, broken};
use crate::audit::chain::Record;
use crate::log::event::Event;
use crate::view::View;

/// Verdicts that one node's records have established.
#[derive(Debug, Default)]
pub struct Evidence {
    /// Verdict on each endpoint.
    verdicts: BTreeMap<(ServiceId, EndpointName), Verdict>,
    /// `true` if the records began with the first one, so that every verdict was seen.
    complete: Option<bool>,
    /// Services declared since the last view. A renamed endpoint keeps its verdict without a record.
    redeclared: BTreeSet<ServiceId>,
    /// Endpoints that are ejected.
    ejected: BTreeSet<(ServiceId, EndpointName)>,
}

/// Last changes of the rules for verdicts in a history; the view shows only the last rules.
struct Rules<'a> {
    declared: BTreeMap<&'a ServiceId, u64>,
    observers: u64,
}

impl<'a> Rules<'a> {
    fn changed_in(records: &'a [Record]) -> Self {
        let mut rules = Self { declared: BTreeMap::new(), observers: 0 };
        for record in records {
            match (&record.content.event, &record.content.service) {
                (Event::ServiceApplied { .. } | Event::ServiceDeleted, Some(service)) => {
                    rules.declared.insert(service, record.content.index);
                }
                (
                    Event::AgentAdmitted { .. }
                    | Event::AgentRemoved { .. }
                    | Event::LogicVersionRaised { .. },
                    _,
                ) => {
                    rules.observers = record.content.index;
                }
                _ => {}
            }
        }
        rules
    }

    /// Returns `true` if a decision on a service at this index followed the rules that the view
    /// shows.
    fn still_hold(&self, service: &ServiceId, index: u64) -> bool {
        index > self.observers && self.declared.get(service).is_none_or(|&changed| index > changed)
    }
}

impl Evidence {
    /// Checks a node's records. Errors: a verdict without valid evidence, or an automatic move
    /// without a verdict.
    pub fn check(&mut self, view: &View, records: &[Record]) -> Result<(), Violation> {
        if let Some(first) = records.first() {
            self.complete.get_or_insert(first.sequence == 1);
        }
        let rules = Rules::changed_in(records);
        for record in records {
            if brings_services(record) {
                self.verdicts.clear();
                self.complete = Some(false);
            }
            let Some(service) = &record.content.service else { continue };
            match &record.content.event {
                Event::VerdictChanged { endpoint, check, to, evidence, .. } => {
                    if rules.still_hold(service, record.content.index) {
                        let what =
                            |why| format!("{service}/{endpoint} {} by {check}: {why}", to.label());
                        let counted = recount(view, service, (endpoint, check), *to, evidence);
                        counted.map_err(|why| broken(Property::S3, what(why)))?;
                    }
                    self.verdicts.insert((service.clone(), endpoint.clone()), *to);
                }
                Event::EjectionChanged { endpoint, ejected: true, .. } => {
                    self.ejected.insert((service.clone(), endpoint.clone()));
                }
                Event::EjectionChanged { endpoint, ejected: false, .. } => {
                    self.ejected.remove(&(service.clone(), endpoint.clone()));
                }
                Event::ServiceApplied { .. } => {
                    self.verdicts.retain(|(of, _), _| of != service);
                    self.redeclared.insert(service.clone());
                }
                Event::ServiceDeleted => self.verdicts.retain(|(of, _), _| of != service),
                Event::EndpointDeregistered { endpoint } => {
                    self.verdicts.remove(&(service.clone(), endpoint.clone()));
                }
                Event::SelectionChanged { from, to, cause, .. } => {
                    self.check_move(view, service, *cause, from, to)?;
                }
                _ => {}
            }
        }
        rules.declared.into_keys().for_each(|service| self.learn(view, service));
        if records.iter().any(brings_services) {
            view.services.keys().for_each(|service| self.learn(view, service));
        }
        Ok(())
    }

    /// Reads the verdicts of a newly declared service from the view after the declaration.
    fn learn(&mut self, view: &View, service: &ServiceId) {
        self.redeclared.remove(service);
        self.verdicts.retain(|(of, _), _| of != service);
        let status = view.services.get(service).into_iter();
        let known = status.flat_map(|status| &status.endpoints);
        self.ejected.retain(|(of, _)| of != service);
        let ejected = known.clone().filter(|one| one.ejected);
        self.ejected.extend(ejected.map(|one| (service.clone(), one.endpoint.clone())));
        let known = known.map(|one| ((service.clone(), one.endpoint.clone()), one.verdict));
        self.verdicts.extend(known);
    }

    fn verdict(&self, service: &ServiceId, endpoint: &EndpointName) -> Option<Verdict> {
        match self.verdicts.get(&(service.clone(), endpoint.clone())) {
            Some(known) => Some(*known),
            None if self.redeclared.contains(service) => None,
            None => (self.complete == Some(true)).then_some(Verdict::Unknown),
        }
    }

    fn check_move(
        &self,
        view: &View,
        service: &ServiceId,
        cause: Cause,
        from: &Selection,
        to: &Selection,
    ) -> Result<(), Violation> {
        let any = |of: &Selection, wanted| {
            of.served.iter().any(|s| self.verdict(service, &s.endpoint).is_none_or(|v| v == wanted))
        };
        let fail = |what| {
            Err(broken(Property::S3, format!("{service} moved as {} {what}", cause.label())))
        };
        // Dead IPv6 addresses leave the answer while their failover is still held.
        let completes_ipv6 = from.is_all_down_in(AddressFamily::Ipv6)
            && !to.is_all_down_in(AddressFamily::Ipv6)
            && any(to, Verdict::Up);
        let leaves_ejected = from
            .served
            .iter()
            .any(|one| self.ejected.contains(&(service.clone(), one.endpoint.clone())));
        let is_fit =
            to.served.iter().any(|one| may_be_writer_while_down(view, service, &one.endpoint));
        match cause {
            Cause::Failed if !any(from, Verdict::Down) && !leaves_ejected && !completes_ipv6 => {
                return fail(format!("although no served endpoint is down: {:?}", from.served));
            }
            // What an operator forces up is up by order: the order is the evidence.
            Cause::Recovered if to.basis != Basis::Ordered && !any(to, Verdict::Up) && !is_fit => {
                return fail(format!("although no selected endpoint is up: {:?}", to.served));
            }
            Cause::Failed | Cause::Recovered => {}
            Cause::Declared | Cause::Ordered | Cause::Judged | Cause::Load => return Ok(()),
        }
        if matches!(to.basis, Basis::AllDown | Basis::Ordered) {
            return Ok(());
        }
        let stayed =
            |name: &EndpointName| from.served.iter().any(|served| served.endpoint == *name);
        let onto_dead = to.served.iter().find(|served| {
            let last_resort = to.family.as_ref().filter(|it| it.basis != Basis::Healthy);
            !stayed(&served.endpoint)
                && last_resort.is_none_or(|it| !it.endpoints.contains(&served.endpoint))
                && self.verdict(service, &served.endpoint) == Some(Verdict::Down)
        });
        match onto_dead.filter(|_| !is_fit) {
            Some(dead) => fail(format!("onto {}, which is down", dead.endpoint)),
            None => Ok(()),
        }
    }
}

/// Returns `true` if an endpoint of an exclusive service may be its writer although it is down.
fn may_be_writer_while_down(view: &View, service: &ServiceId, name: &EndpointName) -> bool {
    let Some(status) = view.services.get(service) else { return false };
    let Some(writer) = &status.writer else { return false };
    let endpoint = status.endpoints.iter().filter(|one| one.endpoint == *name);
    let checks = endpoint.flat_map(|one| &one.checks);
    let mut failed =
        checks.filter(|it| it.verdict == Verdict::Down && status.spec.is_required(&it.check));
    let lacks_heartbeat = failed.clone().any(|check| check.opinions.iter().next().is_none());
    let is_overloaded = failed.any(|check| {
        let failures = || check.opinions.iter().filter_map(|opinion| opinion.failure);
        2 * failures().filter(|it| it.kind == FailureKind::Overloaded).count()
            >= failures().count().max(1)
    });
    if writer.endpoint.endpoint == *name && writer.is_down_without_failover() {
        return true;
    }
    let is_writer_up = status
        .endpoints
        .iter()
        .any(|one| one.endpoint == writer.endpoint.endpoint && one.verdict == Verdict::Up);
    status.spec.switchover().is_some() && !is_writer_up && is_overloaded && !lacks_heartbeat
}

/// Observers of one region, with their opinions.
#[derive(Default)]
struct Region {
    observers: usize,
    up: usize,
    down: usize,
}

/// Counts the evidence again. Errors: the reason why it does not support the verdict.
fn recount(
    view: &View,
    service: &ServiceId,
    (endpoint, check): (&EndpointName, &CheckName),
    verdict: Verdict,
    evidence: &[quorum::Evidence],
) -> Result<(), &'static str> {
    let Some(status) = view.services.get(service) else { return Ok(()) };
    let Some(declared) = status.spec.checks.iter().find(|c| c.name == *check) else {
        return Err("the check is not declared");
    };
    if !declared.is_required() {
        return Err("the check is not a required one");
    }
    if verdict == Verdict::Unknown || matches!(declared.kind, CheckKind::Heartbeat(_)) {
        return Ok(());
    }
    let mut regions: BTreeMap<&RegionName, Region> = BTreeMap::new();
    let region = status.spec.endpoint(endpoint).and_then(|(pool, _)| pool.region.as_ref());
    let selection = status.spec.quorum.observers.as_deref();
    let selects = |agent: &Agent| {
        selection.is_none_or(|it| it.includes((&agent.name, &agent.region), region))
    };
    for agent in view.agents.values().filter(|agent| agent.observer && selects(agent)) {
        regions.entry(&agent.region).or_default().observers += 1;
    }
    let (mut seen, mut voters, mut opinions) = (BTreeSet::new(), 0, 0);
    for opinion in evidence {
        let configured =
            view.agents.get(&opinion.agent).filter(|agent| agent.observer && selects(agent));
        if configured.is_none_or(|agent| agent.region != opinion.region) {
            return Err("a vote is not from a configured observer");
        }
        if !seen.insert(opinion.agent) {
            return Err("an observer is counted twice");
        }
        voters += usize::from(
            opinion.state != ObserverState::Unknown && view.voters.contains(&opinion.agent),
        );
        opinions += usize::from(opinion.state != ObserverState::Unknown);
        let region = regions.entry(&opinion.region).or_default();
        match opinion.state {
            ObserverState::Up => region.up += 1,
            ObserverState::Down => region.down += 1,
            ObserverState::Unknown => {}
        }
    }
    let heard_decide = view.answers.logic_version >= QUORUM_OF_OPINIONS;
    if heard_decide && !view.voters.is_empty() && !is_majority(view, selects, voters, opinions) {
        return Err("no majority of the voters has reported a result");
    }
    bears_out(&status.spec.quorum, heard_decide, &regions, verdict)
}

/// Returns `true` if so many opinions, of which `voters` are those of voters, fill most seats.
fn is_majority(
    view: &View,
    selects: impl Fn(&Agent) -> bool,
    voters: usize,
    opinions: usize,
) -> bool {
    let is_left_out = |id| view.agents.get(id).is_some_and(|agent| !selects(agent));
    let idle =
        view.voters.iter().filter(|id| !view.roles_of(**id).prober || is_left_out(*id)).count();
    if idle == 0 {
        return voters * 2 > view.voters.len();
    }
    let observers = view.agents.values().filter(|agent| agent.observer && selects(agent));
    let learners = observers.filter(|agent| !view.voters.contains(&agent.id)).count();
    let empty = idle.saturating_sub(learners);
    opinions >= 2 && opinions.min(voters + idle) * 2 > view.voters.len() - empty
}

fn bears_out(
    rule: &Quorum,
    heard_decide: bool,
    regions: &BTreeMap<&RegionName, Region>,
    verdict: Verdict,
) -> Result<(), &'static str> {
    let of = |region: &Region| if verdict == Verdict::Up { region.up } else { region.down };
    let counted = |region: &Region| {
        if heard_decide { region.up + region.down } else { region.observers }
    };
    let votes = regions.values().filter(|region| of(region) * 2 > counted(region)).count();
    let all = regions.len();
    let enough = match rule.regions {
        RegionRule::Majority if heard_decide => {
            votes * 2 > regions.values().filter(|region| region.up != region.down).count()
        }
        RegionRule::Any => votes >= 1,
        RegionRule::Majority => votes * 2 > all,
        RegionRule::All => votes == all,
        RegionRule::AtLeast(k) => votes >= usize::from(k).min(all),
        RegionRule::Percent(p) => votes * 100 >= all * usize::from(p),
    };
    if votes == 0 || !enough {
        return Err("too few regions agree");
    }
    let (up, down) = regions.values().fold((0, 0), |(up, down), r| (up + r.up, down + r.down));
    let share = up * 100 / (up + down).max(1);
    if verdict == Verdict::Down && share > usize::from(rule.veto_percent) {
        return Err("enough observers see it up to veto the verdict");
    }
    Ok(())
}
