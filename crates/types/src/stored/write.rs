//! Writes the parts of a value that a logic version knows, in any serde format.
//!
//! Unlisted and newer parts are left out, and a variant is written as its place in the list.
//! Unlisted types pass unchanged, because only listed parts lead to them.

use serde::ser::{
    SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant,
};
use serde::{Serialize, Serializer};

use super::lookup::{FIRST_UNLISTED_INDEX, Part, Shape, shape_of};
use super::{Context, Emptiness, Pass, same_name, version_of_empty};
use crate::logic_version::BINARY_LABELS;
use crate::name::UNUSUAL;

/// Serializer of a format that writes only listed parts.
pub(super) struct Writer<'c, S> {
    inner: S,
    context: &'c Context,
}

impl<'c, S> Writer<'c, S> {
    pub(super) fn new(inner: S, context: &'c Context) -> Self {
        Self { inner, context }
    }

    /// Returns the place and the parts of a variant.
    fn variant(&self, of: &'static str, place: u32, name: &'static str) -> (u32, Option<Shape>) {
        let Some(shape) = shape_of(of) else { return (place, None) };
        let same = shape.parts.get(place as usize).filter(|part| same_name(part.name, name));
        let listed = same.map(|part| (place, part)).or_else(|| shape.find(name));
        let Some((listed, part)) = listed else {
            self.context.unlisted.set(Some((of, name)));
            self.context.beyond.set(true);
            return (FIRST_UNLISTED_INDEX + place, None);
        };
        if part.is_known_to(self.context.version) {
            self.context.holds(part.since);
        } else {
            self.context.beyond.set(true);
        }
        (listed, Some(Shape { name, parts: part.parts }))
    }
}

/// A value inside another one.
struct Inner<'a, 'c, T: ?Sized> {
    value: &'a T,
    context: &'c Context,
}

impl<T: Serialize + ?Sized> Serialize for Inner<'_, '_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(Writer::new(serializer, self.context))
    }
}

macro_rules! plain {
    ($($method:ident($type:ty))*) => {
        $(fn $method(self, value: $type) -> Result<S::Ok, S::Error> {
            self.inner.$method(value)
        })*
    };
}

impl<'c, S: Serializer> Serializer for Writer<'c, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Compound<'c, S::SerializeSeq>;
    type SerializeTuple = Compound<'c, S::SerializeTuple>;
    type SerializeTupleStruct = Compound<'c, S::SerializeTupleStruct>;
    type SerializeTupleVariant = Compound<'c, S::SerializeTupleVariant>;
    type SerializeMap = Compound<'c, S::SerializeMap>;
    type SerializeStruct = Compound<'c, S::SerializeStruct>;
    type SerializeStructVariant = Compound<'c, S::SerializeStructVariant>;

    plain! {
        serialize_bool(bool)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_f32(f32) serialize_f64(f64) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_unit_struct(&'static str)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }

    fn collect_str<T: core::fmt::Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.inner.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_some(&Inner { value, context: self.context })
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        self.inner.serialize_unit()
    }

    fn serialize_unit_variant(
        self,
        of: &'static str,
        place: u32,
        name: &'static str,
    ) -> Result<S::Ok, S::Error> {
        let (place, _) = self.variant(of, place, name);
        self.inner.serialize_unit_variant(of, place, name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        if name == UNUSUAL {
            self.context.holds(BINARY_LABELS);
            self.context
                .beyond
                .set(self.context.beyond.get() || self.context.version < BINARY_LABELS);
        }
        self.inner.serialize_newtype_struct(name, &Inner { value, context: self.context })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of: &'static str,
        place: u32,
        name: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let (place, _) = self.variant(of, place, name);
        let value = Inner { value, context: self.context };
        self.inner.serialize_newtype_variant(of, place, name, &value)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self::SerializeSeq, S::Error> {
        let context = self.context;
        Ok(Compound::new(self.inner.serialize_seq(length)?, context, None))
    }

    fn serialize_tuple(self, length: usize) -> Result<Self::SerializeTuple, S::Error> {
        let context = self.context;
        Ok(Compound::new(self.inner.serialize_tuple(length)?, context, None))
    }

    fn serialize_tuple_struct(
        self,
        name: &'static str,
        length: usize,
    ) -> Result<Self::SerializeTupleStruct, S::Error> {
        let context = self.context;
        Ok(Compound::new(self.inner.serialize_tuple_struct(name, length)?, context, None))
    }

    fn serialize_tuple_variant(
        self,
        of: &'static str,
        place: u32,
        name: &'static str,
        length: usize,
    ) -> Result<Self::SerializeTupleVariant, S::Error> {
        let ((place, _), context) = (self.variant(of, place, name), self.context);
        let inner = self.inner.serialize_tuple_variant(of, place, name, length)?;
        Ok(Compound::new(inner, context, None))
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        let context = self.context;
        Ok(Compound::new(self.inner.serialize_map(length)?, context, None))
    }

    fn serialize_struct(
        self,
        name: &'static str,
        length: usize,
    ) -> Result<Self::SerializeStruct, S::Error> {
        let (shape, context) = (shape_of(name), self.context);
        let length = shape.map_or(length, |shape| shape.known_to(context.version).count());
        Ok(Compound::new(self.inner.serialize_struct(name, length)?, context, shape))
    }

    fn serialize_struct_variant(
        self,
        of: &'static str,
        place: u32,
        name: &'static str,
        length: usize,
    ) -> Result<Self::SerializeStructVariant, S::Error> {
        let ((place, shape), context) = (self.variant(of, place, name), self.context);
        let length = shape.map_or(length, |shape| shape.known_to(context.version).count());
        let inner = self.inner.serialize_struct_variant(of, place, name, length)?;
        Ok(Compound::new(inner, context, shape))
    }
}

/// A value of several parts in progress.
pub(super) struct Compound<'c, C> {
    inner: C,
    parts: Parts<'c>,
}

impl<'c, C> Compound<'c, C> {
    fn new(inner: C, context: &'c Context, shape: Option<Shape>) -> Self {
        Self { inner, parts: Parts { context, shape, next: 0 } }
    }
}

/// Chooses the parts of a value. It has no type parameter, so it is compiled once for all types.
struct Parts<'c> {
    context: &'c Context,
    shape: Option<Shape>,
    /// Place of the next part in the stored order.
    next: usize,
}

