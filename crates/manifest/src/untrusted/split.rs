//! Finds the documents of a YAML or JSON text, so that each can be parsed alone.

use std::ops::Range;

use serde::de::IgnoredAny;

/// Returns the byte range of each document, or `None` if they cannot be separated.
pub(super) fn document_ranges(text: &str) -> Option<Vec<Range<usize>>> {
    if text.trim_start().starts_with('[') {
        return json_element_ranges(text);
    }
    let mut ranges = Vec::new();
    let mut start = 0;
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        // A directive belongs to the document after the next marker.
        if line.starts_with('%') {
            return None;
        }
        if line.strip_prefix("---").is_some_and(|rest| rest.starts_with([' ', '\t', '\r', '\n'])) {
            ranges.push(start..offset);
            start = offset;
        }
        offset += line.len();
    }
    ranges.push(start..offset);
    Some(ranges)
}

fn json_element_ranges(text: &str) -> Option<Vec<Range<usize>>> {
    let mut ranges = Vec::new();
    let mut rest = text.trim_start().strip_prefix('[')?;
    loop {
        let start = text.len() - rest.len();
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let end = start + values.byte_offset();
        ranges.push(start..end);
        match text[end..].trim_start().strip_prefix(',') {
            Some(next) => rest = next,
            None => return (text[end..].trim() == "]").then_some(ranges),
        }
    }
}

/// Returns a part of a text after enough white space to keep its line and column.
pub(super) fn pad_to_source_position(text: &str, range: Range<usize>) -> String {
    let before = &text[..range.start];
    let lines = before.matches('\n').count();
    let columns = before.chars().rev().take_while(|character| *character != '\n').count();
    format!("{}{}{}", "\n".repeat(lines), " ".repeat(columns), &text[range])
}
