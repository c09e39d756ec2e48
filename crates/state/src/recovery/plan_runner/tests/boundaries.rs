//! A plan with every type of step is run and rolled back, and its leader dies after each entry in turn.

use alloc::collections::BTreeSet;

use holdfast_types::id::Epoch;
use holdfast_types::spec::Failback;

use super::*;
use crate::recovery::hook_call::{CallChange, CallPhase, only_reads};

/// Most entries of a run with its rollback.
const MOST_ENTRIES: usize = 200;

fn every_step() -> Value {
    json!([
        { "type": "check", "hook": "web" },
        { "type": "lag", "hook": "pg", "max_lag": "5s" },
        { "type": "capacity", "hook": "web" },
        { "type": "approval" },
        { "type": "hook", "name": "grow", "hook": "web", "undo": "shrink" },
        { "type": "hook", "name": "warm", "hook": "pg", "undo": "cool", "with_previous": true },
        { "type": "ramp", "shares": [10, 50], "every": "1s", "hook": "web", "max_errors": 1 },
        { "type": "switch" },
        { "type": "drain", "hook": "web", "duration": "3s" },
        { "type": "wait_ttl" },
        { "type": "verify" },
        { "type": "bake", "duration": "2s" },
        { "type": "wait", "duration": "1s" },
        { "type": "notify", "message": "moved" },
        { "type": "plan", "plan": "child" },
        { "type": "release" },
    ])
}

/// What the world outside has seen of a run and its rollback.
#[derive(Debug, Default, PartialEq)]
struct Seen {
    /// Actions of hooks with an effect, each with the answers of `db` when it arrived.
    effects: BTreeMap<String, BTreeSet<String>>,
    /// Answers of `db` and `shop`, after each change.
    answers: Vec<[String; 2]>,
    /// Changes of placements, and ends of steps and runs, in the audit log.
    audited: Vec<String>,
}

/// Two agents that do what the state asks of them, and a person who approves and rolls back.
struct Crew {
    site: Site,
    term: u64,
    seen: Seen,
    /// Keys and epochs with which each effect arrived.
    marks: BTreeMap<String, BTreeSet<(String, Epoch)>>,
    /// Attempts with an effect.
    attempts: usize,
}

impl Crew {
    fn new(is_checked: bool) -> Self {
        let services = ["db", "shop"].map(|name| {
            let mut service = declared(name);
            service.failover.failback = Failback::Manual;
            service
        });
        let mut site = Site::with(services.into());
        site.checker.take_if(|_| !is_checked);
        let (name, region) = (named("a2"), named("us"));
        site.must(Command::AdmitAgent { id: AgentId(2), name, region, observer: false });
        site.must(Command::BeginTerm { term: 2, leader: AgentId(1) });
        site.pass(MINUTE);
        let web = json!({ "type": "grpc", "url": "http://site.example", "attempts": 1 });
        site.declare(ResourceKind::Hook, "web", web).expect("possible");
        let steps =
            json!([{ "type": "hook", "name": "move", "hook": "web" }, { "type": "switch" }]);
        site.plan("child", json!({ "services": ["shop"], "steps": steps }));
        site.plan("away", json!({ "services": ["db"], "from": "eu", "steps": every_step() }));
        let start = Command::StartRun(request(RunOf::Plan(named("away"))));
        site.apply(person("ann"), start).expect("possible");
        Self { site, term: 2, seen: Seen::default(), marks: BTreeMap::new(), attempts: 0 }
    }

    fn leader(&self) -> AgentId {
        AgentId(1 + self.term % 2)
    }

    /// Returns what the leader or the person would propose next; `None` if only time must pass.
    fn wanted(&self) -> Option<Command> {
        let (run, agent) = (self.site.run(1), self.leader());
        if let Some(call) = self.site.calls().first() {
            let is_room = run.open_steps().any(|it| it.step == 2);
            let result =
                CallResult::success(Some(HookNumber::whole(if is_room { 100 } else { 1 })));
            let change = match call.phase {
                CallPhase::Claimed(_) => CallChange::Report { claim: call.claims, result },
                _ => CallChange::Claim { claim: call.claims + 1 },
            };
            return Some(Command::ChangeCall { agent, id: call.id, change });
        }
        if let Some(id) = run.unverified().next() {
            let seen = [(id.clone(), self.site.service("db").epoch)].into();
            return Some(Command::RecordSeen { run: run.id, seen });
        }
        let change = match run.state {
            RunState::Waiting => RunChange::Approve,
            RunState::Succeeded => RunChange::Rollback,
            _ => return None,
        };
        let (reason, override_rules) = (String::new(), Vec::new());
        Some(Command::ChangeRun { id: run.id, change, reason, override_rules })
    }

