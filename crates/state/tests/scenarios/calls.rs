//! Calls of hooks, as agents answer them.

use holdfast_ops::resource::Hook;
use holdfast_state::recovery::hook_call::{Call, CallPhase, CallResult, CallStatus, HookTest};
use holdfast_state::{Command, State, View};

use crate::scenarios::parse::{Words, parse};

/// `call HOOK ACTION answers [NUMBER]`, `… fails` or `… refuses`: an agent answers each such call
/// that waits, or those of `service=NAME`.
pub(crate) fn answers(state: &State, words: &Words) -> Vec<Command> {
    let data = state.snapshot();
    let result = match words.nth(2) {
        "answers" => CallResult::success(words.plain.get(3).map(|number| parse(number))),
        "fails" => CallResult::new(CallStatus::Failed, "exit status 75"),
        "refuses" => CallResult::new(CallStatus::Refused, "exit status 1"),
        other => panic!("a hook answers, fails or refuses, and not {other}"),
    };
    let hook = Hook::named(&data.resources, &parse(words.nth(0))).expect("it is declared");
    let agent = |call: &Call| {
        let mut agents = data.agents.values().map(|state| &state.agent);
        let allowed = agents.find(|agent| call.may_run_at(hook, &agent.name, &agent.region));
        allowed.map(|agent| agent.id).or(data.term.map(|(_, leader)| leader)).expect("a leader")
    };
    let service = words.key("service").map(parse);
    let meant = data.calls.open.values().filter(|call| {
        (call.hook.as_str(), call.action.as_str()) == (words.nth(0), words.nth(1))
            && call.phase == CallPhase::Waiting
            && (service.is_none() || call.service == service)
    });
    let commands: Vec<Command> =
        meant.flat_map(|call| call.answered(agent(call), result.clone())).collect();
    assert!(!commands.is_empty(), "no call {} {} waits", words.nth(0), words.nth(1));
    commands
}

/// `test_hook HOOK ACTION [service=NAME] [to=POOL]`
pub(crate) fn test(words: &Words) -> Command {
    Command::TestHook(HookTest {
        hook: parse(words.nth(0)),
        action: words.nth(1).into(),
        service: words.key("service").map(parse),
        from: None,
        to: words.key("to").map(parse),
    })
}

/// `calls`: a line for each open call, and for each test that ended.
pub(crate) fn shown(view: &View) -> Vec<String> {
    let open = view.calls.open.values();
    let open = open.map(|call| format!("{} {} for {}", call.hook, call.action, call.owner));
    let tests = view.calls.tests.iter();
    open.chain(tests.map(|test| format!("{} {} {}", test.hook, test.action, test.result))).collect()
}
