//! Gates and watches: judge the target by fresh verdicts, its replication lag, headroom and errors.
//!
//! Silence opens no gate, and it is no reason to return. Neither does a verdict from before an
//! election or a standstill open one: observers report first, and a watch goes on for a while.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use holdfast_failover::overrides::Order;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::LAG;
use holdfast_ops::resource::{HookNumber, Period, PlanStep};
use holdfast_types::id::{EndpointName, PoolName, ServiceId};
use holdfast_types::logic_version::DUAL_STACK;
use holdfast_types::spec::{Endpoint, Pool};
use holdfast_types::time::Timestamp;

use super::tasks::{Progress, TaskContext, done_if};
use crate::failover::observers::Observers;
use crate::pipeline::ApplyContext;
use crate::pipeline::deadlines::STANDSTILL;
use crate::recovery::hook_call::QUERY;
use crate::recovery::run::{Headroom, StepTask};
use crate::{ServiceState, State};

/// Longest part of a warm-up for which gates and moves wait.
const LONGEST_WARM_UP: Duration = Duration::from_secs(5);
/// Longest time for which a watch goes on after a warm-up.
const WATCHED_AGAIN: Duration = Duration::from_secs(60);

/// Returns the longest lag that a gate lets pass. Errors: none is declared.
pub(super) fn lag_limit(step: &PlanStep, service: &ServiceState) -> Result<Duration, String> {
    let limit = step.max_lag.map(|lag| lag.0).or(service.spec.context.objectives.rpo);
    limit.ok_or_else(|| "the step has no max_lag, and the service no objectives.rpo".into())
}

/// Compares the headroom of a pool with what a step needs. Errors: it is less, or unknown.
pub(super) fn enough(pool: &PoolName, has: Option<HookNumber>, needs: u16) -> Result<(), String> {
    match has {
        Some(has) if has >= HookNumber::whole(needs.into()) => Ok(()),
        Some(has) => Err(format!("pool {pool} has room for {has} % of the load, not {needs} %")),
        None => Err(format!("nobody has reported the headroom of pool {pool}")),
    }
}

impl State {
    /// Begins a warm-up if an open run is long overdue: its entry may come before `BeginTerm`, or without it.
    pub(crate) fn notice_standstill(&mut self) {
        let at = self.data.at;
        let is_overdue = |due: Timestamp| at.since(due) > STANDSTILL;
        if self.data.runs.values().any(|run| run.is_open() && run.due.is_some_and(is_overdue)) {
            let data = self.data.unindexed();
            *data.warm_up_until = (at + data.settings.warm_up).max(*data.warm_up_until);
        }
    }

    /// Returns the time from which runs trust verdicts again after the last warm-up began.
    fn trusted_from(&self) -> Timestamp {
        self.data.warm_up_until.before(self.data.settings.warm_up.saturating_sub(LONGEST_WARM_UP))
    }

    /// Returns `true` if verdicts may still be old, and has the task look again afterwards.
    pub(super) fn awaits_observers(&self, task: &mut StepTask) -> bool {
        let trusted = Some(self.trusted_from()).filter(|from| *from > self.data.at);
        task.retry_at = task.retry_at.max(trusted);
        trusted.is_some()
    }

    /// Returns the verdict that an order forces, or else the fresh one.
    pub(crate) fn forced_or_fresh_verdict(
        &self,
        service: &ServiceState,
        pool: &Pool,
        name: &EndpointName,
    ) -> Verdict {
        let forced = self.orders_of(&service.spec.id).filter_map(|order| match &order.order {
            Order::ForceUp(scope) if scope.covers(name, Some(&pool.name)) => Some(Verdict::Up),
            Order::ForceDown(scope) if scope.covers(name, Some(&pool.name)) => Some(Verdict::Down),
            _ => None,
        });
        forced.last().unwrap_or_else(|| self.fresh_verdict(service, name))
    }

    /// Returns the verdict on an endpoint; unknown if too few opinions are fresh.
    pub(crate) fn fresh_verdict(&self, service: &ServiceState, name: &EndpointName) -> Verdict {
        let Some(endpoint) = service.endpoints.get(name) else { return Verdict::Unknown };
        Observers::of(&self.data, &service.spec, name).fresh_verdict(&service.spec, endpoint)
    }

    /// Returns `true` if a pool exists, and enough of its endpoints count.
    fn suffices(
        &self,
        id: &ServiceId,
        name: &PoolName,
        counts: impl Fn(&ServiceState, &Pool, &Endpoint) -> bool,
    ) -> bool {
        let Some(service) = self.data.services.get(id) else { return false };
        service.spec.pools.iter().filter(|pool| pool.name == *name).any(|pool| {
            let counted = pool.endpoints.iter().filter(|one| counts(service, pool, one));
            counted.count() >= usize::from(pool.min_up)
        })
    }

    /// Checks that clients can go to a pool. Errors: it is not known to be up.
    pub(crate) fn check_up(&self, id: &ServiceId, pool: &PoolName) -> Result<(), String> {
        let is_up = self.suffices(id, pool, |service, pool, one| {
            self.forced_or_fresh_verdict(service, pool, &one.name) == Verdict::Up
        });
        if is_up { Ok(()) } else { Err(format!("pool {pool} is not up")) }
    }

