//! Alerts, and what agents report about themselves.

use std::sync::Arc;

use holdfast_ops::alert::{
    Acknowledgement, AgentCondition, AgentConditions, AgentTrouble, Alert, AlertKey, Labels,
    OutsideAlert, OutsideReport, Severity,
};
use holdfast_types::Timestamp;

use crate::convert::Convert;
use crate::convert::mapping::{Codec, List, MapEntries, Millis, Nested, Raw, entry, message};
use crate::convert::primitive::{
    enumeration, from_ms, ms, optional, parse, parse_each, required, texts,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

/// Reads the name of a severity.
pub(crate) fn severity(field: &str, name: &str) -> Result<Severity, DecodeError> {
    let unknown = || DecodeError::invalid(field, format!("unknown severity {name:.40?}"));
    Severity::named(name).ok_or_else(unknown)
}

/// Codec for a severity that is sent by name.
pub(crate) enum SeverityName {}

impl Codec<Severity, String> for SeverityName {
    fn encode(value: &Severity) -> String {
        value.label().to_owned()
    }
    fn decode(field: &str, proto: String) -> Result<Severity, DecodeError> {
        severity(field, &proto)
    }
}

pub(crate) fn labels(labels: &Labels) -> Vec<pb::Label> {
    let label = |(name, value): (&str, &str)| pb::Label { name: name.into(), value: value.into() };
    labels.iter().map(label).collect()
}

pub(super) fn from_labels(protos: Vec<pb::Label>) -> Result<Labels, DecodeError> {
    Labels::new(protos.into_iter().map(|label| (label.name, label.value)))
        .map_err(|problem| DecodeError::invalid("labels", problem))
}

/// An alert, as a snapshot has it.
pub(crate) fn alert((key, alert): (&AlertKey, &Arc<Alert>)) -> pb::Alert {
    pb::Alert {
        key: key.to_string(),
        severity: alert.severity.label().to_owned(),
        labels: labels(&alert.labels),
        decision: alert.decision,
        causes: texts(&alert.causes),
        acknowledged: alert.acknowledged.as_ref().map(Convert::to_proto),
        since_ms: alert.since.0,
        resumed_at_ms: alert.resumed_at.0,
        held_ms: ms(alert.held),
        ended_at_ms: alert.ended_at.map(|at| at.0),
        flaps: alert.flaps,
        unmuted_at_ms: alert.unmuted_at.map(|at| at.0),
        outside: alert.outside.as_ref().map(Convert::to_proto),
        withdrawn_at_ms: alert.withdrawn_at.map(|at| at.0),
        pages: alert
            .pages
            .clone()
            .into_iter()
            .map(|(name, value)| pb::Label { name, value })
            .collect(),
    }
}

pub(crate) fn from_alert(proto: pb::Alert) -> Result<(AlertKey, Arc<Alert>), DecodeError> {
    let alert = Alert {
        severity: severity("severity", &proto.severity)?,
        labels: from_labels(proto.labels)?,
        decision: proto.decision,
        causes: parse_each("causes", &proto.causes)?,
        acknowledged: optional("acknowledged", proto.acknowledged)?,
        since: Timestamp(proto.since_ms),
        resumed_at: Timestamp(proto.resumed_at_ms),
        held: from_ms(proto.held_ms),
        ended_at: proto.ended_at_ms.map(Timestamp),
        flaps: proto.flaps,
        unmuted_at: proto.unmuted_at_ms.map(Timestamp),
        outside: optional("outside", proto.outside)?,
        withdrawn_at: proto.withdrawn_at_ms.map(Timestamp),
        pages: proto.pages.into_iter().map(|page| (page.name, page.value)).collect(),
    };
    Ok((parse("key", &proto.key)?, Arc::new(alert)))
}

message!(Acknowledgement => pb::Acknowledgement { by, at as at_ms: Millis, comment });

message!(OutsideReport => pb::OutsideReport {
    annotations: MapEntries,
    source,
    began as began_ms: Millis,
    until as until_ms: Millis,
});

entry!((String, String) => pb::Label { name => value });

impl Convert for OutsideAlert {
    type Proto = pb::OutsideAlert;

    fn to_proto(&self) -> pb::OutsideAlert {
        pb::OutsideAlert { labels: labels(&self.labels), report: Some(self.report.to_proto()) }
    }

    fn from_proto(proto: pb::OutsideAlert) -> Result<Self, DecodeError> {
        Ok(Self { labels: from_labels(proto.labels)?, report: required("report", proto.report)? })
    }
}

message!(AgentConditions => pb::AgentConditions { boot: Raw, sequence, conditions: List });

message!(AgentCondition => pb::AgentCondition { severity: SeverityName, trouble: Nested });

enumeration!(
    AgentTrouble,
    pb::AgentTrouble {
        Certificate,
        Clock,
        AuditStore,
        AuditAltered,
        Disk,
        DiskHangs,
        SealingKeys,
        RegionQuorum,
        DnsProvider,
        Quorum,
    }
);
