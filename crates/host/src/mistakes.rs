//! What is wrong with a file, in words of whoever wrote it: parsers name types of the program instead.

use super::saved::lookalike;

/// Where in a text: line and column, from 1.
type Position = (u64, u64);

/// Keys whose values may be secrets, with all that stands below them.
const SECRETS: [&str; 12] = [
    "headers",
    "send",
    "client_pem",
    "cookie_secrets",
    "tokens",
    // Those of receivers.
    "url",
    "urls",
    "routing_key",
    "token",
    "secrets",
    "password",
    "authorization",
];

/// Where a text is not the TOML that is meant, and why; `error` is the parser's.
pub fn in_toml(text: &str, error: &toml::de::Error) -> String {
    let (position, message) = (position_of(text, error), error.message());
    let told = if toml::from_str::<toml::Table>(text).is_ok() {
        of_type(message, text, position, &[])
    } else {
        // A comment may hold anything, and TOML takes tabs.
        let line = line_at(text, position).and_then(|line| line.split('#').next());
        let odd = line.and_then(|line| lookalike(&line.replace('\t', " ")));
        odd.map(|odd| format!("the line contains {odd} ({message})"))
    };
    let told = told.unwrap_or_else(|| message.to_owned());
    match position {
        Some((line, column)) => format!("line {line}, column {column}: {told}"),
        None => told,
    }
}

/// Where the parser of TOML found an error.
pub fn position_of(text: &str, error: &toml::de::Error) -> Option<Position> {
    let before = text.get(..error.span()?.start)?;
    let line = before.matches('\n').count() + 1;
    let column = before.rsplit('\n').next().map_or(0, |last| last.chars().count()) + 1;
    Some((u64::try_from(line).ok()?, u64::try_from(column).ok()?))
}

/// What stands at a place, and what has to; `None` where the parser's `message` names no type. Numbers under the keys of
/// `ranges` have a least and a most. A value that may be a secret is not shown; the lines above the place tell that.
pub fn of_type(
    message: &str,
    text: &str,
    position: Option<Position>,
    ranges: &[(&str, u32, u32)],
) -> Option<String> {
    let (type_name, wanted) = expected_type(message)?;
    let (key, value) = position.zip(line_at(text, position)).map(entry).unwrap_or_default();
    let name = key.trim_end_matches(": ").rsplit('.').next().unwrap_or_default();
    // The query of a path may hold a token.
    let is_path = name.trim_matches('"') == "path";
    let value = match value {
        "" => "nothing",
        _ if is_path || position.is_some_and(|place| is_secret(text, place)) => {
            "a value that may be secret"
        }
        value => value,
    };
    let range = ranges.iter().find(|(known, ..)| *known == name);
    let is_integer = matches!(type_name, "u8" | "u16" | "u32" | "u64" | "usize" | "i32");
    let range = range.filter(|_| is_integer);
    let wanted = range.map_or_else(
        || wanted.to_owned(),
        |(_, least, most)| format!("a whole number from {least} to {most}"),
    );
    Some(format!("{key}expected {wanted}, found {value}"))
}

/// The problem of a value, with what the value holds that looks like something else.
pub fn explained(problem: String) -> String {
    // Values are quoted as Rust does it, which writes this one out.
    let shown = problem.replace("\\u{a0}", "\u{a0}");
    match lookalike(&shown) {
        Some(odd) => format!("{problem}; it contains {odd}"),
        None => problem,
    }
}

fn line_at(text: &str, position: Option<Position>) -> Option<&str> {
    let (line, _) = position?;
    text.lines().nth(usize::try_from(line).ok()?.checked_sub(1)?)
}

/// Whether a line, or one that it stands below, has a key of a secret. In doubt it has.
fn is_secret(text: &str, (number, _): Position) -> bool {
    let Ok(number) = usize::try_from(number) else { return true };
    let lines: Vec<&str> = text.lines().take(number).collect();
    let mut indent = usize::MAX;
    for line in lines.into_iter().rev() {
        // An element of a list stands deeper than its dash.
        let content = line.trim_start_matches([' ', '\t', '-']);
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        let own = line.len() - content.len();
        let is_table = own == 0 && content.starts_with('[');
        let is_open = content.trim_end().ends_with(['[', '{']);
        if (own < indent || is_table || is_open) && names_secret(content) {
            return true;
        }
        // What has quotes or commas may be an element of a list.
        if is_table && content.contains(']') && !content.contains(['"', '\'', ',']) {
            return false;
        }
        indent = indent.min(own);
    }
    false
}

fn names_secret(line: &str) -> bool {
    let mut words = line.split(|one: char| !one.is_alphanumeric() && one != '_');
    words.any(|word| SECRETS.contains(&word))
}

/// Returns the Rust type that the parser's message names, and its description for users.
///
/// Serde reports the expected type only as text.
fn expected_type(message: &str) -> Option<(&'static str, &'static str)> {
    let types = [
        ("u8", "a whole number from 0 to 255"),
        ("u16", "a whole number from 0 to 65535"),
        ("u32", "a whole number from 0 to 4294967295"),
        ("u64", "a whole number of at least 0"),
        ("usize", "a whole number of at least 0"),
        ("i32", "a whole number"),
        ("f32", "a number"),
        ("f64", "a number"),
        ("boolean", "true or false"),
        ("a boolean", "true or false"),
        ("a string", "a quoted string"),
        ("path string", "a quoted path"),
        ("a sequence", "a list such as [\"a\", \"b\"]"),
        ("a map", "a map of keys and values"),
    ];
    let expected = message.rsplit_once("expected ").map(|(_, name)| name);
    if expected.is_some_and(|name| name.starts_with("struct ")) {
        return Some(("struct", "a map of keys and values"));
    }
    let named = [expected, message.strip_prefix("invalid ")];
    types.iter().find(|(known, _)| named.contains(&Some(*known))).copied()
}

