//! Tells programs of follow-ups: receivers with `follow_ups` hear what is added, done and overdue.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{Destination, FollowUpEvent, FollowUpNotice};
use holdfast_ops::incident::{FollowUp, Incident, IncidentChange};
use holdfast_ops::resource::{ResourceKind, ResourceSpec};
use holdfast_types::id::{IncidentId, ResourceName};
use holdfast_types::logic_version::EARLY_WARNINGS;
use holdfast_types::time::Timestamp;

use super::monitor::Monitor;
use crate::State;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

/// Returns what a change of an incident did to a follow-up, if it did anything.
pub(super) fn happened(
    [before, after]: [&Incident; 2],
    change: &IncidentChange,
    index: u64,
) -> Option<(FollowUpEvent, FollowUp)> {
    let (event, number) = match change {
        IncidentChange::FollowUp { .. } => (FollowUpEvent::Added, index),
        IncidentChange::Finish { follow_up } => (FollowUpEvent::Done, *follow_up),
        _ => return None,
    };
    let find = |one: &Incident| one.follow_ups.iter().find(|task| task.number == number).cloned();
    // Who finishes a task again changes nothing that others need to know.
    let is_news = find(before).is_none_or(|task| task.done_at.is_none());
    find(after).filter(|_| is_news).map(|task| (event, task))
}

impl Monitor<'_> {
    /// Writes a notice about a follow-up to each receiver that wants it.
    pub(super) fn queue_follow_up(
        &mut self,
        work: &mut ApplyContext<'_>,
        incident: IncidentId,
        event: FollowUpEvent,
        task: FollowUp,
    ) {
        let notice = FollowUpNotice {
            event,
            number: work.index,
            at: self.data.at,
            incident,
            follow_up: task.number,
            text: task.text,
            owner: task.owner,
            due: task.due,
        };
        let wants = |spec: &ResourceSpec| match spec {
            ResourceSpec::Receiver(receiver) => receiver.follow_ups,
            _ => false,
        };
        let receivers = ResourceKind::Receiver.among(&self.data.resources);
        let receivers = receivers.filter(|(_, stored)| wants(&stored.spec));
        let receivers: Vec<ResourceName> = receivers.map(|(key, _)| key.name.clone()).collect();
        for receiver in receivers {
            self.queue_webhook_event(work, &Destination::of_follow_up(&receiver, &notice));
        }
    }

    /// Queues an event for a webhook, and records the one that is dropped to make room.
    pub(super) fn queue_webhook_event(&mut self, work: &mut ApplyContext<'_>, to: &Destination) {
        let outbox = Arc::make_mut(self.data_mut().outbox);
        if let Some(Destination { receiver, group }) = outbox.write_news(to, work.index) {
            let dropped = Event::NoticeDropped { receiver, group: group.to_string() };
            work.emit_as_group(None, dropped);
        }
    }

    /// Tells of the follow-ups whose day has ended since people were last warned.
    pub(crate) fn queue_overdue_follow_ups(&mut self, work: &mut ApplyContext<'_>) {
        let (warned_at, at) = (self.data.warned_at, self.data.at);
        let is_new = |task: &&FollowUp| {
            task.overdue_from().is_some_and(|late| late > warned_at && late <= at)
        };
        let late = self.data.incidents.iter().flat_map(|(id, incident)| {
            let late = incident.follow_ups.iter().filter(is_new);
            late.map(move |task| (*id, task.clone()))
        });
        for (incident, task) in late.collect::<Vec<_>>() {
            self.queue_follow_up(work, incident, FollowUpEvent::Overdue, task);
        }
    }
}

