//! The database servers: their failures, their guards, and the commits of their clients.
//!
//! A client tries every server at every step, whatever DNS answers.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_failover::writer_lease::{LeaseHolder, held_for};
use holdfast_state::{Actor, ActorKind, Command, View};
use holdfast_types::spec::{Address, Service};
use rand::RngExt as _;

use super::impairments::Impairment;
use super::{Database, QuorumRead};
use crate::ModelSabotage;

/// How a database server is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerCondition {
    /// It runs and can be reached.
    Running,
    /// It refuses connections, and restarts in its former role.
    Crashed,
    /// It runs, and only its local clients reach it.
    Isolated,
}

#[derive(Debug)]
pub(super) struct Server {
    pub(super) address: Address,
    pub(super) condition: ServerCondition,
    changes_at: Duration,
    /// Its impairment, and when that ends.
    pub(super) impairment: Option<(Impairment, Duration)>,
    is_reached: bool,
    pub(super) is_primary: bool,
    /// The server from which it replicates.
    pub(super) upstream: Option<usize>,
    /// The standbys for which its commits wait.
    pub(super) synchronous: BTreeSet<usize>,
    /// Number of the last acknowledged commit that it has.
    pub(super) commits: u64,
    /// Highest epoch of a call that has changed it.
    pub(super) epoch: u64,
    /// Epoch of its newest grant.
    pub(super) grant: u64,
    lease_ends_at: Duration,
    /// Times of the forced switchovers to it that were not refused, and so permit a loss of data.
    pub(super) forced_at: Vec<Duration>,
}

impl Server {
    /// Returns a primary and its synchronous standbys.
    pub(super) fn all(service: &Service) -> Vec<Self> {
        let servers = service.endpoints().enumerate().map(|(place, (_, endpoint))| Self {
            address: endpoint.address.clone(),
            condition: ServerCondition::Running,
            changes_at: Duration::ZERO,
            impairment: None,
            is_reached: true,
            is_primary: place == 0,
            upstream: (place > 0).then_some(0),
            synchronous: (1..service.pools.len()).filter(|_| place == 0).collect(),
            commits: 0,
            epoch: 0,
            grant: 0,
            lease_ends_at: Duration::ZERO,
            forced_at: Vec::new(),
        });
        servers.collect()
    }

    pub(super) fn is_reachable(&self) -> bool {
        self.condition == ServerCondition::Running && self.is_reached
    }
}

impl Database {
    pub(super) fn server_at(&self, address: &str) -> Option<usize> {
        self.servers.iter().position(|server| server.address.to_string() == address)
    }

    pub(super) fn change_conditions(&mut self) {
        for place in 0..self.servers.len() {
            let Server { condition, changes_at, .. } = self.servers[place];
            let (next, longest) = if condition != ServerCondition::Running {
                if self.has_faults() && self.now < changes_at {
                    continue;
                }
                (ServerCondition::Running, 0)
            } else if self.has_faults() && self.dice.random_ratio(1, 500) {
                let failures = [ServerCondition::Crashed, ServerCondition::Isolated];
                (self.pick(&failures), self.pick(&[5000, 10_000, 15_000, 70_000]))
            } else {
                continue;
            };
            self.servers[place].changes_at = self.within(longest);
            self.servers[place].condition = next;
            self.note(&format!("server {next:?}").to_lowercase(), place);
        }
        if self.sabotage == Some(ModelSabotage::ReadOnlyWriter)
            && self.has_begun
            && !self.has_faults()
        {
            self.servers.iter_mut().for_each(|server| server.is_primary = false);
        }
    }

    /// Returns the guard that may take a lease from a read of this view, for the leader's record.
    pub fn renewing_guard(&self, view: &View, reached: [bool; 3]) -> Option<LeaseHolder> {
        let holder = view.authorizations.get(&self.manifest.id)?.active()?;
        let place = self.servers.iter().position(|server| server.address == holder.address)?;
        let condition = self.servers[place].condition;
        let is_silent = matches!(condition, ServerCondition::Crashed | ServerCondition::Isolated);
        let guard = LeaseHolder::Guard(self.manifest.id.clone(), holder.endpoint.clone());
        (reached[place] && !is_silent).then_some(guard)
    }

