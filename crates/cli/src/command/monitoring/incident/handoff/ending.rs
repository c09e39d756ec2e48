//! What begins or ends by itself soon: orders, the pause, silences, maintenance and freezes.

use holdfast_calendar::window_of;
use holdfast_ops::resource::{Resource, ResourceSpec};
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;

use crate::humanize;

/// A moment at which something begins or ends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ending {
    /// The moment.
    pub at: Timestamp,
    /// What begins or ends, and why it was wanted.
    pub text: String,
}

/// What begins or ends from the first moment until the second one, in order.
pub(super) fn endings(
    orders: &pb::ListOverridesResponse,
    planned: &[Resource],
    now: Timestamp,
    until: Timestamp,
) -> Vec<Ending> {
    let ending = |at: u64, text| Ending { at: Timestamp(at), text };
    let mut all: Vec<Ending> = Vec::new();
    all.extend(orders.pause.iter().map(|pause| {
        let text = format!("the pause by {} ends: {}", pause.actor, pause.reason);
        ending(pause.expires_at_ms, text)
    }));
    all.extend(orders.overrides.iter().map(|one| {
        let order = humanize::describe_stored_override(one);
        let text = format!("override {} ({order}) of {} ends: {}", one.id, one.service, one.reason);
        ending(one.expires_at_ms, text)
    }));
    all.extend(planned.iter().flat_map(|resource| turns(resource, now, until)));
    all.retain(|one| one.at > now && one.at <= until);
    all.sort();
    all
}

/// The moments at which a declaration begins or ends.
fn turns(resource: &Resource, now: Timestamp, until: Timestamp) -> Vec<Ending> {
    let reason = match &resource.spec {
        ResourceSpec::Silence(silence) => &silence.comment,
        ResourceSpec::Maintenance(window) => &window.reason,
        ResourceSpec::Freeze(freeze) => &freeze.reason,
        _ => return Vec::new(),
    };
    let key = resource.key();
    let turn = |at: Timestamp, what: &str| Ending { at, text: format!("{key} {what}: {reason}") };
    if let ResourceSpec::Silence(silence) = &resource.spec {
        let begins = silence.from.map(|from| turn(from.0, "begins"));
        return begins.into_iter().chain([turn(silence.until.0, "ends")]).collect();
    }
    let Some(Ok(window)) = window_of(&resource.spec) else { return Vec::new() };
    let times = window.intervals(now, until);
    times.iter().flat_map(|one| [turn(one.from, "begins"), turn(one.until, "ends")]).collect()
}
