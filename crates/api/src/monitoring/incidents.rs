//! IncidentService: incidents with their timelines, and changes outside the cluster.
//!
//! A timeline is made when it is read: records of this node's audit log, and what the incident itself has.

use std::sync::Arc;

use holdfast_audit::{AuditLog, Filter, Query, StoreError};
use holdfast_ops::alert::{Severity, Span};
use holdfast_ops::incident::{
    ChangeReport, Incident, IncidentChange, NewIncident, OutsideChange, likely_changes,
};
use holdfast_page::public_names;
use holdfast_state::analysis::impact::{self, IncidentDelays, ServiceImpact};
use holdfast_state::analysis::timeline::{self, IncidentTimes};
use holdfast_state::audit::chain::{Content, Record};
use holdfast_state::audit::retention::PrunedClass;
use holdfast_state::{Command, View};
use holdfast_types::Timestamp;
use holdfast_types::id::{ChangeId, IncidentId};
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::incident;
use holdfast_wire::convert::{change_details, outside_change};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::incident_service_server::IncidentService;
use holdfast_wire::pb::v1::timeline_entry::Entry;
use tonic::{Request, Response, Status};

use crate::failover::registry::inside;
use crate::monitoring::frozen::read_from;
use crate::server::caller::Caller;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::service_id;

/// Most records in a timeline.
const MOST_RECORDS: usize = 2000;
/// Most pages of the audit log that are read for one timeline.
const MOST_PAGES: usize = 100;

/// IncidentService.
#[derive(Debug)]
pub(crate) struct Incidents(pub(crate) Context);

impl Incidents {
    /// Reads the records of an incident's timeline, and returns whether later ones are left out.
    ///
    /// It adds the pruned records of that time to `pruned`.
    async fn records(
        &self,
        caller: &Caller,
        id: IncidentId,
        incident: &Arc<Incident>,
        pruned: &mut Vec<PrunedClass>,
    ) -> Result<(Vec<Record>, bool), Refusal> {
        let (from, until) = timeline::period(incident);
        let filter = Filter {
            from: Some(from),
            until,
            whole_only: true,
            scope: caller.scope.clone(),
            ..Filter::default()
        };
        let mut query = Query { filter, ..Query::default() };
        let mut found = Vec::new();
        for _ in 0..MOST_PAGES {
            let (asked, incident) = (query.clone(), Arc::clone(incident));
            let read = move |audit: &AuditLog| -> Result<_, StoreError> {
                let mut page = audit.query(&asked)?;
                page.records.retain(|record| timeline::concerns(&incident, id, &record.content));
                Ok(page)
            };
            let page = self.0.readers.read(&caller.client, read).await?;
            page.pruned.iter().for_each(|one| one.add_to(pruned));
            found.extend(page.records);
            if found.len() > MOST_RECORDS {
                found.truncate(MOST_RECORDS);
                return Ok((found, true));
            }
            if page.next.is_none() {
                return Ok((found, false));
            }
            query.after = page.next;
        }
        Ok((found, true))
    }
}

/// Returns the open incidents of the worst severity that nobody leads.
pub(crate) fn unled(view: &View) -> Vec<u64> {
    let unled = view.incidents.iter().filter(|(_, incident)| incident.lacks_commander());
    unled.map(|(id, _)| id.0).collect()
}

/// Puts records, notes, the first notices and earlier changes into one order.
///
/// What has the same time stands in the order of the log.
fn timeline(
    incident: &Incident,
    records: &[Record],
    likely: &[(&ChangeId, &Arc<OutsideChange>)],
) -> Vec<pb::TimelineEntry> {
    let records = records.iter().map(|one| {
        let Content { at, index, .. } = one.content;
        (at, index, Entry::Record(one.to_proto()))
    });
    let notes = incident.notes.iter();
    let notes = notes.map(|note| (note.at, note.number, Entry::Note(note.to_proto())));
    let told = incident.told.iter().map(|(receiver, at)| {
        let (receiver, at_ms) = (receiver.to_string(), at.0);
        (*at, u64::MAX, Entry::Told(pb::ToldOfIncident { receiver, at_ms }))
    });
    let (first, _) = timeline::period(incident);
    let earlier = likely.iter().filter(|(_, change)| change.began_at < first);
    let earlier = earlier.map(|one| (one.1.began_at, one.0.0, Entry::Change(outside_change(*one))));
    let mut all: Vec<(Timestamp, u64, Entry)> =
        records.chain(notes).chain(told).chain(earlier).collect();
    all.sort_by_key(|(at, index, _)| (*at, *index));
    let entry = |(at, _, entry): (Timestamp, u64, Entry)| pb::TimelineEntry {
        at_ms: at.0,
        entry: Some(entry),
    };
    all.into_iter().map(entry).collect()
}

