//! The text of an identifier, which needs no allocation if it is short.
//!
//! Identifiers are the keys of most maps, and every publication copies and compares them. A text of
//! up to 15 bytes is stored inline, so neither reads other memory. Clones of a longer text share it.
//! The type is as large as an `Arc<str>`, also inside an `Option`.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

/// Most bytes of an inline text.
const INLINE_BYTES: usize = 15;
/// Bytes of a shared text that are also stored inline.
const HEAD_BYTES: usize = 7;

/// An immutable text without NUL characters, ordered, hashed and printed as a `str` is.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct IdText(Storage);

/// The length of a text decides its variant, so equal texts have equal values.
#[derive(Clone, PartialEq, Eq)]
enum Storage {
    /// The text, padded with zeros.
    Inline([u8; INLINE_BYTES]),
    /// The box makes the pointer thin, which leaves room for the head.
    Shared { head: [u8; HEAD_BYTES], text: Arc<Box<str>> },
}

/// Returns up to 16 bytes, padded with zeros, as a number that has their order.
#[inline]
fn number<const N: usize>(bytes: &[u8; N]) -> u128 {
    let mut padded = [0; 16];
    padded[..N].copy_from_slice(bytes);
    u128::from_be_bytes(padded)
}

/// Returns a number that has the order of an inline text.
///
/// The halves overlap by one byte, so that each is a single load. [`number`] needs four in all.
#[inline]
fn sort_key(bytes: &[u8; INLINE_BYTES]) -> u128 {
    let high = u64::from_be_bytes(*bytes.first_chunk().expect("at least 8 bytes"));
    let low = u64::from_be_bytes(*bytes.last_chunk().expect("at least 8 bytes"));
    (u128::from(high) << 64) | u128::from(low)
}

impl IdText {
    /// Creates a text from its consecutive parts.
    pub(crate) fn concat(parts: &[&str]) -> Self {
        let mut start = [0; INLINE_BYTES];
        let bytes = parts.iter().flat_map(|part| part.bytes());
        start.iter_mut().zip(bytes).for_each(|(to, byte)| *to = byte);
        if parts.iter().map(|part| part.len()).sum::<usize>() <= INLINE_BYTES {
            return Self(Storage::Inline(start));
        }
        let head = core::array::from_fn(|at| start[at]);
        Self(Storage::Shared { head, text: Arc::new(parts.concat().into_boxed_str()) })
    }

    /// Returns the text.
    pub(crate) fn as_str(&self) -> &str {
        match &self.0 {
            Storage::Inline(_) => str::from_utf8(self.as_bytes()).expect("copied from a str"),
            Storage::Shared { text, .. } => text,
        }
    }

    fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Storage::Inline(bytes) => &bytes[..16 - number(bytes).trailing_zeros() as usize / 8],
            Storage::Shared { text, .. } => text.as_bytes(),
        }
    }

    /// Returns the first [`HEAD_BYTES`] bytes as a number.
    fn head(&self) -> u128 {
        match &self.0 {
            Storage::Inline(bytes) => number(bytes) & !(u128::MAX >> (8 * HEAD_BYTES)),
            Storage::Shared { head, .. } => number(head),
        }
    }

    /// Compares texts of which at least one is shared; it is read only if the heads are equal.
    fn cmp_shared(&self, other: &Self) -> Ordering {
        self.head().cmp(&other.head()).then_with(|| match (&self.0, &other.0) {
            (Storage::Shared { text: a, .. }, Storage::Shared { text: b, .. })
                if Arc::ptr_eq(a, b) =>
            {
                Ordering::Equal
            }
            _ => self.as_bytes().cmp(other.as_bytes()),
        })
    }
}

impl Ord for IdText {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (Storage::Inline(a), Storage::Inline(b)) => sort_key(a).cmp(&sort_key(b)),
            _ => self.cmp_shared(other),
        }
    }
}
impl PartialOrd for IdText {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Hash for IdText {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.as_str().hash(hasher);
    }
}
impl fmt::Debug for IdText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn inline_and_shared_texts_behave_as_strings() {
        let ends = ["", "-", "0", "a", "p", "z"];
        let texts: Vec<String> =
            (0..18).flat_map(|length| ends.map(|end| "a".repeat(length) + end)).collect();
        for a in &texts {
            let (left, right) = a.split_at(a.len() / 2);
            let first = IdText::concat(&[left, right]);
            assert_eq!(first.as_str(), a.as_str());
            assert_eq!(format!("{first:?}"), format!("{a:?}"));
            assert_eq!(first.cmp(&first.clone()), Ordering::Equal);
            for b in &texts {
                let second = IdText::concat(&[b.as_str()]);
                assert_eq!((first.cmp(&second), first == second), (a.cmp(b), a == b), "{a}, {b}");
            }
        }
    }

    #[test]
    fn an_optional_text_takes_16_bytes() {
        assert_eq!(size_of::<Option<IdText>>(), 16);
    }
}
