//! Pages: parts of a group that receivers know under a key of their own.
//!
//! A pager rings once for each key. So an alert that must ring leaves its group for a page, which is
//! then notified, escalated and resolved like any group. The name of the page follows the matchers:
//!
//! ```text
//! {}/{severity="critical"}#ServiceDown/shop@1767225600000    one outage
//! {}/{severity="critical"}#2                                 alerts after an acknowledgement
//! ```

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use super::{GroupKey, GroupState, are_acknowledged, groups_of};
use crate::alert::{Alert, AlertKey, AlertRoute, Alerts, ResolvedRoute};

/// Time for which a page waits for a possible cause to fail as well.
const CAUSE_WAIT: Duration = Duration::from_secs(5);

impl GroupKey {
    /// Returns the name of the page; empty for the group as its route declares it.
    pub fn page(&self) -> &str {
        self.route[self.matchers().len()..].trim_start_matches('#')
    }

    /// Returns `true` for the page of one critical alert.
    pub fn is_own_page(&self) -> bool {
        self.page().contains('/')
    }

    /// Returns the key of another page of the same group.
    pub fn with_page(&self, name: &str) -> Self {
        // The last brace marks the end of the matchers.
        let route = format!("{}#{}", self.matchers(), name.replace('}', "%7D"));
        Self { route, ..self.clone() }
    }

    /// Returns the key of this route in [`Alert::pages`].
    pub fn route_id(&self) -> String {
        format!("{}{}", self.receiver, self.matchers())
    }

    pub(super) fn matchers(&self) -> &str {
        self.route.rfind('}').map_or(self.route.as_str(), |end| &self.route[..=end])
    }
}

impl GroupState {
    /// Returns `true` if a receiver knows the alert as firing.
    pub fn has_notified(&self, alert: &AlertKey) -> bool {
        self.told.values().any(|last| last.firing.contains_key(alert))
    }

    /// Returns `true` if a receiver's incident is acknowledged, so that its key rings no more.
    pub fn is_acknowledged(&self, alerts: &Alerts) -> bool {
        self.told.values().any(|last| last.acknowledged || are_acknowledged(&last.firing, alerts))
    }
}

impl ResolvedRoute {
    /// Returns the time for which an alert on its own page must fire before it is sent.
    pub(super) fn page_wait(&self, alert: &Alert) -> Duration {
        // A journey lists its causes only once they have failed.
        let is_journey = !alert.labels.get("journey").is_empty();
        if self.declares_wait || alert.outside.is_some() {
            self.group_wait
        } else if alert.causes.is_empty() && !is_journey {
            Duration::ZERO
        } else {
            CAUSE_WAIT
        }
    }
}

/// Returns the groups of an alert, each replaced by its page if it has one there.
pub fn pages_of(route: &AlertRoute, alert: &Alert) -> BTreeSet<GroupKey> {
    let groups = groups_of(route, &alert.labels);
    if alert.pages.is_empty() {
        return groups;
    }
    let page = |group: GroupKey| match alert.pages.get(&group.route_id()) {
        Some(name) => group.with_page(name),
        None => group,
    };
    groups.into_iter().map(page).collect()
}
