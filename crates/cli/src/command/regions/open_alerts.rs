//! Warns of incidents that nobody resolves once a region's group has ended.

use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::humanize;
use crate::output::{note, shown};
use crate::survey::MEMBER_TIMEOUT;

/// Most alerts that the warning names.
const MOST_NAMED: usize = 5;

/// Names the alerts that receivers know as firing. A group that does not answer stops no removal.
pub(super) async fn warn(group: &Client) {
    let mut open = Vec::new();
    let _complete = tokio::time::timeout(MEMBER_TIMEOUT, collect(group, &mut open)).await;
    if !open.is_empty() {
        let keys: Vec<&str> = open.iter().map(String::as_str).collect();
        let names = humanize::first(&keys, MOST_NAMED);
        note(&format!(
            "! the group has not resolved {}, which will stay open at its receivers; close each \
             alert there, or move the zones first and wait for the resolution",
            shown(&names)
        ));
    }
}

async fn collect(group: &Client, open: &mut Vec<String>) -> Result<(), Failure> {
    let consistency: i32 = pb::Consistency::Stale.into();
    let message = pb::ListAlertsRequest { consistency, ended: true, ..Default::default() };
    let listed = rpc!(group.call_idempotent("list alerts"), alerts.list_alerts(message)).await?;
    for alert in listed.alerts {
        let message = pb::GetAlertRequest { consistency, key: alert.key.clone(), group: 0 };
        let answer =
            rpc!(group.call_idempotent("read an alert"), alerts.get_alert(message)).await?;
        if !answer.told.is_empty() {
            open.push(alert.key);
        }
    }
    Ok(())
}
