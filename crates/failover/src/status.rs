//! The published status of services, endpoints, checks and agents.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::{
    AgentId, AgentName, BootId, CheckName, EndpointName, Epoch, RegionName, ResourceName,
};
use holdfast_types::spec::{AddressFamily, CheckKind, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::{Selection, Step};
use crate::delivery::Delivery;
use crate::flapping::Flaps;
use crate::host_names::Hosts;
use crate::opinions::CountedOpinions;
use crate::placement::Guidance;
use crate::propagation::Convergence;
use crate::quorum::{Tally, Verdict};
use crate::region_health::{RegionSight, sights};
use crate::registration::{EndpointLease, without_leased};
use crate::reroute::Rerouting;
use crate::sample::EndpointRole;
use crate::selection::Blocked;
use crate::shadow::ShadowComparison;
use crate::ttl::Ttl;
use crate::writer_lease::Authorization;
use crate::{capacity, combine};

/// State of one check of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckStatus {
    /// Name of the check.
    pub check: CheckName,
    /// Mark that observers send with their opinions on this check.
    pub fingerprint: u64,
    /// Verdict under this check, which may be a held one.
    pub verdict: Verdict,
    /// Count of the opinions.
    pub tally: Arc<Tally>,
    /// Opinions of the observers.
    pub opinions: CountedOpinions,
    /// Observers that have signed their opinion of down.
    pub signed_by: Vec<AgentId>,
    /// Comparison with the endpoint's health, for a shadow check.
    pub comparison: Option<Box<ShadowComparison>>,
    /// Share of recent probes that failed for a quorum of observers; 0 until it reaches 15 %.
    pub failure_percent: u8,
    /// Unix time in seconds of the last heartbeat of a check with a durable TTL; otherwise 0.
    pub reported_at_secs: u32,
}

/// State of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointStatus {
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Verdict over the required checks.
    pub verdict: Verdict,
    /// `true` if too few opinions are fresh, so the last verdict is kept.
    pub stale: bool,
    /// `true` if some regions see the endpoint failing, but too few for a verdict.
    pub partial: bool,
    /// Time of the verdict's last change.
    pub since: Timestamp,
    /// State of each check.
    pub checks: Vec<CheckStatus>,
    /// Role on which the observers last agreed; only an endpoint that is up has one.
    pub role: Option<EndpointRole>,
    /// `true` if the endpoint was chosen for the read name.
    pub serves_reads: bool,
    /// Recent failures, at the last change of the verdict.
    pub flaps: Flaps,
    /// `true` if the endpoint is treated as down because too many of its probes fail.
    pub ejected: bool,
}

/// State of a service, with the explanation of its last decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// Shortest TTL of any answer, from the group's settings.
    pub ttl_floor: Duration,
    /// Declaration of the service.
    pub spec: Arc<Service>,
    /// Log index of the declaration's last change.
    pub revision: u64,
    /// Epoch of the service's answer.
    pub epoch: Epoch,
    /// Present selection.
    pub selection: Arc<Selection>,
    /// Time of the selection's last change.
    pub selected_at: Timestamp,
    /// Explanation of the last decision.
    pub steps: Arc<[Step]>,
    /// Time of the last decision.
    pub decided_at: Timestamp,
    /// Writer of an exclusive service, if it has one.
    pub authorization: Option<Arc<Authorization>>,
    /// Writer of an exclusive service, with its switchover.
    pub writer: Option<Arc<crate::writer::Writer>>,
    /// Move that a brake blocks, if any.
    pub blocked: Option<Box<Blocked>>,
    /// Times of the automatic moves within the window.
    pub moves: Vec<Timestamp>,
    /// State of each endpoint, ascending by name.
    pub endpoints: Vec<EndpointStatus>,
    /// TTL of the answers.
    pub ttl: Ttl,
    /// Result of the last change that was followed at name servers and resolvers.
    pub convergence: Option<Arc<Convergence>>,
    /// What plans, drills and safety rules keep of the service.
    pub guidance: Arc<Guidance>,
    /// Blind spots of regions, and the routes around them.
    pub rerouting: Arc<Rerouting>,
    /// Resolved addresses of the host-name endpoints.
    pub hosts: Hosts,
    /// Leases of the endpoints that are in the spec, but not in the manifest.
    pub leased: BTreeMap<EndpointName, EndpointLease>,
    /// `false` at a zone apex and with `dns.flatten`.
    pub allows_cname: bool,
    /// State at each DNS provider that writes the name.
    pub deliveries: Vec<Delivery>,
}

impl ServiceStatus {
    /// Returns the state of the endpoint of this name.
    pub fn endpoint(&self, name: &EndpointName) -> Option<&EndpointStatus> {
        let position = self.endpoints.binary_search_by(|it| it.endpoint.cmp(name)).ok()?;
        self.endpoints.get(position)
    }

