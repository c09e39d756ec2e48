//! Recovers a group that has lost its majority for good: one survivor goes on as its only voter.
//!
//! ```text
//! ask the others ─▶ no quorum, nobody has more ─▶ the order is stored ─▶ `recovery` writes the log
//! ```
//!
//! The group keeps running, because a restart of the global group would interrupt the region's too.
//!
//! | another member | is |
//! |---|---|
//! | answers with its data directory | kept as a learner, and [follows](super::generation_change) |
//! | is silent, does not vote, and its region has a group | kept too: that group may be well, and only cut off |
//! | any other, such as a silent voter | left out: it is [told so](super::removed_members), and stops for good |

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use holdfast_state::{Actor, Command, Entry};
use holdfast_types::logic_version::RECOVERY_KEEPS_MEMBERS;
use holdfast_types::{AgentId, Generation, RequestId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, PeerRefusal, RefusalReason, WireError};
use tokio_util::sync::CancellationToken;

use super::Group;
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::error::RecoverError;
use crate::identity::is_retired;
use crate::log_store::LogStore;
use crate::network::IDENTIFY;
use crate::raft_watch::RaftWatchExt as _;
use crate::recovery::Recovery;
use crate::types::NodeRecord;

/// The time limit for the answer of another member.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The end of a log. Logs compare as in an election: first by term, then by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
}

/// The order of a person to recover a group.
#[derive(Debug, Clone)]
pub struct RecoveryOrder {
    /// The request id, which is recorded.
    pub request_id: Option<RequestId>,
    /// The person who gives the order.
    pub actor: Actor,
    /// The reason of the order, which may be empty.
    pub reason: String,
    /// True recovers the group even if another survivor has more entries, which are then lost.
    pub lose_more: bool,
}

/// The answer of another member to the request to identify.
struct Answer {
    id: AgentId,
    node: NodeRecord,
    voter: bool,
    said: Result<IdentifyReply, WireError>,
}

impl Group {
    /// The end of this agent's log. It is empty for a retired directory, from which no group can be
    /// recovered.
    pub fn log_end(&self) -> LogEnd {
        let log = self.0.log.as_ref().filter(|_| !is_retired(&self.0.config.storage));
        let last = log.and_then(LogStore::last_id);
        last.map_or_else(LogEnd::default, |id| LogEnd { term: *id.leader_id, index: id.index })
    }

    /// Orders that this agent goes on as the only voter, and returns the new generation.
    ///
    /// If the running group cannot carry the order out, it asks for a restart ([`Group::renewal`]).
    pub async fn recover_alone(&self, order: RecoveryOrder) -> Result<u64, RecoverError> {
        let checked_in = self.generation();
        let (survivor, members) = self.members_to_recover()?;
        let others = members.iter().filter(|(id, ..)| *id != survivor);
        let asks = others.map(|(id, node, voter)| self.ask_of(*id, node, *voter));
        let answers = futures_util::future::join_all(asks.collect::<Vec<_>>()).await;
        let votes = members.iter().any(|(id, _, voter)| *id == survivor && *voter);
        let voters = members.iter().filter(|(.., voter)| *voter).count();
        check_quorum(&answers, usize::from(votes), voters)?;
        check_generation(&answers, self.generation())?;
        let superseded_by = self.0.link.generation.superseded_by().current();
        if !order.lose_more {
            // The group may have members by now that this agent has never heard of.
            if let Some(by) = superseded_by {
                return Err(RecoverError::LeftBehind(by));
            }
            check_logs(&answers, self.log_end())?;
        }
        let node = members.into_iter().find(|(id, ..)| *id == survivor);
        let (_, node, _) = node.ok_or(RecoverError::NoMember)?;
        let _exclusive = self.0.raft_access.write().await;
        if self.generation() != checked_in {
            let generation = self.generation();
            return Err(RecoverError::Recovered { id: survivor, name: node.name, generation });
        }
        let RecoveryOrder { request_id, actor, reason, .. } = order;
        let group_time = self.view().current().answers.at;
        let at = self.0.link.clocks.agreed(group_time);
        let former = self.generation().max(superseded_by.unwrap_or(0));
        let Generation(generation) = Generation::after(former, at, survivor);
        let (kept, left_out): (Vec<_>, Vec<_>) =
            answers.into_iter().partition(|one| self.keeps(one));
        let left_out = left_out.iter().map(|one| one.id).collect();
        let learners: BTreeMap<_, _> = kept.into_iter().map(|one| (one.id.0, one.node)).collect();
        let command = Command::RecoverGroup { generation, survivor, left_out, reason };
        let entry = Entry { at, request_id, actor, command, digest: None };
        let recovery = Recovery::new(survivor, node, learners, entry);
        self.0.link.generation.order(recovery.clone()).map_err(RecoverError::Storage)?;
        tracing::warn!(generation, "this agent continues as the only voter, as requested");
        // The order is completed also if the caller gives up.
        let restart = self.renewal().drop_guard();
        match self.recover_while_running(&recovery).await {
            Ok(()) => drop(restart.disarm()),
            Err(error) => {
                tracing::warn!(%error, "the Raft group is restarting to complete the recovery")
            }
        }
        Ok(generation)
    }

