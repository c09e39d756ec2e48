//! Explains a service's present answer, by putting the stored steps of its last decision into
//! sentences.
//!
//! Nothing is decided here. The tree uses what `apply` left in the view: the decision's steps, the
//! verdicts with their opinions, the orders in force, and the brakes. Every node names its rule, so
//! a reader can find it in the documentation. Nodes of blocked moves name the next command.

mod abstentions;
mod acknowledged;
mod addresses;
mod authorization;
mod changes;
mod checks;
mod convergence;
mod deliveries;
mod guidance;
mod load;
mod overrides;
mod recovery;
mod reroutes;
mod roles;
pub(crate) mod steering;

pub use abstentions::{
    AbstainingObserver, Unjudged, nobody_can_judge, too_few_can_judge, troubled, unjudged,
};
pub use checks::{FailingCheck, failing_checks};
pub use overrides::forced_by;
pub use recovery::{predicted_outage_recovery, predicted_recovery};
pub use reroutes::by_region;
pub use steering::steering;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Basis, Selection, Served, Standing, Step};
use holdfast_failover::intent::Intent;
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{Evidence, Share, Verdict};
use holdfast_failover::status::{CheckStatus, EndpointStatus, ServiceStatus};
use holdfast_failover::ttl::{Ttl, TtlCause};
use holdfast_types::id::{AgentId, PoolName, ServiceId};
use holdfast_types::spec::CheckKind;
use holdfast_types::time::{Timestamp, spelled};
use serde::{Deserialize, Serialize};

use super::summary::IntentReader;
use crate::view::View;

/// One node of an explanation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    /// Rule of the node, such as `quorum` or `hold_down`.
    pub rule: String,
    /// Result of the rule, such as `down` or `blocked`.
    pub outcome: String,
    /// Explanation in one sentence.
    pub text: String,
    /// Facts behind the result, by name.
    pub facts: Vec<(String, String)>,
    /// Nodes that explain this one.
    pub children: Vec<Reason>,
}

impl Reason {
    fn new(rule: &str, outcome: &str, text: String) -> Self {
        Self {
            rule: rule.into(),
            outcome: outcome.into(),
            text,
            facts: Vec::new(),
            children: Vec::new(),
        }
    }

    fn fact(mut self, name: &str, value: impl ToString) -> Self {
        self.facts.push((name.into(), value.to_string()));
        self
    }

    fn with(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }
}

/// Explains a service at the time `now`; `None` if there is no such service.
pub fn explain(view: &View, id: &ServiceId, now: Timestamp) -> Option<Reason> {
    let status = view.services.get(id)?;
    let (selection, dns) = (&status.selection, &status.spec.dns);
    let records = IntentReader::new(view).of(status);
    let root = Reason::new("selection", selection.basis.label(), headline(status, &records, now))
        .fact("epoch", status.epoch)
        .fact("selected_at", status.selected_at)
        .fact("decided_at", status.decided_at)
        .fact("revision", status.revision)
        .fact("name", if dns.is_nameless() { "" } else { dns.name.as_str() })
        .fact("ttl_ms", status.ttl.served.as_millis())
        .with(authorization::reason(view, status, now))
        .with(addresses::families(status, &records))
        .with(addresses::hosts(view, status))
        .with(roles::primaries(status))
        .with(roles::readers(status))
        .with(ttl(status, now))
        .with(deliveries::reasons(view, status, now))
        .with(convergence::last_convergence(status))
        .with(abstentions::reasons(status))
        .with(checks::reasons(status, now))
        .with(load::reasons(status, now))
        .with(overrides::reasons(view, status, &records, now))
        .with(guidance::reasons(view, status))
        .with(reroutes::reasons(view, status, now))
        .with(acknowledged::reasons(view, id, now))
        .with(changes::reasons(view, id))
        .with(status.steps.iter().map(|step| step_reason(view, status, &records, step, now)))
        .with(endpoint_reasons(view, status, now))
        .with(would_change(status, &records));
    Some(root)
}

fn headline(status: &ServiceStatus, records: &[Intent], now: Timestamp) -> String {
    let (id, since) = (&status.spec.id, ago(now, status.selected_at));
    let answer = describe_present(status, records, &status.selection);
    let is_moving = status.is_between_writers();
    let answers = if is_moving { "is switching to" } else { "answers" };
    format!("{id} {answers} {answer} (epoch {}, {since})", status.epoch)
}

