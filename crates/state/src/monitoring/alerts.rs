//! Keeps the stored alerts equal to the conditions that hold.
//!
//! ```text
//! a command changes services and zones ─▶ Unchecked ─▶ their conditions ─▶ alerts begin and end
//! ```
//!
//! Each entry compares what it changed, and the group with its agents. Alerts that ended are kept
//! for [`Alert::SAME_WITHIN`], so that one that returns keeps its acknowledgement.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{Alert, AlertFamily, AlertKey, GroupKey, OutsideAlert, Severity};
use holdfast_types::id::{RegionName, ResourceName, ServiceId};
use holdfast_types::logic_version::{ALERTING, MUTING_RECORDS, OUTAGE_PAGES};
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;

use super::change_alerts::of_changes;
use super::monitor::Monitor;
use crate::State;
use crate::failover::sweeps::{Sweep, SweepScope};
use crate::log::event::Event;
use crate::monitoring::conditions::{
    Condition, Conditions, conditions, near_end, of_service, override_ends, reminded_at,
};
use crate::monitoring::group_conditions::{of_group, of_zone};
use crate::monitoring::journeys::alerts_above;
use crate::monitoring::region_outages::region_of;
use crate::monitoring::slos::of_objectives;
use crate::pipeline::ApplyContext;
use crate::store::index::weight;

/// Families whose alerts no other alert displaces, even after their end.
///
/// The end of `RegionDown` gives the alerts that it inhibited a group wait in which to resolve.
/// `AlertsDropped` would return at once as a new alert, beyond the limit.
const NEVER_DISPLACED: &[AlertFamily] = &[AlertFamily::AlertsDropped, AlertFamily::RegionDown];

/// What changed in the entry at hand, and is still to be checked.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unchecked {
    /// Services whose alerts are to be compared with their conditions.
    pub(crate) services: BTreeSet<ServiceId>,
    /// Zones, likewise.
    zones: BTreeSet<DnsName>,
    /// Journeys, likewise.
    pub(crate) journeys: BTreeSet<ResourceName>,
    /// Regions, likewise.
    pub(crate) regions: BTreeSet<RegionName>,
    /// Parts of the state with a changed alert, such as `service/shop`.
    pub(crate) parts: BTreeSet<String>,
    /// Alerts that changed.
    pub(crate) alerts: BTreeSet<AlertKey>,
    /// Alerts that a silence or a window begins or ends to mute.
    pub(crate) muted: BTreeSet<AlertKey>,
    /// Groups of alerts that changed.
    pub(crate) groups: BTreeSet<GroupKey>,
    /// A silence came, changed or went.
    pub(crate) silences: bool,
    /// Drift or an approval request came, changed or went.
    pub(crate) changes: bool,
    /// A credential changed, or came closer to its expiry.
    pub(crate) credentials: bool,
    /// Objectives whose declaration came, changed or went.
    pub(crate) objectives: BTreeSet<ResourceName>,
    /// An exclusion or a maintenance window came, changed, turned or went.
    pub(crate) exclusions: bool,
}

impl Unchecked {
    pub(crate) fn add_service(&mut self, id: &ServiceId) {
        if !self.services.contains(id) {
            self.services.insert(id.clone());
        }
    }

    pub(crate) fn add_zone(&mut self, apex: &DnsName) {
        if !self.zones.contains(apex) {
            self.zones.insert(apex.clone());
        }
    }
}

