//! A member that has no state yet, or has lost it.

use std::time::Duration;

use holdfast_state::cluster::membership::Membership;

use super::Group;
use crate::config::Bootstrap;
use crate::log_store::LogStore;

/// How long a message of another cluster of the same name is reported.
pub(super) const RIVAL_REMEMBERED: Duration = Duration::from_secs(30);

impl Group {
    /// Returns `true` if another cluster of the same name counts this agent as its member.
    pub fn has_rival(&self) -> bool {
        self.0.rival.lately()
    }

    /// Returns `true` if this member has no state, so that its view says nothing about the cluster.
    pub fn is_empty(&self) -> bool {
        let has_members = !self.view().borrow().members.is_empty();
        !has_members && self.0.log.as_ref().is_none_or(LogStore::is_new)
    }

    /// Returns `true` if this member is empty, and does not form a group by itself.
    pub fn awaits_data(&self) -> bool {
        self.0.config.bootstrap != Bootstrap::Static && self.0.log.is_some() && self.is_empty()
    }

    /// Returns `true` if this member takes a backup without a quorum, as the only voter.
    pub fn restores_alone(&self) -> bool {
        self.0.config.bootstrap == Bootstrap::OnRequest && self.awaits_data()
    }

    /// The membership after a restore, if this member [restores alone](Self::restores_alone).
    pub(super) fn sole_membership(&self) -> Option<Membership> {
        let me = &self.0.config.me;
        self.restores_alone().then(|| Membership {
            members: [(me.id, me.joining(self.0.link.directory))].into(),
            voters: [me.id].into(),
            ..Membership::default()
        })
    }
}
