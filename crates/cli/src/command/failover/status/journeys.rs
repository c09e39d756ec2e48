//! Journeys in the status: one row for each.

use holdfast_wire::pb::v1 as pb;

use crate::humanize;
use crate::output::{Cell, Table};

/// Most failing services that a row names.
const MAX_FAILING: usize = 5;

/// The table of the journeys; `None` without any.
pub(super) fn table(journeys: &[pb::JourneyLine], now: u64) -> Option<Table> {
    let mut table = Table::new(["JOURNEY", "STATE", "SERVICES", "FOR", "FAILING"]);
    for line in journeys {
        let working = (line.services as usize).saturating_sub(line.failing.len());
        let failing = match line.failing.as_slice() {
            [] => "-".to_owned(),
            failing => humanize::first(failing, MAX_FAILING),
        };
        table.row([
            line.name.as_str().into(),
            Cell::state(&line.state),
            format!("{working}/{}", line.services).into(),
            humanize::since(now, line.changed_at_ms).into(),
            failing.into(),
        ]);
    }
    (!journeys.is_empty()).then_some(table)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::output::{Format, Page};

    #[test]
    fn a_journey_names_its_failing_services() {
        let line = pb::JourneyLine {
            name: "checkout".into(),
            state: "up".into(),
            changed_at_ms: 500_000,
            services: 3,
            failing: vec!["search".into()],
        };
        let table = table(&[line], 992_000).expect("there is one");
        let text = Page::new(Value::Null).table(table).render(Format::Table, false);
        let expected = "JOURNEY   STATE  SERVICES  FOR    FAILING\n\
            checkout  UP     2/3       8m12s  search\n";
        assert_eq!(text.expect("printable"), expected);
        assert!(super::table(&[], 0).is_none());
    }
}
