//! Reuses a tally for consecutive checks with equal votes, which most checks of a service have.

use holdfast_failover::opinions::Opinions;
use holdfast_failover::quorum::Tally;
use holdfast_types::id::RegionName;
use holdfast_types::spec::Service;

use super::observers::Observers;
use crate::CheckState;

/// The last tally of one pass over a service. The agents must not change during the pass.
pub(crate) struct TallyCache<'a> {
    spec: &'a Service,
    last: Option<CachedTally>,
}

/// A tally with the inputs that can differ between the checks of a service.
struct CachedTally {
    excluded_region: Option<RegionName>,
    opinions: Opinions,
    tally: Tally,
}

impl<'a> TallyCache<'a> {
    pub(crate) fn new(spec: &'a Service) -> Self {
        Self { spec, last: None }
    }

    /// Returns the same as [`Observers::tally`].
    pub(crate) fn tally(&mut self, observers: Observers<'_>, check: &CheckState) -> &Tally {
        let reusable =
            self.last.take().filter(|last| last.matches_inputs(observers, &check.opinions));
        let cached = reusable.unwrap_or_else(|| CachedTally {
            excluded_region: observers.excluded_region().cloned(),
            opinions: check.opinions.clone(),
            tally: observers.tally(self.spec, check),
        });
        &self.last.insert(cached).tally
    }
}

impl CachedTally {
    fn matches_inputs(&self, observers: Observers<'_>, opinions: &Opinions) -> bool {
        let mut pairs = self.opinions.iter().zip(opinions.iter());
        self.excluded_region.as_ref() == observers.excluded_region()
            && self.opinions.len() == opinions.len()
            && pairs.all(|((cached_agent, cached), (agent, opinion))| {
                let through = observers.agents.get(agent).and_then(|it| it.void_through);
                cached_agent == agent
                    && cached.state == opinion.state
                    && cached.is_void(through) == opinion.is_void(through)
            })
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::{BTreeMap, BTreeSet};
    use alloc::format;
    use alloc::vec::Vec;

    use holdfast_failover::observation::ObserverState;
    use holdfast_failover::status::Agent;
    use holdfast_types::id::{AgentId, BootId};
    use holdfast_types::spec::fixtures::{Dice, service};
    use holdfast_types::spec::{EndpointIndex, ObserverSelection};
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::{AgentState, OpinionState, State};

    fn region(number: u64) -> RegionName {
        RegionName::new(&format!("r{number}")).expect("a label")
    }

    /// Returns an observer whose report 0 is void.
    fn observer(number: u64) -> AgentState {
        let agent = Agent {
            id: AgentId(number),
            name: format!("a{number}").parse().expect("a label"),
            region: region(number),
            observer: true,
            heard: Some(BootId(1)),
        };
        AgentState {
            agent,
            boot: Some(BootId(1)),
            sequence: 2,
            paged: None,
            conditions: None,
            roles: None,
            signer: None,
            void_through: Some((BootId(1), 0)),
            dns_addresses: Vec::new(),
            grace_until: None,
        }
    }

    fn random_opinion(dice: &mut Dice) -> OpinionState {
        OpinionState {
            state: if dice.below(2) == 0 { ObserverState::Up } else { ObserverState::Down },
            failure: None,
            since: Timestamp(0),
            band: 0,
            sequence: dice.below(3),
            boot: BootId(1),
            recorded_at: Timestamp(0),
            abstention: None,
            latency_us: None,
            vote: None,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        }
    }

    #[test]
    fn a_cached_tally_equals_a_new_count() {
        let agents: BTreeMap<_, _> = (0..3).map(|it| (AgentId(it), observer(it))).collect();
        let voters: BTreeSet<AgentId> = agents.keys().copied().collect();
        let all = Observers::new(&agents, &voters, State::LOGIC_VERSION);
        let mut spec = service();
        let selection = ObserverSelection { outside_region: true, ..ObserverSelection::default() };
        spec.quorum.observers = Some(selection.into());
        spec.pools[0].region = Some(region(0));
        let declared = EndpointIndex::new(&spec);

        let mut cache = TallyCache::new(&spec);
        let mut check = CheckState::default();
        let mut dice = Dice(1);
        for _ in 0..1000 {
            check.opinions.insert(AgentId(dice.below(3)), random_opinion(&mut dice));
            check.opinions.remove(&AgentId(dice.below(6)));
            let pool = &spec.pools[usize::from(dice.below(2) == 0)];
            let observers = all.at(&declared, &pool.endpoints[0].name);
            assert_eq!(*cache.tally(observers, &check), observers.tally(&spec, &check));
        }
    }
}
