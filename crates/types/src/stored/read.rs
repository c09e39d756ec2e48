//! Reads the postcard bytes of a logic version. [`shapes`](super::shapes) says which parts they have.
//!
//! A part that is newer than the bytes is empty, as in protobuf: `None`, 0, `false`, an empty text
//! or list, or the first variant. A type without an empty value, such as a name, makes the bytes
//! unreadable, so a new part of such a type must be an `Option`.
//!
//! There is one deserializer type, and it presents every struct as a sequence, so each stored type
//! is compiled for reading only once.

use core::convert::Infallible;

use postcard::de_flavors::Slice;
use postcard::{DeserializerError, UnexpectedEnd};
use serde::de::value::U64Deserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, Deserializer};

use super::lookup::{FIRST_UNLISTED_INDEX, Part, shape_of};
use super::same_name;

type Error = DeserializerError<UnexpectedEnd, Infallible>;
type Result<T> = core::result::Result<T, Error>;

/// Names of a type's parts in the source.
type Names = &'static [&'static str];
/// The stored parts of a type; `None` if it is not listed, and so stored as in the source.
type Listed = Option<&'static [Part]>;

pub(super) struct Reader<'de> {
    input: postcard::Deserializer<'de, Slice<'de>>,
    version: u32,
    /// Set while a part is read that the bytes lack.
    absent: bool,
}

impl<'de> Reader<'de> {
    pub(super) fn new(bytes: &'de [u8], version: u32) -> Self {
        Self { input: postcard::Deserializer::from_bytes(bytes), version, absent: false }
    }

    /// A reader that gives the empty value of any type.
    pub(super) fn empty() -> Self {
        Self { absent: true, ..Self::new(&[], 0) }
    }

    /// Returns the bytes that were not read.
    pub(super) fn rest(self) -> Result<&'de [u8]> {
        self.input.finalize()
    }

    #[inline(never)]
    fn take<T: Deserialize<'de> + Default>(&mut self) -> Result<T> {
        if self.absent { Ok(T::default()) } else { T::deserialize(&mut self.input) }
    }

    fn listed(&self, name: &str) -> Listed {
        if self.absent { None } else { shape_of(name).map(|shape| shape.parts) }
    }

    /// Reads the tag of an enum. Returns the variant's index in the source, and its stored fields.
    fn variant(&mut self, name: &str, names: Names) -> Result<(usize, Listed)> {
        let tag = self.take::<u32>()? as usize;
        let Some(variants) = self.listed(name) else { return Ok((tag, None)) };
        let variant = variants.get(tag);
        let index = match variant {
            Some(variant) if names.get(tag).is_some_and(|name| same_name(name, variant.name)) => {
                Some(tag)
            }
            Some(variant) => names.iter().position(|name| *name == variant.name),
            None => tag.checked_sub(FIRST_UNLISTED_INDEX as usize),
        };
        Ok((
            index.ok_or_else(|| Error::custom("unknown variant"))?,
            variant.map(|variant| variant.parts),
        ))
    }

    fn fields<V: Visitor<'de>>(&mut self, names: Names, listed: Listed, to: V) -> Result<V::Value> {
        let absent = self.absent;
        let value = to.visit_seq(Items { reader: self, left: names.len(), names, listed });
        self.absent = absent;
        value
    }

    fn items(&mut self, left: usize) -> Items<'_, 'de> {
        Items { reader: self, left, names: &[], listed: None }
    }
}

macro_rules! scalars {
    ($($method:ident $visit:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            visitor.$visit(self.take()?)
        })*
    };
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    scalars! {
        deserialize_bool visit_bool deserialize_char visit_char
        deserialize_i8 visit_i8 deserialize_i16 visit_i16 deserialize_i32 visit_i32
        deserialize_i64 visit_i64 deserialize_i128 visit_i128
        deserialize_u8 visit_u8 deserialize_u16 visit_u16 deserialize_u32 visit_u32
        deserialize_u64 visit_u64 deserialize_u128 visit_u128
        deserialize_f32 visit_f32 deserialize_f64 visit_f64
        deserialize_str visit_borrowed_str deserialize_string visit_borrowed_str
        deserialize_bytes visit_borrowed_bytes deserialize_byte_buf visit_borrowed_bytes
    }

    serde::forward_to_deserialize_any! { identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.absent { visitor.visit_unit() } else { Err(Error::UnsupportedDeserAny) }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take()? { visitor.visit_some(self) } else { visitor.visit_none() }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let length = self.take()?;
        visitor.visit_seq(self.items(length))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let length = self.take()?;
        visitor.visit_map(self.items(length))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        visitor.visit_seq(self.items(length))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_seq(self.items(length))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.fields(names, self.listed(name), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value> {
        let (index, listed) = self.variant(name, names)?;
        visitor.visit_enum(Variant { reader: self, index, listed })
    }
}

/// The remaining elements of a collection, or fields of a struct.
struct Items<'a, 'de> {
    reader: &'a mut Reader<'de>,
    left: usize,
    names: Names,
    /// The stored fields that have not been read yet.
    listed: Listed,
}

impl Items<'_, '_> {
    /// Moves to the next item; `false` at the end.
    ///
    /// The writer enforces that the source declares its fields in the stored order. Errors: the
    /// bytes have a field that the source lacks.
    #[inline(never)]
    fn advance(&mut self) -> Result<bool> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(false) };
        self.left = left;
        let Some(listed) = &mut self.listed else { return Ok(true) };
        let name = self.names[self.names.len() - left - 1];
        let version = self.reader.version;
        let next_stored = |parts: &[Part]| parts.iter().position(|part| part.is_known_to(version));
        let place = next_stored(listed).filter(|place| same_name(listed[*place].name, name));
        self.reader.absent = place.is_none();
        if let Some(place) = place {
            *listed = &listed[place + 1..];
        }
        if left == 0 && next_stored(listed).is_some() {
            return Err(Error::custom("the stored value has an unknown field"));
        }
        Ok(true)
    }
}

impl<'de> SeqAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    #[inline(never)]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if self.advance()? { Ok(Some(seed.deserialize(&mut *self.reader)?)) } else { Ok(None) }
    }

    /// serde caps what it allocates for a hint, so a damaged length does no harm.
    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

impl<'de> MapAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        seed.deserialize(&mut *self.reader)
    }
}

/// A variant whose tag has been read.
struct Variant<'a, 'de> {
    reader: &'a mut Reader<'de>,
    index: usize,
    listed: Listed,
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        Ok((seed.deserialize(U64Deserializer::<Error>::new(self.index as u64))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(self.reader)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        visitor.visit_seq(self.reader.items(length))
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value> {
        self.reader.fields(names, self.listed, visitor)
    }
}