/// The key before this place, with a colon, and the value at it.
fn entry(((_, column), line): (Position, &str)) -> (String, &str) {
    let column = usize::try_from(column).unwrap_or(1).saturating_sub(1);
    let at = line.char_indices().nth(column).map_or(line.len(), |(at, _)| at);
    let (before, value) = (&line[..at], first_value(&line[at..]));
    let key = before.trim_end().strip_suffix([':', '=']).unwrap_or_default().trim_end();
    let key = key.rsplit([' ', '\t', '{', '[', ',']).next().unwrap_or_default();
    // An empty value has its place behind it.
    let line = line.trim_end();
    let alone = line.strip_suffix([':', '=']).filter(|_| key.is_empty() && value.len() < 2);
    let Some(alone) = alone else {
        return (if key.is_empty() { String::new() } else { format!("{key}: ") }, value);
    };
    (format!("{}: ", alone.trim_start_matches(['-', ' ', '\t'])), "")
}

/// The value with which a text begins.
fn first_value(text: &str) -> &str {
    let closing = match text.chars().next() {
        Some(quote @ ('"' | '\'')) => Some(quote),
        Some('[') => Some(']'),
        Some('{') => Some('}'),
        _ => None,
    };
    let end = match closing {
        Some(closing) => text[1..].find(closing).map(|end| end + 2),
        None => text.find([',', '}', ']', '#']),
    };
    text[..end.unwrap_or(text.len())].trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_another_type_is_told_whole_and_with_the_range_of_its_key() {
        let told = |line: &str, column, name: &str| {
            let message = format!("invalid type: string \"x\", expected {name}");
            of_type(&message, line, Some((1, column)), &[("tier", 0, 4)])
        };
        for (line, column, name, expected) in [
            ("tier = 9", 8, "u8", "tier: expected a whole number from 0 to 4, found 9"),
            ("tier = 9", 8, "a string", "tier: expected a quoted string, found 9"),
            (
                "a.b = \"x, y\" # z",
                7,
                "a sequence",
                r#"a.b: expected a list such as ["a", "b"], found "x, y""#,
            ),
            (
                "{ a = [1, 2], b = 3 }",
                7,
                "usize",
                "a: expected a whole number of at least 0, found [1, 2]",
            ),
            ("a = 5", 5, "struct Raw", "a: expected a map of keys and values, found 5"),
        ] {
            let told = told(line, column, name).unwrap_or_default();
            assert!(told.starts_with(expected), "{line}: {told}");
        }
        assert_eq!(of_type("unknown field `a`, expected `b`", "a = 5", Some((1, 1)), &[]), None);
    }

    #[test]
    fn a_value_that_may_be_a_secret_is_not_shown() {
        // The value begins at the mark.
        let told = |marked: &str, expected: &str| {
            let (before, value) = marked.split_once('^').expect("it has a mark");
            let line = before.matches('\n').count() + 1;
            let column = before.rsplit('\n').next().map_or(0, |last| last.chars().count()) + 1;
            let place = [line, column].map(|number| u64::try_from(number).expect("it is small"));
            let message = format!("invalid type: string \"hunter2\", expected {expected}");
            of_type(&message, &format!("{before}{value}"), Some(place.into()), &[])
                .expect("it is of a type")
        };
        for text in [
            "headers = { X-Api-Key = ^[\"hunter2\"] }",
            "[[spec.checks]]\n[spec.checks.headers]\nAccept = \"x\"\nX-Api-Key = ^[\"hunter2\"]",
            "headers.X-Api-Key = ^[\"hunter2\"]",
            "checks:\n  - headers:\n      Accept: x\n\n      X-Api-Key: ^[hunter2]\n",
            "{\n  \"headers\": {\n    \"X-Api-Key\": ^[\"hunter2\"]\n  }\n}",
            "send: ^[hunter2]",
            "tls: { client_pem: ^[hunter2] }",
            "cookie_secrets = [\n\"x\",\n^[\"hunter2\"],\n]",
            "path: ^[\"/?token=hunter2\"]",
            "spec:\n  url: ^[\"https://hooks.example/hunter2\"]",
            "spec: { type: webhook, secrets: ^[[hunter2]] }",
        ] {
            let told = told(text, "a string");
            assert!(!told.contains("hunter2"), "{text}: {told}");
            assert!(told.ends_with("expected a quoted string, found a value that may be secret"));
        }
        let as_text = told("headers = ^\"X-Api-Key: hunter2\"", "a map");
        assert!(!as_text.contains("hunter2"), "{as_text}");
        let beside = "checks:\n  - headers:\n      Accept: x\n    name: ^[hunter2]";
        assert!(told(beside, "a string").ends_with("found [hunter2]"));
        let table = "[a.headers]\nb = 1\n[c]\nname = ^[\"hunter2\"]";
        assert!(told(table, "a string").ends_with("found [\"hunter2\"]"));
    }
}
