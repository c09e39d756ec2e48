//! Has the group record what `apply` never sees: reads of secrets, and refusals by a service or at the gate.
//!
//! Nobody waits for the record, so reads work without a quorum; the node's spool keeps it then. A
//! caller that repeats itself is recorded once in a while, and so cannot flood the chain. What
//! exceeds a bound is recorded as [`MORE`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_ops::resource::ResourceSpec;
use holdfast_seal::secrets_of;
use holdfast_state::audit::attestation::Attestation;
use holdfast_state::audit::chain::Record;
use holdfast_state::audit::spool::Deed;
use holdfast_state::log::event::Event;
use holdfast_state::resources::revision::Declaration;
use holdfast_state::{Actor, ActorKind, Command, Rejection};
use holdfast_types::logic_version::ATTESTATIONS;
use holdfast_types::spec::Service;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::consensus::Consensus;
use crate::failover::offline_backend::OfflineDesk;
use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// For this long, the same read of a secret by the same caller is recorded once.
const READS_QUIET: Duration = Duration::from_secs(600);
/// For this long, the same refusal of the same caller is recorded once.
const DENIALS_QUIET: Duration = Duration::from_secs(60);
/// Most things of one caller that are recorded by name in that time.
const MOST_OF_CALLER: usize = 100;
/// Most callers that are remembered; further ones share one place.
const MOST_CALLERS: usize = 1000;
/// Stands for the things beyond a bound.
const MORE: &str = "more";
/// How long the group may take to record something.
const PATIENCE: Duration = Duration::from_secs(5);

/// Recent attestations and their times, by caller.
#[derive(Debug)]
struct RecentAttestations {
    quiet: Duration,
    by_caller: BTreeMap<String, BTreeMap<String, Instant>>,
}

impl RecentAttestations {
    fn new(quiet: Duration) -> Mutex<Self> {
        Mutex::new(Self { quiet, by_caller: BTreeMap::new() })
    }

    /// Returns the name under which a thing has to be recorded now; `None` if it was lately.
    fn news<'a>(&mut self, caller: &str, what: &'a str, now: Instant) -> Option<&'a str> {
        let quiet = self.quiet;
        let is_young = move |at: &Instant| now - *at < quiet;
        if self.by_caller.get(caller).and_then(|things| things.get(what)).is_some_and(is_young) {
            return None;
        }
        if self.by_caller.len() >= MOST_CALLERS && !self.by_caller.contains_key(caller) {
            self.by_caller.retain(|_, things| things.values().any(is_young));
        }
        let has_place = self.by_caller.len() < MOST_CALLERS || self.by_caller.contains_key(caller);
        let things =
            self.by_caller.entry(if has_place { caller } else { MORE }.into()).or_default();
        things.retain(|_, at| is_young(at));
        let what = if things.len() < MOST_OF_CALLER { what } else { MORE };
        let is_new = !things.contains_key(what);
        things.entry(what.to_owned()).or_insert(now);
        is_new.then_some(what)
    }
}

/// Records reads of secrets and denials. Clones share what was recorded lately.
#[derive(Clone)]
pub(crate) struct Attester(Arc<Inner>);

struct Inner {
    agreement: Arc<dyn Consensus>,
    /// This agent, in whose name callers without an identity are recorded.
    agent: Actor,
    /// `None` at `listen.calls`.
    spool: Option<Arc<dyn OfflineDesk>>,
    reads: Mutex<RecentAttestations>,
    denials: Mutex<RecentAttestations>,
}

impl std::fmt::Debug for Attester {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Attester").finish_non_exhaustive()
    }
}

impl Attester {
    pub(crate) fn new(
        agreement: Arc<dyn Consensus>,
        agent: String,
        spool: Option<Arc<dyn OfflineDesk>>,
    ) -> Self {
        let (reads, denials) =
            (RecentAttestations::new(READS_QUIET), RecentAttestations::new(DENIALS_QUIET));
        let agent = Actor::new(ActorKind::Agent, agent);
        Self(Arc::new(Inner { agreement, agent, spool, reads, denials }))
    }

    /// Records that an actor was given a secret of `what`, such as `receiver/pager`.
    pub(crate) fn secret_read(&self, actor: &Actor, what: &str) {
        if let Some(what) = self.news(&self.0.reads, actor, what) {
            let deed = Deed::SecretRead { what: what.to_owned() };
            self.record(actor, Attestation::SecretRead { what: what.to_owned() }, deed);
        }
    }

    /// Records that an actor was refused.
    pub(crate) fn denied(&self, actor: &Actor, method: &str, problem: &str) {
        if self.news(&self.0.denials, actor, &format!("{method} {problem}")).is_some() {
            let (method, problem) = (method.to_owned(), problem.to_owned());
            let (command, reason) = (method.clone(), "PERMISSION_DENIED".to_owned());
            let deed = Deed::Refused { command, reason, message: problem.clone() };
            self.record(actor, Attestation::Denied { method, problem }, deed);
        }
    }

