//! Generates both directions of a conversion from one list of fields.
//!
//! ```text
//! message!(BackupFailure => pb::BackupFailure {
//!     agent,                 // the same name and type on both sides
//!     at as at_ms: Millis,   // the name in protobuf, and the codec
//!     why,
//! });
//! ```
//!
//! A list must name every field of both sides, or it does not compile. Fields are decoded in the
//! listed order. Codecs compose: `Option<Text>` is an optional string, `Vec<Text>` a repeated one.
//! [`collections`] has the codecs for maps, and [`variants`] the macros for enums.

mod collections;
#[cfg(test)]
mod tests;
mod variants;

use std::fmt::Display;
use std::marker::PhantomData;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_ops::resource::{HookNumber, Percent, Period};
use holdfast_types::hash::Hash;
use holdfast_types::id::{CallId, ChangeId, IncidentId, RunId};
use holdfast_types::octets::Octets;
use holdfast_types::sparse::{Empty, Sparse};
use holdfast_types::spec::{Kind, SvcKey};
use holdfast_types::{AgentId, BootId, Epoch, GroupId, OverrideId, RequestId, Timestamp};

use super::Convert;
use super::primitive::{
    from_ms, from_request_id_bytes, hash, ms, narrow, parse, request_id_bytes, required,
};
use crate::error::DecodeError;

pub(crate) use collections::{
    HasMapKey, IndexedMapEntries, List, MapEntries, MapEntry, MapValues, entry, keyed,
};
pub(crate) use variants::{Oneof, OneofConversion, oneof, oneof_message, variant, within};

/// Converts between a field of type `T` and a protobuf field of type `P`.
pub(crate) trait Codec<T, P> {
    fn encode(value: &T) -> P;
    /// `field` is the name to report in errors.
    fn decode(field: &str, proto: P) -> Result<T, DecodeError>;
}

/// A field of the same type on both sides.
pub(crate) enum Same {}

impl<T: Clone> Codec<T, T> for Same {
    fn encode(value: &T) -> T {
        value.clone()
    }
    fn decode(_: &str, proto: T) -> Result<T, DecodeError> {
        Ok(proto)
    }
}

/// A non-empty string that is parsed.
pub(crate) enum Text {}

impl<T: Display + FromStr<Err: Display>> Codec<T, String> for Text {
    fn encode(value: &T) -> String {
        value.to_string()
    }
    fn decode(field: &str, proto: String) -> Result<T, DecodeError> {
        parse(field, &proto)
    }
}

/// An integer of fewer than 32 bits.
pub(crate) enum Narrow {}

impl<T: Copy + Into<u32> + TryFrom<u32>> Codec<T, u32> for Narrow {
    fn encode(value: &T) -> u32 {
        (*value).into()
    }
    fn decode(field: &str, proto: u32) -> Result<T, DecodeError> {
        narrow(field, proto)
    }
}

/// An enumeration or a message.
pub(crate) enum Nested {}

impl<T: Convert<Proto = P>, P> Codec<T, P> for Nested {
    fn encode(value: &T) -> P {
        value.to_proto()
    }
    fn decode(field: &str, proto: P) -> Result<T, DecodeError> {
        T::from_proto(proto).map_err(|error| error.within(field))
    }
}

/// Like [`Nested`], but errors omit the name of the outer field.
pub(crate) enum Inline {}

impl<T: Convert<Proto = P>, P> Codec<T, P> for Inline {
    fn encode(value: &T) -> P {
        value.to_proto()
    }
    fn decode(_: &str, proto: P) -> Result<T, DecodeError> {
        T::from_proto(proto)
    }
}

/// A message that must be present.
pub(crate) enum Required {}

impl<T: Convert<Proto = P>, P> Codec<T, Option<P>> for Required {
    fn encode(value: &T) -> Option<P> {
        Some(value.to_proto())
    }
    fn decode(field: &str, proto: Option<P>) -> Result<T, DecodeError> {
        required::<T>(field, proto)
    }
}

