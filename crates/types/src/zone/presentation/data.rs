//! Reads and writes the data of records as text.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use data_encoding::{HEXLOWER_PERMISSIVE, HEXUPPER};

use super::words::{Lines, Word};
use super::{absolute, escaped, layouts, parse_name, svcb, unescaped};
use crate::name::DnsName;
use crate::spec::{Binding, Kind, RecordData};
use crate::zone::rdata::{Reader, Unread, record_data};

/// Rule by which a name in data is read.
pub type NameRule<'a> = &'a dyn Fn(&[u8]) -> Result<DnsName, String>;

/// Parses the data of one record; relative names are below `origin`. Errors: the problem, and the
/// allowed form.
pub fn parse_data(kind: Kind, text: &str, origin: Option<&DnsName>) -> Result<RecordData, String> {
    parse_data_with(kind, text, &|name: &[u8]| parse_name(name, origin))
}

/// Parses the data of one record, and each name in them by a rule of the caller. Errors: as for
/// [`parse_data`].
pub fn parse_data_with(kind: Kind, text: &str, names: NameRule<'_>) -> Result<RecordData, String> {
    let mut lines = Lines::new(text.as_bytes());
    let line = lines.next_line().map_err(|fault| fault.problem)?;
    if lines.next_line().map_err(|fault| fault.problem)?.is_some() {
        return Err("data of one record stand in one line".to_string());
    }
    let words = line.map(|line| line.words).unwrap_or_default();
    parse(kind, &words, names)
}

/// Parses the data of one record from its words.
pub(super) fn parse(kind: Kind, words: &[Word], names: NameRule<'_>) -> Result<RecordData, String> {
    check_written(kind)?;
    let data = match words {
        [first, rest @ ..] if is_generic(first) => generic(kind, rest)?,
        _ => {
            let mut fields = Fields { words: words.iter(), names };
            let data = fields.data(kind)?;
            if fields.words.next().is_some() {
                return Err(format!("there is more than the data of one {kind} record"));
            }
            data
        }
    };
    data.validate()?;
    Ok(data)
}

/// Checks that people can write records of this type. Errors: where their data come from instead.
///
/// [`RecordData::validate`] refuses the same types, in words that the audit chain has recorded.
fn check_written(kind: Kind) -> Result<(), String> {
    if kind == Kind::SOA {
        return Err("the SOA is under `spec.soa`, not among the records".to_string());
    }
    if kind.is_meta() {
        return Err(format!("{kind} stands in questions and messages only, so no record has it"));
    }
    if kind.is_made_by_signing() {
        return Err(format!(
            "agents make {kind} records by signing; declare `spec.dnssec` instead"
        ));
    }
    Ok(())
}

/// Returns `true` for the word that begins the generic form of RFC 3597, 5: `\# LENGTH HEX…`.
fn is_generic(first: &Word) -> bool {
    first.raw == b"\\#" && !first.quoted
}

/// Returns the bytes of the generic form, whose words follow `\#`.
fn generic_bytes(words: &[Word]) -> Result<Vec<u8>, String> {
    let (length, hex) = words.split_first().ok_or("a length and hexadecimal digits follow \\#")?;
    let length: usize = number(length, "length")?;
    let data = hex_of(hex.iter())?;
    if data.len() != length {
        return Err(format!("\\# announces {length} bytes, and {} follow", data.len()));
    }
    Ok(data)
}

fn generic(kind: Kind, words: &[Word]) -> Result<RecordData, String> {
    let data = generic_bytes(words)?;
    match record_data(kind, Reader::new(&data, 0)) {
        Err(Unread::Unheld) => Ok(RecordData::Other { kind, data: data.into() }),
        Err(Unread::Malformed) => Err(not_of(kind)),
        Ok(data) => Ok(data),
    }
}

fn not_of(kind: Kind) -> String {
    format!("these bytes are no data of type {kind}")
}

/// Returns the seven fields of an SOA record as words; `None` if they are not in the generic form.
pub(super) fn generic_soa(words: &[Word]) -> Result<Option<Vec<Word>>, String> {
    let Some((_, rest)) = words.split_first().filter(|(first, _)| is_generic(first)) else {
        return Ok(None);
    };
    let data = generic_bytes(rest)?;
    let fields = soa_fields(Reader::new(&data, 0)).map_err(|_| not_of(Kind::SOA))?;
    Ok(Some(fields.into_iter().map(|field| Word::plain(field.into_bytes())).collect()))
}

fn soa_fields(mut data: Reader<'_>) -> Result<Vec<String>, Unread> {
    let mut fields = Vec::from([absolute(&data.name()?), absolute(&data.name()?)]);
    for _ in 0..5 {
        fields.push(data.u32()?.to_string());
    }
    if data.is_empty() { Ok(fields) } else { Err(Unread::Malformed) }
}

fn hex_of<'a>(words: impl Iterator<Item = &'a Word>) -> Result<Vec<u8>, String> {
    let digits: Vec<u8> = words.flat_map(|word| word.raw.iter().copied()).collect();
    HEXLOWER_PERMISSIVE.decode(&digits).map_err(|error| format!("hexadecimal digits: {error}"))
}

