//! The gaps that `holdfast coverage` finds, in few lines.
//!
//! A service that breaks its own recovery time or redundancy is a warning. Other gaps are no faults: a new cluster has
//! many. They share one line, which does not change the exit code.

use std::collections::BTreeMap;

use holdfast_present::humanize;

use crate::coverage::gaps::{Criterion, Gap, assess};
use crate::coverage::inventory::{History, Inventory};
use crate::{Facts, Finding};

const CHECK: &str = "coverage";

pub(super) async fn check(facts: &Facts) -> Vec<Finding> {
    match Inventory::collect(facts, History::Read).await {
        Ok(inventory) => findings(&inventory),
        Err(failure) => vec![Finding::from_read_failure(CHECK, &failure)],
    }
}

fn findings(inventory: &Inventory) -> Vec<Finding> {
    let all = assess(inventory);
    // The first service with each gap, and how many have it.
    let mut kinds: BTreeMap<Criterion, (String, &Gap, usize)> = BTreeMap::new();
    for assessed in &all {
        for gap in &assessed.gaps {
            kinds
                .entry(gap.criterion)
                .or_insert_with(|| (assessed.service.id.to_string(), gap, 0))
                .2 += 1;
        }
    }
    let mut findings = Vec::new();
    let mut others = Vec::new();
    for (criterion, (first, gap, count)) in kinds {
        let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        if criterion.requires_declared_target() {
            let like = if count > 1 {
                format!("; also affects {}", humanize::count(count - 1, "other service"))
            } else {
                more
            };
            findings.push(Finding::warning(
                CHECK,
                format!("{first}: {}{like}", gap.finding.text),
                gap.finding.next_step(),
            ));
        } else {
            others.push(format!("{} ({first}{more})", criterion.label()));
        }
    }
    if !others.is_empty() {
        let text = format!("optional improvements: {}", others.join(", "));
        let next = Some("holdfast coverage".to_owned());
        findings.push(Finding { next, ..Finding::ok(CHECK, text) });
    } else if findings.is_empty() && !all.is_empty() {
        let seen =
            if inventory.unchecked.is_empty() { "" } else { " in the checks that could run" };
        let text = format!("{}, no gaps{seen}", humanize::count(all.len(), "service"));
        findings.push(Finding::ok(CHECK, text));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::tests::inventory;

    #[test]
    fn gaps_of_a_newcomer_are_one_line_and_no_fault() {
        let mut cluster = inventory(&[("team: pay, ", ""), ("region: us", "region: eu")]);
        cluster.services = vec![cluster.services[0].clone(); 3];
        let found = findings(&cluster);
        let expected =
            "optional improvements: second_region (shop and 2 more), owner (shop and 2 more)";
        assert_eq!(found.iter().map(|assessed| &assessed.text).collect::<Vec<_>>(), [expected]);
        assert!(!found.iter().any(Finding::is_problem));
        assert_eq!(findings(&Inventory::default()), []);
    }

    #[test]
    fn a_service_that_breaks_its_own_promise_is_a_warning() {
        let found = findings(&inventory(&[("e2: h2", "e2: h1")]));
        assert_eq!(found[0].text, "shop: e1, e2 share host h1");
        assert!(found.iter().any(Finding::is_problem));
    }
}
