//! Zones and their records.

use holdfast_types::spec::{NameServer, Record, Soa, Zone};

use crate::convert::Convert;
use crate::convert::mapping::{
    Codec, List, Millis, Nested, OmitIfDefault, Required, Text, message,
};
use crate::convert::primitive::list;
use crate::error::DecodeError;
use crate::pb::v1 as pb;

message!(Zone => pb::Zone {
    name: Text,
    soa: Required,
    name_servers: List,
    ttl as ttl_ms: Millis,
    records: ZoneRecordsCodec,
    client_subnet,
    transfer: OmitIfDefault,
    updates: List,
    dnssec: Option<Nested>,
    primaries: Option<Nested>,
});

/// Codec for the records of a zone.
enum ZoneRecordsCodec {}

impl Codec<Vec<Record>, Vec<pb::Record>> for ZoneRecordsCodec {
    fn encode(records: &Vec<Record>) -> Vec<pb::Record> {
        list(records)
    }

    fn decode(_: &str, protos: Vec<pb::Record>) -> Result<Vec<Record>, DecodeError> {
        records_of(protos)
    }
}

message!(Soa => pb::Soa {
    mailbox: Text,
    refresh as refresh_ms: Millis,
    retry as retry_ms: Millis,
    expire as expire_ms: Millis,
    negative_ttl as negative_ttl_ms: Millis,
    serial,
});

message!(NameServer => pb::NameServer { addresses: Vec<Text>, name: Text });

/// Reads the records of a zone. Neighbours share their name at once: copies that are freed later
/// would leave holes between the names that stay.
fn records_of(protos: Vec<pb::Record>) -> Result<Vec<Record>, DecodeError> {
    let mut records: Vec<Record> = Vec::with_capacity(protos.len());
    for (place, proto) in protos.into_iter().enumerate() {
        let read = Record::from_proto(proto);
        let mut record = read.map_err(|e| e.within(&format!("records[{place}]")))?;
        if let Some(last) = records.last().filter(|last| last.name == record.name) {
            record.name = last.name.clone();
        }
        records.push(record);
    }
    Ok(records)
}

message!(Record => pb::Record { name: Text, ttl as ttl_ms: Millis, data: Required });
