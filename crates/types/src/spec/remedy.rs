//! What to write instead of records that a zone cannot have.
//!
//! Replicas store the problem of a refused request, so its text never changes. A remedy is added where people read it.

use alloc::format;
use alloc::string::{String, ToString as _};

use super::SpecError;

/// Problem of a CNAME beside other data.
pub(super) const CNAME_BESIDE: &str = "a CNAME cannot stand beside other data (RFC 1034, 3.6.2)";
/// Problem of an NS, DS or DNAME record at a wildcard.
pub(super) const CUT_AT_WILDCARD: &str =
    "a wildcard cannot delegate or rename (RFC 4592, 4.2 to 4.4)";
/// End of the problem of a record below a delegation or DNAME.
pub(super) const NEVER_ANSWERED: &str = "and would never be answered";

/// Ends of problems, each with what to write instead.
const REMEDIES: [(&str, &str); 3] = [
    (
        CNAME_BESIDE,
        "delete the CNAME or the other records; beside MX or TXT, write an ALIAS in place of the CNAME",
    ),
    (
        CUT_AT_WILDCARD,
        "write the record without `*.`, where it covers all names below; directly below the apex, write one for each name",
    ),
    (NEVER_ANSWERED, "delete the record, or write it in the zone that answers for its name"),
];

impl SpecError {
    /// Says what to write instead, if that is more than the problem says.
    pub fn remedy(&self) -> Option<&'static str> {
        let found = REMEDIES.iter().find(|(end, _)| self.problem.ends_with(*end));
        found.map(|(_, remedy)| *remedy)
    }

    /// Returns the error with its remedy, as one text.
    pub fn with_remedy(&self) -> String {
        match self.remedy() {
            Some(remedy) => format!("{self}; {remedy}"),
            None => self.to_string(),
        }
    }
}
