//! Queues the notifications of each alert group in the outbox.
//!
//! ```text
//! an alert changes, or a group is due ─▶ AlertGroup::due ─▶ Notice ─▶ Outbox ─▶ the leader sends
//!                                             ▲                │
//!                                             └── GroupState ◀─┘
//! ```
//!
//! An entry looks only at the groups that it touched, and at those whose time has come. It looks at
//! a large group a second later, once for all changes until then. Without a declared route there is
//! no group, so nobody is notified.
//!
//! An Alertmanager bypasses the outbox. The leader resends all its alerts every minute.

mod failovers;
mod pages;

use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::slice;
use core::time::Duration;

use holdfast_ops::alert::{
    Alert, AlertGroup, AlertKey, Destination, Due, GroupKey, GroupState, LastNotice, Notice,
    PendingNotification, Situation,
};
use holdfast_ops::resource::{ReceiverType, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_types::id::ResourceName;
use holdfast_types::logic_version::{ALERTING, EARLY_WARNINGS, OUTAGE_PAGES, TIMELY_INHIBITION};

use super::monitor::Monitor;
use crate::State;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

/// Most times that an entry looks at one group; each receiver needs one, or two at most.
const MOST_LOOKS: usize = 64;
/// Most alerts of a group that an entry looks at for each change of one of them.
const SMALL: usize = 500;
/// Time for which a larger group gathers changes before an entry looks at it.
const GATHERS_FOR: Duration = Duration::from_secs(1);

impl Monitor<'_> {
    /// Writes the notices that are due for the touched groups.
    pub(crate) fn queue_alert_notifications(&mut self, work: &mut ApplyContext<'_>) {
        let parts = core::mem::take(&mut self.data_mut().unchecked.parts);
        let mut changed = core::mem::take(&mut self.data_mut().unchecked.alerts);
        changed.extend(core::mem::take(&mut self.data_mut().unchecked.muted));
        let mut groups = core::mem::take(&mut self.data_mut().unchecked.groups);
        if self.data.logic_version < ALERTING {
            return;
        }
        // The end of an alert can free others about the same part of the state.
        for part in parts {
            let alerts = self.index.alerts.about(&part);
            groups.extend(alerts.flat_map(|key| self.index.groups.of(key)).cloned());
        }
        // So can an alert of a service that others need, if it ends or reaches other people.
        for key in self.index.alerts.explained_by(changed) {
            groups.extend(self.index.groups.of(&key).cloned());
        }
        let at = self.data.at;
        let due = self.index.groups.dues().take_while(|(due, _)| *due <= at);
        let due: BTreeSet<GroupKey> = due.map(|(_, key)| key.clone()).collect();
        for key in groups.difference(&due) {
            let group = self.index.groups.get(key);
            if group.is_some_and(|group| group.alerts.len() > SMALL) {
                self.look_soon(key);
            } else {
                self.evaluate_group(work, key);
            }
        }
        for key in &due {
            self.evaluate_group(work, key);
        }
        self.announce_failovers(work);
    }

    /// Has a later entry look at a group.
    fn look_soon(&mut self, key: &GroupKey) {
        let soon = self.data.at + GATHERS_FOR;
        let stored = self.data.groups.get(key);
        if stored.and_then(|state| state.next).is_some_and(|next| next <= soon) {
            return;
        }
        let state = stored.map(|state| GroupState::clone(state)).unwrap_or_default();
        self.put_group(key, Some(GroupState { next: Some(soon), ..state }));
    }

    /// Notes at each alert that a silence ends, so that people are told again if it still fires.
    pub(crate) fn end_silence(&mut self, key: &ResourceKey) {
        let silence = self.index.groups.rules.silences.get(&key.name);
        if key.kind == ResourceKind::Silence
            && silence.is_some_and(|one| one.has_begun(self.data.at))
        {
            self.unmute(self.silenced_by(&key.name));
        }
    }

    /// Notes at each of these alerts that nothing mutes it since now.
    pub(crate) fn unmute(&mut self, hit: Vec<AlertKey>) {
        for key in hit {
            let Some(alert) = self.data.alerts.get(&key) else { continue };
            let alert = Alert { unmuted_at: Some(self.data.at), ..Alert::clone(alert) };
            self.put_alert(&key, alert);
        }
    }

    /// Splits pages off a group, and writes the notices of all parts.
    fn evaluate_group(&mut self, work: &mut ApplyContext<'_>, key: &GroupKey) {
        for page in self.split_pages(key) {
            self.write_notices(work, &page);
        }
        self.write_notices(work, key);
    }

    /// Writes the notices of a group, and the time of the next look at it.
    fn write_notices(&mut self, work: &mut ApplyContext<'_>, key: &GroupKey) {
        let mut state = self.data.groups.get(key).map(|state| GroupState::clone(state));
        let mut due = self.due_of(key, state.as_ref());
        for _ in 0..MOST_LOOKS {
            if due.notices.is_empty() {
                break;
            }
            let told = &mut state.get_or_insert_default().told;
            for notice in due.notices {
                let gets_all = self.gets_all_alerts(&notice.receiver);
                told.remove(&notice.receiver);
                if let Some(now) = LastNotice::after(&notice, self.data.at) {
                    told.insert(notice.receiver.clone(), LastNotice { reached: gets_all, ..now });
                }
                if !gets_all {
                    self.write_letter(work, key, &notice);
                }
            }
            due = self.due_of(key, state.as_ref());
        }
        let next = due.next.filter(|next| *next > self.data.at);
        let told = state.map(|state| state.told).unwrap_or_default();
        let state = GroupState { told, next };
        self.put_group(key, (state != GroupState::default()).then_some(state));
        self.hold_what_is_over(key);
    }

    /// Puts a notice into the outbox, where it replaces the one before.
    fn write_letter(&mut self, work: &mut ApplyContext<'_>, group: &GroupKey, notice: &Notice) {
        let to = Destination { receiver: notice.receiver.clone(), group: group.clone() };
        let letter = PendingNotification {
            number: work.index,
            severity: notice.severity,
            firing: notice.firing.keys().cloned().collect(),
            acknowledged: notice.acknowledged,
        };
        let reserves = self.data.logic_version >= OUTAGE_PAGES;
        let outbox = Arc::make_mut(self.data_mut().outbox);
        let dropped = if reserves {
            outbox.write_with_reserve(&to, letter)
        } else {
            outbox.write(&to, letter)
        };
        if let Some(Destination { receiver, group }) = dropped {
            work.emit_as_group(None, Event::NoticeDropped { receiver, group: group.to_string() });
        }
    }
}