    /// Returns `true` if there are pools, and fresh verdicts say that all are down.
    pub(crate) fn are_down(&self, id: &ServiceId, pools: &[PoolName]) -> bool {
        let lives = |pool| {
            self.suffices(id, pool, |service, _, one| {
                self.fresh_verdict(service, &one.name) != Verdict::Down
            })
        };
        !pools.is_empty() && !pools.iter().any(lives)
    }

    /// Returns `true` if one of these pools was last found down, or has an injected fault.
    pub(super) fn are_out(&self, id: &ServiceId, pools: &[PoolName]) -> bool {
        let lives = |pool| {
            self.suffices(id, pool, |service, pool, one| {
                let judged = service.endpoints.get(&one.name);
                judged.is_none_or(|judged| judged.verdict != Verdict::Down)
                    && !service.guidance.fails(&one.name)
                    && (self.data.logic_version < DUAL_STACK || !service.has_lost_ipv4(pool))
            })
        };
        !pools.iter().all(lives)
    }

    /// Returns the headroom of a pool as a program reported it, or else as a step declares it.
    pub(super) fn known_headroom(
        &self,
        pool: (&ServiceId, &PoolName),
        step: &PlanStep,
    ) -> Option<HookNumber> {
        let reported = Headroom::fresh(&self.data.headroom, pool, self.data.at);
        reported.or(step.headroom).map(|percent| HookNumber::whole(percent.into()))
    }

    pub(super) fn check_target(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let Some((id, to)) = turn.destination() else { return Progress::Done };
        if let Err(problem) = self.check_up(&id, &to) {
            return Progress::Held(problem);
        }
        if self.awaits_observers(turn.task) {
            return Progress::Open;
        }
        if turn.hook().is_none() {
            return Progress::Done;
        }
        match (self.number(work, turn, QUERY), turn.target_mut()) {
            (Ok(baseline), Some(target)) => target.baseline = Some(baseline),
            (Ok(_), None) => {}
            (Err(progress), _) => return progress,
        }
        Progress::Done
    }

    pub(super) fn check_lag(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let limit = match self.service_of(turn).map(|service| lag_limit(turn.step, service)) {
            Some(Ok(limit)) => limit,
            Some(Err(problem)) => return Progress::Held(problem),
            None => return Progress::Done,
        };
        let lag = match self.number(work, turn, LAG) {
            // The state keeps whole milliseconds, and a lag never counts as less than it is.
            Ok(seconds) => Duration::from_millis(seconds.0.max(0).unsigned_abs().div_ceil(1000)),
            Err(progress) => return progress,
        };
        if let Some(target) = turn.target_mut() {
            target.lag = Some(lag);
        }
        if lag <= limit {
            return Progress::Done;
        }
        Progress::Held(format!("the lag is {}, and the RPO {}", Period(lag), Period(limit)))
    }

    pub(super) fn check_capacity(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let Some((id, to)) = turn.destination() else { return Progress::Done };
        let mut has = self.known_headroom((&id, &to), turn.step);
        if turn.hook().is_some() {
            match self.number(work, turn, QUERY) {
                Ok(number) => has = Some(number),
                Err(progress) => return progress,
            }
        }
        let needs = turn.step.needs.unwrap_or(100);
        enough(&to, has, needs).map_or_else(Progress::Held, |()| Progress::Done)
    }

    /// Watches the target for the step's time. With a hook, only a good answer ends the watch.
    pub(super) fn watch_target(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let Some((id, to)) = turn.destination() else { return Progress::Done };
        let (at, hold) = (self.data.at, turn.step.hold());
        let watched_again = self.trusted_from() + hold.min(WATCHED_AGAIN);
        let until = turn.task.until.unwrap_or(at + hold).max(watched_again);
        // The time counts from when the DNS providers have accepted the run's move.
        let has_moved = turn.target().is_some_and(|target| target.before.is_some());
        let undelivered = self
            .await_dns_provider_delivery(turn)
            .filter(|_| has_moved && turn.task.until.is_none());
        turn.task.until = undelivered.is_none().then_some(until);
        if self.are_down(&id, core::slice::from_ref(&to)) {
            return Progress::Failed(format!("pool {to} is down"));
        }
        if let Some(allowed) = turn.step.max_errors {
            let baseline = turn.target().and_then(|target| target.baseline);
            let limit = HookNumber(allowed.0.saturating_add(baseline.map_or(0, |one| one.0)));
            match self.number(work, turn, QUERY) {
                Ok(errors) if errors > limit => {
                    return Progress::Failed(format!("errors are at {errors}, above {limit}"));
                }
                Ok(_) => {}
                Err(progress) => return undelivered.unwrap_or(progress),
            }
        }
        if let Some(progress) = undelivered {
            return progress;
        }
        self.check_up(&id, &to).map_or_else(Progress::Held, |()| done_if(until <= at))
    }
}

impl TaskContext<'_> {
    /// Returns the service of the task, and the pool that it goes to.
    pub(super) fn destination(&self) -> Option<(ServiceId, PoolName)> {
        Some((self.task.service.clone()?, self.target()?.to.clone()))
    }
}
