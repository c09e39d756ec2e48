//! The first screen of a service: what is wrong, why, where traffic goes, and what to do.

use std::collections::BTreeMap;

use holdfast_present::events::{self, sentence};
use holdfast_present::traffic::{self, Goal};
use holdfast_present::{humanize, service, summary};
use holdfast_wire::pb::v1 as pb;

use super::ServiceData;
use super::services::shown_name;
use crate::pulse::Pulse;
use crate::view::{Cell, Link, PoolCard, Shade, Style, Summary, time};

/// Most failures and pools that it names; the panels below have all.
const MOST_NAMED: usize = 3;
const MOST_POOLS: usize = 4;

pub(super) fn of(pulse: &Pulse, data: &ServiceData) -> Summary {
    let state = service::state(&data.now.line);
    let is_away = away(data).is_some();
    let causes = failures(data).into_iter().chain(blocked(data)).chain(interventions(data));
    let summary = Summary {
        shade: if is_away && state == "up" { Shade::Warn } else { Shade::of(state) },
        headline: headline(data, state),
        causes: causes.collect(),
        traffic: traffic(data),
        pools: pools(data),
        actions: actions(data, state),
    };
    if pulse.is_current(data.api.group()) { summary } else { stale(summary) }
}

/// Without a quorum no verdict changes, so the last one does not show that clients are served.
fn stale(mut summary: Summary) -> Summary {
    summary.causes.insert(0, format!("Last known state: {}", summary.headline));
    let (headline, shade) =
        ("Current health is unknown".to_owned(), summary.shade.min(Shade::Warn));
    Summary { shade, headline, ..summary }
}

/// Returns the preferred pool and the serving one, if they differ.
fn away(data: &ServiceData) -> Option<(&str, &str)> {
    let line = &data.now.line;
    line.summary.as_ref()?.away_from.as_deref().zip(line.active.as_deref())
}

fn headline(data: &ServiceData, state: &str) -> String {
    let (line, counts) = (&data.now.line, service::counted(&data.now.line));
    let all = counts.up + counts.down + counts.unknown;
    let is_unwritable = line.writer.as_ref().is_some_and(|writer| !writer.outage.is_empty());
    match (state, away(data)) {
        _ if is_unwritable => "No endpoint accepts writes".to_owned(),
        ("refused", _) => "DNS queries fail with SERVFAIL".to_owned(),
        ("down", _) => "No healthy endpoint is serving".to_owned(),
        ("unknown", _) => "Waiting for health check results".to_owned(),
        _ if counts.served_down > 0 => {
            format!(
                "Partial outage: {} of {} serving endpoints down",
                counts.served_down, line.served
            )
        }
        _ if summary::pending_deliveries(line).any(|it| it.behind) => {
            "A DNS provider is out of date".to_owned()
        }
        (_, Some((from, to)))
            if data.spec.pools.iter().any(|it| it.name == from && data.is_in_maintenance(it)) =>
        {
            format!("Serving from {to} while {from} is in maintenance")
        }
        (_, Some((from, to))) => format!("Failed over from {from} to {to}"),
        ("degraded", _) if counts.down > 0 => {
            format!("Serving, with {} of {all} endpoints down", counts.down)
        }
        ("degraded", _) => "Serving, but degraded".to_owned(),
        _ if counts.up < all => format!("{} of {all} endpoints are up", counts.up),
        _ => "All endpoints are up".to_owned(),
    }
}

/// Returns a sentence for each way in which endpoints fail.
fn failures(data: &ServiceData) -> Vec<String> {
    let mut by_cause: BTreeMap<String, Vec<&pb::EndpointStatus>> = BTreeMap::new();
    for status in data.now.status.endpoints.iter().filter(|it| it.verdict() == pb::Verdict::Down) {
        by_cause.entry(cause(status)).or_default().push(status);
    }
    let sentence = |(cause, down): (String, Vec<&pb::EndpointStatus>)| {
        let names: Vec<&str> = down.iter().map(|one| one.endpoint.as_str()).collect();
        let since = down.iter().map(|one| one.since_ms).max().unwrap_or_default();
        let (verb, lasted) =
            (if down.len() == 1 { "has" } else { "have" }, time::since(since, data.now.at_ms));
        format!("{} {verb} been down for {lasted}{cause}", humanize::first(&names, MOST_NAMED))
    };
    by_cause.into_iter().take(MOST_NAMED).map(sentence).collect()
}

