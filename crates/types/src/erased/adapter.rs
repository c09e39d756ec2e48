//! The half that is compiled once per format: serde's traits as trait objects.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize as _, Deserializer};

use super::error::Stash;
use super::{
    Elements, Entries, Erased, Hint, Literal, Names, ONCE, Options, Result, Seed, Sink, Source,
    Value, Variant,
};

/// Lets `seed` read one value from a deserializer.
#[inline(never)]
pub(super) fn feed<'de, D: Deserializer<'de>>(
    from: D,
    options: Options<'_>,
    seed: Seed<'_>,
) -> Result<(), D::Error> {
    let mut source = Adapter::new(Some(from), options);
    seed(Erased(&mut source)).map_err(|error| source.stash.restore(&error))
}

/// A format's deserializer, or its access to a sequence, a map or an enum.
struct Adapter<'a, T, E> {
    inner: T,
    options: Options<'a>,
    stash: Stash<E>,
}

impl<'a, T, E: de::Error> Adapter<'a, T, E> {
    fn new(inner: T, options: Options<'a>) -> Self {
        Self { inner, options, stash: Stash::new() }
    }
}

impl<'de, D: Deserializer<'de>> Source for Adapter<'_, Option<D>, D::Error> {
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Result<()> {
        let from = self.inner.take().expect(ONCE);
        let options =
            if matches!(hint, Hint::Ignored) { self.options.verbatim() } else { self.options };
        let to = Forward { sink, hint, options };
        let read = match hint {
            Hint::Any => from.deserialize_any(to),
            // The parser would refuse a variable in place of a number.
            Hint::Literal(_) if options.substitution.is_some() => from.deserialize_any(to),
            Hint::Literal(Literal::Bool) => from.deserialize_bool(to),
            Hint::Literal(Literal::I8) => from.deserialize_i8(to),
            Hint::Literal(Literal::I16) => from.deserialize_i16(to),
            Hint::Literal(Literal::I32) => from.deserialize_i32(to),
            Hint::Literal(Literal::I64) => from.deserialize_i64(to),
            Hint::Literal(Literal::I128) => from.deserialize_i128(to),
            Hint::Literal(Literal::U8) => from.deserialize_u8(to),
            Hint::Literal(Literal::U16) => from.deserialize_u16(to),
            Hint::Literal(Literal::U32) => from.deserialize_u32(to),
            Hint::Literal(Literal::U64) => from.deserialize_u64(to),
            Hint::Literal(Literal::U128) => from.deserialize_u128(to),
            Hint::Literal(Literal::F32) => from.deserialize_f32(to),
            Hint::Literal(Literal::F64) => from.deserialize_f64(to),
            Hint::Char => from.deserialize_char(to),
            Hint::Str => from.deserialize_str(to),
            Hint::String => from.deserialize_string(to),
            Hint::Bytes => from.deserialize_bytes(to),
            Hint::ByteBuf => from.deserialize_byte_buf(to),
            Hint::Option => from.deserialize_option(to),
            Hint::Unit => from.deserialize_unit(to),
            Hint::UnitStruct(name) => from.deserialize_unit_struct(name, to),
            Hint::Newtype(name) => from.deserialize_newtype_struct(name, to),
            Hint::Seq => from.deserialize_seq(to),
            Hint::Tuple(length) => from.deserialize_tuple(length, to),
            Hint::TupleStruct(name, length) => from.deserialize_tuple_struct(name, length, to),
            Hint::Map => from.deserialize_map(to),
            Hint::Struct(name, fields) => from.deserialize_struct(name, fields, to),
            Hint::Enum(name, variants) => from.deserialize_enum(name, variants, to),
            Hint::Identifier => from.deserialize_identifier(to),
            Hint::Ignored => from.deserialize_ignored_any(to),
        };
        read.map_err(|error| self.stash.keep(error))
    }

    fn is_human_readable(&self) -> bool {
        self.inner.as_ref().expect(ONCE).is_human_readable()
    }
}

impl Options<'_> {
    fn verbatim(self) -> Self {
        Self { substitution: None, ..self }
    }
}

/// The only seed that formats see.
struct Feed<'a>(Options<'a>, Seed<'a>);

impl<'de> DeserializeSeed<'de> for Feed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        feed(from, self.0, self.1)
    }
}

/// The only visitor that formats see.
struct Forward<'a> {
    sink: &'a mut dyn Sink,
    hint: Hint,
    options: Options<'a>,
}

impl Forward<'_> {
    #[inline(never)]
    fn scalar<E: de::Error>(self, value: Value<'_>) -> Result<(), E> {
        self.sink.put(value).map_err(|error| error.convert())
    }
}

/// Interprets substituted text where a number or a boolean is expected.
fn literal(text: &str) -> Value<'_> {
    (text.parse().map(Value::U64))
        .or_else(|_| text.parse().map(Value::I64))
        .or_else(|_| text.parse().map(Value::F64))
        .or_else(|_| text.parse().map(Value::Bool))
        .unwrap_or(Value::Str(text))
}

macro_rules! scalars {
    ($($method:ident($type:ty) => $variant:ident;)+) => {
        $(fn $method<E: de::Error>(self, value: $type) -> Result<(), E> {
            self.scalar(Value::$variant(value))
        })+
    };
}

