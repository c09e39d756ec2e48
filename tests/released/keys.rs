//! The keys and words that a parser knows, as it says itself: at each place of a sample it is given one that does not
//! exist, and its error names those that do.
//!
//! A name such as `pools[].weight` is a key, or a word that a key may have: `failover.mode.observe`. Included by its
//! path beside `list.rs`, as `released`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::released;

const UNKNOWN: &str = "no-such-word";

/// What is in a sample, each with the pointer that leads there and its name without the places in lists.
fn places(value: &Value, pointer: &str, name: &str) -> Vec<(String, String)> {
    let below: Vec<(String, String)> = match value {
        Value::Object(map) => {
            let dot = if name.is_empty() { "" } else { "." };
            let below = |key: &String| (format!("{pointer}/{key}"), format!("{name}{dot}{key}"));
            map.keys().map(below).collect()
        }
        Value::Array(list) => {
            // Routes below routes have the same keys, however deep they are.
            let outer = name.strip_suffix("routes[].routes").map(|start| format!("{start}routes"));
            let name = outer.as_deref().unwrap_or(name);
            // The steps of a transaction have the keys of a check.
            let is_steps = matches!(name, "spec.checks[].steps" | "spec.checks[].cleanup");
            let name = if is_steps { "spec.checks" } else { name };
            let below = |place| (format!("{pointer}/{place}"), format!("{name}[]"));
            (0..list.len()).map(below).collect()
        }
        _ => Vec::new(),
    };
    let deeper = below.iter().flat_map(|(at, name)| {
        let last = at.rsplit('/').next().unwrap_or_default();
        let value = value.get(last).or_else(|| value.get(last.parse::<usize>().ok()?));
        value.map(|value| places(value, at, name)).unwrap_or_default()
    });
    [(pointer.to_owned(), name.to_owned())].into_iter().chain(deeper).collect()
}

/// Fails where a release knew a key or word that is not in `known`, or that no sample uses.
pub(crate) fn must_hold(file: &str, known: &BTreeSet<String>, samples: &[Value]) {
    released::must_hold(file, &known.iter().map(|key| (key.clone(), String::new())).collect());
    let used: BTreeSet<String> = samples.iter().flat_map(used).collect();
    for (release, keys) in released::of_each_release(file) {
        let unused: Vec<&str> = keys.lines().filter(|key| !used.contains(*key)).collect();
        assert!(unused.is_empty(), "no sample in tests/released uses {unused:?} of {release}");
    }
}

/// The keys and words that a sample uses.
fn used(sample: &Value) -> BTreeSet<String> {
    let word = |(pointer, name): (String, String)| match sample.pointer(&pointer) {
        Some(Value::String(word)) => vec![format!("{name}.{word}"), name],
        _ => vec![name],
    };
    places(sample, "", "").into_iter().flat_map(word).collect()
}

/// The words after "expected" in a parser's error: `a`, `b`; or a or b.
fn expected(error: &str) -> impl Iterator<Item = String> {
    let words = error.rsplit_once("expected").map_or("", |(_, words)| words).trim();
    let words = words.strip_prefix("one of ").unwrap_or(words).split(", ");
    let words = words.flat_map(|part| part.split(" or ")).map(|word| word.trim_matches('`'));
    words.filter(|word| !word.is_empty() && !word.contains(' ')).map(str::to_owned)
}

/// The keys and words that are possible where a sample has some; `refusal` is the parser's error, if it has one. Fails
/// where the sample is refused.
pub(crate) fn known(
    sample: &Value,
    refusal: &dyn Fn(&Value) -> Option<String>,
) -> BTreeSet<String> {
    if let Some(error) = refusal(sample) {
        panic!("a file of a release is refused: {error}\n{}", released::ADVICE);
    }
    let (mut known, mut asked) = (BTreeSet::new(), BTreeSet::new());
    for (pointer, name) in places(sample, "", "") {
        let mut changed = sample.clone();
        let place = changed.pointer_mut(&pointer).expect("it is a place of the sample");
        let (mut words, refused) = match place {
            Value::Object(map) => {
                let own: Vec<String> = map.keys().cloned().collect();
                map.insert(UNKNOWN.to_owned(), Value::from(UNKNOWN));
                (own, "")
            }
            Value::String(word) => {
                *word = UNKNOWN.to_owned();
                (Vec::new(), "unknown variant")
            }
            _ => continue,
        };
        if !asked.insert((name.clone(), refused)) {
            continue;
        }
        let Some(error) = refusal(&changed).filter(|error| error.contains(refused)) else {
            continue;
        };
        words.extend(expected(&error));
        let dot = if name.is_empty() { "" } else { "." };
        known.extend(words.into_iter().map(|word| format!("{name}{dot}{word}")));
    }
    known
}
