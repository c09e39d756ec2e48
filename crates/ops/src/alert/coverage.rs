//! Which silences, or which maintenance windows, match each alert.
//!
//! A rule is compared with an alert when either of them changes, and not each time that a group of
//! alerts is evaluated.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_types::id::ResourceName;

use super::{AlertKey, Alerts, Labels, Matchers};

/// Named rules, and the alerts that each of them matches.
#[derive(Debug, Clone, Default)]
pub struct Coverage {
    /// Rules by slot. Every rule can match every alert, so a match is stored in two bytes.
    rules: Vec<Option<(ResourceName, Matchers)>>,
    slots: BTreeMap<ResourceName, u16>,
    /// Sorted slots of the rules that match each alert, if there are any.
    of_alert: BTreeMap<AlertKey, Vec<u16>>,
}

impl Coverage {
    /// Returns the rules that match an alert, in an order that can differ between replicas.
    pub fn rules_of<'a>(
        &'a self,
        alert: &AlertKey,
    ) -> impl Iterator<Item = &'a ResourceName> + use<'a> {
        let slots = self.of_alert.get(alert).into_iter().flatten();
        slots.filter_map(|slot| Some(&self.rules[usize::from(*slot)].as_ref()?.0))
    }

    /// Returns the rules that match these labels, which need not be those of a stored alert.
    pub(crate) fn matching(&self, labels: &Labels) -> Vec<&ResourceName> {
        let rules = self.rules.iter().flatten();
        rules.filter(|(_, matchers)| matchers.matches(labels)).map(|(name, _)| name).collect()
    }

    /// Returns the alerts that match any of these rules, in order.
    pub fn alerts_of(&self, rules: &[ResourceName]) -> impl Iterator<Item = &AlertKey> {
        let wanted: Vec<u16> =
            rules.iter().filter_map(|name| self.slots.get(name)).copied().collect();
        let has_any =
            move |slots: &[u16]| wanted.iter().any(|one| slots.binary_search(one).is_ok());
        self.of_alert.iter().filter(move |(_, slots)| has_any(slots)).map(|(key, _)| key)
    }

    /// Records that a rule comes, changes or goes.
    pub fn rule_changed(&mut self, name: &ResourceName, after: Option<Matchers>, alerts: &Alerts) {
        if self.matchers_of(name) == after.as_ref() {
            return;
        }
        if let Some(slot) = self.slots.remove(name) {
            self.rules[usize::from(slot)] = None;
            self.of_alert.retain(|_, slots| {
                slots.retain(|other| *other != slot);
                !slots.is_empty()
            });
        }
        let Some(matchers) = after else { return };
        let free = self.rules.iter().position(Option::is_none).unwrap_or_else(|| {
            self.rules.push(None);
            self.rules.len() - 1
        });
        let slot = u16::try_from(free).expect("the number of declarations is limited");
        for (key, _) in alerts.iter().filter(|(_, alert)| matchers.matches(&alert.labels)) {
            let slots = self.of_alert.entry(key.clone()).or_default();
            slots.insert(slots.partition_point(|other| *other < slot), slot);
        }
        self.slots.insert(name.clone(), slot);
        self.rules[free] = Some((name.clone(), matchers));
    }

    /// Records that an alert has new labels, or is gone.
    pub fn alert_changed(&mut self, key: &AlertKey, labels: Option<&Labels>) {
        self.of_alert.remove(key);
        let Some(labels) = labels else { return };
        let rules = self.rules.iter().zip(0..);
        let slots =
            rules.filter_map(|(rule, slot)| rule.as_ref()?.1.matches(labels).then_some(slot));
        let slots: Vec<u16> = slots.collect();
        if !slots.is_empty() {
            self.of_alert.insert(key.clone(), slots);
        }
    }

    pub(super) fn matchers_of(&self, name: &ResourceName) -> Option<&Matchers> {
        Some(&self.rules[usize::from(*self.slots.get(name)?)].as_ref()?.1)
    }
}

impl PartialEq for Coverage {
    /// Compares by names, because slots depend on the order of changes.
    fn eq(&self, other: &Self) -> bool {
        let mut rules = self.slots.keys().chain(other.slots.keys());
        let mut alerts = self.of_alert.keys().chain(other.of_alert.keys());
        rules.all(|name| self.matchers_of(name) == other.matchers_of(name))
            && alerts
                .all(|key| BTreeSet::from_iter(self.rules_of(key)) == other.rules_of(key).collect())
    }
}

impl Eq for Coverage {}