    /// Applies the next entry. A hook has its effect as soon as the claim is committed.
    fn go_on(&mut self) {
        let command = self.wanted().unwrap_or_else(|| {
            let due = self.site.state.next_deadline().expect("the run is not stuck");
            self.site.now = self.site.now.max(due.at);
            Command::AdvanceTime
        });
        let is_claim =
            matches!(command, Command::ChangeCall { change: CallChange::Claim { .. }, .. });
        let call = self.site.calls().first().cloned();
        self.site.must(command);
        if let Some(call) = call.filter(|call| is_claim && !only_reads(&call.action)) {
            let mark = (call.idempotency_key(), call.epoch);
            self.marks.entry(call.action.clone()).or_default().insert(mark);
            self.seen
                .effects
                .entry(call.action.clone())
                .or_default()
                .insert(self.site.serves("db"));
            self.attempts += 1;
        }
        self.look();
    }

    fn look(&mut self) {
        self.seen.answers.push(["db", "shop"].map(|name| self.site.serves(name)));
        self.seen.answers.dedup();
    }

    /// Lets the other agent lead from a snapshot. The report that the dead one had sent comes late.
    fn kill_the_leader(&mut self) {
        let (dead, open) = (self.leader(), self.site.calls());
        self.site.restore();
        self.site.now = self.site.now + SECOND;
        self.term += 1;
        self.site.must(Command::BeginTerm { term: self.term, leader: self.leader() });
        for call in open.iter().filter(|call| call.claimed_by() == Some(dead)) {
            let claim = call.claims;
            let of_dead = |change| Command::ChangeCall { agent: dead, id: call.id, change };
            // A command stays with its agent, until that has restarted.
            if call.hook.as_str() == "pg" {
                self.site.must(of_dead(CallChange::Release { claim }));
            }
            let result = CallResult::new(CallStatus::Refused, "late");
            let late = of_dead(CallChange::Report { claim, result });
            self.site.apply(Actor::system(), late).expect_err("its claim has ended");
        }
        self.look();
    }

    /// Goes on to the end, and kills the leader before one entry. Returns the number of entries.
    fn finish(&mut self, killed_at: Option<usize>) -> usize {
        for entries in 0..MOST_ENTRIES {
            if self.site.run(1).state == RunState::RolledBack {
                self.seen.audited = self.site.events.iter().filter_map(audited).collect();
                return entries;
            }
            if killed_at == Some(entries) {
                self.kill_the_leader();
            }
            self.go_on();
        }
        panic!("killed at {killed_at:?}, the run does not end: {:#?}", self.site.run(1));
    }
}

fn audited(event: &Event) -> Option<String> {
    match event {
        Event::Guided(change) => Some(change.to_string()),
        Event::RunStepChanged { run, step, state, .. } if *state != StepState::Running => {
            Some(format!("{run} {step} {}", state.label()))
        }
        Event::RunEnded(summary) => Some(format!("{} {}", summary.run, summary.state.label())),
        _ => None,
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_leader_that_dies_after_any_entry_changes_no_effect_and_no_end() {
    let mut calm = Crew::new(true);
    let entries = calm.finish(None);
    let run = calm.site.run(1);
    let types: BTreeSet<&str> = run.spec.steps.iter().map(|step| step.r#type.label()).collect();
    assert_eq!(types.len(), StepType::Plan as usize + 1, "the plan has every type");
    assert!(run.steps.iter().all(|step| step.state == StepState::Done), "{run:#?}");
    let effects = calm.seen.effects.iter().flat_map(|(action, answers)| {
        answers.iter().map(move |answer| format!("{action} at {answer}"))
    });
    let expected = ["cool at eu", "grow at eu", "move at us", "shrink at eu", "warm at eu"];
    assert_eq!(effects.collect::<Vec<_>>(), expected);
    assert_eq!(calm.attempts, expected.len());
    let answers: Vec<String> = calm.seen.answers.iter().map(|both| both.join("/")).collect();
    assert_eq!(answers, ["eu/eu", "eu us/eu", "us/eu", "us/us", "eu/us", "eu/eu"]);

    let mut repeated = 0;
    for killed_at in 0..entries {
        let mut crew = Crew::new(false);
        crew.finish(Some(killed_at));
        assert_eq!(crew.term, 3, "killed at {killed_at}");
        assert_eq!(crew.seen, calm.seen, "killed at {killed_at}");
        assert!(crew.marks.values().all(|marks| marks.len() == 1), "{killed_at}: {:?}", crew.marks);
        repeated += crew.attempts - calm.attempts;
    }
    assert_eq!(repeated, expected.len(), "each effect was done and not yet reported once");
}
