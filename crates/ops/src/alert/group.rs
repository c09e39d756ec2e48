//! Groups: which notices are due at a moment, and when the next ones may be.
//!
//! A group has the alerts that take the same way, and agree in the labels by which it groups. A
//! notice tells one receiver everything about one group. It goes out in these cases:
//!
//! | what happened | when a receiver is told |
//! |---|---|
//! | a critical alert began, on a page of its own | at once, unless the route declares a wait |
//! | an alert began | after the group wait, and the interval since the last notice |
//! | an alert ended | likewise; one that flaps must first be calm for the group interval |
//! | a silence or a maintenance window ended, and the alert still fires | likewise |
//! | people acknowledged all alerts | at once |
//! | somebody withdrew an acknowledgement | at once |
//! | the group has no alert left, such as after a change of its route | at once |
//! | nobody acknowledged an alert | after the repeat interval; further receivers at their steps |
//!
//! So an alert that ends within the wait is never told, and neither is the end of an unknown one.
//! Silences, maintenance windows and causes hold back what begins, and let pass what ends. A cause
//! does so only in groups whose receivers it reaches itself.

mod causes;
mod maintenance;
mod pages;
mod steps;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::cause::freed_at;
use super::{
    Alert, AlertFamily, AlertKey, AlertRoute, Alerts, Calendars, Coverage, FailingReceivers,
    Labels, Muted, ResolvedRoute, Severity, Silences, Span,
};
use causes::Causes;
pub use causes::SortedAlerts;
pub use pages::pages_of;
use steps::Before;

/// Key of a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupKey {
    /// First receiver of the group's notices.
    pub receiver: ResourceName,
    /// Matchers of the routes that lead to the group, and the name of its [page](Self::page).
    pub route: String,
    /// Labels that the alerts of the group have in common.
    pub labels: Labels,
}

impl GroupKey {
    fn of(way: &ResolvedRoute, labels: &Labels) -> Option<Self> {
        let receiver = way.receiver.clone()?;
        Some(Self { receiver, route: way.route.clone(), labels: way.group_labels(labels) })
    }
}

impl fmt::Display for GroupKey {
    /// Writes the key as Alertmanager does: `{}/{team="db"}:{service="shop"}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.route, self.labels)
    }
}

/// Alerts that take the same way and have its labels in common.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertGroup {
    /// Way of the alerts.
    pub way: ResolvedRoute,
    /// Keys of the alerts, also of those that ended a short while ago.
    pub alerts: BTreeSet<AlertKey>,
}

/// Way of each group, by the matchers and the receiver of its route.
///
/// Several routes can agree in both. Then they share their groups, and the first route says how
/// these are told. So the way of a group does not depend on the order of its alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupRoutes(BTreeMap<(String, ResourceName), ResolvedRoute>);

impl GroupRoutes {
    /// Returns the ways of a tree of routes.
    pub fn of(route: &AlertRoute) -> Self {
        let mut ways = BTreeMap::new();
        for way in route.ways() {
            if let Some(receiver) = way.receiver.clone() {
                ways.entry((way.route.clone(), receiver)).or_insert(way);
            }
        }
        Self(ways)
    }

    /// Replaces the ways of some branches, which share none with the rest of the tree.
    pub fn replace(&mut self, before: &AlertRoute, after: &AlertRoute) {
        for key in Self::of(before).0.keys() {
            self.0.remove(key);
        }
        self.0.extend(Self::of(after).0);
    }

    /// Returns a group without its alerts.
    pub fn group(&self, key: &GroupKey) -> AlertGroup {
        let way = self.0.get(&(String::from(key.matchers()), key.receiver.clone()));
        AlertGroup { way: way.cloned().unwrap_or_default(), alerts: BTreeSet::new() }
    }
}

/// Sorts alerts into groups, in which each page is a group.
pub fn groups(alerts: &Alerts, route: &AlertRoute) -> BTreeMap<GroupKey, AlertGroup> {
    sorted_by(alerts, route, pages_of)
}

/// Sorts alerts into groups by `group_by` alone, as Alertmanager does.
pub fn declared_groups(alerts: &Alerts, route: &AlertRoute) -> BTreeMap<GroupKey, AlertGroup> {
    sorted_by(alerts, route, |route, alert| groups_of(route, &alert.labels))
}

fn sorted_by(
    alerts: &Alerts,
    route: &AlertRoute,
    keys_of: fn(&AlertRoute, &Alert) -> BTreeSet<GroupKey>,
) -> BTreeMap<GroupKey, AlertGroup> {
    let ways = GroupRoutes::of(route);
    let mut groups: BTreeMap<GroupKey, AlertGroup> = BTreeMap::new();
    for (key, alert) in alerts {
        for group in keys_of(route, alert) {
            let group = groups.entry(group).or_insert_with_key(|group| ways.group(group));
            group.alerts.insert(key.clone());
        }
    }
    groups
}

