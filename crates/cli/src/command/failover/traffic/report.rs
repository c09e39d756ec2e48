//! What the traffic commands print: the preview, and the result with its expiry and its undo.

use holdfast_present::events::sentence;
use holdfast_present::traffic::{
    DnsChange, Goal, Purpose, Scope, Situation, TrafficChangeDescription,
};
use holdfast_types::PoolName;
use holdfast_types::spec::{Mode, Policy};
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use crate::output::{Page, Table};
use crate::{clock, humanize};

/// Most records that a cell names.
const MAX_NAMED: usize = 5;

/// The steps and the DNS change, before anything is sent.
pub(super) fn preview(
    now: &Situation,
    change: &TrafficChangeDescription,
    lowers_ttl: bool,
) -> Page {
    let records = |records: &[String]| match records {
        [] => "SERVFAIL".into(),
        records => humanize::first(records, MAX_NAMED).into(),
    };
    let mut table = Table::new(["NAME", "BEFORE", "AFTER"]);
    for DnsChange { name, before, after } in &change.dns {
        let name = if now.spec.dns.is_nameless() { now.spec.id.to_string() } else { name.clone() };
        table.row([name.into(), records(before), records(after)]);
    }
    let steps: String = change.steps.iter().map(|step| format!("\n  - {step}")).collect();
    let wait =
        if lowers_ttl { "\n  - lower the TTL, and wait until the old one has expired" } else { "" };
    let page = Page::line(data(now, change, true), format!("To {}:{wait}{steps}", change.action));
    let page = match (table.is_empty(), change.routes.is_empty()) {
        (false, _) => page.table(table),
        (true, true) => page.text("No DNS answer changes now."),
        (true, false) => page,
    };
    change.route_changes().fold(page, Page::text).warnings(change.warnings(&now.status))
}

/// The state after a change, which may have needed no steps.
pub(super) fn outcome(
    before: &Situation,
    after: &Situation,
    change: &TrafficChangeDescription,
    is_dry_run: bool,
) -> Page {
    let mut lines = vec![headline(before, after, change)];
    let expiring = expiring(after, &change.goal);
    lines.extend(expiring.map(|one| expiry(before, after, &change.goal, one)));
    lines.extend(safety(after, &change.goal));
    lines.extend(caching(before).filter(|_| !change.dns.is_empty()));
    let undo = undo(before, change, expiring);
    lines.extend(undo.iter().map(|command| format!("undo: {command}")));
    let mut data = data(before, change, is_dry_run);
    data["active"] = json!(after.current().map(|pool| pool.name.as_str()));
    data["expires_at_ms"] = json!(expiring.map(|one| one.expires_at_ms));
    data["undo"] = json!(undo);
    Page::line(data, lines.join("\n")).warnings(remaining(after, &change.goal))
}

/// A change that was made, if the service cannot be read afterwards.
pub(super) fn accepted(before: &Situation, change: &TrafficChangeDescription) -> Page {
    let text = format!("The cluster accepted the request to {}.", change.action);
    let warning = format!("the result could not be read (holdfast status {})", before.spec.id);
    Page::line(data(before, change, false), text).warnings([warning])
}

fn data(before: &Situation, change: &TrafficChangeDescription, is_dry_run: bool) -> Value {
    json!({
        "service": before.spec.id.to_string(),
        "dry_run": is_dry_run,
        "changed": !change.steps.is_empty(),
        "steps": change.steps,
        "dns": change.dns,
        "routes": Vec::from_iter(change.routes.iter().map(route_data)),
    })
}

fn route_data(route: &pb::RouteChange) -> Value {
    json!({
        "region": route.region,
        "endpoints": route.endpoints,
        "unreachable": route.unreachable,
    })
}

