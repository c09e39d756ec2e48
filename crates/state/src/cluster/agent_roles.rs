//! Roles of an agent: whether it may vote, whether it probes, and whether it answers DNS.
//!
//! An agent's own configuration names its roles, and it records them in each of its groups. Until
//! then it has all three.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use holdfast_types::id::AgentId;
use holdfast_types::logic_version::AGENT_ROLES;
use serde::{Deserialize, Serialize};

use crate::log::command::Rejection;

/// What an agent does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentRoles {
    /// `true` if the agent may get a vote.
    pub voter: bool,
    /// `true` if the agent probes endpoints, and so is an observer.
    pub prober: bool,
    /// `true` if the agent may answer DNS.
    pub dns: bool,
}

impl Default for AgentRoles {
    fn default() -> Self {
        Self::ALL
    }
}

impl AgentRoles {
    /// First logic version that records roles.
    pub const FROM: u32 = AGENT_ROLES;
    /// The roles of an agent that names none.
    pub const ALL: Self = Self { voter: true, prober: true, dns: true };
    /// The roles of a witness.
    pub const WITNESS: Self = Self { voter: true, prober: true, dns: false };

    /// Reads roles from their names. Errors: a name is unknown, or there is none.
    pub fn from_names<S: AsRef<str>>(names: &[S]) -> Result<Self, String> {
        let mut roles = Self { voter: false, prober: false, dns: false };
        for name in names {
            match name.as_ref() {
                "voter" => roles.voter = true,
                "prober" => roles.prober = true,
                "dns" => roles.dns = true,
                "witness" => {
                    return Err("\"witness\" is no role; a witness has voter and prober".into());
                }
                other => return Err(format!("{other:?} is no role; name voter, prober or dns")),
            }
        }
        if names.is_empty() {
            return Err("an agent needs a role; name voter, prober or dns".into());
        }
        Ok(roles)
    }

    /// Returns `true` if a voter with these roles is a witness among the members, which come with
    /// their regions: it also probes, and DNS is answered in other regions only.
    pub fn is_witness<'a>(
        self,
        region: &str,
        members: impl Iterator<Item = (&'a str, Self)>,
    ) -> bool {
        let answering: Vec<&str> = members.filter(|(_, it)| it.dns).map(|(at, _)| at).collect();
        self == Self::WITNESS && !answering.is_empty() && !answering.contains(&region)
    }

    /// Returns the names of the roles.
    pub fn names(self) -> Vec<&'static str> {
        let all = [(self.voter, "voter"), (self.prober, "prober"), (self.dns, "dns")];
        all.into_iter().filter_map(|(has, name)| has.then_some(name)).collect()
    }
}

impl fmt::Display for AgentRoles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().join(","))
    }
}

impl Rejection {
    /// Returns the refusal of a vote for an agent without the role for it.
    pub fn no_voter(agent: AgentId) -> Self {
        Self::Membership {
            problem: format!("agent {agent} lacks the role voter"),
            next_step: "promote another member, or add \"voter\" to its node.roles and restart it"
                .into(),
        }
    }
}
