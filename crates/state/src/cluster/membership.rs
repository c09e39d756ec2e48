//! Membership of the Raft group: its members and voters, and the rules for changing them.
//!
//! ```text
//! RequestMembership ─▶ check ─▶ requested ──the leader carries it out──▶ Raft's membership entry ─▶ take ─▶ done
//!                        │           └── a later request, or another change, comes first ─▶ superseded
//!                        └─▶ rejection
//! ```
//!
//! The members are those that Raft's own log entries name, never those that an agent reports. At
//! most one change is requested and not carried out. It was judged by exactly these members,
//! because any other change voids it. No change is accepted while a change of voters is half done:
//! the leader completes that one first.
//!
//! Placement: no region holds more than half of the votes, so the group survives the loss of any
//! region. An even number of voters is a step between two odd ones; then a region may hold half. A
//! badly placed group, such as one in a single region, may change in every way that does not make
//! it worse.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;
use core::net::SocketAddr;

use holdfast_types::id::{AgentId, AgentName, RegionName, RequestId};
use holdfast_types::logic_version::{
    FORMER_MEMBER_ADDRESSES, FORMER_MEMBER_NAMES, ODD_VOTERS_IN_TWO_REGIONS, SILENT_MEMBER_REMOVAL,
    THIRD_REGION_DEFAULTS,
};
use holdfast_types::spec::SpecError;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::log::command::Rejection;

/// Most members of a group.
pub(crate) const MAX_MEMBERS: usize = 100;
/// Next step of the one refusal that ends by itself: a member lags that is to vote or to lead.
pub const STILL_CATCHING_UP: &str = "wait until it has caught up, then try again";

/// A member of the group, as Raft's membership describes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Name of the agent.
    pub name: String,
    /// Region of the agent.
    pub region: String,
    /// Address for other agents: `IP:PORT`.
    pub peer_address: String,
    /// Address for clients: `IP:PORT`.
    pub api_address: String,
    /// Id of the data directory to which the agent's id is bound; 0 if it is not bound.
    pub directory: u128,
}

impl Member {
    /// Returns the same member with new addresses, where any are given.
    #[must_use]
    pub fn moved(&self, peer_address: Option<&String>, api_address: Option<&String>) -> Self {
        Self {
            peer_address: peer_address.unwrap_or(&self.peer_address).clone(),
            api_address: api_address.unwrap_or(&self.api_address).clone(),
            ..self.clone()
        }
    }
}

/// A change of the group's members, voters or leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Adds an agent as a learner, which receives the log and does not vote.
    Add {
        /// Id of the agent; it must never have been used before.
        id: AgentId,
        /// Name, region and addresses of the agent.
        member: Member,
    },
    /// Makes a learner a voter.
    Promote(AgentId),
    /// Removes a member; its id is never used again.
    Remove(AgentId),
    /// Transfers leadership to this voter, or to [`MembershipChange::ANY_VOTER`].
    TransferLeadership(AgentId),
    /// Changes the addresses of a member.
    Update {
        /// Id of the member.
        id: AgentId,
        /// New address for other agents, `IP:PORT`; `None` keeps the old one.
        peer_address: Option<String>,
        /// New address for clients, `IP:PORT`; `None` keeps the old one.
        api_address: Option<String>,
    },
}

impl MembershipChange {
    /// Placeholder for which the leader chooses a voter that answers it.
    pub const ANY_VOTER: AgentId = AgentId(0);
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { id, member } => {
                write!(f, "add agent {id}: {} in {}", member.name, member.region)
            }
            Self::Promote(id) => write!(f, "promote agent {id}"),
            Self::Remove(id) => write!(f, "remove agent {id}"),
            Self::TransferLeadership(id) => write!(f, "transfer leadership to agent {id}"),
            Self::Update { id, peer_address, api_address } => {
                write!(f, "reach agent {id}")?;
                let known = [(peer_address, "for peers"), (api_address, "for clients")];
                known.iter().try_for_each(|(address, whom)| match address {
                    Some(address) => write!(f, " at {address} {whom}"),
                    None => Ok(()),
                })
            }
        }
    }
}

/// A change of membership that was accepted and is not carried out yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requested {
    /// Log index of the request.
    pub index: u64,
    /// Id of the request, whose result changes if the change is superseded.
    pub request_id: Option<RequestId>,
    /// The requested change.
    pub change: MembershipChange,
}

