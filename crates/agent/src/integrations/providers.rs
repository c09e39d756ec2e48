//! Runs one reconciler for each `DnsProvider` while this agent leads.
//!
//! A term's reconcilers start from a view that has the term's first entry, and with it every
//! decision of former leaders. They end with the term or the quorum.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_dns::beside_other_tasks;
use holdfast_notify::Delivery;
use holdfast_ops::resource::{DnsProvider, ResourceKey, ResourceKind, ResourceSpec, Resources};
use holdfast_providers::{Connections, Desired, NameStatus, Status, connect, reconcile};
use holdfast_seal::SealingKeys;
use holdfast_state::View;
use holdfast_types::seam::Clock;
use holdfast_types::time::millis;
use holdfast_types::{DnsName, ResourceName};
use holdfast_wire::pb::v1 as pb;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::access::secrets::unsealed;
use crate::config::AgentConfig;
use crate::context::object_stores::policy_with;
use crate::context::{AgentContext, leads};

/// Pause before a provider whose secret or settings are unusable is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// The providers that this agent keeps in sync. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Providers(watch::Sender<BTreeMap<ResourceName, Running>>);

/// One reconciler, which ends when this is dropped.
#[derive(Debug)]
struct Running {
    spec: DnsProvider,
    subzones: Vec<DnsName>,
    desired: watch::Sender<Desired>,
    status: watch::Receiver<Status>,
    task: AbortHandle,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone)]
struct ProviderSync {
    group: Group,
    keys: SealingKeys,
    config: Arc<AgentConfig>,
    clock: Arc<dyn Clock>,
    providers: Providers,
}

/// Starts the task. Only the global group has providers.
pub(crate) fn begin(
    context: &AgentContext,
    keys: &SealingKeys,
    config: &AgentConfig,
    clock: Arc<dyn Clock>,
) -> Providers {
    let providers = Providers::default();
    if context.global.is_none() {
        let (group, keys, config) = (context.group.clone(), keys.clone(), Arc::new(config.clone()));
        let sync = ProviderSync { group, keys, config, clock, providers: providers.clone() };
        context.tasks.run("dns-providers", sync, ProviderSync::run);
    }
    providers
}

impl ProviderSync {
    async fn run(self) {
        let (mut views, mut statuses) = (self.group.view(), self.group.status());
        let (mut tasks, mut resources, mut last_term) =
            (JoinSet::new(), Resources::default(), None);
        self.providers.0.send_replace(BTreeMap::new());
        loop {
            let view = views.borrow_and_update().clone();
            let term = {
                let status = statuses.borrow_and_update();
                view.term
                    .filter(|term| leads(&status) && *term == (status.term, self.config.node.id))
            };
            let is_new_term = std::mem::replace(&mut last_term, term) != term;
            let is_changed = resources
                .differences(&view.resources)
                .any(|(key, ..)| key.kind == ResourceKind::DnsProvider);
            resources = view.resources.clone();
            self.providers.0.send_modify(|running| {
                if is_new_term {
                    running.clear();
                }
                if term.is_some() && (is_new_term || is_changed) {
                    self.restart_changed(running, &mut tasks, &view);
                }
                for one in running.values() {
                    one.follow(&view);
                }
            });
            drop(view);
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
        view: &View,
    ) {
        let restored_at = view.restore_pause_start();
        let mut former = std::mem::take(running);
        for (name, spec) in DnsProvider::all(&view.resources) {
            let subzones = spec.subzones(&view.resources);
            let kept = former.remove(name).filter(|it| it.spec == *spec && it.subzones == subzones);
            let start = || {
                let mut first = Desired::default();
                beside_other_tasks(|| {
                    first.follow(spec, &subzones, &view.answers, &view.services, restored_at)
                });
                let (desired, follows) = watch::channel(first);
                let (reports, status) = watch::channel(Status::default());
                let task =
                    tasks.spawn(self.clone().keep(name.clone(), spec.clone(), follows, reports));
                Running { spec: spec.clone(), subzones, desired, status, task }
            };
            running.insert(name.clone(), kept.unwrap_or_else(start));
        }
    }

    async fn keep(
        self,
        name: ResourceName,
        spec: DnsProvider,
        desired: watch::Receiver<Desired>,
        status: watch::Sender<Status>,
    ) -> Infallible {
        let behind_since = (!spec.dry_run).then(Instant::now);
        loop {
            let Err(why) = self.sync(&name, &spec, desired.clone(), &status).await;
            tracing::warn!(provider = %name, why, "a DNS provider cannot be used");
            status.send_replace(Status { behind_since, problem: Some(why), ..Status::default() });
            sleep(RETRY).await;
        }
    }

    async fn sync(
        &self,
        name: &ResourceName,
        spec: &DnsProvider,
        desired: watch::Receiver<Desired>,
        status: &watch::Sender<Status>,
    ) -> Result<Infallible, String> {
        let key = ResourceKey { kind: ResourceKind::DnsProvider, name: name.clone() };
        let open = unsealed(&key, &ResourceSpec::DnsProvider(spec.clone()), &self.keys);
        let ResourceSpec::DnsProvider(open) = open.map_err(Delivery::into_reason)? else {
            unreachable!("opening secrets keeps the kind");
        };
        let courier = |issuer| {
            let courier = self.config.courier_under(policy_with(issuer, &self.config.probe.policy));
            courier.on_behalf_of(key.kind.noun(), name.as_str())
        };
        let provider =
            connect(&open, &Connections { courier: &courier, clock: self.clock.clone() })?;
        reconcile(spec, &self.config.cluster.id, &*provider, desired, status).await
    }
}

impl Providers {
    /// Returns `true` if some provider has been behind for long enough to alert.
    pub(crate) fn is_lagging(&self) -> bool {
        self.0.borrow().values().any(|one| one.status.borrow().is_lagging())
    }

    /// Returns the status of each provider; none unless this agent leads.
    pub(crate) fn statuses(&self) -> Vec<pb::DnsProviderStatus> {
        self.0.borrow().iter().map(|(name, one)| one.to_proto(name)).collect()
    }
}

impl Running {
    fn follow(&self, view: &View) {
        self.desired.send_if_modified(|desired| {
            let restored_at = view.restore_pause_start();
            desired.follow(&self.spec, &self.subzones, &view.answers, &view.services, restored_at)
        });
    }

    fn to_proto(&self, name: &ResourceName) -> pb::DnsProviderStatus {
        let status = self.status.borrow().clone();
        let count = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let listed = |NameStatus { name, state, note, changes }| pb::DnsProviderName {
            name: name.to_string(),
            state: state.label().into(),
            note,
            changes,
        };
        pb::DnsProviderStatus {
            name: name.to_string(),
            r#type: self.spec.r#type.label().into(),
            zone: self.spec.zone.to_string(),
            dry_run: self.spec.dry_run,
            in_sync: count(status.in_sync),
            out_of_sync: count(status.out_of_sync),
            lag_ms: millis(status.lag()),
            lagging: status.is_lagging(),
            problem: status.problem.unwrap_or_default(),
            scan_age_ms: status.scanned_at.map(|at| millis(at.elapsed())),
            drift: status.drift,
            names: status.names.into_iter().map(listed).collect(),
        }
    }
}
