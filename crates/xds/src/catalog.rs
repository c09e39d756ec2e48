//! The encoded resources of all services, which all clients share.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_failover::serving::{Decision, Decisions};
use holdfast_types::{GroupId, ServiceId, SharedMap};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::dual_stack::FallbackAddresses;
use crate::resources;
use crate::version::Version;

/// Longest time between two catalogs. Each one has the streams check permissions and lag again.
const TICK: Duration = Duration::from_secs(1);

/// What xDS can offer of one service.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) group: GroupId,
    pub(crate) is_exclusive: bool,
    pub(crate) cluster: Bytes,
    /// Absent while the served host names have no addresses.
    pub(crate) endpoints: Option<Bytes>,
    /// The endpoints with fallback addresses, for Envoy; absent unless both families are served.
    pub(crate) dual_stack: Option<Bytes>,
}

impl Entry {
    fn of(id: &ServiceId, decision: &Decision) -> Self {
        let serving = decision.serving();
        // Clients keep endpoints without a lease, so they must never learn of a writer.
        let is_withheld = serving.exclusive || decision.answers.refused;
        let endpoints = if is_withheld {
            Some(resources::no_endpoints(id))
        } else {
            resources::endpoints(id, serving, FallbackAddresses::default())
        };
        let fallbacks = FallbackAddresses::new(serving).filter(|_| !is_withheld);
        let dual_stack = fallbacks.and_then(|all| resources::endpoints(id, serving, all));
        let cluster = resources::cluster(id);
        Self {
            group: decision.group,
            is_exclusive: serving.exclusive,
            cluster,
            endpoints,
            dual_stack,
        }
    }
}

/// The entries of one value of [`Decisions`].
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    pub(crate) services: SharedMap<ServiceId, Arc<Entry>>,
    /// `false` if a missing service may still exist.
    pub(crate) is_complete: bool,
    pub(crate) version: Version,
}

impl Catalog {
    /// Returns the catalog of `now`, given that this is the one of `before`.
    pub(crate) fn updated(&self, before: &Decisions, now: &Decisions) -> Self {
        let mut services = self.services.clone();
        for (id, _, decision) in before.services.differences(&now.services) {
            match decision.map(|decision| Entry::of(id, decision)) {
                Some(entry) if services.get(id).is_some_and(|known| **known == entry) => {}
                Some(entry) => drop(services.insert(id.clone(), Arc::new(entry))),
                None => drop(services.remove(id)),
            }
        }
        Self { services, is_complete: now.complete, version: Version::of(&now.groups) }
    }

    /// Returns the catalog's own copy of a name if it has one, so that clients share its text.
    pub(crate) fn intern(&self, id: ServiceId) -> ServiceId {
        let known = self.services.last_up_to(&id).filter(|(known, _)| **known == id);
        known.map_or(id, |(known, _)| known.clone())
    }
}

/// Keeps a channel of catalogs up to date, until the decisions end.
pub(crate) async fn follow(
    mut decisions: watch::Receiver<Arc<Decisions>>,
    catalogs: watch::Sender<Arc<Catalog>>,
) {
    let mut before = Arc::default();
    loop {
        let now = decisions.current_and_update();
        let next = catalogs.current().updated(&before, &now);
        catalogs.send_replace(Arc::new(next));
        before = now;
        if let Ok(Err(_)) = timeout(TICK, decisions.changed()).await {
            return;
        }
    }
}
