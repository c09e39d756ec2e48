//! Letters whose alerts end before a receiver hears of them: nobody is called for what is over.
//!
//! ```text
//! all alerts of a letter end ─▶ on hold ─▶ one returns: the letter waits again
//!                                  └─────▶ the ends count: a newer letter replaces it
//! ```
//!
//! The end of an alert that flaps counts after the group interval, so that its receivers are not
//! told again and again. A letter that reaches nobody meanwhile says only what fires at that
//! moment.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{AlertKey, Destination, GroupKey, PendingNotification};

use super::monitor::Monitor;
use crate::State;

impl Monitor<'_> {
    /// Holds back the letters of a group whose alerts have all ended, and frees the others.
    pub(super) fn hold_what_is_over(&mut self, key: &GroupKey) {
        let Some(group) = self.data.groups.get(key) else { return };
        let mut changes = Vec::new();
        for receiver in group.told.keys() {
            let to = Destination { receiver: receiver.clone(), group: key.clone() };
            let Some(place) = self.data.outbox.places.get(&to) else { continue };
            let Some(letter) = place.newest() else { continue };
            let is_end = letter.firing.is_empty();
            let is_over = !is_end && !letter.firing.iter().any(|key| self.fires(key));
            if is_over != place.on_hold.is_some() {
                changes.push((to, is_over));
            }
        }
        if changes.is_empty() {
            return;
        }
        let outbox = Arc::make_mut(self.data_mut().outbox);
        for (to, is_over) in changes {
            outbox.hold(&to, is_over);
        }
    }

    /// Leaves out of the attempt that begins what ended before its receiver heard of it.
    ///
    /// Other alerts of the group still fire, and they alone say how severe the letter is.
    pub(super) fn leave_out_what_is_over(&mut self, to: &Destination) {
        let group = self.data.groups.get(&to.group);
        // Tests and changes are about no alert.
        let is_told = group.is_some_and(|group| group.told.contains_key(&to.receiver));
        let Some(place) = self.data.outbox.places.get(to).filter(|_| is_told) else { return };
        let Some(attempt) = &place.attempt else { return };
        let all = &attempt.letter.firing;
        let matters = |key: &&AlertKey| place.known.contains(*key) || self.fires(key);
        let firing: BTreeSet<AlertKey> = all.iter().filter(matters).cloned().collect();
        if firing.is_empty() || firing.len() == all.len() {
            return;
        }
        let alerts = firing.union(&place.known).filter_map(|key| self.data.alerts.get(key));
        let severity = alerts.map(|alert| alert.severity).max().unwrap_or_default();
        let letter = PendingNotification { severity, firing, ..attempt.letter.clone() };
        Arc::make_mut(self.data_mut().outbox).reword(to, letter);
    }
}

impl State {
    fn fires(&self, key: &AlertKey) -> bool {
        self.data.alerts.get(key).is_some_and(|alert| alert.is_firing())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{
        AttemptResult, Labels, OutboxChange, OutboxPlace, OutsideAlert, OutsideReport, Severity,
    };
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::log::command::Command;
    use crate::testing::{apply, with_route};

    const DONE: AttemptResult = AttemptResult::Done { message: None };

    fn second(number: u64) -> Timestamp {
        Timestamp(number * 1000)
    }

    /// An alert that has its severity as its name, and that fires until a time.
    fn outside(severity: Severity, until: Timestamp) -> OutsideAlert {
        let labels = [("alertname", severity.label()), ("severity", severity.label())];
        let labels = Labels::new(labels).expect("valid");
        OutsideAlert { labels, report: OutsideReport { until, ..OutsideReport::default() } }
    }

    /// Reports that alerts of these severities fire for an hour, or that they are over.
    fn report(state: &mut State, at: Timestamp, severities: &[Severity], fires: bool) {
        let until = if fires { second(3600) } else { at };
        let alerts = severities.iter().map(|severity| outside(*severity, until)).collect();
        apply(state, at, Command::ReportAlerts { alerts });
    }

    fn change(state: &mut State, at: Timestamp, change: OutboxChange) {
        let to = state.snapshot().outbox.places.keys().next().expect("one place").clone();
        apply(state, at, Command::ChangeOutbox { to, change });
    }

    fn place(state: &State) -> &OutboxPlace {
        state.snapshot().outbox.places.values().next().expect("one place")
    }

    #[test]
    fn an_attempt_leaves_out_what_is_over_and_its_return_is_news() {
        let [warning, error] = [Severity::Warning, Severity::Error];
        let keys = |all: &[Severity]| -> BTreeSet<AlertKey> {
            all.iter().map(|severity| outside(*severity, second(0)).key()).collect()
        };
        let mut state = with_route(second(1));
        report(&mut state, second(1), &[warning, error], true);
        report(&mut state, second(2), &[error], false);
        change(&mut state, second(3), OutboxChange::Begin(1));
        let attempt = place(&state).attempt.as_ref().expect("it has begun");
        assert_eq!(attempt.letter.firing, keys(&[warning]));
        assert_eq!(attempt.letter.severity, warning, "nobody is called for what is over");
        report(&mut state, second(4), &[error], true);
        change(&mut state, second(5), OutboxChange::End(1, DONE));
        assert_eq!((&place(&state).letter, &place(&state).known), (&None, &keys(&[warning])));
        // The group interval separates two notices.
        apply(&mut state, second(301), Command::AdvanceTime);
        let letter = place(&state).letter.as_ref().expect("the alert returned");
        assert_eq!((letter.severity, &letter.firing), (error, &keys(&[warning, error])));
    }

    #[test]
    fn a_letter_waits_only_while_one_of_its_alerts_fires() {
        let mut state = with_route(second(1));
        report(&mut state, second(1), &[Severity::Critical], true);
        assert!(place(&state).letter.is_some());
        report(&mut state, second(2), &[Severity::Critical], false);
        assert!(place(&state).letter.is_none() && place(&state).on_hold.is_some());
        report(&mut state, second(3), &[Severity::Critical], true);
        assert!(place(&state).letter.is_some() && place(&state).on_hold.is_none());
    }
}