    /// Records a rejection that the log never sees, with its own reason.
    pub(crate) fn record_refusal(&self, actor: &Actor, method: &str, rejection: &Rejection) {
        let problem = rejection.to_string();
        if self.news(&self.0.denials, actor, &format!("{method} {problem}")).is_some() {
            let method = method.to_owned();
            let reason = rejection.reason().to_owned();
            let deed = Deed::Refused {
                command: method.clone(),
                reason: reason.clone(),
                message: problem.clone(),
            };
            self.record(actor, Attestation::Refused { method, reason, problem }, deed);
        }
    }

    /// Records that a caller was refused whose certificate or token does not count here.
    pub(crate) fn turned_away(&self, problem: &str) {
        self.denied(&self.0.agent, "authenticate", problem);
    }

    /// Returns the refusal for a rejection that the log never sees, and records it if it is a denial.
    pub(crate) fn refusal(&self, actor: &Actor, method: &str, rejection: Rejection) -> Refusal {
        if let Rejection::Denied { problem, .. } = &rejection {
            self.denied(actor, method, problem);
        }
        rejection.into()
    }

    fn news<'a>(
        &self,
        lately: &Mutex<RecentAttestations>,
        actor: &Actor,
        what: &'a str,
    ) -> Option<&'a str> {
        let logic_version = self.0.agreement.view().current().answers.logic_version;
        // An agent that has no state yet does not know the version.
        if logic_version < ATTESTATIONS {
            return None;
        }
        let caller = format!("{:?}/{}", actor.kind, actor.name);
        lately.lock().news(&caller, what, Instant::now())
    }

    /// Has the group record an attestation, or else spools the same as a deed.
    fn record(&self, actor: &Actor, attestation: Attestation, deed: Deed) {
        let (inner, actor) = (Arc::clone(&self.0), actor.clone());
        tokio::spawn(async move {
            let (group, command) = (&inner.agreement, Command::Attest(attestation));
            let proposal =
                Proposal { request_id: None, actor: actor.clone(), command, digest: None };
            if group.overview().quorum && group.propose(proposal, PATIENCE).await.is_ok() {
                return;
            }
            if let Some(spool) = &inner.spool
                && spool.record(actor.clone(), deed.clone()).await.is_ok()
            {
                return;
            }
            tracing::warn!(
                actor = actor.name,
                ?deed,
                "this action may be missing from the audit log"
            );
        });
    }
}

impl Context {
    /// Records that an actor was given a secret of `what`; see [`Attester::secret_read`].
    pub(crate) fn note_secret_read(&self, actor: &Actor, what: &str) {
        self.attester.secret_read(actor, what);
    }
}

/// Returns `true` if a check of the service has a secret, sealed or plain.
pub(crate) fn service_has_secret(service: &Service) -> bool {
    service.checks.iter().flat_map(secrets_of).any(|(_, secret)| !secret.is_empty())
}

/// Returns `true` if a resource has a sealed secret.
pub(crate) fn resource_has_secret(spec: &ResourceSpec) -> bool {
    spec.clone().secrets().iter().any(|(_, secret)| !secret.is_empty())
}

/// Returns `true` if a declaration has a secret.
pub(crate) fn has_secret(declared: &Declaration) -> bool {
    match declared {
        Declaration::Service(service) => service_has_secret(service),
        Declaration::Resource(resource) => resource_has_secret(&resource.spec),
        Declaration::Zone(_) => false,
    }
}

/// Returns `true` if an audit record shows a sealed secret.
pub(crate) fn record_has_secret(record: &Record) -> bool {
    let event = &record.content.event;
    matches!(event, Event::ResourceApplied { resource } if resource_has_secret(&resource.spec))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lately() -> RecentAttestations {
        RecentAttestations { quiet: READS_QUIET, by_caller: BTreeMap::new() }
    }

    #[test]
    fn a_poller_is_recorded_once_in_a_while() {
        let (mut lately, begin) = (lately(), Instant::now());
        let at = |second| begin + Duration::from_secs(second);
        let recorded =
            (0..1800).filter(|second| lately.news("ann", "hook/x", at(*second)).is_some());
        assert_eq!(recorded.collect::<Vec<_>>(), [0, 600, 1200]);
        assert_eq!(lately.news("bob", "hook/x", at(1799)), Some("hook/x"));
        assert_eq!(lately.news("ann", "hook/y", at(1799)), Some("hook/y"));
    }

    #[test]
    fn what_exceeds_a_bound_leaves_one_trace() {
        let (mut lately, now) = (lately(), Instant::now());
        let names: Vec<String> = (0..3 * MOST_CALLERS).map(|number| number.to_string()).collect();
        let things: Vec<&str> = names.iter().filter_map(|it| lately.news("ann", it, now)).collect();
        assert_eq!((things.len(), things.last()), (MOST_OF_CALLER + 1, Some(&MORE)));
        let callers = names.iter().filter(|name| lately.news(name, "hook/x", now).is_some());
        assert_eq!(callers.count(), MOST_CALLERS, "ann has a place, and the rest shares one");
        assert_eq!(lately.by_caller.len(), MOST_CALLERS + 1);
        assert_eq!(lately.news("late", "hook/x", now + READS_QUIET), Some("hook/x"));
        assert_eq!(lately.by_caller.len(), 1);
    }
}