impl State {
    /// Returns the next time at which a follow-up is overdue.
    pub(crate) fn next_overdue(&self) -> Option<Timestamp> {
        let tasks = self.data.incidents.values().flat_map(|incident| &incident.follow_ups);
        let days = tasks.filter_map(FollowUp::overdue_from);
        let next = days.filter(|late| *late > self.data.warned_at).min();
        next.filter(|_| self.data.logic_version >= EARLY_WARNINGS)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::string::String;

    use holdfast_ops::alert::Severity;
    use holdfast_ops::incident::{IncidentStatus, NewIncident, NewNote, end_of_day};
    use holdfast_ops::resource::{Resource, ResourceKind};
    use serde_json::json;

    use super::*;
    use crate::log::command::Command;
    use crate::testing::{apply, with_route};

    const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

    /// A state with an open incident, and with a webhook that wants follow-ups.
    fn with_incident() -> (State, IncidentId) {
        let mut state = with_route(Timestamp(1));
        let written = json!({
            "type": "webhook",
            "url": "https://tasks.example/hook",
            "secrets": [SECRET],
            "follow_ups": true,
            "incidents": true,
        });
        let spec = ResourceSpec::read(ResourceKind::Receiver, written).expect("it can be read");
        let resource = Resource { name: ResourceName::new("tasks").expect("a name"), spec };
        let declare = Command::ApplyResource { resource, if_revision: None };
        apply(&mut state, Timestamp(1), declare);
        let (title, severity) = ("orders fail".into(), Severity::Error);
        let new = NewIncident { title, severity, services: BTreeSet::new(), began_at: None };
        apply(&mut state, Timestamp(1), Command::OpenIncident(new));
        let id = IncidentId(state.index());
        (state, id)
    }

    /// Returns the notices that wait, each with its receiver.
    fn told(state: &State) -> Vec<(String, FollowUpEvent, u64)> {
        let places = state.data.outbox.places.keys();
        let notices = places.filter_map(|to| Some((to.receiver.to_string(), to.follow_up()?)));
        notices.map(|(receiver, notice)| (receiver, notice.event, notice.follow_up)).collect()
    }

    #[test]
    fn a_program_hears_once_that_a_task_is_added_overdue_and_done() {
        let (mut state, id) = with_incident();
        let due = Timestamp(5);
        let change = |change| Command::ChangeIncident { id, change };
        let (text, owner) = ("add an uplink".into(), "ben".into());
        let add = change(IncidentChange::FollowUp { text, owner, due: Some(due) });
        apply(&mut state, Timestamp(2), add);
        let number = state.index();
        let event = |event| ("tasks".to_string(), event, number);
        assert_eq!(told(&state), [event(FollowUpEvent::Added)], "only who wants it");

        let late = end_of_day(due);
        let next = state.next_deadline().map(|deadline| (deadline.at, deadline.reason));
        assert_eq!(next, Some((late, "a follow-up is overdue")));
        for at in [late, late, Timestamp(late.0 + 1)] {
            apply(&mut state, at, Command::AdvanceTime);
        }
        let so_far = [event(FollowUpEvent::Added), event(FollowUpEvent::Overdue)];
        assert_eq!(told(&state), so_far);
        assert_eq!(state.next_deadline(), None);

        for _ in 0..2 {
            let done = change(IncidentChange::Finish { follow_up: number });
            apply(&mut state, late, done);
        }
        assert_eq!(told(&state).len(), 3, "the second time is no news");
        assert!(told(&state).contains(&event(FollowUpEvent::Done)));
    }

    #[test]
    fn a_webhook_follows_an_incident_and_its_roles() {
        let (mut state, id) = with_incident();
        let note = |status| {
            IncidentChange::Note(NewNote { text: "news".into(), status, ..NewNote::default() })
        };
        let assign = IncidentChange::Assign { role: "commander".into(), person: "ann".into() };
        for change in [assign, note(None), note(Some(IncidentStatus::Resolved))] {
            apply(&mut state, Timestamp(2), Command::ChangeIncident { id, change });
        }
        let places = state.data.outbox.places.keys();
        let mut events: Vec<_> = places
            .filter_map(|to| Some((to.incident_event()?, to.group.labels.get("roles"))))
            .collect();
        events.sort_unstable();
        assert_eq!(
            events,
            [("opened", ""), ("resolved", "commander=ann"), ("updated", "commander=ann")]
        );
    }
}
