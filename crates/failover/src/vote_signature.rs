//! Signed votes: an observer's proof that it has said "down", which an auditor can check.
//!
//! ```text
//! opinions of down in a report ─▶ leaves ─▶ root ─▶ Ballot, signed once by the observer
//! apply: ballot + path of a leaf ─▶ SignedVote ─▶ kept with the opinion ─▶ record of the verdict
//! ```
//!
//! A leaf names the target and the beginning of its failure. The ballot names the cluster, the group,
//! the observer, its report and the time. So a signature fits no other endpoint and no other report.
//! It names the observer's certificates by their hash, and the audit chain has these once.
//!
//! The core neither makes nor checks signatures, and no decision reads one. A ballot that does not
//! fit its report is dropped, and the opinions count unsigned.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::hash::Hash;
use holdfast_types::id::{AgentId, BootId, GroupId, RegionName};
use holdfast_types::logic_version::SIGNED_VOTES;
use holdfast_types::octets::Octets;
use holdfast_types::time::Timestamp;
use holdfast_types::{merkle, stored};
use serde::{Deserialize, Serialize};

use crate::observation::{ObserverState, Report, Target};

/// First line of what is signed.
const FORMAT: &str = "holdfast-ballot/1";
/// Most bytes of a signature, which RSA with 8,192 bits needs.
const SIGNATURE_BYTES: usize = 1024;
/// Most bytes of all certificates of an observer.
const CHAIN_BYTES: usize = 16 << 10;
/// Most certificates of an observer.
const CHAIN_LENGTH: usize = 8;
/// Most bytes of a cluster's name.
const CLUSTER_BYTES: usize = 255;

/// An observer's signature of all opinions of down in one report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Ballot")]
pub struct VoteSignature {
    /// Name of the cluster.
    pub cluster: String,
    /// Group that gets the report.
    pub group: GroupId,
    /// Id of the observer.
    pub agent: AgentId,
    /// Region of the observer.
    pub region: RegionName,
    /// Boot of the observer.
    pub boot: BootId,
    /// Number of the report within its boot.
    pub sequence: u64,
    /// Number of the opinions of down in the report.
    pub size: u64,
    /// Time of the signature, by the observer's clock.
    pub signed_at: Timestamp,
    /// The [mark](chain_mark) of the observer's certificates.
    pub signer: Octets,
    /// Signature of the [statement](Self::statement).
    pub signature: Octets,
}

/// A ballot as a report brings it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CastBallot {
    /// The ballot.
    pub ballot: VoteSignature,
    /// The observer's certificate and its intermediates, in DER.
    pub certificates: Vec<Octets>,
}

/// One opinion of down, with the proof that a ballot covers it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedVote {
    /// The ballot, which all votes of a report share.
    pub ballot: Arc<VoteSignature>,
    /// Place of the opinion's leaf, counted from 0.
    pub place: u64,
    /// Hashes that lead from the leaf to the root, one after the other.
    pub path: Octets,
}

/// The signed ones among the votes for a verdict of down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedVotes {
    /// Number of regions that had to agree.
    pub needed: u32,
    /// The votes, ascending by observer.
    pub votes: Vec<Arc<SignedVote>>,
}

impl VoteSignature {
    /// Longest time between a ballot and a verdict that it proves.
    ///
    /// Observers sign their lasting opinions of down again with each whole digest, well within it.
    pub const LASTS: Duration = Duration::from_secs(900);

    /// Returns the bytes that are signed for the tree with this root.
    pub fn statement(&self, root: Hash) -> Vec<u8> {
        let Self { cluster, group, agent, region, boot, sequence, size, .. } = self;
        let who = format!("{cluster}\n{group}\n{agent}\n{region}");
        format!("{FORMAT}\n{who}\n{boot}\n{sequence}\n{size}\n{root}\n").into_bytes()
    }
}

impl CastBallot {
    /// Returns `true` if it is within its bounds, and for this report to this group.
    pub fn fits(&self, report: &Report, group: GroupId) -> bool {
        let Self { ballot, certificates } = self;
        let downs = report.observations.iter().filter(|one| one.state == ObserverState::Down);
        (ballot.group, ballot.agent, ballot.boot) == (group, report.agent, report.boot)
            && (ballot.sequence, ballot.size) == (report.sequence, downs.count() as u64)
            && ballot.size > 0
            && ballot.cluster.len() <= CLUSTER_BYTES
            && (1..=SIGNATURE_BYTES).contains(&ballot.signature.0.len())
            && (1..=CHAIN_LENGTH).contains(&certificates.len())
            && certificates.iter().map(|one| one.0.len()).sum::<usize>() <= CHAIN_BYTES
            && ballot.signer == chain_mark(certificates)
    }

    /// Returns one vote for each opinion of down in its report, in their order.
    pub fn votes(&self, report: &Report) -> Vec<Arc<SignedVote>> {
        let ballot = Arc::new(self.ballot.clone());
        let vote = |(place, path): (u64, Vec<Hash>)| {
            let path = Octets(path.iter().map(|hash| hash.0).collect::<Vec<_>>().concat());
            Arc::new(SignedVote { ballot: ballot.clone(), place, path })
        };
        (0..).zip(merkle::inclusion_proofs(leaves(report))).map(vote).collect()
    }
}

impl SignedVote {
    /// Returns what its observer has signed, if the vote is on this failure of this target.
    ///
    /// `None` if the path has a wrong length. For any other failure, the signature does not fit.
    pub fn statement(&self, target: &Target, since: Timestamp) -> Option<Vec<u8>> {
        let hash = |bytes: &[u8]| bytes.try_into().ok().map(Hash);
        let path: Option<Vec<Hash>> = self.path.0.chunks(size_of::<Hash>()).map(hash).collect();
        let root = merkle::root_by(&path?, (self.place, leaf(target, since)), self.ballot.size)?;
        Some(self.ballot.statement(root))
    }
}

/// Returns the hash by which a ballot names these certificates.
pub fn chain_mark(certificates: &[Octets]) -> Octets {
    Octets(stored::hash(certificates, SIGNED_VOTES).0.to_vec())
}

/// Returns the hashes of the leaves of a report: one for each opinion of down, in their order.
pub fn leaves(report: &Report) -> Vec<Hash> {
    let downs = report.observations.iter().filter(|one| one.state == ObserverState::Down);
    downs.map(|one| leaf(&one.target, one.since)).collect()
}

fn leaf(target: &Target, since: Timestamp) -> Hash {
    let Target { service, endpoint, check } = target;
    merkle::leaf(format!("{service}\n{endpoint}\n{check}\ndown\n{}\n", since.0).as_bytes())
}
