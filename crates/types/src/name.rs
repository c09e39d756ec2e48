//! Domain names: in lower case, without the final dot, and in the DNS's canonical order.
//!
//! A label may hold any byte. Letters, digits, `-`, `_` and `*` are written as they are, and all
//! others as `\DDD`, so each name has one text. People see and may write
//! `0/25.2.0.192.in-addr.arpa`.
//!
//! The order compares labels from the right (RFC 4034, 6.1). So everything below a name follows it
//! directly in a sorted map, and one look at its successor shows whether a name is an empty
//! non-terminal.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::{self, Write as _};
use core::hash::{Hash, Hasher};
use core::str::FromStr;

use serde::{Deserialize, Serialize, Serializer};

use crate::id::{NameError, name_error};

/// Longest name on the wire, in bytes.
pub(crate) const MAX_LENGTH: usize = 255;
/// Bytes that are written as they are, besides letters and digits.
const PLAIN: &[u8] = b"-_*";
/// Printable characters that are mostly a mistake in a name.
///
/// They come from web or mail addresses, or from quoted or commented text.
const DOUBTFUL: &[u8] = b"\"();@:$\\.";
/// Stored type name of a name that needs `BINARY_LABELS`.
pub(crate) const UNUSUAL: &str = "UnusualName";

/// A fully qualified domain name in lower case, without the final dot.
///
/// The root is the empty text, and is shown as `.`.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub struct DnsName(Arc<str>);

impl Serialize for DnsName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = if self.0.is_empty() { "." } else { &self.0 };
        match self.is_unusual() {
            true => serializer.serialize_newtype_struct(UNUSUAL, text),
            false => serializer.serialize_str(text),
        }
    }
}

impl DnsName {
    /// Parses a name as people write it, with escapes (`\DDD`, `\.`); `.` is the root.
    ///
    /// Labels have 1 to 63 bytes, and the name at most 255 bytes on the wire. Case is folded, and a
    /// final dot is dropped. Errors: anything else.
    pub fn new(text: &str) -> Result<Self, NameError> {
        if text == "." {
            return Ok(Self::root());
        }
        normal(text.as_bytes())
            .map(|normal| Self(normal.into()))
            .map_err(|why| name_error("domain name", text, why))
    }

    /// Parses the name of a host or service, which other programs must accept too.
    ///
    /// Errors: as for [`DnsName::new`], or it has other bytes than letters, digits, `-` and `_`, or
    /// a wildcard in the middle.
    pub fn host(text: &str) -> Result<Self, NameError> {
        let name = Self::new(text)?;
        let why = "labels may hold a-z, 0-9, '-' and '_'";
        if name.is_unusual() { Err(name_error("domain name", text, why)) } else { Ok(name) }
    }

