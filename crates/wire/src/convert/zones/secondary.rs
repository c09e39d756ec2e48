//! Conversions for secondary zones.

use std::sync::Arc;

use holdfast_types::spec::Primaries;
use holdfast_types::zone::copied::{Copied, Fetched};

use crate::convert::mapping::{List, Millis, Required, Text, message};
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

message!(Primaries => pb::Primaries { addresses: Vec<Text>, key: Option<Text> });

message!(Fetched => internal::FetchedZone {
    since,
    serial,
    from: Text,
    mname: Text,
    soa: Required,
    ttl as ttl_ms: Millis,
    removed: List,
    added: List,
});

message!(Copied => internal::CopiedZone {
    index,
    at as at_ms: Millis,
    serial,
    from: Option<Text>,
    mname: Text,
    zone: Arc<Required>,
});