/// Says what an outage did to a service, with the tier that the service has.
fn impact(view: &View, one: ServiceImpact) -> pb::ServiceImpact {
    let status = view.services.get(&one.service);
    let tier = status.and_then(|status| status.spec.dns.tier);
    pb::ServiceImpact {
        service: one.service.to_string(),
        tier: tier.map(|tier| tier.number().into()),
        down_ms: millis(one.down_for),
        is_down: one.is_down,
    }
}

/// Returns what the SLOs of an incident's services spent from its first failure until its end.
fn spent_error_budgets(
    view: &View,
    incident: &Incident,
    times: &IncidentTimes,
    now: Timestamp,
) -> Vec<pb::SpentBudget> {
    let from = times.failed_at.map_or(incident.began_at, |at| at.min(incident.began_at));
    let span = Span { from, until: incident.closed_at.unwrap_or(now).max(from) };
    let affected =
        view.objectives.iter().filter(|(_, it)| incident.services.contains(&it.terms.service));
    let budgets = affected.filter_map(|(name, objective)| {
        Some(pb::SpentBudget {
            slo: name.to_string(),
            spent_ppm: (objective.budget_spent_during(span, now)? * 1e6).round() as u64,
            window_ms: millis(objective.terms.period.0),
        })
    });
    budgets.collect()
}

fn measured(times: IncidentTimes, delays: IncidentDelays) -> pb::IncidentTimes {
    let ms = |at: Option<Timestamp>| at.map(|at| at.0);
    pb::IncidentTimes {
        failed_at_ms: ms(times.failed_at),
        judged_at_ms: ms(times.judged_at),
        answered_at_ms: ms(times.answered_at),
        told_at_ms: ms(times.told_at),
        acknowledged_at_ms: ms(times.acknowledged_at),
        restored_at_ms: ms(times.restored_at),
        alerted_at_ms: ms(times.alerted_at),
        to_detect_ms: delays.to_detect.map(millis),
        to_acknowledge_ms: delays.to_acknowledge.map(millis),
        to_mitigate_ms: delays.to_mitigate.map(millis),
        to_resolve_ms: delays.to_resolve.map(millis),
    }
}

fn opened(body: &pb::OpenIncidentRequest) -> Result<Command, Refusal> {
    let severity = match body.severity.as_str() {
        "" => Severity::Error,
        name => Severity::named(name).ok_or_else(|| {
            let known = Severity::ALL.map(Severity::label).join(", ");
            let problem = format!("unknown severity {name:.40?}; expected one of {known}");
            Refusal::field("severity", problem)
        })?,
    };
    let services = body.services.iter().map(|id| service_id(id));
    Ok(Command::OpenIncident(NewIncident {
        title: body.title.clone(),
        severity,
        services: services.collect::<Result<_, Refusal>>()?,
        began_at: body.began_at_ms.map(Timestamp),
    }))
}

fn changed(body: &pb::ChangeIncidentRequest) -> Result<Command, Refusal> {
    let change = body.change.clone().ok_or_else(|| Refusal::field("change", "it is missing"))?;
    let change = IncidentChange::from_proto(change).map_err(inside("change"))?;
    Ok(Command::ChangeIncident { id: IncidentId(body.id), change })
}

fn begun(body: &pb::BeginOutsideChangeRequest) -> Result<Command, Refusal> {
    let service = match body.service.as_str() {
        "" => None,
        service => Some(service_id(service)?),
    };
    let (author, text, link) = (body.author.clone(), body.text.clone(), body.link.clone());
    // Clients repeat a request under its own id.
    let (key, details) = (String::new(), change_details(body.details.clone()));
    Ok(Command::ReportChange(ChangeReport::Begin { service, author, text, link, key, details }))
}