pub(super) fn number<T: FromStr>(word: &Word, what: &str) -> Result<T, String> {
    let text = core::str::from_utf8(&word.raw).ok().filter(|text| !text.starts_with('+'));
    text.and_then(|text| text.parse().ok())
        .ok_or_else(|| format!("{:?} is no {what}", escaped(&word.raw)))
}

/// The words of a record's data, taken one after the other.
pub(super) struct Fields<'a> {
    pub(super) words: core::slice::Iter<'a, Word>,
    names: NameRule<'a>,
}

impl Fields<'_> {
    fn data(&mut self, kind: Kind) -> Result<RecordData, String> {
        Ok(match kind {
            Kind::A => RecordData::A(self.number("IPv4 address")?),
            Kind::AAAA => RecordData::Aaaa(self.number("IPv6 address")?),
            Kind::CNAME => RecordData::Cname(self.name("target")?),
            Kind::NS => RecordData::Ns(self.name("name server")?),
            Kind::PTR => RecordData::Ptr(self.name("name")?),
            Kind::DNAME => RecordData::Dname(self.name("target")?),
            Kind::ALIAS => RecordData::Alias(self.name("target")?),
            Kind::MX => RecordData::Mx {
                preference: self.number("preference")?,
                exchange: self.name("mail exchange")?,
            },
            Kind::SRV => RecordData::Srv {
                priority: self.number("priority")?,
                weight: self.number("weight")?,
                port: self.number("port")?,
                target: self.name("target")?,
            },
            Kind::TXT => RecordData::Txt(self.texts()?.into()),
            Kind::CAA => RecordData::Caa {
                flags: self.number("number of flags")?,
                tag: String::from_utf8_lossy(&self.word("tag")?.raw).to_ascii_lowercase().into(),
                value: unescaped(&self.word("value")?.raw)?.into(),
            },
            Kind::DS => RecordData::Ds {
                key_tag: self.number("key tag")?,
                algorithm: self.number("algorithm")?,
                digest_type: self.number("digest type")?,
                digest: self.hex()?.into(),
            },
            Kind::SVCB => RecordData::Svcb(self.binding()?.into()),
            Kind::HTTPS => RecordData::Https(self.binding()?.into()),
            kind => RecordData::Other { kind, data: self.laid_out(kind)?.into() },
        })
    }

    pub(super) fn word(&mut self, what: &str) -> Result<&Word, String> {
        self.words.next().ok_or_else(|| format!("the {what} is missing"))
    }

    pub(super) fn number<T: FromStr>(&mut self, what: &str) -> Result<T, String> {
        number(self.word(what)?, what)
    }

    pub(super) fn name(&mut self, what: &str) -> Result<DnsName, String> {
        let names = self.names;
        names(&self.word(what)?.raw)
    }

    pub(super) fn texts(&mut self) -> Result<Vec<Vec<u8>>, String> {
        self.words.by_ref().map(|word| unescaped(&word.raw)).collect()
    }

    pub(super) fn hex(&mut self) -> Result<Vec<u8>, String> {
        hex_of(self.words.by_ref())
    }

    fn binding(&mut self) -> Result<Binding, String> {
        let (priority, target) = (self.number("priority")?, self.name("target")?);
        let params = svcb::parse(self.words.by_ref())?;
        Ok(Binding { priority, target, params })
    }
}

impl RecordData {
    /// Returns the data as text, also for [`RecordData::Other`] if its type has a text form.
    pub fn to_text(&self) -> String {
        let told = match self {
            Self::Other { kind, data } => layouts::text_of(*kind, data),
            _ => None,
        };
        told.unwrap_or_else(|| self.to_string())
    }
}

impl fmt::Display for RecordData {
    /// Writes the data in presentation form, with final dots; [`RecordData::Other`] in the generic
    /// form of RFC 3597.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::A(ip) => write!(f, "{ip}"),
            Self::Aaaa(ip) => write!(f, "{ip}"),
            Self::Cname(name)
            | Self::Ns(name)
            | Self::Ptr(name)
            | Self::Alias(name)
            | Self::Dname(name) => f.write_str(&absolute(name)),
            Self::Srv { priority, weight, port, target } => {
                write!(f, "{priority} {weight} {port} {}", absolute(target))
            }
            Self::Mx { preference, exchange } => write!(f, "{preference} {}", absolute(exchange)),
            Self::Txt(texts) => {
                let quoted = texts.iter().map(|text| format!("\"{}\"", escaped(text)));
                f.write_str(&quoted.collect::<Vec<_>>().join(" "))
            }
            Self::Caa { flags, tag, value } => write!(f, "{flags} {tag} \"{}\"", escaped(value)),
            Self::Ds { key_tag, algorithm, digest_type, digest } => {
                write!(f, "{key_tag} {algorithm} {digest_type} {}", HEXUPPER.encode(digest))
            }
            Self::Svcb(binding) | Self::Https(binding) => {
                let blank = if binding.params.0.is_empty() { "" } else { " " };
                let target = absolute(&binding.target);
                write!(f, "{} {target}{blank}{}", binding.priority, binding.params)
            }
            Self::Other { data, .. } if data.is_empty() => f.write_str("\\# 0"),
            Self::Other { data, .. } => write!(f, "\\# {} {}", data.len(), HEXUPPER.encode(data)),
        }
    }
}
