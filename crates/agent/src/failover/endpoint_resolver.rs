//! Resolves the host names of endpoints, and records their addresses in the log.
//!
//! An agent looks up the names that it maintains, and those that no fit agent does
//! ([`holdfast_failover::host_names`]). It shares the cache of its probes, so a name is queried as often as its
//! TTL asks for, and only a change is proposed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_consensus::Group;
use holdfast_failover::host_names::HostLookup;
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_probe::Prober;
use holdfast_state::{Actor, ActorKind, Command, View};
use holdfast_types::logic_version::CNAME_FLATTENING;
use holdfast_types::{AgentId, DnsName, ServiceId};
use holdfast_watch::ReceiverExt as _;
use tokio::time::sleep;

use crate::context::tasks::Tasks;

/// Time between two rounds of lookups.
const INTERVAL: Duration = Duration::from_millis(500);
/// Most lookups in one log entry.
const BATCH: usize = 64;

/// Starts to resolve the host names of a group's services.
pub(crate) fn begin(tasks: &Tasks, group: &Group, agent: AgentId, prober: Arc<dyn Prober>) {
    let (group, cancel) = (group.clone(), tasks.cancel_token());
    tasks.supervise("host_names", move || {
        let (group, prober, cancel) = (group.clone(), prober.clone(), cancel.clone());
        async move {
            tokio::select! {
                biased;
                () = cancel.cancelled() => {}
                () = run(&group, agent, &*prober) => {}
            }
        }
    });
}

async fn run(group: &Group, agent: AgentId, prober: &dyn Prober) {
    let mut views = group.steady_view();
    let (mut seen, mut named) = (Arc::<View>::default(), BTreeSet::<ServiceId>::new());
    loop {
        let view = views.current_and_update();
        for (id, _, now) in seen.services.differences(&view.services) {
            match now.is_some_and(|status| status.spec.host_names().next().is_some()) {
                true => named.insert(id.clone()),
                false => named.remove(id),
            };
        }
        seen = view;
        if let Some(own) =
            seen.agents.get(&agent).filter(|_| seen.answers.logic_version >= CNAME_FLATTENING)
        {
            let actor = Actor::new(ActorKind::Agent, own.name.to_string());
            for lookups in changes(&seen, &named, agent, prober).await.chunks(BATCH) {
                let command = Command::RecordAddresses { agent, lookups: lookups.to_vec() };
                if let Err(error) = group.propose(None, actor.clone(), command).await {
                    tracing::debug!(%error, "could not record the resolved addresses yet");
                    break;
                }
            }
        }
        sleep(INTERVAL).await;
        if named.is_empty() && views.changed().await.is_err() {
            // The group has ended on this agent, and the task is about to be cancelled.
            std::future::pending::<()>().await;
        }
    }
}

/// Looks up the names that are this agent's to record, and returns the results that are new.
async fn changes(
    view: &View,
    named: &BTreeSet<ServiceId>,
    agent: AgentId,
    prober: &dyn Prober,
) -> Vec<HostLookup> {
    let mut due: BTreeMap<&DnsName, Vec<&ServiceStatus>> = BTreeMap::new();
    let services = named.iter().filter_map(|id| view.services.get(id));
    for status in services.filter(|it| view.ownership.release_of(&it.spec.dns.name).is_none()) {
        for name in BTreeSet::from_iter(status.spec.host_names()) {
            let is_fit = |agent| is_fit(view, status, name, agent);
            let maintainer = status.hosts.0.get(name).and_then(|host| host.agent);
            if maintainer == Some(agent) || !maintainer.is_some_and(is_fit) && is_fit(agent) {
                due.entry(name).or_default().push(status);
            }
        }
    }
    let found = join_all(due.keys().map(|name| prober.resolve(name))).await;
    let mut changes = Vec::new();
    for ((name, services), addresses) in due.into_iter().zip(found) {
        for status in services.iter().filter(|it| it.hosts.after(agent, name, &addresses).is_some())
        {
            let service = status.spec.id.clone();
            changes.push(HostLookup { service, name: name.clone(), addresses: addresses.clone() });
        }
    }
    changes
}

/// Returns `true` if an agent probes, is heard, and does not find a host down that the quorum finds up.
fn is_fit(view: &View, status: &ServiceStatus, name: &DnsName, agent: AgentId) -> bool {
    let endpoints =
        status.spec.endpoints().filter(|(_, one)| one.address.host_name() == Some(name));
    let judged = endpoints.filter_map(|(_, one)| status.endpoint(&one.name));
    let checks = judged.filter(|one| one.verdict == Verdict::Up).flat_map(|one| &one.checks);
    let required = checks.filter(|check| status.spec.is_required(&check.check));
    let mut opinions = required.flat_map(|check| check.opinions.iter());
    view.agents.get(&agent).is_some_and(|known| known.observer && known.heard.is_some())
        && !opinions.any(|one| one.agent == agent && one.state == ObserverState::Down)
}
