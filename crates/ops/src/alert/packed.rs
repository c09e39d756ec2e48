//! A small sorted map of texts, packed into one text.
//!
//! A failover builds the labels of several alerts, and a map would allocate twice for each label.
//! It is stored, compared and printed as the map with the same entries.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Names with their values, in the order of the names.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct PackedTexts {
    /// Each name, followed by its value.
    text: String,
    /// Lengths of each name and its value.
    lengths: Vec<(usize, usize)>,
}

impl PackedTexts {
    /// Packs entries in any order. Of those with the same name, the last one counts.
    pub(super) fn of<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut sorted = Vec::with_capacity(entries.size_hint().1.unwrap_or_default());
        sorted.extend(entries);
        // The sort is stable, and the first of equal names stays.
        sorted.reverse();
        sorted.sort_by_key(|(name, _)| *name);
        sorted.dedup_by_key(|(name, _)| *name);
        let bytes = sorted.iter().map(|(name, value)| name.len() + value.len()).sum();
        let mut text = String::with_capacity(bytes);
        text.extend(sorted.iter().flat_map(|(name, value)| [*name, *value]));
        let lengths = sorted.iter().map(|(name, value)| (name.len(), value.len())).collect();
        Self { text, lengths }
    }

    /// Returns the entries in the order of their names.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        let mut rest = self.text.as_str();
        self.lengths.iter().map(move |(name, value)| {
            let (entry, after) = rest.split_at(name + value);
            rest = after;
            entry.split_at(*name)
        })
    }
}

impl From<BTreeMap<String, String>> for PackedTexts {
    fn from(map: BTreeMap<String, String>) -> Self {
        Self::of(map.iter().map(|(name, value)| (name.as_str(), value.as_str())))
    }
}

impl Ord for PackedTexts {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

impl PartialOrd for PackedTexts {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for PackedTexts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for PackedTexts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for PackedTexts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::<String, String>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use holdfast_types::stored;

    use super::*;

    const CASES: [&[(&str, &str)]; 7] = [
        &[],
        &[("a", "bc")],
        &[("ab", "c")],
        &[("a", "b"), ("c", "")],
        &[("zone", "ü"), ("a", "b")],
        &[("b", "1"), ("a", "first"), ("a", "last"), ("b", "2")],
        &[("a", "last"), ("b", "2")],
    ];

    fn both<'a>(entries: &[(&'a str, &'a str)]) -> (PackedTexts, BTreeMap<&'a str, &'a str>) {
        (PackedTexts::of(entries.iter().copied()), entries.iter().copied().collect())
    }

    #[test]
    fn packed_texts_are_stored_compared_and_printed_as_their_map() {
        for (packed, map) in CASES.map(both) {
            let version = stored::LOGIC_VERSION;
            assert_eq!(stored::encode(&packed, version).bytes, stored::encode(&map, version).bytes);
            assert_eq!(format!("{packed:?}"), format!("{map:?}"));
            for (other, other_map) in CASES.map(both) {
                assert_eq!(packed.cmp(&other), map.cmp(&other_map), "{map:?}, {other_map:?}");
                assert_eq!(packed == other, map == other_map, "{map:?}, {other_map:?}");
            }
        }
    }
}