/// Returns the groups of an alert with these labels.
pub fn groups_of(route: &AlertRoute, labels: &Labels) -> BTreeSet<GroupKey> {
    route.path(labels).ways.iter().filter_map(|way| GroupKey::of(way, labels)).collect()
}

/// Everything from which notices follow, except for the group and what was told before.
#[derive(Debug, Clone, Copy)]
pub struct Situation<'a> {
    /// All alerts.
    pub alerts: &'a Alerts,
    /// All silences.
    pub silences: &'a Silences,
    /// Alerts that the silences match.
    pub silenced: &'a Coverage,
    /// All alerts by group; `None` by older rules, by which a cause hides alerts from everybody.
    pub sorted: Option<SortedAlerts<'a>>,
    /// A cause on a slow way hides nothing; `false` by older rules.
    pub heeds_waits: bool,
    /// A window for the endpoints of a pool also mutes the pool; `false` by older rules.
    pub mutes_pools: bool,
    /// The group is the page of one critical alert.
    pub is_own_page: bool,
    /// Times of all maintenance windows.
    pub calendars: &'a Calendars,
    /// Alerts that maintenance windows mute.
    pub mutes: &'a Coverage,
    /// Receivers that have accepted nothing since an attempt failed.
    pub failing: &'a FailingReceivers,
    /// Receiver that hears of failing ones if each receiver of the way fails.
    pub stand_in: Option<&'a ResourceName>,
    /// The group's time.
    pub at: Timestamp,
}

impl Situation<'_> {
    /// Returns the time for which an alert that flaps must be calm before it counts as over.
    ///
    /// By older rules, that is as long as it could still return.
    fn calm_of(&self, way: &ResolvedRoute) -> Duration {
        let has_older_rules = self.sorted.is_none();
        if has_older_rules { Alert::SAME_WITHIN } else { way.group_interval.max(way.group_wait) }
    }

    /// Judges whether silences and windows mute an alert on a way.
    fn muted(&self, way: &ResolvedRoute, key: &AlertKey) -> Muted {
        if key.is_never_muted() {
            return Muted::default();
        }
        let windows = way.quiet.iter().chain(self.mutes.rules_of(key));
        let quiet = windows.filter_map(|name| self.calendars.get(name)).flat_map(|spans| {
            // Only the last occurrence that is over and the one after it matter.
            let next = spans.partition_point(|span| span.until <= self.at);
            spans.iter().skip(next.saturating_sub(1)).take(2).copied()
        });
        let muted = Muted::at(self.at, self.silenced_spans(key).chain(quiet));
        Muted { until: muted.until.or_else(|| self.pool_muted_until(key)), ..muted }
    }

    /// Returns the times at which silences mute an alert, by the rule of [`super::mutes`].
    fn silenced_spans(&self, key: &AlertKey) -> impl Iterator<Item = Span> {
        let hiding = key.hidden().into_iter().flat_map(|hidden| self.silenced.rules_of(&hidden));
        let hiding: BTreeSet<&ResourceName> = hiding.collect();
        let muting = self.silenced.rules_of(key);
        let muting = muting.filter(move |name| !key.is_never_muted() && !hiding.contains(name));
        muting.filter_map(|name| Some(self.silences.get(name)?.span))
    }
}

/// A notice, which tells one receiver about one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    /// The receiver.
    pub receiver: ResourceName,
    /// Highest severity of the alerts.
    pub severity: Severity,
    /// Alerts that fire, each with the time at which the receiver is first told of it.
    pub firing: BTreeMap<AlertKey, Timestamp>,
    /// Alerts that the receiver knows as firing, and that ended.
    pub ended: BTreeSet<AlertKey>,
    /// People have acknowledged all alerts that fire.
    pub acknowledged: bool,
}

/// Last notices to the receivers of a group, and the time of the next one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupState {
    /// Last notice to each receiver.
    pub told: BTreeMap<ResourceName, LastNotice>,
    /// Next time at which a notice may be due, if nothing else happens.
    pub next: Option<Timestamp>,
}

/// Last notices about each group of alerts.
pub type AlertGroups = SharedMap<GroupKey, Arc<GroupState>>;

/// Last notice to a receiver about a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastNotice {
    /// Time of the last notice.
    pub at: Timestamp,
    /// Alerts that the receiver knows as firing, each with the time at which it was first told.
    pub firing: BTreeMap<AlertKey, Timestamp>,
    /// The receiver was told that people have acknowledged these alerts.
    pub acknowledged: bool,
    /// The last notice was delivered, as the outbox records.
    pub reached: bool,
}