/// Returns the failure that most observers report under the first failing check, after a colon.
fn cause(status: &pb::EndpointStatus) -> String {
    let Some(check) = status.checks.iter().find(|it| it.verdict() == pb::Verdict::Down) else {
        return String::new();
    };
    let mut reports: BTreeMap<String, usize> = BTreeMap::new();
    for failure in check.opinions.iter().filter_map(|one| one.failure.as_ref()) {
        *reports.entry(gist(failure)).or_default() += 1;
    }
    let (agree, all) = (reports.values().sum::<usize>(), check.opinions.len());
    let which =
        if status.checks.len() > 1 { format!(" by check {}", check.check) } else { String::new() };
    match reports.into_iter().max_by_key(|(_, count)| *count) {
        Some((text, _)) => format!("{which}: {text} ({agree} of {all} observers)"),
        None => which,
    }
}

/// Describes a failure so that endpoints that fail alike share the text.
fn gist(failure: &pb::Failure) -> String {
    // The detail of a failed connection names the endpoint's address.
    match (failure.phase(), failure.kind()) {
        (pb::Phase::Connect, pb::FailureKind::Refused) => "connection refused".to_owned(),
        (pb::Phase::Connect, pb::FailureKind::Reset) => "connection reset".to_owned(),
        (pb::Phase::Connect, pb::FailureKind::Timeout) => "connection timed out".to_owned(),
        (pb::Phase::Connect, pb::FailureKind::Unreachable) => "host unreachable".to_owned(),
        _ if failure.detail.is_empty() => events::failure(failure),
        _ => humanize::without_errno(&failure.detail),
    }
}

fn blocked(data: &ServiceData) -> Option<String> {
    let blocked = data.now.status.blocked.as_ref()?;
    let pool = blocked.wanted.as_ref().and_then(|wanted| wanted.active.clone());
    let wanted = pool.unwrap_or_else(|| sentence::answer(blocked.wanted.as_ref()));
    let why = sentence::brake(blocked.reason());
    let left = blocked.until_ms.map(|until| time::length(until.saturating_sub(data.now.at_ms)));
    let left = left.map(|left| format!(" for another {left}")).unwrap_or_default();
    Some(format!("Traffic will not move to {wanted}{left}, because {why}"))
}

/// Returns the agent's summary, and whatever else is unusual.
fn interventions(data: &ServiceData) -> Vec<String> {
    let mut rest = pb::ServiceLine {
        blocked: data.now.line.writer.as_ref().map_or(0, |_| data.now.line.blocked),
        served_down: 0,
        ..data.now.line.clone()
    };
    // The notes must not repeat it.
    let mut summary = rest.summary.as_mut().map(std::mem::take).unwrap_or_default();
    // The line about a held move says the same, and the actions must fit on a phone.
    summary.failover.take_if(|_| blocked(data).is_some());
    let mut all = summary::summary_sentences(&summary, data.now.at_ms);
    for initial in all.iter_mut().filter_map(|sentence| sentence.get_mut(..1)) {
        initial.make_ascii_uppercase();
    }
    all.extend(Some(service::notes(&rest, data.now.at_ms)).filter(|notes| notes != "-"));
    all
}

fn traffic(data: &ServiceData) -> String {
    let (dns, status) = (data.spec.dns.clone().unwrap_or_default(), &data.now.status);
    let ttl = humanize::seconds(status.ttl.map_or(dns.ttl_ms, |ttl| ttl.served_ms));
    let mut parts = vec![match shown_name(&dns.name) {
        "" => "Traffic".to_owned(),
        name => format!("Traffic to {}", name.trim_end_matches('.')),
    }];
    parts.extend((!dns.external && status.writer.is_none()).then(|| format!("TTL {ttl}")));
    let since = time::since(status.selected_at_ms, data.now.at_ms);
    parts.extend((!since.is_empty()).then(|| format!("changed {since} ago")));
    parts.join(" · ")
}

