//! The half that is compiled once per type: serde's traits on top of the trait objects.
//!
//! Structs, enums and collections are offered only the kinds of value that they accept, so their
//! other `visit_*` methods are never compiled. A visitor that accepts several kinds has to call
//! `deserialize_any`.

use serde::Deserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, Unexpected,
    VariantAccess, Visitor,
};

use super::{
    Elements, Entries, Erased, ErasedError, Hint, Literal, Names, ONCE, Result, Seed, Sink, Value,
    Variant,
};

/// A visitor, and afterwards its result.
struct Slot<V, T> {
    visitor: Option<V>,
    visit: fn(V, Value<'_>) -> Result<T>,
    result: Option<T>,
}

impl<V: Expected, T> Sink for Slot<V, T> {
    fn put(&mut self, value: Value<'_>) -> Result<()> {
        self.result = Some((self.visit)(self.visitor.take().expect(ONCE), value)?);
        Ok(())
    }

    fn expected(&self) -> &dyn Expected {
        self.visitor.as_ref().expect(ONCE)
    }
}

/// Runs a visitor on the value that `read` delivers.
#[inline(never)]
fn run_visitor<V: Expected, T>(
    visitor: V,
    visit: fn(V, Value<'_>) -> Result<T>,
    read: &mut dyn FnMut(&mut dyn Sink) -> Result<()>,
) -> Result<T> {
    let mut slot = Slot { visitor: Some(visitor), visit, result: None };
    read(&mut slot)?;
    Ok(slot.result.expect(ONCE))
}

/// Runs a seed on the value that `read` delivers, if it delivers one.
#[inline(never)]
fn run_seed<'de, S: DeserializeSeed<'de>>(
    seed: S,
    read: &mut dyn FnMut(Seed<'_>) -> Result<()>,
) -> Result<Option<S::Value>> {
    let (mut seed, mut result) = (Some(seed), None);
    read(&mut |erased| {
        result = Some(seed.take().expect(ONCE).deserialize(erased)?);
        Ok(())
    })?;
    Ok(result)
}

#[cold]
fn mismatch(value: &Value<'_>, expected: &dyn Expected) -> ErasedError {
    let found = match *value {
        Value::Bool(value) => Unexpected::Bool(value),
        Value::I64(value) => Unexpected::Signed(value),
        Value::U64(value) => Unexpected::Unsigned(value),
        Value::I128(_) | Value::U128(_) => Unexpected::Other("integer"),
        Value::F64(value) => Unexpected::Float(value),
        Value::Str(value) => Unexpected::Str(value),
        Value::Bytes(value) => Unexpected::Bytes(value),
        Value::None | Value::Some(_) => Unexpected::Option,
        Value::Unit => Unexpected::Unit,
        Value::Newtype(_) => Unexpected::NewtypeStruct,
        Value::Seq(_) => Unexpected::Seq,
        Value::Map(_) => Unexpected::Map,
        Value::Enum(_) => Unexpected::Enum,
    };
    ErasedError::invalid_type(found, expected)
}

/// Defines functions that pass the listed kinds of value to a visitor, and refuse all others.
macro_rules! dispatchers {
    ($($name:ident { $($variant:ident $(($inner:ident))? => $method:ident),+ })+) => {
        $(fn $name<'de, V: Visitor<'de>>(visitor: V, value: Value<'_>) -> Result<V::Value> {
            match value {
                $(Value::$variant $(($inner))? => visitor.$method($($inner)?),)+
                #[allow(unreachable_patterns, reason = "`any` lists every kind")]
                other => Err(mismatch(&other, &visitor)),
            }
        })+
    };
}

dispatchers! {
    any {
        Bool(v) => visit_bool, I64(v) => visit_i64, I128(v) => visit_i128, U64(v) => visit_u64,
        U128(v) => visit_u128, F64(v) => visit_f64, Str(v) => visit_str, Bytes(v) => visit_bytes,
        None => visit_none, Unit => visit_unit, Some(v) => visit_some,
        Newtype(v) => visit_newtype_struct, Seq(v) => visit_seq, Map(v) => visit_map,
        Enum(v) => visit_enum
    }
    option { None => visit_none, Unit => visit_unit, Some(v) => visit_some }
    newtype { Newtype(v) => visit_newtype_struct }
    sequence { Seq(v) => visit_seq }
    map { Map(v) => visit_map }
    fields { Map(v) => visit_map, Seq(v) => visit_seq }
    variant { Enum(v) => visit_enum }
    identifier { Str(v) => visit_str, U64(v) => visit_u64 }
}

impl Erased<'_> {
    fn expect(self, hint: Hint) -> impl FnMut(&mut dyn Sink) -> Result<()> {
        move |sink| self.0.read(hint, sink)
    }
}

macro_rules! methods {
    ($($method:ident($($name:ident: $type:ty),*) => $hint:expr, $visit:ident;)+) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value> {
            run_visitor(visitor, $visit, &mut self.expect($hint))
        })+
    };
}

