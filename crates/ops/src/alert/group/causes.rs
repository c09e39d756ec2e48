//! Causes in a group: which alerts it holds back, because a cause of them reaches its receivers.

use alloc::collections::{BTreeMap, BTreeSet};

use holdfast_types::time::Timestamp;

use super::{AlertGroup, Due, GroupKey, Situation};
use crate::alert::cause::told_instead;
use crate::alert::{AlertKey, ResolvedRoute};

/// Alerts that are sorted into groups.
#[derive(Debug, Clone, Copy)]
pub struct SortedAlerts<'a> {
    /// All groups with alerts.
    pub groups: &'a BTreeMap<GroupKey, AlertGroup>,
    /// Groups of each alert that is in one.
    pub of_alert: &'a BTreeMap<AlertKey, BTreeSet<GroupKey>>,
}

impl<'a> SortedAlerts<'a> {
    /// Returns the ways that an alert takes.
    fn ways(self, alert: &AlertKey) -> impl Iterator<Item = &'a ResolvedRoute> {
        let groups = self.of_alert.get(alert).into_iter().flatten();
        groups.filter_map(move |key| Some(&self.groups.get(key)?.way))
    }
}

/// Causes that a group has met, each with what its receivers hear of it.
///
/// Many alerts have the same cause, so each is judged once.
pub(super) struct Causes<'a> {
    way: &'a ResolvedRoute,
    situation: Situation<'a>,
    known: BTreeMap<&'a AlertKey, Cause>,
}

/// What the receivers of a group hear of a cause.
#[derive(Clone, Copy)]
struct Cause {
    reaches: bool,
    /// Next time at which a declared silence begins to mute the cause.
    silenced_at: Option<Timestamp>,
}

impl<'a> Causes<'a> {
    /// Begins with the way of a group.
    pub(super) fn new(way: &'a ResolvedRoute, situation: Situation<'a>) -> Self {
        Self { way, situation, known: BTreeMap::new() }
    }

    /// Returns `true` if the group holds an alert back, and notes in `due` until when at most.
    pub(super) fn hold_back(&mut self, key: &'a AlertKey, due: &mut Due) -> bool {
        let alerts = self.situation.alerts;
        let instead = told_instead(alerts, key, |cause, _| self.cause(cause).reaches);
        let Some(instead) = instead else { return false };
        if let Some(at) = self.known.get(instead).and_then(|cause| cause.silenced_at) {
            due.look_again(at);
        }
        true
    }

    fn cause(&mut self, key: &'a AlertKey) -> Cause {
        if let Some(known) = self.known.get(key) {
            return *known;
        }
        let cause = self.judge(key);
        self.known.insert(key, cause);
        cause
    }

    fn judge(&self, key: &AlertKey) -> Cause {
        let Situation { sorted, heeds_waits, at, .. } = self.situation;
        let Some(sorted) = sorted else { return Cause { reaches: true, silenced_at: None } };
        let is_late = |way: &ResolvedRoute| heeds_waits && way.lags_behind(self.way);
        let mut ways = sorted.ways(key).filter(|way| way.covers(self.way) && !is_late(way));
        let reaches = ways.any(|way| self.situation.muted(way, key).until.is_none());
        let starts = self.situation.silenced_spans(key).map(|span| span.from);
        Cause { reaches, silenced_at: starts.filter(|from| *from > at).min() }
    }
}