impl Monitor<'_> {
    /// Begins and ends the alerts of everything that the entry changed.
    pub(crate) fn evaluate_alerts(&mut self, work: &mut ApplyContext<'_>) {
        #[cfg(debug_assertions)]
        holdfast_types::failpoint::ALERTING.panic_if(|| work.has_failover());
        if self.data.logic_version >= OUTAGE_PAGES {
            // Expired alerts make room for dropped ones in the same entry.
            self.end_unrepeated(work);
        }
        self.forget_alerts();
        let mut services = core::mem::take(&mut self.data_mut().unchecked.services);
        let zones = core::mem::take(&mut self.data_mut().unchecked.zones);
        if self.data.logic_version < ALERTING {
            return;
        }
        self.end_unrepeated(work);
        services.extend(self.near_their_end());
        for id in &services {
            self.note_outage(id);
            let service = self.data.services.get(id);
            let above = alerts_above(&self.data, self.index.journeys.of_service(id));
            let (orders, regions) = (self.orders_of(id), &self.index.regions);
            let holding =
                service.map(|state| of_service(&self.data, regions, state, orders, above));
            let mut holding = holding.unwrap_or_default();
            holding.extend(of_objectives(&self.data, self.index.objectives.of_service(id)));
            self.compare(work, &["service/", id.as_str()].concat(), holding);
        }
        self.compare_journeys(work, &services);
        self.compare_regions(work);
        for apex in zones {
            let holding = self.data.zones.get(&apex).map(|zone| of_zone(&self.data, zone));
            self.compare(work, &format!("zone/{apex}"), holding.unwrap_or_default());
        }
        if core::mem::take(&mut self.data_mut().unchecked.changes) {
            let holding = of_changes(&self.data);
            self.compare(work, AlertKey::CHANGES, holding);
        }
        if core::mem::take(&mut self.data_mut().unchecked.credentials) {
            let holding = crate::access::expiry::alert_conditions(&self.data);
            self.compare(work, AlertKey::CREDENTIALS, holding);
        }
        self.confirm_failures();
        let holding = of_group(&self.data);
        self.compare(work, "", holding);
        self.compare_hidden(work);
        // What made room since has changed the alerts of no region.
        self.data_mut().unchecked.regions.clear();
    }

    /// Catches up after a stop: ends the alerts that no longer hold, whose subjects may be deleted,
    /// and begins those of plans, which are otherwise compared only when a plan is checked.
    pub(super) fn reconcile_alerts(&mut self, work: &mut ApplyContext<'_>) {
        let (stored, holding) = (self.data.alerts.clone(), conditions(&self.data));
        for (key, alert) in &stored {
            if alert.is_firing() && !holding.contains_key(key) {
                self.end_alert(work, key, alert);
            }
        }
        for (key, condition) in holding {
            if key.family() == Some(AlertFamily::PlanNotReady) {
                self.compare(work, &key.about(), Conditions::from([(key, condition)]));
            }
        }
    }

    /// Removes the alerts that ended too long ago to be the same if they return.
    fn forget_alerts(&mut self) {
        let at = self.data.at;
        while let Some((ended_at, key)) = self.index.alerts.first_ended()
            && at.since(*ended_at) >= Alert::SAME_WITHIN
        {
            let key = key.clone();
            self.remove_alert(&key);
        }
        let has_room = if self.data.logic_version >= OUTAGE_PAGES {
            self.data.alerts.len() - self.index.alerts.ended_count() <= Alert::MOST / 10 * 9
        } else {
            self.data.alerts.len() <= Alert::MOST / 2
        };
        if self.data.alerts_dropped > 0 && has_room && !self.is_sweeping(SweepScope::Alerts) {
            *self.data_mut().alerts_dropped = 0;
            // What was dropped may still fire.
            self.uncheck_dropped();
        }
    }

    /// Compares the alerts about a part of the state with the conditions that hold for it.
    pub(crate) fn compare(
        &mut self,
        work: &mut ApplyContext<'_>,
        part: &str,
        mut holding: Conditions,
    ) {
        let alerts = &self.data.alerts;
        let stored = self.index.alerts.about(part);
        let stored = stored.filter_map(|key| Some((key.clone(), alerts.get(key)?.clone())));
        for (key, alert) in stored.collect::<Vec<_>>() {
            match holding.remove(&key) {
                Some(condition) => self.keep_alert(work, &key, &alert, condition),
                None if alert.is_firing() => self.end_alert(work, &key, &alert),
                None => {}
            }
        }
        for (key, condition) in holding {
            self.begin_alert(work, &key, condition);
        }
    }

    /// Stores a new alert, if there is room for it.
    pub(crate) fn begin_alert(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &AlertKey,
        condition: Condition,
    ) {
        let Condition { severity, labels, causes, outside } = condition;
        let new = Alert::new(severity, labels, (self.data.at, work.index));
        let alert = Alert { causes, outside, ..new };
        if self.make_room(key, &alert) {
            self.put_alert(key, alert);
            self.record_alert_start(work, key, severity);
        }
    }

    /// Takes over what a condition says of its stored alert, which may have ended.
    fn keep_alert(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &AlertKey,
        stored: &Arc<Alert>,
        condition: Condition,
    ) {
        let Condition { severity, labels, causes, outside } = condition;
        let returns = !stored.is_firing();
        let is_same = stored.labels == labels && stored.causes == causes;
        if !returns && is_same && stored.outside == outside {
            return;
        }
        let mut alert = Alert { severity, labels, causes, outside, ..Alert::clone(stored) };
        alert.resume(self.data.at);
        let pages = self.data.logic_version >= OUTAGE_PAGES;
        let is_urgent = pages && severity == Severity::Critical;
        if severity > stored.severity && (is_urgent || region_of(key).is_some()) {
            // It is worse than before, or hides a worse alert, so it is sent again.
            alert.unmuted_at = Some(self.data.at);
        }
        if returns && pages {
            self.reopen(key, &mut alert, work.index);
        } else if returns && self.was_told_as_over(key) {
            alert.acknowledged = None;
        }
        self.put_alert(key, alert);
        if returns {
            self.record_alert_start(work, key, severity);
        }
    }

    fn record_alert_start(&self, work: &mut ApplyContext<'_>, key: &AlertKey, severity: Severity) {
        let muted =
            self.data.logic_version >= MUTING_RECORDS && self.alert_situation().is_muted(key);
        let event = Event::AlertBegan { key: key.clone(), severity, muted };
        work.emit_as_group(key.service().as_ref(), event);
    }

    pub(crate) fn end_alert(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &AlertKey,
        stored: &Arc<Alert>,
    ) {
        let mut alert = Alert::clone(stored);
        alert.end(self.data.at);
        self.put_alert(key, alert);
        work.emit_as_group(key.service().as_ref(), Event::AlertEnded { key: key.clone() });
    }

    /// Records what a program outside reports of its alert.
    pub(super) fn take_outside(&mut self, work: &mut ApplyContext<'_>, alert: OutsideAlert) {
        let (key, is_over) = (alert.key(), alert.report.until <= self.data.at);
        let stored = self.data.alerts.get(&key).cloned();
        match stored {
            Some(stored) if !is_over => self.keep_alert(work, &key, &stored, alert.into()),
            Some(stored) if stored.is_firing() => self.end_alert(work, &key, &stored),
            None if !is_over => self.begin_alert(work, &key, alert.into()),
            _ => {}
        }
    }

    /// Ends the alerts from outside that nobody has repeated in time.
    fn end_unrepeated(&mut self, work: &mut ApplyContext<'_>) {
        while let Some((at, key)) = self.index.alerts.first_expiring()
            && *at <= self.data.at
        {
            let key = key.clone();
            let Some(stored) = self.data.alerts.get(&key).cloned() else { return };
            self.end_alert(work, &key, &stored);
        }
    }

    /// Makes room for an alert. Returns `false` if all others are heavier.
    ///
    /// The alert about dropped alerts always has room. `RegionDown` begins after the alerts that it
    /// explains and is no more severe, so it displaces one of any severity.
    fn make_room(&mut self, key: &AlertKey, alert: &Alert) -> bool {
        if self.data.alerts.len() < Alert::MOST || key.family() == Some(AlertFamily::AlertsDropped)
        {
            return true;
        }
        let (index, is_own) = (&self.index.alerts, !key.is_external());
        let pages = self.data.logic_version >= OUTAGE_PAGES;
        let lightest = index.lightest(if pages { NEVER_DISPLACED } else { &[] });
        // Within their reserve, Holdfast's own alerts outweigh all external ones.
        let reserves = pages
            && lightest.is_none_or(|(is_firing, ..)| *is_firing)
            && index.own_count() + usize::from(is_own) <= Alert::RESERVED;
        let lightest = if reserves { index.lightest_external() } else { lightest };
        let is_region = pages && region_of(key).is_some();
        let lightest =
            lightest.filter(|it| reserves && is_own || is_region || **it < weight(key, alert));
        let mut dropped = lightest.map_or(key, |(.., lightest)| lightest);
        let is_firing = lightest.is_none_or(|(is_firing, ..)| *is_firing);
        if pages && is_firing && !reserves {
            dropped = self.outage_alert_to_evict(dropped, key, alert).unwrap_or(dropped);
        }
        let dropped = dropped.clone();
        if is_firing {
            *self.data_mut().alerts_dropped += 1;
        }
        if dropped == *key {
            return false;
        }
        self.remove_alert(&dropped);
        true
    }

    /// Returns the alert of a large outage to drop instead of an unrelated one. It may be the new one.
    ///
    /// This does not wait for `RegionDown`, because the limit can be reached before that fires.
    fn outage_alert_to_evict<'a>(
        &'a self,
        dropped: &AlertKey,
        new_key: &'a AlertKey,
        new: &Alert,
    ) -> Option<&'a AlertKey> {
        let index = &self.index.alerts;
        let lightest = index.least_important_outage_alert()?;
        let (_, severity, _, lightest_key) = lightest;
        let dropped = self.data.alerts.get(dropped).map_or(new, |stored| &**stored);
        if index.is_in_large_outage(dropped) || dropped.severity < Severity::Error.min(*severity) {
            return None;
        }
        let drops_new = index.is_in_large_outage(new) && weight(new_key, new) < *lightest;
        Some(if drops_new { new_key } else { lightest_key })
    }
}

