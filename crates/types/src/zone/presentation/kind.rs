//! Names of record types: the mnemonics in use, and `TYPE52` for any type (RFC 3597, 5).

use alloc::format;
use alloc::string::{String, ToString as _};
use core::fmt;
use core::str::FromStr;

use crate::spec::Kind;

/// Mnemonics of the record types with their numbers.
const NAMES: [(&str, u16); 58] = [
    ("A", 1),
    ("NS", 2),
    ("CNAME", 5),
    ("SOA", 6),
    ("MB", 7),
    ("MG", 8),
    ("MR", 9),
    ("PTR", 12),
    ("HINFO", 13),
    ("MINFO", 14),
    ("MX", 15),
    ("TXT", 16),
    ("RP", 17),
    ("AFSDB", 18),
    ("X25", 19),
    ("ISDN", 20),
    ("RT", 21),
    ("SIG", 24),
    ("KEY", 25),
    ("GPOS", 27),
    ("AAAA", 28),
    ("LOC", 29),
    ("SRV", 33),
    ("NAPTR", 35),
    ("KX", 36),
    ("CERT", 37),
    ("DNAME", 39),
    ("APL", 42),
    ("DS", 43),
    ("SSHFP", 44),
    ("RRSIG", 46),
    ("NSEC", 47),
    ("DNSKEY", 48),
    ("DHCID", 49),
    ("NSEC3", 50),
    ("NSEC3PARAM", 51),
    ("TLSA", 52),
    ("SMIMEA", 53),
    ("CDS", 59),
    ("CDNSKEY", 60),
    ("OPENPGPKEY", 61),
    ("CSYNC", 62),
    ("ZONEMD", 63),
    ("SVCB", 64),
    ("HTTPS", 65),
    ("SPF", 99),
    ("NID", 104),
    ("L32", 105),
    ("L64", 106),
    ("LP", 107),
    ("EUI48", 108),
    ("EUI64", 109),
    ("ANY", 255),
    ("URI", 256),
    ("CAA", 257),
    ("AVC", 258),
    ("RESINFO", 261),
    ("ALIAS", Kind::ALIAS.0),
];

/// Mnemonics that are read, while the types are written as numbers.
///
/// Refusals in the audit chain hold types as text, so no type gets another text.
const ONLY_READ: [(&str, u16); 32] = [
    ("MD", 3),
    ("MF", 4),
    ("NULL", 10),
    ("WKS", 11),
    ("NSAP", 22),
    ("NSAP-PTR", 23),
    ("PX", 26),
    ("NXT", 30),
    ("EID", 31),
    ("NIMLOC", 32),
    ("ATMA", 34),
    ("A6", 38),
    ("SINK", 40),
    ("IPSECKEY", 45),
    ("HIP", 55),
    ("NINFO", 56),
    ("RKEY", 57),
    ("TALINK", 58),
    ("DSYNC", 66),
    ("HHIT", 67),
    ("BRID", 68),
    ("UINFO", 100),
    ("UID", 101),
    ("GID", 102),
    ("UNSPEC", 103),
    ("DOA", 259),
    ("AMTRELAY", 260),
    ("WALLET", 262),
    ("CLA", 263),
    ("IPN", 264),
    ("TA", 32_768),
    ("DLV", 32_769),
];

/// Returns the mnemonic of a type, also of one that is written as a number.
pub(super) fn mnemonic(kind: Kind) -> String {
    let read = ONLY_READ.iter().find(|(_, number)| *number == kind.0);
    read.map_or_else(|| kind.to_string(), |(name, _)| String::from(*name))
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match NAMES.iter().find(|(_, number)| *number == self.0) {
            Some((name, _)) => f.write_str(name),
            None => write!(f, "TYPE{}", self.0),
        }
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut names = NAMES.iter().chain(&ONLY_READ);
        let known = names.find(|(name, _)| name.eq_ignore_ascii_case(text));
        let number =
            || text.get(..4).filter(|head| head.eq_ignore_ascii_case("TYPE")).and(text.get(4..));
        let digits = || number().filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()));
        known.map(|(_, number)| *number).or_else(|| digits()?.parse().ok()).map(Self).ok_or_else(
            || format!("{text:.20?} is no record type; write its name, or TYPE and its number"),
        )
    }
}
