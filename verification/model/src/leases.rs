//! Leases of exclusive services, as agents and guards hold them on clocks that drift.
//!
//! The core's `LeaseWatch`, `held_for` and `renew_every` decide all times. S6 is checked whenever a
//! holder gains a view or a lease, because only then can a second writer begin.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::writer_lease::{
    Authorization, LeaseHolder, LeaseWatch, RenewalLog, held_for, renew_every,
};
use holdfast_state::Command;
use rand::RngExt as _;

use crate::observing::micros;
use crate::world::{Due, Step, World, id_of};
use crate::{MS, Micros, ModelSabotage};

/// The pause before an acknowledgement or an expiry is sent again.
const RETRY: Micros = 200 * MS;

/// Who reads through a quorum.
#[derive(Clone, Copy)]
pub(crate) enum Holder {
    Agent { boot: u64 },
    Guard(usize),
}

/// The lease of a seat.
pub(crate) struct Lease {
    watch: LeaseWatch,
    renewals: RenewalLog,
    /// When the last confirmed read was sent, by the agent's clock.
    confirmed: Option<Duration>,
    renews_at: Micros,
    tells_at: Micros,
}

impl Lease {
    pub(crate) fn new(agent: usize) -> Self {
        Self {
            watch: LeaseWatch::new(id_of(agent)),
            renewals: RenewalLog::default(),
            confirmed: None,
            renews_at: 0,
            tells_at: 0,
        }
    }
}

/// `holdfast guard` at one site.
pub(crate) struct Guard {
    site: usize,
    pace: u64,
    /// When the read was sent that showed its grant, and the lease of that grant.
    holds: Option<(Duration, Duration)>,
    /// When its newest answered read was sent.
    asked: Duration,
    renews_at: Micros,
}

impl World {
    pub(crate) fn post_guards(&mut self) {
        for site in 0..self.catalogue.sites.len() {
            if self.catalogue.services[self.catalogue.sites[site].service].spec.is_exclusive() {
                let pace = self.draw_pace();
                self.guards.push(Guard {
                    site,
                    pace,
                    holds: None,
                    asked: Duration::ZERO,
                    renews_at: 0,
                });
            }
        }
    }

    fn uptime(&self, agent: usize) -> Duration {
        let process = &self.processes[agent];
        Duration::from_micros((self.now - process.started) * process.pace / 100)
    }

    fn clock_of(&self, guard: &Guard) -> Duration {
        Duration::from_micros(self.now * guard.pace / 100)
    }

    /// Returns `true` if the seat may answer a name with this lease.
    pub(crate) fn holds_lease(&self, seat: usize, lease: Duration) -> bool {
        let now = self.uptime(self.seats[seat].agent);
        let is_stopped = self.is_sabotaged(ModelSabotage::StoppedClocks);
        self.seats[seat]
            .lease
            .confirmed
            .is_some_and(|sent| is_stopped || now < sent + held_for(lease))
    }

    /// The sites whose guards let them write.
    pub(crate) fn writers(&self) -> impl Iterator<Item = usize> {
        let writes = |guard: &&Guard| {
            guard.holds.is_some_and(|(sent, lease)| self.clock_of(guard) < sent + held_for(lease))
        };
        self.guards.iter().filter(writes).map(|guard| guard.site)
    }

    fn renewal_pause(&self) -> Micros {
        micros(renew_every(Duration::from_millis(self.swarm.lease_ms)))
    }

    /// Sends a read through a seat. Returns `false` if no leader with a majority is reached.
    fn read(&mut self, holder: Holder, seat: usize, sent: Duration) -> bool {
        let Some(way) = self.time_to_leader(seat) else { return false };
        let group = &self.groups[self.seats[seat].group];
        let (leader, upto) = (group.leader, group.committed());
        let wait =
            2 * way + self.majority_round_trip(leader) + self.net.lag(self.seats[seat].agent);
        self.after(wait, Due::Read { holder, seat, sent, upto });
        let holder = match holder {
            Holder::Agent { .. } => LeaseHolder::Agent(id_of(self.seats[seat].agent)),
            Holder::Guard(guard) => {
                let target = &self.catalogue.sites[self.guards[guard].site].target;
                LeaseHolder::Guard(target.service.clone(), target.endpoint.clone())
            }
        };
        self.record_renewal(leader, holder);
        true
    }

