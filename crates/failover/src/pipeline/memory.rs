//! What one decision passes on to the next.

use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::small_map::SmallMap;
use holdfast_types::spec::{Endpoint, Pool};

use crate::selection::{Admission, Automatic};

/// The state from which the answer follows. Only the `failover` policy chooses pools.
#[derive(Debug, Clone)]
pub(super) struct RoutingMemory<'a> {
    /// The pool that serves when no override diverts traffic.
    pub(super) home: Option<&'a Pool>,
    /// The pool that serves.
    pub(super) serving: Option<&'a Pool>,
    /// `true` if the serving pool is below `min_up`, and leaving it must pass the gates.
    pub(super) stays_below_min_up: bool,
    /// The pool that serves the address family which the serving pool lacks.
    pub(super) family_pool: Option<&'a Pool>,
    /// The admission of every declared endpoint. Copies share it until one of them changes it.
    pub(super) admission: Rc<SmallMap<EndpointName, Admission>>,
    /// The percentage of its weight that each degraded endpoint keeps.
    pub(super) lowered: BTreeMap<EndpointName, u8>,
    /// The pools that may take a spill.
    pub(super) spill_pools: Vec<PoolName>,
    /// The reported capacities by which a spill is divided.
    pub(super) spill_capacities: BTreeMap<PoolName, u16>,
}

fn name_of(pool: Option<&Pool>) -> Option<&PoolName> {
    pool.map(|pool| &pool.name)
}

impl RoutingMemory<'_> {
    pub(super) fn endpoint_admission(&self, endpoint: &Endpoint) -> Admission {
        self.admission.get(&endpoint.name).copied().unwrap_or(Admission::New)
    }

    pub(super) fn set_admission(&mut self, endpoint: &EndpointName, admission: Admission) {
        Rc::make_mut(&mut self.admission).insert(endpoint.clone(), admission);
    }

    pub(super) fn is_admitted(&self, endpoint: &Endpoint) -> bool {
        self.endpoint_admission(endpoint) == Admission::In
    }

    pub(super) fn is_removed(&self, endpoint: &Endpoint) -> bool {
        self.endpoint_admission(endpoint) == Admission::Out
    }

    pub(super) fn is_home_pool(&self, pool: &Pool) -> bool {
        name_of(self.home) == Some(&pool.name)
    }

    pub(super) fn is_serving(&self, pool: &Pool) -> bool {
        name_of(self.serving) == Some(&pool.name)
    }

    /// Returns a copy in which the selected endpoints have this admission.
    pub(super) fn with(
        &self,
        admission: Admission,
        selects: impl Fn(&EndpointName) -> bool,
    ) -> Self {
        let mut next = self.clone();
        for (name, present) in self.admission.iter() {
            if *present != admission && selects(name) {
                next.set_admission(name, admission);
            }
        }
        next
    }

    /// Returns the stored form. The serving pool is stored with the answer.
    pub(super) fn into_stored(self) -> Automatic {
        Automatic {
            active: name_of(self.home).cloned(),
            detour: None,
            admission: Rc::unwrap_or_clone(self.admission),
            family_pool: name_of(self.family_pool).cloned(),
            lowered: self.lowered,
            spill_pools: self.spill_pools,
            spill_capacities: self.spill_capacities.into(),
        }
    }

    fn pool_names(&self) -> [Option<&PoolName>; 3] {
        [self.home, self.serving, self.family_pool].map(name_of)
    }
}

impl PartialEq for RoutingMemory<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.pool_names() == other.pool_names()
            && self.stays_below_min_up == other.stays_below_min_up
            && self.admission == other.admission
            && self.lowered == other.lowered
            && self.spill_pools == other.spill_pools
            && self.spill_capacities == other.spill_capacities
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admissions_are_copied_only_when_one_changes() {
        let name = EndpointName::new("e1").expect("a label");
        let memory = RoutingMemory {
            home: None,
            serving: None,
            stays_below_min_up: false,
            family_pool: None,
            admission: Rc::new(SmallMap::from_iter([(name.clone(), Admission::In)])),
            lowered: BTreeMap::new(),
            spill_pools: Vec::new(),
            spill_capacities: BTreeMap::new(),
        };
        let unchanged = memory.with(Admission::In, |_| true);
        assert!(Rc::ptr_eq(&unchanged.admission, &memory.admission));

        let changed = memory.with(Admission::Out, |_| true);
        assert_eq!(changed.admission.get(&name), Some(&Admission::Out));
        assert_eq!(memory.admission.get(&name), Some(&Admission::In));
    }
}
