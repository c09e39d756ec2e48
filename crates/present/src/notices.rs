//! Warnings about a cluster, which `holdfast status` and the console's overview show.

use holdfast_calendar::Window;
use holdfast_failover::overrides::with_ticket;
use holdfast_ops::incident::Incident;
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;

use crate::humanize;
use crate::sanitize::shown;

/// What observers cannot judge is told on so many lines.
const MAX_ABSTENTIONS: usize = 5;

/// Most incidents without a commander that are named.
const MAX_INCIDENTS: usize = 5;

/// Most orders that warnings name.
const MAX_OFFLINE_OVERRIDES: usize = 5;

/// Says that provisional changes wait for confirmation.
pub fn waiting(one: &pb::PendingChange, now: u64) -> String {
    let (by, left) = (one.actor.as_ref().map_or("-", |actor| &actor.name), one.until_ms);
    format!(
        "{} by {by} will be rolled back in {} unless confirmed: holdfast confirm {}",
        humanize::count(one.names.len(), "change"),
        humanize::duration(left.saturating_sub(now)),
        one.id
    )
}

/// Warns of checks that observers cannot evaluate.
pub fn abstentions(answer: &pb::GetStatusResponse) -> Vec<String> {
    let unjudged = answer.services.iter().flat_map(|line| {
        let told = |one| format!("{} ({})", humanize::unjudged(&line.id, one), one.next_step);
        line.unjudged.iter().map(told)
    });
    let troubled = answer
        .troubled
        .iter()
        .map(|one| format!("{} ({})", humanize::troubled(one), one.next_step));
    let all = unjudged.clone().count() + answer.troubled.len();
    let mut warnings: Vec<String> = unjudged.chain(troubled).take(MAX_ABSTENTIONS).collect();
    if all > MAX_ABSTENTIONS {
        let more = all - MAX_ABSTENTIONS;
        warnings.push(format!("{more} more similar warnings (holdfast doctor)"));
    }
    warnings
}

/// Says that the agent marks its DNS answers as stale, if it does.
pub fn overdue(cluster: &pb::GetClusterResponse) -> Option<String> {
    let node = cluster.node.as_ref()?;
    let part = node.readiness.iter().find(|part| part.name == "freshness" && !part.ready)?;
    Some(format!("{}: {}", node.name, part.detail))
}

/// Why the leader refuses changes, and what to do about it.
pub fn refused(answer: &pb::GetStatusResponse) -> Option<String> {
    let why = &answer.changes_refused;
    (!why.is_empty()).then(|| format!("changes are refused: {why} (holdfast doctor)"))
}

/// Says that monitoring has stopped at a log index.
pub fn monitoring_stopped(index: u64) -> String {
    format!("monitoring stopped at log index {index}, so no alerts are sent (holdfast doctor)")
}

/// Says that a new leader holds automatic failovers back, while it does.
pub fn warming_up(answer: &pb::GetStatusResponse, now_ms: u64) -> Option<String> {
    let left = answer.warm_up_until_ms.checked_sub(now_ms).filter(|left| *left > 0)?;
    Some(format!("warming up: no automatic failover for another {}", humanize::duration(left)))
}

/// What to do about critical incidents that nobody leads.
pub fn unled(incidents: &[u64]) -> Option<String> {
    let first = incidents.first()?;
    let names: Vec<String> = incidents.iter().map(u64::to_string).collect();
    let which = humanize::first(&names, MAX_INCIDENTS);
    let several = if names.len() == 1 { "" } else { "s" };
    let next = format!("holdfast incident role {first} commander NAME");
    Some(format!("no commander is assigned to the critical incident{several} {which} ({next})"))
}

/// Which severe alerts reach nobody, and what to do about it; names at most this many.
pub fn unheard(alerts: &[String], most: usize) -> Option<(String, String)> {
    let first = alerts.first()?;
    let it = if alerts.len() == 1 { "it" } else { "them" };
    let text = format!(
        "no one is notified of {}, because no route matches {it}",
        humanize::first(alerts, most)
    );
    let next = format!("create an AlertRoute for the labels in `holdfast alert show {first}`");
    Some((text, next))
}

