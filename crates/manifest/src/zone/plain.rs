//! Reads the records of a large zone where they are written plainly, much faster than the parser of YAML.
//!
//! ```text
//! records:
//!   - { name: www, type: A, data: 192.0.2.1 } ─▶ read here
//!   - { name: www, type: TXT, data: "a b" }   ─▶ left in the text for the parser
//! ```
//!
//! A plain value has no quotes and no blanks, and YAML takes it for a text. Whatever is written otherwise is left to the
//! parser, in its order. If that refuses the rest, it reads the whole text, so that its error has the right place.

use std::net::Ipv6Addr;

use super::{RecordForm, Span, Texts};
use crate::duration;
use crate::quotes::is_outside_quotes;

/// What some versions of YAML take for a truth value, a number or nothing.
const WORDS: [&str; 12] =
    ["null", "true", "false", "yes", "no", "on", "off", "y", "n", "inf", "infinity", "nan"];
/// The key, at the end of its line.
const KEY: &str = " records:\n";

/// The records of a zone in their order; `None` stands for one that the parser reads.
pub(crate) struct PreparsedRecords(Vec<Option<RecordForm>>);

impl PreparsedRecords {
    /// Takes the plain records out of a text. Returns also the text that is left; `None` if it may mean something else.
    pub(crate) fn take(text: &str) -> Option<(Self, String)> {
        let (before, list) = text.split_once(KEY)?;
        let margin = indent(list);
        if text.contains("\n---") || column_in_spec(before).is_none_or(|key| margin < key) {
            return None;
        }
        let item = format!("{}- ", &list[..margin]);
        let (mut records, mut left, mut read) = (Vec::new(), String::new(), 0);
        while let Some(rest) = list[read..].strip_prefix(&item) {
            let length = length_of_item(rest, margin);
            let record = plain(&rest[..length], margin + 2);
            let end = read + item.len() + length;
            if record.is_none() {
                left.push_str(&list[read..end]);
            }
            records.push(record);
            read = end;
        }
        let key = if left.is_empty() { " records: []\n" } else { KEY };
        let left = [before, key, left.as_str(), &list[read..]].concat();
        (!records.is_empty()).then_some((Self(records), left))
    }

    /// All records of the zone, with those that the parser read. `None` if these are too few.
    pub(super) fn with(self, parsed: Vec<RecordForm>) -> Option<Vec<RecordForm>> {
        let mut parsed = parsed.into_iter();
        let all = self.0.into_iter().map(|record| record.or_else(|| parsed.next()));
        let mut all = all.collect::<Option<Vec<_>>>()?;
        all.extend(parsed);
        Some(all)
    }
}

fn indent(text: &str) -> usize {
    text.len() - text.trim_start_matches(' ').len()
}

/// The column of a key that follows this text and one blank. `None` if it may not belong to `spec`.
fn column_in_spec(text: &str) -> Option<usize> {
    let (above, margin) = text.rsplit_once('\n')?;
    let mut keys = above.lines().filter(|line| !line.is_empty() && !line.starts_with([' ', '#']));
    let count = |one: char| above.matches(one).count();
    let belongs = keys.next_back() == Some("spec:")
        && margin.bytes().all(|byte| byte == b' ')
        && is_outside_quotes(above)
        && !above.contains(['|', '>'])
        && (count('{'), count('[')) == (count('}'), count(']'));
    belongs.then_some(margin.len() + 1)
}

/// The length of a list's element whose dash has this margin, with the blank lines and comments behind it.
fn length_of_item(text: &str, margin: usize) -> usize {
    let mut length = 0;
    for line in text.split_inclusive('\n') {
        let is_silent = || line.trim_start().is_empty() || line.trim_start().starts_with('#');
        if length > 0 && indent(line) <= margin && !is_silent() {
            break;
        }
        length += line.len();
    }
    length
}

/// The record of a list's element, whose further lines begin after `margin`. `None` if it is not written plainly.
fn plain(item: &str, margin: usize) -> Option<RecordForm> {
    let item = item.trim_end();
    let flow = item.strip_prefix("{ ").and_then(|item| item.strip_suffix(" }"));
    let separator = match flow {
        Some(_) => ", ".to_owned(),
        None => format!("\n{}", " ".repeat(margin)),
    };
    let (mut name, mut ttl, mut kind, mut data) = (None, None, None, None);
    for pair in flow.unwrap_or(item).split(&separator) {
        let (key, value) = pair.split_once(": ")?;
        let place = match key {
            "name" => &mut name,
            "ttl" => &mut ttl,
            "type" => &mut kind,
            "data" => &mut data,
            _ => return None,
        };
        let is_first = place.replace(value).is_none();
        if !is_first || key != "ttl" && !is_text(value) {
            return None;
        }
    }
    let ttl = match ttl {
        Some(ttl) => Some(Span(duration::parse(ttl).ok()?)),
        None => None,
    };
    let data = Texts::One(data?.to_owned());
    Some(RecordForm { name: name?.to_owned(), ttl, kind: kind?.to_owned(), data })
}

