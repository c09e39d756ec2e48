//! Bidirectional controls in the text of users, which could make a report show other words than it holds.

use holdfast_types::control_chars::changes_direction;

/// Replaces each control by U+FFFD. The number of characters stays, so tables remain aligned.
pub(crate) fn undirected(text: &str) -> String {
    text.replace(changes_direction, "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use crate::{first_difference, markdown_text};

    #[test]
    fn controls_are_replaced_and_older_reports_still_verify() {
        let older = "a\u{202e}b\u{2066}c";
        assert_eq!(markdown_text(older), "a\u{fffd}b\u{fffd}c");
        assert_eq!(first_difference(older, &markdown_text(older)), None);
        assert!(first_difference(older, "abc").is_some(), "an added control is a change");
    }
}
