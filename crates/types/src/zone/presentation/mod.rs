//! Presentation form: reads and writes records as text (RFC 1035, 5.1; RFC 3597; RFC 9460, 2.1).
//!
//! ```text
//! bytes ─▶ words (comments, quotes, parentheses) ─▶ data of a record ─▶ zone file ($ORIGIN, $TTL, owners)
//! ```
//!
//! Parsing is pure and total: any bytes give records, or an error that names the line. This module
//! and other servers can read everything that it writes. It reads no files: `$INCLUDE` is refused.

mod apex;
mod comments;
mod data;
mod entries;
mod generate;
mod kind;
mod layouts;
mod place;
mod svcb;
mod words;
mod zone_file;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt::Write as _;

pub use apex::apex_of_zone_file;
pub use comments::ALIAS_MARK;
pub use data::{NameRule, parse_data, parse_data_with};
pub use entries::ZoneFile;
pub use words::ZoneFileError;
pub use zone_file::{parse_zone_file, write_zone_file};

use crate::name::{DnsName, escape};

/// Returns bytes as text.
///
/// Printable ASCII stays as it is, a quote or backslash gets a backslash before it, and other bytes
/// become `\DDD`.
pub fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'"' | b'\\' => text.extend(['\\', char::from(byte)]),
            b' '..=b'~' => text.push(char::from(byte)),
            _ => write!(text, "\\{byte:03}").expect("a String takes any text"),
        }
    }
    text
}

/// Returns the bytes of an escaped text. Errors: an invalid escape.
pub fn unescaped(text: &[u8]) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut at = 0;
    while let Some(&byte) = text.get(at) {
        let (byte, length) = if byte == b'\\' { escape(&text[at + 1..])? } else { (byte, 0) };
        bytes.push(byte);
        at += 1 + length;
    }
    Ok(bytes)
}

/// Parses a name; relative names are below `origin`, and `@` is the origin itself. Errors: the
/// group cannot hold the name.
pub fn parse_name(text: &[u8], origin: Option<&DnsName>) -> Result<DnsName, String> {
    let shown = || String::from_utf8_lossy(text).chars().take(80).collect::<String>();
    let below = || origin.ok_or_else(|| format!("{:?} needs an $ORIGIN, or a final dot", shown()));
    if text == b"@" {
        return below().cloned();
    }
    let is_whole = text.ends_with(b".") && !ends_escaped(text);
    let text = core::str::from_utf8(text).map_err(|_| {
        format!("{:?} must be written in ASCII, such as xn--bcher-kva.test", shown())
    })?;
    let whole = match (is_whole, text.is_empty()) {
        (_, true) => return Err("a name is missing".to_string()),
        (true, _) => text.to_string(),
        (false, _) => match below()? {
            root if root.is_root() => text.to_string(),
            origin => format!("{text}.{origin}"),
        },
    };
    DnsName::new(&whole).map_err(|error| error.to_string())
}

/// Returns `true` if a backslash escapes the last character.
fn ends_escaped(text: &[u8]) -> bool {
    let before = text.iter().rev().skip(1).take_while(|byte| **byte == b'\\');
    before.count() % 2 == 1
}

/// Returns a name with its final dot.
pub fn absolute(name: &DnsName) -> String {
    if name.is_root() { ".".to_string() } else { format!("{name}.") }
}

#[cfg(test)]
mod tests;
