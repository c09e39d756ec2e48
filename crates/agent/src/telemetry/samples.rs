//! Reads this agent's own page of metrics, and adds up series whose labels are not wanted.

use std::collections::HashMap;
use std::fmt::Write as _;

/// One line with a value.
#[derive(Debug)]
pub(super) struct Sample<'a> {
    pub(super) name: &'a str,
    /// Names and values, with the escapes of the page.
    pub(super) labels: Vec<(&'a str, &'a str)>,
    pub(super) value: f64,
}

impl<'a> Sample<'a> {
    /// Reads a line; `None` for a comment.
    pub(super) fn read(line: &'a str) -> Option<Self> {
        let (series, value) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
        let (name, mut rest) = series.split_once('{').unwrap_or((series, ""));
        let mut labels = Vec::new();
        while let Some((label, after)) = rest.split_once("=\"") {
            let mut is_escaped = false;
            let end = after.find(|letter: char| {
                let ends = letter == '"' && !is_escaped;
                is_escaped = letter == '\\' && !is_escaped;
                ends
            })?;
            labels.push((label.trim_start_matches(','), &after[..end]));
            rest = &after[end + 1..];
        }
        Some(Self { name, labels, value: value.parse().ok()? })
    }
}

/// Returns the name of a metric, and the rest of its comment of this kind, such as `# TYPE `.
pub(super) fn comment<'a>(metric: &'a str, kind: &str) -> Option<(&'a str, &'a str)> {
    metric.lines().take(2).find_map(|line| line.strip_prefix(kind)?.split_once(' '))
}

/// Returns a text without the escapes of the page.
pub(super) fn unescaped(text: &str) -> String {
    let parts = text.split("\\\\").map(|part| part.replace("\\n", "\n").replace("\\\"", "\""));
    parts.collect::<Vec<_>>().join("\\")
}

/// Returns a page whose counters and histograms have only the labels that are kept.
///
/// Gauges and summaries stay as they are, because their sums mean nothing.
pub(super) fn added_up(page: &str, keeps: impl Fn(&str) -> bool) -> String {
    let mut short = String::with_capacity(page.len());
    for metric in page.split_terminator("\n\n") {
        if !matches!(comment(metric, "# TYPE "), Some((_, "counter" | "histogram"))) {
            short.extend([metric, "\n\n"]);
            continue;
        }
        short.extend(metric.split_inclusive('\n').filter(|line| line.starts_with('#')));
        // Buckets keep their order.
        let (mut sums, mut places) = (Vec::<(String, f64)>::new(), HashMap::new());
        for Sample { name, mut labels, value } in metric.lines().filter_map(Sample::read) {
            labels.retain(|(label, _)| *label == "le" || keeps(label));
            let labels = Vec::from_iter(labels.iter().map(|(it, text)| format!("{it}=\"{text}\"")));
            let series = match labels.is_empty() {
                true => name.to_owned(),
                false => format!("{name}{{{}}}", labels.join(",")),
            };
            let place = *places.entry(series.clone()).or_insert(sums.len());
            match sums.get_mut(place) {
                Some((_, sum)) => *sum += value,
                None => sums.push((series, value)),
            }
        }
        for (series, sum) in sums {
            // Writing to a String cannot fail.
            let _ = writeln!(short, "{series} {sum}");
        }
        short.push('\n');
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_label_is_no_label() {
        let sample = Sample::read(r#"m{team="a\",b=\"} \\",path="\\n\n"} 2.5"#).expect("a sample");
        let labels = Vec::from_iter(sample.labels.iter().map(|(it, text)| (*it, unescaped(text))));
        assert_eq!(labels, [("team", "a\",b=\"} \\".to_owned()), ("path", "\\n\n".to_owned())]);
        assert_eq!((sample.name, sample.value), ("m", 2.5));
    }
}
