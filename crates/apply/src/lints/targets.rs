//! Asks the cluster for the targets of records that the documents do not define.

use std::collections::BTreeSet;

use holdfast_client::Client;
use holdfast_manifest::lints::{MAX_NAMED, is_missing, missing_target_warning, undeclared};
use holdfast_types::DnsName;
use holdfast_types::spec::Zone;

use crate::cluster::preview;

/// Warns of the records whose target neither these services, nor the zone, nor the cluster has. `left` is how many names the
/// run may still ask for.
pub async fn without_target(
    client: &Client,
    zone: &Zone,
    services: &BTreeSet<&DnsName>,
    left: &mut usize,
) -> Vec<String> {
    let mut told = Vec::new();
    if *left == 0 {
        return told;
    }
    for (target, record) in undeclared(zone, services).into_iter().take(*left) {
        *left -= 1;
        let Ok(answer) = preview(&client.apart(), target.as_str()).await else {
            // Whoever may not ask is told nothing, and nobody waits for a silent member again.
            *left = 0;
            break;
        };
        if is_missing(&answer) {
            told.push(missing_target_warning(zone, record, target));
        }
        if told.len() == MAX_NAMED {
            break;
        }
    }
    told
}