/// The warning that rules open no further incident, if so many are open.
pub fn too_many(open: usize) -> Option<String> {
    let next = "holdfast incident close NUMBER TEXT";
    let is_full = open >= Incident::MOST_OPEN;
    is_full
        .then(|| format!("{open} incidents are open, so incident rules cannot open more ({next})"))
}

/// A line for each order of an agent.
pub fn offline_overrides(agent: &str, orders: &[pb::StandingOrder]) -> Vec<String> {
    let line = |one: &pb::StandingOrder| {
        let order = one.order.clone().unwrap_or_default();
        format!(
            "OFFLINE OVERRIDE on {}: {agent} applies {} for another {} ({}: {})",
            order.service,
            humanize::order(order.order.as_ref()),
            humanize::duration(one.left_ms),
            one.by,
            shown(&with_ticket(&order.reason, &order.ticket))
        )
    };
    let more = orders.len().checked_sub(MAX_OFFLINE_OVERRIDES).filter(|more| *more > 0);
    let more = more
        .map(|more| format!("and {more} more offline overrides: holdfast override list --offline"));
    orders.iter().take(MAX_OFFLINE_OVERRIDES).map(line).chain(more).collect()
}

/// What there is to know of an agent that the group goes on without, and the next step; `None` for all others.
pub fn dismissal(seen: &pb::GetClusterResponse) -> Option<(String, &'static str)> {
    let name = seen.node.as_ref().map_or("this agent", |node| &node.name);
    let text = match holdfast_types::GroupId(seen.group).is_regional() {
        true => {
            format!("{name} is no longer a member of its region group, but may still serve DNS")
        }
        false => {
            format!("{name} is no longer a member of the group, and answers DNS with SERVFAIL")
        }
    };
    let next = "query an agent that is a member: --endpoint HOST:PORT; to add this one back, empty its data \
     directory and join it under a new id";
    seen.dismissed.then_some((text, next))
}

/// When a member last was in contact with a quorum.
pub fn last_contact(seen: &pb::GetClusterResponse) -> String {
    match seen.quorum_lost_ms {
        Some(ago) => format!("last contact with a quorum was {} ago", humanize::duration(ago)),
        None => "no contact with a quorum since it started".to_owned(),
    }
}

/// The line that says how old the answers of a member without a quorum are.
pub fn age_in_words(seen: &pb::GetClusterResponse) -> String {
    let node = seen.node.as_ref().map_or("", |node| &node.name);
    let contact = last_contact(seen);
    let known = match seen.dns_at_ms {
        0 => format!("{node} has not loaded any cluster data yet"),
        at => format!(
            "this is the local state of {node} at index {}, last changed {}",
            seen.applied_index,
            humanize::moment(at)
        ),
    };
    format!("! no quorum: {known}; {contact}")
}

/// Describes the state of a window, such as `active until 04:52 UTC`.
pub fn describe_window_state(window: &Window, now: Timestamp) -> String {
    let current = window.intervals(now, Timestamp(now.0.saturating_add(1)));
    match (current.first(), window.next_after(now)) {
        (Some(current), _) => describe_active_or_scheduled_period(None, current.until, now),
        (None, Some(next)) => describe_active_or_scheduled_period(Some(next.from), next.until, now),
        (None, None) => "ended".to_owned(),
    }
}

/// Describes a period that has not ended, such as that of a silence.
pub fn describe_active_or_scheduled_period(
    from: Option<Timestamp>,
    until: Timestamp,
    now: Timestamp,
) -> String {
    let until = humanize::format_to_minute(until, now);
    match from.filter(|from| *from > now) {
        Some(from) => {
            format!("scheduled from {} until {until}", humanize::format_to_minute(from, now))
        }
        None => format!("active until {until}"),
    }
}

/// Returns the `standing` of a window in JSON output, whose format scripts depend on.
pub fn standing(window: &Window, now: Timestamp) -> String {
    let present = window.intervals(now, Timestamp(now.0.saturating_add(1)));
    if let Some(present) = present.first() {
        return format!("now, until {}", present.until);
    }
    match window.next_after(now) {
        Some(next) => format!("from {}", next.from),
        None => "over".to_owned(),
    }
}
