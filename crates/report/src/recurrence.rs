//! Recurrence: failures and incidents that repeat with the same service and cause.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_types::{ServiceId, Timestamp};

use crate::reliability::{Reliability, failures};
use crate::sheet::{Figure, Layout, Sheet};

const LAYOUT: Layout = Layout {
    key: "recurrence",
    title: "Recurrence",
    if_empty: "Nothing recurred.",
    columns: &[
        ("service", "service"),
        ("kind", "kind"),
        ("cause", "cause"),
        ("n", "n"),
        ("previous_n", "n before"),
        ("last_at", "last"),
    ],
};

/// Returns what happened at least twice in both periods together, the most frequent now first.
pub(crate) fn sheet(of: &Reliability<'_>) -> Sheet {
    let mut times: BTreeMap<(Option<&ServiceId>, &str, &str), Vec<Timestamp>> = BTreeMap::new();
    for (service, history) in of.services {
        for failure in failures(history, of.periods.both()) {
            let cause = if failure.likely_change.is_some() { "change" } else { "unknown" };
            let key = (Some(*service), "failure", cause);
            times.entry(key).or_default().push(failure.judged.failed_at);
        }
    }
    for incident in of.incidents_in(of.periods.both()) {
        let unnamed = incident.services.is_empty().then_some(None);
        for service in incident.services.iter().map(Some).chain(unnamed) {
            let key = (service, "incident", incident.cause.label());
            times.entry(key).or_default().push(incident.opened_at);
        }
    }
    let mut rows = Vec::new();
    for ((service, kind, cause), times) in times.into_iter().filter(|(_, all)| all.len() > 1) {
        let present = times.iter().filter(|at| of.periods.present.contains(**at)).count();
        let row = vec![
            Figure::maybe(service, Figure::text),
            Figure::text(kind),
            Figure::text(cause),
            Figure::count(present),
            Figure::count(times.len() - present),
            Figure::maybe(times.iter().max().copied(), Figure::At),
        ];
        rows.push((present, row));
    }
    rows.sort_by_key(|(present, _)| Reverse(*present));
    Sheet::new(&LAYOUT, rows.into_iter().map(|(_, row)| row))
}
