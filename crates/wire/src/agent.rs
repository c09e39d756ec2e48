//! Encodes the messages that agents send each other beside Raft.
//!
//! These are bulletins of observers, requests to confirm, heartbeats, notices of primaries, audit
//! records and the status of replicas.

use holdfast_failover::observation::{Report, Target};
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_types::{AgentId, BootId, DnsName, Timestamp};
use prost::Message;

use crate::codec::decode_versioned;
use crate::convert::Convert;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

/// The format in which this version writes these messages, and the newest one that it reads.
pub const AGENT_FORMAT: u32 = 1;

/// The message of an observer to the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bulletin {
    /// The observer's id.
    pub agent: AgentId,
    /// The observer's boot.
    pub boot: BootId,
    /// The observer's changes or its whole digest. `None` if nothing changed.
    pub report: Option<Report>,
    /// The targets with a first failure, which all observers have to confirm.
    pub suspects: Vec<Target>,
}

/// The leader's answer to a bulletin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BulletinReply {
    /// The number of the last report of this boot that is in the log.
    pub recorded: u64,
    /// True if the group lacks the digest of this boot, so that the observer has to send it.
    pub need_full: bool,
}

/// The hash of a replica's state at a log index, for comparison with other replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateSum {
    /// The version of the hash's computation.
    pub format: u32,
    /// The log index of the state.
    pub index: u64,
    /// The hash of the state.
    pub sum: Hash,
}

/// The status of a replica. Replicas with equal indexes must have equal hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The last applied log index.
    pub index: u64,
    /// The head of the audit chain at that index.
    pub audit: Head,
    /// The log index up to which the audit store durably holds every record.
    pub stored: u64,
    /// True if the audit store accepts records and is not behind.
    pub writable: bool,
    /// The newest logic version that the agent's program knows.
    pub logic_version: u32,
    /// The time since which every program on the agent's directory has known that version.
    pub logic_version_since: Timestamp,
    /// The newest hash of the replica's state.
    pub sum: Option<StateSum>,
    /// True if the agent doubts its own way to the world.
    pub doubts: bool,
}

impl StateSum {
    fn from_proto(proto: pb::StateSum) -> Result<Self, DecodeError> {
        let sum = hash_of("state sum", &proto.sum)?;
        Ok(Self { format: proto.format, index: proto.index, sum })
    }
}

pub(crate) fn hash_of(field: &'static str, bytes: &[u8]) -> Result<Hash, DecodeError> {
    bytes.try_into().map(Hash).map_err(|_| DecodeError::Malformed {
        what: field,
        why: format!("a hash must have 32 bytes, not {}", bytes.len()),
    })
}

fn targets_of(targets: Vec<pb::Target>) -> Result<Vec<Target>, DecodeError> {
    targets.into_iter().map(Target::from_proto).collect()
}

fn protos_of(targets: &[Target]) -> Vec<pb::Target> {
    targets.iter().map(Convert::to_proto).collect()
}

impl Bulletin {
    /// Encodes the bulletin.
    pub fn encode(&self) -> Vec<u8> {
        let proto = pb::Bulletin {
            format: AGENT_FORMAT,
            agent: self.agent.0,
            boot: self.boot.0,
            report: self.report.as_ref().map(Convert::to_proto),
            suspects: protos_of(&self.suspects),
        };
        proto.encode_to_vec()
    }

    /// Decodes a bulletin.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let proto: pb::Bulletin = decode_versioned("bulletin", AGENT_FORMAT, bytes)?;
        Ok(Self {
            agent: AgentId(proto.agent),
            boot: BootId(proto.boot),
            report: proto.report.map(Report::from_proto).transpose()?,
            suspects: targets_of(proto.suspects)?,
        })
    }
}

impl BulletinReply {
    /// Encodes the reply.
    pub fn encode(&self) -> Vec<u8> {
        let proto = pb::BulletinReply {
            format: AGENT_FORMAT,
            recorded: self.recorded,
            need_full: self.need_full,
        };
        proto.encode_to_vec()
    }

    /// Decodes a reply.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let proto: pb::BulletinReply = decode_versioned("bulletin reply", AGENT_FORMAT, bytes)?;
        Ok(Self { recorded: proto.recorded, need_full: proto.need_full })
    }
}

impl ReplicaStatus {
    /// Encodes the status.
    pub fn encode(&self) -> Vec<u8> {
        let proto = pb::Standing {
            format: AGENT_FORMAT,
            index: self.index,
            audit_length: self.audit.length,
            audit_hash: self.audit.hash.0.to_vec(),
            // What 3d42453 sends, and wants to see.
            state_hash: Hash::GENESIS.0.to_vec(),
            stored_index: self.stored,
            writable: self.writable,
            doubts: self.doubts,
            logic_version: self.logic_version,
            logic_version_since_ms: self.logic_version_since.0,
            state_sum: self.sum.map(|StateSum { format, index, sum }| pb::StateSum {
                format,
                index,
                sum: sum.0.to_vec(),
            }),
        };
        proto.encode_to_vec()
    }

    /// Decodes a status.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let proto: pb::Standing = decode_versioned("standing", AGENT_FORMAT, bytes)?;
        let hash = hash_of("audit hash", &proto.audit_hash)?;
        Ok(Self {
            index: proto.index,
            audit: Head { length: proto.audit_length, hash },
            stored: proto.stored_index,
            writable: proto.writable,
            doubts: proto.doubts,
            // A program that does not tell knows version 1.
            logic_version: proto.logic_version.max(1),
            logic_version_since: Timestamp(proto.logic_version_since_ms),
            sum: proto.state_sum.map(StateSum::from_proto).transpose()?,
        })
    }
}

