//! Logs with recovery plans, their runs, and the results of their hooks.

use std::collections::BTreeSet;

use holdfast_ops::resource::{HookNumber, Resource, ResourceKind, ResourceSpec};
use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use holdfast_state::recovery::run::{RunChange, RunOf, RunRequest, RunState};
use holdfast_state::{Command, Snapshot, State};
use holdfast_types::ResourceName;
use holdfast_types::id::RunId;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use crate::properties::intent::{Intent, Passing, What, intents};

/// What somebody does about plans.
#[derive(Debug, Clone)]
pub(crate) enum Planned {
    Hook,
    Declare { name: u8, trigger: u8, steps: Vec<(u8, u8, bool)> },
    Start { name: u8, ungraceful: bool },
    Change { ago: u64, change: RunChange },
    Answer(Option<i64>),
}

fn named(number: u8) -> ResourceName {
    ResourceName::new(&format!("p{number}")).expect("a label")
}

fn step((place, &(kind, failure, with_previous)): (usize, &(u8, u8, bool))) -> Value {
    let mut step = match kind {
        0 => json!({ "type": "check", "timeout": "5s" }),
        1 => json!({ "type": "lag", "hook": "p0", "max_lag": "1s", "timeout": "5s" }),
        2 => json!({ "type": "hook", "hook": "p0", "undo": "back", "ungraceful": "try" }),
        3 => json!({ "type": "drain", "timeout": "5s" }),
        4 => json!({ "type": "switch", "timeout": "5s" }),
        5 => json!({ "type": "ramp", "shares": [50, 100], "every": "1ms" }),
        6 => json!({ "type": "bake", "duration": "1s", "hook": "p0", "max_errors": 1 }),
        7 => json!({ "type": "release" }),
        8 => json!({ "type": "approval" }),
        9 => json!({ "type": "notify", "message": "look" }),
        10 => json!({ "type": "wait_ttl" }),
        11 => json!({ "type": "lower_ttl" }),
        _ => json!({ "type": "plan", "plan": "p0" }),
    };
    step["name"] = json!(format!("s{place}"));
    step["on_failure"] = json!(["stop", "rollback", "ask"][usize::from(failure)]);
    step["with_previous"] = json!(with_previous && place > 0);
    step
}

impl Planned {
    pub(crate) fn command(&self, state: &State) -> Command {
        let data = state.snapshot();
        let declare = |kind, name, written: Value| {
            let spec = ResourceSpec::read(kind, written).expect("it can be read");
            let resource = Resource { name: named(name), spec };
            Command::ApplyResource { resource, if_revision: None }
        };
        match self {
            Self::Hook => {
                declare(ResourceKind::Hook, 0, json!({"type": "command", "command": "c"}))
            }
            Self::Declare { name, trigger, steps } => {
                let movable = data.services.iter().filter(|(_, it)| it.spec.pools.len() > 1);
                let services: Vec<_> = movable.map(|(id, _)| id).collect();
                let steps: Vec<Value> = steps.iter().enumerate().map(step).collect();
                let trigger = ["manual", "ask", "auto"][usize::from(*trigger)];
                let written = json!({
                    "services": services, "from": format!("pool-{name}"), "wave_size": 1,
                    "trigger": trigger, "steps": steps,
                });
                declare(ResourceKind::Plan, *name, written)
            }
            Self::Start { name, ungraceful } => Command::StartRun(RunRequest {
                of: RunOf::Plan(named(*name)),
                reason: "because".into(),
                ungraceful: *ungraceful,
                override_rules: Vec::new(),
            }),
            Self::Change { ago, change } => Command::ChangeRun {
                id: RunId(data.runs.keys().last().map_or(0, |id| id.0.saturating_sub(*ago))),
                change: *change,
                reason: String::new(),
                override_rules: Vec::new(),
            },
            Self::Answer(number) => answer(data, *number).unwrap_or(Command::AdvanceTime),
        }
    }
}

/// Claims the oldest call, or reports its result.
fn answer(data: &Snapshot, number: Option<i64>) -> Option<Command> {
    let mut call = (**data.calls.open.values().next()?).clone();
    let result = match number {
        Some(number) => CallResult::success(Some(HookNumber::whole(number))),
        None => CallResult::new(CallStatus::Refused, "no"),
    };
    let is_claimed = call.claims > 0;
    call.claims = call.claims.saturating_sub(1);
    let [claim, report] = call.answered(*data.agents.keys().next()?, result);
    Some(if is_claimed { report } else { claim })
}

fn planned() -> impl Strategy<Value = Planned> {
    use RunChange::{Abort, Approve, Override, Pause, Resume, Rollback};
    let steps = vec((0u8..13, 0u8..3, prop::bool::weighted(0.2)), 1..6);
    let change = select(vec![Approve, Override, Pause, Resume, Abort, Rollback]);
    prop_oneof![
        3 => (0u8..2, 0u8..3, steps)
            .prop_map(|(name, trigger, steps)| Planned::Declare { name, trigger, steps }),
        4 => (0u8..2, any::<bool>()).prop_map(|(name, ungraceful)| Planned::Start { name, ungraceful }),
        5 => (0u64..2, change).prop_map(|(ago, change)| Planned::Change { ago, change }),
        6 => prop::option::weighted(0.8, 0i64..3).prop_map(Planned::Answer),
    ]
}

/// Logs under the newest rules, with such deeds in between.
pub(crate) fn intents_with_runs(most: usize) -> impl Strategy<Value = Vec<Intent>> {
    (intents(most).boxed(), vec((5..most, planned()), 0..most)).prop_map(|(mut all, more)| {
        let plain = |what| Intent { passing: Passing::By(1), request: None, what };
        for (place, what) in more {
            all.insert(place.min(all.len()), plain(What::Run(what)));
        }
        all.splice(0..0, [What::Logic(State::LOGIC_VERSION), What::Run(Planned::Hook)].map(plain));
        all
    })
}

/// Checks that no service is in two open runs, and that each has a deadline or waits for a person.
pub(crate) fn check(data: &Snapshot) -> Result<(), TestCaseError> {
    let mut taken = BTreeSet::new();
    for run in data.runs.values() {
        if !run.is_open() {
            prop_assert_eq!(run.open_steps().count(), 0, "{:?}", run);
            continue;
        }
        let waits = matches!(run.state, RunState::Blocked | RunState::Paused);
        // At the end of time, nothing is due any more.
        prop_assert!(run.due.is_some() || waits || data.at.0 == u64::MAX, "{:?}", run);
        for id in run.targets.keys().filter(|_| run.parent.is_none()) {
            prop_assert!(taken.insert(id), "{} is in two runs", id);
        }
    }
    Ok(())
}
