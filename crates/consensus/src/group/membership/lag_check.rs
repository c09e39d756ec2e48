//! Rejects promotion of, or leadership transfer to, a lagging member, and reports its lag.
//!
//! A lagging voter delays the quorum, and a lagging leader the whole group. The leader polls for a
//! while to let the member catch up, and rejects it if it does not respond. Older versions do not
//! report progress and are not checked.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_state::cluster::membership::{MembershipChange, STILL_CATCHING_UP};
use holdfast_state::{Command, Outcome, Rejection};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::PeerAddress;
use tokio::time::Instant;

use super::address_check::member_at;
use super::{IDENTIFY_PAUSE, IDENTIFY_TIMEOUT};
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::group::{Group, leader_of};
use crate::network::IDENTIFY;

/// How long a member may take to catch up, at the most.
const PATIENCE: Duration = Duration::from_secs(10);
/// A member keeps up if it applies within this time what the leader has applied.
const KEEPS_UP: Duration = Duration::from_secs(1);

/// Why a member is not ready, however long the leader waits.
enum Unfit {
    /// It does not answer.
    Silent,
    /// It lacks the role of a voter.
    NoVoter,
}

impl Group {
    /// Checks that a member which is to vote or to lead keeps up. Errors: the refusal.
    pub(super) async fn check_ready(
        &self,
        proposal: &Proposal,
        until: Instant,
    ) -> Result<(), Outcome> {
        let Command::RequestMembership(
            MembershipChange::Promote(id) | MembershipChange::TransferLeadership(id),
        ) = &proposal.command
        else {
            return Ok(());
        };
        let (machine, me) = (&self.0.machine, self.0.config.me.id);
        let leads = self.raft().is_ok_and(|raft| leader_of(raft) == Some(me));
        let is_answered =
            proposal.request_id.is_some_and(|request| machine.answer_to(request).is_some());
        if *id == me || !leads || is_answered {
            return Ok(());
        }
        // What else stands against the change, the state says in its own words.
        let Some(member) = machine.member(*id) else { return Ok(()) };
        let (problem, next_step) = match self.lag_of(&member_at(*id, &member), until).await {
            // The state may not know its roles yet.
            Err(Unfit::NoVoter) => {
                let result = Err(Rejection::no_voter(*id));
                return Err(Outcome { index: self.0.machine.applied_index(), result });
            }
            Ok(None) => return Ok(()),
            Ok(Some(lag)) => {
                let entries = if lag == 1 { "entry" } else { "entries" };
                (format!("is {lag} {entries} behind"), STILL_CATCHING_UP)
            }
            Err(Unfit::Silent) => (
                "does not respond to the leader".to_owned(),
                "start it or fix its network, then try again",
            ),
        };
        let (problem, next_step) = (format!("agent {id} {problem}"), next_step.to_owned());
        let refused = Rejection::Membership { problem, next_step };
        Err(Outcome { index: self.0.machine.applied_index(), result: Err(refused) })
    }

    /// The proposal with the first voter that keeps up as the next leader, where it names none.
    pub(super) async fn with_heir(&self, proposal: &Proposal, until: Instant) -> Proposal {
        let mut proposal = proposal.clone();
        let Command::RequestMembership(MembershipChange::TransferLeadership(
            to @ MembershipChange::ANY_VOTER,
        )) = &mut proposal.command
        else {
            return proposal;
        };
        let (machine, me) = (&self.0.machine, self.0.config.me.id);
        let voters = machine.view().current().voters.clone();
        let others =
            voters.iter().filter(|id| **id != me).filter_map(|id| {
                let peer = member_at(*id, &machine.member(*id)?);
                Some(async move {
                    matches!(self.lag_of(&peer, until).await, Ok(None)).then_some(peer.id)
                })
            });
        let mut asked: FuturesUnordered<_> = others.collect();
        while let Some(answer) = asked.next().await {
            if let Some(heir) = answer {
                *to = heir;
                break;
            }
        }
        proposal
    }

    /// How many entries the member is behind in the end; `None` once it keeps up, and where it does not say that. Errors:
    /// it never answers. One that is busy with its backlog may miss a question.
    async fn lag_of(&self, peer: &PeerAddress, until: Instant) -> Result<Option<u64>, Unfit> {
        let begun = Instant::now();
        let until = (begun + PATIENCE).min(begun + until.saturating_duration_since(begun) / 2);
        let mut told = Err(Unfit::Silent);
        loop {
            let goal = self.0.machine.applied_index();
            let in_time = (Instant::now() + KEEPS_UP + self.leeway()).min(until);
            loop {
                match self.applied_by(peer).await {
                    Ok(Some(applied)) if applied < goal => told = Ok(applied),
                    Ok(_) => return Ok(None),
                    Err(Unfit::NoVoter) => return Err(Unfit::NoVoter),
                    Err(Unfit::Silent) => {}
                }
                if Instant::now() >= in_time {
                    break;
                }
                tokio::time::sleep(IDENTIFY_PAUSE).await;
            }
            if Instant::now() >= until {
                return Ok(Some(self.0.machine.applied_index().saturating_sub(told?)));
            }
        }
    }

    /// Up to which entry the member has applied the log, where it says so. Errors: it is unfit.
    async fn applied_by(&self, peer: &PeerAddress) -> Result<Option<u64>, Unfit> {
        let answer = self.0.link.ask(peer, IDENTIFY, Bytes::new(), IDENTIFY_TIMEOUT).await;
        let answer = answer.map_err(|_| Unfit::Silent)?;
        match decode::<IdentifyReply>("identity", &answer) {
            Ok(reply) if reply.declines_vote => Err(Unfit::NoVoter),
            reply => Ok(reply.ok().and_then(|reply| reply.applied)),
        }
    }
}
