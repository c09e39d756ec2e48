//! Encoding of stored and hashed values, which stays the same when their types get new parts.
//!
//! ```text
//! value ─▶ Writer: the parts that a logic version knows ─▶ postcard, or JSON ─▶ Reader: by name, what is absent is empty ─▶ value
//!                  └────────────── shapes: each part with the logic version that brought it ──────────────┘
//! ```
//!
//! postcard writes an enum as the position of its variant, and a struct without names. So one added
//! field would change every hash and make old files unreadable. Therefore [`shapes`] lists the
//! parts of each stored type in their stored order, whatever the order in the source. A part that
//! is not listed is not written. A part of logic version 3 is written only if version 3 is in
//! force, and a part of that version holds something. So a value without new content keeps its old
//! bytes.
//!
//! Invariant: the bytes of a value under a released logic version never change. Golden files in the
//! tests check this. docs/development/recipes/change-a-stored-type.md explains how to add a part.

mod lookup;
mod read;
mod shapes;
mod write;

#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::cell::Cell;
use core::convert::Infallible;

use postcard::BufferFull;
use postcard::ser_flavors::Flavor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};

use crate::erased;
use crate::hash::Hash;
use read::Reader;
use write::Writer;

pub use lookup::{Part, Shape, shape_of};

/// Newest logic version that this program knows.
pub const LOGIC_VERSION: u32 = 19;

/// Encoded bytes of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    /// The bytes.
    pub bytes: Vec<u8>,
    /// Lowest logic version that can express the value; [`decode`] needs it.
    pub version: u32,
    /// `true` if the value has a variant that the logic version does not know.
    pub beyond: bool,
    /// `true` if an unlisted part holds something, which the bytes lack.
    pub lost: bool,
    /// Type and name of a part that is missing in the table of shapes, and so in the bytes.
    pub unlisted: Option<(&'static str, &'static str)>,
}

/// Settings and findings while one value is written.
#[derive(Debug)]
struct Context {
    /// Logic version of the bytes; newer parts are left out.
    version: u32,
    pass: Pass,
    /// Version of the newest written part that holds something.
    newest: Cell<u32>,
    /// Lowest version of an empty part that was newer than `newest`; [`u32::MAX`] if there is none.
    least_empty: Cell<u32>,
    beyond: Cell<bool>,
    lost: Cell<bool>,
    unlisted: Cell<Option<(&'static str, &'static str)>>,
}

/// What is done with empty parts of newer versions than all parts before them need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// They are written.
    Whole,
    /// They are left out.
    Sparing,
    /// Nothing is written, because the only question is whether the value holds something.
    Probe,
}

impl Context {
    fn new(version: u32, pass: Pass) -> Self {
        let [beyond, lost] = [const { Cell::new(false) }; 2];
        let (newest, least_empty) = (Cell::new(1), Cell::new(u32::MAX));
        Self { version, pass, newest, least_empty, beyond, lost, unlisted: Cell::new(None) }
    }

    /// Records that a part of this version holds something.
    fn holds(&self, since: u32) {
        self.newest.set(self.newest.get().max(since));
    }

    /// Records what a part of this version holds. Returns `true` if the part is written.
    fn takes(&self, empty: Emptiness<'_>, since: u32) -> bool {
        // The bytes of a version have all its parts, also the empty ones.
        if self.pass == Pass::Probe || since <= self.newest.get() {
            return true;
        }
        let Some(newest) = empty() else {
            self.holds(since);
            return true;
        };
        let since = if newest > 1 { UNCERTAIN } else { since };
        self.least_empty.set(self.least_empty.get().min(since));
        self.pass == Pass::Whole
    }
}

/// Tells [`version_of_empty`] of a part, if it is asked.
type Emptiness<'a> = &'a dyn Fn() -> Option<u32>;

/// Wraps a value so that any serde format writes it as a logic version does.
#[derive(Debug)]
pub struct At<'a, T: ?Sized> {
    /// The value.
    pub value: &'a T,
    /// The logic version.
    pub version: u32,
}

impl<T: Serialize + ?Sized> Serialize for At<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(Writer::new(serializer, &Context::new(self.version, Pass::Whole)))
    }
}

/// Encodes a value for a logic version.
///
/// The bytes have the parts of the lowest version that can express the value, also those that hold
/// nothing. Most values need no part after version 1, so one pass without empty parts is enough.
pub fn encode<T: Serialize + ?Sized>(value: &T, version: u32) -> Encoded {
    let context = Context::new(version, Pass::Sparing);
    let encoded = encode_in(value, &context);
    match context.least_empty.get() {
        least if encoded.version < least => encoded,
        UNCERTAIN => encode_whole(value, version),
        _ => encode_whole(value, encoded.version),
    }
}

/// Encodes a value with its empty parts, as often as a lower version can express it.
#[doc(hidden)]
pub fn encode_whole<T: Serialize + ?Sized>(value: &T, version: u32) -> Encoded {
    let context = Context::new(version, Pass::Whole);
    let encoded = encode_in(value, &context);
    if context.least_empty.get() < u32::MAX && encoded.version < version {
        return encode_whole(value, encoded.version);
    }
    encoded
}

