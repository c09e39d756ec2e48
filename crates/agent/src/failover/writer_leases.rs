//! Writer leases for exclusive services: renews the local lease and completes pending withdrawals.
//!
//! ```text
//! lease:       note the clock ─▶ read index ─▶ DNS answers exclusive names for one more lease
//! withdrawals: withdrawn in the view ─┬─ DNS has that view ─▶ AcknowledgeWithdrawals
//!                                     └─ leader: a lease since the last renewal ─▶ ExpireLeases
//! ```
//!
//! A group without exclusive services sends nothing. `LeaseWatch` determines what is due.

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{Group, GroupStatus, RaftRole};
use holdfast_dns::{AnswersSource, Position, Publisher};
use holdfast_failover::writer_lease::{GrantKey, LeaseHolder, LeaseWatch, renew_every};
use holdfast_state::{Actor, ActorKind, Command, View};
use holdfast_types::AgentId;
use holdfast_types::seam::Clock;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::command::Proposal;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::AgentContext;

/// Pause after a read or a proposal that failed.
const RETRY: Duration = Duration::from_millis(100);
/// Time in which DNS has to serve a view, or the group has to decide about a proposal.
const PATIENCE: Duration = Duration::from_secs(1);

/// The parts of an agent that leases need.
pub(crate) struct LeaseRenewer {
    me: AgentId,
    actor: Actor,
    group: Group,
    publisher: Publisher,
    answers: AnswersSource,
    clock: Arc<dyn Clock>,
}

impl LeaseRenewer {
    /// Starts the tasks `lease` and `withdrawals`.
    pub(crate) fn begin(
        agent: &AgentContext,
        config: &AgentConfig,
        publisher: Publisher,
        clock: Arc<dyn Clock>,
    ) {
        let leasing = Arc::new(Self {
            me: config.node.id,
            actor: Actor::new(ActorKind::Agent, config.node.name.to_string()),
            group: agent.group.clone(),
            publisher,
            answers: agent.answers.clone(),
            clock,
        });
        let (renewing, token) = (leasing.clone(), agent.tasks.cancel_token());
        agent.tasks.supervise("lease", move || renewing.clone().renew(token.clone()));
        let token = agent.tasks.cancel_token();
        agent.tasks.supervise("withdrawals", move || leasing.clone().withdraw(token.clone()));
    }

    async fn renew(self: Arc<Self>, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.keep_renewing()).await;
        cancel.cancelled().await;
    }

    async fn withdraw(self: Arc<Self>, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.keep_withdrawing()).await;
        cancel.cancelled().await;
    }

    /// Renews at the pace of the shortest lease, until the group ends on this agent.
    async fn keep_renewing(&self) {
        let mut views = self.group.steady_view();
        loop {
            let some = views.wait_for(|view| !view.authorizations.is_empty());
            let Ok(known) = some.await.map(|view| view.authorizations.clone()) else { return };
            let shortest = known.values().map(|grant| grant.lease).min().unwrap_or_default();
            let due = Instant::now() + renew_every(shortest);
            if timeout(shortest / 2, self.read()).await != Ok(Some(())) {
                metrics::counter!("holdfast_lease_renewal_failures_total").increment(1);
                sleep(RETRY).await;
                continue;
            }
            let has_shorter = |view: &Arc<View>| {
                let mut changes = known.differences(&view.authorizations);
                changes.any(|(_, _, new)| new.is_some_and(|new| new.lease < shortest))
            };
            let shorter = async { views.wait_for(has_shorter).await.is_ok() };
            if tokio::time::timeout_at(due, shorter).await == Ok(false) {
                return;
            }
        }
    }

    /// Renews the lease once; `None` if no quorum confirms that this agent is a current member.
    async fn read(&self) -> Option<()> {
        let sent = self.clock.uptime()?;
        self.group.read_index_for_writer_lease(LeaseHolder::Agent(self.me)).await.ok()?;
        let view = self.group.view().current();
        let renew = || self.publisher.renew_lease(Position::of(&view.answers), sent, &self.clock);
        view.members.contains(&self.me).then(renew)
    }

    /// Acknowledges withdrawals and reports their expiry, until the group ends on this agent.
    async fn keep_withdrawing(&self) {
        let (mut views, mut statuses) = (self.group.steady_view(), self.group.status());
        let mut begun = Instant::now();
        let mut watch = LeaseWatch::new(self.me);
        let mut generations = (0, 0);
        let is_leader = |status: &GroupStatus| status.role == RaftRole::Leader;
        loop {
            let view = views.current_and_update();
            let leads = statuses.read(is_leader);
            // Entries that a forced recovery lost may have given leases, so every wait starts over.
            let current = (self.group.generation(), view.answers.generation);
            if std::mem::replace(&mut generations, current) != current {
                begun = Instant::now();
                watch = LeaseWatch::new(self.me);
            }
            watch.see(&view.authorizations, view.members_left, begun.elapsed());
            let grants = watch.to_expire(begun.elapsed());
            if leads && !grants.is_empty() {
                let command = Command::ExpireLeases { grants: grants.clone() };
                if self.propose(Actor::system(), command).await {
                    watch.told(&grants, begun.elapsed());
                }
                continue;
            }
            let grants = watch.to_acknowledge(begun.elapsed());
            let mut next = watch.next(leads).map(|next| begun + next);
            if !grants.is_empty() {
                self.acknowledge(&view, grants).await;
                // The view with the acknowledgement ends this pause, if the group has taken it.
                next = Some(Instant::now() + RETRY);
            }
            if leads && watch.needs_renewal_ages() {
                if let Some(ages) =
                    self.group.lease_renewal_ages(PATIENCE + self.group.leeway()).await
                {
                    watch.apply_renewal_ages(&ages, begun.elapsed());
                    continue;
                }
                next = Some(Instant::now() + RETRY);
            }
            let other_role =
                async { statuses.wait_for(|now| is_leader(now) != leads).await.is_ok() };
            let goes_on = tokio::select! {
                biased;
                changed = views.changed() => changed.is_ok(),
                goes_on = other_role, if watch.next(true).is_some() => goes_on,
                () = sleep_until(next.unwrap_or(begun)), if next.is_some() => true,
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Acknowledges withdrawals, once no thread of DNS can answer from a view before them.
    async fn acknowledge(&self, view: &View, grants: Vec<GrantKey>) {
        let (position, mut served) = (Position::of(&view.answers), self.answers.changes());
        let has_it = async { served.wait_for(|now| *now >= Some(position)).await.is_ok() };
        if timeout(PATIENCE, has_it).await == Ok(true) {
            self.publisher.end_leases_before(position);
            let command = Command::AcknowledgeWithdrawals { agent: self.me, grants };
            self.propose(self.actor.clone(), command).await;
        }
    }

    /// Proposes a command, and waits for its view. Returns `false`, after a pause, if the group does not decide in time.
    async fn propose(&self, actor: Actor, command: Command) -> bool {
        let (what, proposal) =
            (command.label(), Proposal { request_id: None, actor, command, digest: None });
        let patience = PATIENCE + self.group.leeway();
        let error = match self.group.propose_within(proposal, patience).await {
            Ok(outcome) => {
                // Each older view asks for the same command again, which would make a replica lag more.
                let mut views = self.group.steady_view();
                let shown = views.wait_for(|view| view.answers.index >= outcome.index);
                drop(timeout(patience, shown).await);
                return true;
            }
            Err(error) => error,
        };
        tracing::debug!(what, %error, "cannot record the progress of a writer lease revocation; retrying");
        sleep(RETRY).await;
        false
    }
}
