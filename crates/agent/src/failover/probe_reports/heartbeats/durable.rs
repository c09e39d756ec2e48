//! Heartbeats of periodic jobs, such as backups, whose TTL is longer than a leader's term may be.
//!
//! A heartbeat is stored before it is acknowledged. The check fails until the first heartbeat, and
//! whenever the last one is older than the TTL. Reports of failure have no effect.

use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::status::ServiceStatus;
use holdfast_state::View;
use holdfast_types::Timestamp;

/// Minimum time between stored heartbeats of a target, which bounds the writes to the log.
const MIN_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the time of the stored heartbeat and the TTL; `None` if the TTL is not durable.
fn stored_heartbeat(status: &ServiceStatus, target: &Target) -> Option<(Timestamp, Duration)> {
    let ttl =
        status.spec.checks.iter().find(|it| it.name == target.check)?.stored_heartbeat_ttl()?;
    let endpoint = status.endpoint(&target.endpoint)?;
    let check = endpoint.checks.iter().find(|it| it.check == target.check)?;
    Some((Timestamp(u64::from(check.reported_at_secs) * 1000), ttl))
}

pub(super) fn stored_heartbeat_expiry(
    status: &ServiceStatus,
    target: &Target,
) -> Option<Timestamp> {
    stored_heartbeat(status, target).map(|(at, ttl)| at + ttl)
}

/// Returns the heartbeats that must be written to the log.
pub(super) fn heartbeats_to_store(
    view: &View,
    targets: &[Target],
    now: Timestamp,
) -> Vec<(Target, bool)> {
    let is_due = |target: &&Target| {
        let last =
            view.services.get(&target.service).and_then(|status| stored_heartbeat(status, target));
        last.is_some_and(|(at, _)| at + MIN_INTERVAL <= now)
    };
    targets.iter().filter(is_due).map(|target| (target.clone(), true)).collect()
}
