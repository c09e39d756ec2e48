//! Rewrites YAML and TOML parser errors in manifest terms.
//!
//! Serde reports errors only as text, so this module matches the wording of serde and the parsers.

use holdfast_host::mistakes;
use holdfast_host::saved::{find_yaml_lookalike_character, lookalike};
use holdfast_ops::alert::AlertRoute;
use holdfast_ops::resource::{Receiver, ResourceSpec};
use holdfast_types::spec::SpecError;

use super::variables;
use crate::{ErrorCause, ManifestError, TextPosition, quotes};

/// Where in a text: line and column, from 1.
type Position = (u64, u64);

/// Keys whose numbers have a narrower range than their types, with the least and the most.
pub(super) const RANGES: [(&str, u32, u32); 11] = [
    ("tier", 0, 4),
    ("port", 1, 65_535),
    ("min_up", 1, 1024),
    ("rise", 1, 100),
    ("fall", 1, 100),
    ("follow_redirects", 0, 10),
    ("at_least", 1, 255),
    ("percent", 1, 100),
    ("veto_percent", 0, 100),
    ("max_moves", 1, 1000),
    ("max", 1, 32),
];

/// What is said of a variable that the parser takes for a bracket.
const NEEDS_QUOTES: &str = "inside { } and [ ], a value that contains ${ must be quoted";

/// The standard library's error for an address, which does not repeat the value.
const INVALID_IP: &str = "invalid IP address";

/// Converts the parser's message about a position.
pub(super) fn to_manifest_error(
    message: String,
    text: &str,
    position: Option<Position>,
) -> ManifestError {
    let is_wrong_type = describe_wrong_type(&message, text, position).is_some()
        && describe_lookalike(text, position).is_none();
    let cause = if is_wrong_type || message.contains(INVALID_IP) {
        ErrorCause::WrongType
    } else {
        ErrorCause::Other
    };
    let message = in_words(message, text, position);
    ManifestError::Shape { place: TextPosition(position), message, cause }
}

fn line_at(text: &str, position: Option<Position>) -> Option<&str> {
    position.and_then(|(line, _)| text.lines().nth(usize::try_from(line).ok()? - 1))
}

/// Names a character that only looks like syntax, preferably in the line of the error.
fn describe_lookalike(text: &str, position: Option<Position>) -> Option<String> {
    if let Some(odd) = line_at(text, position).and_then(lookalike) {
        return Some(format!("the line contains {odd}"));
    }
    let (number, odd) = find_yaml_lookalike_character(text)?;
    Some(format!("line {number} contains {odd}"))
}

fn describe_wrong_type(message: &str, text: &str, position: Option<Position>) -> Option<String> {
    // An empty YAML value has its own message.
    of_type(message, text, position).filter(|_| !message.contains("unit value"))
}

/// What is wrong at this place, as far as the parser's words can be bettered.
fn in_words(message: String, text: &str, position: Option<Position>) -> String {
    if let Some(problem) = describe_lookalike(text, position) {
        return format!("{problem} ({message})");
    }
    if let Some(problem) = describe_wrong_type(&message, text, position) {
        return format!("{problem}; correct the value, or omit the key");
    }
    if let Some((number, why)) = odd_marker(text).or_else(|| title(text)) {
        return format!("line {number} {why} ({message})");
    }
    if message.contains("expected ',' or") && line_at(text, position).is_some_and(has_bare_variable)
    {
        return NEEDS_QUOTES.to_owned();
    }
    let known = [
        ("unknown variant `~`", "the value is missing; write one, or omit the key"),
        ("expected mapping start", "a mapping is expected here, such as `{ key: value }`"),
        ("expected sequence start", "a list is expected here, such as `[a, b]`"),
        (
            "untagged enum Texts",
            "data must be a string, or for TXT a list of strings; put the value in quotes",
        ),
        ("anchor", "a name that starts with * must be quoted, such as \"*.dev\""),
        ("unexpected character: `@'", "@ must be quoted: \"@\""),
        ("cannot deserialize null", "the value is missing; write one, or omit the key"),
        ("externally tagged enum", "one word is expected here, such as `type: http`"),
        ("unit value", "the value is missing; write one, or omit the key"),
        ("simple key expected", "a key needs a colon and a space before its value: `ttl: 20s`"),
        ("DuplicateKeyPolicy", "duplicate key; remove one"),
        ("expected string scalar", "one value is expected here, not a list or keys"),
        (
            "did not find expected key",
            "a key with its value is expected here, indented like its siblings",
        ),
        (
            "did not find expected '-'",
            "a list item that starts with `- ` is expected here, indented like its siblings",
        ),
        ("mapping values are not allowed", "text that contains a colon must be quoted: \"a: b\""),
        ("expected ',' or '}'", "a comma or the closing } is missing before this position"),
        ("expected ',' or ']'", "a comma or the closing ] is missing before this position"),
    ];
    let found = known.into_iter().find(|(parser, _)| message.contains(parser));
    found.map_or(message, |(_, words)| words.to_owned())
}

