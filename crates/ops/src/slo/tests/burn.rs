//! When alerts begin and end.

use super::*;

/// Second at which the trouble of a test begins.
const BEGIN: u64 = 10 * DAY;

/// Returns begin and end of each page, in milliseconds after a second.
fn pages(replayed: &Replayed, after: u64) -> Vec<(u64, Option<u64>)> {
    let since = |time: Timestamp| time.0 - at(after).0;
    let pages = replayed.alerts.iter().filter(|alert| alert.pages);
    pages.map(|alert| (since(alert.from), alert.until.map(since))).collect()
}

#[test]
fn a_full_outage_fires_each_rule_after_the_predicted_time() {
    for (target, expected) in
        [(99.9, [51_840, 129_600, 259_200, 259_200]), (99.99, [5184, 12_960, 25_920, 25_920])]
    {
        let history = History::up(json!({ "target": target, "slice": "1s" }));
        let mut objective = history.level(BEGIN, Some(FULL_OUTAGE)).until(BEGIN).objective;
        let (mut fired, mut deadlines) = ([0; 4], 0);
        while let Some(due) = objective.burning.due {
            (objective.burning, deadlines) = (objective.judged(due), deadlines + 1);
            for (fired, rule) in fired.iter_mut().zip(objective.burning.rules) {
                *fired = if *fired == 0 && rule.is_firing() { due.0 - at(BEGIN).0 } else { *fired };
            }
        }
        assert_eq!((fired, deadlines), (expected, 3), "{target}");
    }
}

#[test]
fn fewer_bad_slices_than_the_least_page_nobody() {
    let history = || History::up(json!({ "target": 99.99 }));
    assert_eq!(history().outage(BEGIN, 29).until(BEGIN + DAY).alerts, []);
    assert_eq!(pages(&history().outage(BEGIN, 40).until(BEGIN + DAY), BEGIN)[0].0, 30_000);
}

#[test]
fn a_page_ends_when_its_short_window_was_calm_three_times() {
    let replayed = History::up(json!({})).outage(BEGIN, 60).until(BEGIN + DAY);
    let [(51_840, Some(ended))] = pages(&replayed, BEGIN)[..] else { panic!("{replayed:?}") };
    // Less than 4.32 s are left in the 5 min after 355.68 s; the rule is tried every 5 s.
    assert!((1_255_680..=1_260_680).contains(&ended), "{ended}");
    assert_eq!(replayed.objective.burning, Burning::default(), "nothing is due any more");
}

#[test]
fn an_outage_every_ten_minutes_pages_once() {
    let begins = (0..18).map(|number| BEGIN + number * 10 * MINUTE);
    let history = begins.fold(History::up(json!({})), |history, from| history.outage(from, 60));
    let found = pages(&history.until(BEGIN + DAY), BEGIN);
    assert!(matches!(found[..], [(51_840, Some(_))]), "{found:?}");
}

#[test]
fn a_young_objective_pages_when_an_old_one_does() {
    assert_eq!(History::up(json!({})).outage(270, 30).until(DAY).alerts, []);
    let at_once = History::new(json!({})).level(0, Some(FULL_OUTAGE)).until(HOUR);
    assert_eq!(pages(&at_once, 0), [(51_840, None)]);
}

#[test]
fn a_slow_burn_makes_a_ticket_and_no_page() {
    let replayed = History::up(json!({})).level(BEGIN, Some(2000)).until(BEGIN + 9 * DAY);
    assert_eq!(
        replayed.alerts,
        [BurnEpisode { pages: false, from: at(BEGIN + 36 * HOUR), until: None }]
    );
}

#[test]
fn a_burn_that_is_too_slow_for_the_first_rule_pages_by_the_second() {
    // At 1 %, 5 % of the 2592 s are spent after 12,960 s.
    let replayed = History::up(json!({})).level(BEGIN, Some(10_000)).until(BEGIN + DAY);
    assert_eq!(pages(&replayed, BEGIN), [(12_960_000, None)]);
}

