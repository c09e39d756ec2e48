//! Incidents, and changes outside the cluster.

use std::sync::Arc;

use holdfast_ops::alert::AlertKey;
use holdfast_ops::incident::{
    ChangeDetails, ChangeReport, FollowUp, Incident, IncidentCause, IncidentChange, IncidentNote,
    IncidentStatus, NewIncident, NewNote, OutsideChange, Postmortem, PostmortemStatus,
};
use holdfast_types::id::{ChangeId, IncidentId};
use holdfast_types::{ResourceName, ServiceId, Timestamp};

use super::alert::{SeverityName, severity};
use crate::convert::Convert;
use crate::convert::mapping::{
    EmptyIfNone, Millis, Nested, OmitIfDefault, Raw, Text, message, oneof, oneof_message,
};
use crate::convert::primitive::{
    enumerated, enumeration, from_list, list, parse, parse_each, parse_option,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::report_change::Report;
use crate::pb::v1 as pb;
use crate::pb::v1::incident_change::Change;

enumeration!(IncidentStatus, IncidentStatus { Investigating, Identified, Monitoring, Resolved });
enumeration!(
    IncidentCause,
    IncidentCause { Unknown, Capacity, Change, Dependency, Hardware, Network, Security, Software }
);
enumeration!(PostmortemStatus, PostmortemStatus { Draft, InReview, Completed });

/// The message of an incident with its id.
pub fn incident((id, incident): (&IncidentId, &Arc<Incident>)) -> pb::Incident {
    let alert = |(key, at): (&AlertKey, &Timestamp)| pb::IncidentAlert {
        key: key.to_string(),
        at_ms: at.0,
    };
    let role = |(role, person): (&String, &String)| pb::IncidentRole {
        role: role.clone(),
        person: person.clone(),
    };
    let told = incident
        .told
        .iter()
        .map(|(receiver, at)| pb::ToldOfIncident { receiver: receiver.to_string(), at_ms: at.0 });
    // Incidents without a cause have the bytes that they had before there were causes.
    let is_known = incident.cause != IncidentCause::Unknown;
    pb::Incident {
        id: id.0,
        title: incident.title.clone(),
        severity: incident.severity.label().to_owned(),
        status: incident.status.to_proto(),
        by: incident.by.clone(),
        rule: incident.rule.as_ref().map(ToString::to_string).unwrap_or_default(),
        services: incident.services.iter().map(ToString::to_string).collect(),
        alerts: incident.alerts.iter().map(alert).collect(),
        began_at_ms: incident.began_at.0,
        opened_at_ms: incident.opened_at.0,
        closed_at_ms: incident.closed_at.map(|at| at.0),
        roles: incident.roles.iter().map(role).collect(),
        notes: list(&incident.notes),
        follow_ups: list(&incident.follow_ups),
        told: told.collect(),
        public_title: incident.public_title.clone(),
        postmortem: Some(incident.postmortem.to_proto()),
        responded_at_ms: incident.responded_at.map(|at| at.0),
        cause: if is_known { incident.cause.to_proto() } else { 0 },
    }
}

pub(crate) fn from_incident(
    proto: pb::Incident,
) -> Result<(IncidentId, Arc<Incident>), DecodeError> {
    let rule = Some(&proto.rule).filter(|rule| !rule.is_empty());
    let alert = |one: &pb::IncidentAlert| -> Result<(AlertKey, Timestamp), DecodeError> {
        Ok((parse("alerts", &one.key)?, Timestamp(one.at_ms)))
    };
    let told = |one: &pb::ToldOfIncident| -> Result<(ResourceName, Timestamp), DecodeError> {
        Ok((parse("told", &one.receiver)?, Timestamp(one.at_ms)))
    };
    let incident = Incident {
        severity: severity("severity", &proto.severity)?,
        status: enumerated("status", proto.status)?,
        rule: parse_option("rule", rule)?,
        services: parse_each::<ServiceId>("services", &proto.services)?.into_iter().collect(),
        alerts: proto.alerts.iter().map(alert).collect::<Result<_, _>>()?,
        began_at: Timestamp(proto.began_at_ms),
        opened_at: Timestamp(proto.opened_at_ms),
        closed_at: proto.closed_at_ms.map(Timestamp),
        roles: proto.roles.into_iter().map(|one| (one.role, one.person)).collect(),
        notes: from_list("notes", proto.notes)?,
        follow_ups: from_list("follow_ups", proto.follow_ups)?,
        told: proto.told.iter().map(told).collect::<Result<_, _>>()?,
        title: proto.title,
        by: proto.by,
        public_title: proto.public_title,
        postmortem: from_postmortem(proto.postmortem.unwrap_or_default())?,
        responded_at: proto.responded_at_ms.map(Timestamp),
        cause: known_cause(proto.cause)?.unwrap_or_default(),
    };
    Ok((IncidentId(proto.id), Arc::new(incident)))
}

/// A cause that may be absent.
fn known_cause(number: i32) -> Result<Option<IncidentCause>, DecodeError> {
    let given = Some(number).filter(|number| *number != 0);
    given.map(|number| enumerated("cause", number)).transpose()
}

fn from_postmortem(proto: pb::Postmortem) -> Result<Postmortem, DecodeError> {
    Postmortem::from_proto(proto).map_err(|error| error.within("postmortem"))
}

impl Convert for Postmortem {
    type Proto = pb::Postmortem;

    fn to_proto(&self) -> pb::Postmortem {
        pb::Postmortem { status: self.status.to_proto(), owner: self.owner.clone() }
    }

    fn from_proto(pb::Postmortem { status, owner }: pb::Postmortem) -> Result<Self, DecodeError> {
        Ok(Self { status: changed_status(status)?.unwrap_or_default(), owner })
    }
}

/// A status that may be absent.
fn changed_status(number: i32) -> Result<Option<PostmortemStatus>, DecodeError> {
    let given = Some(number).filter(|number| *number != 0);
    given.map(|number| enumerated("status", number)).transpose()
}

message!(IncidentNote => pb::IncidentNote {
    number,
    at as at_ms: Millis,
    by,
    text,
    status: Nested,
    severity: SeverityName,
    public as is_public,
    approved_by,
});

message!(FollowUp => pb::FollowUp {
    number,
    text,
    owner,
    due as due_ms: Option<Millis>,
    done_at as done_at_ms: Option<Millis>,
    added_at as added_at_ms: Millis,
});

message!(NewIncident => internal::OpenIncident {
    title,
    severity: SeverityName,
    services: Vec<Text>,
    began_at as began_at_ms: Option<Millis>,
});

message!(NewNote => pb::NewNote {
    text,
    status: EmptyIfNone<Nested>,
    severity: EmptyIfNone<SeverityName>,
    title,
    public as is_public,
    cause: EmptyIfNone<Nested>,
});

oneof_message!(IncidentChange => pb::IncidentChange { change });
oneof!(IncidentChange => Change {
    Note(note: Nested),
    Approve { note },
    Assign { role, person } in pb::IncidentRole,
    FollowUp { text, owner, due as due_ms: Option<Millis> } in pb::NewFollowUp,
    Finish { follow_up },
    Review { status: EmptyIfNone<Nested>, owner } in pb::ReviewPostmortem within "review",
});

/// The message of a change outside the cluster, with its id.
pub fn outside_change((id, change): (&ChangeId, &Arc<OutsideChange>)) -> pb::OutsideChange {
    pb::OutsideChange {
        id: id.0,
        service: change.service.as_ref().map(ToString::to_string).unwrap_or_default(),
        author: change.author.clone(),
        text: change.text.clone(),
        link: change.link.clone(),
        began_at_ms: change.began_at.0,
        ended_at_ms: change.ended_at.map(|at| at.0),
        key: change.key.clone(),
        details: details(&change.details),
    }
}

pub(crate) fn from_outside_change(
    proto: pb::OutsideChange,
) -> Result<(ChangeId, Arc<OutsideChange>), DecodeError> {
    let service = Some(&proto.service).filter(|service| !service.is_empty());
    let change = OutsideChange {
        service: parse_option("service", service)?,
        author: proto.author,
        text: proto.text,
        link: proto.link,
        began_at: Timestamp(proto.began_at_ms),
        ended_at: proto.ended_at_ms.map(Timestamp),
        key: proto.key,
        details: change_details(proto.details),
    };
    Ok((ChangeId(proto.id), Arc::new(change)))
}

/// The message of further texts about a change; none if there are no texts.
fn details(details: &ChangeDetails) -> Option<pb::ChangeDetails> {
    let ChangeDetails { region, ticket, reason, rollback } = details.clone();
    let is_given = *details != ChangeDetails::default();
    is_given.then_some(pb::ChangeDetails { region, ticket, reason, rollback })
}

/// The further texts about a change in a message.
pub fn change_details(proto: Option<pb::ChangeDetails>) -> ChangeDetails {
    let pb::ChangeDetails { region, ticket, reason, rollback } = proto.unwrap_or_default();
    ChangeDetails { region, ticket, reason, rollback }
}

message!(ChangeDetails => pb::ChangeDetails { region, ticket, reason, rollback });

oneof_message!(ChangeReport => internal::ReportChange { report });
oneof!(ChangeReport => Report {
    Begin {
        service: EmptyIfNone<Text>,
        author,
        text,
        link,
        key,
        details: OmitIfDefault,
    } in internal::BeginChange,
    End { change: Raw },
    RollBack { change: Raw },
});
