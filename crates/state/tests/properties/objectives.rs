//! What somebody may do with objectives, and what holds for their ledgers.

use std::time::Duration;

use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_ops::slo::{EventCount, SliceCount, replay};
use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_state::{Command, Snapshot};
use holdfast_types::{ResourceName, ServiceId, Timestamp};
use proptest::prelude::*;
use serde_json::json;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Measured {
    Declare { name: u8, kind: u8 },
    Drop { name: u8, exclusion: bool },
    Count { name: u8, asked: bool, ago: u64, count: Option<(u64, u64)> },
    Exclude { name: u8, ago: u64, lasting: u64 },
}

pub(crate) fn measured() -> impl Strategy<Value = Measured> {
    let amount = || prop_oneof![8 => 0u64..100_000, 1 => any::<u64>()];
    let count = prop::option::weighted(0.9, (amount(), amount()));
    prop_oneof![
        2 => (0u8..3, 0u8..6).prop_map(|(name, kind)| Measured::Declare { name, kind }),
        1 => (0u8..3, any::<bool>()).prop_map(|(name, exclusion)| Measured::Drop { name, exclusion }),
        8 => (1u8..3, 0u64..100, count)
            .prop_map(|(name, ago, count)| Measured::Count { name, asked: name == 2, ago, count }),
        2 => (0u8..2, 0u64..600, 1u64..900)
            .prop_map(|(name, ago, lasting)| Measured::Exclude { name, ago, lasting }),
    ]
}

impl Measured {
    pub(crate) fn command(self, service: &ServiceId, at: Timestamp) -> Command {
        let named = |name: u8| ResourceName::new(&format!("o{name}")).expect("a label");
        let declare = |kind, name, written| {
            let spec = ResourceSpec::read(kind, written).expect("it can be read");
            Command::ApplyResource {
                resource: Resource { name: named(name), spec },
                if_revision: None,
            }
        };
        match self {
            Self::Declare { name, kind } => {
                let source = json!({ "url": "http://prometheus.test", "total": "a", "bad": "b" });
                let mut written = match kind {
                    0 => json!({}),
                    1 => json!({ "indicator": "events", "method": "ratio_timeslices" }),
                    2 => json!({ "indicator": "prometheus", "prometheus": source }),
                    3 => {
                        json!({ "indicator": "events", "method": "timeslices", "slice_target": 50 })
                    }
                    4 => json!({ "partial": "binary", "unknown": "down", "exclusions": "drop" }),
                    _ => json!({ "indicator": "latency", "threshold": "1ms", "slice": "1s" }),
                };
                (written["service"], written["target"]) = (json!(service), json!(99.99));
                declare(ResourceKind::Slo, name, written)
            }
            Self::Drop { name, exclusion } => {
                let kind = if exclusion { ResourceKind::Exclusion } else { ResourceKind::Slo };
                Command::DeleteResource {
                    key: ResourceKey { kind, name: named(name) },
                    if_revision: None,
                }
            }
            Self::Count { name, asked, ago, count } => {
                let count =
                    count.map(|(bad, good)| EventCount { bad, total: bad.saturating_add(good) });
                let slices = vec![SliceCount { at: at.before(Duration::from_secs(ago)), count }];
                Command::RecordEvents { slo: named(name), term: asked.then_some(u64::MAX), slices }
            }
            Self::Exclude { name, ago, lasting } => {
                let from = at.before(Duration::from_secs(ago));
                let until = from + Duration::from_secs(lasting);
                let written = json!({
                    "type": "force_majeure", "matchers": ["slo=~\".+\""], "reason": "a flood",
                    "from": from.to_string(), "until": until.to_string(),
                    "author": "ann", "approved_by": "bob",
                });
                declare(ResourceKind::Exclusion, name, written)
            }
        }
    }
}

/// Checks that these records give the figures of each objective, and that the figures are possible.
pub(crate) fn check(data: &Snapshot, records: &[Record]) -> Result<(), TestCaseError> {
    for (name, objective) in &data.objectives {
        let entries = records.iter().filter_map(|record| match &record.content.event {
            Event::ObjectiveRecorded { slo, entry } if slo == name => {
                Some((record.content.at, entry))
            }
            _ => None,
        });
        let again =
            replay(entries, |terms| terms.alerts = false, data.at).expect("it began").objective;
        prop_assert_eq!((&again.ledger, &again.excluded), (&objective.ledger, &objective.excluded));
        let figures = objective.current(data.at);
        prop_assert_eq!(again.current(data.at), figures);
        prop_assert!(figures.adjusted.bad <= figures.raw.bad, "{:?}", figures);
        let days = objective.terms.period.0.as_secs_f64();
        prop_assert!(objective.terms.counts_events() || figures.raw.total <= days, "{:?}", figures);
    }
    Ok(())
}