fn pools(data: &ServiceData) -> Vec<PoolCard> {
    let selection = data.now.status.selection.as_ref().filter(|_| !data.now.line.refused);
    let served = selection.map_or(&[][..], |selection| &selection.served);
    let weight = |pool: Option<&str>| -> u64 {
        let own = served.iter().filter(|one| pool.is_none_or(|pool| pool == one.pool));
        own.map(|one| u64::from(one.weight)).sum()
    };
    let is_steered = matches!(service::policy(&data.spec), "geo" | "nearest" | "multivalue");
    let endpoints = data.endpoints();
    let card = |pool: &pb::Pool| {
        let own = || endpoints.iter().filter(|one| one.0.name == pool.name);
        let count = |verdict| own().filter(|one| one.2.verdict() == verdict).count();
        let (up, all) = (count(pb::Verdict::Up), own().count());
        let shade = match count(pb::Verdict::Down) {
            _ if up == all && all > 0 => Shade::Good,
            down if down == all && all > 0 => Shade::Bad,
            _ => Shade::Warn,
        };
        let share = match (weight(Some(&pool.name)) * 100).checked_div(weight(None)) {
            _ if !served.iter().any(|one| one.pool == pool.name) => String::new(),
            Some(percent) if !is_steered || percent == 100 => format!("{percent}% of traffic"),
            _ => "serving".to_owned(),
        };
        PoolCard {
            name: pool.name.clone(),
            share,
            in_maintenance: data.is_in_maintenance(pool),
            health: Cell::shaded(format!("{up}/{all} up"), shade),
        }
    };
    let mut cards: Vec<PoolCard> = data.spec.pools.iter().map(card).collect();
    if cards.len() > MOST_POOLS {
        cards.sort_by_key(|card| (card.share.is_empty(), card.health.shade));
        cards.truncate(MOST_POOLS);
    }
    cards
}

fn actions(data: &ServiceData, state: &str) -> Vec<Link> {
    use pb::BlockReason::{Approval, Capacity, CrossRegion};
    let (now, service) = (&data.now, ("service", data.spec.id.as_str()));
    let held = now.status.blocked.as_ref();
    let held = held.filter(|it| matches!(it.reason(), Approval | Capacity | CrossRegion));
    if let Some(pool) = held.and_then(|it| it.wanted.as_ref()?.active.as_deref()) {
        let label = format!("Approve failover to {pool}");
        return vec![
            Link::change(label, "approve-move", &[service, ("to", pool)]).styled(Style::Primary),
        ];
    }
    let mut actions = Vec::new();
    let is_failing = Shade::of(state) == Shade::Bad || service::counted(&now.line).served_down > 0;
    let current = now.current().map(|pool| &pool.name);
    if let Ok(Goal::Failover(pool)) = traffic::failover(now, None, None).map(|change| change.goal)
        && current != Some(&pool)
    {
        let link = Link::change(
            format!("Fail over to {pool}"),
            "failover",
            &[service, ("to", pool.as_str())],
        );
        actions.push(link.styled(if is_failing { Style::Primary } else { Style::Plain }));
    }
    if let Ok(change) = traffic::failback(now)
        && let (Goal::Failback(pool), false) = (&change.goal, change.steps.is_empty())
        && summary::evacuated_pools(&now.line).all(|name| name != pool.as_str())
    {
        actions.push(
            Link::change(format!("Fail back to {pool}"), "failback", &[service])
                .styled(Style::Primary),
        );
    }
    let run = now.line.placement.as_ref().map(|placed| placed.run.to_string());
    actions.extend(
        run.map(|run| {
            Link::new(format!("Show run {run}"), super::run_link(&run, data.api.group()))
        }),
    );
    actions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_summary_is_never_green_and_keeps_a_failure_red() {
        for (last, shown) in [(Shade::Good, Shade::Warn), (Shade::Bad, Shade::Bad)] {
            let summary =
                stale(Summary { shade: last, headline: "x".into(), ..Summary::default() });
            assert_eq!((summary.shade, &*summary.headline), (shown, "Current health is unknown"));
            assert_eq!(summary.causes, ["Last known state: x"]);
        }
    }

    #[test]
    fn a_service_is_current_if_its_own_group_has_a_quorum() {
        let seen = |quorum: bool| pb::GetClusterResponse { quorum, ..<_>::default() };
        let regions = vec![("eu".to_owned(), Ok(seen(false))), ("us".to_owned(), Ok(seen(true)))];
        let pulse = Pulse { cluster: seen(true), regions };
        assert_eq!(["eu", "us", ""].map(|group| pulse.is_current(group)), [false, true, false]);
    }

    #[test]
    fn only_a_failed_connection_is_described_without_its_detail() {
        for (phase, kind, expected) in [
            (pb::Phase::Connect, pb::FailureKind::Refused, "connection refused"),
            (pb::Phase::Assert, pb::FailureKind::Status, "any wording"),
        ] {
            let failure = pb::Failure {
                phase: phase.into(),
                kind: kind.into(),
                detail: "any wording".into(),
            };
            assert_eq!(gist(&failure), expected);
        }
    }
}
