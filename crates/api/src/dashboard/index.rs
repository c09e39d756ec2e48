//! The search entries of all services. The first search builds them; later ones update what has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_ops::resource::ResourceKind::{Plan, SafetyRule, Switch};
use holdfast_present::search::Entry;
use holdfast_state::View;
use holdfast_types::ServiceId;

use crate::failover::status::Lines;

/// The entries, with the parts of the view that they were made from.
#[derive(Debug, Default)]
pub(super) struct SearchIndex {
    seen: View,
    entries: BTreeMap<ServiceId, Entry>,
    /// Services whose line can change without a change of their status, as when flapping or a window ends.
    volatile: BTreeSet<ServiceId>,
}

impl SearchIndex {
    /// Brings the entries up to `view`, and returns them.
    pub(super) fn follow(
        &mut self,
        view: &View,
        lines: &Lines<'_>,
    ) -> impl Iterator<Item = (&ServiceId, &Entry)> {
        for id in self.outdated(view) {
            let Some(status) = view.services.get(&id) else {
                self.entries.remove(&id);
                continue;
            };
            let line = lines.line(status, true);
            if !line.flapping.is_empty() || !line.windows.is_empty() {
                self.volatile.insert(id.clone());
            }
            self.entries.insert(id, Entry::of(&line));
        }
        self.seen = View {
            services: view.services.clone(),
            overrides: Arc::clone(&view.overrides),
            owners: view.owners.clone(),
            plans: view.plans.clone(),
            pause: view.pause.clone(),
            pauses: view.pauses.clone(),
            resources: view.resources.clone(),
            ownership: Arc::clone(&view.ownership),
            ..View::default()
        };
        self.entries.iter()
    }

    fn outdated(&mut self, view: &View) -> BTreeSet<ServiceId> {
        let (seen, mut ids) = (&self.seen, std::mem::take(&mut self.volatile));
        ids.extend(seen.services.differences(&view.services).map(|(id, ..)| id.clone()));
        if seen.overrides != view.overrides {
            let both = seen.overrides.values().chain(view.overrides.values());
            ids.extend(both.map(|one| one.service.clone()));
        }
        let owned = seen.owners.differences(&view.owners);
        ids.extend(owned.filter_map(|(name, ..)| name.strip_prefix("service/")?.parse().ok()));
        // Notes name the windows that cover a service, and what keeps it from failing over.
        let mut resources = seen.resources.differences(&view.resources);
        if seen.plans != view.plans
            || seen.pause != view.pause
            || seen.pauses != view.pauses
            || seen.ownership != view.ownership
            || resources.any(|(key, ..)| matches!(key.kind, Plan | SafetyRule | Switch))
        {
            ids.extend(view.services.keys().cloned());
        }
        ids
    }
}
