//! Text of people in CSV: it stays one cell, and no spreadsheet computes it.

/// Whether a spreadsheet would take a text for a formula. Numbers are none, also with a unit, such as `-2.5s`.
fn computes(text: &str) -> bool {
    let mut characters = text.chars();
    // East Asian keyboards have wide signs too, and spreadsheets take both.
    let begins = match characters.next() {
        Some('=' | '@' | '＝' | '＠') => true,
        Some('+' | '-' | '＋' | '－') => !is_number(characters.as_str()),
        _ => false,
    };
    begins && !characters.as_str().is_empty()
}

/// Whether a text is a number, maybe with units, such as `1e-5`, `3m20s!` or the telephone number `49 30 1234`.
fn is_number(text: &str) -> bool {
    let is_plain = |one: char| one.is_alphanumeric() || matches!(one, '.' | ',' | ' ' | '%');
    text.starts_with(|first: char| first.is_ascii_digit() || first == '.')
        && (text.trim_end_matches('!').chars().all(is_plain) || text.parse::<f64>().is_ok())
}

/// A text with an apostrophe before each part that spreadsheets would compute. Some split cells at semicolons.
fn guarded(text: &str) -> String {
    let mut guarded = String::with_capacity(text.len());
    for (place, part) in text.split(';').enumerate() {
        let mut begin = part;
        if place > 0 {
            guarded.push(';');
            // A cell that begins here may be in quotes.
            begin = part.trim_start_matches('"');
        }
        if computes(begin) {
            guarded.push('\'');
        }
        guarded.push_str(part);
    }
    guarded
}

/// A value as it stands in CSV.
pub fn csv_text(text: &str) -> String {
    let text = guarded(text);
    if text.contains([',', '"', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}
