//! Decides which steps reach the requested state in a cluster below version 19. It sends nothing.
//!
//! A state that is already reached needs no steps, which makes the commands safe to repeat. Steps
//! are ordered so that traffic goes straight to its target.

use std::fmt;
use std::time::Duration;

use holdfast_types::PoolName;
use holdfast_types::spec::{Policy, Pool};
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;

use super::{Purpose, Refusal, Scope, Situation};
use crate::humanize;

/// Duration of a drain without `--for`.
const DEFAULT_DURATION: Duration = Duration::from_secs(24 * 3600);
/// Duration of the pin of [`Step::Return`]. It matters only if the command dies before clearing it.
pub const RETURN_PIN: Duration = Duration::from_secs(10);
/// Start of the reason of a failover's drains.
pub const FAILOVER_REASON: &str = holdfast_failover::overrides::FAILOVER_REASON;
/// Most endpoints whose problems an error names.
const MAX_NAMED: usize = 3;

/// One request to the cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Clear(pb::Override),
    /// Removes the pin of this plan.
    Unpin(String),
    Drain(Scope, Duration),
    /// Puts a better pool in charge at once, by pinning it and clearing the pin.
    Return(PoolName),
    Switchover(PoolName),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clear(ended @ pb::Override { id, actor, reason, .. }) => {
                let order = humanize::describe_stored_override(ended);
                write!(f, "clear override {id} ({order}, by {actor}: {reason})")
            }
            Self::Unpin(plan) => {
                write!(f, "remove the pin of plan {plan}, without undoing the plan's other steps")
            }
            Self::Drain(scope, lasting) => {
                write!(f, "drain {scope} for {}", humanize::duration(millis(*lasting)))
            }
            Self::Return(pool) => write!(f, "return to pool {pool} without any failback delay"),
            Self::Switchover(pool) => write!(f, "switch the writer over to pool {pool}"),
        }
    }
}

/// The state that the user asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Goal {
    Failover(PoolName),
    Failback(PoolName),
    Drain(Scope),
    Undrain(Option<Scope>),
}

/// A goal and the steps that reach it.
#[derive(Debug)]
pub struct Change {
    pub goal: Goal,
    /// Completes "cannot …", such as `fail shop over to pool us`.
    pub action: String,
    pub steps: Vec<Step>,
}

impl Change {
    /// The reason for the audit log, with the user's own.
    pub fn reason(&self, given: Option<&str>) -> String {
        match (&self.goal, given) {
            (Goal::Failover(pool), None) => format!("{FAILOVER_REASON}{pool}"),
            (Goal::Failover(pool), Some(given)) => format!("{FAILOVER_REASON}{pool}: {given}"),
            (_, Some(given)) => given.to_owned(),
            (Goal::Failback(_), None) => "manual failback".to_owned(),
            (Goal::Drain(_), None) => "manual drain".to_owned(),
            (Goal::Undrain(_), None) => "manual undrain".to_owned(),
        }
    }

    /// The overrides that it clears.
    pub fn cleared(&self) -> Vec<u64> {
        let id = |step: &Step| if let Step::Clear(one) = step { Some(one.id) } else { None };
        self.steps.iter().filter_map(id).collect()
    }
}

fn refused(action: &str, why: &str, next: String) -> Refusal {
    Refusal::blocked(format!("cannot {action}: {why}")).next(next)
}