/// Members and voters of the group, with its former members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The members by id.
    pub members: BTreeMap<AgentId, Member>,
    /// Ids of the voters, and of members that are becoming voters.
    pub voters: BTreeSet<AgentId>,
    /// `true` while a change of voters is half done, so that the old voters count as well.
    pub joint: bool,
    /// Ids of former members, at most [`Membership::RETIRED`].
    pub retired: BTreeSet<AgentId>,
    /// Highest id up to which all ids count as used.
    pub retired_through: u64,
    /// The accepted change that is not carried out yet.
    pub requested: Option<Requested>,
    /// The last [`Membership::FORMER`] former members, so that agents can refuse them with a
    /// reason.
    pub former: BTreeMap<AgentId, Former>,
    /// `true` if a change has found the members in three regions or more.
    pub had_three_regions: bool,
}

/// A former member of the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    /// Last address for other agents: `IP:PORT`.
    pub peer_address: String,
    /// Time at which the agent left the group.
    pub since: Timestamp,
    /// Name of the agent; empty if it left under an older logic version.
    pub name: String,
}

impl Membership {
    /// Number of former members whose addresses are kept.
    pub const FORMER: usize = 16;

    /// Number of former ids that are kept one by one; beyond it, the lowest raise
    /// `retired_through`.
    pub const RETIRED: usize = 1024;

    /// Returns a number that changes whenever a member leaves.
    pub(crate) fn departures(&self) -> u64 {
        self.retired_through.wrapping_add(self.retired.len() as u64)
    }

    /// Checks whether a change is valid, and returns `false` if nothing remains to do.
    ///
    /// `is_silent` says that no agent hears the affected member. Errors: the change is invalid,
    /// with the reason.
    pub(crate) fn check(
        &self,
        change: &MembershipChange,
        (logic_version, is_silent): (u32, bool),
    ) -> Result<bool, Rejection> {
        if self.joint {
            return refused(
                "a change of voters is half done, and the leader completes it first".to_string(),
                "ask again once it is done: holdfast cluster status",
            );
        }
        match change {
            MembershipChange::Add { id, member } => self.check_add(*id, member),
            MembershipChange::Promote(id) => {
                let member = self.member(*id)?;
                let region = [(*id, member.region.as_str())];
                self.check_placement(self.votes().chain(region).collect(), logic_version)?;
                Ok(!self.voters.contains(id))
            }
            MembershipChange::Remove(id) => {
                self.member(*id)?;
                let left: BTreeMap<_, _> = self.votes().filter(|(voter, _)| voter != id).collect();
                if left.is_empty() {
                    return refused(
                        format!("agent {id} is the last voter"),
                        "promote another member first: holdfast cluster promote MEMBER",
                    );
                }
                // One that is silent has no say already, and its place may be needed for the next.
                if is_silent && logic_version >= SILENT_MEMBER_REMOVAL {
                    return Ok(true);
                }
                self.check_placement(left, logic_version).map(|()| true)
            }
            MembershipChange::TransferLeadership(MembershipChange::ANY_VOTER) => refused(
                "no other voter answers the leader".to_string(),
                "bring one back, or promote a member: holdfast cluster promote MEMBER",
            ),
            MembershipChange::TransferLeadership(to) => {
                self.member(*to)?;
                if self.voters.contains(to) {
                    return Ok(true);
                }
                let next = format!("give it a vote: holdfast cluster promote {to}");
                refused(format!("agent {to} does not vote, and only voters lead"), next)
            }
            MembershipChange::Update { id, peer_address, api_address } => {
                let known = self.member(*id)?;
                let moved = known.moved(peer_address.as_ref(), api_address.as_ref());
                check_form(&moved)?;
                self.check_addresses(*id, &moved, "give the addresses of this agent itself")?;
                Ok(*known != moved)
            }
        }
    }

    /// Returns `true` if the placement rule forbids a vote for this member now.
    pub fn forbids_vote(&self, id: AgentId, logic_version: u32) -> bool {
        self.members.get(&id).is_some_and(|member| {
            let votes = self.votes().chain([(id, member.region.as_str())]);
            self.check_placement(votes.collect(), logic_version).is_err()
        })
    }

    /// Returns `true` if this id belonged to a member that was removed.
    pub fn is_former(&self, id: AgentId) -> bool {
        id.0 <= self.retired_through || self.retired.contains(&id)
    }

