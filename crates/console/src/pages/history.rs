//! A service's past from the audit log, and the reasoning behind its current answer.
//!
//! The log has the results of observers only as evidence of a change of health. So a region's past
//! is known at these moments, and since the start of its current result.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_present::events;
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;

use super::{ServiceData, Shown, audit, more, service};
use crate::api::{STALE, rpc};
use crate::audit_cache::Records;
use crate::command::CommandLine;
use crate::query::link;
use crate::view::time::{self, DAY_MS, MINUTE_MS};
use crate::view::{
    Lane, LaneState, Link, Meaning, PAGE_ROWS, Panel, Part, Reason, Shade, StateMark, Timelines,
};
use crate::visit::Visit;

/// Most records from which the past is drawn.
const MOST_RECORDS: usize = 500;
/// Most endpoints with timelines, the least healthy first.
const MOST_ENDPOINTS: usize = 12;
/// The times that timelines can show. The default is the third, or a shorter one that has all records.
const WINDOWS: [(&str, u64); 5] = [
    ("2m", 2 * MINUTE_MS),
    ("15m", 15 * MINUTE_MS),
    ("1h", 60 * MINUTE_MS),
    ("24h", DAY_MS),
    ("7d", 7 * DAY_MS),
];

/// The past of one endpoint.
#[derive(Debug, Default)]
struct Past {
    name: String,
    verdicts: Vec<StateMark>,
    /// When it entered (up) and left (down) the answer.
    served: Vec<StateMark>,
    regions: BTreeMap<String, Vec<StateMark>>,
}

/// Returns the page that shows this panel: the service's, if that has loaded it.
pub(super) fn host<'a>(visit: &Visit<'a>) -> &'a str {
    if visit.is_embedded { "service" } else { visit.page }
}

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let data = ServiceData::read(visit, visit.query.get("id"), STALE).await?;
    let id = data.spec.id.as_str();
    let filter = pb::AuditFilter { service: id.to_owned(), ..<_>::default() };
    let found = visit.records(&data.api, filter, MOST_RECORDS).await?;
    let all = Link::new("Audit log", link("audit", &[("service", id), ("in", data.api.group())]));
    let latest =
        Panel::new("Latest events").command(&audit::latest_command().option("service", id));
    let lines = std::slice::from_ref(&data.now.line);
    let entries = found
        .records
        .iter()
        .take(audit::LATEST)
        .map(|record| audit::entry_with_cause(record, lines, visit.now_ms));
    let latest = audit::panel_with_entries(latest.action(all), entries.collect());
    Ok(service::about(id, format!("History of {id}"))
        .with([timelines(visit, &data, &found), latest]))
}

fn timelines(visit: &Visit<'_>, data: &ServiceData, found: &Records) -> Panel {
    let pasts = pasts(data, &found.records);
    let chosen = WINDOWS.into_iter().find(|window| window.0 == visit.query.get("window"));
    let oldest = pasts.iter().filter_map(|one| Some(one.verdicts.first()?.at_ms)).min();
    let age = visit.now_ms.saturating_sub(oldest.unwrap_or(0));
    let enough = WINDOWS.into_iter().take(2).find(|window| window.1 >= age);
    let (name, length) = chosen.or(enough).unwrap_or(WINDOWS[2]);
    let window = visit.now_ms.saturating_sub(length)..visit.now_ms;
    let lanes = |one: &Past| {
        let decided = [
            Lane::new("Health", Meaning::Health, &one.verdicts, &window),
            Lane::new("In DNS", Meaning::Served, &one.served, &window),
        ];
        let seen = one.regions.iter().map(|(region, marks)| {
            Lane::new(&format!("From {region}"), Meaning::Health, marks, &window)
        });
        (one.name.clone(), decided.into_iter().chain(seen).collect())
    };
    let timelines =
        Timelines { endpoints: pasts.iter().map(lanes).collect(), ticks: time::ticks(&window) };
    let mut panel = Panel::new("History").with(Part::Timelines(timelines));
    panel.actions.extend(WINDOWS.map(|(other, _)| Link {
        is_current: other == name,
        ..Link::new(other, link(host(visit), &[("id", &data.spec.id), ("window", other)]))
    }));
    let is_cut = found.records.get(MOST_RECORDS - 1).is_some_and(|last| last.at_ms > window.start);
    let cut = is_cut.then(|| format!("Timelines show only the last {MOST_RECORDS} audit records."));
    let pruned = events::retention::left_out(&found.pruned).map(|text| format!("Some {text}."));
    let gaps = cut.into_iter().chain(pruned).map(Part::Hint);
    panel.and(gaps).and(more(data.now.status.endpoints.len(), MOST_ENDPOINTS))
}

