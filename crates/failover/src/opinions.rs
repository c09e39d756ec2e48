//! The opinions on a check, which the state and the view share.
//!
//! The state has all [`Opinions`]. A status points to the same list, and adds which of them count
//! and in which region. [`CountedOpinions`] is compared, serialized and printed as the list of its
//! [`Evidence`], so a change of anything else in an opinion is no change of the status.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use holdfast_types::id::{AgentId, BootId, RegionName};
use holdfast_types::small_map::SmallMap;
use holdfast_types::sparse::Sparse;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::observation::ObserverState;
use crate::quorum::Evidence;
use crate::sample::{Abstention, EndpointRole, Failure};
use crate::vote_signature::SignedVote;

/// Opinion of one observer on a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpinionState {
    /// The opinion.
    pub state: ObserverState,
    /// Last failure; present if the opinion is down.
    pub failure: Option<Box<Failure>>,
    /// Time of the first probe in the run that led to the opinion, by the observer's clock.
    pub since: Timestamp,
    /// Latency band of the endpoint ([`crate::latency::band`]).
    pub band: u8,
    /// Number of the report that brought the opinion.
    pub sequence: u64,
    /// Boot of the observer at that report.
    pub boot: BootId,
    /// Time at which the opinion entered the log.
    pub recorded_at: Timestamp,
    /// Reason why the observer cannot judge; present if it tried without result.
    pub abstention: Option<Box<Abstention>>,
    /// Latency in microseconds; absent in opinions from before logic version 12.
    pub latency_us: Option<u32>,
    /// The observer's latest signature of this opinion; only one of down has any.
    pub vote: Option<Arc<SignedVote>>,
    /// Role of the endpoint, if the opinion is up and the check reports roles.
    pub role: Option<EndpointRole>,
    /// Start of the drill's fault under which the observer finds the check down.
    pub drill_fault: Option<Timestamp>,
    /// Share of recent probes that failed; 0 until it reaches 15 %.
    pub failure_percent: u8,
}

impl OpinionState {
    /// Returns `true` if the opinion came with or before an observer's `void_through`.
    pub fn is_void(&self, through: Option<(BootId, u64)>) -> bool {
        Some((self.boot, self.sequence)) <= through
    }
}

/// Opinions on a check by observer.
pub type Opinions = Sparse<SmallMap<AgentId, OpinionState>>;

/// The borrowed form of [`Evidence`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EvidenceRef<'a> {
    /// Id of the observer.
    pub agent: AgentId,
    /// Region of the observer.
    pub region: &'a RegionName,
    /// Boot of the observer at the report that brought the opinion.
    pub boot: BootId,
    /// Number of that report.
    pub sequence: u64,
    /// The opinion.
    pub state: ObserverState,
    /// Last failure; present if the opinion is down.
    pub failure: Option<&'a Failure>,
    /// Time of the first probe in the run that led to the opinion, by the observer's clock.
    pub since: Timestamp,
    /// Time at which the opinion entered the log.
    pub recorded_at: Timestamp,
    /// Reason why the observer cannot judge; present if it tried without result.
    pub abstention: Option<&'a Abstention>,
}

impl From<EvidenceRef<'_>> for Evidence {
    fn from(one: EvidenceRef<'_>) -> Self {
        Self {
            agent: one.agent,
            region: one.region.clone(),
            boot: one.boot,
            sequence: one.sequence,
            state: one.state,
            failure: one.failure.cloned().map(Box::new),
            since: one.since,
            recorded_at: one.recorded_at,
            abstention: one.abstention.cloned().map(Box::new),
        }
    }
}

/// The opinions on a check that count, ascending by observer.
#[derive(Clone, Default)]
pub struct CountedOpinions {
    all: Opinions,
    regions: Arc<[Option<RegionName>]>,
}

impl CountedOpinions {
    /// Selects among all opinions: `regions` has the region of each, or `None` if it does not count.
    pub fn new(all: Opinions, regions: Arc<[Option<RegionName>]>) -> Self {
        debug_assert_eq!(all.len(), regions.len());
        Self { all, regions }
    }

    /// Returns the opinion of an observer, if it counts.
    pub fn observer_opinion(&self, observer: AgentId) -> Option<&OpinionState> {
        let mut opinions = self.all.iter().zip(self.regions.iter());
        let ((_, opinion), region) = opinions.find(|((agent, _), _)| **agent == observer)?;
        region.is_some().then_some(opinion)
    }

    /// Returns the opinions that count.
    pub fn iter(&self) -> impl Iterator<Item = EvidenceRef<'_>> {
        self.all.iter().zip(self.regions.iter()).filter_map(|((agent, opinion), region)| {
            Some(EvidenceRef {
                agent: *agent,
                region: region.as_ref()?,
                boot: opinion.boot,
                sequence: opinion.sequence,
                state: opinion.state,
                failure: opinion.failure.as_deref(),
                since: opinion.since,
                recorded_at: opinion.recorded_at,
                abstention: opinion.abstention.as_deref(),
            })
        })
    }

    /// Copies the opinions that count.
    pub fn to_vec(&self) -> Vec<Evidence> {
        self.iter().map(Evidence::from).collect()
    }
}

impl From<Vec<Evidence>> for CountedOpinions {
    fn from(evidence: Vec<Evidence>) -> Self {
        let by_agent: SmallMap<AgentId, Evidence> =
            evidence.into_iter().map(|one| (one.agent, one)).collect();
        let regions = by_agent.values().map(|one| Some(one.region.clone())).collect();
        let opinion = |one: Evidence| OpinionState {
            state: one.state,
            failure: one.failure,
            since: one.since,
            band: 0,
            sequence: one.sequence,
            boot: one.boot,
            recorded_at: one.recorded_at,
            abstention: one.abstention,
            latency_us: None,
            vote: None,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        Self::new(by_agent.into_iter().map(|(agent, one)| (agent, opinion(one))).collect(), regions)
    }
}

impl PartialEq for CountedOpinions {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for CountedOpinions {}

impl fmt::Debug for CountedOpinions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.to_vec(), f)
    }
}

impl Serialize for CountedOpinions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_vec().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for CountedOpinions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<Evidence>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up(agent: u64) -> Evidence {
        Evidence {
            agent: AgentId(agent),
            region: "eu".parse().expect("a label"),
            boot: BootId(2),
            sequence: 3,
            state: ObserverState::Up,
            failure: None,
            since: Timestamp(4),
            recorded_at: Timestamp(5),
            abstention: None,
        }
    }

    #[test]
    fn only_the_evidence_of_opinions_that_count_is_listed_and_compared() {
        let both = CountedOpinions::from(Vec::from([up(1), up(2)]));
        let mut all = both.all.clone();
        all.values_mut().for_each(|opinion| opinion.latency_us = Some(700));
        let second = CountedOpinions::new(all, Arc::from([None, Some(up(2).region)]));
        assert_eq!(both.to_vec(), [up(1), up(2)]);
        assert_eq!(second.to_vec(), [up(2)]);
        assert_eq!(second, CountedOpinions::from(Vec::from([up(2)])));
        assert_ne!(second, both);
    }
}
