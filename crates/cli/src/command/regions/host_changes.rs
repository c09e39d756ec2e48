//! What an operator must still do for a region's group after its hosts have changed.

use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::pb::v1 as pb;

use super::groups::await_group_membership;
use super::register::Register;
use crate::client::Client;

/// Warns of a group without a quorum, and of zones whose delegation is outside the cluster.
pub(crate) async fn host_change_warnings(client: &Client, region: &str) -> Vec<String> {
    let client = client.in_group(GLOBAL_NAME);
    let Some(register) = read_register_if_region_has_group(&client, region).await else {
        return Vec::new();
    };
    region_group_warnings(&client, &register, region).await
}

/// Waits until a new host has its place in its region's group, and returns what is left to do.
pub(crate) async fn await_host_in_region_group(
    client: &Client,
    region: &str,
    name: &str,
) -> Vec<String> {
    let client = client.in_group(GLOBAL_NAME);
    let Some(register) = read_register_if_region_has_group(&client, region).await else {
        return Vec::new();
    };
    let late = await_group_membership(&client, &register, region, name).await;
    late.into_iter().chain(region_group_warnings(&client, &register, region).await).collect()
}

/// Reads the register, if the region has a group.
async fn read_register_if_region_has_group(client: &Client, region: &str) -> Option<Register> {
    let register = Register::read(client, pb::Consistency::Stale).await.ok()?;
    register.group(region).is_some().then_some(register)
}

async fn region_group_warnings(client: &Client, register: &Register, region: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    if !register.views(client, region).await.iter().any(|view| view.quorum) {
        warnings.push(format!(
            "the group of region {region} has no quorum; if `holdfast region list` still shows \
             that in a minute, see docs/runbooks/region-quorum-lost.md"
        ));
    }
    for zone in register.zones_of(region) {
        if zone.parse().is_ok_and(|name| register.parent_zone(&name).is_none()) {
            warnings.push(format!(
                "the hosts of region {region} have changed, so compare the delegation in the \
                 parent zone with: holdfast zone name-servers {zone}"
            ));
        }
    }
    warnings
}