    /// Creates a name from labels in wire format.
    ///
    /// The labels must have a valid length each, and `length` together.
    pub fn of_labels<'a>(length: usize, labels: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut text = String::with_capacity(length);
        for label in labels {
            if !text.is_empty() {
                text.push('.');
            }
            label.iter().for_each(|byte| push(*byte, &mut text));
        }
        Self(text.into())
    }

    /// Returns `true` if the name has bytes that no host has, or a literal asterisk.
    pub fn is_unusual(&self) -> bool {
        let rest = self.0.strip_prefix('*').filter(|rest| rest.is_empty() || rest.starts_with('.'));
        rest.unwrap_or(&self.0).bytes().any(|byte| matches!(byte, b'\\' | b'*'))
    }

    /// Returns `true` if the name is a wildcard.
    pub fn is_wildcard(&self) -> bool {
        &*self.0 == "*" || self.0.starts_with("*.")
    }

    /// Takes a text that is already in the form of names, such as one of other names' labels.
    ///
    /// It may be too long for a name.
    pub fn from_query(lower: String) -> Self {
        Self(lower.into())
    }

    /// Returns the root.
    ///
    /// As a target, it means "none" or "the owner itself", depending on the record type.
    pub fn root() -> Self {
        Self("".into())
    }

    /// Returns `true` if this is the root.
    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a number that sorts names within `apex` by the first eight bytes of the label next
    /// to it.
    ///
    /// Comparing it before the names makes sorting many of them cheap.
    pub(crate) fn order_within(&self, apex: &Self) -> u64 {
        let below = self.0.len().saturating_sub(apex.0.len() + 1);
        let label = self.0.as_bytes()[..below].rsplit(|byte| *byte == b'.').next();
        let mut first = [0; 8];
        let bytes = label.into_iter().flat_map(bytes_of);
        first.iter_mut().zip(bytes).for_each(|(to, byte)| *to = byte);
        u64::from_be_bytes(first)
    }

    /// Returns the length of the uncompressed name on the wire.
    ///
    /// An escape (`\046`) counts as the byte that it means.
    pub fn wire_len(&self) -> usize {
        let escapes = self.0.bytes().filter(|byte| *byte == b'\\').count();
        if self.0.is_empty() { 1 } else { self.0.len() + 2 - 3 * escapes }
    }

    /// Returns the name in wire format, including the root.
    pub fn to_wire(&self) -> Vec<u8> {
        let mut wire = Vec::with_capacity(self.0.len() + 2);
        for label in self.0.split('.').filter(|label| !label.is_empty()) {
            let at = wire.len();
            wire.push(0);
            match label.contains('\\') {
                true => wire.extend(bytes_of(label.as_bytes())),
                false => wire.extend_from_slice(label.as_bytes()),
            }
            // Labels have at most 63 bytes.
            wire[at] = (wire.len() - at - 1) as u8;
        }
        wire.push(0);
        wire
    }

    /// Returns the name as text, without the final dot.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns `true` if this name is `other` or below it.
    pub fn is_within(&self, other: &Self) -> bool {
        match self.0.strip_suffix(&*other.0) {
            Some("") => true,
            Some(rest) => other.0.is_empty() || rest.ends_with('.'),
            None => false,
        }
    }

    /// Returns the name without its first label; `None` for the root.
    pub fn parent(&self) -> Option<Self> {
        if self.0.is_empty() {
            return None;
        }
        Some(Self(self.0.split_once('.').map_or("", |(_, rest)| rest).into()))
    }

    /// Returns this name with `label` before it. Errors: the result is too long, or the label is
    /// invalid.
    pub fn child(&self, label: &str) -> Result<Self, NameError> {
        let length = label.len() + 1 + self.0.len();
        let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        let is_plain = (1..=63).contains(&label.len()) && label.bytes().all(plain);
        // The rest was checked when this name was made.
        if is_plain && !self.0.is_empty() && length + 2 <= MAX_LENGTH {
            let mut text = [b'.'; MAX_LENGTH];
            text[..label.len()].copy_from_slice(label.as_bytes());
            text[label.len() + 1..length].copy_from_slice(self.0.as_bytes());
            return Ok(Self(str::from_utf8(&text[..length]).expect("names are ASCII").into()));
        }
        Self::new(&format!("{label}.{}", self.0))
    }
}

/// Returns the one text form of a name that people wrote. Errors: the reason why it is invalid.
fn normal(text: &[u8]) -> Result<String, &'static str> {
    let mut normal = String::with_capacity(text.len());
    let (mut at, mut label, mut length) = (0, 0, 1);
    while let Some(&byte) = text.get(at) {
        at += 1;
        if byte == b'.' {
            if label == 0 {
                return Err("each label must have 1 to 63 characters");
            }
            label = 0;
            if at < text.len() {
                normal.push('.');
            }
            continue;
        }
        let byte = match byte {
            b'\\' => {
                let (byte, taken) = escape(&text[at..])
                    .map_err(|_| "an escaped byte is written as \\046 or \\.")?;
                at += taken;
                byte
            }
            b'!'..=b'~' if !DOUBTFUL.contains(&byte) => byte,
            0x80.. => return Err("it must be written in ASCII, such as xn--bcher-kva.test"),
            _ => {
                return Err(
                    "other characters than a-z, 0-9, '-' and '_' are written as \\DDD, such as \\032",
                );
            }
        };
        length += usize::from(label == 0) + 1;
        label += 1;
        if label > 63 {
            return Err("each label must have 1 to 63 characters");
        }
        push(byte, &mut normal);
    }
    if normal.is_empty() || length > MAX_LENGTH {
        return Err("it must have 1 to 253 characters");
    }
    Ok(normal)
}

