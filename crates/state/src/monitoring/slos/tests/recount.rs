//! Many objectives over a year, against a count that knows only the verdicts in the audit log.
//!
//! A plain run has 40 objectives. `HOLDFAST_OBJECTIVES=1000` gives the most that a group can have.

extern crate std;

use alloc::collections::BTreeMap;

use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::Span;
use holdfast_ops::slo::replay;
use holdfast_types::spec::fixtures::Dice;

use super::*;

const DAY: u64 = 86_400_000;
const DAYS: u64 = 366;
/// Number of outages of each service; each lies in a part of the year of its own.
const OUTAGES: u64 = 6;

/// Returns a group that has run for a year, with one service for each objective.
fn year(count: u64) -> Group {
    let (mut group, mut dice, mut changes) = (Group::new(), Dice(3), Vec::new());
    for number in 0..count {
        let (mut one, id) = (service(), format!("s{number}"));
        one.id = id.parse().expect("an id");
        one.dns.name = format!("{id}.example.test").parse().expect("a name");
        one.pools.truncate(1);
        group.serve(one);
        group.slo(&id, &id, json!({}));
        for part in 0..OUTAGES {
            // The first one lasts over midnight.
            let of_day = if part == 0 { DAY - 5000 } else { dice.below(DAY) };
            let from = (1 + part * 60 + dice.below(55)) * DAY + of_day;
            let longest = [30_000, 4_000_000][dice.below(2) as usize];
            changes.push((from, number, ObserverState::Down));
            changes.push((from + 6000 + dice.below(longest), number, ObserverState::Up));
        }
    }
    changes.sort_unstable();
    for (at, number, state) in changes {
        group.pass(START.0 + at - group.now.0);
        group.see(&format!("s{number}/e1"), state, dice.below(5000));
    }
    group.pass(START.0 + DAYS * DAY - group.now.0);
    group
}

/// Returns the milliseconds of downtime on each day, from the verdicts on a single endpoint.
fn recount(records: &[&Record]) -> Vec<u64> {
    let (mut days, mut down) = (vec![0; DAYS as usize], None);
    for record in records {
        let Event::VerdictChanged { to, evidence, .. } = &record.content.event else { continue };
        let agreeing = evidence.iter().filter(|one| one.state.label() == to.label());
        let probed = agreeing.map(|one| one.since.0 - START.0).min().expect("it has evidence");
        if *to == Verdict::Down {
            down = Some(probed);
        } else if let Some(from) = down.take() {
            for (day, lost) in (0..).zip(&mut days) {
                *lost += probed.min((day + 1) * DAY).saturating_sub(from.max(day * DAY));
            }
        }
    }
    days
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_year_of_many_objectives_equals_a_recount_from_the_audit_log() {
    let asked = std::env::var("HOLDFAST_OBJECTIVES").ok().and_then(|text| text.parse().ok());
    let count = asked.unwrap_or(40);
    let (group, mut pages) = (year(count), 0);
    let mut by_service: BTreeMap<_, Vec<&Record>> = BTreeMap::new();
    for record in &group.records {
        by_service.entry(record.content.service.as_ref()).or_default().push(record);
    }
    assert_eq!(group.state.data.objectives.len() as u64, count);
    for (name, objective) in &group.state.data.objectives {
        let records = &by_service[&Some(&objective.terms.service)];
        let days = recount(records);
        let each_day = (0..DAYS).map(|day| (day, day + 1));
        for (from, until) in each_day.chain([(31, 60), (DAYS - 28, DAYS), (0, DAYS)]) {
            let lost: u64 = days[from as usize..until as usize].iter().sum();
            let expected = 1.0 - lost as f64 / ((until - from) * DAY) as f64;
            let [from, until] = [from, until].map(|day| Timestamp(START.0 + day * DAY));
            let found = objective.attainment(Span { from, until }, group.now).raw;
            let off = found.availability.expect("it was measured") - expected;
            assert!(off.abs() < 1e-12, "{name} from {from}: {found:?}, not {lost} ms");
        }
        let entries = records.iter().filter_map(|record| match &record.content.event {
            Event::ObjectiveRecorded { entry, .. } => Some((record.content.at, entry)),
            _ => None,
        });
        let replayed = replay(entries, |_| {}, group.now).expect("it began");
        assert_eq!(replayed.objective.ledger, objective.ledger, "{name}");
        let paged = records.iter().map(|record| &record.content).filter(|content| {
            matches!(&content.event, Event::AlertBegan { key, .. }
                if key.family() == Some(AlertFamily::BudgetBurnsFast))
        });
        let paged: Vec<_> = paged.map(|content| content.at).collect();
        let again = replayed.alerts.iter().filter(|alert| alert.pages).map(|alert| alert.from);
        assert_eq!(again.collect::<Vec<_>>(), paged, "{name}");
        pages += paged.len() as u64;
    }
    assert!(pages > count, "only {pages} pages were compared");
}
