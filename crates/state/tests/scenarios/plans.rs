//! Plans in scripts: what the leader records about a declared window or freeze.

use holdfast_ops::alert::Span;
use holdfast_ops::resource::ResourceKey;
use holdfast_state::resources::window_schedule::Plan;
use holdfast_state::{Command, State};
use holdfast_types::Timestamp;

use crate::scenarios::parse::{Words, duration, parse};
use crate::scenarios::trace::START;

/// `plan Maintenance racks 0s..1h 7d..169h [revision=4] [term=1]`: times since the start of the script.
pub(crate) fn command(state: &State, words: &Words) -> Command {
    let key = ResourceKey { kind: parse(words.nth(0)), name: parse(words.nth(1)) };
    let stored = state.snapshot().resources.get(&key).map_or(0, |stored| stored.revision);
    let moment = |text: &str| -> Timestamp { START + duration(text) };
    let span = |text: &String| {
        let (from, until) = text.split_once("..").expect("a time is FROM..UNTIL");
        Span { from: moment(from), until: moment(until) }
    };
    let plan = Plan {
        declared: words.number("revision").unwrap_or(stored),
        rules: "2026c".into(),
        until: moment("90d"),
        spans: words.plain.iter().skip(2).map(span).collect(),
    };
    Command::RecordPlan { term: words.number("term").unwrap_or(1), key, plan }
}