/// Adds a byte of a label in its one text form.
fn push(byte: u8, text: &mut String) {
    let lower = byte.to_ascii_lowercase();
    if lower.is_ascii_alphanumeric() || PLAIN.contains(&lower) {
        text.push(char::from(lower));
    } else {
        write!(text, "\\{lower:03}").expect("a String takes any text");
    }
}

/// Returns the bytes that the text of a name, or of a part of it, means.
fn bytes_of(text: &[u8]) -> impl Iterator<Item = u8> {
    let mut at = 0;
    core::iter::from_fn(move || {
        let byte = *text.get(at)?;
        at += 1;
        let (byte, taken) = if byte == b'\\' { escape(&text[at..]).ok()? } else { (byte, 0) };
        at += taken;
        Some(byte)
    })
}

impl PartialEq for DnsName {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        // Successive views share most names, and comparing the pointers reads no text.
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}
impl Eq for DnsName {}
impl Hash for DnsName {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

impl Ord for DnsName {
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) {
            return Ordering::Equal;
        }
        compare(self.0.as_bytes(), other.0.as_bytes())
    }
}

/// Compares label by label from the right, but first skips the common end of both names.
///
/// Names of one zone have most of their bytes in common, and every publication works on maps of
/// names.
fn compare(a: &[u8], b: &[u8]) -> Ordering {
    let common = common_suffix(a, b);
    let (a_rest, b_rest) = (a.len() - common, b.len() - common);
    let ends_label = |name: &[u8], rest: usize| rest == 0 || name[rest - 1] == b'.';
    if common > 0 && ends_label(a, a_rest) && ends_label(b, b_rest) && (a_rest == 0 || b_rest == 0)
    {
        // One lies within the other, or they are equal.
        return a_rest.cmp(&b_rest);
    }
    // The first label from the right that differs may end within the common part.
    let tail = a[a_rest..].iter().position(|byte| *byte == b'.').unwrap_or(common);
    let label = |name: &[u8], rest: usize| {
        let start = name[..rest].iter().rposition(|byte| *byte == b'.').map_or(0, |dot| dot + 1);
        start..rest + tail
    };
    let (a, b) = (&a[label(a, a_rest)], &b[label(b, b_rest)]);
    let same = a.iter().zip(b).take_while(|(x, y)| x == y).count();
    match (a.get(same), b.get(same)) {
        (Some(b'\\'), _) | (_, Some(b'\\')) => bytes_of(&a[same..]).cmp(bytes_of(&b[same..])),
        // Within two escapes, the digits have the order of the bytes.
        (x, y) => x.cmp(&y),
    }
}

/// Returns the number of bytes that two texts have in common at their ends.
///
/// It compares eight bytes at a time.
fn common_suffix(a: &[u8], b: &[u8]) -> usize {
    let (_, a_words) = a.as_rchunks::<8>();
    let (_, b_words) = b.as_rchunks::<8>();
    let words = a_words.iter().rev().zip(b_words.iter().rev());
    let mut common = 0;
    for (x, y) in words {
        let different = u64::from_le_bytes(*x) ^ u64::from_le_bytes(*y);
        if different != 0 {
            // The last byte is the highest one.
            return common + different.leading_zeros() as usize / 8;
        }
        common += 8;
    }
    let rest = a[..a.len() - common].iter().rev().zip(b[..b.len() - common].iter().rev());
    common + rest.take_while(|(x, y)| x == y).count()
}

