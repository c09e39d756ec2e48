//! Reports mismatched DS records, as `holdfast zone dnssec` last saw them in the parent zones.
//!
//! Validating resolvers reject such a zone although its agents look healthy. The parents are not
//! queried here, because the operator chooses the server for that in `holdfast dns propagation`.

use holdfast_ops::resource::Verb;
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding};

const CHECK: &str = "dnssec";

pub(super) async fn check(facts: &Facts) -> Vec<Finding> {
    match facts.zones().await {
        Ok(zones) => ds_record_findings(zones),
        Err(failure) if failure.is_denied() => vec![Finding::denied(CHECK, Verb::Read)],
        Err(failure) => {
            let text = format!("the zones cannot be listed: {}", failure.message());
            vec![Finding::warning(CHECK, text, "holdfast zone list")]
        }
    }
}

fn ds_record_findings(zones: &[pb::ZoneEntry]) -> Vec<Finding> {
    let wrong = zones.iter().flat_map(|zone| zone.parent_faults.iter().map(move |f| (zone, f)));
    let finding = |(zone, fault): (&pb::ZoneEntry, &String)| {
        let next = format!(
            "once it is fixed, check again with holdfast dns propagation {0} or the next holdfast \
             zone dnssec step; holdfast zone dnssec status {0} shows what was last seen",
            zone.name
        );
        Finding::bad(CHECK, format!("the parent zone of {} {fault}", zone.name), next)
    };
    let mut findings: Vec<Finding> = wrong.map(finding).collect();
    if findings.is_empty() {
        findings.push(Finding::ok(CHECK, "no mismatched DS records were seen at any parent"));
    }
    let unchecked = zones.iter().flat_map(|zone| {
        let described = |record: &String| format!("the parent zone of {} {record}", zone.name);
        zone.parent_unchecked.iter().map(described).map(|text| Finding::ok(CHECK, text))
    });
    findings.extend(unchecked);
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    fn zone(name: &str, faults: &[&str]) -> pb::ZoneEntry {
        pb::ZoneEntry {
            name: name.to_owned(),
            parent_faults: faults.iter().map(ToString::to_string).collect(),
            ..pb::ZoneEntry::default()
        }
    }

    #[test]
    fn a_parent_whose_records_do_not_fit_is_bad_and_named() {
        let well = ds_record_findings(&[zone("a.test", &[]), zone("b.test", &[])]);
        assert_eq!((well.len(), well[0].level), (1, Level::Ok));
        let found = ds_record_findings(&[
            zone("a.test", &[]),
            zone("b.test", &["has DS records that fit not"]),
        ]);
        assert_eq!((found.len(), found[0].level), (1, Level::Bad));
        assert_eq!(found[0].text, "the parent zone of b.test has DS records that fit not");
        assert!(found[0].next.as_ref().is_some_and(|next| next.contains("status b.test")));
    }

    #[test]
    fn a_record_that_cannot_be_checked_beside_one_that_fits_is_reported_and_not_bad() {
        let parent_unchecked = vec!["has the DS record 1 15 3 AB, not checked".to_owned()];
        let found =
            ds_record_findings(&[pb::ZoneEntry { parent_unchecked, ..zone("a.test", &[]) }]);
        assert!(found.iter().all(|finding| finding.level == Level::Ok), "{found:?}");
        assert_eq!(
            found[1].text,
            "the parent zone of a.test has the DS record 1 15 3 AB, not checked"
        );
    }
}
