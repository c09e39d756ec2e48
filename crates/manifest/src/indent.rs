//! Keys of YAML that are indented otherwise than their neighbours. To the parser such a line ends what stands above it, so it may
//! first miss a key that is there.

use serde::de::IgnoredAny;

use super::{KEYS, LARGE_TEXT, from_yaml, parse_errors};

/// Where in a text: line and column, from 1.
type Position = (u64, u64);

/// The line whose indentation explains an error, `message` in the parser's words, and what is wrong with it.
pub(super) fn misplaced(text: &str, message: &str) -> Option<(Position, String)> {
    // The parser names an unknown key or value well enough, so a large text is not read again.
    let is_clear = text.len() >= LARGE_TEXT && message.starts_with("unknown ");
    if is_clear || parse_errors::has_odd_line(text) {
        return None;
    }
    match from_yaml::<IgnoredAny>(text) {
        Err((place, _)) => between(text, place?.0),
        Ok(_) => {
            let missing = message.strip_prefix("missing field `")?.strip_suffix('`')?;
            at_the_margin(text, missing)
        }
    }
}

/// Like [`misplaced`], for a syntax error in a known line.
pub(super) fn find_indent_error_at_line(text: &str, line: u64) -> Option<(Position, String)> {
    between(text, line).filter(|_| !parse_errors::has_odd_line(text))
}

/// The columns, from 0, at which the elements and the key of a line begin; none of a comment.
fn columns(line: &str) -> Vec<usize> {
    let (mut columns, mut rest) = (Vec::new(), line);
    loop {
        let content = rest.trim_start_matches(' ');
        if content.trim_end().is_empty() || content.starts_with('#') {
            return columns;
        }
        columns.push(line.len() - content.len());
        match content.strip_prefix("- ") {
            Some(element) => rest = element,
            None => return columns,
        }
    }
}

/// Whether the next line belongs to the value that this one begins.
fn is_open(line: &str) -> bool {
    let is_block = line.trim_end_matches(['-', '+']).ends_with(['|', '>']);
    is_block || line.ends_with(['[', '{', ','])
}

/// What is wrong with a line that begins where none of those above it do; `None` where it fits.
fn between(text: &str, number: u64) -> Option<(Position, String)> {
    let place = usize::try_from(number).ok()?.checked_sub(1)?;
    let start: usize = text.split_inclusive('\n').take(place).map(str::len).sum();
    let line = text[start..].lines().next()?;
    let own = *columns(line).first()?;
    let above = text[..start].lines().rev().take_while(|line| !line.starts_with("---"));
    let mut above = above.filter(|line| !columns(line).is_empty()).peekable();
    let before = above.peek()?.split(" #").next().unwrap_or_default().trim_end();
    // Those that this line may go on with, the innermost first.
    let mut open: Vec<usize> = Vec::new();
    for column in above.flat_map(|line| columns(line).into_iter().rev()) {
        if open.last().is_none_or(|last| column < *last) {
            open.push(column);
        }
    }
    let is_inner = open.first().is_some_and(|innermost| own > *innermost);
    if is_open(before) || open.contains(&own) || is_inner && before.ends_with([':', '-']) {
        return None;
    }
    let inner = open.iter().rev().find(|column| **column > own);
    let outer = open.iter().find(|column| **column < own);
    let around: Vec<String> =
        inner.into_iter().chain(outer).map(|column| (column + 1).to_string()).collect();
    let key = line.trim_start_matches([' ', '-']).split([':', ' ']).next().unwrap_or_default();
    let column = u64::try_from(own).ok()? + 1;
    let text = format!(
        "{key} starts in column {column}, and its siblings in column {}: indent it like the keys \
         that it belongs with",
        around.join(" or ")
    );
    Some(((number, column), text))
}

/// Where a key stands that the parser misses, if that is where only the keys of a document do.
fn at_the_margin(text: &str, missing: &str) -> Option<(Position, String)> {
    let is_it = |line: &str| {
        line.strip_prefix(missing).is_some_and(|rest| rest.trim_start().starts_with(':'))
    };
    let (number, _) = (1..).zip(text.lines()).find(|(_, line)| is_it(line))?;
    let text = format!("{missing} is not indented: indent it below the key that it belongs to");
    (!KEYS.contains(&missing)).then_some(((number, 1), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BINDING: &str = "apiVersion: holdfast/v1\nkind: Binding\nmetadata: { name: b }\nspec:\n  role: admin\n  \
                           subjects: [\"user:x\"]\n";

    fn told(text: &str) -> (Option<Position>, String) {
        let error = misplaced(text, "missing field `subjects`");
        error.map_or((None, String::new()), |(place, text)| (Some(place), text))
    }

    #[test]
    fn a_line_between_its_neighbours_is_found() {
        let (place, text) = told(&BINDING.replace("  subjects", " subjects"));
        assert_eq!(place, Some((6, 2)));
        let expected = "subjects starts in column 2, and its siblings in column 3 or 1";
        assert!(text.starts_with(expected), "{text}");
        let (place, text) = told(&BINDING.replace("  subjects", "   subjects"));
        assert_eq!(place, Some((6, 4)));
        assert!(text.contains("its siblings in column 3:"), "{text}");
        let list = "a:\n  - b: 1\n    c: 2\n   d: 3\n";
        assert_eq!(told(list).0, Some((4, 4)));
    }

    #[test]
    fn a_key_at_the_left_margin_is_found() {
        let (place, text) = told(&BINDING.replace("  subjects", "subjects"));
        assert_eq!(place, Some((6, 1)));
        assert!(text.starts_with("subjects is not indented"), "{text}");
    }

    #[test]
    fn what_is_wrong_for_another_reason_is_no_matter_of_indentation() {
        for text in [
            BINDING.replace("  subjects: [\"user:x\"]\n", ""),
            BINDING.replace("role: admin", "role"),
            BINDING.replace("[\"user:x\"]", "[\n      user:x"),
            BINDING.replace("  subjects", "\tsubjects"),
        ] {
            assert_eq!(told(&text).0, None, "{text}");
        }
    }
}
