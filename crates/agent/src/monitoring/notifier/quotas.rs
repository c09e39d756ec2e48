//! Enforces `notifications_per_hour` by delaying notifications. Each leader counts from zero.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use holdfast_ops::alert::{AlertKey, Destination, Outbox, Severity};
use holdfast_ops::resource::{
    Quota, ReceiverType, ResourceKey, ResourceKind, ResourceSpec, Resources,
};
use tokio::time::Instant;

use super::OutboxSnapshot;

const HOUR: Duration = Duration::from_secs(3600);

/// Times of the counted notifications of each namespace, the oldest first.
#[derive(Debug, Default)]
pub(super) struct NotificationQuotas(BTreeMap<String, VecDeque<Instant>>);

impl NotificationQuotas {
    /// Returns when the quota allows a notification; `None` if it does now.
    pub(super) fn throttled_until(
        &self,
        latest: &OutboxSnapshot,
        to: &Destination,
        now: Instant,
    ) -> Option<Instant> {
        let (namespace, limit) = notification_quota(&latest.view.resources, &latest.outbox, to)?;
        let sent = self.0.get(&namespace)?;
        let oldest = sent.get(sent.len().checked_sub(limit as usize)?)?;
        Some(*oldest + HOUR).filter(|until| *until > now)
    }

    pub(super) fn count(&mut self, latest: &OutboxSnapshot, to: &Destination, now: Instant) {
        let Some((namespace, _)) = notification_quota(&latest.view.resources, &latest.outbox, to)
        else {
            return;
        };
        let sent = self.0.entry(namespace).or_default();
        sent.retain(|at| *at + HOUR > now);
        sent.push_back(now);
    }
}

/// Returns the namespace that a notification counts against, with its limit.
///
/// A delayed notification is never sent if its alerts end first, so pages are exempt: those above
/// `warning`, and all to PagerDuty. So are events, retries, acknowledgements, resolutions and
/// notifications about several namespaces.
pub(super) fn notification_quota(
    resources: &Resources,
    outbox: &Outbox,
    to: &Destination,
) -> Option<(String, u32)> {
    let place = outbox.places.get(to)?;
    if place.failures > 0 || place.refused.is_some() || to.is_change() || is_pager(resources, to) {
        return None;
    }
    let pending =
        place.letter.as_ref().filter(|it| it.severity <= Severity::Warning && !it.acknowledged)?;
    let mut services = pending.firing.iter().map(AlertKey::service);
    let first = services.next()??;
    let namespace = first.namespace();
    let limit = Quota::of(resources, namespace)?.notifications_per_hour?;
    let is_confined = services.all(|id| id.is_some_and(|id| id.namespace() == namespace));
    is_confined.then(|| (namespace.to_owned(), limit))
}

fn is_pager(resources: &Resources, to: &Destination) -> bool {
    let key = ResourceKey { kind: ResourceKind::Receiver, name: to.receiver.clone() };
    let spec = resources.get(&key).map(|state| &state.spec);
    matches!(spec, Some(ResourceSpec::Receiver(it)) if it.program == ReceiverType::Pagerduty)
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use holdfast_ops::alert::PendingNotification;
    use holdfast_ops::resource::ResourceState;
    use holdfast_state::View;
    use serde_json::json;

    use super::*;
    use crate::monitoring::notifier::dispatch::Dispatcher;
    use crate::monitoring::notifier::tests::destination;

    /// A quota of one notification for `pay`, and the PagerDuty receiver `duty`.
    pub(in crate::monitoring::notifier) fn resources() -> Resources {
        let mut resources = Resources::default();
        for (kind, name, written) in [
            (ResourceKind::Quota, "pay", json!({ "notifications_per_hour": 1 })),
            (ResourceKind::Receiver, "duty", json!({ "type": "pagerduty" })),
        ] {
            let key = ResourceKey { kind, name: name.parse().expect("valid") };
            let spec = ResourceSpec::read(kind, written).expect("readable");
            resources.insert(key, Arc::new(ResourceState { spec, revision: 1 }));
        }
        resources
    }

    #[test]
    fn a_namespace_over_its_quota_delays_only_its_own_warnings_and_no_page() {
        let view = Arc::new(View { resources: resources(), ..View::default() });
        let mut latest = OutboxSnapshot { view, ..OutboxSnapshot::default() };
        for (number, receiver, service, severity) in [
            (1, "first", "pay/a", Severity::Warning),
            (2, "second", "pay/b", Severity::Warning),
            (3, "urgent", "pay/c", Severity::Error),
            (4, "other", "web/d", Severity::Warning),
            (5, "duty", "pay/e", Severity::Warning),
        ] {
            let firing = [AlertKey::new("ServiceDown", service)].into();
            let pending = PendingNotification { number, severity, firing, acknowledged: false };
            Arc::make_mut(&mut latest.outbox).write(&destination(receiver, "eu"), pending);
        }
        let mut dispatcher = Dispatcher::default();
        dispatcher.enter(Some(1));
        let mut begun = |now| -> Vec<String> {
            dispatcher
                .begin(&latest, now, 10)
                .iter()
                .map(|job| job.to.receiver.to_string())
                .collect()
        };
        let now = Instant::now();
        assert_eq!(begun(now), ["urgent", "first", "other", "duty"]);
        assert!(begun(now + HOUR / 2).is_empty());
        assert_eq!(begun(now + HOUR), ["second"]);
    }
}