/// Describes the served endpoints of a selection as text.
pub fn describe(selection: &Selection) -> String {
    let basis = match selection.basis {
        Basis::Unjudged => ", health not yet evaluated",
        Basis::Healthy => "",
        Basis::Ordered => ", by override",
        Basis::AllDown => ", by its all-down policy",
        Basis::Split => ", split by a plan",
        Basis::Spill => ", split for lack of headroom",
    };
    describe_with(selection, basis)
}

/// Describes a selection by the present orders and verdicts, which say more than its stored basis.
fn describe_present(status: &ServiceStatus, records: &[Intent], selection: &Selection) -> String {
    match overrides::why_drained_endpoints_serve(status, records, selection) {
        Some(basis) => describe_with(selection, basis),
        None if status.lacks_primary() => describe_with(selection, ", because there is no primary"),
        None if outlasts_outage(selection, &status.endpoints) => {
            describe_with(selection, ", selected while no endpoint was up")
        }
        None => describe(selection),
    }
}

/// Returns `true` if a brake keeps the answer of an outage, although a served endpoint is up again.
fn outlasts_outage(selection: &Selection, endpoints: &[EndpointStatus]) -> bool {
    let mut up = endpoints.iter().filter(|one| one.verdict == Verdict::Up);
    let serves = |one: &EndpointStatus| {
        selection.served.iter().any(|served| served.endpoint == one.endpoint)
    };
    selection.basis == Basis::AllDown && up.any(serves)
}

/// Describes a selection, and ends with the basis of the choice.
fn describe_with(selection: &Selection, basis: &str) -> String {
    if selection.refused {
        return "SERVFAIL: nothing is up and the service is fail_closed".into();
    }
    if selection.served.is_empty() {
        return "nothing: it has no endpoints".into();
    }
    let names = |served: &[Served]| -> String {
        let names: Vec<&str> = served.iter().map(|one| one.endpoint.as_str()).collect();
        names.join(", ")
    };
    if selection.active.is_none() {
        return format!("{}{basis}", names(&selection.served));
    }
    // If nothing is up, endpoints of several pools may serve.
    let pools = selection.served.chunk_by(|one, next| one.pool == next.pool);
    let pools: Vec<String> =
        pools.map(|served| format!("pool {} ({})", served[0].pool, names(served))).collect();
    format!("{}{basis}", pools.join(", "))
}

/// Describes how many endpoints of a pool serve or could serve, and how many are needed.
fn describe_counts(up: u16, held: u16, out: u16, min_up: u16) -> String {
    let mut text = format!("{up} up");
    if held > 0 {
        text += &format!(", {held} with stale health status");
    }
    if out > 0 {
        text += &format!(", {out} out of rotation");
    }
    format!("{text}, {min_up} required")
}

/// Explains the present TTL, if it differs from the declared one.
fn ttl(status: &ServiceStatus, now: Timestamp) -> Option<Reason> {
    let Ttl { served, cause, forgotten_at, next, .. } = &status.ttl;
    let (told, declared) = (spelled(*served), status.spec.dns.ttl);
    let meaning = match cause {
        TtlCause::Declared if *served == declared => return None,
        TtlCause::Declared => "the cluster's minimum TTL applies (ttl_floor)",
        _ => cause.meaning(),
    };
    let ends = next.map_or(String::new(), |at| format!(", for another {}", remaining(now, at)));
    let text = format!("TTL {told} instead of {}: {meaning}{ends}", spelled(declared));
    let reason = Reason::new("ttl", cause.label(), text).fact("ttl_ms", served.as_millis());
    Some(reason.fact("declared_ms", declared.as_millis()).fact("forgotten_at", forgotten_at))
}

