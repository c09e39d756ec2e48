//! The record of a restore.

use holdfast_state::backup::restoration::RestoredBackup;
use holdfast_types::Timestamp;

use crate::pb::v1 as pb;

pub(crate) fn to_event(backup: &RestoredBackup) -> pb::GroupRestored {
    pb::GroupRestored {
        generation: backup.generation,
        state_hash: backup.state_hash.clone(),
        index: backup.index,
        agent: backup.agent.clone(),
        known_until_ms: backup.known_until.0,
        missing_records: backup.missing_records,
        reason: backup.reason.clone(),
    }
}

pub(crate) fn from_event(proto: pb::GroupRestored) -> RestoredBackup {
    RestoredBackup {
        generation: proto.generation,
        state_hash: proto.state_hash,
        index: proto.index,
        agent: proto.agent,
        known_until: Timestamp(proto.known_until_ms),
        missing_records: proto.missing_records,
        reason: proto.reason,
    }
}
