//! Rules from declared resources: who is told of alerts, which silences mute them, and which alerts
//! open an incident.

use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::id::ResourceName;

use super::{ResourceKind, ResourceSpec, Resources, alert_routes, incident_rules};
use crate::alert::{AlertRoute, AlertSilence, Matchers, Silences};

/// Rules that decide what follows from alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertRules {
    /// Tree of all declared routes.
    pub route: AlertRoute,
    /// Declared silences, also those that begin later.
    pub silences: Silences,
    /// Matchers of the alerts that open an incident, by the name of their rule.
    pub incidents: Vec<(ResourceName, Matchers)>,
}

/// Returns the rules that these resources declare.
pub fn alert_rules(resources: &Resources) -> AlertRules {
    let silences = ResourceKind::Silence.among(resources);
    let silences =
        silences.filter_map(|(key, state)| Some((key.name.clone(), silence_of(&state.spec)?)));
    AlertRules {
        route: alert_routes(resources),
        silences: silences.collect(),
        incidents: incident_rules(resources),
    }
}

/// Returns the silence that a resource declares, if it is one.
pub fn silence_of(spec: &ResourceSpec) -> Option<Arc<AlertSilence>> {
    let ResourceSpec::Silence(silence) = spec else { return None };
    // Without a start, a stored silence mutes already. The revisions say who declared it, and when.
    let early = silence.until.0.before(AlertSilence::LONGEST);
    silence.declared("somebody", early).ok().map(Arc::new)
}
