//! One deserializer type in front of every text format.
//!
//! ```text
//! YAML, TOML or JSON parser ─▶ adapter (compiled per format) ─ dyn ─▶ Erased (compiled per type) ─▶ value
//! ```
//!
//! serde compiles a type's `Deserialize` once for each deserializer, and every parser consists of
//! several. Reading through [`Erased`] compiles it once. Nothing is buffered, and the parser still
//! learns which type is expected, so it resolves scalars as it would without this layer.
//!
//! Invariant: the caller gets the parser's own error, with its line and column.

mod adapter;
mod error;
mod typed;

#[cfg(test)]
mod tests;

use alloc::borrow::Cow;
use alloc::string::String;
use core::fmt;

use serde::Deserializer;
use serde::de::{DeserializeOwned, Expected};

pub use error::ErasedError;

type Result<T, E = ErasedError> = core::result::Result<T, E>;
type Names = &'static [&'static str];

/// Reads one value and stores it for the caller.
pub(crate) type Seed<'a> = &'a mut dyn FnMut(Erased<'_>) -> Result<()>;

/// Rewrites a string value, or explains why it cannot.
pub type Substitution<'a> = &'a dyn Fn(&str) -> Result<Cow<'_, str>, String>;

/// A deserializer whose format is chosen at run time.
pub struct Erased<'a>(&'a mut dyn Source);

impl fmt::Debug for Erased<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Erased").finish_non_exhaustive()
    }
}

/// Deserializes a value from any self-describing format.
pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    read(from, None, |erased| T::deserialize(erased))
}

/// Calls `read` with the erased form of a deserializer.
///
/// A substitution applies to every string except map keys. Its result may also stand for a number
/// or a boolean.
pub fn read<'de, T, D: Deserializer<'de>>(
    from: D,
    substitution: Option<Substitution<'_>>,
    read: impl FnOnce(Erased<'_>) -> Result<T>,
) -> Result<T, D::Error> {
    read_with(from, Options { substitution, absent: None }, read)
}

/// Like [`deserialize`], and `absent` supplies each struct field that the input lacks.
pub(crate) fn deserialize_completing<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    from: D,
    absent: fn(Seed<'_>) -> Result<()>,
) -> Result<T, D::Error> {
    let options = Options { substitution: None, absent: Some(absent) };
    read_with(from, options, |erased| T::deserialize(erased))
}

fn read_with<'de, T, D: Deserializer<'de>>(
    from: D,
    options: Options<'_>,
    read: impl FnOnce(Erased<'_>) -> Result<T>,
) -> Result<T, D::Error> {
    let (mut read, mut value) = (Some(read), None);
    adapter::feed(from, options, &mut |erased| {
        value = Some(read.take().expect(ONCE)(erased)?);
        Ok(())
    })?;
    Ok(value.expect(ONCE))
}

/// serde's traits take `self` by value, which the trait objects here imitate with an `Option`.
const ONCE: &str = "a deserializer, seed or visitor is used exactly once";

#[derive(Clone, Copy)]
struct Options<'a> {
    substitution: Option<Substitution<'a>>,
    absent: Option<fn(Seed<'_>) -> Result<()>>,
}

/// The `deserialize_*` method that a type called.
#[derive(Clone, Copy)]
enum Hint {
    Any,
    Literal(Literal),
    Char,
    Str,
    String,
    Bytes,
    ByteBuf,
    Option,
    Unit,
    UnitStruct(&'static str),
    Newtype(&'static str),
    Seq,
    Tuple(usize),
    TupleStruct(&'static str, usize),
    Map,
    Struct(&'static str, Names),
    Enum(&'static str, Names),
    Identifier,
    Ignored,
}

/// A boolean or numeric type.
#[derive(Clone, Copy)]
enum Literal {
    Bool,
    I8,
    I16,
    I32,
    I64,
    I128,
    U8,
    U16,
    U32,
    U64,
    U128,
    F32,
    F64,
}

/// The `visit_*` method that a format called.
enum Value<'a> {
    Bool(bool),
    I64(i64),
    I128(i128),
    U64(u64),
    U128(u128),
    F64(f64),
    Str(&'a str),
    Bytes(&'a [u8]),
    None,
    Unit,
    Some(Erased<'a>),
    Newtype(Erased<'a>),
    Seq(&'a mut dyn Elements),
    Map(&'a mut dyn Entries),
    Enum(&'a mut dyn Variant),
}

/// Object-safe `Deserializer`.
trait Source {
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Result<()>;
    fn is_human_readable(&self) -> bool;
}

/// Object-safe `Visitor`.
trait Sink {
    fn put(&mut self, value: Value<'_>) -> Result<()>;
    fn expected(&self) -> &dyn Expected;
}

/// Object-safe `SeqAccess`. After the last element, the seed is not called.
trait Elements {
    fn element(&mut self, seed: Seed<'_>) -> Result<()>;
    fn remaining(&self) -> Option<usize>;
}

/// Object-safe `MapAccess`. After the last entry, the key's seed is not called.
trait Entries {
    fn key(&mut self, seed: Seed<'_>) -> Result<()>;
    fn value(&mut self, seed: Seed<'_>) -> Result<()>;
}

/// Object-safe `EnumAccess` and `VariantAccess`: `name` comes first, then one of the others.
trait Variant {
    fn name(&mut self, seed: Seed<'_>) -> Result<()>;
    fn unit(&mut self) -> Result<()>;
    fn newtype(&mut self, seed: Seed<'_>) -> Result<()>;
    fn tuple(&mut self, length: usize, sink: &mut dyn Sink) -> Result<()>;
    fn fields(&mut self, names: Names, sink: &mut dyn Sink) -> Result<()>;
}
