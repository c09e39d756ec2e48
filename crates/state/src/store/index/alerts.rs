//! Index of the alerts: by what they are about, by weight, and by the time at which they end.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use holdfast_ops::alert::{Alert, AlertFamily, AlertKey, Severity};
use holdfast_types::id::ServiceId;
use holdfast_types::time::Timestamp;

use crate::monitoring::region_outages::region_of;

/// A region with more firing alerts than this has a large outage.
const LARGE_OUTAGE: usize = Alert::MOST / 10;

/// Weight of an alert: whether it fires, its severity, and of equally severe ones the older is
/// heavier.
pub(crate) type Weight = (bool, Severity, Reverse<Timestamp>, AlertKey);

/// Returns the weight of an alert, by which a full state chooses what to drop.
pub(crate) fn weight(key: &AlertKey, alert: &Alert) -> Weight {
    (alert.is_firing(), alert.severity, Reverse(alert.since), key.clone())
}

/// Keys of the stored alerts in several orders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AlertIndex {
    about: BTreeMap<String, BTreeSet<AlertKey>>,
    /// Weights of Holdfast's own alerts, and of external ones.
    by_weight: [BTreeSet<Weight>; 2],
    by_end: BTreeSet<(Timestamp, AlertKey)>,
    /// Firing alerts from outside, by the time at which they end without a further report.
    expiring: BTreeSet<(Timestamp, AlertKey)>,
    /// Alerts that name each one as a cause.
    explained: BTreeMap<AlertKey, BTreeSet<AlertKey>>,
    /// Weights of the firing alerts that name the alert of a region as a cause.
    below_regions: BTreeMap<AlertKey, BTreeSet<Weight>>,
}

impl AlertIndex {
    /// Returns the alerts about a part of the state, such as `service/shop`.
    pub(crate) fn about(&self, part: &str) -> impl Iterator<Item = &AlertKey> {
        self.about.get(part).into_iter().flatten()
    }

    /// Returns the services that have a stored alert.
    pub(crate) fn services(&self) -> impl Iterator<Item = ServiceId> {
        self.about.keys().filter_map(|part| ServiceId::new(part.strip_prefix("service/")?).ok())
    }

    /// Returns the lightest alert that is not of these families.
    pub(crate) fn lightest(&self, spared: &[AlertFamily]) -> Option<&Weight> {
        let is_spared = |(.., key): &Weight| key.family().is_some_and(|it| spared.contains(&it));
        self.by_weight.iter().filter_map(|all| all.iter().find(|it| !is_spared(it))).min()
    }

    /// Returns the lightest external alert.
    pub(crate) fn lightest_external(&self) -> Option<&Weight> {
        self.by_weight[1].first()
    }

    /// Returns the number of Holdfast's own alerts.
    pub(crate) fn own_count(&self) -> usize {
        self.by_weight[0].len()
    }

    /// Returns the number of alerts that have ended.
    pub(crate) fn ended_count(&self) -> usize {
        self.by_end.len()
    }

    /// Returns the alert that ended first, with the time of its end.
    pub(crate) fn first_ended(&self) -> Option<&(Timestamp, AlertKey)> {
        self.by_end.first()
    }

    /// Returns the alert from outside that ends first without a further report.
    pub(crate) fn first_expiring(&self) -> Option<&(Timestamp, AlertKey)> {
        self.expiring.first()
    }

    /// Returns the alerts that these ones explain, directly or not.
    pub(crate) fn explained_by(&self, causes: BTreeSet<AlertKey>) -> BTreeSet<AlertKey> {
        let mut found = BTreeSet::new();
        let mut next: Vec<AlertKey> = causes.into_iter().collect();
        while let Some(cause) = next.pop() {
            for key in self.explained.get(&cause).into_iter().flatten() {
                if found.insert(key.clone()) {
                    next.push(key.clone());
                }
            }
        }
        found
    }