/// A message that is omitted if it has the default value.
pub(crate) enum OmitIfDefault {}

impl<T: Convert<Proto = P> + Default + PartialEq, P> Codec<T, Option<P>> for OmitIfDefault {
    fn encode(value: &T) -> Option<P> {
        (*value != T::default()).then(|| value.to_proto())
    }
    fn decode(field: &str, proto: Option<P>) -> Result<T, DecodeError> {
        proto.map_or_else(|| Ok(T::default()), |proto| Nested::decode(field, proto))
    }
}

/// An optional value whose absence is sent as zero or an empty string.
pub(crate) struct EmptyIfNone<C>(PhantomData<C>);

impl<C: Codec<T, P>, T, P: Default + PartialEq> Codec<Option<T>, P> for EmptyIfNone<C> {
    fn encode(value: &Option<T>) -> P {
        value.as_ref().map(C::encode).unwrap_or_default()
    }
    fn decode(field: &str, proto: P) -> Result<Option<T>, DecodeError> {
        (proto != P::default()).then(|| C::decode(field, proto)).transpose()
    }
}

/// A duration in nanoseconds.
pub(crate) enum Nanos {}

impl Codec<Duration, u64> for Nanos {
    fn encode(value: &Duration) -> u64 {
        u64::try_from(value.as_nanos()).unwrap_or(u64::MAX)
    }
    fn decode(_: &str, proto: u64) -> Result<Duration, DecodeError> {
        Ok(Duration::from_nanos(proto))
    }
}

/// A time or a duration in milliseconds.
pub(crate) enum Millis {}

/// The number or the bytes inside a newtype, such as an id.
pub(crate) enum Raw {}

impl Codec<Hash, Vec<u8>> for Raw {
    fn encode(value: &Hash) -> Vec<u8> {
        value.0.to_vec()
    }
    fn decode(field: &str, proto: Vec<u8>) -> Result<Hash, DecodeError> {
        hash(field, &proto)
    }
}

impl Codec<Option<RequestId>, Vec<u8>> for Raw {
    fn encode(value: &Option<RequestId>) -> Vec<u8> {
        request_id_bytes(*value)
    }
    fn decode(_: &str, proto: Vec<u8>) -> Result<Option<RequestId>, DecodeError> {
        from_request_id_bytes(&proto)
    }
}

impl Codec<Duration, u64> for Millis {
    fn encode(value: &Duration) -> u64 {
        ms(*value)
    }
    fn decode(_: &str, proto: u64) -> Result<Duration, DecodeError> {
        Ok(from_ms(proto))
    }
}

/// Implements a codec for newtypes, given the codec and the protobuf type of their content.
macro_rules! newtypes {
    ($codec:ty, $inner:ty, $proto:ty: $($type:ident),+) => {$(
        impl Codec<$type, $proto> for $codec {
            fn encode(value: &$type) -> $proto {
                <$inner as Codec<_, $proto>>::encode(&value.0)
            }
            fn decode(field: &str, proto: $proto) -> Result<$type, DecodeError> {
                <$inner as Codec<_, $proto>>::decode(field, proto).map($type)
            }
        }
    )+};
}

newtypes!(Millis, Same, u64: Timestamp);
newtypes!(Millis, Millis, u64: Period);
newtypes!(Raw, Same, u64: AgentId, BootId, CallId, ChangeId, Epoch, IncidentId, OverrideId, RunId);
newtypes!(Raw, Same, u32: GroupId, Percent);
newtypes!(Raw, Narrow, u32: Kind, SvcKey);
newtypes!(Raw, Same, i64: HookNumber);
newtypes!(Raw, Same, Vec<u8>: Octets);