pub fn failover(
    now: &Situation,
    to: Option<&PoolName>,
    lasting: Option<Duration>,
) -> Result<Change, Refusal> {
    let id = &now.spec.id;
    let action = format!("fail {id} over");
    let preferred = preferred(now, &action)?;
    let target = match to {
        Some(name) => now.pool(name.as_str()).ok_or_else(|| {
            Refusal::absent(format!("service {id} has no pool {name}"))
                .next(format!("holdfast endpoint list {id}"))
        })?,
        None => default_target(now, preferred, &action)?,
    };
    let (name, is_exclusive) = (&target.name, now.spec.is_exclusive());
    if lasting.is_some() && (is_exclusive || *name == preferred.name) {
        let what = if is_exclusive { "a switchover" } else { "a return to the preferred pool" };
        return Err(Refusal::usage(format!("{what} does not expire")).next("leave out --for"));
    }
    if *name == preferred.name {
        return failback(now);
    }
    let action = format!("{action} to pool {name}");
    check_target(now, target, &action)?;
    let mut steps = own_drains(now, target);
    if !is_exclusive {
        let current = now.current().filter(|pool| pool.name != *name);
        let ahead = now.ranked().into_iter().take_while(|pool| pool.name != *name);
        let leaving = ahead.filter(|pool| Some(*pool) != current).chain(current);
        let scopes = leaving.map(|pool| Scope::Pool(pool.name.clone()));
        steps.extend(scopes.filter_map(|scope| drain_step(now, scope, Purpose::Failover, lasting)));
    }
    steps.extend(now.pins().cloned().map(Step::Clear));
    steps.extend(switchover_step(now, target));
    Ok(Change { goal: Goal::Failover(name.clone()), action, steps })
}

pub fn failback(now: &Situation) -> Result<Change, Refusal> {
    let id = &now.spec.id;
    let target = preferred(now, &format!("fail {id} back"))?;
    let action = format!("fail {id} back to pool {}", target.name);
    check_target(now, target, &action)?;
    if now.is_held_by_window() {
        return Err(refused(
            &action,
            "a maintenance window delays the failback",
            window_advice(now),
        ));
    }
    let mut steps = own_drains(now, target);
    if let Some(pb::ServicePlacement { plan, run, .. }) = &now.line.placement {
        if now.is_in_run {
            let why = format!("run {run} of plan {plan} is still moving it");
            return Err(refused(&action, &why, format!("holdfast plan status {run}")));
        }
        steps.push(Step::Unpin(plan.clone()));
    }
    steps.extend(now.pins().cloned().map(Step::Clear));
    if now.spec.is_exclusive() {
        steps.extend(switchover_step(now, target));
    } else if now.current() != Some(target) || !steps.is_empty() {
        steps.push(Step::Return(target.name.clone()));
    }
    let own = Scope::Pool(target.name.clone());
    let others = now.drains_for(Purpose::Failover).filter(|(_, scope)| *scope != own);
    steps.extend(others.map(|(one, _)| Step::Clear(one.clone())));
    Ok(Change { goal: Goal::Failback(target.name.clone()), action, steps })
}

pub fn drain(now: &Situation, scope: Scope, lasting: Option<Duration>) -> Result<Change, Refusal> {
    let id = &now.spec.id;
    let action = format!("drain {scope} of {id}");
    let (covered, current) = (now.covered(&scope), now.current());
    let is_writer = |pool: &Pool| {
        now.spec.is_exclusive() && pool.endpoints.iter().any(|one| covered.contains(&one))
    };
    let mut steps = Vec::new();
    if current.is_some_and(is_writer) || covered.iter().any(|one| now.is_served(one)) {
        let pin = now.pins().next();
        let can_serve = |pool: &&Pool| {
            let is_in_answer = now.spec.policy != Policy::Failover || current == Some(*pool);
            (is_in_answer || pin.is_none() && now.is_available(&pool.name))
                && now.healthy(pool, &[]).iter().any(|one| !covered.contains(one))
        };
        let Some(other) = now.ranked().into_iter().find(can_serve) else {
            let (why, next) = match pin {
                Some(pb::Override { id, .. }) => (
                    format!("override {id} pins its pool"),
                    format!("holdfast override clear {id}"),
                ),
                None => (
                    "nothing else is healthy and undrained".to_owned(),
                    format!("repair or undrain another endpoint first: holdfast status {id}"),
                ),
            };
            return Err(refused(&action, &format!("{why}, so it would stay in DNS"), next));
        };
        steps.extend(switchover_step(now, other));
    }
    steps.extend(drain_step(now, scope.clone(), Purpose::Maintenance, lasting));
    Ok(Change { goal: Goal::Drain(scope), action, steps })
}