impl State {
    /// Marks every service, every zone and every region that is down for a comparison.
    pub(crate) fn uncheck_all(&mut self) {
        self.unchecked.services.extend(self.data.services.keys().cloned());
        self.uncheck_all_but_services();
    }

    /// Marks everything that may have a dropped alert. A large group leaves its services to a sweep.
    pub(super) fn uncheck_dropped(&mut self) {
        if self.spreads_work() {
            self.queue_sweep(Sweep { scope: SweepScope::Alerts, after: None });
            self.uncheck_all_but_services();
        } else {
            self.uncheck_all();
        }
    }

    fn uncheck_all_but_services(&mut self) {
        self.unchecked.zones.extend(self.data.zones.keys().cloned());
        self.unchecked.silences = true;
        self.unchecked.changes = true;
        self.unchecked.credentials = true;
        self.uncheck_regions();
    }

    /// Returns the next time at which people are reminded of a pause.
    pub(crate) fn next_reminder(&self) -> Option<Timestamp> {
        let pauses = self.data.pause.iter().chain(self.data.pauses.values());
        let reminded = pauses.filter_map(|pause| reminded_at(&self.data, pause));
        reminded.filter(|reminded| *reminded > self.data.at).min()
    }

    /// Returns the next time at which an override or a pause gets near its end.
    pub(crate) fn next_warning(&self) -> Option<Timestamp> {
        if self.data.logic_version < ALERTING {
            return None;
        }
        let at = self.data.at;
        let pauses = self.data.pause.iter().chain(self.data.pauses.values());
        let pauses = pauses.filter_map(|pause| near_end(pause.set_at, pause.expires_at));
        let order = self.index.orders.next_near_end(at);
        order.into_iter().chain(pauses.filter(|near| *near > at)).min()
    }

