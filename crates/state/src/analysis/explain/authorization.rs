//! Explains which endpoint of an exclusive service may write, or whom its move waits for.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::writer::Writer;
use holdfast_failover::writer_lease::{Authorization, Withdrawal, over_after};
use holdfast_types::id::{AgentId, EndpointName, PoolName, RunId};
use holdfast_types::time::{Timestamp, spelled};

use super::{Reason, ago};
use crate::view::View;

/// Explains the authorization; `None` for a shared service.
pub(super) fn reason(view: &View, status: &ServiceStatus, now: Timestamp) -> Option<Reason> {
    status.spec.failover.exclusive.as_ref()?;
    let Some(grant) = &status.authorization else {
        let text = "no endpoint may write until one is up".into();
        return Some(Reason::new("authorization", "none", text));
    };
    let (holder, epoch) = (&grant.holder.endpoint, grant.epoch);
    let reason = match &grant.withdrawal {
        None => {
            let (since, lease) = (ago(now, grant.since), spelled(grant.lease));
            let text = format!("only {holder} may write (epoch {epoch}, {since}, lease {lease})");
            Reason::new("authorization", "granted", text)
        }
        Some(open) => {
            let text = format!(
                "clients get SERVFAIL until {holder} is confirmed stopped (epoch {epoch}, lease \
                 revoked {})",
                ago(now, open.since)
            );
            Reason::new("authorization", "withdrawn", text).with(awaited(view, grant, open))
        }
    };
    Some(
        reason
            .with(switchover(status, now))
            .with(half_moved(view, status))
            .fact("endpoint", holder)
            .fact("epoch", epoch),
    )
}

/// Explains why no endpoint accepts writes, what a switchover waits for, and who is behind.
fn switchover(status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let Some(writer) = &status.writer else { return Vec::new() };
    let outage = writer
        .outage
        .iter()
        .map(|it| ("unwritable", format!("writes stopped {}: {}", ago(now, it.since), it.cause)));
    let open = writer.switchover.iter().map(|it| match status.spec.endpoint(&it.to) {
        Some((pool, _)) if !writer.refusal.is_empty() && it.to != *writer.selected() => {
            let next_step = switchover_advice(status, writer, &it.to, &pool.name);
            ("blocked", format!("no switchover, because {}; {next_step}", writer.refusal))
        }
        _ => ("switchover", format!("a switchover to {} is in progress", it.to)),
    });
    let behind = writer.standbys.iter().filter(|(_, it)| it.behind).map(|(name, standby)| {
        let failed = standby.retry.iter().filter(|retry| !retry.problem.is_empty());
        let why: String = failed.flat_map(|retry| [": ", &retry.problem]).collect();
        ("behind", format!("{name} has not rejoined, so it cannot take over{why}"))
    });
    let guards = writer.guard_hook_errors().map(|(name, why)| {
        ("guard_hook", format!("the switchover hook does not work on {name}: {why}"))
    });
    outage
        .chain(writer.describe_diagnosis().map(|text| ("diagnosis", text)))
        .chain(open)
        .chain(behind)
        .chain(guards)
        .map(|(state, text)| Reason::new("writer", state, text))
        .collect()
}

/// Says how to unblock a switchover without losing data.
///
/// `--force` follows only if the writer has to be replaced, and the target could be promoted.
fn switchover_advice(
    status: &ServiceStatus,
    writer: &Writer,
    to: &EndpointName,
    pool: &PoolName,
) -> String {
    let id = &status.spec.id;
    let from = &writer.endpoint.endpoint;
    let is = |name: &EndpointName, verdict: Verdict| {
        status.endpoints.iter().any(|it| it.endpoint == *name && it.verdict == verdict)
    };
    if writer.guard_hook_error(to).is_some() {
        return format!("it will be retried; repair the guard of {to} or its hook");
    }
    if !is(to, Verdict::Up) {
        return format!("it will be retried; repair {to}");
    }
    if !is(from, Verdict::Down) || writer.is_down_without_failover() {
        return format!(
            "{from} stays the writer; fix the cause, and the switchover will be retried"
        );
    }
    let repair = match writer.is_behind(to) {
        true => format!("repair {from}, which has every commit"),
        false => format!("it will be retried; fix the cause or repair {from}"),
    };
    format!(
        "{repair}; only if that is impossible, accept data loss with: holdfast switchover {id} \
         --to {pool} --force --reason TEXT"
    )
}

/// Explains that a run has moved the writer, and ended before a hook such as its promotion.
fn half_moved(view: &View, status: &ServiceStatus) -> Option<Reason> {
    let run = view.runs.get(&RunId(status.guidance.placement.as_ref()?.run))?;
    let (id, plan, step) = (run.id, &run.plan, run.left_undone(&status.spec.id)?.name());
    let text = format!(
        "run {id} moved the writer, and ended without its step {step}; finish with: holdfast plan \
         run {plan}; or roll back with: holdfast plan rollback {id}"
    );
    Some(Reason::new("authorization", "half_moved", text))
}

fn awaited(view: &View, grant: &Authorization, open: &Withdrawal) -> Vec<Reason> {
    let name = |id: &AgentId| {
        view.agents.get(id).map_or_else(|| id.to_string(), |agent| agent.name.to_string())
    };
    let names: Vec<String> = open.agents.iter().map(name).collect();
    let (holder, wait) = (&grant.holder.endpoint, spelled(over_after(grant.lease)));
    let agents = (!names.is_empty())
        .then(|| format!("waiting up to {wait} for these agents: {}", names.join(", ")));
    let endpoint = open.endpoint.then(|| match grant.guarded {
        true => format!("waiting up to {wait} for {holder}"),
        false => format!(
            "waiting for the fence hook to succeed; or stop {holder} yourself, then: holdfast \
             endpoint release"
        ),
    });
    let restored = open.restored.then(|| {
        format!(
            "waiting for an operator, because any endpoint may be the writer after a restore; find \
             the one with the newest data, which may not be {holder}, stop the others, then: \
             holdfast switchover SERVICE --to POOL --force --reason TEXT"
        )
    });
    agents
        .into_iter()
        .chain(restored.or(endpoint))
        .map(|text| Reason::new("lease", "waits", text))
        .collect()
}