fn pasts(data: &ServiceData, newest_first: &[pb::AuditRecord]) -> Vec<Past> {
    let mut all = data.endpoints();
    if all.len() > MOST_ENDPOINTS {
        all.sort_by_key(|(.., status)| judged(status.verdict()));
    }
    let names = all.iter().take(MOST_ENDPOINTS).map(|(_, one, _)| one.name.clone());
    let mut pasts: Vec<Past> = names.map(|name| Past { name, ..Past::default() }).collect();
    for record in newest_first.iter().rev() {
        match record.event.as_ref().and_then(|event| event.event.as_ref()) {
            Some(Event::VerdictChanged(change)) => add_verdict(change, record.at_ms, &mut pasts),
            Some(Event::SelectionChanged(change)) => {
                add_selection(change.after.as_ref(), record.at_ms, &mut pasts);
            }
            _ => {}
        }
    }
    // A check that was removed would keep its last result for ever.
    for marks in pasts.iter_mut().flat_map(|one| one.regions.values_mut()) {
        marks.retain(|mark| data.spec.checks.iter().any(|one| one.name == mark.check));
    }
    add_present(&data.now.status, &mut pasts);
    pasts
}

/// Adds a verdict. It is that of the endpoint over all checks, and its evidence that of the decisive check alone.
fn add_verdict(change: &pb::VerdictChanged, at_ms: u64, endpoints: &mut [Past]) {
    let Some(one) = endpoints.iter_mut().find(|one| one.name == change.endpoint) else { return };
    let state = judged(change.after());
    one.verdicts.push(StateMark { at_ms, check: String::new(), state });
    add_votes(one, &change.check, &change.evidence);
    // A region that was outvoted may follow a moment later, and nothing records that. Its next vote says since when it holds.
    // An endpoint is up only if all checks are, so then that holds for each of them.
    for marks in one.regions.values_mut() {
        let last: BTreeMap<&str, &StateMark> =
            marks.iter().map(|mark| (mark.check.as_str(), mark)).collect();
        let judged =
            last.into_values().filter(|last| state == LaneState::Up || last.check == change.check);
        let outvoted = judged.filter(|last| last.state != state).map(|last| StateMark {
            at_ms: at_ms.max(last.at_ms),
            check: last.check.clone(),
            state: LaneState::Unknown,
        });
        let outvoted: Vec<StateMark> = outvoted.collect();
        marks.extend(outvoted);
    }
}

fn add_selection(selection: Option<&pb::Selection>, at_ms: u64, endpoints: &mut [Past]) {
    let served = selection.iter().flat_map(|selection| &selection.served);
    let served: BTreeSet<&str> = served.map(|one| one.endpoint.as_str()).collect();
    for one in endpoints {
        let state =
            if served.contains(one.name.as_str()) { LaneState::Up } else { LaneState::Down };
        one.served.push(StateMark { at_ms, check: String::new(), state });
    }
}

fn add_present(status: &pb::ServiceStatus, endpoints: &mut [Past]) {
    add_selection(status.selection.as_ref(), status.selected_at_ms, endpoints);
    for one in endpoints {
        let Some(now) = status.endpoints.iter().find(|now| now.endpoint == one.name) else {
            continue;
        };
        if one.verdicts.is_empty() && now.since_ms > 0 {
            one.verdicts.push(StateMark {
                at_ms: now.since_ms,
                check: String::new(),
                state: judged(now.verdict()),
            });
        }
        now.checks.iter().for_each(|check| add_votes(one, &check.check, &check.opinions));
    }
}

/// Adds the vote of each region: the opinion of most of its observers, from the moment at which they were most.
fn add_votes(endpoint: &mut Past, check: &str, opinions: &[pb::Evidence]) {
    let mut regions: BTreeMap<&str, Vec<&pb::Evidence>> = BTreeMap::new();
    opinions.iter().for_each(|one| regions.entry(&one.region).or_default().push(one));
    for (region, opinions) in regions {
        let most = |wanted: pb::ObserverState| {
            let agreeing = opinions.iter().filter(|one| one.state() == wanted);
            let mut since: Vec<u64> = agreeing.map(|one| one.since_ms).collect();
            since.sort_unstable();
            since.get(opinions.len() / 2).copied()
        };
        let (at_ms, state) = match (most(pb::ObserverState::Up), most(pb::ObserverState::Down)) {
            (Some(since), _) => (since, LaneState::Up),
            (_, Some(since)) => (since, LaneState::Down),
            _ => (
                opinions.iter().map(|one| one.recorded_at_ms).max().unwrap_or(0),
                LaneState::Unknown,
            ),
        };
        let marks = endpoint.regions.entry(region.to_owned()).or_default();
        // Clocks of observers differ, and a later vote must not come to lie before an earlier one.
        let before = marks.iter().rfind(|mark| mark.check == check).map_or(0, |mark| mark.at_ms);
        let at_ms = at_ms.max(before);
        if at_ms > 0 {
            marks.push(StateMark { at_ms, check: check.to_owned(), state });
        }
    }
}

fn judged(verdict: pb::Verdict) -> LaneState {
    match verdict {
        pb::Verdict::Up => LaneState::Up,
        pb::Verdict::Down => LaneState::Down,
        pb::Verdict::Unknown | pb::Verdict::Unspecified => LaneState::Unknown,
    }
}