impl State {
    /// Marks every group, because routes or their quiet times changed.
    pub(crate) fn touch_groups(&mut self) {
        let known = self.data.groups.keys().chain(self.index.groups.keys());
        let known: Vec<GroupKey> = known.cloned().collect();
        self.unchecked.groups.extend(known);
    }

    /// Marks the alerts that a declared silence mutes, because it can free those that they explain.
    pub(crate) fn uncheck_silenced(&mut self, name: &ResourceName) {
        if self.data.logic_version >= EARLY_WARNINGS {
            let hit = self.silenced_by(name);
            self.unchecked.muted.extend(hit);
        }
    }

    /// Returns the firing alerts that a silence mutes while it lasts.
    fn silenced_by(&self, name: &ResourceName) -> Vec<AlertKey> {
        let (index, alerts) = (&self.index.groups, &self.data.alerts);
        let Some(silence) = index.rules.silences.get(name) else { return Vec::new() };
        let is_hit = |key: &&AlertKey| {
            alerts.get(key).is_some_and(|one| one.is_firing() && silence.mutes(alerts, key, one))
        };
        index.silenced.alerts_of(slice::from_ref(name)).filter(is_hit).cloned().collect()
    }

    /// Returns `true` if a receiver gets its alerts again and again, and so no letters.
    fn gets_all_alerts(&self, receiver: &ResourceName) -> bool {
        let key = ResourceKey { kind: ResourceKind::Receiver, name: receiver.clone() };
        let spec = self.data.resources.get(&key).map(|stored| &stored.spec);
        let program = match spec {
            Some(ResourceSpec::Receiver(declared)) => Some(declared.program),
            _ => None,
        };
        program == Some(ReceiverType::Alertmanager)
    }

    fn due_of(&self, key: &GroupKey, state: Option<&GroupState>) -> Due {
        let (no_group, no_state) = (AlertGroup::default(), GroupState::default());
        let group = self.index.groups.get(key).unwrap_or(&no_group);
        let stand_in = group.is_about_receivers().then(|| self.first_working_receiver());
        let situation = Situation {
            stand_in: stand_in.flatten(),
            is_own_page: key.is_own_page(),
            ..self.alert_situation()
        };
        group.due(&state.unwrap_or(&no_state).told, situation)
    }

    pub(super) fn alert_situation(&self) -> Situation<'_> {
        let by_receiver = self.data.logic_version >= EARLY_WARNINGS;
        Situation {
            alerts: &self.data.alerts,
            silences: &self.index.groups.rules.silences,
            silenced: &self.index.groups.silenced,
            sorted: by_receiver.then(|| self.index.groups.sorted()),
            heeds_waits: self.data.logic_version >= TIMELY_INHIBITION,
            calendars: &self.index.windows.calendars,
            mutes: &self.index.windows.mutes,
            failing: &self.data.outbox.failing,
            mutes_pools: self.data.logic_version >= OUTAGE_PAGES,
            is_own_page: false,
            stand_in: None,
            at: self.data.at,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use holdfast_ops::alert::{Labels, OutsideAlert, OutsideReport};
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::log::command::Command;
    use crate::testing::{apply, with_route};

    /// Reports this many alerts that fire.
    fn report(state: &mut State, at: Timestamp, names: core::ops::Range<usize>) {
        let alert = |number: usize| {
            let labels = Labels::new([("alertname", format!("A{number}"))]).expect("valid");
            let until = Timestamp(3_600_000);
            OutsideAlert { labels, report: OutsideReport { until, ..OutsideReport::default() } }
        };
        let alerts = names.map(alert).collect();
        apply(state, at, Command::ReportAlerts { alerts });
    }

    /// Returns the number of alerts in the letter that waits.
    fn told(state: &State) -> usize {
        let letters = state.snapshot().outbox.places.values();
        letters.filter_map(|place| Some(place.letter.as_ref()?.firing.len())).sum()
    }

    #[test]
    fn a_large_group_gathers_its_changes_for_a_second() {
        let mut state = with_route(Timestamp(1));
        for begin in [0, 200, 400] {
            report(&mut state, Timestamp(1), begin..begin + 200);
        }
        assert_eq!(told(&state), 200, "the group interval separates two notices");
        let soon = Timestamp(1) + GATHERS_FOR;
        assert_eq!(state.next_deadline().map(|deadline| deadline.at), Some(soon));
        report(&mut state, Timestamp(500), 600..700);
        assert_eq!(state.next_deadline().map(|deadline| deadline.at), Some(soon));
        apply(&mut state, soon, Command::AdvanceTime);
        let interval = Timestamp(1) + Duration::from_secs(300);
        assert_eq!(state.next_deadline().map(|deadline| deadline.at), Some(interval));
        apply(&mut state, interval, Command::AdvanceTime);
        assert_eq!(told(&state), 700);
    }
}