impl PartialOrd for DnsName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl fmt::Display for DnsName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str(".");
        }
        let mut parts = self.0.split('\\');
        f.write_str(parts.next().unwrap_or_default())?;
        for part in parts {
            let (digits, rest) = part.split_at(3);
            match digits.parse::<u8>() {
                Ok(byte @ b'!'..=b'~') if !DOUBTFUL.contains(&byte) => {
                    f.write_char(char::from(byte))?
                }
                _ => write!(f, "\\{digits}")?,
            }
            f.write_str(rest)?;
        }
        Ok(())
    }
}
impl FromStr for DnsName {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Self, NameError> {
        Self::new(text)
    }
}
impl TryFrom<String> for DnsName {
    type Error = NameError;
    fn try_from(text: String) -> Result<Self, NameError> {
        Self::new(&text)
    }
}
impl From<DnsName> for String {
    fn from(name: DnsName) -> String {
        name.to_string()
    }
}

/// Returns the byte that follows a backslash, and the length of its escape.
pub fn escape(text: &[u8]) -> Result<(u8, usize), String> {
    match text {
        [a, b, c, ..] if [a, b, c].iter().all(|digit| digit.is_ascii_digit()) => {
            let number =
                [a, b, c].iter().fold(0u16, |sum, digit| sum * 10 + u16::from(**digit - b'0'));
            let byte =
                u8::try_from(number).map_err(|_| format!("\\{number} is more than a byte"))?;
            Ok((byte, 3))
        }
        [digit, ..] if digit.is_ascii_digit() => {
            Err("a backslash and digits are a byte in three digits, such as \\046".to_string())
        }
        [byte, ..] => Ok((*byte, 1)),
        [] => Err("a backslash stands at the end".to_string()),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn name(text: &str) -> DnsName {
        DnsName::new(text).expect("valid")
    }

    #[test]
    fn folds_case_and_the_final_dot() {
        assert_eq!(name("Shop.Example.TEST."), name("shop.example.test"));
    }

    #[test]
    fn within_is_by_whole_labels() {
        assert!(name("a.example.test").is_within(&name("example.test")));
        assert!(name("example.test").is_within(&name("example.test")));
        assert!(!name("badexample.test").is_within(&name("example.test")));
    }

    #[test]
    fn what_is_below_a_name_follows_it() {
        let mut names = [name("z.test"), name("b.a.test"), name("a.test"), name("ab.test")];
        names.sort();
        assert_eq!(names, [name("a.test"), name("b.a.test"), name("ab.test"), name("z.test")]);
    }

    #[test]
    fn the_order_is_that_of_the_labels_from_the_right() {
        let labels = ["a", "b", "ab", "ba", "a-b", "bb", "aab", "eight-aab", "eighteightb"];
        let mut names: Vec<String> = labels.iter().map(|label| String::from(*label)).collect();
        for depth in 0..2 {
            let below: Vec<String> = names
                .iter()
                .filter(|name| name.matches('.').count() == depth)
                .flat_map(|name| labels.iter().map(move |label| alloc::format!("{label}.{name}")))
                .collect();
            names.extend(below);
        }
        names.push(String::new());
        for a in &names {
            for b in &names {
                let expected = a.rsplit('.').cmp(b.rsplit('.'));
                let [a, b] = [a, b].map(|text| DnsName::from_query(text.clone()));
                assert_eq!(a.cmp(&b), expected, "{a} and {b}");
                let apex = name("a");
                if a.is_within(&apex) && b.is_within(&apex) {
                    let number = |name: &DnsName| name.order_within(&apex);
                    let order = number(&a).cmp(&number(&b)).then_with(|| a.cmp(&b));
                    assert_eq!(order, expected, "{a} and {b}, by their numbers first");
                }
            }
        }
    }

    #[test]
    fn what_is_mistaken_for_a_name_is_refused() {
        let long = "x".repeat(64);
        for bad in [
            "",
            "..",
            ".a",
            "a..b",
            "a b.test",
            &long,
            "http://a.test",
            "me@a.test",
            "\"a\".test",
            "bücher.test",
            "a\\",
            "a\\04.test",
            "a\\999.test",
        ] {
            assert!(DnsName::new(bad).is_err(), "{bad:?}");
        }
        for unusual in ["a.*.test", "a-*.test", "0/25.test", "a\\032b.test"] {
            assert!(DnsName::host(unusual).is_err(), "{unusual}");
        }
        assert_eq!(DnsName::host("*.A_b.test"), Ok(name("*.a_b.test")));
    }

    /// (written, its one text, shown)
    const ANY_BYTES: [(&str, &str, &str); 6] = [
        ("A-*.Pages.test.", "a-*.pages.test", "a-*.pages.test"),
        ("0/25.2.0.192.in-addr.arpa", "0\\04725.2.0.192.in-addr.arpa", "0/25.2.0.192.in-addr.arpa"),
        (
            "Joe's\\ Printer._ipp.test",
            "joe\\039s\\032printer._ipp.test",
            "joe's\\032printer._ipp.test",
        ),
        ("a\\.b.test", "a\\046b.test", "a\\046b.test"),
        ("\\097\\066.test", "ab.test", "ab.test"),
        ("\\000\\255\\\\.test", "\\000\\255\\092.test", "\\000\\255\\092.test"),
    ];

    #[test]
    fn every_byte_has_one_text_and_comes_back() {
        for (written, text, shown) in ANY_BYTES {
            let name = name(written);
            assert_eq!((name.as_str(), &*name.to_string()), (text, shown), "{written}");
            assert_eq!(DnsName::new(shown).as_ref(), Ok(&name));
            assert_eq!(DnsName::new(text).as_ref(), Ok(&name));
            let wire = name.to_wire();
            assert_eq!(wire.len(), name.wire_len(), "{written}");
            let mut labels = Vec::new();
            let mut rest = &wire[..];
            while let Some((length, more)) = rest.split_first().filter(|(length, _)| **length > 0) {
                let (label, more) = more.split_at(usize::from(*length));
                labels.push(label);
                rest = more;
            }
            assert_eq!(DnsName::of_labels(wire.len(), labels.into_iter()), name);
        }
    }

    #[test]
    fn names_have_the_canonical_order_of_their_bytes() {
        let texts =
            ["\\000", "\\032a", "*", "-", "\\047", "0", "\\058", "_", "a", "a\\000", "a-", "\\255"];
        let sorted: Vec<DnsName> =
            texts.iter().map(|label| name(&alloc::format!("{label}.test"))).collect();
        assert!(sorted.is_sorted_by(|a, b| a < b), "{sorted:?}");
        let apex = name("test");
        assert!(sorted.is_sorted_by_key(|name| name.order_within(&apex)), "{sorted:?}");
        let below = name("b.a\\000.test");
        assert!(sorted[9] < below && below < sorted[10]);
    }

    #[test]
    fn a_child_is_the_name_that_its_text_parses_to() {
        let long = alloc::vec!["x".repeat(63); 3].join(".");
        for parent in [DnsName::root(), name("a.test"), name("\\000.test"), name(&long)] {
            for length in [1, 61, 62, 63, 64] {
                let label = "b".repeat(length);
                let parsed = DnsName::new(&alloc::format!("{label}.{}", parent.as_str()));
                assert_eq!(parent.child(&label), parsed, "{label} below {parent}");
            }
        }
    }

    #[test]
    fn the_length_counts_on_the_wire() {
        let label = "\\001".repeat(63);
        let longest = [&label[..], &label, &label, &label[..61 * 4]].join(".");
        assert_eq!(name(&longest).wire_len(), 255);
        assert!(DnsName::new(&alloc::format!("{longest}\\001")).is_err());
    }
}
