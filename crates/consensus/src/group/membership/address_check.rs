//! Rejects an address change unless the member itself responds at the new address.
//!
//! A wrong address would disconnect the member and cost a vote. The leader retries briefly before
//! proposing, as the member may have just started. A request that was already committed keeps its
//! result.

use std::time::Duration;

use bytes::Bytes;
use holdfast_state::cluster::membership::{Member, MembershipChange};
use holdfast_state::{ActorKind, Command, Outcome, Rejection};
use holdfast_types::AgentId;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::{PeerAddress, RefusalReason, WireError};
use tokio::time::Instant;

use super::{IDENTIFY_PAUSE, IDENTIFY_TIMEOUT};
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::group::Group;
use crate::group::peer_addresses::Seen;
use crate::network::IDENTIFY;

/// How long a member that was just started may take to answer.
const PATIENCE: Duration = Duration::from_secs(4);

/// Why a member is not found at an address.
enum AddressMismatch {
    /// Nobody answers, yet.
    Silent(String),
    /// Somebody else does.
    Other(String),
}

pub(super) fn member_at(id: AgentId, member: &Member) -> PeerAddress {
    PeerAddress { id, address: member.peer_address.clone() }
}

impl Group {
    /// Checks that a member which moves answers at its new address. Errors: the refusal.
    pub(super) async fn check_moved(
        &self,
        proposal: &Proposal,
        until: Instant,
    ) -> Result<(), Outcome> {
        let Command::RequestMembership(MembershipChange::Update {
            id,
            peer_address: Some(address),
            ..
        }) = &proposal.command
        else {
            return Ok(());
        };
        let machine = &self.0.machine;
        if proposal.request_id.is_some_and(|request| machine.answer_to(request).is_some()) {
            return Ok(());
        }
        // What else stands against the change, the state says in its own words.
        let Some(member) = machine.member(*id).filter(|known| known.peer_address != *address)
        else {
            return Ok(());
        };
        let (problem, next_step) = match self
            .await_member(*id, member.directory, address, until)
            .await
        {
            Ok(()) if proposal.actor.kind != ActorKind::Agent => return Ok(()),
            // An agent asks because it misses the member where it was; this one may reach it there.
            Ok(()) => match self.look(&member_at(*id, &member), member.directory).await {
                Seen::Nobody => return Ok(()),
                Seen::Process(_) | Seen::Silent => (
                    format!("agent {id} still answers at {}", member.peer_address),
                    "if two processes use its data directory or a copy of it, stop one of the \
                     two",
                ),
            },
            Err(AddressMismatch::Silent(why)) => (
                format!("agent {id} does not respond at {address}: {why}"),
                "start it with its own data directory, this address as listen.peer, and a certificate that names it; then \
                 try again",
            ),
            Err(AddressMismatch::Other(who)) => (
                format!("the agent at {address} is not agent {id}: {who}"),
                "specify the agent's own peer address, which is listen.peer in its configuration",
            ),
        };
        let index = machine.applied_index();
        let refused = Rejection::Membership { problem, next_step: next_step.to_owned() };
        Err(Outcome { index, result: Err(refused) })
    }

    /// Asks until the member answers, for a short time.
    async fn await_member(
        &self,
        id: AgentId,
        directory: u128,
        address: &str,
        until: Instant,
    ) -> Result<(), AddressMismatch> {
        let begun = Instant::now();
        let until = (begun + PATIENCE).min(begun + until.saturating_duration_since(begun) / 2);
        let peer = PeerAddress { id, address: address.to_owned() };
        loop {
            match self.recognise(&peer, directory).await {
                Err(AddressMismatch::Silent(_)) if Instant::now() + IDENTIFY_PAUSE < until => {
                    tokio::time::sleep(IDENTIFY_PAUSE).await;
                }
                found => return found,
            }
        }
    }

    async fn recognise(&self, peer: &PeerAddress, directory: u128) -> Result<(), AddressMismatch> {
        let answer = self.0.link.ask_at(peer, IDENTIFY, Bytes::new(), IDENTIFY_TIMEOUT).await;
        let answer = answer.map_err(|error| match &error {
            WireError::Refused(refusal)
                if matches!(
                    refusal.reason,
                    RefusalReason::WrongNode
                        | RefusalReason::WrongCluster
                        | RefusalReason::UnknownGroup
                ) =>
            {
                AddressMismatch::Other(refusal.message.clone())
            }
            _ => AddressMismatch::Silent(error.to_string()),
        })?;
        let reply = decode::<IdentifyReply>("identity", &answer);
        let found = reply.map_err(|error| AddressMismatch::Other(error.to_string()))?.directory();
        if directory == 0 || found == directory {
            return Ok(());
        }
        Err(AddressMismatch::Other("it has the same id but another data directory".to_owned()))
    }
}
