//! Omitted records: those of a primary that a copy lacks, and the text that names them.
//!
//! ```text
//! record of a primary ─┬─ NS, DS, CNAME, DNAME, of signing: it stays, and the zone is refused if it is impossible
//!                      └─ any other: left out where it is impossible, or where nobody would be answered with it
//! ```
//!
//! Without a record of the first kind, the copy would answer other names wrongly. Whether a record
//! is omitted can depend on others. So after an incomplete copy, the leader fetches the whole zone
//! again, not an increment.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{LONGEST_PROBLEM, Records, is_signature};
use crate::name::DnsName;
use crate::spec::{Kind, RecordData};

/// Start of the text that names omitted records in a copy's problem.
const BEGIN: &str = "left out: ";
/// Most characters that name omitted records; further records are counted.
const MOST_NAMED: usize = 300;

/// Returns `true` if a copy may lack a record of this type.
pub fn may_lack(kind: Kind) -> bool {
    let leads = [Kind::SOA, Kind::NS, Kind::DS, Kind::CNAME, Kind::DNAME].contains(&kind);
    !leads && !is_signature(kind)
}

/// Records of a primary that a copy lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeftOut {
    /// The first records, each with its reason.
    named: String,
    /// Number of further records.
    more: usize,
}

impl LeftOut {
    /// Adds a record with the reason why it is omitted.
    pub fn add(&mut self, name: &DnsName, kind: Kind, why: &str) {
        let one = format!("{name} {kind} ({why})");
        if self.named.is_empty() {
            self.named = one.chars().take(MOST_NAMED).collect();
        } else if self.more == 0 && self.named.len() + one.len() < MOST_NAMED {
            self.named += ", ";
            self.named += &one;
        } else {
            self.more += 1;
        }
    }

    /// Moves the records that no client would ever get from a zone's records to this list.
    pub fn sift(&mut self, apex: &DnsName, records: &mut Records) {
        let all: Vec<&(DnsName, RecordData)> = records.keys().collect();
        let mut hidden: Vec<(DnsName, RecordData)> = Vec::new();
        let mut above: Option<(&DnsName, Kind)> = None;
        for here in all.chunk_by(|one, other| one.0 == other.0) {
            let name = &here[0].0;
            above = above.filter(|(cut, _)| name.is_within(cut));
            let holds = |kind: Kind| here.iter().any(|(_, data)| data.kind() == kind);
            let delegated = name != apex && holds(Kind::NS);
            for (_, data) in here {
                let why = match above {
                    Some((cut, Kind::DNAME)) => format!("below the DNAME at {cut}"),
                    Some((cut, _)) if !is_address(data) => format!("below the delegation at {cut}"),
                    None if delegated && !is_of_delegation(name, data, here) => {
                        "beside a delegation".into()
                    }
                    None if !delegated && data.kind() == Kind::DS => "not at a delegation".into(),
                    _ => continue,
                };
                self.add(name, data.kind(), &why);
                hidden.push((name.clone(), data.clone()));
            }
            let cut = match holds(Kind::DNAME) {
                _ if delegated => Some((name, Kind::NS)),
                true => Some((name, Kind::DNAME)),
                false => None,
            };
            above = above.or(cut);
        }
        for record in &hidden {
            records.remove(record);
        }
    }

    /// Names the records; `None` if there are none.
    pub fn named(&self) -> Option<String> {
        match (self.named.is_empty(), self.more) {
            (true, _) => None,
            (false, 0) => Some(self.named.clone()),
            (false, more) => Some(format!("{}, and {more} more", self.named)),
        }
    }

    /// Names the records as a part of the copy's problem; `None` if there are none.
    pub fn text(&self) -> Option<String> {
        self.named().map(|named| format!("{BEGIN}{named}"))
    }
}

fn is_address(data: &RecordData) -> bool {
    matches!(data, RecordData::A(_) | RecordData::Aaaa(_))
}

/// Returns `true` if a record at a delegation belongs to it.
///
/// A CNAME counts, so that the zone is refused.
fn is_of_delegation(name: &DnsName, data: &RecordData, here: &[&(DnsName, RecordData)]) -> bool {
    let serves = |(_, data): &&(DnsName, RecordData)| *data == RecordData::Ns(name.clone());
    match data {
        RecordData::Ns(_) | RecordData::Ds { .. } | RecordData::Cname(_) => true,
        RecordData::A(_) | RecordData::Aaaa(_) => here.iter().any(serves),
        _ => false,
    }
}