    fn check_add(&self, id: AgentId, member: &Member) -> Result<bool, Rejection> {
        if let Some(known) = self.members.get(&id) {
            return if known == member { Ok(false) } else { differs(id, known, member) };
        }
        if id.0 == 0 {
            return invalid("id", "numbers begin with 1");
        }
        if self.is_former(id) {
            let next = format!("add it under a number from {} on", self.unused());
            return refused(format!("number {id} was used before, and never is again"), next);
        }
        if self.members.len() >= MAX_MEMBERS {
            return Err(Rejection::LimitReached {
                what: "members".into(),
                limit: MAX_MEMBERS as u64,
            });
        }
        check_form(member)?;
        for (other, known) in &self.members {
            if known.name == member.name {
                return Err(Rejection::NameInUse {
                    name: format!("agent name {}", member.name),
                    owner: format!("agent {other}"),
                    next_step: "give the new agent another name".into(),
                });
            }
        }
        self.check_addresses(id, member, "give the addresses of the new agent itself")?;
        Ok(true)
    }

    /// Checks that no other member has an address of this one.
    fn check_addresses(&self, id: AgentId, member: &Member, next: &str) -> Result<(), Rejection> {
        let twice =
            self.members.iter().filter(|(other, _)| **other != id).find_map(|(other, known)| {
                shared_address([known, member]).map(|address| (address, other, known))
            });
        match twice {
            None => Ok(()),
            Some((address, other, known)) => {
                refused(format!("{address} is an address of {} (agent {other})", known.name), next)
            }
        }
    }

    fn member(&self, id: AgentId) -> Result<&Member, Rejection> {
        let missing = || Rejection::NotFound { kind: "member".into(), name: id.to_string() };
        self.members.get(&id).ok_or_else(missing)
    }

    /// Returns the regions of the members.
    pub(crate) fn regions(&self) -> BTreeSet<&str> {
        self.members.values().map(|member| member.region.as_str()).collect()
    }

    /// Returns each voter with its region.
    fn votes(&self) -> impl Iterator<Item = (AgentId, &str)> {
        let region = |id: &AgentId| self.members.get(id).map_or("", |member| &member.region);
        self.voters.iter().map(move |id| (*id, region(id)))
    }

    /// Checks that no region gets more than half of the votes, unless the placement is no worse
    /// than the present one.
    ///
    /// A lone voter cannot be placed better.
    fn check_placement(
        &self,
        votes: BTreeMap<AgentId, &str>,
        logic_version: u32,
    ) -> Result<(), Rejection> {
        let Some((region, most)) = fullest(votes.values().copied()) else { return Ok(()) };
        let all = votes.len();
        let before = fullest(self.votes().map(|(_, region)| region)).map_or(0, |(_, most)| most);
        let no_worse = most * self.voters.len() <= before * all;
        // Of an odd number in two regions, one has to have more than the other.
        let regions = self.regions();
        let is_even =
            logic_version >= ODD_VOTERS_IN_TWO_REGIONS && regions.len() == 2 && most * 2 <= all + 1;
        if all == 1 || 2 * most <= all || no_worse || is_even {
            return Ok(());
        }
        refused(
            format!(
                "region {region} would hold {most} of {all} votes; with more than half, its loss stops the group"
            ),
            "first promote a member in another region: holdfast cluster promote MEMBER",
        )
    }

    /// Returns the lowest id from which on none was ever used.
    pub fn unused(&self) -> u64 {
        let used = self.members.keys().last().max(self.retired.last());
        used.map_or(0, |id| id.0).max(self.retired_through).saturating_add(1)
    }

