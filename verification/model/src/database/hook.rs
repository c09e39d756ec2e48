//! The hook: it keeps its contract, and fails in every way that the contract allows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_ops::resource::HookNumber;
use holdfast_state::recovery::hook_call::{
    Call, CallChange, CallId, CallPhase, CallResult, CallSide, CallStatus,
};
use holdfast_state::{Actor, Command, View};
use holdfast_types::GroupId;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::Database;
use crate::ModelSabotage;

/// Pause before a claim or a report is sent again.
const RESEND: Duration = Duration::from_secs(1);

/// How an attempt goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behaviour {
    Works,
    Refuses,
    Fails,
    ActsAndFails,
    Hangs,
    ActsAndHangs,
    ReportsLate,
    /// It acts late, even if its call was cancelled, as on an agent that is cut off.
    ActsLate,
}

#[derive(Debug)]
struct Attempt {
    /// The call before its claim.
    call: Arc<Call>,
    behaviour: Behaviour,
    is_claimed: bool,
    acts_at: Option<Duration>,
    result: Option<CallResult>,
    sends_at: Duration,
}

/// The attempts under way, by group, call and number of earlier failures.
#[derive(Debug)]
pub(super) struct Attempts {
    open: BTreeMap<(GroupId, CallId, u32), Attempt>,
    faulty_percent: u32,
}

impl Attempts {
    pub(super) fn new(dice: &mut ChaCha8Rng) -> Self {
        Self { open: BTreeMap::new(), faulty_percent: [5, 20, 50][dice.random_range(0..3)] }
    }
}

impl Database {
    /// Claims new calls in the leader's name, reports results, and stops cancelled attempts.
    pub(super) fn follow_calls(&mut self, view: &View) {
        let Some((_, leader)) = view.term else { return };
        self.attempts.open.retain(|(group, id, failures), attempt| {
            *group != view.answers.group
                || view.calls.open.get(id).is_some_and(|call| call.failures == *failures)
                || attempt.behaviour == Behaviour::ActsLate && attempt.acts_at.is_some()
        });
        for call in view.calls.open.values().filter(|call| call.phase != CallPhase::Resting) {
            let key = (view.answers.group, call.id, call.failures);
            let mut attempt = self.attempts.open.remove(&key).unwrap_or_else(|| self.attempt(call));
            if attempt.result.is_none() && !attempt.is_claimed && call.claims > attempt.call.claims
            {
                let longest = if attempt.behaviour == Behaviour::ActsLate { 2500 } else { 300 };
                (attempt.is_claimed, attempt.acts_at) = (true, Some(self.within(longest)));
            }
            // A released claim promises that no attempt outlives the call.
            let is_released = attempt.is_claimed && call.claimed_by().is_none();
            if is_released && attempt.behaviour == Behaviour::ActsLate {
                attempt.behaviour = Behaviour::Works;
            }
            let change = |agent, change| vec![Command::ChangeCall { agent, id: call.id, change }];
            let commands = match (attempt.result.clone(), call.claimed_by()) {
                _ if self.now < attempt.sends_at => Vec::new(),
                (Some(result), Some(agent)) => {
                    change(agent, CallChange::Report { claim: call.claims, result })
                }
                // A real agent releases a claim that it did not make, so the report brings its own.
                (Some(result), None) => call.answered(leader, result).into(),
                (None, _) if attempt.is_claimed => Vec::new(),
                (None, _) => change(leader, CallChange::Claim { claim: call.claims + 1 }),
            };
            for command in commands {
                attempt.sends_at = self.now + RESEND;
                self.proposals.push((Actor::system(), command));
            }
            self.attempts.open.insert(key, attempt);
        }
    }

    fn attempt(&mut self, call: &Arc<Call>) -> Attempt {
        use Behaviour::{ActsAndFails, ActsAndHangs, ActsLate, Fails, Hangs, Refuses, ReportsLate};
        let mut behaviour = Behaviour::Works;
        if self.has_faults() && self.dice.random_ratio(self.attempts.faulty_percent, 100) {
            behaviour = self.pick(&[
                Refuses,
                Fails,
                ActsAndFails,
                Hangs,
                ActsAndHangs,
                ReportsLate,
                ActsLate,
            ]);
            self.note("hook faults", format!("{} {behaviour:?}", call.action));
        }
        let result = (behaviour == Refuses).then(|| CallResult::new(CallStatus::Refused, ""));
        let (call, sends_at) = (call.clone(), self.now);
        Attempt { call, behaviour, is_claimed: false, acts_at: None, result, sends_at }
    }