/// Problem of a copy in its two parts, which one text holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Problem<'a> {
    /// Reason why the primaries have given no newer copy for long.
    pub failure: Option<&'a str>,
    /// Records that the copy lacks.
    pub left_out: Option<&'a str>,
}

impl<'a> Problem<'a> {
    /// Splits the text of a problem. Released agents store and send both parts as one string.
    pub fn of(text: Option<&'a str>) -> Self {
        let Some((text, at)) = text.and_then(|text| Some((text, text.find(BEGIN)?))) else {
            return Self { failure: text, left_out: None };
        };
        Self { failure: text[..at].strip_suffix("; "), left_out: Some(&text[at..]) }
    }

    /// Joins the parts into a text; if it is too long, the end of the failure is cut.
    pub fn text(&self) -> Option<String> {
        let (Some(failure), Some(left_out)) = (self.failure, self.left_out) else {
            return self.failure.or(self.left_out).map(ToString::to_string);
        };
        let mut text = failure.to_string();
        while text.len() + 2 + left_out.len() > LONGEST_PROBLEM && text.pop().is_some() {}
        Some(format!("{text}; {left_out}"))
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;

    fn name(text: &str) -> DnsName {
        DnsName::new(text).expect("a name")
    }

    /// Returns what is omitted of these records of z.test.
    fn sifted(records: &[(&str, RecordData)]) -> Option<String> {
        let record = |(owner, data): &(&str, RecordData)| {
            ((name(owner), data.clone()), Duration::from_secs(60))
        };
        let mut left: Records = records.iter().map(record).collect();
        let mut left_out = LeftOut::default();
        left_out.sift(&name("z.test"), &mut left);
        let named = left_out.named();
        let count = named.as_ref().map_or(0, |named| named.matches('(').count());
        assert_eq!(left.len() + count, records.len(), "{named:?}");
        named
    }

    #[test]
    fn what_nobody_would_be_answered_with_is_left_out() {
        let a = RecordData::A([192, 0, 2, 1].into());
        let text = RecordData::Txt([b"x".to_vec()].into());
        let ns = |server: &str| RecordData::Ns(name(server));
        let dname = RecordData::Dname(name("other.test"));
        let ds = RecordData::Ds { key_tag: 1, algorithm: 13, digest_type: 2, digest: [1].into() };
        let whole = [
            ("z.test", ns("ns.z.test")),
            ("z.test", text.clone()),
            ("ns.z.test", a.clone()),
            ("cut.z.test", ns("cut.z.test")),
            ("cut.z.test", ns("ns.cut.z.test")),
            ("cut.z.test", a.clone()),
            ("cut.z.test", ds.clone()),
            ("ns.cut.z.test", a.clone()),
            ("old.z.test", dname.clone()),
            ("old.z.test", text.clone()),
        ];
        assert_eq!(sifted(&whole), None);
        for (owner, data, told) in [
            ("a.cut.z.test", text.clone(), "a.cut.z.test TXT (below the delegation at cut.z.test)"),
            ("cut.z.test", text, "cut.z.test TXT (beside a delegation)"),
            ("a.old.z.test", a, "a.old.z.test A (below the DNAME at old.z.test)"),
            ("z.test", ds, "z.test DS (not at a delegation)"),
        ] {
            let more = [&whole[..], &[(owner, data)]].concat();
            assert_eq!(sifted(&more).as_deref(), Some(told));
        }
        let alias = RecordData::Cname(name("z.test"));
        assert_eq!(sifted(&[("cut.z.test", ns("ns.test")), ("cut.z.test", alias)]), None);
    }

    #[test]
    fn many_are_counted_and_fit_a_problem_beside_why_there_is_no_newer_copy() {
        let mut left_out = LeftOut::default();
        assert_eq!(left_out.text(), None);
        for number in 0..100 {
            left_out.add(&name(&format!("h{number}.z.test")), Kind::A, "outside the zone");
        }
        let told = left_out.text().expect("some are left out");
        assert!(told.starts_with("left out: h0.z.test A (outside the zone), h1."), "{told}");
        assert!(told.ends_with("more") && told.len() < LONGEST_PROBLEM, "{told}");
        let failure = "x".repeat(LONGEST_PROBLEM);
        let both = Problem { failure: Some(&failure), left_out: Some(&told) };
        let text = both.text().expect("both are there");
        assert_eq!(text.len(), LONGEST_PROBLEM);
        assert_eq!(Problem::of(Some(&text)).left_out, Some(&*told));
        for text in [Some("no answer"), Some(&*told), None] {
            assert_eq!(Problem::of(text).text().as_deref(), text);
        }
        assert_eq!(Problem::of(Some(&told)).failure, None);
    }
}
