//! Reads a server's response. Data of types that Holdfast does not manage stays opaque, so no such
//! record can make a zone unreadable.

use std::net::{Ipv4Addr, Ipv6Addr};

use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder, DecodeError};
use holdfast_types::DnsName;

use crate::records::{Kind, Record};

/// One message.
pub(super) struct Response {
    pub(super) code: ResponseCode,
    pub(super) is_authoritative: bool,
    /// The answers, without DNSSEC records, which may be beside a CNAME.
    pub(super) records: Vec<Record>,
    /// Number of SOA records among the answers.
    pub(super) soas: usize,
}

/// A record whose data has not been decoded.
struct UndecodedRecord<'a> {
    name: Name,
    record_type: RecordType,
    ttl: u32,
    data: &'a [u8],
    /// A decoder at the start of the data, for compressed names.
    in_message: BinDecoder<'a>,
}

impl Response {
    /// Reads a message of at most 65,535 bytes.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut decoder = BinDecoder::new(bytes);
        let header = decoder.read_slice(12)?.unverified();
        let questions = u16::from_be_bytes([header[4], header[5]]);
        let answers = u16::from_be_bytes([header[6], header[7]]);
        let mut response = Self {
            code: ResponseCode::from_low(header[3] & 0x0f),
            is_authoritative: header[2] & 0b100 != 0,
            records: Vec::new(),
            soas: 0,
        };
        for _ in 0..questions {
            Query::read(&mut decoder)?;
        }
        for _ in 0..answers {
            let answer = UndecodedRecord::read(&mut decoder)?;
            response.soas += usize::from(answer.record_type == RecordType::SOA);
            response.records.extend(answer.into_record());
        }
        Ok(response)
    }
}

impl<'a> UndecodedRecord<'a> {
    fn read(decoder: &mut BinDecoder<'a>) -> Result<Self, DecodeError> {
        let name = Name::read(decoder)?;
        let record_type = decoder.read_u16()?.unverified().into();
        let _class = decoder.read_u16()?;
        let ttl = decoder.read_u32()?.unverified();
        let length = decoder.read_u16()?.unverified();
        let in_message = BinDecoder::clone(decoder, decoder.index() as u16);
        let data = decoder.read_slice(length.into())?.unverified();
        Ok(Self { name, record_type, ttl, data, in_message })
    }

    fn into_record(mut self) -> Option<Record> {
        if matches!(self.record_type, RecordType::RRSIG | RecordType::NSEC) {
            return None;
        }
        let (kind, value) = self.decode().unwrap_or((Kind::Other, String::new()));
        let name = DnsName::of_labels(self.name.len(), self.name.iter());
        Some(Record { name, kind, ttl: self.ttl, value, handle: String::new(), feature: None })
    }

    /// Returns `None` for other types, and for malformed data.
    fn decode(&mut self) -> Option<(Kind, String)> {
        Some(match self.record_type {
            RecordType::A => {
                (Kind::A, Ipv4Addr::from(<[u8; 4]>::try_from(self.data).ok()?).to_string())
            }
            RecordType::AAAA => {
                (Kind::Aaaa, Ipv6Addr::from(<[u8; 16]>::try_from(self.data).ok()?).to_string())
            }
            RecordType::CNAME => (Kind::Cname, Name::read(&mut self.in_message).ok()?.to_ascii()),
            RecordType::TXT => {
                let mut strings = BinDecoder::new(self.data);
                let mut text = String::new();
                while !strings.is_empty() {
                    let string = strings.read_character_data().ok()?.unverified();
                    text.push_str(&String::from_utf8_lossy(string));
                }
                (Kind::Txt, text)
            }
            RecordType::NS => (Kind::Ns, String::new()),
            RecordType::DNAME => (Kind::Dname, String::new()),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Parses a response whose records are all at `a.test`.
    fn parse(answers: &[(u16, &[u8])]) -> Response {
        let mut bytes = vec![0, 0, 0x84, 0, 0, 0];
        bytes.extend([0, answers.len() as u8, 0, 0, 0, 0]);
        for (record_type, data) in answers {
            bytes.extend(b"\x01a\x04test\0");
            bytes.extend(record_type.to_be_bytes());
            bytes.extend([0, 1, 0, 0, 0, 30, 0, data.len() as u8]);
            bytes.extend(*data);
        }
        Response::parse(&bytes).expect("readable")
    }

    #[test]
    fn managed_types_are_decoded_and_a_private_type_may_be_empty() {
        let response = parse(&[(65280, b""), (5, b"\x02lb\xc0\x0e"), (16, b"\x01x\x01y")]);
        let found: Vec<_> = response.records.iter().map(|it| (it.kind, &*it.value)).collect();
        assert_eq!(found, [(Kind::Other, ""), (Kind::Cname, "lb.test."), (Kind::Txt, "xy")]);
    }

    proptest! {
        #[test]
        fn no_record_hides_the_next(
            record_type in 0..300_u16, data in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            let response = parse(&[(record_type, &data), (1, &[192, 0, 2, 1])]);
            prop_assert_eq!(response.records.last().map(|it| &*it.value), Some("192.0.2.1"));
        }
    }
}