/// Whether YAML takes a value for a text, and for this very one.
fn is_text(value: &str) -> bool {
    let is_usual = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    if !value.bytes().all(is_usual) {
        let begins = value.starts_with(|first: char| first.is_ascii_alphanumeric());
        let is_address = begins && value.contains("::") && !value.ends_with(':');
        return is_address && value.parse::<Ipv6Addr>().is_ok();
    }
    match value.bytes().next() {
        // No number has two dots.
        Some(b'0'..=b'9') => value.matches('.').count() > 1,
        Some(b'.' | b'-') | None => false,
        Some(_) => !WORDS.iter().any(|word| word.eq_ignore_ascii_case(value)),
    }
}

#[cfg(test)]
mod tests {

    use crate::{Document, Manifest, NoFiles, read_plain_zone, read_yaml};

    const HEAD: &str = "apiVersion: holdfast/v1\nkind: Zone\nmetadata: { name: example.test }\n\
        spec:\n  name_servers: [{ name: ns1, addresses: [\"192.0.2.53\"] }]\n  records:\n";

    /// Records as they stand behind a dash.
    const RECORDS: [&str; 9] = [
        "{ name: www, type: A, data: 192.0.2.1 }",
        "{ name: www, type: TXT, data: \"a, b: c\" }",
        "name: mail.example.test\n  ttl: 1h30m\n  type: AAAA\n  data: 2001:db8::1\n",
        "name: text\n  type: TXT\n  data: |\n    - { name: x, type: A, data: 192.0.2.9 }",
        "{ data: mail, type: CNAME, ttl: 5m, name: _a._b }\n\n# Comments and blank lines.",
        "{ name: 4.3.2.1, type: PTR, data: www.example.test. }",
        "{ name: \"no\", type: A, data: 192.0.2.3 } # quoted",
        "{ name: mx, type: MX, data: 10 mail }",
        "{ name: last, type: A, data: 192.0.2.4 }",
    ];

    fn zone(document: Document) -> Manifest {
        document.into_manifests(1, &NoFiles).expect("possible").remove(0)
    }

    #[test]
    fn a_zone_is_the_same_whoever_reads_its_records() {
        for margin in ["\n  ", "\n    "] {
            let records = RECORDS.map(|record| format!("- {record}").replace('\n', margin));
            let list = format!("{}{}", &margin[1..], records.join(margin));
            for tail in ["", "\n", "\n  ttl: 10m\n", "\n# The end.\n", "\n\n  updates: []\n"] {
                let text = format!("{HEAD}{list}{tail}");
                let read = read_plain_zone(&text).map(zone).expect("some are plain");
                let documents: Vec<Document> = read_yaml(&text).expect("it is right");
                let expected: Vec<Manifest> = documents.into_iter().map(zone).collect();
                assert_eq!(vec![read], expected, "{text}");
            }
        }
    }

    #[test]
    fn what_may_mean_something_else_is_left_to_the_parser() {
        let record = "    - { name: www, type: A, data: 192.0.2.1 }\n";
        let right = format!("{HEAD}{record}{record}");
        assert!(read_plain_zone(&right).is_some());
        for (from, to) in [
            // A mistake, which the parser explains.
            ("type: A,", "typ: A,"),
            ("type: A,", "type: A, type: A,"),
            (" }\n    - ", " \n    - "),
            ("  records:", "  records: []\n  records:"),
            // Records of something else, or of one of several zones.
            ("spec:", "spec:\n  other:"),
            ("spec:", "spec:\nother:"),
            ("spec:", "spec: |"),
            ("192.0.2.1 }\n", "192.0.2.1 }\n---\n"),
            ("kind: Zone", "kind: Service"),
        ] {
            let text = right.replacen(from, to, 1);
            assert_ne!(text, right);
            assert!(read_plain_zone(&text).is_none(), "{text}");
        }
    }
}