    pub(crate) fn record_renewal(&mut self, leader: usize, holder: LeaseHolder) {
        let now = self.uptime(self.seats[leader].agent);
        self.seats[leader].lease.renewals.record(holder, now);
    }

    /// Takes the answer to a read.
    pub(crate) fn renew(
        &mut self,
        holder: Holder,
        seat: usize,
        sent: Duration,
        upto: usize,
    ) -> Step {
        let agent = self.seats[seat].agent;
        if self.way_to_leader(seat).is_none() {
            return Ok(());
        }
        self.learn(seat, upto)?;
        match holder {
            Holder::Agent { boot } if boot != self.processes[agent].boot => {}
            Holder::Agent { .. } => {
                let confirmed = &mut self.seats[seat].lease.confirmed;
                *confirmed = Some(sent).max(*confirmed);
            }
            Holder::Guard(guard) => self.tell_guard(guard, seat, sent),
        }
        self.check_writers()
    }

    fn tell_guard(&mut self, place: usize, seat: usize, sent: Duration) {
        let guard = &mut self.guards[place];
        if sent < guard.asked {
            return;
        }
        let target = &self.catalogue.sites[guard.site].target;
        let grant = self.seats[seat].view.authorizations.get(&target.service);
        let own = grant.map(Arc::as_ref).filter(|grant| grant.holder.endpoint == target.endpoint);
        let active = own.filter(|grant| grant.active().is_some());
        (guard.asked, guard.holds) = (sent, active.map(|grant| (sent, grant.lease)));
        if let Some(Authorization { epoch, withdrawal: Some(_), .. }) = own {
            let (service, endpoint) = (target.service.clone(), target.endpoint.clone());
            self.submit(seat, Command::ReleaseAuthorization { service, endpoint, epoch: *epoch });
        }
    }

    /// Lets each guard that is due ask an agent that it reaches, of a group that has its service.
    pub(crate) fn tend_guards(&mut self) {
        for place in 0..self.guards.len() {
            let Guard { site, renews_at, .. } = self.guards[place];
            if self.now < renews_at {
                continue;
            }
            let seat = self.dice.random_range(0..self.seats.len());
            let (asked, service) = (&self.seats[seat], &self.catalogue.sites[site].target.service);
            let is_reached = self.net.meets(asked.agent, site) != crate::net::Meets::Silence;
            let sent = self.clock_of(&self.guards[place]);
            if is_reached
                && asked.view.services.contains_key(service)
                && self.read(Holder::Guard(place), seat, sent)
            {
                self.guards[place].renews_at = self.now + self.renewal_pause();
            }
        }
    }

    /// Shows the seat's watch its new view.
    pub(crate) fn watch_withdrawals(&mut self, place: usize) {
        let now = self.uptime(self.seats[place].agent);
        let seat = &mut self.seats[place];
        seat.lease.watch.see(&seat.view.authorizations, seat.view.members_left, now);
    }

    /// Renews the seat's lease, acknowledges withdrawals, and reports their expiry if it leads.
    pub(crate) fn tend_lease(&mut self, seat: usize) {
        if self.seats[seat].view.authorizations.is_empty() {
            return;
        }
        let (agent, group) = (self.seats[seat].agent, self.seats[seat].group);
        let (now, boot) = (self.uptime(agent), self.processes[agent].boot);
        if self.now >= self.seats[seat].lease.renews_at
            && self.read(Holder::Agent { boot }, seat, now)
        {
            self.seats[seat].lease.renews_at = self.now + self.renewal_pause();
        }
        let lease = &mut self.seats[seat].lease;
        if self.groups[group].leader == seat && self.groups[group].led_since.is_some() {
            let term = self.groups[group].term;
            lease.renewals.record_election_win(term, now);
            if lease.watch.needs_renewal_ages() {
                lease.watch.apply_renewal_ages(&lease.renewals.ages(term, now), now);
            }
        }
        if self.now < lease.tells_at {
            return;
        }
        let (expired, seen) = (lease.watch.to_expire(now), lease.watch.to_acknowledge(now));
        let command = if self.groups[group].leader == seat && !expired.is_empty() {
            Command::ExpireLeases { grants: expired }
        } else if !seen.is_empty() {
            Command::AcknowledgeWithdrawals { agent: id_of(agent), grants: seen }
        } else {
            return;
        };
        lease.tells_at = self.now + RETRY + 2 * self.swarm.round_trip_ms * MS;
        self.submit(seat, command);
    }
}
