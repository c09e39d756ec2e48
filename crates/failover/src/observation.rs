//! Opinions of observers on targets, and the reports that carry them to the log.
//!
//! Nothing else about health leaves an agent.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::hash::Hash;
use holdfast_types::id::{AgentId, BootId, CheckName, EndpointName, ServiceId};
use holdfast_types::spec::{Check, Endpoint};
use holdfast_types::stored;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sample::{Abstention, EndpointRole, Failure};
use crate::vote_signature::CastBallot;

/// One endpoint of a service under one check, on which each observer has an opinion.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Target {
    /// Id of the service.
    pub service: ServiceId,
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Name of the check.
    pub check: CheckName,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.service, self.endpoint, self.check)
    }
}

/// Opinion of an observer on a target; `Unknown` never counts as down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ObserverState {
    /// The observer has no opinion yet, is silent, or cannot judge.
    #[default]
    Unknown,
    /// The last `rise` probes passed.
    Up,
    /// The last `fall` probes failed.
    Down,
}

impl ObserverState {
    /// Name of the opinion: `up`, `down` or `unknown`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Down => "down",
        }
    }
}

/// Opinion of one observer on one target, with its evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// Target of the opinion.
    pub target: Target,
    /// Mark of the probed check, from [`CheckStatus`](crate::status::CheckStatus).
    ///
    /// An opinion on an older declaration of the check is ignored.
    pub fingerprint: u64,
    /// The opinion.
    pub state: ObserverState,
    /// Last failure; present if the opinion is down.
    pub failure: Option<Failure>,
    /// Latency of the deciding probe, or the smoothed latency that replaced it.
    pub latency: Duration,
    /// Time of the first probe in the run that led to the opinion, by the observer's clock.
    pub since: Timestamp,
    /// Reason why the observer cannot judge; present if it tried without result.
    pub abstention: Option<Abstention>,
    /// Role of the endpoint, if the opinion is up and the check reports roles.
    pub role: Option<EndpointRole>,
    /// Start of the drill's [`ProbeFault`](crate::placement::ProbeFault) under which the check is down.
    ///
    /// The other fields describe the endpoint without the fault.
    pub drill_fault: Option<Timestamp>,
    /// Share of recent probes that failed; 0 until it reaches 15 %.
    pub failure_percent: u8,
}

/// Returns the mark of an endpoint's check under logic version 1, a short digest of both.
///
/// So an opinion on an older address or check does not count for the present one. From version 2
/// on, the mark is the log index of their last change.
pub fn fingerprint(endpoint: &Endpoint, check: &Check) -> u64 {
    let probed = (&endpoint.name, &endpoint.address, endpoint.port, check);
    let Hash([a, b, c, d, e, f, g, h, ..]) = stored::hash(&probed, 1);
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// Targets that a report covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Extent {
    /// The report covers the targets that it names.
    Changes,
    /// One page of the whole digest, which covers all targets from `after` to its last one.
    ///
    /// The last page covers all targets up to the end. A covered target that the page lacks becomes
    /// unknown.
    Page {
        /// Last target of the page before; `None` on the first page.
        after: Option<Target>,
        /// `true` on the last page.
        last: bool,
    },
}

impl Extent {
    /// A digest on a single page.
    pub const WHOLE: Self = Self::Page { after: None, last: true };
}

/// Message of an observer to the leader: changed opinions, or a page of its whole digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Id of the observer.
    pub agent: AgentId,
    /// Boot of the observer.
    ///
    /// A later boot voids all opinions of an earlier one, and a report of an earlier boot is
    /// refused.
    pub boot: BootId,
    /// Number of the report within its boot; older reports are ignored.
    pub sequence: u64,
    /// Targets that the report covers.
    pub extent: Extent,
    /// Opinions, ascending by target.
    pub observations: Vec<Observation>,
    /// The observer's signature of those that say down, if it has signed them.
    pub ballot: Option<Box<CastBallot>>,
}