pub fn undrain(now: &Situation, scope: Option<Scope>) -> Result<Change, Refusal> {
    let id = &now.spec.id;
    let action = match &scope {
        Some(scope) => format!("undrain {scope} of {id}"),
        None => format!("undrain all endpoints of {id}"),
    };
    let mut steps = Vec::new();
    for (one, drained) in now.drains() {
        let Some(scope) = &scope else {
            steps.push(Step::Clear(one.clone()));
            continue;
        };
        if Purpose::of(one) == Purpose::Failover {
            continue;
        }
        let (wanted, covered) = (now.covered(scope), now.covered(&drained));
        if drained == *scope
            || !covered.is_empty() && covered.iter().all(|one| wanted.contains(one))
        {
            steps.push(Step::Clear(one.clone()));
        } else if wanted.iter().any(|one| covered.contains(one)) {
            let why = format!("override {} drains all of {drained}", one.id);
            return Err(refused(
                &action,
                &why,
                format!("holdfast undrain {id} {}", drained.argument()),
            ));
        }
    }
    Ok(Change { goal: Goal::Undrain(scope), action, steps })
}

/// Returns the preferred pool. Errors: the service does not fail over between pools.
fn preferred<'a>(now: &'a Situation, action: &str) -> Result<&'a Pool, Refusal> {
    let id = &now.spec.id;
    if now.spec.policy != Policy::Failover {
        let why = format!("its policy, {}, has no active pool", now.line.policy);
        let next = format!("holdfast drain {id} POOL, or holdfast undrain {id} POOL");
        return Err(refused(action, &why, next));
    }
    if now.spec.follows_primary() {
        let why = "DNS follows the primary that the database itself chooses";
        let next = "switch over with the database's own tools, such as patronictl switchover";
        return Err(refused(action, why, next.to_owned()));
    }
    let next = || format!("holdfast edit service {id}");
    now.preferred().ok_or_else(|| refused(action, "it has no endpoints", next()))
}

/// The pool to which the service has already failed over, or else the next healthy one.
fn default_target<'a>(
    now: &'a Situation,
    preferred: &Pool,
    action: &str,
) -> Result<&'a Pool, Refusal> {
    let current = now.current();
    let is_fit = |pool: &&Pool| problem(now, pool).is_none();
    let already = current.filter(|pool| *pool != preferred).filter(is_fit);
    let others: Vec<&Pool> =
        now.ranked().into_iter().filter(|pool| Some(*pool) != current).collect();
    let available = others.iter().copied().filter(is_fit).find(|it| now.is_available(&it.name));
    if let Some(pool) = now.next_writer().or(already).or(available) {
        return Ok(pool);
    }
    let id = &now.spec.id;
    // A drained pool takes traffic only if the user names it.
    if let Some(Pool { name, .. }) = others.iter().copied().find(is_fit) {
        let why = format!("the only healthy alternative, pool {name}, is drained or not ready");
        return Err(refused(
            action,
            &why,
            format!("to use it anyway: holdfast failover {id} --to {name}"),
        ));
    }
    let problems: Vec<String> = others.iter().filter_map(|pool| problem(now, pool)).collect();
    Err(match problems.is_empty() {
        true => refused(action, "it has no other pool", format!("holdfast edit service {id}")),
        false => refused(action, &problems.join("; "), format!("holdfast explain {id}")),
    })
}

fn check_target(now: &Situation, pool: &Pool, action: &str) -> Result<(), Refusal> {
    let Some(why) = problem(now, pool) else { return Ok(()) };
    if let Some(scope) = blocking_drain(now, pool) {
        let name = match &scope {
            Scope::Endpoint(name) if now.pool(name.as_str()).is_none() => name.to_string(),
            _ => scope.argument(),
        };
        return Err(refused(action, &why, format!("holdfast undrain {} {name}", now.spec.id)));
    }
    let next = match now.healthy(pool, &[]).is_empty() || now.line.windows.is_empty() {
        true => format!("holdfast explain {}", now.spec.id),
        false => window_advice(now),
    };
    Err(refused(action, &why, next))
}

