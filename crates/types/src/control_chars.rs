//! Control characters that change how text is displayed.

/// Returns `true` for a character that changes the direction of the text after it.
///
/// A line with one shows other text than it holds.
pub fn changes_direction(sign: char) -> bool {
    matches!(sign, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
