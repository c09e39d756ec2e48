//! `holdfast-kubernetes rollout`: restarts the agents of a StatefulSet without losing the quorum.
//!
//! Agents must start in parallel, and under that policy the StatefulSet controller restarts a pod
//! even while one with a lower ordinal is down. So the manifests set a partition that covers every
//! pod, and this command does the restarts. Each pass decides from what it reads, so the command
//! can be interrupted and repeated at any point.

mod agent;
mod step;
mod strategy;

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures_util::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::EvictParams;
use tokio::time::{Instant, sleep, timeout};

use self::agent::{Agent, Health};
use self::step::Step;
use self::strategy::Strategy;
use crate::options::RolloutOptions;
use crate::watcher::PATIENCE;

/// Time between two passes.
const INTERVAL: Duration = Duration::from_millis(500);

enum RolloutProgress {
    Restarted,
    Waiting(String),
    Reconfiguring,
    Done,
}

/// Runs until every agent is up to date and ready, or nothing was restarted for `--wait`.
pub(crate) async fn run(options: &RolloutOptions) -> Result<()> {
    let client = crate::api_server().await?;
    let namespace = options.namespace.as_deref().unwrap_or(client.default_namespace());
    let sets = Api::namespaced(client.clone(), namespace);
    let pods = Api::namespaced(client.clone(), namespace);
    let mut last_restart = Instant::now();
    let mut obstacle = "the StatefulSet controller has not caught up".to_owned();
    loop {
        let outcome = timeout(PATIENCE, pass(&sets, &pods, &options.statefulset)).await;
        let outcome = outcome.context("the API server does not respond").and_then(|it| it);
        match outcome.unwrap_or_else(|error| RolloutProgress::Waiting(format!("{error:#}"))) {
            RolloutProgress::Done => {
                tracing::info!("all agents are up to date and ready");
                return Ok(());
            }
            RolloutProgress::Restarted => last_restart = Instant::now(),
            RolloutProgress::Waiting(reason) if reason != obstacle => {
                tracing::info!("waiting: {reason}");
                obstacle = reason;
            }
            RolloutProgress::Waiting(_) | RolloutProgress::Reconfiguring => {}
        }
        if last_restart.elapsed() >= options.wait {
            hold(&sets, &options.statefulset).await;
            bail!("the rollout stopped: {obstacle}; correct that and upgrade again, or roll back");
        }
        sleep(INTERVAL).await;
    }
}

/// Keeps an abandoned template from reaching pods that are lost later.
async fn hold(sets: &Api<StatefulSet>, name: &str) {
    let attempt = async { Strategy::Hold.apply(sets, &sets.get(name).await?).await };
    if let Err(error) = timeout(PATIENCE, attempt).await.context("no response").and_then(|it| it) {
        tracing::warn!(
            "cannot reset the StatefulSet's update partition, so recreated pods may be upgraded: \
             {error:#}"
        );
    }
}

/// Reads the StatefulSet and its pods, and takes at most one step.
async fn pass(sets: &Api<StatefulSet>, pods: &Api<Pod>, name: &str) -> Result<RolloutProgress> {
    let set = sets.get(name).await.with_context(|| format!("cannot read StatefulSet {name}"))?;
    let (Some(spec), Some(status)) = (&set.spec, &set.status) else {
        bail!("StatefulSet {name} has no status");
    };
    if status.observed_generation != set.metadata.generation {
        return Ok(RolloutProgress::Reconfiguring);
    }
    let revision = status.update_revision.as_ref().context("the StatefulSet has no revision")?;
    let min_ready = spec.min_ready_seconds.unwrap_or(0);
    let observe = |ordinal| Agent::observe(pods, format!("{name}-{ordinal}"), revision, min_ready);
    let agents = try_join_all((0..spec.replicas.unwrap_or(1)).map(observe)).await?;

    let step = step::next(&agents);
    let strategy = match step {
        Step::Restart(_) => Some(Strategy::OnDelete),
        // A pod that was just evicted must still be recreated from the new template.
        _ if agents.iter().any(|agent| agent.health == Health::Absent) => None,
        _ => Some(Strategy::Hold),
    };
    if let Some(strategy) = strategy
        && strategy.apply(sets, &set).await.context("cannot set the update strategy")?
    {
        return Ok(RolloutProgress::Reconfiguring);
    }
    Ok(match step {
        Step::Restart(agent) => {
            restart_pod(pods, agent)
                .await
                .with_context(|| format!("cannot restart {}", agent.name))?;
            tracing::info!("restarting {}", agent.name);
            RolloutProgress::Restarted
        }
        Step::Wait => {
            let problems: Vec<String> = agents.iter().filter_map(Agent::problem).collect();
            RolloutProgress::Waiting(problems.join(", "))
        }
        // Until the controller records the revision, it would recreate a pod from the old one.
        Step::Finish if status.current_revision != status.update_revision => {
            RolloutProgress::Reconfiguring
        }
        Step::Finish => RolloutProgress::Done,
    })
}

/// Removes a pod, unless it has changed since it was read.
async fn restart_pod(pods: &Api<Pod>, agent: &Agent) -> Result<()> {
    let unchanged = agent.conditional_delete_params();
    if agent.health == Health::Stopped {
        // It has no vote to lose, but an exhausted disruption budget would refuse its eviction.
        pods.delete(&agent.name, &unchanged).await?;
    } else {
        // The disruption budget keeps a node drain from taking a second agent at the same time.
        let params = EvictParams { delete_options: Some(unchanged), ..EvictParams::default() };
        pods.evict(&agent.name, &params).await?;
    }
    Ok(())
}
