//! Figures against vectors that were computed by hand.

use super::*;

#[test]
fn a_budget_is_spent_by_downtime_and_can_be_overspent() {
    for (target, window, budget) in [
        (99.9, "30d", 2592.0),
        (99.9, "28d", 2419.2),
        (99.99, "30d", 259.2),
        (99.95, "30d", 1296.0),
    ] {
        let history = History::up(json!({ "target": target, "windows": [window] }));
        let found = history.outage(10 * DAY, 648).current(30 * DAY);
        assert_near(found.raw.budget, budget);
        assert_near(found.raw.remaining, 1.0 - 648.0 / budget);
        assert_eq!((found.raw, found.immature), (found.adjusted, false));
    }
    let history = History::up(json!({})).outage(10 * DAY, 648);
    assert_near(history.current(30 * DAY).raw.availability, 0.99975);
    assert_near(history.current(40 * DAY + 324).raw.bad, 324.0);
    assert_near(history.current(41 * DAY).raw.availability, 1.0);
}

#[test]
fn a_partial_outage_counts_by_its_level_and_runs_on_without_entries() {
    let found = History::up(json!({})).level(DAY, Some(200_000)).current(DAY + HOUR);
    assert_near(found.raw.bad, 720.0);
    assert_near(found.raw.availability, 1.0 - 720.0 / 90_000.0);
    assert_near(found.raw.remaining, 1.0 - 720.0 / 2592.0);
    assert!(found.immature);
}

#[test]
fn no_data_is_never_a_hundred_percent() {
    for written in [json!({}), json!({ "unknown": "up" }), json!({ "indicator": "events" })] {
        let objective = History::new(written.clone()).until(DAY).objective;
        let found = objective.current(at(DAY)).adjusted;
        assert_eq!((found.availability, found.remaining), (None, None), "{written}");
        assert_eq!(objective.burn_rate(Duration::from_secs(HOUR), at(DAY)), None);
        assert!(!found.is_sufficient());
    }
}

#[test]
fn a_gap_lowers_the_coverage_and_counts_as_declared() {
    for (unknown, availability) in
        [("exclude", 1.0 - 0.5 / 8.0), ("up", 1.0 - 0.5 / 10.0), ("down", 1.0 - 2.5 / 10.0)]
    {
        let history = History::up(json!({ "unknown": unknown })).outage(HOUR, HOUR / 2);
        let found = history.level(5 * HOUR, None).level(7 * HOUR, Some(0)).current(10 * HOUR).raw;
        assert_near(found.availability, availability);
        assert_near(found.coverage, 0.8);
        assert_near(found.unknown, 7200.0);
        assert!(!found.is_sufficient());
    }
}

#[test]
fn exclusions_change_only_the_adjusted_figures_and_overlap_once() {
    for (mode, minutes) in [("neutral", 10_080.0), ("drop", 8640.0)] {
        let history = History::up(json!({ "windows": ["7d"], "exclusions": mode }))
            .outage(DAY + HOUR, 2 * HOUR)
            .outage(5 * DAY, HOUR)
            .exclude(6 * DAY, "Exclusion/a", span(DAY, DAY + 20 * HOUR))
            .exclude(6 * DAY, "Exclusion/b", span(DAY + 2 * HOUR, 2 * DAY));
        let found = history.current(7 * DAY);
        assert_near(found.raw.availability, 1.0 - 180.0 / 10_080.0);
        assert_near(found.adjusted.availability, 1.0 - 60.0 / minutes);
        assert_near(found.adjusted.remaining, 1.0 - 60.0 / (minutes / 1000.0));
        assert_eq!(found.excluded, Duration::from_secs(DAY));
        let source = "Exclusion/a".parse().expect("it is KIND/NAME");
        let history = history.enter(7 * DAY, LedgerEntry::Included { source, from: Timestamp(0) });
        assert_near(history.current(7 * DAY).adjusted.bad, 7200.0);
    }
}

