//! Reports from a chain with stubs: the same as before, or none.

use std::time::Duration;

use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::{
    HoldScope, KeepRule, Pruning, RetentionChange, RetentionClass, RetentionReport,
};
use holdfast_state::log::event::Event;
use holdfast_state::{Actor, Command};
use serde_json::Value;

use super::group::{Group, time};
use crate::{ReportError, ReportForm, ReportRequest, ReportScope, Reporting};

const CLASS: RetentionClass = RetentionClass::Probe;

/// `shop` is down once in February, and once in April.
fn outages() -> Group {
    let mut group = Group::new();
    for day in ["02-10", "04-10"] {
        group.at(&format!("{day} 12:00:10")).sees("shop", "e1 e2", false, 10);
        group.at(&format!("{day} 12:10:02")).sees("shop", "e1 e2", true, 2);
    }
    let rules = vec![KeepRule { class: CLASS, keep: Some(Duration::from_secs(30 * 86_400)) }];
    change(
        group.at("06-01 00:00:00"),
        RetentionChange::Keep { rules, needs_archive: None, below_floor: false },
    );
    group
}

fn change(group: &mut Group, change: RetentionChange) {
    group.apply(Command::ChangeRetention { change, reason: "policy".into() });
}

/// Replaces the verdicts that are `wanted` by stubs, and returns their pruning.
fn stubbed(group: &mut Group, wanted: impl Fn(&Record) -> bool) -> Pruning {
    let is_verdict =
        |record: &&Record| matches!(record.content.event, Event::VerdictChanged { .. });
    let chosen = group.records.iter().filter(is_verdict).filter(|record| wanted(record));
    let number = group.state.snapshot().retention.revision;
    let (pruning, stubs) = Pruning::of(number, CLASS, &chosen.cloned().collect::<Vec<_>>());
    for stub in stubs {
        let place = usize::try_from(stub.sequence - 1).expect("it is small");
        group.records[place] = stub;
    }
    pruning
}

fn prune(group: &mut Group, wanted: impl Fn(&Record) -> bool) {
    let report = RetentionReport::Prune(stubbed(group, wanted));
    group.apply_as(Actor::system(), Command::ReportRetention(report));
}

fn report(group: &Group, period: &str) -> Result<(Value, Option<&'static str>), ReportError> {
    let (period, zone) = (period.to_owned(), "UTC".to_owned());
    let request = ReportRequest {
        period,
        zone,
        until: None,
        teams: [].into(),
        split_at: None,
        scope: ReportScope::all(),
    };
    let mut reporting = Reporting::new(request)?;
    group.records.iter().try_for_each(|record| reporting.record(record))?;
    reporting.end()?;
    let data = serde_json::from_str(&reporting.report()?.written(ReportForm::Json));
    Ok((data.expect("it is JSON"), reporting.doubt()))
}

#[test]
fn a_report_that_a_pruning_reaches_is_refused_and_a_later_one_keeps_its_failures() {
    let mut group = outages();
    let (may, doubt) = report(&group, "2027-05").expect("nothing is pruned");
    assert_eq!(doubt, None);
    prune(&mut group, |record| record.content.at < time("03-01 00:00:00"));
    for period in ["2027-02", "2027-03"] {
        assert!(matches!(report(&group, period), Err(ReportError::Pruned { class: CLASS, .. })));
    }
    let (later, doubt) = report(&group, "2027-05").expect("no pruning reaches it");
    assert_eq!(later["services"], may["services"]);
    assert_eq!(later["method"], may["method"]);
    assert!(doubt.is_some(), "the time between both failures is gone");
}

#[test]
fn a_hold_on_both_periods_keeps_their_report() {
    let mut group = outages();
    let (from, until) = (time("02-01 00:00:00"), time("04-01 00:00:00"));
    let scope = HoldScope { from: Some(from), until: Some(until), service: None };
    change(&mut group, RetentionChange::PlaceHold(scope.clone()));
    prune(&mut group, |record| !scope.covers(&record.content));
    let (march, _) = report(&group, "2027-03").expect("the hold has kept it");
    assert_eq!(march["services"][0]["previous_down_ms"], 600_000);
    assert!(matches!(report(&group, "2027-04"), Err(ReportError::Pruned { .. })));
}

#[test]
fn an_outage_that_is_hidden_by_stubs_gives_no_report() {
    let mut group = outages();
    let (first, _) =
        stubbed(&mut group, |record| record.content.at > time("04-01 00:00:00")).span();
    assert_eq!(report(&group, "2027-04"), Err(ReportError::Changed(first)));
}
