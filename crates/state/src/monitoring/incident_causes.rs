//! Adds to incidents what people hear in place of their alerts, such as that a journey fails.
//!
//! So the timeline of an incident says who was told, and when.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_ops::alert::{AlertFamily, AlertKey, cause_of};
use holdfast_ops::incident::Incident;
use holdfast_types::logic_version::EARLY_WARNINGS;

use super::monitor::Monitor;
use crate::State;

impl Monitor<'_> {
    /// Adds causes to the open incidents that the new alerts may concern.
    pub(super) fn gather_causes(&mut self, new: &[AlertKey]) {
        // These often begin after the alerts that they explain.
        let is_above = |key: &AlertKey| {
            matches!(key.family(), Some(AlertFamily::JourneyFails | AlertFamily::RegionDown))
        };
        let explains = new.iter().any(is_above);
        let has_new = |incident: &Incident| new.iter().any(|key| incident.alerts.contains_key(key));
        let open = self.data.incidents.iter().filter(|(_, incident)| incident.is_open());
        let concerned = open.filter(|(_, incident)| explains || has_new(incident));
        let changed = concerned.filter(|(_, one)| !self.missing_causes(one).is_empty());
        let changed: Vec<_> = changed.map(|(id, one)| (*id, Incident::clone(one))).collect();
        for (id, mut incident) in changed {
            self.take_causes(&mut incident);
            self.put_incident(id, incident);
        }
    }
}

impl State {
    /// Adds the alerts that explain those of an incident, with who was told of them.
    pub(super) fn take_causes(&self, incident: &mut Incident) {
        for cause in self.missing_causes(incident) {
            incident.follow(&cause, self.data.at);
            self.note_known(incident, &cause);
        }
    }

    /// Returns the alerts that people get in place of those of an incident, and that it lacks.
    fn missing_causes(&self, incident: &Incident) -> BTreeSet<AlertKey> {
        let alerts = &self.data.alerts;
        let has_room = incident.alerts.len() < Incident::MOST_NAMED;
        if self.data.logic_version < EARLY_WARNINGS || !has_room {
            return BTreeSet::new();
        }
        let fires = |key: &&AlertKey| alerts.get(key).is_some_and(|alert| alert.is_firing());
        let causes = incident.alerts.keys().filter(fires).filter_map(|key| cause_of(alerts, key));
        causes.filter(|cause| !incident.alerts.contains_key(*cause)).cloned().collect()
    }
}
