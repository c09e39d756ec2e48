//! Reads and writes the keys of all check types as one flat map.
//!
//! serde's `flatten` buffers values, and their errors then lose line and column. Here each value goes from the parser
//! straight to the group that declares its key, wherever `type` stands in the map.

use std::fmt;
use std::sync::LazyLock;

use serde::de::{self, MapAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{CheckForm, CheckManifestKeys, Type};
use crate::guards;
use crate::text::Headers;

static NAMES: LazyLock<Vec<&str>> =
    LazyLock::new(|| [vec!["name", "type"], CheckManifestKeys::names()].concat());

/// A key that has a value, and the check types that accept it. An empty list means all types.
pub(super) type PresentManifestKey = (&'static str, &'static [Type]);

/// Some of the keys of a check.
pub(super) trait ManifestKeyGroup {
    fn names() -> Vec<&'static str>;

    fn present(&self) -> Vec<PresentManifestKey>;

    /// Reads the next value of `map` if `key` belongs to this group.
    fn read<'de, A: MapAccess<'de>>(&mut self, key: &str, map: &mut A) -> Result<(), A::Error>;

    /// Writes the keys that have a value.
    fn write<S: SerializeStruct>(&self, fields: &mut S) -> Result<(), S::Error>;
}

/// The value of a key that may be left out.
pub(super) trait OptionalValue {
    fn is_present(&self) -> bool;
}

impl<T> OptionalValue for Option<T> {
    fn is_present(&self) -> bool {
        self.is_some()
    }
}

impl<T> OptionalValue for Vec<T> {
    fn is_present(&self) -> bool {
        !self.is_empty()
    }
}

impl OptionalValue for Headers {
    fn is_present(&self) -> bool {
        !self.is_empty()
    }
}

/// Makes `apply` warn of a key that restricts something and is written without a value.
pub(super) fn warn_if_null(key: &'static str, value: &impl OptionalValue) {
    if !value.is_present() {
        guards::pass(key);
    }
}

/// Declares a [`ManifestKeyGroup`]. `#[key(Http, Tcp)]` lists the types that accept a key, and `#[key()]` means all.
/// `; warn_if_null` may follow the list.
macro_rules! key_group {
    (struct $name:ident {$(
        $(#[doc = $doc:literal])*
        #[key($($check_type:ident),* $(; $guard:ident)?)]
        $key:ident: $value:ty,
    )+}) => {
        #[derive(Debug, Clone, Default)]
        pub(super) struct $name {
            $($(#[doc = $doc])* pub(super) $key: $value,)+
        }

        impl $crate::check::keys::ManifestKeyGroup for $name {
            fn names() -> Vec<&'static str> {
                vec![$(stringify!($key)),+]
            }

            fn present(&self) -> Vec<$crate::check::keys::PresentManifestKey> {
                let mut keys = Vec::new();
                $(if $crate::check::keys::OptionalValue::is_present(&self.$key) {
                    let types: &[$crate::check::Type] = &[$($crate::check::Type::$check_type),*];
                    keys.push((stringify!($key), types));
                })+
                keys
            }

            fn read<'de, A: serde::de::MapAccess<'de>>(&mut self, key: &str, map: &mut A) -> Result<(), A::Error> {
                $(if key == stringify!($key) {
                    self.$key = map.next_value()?;
                    $($crate::check::keys::$guard(stringify!($key), &self.$key);)?
                })+
                Ok(())
            }

            fn write<S: serde::ser::SerializeStruct>(&self, fields: &mut S) -> Result<(), S::Error> {
                $(if $crate::check::keys::OptionalValue::is_present(&self.$key) {
                    fields.serialize_field(stringify!($key), &self.$key)?;
                })+
                Ok(())
            }
        }
    };
}
pub(super) use key_group;

/// Declares a [`ManifestKeyGroup`] that consists of others.
macro_rules! key_groups {
    (struct $name:ident { $($field:ident: $group:ty,)+ }) => {
        #[derive(Debug, Clone, Default)]
        struct $name {
            $($field: $group,)+
        }

        impl $crate::check::keys::ManifestKeyGroup for $name {
            fn names() -> Vec<&'static str> {
                [$(<$group>::names()),+].concat()
            }

            fn present(&self) -> Vec<$crate::check::keys::PresentManifestKey> {
                [$(self.$field.present()),+].concat()
            }

            fn read<'de, A: serde::de::MapAccess<'de>>(&mut self, key: &str, map: &mut A) -> Result<(), A::Error> {
                $(self.$field.read(key, map)?;)+
                Ok(())
            }

            fn write<S: serde::ser::SerializeStruct>(&self, fields: &mut S) -> Result<(), S::Error> {
                $(self.$field.write(fields)?;)+
                Ok(())
            }
        }
    };
}
pub(super) use key_groups;

impl Serialize for CheckForm {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Check", 2 + self.keys.present().len())?;
        fields.serialize_field("name", &self.name)?;
        fields.serialize_field("type", &self.r#type)?;
        self.keys.write(&mut fields)?;
        fields.end()
    }
}

impl<'de> Deserialize<'de> for CheckForm {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let form = deserializer.deserialize_struct("Check", NAMES.as_slice(), CheckFormVisitor)?;
        match form.validate_keys() {
            Ok(()) => Ok(form),
            Err((key, problem)) => {
                Err(de::Error::custom(format!("checks[{}].{key}: {problem}", form.name)))
            }
        }
    }
}

struct CheckFormVisitor;

impl<'de> Visitor<'de> for CheckFormVisitor {
    type Value = CheckForm;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("struct Check")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<CheckForm, A::Error> {
        let mut name = None;
        let mut r#type = None;
        let mut keys = CheckManifestKeys::default();
        let mut seen = Vec::new();
        while let Some(key) = map.next_key_seed(KnownKeyVisitor)? {
            if seen.contains(&key) {
                return Err(de::Error::duplicate_field(key));
            }
            seen.push(key);
            match key {
                "name" => name = Some(map.next_value()?),
                "type" => r#type = Some(map.next_value()?),
                _ => keys.read(key, &mut map)?,
            }
        }
        let missing = <A::Error as de::Error>::missing_field;
        Ok(CheckForm {
            name: name.ok_or_else(|| missing("name"))?,
            r#type: r#type.ok_or_else(|| missing("type"))?,
            keys,
        })
    }
}

/// Refuses an unknown key while the parser is still at its position.
struct KnownKeyVisitor;

impl<'de> de::DeserializeSeed<'de> for KnownKeyVisitor {
    type Value = &'static str;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<&'static str, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for KnownKeyVisitor {
    type Value = &'static str;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key of a check")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<&'static str, E> {
        let known = NAMES.iter().copied().find(|name| *name == key);
        known.ok_or_else(|| E::unknown_field(key, NAMES.as_slice()))
    }
}
