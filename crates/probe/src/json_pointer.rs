//! Finds the value at a JSON pointer (RFC 6901) without building the rest of the document, whose
//! tree would take many times the memory of its text.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::attribution::{Step, limit_exceeded_error};

/// Most elements and members of a whole value, at all depths.
const MAX_NESTED: usize = 50_000;
/// Most elements or members of an outline.
const MAX_OUTLINE_ELEMENTS: usize = 500_000;

/// How much of the value is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueDepth {
    Whole,
    /// Its elements or members are replaced with `null`.
    Outline,
}

/// Returns the value at a pointer. The inner error says why the document is not JSON.
pub(crate) fn find(
    document: &[u8],
    pointer: &str,
    detail: ValueDepth,
) -> Step<serde_json::Result<Option<Value>>> {
    let limit = if detail == ValueDepth::Whole { MAX_NESTED } else { MAX_OUTLINE_ELEMENTS };
    let room = Cell::new(limit);
    let search = PointerSearch { pointer, detail, room: &room };
    let mut parser = serde_json::Deserializer::from_slice(document);
    match search.deserialize(&mut parser) {
        // The search accepts every type, so only the limit causes such an error.
        Err(error) if error.is_data() => Err(limit_exceeded_error(format!(
            "the JSON at {pointer:?} has more than {limit} values; check a smaller part"
        ))),
        found => Ok(found.and_then(|value| parser.end().map(|()| value))),
    }
}

#[derive(Clone, Copy)]
struct PointerSearch<'a> {
    /// The rest of the pointer, relative to the value that is parsed next.
    pointer: &'a str,
    detail: ValueDepth,
    /// The number of values that may still be built.
    room: &'a Cell<usize>,
}

impl PointerSearch<'_> {
    /// Returns the search for each element or member of the value that was found.
    fn child(self) -> Self {
        // A pointer without a leading slash finds nothing.
        Self { pointer: if self.detail == ValueDepth::Whole { "" } else { "-" }, ..self }
    }

    /// Counts an element or member against the limit.
    fn count_against_value_limit<E: Error>(self, child: Option<Value>) -> Result<Value, E> {
        self.room.set(self.room.get().checked_sub(1).ok_or_else(|| E::custom("too many values"))?);
        Ok(child.unwrap_or_default())
    }

    /// Returns the first key of the pointer, with the search below it.
    fn split_first_segment(self) -> Option<(String, Self)> {
        let path = self.pointer.strip_prefix('/')?;
        let (key, pointer) = path.split_at(path.find('/').unwrap_or(path.len()));
        Some((key.replace("~1", "/").replace("~0", "~"), Self { pointer, ..self }))
    }
}

impl<'de> DeserializeSeed<'de> for PointerSearch<'_> {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Option<Value>, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for PointerSearch<'_> {
    type Value = Option<Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Option<Value>, A::Error> {
        if self.pointer.is_empty() {
            let mut object = Map::new();
            while let Some(key) = members.next_key::<String>()? {
                object.insert(
                    key,
                    self.count_against_value_limit::<A::Error>(
                        members.next_value_seed(self.child())?,
                    )?,
                );
            }
            return Ok(Some(Value::Object(object)));
        }
        let Some((wanted, below)) = self.split_first_segment() else {
            return IgnoredAny.visit_map(members).map(|_| None);
        };
        let mut found = None;
        while let Some(key) = members.next_key::<String>()? {
            if key == wanted {
                found = members.next_value_seed(below)?;
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Option<Value>, A::Error> {
        if self.pointer.is_empty() {
            let mut array = Vec::new();
            while let Some(element) = elements.next_element_seed(self.child())? {
                array.push(self.count_against_value_limit::<A::Error>(element)?);
            }
            return Ok(Some(Value::Array(array)));
        }
        let wanted = self.split_first_segment().and_then(|(key, below)| {
            let index = key.parse::<usize>().ok()?;
            // An index has neither a sign nor leading zeros.
            let canonical = index.to_string();
            (canonical == key).then_some((index, below))
        });
        let mut found = None;
        let mut count = 0;
        loop {
            if let Some((_, below)) = wanted.filter(|(index, _)| *index == count) {
                let Some(value) = elements.next_element_seed(below)? else { break };
                found = value;
            } else if elements.next_element::<IgnoredAny>()?.is_none() {
                break;
            }
            count += 1;
        }
        Ok(found)
    }

    fn visit_unit<E>(self) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then_some(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then(|| Value::from(value)))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then(|| Value::from(value)))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then(|| Value::from(value)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then(|| Value::from(value)))
    }

    fn visit_str<E>(self, value: &str) -> Result<Option<Value>, E> {
        Ok(self.pointer.is_empty().then(|| Value::from(value)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const DOCUMENT: &[u8] =
        br#"{"a":[1,{"b":null},-2.5],"x/~":"y","":true,"d":{"e":1},"d":{"f":2}}"#;

    fn find(
        document: &[u8],
        pointer: &str,
        detail: ValueDepth,
    ) -> serde_json::Result<Option<Value>> {
        super::find(document, pointer, detail).expect("within the limits")
    }

    #[test]
    fn only_the_value_that_is_built_counts_against_the_limit() {
        let document = format!("[[{}0],7]", "0,".repeat(MAX_NESTED)).into_bytes();
        assert!(super::find(&document, "", ValueDepth::Whole).is_err());
        assert_eq!(find(&document, "/1", ValueDepth::Whole).expect("valid"), Some(json!(7)));
        assert!(find(&document, "/0", ValueDepth::Outline).is_ok());
    }

    #[test]
    fn it_finds_what_a_parsed_document_has() {
        let parsed: Value = serde_json::from_slice(DOCUMENT).expect("valid");
        let present = ["", "/", "/a", "/a/0", "/a/1/b", "/a/2", "/x~1~0", "/d/f"];
        let absent = ["a", "/z", "/a/3", "/a/01", "/a/+1", "/a/-", "/a/0/b", "/a/1/b/c", "/d/e"];
        for pointer in present.into_iter().chain(absent) {
            let found = find(DOCUMENT, pointer, ValueDepth::Whole).expect("valid");
            assert_eq!(found.as_ref(), parsed.pointer(pointer), "{pointer}");
        }
    }

    #[test]
    fn an_outline_keeps_lengths_and_scalars() {
        for (pointer, want) in
            [("/a", json!([null, null, null])), ("/d", json!({ "f": null })), ("/a/2", json!(-2.5))]
        {
            assert_eq!(find(DOCUMENT, pointer, ValueDepth::Outline).expect("valid"), Some(want));
        }
    }

    #[test]
    fn an_error_after_the_value_is_reported() {
        for document in ["[1,", "[1,{]}", "[1] x"] {
            assert!(find(document.as_bytes(), "/0", ValueDepth::Whole).is_err(), "{document}");
        }
    }
}