impl LastNotice {
    /// Returns what a receiver knows after a notice; `None` if no alert is left.
    pub fn after(notice: &Notice, at: Timestamp) -> Option<Self> {
        let Notice { firing, acknowledged, .. } = notice;
        let told = Self { at, firing: firing.clone(), acknowledged: *acknowledged, reached: false };
        (!firing.is_empty()).then_some(told)
    }

    /// Returns `true` if the receiver was told of an alert, and no silence of it has ended since.
    ///
    /// Who acknowledged an alert needs no reminder at the end of a silence.
    fn knows(&self, alert: &Candidate<'_>) -> bool {
        let unmuted_before = alert.unmuted_at.is_none_or(|unmuted_at| unmuted_at <= self.at);
        let is_told = unmuted_before && !self.misses_withdrawal(alert);
        self.firing.contains_key(alert.key) && (is_told || alert.acknowledged)
    }

    /// Returns `true` if somebody withdrew the acknowledgement of a known alert since the notice.
    fn misses_withdrawal(&self, alert: &Candidate<'_>) -> bool {
        let is_withdrawn = alert.withdrawn_at.is_some_and(|at| at > self.at);
        is_withdrawn && !alert.acknowledged && self.firing.contains_key(alert.key)
    }
}

/// Notices that are due at a moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Due {
    /// Notices that are due.
    ///
    /// They change what receivers know. So ask again after recording them, until there are none.
    pub notices: Vec<Notice>,
    /// Next time at which a notice may be due, if nothing else happens.
    pub next: Option<Timestamp>,
}

impl Due {
    fn look_again(&mut self, at: Timestamp) {
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }
}

/// An alert that fires, and of which people may be told.
struct Candidate<'a> {
    key: &'a AlertKey,
    acknowledged: bool,
    /// Time at which the alert has fired for the group wait.
    ready_at: Timestamp,
    /// Last time at which something stopped muting the alert.
    unmuted_at: Option<Timestamp>,
    /// Last time at which somebody withdrew an acknowledgement.
    withdrawn_at: Option<Timestamp>,
}

/// An alert with the time from which one receiver may be told of it.
type Ready<'a> = (&'a Candidate<'a>, Timestamp);