fn step_reason(
    view: &View,
    status: &ServiceStatus,
    records: &[Intent],
    step: &Step,
    now: Timestamp,
) -> Reason {
    match step {
        Step::Pinned { pool, order } => Reason::new(
            "pin",
            "applied",
            format!("override {order} pins the answer to pool {pool}"),
        ),
        Step::Pool { pool, priority, up, held, out, min_up, standing } => {
            let on_standby = || roles::stands_by(status, pool).then(|| "on standby".into());
            let healthy = || {
                has_enough_healthy_endpoints(status, pool)
                    .then(|| "healthy but out of rotation".into())
            };
            let is = overrides::describe_excluding_override(status, records, pool)
                .or_else(on_standby)
                .or_else(healthy)
                .filter(|_| *standing == Standing::Down)
                .unwrap_or_else(|| standing.label().into());
            let counts = describe_counts(*up, *held, *out, *min_up);
            let text = format!("pool {pool} is {is}: {counts}");
            let meaning = match standing {
                Standing::Up => "can receive a failover",
                Standing::Unsure => "can keep its traffic, but cannot receive a failover",
                Standing::Down => "fails over when another pool is up",
            };
            Reason::new("pool", standing.label(), text)
                .fact("priority", priority)
                .fact("meaning", meaning)
        }
        Step::Wanted { .. } => {
            let blocked = status.blocked.as_ref();
            let wanted = blocked.map_or(&*status.selection, |blocked| &blocked.wanted);
            let answer = describe_with(wanted, "");
            Reason::new("wanted", "decided", format!("health status and overrides select {answer}"))
        }
        Step::AllDown { policy } => {
            let what = if status.lacks_primary() { "no primary" } else { "nothing" };
            let text = format!("{what} is up: the policy is {policy}");
            Reason::new("all_down", policy.label(), text)
        }
        Step::Blocked { reason, until } => {
            let until_text =
                until.map_or(String::new(), |at| format!(" for another {}", remaining(now, at)));
            let text = format!(
                "the traffic change is blocked{until_text}, because {}",
                reason.explanation()
            );
            let next_step = view.lifts(&status.spec.id, *reason);
            let reason = Reason::new(reason.label(), "blocked", text).fact("next_step", next_step);
            until.map_or(reason.clone(), |at| reason.fact("until", at))
        }
        Step::Kept => {
            Reason::new("move", "kept", "the latest evaluation left the answer unchanged".into())
        }
        Step::Moved { cause } => {
            let text = format!("the latest evaluation changed the answer: {}", cause.label());
            Reason::new("move", "moved", text).fact("cause", cause.label())
        }
    }
}

/// Returns `true` if a pool meets `min_up` by its verdicts. A step counts only the endpoints in
/// rotation, and a pause or another guardrail can keep recovered ones out.
fn has_enough_healthy_endpoints(status: &ServiceStatus, name: &PoolName) -> bool {
    let Some(pool) = status.spec.pools.iter().find(|pool| pool.name == *name) else { return false };
    let healthy = status.endpoints.iter().filter(|one| one.verdict == Verdict::Up && !one.stale);
    let in_pool = healthy.filter(|one| pool.endpoints.iter().any(|it| it.name == one.endpoint));
    in_pool.count() >= usize::from(pool.min_up)
}

fn endpoint_reasons(view: &View, status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let forced = overrides::forced(view, status);
    let reason = |endpoint: &EndpointStatus| {
        let forced = forced.get(&endpoint.endpoint).copied();
        endpoint_reason(view, status, endpoint, forced, now)
    };
    status.endpoints.iter().map(reason).collect()
}

/// Explains an endpoint's verdict, and the one that an order forces instead.
fn endpoint_reason(
    view: &View,
    status: &ServiceStatus,
    endpoint: &EndpointStatus,
    forced: Option<Verdict>,
    now: Timestamp,
) -> Reason {
    let mut notes = String::new();
    if let Some(forced) = forced.filter(|forced| *forced != endpoint.verdict) {
        notes = format!(", but forced {} by an override", forced.label());
    }
    if let Some(role) = endpoint.role {
        notes += &format!(", role: {}", role.label());
    }
    if endpoint.stale {
        notes.push_str(", stale: too few observers are reporting");
    }
    if endpoint.partial {
        notes.push_str(", partial: observers disagree");
    }
    let text = format!(
        "endpoint {} is {} ({}){notes}",
        endpoint.endpoint,
        endpoint.verdict.label(),
        ago(now, endpoint.since)
    );
    let checks = endpoint.checks.iter().filter_map(|check| {
        let declared = status.spec.check(&check.check)?;
        let reason = match &declared.kind {
            CheckKind::Heartbeat(heartbeat) => heartbeat_reason(check, heartbeat.ttl),
            _ => check_reason(view, check, now),
        };
        Some(checks::with_effect(reason, declared))
    });
    Reason::new("verdict", endpoint.verdict.label(), text)
        .fact("since", endpoint.since)
        .with(checks)
}

