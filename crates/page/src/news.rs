//! Incidents and planned maintenance of a view, in the words for the public.
//!
//! ```text
//! Incident ──▶ notes that a person approved ─┐
//! Maintenance ──▶ `public`, planned times ───┴▶ News
//! ```
//!
//! This is the one place that reads them from a view. Everything else gets [`PublicUpdates`].

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_ops::alert::{Labels, Severity, Span, labels_of_endpoint};
use holdfast_ops::incident::{IncidentStatus, PublicIncident as Approved};
use holdfast_ops::resource::{
    Announcement, DeclarationKey, Maintenance, ResourceKey, ResourceSpec,
};
use holdfast_state::View;
use holdfast_types::{ResourceName, ServiceId, Timestamp};

use crate::model::{PageIncident, PageMaintenance, PageUpdate, PublicImpact, PublicStage};

/// Time for which the files for programs keep maintenance that is over.
const KEPT: Duration = Duration::from_secs(2 * 86_400);
/// Text of an incident that was closed without a text for the public.
const OVER: &str = "This incident is over.";
/// Text of maintenance that was declared without one.
const MAY_FAIL: &str = "Some components may not work during this time.";

/// What people told the public, each part with the services that it affects.
///
/// `components` of the parts are empty: they follow from the services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PublicUpdates {
    /// Incidents with approved updates, the newest first.
    pub(crate) incidents: Vec<(PageIncident, Vec<ServiceId>)>,
    /// Planned maintenance, the earliest first; what is over comes last.
    pub(crate) maintenance: Vec<(PageMaintenance, Vec<ServiceId>)>,
    /// Services whose outage is planned: announced maintenance covers all their endpoints now.
    pub(crate) expected: BTreeSet<ServiceId>,
}

/// Returns the news of a view at a moment.
pub(crate) fn news(view: &View, at: Timestamp) -> PublicUpdates {
    let approved = view.incidents.iter().filter_map(|(id, one)| one.published(*id));
    let mut approved: Vec<Approved> = approved.collect();
    approved.sort_by_key(|one| Reverse(one.id));
    let (mut maintenance, mut expected) = (Vec::new(), BTreeSet::new());
    for (key, state) in view.resources.iter() {
        let ResourceSpec::Maintenance(window) = &state.spec else { continue };
        let Some(words) = &window.public else { continue };
        let (services, whole) = covered(view, window);
        let times = announced(view, key, words, at);
        if times.iter().any(|one| one.from <= at && at < one.until) {
            expected.extend(whole);
        }
        maintenance.extend(times.into_iter().map(|one| (one, services.clone())));
    }
    maintenance.sort_by_key(|(one, _)| (one.until <= at, one.from));
    PublicUpdates { incidents: approved.into_iter().map(incident).collect(), maintenance, expected }
}

/// Returns an incident with the services that it is about.
fn incident(approved: Approved) -> (PageIncident, Vec<ServiceId>) {
    let said = approved.updates.first().map(|update| update.status);
    let end = approved.closed_at.filter(|_| said != Some(IncidentStatus::Resolved));
    let end = end.map(|at| PageUpdate { stage: PublicStage::Resolved, text: OVER.into(), at });
    let updates = approved.updates.into_iter().map(|update| PageUpdate {
        stage: stage(update.status),
        text: update.text,
        at: update.at,
    });
    let shown = PageIncident {
        id: approved.id.0.to_string(),
        name: approved.title,
        impact: match approved.severity {
            Severity::Info => PublicImpact::None,
            Severity::Warning => PublicImpact::Minor,
            Severity::Error => PublicImpact::Major,
            Severity::Critical => PublicImpact::Critical,
        },
        began: approved.began_at,
        components: Vec::new(),
        updates: end.into_iter().chain(updates).collect(),
    };
    (shown, approved.services.into_iter().collect())
}

fn stage(status: IncidentStatus) -> PublicStage {
    match status {
        IncidentStatus::Investigating => PublicStage::Investigating,
        IncidentStatus::Identified => PublicStage::Identified,
        IncidentStatus::Monitoring => PublicStage::Monitoring,
        IncidentStatus::Resolved => PublicStage::Resolved,
    }
}

/// Returns the planned times of a window that a page shows.
///
/// They are those of the last two days, the present one, and the next one.
fn announced(
    view: &View,
    key: &ResourceKey,
    words: &Announcement,
    at: Timestamp,
) -> Vec<PageMaintenance> {
    let spans = view.plans.get(key).map(|plan| plan.spans.as_slice()).unwrap_or_default();
    let next = spans.iter().find(|span| span.from > at);
    let last = next.or(spans.last()).map_or(at, |span| span.from);
    let is_shown = |span: &&Span| span.until > at.before(KEPT) && span.from <= last;
    let revisions = view.revisions.get(&DeclarationKey::Resource(key.clone()).to_string());
    let declared = revisions.and_then(|all| all.last()).map(|revision| revision.at);
    let text = if words.text.trim().is_empty() { MAY_FAIL } else { words.text.as_str() };
    let shown = spans.iter().filter(is_shown).map(|span| PageMaintenance {
        id: id_of(&key.name, span.from),
        name: words.title.clone(),
        text: text.to_owned(),
        announced: declared.unwrap_or(span.from),
        from: span.from,
        until: span.until,
        components: Vec::new(),
    });
    shown.collect()
}

/// Returns an id that tells the public nothing of the window's name.
fn id_of(window: &ResourceName, from: Timestamp) -> String {
    let labels = [("from", from.to_string()), ("window", window.to_string())];
    // The cluster accepts no name that is too long for a label.
    let labels = Labels::new(labels).unwrap_or_default();
    format!("{:016x}", labels.fingerprint())
}

/// Returns the services that a window covers, and those that it covers with all their endpoints.
fn covered(view: &View, window: &Maintenance) -> (Vec<ServiceId>, Vec<ServiceId>) {
    let (mut touched, mut whole) = (Vec::new(), Vec::new());
    // Without matchers, a window covers nothing by itself.
    let covers = window.covers().ok().filter(|covers| !covers.is_empty());
    let Some(covers) = covers else { return (touched, whole) };
    for (id, status) in view.services.iter() {
        let (spec, owner) = (&status.spec, view.owners.get(&format!("service/{id}")));
        let places = spec.endpoints();
        let covered = places.filter(|one| covers.matches(&labels_of_endpoint(spec, owner, *one)));
        let count = covered.count();
        if count > 0 {
            touched.push(id.clone());
        }
        if count > 0 && count == spec.endpoints().count() {
            whole.push(id.clone());
        }
    }
    (touched, whole)
}
