//! Runs one reconciler for each `DnsProvider` while this agent leads.
//!
//! A term's reconcilers start from a view that has the term's first entry, and with it every
//! decision of former leaders. They end with the term or the quorum.

mod clients;
mod deliveries;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_dns::beside_other_tasks;
use holdfast_failover::delivery::OVERDUE_AFTER;
use holdfast_failover::pauses::pauses_of;
use holdfast_ops::resource::{DnsProvider, ResourceKind};
use holdfast_providers::{DeliveryOutcomes, Desired, NameStatus, Router, Status};
use holdfast_state::View;
use holdfast_types::logic_version::PROVIDER_DELIVERY;
use holdfast_types::spec::Service;
use holdfast_types::time::millis;
use holdfast_types::{AgentId, DnsName, ResourceName};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::pb::v1 as pb;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

pub(crate) use self::clients::ProviderClients;
use self::clients::{ProviderRequestRelays, ProviderRevision, provider_resource_key};
use crate::context::peers::Peers;
use crate::context::{AgentContext, leads};

/// Pause before a provider whose secret or settings are unusable is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// The providers that this agent keeps in sync. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Providers(Arc<Mutex<BTreeMap<ResourceName, Running>>>);

/// One reconciler, which ends when this is dropped.
#[derive(Debug)]
struct Running {
    scope: ReconcilerScope,
    desired: watch::Sender<Desired>,
    status: watch::Receiver<Status>,
    relay: watch::Receiver<Option<AgentId>>,
    alert_after: Duration,
    task: AbortHandle,
}

/// What a reconciler works on. A change restarts it.
#[derive(Debug, Clone, PartialEq)]
struct ReconcilerScope {
    term: u64,
    revision: ProviderRevision,
    spec: DnsProvider,
    subzones: Vec<DnsName>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone)]
struct ProviderSync {
    group: Group,
    peers: Peers,
    clients: Arc<ProviderClients>,
    providers: Providers,
}

/// Starts the task. Only the global group has providers.
pub(crate) fn begin(
    context: &AgentContext,
    peers: Peers,
    clients: Arc<ProviderClients>,
) -> Providers {
    let providers = Providers::default();
    if context.global.is_none() {
        let group = context.group.clone();
        let sync = ProviderSync { group, peers, clients, providers: providers.clone() };
        context.tasks.run("dns-providers", sync, ProviderSync::run);
    }
    providers
}

impl ProviderSync {
    async fn run(self) {
        let mut views = self.group.view();
        let mut statuses = self.group.status();
        let mut tasks = JoinSet::new();
        let mut seen = views.current();
        let mut last_term = None;
        self.providers.0.lock().clear();
        loop {
            let view = views.current_and_update();
            let term = statuses.read_and_update(|status| {
                let has_begun = view.term == Some((status.term, self.peers.me()));
                (leads(status) && has_begun).then_some(status.term)
            });
            let is_new_term = std::mem::replace(&mut last_term, term) != term;
            let is_changed = seen
                .resources
                .differences(&view.resources)
                .any(|(key, ..)| key.kind == ResourceKind::DnsProvider);
            let have_pauses_changed = seen.pause != view.pause || seen.pauses != view.pauses;
            if let Some(term) = term {
                let mut running = self.providers.0.lock();
                if is_new_term || is_changed {
                    self.restart_changed(&mut running, &mut tasks, term, &view);
                }
                for Running { scope, desired, alert_after, .. } in running.values_mut() {
                    *alert_after = lag_alert_threshold(&view);
                    desired.send_if_modified(|it| scope.follow(it, &view, have_pauses_changed));
                }
            } else {
                self.providers.0.lock().clear();
            }
            seen = view;
            tokio::select! {
                Ok(()) = views.changed() => {}
                Ok(()) = statuses.changed() => {}
                Some(Err(ended)) = tasks.join_next() => if let Ok(panic) = ended.try_into_panic() {
                    std::panic::resume_unwind(panic);
                },
                else => std::future::pending().await,
            }
        }
    }

    fn restart_changed(
        &self,
        running: &mut BTreeMap<ResourceName, Running>,
        tasks: &mut JoinSet<Infallible>,
        term: u64,
        view: &View,
    ) {
        let mut former = std::mem::take(running);
        for (name, spec) in DnsProvider::all(&view.resources) {
            let index =
                view.resources.get(&provider_resource_key(name)).map_or(0, |state| state.revision);
            let scope = ReconcilerScope {
                term,
                revision: (name.clone(), index),
                spec: spec.clone(),
                subzones: spec.subzones(&view.resources),
            };
            let kept = former.remove(name).filter(|one| one.scope == scope);
            running.insert(name.clone(), kept.unwrap_or_else(|| self.start(scope, tasks, view)));
        }
    }