// Other crates reuse the instances of a generic function that is never inlined.
#[inline(never)]
fn encode_in<T: Serialize + ?Sized>(value: &T, context: &Context) -> Encoded {
    let output = Buffer { bytes: Vec::with_capacity(FIRST_BYTES), probes: false };
    let mut serializer = postcard::Serializer::from_flavor(output);
    value
        .serialize(Writer::new(&mut serializer, context))
        .expect("plain data of bounded depth always encodes");
    let bytes = serializer.finalize().expect("a buffer needs no finalising");
    let Context { newest, beyond, lost, unlisted, .. } = context;
    let (version, unlisted) = (newest.get(), unlisted.get());
    Encoded { bytes, version, beyond: beyond.get(), lost: lost.get(), unlisted }
}

/// Returns the newest version of the variants in an empty value; `None` if the value holds
/// something.
///
/// A value is empty if it equals the one that [`Reader::empty`] gives, whose bytes are all zero.
#[inline(never)]
fn version_of_empty<T: Serialize + ?Sized>(value: &T) -> Option<u32> {
    let context = Context::new(u32::MAX, Pass::Probe);
    let output = Buffer { bytes: Vec::new(), probes: true };
    let mut serializer = postcard::Serializer::from_flavor(output);
    // The first byte that is not zero ends the attempt.
    let written = value.serialize(Writer::new(&mut serializer, &context));
    written.is_ok().then(|| context.newest.get())
}

/// Encodes a value with all parts of exactly this logic version, as a piece of a larger value that
/// needs that version.
pub fn encode_at<T: Serialize + ?Sized>(value: &T, version: u32) -> Vec<u8> {
    let context = Context::new(version, Pass::Whole);
    context.holds(version);
    encode_in(value, &context).bytes
}

/// Returns the lowest logic version whose programs understand the whole value.
pub fn needed_for<T: Serialize + ?Sized>(value: &T) -> u32 {
    let Encoded { version, beyond, lost, .. } = encode(value, u32::MAX);
    if beyond || lost { LOGIC_VERSION.max(version) } else { version }
}

/// Computes the SHA-256 of a value's bytes under a logic version.
pub fn hash<T: Serialize + ?Sized>(value: &T, version: u32) -> Hash {
    Hash::of(&encode(value, version).bytes)
}

/// Decodes a value from the start of these bytes, and returns the rest; `None` if the bytes are
/// invalid.
pub fn decode_part<'a, T: Deserialize<'a>>(bytes: &'a [u8], version: u32) -> Option<(T, &'a [u8])> {
    let mut reader = Reader::new(bytes, version);
    Some((T::deserialize(&mut reader).ok()?, reader.rest().ok()?))
}

/// Decodes a value that fills these bytes; `None` if they are invalid.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8], version: u32) -> Option<T> {
    decode_part(bytes, version).and_then(|(value, rest)| rest.is_empty().then_some(value))
}

/// Reads a value from a format with named parts, such as JSON; absent parts are empty.
pub fn read_named<'a, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: DeserializeOwned,
    D: serde::Deserializer<'a>,
{
    erased::deserialize_completing(deserializer, |seed| {
        erased::read(&mut Reader::empty(), None, seed).map_err(serde::de::Error::custom)
    })
}

/// Returns `true` if two names of types or parts are equal.
///
/// It runs for every written part. Most names are too short to be worth a call of `memcmp`.
#[inline]
fn same_name(a: &str, b: &str) -> bool {
    #[inline]
    fn same_ends<const N: usize>(a: &[u8], b: &[u8]) -> bool {
        a.first_chunk::<N>() == b.first_chunk::<N>() && a.last_chunk::<N>() == b.last_chunk::<N>()
    }
    let (a, b) = (a.as_bytes(), b.as_bytes());
    a.len() == b.len()
        && match a.len() {
            2..=3 => same_ends::<2>(a, b),
            4..=7 => same_ends::<4>(a, b),
            8..=16 => same_ends::<8>(a, b),
            _ => a == b,
        }
}

/// Initial capacity of an encoding; a longer one costs another allocation.
const FIRST_BYTES: usize = 1024;

/// Version of an empty part with a variant that only a later version knows, so that it may count.
const UNCERTAIN: u32 = 0;

/// A byte buffer, or a probe that refuses all bytes but zero.
struct Buffer {
    bytes: Vec<u8>,
    probes: bool,
}

impl Flavor for Buffer {
    type Output = Vec<u8>;
    type PushError = BufferFull;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), BufferFull> {
        if self.probes {
            return self.try_extend(&[byte]);
        }
        self.bytes.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), BufferFull> {
        if !self.probes {
            match bytes {
                // Most numbers and lengths have one byte.
                [byte] => self.bytes.push(*byte),
                _ => self.bytes.extend_from_slice(bytes),
            }
            return Ok(());
        }
        let is_empty = bytes.iter().all(|byte| *byte == 0);
        if is_empty { Ok(()) } else { Err(BufferFull) }
    }

    fn finalize(self) -> Result<Vec<u8>, Infallible> {
        Ok(self.bytes)
    }
}
