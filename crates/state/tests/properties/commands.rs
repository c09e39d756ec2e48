//! Logs with every command: the workflows of `commands.txt`, interleaved, mutated and disturbed.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use holdfast_ops::resource::ResourceKind;
use holdfast_state::cluster::membership::Member;
use holdfast_state::{Actor, ActorKind, Command, Entry, Rejection, State};
use holdfast_types::{AgentId, GroupId, Timestamp};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::properties::intent::{Intent, intent};
use crate::properties::lower::lower;
use crate::properties::template::{Mutation, expand};
use crate::properties::{config, tick};

/// The paragraphs of `commands.txt`. The first one begins every log.
static WORKFLOWS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
    let text = std::fs::read_to_string("tests/properties/commands.txt").expect("it is there");
    let lines = |text: &'static str| text.lines().filter(|line| !line.starts_with('#')).collect();
    let text: &str = text.leak();
    text.split("\n\n").map(lines).collect()
});

#[derive(Debug, Clone)]
enum Step {
    Line(&'static str, Option<Mutation>),
    Noise(Intent),
}

/// A workflow in which some commands are mutated, and random ones come between them.
fn workflow(lines: Vec<&'static str>) -> impl Strategy<Value = Vec<Step>> {
    let mutation = (0usize..1000, 0usize..14).prop_map(|(place, value)| Mutation { place, value });
    let mutations = vec(prop::option::weighted(0.2, mutation), lines.len());
    (mutations, vec((0..lines.len(), intent().boxed()), 0..3)).prop_map(
        move |(mutations, noise)| {
            let steps =
                lines.iter().zip(mutations).map(|(line, mutation)| Step::Line(line, mutation));
            let mut steps: Vec<Step> = steps.collect();
            noise.into_iter().for_each(|(place, intent)| steps.insert(place, Step::Noise(intent)));
            steps
        },
    )
}

/// Three workflows, each of which begins somewhere in the ones before it.
fn log() -> impl Strategy<Value = Vec<Step>> {
    let one = select(&WORKFLOWS[1..]).prop_flat_map(workflow);
    vec((0usize..30, one), 3).prop_map(|workflows| {
        let mut log = Vec::new();
        for (place, steps) in workflows {
            let place = place.min(log.len());
            log.splice(place..place, steps);
        }
        log
    })
}

/// The global group and the group of a region.
#[derive(Clone)]
struct Groups {
    states: [State; 2],
    clock: Timestamp,
}

/// The groups after the first workflow.
static START: LazyLock<Groups> = LazyLock::new(|| {
    let member = |id: u64| {
        let (name, region) = (format!("agent-{id}"), "region-0".into());
        let (peer_address, api_address) = (format!("10.1.0.{id}:1"), format!("10.1.0.{id}:2"));
        (AgentId(id), Member { name, region, peer_address, api_address, directory: id.into() })
    };
    let states = [1, 2].map(|id| {
        let mut state = State::new(GroupId(id));
        let voters = (1..=3).map(AgentId).collect();
        state.take_membership(1, (1..=4).map(member).collect(), voters, false);
        state
    });
    let mut groups = Groups { states, clock: Timestamp(1_767_225_600_000) };
    for line in &WORKFLOWS[0] {
        groups.apply(&Step::Line(line, None)).expect(line).1.expect(line);
    }
    groups
});

impl Groups {
    /// Returns the entry of a step, with the position of its group.
    fn entry(&mut self, step: &Step) -> Option<(usize, Entry)> {
        let (line, mutation) = match step {
            Step::Noise(it) => return Some((0, lower(it, &self.states[0], &mut self.clock))),
            Step::Line(line, mutation) => (*line, *mutation),
        };
        let wait = line.strip_prefix("wait ").map(|time| time.parse().expect("seconds"));
        let now = self.clock.max(self.states[0].snapshot().at);
        self.clock = now + Duration::from_secs(wait.unwrap_or(1));
        if wait.is_some() {
            return Some((0, tick(self.clock)));
        }
        let sender = line.strip_prefix('@').and_then(|line| line.split_once(' '));
        let (sender, line) = sender.unwrap_or(("ann", line));
        let actor = match sender {
            "system" | "region" => Actor::system(),
            "agent" => Actor::new(ActorKind::Agent, "agent-1"),
            "guard" => Actor::new(ActorKind::Workload, "e1"),
            person => Actor::new(ActorKind::Person, person),
        };
        let command = expand(line, &self.states, mutation)?;
        Some((usize::from(sender == "region"), Entry { actor, command, ..tick(self.clock) }))
    }