/// Explains a heartbeat check, in which the endpoint is its own observer, so there is no vote.
fn heartbeat_reason(check: &CheckStatus, ttl: Duration) -> Reason {
    let ttl = spelled(ttl);
    let told = match check.verdict {
        Verdict::Up => format!("the endpoint reports within its TTL of {ttl}"),
        Verdict::Down => format!("the endpoint did not report within its TTL of {ttl}"),
        Verdict::Unknown => format!("the endpoint has not reported yet; its TTL is {ttl}"),
    };
    let text = format!("check {} is {}: {told}", check.check, check.verdict.label());
    Reason::new("heartbeat", check.verdict.label(), text)
}

fn check_reason(view: &View, check: &CheckStatus, now: Timestamp) -> Reason {
    let tally = &check.tally;
    let votes = |state| tally.regions.iter().filter(|region| region.vote == state).count();
    let doubted = tally.veto && tally.regions.iter().any(|region| region.down > 0);
    let veto = if doubted { "; enough observers see it up to veto marking it down" } else { "" };
    let Share { some, all } = tally.voters;
    let stale = if tally.stale && all > 0 {
        format!("; no quorum: {some} of {all} voters have a result")
    } else {
        String::new()
    };
    let text = format!(
        "check {} is {}: regions {} down, {} up, {} of {} required{veto}{stale}",
        check.check,
        check.verdict.label(),
        votes(ObserverState::Down),
        votes(ObserverState::Up),
        tally.needed,
        tally.regions.len(),
    );
    let regions = tally.regions.iter().map(|region| {
        let text = format!(
            "region {} votes {}: {} down, {} up of {} observers",
            region.region,
            region.vote.label(),
            region.down,
            region.up,
            region.observers
        );
        let voices = check.opinions.iter().filter(|opinion| *opinion.region == region.region);
        Reason::new("region", region.vote.label(), text).with(voices.map(|opinion| {
            let is_signed = check.signed_by.contains(&opinion.agent);
            signed(opinion_reason(view, &opinion.into(), now), is_signed)
        }))
    });
    Reason::new("quorum", check.verdict.label(), text).with(regions)
}

fn opinion_reason(view: &View, opinion: &Evidence, now: Timestamp) -> Reason {
    let name = agent_name(view, opinion.agent);
    let why = match (&opinion.failure, &opinion.abstention) {
        (Some(failure), _) => format!("; it fails with {failure}"),
        (None, Some(abstention)) => format!("; {abstention}"),
        (None, None) => String::new(),
    };
    let text =
        format!("{name} reports {}, {}{why}", opinion.state.label(), ago(now, opinion.since));
    let reason = Reason::new("opinion", opinion.state.label(), text)
        .fact("agent", opinion.agent)
        .fact("boot", opinion.boot)
        .fact("report", opinion.sequence)
        .fact("recorded_at", opinion.recorded_at);
    match &opinion.abstention {
        Some(why) => reason.fact("next_step", why.kind.next_step()),
        None => reason,
    }
}

/// Adds to the node of an opinion that its observer has signed it.
pub(crate) fn signed(mut opinion: Reason, is_signed: bool) -> Reason {
    if !is_signed {
        return opinion;
    }
    opinion.text.push_str(" (signed)");
    opinion.fact("signed", true)
}

/// Returns the reason of an observer that says down, or cannot judge.
pub(crate) fn why(opinion: &Evidence) -> Option<String> {
    let failure = opinion.failure.as_ref().map(ToString::to_string);
    failure.or_else(|| opinion.abstention.as_ref().map(ToString::to_string))
}

fn agent_name(view: &View, id: AgentId) -> String {
    view.agents.get(&id).map_or_else(|| format!("agent {id}"), |agent| agent.name.to_string())
}

/// Returns the events or commands that would change the answer.
fn would_change(status: &ServiceStatus, records: &[Intent]) -> Option<Reason> {
    let text = match &status.blocked {
        Some(blocked) => format!(
            "it would answer {}, but {}",
            describe_present(status, records, &blocked.wanted),
            blocked.reason.explanation()
        ),
        None if outlasts_outage(&status.selection, &status.endpoints) => return None,
        None if status.selection.basis == Basis::AllDown => {
            "the first endpoint to recover is served immediately".into()
        }
        None => return None,
    };
    Some(Reason::new("would_change", "hint", text))
}

fn ago(now: Timestamp, then: Timestamp) -> String {
    if then.0 == 0 {
        return "since the start".into();
    }
    format!("for {}", spelled(now.since(then)))
}

fn remaining(now: Timestamp, then: Timestamp) -> String {
    spelled(then.since(now))
}

#[cfg(test)]
mod tests;
