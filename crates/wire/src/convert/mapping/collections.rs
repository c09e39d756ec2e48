//! Codecs for repeated fields: sequences, sets and maps.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::marker::PhantomData;

use holdfast_types::SharedMap;

use super::{Codec, Inline};
use crate::convert::primitive::each;
use crate::error::DecodeError;

/// A repeated message. Unlike with `Vec<C>`, errors include the index.
pub(crate) struct List<C = Inline>(PhantomData<C>);

/// A map or a list of pairs, sent as messages that have an [`entry!`]. Errors omit the outer field.
pub(crate) enum MapEntries {}

/// Like [`MapEntries`], but errors include the outer field and the index.
pub(crate) enum IndexedMapEntries {}

/// A map that is sent as a [`List`] of its values, which contain their keys; see [`keyed!`].
pub(crate) struct MapValues<C = Inline>(PhantomData<C>);

/// A message that carries a key and its value.
pub(crate) trait MapEntry<K, V> {
    fn from_pair(key: &K, value: &V) -> Self;
    fn into_pair(self) -> Result<(K, V), DecodeError>;
}

/// A value that contains its key in a map.
pub(crate) trait HasMapKey<K> {
    fn map_key(&self) -> K;
}

macro_rules! sequences {
    ($($sequence:ty $(where T: $bound:ident)?),+) => {$(
        impl<C: Codec<T, P>, T $(: $bound)?, P> Codec<$sequence, Vec<P>> for Vec<C> {
            fn encode(values: &$sequence) -> Vec<P> {
                values.iter().map(C::encode).collect()
            }
            fn decode(field: &str, protos: Vec<P>) -> Result<$sequence, DecodeError> {
                protos.into_iter().map(|proto| C::decode(field, proto)).collect()
            }
        }

        impl<C: Codec<T, P>, T $(: $bound)?, P> Codec<$sequence, Vec<P>> for List<C> {
            fn encode(values: &$sequence) -> Vec<P> {
                values.iter().map(C::encode).collect()
            }
            fn decode(field: &str, protos: Vec<P>) -> Result<$sequence, DecodeError> {
                each(field, protos, |proto| C::decode("", proto))
            }
        }
    )+};
}

sequences!(Vec<T>, VecDeque<T>, Box<[T]>, BTreeSet<T> where T: Ord);

macro_rules! maps {
    ($($map:ty),+) => {$(
        impl<K: Ord + Clone, V: Clone, P: MapEntry<K, V>> Codec<$map, Vec<P>> for MapEntries {
            fn encode(map: &$map) -> Vec<P> {
                map.iter().map(|(key, value)| P::from_pair(key, value)).collect()
            }
            fn decode(_: &str, protos: Vec<P>) -> Result<$map, DecodeError> {
                protos.into_iter().map(P::into_pair).collect()
            }
        }

        impl<K: Ord + Clone, V: Clone, P: MapEntry<K, V>> Codec<$map, Vec<P>> for IndexedMapEntries {
            fn encode(map: &$map) -> Vec<P> {
                MapEntries::encode(map)
            }
            fn decode(field: &str, protos: Vec<P>) -> Result<$map, DecodeError> {
                each(field, protos, P::into_pair)
            }
        }

        impl<C: Codec<V, P>, K: Ord + Clone, V: Clone + HasMapKey<K>, P> Codec<$map, Vec<P>>
            for MapValues<C>
        {
            fn encode(map: &$map) -> Vec<P> {
                map.values().map(C::encode).collect()
            }
            fn decode(field: &str, protos: Vec<P>) -> Result<$map, DecodeError> {
                each(field, protos, |proto| {
                    let value = C::decode("", proto)?;
                    Ok((value.map_key(), value))
                })
            }
        }
    )+};
}

maps!(BTreeMap<K, V>, SharedMap<K, V>);

impl<K, V, P: MapEntry<K, V>> Codec<Vec<(K, V)>, Vec<P>> for MapEntries {
    fn encode(pairs: &Vec<(K, V)>) -> Vec<P> {
        pairs.iter().map(|(key, value)| P::from_pair(key, value)).collect()
    }
    fn decode(_: &str, protos: Vec<P>) -> Result<Vec<(K, V)>, DecodeError> {
        protos.into_iter().map(P::into_pair).collect()
    }
}

/// Implements [`MapEntry`]. The value is one field of the message, or a struct of several.
///
/// ```text
/// entry!((DnsName, String) => pb::DeclinedZone { apex: Text => reason });
/// entry!((DnsName, ZoneOwner) => pb::ApexOwner { apex: Text => { group: Raw, epoch, held } });
/// ```
macro_rules! entry {
    (($key_type:ty, $value_type:ident) => $proto:ty {
        $key:ident $(: $key_codec:ty)? => {
            $($field:ident $(as $name:ident)? $(: $codec:ty)?),+ $(,)?
        } $(,)?
    }) => {
        impl $crate::convert::mapping::MapEntry<$key_type, $value_type> for $proto {
            fn from_pair($key: &$key_type, $value_type { $($field),+ }: &$value_type) -> Self {
                $crate::convert::mapping::fields!(encode {
                    $key $(: $key_codec)?, $($field $(: $codec)?),+
                });
                Self { $key, $($($name:)? $field),+ }
            }

            fn into_pair(self) -> Result<($key_type, $value_type), $crate::error::DecodeError> {
                let Self { $key, $($($name:)? $field),+ } = self;
                $crate::convert::mapping::fields!(decode {
                    $key $(: $key_codec)?, $($field $(as $name)? $(: $codec)?),+
                });
                Ok(($key, $value_type { $($field),+ }))
            }
        }
    };
    (($key_type:ty, $value_type:ty) => $proto:ty {
        $key:ident $(: $key_codec:ty)? => $value:ident $(: $codec:ty)? $(,)?
    }) => {
        impl $crate::convert::mapping::MapEntry<$key_type, $value_type> for $proto {
            fn from_pair($key: &$key_type, $value: &$value_type) -> Self {
                $crate::convert::mapping::fields!(encode {
                    $key $(: $key_codec)?, $value $(: $codec)?
                });
                Self { $key, $value }
            }

            fn into_pair(self) -> Result<($key_type, $value_type), $crate::error::DecodeError> {
                let Self { $key, $value } = self;
                $crate::convert::mapping::fields!(decode {
                    $key $(: $key_codec)?, $value $(: $codec)?
                });
                Ok(($key, $value))
            }
        }
    };
}

/// Implements [`HasMapKey`]: `keyed!(AccessRequest => u64, |request| request.id)`.
macro_rules! keyed {
    ($value_type:ty => $key_type:ty, |$value:ident| $key:expr) => {
        impl $crate::convert::mapping::HasMapKey<$key_type> for $value_type {
            fn map_key(&self) -> $key_type {
                let $value = self;
                $key
            }
        }
    };
}

pub(crate) use {entry, keyed};