/// The YAML parser's name for the limit that a text exceeds.
pub(super) fn exceeded_yaml_limit(message: &str) -> Option<&str> {
    message.strip_prefix("budget breached: ")?.split(' ').next()
}

/// What is said of a text that exceeds a limit of the parser of YAML.
pub(super) fn beyond_limit(message: &str) -> Option<String> {
    let words = match exceeded_yaml_limit(message)? {
        "Depth" => {
            let deepest = AlertRoute::DEEPEST;
            let words = "values are nested too deeply here; an AlertRoute has at most";
            return Some(format!("{words} {deepest} levels of routes"));
        }
        "Aliases"
        | "Anchors"
        | "AliasAnchorRatio"
        | "RecordedAnchorEvents"
        | "RecordedAnchorBytes" => {
            "the file uses too many anchors and aliases (&name, *name); write the values out"
        }
        "MergeKeys" => "the file has too many merge keys (`<<`); write their values out",
        "SequenceUnbalanced" => "a closing bracket here has no opening one",
        // Such as `Events`, `Nodes` and `ScalarBytes`.
        _ => "the file is too large; split it at a `---` line, and pass each part with -f",
    };
    Some(words.to_owned())
}

/// What is wrong with the type of a value, which is told with its variables filled.
fn of_type(message: &str, text: &str, position: Option<Position>) -> Option<String> {
    let Some((before, value)) = position.and_then(|position| value_at(text, position)) else {
        return mistakes::of_type(message, text, position, &RANGES);
    };
    let column = u64::try_from(before.chars().count()).ok()? + 1;
    let value = variables::current(|variables| variables.filled(value).into_owned());
    // The lines above tell whether the value may be a secret.
    let number = position?.0;
    let above = text.split_inclusive('\n').take(usize::try_from(number).ok()?.checked_sub(1)?);
    let text: String = above.chain([before, value.as_str()]).collect();
    mistakes::of_type(message, &text, Some((number, column)), &RANGES)
}

/// The line of a place, split where the value begins. The parser names the place of some values by their keys.
pub(super) fn value_at(text: &str, (number, column): Position) -> Option<(&str, &str)> {
    let line = text.lines().nth(usize::try_from(number).ok()?.checked_sub(1)?)?;
    let column = usize::try_from(column).ok()?.checked_sub(1)?;
    let at = line.char_indices().nth(column).map_or(line.len(), |(at, _)| at);
    Some(line.split_at(at + length_of_key(&line[at..])))
}

/// The bytes before the value, if a text begins with a key.
fn length_of_key(text: &str) -> usize {
    let is_of_key = |one: char| one.is_ascii_alphanumeric() || matches!(one, '_' | '"');
    let behind = text.trim_start_matches(is_of_key);
    let value = behind.strip_prefix(':').filter(|_| behind.len() < text.len());
    let value = value.filter(|value| value.is_empty() || value.starts_with(' '));
    value.map_or(0, |value| text.len() - value.trim_start().len())
}

/// Whether a line has a variable outside quotes.
fn has_bare_variable(line: &str) -> bool {
    // Each test reads the line from its start.
    line.match_indices("${").take(32).any(|(at, _)| quotes::is_outside_quotes(&line[..at]))
}

/// What is said where a value stands in place of these keys.
pub(super) fn needs_keys(keys: &str) -> String {
    format!("a mapping is expected here, with the keys: {keys}")
}

/// Whether a line is not what it looks like: its blanks, a marker that is none, or a title.
pub(super) fn has_odd_line(text: &str) -> bool {
    find_yaml_lookalike_character(text).is_some()
        || odd_marker(text).is_some()
        || title(text).is_some()
}

