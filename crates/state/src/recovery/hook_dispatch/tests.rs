//! Calls in virtual time: who may claim them, when they are repeated, and how they end.

mod renewable;

use alloc::collections::BTreeMap;

use holdfast_failover::observation::{Extent, Report};
use holdfast_failover::writer::{LAG, PROMOTE};
use holdfast_ops::resource::{HookNumber, Resource, ResourceKind, ResourceSpec};
use holdfast_types::id::{BootId, GroupId};
use holdfast_types::time::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::log::command::{Actor, Entry, Rejection};
use crate::recovery::hook_call::{CallChange, CallSide, HookTest, PING};
use crate::testing::StateDriver;

const EU: AgentId = AgentId(1);
const US: AgentId = AgentId(2);

/// Two agents, of which `EU` leads, and the hook `db`.
struct Group {
    state: State,
    ended: Vec<(u32, CallResult)>,
}

fn db() -> ResourceName {
    ResourceName::new("db").expect("a name")
}

fn command() -> Value {
    json!({ "type": "command", "command": "pg", "timeout": "20s" })
}

impl Group {
    fn with(hook: Value) -> Self {
        let mut group = Self { state: State::new(GroupId(1)), ended: Vec::new() };
        group.must(Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        for (id, place) in [(EU, "eu"), (US, "us")] {
            let (name, region) = (place.parse().expect("a name"), place.parse().expect("a name"));
            group.must(Command::AdmitAgent { id, name, region, observer: true });
            let (boot, extent) = (BootId(1), Extent::WHOLE);
            let report = Report {
                agent: id,
                boot,
                sequence: 1,
                extent,
                observations: Vec::new(),
                ballot: None,
            };
            group.must(Command::RecordObservations(report));
        }
        group.must(Command::BeginTerm { term: 1, leader: EU });
        let spec = ResourceSpec::read(ResourceKind::Hook, hook).expect("it can be read");
        let resource = Resource { name: db(), spec };
        group.must(Command::ApplyResource { resource, if_revision: None });
        group
    }

    fn at(&mut self, at: Timestamp, command: Command) -> Result<(), Rejection> {
        let applied = self.state.apply_next(at, Actor::system(), command);
        for record in applied.records {
            if let Event::CallEnded { attempts, result, .. } = record.content.event {
                self.ended.push((attempts, result));
            }
        }
        let restored = State::restore(self.state.snapshot().clone());
        assert_eq!(restored.index.call_dues, self.state.index.call_dues);
        applied.outcome.result.map(drop)
    }

    fn send(&mut self, command: Command) -> Result<(), Rejection> {
        self.at(self.state.data.at, command)
    }

    fn must(&mut self, command: Command) {
        self.send(command).expect("possible");
    }

    /// Does something as an owner would.
    fn as_owner<R>(&mut self, act: impl FnOnce(&mut State, &mut ApplyContext<'_>) -> R) -> R {
        let (at, command) = (self.state.data.at, Command::AdvanceTime);
        let entry = Entry { at, actor: Actor::system(), request_id: None, command, digest: None };
        let mut work = ApplyContext::new(self.state.index(), &entry);
        act(&mut self.state, &mut work)
    }

    fn open(&mut self, action: &str) -> CallId {
        let to = CallSide::in_region("us".parse().expect("a name"));
        let parameters = BTreeMap::from([("port".into(), "5433".into())]);
        let new = NewCall { to, parameters, ..NewCall::new(CallOwner::Run(7), db(), action) };
        self.as_owner(|state, work| state.open_call(work, new)).expect("there is room")
    }

    fn call(&self, id: CallId) -> Call {
        Call::clone(self.state.data.calls.open.get(&id).expect("it is open"))
    }

    fn claim(&mut self, agent: AgentId, id: CallId) -> bool {
        let change = CallChange::Claim { claim: self.call(id).claims + 1 };
        self.send(Command::ChangeCall { agent, id, change }).is_ok()
    }

    fn answer(&mut self, id: CallId, result: CallResult) {
        self.call(id).answered(EU, result).into_iter().for_each(|command| self.must(command));
    }

    /// Goes to the end of a call's phase, and returns the milliseconds that passed.
    fn wait(&mut self, id: CallId) -> u64 {
        let (before, due) = (self.state.data.at, self.call(id).due);
        assert!(self.state.next_deadline().is_some_and(|next| next.at <= due));
        self.at(due, Command::AdvanceTime).expect("possible");
        due.0 - before.0
    }

    fn silence(&mut self, agent: AgentId) {
        self.must(Command::SilenceObserver { term: 1, agent, boot: BootId(1) });
    }
}

#[test]
fn a_failed_attempt_is_repeated_with_the_same_key_and_epoch_until_none_is_left() {
    let mut group = Group::with(command());
    let (id, failed) = (group.open(PROMOTE), CallResult::new(CallStatus::Failed, "not yet"));
    let first = group.call(id);
    for pause in [500, 1000] {
        group.answer(id, failed.clone());
        assert!(!group.claim(EU, id), "it rests");
        assert_eq!(group.wait(id), pause);
        let again = group.call(id);
        assert_eq!((again.idempotency_key(), again.epoch), (first.idempotency_key(), first.epoch));
    }
    group.answer(id, failed.clone());
    assert_eq!(group.ended, [(3, failed)]);
    let next = group.open(PROMOTE);
    assert_ne!(group.call(next).idempotency_key(), first.idempotency_key());
}

#[test]
fn a_refusal_is_final_and_its_output_is_bounded_and_plain() {
    let mut group = Group::with(command());
    let (id, output) = (group.open(PROMOTE), format!("\u{1b}[2Jold{}", "é".repeat(5000)));
    group.answer(id, CallResult { status: CallStatus::Refused, value: None, output });
    let [(1, result)] = &group.ended[..] else { panic!("{:?}", group.ended) };
    assert!(result.output.starts_with("[2Jold"));
    assert!(result.output.len() <= CallResult::LONGEST_OUTPUT);
}

#[test]
fn a_silent_agent_keeps_a_command_until_its_time_is_over_for_certain() {
    let mut group = Group::with(command());
    let id = group.open(PROMOTE);
    let [claim, late] = group.call(id).answered(US, CallResult::success(None));
    group.must(claim.clone());
    assert!(group.send(claim).is_err(), "a claim is granted once");
    group.silence(US);
    assert!(!group.claim(EU, id));
    assert_eq!(group.wait(id), 24_000);
    group.wait(id);
    assert!(group.claim(EU, id));
    assert!(group.send(late).is_err());
}

#[test]
fn a_silent_agent_loses_a_command_that_reads_or_may_overlap() {
    let overlapping = json!({ "type": "command", "command": "pg", "overlap": true });
    for (hook, action) in [(command(), LAG), (overlapping, PROMOTE)] {
        let mut group = Group::with(hook);
        let id = group.open(action);
        assert!(group.claim(US, id));
        group.silence(US);
        assert!(group.claim(EU, id));
        assert_eq!(group.call(id).failures, 0);
    }
}

#[test]
fn only_the_leader_calls_over_the_network_and_the_next_one_goes_on_at_once() {
    let mut group =
        Group::with(json!({ "type": "grpc", "url": "http://db.example", "attempts": 1 }));
    let id = group.open(PROMOTE);
    assert!(!group.claim(US, id));
    assert!(group.claim(EU, id));
    group.must(Command::BeginTerm { term: 2, leader: EU });
    assert_eq!(group.call(id).phase, CallPhase::Claimed(EU));
    group.at(Timestamp(3_600_000), Command::BeginTerm { term: 3, leader: US }).expect("possible");
    assert!(group.claim(US, id));
}

#[test]
fn a_report_that_waited_for_a_leader_counts() {
    let mut group = Group::with(command());
    let id = group.open(PROMOTE);
    let [claim, report] = group.call(id).answered(US, CallResult::success(None));
    group.must(claim);
    group.at(Timestamp(3_600_000), Command::BeginTerm { term: 2, leader: US }).expect("possible");
    group.must(report);
    assert_eq!(group.ended, [(1, CallResult::success(None))]);
}

#[test]
fn a_call_that_agents_lose_again_and_again_ends() {
    let mut group = Group::with(command());
    let id = group.open(PROMOTE);
    for claim in 1..=MAX_CLAIMS {
        assert!(group.claim(US, id));
        let change = CallChange::Release { claim };
        assert!(group.send(Command::ChangeCall { agent: EU, id, change: change.clone() }).is_err());
        group.must(Command::ChangeCall { agent: US, id, change });
    }
    assert!(matches!(&group.ended[..], [(MAX_CLAIMS, result)] if !result.succeeded()));
}

#[test]
fn a_command_waits_for_an_agent_of_its_side_while_the_line_moves() {
    let parameters = json!({ "port": "5432", "user": "ha" });
    let hook =
        json!({ "type": "command", "command": "pg", "side": "to", "parameters": parameters });
    let mut group = Group::with(hook);
    let (first, second) = (group.open(PROMOTE), group.open(PROMOTE));
    assert_eq!(json!(group.call(first).parameters), json!({ "port": "5433", "user": "ha" }));
    assert!(!group.claim(EU, first));
    assert!(group.claim(US, first));
    group.wait(second);
    group.as_owner(|state, work| {
        state.cancel_call(work, first);
        assert!(work.take_calls(|_| true).is_empty());
    });
    group.wait(second);
    let [(0, result)] = &group.ended[..] else { panic!("{:?}", group.ended) };
    let why = "unclaimed: no agent ran it; add [hooks.commands.pg] to a running one of us";
    assert_eq!(result.to_string(), why);
}

#[test]
fn a_test_only_reads_and_a_lag_needs_a_number() {
    let mut group = Group::with(json!({ "type": "command", "command": "pg", "answers": ["lag"] }));
    let test = |action: &str| {
        let action = action.into();
        Command::TestHook(HookTest { hook: db(), action, service: None, from: None, to: None })
    };
    assert!(matches!(group.send(test(PROMOTE)), Err(Rejection::InvalidOrder(_))));
    for (action, value, told) in [
        (PING, None, "succeeded"),
        (LAG, Some(HookNumber(1_500_000)), "succeeded: 1.5"),
        (LAG, Some(HookNumber::whole(-1)), "failed: the hook gave a negative lag, -1"),
        (LAG, None, "failed: the hook gave no number for lag"),
    ] {
        group.must(test(action));
        let (index, id) = (group.state.index(), group.state.data.calls.last);
        group.answer(id, CallResult::success(value));
        let view = group.state.view();
        let ended = view.calls.tests.back().expect("it is remembered");
        assert_eq!((ended.epoch, ended.result.to_string().as_str()), (Epoch(index), told));
    }
    assert!(group.ended.is_empty(), "what only reads is not audited");
    (0..HookCalls::MOST_TESTS).for_each(|_| group.must(test(PING)));
    assert!(matches!(group.send(test(PING)), Err(Rejection::LimitReached { .. })));
}
