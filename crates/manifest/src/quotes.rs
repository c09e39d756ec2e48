//! Finds the typographic quotes that word processors put around values.

/// Quotes with which a word processor begins a text.
const OPENING_QUOTES: [char; 5] = ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{201a}'];

/// What stands before such a quote.
const CHARS_BEFORE_QUOTE: [char; 4] = [' ', '\t', '[', '{'];

/// The first value in quotes that a word processor made, with its line and column; comments begin with `comment`.
pub(crate) fn in_typographic_quotes(text: &str, comment: u8) -> Option<((u64, u64), String)> {
    let closes = |text: &str| text.ends_with(['\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}']);
    text.lines().zip(1..).find_map(|(line, number)| {
        let line = without_comment(line, char::from(comment)).trim_end();
        let line = line.trim_end_matches([']', '}', ',', ' ']);
        let value = &line[opening(line)?..];
        let is_whole = closes(value) && value.chars().count() > 1;
        // Within other quotes they are text.
        let before = &line[..line.len() - value.len()];
        let plain = is_outside_quotes(before);
        let column = 1 + u64::try_from(before.chars().count()).unwrap_or_default();
        (is_whole && plain).then(|| ((number, column), value.to_owned()))
    })
}

/// Whether what follows this start of a line stands outside plain quotes.
pub(crate) fn is_outside_quotes(before: &str) -> bool {
    ['"', '\''].iter().all(|quote| before.matches(*quote).count().is_multiple_of(2))
}

/// The line up to its comment; what stands in typographic quotes begins none.
fn without_comment(line: &str, comment: char) -> &str {
    let mut read = 0;
    for (at, _) in line.match_indices(comment) {
        while read <= at {
            match quoted(&line[read..]) {
                Some((start, end)) if read + start < at => read += end,
                _ => return &line[..at],
            }
        }
    }
    line
}

/// Start and end of the first text that begins and ends with typographic quotes.
fn quoted(text: &str) -> Option<(usize, usize)> {
    let start = opening(text)?;
    let mut rest = text[start..].char_indices();
    let closing = match rest.next()?.1 {
        '\u{2018}' | '\u{201a}' => ['\u{2018}', '\u{2019}'],
        _ => ['\u{201c}', '\u{201d}'],
    };
    let (end, quote) = rest.find(|(_, one)| closing.contains(one))?;
    Some((start, start + end + quote.len_utf8()))
}

/// Where the first value in typographic quotes begins.
fn opening(text: &str) -> Option<usize> {
    let mut quotes = text.match_indices(OPENING_QUOTES).map(|(at, _)| at);
    quotes.find(|at| text[..*at].ends_with(CHARS_BEFORE_QUOTE))
}

/// Returns `true` if a manifest is refused because a value is in typographic quotes.
pub fn has_typographic_quotes(text: &str) -> bool {
    in_typographic_quotes(text, b'#').is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_in_typographic_quotes_are_found() {
        let found = |text| in_typographic_quotes(text, b'#').map(|(place, _)| place);
        assert_eq!(found("a: 1\nb: { c: \u{201c}ok\u{201d} }"), Some((2, 9)));
        assert_eq!(found("txt: [\u{201c}a b\u{201d}]"), Some((1, 7)));
        assert_eq!(found("{ name: \"@\", data: 0 issue \u{201c}ca.test\u{201d} }"), Some((1, 28)));
        assert_eq!(found("txt: \u{2018}a b\u{2019}"), Some((1, 6)));
        assert_eq!(found("txt: \u{201c}a #1, b#2\u{201d} # ours"), Some((1, 6)));
        for text in [
            "a: \"say \u{201c}hi\u{201d}\"",
            "# \u{201c}a\u{201d}",
            "a: he said \u{201c}hi\u{201d} to them",
            "a: he said \u{201c}hi\u{201d} to them # \u{201c}b\u{201d}",
            "a: \u{201c}b # not \u{2018}c\u{2019}",
            "a: b",
        ] {
            assert_eq!(found(text), None, "{text}");
        }
    }
}