    /// Takes over the membership that Raft's log names, and returns the request that this voids.
    ///
    /// Former members are remembered by the rules in force.
    pub(crate) fn take(
        &mut self,
        members: BTreeMap<AgentId, Member>,
        voters: BTreeSet<AgentId>,
        joint: bool,
        at: Timestamp,
        logic_version: u32,
    ) -> Option<Requested> {
        let requested = self.requested.take();
        self.had_three_regions |=
            logic_version >= THIRD_REGION_DEFAULTS && self.regions().len() >= 3;
        let before = core::mem::replace(&mut self.members, members);
        let voted = core::mem::replace(&mut self.voters, voters);
        self.joint = joint;
        let gone = || before.iter().filter(|(id, _)| !self.members.contains_key(id));
        if logic_version >= FORMER_MEMBER_ADDRESSES {
            let former = |member: &Member| Former {
                name: if logic_version >= FORMER_MEMBER_NAMES {
                    member.name.clone()
                } else {
                    String::new()
                },
                peer_address: member.peer_address.clone(),
                since: at,
            };
            self.former.extend(gone().map(|(id, member)| (*id, former(member))));
            while self.former.len() > Self::FORMER {
                self.former.pop_first();
            }
        }
        let gone = gone().map(|(id, _)| *id).collect();
        self.retire(gone);
        let requested = requested?;
        if !self.follows(&requested.change, before, voted) {
            return Some(requested);
        }
        let half_done = match &requested.change {
            MembershipChange::TransferLeadership(_) => true,
            MembershipChange::Remove(id) => joint || self.members.contains_key(id),
            MembershipChange::Add { .. }
            | MembershipChange::Promote(_)
            | MembershipChange::Update { .. } => joint,
        };
        self.requested = half_done.then_some(requested);
        None
    }

    /// Returns `true` if the change alone leads from the old membership to the new one.
    fn follows(
        &self,
        change: &MembershipChange,
        mut members: BTreeMap<AgentId, Member>,
        mut voters: BTreeSet<AgentId>,
    ) -> bool {
        match change {
            MembershipChange::Add { id, member } => {
                members.insert(*id, member.clone());
            }
            MembershipChange::Promote(id) => {
                voters.insert(*id);
            }
            MembershipChange::Remove(id) => {
                voters.remove(id);
                // It stays as long as the old voters count.
                if !self.members.contains_key(id) {
                    members.remove(id);
                }
            }
            MembershipChange::TransferLeadership(to) => return self.voters.contains(to),
            MembershipChange::Update { id, peer_address, api_address } => {
                if let Some(member) = members.get_mut(id) {
                    *member = member.moved(peer_address.as_ref(), api_address.as_ref());
                }
            }
        }
        self.members == members && self.voters == voters
    }

    fn retire(&mut self, gone: BTreeSet<AgentId>) {
        self.retired.extend(gone);
        while self.retired.len() > Self::RETIRED
            && let Some(lowest) = self.retired.pop_first()
        {
            self.retired_through = self.retired_through.max(lowest.0);
        }
    }
}

/// Checks that the description of a joining agent has a valid name, region and addresses.
fn check_form(member: &Member) -> Result<(), Rejection> {
    if let Err(error) = AgentName::new(&member.name) {
        return invalid("name", error.to_string());
    }
    if let Err(error) = RegionName::new(&member.region) {
        return invalid("region", error.to_string());
    }
    for (field, address) in
        [("peer_address", &member.peer_address), ("api_address", &member.api_address)]
    {
        if address.parse::<SocketAddr>().is_err() {
            let problem = format!("{address:.80?} is not IP:PORT; agents are reached by IP");
            return invalid(field, problem);
        }
    }
    Ok(())
}

/// Returns the address that two members would share.
pub fn shared_address(pair: [&Member; 2]) -> Option<&str> {
    let [one, other] = pair.map(|member| [&member.peer_address, &member.api_address]);
    one.into_iter().find(|address| other.contains(address)).map(String::as_str)
}

fn differs(id: AgentId, known: &Member, given: &Member) -> Result<bool, Rejection> {
    let what = if known.directory == given.directory {
        format!("as {} in {} at {}", known.name, known.region, known.peer_address)
    } else {
        "with another data directory".into()
    };
    let next = format!("holdfast cluster remove {id}, then add it under a new number");
    refused(format!("agent {id} is a member already, {what}"), next)
}

/// Returns the region with the most votes, and their number.
fn fullest<'a>(regions: impl Iterator<Item = &'a str>) -> Option<(&'a str, usize)> {
    let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
    for region in regions {
        *votes.entry(region).or_default() += 1;
    }
    votes.into_iter().max_by_key(|(_, votes)| *votes)
}

fn invalid<T>(field: &str, problem: impl Into<String>) -> Result<T, Rejection> {
    let (field, problem) = (field.into(), problem.into());
    Err(Rejection::InvalidSpec(SpecError { field, problem }))
}

fn refused<T>(problem: String, next_step: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::Membership { problem, next_step: next_step.into() })
}