#[test]
fn an_exclusion_within_another_takes_nothing_from_it() {
    let history = History::up(json!({}))
        .outage(DAY + 5 * HOUR, HOUR)
        .exclude(3 * DAY, "Exclusion/day", span(DAY, 2 * DAY))
        .exclude(3 * DAY, "Exclusion/hour", span(DAY + HOUR, DAY + 2 * HOUR));
    let found = history.current(4 * DAY);
    assert_near(found.adjusted.bad, 0.0);
    assert_eq!(found.excluded, Duration::from_secs(DAY));
}

#[test]
fn each_method_judges_the_same_events_in_its_own_way() {
    for (written, availability) in [
        (json!({ "indicator": "events" }), 1.0 - 65.0 / 1300.0),
        (json!({ "indicator": "events", "method": "ratio_timeslices" }), 1.0 - 0.31 / 3.0),
        (json!({ "indicator": "events", "method": "timeslices", "slice_target": 95 }), 0.75),
    ] {
        // The slices have 1 %, 25 %, nothing, and just 5 % of bad events; the first gets some late.
        let history = History::new(written).events(5, 10, 20).events(60, 50, 200).events(120, 0, 0);
        let late = SliceCount { at: at(0), count: Some(EventCount { bad: 0, total: 980_000 }) };
        let history = history.events(180, 5, 100).enter(190, LedgerEntry::Events([late].into()));
        let found = history.current(200).raw;
        assert_near(found.availability, availability);
        assert_near(found.coverage, 1.0);
    }
}

#[test]
fn the_budget_of_events_is_a_share_of_those_so_far() {
    let found = History::new(json!({ "indicator": "events" })).events(1, 3, 4000).current(2).raw;
    assert_eq!((found.bad, found.total, found.budget), (3.0, 4000.0, 4.0));
    assert_near(found.remaining, 0.25);
}

#[test]
fn a_calendar_window_has_the_budget_of_its_whole_length() {
    // February 2028 has 29 days; in Paris, March has 31 days less an hour.
    let (february, march) = (span(31 * DAY, 60 * DAY), span(60 * DAY - HOUR, 91 * DAY - 2 * HOUR));
    let objective =
        History::up(json!({})).outage(60 * DAY - HOUR - 100, 400).until(70 * DAY).objective;
    let [february, march] =
        [february, march].map(|month| objective.attainment(month, at(70 * DAY)).raw);
    assert_near(february.remaining, 1.0 - 400.0 / 2505.6);
    assert_near(march.remaining, 1.0 - 300.0 / 2674.8);
    assert_near(march.availability, 1.0 - 300.0 / (10.0 * 86_400.0 + 3600.0));
}

#[test]
fn the_last_hour_says_when_the_budget_is_spent() {
    let history = History::up(json!({})).level(DAY, Some(100_000));
    let exhausted = |second| {
        let objective = history.until(second).objective;
        objective.exhausted_at(objective.current(at(second)).window, at(second))
    };
    assert_eq!(exhausted(DAY), None);
    assert_eq!(exhausted(DAY + HOUR), Some(at(DAY + 25_920)));
    assert_eq!(exhausted(2 * DAY), Some(at(2 * DAY)));
    let objective = history.until(DAY + HOUR).objective;
    assert_near(objective.burn_rate(Duration::from_secs(2 * HOUR), at(DAY + HOUR)), 50.0);
}

#[test]
fn a_series_shows_how_the_budget_went() {
    let objective =
        History::up(json!({})).outage(DAY, 648).outage(3 * DAY, 1296).until(4 * DAY).objective;
    let series = objective.budget_series(span(0, 30 * DAY), at(4 * DAY), 4);
    let left = [(1, 1.0), (2, 0.75), (3, 0.75), (4, 0.25)];
    assert_eq!(series, left.map(|(day, left)| (at(day * DAY), Some(left))));
    let downtimes = objective.downtimes(span(DAY + 48, 30 * DAY), at(4 * DAY));
    assert_eq!(downtimes, [span(DAY + 48, DAY + 648), span(3 * DAY, 3 * DAY + 1296)]);
}
