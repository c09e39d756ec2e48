//! Decides when a probe may start: the pacers and limits of its host, its scheduler and the process.
//!
//! Limits are always acquired in that order, so probes cannot deadlock.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use holdfast_failover::recovery_time::ProbeLimit;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::concurrency_limit::{ConcurrencyLimit, Lane, Permits};
use crate::congestion::Congestion;
use crate::pacer::{Pacer, Pacing, StartPermit};

/// Rounds that start at once at one host.
pub(crate) const HOST_BURST: usize = 16;
/// Rounds that one scheduler starts at once.
pub(crate) const AGENT_BURST: usize = 512;
/// From this many namespaces on, the shares of idle ones are dropped.
const MANY_NAMESPACES: usize = 1024;

/// Returns how many slots one namespace may use of a limit that it shares with others.
pub(crate) fn max_slots_per_namespace(size: usize) -> usize {
    size - size / 4
}

/// The hash of a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tenant(u64);

impl Tenant {
    pub(crate) fn of(namespace: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(namespace.as_bytes());
        Self(hasher.finish())
    }
}

/// The pacer and the limit of one host, or of one scheduler.
#[derive(Debug)]
pub(crate) struct AdmissionScope {
    name: ProbeLimit,
    pacer: Pacer,
    pub(crate) congestion: Congestion,
    targets: AtomicUsize,
    limit: ConcurrencyLimit,
    first_tenant: OnceLock<Tenant>,
    /// Empty until a second namespace has been seen.
    shares: Mutex<BTreeMap<Tenant, Arc<ConcurrencyLimit>>>,
}

impl AdmissionScope {
    pub(crate) fn new(name: ProbeLimit, size: usize, burst: usize) -> Self {
        Self {
            name,
            pacer: Pacer::new(burst),
            congestion: Congestion::new(burst),
            targets: AtomicUsize::new(0),
            limit: ConcurrencyLimit::new(size),
            first_tenant: OnceLock::new(),
            shares: Mutex::default(),
        }
    }

    pub(crate) fn set_target_count(&self, targets: usize) {
        self.targets.store(targets, Ordering::Relaxed);
    }

    /// Waits for a turn, as [`Pacer::wait`].
    pub(crate) async fn turn(&self, pacing: Pacing, due: Instant) -> Option<StartPermit<'_>> {
        self.pacer.wait(self.targets.load(Ordering::Relaxed), pacing, due).await
    }

    /// Returns a namespace's share of the limit; `None` while it is the only one.
    fn namespace_limit(&self, tenant: Tenant) -> Option<Arc<ConcurrencyLimit>> {
        let mut shares = self.shares.lock();
        if shares.is_empty() && *self.first_tenant.get_or_init(|| tenant) == tenant {
            return None;
        }
        if shares.len().is_multiple_of(MANY_NAMESPACES) && !shares.contains_key(&tenant) {
            shares.retain(|_, share| Arc::strong_count(share) > 1);
        }
        let new = || Arc::new(ConcurrencyLimit::new(max_slots_per_namespace(self.limit.size())));
        Some(shares.entry(tenant).or_insert_with(new).clone())
    }
}

/// Counts a target at its host until it is dropped.
#[derive(Debug)]
pub(crate) struct HostTargetCountGuard(Arc<AdmissionScope>);

impl HostTargetCountGuard {
    pub(crate) fn new(host: Arc<AdmissionScope>) -> Self {
        host.targets.fetch_add(1, Ordering::Relaxed);
        Self(host)
    }

    pub(crate) fn scope(&self) -> Arc<AdmissionScope> {
        self.0.clone()
    }
}

impl Drop for HostTargetCountGuard {
    fn drop(&mut self) {
        self.0.targets.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The limits that apply to the probes of one round.
#[derive(Debug)]
pub(crate) struct AdmissionLimits<'a> {
    /// The host and the scheduler, each with the share of the target's namespace.
    scopes: [(&'a AdmissionScope, Option<Arc<ConcurrencyLimit>>); 2],
    sockets: &'a ConcurrencyLimit,
    sockets_per_probe: u32,
}

impl<'a> AdmissionLimits<'a> {
    pub(crate) fn new(
        scopes: [&'a AdmissionScope; 2],
        tenant: Tenant,
        sockets: &'a ConcurrencyLimit,
        sockets_per_probe: u32,
    ) -> Self {
        let scopes = scopes.map(|scope| (scope, scope.namespace_limit(tenant)));
        Self { scopes, sockets, sockets_per_probe }
    }

    /// Returns each limit with its name and the number of slots that a probe takes.
    fn each(&self) -> [Option<(ProbeLimit, &ConcurrencyLimit, u32)>; 5] {
        let [(host, host_share), (agent, agent_share)] = &self.scopes;
        [
            host_share.as_deref().map(|share| (host.name, share, 1)),
            Some((host.name, &host.limit, 1)),
            agent_share.as_deref().map(|share| (agent.name, share, 1)),
            Some((agent.name, &agent.limit, 1)),
            Some((ProbeLimit::OpenFiles, self.sockets, self.sockets_per_probe)),
        ]
    }

    /// Takes the slots of a first probe. Errors: the limit that is full.
    pub(crate) fn try_acquire(&self, lane: Lane) -> Result<Permits<'_>, ProbeLimit> {
        let mut permits = Permits::new();
        for (name, limit, count) in self.each().into_iter().flatten() {
            limit.try_acquire(lane, count, &mut permits).ok_or(name)?;
        }
        Ok(permits)
    }

    /// Waits for the slots of a first probe.
    pub(crate) async fn acquire(&self, lane: Lane, queue: usize) -> Permits<'_> {
        let mut permits = Permits::new();
        for entry in self.each() {
            let Some((_, limit, count)) = entry else { continue };
            limit.acquire(lane, queue, count, &mut permits).await;
        }
        permits
    }

    /// Takes the slots of an overlapping probe, if every limit can spare them.
    pub(crate) fn try_acquire_spare(&self) -> Option<Permits<'_>> {
        if !self.each().into_iter().flatten().all(|(_, limit, _)| limit.has_spare_slots()) {
            return None;
        }
        self.try_acquire(Lane::Slow).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_leaves_a_quarter_of_the_slots_to_the_others() {
        let host = AdmissionScope::new(ProbeLimit::PerHost, 16, HOST_BURST);
        let agent = AdmissionScope::new(ProbeLimit::MaxConcurrency, 64, AGENT_BURST);
        let sockets = ConcurrencyLimit::new(64);
        let limits =
            |namespace| AdmissionLimits::new([&host, &agent], Tenant::of(namespace), &sockets, 1);
        let healthy = limits("healthy");
        let dark = limits("dark");
        let hanging = Vec::from_iter(std::iter::from_fn(|| dark.try_acquire(Lane::Quick).ok()));
        assert_eq!(hanging.len(), 12);
        assert_eq!(healthy.try_acquire(Lane::Quick).err(), None);
    }
}
