//! What-ifs against the live state, and against a second group that declared the other terms.

use std::time::Duration;

use holdfast_ops::resource::ResourceKind;
use holdfast_ops::slo::{EventCount, SliceCount};
use holdfast_state::Command;
use holdfast_state::log::event::Event;
use holdfast_types::Timestamp;
use serde_json::{Value, json};

use super::group::{Group, read, time};
use crate::{OtherTerms, ReportError, SloOutcome, WhatIf};

/// Outages of 30 seconds, 5 minutes and an hour, under an objective with these keys.
fn outages(spec: Value) -> Group {
    let mut group = Group::new();
    group.declare(ResourceKind::Slo, "shop-up", spec);
    for (from, until) in [
        ("02-03 10:00:05", "02-03 10:00:30"),
        ("02-10 10:00:05", "02-10 10:05:00"),
        ("02-20 10:00:05", "02-20 11:00:00"),
    ] {
        group.at(from).sees("shop", "e1 e2", false, 5);
        group.at(until).sees("shop", "e1 e2", true, 0);
    }
    group.at("02-25 00:00:00");
    group
}

fn outcome(group: &Group, other: &OtherTerms) -> Result<SloOutcome, ReportError> {
    let mut what_if = WhatIf::new(read("shop-up"), group.now);
    group.records.iter().try_for_each(|record| what_if.record(record))?;
    what_if.outcome(other)
}

/// Asserts that an outcome has the figures and the pages of a live group; returns their number.
#[track_caller]
fn is_as_live(outcome: &SloOutcome, mut group: Group) -> usize {
    let view = group.state.view();
    let live = view.objectives.get(&read("shop-up")).expect("it is declared");
    assert_eq!(outcome.attainment, live.current(group.now));
    let turns = group.records.iter().filter_map(|record| match &record.content.event {
        Event::AlertBegan { key, .. } | Event::AlertEnded { key } => {
            key.as_str().starts_with("BudgetBurnsFast/").then_some(record.content.at)
        }
        _ => None,
    });
    let pages = outcome.alerts.iter().filter(|alert| alert.pages);
    let replayed: Vec<Timestamp> =
        pages.flat_map(|one| [Some(one.from), one.until]).flatten().collect();
    assert_eq!(replayed, turns.collect::<Vec<_>>());
    replayed.len() / 2
}

#[test]
fn the_declared_terms_give_what_the_live_engine_did() {
    let group = outages(json!({ "service": "shop", "target": 99.9 }));
    let declared = outcome(&group, &OtherTerms::default()).expect("it was measured");
    assert_eq!(is_as_live(&declared, group), 2);
}

#[test]
fn other_terms_give_what_a_group_with_these_terms_did() {
    let group = outages(json!({ "service": "shop", "target": 99.9 }));
    for (target, window, pages) in [("99.99", "28d", 3), ("99", "28d", 1), ("99.9", "7d", 2)] {
        let (target_read, window_read) = (Some(read(target)), Some(read(window)));
        let other = OtherTerms { target: target_read, window: window_read, slice_target: None };
        let tried = outcome(&group, &other).expect("it was measured");
        let live = outages(json!({ "service": "shop", "target": target, "windows": [window] }));
        assert_eq!(is_as_live(&tried, live), pages, "{target} over {window}");
    }
    let month = OtherTerms { window: Some(read("month Asia/Tokyo")), ..OtherTerms::default() };
    let window = outcome(&group, &month).expect("it was measured").attainment.window;
    assert_eq!(window.from, time("01-31 15:00:00"));
}

#[test]
fn another_threshold_judges_the_same_slices_anew() {
    let mut group = Group::new();
    group.declare(
        ResourceKind::Slo,
        "shop-up",
        json!({
            "service": "shop", "target": 99.9, "indicator": "events", "method": "timeslices",
            "slice_target": 95,
        }),
    );
    for bad in [0, 2, 10, 0] {
        let count = Some(EventCount { bad: bad * EventCount::ONE, total: 100 * EventCount::ONE });
        let slices = vec![SliceCount { at: group.now, count }];
        group.apply(Command::RecordEvents { slo: read("shop-up"), term: None, slices });
        group.until(group.now + Duration::from_secs(60));
    }
    for (threshold, availability) in [(None, 0.75), (Some("99"), 0.5), (Some("90"), 1.0)] {
        let other = OtherTerms { slice_target: threshold.map(read), ..OtherTerms::default() };
        let tried = outcome(&group, &other).expect("it was measured");
        assert_eq!(tried.attainment.raw.availability, Some(availability), "{threshold:?}");
    }
}

#[test]
fn terms_that_do_not_fit_are_refused_or_named() {
    let group = outages(json!({ "service": "shop", "target": 99.9 }));
    let target = |text| OtherTerms { target: Some(read(text)), ..OtherTerms::default() };
    let refusal = outcome(&group, &target("90")).expect("it can be replayed").refusal;
    assert!(refusal.is_some_and(|refusal| refusal.contains("could never fire")));
    let threshold = OtherTerms { slice_target: Some(read("95")), ..OtherTerms::default() };
    for other in [target("100"), threshold] {
        assert!(matches!(outcome(&group, &other), Err(ReportError::Terms(_))), "{other:?}");
    }
    assert!(outcome(&Group::new(), &OtherTerms::default()).is_err());
}