impl<'de> Visitor<'de> for Forward<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sink.expected().fmt(f)
    }

    scalars! {
        visit_bool(bool) => Bool;
        visit_i64(i64) => I64;
        visit_i128(i128) => I128;
        visit_u64(u64) => U64;
        visit_u128(u128) => U128;
        visit_f64(f64) => F64;
        visit_bytes(&[u8]) => Bytes;
    }

    #[inline(never)]
    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        let Some(substitute) = self.options.substitution else {
            return self.scalar(Value::Str(text));
        };
        let text = substitute(text).map_err(E::custom)?;
        match self.hint {
            Hint::Literal(_) => self.scalar(literal(&text)),
            _ => self.scalar(Value::Str(&text)),
        }
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Value::None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Value::Unit)
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        feed(from, self.options, &mut |erased| self.sink.put(Value::Some(erased)))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        feed(from, self.options, &mut |erased| self.sink.put(Value::Newtype(erased)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        let mut elements = Adapter::new(access, self.options);
        self.sink.put(Value::Seq(&mut elements)).map_err(|error| elements.stash.restore(&error))
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        let mut entries = Adapter::new(access, self.options);
        let read = match (self.hint, self.options.absent) {
            (Hint::Struct(_, names), Some(absent)) => {
                let mut all = Completed { given: Some(&mut entries), unseen: names.into(), absent };
                self.sink.put(Value::Map(&mut all))
            }
            _ => self.sink.put(Value::Map(&mut entries)),
        };
        read.map_err(|error| entries.stash.restore(&error))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        let mut variant = Adapter::new(Choice { name: Some(access), content: None }, self.options);
        self.sink.put(Value::Enum(&mut variant)).map_err(|error| variant.stash.restore(&error))
    }
}

impl<'de, A: SeqAccess<'de>> Elements for Adapter<'_, A, A::Error> {
    fn element(&mut self, seed: Seed<'_>) -> Result<()> {
        let read = self.inner.next_element_seed(Feed(self.options, seed));
        read.map(drop).map_err(|error| self.stash.keep(error))
    }

    fn remaining(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> Entries for Adapter<'_, A, A::Error> {
    fn key(&mut self, seed: Seed<'_>) -> Result<()> {
        let read = self.inner.next_key_seed(Feed(self.options.verbatim(), seed));
        read.map(drop).map_err(|error| self.stash.keep(error))
    }

    fn value(&mut self, seed: Seed<'_>) -> Result<()> {
        self.inner.next_value_seed(Feed(self.options, seed)).map_err(|error| self.stash.keep(error))
    }
}

/// The fields of a struct that the input has, followed by those that it lacks.
struct Completed<'a> {
    /// `None` after the input's last field.
    given: Option<&'a mut dyn Entries>,
    unseen: Vec<&'static str>,
    absent: fn(Seed<'_>) -> Result<()>,
}

impl Entries for Completed<'_> {
    fn key(&mut self, seed: Seed<'_>) -> Result<()> {
        let mut key = None;
        if let Some(given) = &mut self.given {
            given.key(&mut |erased| String::deserialize(erased).map(|name| key = Some(name)))?;
        }
        let name = if let Some(name) = key.as_deref() {
            self.unseen.retain(|unseen| *unseen != name);
            name
        } else {
            self.given = None;
            let Some(&name) = self.unseen.last() else { return Ok(()) };
            name
        };
        super::read(StrDeserializer::new(name), None, seed)
    }

    fn value(&mut self, seed: Seed<'_>) -> Result<()> {
        match &mut self.given {
            Some(given) => given.value(seed),
            None => {
                let name = self.unseen.pop().expect("a value follows its key");
                (self.absent)(seed).map_err(|_| de::Error::missing_field(name))
            }
        }
    }
}

/// The two stages of reading an enum.
struct Choice<N, C> {
    name: Option<N>,
    content: Option<C>,
}

impl<N, C> Choice<N, C> {
    fn content(&mut self) -> C {
        self.content.take().expect(ONCE)
    }
}

impl<'de, A: EnumAccess<'de>> Variant for Adapter<'_, Choice<A, A::Variant>, A::Error> {
    fn name(&mut self, seed: Seed<'_>) -> Result<()> {
        let read = self.inner.name.take().expect(ONCE).variant_seed(Feed(self.options, seed));
        let ((), content) = read.map_err(|error| self.stash.keep(error))?;
        self.inner.content = Some(content);
        Ok(())
    }

    fn unit(&mut self) -> Result<()> {
        self.inner.content().unit_variant().map_err(|error| self.stash.keep(error))
    }

    fn newtype(&mut self, seed: Seed<'_>) -> Result<()> {
        let read = self.inner.content().newtype_variant_seed(Feed(self.options, seed));
        read.map_err(|error| self.stash.keep(error))
    }

    fn tuple(&mut self, length: usize, sink: &mut dyn Sink) -> Result<()> {
        let to = Forward { sink, hint: Hint::Tuple(length), options: self.options };
        self.inner.content().tuple_variant(length, to).map_err(|error| self.stash.keep(error))
    }

    fn fields(&mut self, names: Names, sink: &mut dyn Sink) -> Result<()> {
        let to = Forward { sink, hint: Hint::Struct("", names), options: self.options };
        self.inner.content().struct_variant(names, to).map_err(|error| self.stash.keep(error))
    }
}