fn headline(before: &Situation, after: &Situation, change: &TrafficChangeDescription) -> String {
    let id = &after.spec.id;
    let is_done = change.steps.is_empty();
    let answer = match after.status.writer.as_ref().filter(|writer| !writer.outage.is_empty()) {
        Some(writer) => format!("no endpoint accepts writes: {}", writer.outage),
        None => format!("DNS answers {}", sentence::answer(after.status.selection.as_ref())),
    };
    let from = |to| before.current().map(|pool| &pool.name).filter(|from| *from != to);
    match &change.goal {
        Goal::Failover(to) | Goal::Failback(to) => match (from(to), &change.goal) {
            (Some(from), Goal::Failover(_)) => {
                format!("{id} failed over from pool {from} to pool {to}.")
            }
            (Some(from), _) => format!("{id} failed back from pool {from} to pool {to}."),
            (None, _) if is_done => format!("{id} is already on pool {to}; nothing changed."),
            (None, _) if change.dns.is_empty() => format!("{id} stays on pool {to}."),
            (None, _) => format!("{id} stays on pool {to}, and {answer}."),
        },
        Goal::Drain(scope) if is_done => {
            format!("{id}: {scope} is already drained; nothing changed.")
        }
        Goal::Drain(scope) => format!("{id}: {scope} is drained, and {answer}."),
        Goal::Undrain(None) if is_done => format!("{id} has no drain overrides; nothing changed."),
        Goal::Undrain(Some(scope)) if is_done => {
            format!("{id}: {scope} is not drained individually; nothing changed.")
        }
        Goal::Undrain(None) => format!("{id}: all drains are cleared, and {answer}."),
        Goal::Undrain(Some(scope)) => {
            format!("{id}: the drain of {scope} is cleared, and {answer}.")
        }
    }
}

/// The override whose expiry ends the requested state.
fn expiring<'a>(now: &'a Situation, goal: &Goal) -> Option<&'a pb::Override> {
    match goal {
        Goal::Drain(scope) => now.drain_of(scope, Purpose::Maintenance),
        Goal::Failover(to) if !now.spec.is_exclusive() => {
            let target = now.pool(to.as_str())?;
            let ahead = now.spec.pools.iter().filter(|pool| pool.priority < target.priority);
            let scopes = ahead.map(|pool| Scope::Pool(pool.name.clone()));
            let drains = scopes.filter_map(|scope| now.drain_of(&scope, Purpose::Failover));
            let failover = now.overrides.iter().find(|one| one.target.is_some());
            failover.or_else(|| drains.min_by_key(|one| one.expires_at_ms))
        }
        Goal::Failover(_) | Goal::Failback(_) | Goal::Undrain(_) => None,
    }
}

fn expiry(before: &Situation, after: &Situation, goal: &Goal, one: &pb::Override) -> String {
    let left = humanize::duration(one.expires_at_ms.saturating_sub(clock::now().0));
    let when = format!(
        "expires in {left}, at {} (override {})",
        humanize::moment(one.expires_at_ms),
        one.id
    );
    let preferred = after.preferred().filter(|pool| before.current() == Some(*pool));
    match (goal, preferred) {
        (Goal::Failover(_), Some(pool)) => {
            format!(
                "The failover {when}. Traffic then returns to pool {} if it is healthy.",
                pool.name
            )
        }
        (Goal::Failover(_), None) => {
            format!(
                "The failover {when}. Traffic can then return to a preferred pool automatically."
            )
        }
        _ if after.spec.is_exclusive() => {
            format!("The drain {when}. It can then become the writer again.")
        }
        _ => format!("The drain {when}. It can then get traffic again if it is healthy."),
    }
}

/// What happens if the new pool fails.
fn safety(now: &Situation, goal: &Goal) -> Option<String> {
    let Goal::Failover(to) = goal else { return None };
    if now.spec.is_exclusive() {
        return Some("A switchover does not expire.".to_owned());
    }
    let none = "there is no automatic failover";
    let then = match (now.spec.failover.mode, now.paused_until_ms) {
        (Mode::Observe, _) => format!("{none}: failover.mode is observe"),
        (Mode::Manual, _) => format!("{none}: failover.mode is manual"),
        (_, Some(until)) => {
            format!("{none}: automation is paused until {}", humanize::moment(until))
        }
        (Mode::Approve, None) => "the failover waits for approval: failover.mode is approve".into(),
        (Mode::Enforce, None) => {
            "automatic failover still uses any healthy pool, including the one that was left".into()
        }
    };
    Some(format!("If pool {to} fails, {then}."))
}