    /// Lets some guards renew or release their leases. Their clocks are 1 % slow.
    pub(super) fn run_guards(&mut self, read: QuorumRead<'_>) {
        let grant = read.view.authorizations.get(&self.manifest.id);
        for (server, is_reached) in self.servers.iter_mut().zip(read.reached) {
            server.is_reached = is_reached;
            let own = grant.filter(|grant| grant.holder.address == server.address);
            let active = own.filter(|it| it.active().is_some() && it.epoch.0 >= server.grant);
            if !self.setup.is_guarded {
                server.grant = active.map_or(server.grant, |grant| grant.epoch.0);
                continue;
            }
            let is_due = server.lease_ends_at < self.now + Duration::from_secs(1);
            if !server.is_reachable() || !(active.is_some() && is_due || self.dice.random()) {
                continue;
            }
            // When a grant ends, the guard restarts the server as a standby.
            server.is_primary &=
                server.grant == 0 || active.is_some_and(|grant| grant.epoch.0 == server.grant);
            server.lease_ends_at = Duration::ZERO;
            if let Some(grant) = active {
                server.grant = grant.epoch.0;
                server.lease_ends_at = read.sent + held_for(grant.lease) * 100 / 99;
            } else if let Some(grant) = own.filter(|it| it.withdrawal.iter().any(|it| it.endpoint))
            {
                let (service, endpoint) = (self.manifest.id.clone(), grant.holder.endpoint.clone());
                let release =
                    Command::ReleaseAuthorization { service, endpoint, epoch: grant.epoch };
                let guard = Actor::new(ActorKind::Workload, grant.holder.endpoint.as_str());
                self.proposals.push((guard, release));
            }
        }
    }

    pub(super) fn has_lease(&self, place: usize) -> bool {
        !self.setup.is_guarded || self.now < self.servers[place].lease_ends_at
    }

    pub(super) fn accepts_writes(&self, place: usize) -> bool {
        let server = &self.servers[place];
        server.is_primary && server.condition != ServerCondition::Crashed && self.has_lease(place)
    }

    pub(super) fn can_commit(&self, place: usize) -> bool {
        let runs = |place: usize| self.servers[place].condition == ServerCondition::Running;
        let confirms = |standby: &usize| {
            runs(place)
                && runs(*standby)
                && self.servers[*standby].upstream == Some(place)
                && self.can_replicate(place, *standby)
        };
        self.accepts_writes(place)
            && self.can_store(place)
            && self.servers[place].synchronous.iter().all(confirms)
    }

    /// Returns `true` if a server is a writer for L6. Plans do not manage standbys, so there a
    /// commit may wait for one.
    pub(super) fn is_available(&self, place: usize) -> bool {
        self.servers[place].is_reachable()
            && (self.can_commit(place) || self.setup.has_plans && self.accepts_writes(place))
    }

    /// S6 and S15: one server at most accepts writes, and it has every acknowledged commit.
    pub(super) fn commit(&mut self) -> Result<(), String> {
        let writers: Vec<_> =
            (0..self.servers.len()).filter(|it| self.accepts_writes(*it)).collect();
        let place = match writers[..] {
            [] => return Ok(()),
            [place] => place,
            _ => return Err(format!("S6: servers {writers:?} accept writes; {}", self.belief)),
        };
        let (last, writer) = self.acknowledged;
        let Server { commits, ref forced_at, .. } = self.servers[place];
        if commits < last && forced_at.is_empty() {
            return Err(format!(
                "S15: server {place} accepts writes with {commits} of {last} commits; {}",
                self.belief
            ));
        }
        if !self.can_commit(place) {
            return Ok(());
        }
        if commits < last {
            self.note("forced losses", place);
        }
        if place != writer {
            self.note("writer changes", place);
        }
        self.acknowledged = (last + 1, place);
        let mut holders = self.servers[place].synchronous.clone();
        holders.retain(|_| self.sabotage != Some(ModelSabotage::LostReplication));
        for holder in holders.into_iter().chain([place]) {
            self.servers[holder].commits = last + 1;
        }
        Ok(())
    }

    /// Makes a server a synchronous standby of a primary, and discards what only it has.
    pub(super) fn rejoin(&mut self, standby: usize, primary: usize) {
        let commits = self.servers[primary].commits;
        self.servers[primary].synchronous.insert(standby);
        let server = &mut self.servers[standby];
        (server.is_primary, server.upstream, server.commits) = (false, Some(primary), commits);
        server.synchronous.clear();
    }
}
