//! Index of the objectives: those of each service, and when their alerts may change.

use alloc::collections::{BTreeMap, BTreeSet};

use holdfast_ops::slo::Objective;
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::time::Timestamp;

use super::reschedule;

/// What the index knows of an objective: its service and its deadline.
pub(super) type IndexedObjective = (ServiceId, Option<Timestamp>);

pub(super) fn indexed_objective(objective: &Objective) -> IndexedObjective {
    (objective.terms.service.clone(), objective.burning.due)
}

/// Objectives by service and by deadline.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ObjectiveIndex {
    by_service: BTreeMap<ServiceId, BTreeSet<ResourceName>>,
    dues: BTreeSet<(Timestamp, ResourceName)>,
}

impl ObjectiveIndex {
    /// Returns the objectives of a service.
    pub(crate) fn of_service(&self, id: &ServiceId) -> impl Iterator<Item = &ResourceName> {
        self.by_service.get(id).into_iter().flatten()
    }

    /// Returns the objectives whose deadline is at or before a time.
    pub(crate) fn due_by(&self, at: Timestamp) -> impl Iterator<Item = &ResourceName> {
        self.dues.iter().take_while(move |(due, _)| *due <= at).map(|(_, name)| name)
    }

    /// Returns the first deadline.
    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.dues.first().map(|(due, _)| *due)
    }

    /// Records that an objective comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        name: &ResourceName,
        before: Option<IndexedObjective>,
        after: Option<IndexedObjective>,
    ) {
        if before == after {
            return;
        }
        let dues = [&before, &after].map(|one| one.as_ref().and_then(|(_, due)| *due));
        reschedule(&mut self.dues, name, dues);
        if let Some((id, _)) = before
            && let Some(names) = self.by_service.get_mut(&id)
        {
            names.remove(name);
            if names.is_empty() {
                self.by_service.remove(&id);
            }
        }
        if let Some((id, _)) = after {
            self.by_service.entry(id).or_default().insert(name.clone());
        }
    }
}