/// The first line that looks like the `---` between two documents, and is none.
fn odd_marker(text: &str) -> Option<(usize, &'static str)> {
    let is_dash = |one| matches!(one, '-' | '\u{2013}' | '\u{2014}');
    let is_odd = |line: &str| {
        let marker = line.trim();
        marker.chars().count() > 1 && marker.chars().all(is_dash) && !line.starts_with("---")
    };
    let found = (1..).zip(text.lines()).find(|(_, line)| is_odd(line));
    found
        .map(|(number, _)| (number, "is not a document marker: write --- at the start of the line"))
}

/// The first line with content, if it cannot begin a document.
fn title(text: &str) -> Option<(usize, &'static str)> {
    let is_content = |line: &str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with(['#', '%']) && !line.starts_with("---")
    };
    let (number, line) = (1..).zip(text.lines()).find(|(_, line)| is_content(line))?;
    let begins = line.contains([':', '=']) || line.trim().starts_with(['{', '[', '-', '?']);
    (!begins).then_some((number, "is not a key with a value; if it is a comment, put # before it"))
}

/// The text as JSON and TOML mean it: a tab is a blank there.
pub(super) fn without_tabs(text: &str) -> String {
    text.replace('\t', " ")
}

/// The error, with what its value holds that looks like something else.
pub(super) fn explained(error: SpecError) -> SpecError {
    SpecError { problem: mistakes::explained(error.problem), ..error }
}

/// Where something is declared that has no kind of its own.
pub(super) fn place_of(kind: &str) -> Option<&'static str> {
    match kind.to_ascii_lowercase().trim_end_matches('s') {
        "record" => Some("records belong in a Zone, under `records`"),
        "pool" | "endpoint" => Some("pools and their endpoints belong in a Service, under `pools`"),
        "check" => Some("checks belong in a Service, under `checks`"),
        _ => None,
    }
}

