//! Presentation form of record types that a check can receive but the zone file parser does not read.

use std::net::{Ipv4Addr, Ipv6Addr};

use data_encoding::{BASE32HEX_NOPAD, BASE64, HEXUPPER};
use holdfast_types::spec::Kind;
use holdfast_types::zone::presentation::absolute;
use holdfast_types::zone::rdata::{Reader, Unread};
use holdfast_types::{DnsName, Timestamp};

use self::Field::{Base64, Name, Type, Word};

/// The fields of one record.
pub(super) struct Fields(Vec<Field>);

enum Field {
    /// A number, an address or digits, in either case.
    Word(String),
    Name(DnsName),
    Type(Kind),
    /// Digits that may be split into several words.
    Base64(String),
}

impl Fields {
    /// Returns `None` for other types, and for malformed data.
    pub(super) fn read(kind: Kind, mut data: Reader<'_>) -> Option<Self> {
        fields(kind, &mut data).ok().filter(|_| data.is_empty()).map(Self)
    }

    pub(super) fn matches(&self, wanted: &str) -> bool {
        let mut words = wanted.split_whitespace().filter(|word| !matches!(*word, "(" | ")"));
        let all = self.0.iter().all(|field| match field {
            Word(own) => words.next().is_some_and(|word| word.eq_ignore_ascii_case(own)),
            Name(own) => words.next().and_then(|word| word.parse().ok()).as_ref() == Some(own),
            Type(own) => words.next().and_then(|word| word.parse().ok()) == Some(*own),
            Base64(own) => {
                let mut rest = Some(own.as_str());
                while let Some(digits) = rest.filter(|digits| !digits.is_empty()) {
                    rest = words.next().and_then(|word| digits.strip_prefix(word));
                }
                rest.is_some()
            }
        });
        all && words.next().is_none()
    }

    pub(super) fn to_text(&self) -> String {
        let words = self.0.iter().map(|field| match field {
            Word(text) | Base64(text) => text.clone(),
            Name(name) => absolute(name),
            Type(kind) => kind.to_string(),
        });
        words.collect::<Vec<_>>().join(" ")
    }
}

fn fields(kind: Kind, data: &mut Reader<'_>) -> Result<Vec<Field>, Unread> {
    let mut all = Vec::new();
    match kind.0 {
        // SOA.
        6 => {
            all.extend([Name(data.name()?), Name(data.name()?)]);
            all.extend([data.u32()?, data.u32()?, data.u32()?, data.u32()?, data.u32()?].map(word));
        }
        // MINFO, RP and TALINK.
        14 | 17 | 58 => all.extend([Name(data.name()?), Name(data.name()?)]),
        // SIG and RRSIG.
        24 | 46 => {
            all.extend([Type(Kind(data.u16()?)), word(data.u8()?), word(data.u8()?)]);
            all.extend([word(data.u32()?), time(data.u32()?), time(data.u32()?)]);
            all.extend([word(data.u16()?), Name(data.name()?), base64(data.rest())]);
        }
        // PX.
        26 => all.extend([word(data.u16()?), Name(data.name()?), Name(data.name()?)]),
        // IPSECKEY.
        45 => {
            let head = [data.u8()?, data.u8()?, data.u8()?];
            all.extend(head.map(word));
            all.extend([gateway(head[1], data)?, base64(data.rest())]);
        }
        // NSEC.
        47 => {
            all.push(Name(data.name()?));
            all.extend(bitmap(data)?);
        }
        // NSEC3 and NSEC3PARAM.
        50 | 51 => {
            all.extend([word(data.u8()?), word(data.u8()?), word(data.u16()?)]);
            let salt = counted(data)?;
            all.push(if salt.is_empty() { word('-') } else { Word(HEXUPPER.encode(salt)) });
            if kind.0 == 50 {
                all.push(Word(BASE32HEX_NOPAD.encode(counted(data)?)));
                all.extend(bitmap(data)?);
            }
        }
        // HIP.
        55 => {
            let (tag, algorithm, key) = (data.u8()?, data.u8()?, data.u16()?);
            all.extend([word(algorithm), Word(HEXUPPER.encode(data.take(tag.into())?))]);
            all.push(base64(data.take(key.into())?));
            while !data.is_empty() {
                all.push(Name(data.name()?));
            }
        }
        // DSYNC.
        66 => {
            let (covered, scheme) = (Type(Kind(data.u16()?)), data.u8()?);
            let scheme = if scheme == 1 { word("NOTIFY") } else { word(scheme) };
            all.extend([covered, scheme, word(data.u16()?), Name(data.name()?)]);
        }
        // AMTRELAY.
        260 => {
            let (precedence, flags) = (data.u8()?, data.u8()?);
            all.extend([precedence, flags >> 7, flags & 0x7f].map(word));
            all.push(gateway(flags & 0x7f, data)?);
        }
        _ => return Err(Unread::Unheld),
    }
    Ok(all)
}

fn word(value: impl ToString) -> Field {
    Word(value.to_string())
}

fn base64(bytes: &[u8]) -> Field {
    Base64(BASE64.encode(bytes))
}

/// Formats a Unix time as `YYYYMMDDHHmmSS` (RFC 4034, 3.2).
fn time(seconds: u32) -> Field {
    let text = Timestamp(u64::from(seconds) * 1000).to_string();
    Word(text.chars().filter(char::is_ascii_digit).take(14).collect())
}

/// Reads bytes that follow their length.
fn counted<'a>(data: &mut Reader<'a>) -> Result<&'a [u8], Unread> {
    let length = data.u8()?;
    data.take(length.into())
}

/// Reads a gateway or relay of the given form (RFC 4025, 2.3).
fn gateway(form: u8, data: &mut Reader<'_>) -> Result<Field, Unread> {
    Ok(match form {
        0 => word('.'),
        1 => word(Ipv4Addr::from(data.u32()?)),
        2 => word(Ipv6Addr::from(*data.take(16)?.first_chunk::<16>().ok_or(Unread::Malformed)?)),
        _ => Name(data.name()?),
    })
}

/// Reads a bitmap of types (RFC 4034, 4.1.2).
fn bitmap(data: &mut Reader<'_>) -> Result<Vec<Field>, Unread> {
    let mut types = Vec::new();
    while !data.is_empty() {
        let (window, bits) = (data.u8()?, counted(data)?);
        let is_set = |low: &u8| {
            bits.get(usize::from(low / 8)).is_some_and(|byte| byte & (0x80 >> (low % 8)) != 0)
        };
        types.extend(
            (0..=u8::MAX).filter(is_set).map(|low| Type(Kind(u16::from_be_bytes([window, low])))),
        );
    }
    Ok(types)
}
