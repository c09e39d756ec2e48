//! Record data: converts wire format into the group's form.
//!
//! Names may be compressed (RFC 1035, 4.1.4) in types that are as old as compression. All other
//! data is taken unchanged (RFC 3597, 4).

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, Ipv6Addr};

use crate::name::{DnsName, MAX_LENGTH};
use crate::spec::{Binding, Kind, RecordData, SvcKey, SvcParams};

/// Most compression pointers of one name, which has no more labels than that.
const MAX_POINTERS: usize = 128;
/// MD, MF, MB, MG, MR and MINFO, which are obsolete, and whose names may be compressed.
const OBSOLETE: [u16; 6] = [3, 4, 7, 8, 9, 14];

/// Reason why a part of a message cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unread {
    /// The part violates the format of its type or of the message.
    Malformed,
    /// The part is valid, but the group cannot store it.
    Unheld,
}

/// Reads a message part by part.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    message: &'a [u8],
    at: usize,
    end: usize,
}

impl<'a> Reader<'a> {
    /// Creates a reader that starts at this place of a message.
    pub fn new(message: &'a [u8], at: usize) -> Self {
        Self { message, at, end: message.len() }
    }

    /// Returns the present place in the message.
    pub fn at(&self) -> usize {
        self.at
    }

    /// Returns `true` if everything was read.
    pub fn is_empty(&self) -> bool {
        self.at >= self.end
    }

    /// Reads the next bytes. Errors: there are fewer.
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Unread> {
        let end = self.at.checked_add(count).filter(|end| *end <= self.end);
        let taken = end.and_then(|end| self.message.get(self.at..end)).ok_or(Unread::Malformed)?;
        self.at += count;
        Ok(taken)
    }

    /// Reads all remaining bytes.
    pub fn rest(&mut self) -> &'a [u8] {
        let rest = self.message.get(self.at..self.end).unwrap_or_default();
        self.at = self.end;
        rest
    }

    /// Returns a reader for the next bytes, in which names may point to earlier parts. Errors:
    /// there are fewer.
    pub fn part(&mut self, length: usize) -> Result<Self, Unread> {
        let at = self.at;
        self.take(length)?;
        Ok(Self { message: self.message, at, end: at + length })
    }

    /// Reads an 8-bit number. Errors: there are fewer bytes.
    pub fn u8(&mut self) -> Result<u8, Unread> {
        self.take(1).map(|bytes| bytes[0])
    }

    /// Reads a 16-bit number. Errors: there are fewer bytes.
    pub fn u16(&mut self) -> Result<u16, Unread> {
        self.take(2).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    /// Reads a 32-bit number. Errors: there are fewer bytes.
    pub fn u32(&mut self) -> Result<u32, Unread> {
        self.take(4).map(|bytes| u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    /// Reads a name, in lower case. Errors: it is invalid.
    pub fn name(&mut self) -> Result<DnsName, Unread> {
        let (mut labels, mut length) = (Vec::new(), 1);
        // Where to read on; behind the first pointer the reader itself stays.
        let mut jumped: Option<usize> = None;
        for _ in 0..MAX_LENGTH + MAX_POINTERS {
            let at = jumped.unwrap_or(self.at);
            let end = if jumped.is_some() { self.message.len() } else { self.end };
            let bytes = self.message.get(at..end).ok_or(Unread::Malformed)?;
            let (first, rest) = bytes.split_first().ok_or(Unread::Malformed)?;
            match first & 0xc0 {
                0xc0 => {
                    let low = rest.first().ok_or(Unread::Malformed)?;
                    let target = usize::from(first & 0x3f) << 8 | usize::from(*low);
                    if jumped.is_none() {
                        self.at += 2;
                    }
                    // Only backwards, so that every name ends.
                    jumped = Some(target).filter(|target| *target < at);
                    jumped.ok_or(Unread::Malformed)?;
                }
                0 => {
                    let label = rest.get(..usize::from(*first)).ok_or(Unread::Malformed)?;
                    match &mut jumped {
                        Some(at) => *at += 1 + label.len(),
                        None => self.at += 1 + label.len(),
                    }
                    if label.is_empty() {
                        return Ok(DnsName::of_labels(length, labels.into_iter()));
                    }
                    length += 1 + label.len();
                    labels.push(label);
                }
                _ => return Err(Unread::Malformed),
            }
            if length > MAX_LENGTH {
                return Err(Unread::Malformed);
            }
        }
        Err(Unread::Malformed)
    }
}

/// Reads the data of a record of this type, which must fill the reader. Errors: the data is
/// invalid, or cannot be stored.
pub fn record_data(kind: Kind, mut data: Reader<'_>) -> Result<RecordData, Unread> {
    let read = match kind {
        Kind::A => {
            let [a, b, c, d] = *array(&mut data)?;
            RecordData::A(Ipv4Addr::new(a, b, c, d))
        }
        Kind::AAAA => RecordData::Aaaa(Ipv6Addr::from(*array::<16>(&mut data)?)),
        Kind::CNAME => RecordData::Cname(data.name()?),
        Kind::NS => RecordData::Ns(data.name()?),
        Kind::PTR => RecordData::Ptr(data.name()?),
        Kind::DNAME => RecordData::Dname(data.name()?),
        Kind::MX => RecordData::Mx { preference: data.u16()?, exchange: data.name()? },
        Kind::SRV => RecordData::Srv {
            priority: data.u16()?,
            weight: data.u16()?,
            port: data.u16()?,
            target: data.name()?,
        },
        Kind::TXT => RecordData::Txt(texts(&mut data)?.into()),
        Kind::CAA => {
            let flags = data.u8()?;
            let length = data.u8()?;
            let tag = String::from_utf8(data.take(length.into())?.to_vec());
            let tag = tag.map_err(|_| Unread::Malformed)?;
            RecordData::Caa { flags, tag: tag.into(), value: data.rest().to_vec().into() }
        }
        Kind::DS => RecordData::Ds {
            key_tag: data.u16()?,
            algorithm: data.u8()?,
            digest_type: data.u8()?,
            digest: data.rest().into(),
        },
        Kind::SVCB => RecordData::Svcb(binding(&mut data)?.into()),
        Kind::HTTPS => RecordData::Https(binding(&mut data)?.into()),
        Kind(number) if OBSOLETE.contains(&number) => return Err(Unread::Unheld),
        kind => RecordData::Other { kind, data: data.rest().into() },
    };
    if data.is_empty() { Ok(read) } else { Err(Unread::Malformed) }
}

fn array<'a, const N: usize>(data: &mut Reader<'a>) -> Result<&'a [u8; N], Unread> {
    data.take(N)?.first_chunk().ok_or(Unread::Malformed)
}

fn texts(data: &mut Reader<'_>) -> Result<Vec<Vec<u8>>, Unread> {
    let mut texts = Vec::new();
    while !data.is_empty() {
        let length = data.u8()?;
        texts.push(data.take(length.into())?.to_vec());
    }
    if texts.is_empty() { Err(Unread::Malformed) } else { Ok(texts) }
}

fn binding(data: &mut Reader<'_>) -> Result<Binding, Unread> {
    let (priority, target) = (data.u16()?, data.name()?);
    let mut params = Vec::new();
    while !data.is_empty() {
        let key = SvcKey(data.u16()?);
        let length = data.u16()?;
        params.push((key, data.take(length.into())?.to_vec()));
    }
    Ok(Binding { priority, target, params: SvcParams(params) })
}