    /// Returns the highest severity of the firing alerts that the alert of a region explains.
    pub(crate) fn worst_below(&self, region: &AlertKey) -> Severity {
        let heaviest = self.below_regions.get(region).and_then(BTreeSet::last);
        heaviest.map(|(_, severity, ..)| *severity).unwrap_or_default()
    }

    /// Returns the lightest firing alert of all regions that have a large outage.
    pub(crate) fn least_important_outage_alert(&self) -> Option<&Weight> {
        let outages = self.below_regions.values().filter(|alerts| alerts.len() > LARGE_OUTAGE);
        outages.filter_map(BTreeSet::first).min()
    }

    /// Returns `true` if a region that has a large outage is among the causes of an alert.
    pub(crate) fn is_in_large_outage(&self, alert: &Alert) -> bool {
        let mut outages = alert.causes.iter().filter_map(|cause| self.below_regions.get(cause));
        outages.any(|alerts| alerts.len() > LARGE_OUTAGE)
    }

    /// Records that an alert comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        key: &AlertKey,
        before: Option<&Alert>,
        after: Option<&Alert>,
    ) {
        if let Some(before) = before {
            self.by_weight[usize::from(key.is_external())].remove(&weight(key, before));
            self.leave_regions(key, before);
        }
        if let Some(after) = after {
            self.by_weight[usize::from(key.is_external())].insert(weight(key, after));
            self.join_regions(key, after);
        }
        let end = |alert: Option<&Alert>| alert?.ended_at;
        super::reschedule(&mut self.by_end, key, [end(before), end(after)]);
        let expiry = |alert: Option<&Alert>| alert?.expires_at();
        super::reschedule(&mut self.expiring, key, [expiry(before), expiry(after)]);
        self.causes_changed(key, [before, after].map(|alert| alert.map(|alert| &*alert.causes)));
        match (before, after) {
            (None, Some(_)) => {
                self.about.entry(key.about()).or_default().insert(key.clone());
            }
            (Some(_), None) => self.forget(key),
            _ => {}
        }
    }

    /// Counts an alert below the regions that explain it, while it fires.
    fn join_regions(&mut self, key: &AlertKey, alert: &Alert) {
        for region in below_regions(key, alert) {
            self.below_regions.entry(region.clone()).or_default().insert(weight(key, alert));
        }
    }

    fn leave_regions(&mut self, key: &AlertKey, alert: &Alert) {
        for region in below_regions(key, alert) {
            if let Some(alerts) = self.below_regions.get_mut(region) {
                alerts.remove(&weight(key, alert));
                if alerts.is_empty() {
                    self.below_regions.remove(region);
                }
            }
        }
    }

    fn causes_changed(&mut self, key: &AlertKey, [before, after]: [Option<&[AlertKey]>; 2]) {
        if before == after {
            return;
        }
        for cause in before.into_iter().flatten() {
            if let Some(explained) = self.explained.get_mut(cause) {
                explained.remove(key);
                if explained.is_empty() {
                    self.explained.remove(cause);
                }
            }
        }
        for cause in after.into_iter().flatten() {
            self.explained.entry(cause.clone()).or_default().insert(key.clone());
        }
    }

    fn forget(&mut self, key: &AlertKey) {
        let part = key.about();
        if let Some(keys) = self.about.get_mut(&part) {
            keys.remove(key);
            if keys.is_empty() {
                self.about.remove(&part);
            }
        }
    }
}

/// Returns the alerts of regions that explain this one while it fires.
///
/// A warning that a silence ends is as severe as the hidden alert, which counts itself.
fn below_regions<'a>(key: &AlertKey, alert: &'a Alert) -> impl Iterator<Item = &'a AlertKey> {
    let counts = alert.is_firing() && key.hidden().is_none();
    let causes = alert.causes.iter().filter(move |_| counts);
    causes.filter(|cause| region_of(cause).is_some())
}
