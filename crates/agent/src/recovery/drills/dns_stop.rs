//! DNS drill: the target agent ignores clients' queries for the duration of a lease.
//!
//! A renewal needs the other voters' confirmation, as in a partition drill, and an answer from
//! another name server of each zone. The DNS server compares the lease with the clock itself, so it
//! resumes even if this task hangs.

use std::collections::BTreeSet;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use holdfast_dns::AnswersSource;
use holdfast_failover::answers::ZoneAnswers;
use holdfast_state::View;
use holdfast_types::DnsName;
use holdfast_types::spec::Zone;
use holdfast_watch::WatchExt as _;
use tokio::time::Instant;

use super::DrillRunner;
use super::partition::{Grant, LeasedFault, hold};

/// Zones whose name servers are queried at the same time.
const CONCURRENT_ZONES: usize = 16;

impl LeasedFault for AnswersSource {
    fn set(&self, until: Option<Instant>) {
        self.suspend_until(until);
    }

    fn is_active(&self) -> bool {
        self.is_suspended()
    }
}

/// Stops this agent's DNS whenever a drill names it.
pub(super) struct DnsOutageInjector {
    pub(super) runner: Arc<DrillRunner>,
    pub(super) answers: AnswersSource,
}

impl DnsOutageInjector {
    /// Runs until it is cancelled.
    pub(super) async fn run(self: Arc<Self>) {
        let mut last = 0;
        while let Some((run, end)) = self.await_next_drill_run(last).await {
            last = run;
            tracing::warn!(run, "a drill stops DNS on this agent while other name servers answer");
            let has_warned = AtomicBool::new(false);
            hold(&self.answers, end, || self.renew(run, &has_warned)).await;
            self.answers.suspend_until(None);
            tracing::info!(run, "the drill no longer stops DNS on this agent");
        }
        std::future::pending::<()>().await;
    }

    /// Waits for a run after `last` that names this agent, and returns it with its latest end.
    async fn await_next_drill_run(&self, last: u64) -> Option<(u64, Instant)> {
        let names_this_agent = |view: &Arc<View>| {
            view.drills.running().is_some_and(|run| {
                run.id > last
                    && run.is_in_force()
                    && run.spec.fault.dns.as_ref() == Some(&self.runner.name)
            })
        };
        let mut views = self.runner.group.steady_view();
        let view = views.wait_for(names_this_agent).await.ok()?;
        view.drills.running().map(|run| (run.id, Instant::now() + run.spec.duration.0))
    }

    async fn renew(&self, run: u64, has_warned: &AtomicBool) -> Grant {
        let (grant, dependent) =
            tokio::join!(self.runner.ask_for_lease(run), self.zone_served_only_here());
        let Some(zone) = dependent.filter(|_| grant != Grant::Over) else { return grant };
        if !has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(run, %zone,
                "this agent serves DNS despite the drill, because no other name server of the zone \
                 answers; check the zone's name_servers and this agent's probe.allow");
        }
        Grant::Needed
    }

    /// Returns a zone for which no other name server answers.
    async fn zone_served_only_here(&self) -> Option<DnsName> {
        let zones = self.zones_to_check();
        for chunk in zones.chunks(CONCURRENT_ZONES) {
            let checks: Vec<_> =
                chunk.iter().map(|it| self.is_served_elsewhere(&it.zone)).collect();
            let results = join_all(checks).await;
            if let Some(failed) = results.iter().position(|is_served| !is_served) {
                return Some(chunk[failed].zone.name.clone());
            }
        }
        None
    }

    /// Returns each zone with secondaries, and one zone for each other set of name servers.
    ///
    /// An agent serves all zones of a group or none, whereas a secondary can lose a single zone.
    fn zones_to_check(&self) -> Vec<Arc<ZoneAnswers>> {
        let groups = self.answers.groups().into_iter();
        let mut zones = Vec::new();
        for view in groups.filter_map(|group| self.answers.of_group(group)?.current()) {
            let mut checked = BTreeSet::new();
            for served in view.answers().zones.values() {
                let servers = served.zone.name_servers.iter();
                let servers: Vec<_> = servers
                    .map(|it| (&it.addresses, it.addresses.is_empty().then_some(&it.name)))
                    .collect();
                if served.zone.transfer.has_secondaries() || checked.insert(servers) {
                    zones.push(Arc::clone(served));
                }
            }
        }
        zones
    }

    async fn is_served_elsewhere(&self, zone: &Zone) -> bool {
        let monitor = &self.runner.outside;
        let servers = monitor.servers_of(zone).await;
        let (own, others): (Vec<_>, Vec<_>) =
            servers.into_iter().partition(|server| self.is_local_address(server.address.ip()));
        // Behind NAT, one of the servers that answer may be this agent.
        let required = if own.is_empty() && !self.answers.is_suspended() { 2 } else { 1 };
        let mut queries = FuturesUnordered::new();
        for target in others {
            if own.iter().all(|it| it.server != target.server) {
                queries.push(async move {
                    monitor.is_serving(target.address, &zone.name).await.then_some(target.server)
                });
            }
        }
        let mut serving = BTreeSet::new();
        while let Some(server) = queries.next().await {
            serving.extend(server.flatten());
            if serving.len() >= required {
                return true;
            }
        }
        false
    }

    /// Returns `true` if this agent advertises an address, or its host has it.
    fn is_local_address(&self, address: IpAddr) -> bool {
        let advertised = self.runner.group.view().current().dns_addresses.clone();
        advertised.get(&self.runner.peers.me()).is_some_and(|own| own.contains(&address))
            || UdpSocket::bind((address, 0)).is_ok()
    }
}