impl AlertGroup {
    /// Returns the notices that are due, given what each receiver was told before.
    ///
    /// A group without alerts tells its receivers that the known ones ended.
    pub fn due(&self, told: &BTreeMap<ResourceName, LastNotice>, situation: Situation<'_>) -> Due {
        let mut due = Due::default();
        let candidates = self.candidates(situation, &mut due);
        // The first receiver that works hears at once of those that fail.
        let (mut before, mut working) = (Before::default(), Before::default());
        for (after, receiver) in self.way.steps() {
            let works = situation.failing.get(receiver).is_none_or(|one| !one.confirmed);
            let known = told.get(receiver);
            let ready_at = |alert: &Candidate<'_>| match alert.key.is_about_receiver() {
                _ if known.is_some_and(|told| told.misses_withdrawal(alert)) => {
                    Some(alert.ready_at)
                }
                true if works => working.ready_at(alert, after),
                true => None,
                false => before.ready_at(alert, after),
            };
            let ready = candidates.iter().filter_map(|alert| Some((alert, ready_at(alert)?)));
            let ready: Vec<Ready<'_>> = ready.collect();
            self.consider(receiver, known, &ready, situation, &mut due);
            before.add(after, known);
            if works {
                working.add(after, known);
            }
        }
        let stand_in = situation.stand_in.filter(|_| working.is_empty());
        if let Some(receiver) = stand_in {
            let ready = candidates.iter().filter(|alert| alert.key.is_about_receiver());
            let ready: Vec<Ready<'_>> = ready.map(|alert| (alert, alert.ready_at)).collect();
            self.consider(receiver, told.get(receiver), &ready, situation, &mut due);
        }
        for (receiver, known) in told {
            let is_named = self.way.steps().any(|(_, named)| named == receiver);
            if !is_named && stand_in != Some(receiver) {
                self.consider(receiver, Some(known), &[], situation, &mut due);
            }
        }
        due
    }

    /// Returns `true` if an alert of the group says that a receiver accepts nothing.
    pub fn is_about_receivers(&self) -> bool {
        let first = AlertKey::new(AlertFamily::ReceiverFails.label(), "");
        self.alerts.range(first..).next().is_some_and(AlertKey::is_about_receiver)
    }

    /// Returns the alerts that fire, and that nothing holds back.
    fn candidates<'a>(&'a self, situation: Situation<'a>, due: &mut Due) -> Vec<Candidate<'a>> {
        let alerts = situation.alerts;
        let mut causes = Causes::new(&self.way, situation);
        let mut candidates = Vec::new();
        for key in &self.alerts {
            let Some(alert) = alerts.get(key).filter(|alert| alert.is_firing()) else { continue };
            if causes.hold_back(key, due) {
                continue;
            }
            let muted = situation.muted(&self.way, key);
            if let Some(until) = muted.until {
                due.look_again(until);
                continue;
            }
            candidates.push(Candidate {
                key,
                acknowledged: alert.acknowledged.is_some(),
                ready_at: self.ready_at(alert, situation),
                unmuted_at: muted.last_end.max(alert.unmuted_at),
                withdrawn_at: alert.withdrawn_at,
            });
        }
        candidates
    }

    /// Returns the time at which an alert has fired for the group wait, on its own account.
    ///
    /// What failed with its cause also recovers with it, a little later.
    fn ready_at(&self, alert: &Alert, situation: Situation<'_>) -> Timestamp {
        let wait = self.way.group_wait;
        let freed = freed_at(situation.alerts, alert).map(|at| at + wait);
        let wait = if situation.is_own_page { self.way.page_wait(alert) } else { wait };
        alert.held_for(wait).max(freed.unwrap_or_default())
    }

    /// Returns the time from which an alert counts as over in this group; `None` while it fires.
    fn over_at(&self, key: &AlertKey, situation: Situation<'_>) -> Option<Timestamp> {
        match situation.alerts.get(key).filter(|_| self.alerts.contains(key)) {
            Some(alert) => alert.over_at(self.way.group_wait, situation.calm_of(&self.way)),
            None => Some(Timestamp(0)),
        }
    }

    /// Adds the next notice to one receiver, or the time at which it is due.
    fn consider(
        &self,
        receiver: &ResourceName,
        told: Option<&LastNotice>,
        ready: &[Ready<'_>],
        situation: Situation<'_>,
        due: &mut Due,
    ) {
        match self.next_notice(told, ready, situation) {
            Some(at) if at > situation.at => due.look_again(at),
            Some(_) => due.notices.push(self.notice(receiver, told, ready, situation)),
            None => {}
        }
    }

    /// Returns the time of the next notice to a receiver, if there is anything to tell.
    fn next_notice(
        &self,
        told: Option<&LastNotice>,
        ready: &[Ready<'_>],
        situation: Situation<'_>,
    ) -> Option<Timestamp> {
        let Some(told) = told else { return ready.iter().map(|(_, at)| *at).min() };
        let news = ready.iter().filter(|(alert, _)| !told.knows(alert)).map(|(_, at)| *at);
        let ends = told.firing.keys().filter_map(|key| self.over_at(key, situation));
        let changed = news.chain(ends).min();
        // Nothing else can follow in a group without alerts, and its route may be gone.
        let pause = if self.alerts.is_empty() { Duration::ZERO } else { self.way.group_interval };
        let changed = changed.map(|at| at.max(told.at + pause));
        let waits = ready.iter().any(|(alert, _)| told.knows(alert) && !alert.acknowledged);
        let repeated = waits.then(|| told.at + self.way.repeat_interval);
        let answered = !told.acknowledged && are_acknowledged(&told.firing, situation.alerts);
        let answered = answered.then_some(told.at);
        let withdrawn = ready.iter().filter(|(alert, _)| told.misses_withdrawal(alert));
        let withdrawn = withdrawn.map(|(_, at)| *at).min();
        [changed, repeated, answered, withdrawn].into_iter().flatten().min()
    }

    /// Writes a notice with everything that a receiver should know about the group.
    fn notice(
        &self,
        receiver: &ResourceName,
        told: Option<&LastNotice>,
        ready: &[Ready<'_>],
        situation: Situation<'_>,
    ) -> Notice {
        let Situation { alerts, at, .. } = situation;
        let known = told.into_iter().flat_map(|told| &told.firing);
        let is_over = |key: &AlertKey| self.over_at(key, situation).is_some_and(|over| over <= at);
        let (ended, mut firing): (BTreeMap<_, _>, BTreeMap<_, _>) =
            known.map(|(key, since)| (key.clone(), *since)).partition(|(key, _)| is_over(key));
        for (alert, _) in ready {
            if told.is_none_or(|told| !told.knows(alert)) {
                firing.insert(alert.key.clone(), at);
            }
        }
        let severities = firing.keys().chain(ended.keys()).filter_map(|key| alerts.get(key));
        Notice {
            receiver: receiver.clone(),
            severity: severities.map(|alert| alert.severity).max().unwrap_or_default(),
            acknowledged: are_acknowledged(&firing, alerts),
            firing,
            ended: ended.into_keys().collect(),
        }
    }
}

/// Returns `true` if people have acknowledged all of these alerts, and there is one.
fn are_acknowledged(firing: &BTreeMap<AlertKey, Timestamp>, alerts: &Alerts) -> bool {
    let is_acknowledged =
        |key: &AlertKey| alerts.get(key).is_some_and(|alert| alert.acknowledged.is_some());
    !firing.is_empty() && firing.keys().all(is_acknowledged)
}
