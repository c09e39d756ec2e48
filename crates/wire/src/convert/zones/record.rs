//! The data of records.

use holdfast_types::spec::{Binding, RecordData, ServiceBinding, SvcKey, SvcParams};
use holdfast_types::zone::presentation::{escaped, unescaped};

use crate::convert::Convert;
use crate::convert::mapping::{
    Codec, MapEntries, Narrow, Nested, Raw, Same, Text, entry, message, oneof, oneof_message,
};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

oneof_message!(RecordData => pb::RecordData { data });
oneof!(RecordData => pb::record_data::Data {
    A(a: Text),
    Aaaa(aaaa: Text),
    Cname(cname: Text),
    Srv { priority: Narrow, weight: Narrow, port: Narrow, target: Text } in pb::Srv within "srv",
    Txt(texts: Vec<EscapedBytes>) in pb::Txt within "txt",
    Ns(ns: Text),
    Mx { preference: Narrow, exchange: Text } in pb::Mx within "mx",
    Caa { flags: Narrow, tag: Box<Same>, value: Box<EscapedBytes> } in pb::Caa within "caa",
    Ptr(ptr: Text),
    Svcb(svcb: Box<Nested>),
    Https(https: Box<Nested>),
    Alias(alias: Text),
    Dname(dname: Text),
    Ds {
        key_tag: Narrow,
        algorithm: Narrow,
        digest_type: Narrow,
        digest: Vec<Same>,
    } in pb::Ds within "ds",
    Other { kind as r#type: Raw, data: Vec<Same> } in pb::OtherData within "other",
});

/// Codec for bytes that are escaped as in a zone file.
enum EscapedBytes {}

impl Codec<Vec<u8>, String> for EscapedBytes {
    fn encode(value: &Vec<u8>) -> String {
        escaped(value)
    }

    fn decode(field: &str, text: String) -> Result<Vec<u8>, DecodeError> {
        unescaped(text.as_bytes()).map_err(|problem| DecodeError::invalid(field, problem))
    }
}

message!(Binding => pb::SvcBinding { priority: Narrow, target: Text, params: Nested });

message!(ServiceBinding => pb::ServiceBinding { params: Nested });
entry!((SvcKey, Vec<u8>) => pb::SvcParam { key: Raw => value });

impl Convert for SvcParams {
    type Proto = Vec<pb::SvcParam>;

    fn to_proto(&self) -> Self::Proto {
        MapEntries::encode(&self.0)
    }

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        MapEntries::decode("", proto).map(Self)
    }
}
