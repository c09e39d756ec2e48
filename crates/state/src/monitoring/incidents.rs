//! Keeps incidents: opens them by rule, adds alerts to them, and drops the oldest closed ones.
//!
//! ```text
//! an alert begins, or is muted no longer ─▶ does an open incident take it? ─ yes ─▶ it joins
//!                                              no ─▶ does a rule name it? ─ yes ─▶ a new incident
//! ```
//!
//! People close incidents. The end of an alert closes none.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{Alert, AlertKey, Destination, cause_of};
use holdfast_ops::incident::{
    Incident, IncidentOpenedText, IncidentOrigin, NewIncident, missed_deadline,
};
use holdfast_ops::resource::{ResourceKind, ResourceSpec};
use holdfast_types::id::{IncidentId, ResourceName};
use holdfast_types::logic_version::{EARLY_WARNINGS, INCIDENT_SERVICES};
use holdfast_types::time::Timestamp;

use super::monitor::Monitor;
use crate::State;
use crate::log::command::Actor;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

impl Monitor<'_> {
    /// Adds the alerts that began in this entry to incidents, and opens new ones by rule.
    pub(crate) fn update_incidents(&mut self, work: &mut ApplyContext<'_>) {
        let rules = self.index.groups.rules.clone();
        if rules.incidents.is_empty() && self.data.incidents.is_empty() {
            return;
        }
        let at = self.data.at;
        let new = self.new_alerts(work);
        for key in &new {
            let Some(alert) = self.data.alerts.get(key).cloned() else { continue };
            if key.hidden().is_some() {
                continue;
            }
            if let Some((incident, change)) = missed_deadline(key) {
                if alert.resumed_at == at {
                    work.emit_as_group(None, Event::IncidentChanged { incident, change });
                }
                continue;
            }
            let has_begun = |name| rules.silences.get(name).is_some_and(|one| one.has_begun(at));
            let is_silenced = self.index.groups.silenced.rules_of(key).any(has_begun);
            if !key.is_never_muted() && (is_silenced || self.has_window_for(key)) {
                continue;
            }
            let rule = rules.incidents.iter().find(|(_, rule)| rule.matches(&alert.labels));
            self.gather(work, key, &alert, rule.map(|(name, _)| name));
        }
        self.gather_causes(&new);
    }

    /// Notes at open incidents that somebody takes care of an alert of theirs.
    pub(super) fn note_response(&mut self, key: &AlertKey) {
        let late = missed_deadline(key).map(|(id, _)| id);
        let waits = |id: &IncidentId, incident: &Incident| {
            let is_theirs = incident.alerts.contains_key(key) || late == Some(*id);
            is_theirs && incident.is_open() && incident.responded_at.is_none()
        };
        let waiting = self.data.incidents.iter().filter(|(id, incident)| waits(id, incident));
        let waiting: Vec<_> =
            waiting.map(|(id, incident)| (*id, Incident::clone(incident))).collect();
        for (id, incident) in waiting {
            self.put_incident(id, Incident { responded_at: Some(self.data.at), ..incident });
        }
    }

    /// Adds an alert to the open incident that takes it, or opens one if a rule says so.
    fn gather(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &AlertKey,
        alert: &Alert,
        rule: Option<&ResourceName>,
    ) {
        let at = self.data.at;
        // An entry opens one incident at most, because its index is the id.
        let id = IncidentId(work.index);
        let takes = |known: &IncidentId, incident: &Incident| {
            incident.takes(key, rule, at) || rule.is_some() && *known == id
        };
        let open = self.data.incidents.iter().find(|(known, incident)| takes(known, incident));
        if let Some((known, incident)) = open {
            let (known, mut incident) = (*known, Incident::clone(incident));
            if rule.is_some() && !incident.alerts.contains_key(key) {
                incident.severity = incident.severity.max(alert.severity);
            }
            incident.join(key, at);
            self.name_services(&mut incident, key);
            self.publish_incident(work, known, incident);
            return;
        }
        let Some(rule) = rule.filter(|_| self.has_room_for_incident()) else { return };
        let new = NewIncident {
            title: key.to_string(),
            severity: alert.severity,
            services: BTreeSet::new(),
            began_at: Some(alert.since),
        };
        let mut incident = Incident::new(new, &Actor::system().name, at);
        incident.rule = Some(rule.clone());
        incident.join(key, at);
        self.name_services(&mut incident, key);
        let origin = IncidentOrigin::Rule { rule: rule.to_string(), alert: key.to_string() };
        let change = self.incident_opened_audit_text(&incident, origin);
        work.emit_as_group(
            incident.only_service(),
            Event::IncidentChanged { incident: id, change },
        );
        self.publish_incident(work, id, incident);
    }

    /// Stores an incident, and queues its event for the receivers with `incidents`.
    pub(super) fn publish_incident(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: IncidentId,
        incident: Incident,
    ) {
        let before = self.data.incidents.get(&id).map(|before| &**before);
        let destinations: Vec<Destination> = ResourceKind::Receiver
            .among(&self.data.resources)
            .filter(
                |(_, stored)| matches!(&stored.spec, ResourceSpec::Receiver(it) if it.incidents),
            )
            .filter_map(|(key, _)| {
                Destination::for_incident(&key.name, work.index, id, before, &incident)
            })
            .collect();
        for to in destinations {
            self.queue_webhook_event(work, &to);
        }
        self.put_incident(id, incident);
    }

    /// Stores an incident, and drops the ones that were closed first if there are too many.
    ///
    /// Those with open follow-ups go last, so that nobody forgets a task.
    pub(super) fn put_incident(&mut self, id: IncidentId, mut incident: Incident) {
        if self.data.logic_version < EARLY_WARNINGS {
            incident.forget_times();
        }
        let incidents = self.data_mut().incidents;
        let is_open = incident.is_open();
        incidents.insert(id, Arc::new(incident));
        if is_open {
            return;
        }
        let closed = incidents.iter().filter_map(|(id, one)| {
            let has_tasks = one.follow_ups.iter().any(|task| task.done_at.is_none());
            Some((has_tasks, one.closed_at?, *id))
        });
        let closed: BTreeSet<(bool, Timestamp, IncidentId)> = closed.collect();
        let surplus = closed.len().saturating_sub(Incident::MOST_CLOSED);
        for (_, _, id) in closed.into_iter().take(surplus) {
            incidents.remove(&id);
        }
    }

    /// Notes at open incidents that a receiver knows of their alerts.
    pub(super) fn note_told(&mut self, to: &Destination) {
        let Some(place) = self.data.outbox.places.get(to) else { return };
        let is_news = |incident: &Incident| {
            let mut keys = incident.alerts.keys();
            incident.is_open()
                && !incident.told.contains_key(&to.receiver)
                && keys.any(|key| place.known.contains(key))
        };
        let news = self.data.incidents.iter().filter(|(_, incident)| is_news(incident));
        let news: Vec<_> = news.map(|(id, incident)| (*id, Incident::clone(incident))).collect();
        for (id, mut incident) in news {
            incident.tell(&to.receiver, self.data.at);
            self.put_incident(id, incident);
        }
    }
}

