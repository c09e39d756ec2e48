//! Text of people in Markdown: it stays text, whatever it contains.

/// Characters with a meaning in Markdown or HTML.
const MEANING: &str = r"\`*_[]<>#|~&!$@";

/// A text in one line, in which no character has a meaning for Markdown or HTML.
///
/// So it is no heading, list, link, picture, table cell or tag, even alone at the start of a line.
pub fn markdown_text(text: &str) -> String {
    let text = text.trim();
    let marker = marker(text);
    let mut plain = String::with_capacity(text.len());
    for (place, one) in text.char_indices() {
        let has_meaning = MEANING.contains(one) || marker == Some(place);
        if has_meaning || is_in_address(text, place) {
            plain.push('\\');
        }
        plain.push(if one.is_control() { ' ' } else { one });
    }
    super::undirected(&plain)
}

/// The place of the character that makes the text a list, a line or a heading.
fn marker(text: &str) -> Option<usize> {
    if text.starts_with(['-', '+', '=']) {
        return Some(0);
    }
    let rest = text.trim_start_matches(|one: char| one.is_ascii_digit());
    let place = text.len() - rest.len();
    let after = rest.strip_prefix(['.', ')']).filter(|_| place > 0)?;
    let is_marker = after.is_empty() || after.starts_with(char::is_whitespace);
    is_marker.then_some(place)
}

/// Whether a character makes a link of the address around it: `https://…` or `www.…`.
fn is_in_address(text: &str, place: usize) -> bool {
    let (before, after) = text.split_at(place);
    let follows_www = || {
        let start = before.len().saturating_sub("www".len());
        before.as_bytes()[start..].eq_ignore_ascii_case(b"www")
    };
    after.starts_with("://") || after.starts_with('.') && follows_www()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_of_people_stays_text() {
        for (text, expected) in [
            ("see <script>", r"see \<script\>"),
            ("# a heading", r"\# a heading"),
            ("a | cell", r"a \| cell"),
            ("[click](x)", r"\[click\](x)"),
            (r"\[x", r"\\\[x"),
            ("https://a.test www.b.test WWW.c", r"https\://a.test www\.b.test WWW\.c"),
            ("- a list", r"\- a list"),
            ("===", r"\==="),
            ("12. a list", r"12\. a list"),
            ("3) a list", r"3\) a list"),
            ("4.0s after", "4.0s after"),
            ("14:01 db-3 = full.", "14:01 db-3 = full."),
            ("    code", "code"),
            ("a\n# b", r"a \# b"),
            ("ist über 90 °C", "ist über 90 °C"),
        ] {
            assert_eq!(markdown_text(text), expected, "{text}");
        }
    }
}
