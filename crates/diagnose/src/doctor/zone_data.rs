//! Whether a group has the data of each zone that it owns.
//!
//! A recovery, a restore or a new founding can leave it without. No service of such a zone is
//! listed anywhere, while DNS goes on with its last answers.

use holdfast_client::{Client, rpc};
use holdfast_wire::pb::v1 as pb;

use crate::Finding;

/// Reports zones whose data is lost. Other checks report a group that does not respond.
pub(super) async fn check(client: &Client) -> Vec<Finding> {
    let consistency = pb::Consistency::Stale.into();
    let message = pb::ListRegionGroupsRequest { consistency, group: 0, with_services: false };
    let what = "list the owners of zones";
    let answer = rpc!(client.call_idempotent(what), regions.list_region_groups(message));
    answer.await.map(|answer| check_lost_zones(&answer.zones)).unwrap_or_default()
}

fn check_lost_zones(zones: &[pb::ZoneOwnership]) -> Vec<Finding> {
    let finding = |one: &pb::ZoneOwnership| {
        let text = format!(
            "the data of zone {} is lost: its names keep their last answers or return SERVFAIL, and \
             nothing fails over",
            one.zone
        );
        Finding::bad("zones", text, "apply the zone and its services again: holdfast apply -f FILE")
    };
    zones.iter().filter(|one| one.lost).map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn only_a_zone_without_its_data_is_a_fault() {
        let zone = |name: &str, is_lost| pb::ZoneOwnership {
            zone: name.to_owned(),
            lost: is_lost,
            ..Default::default()
        };
        let found = check_lost_zones(&[zone("kept.test", false), zone("back.test", true)]);
        assert_eq!((found.len(), found[0].level), (1, Level::Bad));
        assert!(found[0].text.contains("zone back.test is lost"), "{found:?}");
    }
}
