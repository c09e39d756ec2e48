//! The endpoint's lease: what the cluster last said, and the requests that keep this fresh.
//!
//! A lease counts from the moment at which its request was sent. Only an answer to a renewal gives one; a watch prompts a
//! renewal. A refusal or silence changes nothing: the lease runs out by itself.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_watch::WatchExt as _;
use holdfast_wire::pb::v1 as pb;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::{Args, uptime};
use crate::client::{Client, authorizations, certificate_serial, rpc};
use crate::command::failover::endpoint::release;
use crate::exit::Exit;
use crate::failure::Failure;

/// The program is killed when this part of the lease is left: a tenth.
const MARGIN: u32 = 10;
/// The pause after a request that failed.
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// Most time by which a renewal precedes its due time, as a reserve for retries after an election.
const MAX_HEAD_START: Duration = Duration::from_millis(750);
/// The least time between renewals, and the least before a watch is opened again or moves to another agent.
const LEAST_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// A grant. The newer one is greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Grant {
    pub generation: u64,
    pub epoch: u64,
}

/// What the endpoint knows of its newest grant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Standing {
    grant: Grant,
    /// The uptime at which the program must be killed.
    until: Duration,
    /// Whether the grant is over for good.
    is_over: bool,
    /// Whether the cluster lacks the acknowledgement of that.
    is_owed: bool,
}

impl Standing {
    /// Takes the answer to a request that was sent at this uptime.
    fn learn(&mut self, sent: Duration, answer: &pb::RenewAuthorizationResponse) {
        let told = answer.grant.unwrap_or_default();
        let grant = Grant { generation: told.generation, epoch: told.epoch };
        let is_open = grant > self.grant || (grant == self.grant && !self.is_over);
        let over = |grant, is_owed| Self { grant, until: Duration::ZERO, is_over: true, is_owed };
        match told.state() {
            pb::GrantState::Active if is_open => {
                let hold = Duration::from_millis(answer.hold_ms);
                let until = sent.checked_add(hold - hold / MARGIN).unwrap_or_default();
                *self = Self { grant, until, is_over: false, is_owed: false };
            }
            pb::GrantState::Withdrawn if is_open => *self = over(grant, true),
            pb::GrantState::None if grant.generation >= self.grant.generation => {
                *self = over(grant.max(self.grant), false);
            }
            _ => {}
        }
    }

    /// The grant under which the endpoint may write at this uptime, and until when.
    pub(super) fn at(&self, now: Duration) -> Option<(Grant, Duration)> {
        (now < self.until).then_some((self.grant, self.until))
    }

    /// Whether the cluster has taken this grant back.
    pub(super) fn has_lost(&self, grant: Grant) -> bool {
        self.is_over || self.grant != grant
    }
}

/// Returns the time between two renewals, given the longest that the cluster allows.
fn renewal_period(longest: Duration) -> Duration {
    longest - MAX_HEAD_START.min(longest / 2)
}

/// What the requests and the program share.
#[derive(Debug, Default)]
pub(super) struct Lease {
    pub standing: watch::Sender<Standing>,
    /// Whether a process of a writer may exist.
    is_writing: AtomicBool,
    /// Ends the pause before the next request.
    prompt: Notify,
}

impl Lease {
    /// A writer is about to start.
    pub(super) fn begin_writing(&self) {
        self.is_writing.store(true, Ordering::Relaxed);
    }

    /// No process of a writer exists.
    pub(super) fn end_writing(&self) {
        self.is_writing.store(false, Ordering::Relaxed);
        self.prompt.notify_one();
    }

    /// The grant whose withdrawal can be acknowledged now.
    fn releasable(&self) -> Option<Grant> {
        let standing = self.standing.current();
        (standing.is_owed && !self.is_writing.load(Ordering::Relaxed)).then_some(standing.grant)
    }

    /// Renews and acknowledges without end. Returns a refusal that comes before any answer: a name or a right is wrong.
    pub(super) async fn renew(&self, args: &Args, mut client: Client) -> Failure {
        let mut was_answered = false;
        let mut told = String::new();
        loop {
            let begun = Instant::now();
            let pause = match self.exchange(args, &client).await {
                Ok(every) => {
                    if !std::mem::take(&mut told).is_empty() {
                        args.tell("the cluster is reachable again");
                    }
                    was_answered = true;
                    client.hurry(every);
                    // The lease has run since the request, and a far agent answers late.
                    renewal_period(every).saturating_sub(begun.elapsed()).max(LEAST_PAUSE.0)
                }
                Err(failure) if !was_answered && failure.exit() != Exit::Unavailable => {
                    return failure;
                }
                Err(failure) => {
                    if told.is_empty() {
                        failure.message().clone_into(&mut told);
                        args.tell(&format!("{told}; trying again"));
                    }
                    RETRY_AFTER
                }
            };
            // Either ends the pause.
            let _ = tokio::time::timeout(pause, self.prompt.notified()).await;
        }
    }

