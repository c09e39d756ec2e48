//! What an incident cost: how long each service was down, and how long people took.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_ops::incident::{Incident, TimelineRecord, TimelineTimes};
use holdfast_types::id::ServiceId;
use holdfast_types::time::Timestamp;

use crate::analysis::timeline::{IncidentTimes, measured};
use crate::audit::chain::Record;
use crate::log::event::Event;

/// Delays of an incident; each is absent until its end is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IncidentDelays {
    /// Time from the begin of the fault to the first alert, or until a person opened the incident.
    pub to_detect: Option<Duration>,
    /// Time from then to the first acknowledgement.
    pub to_acknowledge: Option<Duration>,
    /// Time from the begin of the fault to the failover, or to the end of all alerts without one.
    pub to_mitigate: Option<Duration>,
    /// Time from the begin of the fault until people closed the incident.
    pub to_resolve: Option<Duration>,
}

/// Outage of a service in an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceImpact {
    /// The service.
    pub service: ServiceId,
    /// Time in which its clients got no endpoint that was up.
    pub down_for: Duration,
    /// `true` if the outage goes on.
    pub is_down: bool,
}

/// Returns how long people and the group took.
pub fn delays(incident: &Incident, times: &IncidentTimes) -> IncidentDelays {
    let began = times.failed_at.unwrap_or(incident.began_at);
    let detected = times.alerted_at.map_or(incident.opened_at, |at| at.min(incident.opened_at));
    let mitigated = times.answered_at.or(times.restored_at);
    IncidentDelays {
        to_detect: Some(detected.since(began)),
        to_acknowledge: times.acknowledged_at.map(|at| at.since(detected)),
        to_mitigate: mitigated.map(|at| at.since(began)),
        to_resolve: incident.closed_at.map(|at| at.since(began)),
    }
}

/// Returns the outages of the incident's services, from the records of the timeline in their
/// order.
///
/// An outage that goes on counts until `now`, or until people closed the incident. An outage
/// that began before the first record counts from the begin of the incident.
pub fn impact<'a>(
    incident: &Incident,
    records: impl IntoIterator<Item = &'a Record>,
    now: Timestamp,
) -> Vec<ServiceImpact> {
    let mut outages: BTreeMap<ServiceId, (Duration, Option<Timestamp>)> = BTreeMap::new();
    let service = |key: &AlertKey| {
        let is_outage = key.family() == Some(AlertFamily::ServiceDown);
        key.service().filter(|service| is_outage && incident.services.contains(service))
    };
    for record in records {
        match &record.content.event {
            Event::AlertBegan { key, .. } => {
                let Some(service) = service(key) else { continue };
                let (_, since) = outages.entry(service).or_default();
                *since = since.or(Some(record.content.at));
            }
            Event::AlertEnded { key } => {
                let Some(service) = service(key) else { continue };
                let (lasted, since) = outages.entry(service).or_default();
                let began = since.take().unwrap_or(incident.began_at);
                *lasted += record.content.at.since(began);
            }
            _ => {}
        }
    }
    let end = incident.closed_at.unwrap_or(now);
    let impact = |(service, (lasted, since)): (ServiceId, (Duration, Option<Timestamp>))| {
        let goes_on = since.map_or(Duration::ZERO, |since| end.since(since));
        ServiceImpact { service, down_for: lasted + goes_on, is_down: since.is_some() }
    };
    outages.into_iter().map(impact).collect()
}

impl TimelineRecord for Record {
    type Times = IncidentTimes;
    type Impact = Vec<ServiceImpact>;

    fn measure_times(incident: &Incident, records: &mut dyn Iterator<Item = &Self>) -> Self::Times {
        measured(incident, records)
    }

    fn measure_impact(
        incident: &Incident,
        records: &mut dyn Iterator<Item = &Self>,
        now: Timestamp,
    ) -> Self::Impact {
        impact(incident, records, now)
    }
}

impl TimelineTimes for IncidentTimes {
    type ResponseTimes = IncidentDelays;

    fn response_times(&self, incident: &Incident) -> Self::ResponseTimes {
        delays(incident, self)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::Severity;
    use holdfast_ops::incident::NewIncident;
    use holdfast_types::stored::LOGIC_VERSION;

    use super::*;
    use crate::audit::chain::{Content, Head};
    use crate::log::command::Actor;

    fn second(number: u64) -> Timestamp {
        Timestamp(number * 1000)
    }

    fn seconds(number: u64) -> Option<Duration> {
        Some(Duration::from_secs(number))
    }

    /// An incident of shop and web that began at 10 s and was opened at 20 s.
    fn incident() -> Incident {
        let services = ["shop", "web"].map(|id| ServiceId::new(id).expect("valid"));
        let new = NewIncident {
            title: "it fails".into(),
            severity: Severity::Error,
            services: services.into(),
            began_at: Some(second(10)),
        };
        Incident::new(new, "ann", second(20))
    }

    fn record(at: u64, event: Event) -> Record {
        let (at, actor) = (second(at), Actor::system());
        let content = Content { index: at.0, at, actor, request_id: None, service: None, event };
        Record::after(&Head::EMPTY, content, LOGIC_VERSION)
    }

    fn began(at: u64, family: &str, subject: &str) -> Record {
        let key = AlertKey::new(family, subject);
        record(at, Event::AlertBegan { key, severity: Severity::Critical, muted: false })
    }

    fn ended(at: u64, subject: &str) -> Record {
        record(at, Event::AlertEnded { key: AlertKey::new("ServiceDown", subject) })
    }

    #[test]
    fn delays_count_from_the_fault_and_acknowledgements_from_the_alert() {
        let times = IncidentTimes {
            failed_at: Some(second(8)),
            alerted_at: Some(second(12)),
            acknowledged_at: Some(second(42)),
            answered_at: Some(second(13)),
            restored_at: Some(second(90)),
            ..IncidentTimes::default()
        };
        let closed = Incident { closed_at: Some(second(108)), ..incident() };
        let expected = IncidentDelays {
            to_detect: seconds(4),
            to_acknowledge: seconds(30),
            to_mitigate: seconds(5),
            to_resolve: seconds(100),
        };
        assert_eq!(delays(&closed, &times), expected);
        let expected = IncidentDelays { to_detect: seconds(10), ..IncidentDelays::default() };
        assert_eq!(
            delays(&incident(), &IncidentTimes::default()),
            expected,
            "a person saw it first"
        );
        let times = IncidentTimes { restored_at: Some(second(70)), ..IncidentTimes::default() };
        assert_eq!(delays(&incident(), &times).to_mitigate, seconds(60), "nothing moved");
    }

    #[test]
    fn an_impact_adds_up_the_outages_of_each_service() {
        let records = [
            began(10, "ServiceDown", "shop"),
            began(11, "EndpointDown", "web:e1"),
            began(12, "ServiceDown", "other"),
            ended(15, "shop"),
            began(20, "ServiceDown", "shop"),
            ended(22, "web"),
        ];
        let told = |incident: &Incident| {
            let impact = impact(incident, &records, second(30));
            let told = impact.iter().map(|one| (one.down_for.as_secs(), one.is_down));
            told.collect::<Vec<_>>()
        };
        assert_eq!(told(&incident()), [(15, true), (12, false)]);
        let closed = Incident { closed_at: Some(second(25)), ..incident() };
        assert_eq!(told(&closed), [(10, true), (12, false)]);
    }
}