#[test]
fn without_data_the_rules_keep_their_state_and_another_alert_begins() {
    let history = History::up(json!({})).level(BEGIN, Some(FULL_OUTAGE)).level(BEGIN + 60, None);
    let burning = |history: &History, second| history.until(second).objective.burning;
    assert!(!burning(&history, BEGIN + 659).unmeasured);
    assert!(burning(&history, BEGIN + 660).unmeasured);
    assert!(burning(&history, BEGIN + DAY).pages());
    let history = history.level(BEGIN + DAY, Some(0));
    assert!(burning(&history, BEGIN + DAY + 149).pages(), "half of the short window is needed");
    assert_eq!(burning(&history, BEGIN + DAY + 160), Burning::default());
}

#[test]
fn an_outage_burns_only_from_the_end_of_its_maintenance() {
    let history =
        History::up(json!({})).exclude(BEGIN, "Maintenance/db", span(BEGIN, BEGIN + HOUR));
    let replayed = history.level(BEGIN + 1, Some(FULL_OUTAGE)).until(BEGIN + DAY);
    assert_eq!(pages(&replayed, BEGIN + HOUR), [(51_840, None)]);
}

#[test]
fn events_page_by_their_ratio_but_not_for_a_few_failures() {
    let run = |bad, total| {
        let minute = |history: History, minute| {
            history.events(minute * MINUTE, if minute < 120 { 0 } else { bad }, total)
        };
        let history = (0..124).fold(History::new(json!({ "indicator": "events" })), minute);
        pages(&history.until(124 * MINUTE), 120 * MINUTE)
    };
    // 14.4 ‰ of the 60,000 events of an hour are 864.
    assert_eq!(run(432, 1000), [(60_000, None)]);
    assert_eq!(run(431, 1000), [(120_000, None)]);
    assert_eq!(run(1, 1), []);
}

#[test]
fn a_replay_at_another_target_has_other_pages() {
    let history = History::up(json!({})).outage(BEGIN, 40);
    let at_target = |target| {
        let entries = history.entries.iter().map(|(at, entry)| (*at, entry));
        let replayed = replay(entries, |terms| terms.target = Percent(target), at(BEGIN + DAY));
        pages(&replayed.expect("it began"), BEGIN).len()
    };
    assert_eq!([999_000, 999_500].map(at_target), [0, 1]);
}

/// Deadlines are only a short cut: judging each second gives the same pages.
#[test]
#[ignore = "slow; .ci/long runs it"]
fn deadlines_miss_no_page() {
    let (mut dice, mut all) = (Dice(7), 0);
    for _ in 0..8 {
        let (mut history, mut second) = (History::up(json!({})), 0);
        while second < 4 * HOUR {
            let level = [FULL_OUTAGE, 300_000, 20_000][dice.below(3) as usize];
            let (from, lasting) = (second + 1 + dice.below(5000), 1 + dice.below(150));
            history = history.level(from, Some(level)).level(from + lasting, Some(0));
            second = from + lasting;
        }
        let (mut objective, mut began) = (history.until(0).objective, Vec::new());
        for now in 1..=second {
            let entries = history.entries.iter().filter(|(time, _)| *time == at(now));
            entries.for_each(|(time, entry)| objective.record(*time, entry));
            let burning = objective.judged(at(now));
            began.extend((burning.pages() && !objective.burning.pages()).then_some(now));
            objective.burning = burning;
        }
        let found = pages(&history.until(second), 0);
        assert_eq!(found.len(), began.len(), "{found:?} {began:?}");
        let is_near = |((from, _), second): (&(u64, _), &u64)| from.abs_diff(second * 1000) <= 1000;
        assert!(found.iter().zip(&began).all(is_near), "{found:?} {began:?}");
        all += began.len();
    }
    assert!(all >= 3, "only {all} pages were compared");
}