    /// Applies a step, and then does what a replica does after an entry.
    fn apply(&mut self, step: &Step) -> Option<(Command, Result<(), Rejection>)> {
        let (group, entry) = self.entry(step)?;
        let state = &mut self.states[group];
        let result = state.apply(state.index() + 1, &entry).outcome.result;
        drop((state.view(), state.next_deadline()));
        Some((entry.command, result.map(drop)))
    }
}

proptest! {
    #![proptest_config(config())]

    /// Neither a command nor a deadline that it sets panics, and the result can be restored.
    #[test]
    fn no_command_panics(log in log()) {
        let mut groups = START.clone();
        for step in &log {
            groups.apply(step);
        }
        for mut state in groups.states {
            let mut restored = State::restore(state.snapshot().clone());
            prop_assert_eq!(state.view(), restored.view());
            for _ in 0..4 {
                prop_assert_eq!(state.next_deadline(), restored.next_deadline());
                let Some(due) = state.next_deadline() else { break };
                for state in [&mut state, &mut restored] {
                    state.apply(state.index() + 1, &tick(due.at));
                }
            }
            prop_assert_eq!(state.hash(), restored.hash());
        }
    }
}

#[test]
fn every_undisturbed_workflow_is_accepted() {
    let mut refused = Vec::new();
    for lines in &WORKFLOWS[1..] {
        let mut groups = START.clone();
        for line in lines {
            match groups.apply(&Step::Line(line, None)) {
                Some((_, Ok(()) | Err(Rejection::ApprovalRequired { .. }))) => {}
                Some((_, Err(why))) => refused.push(format!("{line:.60}: {why}")),
                None => refused.push(format!("{line:.60}: a variable has no value")),
            }
        }
    }
    assert!(refused.is_empty(), "{refused:#?}");
}

#[test]
fn every_command_and_resource_kind_is_generated_and_often_accepted() {
    let mut runner = TestRunner::deterministic();
    let mut counts: BTreeMap<String, (u32, u32)> = BTreeMap::new();
    for lines in WORKFLOWS[1..].iter().flat_map(|lines| [lines; 8]) {
        let steps = workflow(lines.clone()).new_tree(&mut runner).expect("nothing is filtered");
        let mut groups = START.clone();
        for (command, result) in steps.current().iter().filter_map(|step| groups.apply(step)) {
            let variant =
                format!("{command:?}").chars().take_while(char::is_ascii_alphabetic).collect();
            let kind = match command {
                Command::ApplyResource { resource, .. } => Some(resource.spec.kind().to_string()),
                _ => None,
            };
            for name in kind.into_iter().chain([variant]) {
                let (accepted, generated) = counts.entry(name).or_default();
                (*accepted, *generated) = (*accepted + u32::from(result.is_ok()), *generated + 1);
            }
        }
    }
    // Serde lists all variants when it meets an unknown one.
    let error = serde_json::from_str::<Command>("\"?\"").expect_err("unknown").to_string();
    let variants: Vec<String> = error.split('`').skip(3).step_by(2).map(str::to_owned).collect();
    assert!(variants.len() >= 70, "{error}");
    let names = variants.into_iter().chain(ResourceKind::ALL.iter().map(ToString::to_string));
    let rare: Vec<_> = names
        .map(|name| (counts.get(&name).copied().unwrap_or_default(), name))
        .filter(|((accepted, generated), _)| *accepted == 0 || accepted * 4 < *generated)
        .collect();
    assert!(rare.is_empty(), "add these to commands.txt; (accepted, generated): {rare:?}");
}
