//! Generates the conversion between an enum and a protobuf `oneof`.
//!
//! ```text
//! oneof!(Order => pb::order::Order {
//!     Pin(pin: Text),                             // the case holds the only field; errors say "pin"
//!     LowerTtl(ttl: Millis) as LowerTtlMs,        // the case has another name
//!     Lock { id: Raw, reason } in pb::LockOrder,  // the case holds a message with these fields
//!     Mx { host: Text } in pb::Mx within "mx",    // errors say "mx.host"
//!     Keep {} in pb::Keep,                        // a unit variant
//! });
//! ```
//!
//! The match arms of irregular variants follow the list, in `encode { … } decode { … }`.

use super::Codec;
use crate::error::DecodeError;

/// A generated `oneof` type that carries the enum `T`.
pub(crate) trait OneofConversion<T> {
    fn from_variant(value: &T) -> Self;
    fn into_variant(self) -> Result<T, DecodeError>;
}

/// A `oneof` that must be set. Errors within a case omit the name of the `oneof`.
pub(crate) enum Oneof {}

impl<T, P: OneofConversion<T>> Codec<T, Option<P>> for Oneof {
    fn encode(value: &T) -> Option<P> {
        Some(P::from_variant(value))
    }
    fn decode(field: &str, proto: Option<P>) -> Result<T, DecodeError> {
        proto.ok_or_else(|| DecodeError::missing(field))?.into_variant()
    }
}

/// Prefixes the field path in an error of `decode`.
pub(crate) fn within<T>(
    prefix: &str,
    decode: impl FnOnce() -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    decode().map_err(|error| error.within(prefix))
}

/// Expands to one part of a match arm of [`oneof!`]. Each field is in a variable of its own name.
macro_rules! variant {
    // The Rust variant, as a pattern or an expression.
    (rust $core:ident::$variant:ident {}) => {
        $core::$variant
    };
    (rust $core:ident::$variant:ident ($field:ident $(: $codec:ty)?)) => {
        $core::$variant($field)
    };
    (rust $core:ident::$variant:ident {
        $($field:ident $(as $name:ident)? $(: $codec:ty)?),+ $(,)?
    }) => {
        $core::$variant { $($field),+ }
    };

    // The protobuf case, as a pattern or an expression.
    (proto $variant:ident as $case:ident $($rest:tt)+) => {
        $crate::convert::mapping::variant!(proto $case $($rest)+)
    };
    (proto $case:ident ($($field:tt)+) $($message:tt)*) => {
        $crate::convert::mapping::variant!(proto $case { $($field)+ } $($message)*)
    };
    (proto $case:ident { $field:ident $(as $name:ident)? $(: $codec:ty)? }) => {
        Self::$case($field)
    };
    (proto $case:ident {
        $($field:ident $(as $name:ident)? $(: $codec:ty)?),* $(,)?
    } $($message:ident)::+) => {
        Self::$case($($message)::+ { $($($name:)? $field),* })
    };

    // The body of a decoding arm.
    (decode $core:ident::$variant:ident $fields:tt) => {{
        $crate::convert::mapping::fields!(decode $fields);
        Ok($crate::convert::mapping::variant!(rust $core::$variant $fields))
    }};
    (decode $core:ident::$variant:ident $fields:tt $prefix:literal) => {
        $crate::convert::mapping::within($prefix, || {
            $crate::convert::mapping::variant!(decode $core::$variant $fields)
        })
    };
}

/// Implements [`OneofConversion`]. The module's documentation has the syntax.
macro_rules! oneof {
    ($core:ident => $proto:ty {
        $(
            $variant:ident $fields:tt
            $(as $case:ident)? $(in $($message:ident)::+)? $(within $prefix:literal)?
        ),+ $(,)?
    } $(encode { $($encode:tt)+ } decode { $($decode:tt)+ })?) => {
        impl $crate::convert::mapping::OneofConversion<$core> for $proto {
            fn from_variant(value: &$core) -> Self {
                use $crate::convert::mapping::{fields, variant};
                match value {
                    $(variant!(rust $core::$variant $fields) => {
                        fields!(encode $fields);
                        variant!(proto $variant $(as $case)? $fields $($($message)::+)?)
                    })+
                    $($($encode)+)?
                }
            }

            fn into_variant(self) -> Result<$core, $crate::error::DecodeError> {
                use $crate::convert::mapping::variant;
                match self {
                    $(variant!(proto $variant $(as $case)? $fields $($($message)::+)?) => {
                        variant!(decode $core::$variant $fields $($prefix)?)
                    })+
                    $($($decode)+)?
                }
            }
        }
    };
}

/// Implements `Convert` for an enum that has a [`oneof!`], to a message with only that `oneof` or
/// to the `oneof` itself.
///
/// An unset `oneof` is reported under the given name, or else as the message itself.
macro_rules! oneof_message {
    ($core:ty => $package:ident::$proto:ident { $field:ident }) => {
        $crate::convert::mapping::oneof_message!($core => $package::$proto { $field }, "");
    };
    ($core:ty => $package:ident::$proto:ident { $field:ident }, $name:literal) => {
        impl $crate::convert::Convert for $core {
            type Proto = $package::$proto;

            fn to_proto(&self) -> Self::Proto {
                let $field = Some($crate::convert::mapping::OneofConversion::from_variant(self));
                $package::$proto { $field }
            }

            fn from_proto(proto: Self::Proto) -> Result<Self, $crate::error::DecodeError> {
                let case = proto.$field.ok_or_else(|| $crate::error::DecodeError::missing($name))?;
                $crate::convert::mapping::OneofConversion::into_variant(case)
            }
        }
    };
    ($core:ty => $proto:ty) => {
        impl $crate::convert::Convert for $core {
            type Proto = $proto;

            fn to_proto(&self) -> Self::Proto {
                $crate::convert::mapping::OneofConversion::from_variant(self)
            }

            fn from_proto(proto: Self::Proto) -> Result<Self, $crate::error::DecodeError> {
                $crate::convert::mapping::OneofConversion::into_variant(proto)
            }
        }
    };
}

pub(crate) use {oneof, oneof_message, variant};
