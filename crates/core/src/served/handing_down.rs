//! Reads from the views of both groups whether a region group has something to inherit.

use alloc::vec::Vec;

use crate::heritage::{Descent, Heritage};
use crate::resource::Resource;
use crate::sealing::SealingState;
use crate::stored;
use crate::view::View;

impl Heritage {
    /// Returns what the region group has to inherit; `None` if it has that, or something later.
    pub fn due(global: &View, region: &View) -> Option<Self> {
        let (generation, index) = (global.answers.generation, global.answers.index);
        let had = region.inheritance.as_deref();
        if had.is_some_and(|had| !had.is_before(generation, index)) {
            return None;
        }
        let all = global.resources.iter().filter(|(key, _)| Descent::of(key.kind) != Descent::Own);
        let all: Vec<_> = all.map(|(key, state)| (&key.name, &state.spec)).collect();
        let (lockdown, settings) = (&global.elevations.lockdown, &global.settings);
        let sealing: &SealingState = &global.sealing;
        let sum = stored::hash(&(&all, lockdown, settings, sealing), global.answers.logic_version);
        if had.is_some_and(|had| had.sum == sum) {
            return None;
        }
        let resources = all.into_iter();
        let resources =
            resources.map(|(name, spec)| Resource { name: name.clone(), spec: spec.clone() });
        Some(Self {
            generation,
            index,
            sum,
            resources: resources.collect(),
            lockdown: lockdown.clone(),
            settings: settings.clone(),
            sealing: sealing.clone(),
        })
    }
}
