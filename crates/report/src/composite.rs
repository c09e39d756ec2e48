//! The measured availability of user journeys (`kind: Journey`), from the outages of their services.
//!
//! Outages that overlap count once, so the figure does not assume that failures are independent.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::{AlertLevel, Journey, ResourceKind, ResourceSpec};
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_types::{ResourceName, ServiceId, Timestamp};

use crate::history::Lifetime;
use crate::reliability::Reliability;
use crate::request::{ReportScope, Span};
use crate::sheet::{Figure, Layout, Sheet};
use crate::summary::availability;

const LAYOUT: Layout = Layout {
    key: "journeys",
    title: "Journeys",
    if_empty: "",
    columns: &[
        ("journey", "journey"),
        ("from", "from"),
        ("availability_percent", "availability"),
        ("down_ms", "down"),
    ],
};

/// Each journey whose services are all in the scope, with the time since which its rule applies.
#[derive(Debug, Default)]
pub(crate) struct Composites(BTreeMap<ResourceName, (Journey, Timestamp)>);

impl Composites {
    /// Takes the next record from before the end of the report.
    pub(crate) fn record(&mut self, content: &Content, scope: &ReportScope) {
        match &content.event {
            Event::ResourceApplied { resource } => {
                let ResourceSpec::Journey(journey) = &resource.spec else { return };
                // Who is alerted has no effect on availability.
                let rule = Journey { alerts: AlertLevel::default(), ..journey.clone() };
                let unchanged = self.0.remove(&resource.name).filter(|(old, _)| *old == rule);
                if rule.services.iter().all(|service| scope.covers(service)) {
                    self.0.insert(resource.name.clone(), unchanged.unwrap_or((rule, content.at)));
                }
            }
            Event::ResourceDeleted { key } if key.kind == ResourceKind::Journey => {
                self.0.remove(&key.name);
            }
            _ => {}
        }
    }

    /// Returns the sheet, if there is a journey.
    pub(crate) fn sheet(&self, of: &Reliability<'_>) -> Option<Sheet> {
        let present = of.periods.present;
        let rows = self.0.iter().map(|(name, (journey, since))| {
            let span = Span { from: present.from.max(*since), ..present };
            let down = downtime(journey, span, of);
            let lifetime = Lifetime { declared: span.overlap(span.from, span.until), down };
            vec![
                Figure::text(name),
                Figure::At(span.from),
                Figure::maybe(availability(lifetime), Figure::Share),
                Figure::Downtime(down),
            ]
        });
        (!self.0.is_empty()).then(|| Sheet::new(&LAYOUT, rows))
    }
}

/// Returns the milliseconds of a span in which too few services of the journey were up.
fn downtime(journey: &Journey, span: Span, of: &Reliability<'_>) -> u64 {
    let mut edges: Vec<(Timestamp, bool, &ServiceId)> = Vec::new();
    for service in &journey.services {
        let Some(history) = of.services.get(service) else { continue };
        for (from, until) in history.outages(of.periods) {
            edges.extend([(from, true, service), (until, false, service)]);
        }
    }
    edges.sort_unstable();
    let mut failed: BTreeSet<&ServiceId> = BTreeSet::new();
    let (mut last, mut down) = (span.from, 0);
    for (at, begins, service) in edges {
        if journey.state(|id| Some(failed.contains(id))) == Some(true) {
            down += span.overlap(last, at);
        }
        last = at;
        if begins {
            failed.insert(service);
        } else {
            failed.remove(service);
        }
    }
    down
}
