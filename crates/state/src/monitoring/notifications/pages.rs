//! Decides which alerts leave their group for a page, so that they ring.
//!
//! | alert that no receiver knows yet | page |
//! |---|---|
//! | critical, on a route without `group_by` | its own |
//! | any other, in a group that is acknowledged | the first numbered one that is not |
//!
//! An alert that was sent keeps its key, so incidents from before an upgrade still resolve.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::ops::Bound;

use holdfast_ops::alert::{Alert, AlertKey, GroupKey, Severity};
use holdfast_types::logic_version::OUTAGE_PAGES;

use crate::State;
use crate::monitoring::monitor::Monitor;

/// Most external alerts of a route with a page of their own. In a flood, the others share one.
const MOST_EXTERNAL_PAGES: usize = 50;

impl Monitor<'_> {
    /// Moves the alerts of a group that need another key, and returns their pages.
    pub(super) fn split_pages(&mut self, key: &GroupKey) -> BTreeSet<GroupKey> {
        if self.data.logic_version < OUTAGE_PAGES || key.is_own_page() {
            return BTreeSet::new();
        }
        let moves = self.page_moves(key);
        for (alert, page) in &moves {
            self.move_alert(alert, key, page);
        }
        moves.into_iter().map(|(_, page)| page).collect()
    }
}

impl State {
    /// Makes a returning alert a new outage, if one of its routes has no incident open for it.
    pub(crate) fn reopen(&self, key: &AlertKey, alert: &mut Alert, decision: u64) {
        for group in self.index.groups.of(key).filter(|group| !self.has_notified(group, key)) {
            alert.pages.remove(&group.route_id());
            (alert.since, alert.decision, alert.acknowledged) = (self.data.at, decision, None);
        }
    }

    /// Returns `true` if a receiver of the group knows the alert as firing.
    pub(crate) fn has_notified(&self, group: &GroupKey, alert: &AlertKey) -> bool {
        self.data.groups.get(group).is_some_and(|state| state.has_notified(alert))
    }

    fn page_moves(&self, key: &GroupKey) -> Vec<(AlertKey, GroupKey)> {
        let Some(group) = self.index.groups.get(key) else { return Vec::new() };
        let (state, successor) = (self.data.groups.get(key), self.successor_page(key));
        let is_grouped = !group.way.group_by.is_empty();
        if is_grouped && successor.is_none() {
            return Vec::new();
        }
        let sent_at = state.and_then(|state| state.told.values().map(|last| last.at).max());
        let (mut moves, mut external) = (Vec::new(), self.external_pages(key));
        for name in &group.alerts {
            let alert = self.data.alerts.get(name).filter(|alert| alert.is_firing());
            let Some(alert) = alert.filter(|alert| alert.acknowledged.is_none()) else { continue };
            let is_sent = state.is_some_and(|state| state.has_notified(name));
            let rings = !is_grouped
                && alert.severity == Severity::Critical
                && (!is_sent || alert.unmuted_at >= sent_at);
            // Warnings about the end of a silence are no outages.
            if rings
                && name.hidden().is_none()
                && (external < MOST_EXTERNAL_PAGES || !name.is_external())
            {
                external += usize::from(name.is_external());
                moves.push((name.clone(), key.with_page(&format!("{name}@{}", alert.since.0))));
            } else if let Some(page) = successor.as_ref().filter(|_| !is_sent) {
                moves.push((name.clone(), page.clone()));
            }
        }
        moves
    }

    /// Returns the page for new alerts of a group, if the group is acknowledged.
    fn successor_page(&self, key: &GroupKey) -> Option<GroupKey> {
        let is_acknowledged = |key: &GroupKey| {
            self.data.groups.get(key).is_some_and(|state| state.is_acknowledged(&self.data.alerts))
        };
        if !is_acknowledged(key) {
            return None;
        }
        let mut pages = (2..Alert::MOST).map(|number| key.with_page(&number.to_string()));
        pages.find(|page| !is_acknowledged(page))
    }

    /// Counts the pages of single external alerts on the route of a group.
    fn external_pages(&self, key: &GroupKey) -> usize {
        let first = key.with_page("Outside/");
        let groups = self.data.groups.iter_from(Bound::Included(&first));
        let pages = groups.take_while(|(other, _)| {
            other.receiver == first.receiver && other.route.starts_with(first.route.as_str())
        });
        pages.take(MOST_EXTERNAL_PAGES).count()
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{Labels, OutsideAlert, OutsideReport};
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::log::command::Command;
    use crate::store::index::Index;
    use crate::testing::{apply, with_route};

    fn report(state: &mut State, at: u64, count: usize, until: u64) {
        let alert = |number: usize| {
            let pod = number.to_string();
            let labels =
                Labels::new([("severity", "critical"), ("pod", pod.as_str())]).expect("valid");
            let report = OutsideReport { until: Timestamp(until), ..OutsideReport::default() };
            OutsideAlert { labels, report }
        };
        apply(
            state,
            Timestamp(at),
            Command::ReportAlerts { alerts: (0..count).map(alert).collect() },
        );
        assert!(*state.index == Index::of(state.snapshot()));
    }

    #[test]
    fn a_flood_of_external_alerts_opens_a_bounded_number_of_pages() {
        let mut state = with_route(Timestamp(1));
        for (count, pages) in [(2, 2), (200, MOST_EXTERNAL_PAGES + 1)] {
            report(&mut state, 1, count, 900_000);
            let letters = state.data.outbox.places.values().flat_map(|place| &place.letter);
            let sizes: Vec<usize> = letters.map(|letter| letter.firing.len()).collect();
            assert_eq!((sizes.len(), sizes.iter().sum::<usize>()), (pages, count));
        }
    }

    #[test]
    fn a_returning_outage_has_a_new_key_and_a_new_start() {
        let mut state = with_route(Timestamp(1));
        for at in [1, 400_000] {
            report(&mut state, at, 1, at + 1000);
            let (key, alert) = state.data.alerts.iter().next().expect("it fires");
            assert_eq!(alert.since, Timestamp(at));
            let pages: Vec<&str> = state.data.groups.keys().map(GroupKey::page).collect();
            assert_eq!(pages, [format!("{key}@{at}")]);
            apply(&mut state, Timestamp(at + 350_000), Command::AdvanceTime);
        }
    }
}
