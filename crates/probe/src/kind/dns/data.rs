//! Compares a received record with the text that a check expects.

use std::net::IpAddr;

use hickory_proto::rr;
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};
use holdfast_types::DnsName;
use holdfast_types::spec::{Kind, RecordData};
use holdfast_types::zone::presentation::parse_data;
use holdfast_types::zone::rdata::{Reader, record_data};

use super::fields::Fields;

/// A type whose data is opaque, and so has only the generic form of RFC 3597.
const NULL: Kind = Kind(10);

/// A record within its message, to which compressed names point.
pub(super) struct Record<'a> {
    pub(super) kind: Kind,
    pub(super) data: Reader<'a>,
    pub(super) message: &'a [u8],
    pub(super) offset: usize,
}

impl Record<'_> {
    /// Returns `true` if `wanted` is this record's data: in presentation form, generic form or loosely spelled.
    pub(super) fn matches(&self, wanted: &str) -> bool {
        // With the parentheses, an unquoted `;` is an error and cannot hide the rest as a comment.
        let parsed = |kind| parse_data(kind, &format!("( {wanted} )"), Some(&DnsName::root()));
        parsed(self.syntax()).is_ok_and(|data| data.to_text() == self.to_text())
            || Fields::read(self.kind, self.data).is_some_and(|fields| fields.matches(wanted))
            || parsed(NULL) == Ok(self.opaque())
            || self.loose().is_some_and(|text| normal(&text) == normal(wanted))
    }

    /// Returns the data in presentation form.
    pub(super) fn to_text(&self) -> String {
        match Fields::read(self.kind, self.data) {
            Some(fields) => fields.to_text(),
            None => {
                record_data(self.syntax(), self.data).unwrap_or_else(|_| self.opaque()).to_text()
            }
        }
    }

    /// Returns the type whose syntax the record shares.
    fn syntax(&self) -> Kind {
        match self.kind.0 {
            // MD, MF, MB, MG, MR and NSAP-PTR.
            3 | 4 | 7..=9 | 23 => Kind::PTR,
            // AFSDB, RT and KX.
            18 | 21 | 36 => Kind::MX,
            // NINFO, WALLET and CLA.
            56 | 262 | 263 => Kind::TXT,
            // RKEY, as DNSKEY.
            57 => Kind(48),
            // TA and DLV.
            32_768 | 32_769 => Kind::DS,
            _ => self.kind,
        }
    }

    fn opaque(&self) -> RecordData {
        let mut data = self.data;
        RecordData::Other { kind: NULL, data: data.rest().into() }
    }

    /// Returns the data as hickory prints it: without escapes, and with the strings of a TXT record joined.
    fn loose(&self) -> Option<String> {
        let mut decoder = BinDecoder::new(self.message).clone(self.offset.try_into().ok()?);
        Some(<rr::Record>::read(&mut decoder).ok()?.data.to_string())
    }
}

/// Normalizes record data: lower case, no quotes, no final dots, addresses in their shortest form.
fn normal(data: &str) -> String {
    let word = |word: &str| {
        let word = word.trim_matches('"').trim_end_matches('.').to_ascii_lowercase();
        word.parse::<IpAddr>().map_or(word, |ip| ip.to_string())
    };
    data.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}
