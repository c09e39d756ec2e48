//! DNS: each agent's lanes, the core's answers from them, and resolvers that cache these.
//!
//! An agent has a lane for each group. Its own groups fill theirs, and a feed brings the others. The
//! lane with the highest owner epoch answers, and data stays until a lane with newer data has come.

use std::sync::Arc;

use holdfast_failover::answer::{AnswerData, Code, Kind, answer};
use holdfast_failover::answers::Answers;
use holdfast_failover::steer::Client;
use holdfast_types::spec::{Address, RecordData};
use rand::RngExt as _;

use crate::catalogue::apex;
use crate::observing::micros;
use crate::world::{Step, World};
use crate::{Micros, ModelSabotage, SECOND};

/// The shortest time for which a stubborn resolver keeps an answer, whatever its TTL.
const STUBBORN: Micros = 20 * SECOND;

/// What an agent answers for the name of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Given {
    pub(crate) group: usize,
    pub(crate) owner_epoch: u64,
    pub(crate) epoch: u64,
    pub(crate) code: Code,
    pub(crate) sites: Vec<usize>,
    pub(crate) ttl: Micros,
    pub(crate) lease: Option<std::time::Duration>,
}

/// The DNS server of an agent.
pub(crate) struct Server {
    pub(crate) lanes: [Option<Arc<Answers>>; 4],
    /// The global group's answers when the faults began, for a sabotage.
    first: Option<Arc<Answers>>,
    /// By service.
    pub(crate) given: Vec<Option<Given>>,
    /// Since when each lane has had a way to its group's leader.
    pub(crate) connected_since: [Option<Micros>; 4],
}

impl Server {
    pub(crate) fn new(services: usize) -> Self {
        Self {
            lanes: Default::default(),
            first: None,
            given: vec![None; services],
            connected_since: [None; 4],
        }
    }
}

/// A caching resolver.
pub(crate) struct Resolver {
    pub(crate) keeps_ttl: bool,
    /// By service: the sites of its answer, and when it forgets them.
    pub(crate) cache: Vec<(Vec<usize>, Micros)>,
}

impl Resolver {
    /// Two that keep TTLs, and one that does not.
    pub(crate) fn all(services: usize) -> Vec<Self> {
        let resolver = |keeps_ttl| Self { keeps_ttl, cache: vec![(Vec::new(), 0); services] };
        [true, true, false].map(resolver).into()
    }
}

impl World {
    /// Hands the view of a seat to its agent's DNS.
    pub(crate) fn publish(&mut self, seat: usize) -> Step {
        let seat = &self.seats[seat];
        self.fill_lane(seat.agent, seat.group, seat.view.answers.clone())
    }

    fn fill_lane(&mut self, agent: usize, group: usize, answers: Arc<Answers>) -> Step {
        let is_deaf = agent == 1 && self.now > 0 && self.is_sabotaged(ModelSabotage::DeafServer);
        let server = &mut self.servers[agent];
        if is_deaf || server.lanes[group].as_ref().is_some_and(|known| known.index >= answers.index)
        {
            return Ok(());
        }
        if group == 0 && self.now == 0 {
            server.first = Some(answers.clone());
        }
        server.lanes[group] = Some(answers);
        (0..self.catalogue.services.len())
            .try_for_each(|service| self.compile(agent, group, service))
    }

    /// Takes a service's answer from a lane, unless the agent has one of a later owner.
    fn compile(&mut self, agent: usize, group: usize, service: usize) -> Step {
        let offered = &self.catalogue.services[service];
        let (name, server) = (&offered.spec.dns.name, &self.servers[agent]);
        let Some(lane) = &server.lanes[group] else { return Ok(()) };
        let Some(epoch) = lane.names.get(name).map(|data| data.epoch.0) else {
            // Only the database is ever deleted.
            let given = &mut self.servers[agent].given[service];
            given.take_if(|given| self.database.is_some() && given.group == group);
            return Ok(());
        };
        let owner_epoch = lane.owners.get(&apex(offered.zone)).map_or(0, |owner| owner.epoch);
        if server.given[service].as_ref().is_some_and(|known| known.owner_epoch > owner_epoch) {
            return Ok(());
        }
        let found = answer(lane, name, Kind::A, &Client::anybody(0));
        let sites = found.answers.iter().filter_map(|record| match record.data {
            AnswerData::Record(RecordData::A(ip)) => {
                self.catalogue.site_at(&Address::Ip(ip.into()))
            }
            _ => None,
        });
        let ttl = found.answers.first().map_or(0, |record| micros(record.ttl));
        let (code, sites, lease) = (found.code, sites.collect(), found.lease);
        let given = Given { group, owner_epoch, epoch, code, sites, ttl, lease };
        if server.given[service].as_ref() == Some(&given) {
            return Ok(());
        }
        self.check_answer(agent, service, &given)?;
        self.servers[agent].given[service] = Some(given);
        self.check_writers()
    }

    /// Starts an agent's DNS from its last-known-good files, which have all that it served.
    pub(crate) fn restart_server(&mut self, agent: usize) -> Step {
        let server = &mut self.servers[agent];
        match self.swarm.sabotage {
            Some(ModelSabotage::ForgottenAnswers) => server.given.fill(None),
            Some(ModelSabotage::OldAnswers) => server.lanes[0] = server.first.clone(),
            _ => {}
        }
        self.check_answering(agent)?;
        (0..self.catalogue.services.len()).try_for_each(|service| self.compile(agent, 0, service))
    }

    /// Lets each agent fetch the answers of foreign groups from any agent that it reaches.
    pub(crate) fn feed(&mut self) -> Step {
        for agent in 0..self.servers.len() {
            for group in 1..self.groups.len() {
                let lane = |one: usize| self.servers[one].lanes[group].as_ref();
                let known = lane(agent).map(|lane| lane.index);
                let reached = (0..self.servers.len()).filter(|one| self.net.linked(agent, *one));
                let newer = reached.filter_map(lane).find(|lane| Some(lane.index) > known).cloned();
                if let Some(answers) = newer.filter(|_| group != self.net.regions[agent] + 1) {
                    self.fill_lane(agent, group, answers)?;
                }
            }
        }
        Ok(())
    }

    /// The answer that a query gets from an agent now; `None` for silence and for SERVFAIL.
    pub(crate) fn answer_of(&self, agent: usize, service: usize) -> Option<&Given> {
        let given = self.servers[agent].given[service].as_ref().filter(|_| self.net.runs(agent))?;
        let seat =
            self.seats_of(agent).into_iter().find(|seat| self.seats[*seat].group == given.group);
        let holds = |lease| seat.is_some_and(|seat| self.holds_lease(seat, lease));
        (given.code == Code::NoError && given.lease.is_none_or(holds)).then_some(given)
    }

    /// Lets each resolver answer a client for one service, from its cache or from any agent.
    pub(crate) fn resolve(&mut self) -> Step {
        for resolver in 0..self.resolvers.len() {
            let service = self.dice.random_range(0..self.catalogue.services.len());
            if self.now >= self.resolvers[resolver].cache[service].1 {
                let agent = self.dice.random_range(0..self.servers.len());
                let Some(given) = self.answer_of(agent, service) else { continue };
                let least = if self.resolvers[resolver].keeps_ttl { 0 } else { STUBBORN };
                self.resolvers[resolver].cache[service] =
                    (given.sites.clone(), self.now + given.ttl.max(least));
            }
            self.count_client(resolver, service);
        }
        self.check_writers()
    }
}
