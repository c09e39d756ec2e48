//! The timeline of an incident: which audit records belong to it, and the times that follow.

use alloc::collections::BTreeSet;

use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::AlertKey;
use holdfast_ops::incident::{Incident, TimelineContent};
use holdfast_types::id::IncidentId;
use holdfast_types::time::Timestamp;

use crate::audit::chain::{Content, Record};
use crate::log::event::Event;

/// Times of an incident, as the records have them; each is absent until it happened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IncidentTimes {
    /// Time of the first failed probe, by the observer's clock.
    pub failed_at: Option<Timestamp>,
    /// Time of the first verdict `down`.
    pub judged_at: Option<Timestamp>,
    /// Time at which the first alert began.
    pub alerted_at: Option<Timestamp>,
    /// Time at which an answer first changed after that verdict.
    pub answered_at: Option<Timestamp>,
    /// Time at which the first receiver was told.
    pub told_at: Option<Timestamp>,
    /// Time at which somebody first acknowledged an alert.
    pub acknowledged_at: Option<Timestamp>,
    /// Time at which the last alert of the incident ended.
    pub restored_at: Option<Timestamp>,
}

/// Returns the start and the end of the timeline; an open incident has no end.
pub fn period(incident: &Incident) -> (Timestamp, Option<Timestamp>) {
    incident.period()
}

/// Returns `true` if a record of that period belongs to the timeline.
///
/// The record of a note does not, because the incident has the note itself.
pub fn concerns(incident: &Incident, id: IncidentId, content: &Content) -> bool {
    let is_note = || incident.notes.iter().any(|note| note.number == content.index);
    let service = content.service.as_ref();
    let is_ours = service.is_some_and(|service| incident.services.contains(service));
    match &content.event {
        Event::IncidentChanged { incident: changed, .. } => *changed == id && !is_note(),
        // Verdicts and alerts tell the same, and events come each minute.
        Event::ObjectiveRecorded { .. } => false,
        Event::AutomationPaused(_)
        | Event::AutomationResumed { .. }
        | Event::SettingsChanged { .. }
        | Event::BreakglassUsed { .. }
        | Event::LockdownBegan(_)
        | Event::LockdownEnded { .. }
        | Event::GroupRestored(_)
        | Event::GroupRecovered { .. } => true,
        Event::OutsideChangeBegan { .. }
        | Event::OutsideChangeEnded { .. }
        | Event::PartPaused { .. }
        | Event::PartResumed { .. } => is_ours || service.is_none(),
        Event::AlertBegan { key, .. }
        | Event::AlertEnded { key }
        | Event::AlertAcknowledged { key, .. } => is_ours || incident.alerts.contains_key(key),
        _ => is_ours,
    }
}

/// Returns the measured times, from the records of the timeline in their order.
pub fn measured<'a>(
    incident: &Incident,
    records: impl IntoIterator<Item = &'a Record>,
) -> IncidentTimes {
    let told_at = incident.told.values().min().copied();
    let mut times = IncidentTimes { told_at, ..IncidentTimes::default() };
    let mut firing: BTreeSet<&AlertKey> = BTreeSet::new();
    let contents = records.into_iter().map(|record| &record.content);
    for content in contents.filter(|content| content.at >= incident.began_at) {
        let Content { at, event, .. } = content;
        match event {
            Event::VerdictChanged { to: Verdict::Down, .. } if times.judged_at.is_none() => {
                times.failed_at = content.first_probe(Timestamp(0));
                times.judged_at = Some(*at);
            }
            Event::SelectionChanged { .. } if times.judged_at.is_some() => {
                times.answered_at = times.answered_at.or(Some(*at));
            }
            Event::AlertAcknowledged { withdrawn: false, .. } => {
                times.acknowledged_at = times.acknowledged_at.or(Some(*at));
            }
            Event::AlertBegan { key, .. } => {
                times.alerted_at = times.alerted_at.or(Some(*at));
                firing.insert(key);
                times.restored_at = None;
            }
            Event::AlertEnded { key } => {
                firing.remove(key);
                times.restored_at = firing.is_empty().then_some(*at);
            }
            _ => {}
        }
    }
    times
}