    /// Acknowledges what is owed, and renews. Returns the time between two renewals.
    async fn exchange(&self, args: &Args, client: &Client) -> Result<Duration, Failure> {
        // A refused acknowledgement must not keep the endpoint from its next grant.
        let released = self.acknowledge(args, client).await;
        let message = pb::RenewAuthorizationRequest {
            service: args.service.to_string(),
            endpoint: args.name.to_string(),
        };
        client.begin_again();
        let answer = client.call_idempotent("renew the lease", async |channel| {
            let (sent, request) = (uptime(), client.request(message.clone()));
            let answer = authorizations(channel).renew_authorization(request).await?;
            Ok(answer.map(|answer| (sent, answer)))
        });
        let (sent, answer) = answer.await?.value;
        self.standing.send_modify(|standing| standing.learn(sent, &answer));
        released?;
        let offered = answer.grant.filter(|grant| grant.state() == pb::GrantState::Active);
        if offered.is_some_and(|it| {
            Grant { generation: it.generation, epoch: it.epoch }
                < self.standing.read(|standing| standing.grant)
        }) {
            return Err(Failure::error(
                "the cluster offers a writer lease with an older epoch than this guard has \
                 already held; if no other endpoint writes, restart the guard",
            ));
        }
        if self.releasable().is_some() {
            self.prompt.notify_one();
        }
        Ok(Duration::from_millis(answer.renew_after_ms))
    }

    async fn acknowledge(&self, args: &Args, client: &Client) -> Result<(), Failure> {
        let Some(Grant { epoch, .. }) = self.releasable() else { return Ok(()) };
        let client =
            client.apart().numbered(holdfast_types::RequestId(uuid::Uuid::new_v4().as_u128()));
        release::send(&client, &args.service, &args.name, epoch).await?;
        self.standing.send_modify(|standing| standing.is_owed = false);
        args.tell(&format!("confirmed that the writer of epoch {epoch} has stopped"));
        Ok(())
    }

    /// Prompts a renewal at each change of the grant, through the agent that answers the renewals.
    pub(super) async fn watch(&self, args: &Args, client: Client) -> Infallible {
        let message = pb::WatchAuthorizationRequest {
            service: args.service.to_string(),
            endpoint: args.name.to_string(),
        };
        loop {
            client.begin_again();
            let presented = certificate_serial(&client);
            let what = "watch the lease";
            let opened =
                rpc!(client.call_idempotent(what), authorizations.watch_authorization(message));
            // The renewals meet the same problems, and tell them.
            let opened = opened.await;
            let reopens_at = Instant::now() + LEAST_PAUSE.1;
            if let Ok(opened) = opened {
                self.follow(opened, &client, presented.as_ref()).await;
            }
            if certificate_serial(&client) == presented {
                tokio::time::sleep_until(reopens_at).await;
            }
        }
    }

    async fn follow(
        &self,
        mut changes: tonic::Streaming<pb::WatchAuthorizationResponse>,
        client: &Client,
        presented: Option<&String>,
    ) {
        let agent = client.last_asked();
        // An open stream would keep a replaced certificate in use.
        while client.last_asked() == agent && certificate_serial(client).as_ref() == presented {
            match tokio::time::timeout(LEAST_PAUSE.1, changes.message()).await {
                Ok(Ok(Some(_))) => self.prompt.notify_one(),
                Ok(_) => return,
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use pb::GrantState::{Active, None as Nobody, Withdrawn};

    use super::*;

    fn second(number: u64) -> Duration {
        Duration::from_secs(number)
    }

    /// Gives the lease an answer, with ten seconds, to a request that was sent in this second.
    fn answer(lease: &Lease, sent: u64, state: pb::GrantState, (generation, epoch): (u64, u64)) {
        let grant = Some(pb::EndpointGrant { state: state.into(), generation, epoch });
        let answer = pb::RenewAuthorizationResponse { grant, hold_ms: 10_000, renew_after_ms: 0 };
        lease.standing.send_modify(|standing| standing.learn(second(sent), &answer));
    }

    fn epoch_at(lease: &Lease, now: u64) -> Option<u64> {
        lease.standing.read(|standing| standing.at(second(now)).map(|(grant, _)| grant.epoch))
    }

    #[test]
    fn a_lease_counts_from_the_request_and_ends_early() {
        let lease = Lease::default();
        assert_eq!(epoch_at(&lease, 0), None);
        answer(&lease, 100, Active, (1, 7));
        assert_eq!([108, 109].map(|now| epoch_at(&lease, now)), [Some(7), None]);
        answer(&lease, 200, Active, (1, 7));
        assert_eq!(epoch_at(&lease, 201), Some(7), "a lease that ran out can be renewed");
    }

    #[test]
    fn the_shortest_lease_across_regions_outlasts_an_election_and_its_retries() {
        use holdfast_failover::writer_lease::{held_for, renew_every};
        let hold = held_for(second(5));
        let left = hold - hold / MARGIN - renewal_period(renew_every(second(5)));
        assert!(left >= second(3) + 4 * RETRY_AFTER, "{left:?}");
    }

    #[test]
    fn a_grant_that_is_over_never_returns() {
        for end in [(Withdrawn, 7), (Nobody, 0)] {
            let lease = Lease::default();
            answer(&lease, 100, Active, (1, 7));
            answer(&lease, 101, end.0, (1, end.1));
            for late in [(1, 7), (1, 6), (0, 9)] {
                answer(&lease, 102, Active, late);
                assert_eq!(epoch_at(&lease, 102), None, "{late:?} after {end:?}");
            }
            answer(&lease, 103, Active, (2, 3));
            answer(&lease, 103, end.0, (1, end.1));
            assert_eq!(epoch_at(&lease, 103), Some(3), "an older generation has no say");
        }
    }

    #[test]
    fn a_withdrawal_is_acknowledged_only_once_nothing_writes() {
        let lease = Lease::default();
        answer(&lease, 100, Active, (1, 7));
        assert_eq!(lease.releasable(), None);
        lease.begin_writing();
        answer(&lease, 101, Withdrawn, (1, 7));
        assert_eq!(lease.releasable(), None);
        lease.end_writing();
        assert_eq!(lease.releasable(), Some(Grant { generation: 1, epoch: 7 }));
    }
}