impl State {
    /// Returns the text of the audit record that opens an incident.
    pub(crate) fn incident_opened_audit_text(
        &self,
        incident: &Incident,
        origin: IncidentOrigin,
    ) -> String {
        let lists_services =
            incident.services.len() > 1 && self.data.logic_version >= INCIDENT_SERVICES;
        let services =
            if lists_services { incident.services.iter().cloned().collect() } else { Vec::new() };
        IncidentOpenedText { services, origin }.to_string()
    }

    /// Returns the next time at which an open incident misses a deadline.
    pub(crate) fn next_missed_deadline(&self) -> Option<Timestamp> {
        let incidents = self.data.incidents.values();
        let deadlines = incidents.flat_map(|incident| incident.deadlines(&self.data.resources));
        deadlines.map(|(_, due)| due).filter(|due| *due > self.data.at).min()
    }

    /// Returns the alerts that began, and those that fire when their silence or window ends.
    fn new_alerts(&self, work: &ApplyContext<'_>) -> Vec<AlertKey> {
        let began = work.happenings.iter().filter_map(|(_, happening)| match &happening.event {
            Event::AlertBegan { key, .. } => Some(key),
            _ => None,
        });
        let at = Some(self.data.at);
        let is_freed = |alert: &Arc<Alert>| alert.is_firing() && alert.unmuted_at == at;
        let changed = self.unchecked.alerts.iter();
        let freed = changed.filter(|key| self.data.alerts.get(key).is_some_and(is_freed));
        let mut found: Vec<AlertKey> = began.chain(freed).cloned().collect();
        // The alert that explains the others gives the incident its title.
        found.sort_by_key(|key| cause_of(&self.data.alerts, key).is_some());
        found
    }

    /// Returns `true` if there is room for another open incident.
    pub(super) fn has_room_for_incident(&self) -> bool {
        let open = self.data.incidents.values().filter(|incident| incident.is_open());
        open.count() < Incident::MOST_OPEN
    }

