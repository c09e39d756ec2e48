//! Predicts how long pacing and limits delay a round if every endpoint hangs at once.
//!
//! It counts all declared targets, including those that share a probe or that other observers
//! check, so the result is an upper bound.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_failover::recovery_time::{ProbeDelay, ProbeLimit};
use holdfast_types::spec::{Address, Check, CheckKind, Service};

use crate::admission::{AGENT_BURST, HOST_BURST, Tenant, max_slots_per_namespace};
use crate::concurrency_limit::{Lane, QUEUES, queue_index_for_interval};
use crate::descriptors::{Descriptors, sockets_per_probe};
use crate::pacer::Pacing;
use crate::scheduler::SchedulerConfig;

/// The most probes of one round.
const MAX_PROBES_PER_ROUND: usize = 4;

/// What a set of services asks of a scheduler's limits.
#[derive(Debug)]
pub struct ProbeDemand {
    config: SchedulerConfig,
    descriptors: Descriptors,
    hosts: BTreeMap<Address, ProbeLoad>,
    targets: ProbeLoad,
    sockets: ProbeLoad,
    kept_connections: usize,
}

/// The first probes that compete for one limit.
#[derive(Debug, Clone, Copy, Default)]
struct ProbeLoad {
    slots: usize,
    longest_timeout: Duration,
    first_tenant: Option<Tenant>,
    is_shared: bool,
    uses_queue: [bool; QUEUES],
}

impl ProbeLoad {
    fn add(&mut self, tenant: Tenant, check: &Check, slots: usize) {
        self.slots += slots;
        self.uses_queue[queue_index_for_interval(check.interval)] = true;
        self.longest_timeout = self.longest_timeout.max(check.timeout);
        self.is_shared |= *self.first_tenant.get_or_insert(tenant) != tenant;
    }

    /// Returns how often the slots turn over before a waiting probe starts; 0 if none waits.
    fn slot_cycles_before_start(&self, size: usize, taken: usize) -> u32 {
        let size = if self.is_shared { max_slots_per_namespace(size) } else { size };
        let usable = Lane::Slow.slot_quota(size).saturating_sub(taken).max(1);
        if self.slots * MAX_PROBES_PER_ROUND <= usable {
            return 0;
        }
        let queues = self.uses_queue.iter().filter(|used| **used).count();
        u32::try_from((self.slots * queues).div_ceil(usable)).unwrap_or(u32::MAX)
    }
}

impl ProbeDemand {
    /// Counts the targets of `services`, for a scheduler in this process.
    pub fn of<'a>(config: SchedulerConfig, services: impl Iterator<Item = &'a Service>) -> Self {
        let mut demand = Self {
            config,
            descriptors: Descriptors::of_process(),
            hosts: BTreeMap::new(),
            targets: ProbeLoad::default(),
            sockets: ProbeLoad::default(),
            kept_connections: 0,
        };
        for service in services {
            let tenant = Tenant::of(service.id.namespace());
            for (check, address) in targets(service) {
                demand.targets.add(tenant, check, 1);
                demand.sockets.add(tenant, check, sockets_per_probe(&address) as usize);
                demand.hosts.entry(address).or_default().add(tenant, check, 1);
                demand.kept_connections += usize::from(keeps_connection(check));
            }
        }
        demand
    }

    /// Assumes this limit of open files instead of the process's.
    #[must_use]
    pub fn with_open_file_limit(self, limit: usize) -> Self {
        Self { descriptors: Descriptors(limit), ..self }
    }

    /// Returns the longest delay of a round of any check that decides a service's health.
    pub fn delay(&self, service: &Service) -> ProbeDelay {
        let required = targets(service).filter(|(check, _)| check.is_required());
        let delays = required.map(|(check, address)| self.estimate_probe_delay(check, &address));
        delays.max_by_key(|delay| delay.per_round).unwrap_or_default()
    }

    fn estimate_probe_delay(&self, check: &Check, address: &Address) -> ProbeDelay {
        let host = self.hosts.get(address).copied().unwrap_or_default();
        let is_paced = host.slots > HOST_BURST || self.targets.slots > AGENT_BURST;
        let pacing = if is_paced {
            Pacing::for_regular_round(check.interval).period
        } else {
            Duration::ZERO
        };

        let kept = self.kept_connections.min(self.descriptors.spares());
        let of_host = host.slot_cycles_before_start(self.config.per_host, 0);
        let of_agent = self.targets.slot_cycles_before_start(self.config.max_concurrency, 0);
        let of_files = self.sockets.slot_cycles_before_start(self.descriptors.max_sockets(), kept);
        let of_all = of_agent.max(of_files);
        let limit = match of_host.max(of_all) {
            0 => return ProbeDelay { per_round: pacing, limit: None },
            most if most == of_files => ProbeLimit::OpenFiles,
            most if most == of_agent => ProbeLimit::MaxConcurrency,
            _ => ProbeLimit::PerHost,
        };
        // A probe holds its host's slot while it waits for the other limits.
        let turnovers = of_host.max(1).saturating_mul(of_all.max(1));
        let timeout = if of_all == 0 { host.longest_timeout } else { self.targets.longest_timeout };
        ProbeDelay { per_round: pacing + timeout.saturating_mul(turnovers), limit: Some(limit) }
    }
}

/// Returns each probed check of a service with each address that it probes.
fn targets(service: &Service) -> impl Iterator<Item = (&Check, Address)> {
    let probed = service.checks.iter().filter(|it| !matches!(it.kind, CheckKind::Heartbeat(_)));
    probed.flat_map(|check| {
        let endpoints = service.endpoints();
        endpoints.map(move |(_, endpoint)| (check, check.subject(endpoint).probed().0.clone()))
    })
}

fn keeps_connection(check: &Check) -> bool {
    match &check.kind {
        CheckKind::Http(http) => http.watch_connection || http.reuse_connection,
        CheckKind::Tcp(tcp) => tcp.watch_connection,
        _ => false,
    }
}
