//! Alert quality: how often each rule fired, and whether anybody had to act.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_ops::alert::{AlertKey, Severity};
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_types::{ServiceId, Timestamp};

use crate::incidents::Incidents;
use crate::recipe::Formulas;
use crate::sheet::{Figure, Layout, Sheet};

/// An alert that ends sooner, without an acknowledgement, is transient.
const TRANSIENT_WITHIN: Duration = Duration::from_secs(5 * 60);

const LAYOUT: Layout = Layout {
    key: "alert_quality",
    title: "Alert quality",
    if_empty: "No alert fired.",
    columns: &[
        ("rule", "rule"),
        ("fired", "fired"),
        ("acknowledged", "acknowledged"),
        ("transient", "transient"),
        ("acknowledged_percent", "share acknowledged"),
        ("transient_percent", "share transient"),
        ("in_incident", "in an incident"),
        ("precision_percent", "precision"),
        ("muted", "muted"),
        ("muted_percent", "share muted"),
    ],
};

const FORMULAS_V4_LAYOUT: Layout = Layout { columns: LAYOUT.columns.split_at(6).0, ..LAYOUT };

/// What became of the alerts of a rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AlertCounts {
    /// Times that an alert started firing.
    pub fired: usize,
    /// Those that somebody acknowledged while they fired.
    pub acknowledged: usize,
    /// Those that resolved within 5 minutes without an acknowledgement.
    pub transient: usize,
}

/// The part of an event that an [`AlertReview`] needs. It is much smaller than an [`Event`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AlertTransition {
    /// An alert of severity warning or higher started firing.
    Began {
        /// Key of the alert.
        key: AlertKey,
        /// `true` if it began muted.
        muted: bool,
    },
    /// Somebody acknowledged an alert.
    Acknowledged(AlertKey),
    /// An alert resolved.
    Ended(AlertKey),
}

impl AlertTransition {
    /// Returns `None` for an event that a review ignores.
    pub fn from_event(event: &Event) -> Option<Self> {
        match event {
            Event::AlertBegan { key, severity, muted } if *severity >= Severity::Warning => {
                Some(Self::Began { key: key.clone(), muted: *muted })
            }
            Event::AlertAcknowledged { key, withdrawn: false, .. } => {
                Some(Self::Acknowledged(key.clone()))
            }
            Event::AlertEnded { key } => Some(Self::Ended(key.clone())),
            _ => None,
        }
    }
}

/// Counts the alerts of severity warning or higher in a sequence of audit records.
#[derive(Debug, Default)]
pub struct AlertReview {
    /// Start of each counted alert that is neither acknowledged nor resolved.
    pending: BTreeMap<AlertKey, Timestamp>,
    counts: BTreeMap<(String, Option<ServiceId>), AlertCounts>,
    /// Counted alerts that fire and belong to no incident yet.
    unmatched: BTreeSet<AlertKey>,
    /// Number of alerts that belonged to an incident, by rule.
    in_incident: BTreeMap<String, usize>,
    /// Number of alerts that began muted, by rule.
    muted: BTreeMap<String, usize>,
}

impl AlertReview {
    /// Takes the next record. Alerts that started before the first record are ignored.
    pub fn record(&mut self, content: &Content) {
        if let Some(transition) = AlertTransition::from_event(&content.event) {
            self.record_transition(content.at, transition);
        }
    }

    /// As [`Self::record`], from only the time and the transition of a record.
    pub fn record_transition(&mut self, at: Timestamp, transition: AlertTransition) {
        match transition {
            AlertTransition::Began { key, muted } => {
                self.counts_of(&key).fired += 1;
                if muted {
                    *self.muted.entry(rule_name(&key).to_owned()).or_default() += 1;
                }
                self.pending.insert(key, at);
            }
            AlertTransition::Acknowledged(key) => {
                if self.pending.remove(&key).is_some() {
                    self.counts_of(&key).acknowledged += 1;
                }
            }
            AlertTransition::Ended(key) => {
                let began = self.pending.remove(&key);
                if began.is_some_and(|began| at.since(began) < TRANSIENT_WITHIN) {
                    self.counts_of(&key).transient += 1;
                }
            }
        }
    }

    /// Counts the alerts that belong to an incident, after `incidents` has taken the same record.
    pub(crate) fn count_incident_alerts(&mut self, event: &Event, incidents: &Incidents) {
        let candidates = match event {
            Event::AlertBegan { key, severity, .. } if *severity >= Severity::Warning => {
                BTreeSet::from([key.clone()])
            }
            Event::IncidentChanged { .. } => std::mem::take(&mut self.unmatched),
            Event::AlertEnded { key } => {
                self.unmatched.remove(key);
                return;
            }
            _ => return,
        };
        for key in candidates {
            if incidents.has_open_incident_for_alert(&key) {
                *self.in_incident.entry(rule_name(&key).to_owned()).or_default() += 1;
            } else {
                self.unmatched.insert(key);
            }
        }
    }

    /// Returns each rule with a service that it fired for, and the counts of both together.
    pub fn counts(&self) -> impl Iterator<Item = (&str, Option<&ServiceId>, AlertCounts)> {
        self.counts.iter().map(|((rule, service), n)| (rule.as_str(), service.as_ref(), *n))
    }

    pub(crate) fn kept(&self) -> usize {
        self.pending.len() + self.counts.len()
    }

    fn counts_of(&mut self, key: &AlertKey) -> &mut AlertCounts {
        self.counts.entry((rule_name(key).to_owned(), key.service())).or_default()
    }
}

fn rule_name(key: &AlertKey) -> &str {
    // All external alerts are of one family, so their rule includes the name that follows it.
    let end = if key.is_external() && key.hidden().is_none() { ':' } else { '/' };
    key.as_str().split(end).next().unwrap_or_default()
}

/// Returns one row for each rule, the noisiest first.
pub(crate) fn sheet<'a>(
    reviews: impl Iterator<Item = &'a AlertReview>,
    formulas: Formulas,
) -> Sheet {
    let reviews: Vec<&AlertReview> = reviews.collect();
    let mut rules: BTreeMap<&str, AlertCounts> = BTreeMap::new();
    for (rule, _, counts) in reviews.iter().flat_map(|review| review.counts()) {
        let sum = rules.entry(rule).or_default();
        sum.fired += counts.fired;
        sum.acknowledged += counts.acknowledged;
        sum.transient += counts.transient;
    }
    let mut rules = Vec::from_iter(rules);
    rules.sort_by_key(|(_, n)| Reverse((n.transient, n.fired - n.acknowledged)));
    let rows = rules.into_iter().map(|(rule, AlertCounts { fired, acknowledged, transient })| {
        let in_incident: usize =
            reviews.iter().filter_map(|review| review.in_incident.get(rule)).sum();
        let muted: usize = reviews.iter().filter_map(|review| review.muted.get(rule)).sum();
        vec![
            Figure::text(rule),
            Figure::count(fired),
            Figure::count(acknowledged),
            Figure::count(transient),
            Figure::ratio(acknowledged, fired),
            Figure::ratio(transient, fired),
            Figure::count(in_incident),
            Figure::ratio(in_incident, fired),
            Figure::count(muted),
            Figure::ratio(muted, fired),
        ]
    });
    let layout: &'static Layout =
        if formulas >= Formulas::Fifth { &LAYOUT } else { &FORMULAS_V4_LAYOUT };
    Sheet::new(layout, rows.map(|row| row[..layout.columns.len()].to_vec()))
}
