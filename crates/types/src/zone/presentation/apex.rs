//! Finds the zone of a zone file that names it, before the file is read as that zone.

use super::parse_name;
use super::words::{Line, Lines, Word, ZoneFileError};
use crate::name::DnsName;
use crate::spec::Kind;

/// Returns the owner of the first SOA record of a zone file.
///
/// `None` if there is no such record, or its owner is relative to a zone that the file does not
/// name. Errors: a line before it is invalid.
pub fn apex_of_zone_file(text: &[u8]) -> Result<Option<DnsName>, ZoneFileError> {
    let mut lines = Lines::new(text);
    let (mut origin, mut owner) = (None, None);
    while let Some(Line { indented, words, .. }) = lines.next_line()? {
        let data = match &words[..] {
            [directive, rest @ ..] if !indented && directive.raw.starts_with(b"$") => {
                if directive.raw.eq_ignore_ascii_case(b"$ORIGIN") {
                    origin = rest.first().and_then(|word| whole(&word.raw, origin.as_ref()));
                }
                continue;
            }
            [name, rest @ ..] if !indented => {
                owner = whole(&name.raw, origin.as_ref());
                rest
            }
            words => words,
        };
        if is_start(data) {
            return Ok(owner);
        }
    }
    Ok(None)
}

/// Returns the name that a text means; `None` if only a zone would make it whole.
///
/// Without an origin, a name with several labels is whole: some servers leave the final dot out.
fn whole(text: &[u8], origin: Option<&DnsName>) -> Option<DnsName> {
    if origin.is_some() {
        return parse_name(text, origin).ok();
    }
    let name = parse_name(text, Some(&DnsName::root())).ok()?;
    let has_several = name.parent().is_some_and(|above| !above.is_root());
    (has_several || text.ends_with(b".")).then_some(name)
}

/// Returns `true` if the first type among these words is SOA; TTL and class stand before it.
fn is_start(words: &[Word]) -> bool {
    let kind = |word: &Word| core::str::from_utf8(&word.raw).ok()?.parse::<Kind>().ok();
    words.iter().find_map(kind) == Some(Kind::SOA)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn a_file_with_a_whole_name_names_its_zone() {
        for (text, expected) in [
            ("a.test. 60 IN SOA ns me 1 2 3 4 5", Some("a.test")),
            ("; a comment\n$TTL 1h\n$origin a.test.\n@ IN 1h SOA ns me 1 2 3 4 5", Some("a.test")),
            ("$ORIGIN .\na.test SOA ns me 1 2 3 4 5", Some("a.test")),
            ("$ORIGIN test.\na 60 SOA ns me 1 2 3 4 5", Some("a.test")),
            ("a.test 60 SOA ns me 1 2 3 4 5", Some("a.test")),
            ("a.test. 60 NS ns.test.\n 60 SOA ns me 1 2 3 4 5", Some("a.test")),
            ("b.test. 60 TXT SOA\na.test. 60 SOA ns me 1 2 3 4 5", Some("a.test")),
            ("@ SOA ns me 1 2 3 4 5", None),
            ("a SOA ns me 1 2 3 4 5", None),
            ("www.a.test. 60 A 192.0.2.1", None),
            ("", None),
        ] {
            let found = apex_of_zone_file(text.as_bytes()).expect("it can be read");
            assert_eq!(found.map(|name| name.to_string()).as_deref(), expected, "{text}");
        }
        assert!(apex_of_zone_file(b"a.test. TXT \"x\n").is_err());
    }
}