impl<C: Codec<T, P>, T, P> Codec<Option<T>, Option<P>> for Option<C> {
    fn encode(value: &Option<T>) -> Option<P> {
        value.as_ref().map(C::encode)
    }
    fn decode(field: &str, proto: Option<P>) -> Result<Option<T>, DecodeError> {
        proto.map(|proto| C::decode(field, proto)).transpose()
    }
}

impl<C: Codec<T, P>, T, P> Codec<Box<T>, P> for Box<C> {
    fn encode(value: &Box<T>) -> P {
        C::encode(value.as_ref())
    }
    fn decode(field: &str, proto: P) -> Result<Box<T>, DecodeError> {
        C::decode(field, proto).map(Box::new)
    }
}

impl<C: Codec<T, P>, T, P> Codec<Arc<T>, P> for Arc<C> {
    fn encode(value: &Arc<T>) -> P {
        C::encode(value.as_ref())
    }
    fn decode(field: &str, proto: P) -> Result<Arc<T>, DecodeError> {
        C::decode(field, proto).map(Arc::new)
    }
}

impl<C: Codec<T, P>, T: Empty, P> Codec<Sparse<T>, P> for Sparse<C> {
    fn encode(value: &Sparse<T>) -> P {
        C::encode(value)
    }
    fn decode(field: &str, proto: P) -> Result<Sparse<T>, DecodeError> {
        C::decode(field, proto).map(Sparse::from)
    }
}

/// Encodes or decodes the variable that holds a field.
macro_rules! field {
    (encode $field:ident $(as $name:ident)?) => {
        Clone::clone($field)
    };
    (encode $field:ident $(as $name:ident)?: $codec:ty) => {
        <$codec as $crate::convert::mapping::Codec<_, _>>::encode($field)
    };
    (decode $field:ident $(as $name:ident)?) => {
        $field
    };
    (decode $field:ident: $codec:ty) => {
        $crate::convert::mapping::field!(decode $field as $field: $codec)
    };
    // `stringify!` would keep the `r#`.
    (decode $field:ident as r#type: $codec:ty) => {
        $crate::convert::mapping::field!(decode $field as type: $codec)
    };
    (decode $field:ident as r#override: $codec:ty) => {
        $crate::convert::mapping::field!(decode $field as override: $codec)
    };
    (decode $field:ident as $name:ident: $codec:ty) => {
        <$codec as $crate::convert::mapping::Codec<_, _>>::decode(stringify!($name), $field)?
    };
}

/// Rebinds the variables of a field list to their encoded or decoded values, in order.
macro_rules! fields {
    ($direction:ident ($($field:tt)+)) => {
        $crate::convert::mapping::fields!($direction { $($field)+ });
    };
    ($direction:ident { $($field:ident $(as $name:ident)? $(: $codec:ty)?),* $(,)? }) => {$(
        #[allow(clippy::redundant_locals, reason = "a field without a codec is only moved")]
        let $field = $crate::convert::mapping::field!($direction $field $(as $name)? $(: $codec)?);
    )*};
}

/// Implements [`Convert`] for a struct whose fields correspond to those of a message.
macro_rules! message {
    ($core:ty => $package:ident::$proto:ident {
        $($field:ident $(as $name:ident)? $(: $codec:ty)?),+ $(,)?
    }) => {
        impl $crate::convert::Convert for $core {
            type Proto = $package::$proto;

            fn to_proto(&self) -> Self::Proto {
                let Self { $($field),+ } = self;
                $(let $field = $crate::convert::mapping::field!(encode $field $(: $codec)?);)+
                $package::$proto { $($($name:)? $field),+ }
            }

            fn from_proto(proto: Self::Proto) -> Result<Self, $crate::error::DecodeError> {
                let $package::$proto { $($($name:)? $field),+ } = proto;
                Ok(Self { $(
                    $field: $crate::convert::mapping::field!(decode $field $(as $name)? $(: $codec)?)
                ),+ })
            }
        }
    };
}

pub(crate) use {field, fields, message};