    async fn recover_while_running(&self, recovery: &Recovery) -> io::Result<()> {
        let generation = &self.0.link.generation;
        let proposer = self.proposer().map_err(io::Error::other)?;
        let log = self.0.log.as_ref().filter(|_| !generation.is_superseded());
        let log = log.ok_or_else(|| io::Error::other("another recovery excluded this agent"))?;
        let busy = |_| io::Error::other("a membership change is in progress");
        let _membership = proposer.changing.try_lock().map_err(busy)?;
        recovery.append_entries_while_running(&proposer.raft, log, generation).await?;
        self.0.link.dismissed.forget();
        Ok(())
    }

    /// The token that is cancelled when the group has to be started again on its directory.
    pub fn renewal(&self) -> CancellationToken {
        self.0.renewal.clone()
    }

    /// The group's generation on this agent.
    pub fn generation(&self) -> u64 {
        self.0.link.generation.number()
    }

    /// Checks that a message has this member's generation. A new member adopts the sender's.
    ///
    /// Errors: a forced recovery left one of the two behind.
    pub fn check_generation(&self, message: &Message) -> Result<(), PeerRefusal> {
        let (theirs, ours) = (message.generation, self.generation());
        if theirs == ours || (theirs > ours && self.0.link.generation.adopt(theirs)) {
            return Ok(());
        }
        if theirs > ours {
            self.0.link.hear_generation(theirs);
        }
        let text = format!(
            "the message is from generation {}, but this agent is at {}: the group was \
             recovered by force; the agent with the older generation must be wiped and join \
             again",
            Generation(theirs),
            Generation(ours)
        );
        Err(PeerRefusal::new(RefusalReason::OldGeneration { present: ours }, text))
    }

    /// Reads an error of another member, which may report that the group was recovered without this
    /// agent.
    pub fn heed(&self, error: &WireError) {
        self.0.link.heed(error);
    }

    /// Takes note that the group has published answers in this generation.
    ///
    /// If that is a later one, this member decides nothing more in its own.
    pub fn hear_of(&self, generation: u64) {
        self.0.link.hear_generation(generation);
    }

    /// This agent's id, and all members, each with its right to vote. Errors: this agent cannot
    /// recover the group.
    #[allow(clippy::type_complexity, reason = "used once, and taken apart at once")]
    fn members_to_recover(
        &self,
    ) -> Result<(AgentId, Vec<(AgentId, NodeRecord, bool)>), RecoverError> {
        let superseded = self.0.link.generation.superseded_by().current().is_some();
        if !superseded && let Err(why) = self.raft() {
            return Err(RecoverError::Stopped(why));
        }
        let proposer =
            self.0.proposer.as_ref().map_err(|why| RecoverError::Stopped(why.clone()))?;
        let stored = proposer.raft.metrics().read(|metrics| metrics.membership_config.clone());
        let membership = stored.membership();
        let votes = |id: &u64| membership.voter_ids().any(|voter| voter == *id);
        let members: Vec<_> =
            membership.nodes().map(|(id, node)| (AgentId(*id), node.clone(), votes(id))).collect();
        let me = self.0.config.me.id;
        if members.iter().all(|(id, ..)| *id != me) {
            return Err(RecoverError::NoMember);
        }
        Ok((me, members))
    }

    /// Whether another member stays in the recovered group.
    fn keeps(&self, Answer { node, voter, said, .. }: &Answer) -> bool {
        let view = self.view().current();
        let stays = match said {
            Ok(reply) => !reply.stopped() && [0, reply.directory()].contains(&node.directory),
            Err(_) => !voter && view.region_groups.keys().any(|one| one.as_str() == node.region),
        };
        stays && view.answers.logic_version >= RECOVERY_KEEPS_MEMBERS
    }

    async fn ask_of(&self, id: AgentId, node: &NodeRecord, voter: bool) -> Answer {
        let peer = holdfast_wire::peer::PeerAddress { id, address: node.address.clone() };
        let said =
            self.0.link.ask(&peer, IDENTIFY, Bytes::new(), ASK_TIMEOUT + self.leeway()).await;
        let said = said.and_then(|bytes| {
            decode("identity", &bytes).map_err(|error| WireError::Broken(error.to_string()))
        });
        Answer { id, node: node.clone(), voter, said }
    }
}

/// Checks that the running voters are no majority, which could go on without a recovery.
fn check_quorum(answers: &[Answer], own: usize, voters: usize) -> Result<(), RecoverError> {
    let takes_part =
        |answer: &&Answer| answer.voter && answer.said.as_ref().is_ok_and(|reply| !reply.stopped());
    let present: Vec<&Answer> = answers.iter().filter(takes_part).collect();
    if (present.len() + own) * 2 <= voters {
        return Ok(());
    }
    Err(RecoverError::Quorum(present.iter().map(|answer| answer.node.name.clone()).collect()))
}

/// Checks that no other survivor has recovered the group already.
fn check_generation(answers: &[Answer], own: u64) -> Result<(), RecoverError> {
    for Answer { id, node, said, .. } in answers {
        if let Err(WireError::Refused(refusal)) = said
            && let RefusalReason::OldGeneration { present } = refusal.reason
            && present > own
        {
            let (id, name, generation) = (*id, node.name.clone(), present);
            return Err(RecoverError::Recovered { id, name, generation });
        }
    }
    Ok(())
}

/// Checks that no other survivor has, or may have, more entries.
fn check_logs(answers: &[Answer], own: LogEnd) -> Result<(), RecoverError> {
    for Answer { node, said, .. } in answers {
        let Ok(reply) = said else { continue };
        match reply.log_end() {
            Some(theirs) if theirs <= own => {}
            theirs => return Err(RecoverError::More { name: node.name.clone(), theirs, own }),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
