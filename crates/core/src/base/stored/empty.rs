//! Provides empty values for parts that are newer than the bytes, as protobuf does.
//!
//! Empty means `None`, 0, `false`, an empty text or list, or the first variant. A type without an
//! empty value, such as a name, makes the bytes unreadable. So a new part of such a type must be an
//! `Option`.

use core::marker::PhantomData;

use serde::Deserializer;
use serde::de::value::U32Deserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, Error, IntoDeserializer as _, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};

/// A deserializer of empty values.
pub(super) struct Empty<E>(PhantomData<E>);

impl<E> Empty<E> {
    pub(super) fn new() -> Self {
        Self(PhantomData)
    }
}

/// A number of empty elements, or of named parts.
struct Elements<E> {
    names: &'static [&'static str],
    left: usize,
    error: PhantomData<E>,
}

macro_rules! empty {
    ($($method:ident $visit:ident($value:expr))*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
            visitor.$visit($value)
        })*
    };
}

impl<'de, E: Error> Deserializer<'de> for Empty<E> {
    type Error = E;

    empty! {
        deserialize_bool visit_bool(false)
        deserialize_i8 visit_i8(0) deserialize_i16 visit_i16(0) deserialize_i32 visit_i32(0) deserialize_i64 visit_i64(0)
        deserialize_i128 visit_i128(0) deserialize_u8 visit_u8(0) deserialize_u16 visit_u16(0) deserialize_u32 visit_u32(0)
        deserialize_u64 visit_u64(0) deserialize_u128 visit_u128(0) deserialize_f32 visit_f32(0.0)
        deserialize_f64 visit_f64(0.0) deserialize_char visit_char('\0') deserialize_str visit_borrowed_str("")
        deserialize_string visit_borrowed_str("") deserialize_bytes visit_borrowed_bytes(&[])
        deserialize_byte_buf visit_borrowed_bytes(&[]) deserialize_identifier visit_borrowed_str("")
        deserialize_seq visit_seq(Elements::none()) deserialize_map visit_map(Elements::none())
    }

    /// Nobody wrote the value, so it is no key that a person left blank.
    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_unit()
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_none()
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, left: usize, visitor: V) -> Result<V::Value, E> {
        visitor.visit_seq(Elements { left, ..Elements::none() })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        left: usize,
        visitor: V,
    ) -> Result<V::Value, E> {
        self.deserialize_tuple(left, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_map(Elements { names, left: names.len(), error: PhantomData })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_enum(self)
    }
}

impl<E> Elements<E> {
    fn none() -> Self {
        Self { names: &[], left: 0, error: PhantomData }
    }
}

impl<'de, E: Error> SeqAccess<'de> for Elements<E> {
    type Error = E;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, E> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        seed.deserialize(Empty::new()).map(Some)
    }
}

impl<'de, E: Error> MapAccess<'de> for Elements<E> {
    type Error = E;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, E> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        seed.deserialize(self.names[left].into_deserializer()).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, E> {
        seed.deserialize(Empty::new())
    }
}

impl<'de, E: Error> EnumAccess<'de> for Empty<E> {
    type Error = E;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), E> {
        let first: U32Deserializer<E> = 0_u32.into_deserializer();
        Ok((seed.deserialize(first)?, self))
    }
}

impl<'de, E: Error> VariantAccess<'de> for Empty<E> {
    type Error = E;

    fn unit_variant(self) -> Result<(), E> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, E> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, E> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        self.deserialize_struct("", names, visitor)
    }
}