/// The first maintenance drain in a pool, if only such drains keep it from taking traffic.
fn blocking_drain(now: &Situation, pool: &Pool) -> Option<Scope> {
    let suffices = |cleared: &[u64]| now.healthy(pool, cleared).len() >= usize::from(pool.min_up);
    let of_failover: Vec<u64> = now.drains_for(Purpose::Failover).map(|(one, _)| one.id).collect();
    let all: Vec<u64> = now.drains().map(|(one, _)| one.id).collect();
    if suffices(&of_failover) || !suffices(&all) {
        return None;
    }
    let healthy = now.healthy(pool, &all);
    let mut scopes = now.drains_for(Purpose::Maintenance).map(|(_, scope)| scope);
    scopes.find(|scope| now.covered(scope).iter().any(|one| healthy.contains(one)))
}

fn window_advice(now: &Situation) -> String {
    let name = now.line.windows.first().map_or("NAME", String::as_str);
    format!("wait for the window to close, or end it: holdfast maintenance end {name}")
}

/// Why a pool could not take traffic, even without the drains of a failover.
fn problem(now: &Situation, pool: &Pool) -> Option<String> {
    let own = Scope::Pool(pool.name.clone());
    let drains = now.drains_for(Purpose::Failover).filter(|(_, scope)| *scope == own);
    let cleared: Vec<u64> = drains.map(|(one, _)| one.id).collect();
    if now.healthy(pool, &cleared).len() < usize::from(pool.min_up) {
        let problems: Vec<String> =
            pool.endpoints.iter().filter_map(|one| now.problem(one, &cleared)).collect();
        let state = if blocking_drain(now, pool).is_some() { "drained" } else { "not healthy" };
        return Some(match problems.is_empty() {
            true => format!("{own} has fewer endpoints than its min_up of {}", pool.min_up),
            false => format!("{own} is {state} ({})", humanize::first(&problems, MAX_NAMED)),
        });
    }
    // The cluster's view also counts what is about to be cleared, and ranks standbys by their lag.
    let is_decisive =
        cleared.is_empty() && now.line.placement.is_none() && !now.spec.is_exclusive();
    (is_decisive && !now.is_available(&pool.name)).then(|| match now.line.windows.first() {
        Some(window) => format!("{own} is drained by maintenance {window}"),
        None => format!("{own} is not available yet"),
    })
}

/// Clears the drains that a failover set on a pool.
fn own_drains(now: &Situation, pool: &Pool) -> Vec<Step> {
    let own = Scope::Pool(pool.name.clone());
    now.drains_for(Purpose::Failover)
        .filter(|(_, scope)| *scope == own)
        .map(|(one, _)| Step::Clear(one.clone()))
        .collect()
}

/// Drains a scope, unless a drain for this purpose lasts about the requested duration or longer.
fn drain_step(
    now: &Situation,
    scope: Scope,
    purpose: Purpose,
    lasting: Option<Duration>,
) -> Option<Step> {
    let left = now.drain_of(&scope, purpose).map(|one| one.expires_at_ms.saturating_sub(now.at_ms));
    let suffices =
        |left: u64| lasting.map(millis).is_none_or(|wanted| left >= wanted - wanted / 10);
    (!left.is_some_and(suffices)).then(|| Step::Drain(scope, lasting.unwrap_or(DEFAULT_DURATION)))
}

/// Switches an exclusive service over, unless the pool's writer accepts writes already.
fn switchover_step(now: &Situation, pool: &Pool) -> Option<Step> {
    let writer = now.status.writer.as_ref()?;
    let is_done =
        writer.pool == pool.name.as_str() && writer.next.is_empty() && writer.outage.is_empty();
    (!is_done).then(|| Step::Switchover(pool.name.clone()))
}
