//! Zones and their records.

use holdfast_types::spec::{NameServer, Record, Soa, Transfer, Zone};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Required, Text, message};
use crate::convert::primitive::{from_list, from_ms, list, ms, optional, parse, required};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

impl Convert for Zone {
    type Proto = pb::Zone;

    fn to_proto(&self) -> pb::Zone {
        pb::Zone {
            name: self.name.to_string(),
            soa: Some(self.soa.to_proto()),
            name_servers: list(&self.name_servers),
            ttl_ms: ms(self.ttl),
            records: list(&self.records),
            client_subnet: self.client_subnet,
            transfer: (self.transfer != Transfer::default()).then(|| self.transfer.to_proto()),
            updates: list(&self.updates),
            dnssec: self.dnssec.as_ref().map(Convert::to_proto),
            primaries: self.primaries.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: pb::Zone) -> Result<Self, DecodeError> {
        Ok(Self {
            name: parse("name", &proto.name)?,
            soa: required("soa", proto.soa)?,
            name_servers: from_list("name_servers", proto.name_servers)?,
            ttl: from_ms(proto.ttl_ms),
            records: records_of(proto.records)?,
            client_subnet: proto.client_subnet,
            transfer: optional("transfer", proto.transfer)?.unwrap_or_default(),
            updates: from_list("updates", proto.updates)?,
            dnssec: optional("dnssec", proto.dnssec)?,
            primaries: optional("primaries", proto.primaries)?,
        })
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
