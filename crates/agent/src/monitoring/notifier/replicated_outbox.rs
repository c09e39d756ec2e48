//! The outbox as the group replicates it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_consensus::{Group, GroupStatus, RaftRole};
use holdfast_notify::{Delivery, OpenReceiver};
use holdfast_ops::alert::{Destination, OutboxChange};
use holdfast_seal::SealingKeys;
use holdfast_state::{Actor, Command, View};
use holdfast_types::ResourceName;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::command::Proposal;
use tokio::sync::watch;

use super::{OutboxAccess, OutboxSnapshot, Unchanged, receivers};

/// Time in which the group has to decide a change. A permission that comes later is of no use.
const PATIENCE: Duration = Duration::from_secs(5);

/// The group that this agent is in, with the keys that open the secrets of receivers.
#[derive(Clone)]
pub(super) struct ReplicatedOutbox {
    group: Group,
    keys: SealingKeys,
    view: watch::Receiver<Arc<View>>,
    status: watch::Receiver<GroupStatus>,
    /// Term that [`OutboxAccess::latest`] returned last.
    term: Option<u64>,
}

impl ReplicatedOutbox {
    /// Follows the outbox of a group.
    pub(super) fn new(group: &Group, keys: &SealingKeys) -> Self {
        let (view, status) = (group.steady_view(), group.status());
        Self { group: group.clone(), keys: keys.clone(), view, status, term: None }
    }
}

impl OutboxAccess for ReplicatedOutbox {
    fn latest(&mut self) -> OutboxSnapshot {
        self.term = self.status.read_and_update(led_term);
        latest_of(&self.view.current_and_update(), self.term)
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Self { view, status, term, .. } = self;
            let other_term = async {
                let changed = status.wait_for(|status| led_term(status) != *term).await;
                changed.is_ok()
            };
            let goes_on = tokio::select! {
                biased;
                goes_on = other_term => goes_on,
                changed = view.changed() => changed.is_ok(),
            };
            if !goes_on {
                // The group has ended on this agent, and the task soon ends too.
                std::future::pending::<()>().await;
            }
        })
    }

    fn change<'a>(
        &'a self,
        to: &'a Destination,
        change: OutboxChange,
    ) -> BoxFuture<'a, Result<OutboxSnapshot, Unchanged>> {
        Box::pin(async move {
            let command = Command::ChangeOutbox { to: to.clone(), change };
            let proposal =
                Proposal { request_id: None, actor: Actor::system(), command, digest: None };
            let proposed = self.group.propose_within(proposal, PATIENCE).await;
            let outcome = proposed.map_err(|error| Unchanged::Undecided(error.to_string()))?;
            if let Err(rejection) = outcome.result {
                return Err(Unchanged::Refused(outcome.index, rejection.to_string()));
            }
            let mut views = self.group.view();
            let applied = views.wait_for(|view| view.answers.index >= outcome.index).await;
            let ended =
                |_| Unchanged::Undecided("the Raft group has stopped on this agent".to_owned());
            applied.map(|view| latest_of(&view, self.term)).map_err(ended)
        })
    }

    fn receiver(&self, name: &ResourceName) -> Result<OpenReceiver, Delivery> {
        receivers::open(&self.view.current().resources, &self.keys, name)
    }
}

/// Returns the term in which this agent leads, if it does.
fn led_term(status: &GroupStatus) -> Option<u64> {
    (status.role == RaftRole::Leader).then_some(status.term)
}

fn latest_of(view: &Arc<View>, term: Option<u64>) -> OutboxSnapshot {
    OutboxSnapshot {
        // The outbox refuses every delivery attempt while monitoring is stopped.
        term: term.filter(|_| view.monitoring_stopped.is_none()),
        index: view.answers.index,
        at: view.answers.at,
        outbox: view.outbox.clone(),
        view: view.clone(),
    }
}