impl Parts<'_> {
    /// Returns `true` if the part of this name is written. Errors: the source has it at another
    /// place than the stored order.
    fn takes(&mut self, name: &'static str, empty: Emptiness<'_>) -> Result<bool, &'static str> {
        let Some(shape) = self.shape else { return Ok(true) };
        let context = self.context;
        let next = shape.parts.get(self.next);
        if next.is_some_and(|part| part.since == 1 && same_name(part.name, name)) {
            self.next += 1;
            return Ok(true);
        }
        let ahead = shape.parts.get(self.next..).unwrap_or_default();
        if let Some(place) = ahead.iter().position(|part: &Part| same_name(part.name, name)) {
            self.next += place + 1;
            let part = &ahead[place];
            return Ok(part.is_known_to(context.version) && context.takes(empty, part.since));
        }
        if shape.find(name).is_some() {
            return Err("a part is declared in another order than it is stored");
        }
        context.unlisted.set(Some((shape.name, name)));
        if context.pass != Pass::Probe && empty().is_none() {
            context.lost.set(true);
        }
        Ok(false)
    }
}

macro_rules! elements {
    ($($trait:ident $method:ident)*) => {
        $(impl<C: $trait> $trait for Compound<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), C::Error> {
                self.inner.$method(&Inner { value, context: self.parts.context })
            }

            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        })*
    };
}

elements! {
    SerializeSeq serialize_element
    SerializeTuple serialize_element
    SerializeTupleStruct serialize_field
    SerializeTupleVariant serialize_field
}

macro_rules! fields {
    ($($trait:ident)*) => {
        $(impl<C: $trait> $trait for Compound<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), C::Error> {
                let inner = Inner { value, context: self.parts.context };
                match self.parts.takes(name, &|| version_of_empty(value)) {
                    Ok(true) => self.inner.serialize_field(name, &inner),
                    Ok(false) => Ok(()),
                    Err(why) => Err(serde::ser::Error::custom(why)),
                }
            }

            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        })*
    };
}

fields! { SerializeStruct SerializeStructVariant }

impl<C: SerializeMap> SerializeMap for Compound<'_, C> {
    type Ok = C::Ok;
    type Error = C::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), C::Error> {
        self.inner.serialize_key(&Inner { value: key, context: self.parts.context })
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), C::Error> {
        self.inner.serialize_value(&Inner { value, context: self.parts.context })
    }

    fn end(self) -> Result<C::Ok, C::Error> {
        self.inner.end()
    }
}
