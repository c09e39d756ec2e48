//! An agent that is away for so long that the log has no more of what it missed: a snapshot of the others brings it back, and
//! their audit stores give it the records.

use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::Cluster;
use holdfast_tests::poll;
use holdfast_types::RequestId;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use tokio::task::JoinSet;

/// So many entries before a snapshot stay in the log, for members that lag a little.
const KEPT: u64 = 2_000;
/// Changes that are under way at the same time.
const AT_ONCE: usize = 100;
/// Thousands of changes, on a busy machine.
const LIMIT: Duration = Duration::from_secs(120);

/// Stops an agent, and has changes made until the others cannot send it what it missed entry by entry.
pub(super) fn leave_behind(cluster: &mut Cluster, place: usize) -> Result<()> {
    ensure!(cluster.terminate(place)?.success(), "it ended with a failure");
    let leader = cluster.leader()?;
    let missed_from = cluster.cluster_as_seen_by(leader)?.last_log_index;
    poll::until("a log that begins behind what the agent has", LIMIT, || {
        change(cluster, leader)?;
        let stored = cluster.cluster_as_seen_by(leader)?.snapshot_index;
        ensure!(stored > missed_from + KEPT, "{stored} is stored, from {missed_from} on is missed");
        Ok(())
    })
}

/// Has changes made until every agent has stored its state with all that there is now.
pub(crate) fn store_all(cluster: &Cluster) -> Result<()> {
    let leader = cluster.leader()?;
    let now = cluster.cluster_as_seen_by(leader)?.last_log_index;
    poll::until("stored states", LIMIT, || {
        change(cluster, leader)?;
        for place in cluster.running() {
            let stored = cluster.cluster_as_seen_by(place)?.snapshot_index;
            ensure!(stored >= now, "agent {} stored {stored} of {now}", place + 1);
        }
        Ok(())
    })
}

/// Pauses automation for a second, again and again.
fn change(cluster: &Cluster, leader: usize) -> Result<()> {
    cluster.call(leader, async |channel| {
        let mut changes = JoinSet::new();
        for _ in 0..AT_ONCE {
            let mut client = OverrideServiceClient::new(channel.clone());
            let request = pb::PauseAutomationRequest {
                reason: "so that there is something to miss".to_owned(),
                lasting_ms: 1_000,
                request_id: RequestId(rand::random()).to_string(),
            };
            changes.spawn(async move { client.pause_automation(request).await });
        }
        while let Some(change) = changes.join_next().await {
            change??;
        }
        Ok(())
    })
}