pub(super) async fn explanation(visit: &Visit<'_>) -> Shown {
    let id = visit.query.get("id");
    let request =
        pb::ExplainServiceRequest { service: id.to_owned(), consistency: STALE, ..<_>::default() };
    let api = visit.named().about("service", id);
    let reason = rpc!(api, explain.explain_service(request)).await?.reason.unwrap_or_default();
    let facts = reason.children.iter().flat_map(|child| &child.facts);
    let next = facts.filter(|fact| fact.name == "next_step");
    let next = next.map(|fact| Part::Hint(format!("Next: {}", fact.value)));
    let tree = reason.children.iter().take(PAGE_ROWS).map(|child| {
        let mut lines = Vec::new();
        flatten(child, 0, &mut lines);
        (lines.remove(0), lines)
    });
    let command = CommandLine::of("explain").name(id).option("output", "wide");
    let panel = Panel::new("Routing decision").command(&command).with(Part::Tree(tree.collect()));
    let panel = panel.and(more(reason.children.len(), PAGE_ROWS)).and(next);
    Ok(service::about(id, format!("Routing decision for {id}")).with([panel]))
}

/// Its depth is bounded by protobuf's own recursion limit.
fn flatten(reason: &pb::Reason, depth: usize, lines: &mut Vec<Reason>) {
    let shade = if reason.outcome == "blocked" { Shade::Warn } else { Shade::of(&reason.outcome) };
    lines.push(Reason { depth, text: reason.text.clone(), shade });
    reason.children.iter().for_each(|child| flatten(child, depth + 1, lines));
}

#[cfg(test)]
mod tests {
    use pb::ObserverState::{Down, Unknown, Up};

    use super::*;

    #[test]
    fn a_region_votes_as_most_of_its_observers_since_they_are_most() {
        let opinions =
            [("eu", Down, 30), ("eu", Down, 10), ("eu", Up, 5), ("us", Up, 7), ("us", Unknown, 9)];
        let opinions = opinions.map(|(region, state, since_ms)| pb::Evidence {
            region: region.to_owned(),
            state: state.into(),
            since_ms,
            recorded_at_ms: since_ms + 1,
            ..Default::default()
        });
        let mut endpoint = Past::default();
        add_votes(&mut endpoint, "web", &opinions);
        let mark = |at_ms, state| [StateMark { at_ms, check: "web".to_owned(), state }];
        assert_eq!(endpoint.regions["eu"], mark(30, LaneState::Down));
        assert_eq!(endpoint.regions["us"], mark(10, LaneState::Unknown));
    }

    #[test]
    fn an_outvoted_region_is_unknown_until_its_next_vote_began() {
        let vote = |region: &str, state: pb::ObserverState, since_ms| pb::Evidence {
            region: region.to_owned(),
            state: state.into(),
            since_ms,
            ..Default::default()
        };
        let change = pb::VerdictChanged {
            check: "web".to_owned(),
            after: pb::Verdict::Down.into(),
            evidence: vec![vote("eu", Down, 18), vote("us", Up, 1)],
            ..Default::default()
        };
        let mut endpoints = [Past::default()];
        add_verdict(&change, 20, &mut endpoints);
        add_votes(&mut endpoints[0], "web", &[vote("us", Up, 50)]);
        let marks = |region: &str| -> Vec<(u64, LaneState)> {
            endpoints[0].regions[region].iter().map(|mark| (mark.at_ms, mark.state)).collect()
        };
        assert_eq!(marks("eu"), [(18, LaneState::Down)]);
        assert_eq!(
            marks("us"),
            [(1, LaneState::Up), (20, LaneState::Unknown), (50, LaneState::Up)]
        );
    }

    #[test]
    fn an_endpoint_that_one_check_took_down_and_another_brought_back_is_not_down_for_ever() {
        let change = |check: &str, after: pb::Verdict, state: pb::ObserverState, since_ms| {
            let (region, state) = ("eu".to_owned(), state.into());
            pb::VerdictChanged {
                check: check.to_owned(),
                after: after.into(),
                evidence: vec![pb::Evidence { region, state, since_ms, ..Default::default() }],
                ..Default::default()
            }
        };
        let mut endpoints = [Past::default()];
        add_verdict(&change("b", pb::Verdict::Down, Down, 9), 10, &mut endpoints);
        add_verdict(&change("a", pb::Verdict::Up, Up, 19), 20, &mut endpoints);
        let mark = |at_ms, check: &str, state| StateMark { at_ms, check: check.to_owned(), state };
        let verdicts = [mark(10, "", LaneState::Down), mark(20, "", LaneState::Up)];
        assert_eq!(endpoints[0].verdicts, verdicts);
        let votes = [mark(19, "a", LaneState::Up), mark(20, "b", LaneState::Unknown)];
        assert_eq!(endpoints[0].regions["eu"][1..], votes);
    }
}
