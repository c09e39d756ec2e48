//! Reports records whose targets do not exist. `apply` warns too, but a target may be deleted later.

use std::collections::BTreeSet;

use holdfast_apply::lints::without_target;
use holdfast_client::{Client, reads};
use holdfast_manifest::lints::MAX_NAME_LOOKUPS;
use holdfast_present::humanize;
use holdfast_types::spec::Zone;
use holdfast_wire::pb::v1 as pb;

use crate::Finding;

/// The maximum number of records to read, over all zones.
const MAX_RECORDS: u64 = 20_000;
/// The maximum number of zones to read.
const MAX_ZONES: usize = 64;

/// Checks the primary zones, up to the limits.
pub(super) async fn check(client: &mut Client, zones: &[pb::ZoneEntry]) -> Vec<Finding> {
    let own: Vec<&pb::ZoneEntry> = zones.iter().filter(|entry| entry.copy.is_none()).collect();
    let mut findings = Vec::new();
    let mut checked = 0;
    let mut lookups_left = MAX_NAME_LOOKUPS;
    let mut records = 0;
    for entry in own.iter().take(MAX_ZONES) {
        records += u64::from(entry.records);
        if records > MAX_RECORDS {
            break;
        }
        client.renew();
        let Ok(answer) = reads::get_zone(client, &entry.name, true).await else { break };
        let Ok(declared) = reads::decode::<Zone>("zone", answer.zone) else { continue };
        let missing = without_target(client, &declared, &BTreeSet::new(), &mut lookups_left).await;
        let next = format!("holdfast zone get {}", declared.name);
        findings.extend(missing.into_iter().map(|text| Finding::warning("records", text, &next)));
        if lookups_left == 0 {
            break;
        }
        checked += 1;
    }
    if findings.is_empty() && checked > 0 {
        let all = humanize::count(own.len(), "zone");
        let text = format!("the records of {checked} of {all} point to names that exist");
        findings.push(Finding::ok("records", text));
    }
    findings
}
