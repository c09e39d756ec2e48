//! The lines of a script that move traffic by hand, and the list of a service's overrides.

use std::collections::BTreeSet;

use holdfast_failover::intent::{Intent, IntentStatus};
use holdfast_failover::overrides::{Scope, TrafficGoal};
use holdfast_failover::placement::SteerRequest;
use holdfast_state::failover::traffic::{RouteChange, TrafficRequest};
use holdfast_state::recovery::run::{RunChange, RunOf, RunRequest};
use holdfast_state::{Command, State};
use holdfast_types::id::{EndpointName, RunId};

use crate::scenarios::parse::{Words, parse};

/// Returns the command of a line, if it is one of these:
///
/// - `move SERVICE failover [POOL]`, `failback`, `drain SCOPE`, `undrain [SCOPE]` or `unpin`
/// - `evacuate REGION [to=PLACE] [waves=SIZE]`, `return REGION`, `run PLAN`, `roll_back RUN`
pub(crate) fn command(words: &Words) -> Option<Command> {
    let reason = words.key("reason").unwrap_or("test").to_owned();
    let rules = || words.key("against").map(parse).into_iter().collect();
    let of = match words.verb.as_str() {
        "move" => {
            let request = request(words)?;
            let service = parse(words.nth(0));
            return Some(Command::Steer { service, request, reason, overriding: rules() });
        }
        "roll_back" => {
            let id = RunId(parse(words.nth(0)));
            let change = RunChange::Rollback;
            return Some(Command::ChangeRun { id, change, reason, override_rules: rules() });
        }
        "run" => RunOf::Plan(parse(words.nth(0))),
        "evacuate" | "return" => RunOf::Region {
            region: parse(words.nth(0)),
            to: words.key("to").map(parse),
            back: words.verb == "return",
            wave_size: words.key("waves").map(parse),
        },
        _ => return None,
    };
    Some(Command::StartRun(RunRequest { of, reason, ungraceful: false, override_rules: rules() }))
}

fn request(words: &Words) -> Option<SteerRequest> {
    let argument = words.plain.get(2).map(String::as_str);
    let scope = |text: &str| match text.strip_prefix("pool:") {
        Some(pool) => Scope::Pool(parse(pool)),
        None => Scope::Endpoint(parse(text)),
    };
    let goal = match words.plain.get(1)?.as_str() {
        "failover" => TrafficGoal::Failover(argument.map(parse)),
        "failback" => TrafficGoal::Failback,
        "drain" => TrafficGoal::Drain(scope(argument?)),
        "undrain" => TrafficGoal::Undrain(argument.map(scope)),
        "unpin" => return Some(SteerRequest::Unplace),
        _ => return None,
    };
    Some(SteerRequest::Move { goal, lasting: words.duration("for"), ticket: String::new() })
}

/// `routes SERVICE GOAL`, with a goal of `move`: what it would change for regions with a blind spot.
pub(crate) fn route_changes(state: &State, words: &Words) -> Vec<String> {
    let Some(SteerRequest::Move { goal, lasting, .. }) = request(words) else {
        panic!("routes needs a goal");
    };
    let request = TrafficRequest {
        service: &parse(words.nth(0)),
        goal: &goal,
        lasting,
        actor: "ann",
        reason: "test",
        ticket: "",
        overriding: &[],
    };
    let names = |names: &BTreeSet<EndpointName>| {
        Vec::from_iter(names.iter().map(EndpointName::as_str)).join(" ")
    };
    let line = |RouteChange { region, endpoints, unreachable }: &RouteChange| {
        format!(
            "{region} would get [{}], and cannot reach [{}]",
            names(endpoints),
            names(unreachable)
        )
    };
    state.preview_traffic(&request).expect("it is allowed").routes.iter().map(line).collect()
}

/// `overrides SERVICE`: each record with its status.
pub(crate) fn overrides(state: &State, words: &Words) -> Vec<String> {
    let service = state.snapshot().services.get(&parse(words.nth(0))).expect("it is declared");
    let records = &service.guidance.intents;
    let line = |record: &Intent| match (
        record.status(records, &service.spec, &service.selection),
        &record.obstacle,
    ) {
        (IntentStatus::Effective, _) => format!("{record}: effective"),
        (IntentStatus::Outranked(by), _) => format!("{record}: outranked by {}", by.owner),
        (IntentStatus::Unmet, Some(obstacle)) => format!("{record}: unmet, {obstacle}"),
        (IntentStatus::Unmet, None) => format!("{record}: unmet"),
    };
    records.iter().map(line).collect()
}
