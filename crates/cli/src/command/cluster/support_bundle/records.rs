//! Removes secrets from audit records before they are rendered.
//!
//! The records are walked by their protobuf descriptors, so new kinds of events are covered too.

use holdfast_ops::resource::Resource;
use holdfast_state::audit::chain::{Content, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_types::stored::LOGIC_VERSION;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};

use super::{redact, responses};
use crate::output::json;

/// Returns a record without resource specs, probe details, response bodies and URL paths.
pub(crate) fn redact_record(record: &pb::AuditRecord) -> pb::AuditRecord {
    let mut message = json::to_dynamic_message(record);
    redact_message(&mut message);
    message.transcode_to().expect("redaction keeps the type of each field")
}

/// Like [`redact_record`], for an incident with its timeline.
pub(super) fn redact_incident(incident: &pb::GetIncidentResponse) -> pb::GetIncidentResponse {
    let mut message = json::to_dynamic_message(incident);
    redact_message(&mut message);
    message.transcode_to().expect("redaction keeps the type of each field")
}

/// Like [`redact_record`], but keeps what a redacted manifest shows of a resource.
///
/// Returns `None` if the redacted event is not valid.
pub(super) fn redact_for_replay(record: &Record) -> Option<Record> {
    let event = match &record.content.event {
        Event::ResourceApplied { resource } => {
            Event::ResourceApplied { resource: redact_resource(resource.clone())? }
        }
        _ => Event::from_proto(redact_record(&record.to_proto()).event?).ok()?,
    };
    if event == record.content.event {
        return Some(record.clone());
    }
    // A record is read by the version under which its hash fits, so it needs a new hash.
    let head = Head { length: record.sequence.checked_sub(1)?, hash: record.previous };
    Some(Record::after(&head, Content { event, ..record.content.clone() }, LOGIC_VERSION))
}

fn redact_resource(mut resource: Resource) -> Option<Resource> {
    redact::mask_resource_secrets(&mut resource.spec);
    serde_json::from_value(redact::json(serde_json::to_value(resource).ok()?)).ok()
}

fn redact_message(message: &mut DynamicMessage) {
    let descriptor = message.descriptor();
    if descriptor.name() == "Resource" {
        message.clear_field_by_name("spec");
    }
    let is_probe_result = matches!(descriptor.name(), "Failure" | "Abstention");
    for (_, value) in message.fields_mut() {
        match value {
            Value::String(detail) if is_probe_result => {
                *detail = responses::redact_probe_detail(detail)
            }
            other => redact_value(other),
        }
    }
}

fn redact_value(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact::sanitize_message(text),
        Value::Message(message) => redact_message(message),
        Value::List(values) => values.iter_mut().for_each(redact_value),
        Value::Map(entries) => entries.values_mut().for_each(redact_value),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::{ResourceKind, ResourceSpec};
    use pb::event::Event;

    use super::*;

    /// Returns all fields of the event after redaction, as JSON.
    fn redacted(event: Event) -> String {
        let event = Some(pb::Event { event: Some(event) });
        let record = pb::AuditRecord { event, ..Default::default() };
        assert!(json::of(&record).to_string().contains("hunter2"));
        json::of(&redact_record(&record)).to_string()
    }

    #[test]
    fn an_applied_resource_keeps_its_name_and_loses_its_spec() {
        let spec = serde_json::json!({ "services": ["hunter2"] });
        let spec = ResourceSpec::read(ResourceKind::Journey, spec).expect("valid");
        let resource = Resource { name: "checkout".parse().expect("a name"), spec };
        let applied = pb::ResourceApplied { resource: Some(resource.to_proto()) };
        let text = redacted(Event::ResourceApplied(applied));
        assert!(text.contains("checkout") && !text.contains("hunter2"), "{text}");
    }

    #[test]
    fn a_probe_detail_is_removed_whatever_its_kind_and_wording() {
        for (detail, kept) in [
            ("any wording\nhunter2", "(secret)"),
            ("status 503, expected 200: hunter2", "status 503, (secret)"),
        ] {
            let failure = pb::Failure { phase: 999, kind: 999, detail: detail.into() };
            let evidence = vec![pb::Evidence { failure: Some(failure), ..Default::default() }];
            let changed = pb::VerdictChanged { evidence, ..Default::default() };
            let text = redacted(Event::VerdictChanged(changed));
            assert!(text.contains(kept) && !text.contains("hunter2"), "{text}");
        }
    }
}