    /// Returns the services whose overrides are near their end, unless an alert says so already.
    ///
    /// Alerts begin in the order in which overrides get there. So the first one that is told ends
    /// the search, however many there are.
    fn near_their_end(&self) -> Vec<ServiceId> {
        let near = self.index.orders.near_end(self.data.at);
        let near = near.filter_map(|id| self.data.overrides.get(&id));
        let is_told = |key: &AlertKey| self.data.alerts.get(key).is_some_and(|one| one.is_firing());
        let untold = near.take_while(|order| !is_told(&override_ends(order)));
        untold.map(|order| order.service.clone()).collect()
    }

    /// Returns `true` if everybody who hears of an ended alert believes that it is over.
    fn was_told_as_over(&self, key: &AlertKey) -> bool {
        let mut groups = self.index.groups.of(key).peekable();
        groups.peek().is_some() && !groups.any(|group| self.has_notified(group, key))
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::Labels;
    use holdfast_types::id::GroupId;
    use holdfast_types::spec::fixtures::{service, zone};

    use super::*;
    use crate::log::command::Command;
    use crate::testing::StateDriver;

    fn apply(state: &mut State, command: Command) {
        state.must_apply(Timestamp(1), command);
    }

    fn new() -> State {
        let mut state = State::new(GroupId(1));
        apply(&mut state, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        state
    }

    fn alert(severity: Severity) -> Alert {
        Alert::new(severity, Labels::default(), (Timestamp(1), 1))
    }

    fn key(number: usize) -> AlertKey {
        AlertKey::new("EndpointDown", &format!("shop:e{number}"))
    }

    /// A state with as many warnings as it has room for.
    fn full() -> State {
        let mut state = new();
        for number in 0..Alert::MOST {
            state.put_alert(&key(number), alert(Severity::Warning));
        }
        state
    }

    #[test]
    fn a_full_state_drops_what_is_over_before_what_fires() {
        let mut state = full();
        state.put_alert(&key(7), Alert { ended_at: Some(Timestamp(1)), ..alert(Severity::Error) });
        assert!(Monitor::new(&mut state).make_room(&key(Alert::MOST), &alert(Severity::Info)));
        assert!(!state.data.alerts.contains_key(&key(7)));
        assert_eq!(state.data.alerts_dropped, 0, "nobody misses it");
    }

    #[test]
    fn a_dropped_alert_that_still_fires_returns_when_there_is_room() {
        let (mut state, service) = (new(), service());
        let unjudged = AlertKey::new("CheckUnjudged", "shop:web");
        let (id, check) = (service.id.clone(), service.checks[0].name.clone());
        apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
        apply(&mut state, Command::ApplyService { service, if_revision: None });
        state.change_service(&id, |service, _| service.unjudged.insert(check));
        apply(&mut state, Command::AdvanceTime);
        assert!(state.data.alerts.contains_key(&unjudged));
        state.remove_alert(&unjudged);
        apply(&mut state, Command::AdvanceTime);
        assert!(!state.data.alerts.contains_key(&unjudged));
        *state.data.unindexed().alerts_dropped = 1;
        apply(&mut state, Command::AdvanceTime);
        assert!(state.data.alerts.contains_key(&unjudged));
    }

    #[test]
    fn a_full_state_drops_the_mildest_alert_and_says_so() {
        let mut state = full();
        let next = key(Alert::MOST);
        assert!(
            !Monitor::new(&mut state).make_room(&next, &alert(Severity::Info)),
            "all others are heavier"
        );
        assert_eq!(state.data.alerts.len(), Alert::MOST);
        assert!(Monitor::new(&mut state).make_room(&next, &alert(Severity::Error)));
        assert_eq!(state.data.alerts.len(), Alert::MOST - 1);
        assert_eq!(state.data.alerts_dropped, 2);
        apply(&mut state, Command::AdvanceTime);
        let told = AlertKey::new("AlertsDropped", "cluster");
        assert!(state.data.alerts.get(&told).is_some_and(|alert| alert.is_firing()));
    }

    #[test]
    fn a_full_state_takes_and_keeps_the_alert_that_a_region_is_down() {
        let (mut state, region) = (full(), AlertKey::new("RegionDown", "eu"));
        let latest = Alert { since: Timestamp(2), ..alert(Severity::Warning) };
        assert!(!Monitor::new(&mut state).make_room(&key(Alert::MOST), &latest));
        assert!(Monitor::new(&mut state).make_room(&region, &latest));
        state.put_alert(&region, latest);
        assert!(Monitor::new(&mut state).make_room(&key(Alert::MOST), &alert(Severity::Error)));
        assert!(state.data.alerts.contains_key(&region));
    }

    #[test]
    fn critical_alerts_do_not_displace_the_alert_about_dropped_ones() {
        let (mut state, dropped) = (new(), AlertKey::new("AlertsDropped", "cluster"));
        for number in 0..Alert::MOST {
            state.put_alert(&key(number), alert(Severity::Critical));
        }
        state.put_alert(&dropped, alert(Severity::Error));
        let latest = Alert { since: Timestamp(2), ..alert(Severity::Critical) };
        assert!(!Monitor::new(&mut state).make_room(&key(Alert::MOST), &latest));
        assert!(state.data.alerts.contains_key(&dropped));
    }

    #[test]
    fn a_large_outage_displaces_neither_an_unrelated_page_nor_the_alert_of_a_region() {
        let in_region = |region: &str, severity, since| Alert {
            causes: [AlertKey::new("RegionDown", region)].into(),
            since: Timestamp(since),
            ..alert(severity)
        };
        let mut state = new();
        for number in 0..Alert::MOST {
            state.put_alert(&key(number), in_region("eu", Severity::Critical, 1));
        }
        let arrivals = [
            (key(Alert::MOST), in_region("us", Severity::Critical, 2), true),
            (key(Alert::MOST + 1), alert(Severity::Error), true),
            (external(1), alert(Severity::Error), true),
            (key(Alert::MOST + 2), alert(Severity::Warning), false),
            (key(Alert::MOST + 3), in_region("eu", Severity::Critical, 3), false),
            (AlertKey::new("RegionDown", "ap"), alert(Severity::Info), true),
        ];
        for (key, alert, _) in &arrivals {
            if Monitor::new(&mut state).make_room(key, alert) {
                state.put_alert(key, alert.clone());
            }
        }
        for (key, _, is_kept) in &arrivals {
            assert_eq!(state.data.alerts.contains_key(key), *is_kept, "{key}");
        }
        assert_eq!(state.data.alerts.len(), Alert::MOST);
        assert_eq!(state.data.alerts_dropped, 6);
    }

    fn external(number: usize) -> AlertKey {
        AlertKey::new("Outside", &format!("Slow:{number}"))
    }

    #[test]
    fn a_full_state_keeps_the_end_of_a_region_outage_and_its_reserve() {
        let (mut state, region) = (new(), AlertKey::new("RegionDown", "eu"));
        for number in 2..Alert::MOST {
            state.put_alert(&external(number), alert(Severity::Error));
        }
        let critical = alert(Severity::Critical);
        state.put_alert(&key(1), alert(Severity::Info));
        state.put_alert(&region, Alert { ended_at: Some(Timestamp(1)), ..critical.clone() });
        assert!(Monitor::new(&mut state).make_room(&external(Alert::MOST), &critical));
        assert!(state.data.alerts.contains_key(&region));
        assert!(state.data.alerts.contains_key(&key(1)));
    }

    #[test]
    fn a_flood_displaces_no_own_alert_and_its_end_makes_room_at_once() {
        let mut state = new();
        for number in 0..Alert::MOST {
            state.put_alert(&external(number), alert(Severity::Error));
        }
        assert!(Monitor::new(&mut state).make_room(&key(1), &alert(Severity::Info)));
        state.put_alert(&key(1), alert(Severity::Info));
        assert!(
            Monitor::new(&mut state).make_room(&external(Alert::MOST), &alert(Severity::Critical))
        );
        assert!(state.data.alerts.contains_key(&key(1)));
        apply(&mut state, Command::AdvanceTime);
        assert_eq!(state.data.alerts_dropped, 2);
        let ended = Alert { ended_at: Some(Timestamp(1)), ..alert(Severity::Error) };
        for number in 2000..4000 {
            state.put_alert(&external(number), ended.clone());
        }
        apply(&mut state, Command::AdvanceTime);
        assert_eq!(state.data.alerts_dropped, 0, "all conditions are compared again");
    }
}