/// Encodes a request to confirm the failures of these targets.
pub fn encode_confirm(targets: &[Target]) -> Vec<u8> {
    pb::Confirm { format: AGENT_FORMAT, targets: protos_of(targets) }.encode_to_vec()
}

/// Decodes the targets of a request to confirm.
pub fn decode_confirm(bytes: &[u8]) -> Result<Vec<Target>, DecodeError> {
    targets_of(decode_versioned::<pb::Confirm>("confirm", AGENT_FORMAT, bytes)?.targets)
}

/// Encodes the heartbeats of these targets.
pub fn encode_beats(targets: &[Target]) -> Vec<u8> {
    encode_heartbeat_health(targets, false)
}

/// Encodes heartbeats, which may report that their targets are failing.
pub fn encode_heartbeat_health(targets: &[Target], failing: bool) -> Vec<u8> {
    pb::Beats { format: AGENT_FORMAT, targets: protos_of(targets), failing }.encode_to_vec()
}

/// Decodes the targets that sent a heartbeat.
pub fn decode_beats(bytes: &[u8]) -> Result<Vec<Target>, DecodeError> {
    decode_heartbeat_health(bytes).map(|(targets, _)| targets)
}

/// Decodes the targets that sent a heartbeat, and whether they are failing.
pub fn decode_heartbeat_health(bytes: &[u8]) -> Result<(Vec<Target>, bool), DecodeError> {
    let beats: pb::Beats = decode_versioned("beats", AGENT_FORMAT, bytes)?;
    Ok((targets_of(beats.targets)?, beats.failing))
}

/// Encodes the notice that a zone may have changed at its primary.
pub fn encode_zone_notice(zone: &DnsName) -> Vec<u8> {
    pb::ZoneNotice { format: AGENT_FORMAT, zone: zone.to_string() }.encode_to_vec()
}

/// Decodes the zone of such a notice.
pub fn decode_zone_notice(bytes: &[u8]) -> Result<DnsName, DecodeError> {
    let proto: pb::ZoneNotice = decode_versioned("zone notice", AGENT_FORMAT, bytes)?;
    DnsName::new(&proto.zone)
        .map_err(|error| DecodeError::Malformed { what: "zone notice", why: error.to_string() })
}

/// Encodes a request for audit records.
pub fn encode_audit_range(from: u64, to: u64) -> Vec<u8> {
    pb::AuditRange { format: AGENT_FORMAT, from, to }.encode_to_vec()
}

/// Decodes the sequence numbers of the first and last requested record.
pub fn decode_audit_range(bytes: &[u8]) -> Result<(u64, u64), DecodeError> {
    let proto: pb::AuditRange = decode_versioned("audit range", AGENT_FORMAT, bytes)?;
    Ok((proto.from, proto.to))
}

/// Encodes audit records, each of which is in its canonical encoding.
pub fn encode_audit_records(records: Vec<Vec<u8>>) -> Vec<u8> {
    pb::AuditRecords { format: AGENT_FORMAT, records }.encode_to_vec()
}

/// Decodes audit records into their canonical encodings.
pub fn decode_audit_records(bytes: &[u8]) -> Result<Vec<Vec<u8>>, DecodeError> {
    Ok(decode_versioned::<pb::AuditRecords>("audit records", AGENT_FORMAT, bytes)?.records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target() -> Target {
        Target {
            service: "eu/shop".parse().expect("valid"),
            endpoint: "e1".parse().expect("valid"),
            check: "http".parse().expect("valid"),
        }
    }

    #[test]
    fn messages_come_back_as_they_were() {
        let bulletin =
            Bulletin { agent: AgentId(3), boot: BootId(9), report: None, suspects: vec![target()] };
        assert_eq!(Bulletin::decode(&bulletin.encode()), Ok(bulletin));
        let reply = BulletinReply { recorded: 7, need_full: true };
        assert_eq!(BulletinReply::decode(&reply.encode()), Ok(reply));
        let standing = ReplicaStatus {
            doubts: false,
            index: 5,
            audit: Head { length: 4, hash: Hash([1; 32]) },
            stored: 3,
            writable: true,
            logic_version: 2,
            logic_version_since: Timestamp(7),
            sum: Some(StateSum { format: 1, index: 4, sum: Hash([2; 32]) }),
        };
        assert_eq!(ReplicaStatus::decode(&standing.encode()), Ok(standing));
        assert_eq!(decode_confirm(&encode_confirm(&[target()])), Ok(vec![target()]));
        let zone = DnsName::new("example.test").expect("valid");
        assert_eq!(decode_zone_notice(&encode_zone_notice(&zone)), Ok(zone));
        assert_eq!(decode_audit_range(&encode_audit_range(2, 8)), Ok((2, 8)));
    }

    #[test]
    fn a_hash_of_the_wrong_size_is_refused() {
        let proto = pb::Standing { format: 1, audit_hash: vec![1; 31], ..pb::Standing::default() };
        assert!(ReplicaStatus::decode(&proto.encode_to_vec()).is_err());
    }

    #[test]
    fn an_agent_that_does_not_tell_its_rules_knows_the_first() {
        let hash = Hash([1; 32]);
        let told = pb::Standing {
            format: 1,
            index: 5,
            audit_length: 4,
            audit_hash: hash.0.to_vec(),
            state_hash: vec![0; 32],
            stored_index: 3,
            writable: true,
            ..pb::Standing::default()
        };
        let standing = ReplicaStatus::decode(&told.encode_to_vec()).expect("as 3d42453 sends it");
        assert_eq!((standing.audit.hash, standing.logic_version, standing.sum), (hash, 1, None));
    }
}
