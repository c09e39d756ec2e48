//! Watchdogs: outside services that the leader calls as long as Holdfast can notify people.
//!
//! ```text
//! this agent leads, a quorum answers, monitoring runs, a route is declared, no receiver is stuck ─▶ GET of each URL
//! ```
//!
//! If one of these fails, the calls stop. The outside service then tells people itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_notify::{Courier, Delivery, Secret};
use holdfast_ops::alert::{Destination, Outbox, OutboxPlace, PendingNotification};
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec, Resources};
use holdfast_seal::SealingKeys;
use holdfast_state::View;
use holdfast_types::{ResourceName, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::quotas::notification_quota;
use crate::access::secrets::unsealed;
use crate::context::is_leader;
use crate::context::tasks::Tasks;

/// Pause between two looks, shorter than any interval between calls.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Time for which the next letter to a receiver may wait before the receiver counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(120);

/// Begins to call the declared watchdogs while this agent leads.
pub(super) fn begin(tasks: &Tasks, group: &Group, keys: &SealingKeys, courier: &Arc<Courier>) {
    let caller =
        WatchdogPinger { group: group.clone(), keys: keys.clone(), courier: courier.clone() };
    let token = tasks.cancel_token();
    tasks.supervise("watchdogs", move || caller.clone().run(token.clone()));
}

/// The task that calls watchdogs.
#[derive(Clone)]
struct WatchdogPinger {
    group: Group,
    keys: SealingKeys,
    courier: Arc<Courier>,
}

/// What the task keeps while this agent leads.
#[derive(Default)]
struct Term {
    waiting: Waiting,
    /// Time of the last call of each watchdog.
    called: BTreeMap<ResourceName, Instant>,
    /// Calls under way, which end with the term.
    calls: JoinSet<()>,
    /// Reason for which the calls stopped, as the log has it.
    told: Option<String>,
}

/// The next letter to each receiver.
#[derive(Debug, Default)]
struct Waiting(BTreeMap<ResourceName, Next>);

/// A letter that waits, with its place in the outbox.
type Waits<'a> = (&'a Destination, &'a PendingNotification, &'a OutboxPlace);

/// The letter that a receiver gets next.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Next {
    to: Destination,
    number: u64,
    /// Time since which nothing else came first.
    since: Instant,
}

impl WatchdogPinger {
    /// Calls until cancelled.
    async fn run(self, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.keep_calling()).await;
    }

    async fn keep_calling(&self) {
        let mut term = Term::default();
        loop {
            sleep(LOOK_EVERY).await;
            if !self.has_duty() || self.group.read_index().await.is_err() {
                term = Term::default();
                continue;
            }
            let view = self.group.view().current();
            let obstacle = obstacle(&view, &mut term.waiting, Instant::now());
            if obstacle.is_none() {
                self.call_due(&view, &mut term);
            }
            if let Some(why) = obstacle.as_ref().filter(|_| term.told != obstacle) {
                tracing::warn!(
                    why,
                    "watchdog pings are suspended, because notifications may not be delivered"
                );
            }
            term.told = obstacle;
        }
    }

    /// Returns `true` if this agent leads, and there is a watchdog to call.
    ///
    /// Without a quorum, a leader gets no permission to notify.
    fn has_duty(&self) -> bool {
        is_leader(&self.group) && has(&self.group.view().current(), ResourceKind::Watchdog)
    }

    /// Begins each call that is due.
    fn call_due(&self, view: &View, term: &mut Term) {
        while term.calls.try_join_next().is_some() {}
        let now = Instant::now();
        for (key, state) in view.resources.iter() {
            let ResourceSpec::Watchdog(watchdog) = &state.spec else { continue };
            let last = term.called.get(&key.name);
            if last.is_some_and(|last| now - *last < watchdog.interval()) {
                continue;
            }
            term.called.insert(key.name.clone(), now);
            let (key, spec) = (key.clone(), state.spec.clone());
            term.calls.spawn(self.clone().call(key, spec, view.answers.at));
        }
    }

    async fn call(self, key: ResourceKey, spec: ResourceSpec, at: Timestamp) {
        let courier = self.courier.on_behalf_of("watchdog", key.name.as_str());
        let delivery = match unsealed(&key, &spec, &self.keys) {
            Ok(ResourceSpec::Watchdog(open)) => courier.call(&Secret::new(open.url), at).await,
            Ok(_) => return,
            Err(failed) => failed,
        };
        let watchdog = &key.name;
        match delivery {
            Delivery::Done(_) => tracing::debug!(%watchdog, "watchdog ping sent"),
            Delivery::Later { reason, .. }
            | Delivery::Incomplete { reason, .. }
            | Delivery::Partly(reason)
            | Delivery::Refused(reason)
            | Delivery::Broken(reason) => {
                tracing::warn!(%watchdog, reason, "cannot reach a watchdog");
            }
        }
    }
}

