//! Incident events for webhooks, with which a program can open a channel and invite the responders.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_types::id::{IncidentId, ResourceName};

use super::change_notice::ROUTE;
use super::{Destination, GroupKey, Labels};
use crate::incident::Incident;

const EVENT: &str = "incident_event";

impl Destination {
    /// Returns the outbox entry for the change of an incident at a log index, if that is an event.
    pub fn for_incident(
        receiver: &ResourceName,
        index: u64,
        id: IncidentId,
        before: Option<&Incident>,
        after: &Incident,
    ) -> Option<Self> {
        let event = incident_event_name(before, after)?;
        let index = index.to_string();
        let id = id.to_string();
        let services =
            join_within_label_limit(after.services.iter().map(ToString::to_string).collect());
        let roles = join_within_label_limit(
            after.roles.iter().map(|(role, person)| format!("{role}={person}")).collect(),
        );
        let labels = Labels::fitting([
            (EVENT, event),
            ("change", index.as_str()),
            ("incident", id.as_str()),
            ("title", after.title.as_str()),
            ("status", after.status.label()),
            ("severity", after.severity.label()),
            ("services", services.as_str()),
            ("roles", roles.as_str()),
        ]);
        let group = GroupKey { receiver: receiver.clone(), route: ROUTE.into(), labels };
        Some(Self { receiver: receiver.clone(), group })
    }

    /// Returns `opened`, `updated` or `resolved` if this entry is an incident event.
    pub fn incident_event(&self) -> Option<&str> {
        Some(self.group.labels.get(EVENT)).filter(|event| self.is_change() && !event.is_empty())
    }
}

fn incident_event_name(before: Option<&Incident>, after: &Incident) -> Option<&'static str> {
    let Some(before) = before else { return Some("opened") };
    if before.is_open() && !after.is_open() {
        return Some("resolved");
    }
    let differs = before.status != after.status
        || before.severity != after.severity
        || before.roles != after.roles;
    differs.then_some("updated")
}

/// Joins as many whole items as fit into a label.
fn join_within_label_limit(items: Vec<String>) -> String {
    let mut text = String::new();
    for item in items {
        let separator = if text.is_empty() { "" } else { "," };
        if text.len() + separator.len() + item.len() <= Labels::LONGEST_VALUE {
            text.push_str(separator);
            text.push_str(&item);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_keeps_its_first_items() {
        let text =
            join_within_label_limit((100..300).map(|number| format!("shop{number}")).collect());
        assert!(text.starts_with("shop100,shop101,") && text.ends_with(",shop163"), "{text}");
    }
}
