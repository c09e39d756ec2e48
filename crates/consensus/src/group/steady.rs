//! Views for tasks that follow the state beside requests, such as DNS.
//!
//! Each view wakes some ten tasks. While hundreds of changes a second are applied, these tasks get
//! a view only now and then, so that they leave the processor to the changes. A view that comes
//! after a quiet time is passed on at once: a failover waits for nothing.
//!
//! A stream of registrations gets a longer pause, which any other change cuts back to the usual one.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::decision::Cause;
use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_state::{Command, View};
use holdfast_watch::ReceiverExt as _;
use openraft::AsyncRuntime as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::rt::Rt;

/// The least time between two views.
const PAUSE: Duration = Duration::from_millis(10);
/// The time between two views while only registrations are applied.
const REGISTRATION_PAUSE: Duration = Duration::from_millis(20);

/// Returns `true` if an entry registered endpoints, and its records show nothing else.
pub(crate) fn is_registration_only(command: &Command, records: &[Record]) -> bool {
    let is_registration = |record: &Record| {
        matches!(
            record.content.event,
            Event::EndpointRegistered { .. }
                | Event::SelectionChanged { cause: Cause::Declared, .. }
        )
    };
    matches!(command, Command::RegisterEndpoint { .. } | Command::RegisterLeased(_))
        && records.iter().all(is_registration)
}

/// Passes views on until `stop`. The newest view always arrives.
///
/// `urgent` changes after each view that has more than registrations.
pub(super) fn begin(
    mut views: watch::Receiver<Arc<View>>,
    mut urgent: watch::Receiver<()>,
    stop: CancellationToken,
) -> watch::Receiver<Arc<View>> {
    let first = views.current_and_update();
    let (sender, steady) = watch::channel(first);
    drop(Rt::spawn(async move {
        let pass_on = async {
            while views.changed().await.is_ok() {
                urgent.mark_unchanged();
                sender.send_replace(views.current_and_update());
                throttle_view_updates(&views, &mut urgent).await;
            }
        };
        stop.run_until_cancelled(pass_on).await;
        // Whoever follows a group that has ended waits for a view that never comes.
        sender.closed().await;
    }));
    steady
}

/// Waits until the next view may pass.
async fn throttle_view_updates(
    views: &watch::Receiver<Arc<View>>,
    urgent: &mut watch::Receiver<()>,
) {
    tokio::time::sleep(PAUSE).await;
    if views.has_changed().unwrap_or(false) {
        let _ended = tokio::time::timeout(REGISTRATION_PAUSE - PAUSE, urgent.changed()).await;
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::{Actor, State};
    use holdfast_testkit::StateDriver;
    use holdfast_types::spec::fixtures::{service, zone};
    use holdfast_types::{GroupId, Timestamp};
    use tokio::time::Instant;

    use super::*;

    fn view(index: u64) -> Arc<View> {
        let mut view = View::default();
        Arc::make_mut(&mut view.answers).index = index;
        Arc::new(view)
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_view_passes_at_once_and_those_in_a_row_leave_pauses() {
        let (views, source) = watch::channel(view(0));
        let urgent = watch::Sender::new(());
        let mut steady = begin(source, urgent.subscribe(), CancellationToken::new());
        tokio::time::sleep(PAUSE).await;
        let begun = Instant::now();
        views.send_replace(view(1));
        steady.changed().await.expect("it goes on");
        assert_eq!(
            (steady.current_and_update().answers.index, begun.elapsed()),
            (1, Duration::ZERO)
        );
        for index in 2..=100 {
            views.send_replace(view(index));
            tokio::task::yield_now().await;
        }
        steady.changed().await.expect("it goes on");
        assert_eq!(steady.current_and_update().answers.index, 100, "those between are passed over");
        assert!(begun.elapsed() >= PAUSE);
    }

    /// Passes one view, then one at each time in milliseconds, and returns when the next arrives.
    async fn arrival(changes: &[(u64, bool)]) -> u128 {
        let views = watch::Sender::new(view(0));
        let urgent = watch::Sender::new(());
        let mut steady = begin(views.subscribe(), urgent.subscribe(), CancellationToken::new());
        views.send_replace(view(1));
        steady.changed().await.expect("it goes on");
        let begun = Instant::now();
        for (at, is_urgent) in changes {
            tokio::time::sleep_until(begun + Duration::from_millis(*at)).await;
            views.send_replace(view(*at));
            urgent.send_if_modified(|_| *is_urgent);
        }
        steady.changed().await.expect("it goes on");
        begun.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_stream_of_registrations_gets_the_longer_pause() {
        assert_eq!(arrival(&[(3, false), (13, false)]).await, 20);
        assert_eq!(arrival(&[(13, false)]).await, 13);
        assert_eq!(arrival(&[(3, true), (5, false)]).await, 10);
        assert_eq!(arrival(&[(3, false), (13, true)]).await, 13);
    }

    #[test]
    fn a_removal_or_a_failover_is_more_than_a_registration() {
        let mut state = State::new(GroupId(1));
        let mut apply = |command: &Command| {
            state.apply_next(Timestamp(0), Actor::system(), command.clone()).records
        };
        apply(&Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        apply(&Command::ApplyZone { zone: zone(), if_revision: None });
        apply(&Command::ApplyService { service: service(), if_revision: None });
        let mut pool = service().pools.swap_remove(0);
        let mut endpoint = pool.endpoints.swap_remove(0);
        endpoint.name = "e3".parse().expect("a label");
        endpoint.port = 8080;
        let removal =
            Command::DeregisterEndpoint { service: service().id, endpoint: endpoint.name.clone() };
        let registration =
            Command::RegisterEndpoint { service: service().id, pool: pool.name, endpoint };

        let mut records = apply(&registration);
        assert!(is_registration_only(&registration, &records), "{records:?}");
        assert!(!is_registration_only(&removal, &[]));
        // A leased registration can remove endpoints, and any entry can release a held failover.
        assert!(!is_registration_only(&registration, &apply(&removal)));
        for record in &mut records {
            if let Event::SelectionChanged { cause, .. } = &mut record.content.event {
                *cause = Cause::Failed;
            }
        }
        assert!(!is_registration_only(&registration, &records), "{records:?}");
    }
}