/// How long clients may still get the old answer.
fn caching(before: &Situation) -> Option<String> {
    if let Some(slowest) = before.status.deliveries.iter().max_by_key(|it| it.ttl_ms) {
        return Some(format!(
            "Clients move once DNS provider {} has the change and its TTL has expired: holdfast \
             status {}",
            slowest.provider, before.spec.id
        ));
    }
    if before.spec.dns.external {
        return Some("Clients move once your DNS provider or proxy applies the change.".to_owned());
    }
    let ttl = humanize::seconds(before.status.ttl.as_ref()?.served_ms);
    let writer = "The writer's address has a TTL of 0, so resolvers do not cache it.";
    Some(match (before.spec.is_exclusive(), &before.spec.dns.read_name) {
        (false, _) => format!("Resolvers may cache the old answer for its TTL of {ttl}."),
        (true, None) => writer.to_owned(),
        (true, Some(name)) => format!("{writer} They may cache {name} for its TTL of {ttl}."),
    })
}

/// What still keeps traffic away after an undrain.
fn remaining(now: &Situation, goal: &Goal) -> Vec<String> {
    let Goal::Undrain(scope) = goal else { return Vec::new() };
    let id = &now.spec.id;
    let left = now.left_by_failover();
    let covered = scope.iter().flat_map(|it| now.covered(it));
    let unhealthy = covered.filter_map(|one| match left.contains(&one) {
        true => Some(format!(
            "a manual failover still keeps traffic off {} (holdfast failback {id})",
            one.name
        )),
        false => now.problem(one, &[]),
    });
    let windows = now.line.windows.iter();
    let windows = windows.map(|name| {
        format!("maintenance window {name} still applies (holdfast maintenance end {name})")
    });
    let preferred = now.preferred().filter(|pool| {
        now.spec.policy == Policy::Failover
            && now.current() != Some(*pool)
            && now.is_available(&pool.name)
    });
    let away = preferred.map(|pool| {
        format!("traffic has not returned to pool {} (holdfast failback {id})", pool.name)
    });
    unhealthy.take(MAX_NAMED).chain(windows).chain(away).collect()
}

fn undo(
    before: &Situation,
    change: &TrafficChangeDescription,
    stored: Option<&pb::Override>,
) -> Option<String> {
    let id = &before.spec.id;
    let from = |to: &PoolName| {
        before.current().filter(|from| from.name != *to && Some(*from) != before.preferred())
    };
    let back =
        |to: &PoolName| from(to).map(|from| format!("holdfast failover {id} --to {}", from.name));
    let failback = || format!("holdfast failback {id}");
    match &change.goal {
        Goal::Failover(to) => Some(match stored.filter(|it| it.target.is_some()) {
            // Something else keeps traffic from the preferred pool, and goes on doing so.
            Some(stored) if change.ended.is_empty() && from(to).is_some() => {
                format!("holdfast override clear {}", stored.id)
            }
            _ => back(to).unwrap_or_else(failback),
        }),
        Goal::Failback(to) => back(to),
        Goal::Drain(scope) => {
            let switched = change.switchover.as_ref();
            let switched = switched.map(|to| format!(" && {}", back(to).unwrap_or_else(failback)));
            Some(format!(
                "holdfast undrain {id} {}{}",
                scope.argument(),
                switched.unwrap_or_default()
            ))
        }
        Goal::Undrain(_) => {
            let scopes = before.drains().filter(|(one, _)| change.ended.contains(&one.id));
            let mut commands: Vec<String> = scopes
                .map(|(one, scope)| match &one.target {
                    Some(pool) => format!("holdfast failover {id} --to {pool}"),
                    None => format!("holdfast drain {id} {}", scope.argument()),
                })
                .collect();
            commands.dedup();
            (!commands.is_empty()).then(|| commands.join(" && "))
        }
    }
}
