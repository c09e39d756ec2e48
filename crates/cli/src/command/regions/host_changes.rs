//! What an operator must still do for a region's group after its hosts have changed.

use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::pb::v1 as pb;

use super::register::Register;
use crate::client::Client;

/// Warns of a group without a quorum, and of zones whose delegation is outside the cluster.
pub(crate) async fn host_change_warnings(client: &Client, region: &str) -> Vec<String> {
    let client = client.in_group(GLOBAL_NAME);
    let register = Register::read(&client, pb::Consistency::Stale).await.ok();
    let Some(register) = register.filter(|register| register.group(region).is_some()) else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    if !register.views(&client, region).await.iter().any(|view| view.quorum) {
        warnings.push(format!(
            "the group of region {region} has no quorum; if `holdfast region list` still shows \
             that in a minute, see docs/runbooks/region-quorum-lost.md"
        ));
    }
    for zone in register.zones_of(region) {
        if zone.parse().is_ok_and(|name| register.parent_of(&name).is_none()) {
            warnings.push(format!(
                "the hosts of region {region} have changed, so compare the delegation in the \
                 parent zone with: holdfast zone name-servers {zone}"
            ));
        }
    }
    warnings
}
