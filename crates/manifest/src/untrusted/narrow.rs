//! Skips a value, and stops at the first mapping that has more keys than any manifest needs.

use std::fmt;

use serde::de::{
    Deserialize, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

/// The number of keys in one mapping.
pub(super) const MAX_KEYS: usize = 1000;

/// Like [`IgnoredAny`], with a limit on keys.
pub(super) struct MappingSizeCheck;

impl<'de> Deserialize<'de> for MappingSizeCheck {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_ignored_any(Self)
    }
}

macro_rules! skip {
    ($($method:ident($($value:ty)?)),*) => {$(
        fn $method<E: Error>(self $(, _: $value)?) -> Result<Self, E> {
            Ok(Self)
        }
    )*};
}

impl<'de> Visitor<'de> for MappingSizeCheck {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    skip!(visit_unit(), visit_none(), visit_bool(bool), visit_str(&str), visit_bytes(&[u8]));
    skip!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128), visit_f64(f64));

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Self, A::Error> {
        IgnoredAny.visit_enum(tagged).map(|_| Self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(Self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut mapping: A) -> Result<Self, A::Error> {
        for _ in 0..=MAX_KEYS {
            if mapping.next_entry::<Self, Self>()?.is_none() {
                return Ok(Self);
            }
        }
        Err(A::Error::custom(format_args!("a mapping has more than {MAX_KEYS} keys")))
    }
}