    /// Returns the state at a provider, if that provider writes the name.
    pub fn delivery(&self, provider: &ResourceName) -> Option<&Delivery> {
        self.deliveries.iter().find(|it| it.provider == *provider)
    }

    /// Returns the longest time for which a resolver may cache an answer from before `now`.
    pub fn longest_ttl(&self, now: Timestamp) -> Duration {
        self.deliveries.iter().map(|it| it.ttl).fold(self.ttl.longest_at(now), Duration::max)
    }

    /// Returns the service as its manifest defines it, without leased endpoints.
    pub fn declared(&self) -> Arc<Service> {
        without_leased(&self.spec, &self.leased)
    }

    /// Returns `true` if the endpoint is a standby, and the service's name is meant for primaries.
    pub fn excludes_by_role(&self, endpoint: &EndpointStatus) -> bool {
        endpoint.role.is_some_and(EndpointRole::is_standby) && self.spec.follows_primary()
    }

    /// Returns `true` if the name is meant for primaries, and only standbys are up.
    pub fn lacks_primary(&self) -> bool {
        let best = self.endpoints.iter().filter_map(|one| one.role).min();
        best.is_some_and(EndpointRole::is_standby) && self.spec.follows_primary()
    }

    /// Returns `true` if the name gets SERVFAIL until the next writer is published.
    pub fn is_between_writers(&self) -> bool {
        self.authorization.as_ref().is_some_and(|grant| grant.active().is_none())
            || self.writer.as_ref().is_some_and(|writer| !writer.published)
    }

    /// Returns `true` if the checks say that an endpoint cannot serve, even if it is forced up.
    pub fn has_failed(&self, name: &EndpointName) -> bool {
        self.endpoint(name)
            .is_some_and(|one| one.verdict == Verdict::Down || self.excludes_by_role(one))
    }

    /// Returns the address family whose clients get no working address, unless all is down.
    pub fn failing_family(&self) -> Option<AddressFamily> {
        self.selection.failing_family(&self.spec, &self.hosts, |name| self.has_failed(name))
    }

    /// Returns `true` if an endpoint with an address of this family passes its checks.
    pub fn is_any_up(&self, family: AddressFamily) -> bool {
        let endpoints = self.spec.endpoints().map(|(_, endpoint)| endpoint);
        endpoints
            .filter(|endpoint| self.hosts.has(&endpoint.address, family))
            .filter_map(|endpoint| self.endpoint(&endpoint.name))
            .any(|endpoint| endpoint.verdict == Verdict::Up)
    }

    /// Returns how each region sees an endpoint; nothing if it has only heartbeats.
    pub fn sights(&self, endpoint: &EndpointStatus) -> Vec<RegionSight> {
        let is_probed = |status: &&CheckStatus| {
            let mut declared = self.spec.required_checks().filter(|it| it.name == status.check);
            declared.any(|check| !matches!(check.kind, CheckKind::Heartbeat(_)))
        };
        let probed = endpoint.checks.iter().filter(is_probed);
        let probed: Vec<_> = probed.map(|check| (&*check.tally, check.opinions.to_vec())).collect();
        sights(self.spec.failures_needed(), probed.iter().map(|(tally, all)| (*tally, &all[..])))
    }

    /// Returns the time until which an endpoint is flapping, which may be past.
    pub fn flapping_until(&self, endpoint: &EndpointStatus) -> Option<Timestamp> {
        endpoint.flaps.until(&self.spec.failover, endpoint.since)
    }

    /// Returns the share of its weight to which advisory checks limit an endpoint.
    pub fn weight_percent(&self, endpoint: &EndpointStatus) -> Option<u8> {
        let verdicts = endpoint.checks.iter().map(|one| (&one.check, one.verdict));
        combine::weight_percent(&self.spec, verdicts)
    }

    /// Returns how much of its part of a pool's capacity an endpoint provides, in percent.
    pub fn contribution(&self, name: &EndpointName) -> u8 {
        let place = self.endpoints.binary_search_by(|one| one.endpoint.cmp(name)).ok();
        let living = place.map(|at| &self.endpoints[at]).filter(|it| it.verdict != Verdict::Down);
        living.map_or(0, |one| self.weight_percent(one).unwrap_or(capacity::FULL))
    }

    /// Returns what the served endpoints can carry, in percent, if that is not all the traffic.
    pub fn shortage(&self) -> Option<u32> {
        let reported = &self.guidance.capacities;
        capacity::shortage_with_reported_capacities(&self.spec, &self.selection, reported, |name| {
            self.contribution(name)
        })
    }
}

/// An agent that the group has admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// Id of the agent.
    pub id: AgentId,
    /// Name of the agent.
    pub name: AgentName,
    /// Region of the agent.
    pub region: RegionName,
    /// `true` if the agent probes endpoints and counts in quorums.
    pub observer: bool,
    /// Boot that last sent a report; `None` while the agent is silent.
    pub heard: Option<BootId>,
}