/// Returns `true` if a resource of this kind is declared.
fn has(view: &View, kind: ResourceKind) -> bool {
    view.resources.iter().any(|(key, _)| key.kind == kind)
}

/// Returns the reason why people may not hear of an alert, if there is one.
fn obstacle(view: &View, waiting: &mut Waiting, now: Instant) -> Option<String> {
    if let Some(index) = view.monitoring_stopped {
        return Some(format!("monitoring stopped at log index {index}"));
    }
    let stuck = waiting.stuck_receivers(&view.resources, &view.outbox, now);
    let is_declared = |name: &&ResourceName| {
        let key = ResourceKey { kind: ResourceKind::Receiver, name: (*name).clone() };
        view.resources.contains_key(&key)
    };
    if let Some(receiver) = stuck.iter().find(is_declared) {
        return Some(format!("receiver {receiver} is not accepting notifications"));
    }
    let is_routed = has(view, ResourceKind::AlertRoute);
    (!is_routed).then(|| "no AlertRoute is defined".to_owned())
}

impl Waiting {
    /// Returns the receivers that refused their next letter, or have not taken it for long.
    fn stuck_receivers(
        &mut self,
        resources: &Resources,
        outbox: &Outbox,
        now: Instant,
    ) -> Vec<ResourceName> {
        let before = std::mem::take(&mut self.0);
        let mut stuck = Vec::new();
        for (to, letter, place) in most_urgent_notification_per_receiver(resources, outbox) {
            // A newer letter in the place of one that failed has waited as long.
            let is_same = |next: &&Next| {
                next.to == *to && (next.number == letter.number || place.failures > 0)
            };
            let known = before.get(&to.receiver).filter(is_same);
            let since = known.map_or(now, |next| next.since);
            if place.refused.is_some() || now - since >= STUCK_AFTER {
                stuck.push(to.receiver.clone());
            }
            let next = Next { to: to.clone(), number: letter.number, since };
            self.0.insert(to.receiver.clone(), next);
        }
        stuck
    }
}

