//! Serialization of declarations with many optional fields.
//!
//! People read only the fields that hold something. Stored bytes have no names, so they have every
//! field.

use serde::Serialize;
use serde::ser::SerializeStruct;

/// Implements `Serialize` for a struct, with the name of each field in manifests.
///
/// Formats for people lack the fields after the semicolon that have their defaults.
macro_rules! serialize_briefly {
    ($type:ident { $($key:literal: $always:ident),*; $($name:literal: $field:ident),+ }) => {
        impl ::serde::Serialize for $type {
            fn serialize<S: ::serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let Self { $($always,)* $($field,)+ } = self;
                let is_brief = serializer.is_human_readable();
                let count = [$($key,)* $($name),+].len();
                let mut parts = serializer.serialize_struct(stringify!($type), count)?;
                $(::serde::ser::SerializeStruct::serialize_field(&mut parts, $key, $always)?;)*
                $($crate::resource::brief::add(&mut parts, $name, $field, is_brief)?;)+
                ::serde::ser::SerializeStruct::end(parts)
            }
        }
    };
}

pub(super) use serialize_briefly;

/// Writes a field, except for a default in a brief form.
pub(super) fn add<S, T>(
    parts: &mut S,
    name: &'static str,
    value: &T,
    is_brief: bool,
) -> Result<(), S::Error>
where
    S: SerializeStruct,
    T: Serialize + Default + PartialEq,
{
    if is_brief && *value == T::default() {
        return parts.skip_field(name);
    }
    parts.serialize_field(name, value)
}
