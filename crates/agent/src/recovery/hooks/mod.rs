//! Carries out the calls of hooks that the group has opened.
//!
//! ```text
//! view: a call waits ─▶ Claim, committed ─▶ webhook, gRPC, Prometheus or command ─▶ Report
//! ```
//!
//! The task wakes with the view. The leader takes calls over the network, and each agent those
//! whose command its configuration has. Invariants: no hook is called before the group has granted
//! this very claim. An attempt stops when its claim has ended. A claim without an attempt, as after
//! a restart, is given back.

mod attempt;
mod command;
#[cfg(test)]
mod tests;
pub(crate) mod validator;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_consensus::Group;
use holdfast_ops::resource::{Hook, HookType, ResourceKey, ResourceKind};
use holdfast_seal::SealingKeys;
use holdfast_state::View;
use holdfast_state::recovery::hook_call::{Call, CallId, CallPhase};
use holdfast_types::ResourceName;
use holdfast_types::seam::Clock;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use metrics::describe_counter;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::attempt::{HOOK_ATTEMPTS, HookRunner};
pub use self::command::check_commands;
use crate::config::AgentConfig;
use crate::context::tasks::Tasks;

/// Most commands of one hook that an agent runs at once. So a slow hook holds up no other.
const MOST_COMMANDS: usize = 32;
/// Most calls of one hook that the leader makes over the network at once.
const MOST_REQUESTS: usize = 128;
/// Most turns of an agent at once.
const MOST_TURNS: usize = 512;
/// Time in which an agent that stops gives its claims back.
const FAREWELL: Duration = Duration::from_millis(500);

/// Begins the task.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    config: &AgentConfig,
    clock: Arc<dyn Clock>,
) {
    let caller = Arc::new(HookRunner {
        group: group.clone(),
        cluster: config.group_label(),
        id: config.node.id,
        name: config.node.name.clone(),
        region: config.node.region.clone(),
        commands: config.hooks.clone(),
        keys: keys.clone(),
        courier: config.courier(),
        clock,
    });
    let token = tasks.cancel_token();
    tasks.supervise("hooks", move || run(caller.clone(), token.clone()));
}

/// Calls hooks until cancelled; then stops the attempts, so that another agent can go on at once.
async fn run(caller: Arc<HookRunner>, cancel: CancellationToken) {
    describe_counter!(HOOK_ATTEMPTS, "Attempts of this agent to call a hook");
    let mut turns =
        HookClaims { caller: caller.clone(), own: BTreeMap::new(), tasks: JoinSet::new() };
    cancel.run_until_cancelled(turns.follow()).await;
    turns.tasks.shutdown().await;
    let open = caller.group.view().current().calls.open.clone();
    let claimed = open.values().filter(|call| call.claimed_by() == Some(caller.id));
    let released: Vec<_> = claimed.map(|call| caller.release(call.id, call.claims)).collect();
    // Otherwise the claims end by their time.
    let _ = timeout(FAREWELL, join_all(released)).await;
}

/// What this agent does about one claim of a call.
struct ClaimState {
    claim: u32,
    hook: ResourceName,
    task: AbortHandle,
}

/// This agent's claims on hook calls.
struct HookClaims {
    caller: Arc<HookRunner>,
    own: BTreeMap<CallId, ClaimState>,
    tasks: JoinSet<()>,
}

impl HookClaims {
    async fn follow(&mut self) {
        let (mut views, mut steady) = (self.caller.group.view(), self.caller.group.steady_view());
        loop {
            let view = views.current_and_update();
            self.stop_ended(&view);
            self.begin_due(&view);
            // A group without hooks does not pay for a task that wakes with each entry.
            let followed = if has_hooks(&view) { &mut views } else { &mut steady };
            drop(view);
            tokio::select! {
                biased;
                Some(_) = self.tasks.join_next() => while self.tasks.try_join_next().is_some() {},
                Ok(()) = followed.changed() => {}
                // The group has ended on this agent, and the task soon ends too.
                else => std::future::pending().await,
            }
        }
    }

    /// Forgets the turns that are over, and stops those whose claim is.
    fn stop_ended(&mut self, view: &View) {
        let me = Some(self.caller.id);
        self.own.retain(|id, turn| {
            let holds = |call: &Arc<Call>| {
                call.claims < turn.claim || (call.claims, call.claimed_by()) == (turn.claim, me)
            };
            let goes_on = view.calls.open.get(id).is_some_and(holds) && !turn.task.is_finished();
            if !goes_on {
                turn.task.abort();
            }
            goes_on
        });
    }

    /// Begins a turn for each call that this agent may claim or has to give back, oldest first.
    fn begin_due(&mut self, view: &Arc<View>) {
        let mut busy: BTreeMap<ResourceName, usize> = BTreeMap::new();
        self.own.values().for_each(|turn| *busy.entry(turn.hook.clone()).or_default() += 1);
        for call in view.calls.open.values() {
            let is_mine = call.claimed_by() == Some(self.caller.id);
            if self.own.contains_key(&call.id) || !(is_mine || call.phase == CallPhase::Waiting) {
                continue;
            }
            let hook = Hook::named(&view.resources, &call.hook);
            let is_command = hook.is_some_and(|hook| hook.command.is_some());
            let most = if is_command { MOST_COMMANDS } else { MOST_REQUESTS };
            let busy = busy.entry(call.hook.clone()).or_default();
            let has_room = *busy < most && self.own.len() < MOST_TURNS;
            if !(is_mine || (has_room && hook.is_some_and(|hook| self.may_claim(view, hook, call))))
            {
                continue;
            }
            *busy += 1;
            let hook = call.hook.clone();
            let (id, claim) = (call.id, call.claims.saturating_add(u32::from(!is_mine)));
            let (caller, view, call) = (self.caller.clone(), view.clone(), call.clone());
            let task = match is_mine {
                true => self.tasks.spawn(async move { caller.release(id, claim).await }),
                false => self.tasks.spawn(async move { caller.attempt(view, &call).await }),
            };
            self.own.insert(id, ClaimState { claim, hook, task });
        }
    }

    fn may_claim(&self, view: &View, hook: &Hook, call: &Call) -> bool {
        if hook.r#type == HookType::Guard || call.guard.is_some() {
            return false;
        }
        let Some(command) = &hook.command else {
            return view.term.is_some_and(|(_, leader)| leader == self.caller.id);
        };
        let me = view.agents.get(&self.caller.id);
        self.caller.commands.contains_key(command)
            && me.is_some_and(|me| call.may_run_at(hook, &me.name, &me.region))
    }
}

fn has_hooks(view: &View) -> bool {
    let name = ResourceName::new("0").expect("it is the lowest name");
    let lowest = ResourceKey { kind: ResourceKind::Hook, name };
    let first = view.resources.iter_from(Bound::Included(&lowest)).next();
    first.is_some_and(|(key, _)| key.kind == ResourceKind::Hook)
}
