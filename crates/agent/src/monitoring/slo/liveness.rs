//! The leader's liveness entries, which prove to SLOs that verdicts could be recorded.

use holdfast_consensus::Group;
use holdfast_state::{Actor, Command, State};
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::context::is_leader;

/// Keeps watch while this agent leads and verdicts measure an objective, until cancelled.
pub(super) async fn run(group: Group, cancel: CancellationToken) {
    cancel.run_until_cancelled(keep_watch(&group)).await;
}

async fn keep_watch(group: &Group) {
    loop {
        sleep(State::WATCH_EVERY).await;
        if is_due(group)
            && let Err(error) = group.propose(None, Actor::system(), Command::KeepWatch).await
        {
            tracing::debug!(%error, "cannot record that SLO measurement is running");
        }
    }
}

fn is_due(group: &Group) -> bool {
    let leads = is_leader(group);
    let view = group.view().current();
    leads
        && view.monitoring_stopped.is_none()
        && Command::KeepWatch.needed_version() <= view.answers.logic_version
        && view.objectives.values().any(|objective| !objective.terms.indicator.has_events())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
    use serde_json::json;

    use super::*;
    use crate::testing::{led_group, pool, service, zone};

    #[tokio::test(start_paused = true)]
    async fn the_log_grows_only_while_verdicts_measure_an_objective() {
        let group = led_group().await;
        let done = async |command| {
            let outcome = group.propose(None, Actor::system(), command).await;
            outcome.expect("it leads").result.expect("it is possible");
        };
        let service = service(Duration::from_secs(5), vec![pool("eu", 0, "e1", "192.0.2.1")]);
        done(Command::RaiseLogicVersion { version: State::LOGIC_VERSION }).await;
        done(Command::ApplyZone { zone: zone(), if_revision: None }).await;
        done(Command::ApplyService { service, if_revision: None }).await;
        tokio::spawn(run(group.clone(), CancellationToken::new()));
        for (indicator, is_watched) in [("events", false), ("time", true)] {
            let spec = json!({ "service": "shop", "target": 99.9, "indicator": indicator });
            let spec = ResourceSpec::read(ResourceKind::Slo, spec).expect("its shape is right");
            let resource = Resource { name: "up".parse().expect("a name"), spec };
            done(Command::ApplyResource { resource, if_revision: None }).await;
            let before = group.view().current().answers.index;
            sleep(6 * State::WATCH_EVERY).await;
            let entries = group.view().current().answers.index - before;
            assert_eq!(entries >= 5, is_watched, "{indicator}: {entries}");
        }
    }
}