/// Returns the most urgent letter to each receiver, of those about alerts that nobody acknowledged.
///
/// Those that a quota can delay count only after a failed attempt.
fn most_urgent_notification_per_receiver<'a>(
    resources: &Resources,
    outbox: &'a Outbox,
) -> impl Iterator<Item = Waits<'a>> {
    let is_urgent = |to: &Destination, letter: &PendingNotification| {
        !letter.firing.is_empty() && !letter.acknowledged && !to.is_test() && !to.is_change()
    };
    let mut next: BTreeMap<&ResourceName, Waits<'_>> = BTreeMap::new();
    for (to, place) in outbox.places.iter().filter(|(_, place)| place.is_unheard()) {
        let Some(letter) = place.letter.as_ref().filter(|letter| is_urgent(to, letter)) else {
            continue;
        };
        let known = next.get(&to.receiver).map(|(_, known, _)| *known);
        let comes_first = known
            .is_none_or(|known| (letter.severity, known.number) > (known.severity, letter.number));
        if comes_first && notification_quota(resources, outbox, to).is_none() {
            next.insert(&to.receiver, (to, letter, place));
        }
    }
    next.into_values()
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{AlertKey, AttemptResult, OutboxChange, Severity};

    use super::*;
    use crate::monitoring::notifier::quotas::tests::resources;
    use crate::monitoring::notifier::tests::destination;

    const SECOND: Duration = Duration::from_secs(1);

    fn write(outbox: &mut Outbox, service: &str, number: u64, severity: Severity) {
        let firing = [AlertKey::new("ServiceDown", service)].into();
        let letter = PendingNotification { number, severity, firing, acknowledged: false };
        outbox.write(&destination("pager", service), letter);
    }

    fn attempt(outbox: &mut Outbox, service: &str, result: AttemptResult) {
        for change in [OutboxChange::Begin(1), OutboxChange::End(1, result)] {
            let changed = outbox.apply(Timestamp(0), &destination("pager", service), change);
            assert_eq!(changed, Ok(()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_is_stuck_once_its_next_letter_has_waited_for_long() {
        let (mut outbox, mut waiting, begun) =
            (Outbox::default(), Waiting::default(), Instant::now());
        write(&mut outbox, "a", 1, Severity::Error);
        assert!(waiting.stuck_receivers(&resources(), &outbox, begun).is_empty());
        let (retry_at, reason) = (Timestamp(0), String::new());
        let later = AttemptResult::Later { retry_at, perhaps_done: false, reason };
        attempt(&mut outbox, "a", later);
        write(&mut outbox, "a", 2, Severity::Error);
        assert!(
            waiting.stuck_receivers(&resources(), &outbox, begun + STUCK_AFTER - SECOND).is_empty()
        );
        assert_eq!(waiting.stuck_receivers(&resources(), &outbox, begun + STUCK_AFTER).len(), 1);
        attempt(&mut outbox, "a", AttemptResult::Done { message: None });
        assert!(waiting.stuck_receivers(&resources(), &outbox, begun + STUCK_AFTER).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_that_takes_one_letter_after_the_other_is_not_stuck() {
        let (mut outbox, mut waiting, begun) =
            (Outbox::default(), Waiting::default(), Instant::now());
        let services = ["a", "b", "c", "d"];
        for (number, service) in (1..).zip(services) {
            write(&mut outbox, service, number, Severity::Warning);
        }
        for (minute, service) in (0_u32..).zip(services) {
            assert!(
                waiting
                    .stuck_receivers(&resources(), &outbox, begun + minute * 60 * SECOND)
                    .is_empty(),
                "{service}"
            );
            attempt(&mut outbox, service, AttemptResult::Done { message: None });
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_counts_at_once() {
        let (mut outbox, mut waiting) = (Outbox::default(), Waiting::default());
        write(&mut outbox, "a", 1, Severity::Error);
        attempt(&mut outbox, "a", AttemptResult::Refused("it answered 403".into()));
        assert_eq!(waiting.stuck_receivers(&resources(), &outbox, Instant::now()).len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_can_be_told_without_a_route() {
        let (view, mut waiting) = (View::default(), Waiting::default());
        let why = obstacle(&view, &mut waiting, Instant::now());
        assert_eq!(why.as_deref(), Some("no AlertRoute is defined"));
    }

    #[tokio::test(start_paused = true)]
    async fn heartbeats_stop_with_monitoring() {
        let view = View { monitoring_stopped: Some(7), ..View::default() };
        let why = obstacle(&view, &mut Waiting::default(), Instant::now());
        assert_eq!(why.as_deref(), Some("monitoring stopped at log index 7"));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_a_quota_does_not_stop_the_watchdog() {
        let mut outbox = Outbox::default();
        let mut waiting = Waiting::default();
        let now = Instant::now();
        write(&mut outbox, "pay/a", 1, Severity::Warning);
        for at in [now, now + STUCK_AFTER] {
            assert!(waiting.stuck_receivers(&resources(), &outbox, at).is_empty());
        }
        attempt(&mut outbox, "pay/a", AttemptResult::Refused("it answered 403".into()));
        assert_eq!(waiting.stuck_receivers(&resources(), &outbox, now + STUCK_AFTER).len(), 1);
    }
}