/// The error, with the length of a key that has another one than it needs.
pub(super) fn counted(error: SpecError, spec: &ResourceSpec) -> SpecError {
    let ResourceSpec::Receiver(receiver) = spec else { return error };
    if error != Receiver::routing_key_length_error() {
        return error;
    }
    let length = receiver.routing_key.chars().count();
    let problem = format!(
        "it needs 32 characters, and has {length}; copy it from an integration of the type \
         Events API v2"
    );
    SpecError { problem, ..error }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::{Resource, ResourceKind};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_short_key_is_told_with_its_own_length() {
        let written = json!({ "type": "pagerduty", "routing_key": "0123456789abcdef" });
        let spec = ResourceSpec::read(ResourceKind::Receiver, written).expect("it can be read");
        let resource = Resource { name: "pager".parse().expect("a name"), spec };
        let error = counted(resource.validate().expect_err("it is short"), &resource.spec);
        assert!(error.problem.starts_with("it needs 32 characters, and has 16; "), "{error}");
    }

    #[test]
    fn what_has_no_kind_is_told_with_its_place() {
        for (kind, place) in [("Record", "in a Zone"), ("Endpoints", "in a Service")] {
            assert!(place_of(kind).is_some_and(|told| told.contains(place)), "{kind}");
        }
        assert_eq!(place_of("Servce"), None);
    }

    #[test]
    fn the_limits_of_the_parser_are_told_in_words() {
        for (limit, expected) in [
            ("Depth { depth: 65 }", "an AlertRoute has at most 8 levels of routes"),
            ("AliasAnchorRatio { aliases: 101, anchors: 1 }", "*name); write the values out"),
            ("SequenceUnbalanced", "has no opening one"),
            ("Nodes { nodes: 64000001 }", "split it at a `---` line, and pass each part with -f"),
        ] {
            let told = beyond_limit(&format!("budget breached: {limit}")).expect(limit);
            assert!(told.ends_with(expected), "{told}");
        }
        assert_eq!(beyond_limit("missing field `dns`"), None);
    }

    #[test]
    fn a_value_of_another_type_is_named_with_its_key() {
        let told = |line: &str, column| in_words("invalid u8".to_owned(), line, Some((1, column)));
        let needed = |key: &str, found: &str, most: u32| {
            format!(
                "{key}: expected a whole number from 0 to {most}, found {found}; correct the value, or \
                 omit the key"
            )
        };
        assert_eq!(told("  tier: x # best", 9), needed("tier", "x", 4));
        assert_eq!(
            told("quorum: { veto_percent: -1, regions: any }", 25),
            needed("veto_percent", "-1", 100)
        );
        assert_eq!(told("  tier:", 8), needed("tier", "nothing", 4));
        assert_eq!(told("  - weight:", 11), needed("weight", "nothing", 255));
        let toml = || "invalid type: string \"x\", expected u8".to_owned();
        assert_eq!(in_words(toml(), "tier = \"x\"", Some((1, 8))), needed("tier", "\"x\"", 4));
        assert_eq!(in_words(toml(), "a.tier = \"x\"", Some((1, 10))), needed("a.tier", "\"x\"", 4));
    }

    #[test]
    fn a_value_is_told_whole_where_the_parser_names_the_place_of_its_key() {
        let told = |line: &str, column| {
            let message = "invalid type: string \"x\", expected u8".to_owned();
            in_words(message, line, Some((1, column)))
        };
        for (line, column) in [("  tier: \"x\"", 3), ("  tier: \"x\"", 9), ("{ tier: \"x\" }", 3)] {
            let told = told(line, column);
            assert!(
                told.starts_with("tier: expected a whole number from 0 to 4, found \"x\""),
                "{told}"
            );
        }
    }

    #[test]
    fn a_variable_between_brackets_needs_quotes() {
        let told = |line: &str| {
            let message =
                "while parsing a flow mapping, did not find expected ',' or '}'".to_owned();
            in_words(message, line, Some((1, 1)))
        };
        assert_eq!(told("metadata: { name: ${ENV}.corp }"), NEEDS_QUOTES);
        for line in ["metadata: { name: \"${ENV}\" kind: a }", "metadata: { name: a kind: b }"] {
            assert!(told(line).starts_with("a comma or the closing }"), "{line}");
        }
    }

    #[test]
    fn a_title_and_a_marker_that_is_none_are_found_where_the_parser_looks_elsewhere() {
        let told = |text: &str| in_words("unexpected".to_owned(), text, None);
        for (text, expected) in [
            (
                "# ours\n\nShop\n\nkind: Zone\n",
                "line 3 is not a key with a value; if it is a comment",
            ),
            ("```yaml\nkind: Zone\n```\n", "line 1 is not a key"),
            ("kind: Zone\n ---\nkind: Zone\n", "line 2 is not a document marker: write --- at"),
            ("kind: Zone\n--\nkind: Zone\n", "line 2 is not a document marker"),
            ("kind: Zone\n\u{2014}-\nkind: Zone\n", "line 2 is not a document marker"),
        ] {
            assert!(told(text).starts_with(expected), "{text:?}: {}", told(text));
        }
        for text in ["%YAML 1.2\n--- \nkind: Zone\n", "- a\n- b\n", "{\n}\n", "a = 1\n", ""] {
            assert_eq!(told(text), "unexpected", "{text:?}");
        }
    }

    #[test]
    fn a_tab_is_to_blame_only_where_it_indents() {
        let told = |text: &str| in_words("unexpected".to_owned(), text, Some((2, 1)));
        let text = "{\n\t\"kind\": 1\n}\n";
        assert!(told(text).starts_with("the line contains a tab"), "{}", told(text));
        assert_eq!(told(&without_tabs(text)), "unexpected");
    }

    #[test]
    fn an_impossible_value_says_what_it_only_looks_like() {
        let told = |value: &str| {
            let problem = format!("{value:?} is not valid");
            explained(SpecError { field: "metadata.name".into(), problem }).problem
        };
        assert_eq!(told("shop"), "\"shop\" is not valid");
        assert!(told("shop\u{a0}").ends_with("; it contains a no-break space: type a plain one"));
        assert!(told("shop\u{2013}eu").ends_with("; it contains a dash: type a hyphen"));
    }

    #[test]
    fn a_blank_that_is_none_is_found_where_the_parser_looks_elsewhere() {
        let text = "spec:\n\u{a0} dns: {}\n";
        let told = in_words("missing field `dns`".to_owned(), text, Some((1, 1)));
        assert!(told.starts_with("line 2 contains a no-break space"), "{told}");
    }
}