    /// Adds the alerts of an incident's services that fire, with who was told of them.
    ///
    /// `sets_begin` moves the begin of the incident to that of the first alert.
    pub(super) fn take_firing(&self, incident: &mut Incident, sets_begin: bool) {
        let at = self.data.at;
        let mut keys: Vec<AlertKey> = Vec::new();
        for service in &incident.services {
            let part = format!("service/{service}");
            keys.extend(self.index.alerts.about(&part).cloned());
        }
        for key in keys {
            let alert = self.data.alerts.get(&key).filter(|alert| alert.is_firing());
            let Some(alert) = alert else { continue };
            incident.join(&key, at);
            if sets_begin {
                incident.began_at = incident.began_at.min(alert.since);
            }
            self.note_known(incident, &key);
        }
        self.take_causes(incident);
    }

    /// Records at an incident who was told that an alert fires.
    pub(super) fn note_known(&self, incident: &mut Incident, key: &AlertKey) {
        let groups = self.index.groups.of(key).filter_map(|group| self.data.groups.get(group));
        for (receiver, told) in groups.flat_map(|group| &group.told) {
            if let Some(first) = told.firing.get(key).filter(|_| told.reached) {
                incident.tell(receiver, *first);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{Labels, OutsideAlert, OutsideReport, Severity, Span};
    use holdfast_ops::incident::FollowUp;
    use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind, ResourceSpec};
    use holdfast_types::id::GroupId;
    use serde_json::json;

    use super::*;
    use crate::log::command::Command;
    use crate::resources::window_schedule::Plan;
    use crate::testing::StateDriver;

    fn apply(state: &mut State, at: u64, command: Command) {
        state.must_apply(Timestamp(at), command);
    }

    #[test]
    fn a_muted_alert_opens_an_incident_if_it_outlasts_the_maintenance_window() {
        let mut state = State::new(GroupId(1));
        apply(&mut state, 1, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        let rule = json!({ "matchers": ["severity=critical"] });
        let window = json!({
            "matchers": ["service=shop"],
            "effects": ["mute"],
            "reason": "a new switch",
            "start": "1970-01-01T00:00 UTC",
            "duration": "10m",
        });
        for (kind, written) in
            [(ResourceKind::IncidentRule, rule), (ResourceKind::Maintenance, window)]
        {
            let spec = ResourceSpec::read(kind, written).expect("it can be read");
            let resource = Resource { name: "x".parse().expect("a name"), spec };
            apply(&mut state, 1, Command::ApplyResource { resource, if_revision: None });
        }
        let (name, declared) = ("x".parse().expect("a name"), state.index());
        let key = ResourceKey { kind: ResourceKind::Maintenance, name };
        let span = Span { from: Timestamp(0), until: Timestamp(600_000) };
        let (rules, until, spans) = ("2026c".into(), span.until, [span].into());
        let plan = Plan { declared, rules, until, spans };
        apply(&mut state, 1, Command::RecordPlan { term: 1, key, plan });
        let labels = Labels::new([("service", "shop"), ("severity", "critical")]).expect("valid");
        let until = Timestamp(3_600_000);
        let report = OutsideReport { until, ..OutsideReport::default() };
        let alerts = [OutsideAlert { labels, report }].into();
        apply(&mut state, 2, Command::ReportAlerts { alerts });
        apply(&mut state, 599_999, Command::AdvanceTime);
        assert!(state.data.incidents.is_empty());
        apply(&mut state, 600_000, Command::AdvanceTime);
        assert_eq!(state.data.incidents.len(), 1);
    }

    #[test]
    fn a_closed_incident_with_an_open_follow_up_is_kept_for_longer() {
        let mut state = State::new(GroupId(1));
        let task = |done_at| FollowUp {
            number: 1,
            text: "add an uplink".into(),
            owner: "ben".into(),
            due: None,
            done_at,
            added_at: Timestamp(1),
        };
        for number in 1..=Incident::MOST_CLOSED as u64 + 2 {
            let (title, severity) = ("it fails".into(), Severity::Error);
            let new = NewIncident { title, severity, services: BTreeSet::new(), began_at: None };
            let mut incident = Incident::new(new, "ann", Timestamp(number));
            incident.closed_at = Some(Timestamp(number));
            incident.follow_ups = match number {
                1 => [task(None)].into(),
                _ => [task(Some(Timestamp(number)))].into(),
            };
            Monitor::new(&mut state).put_incident(IncidentId(number), incident);
        }
        let kept: Vec<u64> = state.data.incidents.keys().map(|id| id.0).take(2).collect();
        assert_eq!(kept, [1, 4], "2 and 3 had nothing left to do");
    }
}