    fn start(
        &self,
        scope: ReconcilerScope,
        tasks: &mut JoinSet<Infallible>,
        view: &View,
    ) -> Running {
        let mut first = Desired::default();
        beside_other_tasks(|| scope.follow(&mut first, view, false));
        let (desired, follows) = watch::channel(first);
        let (reports, status) = watch::channel(Status::default());
        let (route, relay) = watch::channel(None);
        let task = tasks.spawn(self.clone().sync(scope.clone(), follows, reports, route));
        Running { scope, desired, status, relay, alert_after: lag_alert_threshold(view), task }
    }

    /// Reconciles one provider, and records its deliveries.
    async fn sync(
        self,
        scope: ReconcilerScope,
        desired: watch::Receiver<Desired>,
        status: watch::Sender<Status>,
        route: watch::Sender<Option<AgentId>>,
    ) -> Infallible {
        let (name, _) = &scope.revision;
        let behind_since = (!scope.spec.dry_run).then(Instant::now);
        let reconciling = async {
            loop {
                let Err(why) = self.reconcile(&scope, desired.clone(), &status, &route).await;
                tracing::warn!(provider = %name, why, "a DNS provider cannot be used");
                let outcomes = DeliveryOutcomes::for_unusable_provider(&why);
                let problem = Some(why);
                status.send_replace(Status {
                    behind_since,
                    problem,
                    outcomes,
                    ..Status::default()
                });
                sleep(RETRY).await;
            }
        };
        let recording = deliveries::record(&self.group, scope.term, name, status.subscribe());
        tokio::select! {
            never = reconciling => never,
            never = recording, if !scope.spec.dry_run => never,
        }
    }

    async fn reconcile(
        &self,
        scope: &ReconcilerScope,
        desired: watch::Receiver<Desired>,
        status: &watch::Sender<Status>,
        route: &watch::Sender<Option<AgentId>>,
    ) -> Result<Infallible, String> {
        let client = self.clients.get(&scope.revision).await.map_err(|error| error.to_string())?;
        let voters = ProviderRequestRelays {
            group: &self.group,
            peers: &self.peers,
            revision: &scope.revision,
        };
        let router = Router::new(&*client, &voters, route);
        router.reconcile(&scope.spec, &self.clients.config.cluster.id, desired, status).await
    }
}

/// Returns the lag from which `DnsProviderLags` fires at the cluster's version.
fn lag_alert_threshold(view: &View) -> Duration {
    if view.answers.logic_version < PROVIDER_DELIVERY { Status::ALERT_AFTER } else { OVERDUE_AFTER }
}

impl ReconcilerScope {
    /// Advances to a newer view, and returns `true` if that concerns the reconciler.
    fn follow(&self, desired: &mut Desired, view: &View, have_pauses_changed: bool) -> bool {
        let restored_at = view.restore_pause_start();
        // The pause of a restore has its own rule, which still replaces dead addresses.
        let pauses = (view.pause.as_ref().filter(|_| restored_at.is_none()), &view.pauses);
        let is_paused = |service: &Service| pauses_of(pauses, service).next().is_some();
        let has_new_records =
            desired.follow(&self.spec, &self.subzones, &view.answers, &view.services, restored_at);
        let (name, _) = &self.revision;
        desired.update_delivery_state(name, &is_paused, have_pauses_changed) || has_new_records
    }
}

impl Providers {
    /// Returns `true` if some provider has been behind for long enough to alert.
    pub(crate) fn is_lagging(&self) -> bool {
        self.0.lock().values().any(|one| one.status.read(|status| status.is_lagging()))
    }

    /// Returns the status of each provider; none unless this agent leads.
    pub(crate) fn statuses(&self) -> Vec<pb::DnsProviderStatus> {
        self.0.lock().iter().map(|(name, one)| one.to_proto(name)).collect()
    }
}

impl Running {
    fn to_proto(&self, name: &ResourceName) -> pb::DnsProviderStatus {
        let status = self.status.current();
        let spec = &self.scope.spec;
        let count = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let listed = |NameStatus { name, state, note, changes }| pb::DnsProviderName {
            name: name.to_string(),
            state: state.label().into(),
            note,
            changes,
        };
        pb::DnsProviderStatus {
            name: name.to_string(),
            r#type: spec.r#type.label().into(),
            zone: spec.zone.to_string(),
            dry_run: spec.dry_run,
            in_sync: count(status.in_sync),
            out_of_sync: count(status.out_of_sync),
            lag_ms: millis(status.lag()),
            lagging: status.lag() >= self.alert_after,
            problem: status.problem.unwrap_or_default(),
            scan_age_ms: status.scanned_at.map(|at| millis(at.elapsed())),
            drift: status.drift,
            relay: self.relay.current().map(|agent| agent.0),
            names: status.names.into_iter().map(listed).collect(),
        }
    }
}
