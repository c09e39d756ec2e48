//! The last known members, stored in a separate file so that log repair can find peers.
//!
//! The log and snapshot also list members, but may be the damaged files. The configuration lists
//! only the initial members (none on an agent that joined later), which may all have been replaced.
//!
//! The file is only a hint: peers are authenticated and their data is verified. If it is missing,
//! damaged or stale, at worst a request goes unanswered.

use holdfast_types::AgentId;

use crate::codec::{decode_meta, encode_meta, seal, unseal};
use crate::config::{GroupConfig, Member, Storage};
use crate::state_machine::SnapshotIo;
use crate::types::{LogId, NodeRecord, SnapshotMeta, StoredMembership};

/// Its content is the head of a snapshot that holds nothing but the membership.
const FILE: &str = "members";

/// Keeps the file up to date.
pub(crate) struct Contacts {
    storage: Storage,
    /// Where in the log the membership is that was written last.
    written: Option<LogId>,
    failed: bool,
}

impl Contacts {
    pub(crate) fn new(storage: Storage) -> Self {
        Self { storage, written: None, failed: false }
    }

    /// Stores who the members are, where that has changed. What could not be stored is tried again where `again` says so.
    pub(crate) async fn keep(&mut self, members: &StoredMembership, again: bool) {
        let at = *members.log_id();
        if at.is_none() || at == self.written && !(self.failed && again) {
            return;
        }
        let meta = SnapshotMeta { last_log_id: None, last_membership: members.clone() };
        let stored = self.storage.replace_beside(FILE, seal(&encode_meta(&meta)).into()).await;
        self.written = at;
        self.failed = stored.is_err();
        if let Err(error) = stored {
            tracing::warn!(%error, "the addresses of the other agents could not be stored");
        }
    }
}

impl GroupConfig {
    /// The same, with the members that were known last among the peers.
    pub(crate) fn with_contacts(mut self) -> Self {
        for member in load(&self.storage) {
            let is_new = self.peers.iter().all(|peer| peer.peer() != member.peer());
            if is_new && member.id != self.me.id {
                self.peers.push(member);
            }
        }
        self
    }
}

/// The members in the file; without one that is whole, those that the snapshot names.
fn load(storage: &Storage) -> Vec<Member> {
    let kept = || {
        let stored = storage.read(FILE).ok()??;
        decode_meta(unseal("list of members", &stored).ok()?).ok()
    };
    let Some(meta) = kept().or_else(|| Some(SnapshotIo::of(storage).load().ok()??.0)) else {
        return Vec::new();
    };
    let member = |(id, node): (&u64, &NodeRecord)| {
        let NodeRecord { name, region, address, api_address, .. } = node.clone();
        Member { id: AgentId(*id), name, region, address, api_address }
    };
    meta.last_membership.membership().nodes().map(member).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use holdfast_types::GroupId;

    use super::*;
    use crate::log_store::{DiskTrouble, MemoryDisk};
    use crate::testing::log_id;
    use crate::testing_net::member;
    use crate::types::Membership;

    fn membership(index: u64, ids: &[u64]) -> StoredMembership {
        let node = |id: &u64| {
            let Member { name, region, address, api_address, .. } = member(*id);
            (*id, NodeRecord { name, region, address, api_address, directory: 7 })
        };
        let nodes: BTreeMap<u64, NodeRecord> = ids.iter().map(node).collect();
        let voters: BTreeSet<u64> = ids.iter().copied().collect();
        let members = Membership::new(vec![voters], nodes).expect("it is possible");
        StoredMembership::new(Some(log_id(1, index)), members)
    }

    /// The peers of agent 1, which is configured with these.
    fn peers(disk: &MemoryDisk, configured: &[Member]) -> Vec<Member> {
        let storage = Storage::Memory(disk.clone());
        let config = GroupConfig::new("test", GroupId(1), member(1), storage);
        GroupConfig { peers: configured.to_vec(), ..config }.with_contacts().peers
    }

    #[tokio::test]
    async fn the_members_known_last_stand_beside_those_of_the_configuration() {
        let disk = MemoryDisk::default();
        let mut contacts = Contacts::new(Storage::Memory(disk.clone()));
        contacts.keep(&StoredMembership::default(), true).await;
        assert_eq!(peers(&disk, &[]), [], "it has heard of nobody yet");
        contacts.keep(&membership(1, &[1, 2, 3]), false).await;
        contacts.keep(&membership(9, &[1, 3, 4]), false).await;
        let moved = Member { address: "10.0.9.3:7000".to_owned(), ..member(3) };
        let configured = [member(2), moved.clone()];
        assert_eq!(peers(&disk, &configured), [member(2), moved, member(3), member(4)]);

        let mut damaged = disk.file(FILE).expect("it is there").to_vec();
        *damaged.last_mut().expect("it has bytes") ^= 4;
        disk.put_file(FILE, damaged.into()).expect("writable");
        assert_eq!(peers(&disk, &configured), configured);
    }

    #[tokio::test]
    async fn what_found_no_room_is_stored_later() {
        let disk = MemoryDisk::default();
        let mut contacts = Contacts::new(Storage::Memory(disk.clone()));
        disk.trouble(DiskTrouble::Full);
        contacts.keep(&membership(1, &[1, 2]), false).await;
        disk.trouble(DiskTrouble::None);
        contacts.keep(&membership(1, &[1, 2]), false).await;
        assert_eq!(peers(&disk, &[]), [], "not with every news");
        contacts.keep(&membership(1, &[1, 2]), true).await;
        assert_eq!(peers(&disk, &[]), [member(2)]);
    }
}
