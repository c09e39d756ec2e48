//! Toil: how often people had to intervene by hand.

use std::collections::BTreeMap;

use holdfast_state::ActorKind;
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;

use crate::request::Periods;
use crate::sheet::{Figure, Layout, Sheet};

const LAYOUT: Layout = Layout {
    key: "manual_actions",
    title: "Manual actions",
    if_empty: "Nobody intervened.",
    columns: &[("action", "action"), ("n", "n"), ("previous_n", "n before")],
};

/// The manual actions of both periods.
#[derive(Debug, Default)]
pub(crate) struct Toil {
    counts: BTreeMap<&'static str, [usize; 2]>,
    /// Log index of the last action. One command, such as an evacuation, has many records.
    last_index: Option<u64>,
}

impl Toil {
    pub(crate) fn record(&mut self, content: &Content, periods: &Periods) {
        let action = match &content.event {
            Event::AlertAcknowledged { withdrawn: false, .. } => "acknowledgement",
            Event::OverrideSet(_) => "override",
            Event::AutomationPaused(_) | Event::PartPaused { .. } => "pause",
            Event::RunStarted { .. } | Event::RunChanged { .. } => "plan run",
            _ => return,
        };
        let Some(period) = periods.each().iter().position(|span| span.contains(content.at)) else {
            return;
        };
        if content.actor.kind == ActorKind::Person && self.last_index != Some(content.index) {
            self.last_index = Some(content.index);
            self.counts.entry(action).or_default()[period] += 1;
        }
    }
}

pub(crate) fn sheet<'a>(logs: impl Iterator<Item = &'a Toil>) -> Sheet {
    let mut sums: BTreeMap<&str, [usize; 2]> = BTreeMap::new();
    for (action, [present, previous]) in logs.flat_map(|toil| &toil.counts) {
        let sum = sums.entry(*action).or_default();
        *sum = [sum[0] + present, sum[1] + previous];
    }
    let rows = sums.into_iter().map(|(action, [present, previous])| {
        vec![Figure::text(action), Figure::count(present), Figure::count(previous)]
    });
    Sheet::new(&LAYOUT, rows)
}
