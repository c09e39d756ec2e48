//! What Raft stores has the bytes that releases wrote.

use std::collections::BTreeMap;

use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;

use super::*;
use crate::testing::{log_id, vote};
use crate::types::{Blob, Membership, NodeRecord, RaftEntry, SnapshotMeta, StoredMembership, Vote};

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

fn membership() -> Membership {
    let node = |id: u64| {
        let node = NodeRecord {
            name: format!("a{id}"),
            region: "eu".into(),
            address: format!("192.0.2.{id}:7443"),
            api_address: format!("192.0.2.{id}:7444"),
            directory: 77,
        };
        (id, node)
    };
    let voters = vec![[1].into(), [1, 2].into()];
    Membership::new(voters, BTreeMap::from([1, 2].map(node))).expect("every voter has a node")
}

/// Users have these bytes on disk: a new layout gets a higher `FORMAT`, and this one stays readable.
#[test]
fn stored_records_have_the_bytes_that_releases_wrote() {
    let entry = |payload| encode_entry(&RaftEntry::new(log_id(3, 300), payload));
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(3, 300)),
        last_membership: StoredMembership::new(Some(log_id(1, 2)), membership()),
    };
    let written = [
        ("vote", encode_vote(&vote(3, 2)), "080110031802"),
        ("log id", encode_log_id(&log_id(3, 300)), "080310ac02"),
        ("blank", entry(EntryPayload::Blank), "08011205080310ac021801"),
        (
            "command",
            entry(EntryPayload::Normal(Blob(vec![8, 1].into()))),
            "08011205080310ac0222020801",
        ),
        (
            "members",
            entry(EntryPayload::Membership(membership())),
            "08011205080310ac022a87010a030a01010a040a020102123c0801120261311a026575220e3139322e302e322e313a373434332a0e3139322e302e322e313a3734343432100000000000000000000000000000004d123c0802120261321a026575220e3139322e302e322e323a373434332a0e3139322e302e322e323a3734343432100000000000000000000000000000004d",
        ),
        (
            "snapshot's head",
            encode_meta(&meta),
            "08011205080310ac021a04080110022287010a030a01010a040a020102123c0801120261311a026575220e3139322e302e322e313a373434332a0e3139322e302e322e313a3734343432100000000000000000000000000000004d123c0802120261321a026575220e3139322e302e322e323a373434332a0e3139322e302e322e323a3734343432100000000000000000000000000000004d",
        ),
    ];
    let now: Vec<_> = written.iter().map(|(what, bytes, _)| (*what, hex(bytes))).collect();
    let released: Vec<_> =
        written.iter().map(|(what, _, hex)| (*what, (*hex).to_owned())).collect();
    assert_eq!(now, released);
}

#[test]
fn a_transfer_overrides_only_the_lease_of_the_leader_that_authorized_it() {
    let received = |authorized_by, own| {
        let mut request = openraft::raft::VoteRequest::new(Vote::new(6, 2), None);
        request.leadership_transfer_from = authorized_by;
        let decoded = rpc::decode_vote_request(&rpc::encode_vote_request(&request), own);
        decoded.expect("it decodes").leadership_transfer_from
    };
    let leader = Vote::new_committed(5, 1);
    assert_eq!(received(Some(leader), leader), Some(leader));
    assert_eq!(received(None, leader), None);
    for term in [4, 6, 7] {
        assert_eq!(received(Some(leader), Vote::new_committed(term, 3)), None);
    }
}
