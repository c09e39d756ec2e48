//! Deadlines of incidents: how soon somebody must respond, and how soon the incident must be over.
//!
//! The rule that opened an incident sets them. A missed deadline has an alert, so routes and
//! escalation apply to it.

use alloc::string::String;

use holdfast_types::id::{IncidentId, ServiceId};
use holdfast_types::time::Timestamp;

use super::Incident;
use crate::alert::{AlertFamily, AlertKey};
use crate::resource::{ResourceKey, ResourceKind, ResourceSpec, Resources};

impl Incident {
    /// Returns the deadlines that the incident has not met, each with the alert for missing it.
    ///
    /// An incident that a person opened has none.
    pub fn deadlines(
        &self,
        resources: &Resources,
    ) -> impl Iterator<Item = (AlertFamily, Timestamp)> + use<> {
        let rule = self.rule.clone().filter(|_| self.is_open());
        let rule = rule.map(|name| ResourceKey { kind: ResourceKind::IncidentRule, name });
        let declared = rule.and_then(|key| resources.get(&key)).map(|state| &state.spec);
        let (respond, resolve) = match declared {
            Some(ResourceSpec::IncidentRule(rule)) => (rule.respond_within, rule.resolve_within),
            _ => (None, None),
        };
        let respond = respond.filter(|_| self.responded_at.is_none());
        let all = [(AlertFamily::ResponseLate, respond), (AlertFamily::ResolutionLate, resolve)];
        let opened_at = self.opened_at;
        all.into_iter().filter_map(move |(family, within)| Some((family, opened_at + within?.0)))
    }

    /// Removes the times that the state has only from a later logic version on.
    pub fn forget_times(&mut self) {
        self.responded_at = None;
        self.follow_ups.iter_mut().for_each(|task| task.added_at = Timestamp(0));
    }

    /// Returns the service of the first alert.
    pub fn first_service(&self) -> Option<ServiceId> {
        let first = self.alerts.iter().min_by_key(|(_, at)| **at);
        first.and_then(|(key, _)| key.service())
    }
}

/// Returns the incident that missed a deadline, and which one, if an alert is about that.
pub fn missed_deadline(key: &AlertKey) -> Option<(IncidentId, String)> {
    let missed = match key.family()? {
        AlertFamily::ResponseLate => "nobody responded in time",
        AlertFamily::ResolutionLate => "it was not closed in time",
        _ => return None,
    };
    let (_, id) = key.as_str().split_once('/')?;
    Some((IncidentId(id.parse().ok()?), missed.into()))
}