impl<'de> Deserializer<'de> for Erased<'_> {
    type Error = ErasedError;

    methods! {
        deserialize_any() => Hint::Any, any;
        deserialize_bool() => Hint::Literal(Literal::Bool), any;
        deserialize_i8() => Hint::Literal(Literal::I8), any;
        deserialize_i16() => Hint::Literal(Literal::I16), any;
        deserialize_i32() => Hint::Literal(Literal::I32), any;
        deserialize_i64() => Hint::Literal(Literal::I64), any;
        deserialize_i128() => Hint::Literal(Literal::I128), any;
        deserialize_u8() => Hint::Literal(Literal::U8), any;
        deserialize_u16() => Hint::Literal(Literal::U16), any;
        deserialize_u32() => Hint::Literal(Literal::U32), any;
        deserialize_u64() => Hint::Literal(Literal::U64), any;
        deserialize_u128() => Hint::Literal(Literal::U128), any;
        deserialize_f32() => Hint::Literal(Literal::F32), any;
        deserialize_f64() => Hint::Literal(Literal::F64), any;
        deserialize_char() => Hint::Char, any;
        deserialize_str() => Hint::Str, any;
        deserialize_string() => Hint::String, any;
        deserialize_bytes() => Hint::Bytes, any;
        deserialize_byte_buf() => Hint::ByteBuf, any;
        deserialize_option() => Hint::Option, option;
        deserialize_unit() => Hint::Unit, any;
        deserialize_unit_struct(name: &'static str) => Hint::UnitStruct(name), any;
        deserialize_newtype_struct(name: &'static str) => Hint::Newtype(name), newtype;
        deserialize_seq() => Hint::Seq, sequence;
        deserialize_tuple(length: usize) => Hint::Tuple(length), sequence;
        deserialize_tuple_struct(name: &'static str, length: usize) => Hint::TupleStruct(name, length), sequence;
        deserialize_map() => Hint::Map, map;
        deserialize_struct(name: &'static str, names: Names) => Hint::Struct(name, names), fields;
        deserialize_enum(name: &'static str, names: Names) => Hint::Enum(name, names), variant;
        deserialize_identifier() => Hint::Identifier, identifier;
        deserialize_ignored_any() => Hint::Ignored, any;
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

impl<'de> SeqAccess<'de> for dyn Elements + '_ {
    type Error = ErasedError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        run_seed(seed, &mut |seed| self.element(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.remaining()
    }
}

impl<'de> MapAccess<'de> for dyn Entries + '_ {
    type Error = ErasedError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        run_seed(seed, &mut |seed| self.key(seed))
    }

    #[inline(never)]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        Ok(run_seed(seed, &mut |seed| self.value(seed))?.expect(ONCE))
    }
}

impl<'de> EnumAccess<'de> for &mut dyn Variant {
    type Error = ErasedError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        let name = run_seed(seed, &mut |seed| self.name(seed))?;
        Ok((name.expect(ONCE), self))
    }
}

impl<'de> VariantAccess<'de> for &mut dyn Variant {
    type Error = ErasedError;

    fn unit_variant(self) -> Result<()> {
        self.unit()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        Ok(run_seed(seed, &mut |seed| self.newtype(seed))?.expect(ONCE))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        run_visitor(visitor, sequence, &mut |sink| self.tuple(length, sink))
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value> {
        run_visitor(visitor, fields, &mut |sink| self.fields(names, sink))
    }
}