impl TimelineContent for Content {
    fn belongs_to(&self, incident: &Incident, id: IncidentId) -> bool {
        concerns(incident, id, self)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use holdfast_ops::alert::Severity;
    use holdfast_ops::incident::NewIncident;
    use holdfast_types::id::ServiceId;
    use holdfast_types::stored::LOGIC_VERSION;

    use super::*;
    use crate::audit::chain::Head;
    use crate::log::command::Actor;

    fn record(at: u64, service: Option<&str>, event: Event) -> Record {
        let content = Content {
            index: at,
            at: Timestamp(at * 1000),
            actor: Actor::system(),
            request_id: None,
            service: service.map(|id| ServiceId::new(id).expect("valid")),
            event,
        };
        Record::after(&Head::EMPTY, content, LOGIC_VERSION)
    }

    fn incident(began: u64) -> Incident {
        let (title, severity) = ("it fails".into(), Severity::Error);
        let services = [ServiceId::new("shop").expect("valid")].into();
        let began_at = Some(Timestamp(began * 1000));
        let new = NewIncident { title, severity, services, began_at };
        Incident::new(new, "ann", Timestamp(99_000))
    }

    fn verdict(to: Verdict) -> Event {
        let (endpoint, check) = ("e1".parse().expect("valid"), "http".parse().expect("valid"));
        Event::VerdictChanged {
            endpoint,
            check,
            from: Verdict::Up,
            to,
            evidence: Vec::new(),
            probed_at: None,
            signed: None,
        }
    }

    fn began(subject: &str) -> Event {
        let key = AlertKey::new("EndpointDown", subject);
        Event::AlertBegan { key, severity: Severity::Warning, muted: false }
    }

    fn ended(subject: &str) -> Event {
        Event::AlertEnded { key: AlertKey::new("EndpointDown", subject) }
    }

    #[test]
    fn a_timeline_has_what_happened_to_the_services_and_to_all() {
        let mut incident = incident(10);
        let disk = AlertKey::new("DiskFull", "eu-1");
        incident.join(&disk, Timestamp(10_000));
        let changed = |id| {
            let (incident, change) = (IncidentId(id), "ann is commander".into());
            Event::IncidentChanged { incident, change }
        };
        let resumed = Event::AutomationResumed { by: "ann".into(), reason: "done".into() };
        for (service, event, expected) in [
            (Some("shop"), verdict(Verdict::Down), true),
            (Some("web"), verdict(Verdict::Down), false),
            (None, Event::AlertEnded { key: disk }, true),
            (None, Event::AlertEnded { key: AlertKey::new("DiskFull", "eu-2") }, false),
            (None, resumed, true),
            (None, changed(7), true),
            (None, changed(8), false),
            (None, Event::LogicVersionRaised { version: 9 }, false),
        ] {
            let record = record(11, service, event);
            let event = &record.content.event;
            assert_eq!(concerns(&incident, IncidentId(7), &record.content), expected, "{event:?}");
        }
    }

    #[test]
    fn times_come_from_the_records_since_the_begin() {
        let second = |number: u64| Some(Timestamp(number * 1000));
        let records = [
            record(9, Some("shop"), verdict(Verdict::Down)),
            record(10, Some("shop"), verdict(Verdict::Down)),
            record(10, Some("shop"), began("shop:e1")),
            record(12, Some("shop"), began("shop:e2")),
            record(20, Some("shop"), ended("shop:e1")),
            record(30, Some("shop"), ended("shop:e2")),
        ];
        let times = measured(&incident(10), &records);
        assert_eq!((times.judged_at, times.restored_at), (second(10), second(30)));
        assert_eq!(times.alerted_at, second(10));
        assert_eq!(times.acknowledged_at, None);
        let times = measured(&incident(10), &records[..5]);
        assert_eq!(times.restored_at, None, "e2 is still down");
    }
}
