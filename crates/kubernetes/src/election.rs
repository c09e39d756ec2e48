//! Chooses the one process of a cluster that registers, through a Kubernetes Lease.
//!
//! Two processes with different options want different endpoints, however fresh their objects are.
//! So each takes an incarnation number above the one in the Lease when it starts, and the higher
//! number takes the Lease at once. The other process stands by until the holder stops renewing: if it
//! exited, the kubelet would restart it as the newest.
//!
//! Safety does not depend on time. A process confirms that it is the holder before each new
//! inventory, and the fence discards the inventory when another process has written.

use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_client::store::Store;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client};
use tokio::time::{sleep, timeout};

use crate::options::Options;
use crate::readiness::{ELECTION, Readiness};
use crate::saved_state::SavedState;
use crate::watcher::{FIRST_PAUSE, PATIENCE};

/// The annotation with the holder's incarnation number.
const INCARNATION: &str = "holdfast.internal/incarnation";
/// Time between two renewals, or two reads of a process that stands by.
const INTERVAL: Duration = Duration::from_secs(5);
/// Consecutive reads that must find no renewal before the holder counts as stopped.
const MISSED_RENEWALS: u32 = 4;

/// This process's access to the Lease.
pub(crate) struct Election {
    api: Api<Lease>,
    name: String,
    identity: String,
    state: SavedState,
}

/// What this process remembers of the Lease.
#[derive(Debug, Default)]
pub(crate) struct Candidate {
    incarnation: Option<u64>,
    /// The resource version that was last read, and how often it was read again.
    version: Option<String>,
    missed: u32,
}

impl Election {
    pub(crate) fn new(client: &Client, options: &Options) -> Self {
        let namespace = options.namespace.as_deref().unwrap_or(client.default_namespace());
        Self {
            api: Api::namespaced(client.clone(), namespace),
            name: format!("holdfast-controller-{}", options.cluster),
            identity: uuid::Uuid::new_v4().to_string(),
            state: SavedState::new(&options.key),
        }
    }

    /// Waits until the Lease can be read, and returns what earlier controllers saved in it.
    pub(crate) async fn restore(&self, readiness: &Readiness) -> Store {
        loop {
            let error = match timeout(PATIENCE, self.api.get_opt(&self.name)).await {
                Ok(Ok(lease)) => return self.state.restore(&lease.unwrap_or_default()),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no response".to_owned(),
            };
            readiness.set(ELECTION, Some(format!("cannot update Lease {}: {error}", self.name)));
            sleep(FIRST_PAUSE).await;
        }
    }

    /// Takes part until the Lease is held, or lost if `is_held` is `false`. An error is neither.
    pub(crate) async fn until(&self, is_held: bool, own: &mut Candidate, readiness: &Readiness) {
        loop {
            let attempt = timeout(PATIENCE, self.attempt(own)).await;
            let outcome = attempt.context("no response").and_then(|result| result);
            let name = &self.name;
            let problem = match &outcome {
                Ok(true) => None,
                Ok(false) => Some(format!("standing by: another controller holds Lease {name}")),
                Err(error) => {
                    own.missed = 0;
                    Some(format!("cannot update Lease {name}: {error}"))
                }
            };
            readiness.set(ELECTION, problem);
            match outcome {
                Ok(holds) if holds == is_held => return,
                Err(_) if is_held => sleep(FIRST_PAUSE).await,
                _ => sleep(INTERVAL).await,
            }
        }
    }

    /// Takes or renews the Lease if this process may, and returns `true` if it did.
    async fn attempt(&self, own: &mut Candidate) -> Result<bool> {
        let stored = self.api.get_opt(&self.name).await?.unwrap_or_default();
        let Some(mut lease) = own.bid(&self.identity, stored) else { return Ok(false) };
        lease.metadata.name = Some(self.name.clone());
        lease.spec.get_or_insert_default().renew_time = Some(MicroTime(Timestamp::now()));
        self.state.save(&mut lease);
        // Either request fails if another process has written since the read.
        let params = PostParams::default();
        match lease.metadata.resource_version {
            Some(_) => self.api.replace(&self.name, &params, &lease).await?,
            None => self.api.create(&params, &lease).await?,
        };
        Ok(true)
    }

    /// Waits until a read that began after this call shows this process as the holder.
    pub(crate) async fn confirm(&self) {
        loop {
            let read = timeout(PATIENCE, self.api.get(&self.name)).await;
            if matches!(&read, Ok(Ok(lease)) if holder(lease) == Some(self.identity.as_str())) {
                return;
            }
            sleep(FIRST_PAUSE).await;
        }
    }
}

impl Candidate {
    /// Returns the Lease to write in place of the stored one; `None` to stand by.
    fn bid(&mut self, identity: &str, mut lease: Lease) -> Option<Lease> {
        let annotations = lease.metadata.annotations.as_ref();
        let stored: u64 = annotations.and_then(|it| it.get(INCARNATION)?.parse().ok()).unwrap_or(0);
        let own = *self.incarnation.get_or_insert(stored.saturating_add(1));
        let is_unchanged = self.version == lease.metadata.resource_version;
        self.missed = if is_unchanged { self.missed.saturating_add(1) } else { 0 };
        self.version.clone_from(&lease.metadata.resource_version);
        if holder(&lease) != Some(identity) && own <= stored && self.missed < MISSED_RENEWALS {
            return None;
        }
        let annotations = lease.metadata.annotations.get_or_insert_default();
        annotations.insert(INCARNATION.to_owned(), own.to_string());
        lease.spec.get_or_insert_default().holder_identity = Some(identity.to_owned());
        Some(lease)
    }
}

fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes one attempt against the stored Lease, and returns `true` if it was written.
    fn holds((identity, own): &mut (&str, Candidate), stored: &mut Lease) -> bool {
        let Some(lease) = own.bid(identity, stored.clone()) else { return false };
        *stored = lease;
        stored.metadata.resource_version.get_or_insert_default().push('1');
        true
    }

    #[test]
    fn the_newest_process_holds_the_lease_while_it_renews() {
        let (mut old, mut new) = (("old", Candidate::default()), ("new", Candidate::default()));
        let mut lease = Lease::default();
        assert!(holds(&mut old, &mut lease) && holds(&mut old, &mut lease));
        for _ in 0..3 * MISSED_RENEWALS {
            assert!(holds(&mut new, &mut lease));
            assert!(!holds(&mut old, &mut lease));
        }
        for _ in 1..MISSED_RENEWALS {
            assert!(!holds(&mut old, &mut lease));
        }
        assert!(holds(&mut old, &mut lease), "the holder has stopped");
        assert!(holds(&mut new, &mut lease), "it was only paused");
        assert!(!holds(&mut old, &mut lease));

        lease = Lease::default();
        assert!(holds(&mut old, &mut lease), "the Lease was deleted");
        assert!(holds(&mut new, &mut lease) && !holds(&mut old, &mut lease));
    }
}