impl IncidentService for Incidents {
    async fn list_incidents(
        &self,
        request: Request<pb::ListIncidentsRequest>,
    ) -> Result<Response<pb::ListIncidentsResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let wanted = view.incidents.iter();
        let wanted = wanted.filter(|(_, incident)| incident.is_open() || call.body.closed);
        let without_notes = |one| pb::Incident { notes: Vec::new(), ..incident(one) };
        let mut incidents: Vec<pb::Incident> = wanted.map(without_notes).collect();
        incidents.reverse();
        let (index, group) = (view.answers.index, view.answers.group.0);
        Ok(read_from(&view, pb::ListIncidentsResponse { incidents, index, group }))
    }

    async fn get_incident(
        &self,
        request: Request<pb::GetIncidentRequest>,
    ) -> Result<Response<pb::GetIncidentResponse>, Status> {
        let call = self.0.call(request)?;
        let id = IncidentId(call.body.id);
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let stored = view.incidents.get(&id);
        let stored = stored.ok_or_else(|| Refusal::not_found("incident", &id.to_string()))?;
        let mut pruned = Vec::new();
        let (records, shortened) = self.records(&call.caller, id, stored, &mut pruned).await?;
        let likely = likely_changes(&view.changes, &stored.services, stored.began_at);
        let index = view.answers.index;
        let times = timeline::measured(stored, &records);
        let now = self.0.deps.agreement.time();
        let outages =
            if pruned.is_empty() { impact::impact(stored, &records, now) } else { Vec::new() };
        let response = pb::GetIncidentResponse {
            budgets: spent_error_budgets(&view, stored, &times, now),
            incident: Some(incident((&id, stored))),
            timeline: timeline(stored, &records, &likely),
            shortened,
            times: pruned.is_empty().then(|| measured(times, impact::delays(stored, &times))),
            pruned: pruned.iter().map(holdfast_wire::Convert::to_proto).collect(),
            likely_changes: likely.into_iter().map(outside_change).collect(),
            index,
            impact: outages.into_iter().map(|one| impact(&view, one)).collect(),
            group: view.answers.group.0,
            public_names: public_names(&view, &stored.services),
        };
        Ok(read_from(&view, response))
    }

    async fn open_incident(
        &self,
        request: Request<pb::OpenIncidentRequest>,
    ) -> Result<Response<pb::OpenIncidentResponse>, Status> {
        let call = self.0.call(request)?;
        let changed = self.0.change(&call, &call.body.request_id, opened(&call.body)).await?;
        let index = changed.index;
        Ok(at(index, pb::OpenIncidentResponse { index, id: index }))
    }

    async fn change_incident(
        &self,
        request: Request<pb::ChangeIncidentRequest>,
    ) -> Result<Response<pb::ChangeIncidentResponse>, Status> {
        let call = self.0.call(request)?;
        let index = self.0.change(&call, &call.body.request_id, changed(&call.body)).await?.index;
        Ok(at(index, pb::ChangeIncidentResponse { index }))
    }

    async fn list_outside_changes(
        &self,
        request: Request<pb::ListOutsideChangesRequest>,
    ) -> Result<Response<pb::ListOutsideChangesResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let changes = view.changes.iter().rev().map(outside_change).collect();
        let (index, group) = (view.answers.index, view.answers.group.0);
        Ok(read_from(&view, pb::ListOutsideChangesResponse { changes, index, group }))
    }

    async fn begin_outside_change(
        &self,
        request: Request<pb::BeginOutsideChangeRequest>,
    ) -> Result<Response<pb::BeginOutsideChangeResponse>, Status> {
        let call = self.0.call(request)?;
        let index = self.0.change(&call, &call.body.request_id, begun(&call.body)).await?.index;
        Ok(at(index, pb::BeginOutsideChangeResponse { index, id: index }))
    }

    async fn end_outside_change(
        &self,
        request: Request<pb::EndOutsideChangeRequest>,
    ) -> Result<Response<pb::EndOutsideChangeResponse>, Status> {
        let call = self.0.call(request)?;
        let change = ChangeId(call.body.id);
        let command = Command::ReportChange(if call.body.rolled_back {
            ChangeReport::RollBack { change }
        } else {
            ChangeReport::End { change }
        });
        let index = self.0.change(&call, &call.body.request_id, Ok(command)).await?.index;
        Ok(at(index, pb::EndOutsideChangeResponse { index }))
    }
}
