//! Records in the replicated state what a provider has accepted. No write waits for this.

use std::convert::Infallible;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_failover::delivery::ProviderReport;
use holdfast_providers::{DeliveryOutcomes, Status};
use holdfast_state::{Actor, Command};
use holdfast_types::ResourceName;
use holdfast_types::logic_version::PROVIDER_DELIVERY;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use tokio::sync::watch;
use tokio::time::sleep;

/// Least time between two reports about one provider, in which changes collect.
const BATCH_PAUSE: Duration = Duration::from_millis(100);
/// Pause after a report that was not recorded.
const RETRY: Duration = Duration::from_secs(1);

/// Proposes a report whenever a reconciler's outcomes differ from the replicated state.
pub(super) async fn record(
    group: &Group,
    term: u64,
    provider: &ResourceName,
    mut status: watch::Receiver<Status>,
) -> Infallible {
    loop {
        let outcomes = status.read_and_update(|status| status.outcomes.clone());
        if let Some(report) = next_provider_report(group, term, provider, &outcomes) {
            let command = Command::RecordDelivery(Box::new(report));
            let result = group.propose(None, Actor::system(), command).await.map(|it| it.result);
            if !matches!(result, Ok(Ok(_))) {
                tracing::debug!(%provider, ?result, "cannot record DNS provider updates yet");
                sleep(RETRY).await;
            }
        } else if status.wait_for(|newer| newer.outcomes != outcomes).await.is_err() {
            std::future::pending::<()>().await;
        }
        sleep(BATCH_PAUSE).await;
    }
}

fn next_provider_report(
    group: &Group,
    term: u64,
    provider: &ResourceName,
    outcomes: &DeliveryOutcomes,
) -> Option<ProviderReport> {
    let view = group.view().current();
    if view.answers.logic_version < PROVIDER_DELIVERY {
        return None;
    }
    let recorded = view.failing_providers.get(provider).map(|failure| &failure.problem);
    outcomes.report(term, provider, &view.services, recorded)
}