    /// Lets the attempts act that are due. Errors: S6 or S15 does not hold after one.
    pub(super) fn run_hooks(&mut self) -> Result<(), String> {
        let mut open = std::mem::take(&mut self.attempts.open);
        for attempt in open.values_mut() {
            if attempt.acts_at.take_if(|at| *at <= self.now).is_none() {
                continue;
            }
            let acts = !matches!(attempt.behaviour, Behaviour::Fails | Behaviour::Hangs);
            let result = acts.then(|| self.run_hook(&attempt.call));
            attempt.result = match attempt.behaviour {
                Behaviour::Fails | Behaviour::ActsAndFails => {
                    Some(CallResult::new(CallStatus::Failed, ""))
                }
                Behaviour::Hangs | Behaviour::ActsAndHangs => None,
                _ => result,
            };
            let is_late = attempt.behaviour == Behaviour::ReportsLate;
            attempt.sends_at = self.within(if is_late { 6000 } else { 0 });
            self.commit()?;
        }
        self.attempts.open = open;
        Ok(())
    }

    fn run_hook(&mut self, call: &Call) -> CallResult {
        let server = |side: &CallSide| self.server_at(side.addresses.first()?);
        let Some(to) = server(&call.to) else { return CallResult::new(CallStatus::Refused, "") };
        let (from, action) = (server(&call.from).unwrap_or(to), call.action.as_str());
        let status = self.act(action, from, to, call.epoch.0);
        let detail = format!("from {from} to {to} at epoch {}", call.epoch);
        if status != CallStatus::Succeeded {
            self.log.push(format!("hook {action} {detail}: {}", status.label()));
            return CallResult::new(status, "");
        }
        self.note(&format!("hook {action}"), detail);
        // Only the group's marks protect a switchover from a stale standby. Plans have no marks.
        let lags = self.setup.has_plans && self.servers[to].commits < self.acknowledged.0;
        let lag = Duration::from_secs(if lags { 3600 } else { 0 });
        CallResult::success((action == "lag").then(|| HookNumber::of_seconds(lag)))
    }

    fn act(&mut self, action: &str, from: usize, to: usize, epoch: u64) -> CallStatus {
        let changed: &[usize] = match action {
            "fence" if self.servers[from].grant > epoch => return CallStatus::Refused,
            "fence" => {
                self.servers[from].is_primary &= self.sabotage == Some(ModelSabotage::FalseFence);
                return CallStatus::Succeeded;
            }
            "demote" => &[from],
            "promote" | "detach" => &[to],
            "rejoin" => &[from, to],
            _ if self.servers[to].is_reachable() => &[],
            _ => return CallStatus::Failed,
        };
        let mut servers = changed.iter().map(|place| &self.servers[*place]);
        if servers.any(|server| !server.is_reachable() || server.epoch > epoch) {
            return CallStatus::Refused;
        }
        changed.iter().for_each(|place| self.servers[*place].epoch = epoch);
        let is_broken = self.sabotage == Some(ModelSabotage::FailingPromotion);
        match action {
            "demote" => self.servers[from].is_primary = false,
            "promote" if self.has_lease(to) && !is_broken => {
                let server = &mut self.servers[to];
                (server.is_primary, server.upstream) = (true, None);
                server.synchronous.retain(|_| self.setup.has_plans);
            }
            "detach" => self.servers[to].synchronous.retain(|standby| *standby != from),
            "lag" if !self.can_store(to) => return CallStatus::Failed,
            "rejoin" if self.accepts_writes(to) && self.can_replicate(to, from) => {
                self.rejoin(from, to)
            }
            "verify" if self.can_commit(to) => {}
            "verify" if self.accepts_writes(to) => return CallStatus::TimedOut,
            "promote" | "rejoin" | "verify" => return CallStatus::Failed,
            _ => {}
        }
        CallStatus::Succeeded
    }
}
