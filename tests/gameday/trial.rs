//! A trial: a group of services, its fault, and what Holdfast predicted beforehand.

use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_tests::poll;
use tokio::time::Instant;

use crate::claims::{self, Prediction};
use crate::deployment::Deployment;
use crate::deployment::services::{self, Group, Service, Shape};
use crate::faults::Fault;
use crate::observe::answers::{self, Answers};

const HEALTHY_LIMIT: Duration = Duration::from_secs(180);

#[derive(Debug)]
pub(crate) struct Trial {
    pub group: Group,
    pub fault: Fault,
    pub prediction: Prediction,
    /// When the injection began; until then, when the trial was prepared.
    pub injected_at: Instant,
    pub injection_took: Duration,
    /// Whether the server was failing some requests when its site went dark.
    pub had_errors: bool,
}

impl Trial {
    /// For each service that has moved, the time from the fault until every server had the new answer.
    pub(crate) fn failover_times(&self, answers: &Answers) -> Vec<Duration> {
        let moved = self.group.services.iter().filter_map(|service| answers.moved_at(service));
        moved.map(|at| at - self.injected_at).collect()
    }
}

/// Creates the services of each trial, and waits until they are healthy.
pub(crate) fn prepare(deployment: &Deployment, plan: &[(Shape, Fault)]) -> Result<Vec<Trial>> {
    let shapes: Vec<Shape> = plan.iter().map(|(shape, _)| *shape).collect();
    let groups = services::create(deployment, &shapes)?;
    let all: Vec<Service> = groups.iter().flat_map(|group| group.services.clone()).collect();
    await_healthy(deployment, &all)?;
    let trials = groups.into_iter().zip(plan).map(|(group, &(_, fault))| {
        Ok(Trial {
            prediction: claims::prediction(&deployment.agents, &group.services[0])?,
            group,
            fault,
            injected_at: Instant::now(),
            injection_took: Duration::ZERO,
            had_errors: false,
        })
    });
    trials.collect()
}

pub(crate) fn services(trials: &[Trial]) -> Vec<Service> {
    trials.iter().flat_map(|trial| trial.group.services.clone()).collect()
}

/// Waits until all endpoints are up, and every agent answers with the primary site.
pub(crate) fn await_healthy(deployment: &Deployment, services: &[Service]) -> Result<()> {
    // `status` takes CPU time in proportion to the services.
    let pause = Duration::from_millis(1000 + services.len() as u64 / 2);
    poll::until("waiting for healthy services", HEALTHY_LIMIT, || {
        poll::pause(pause);
        let status = claims::status(&deployment.agents)?;
        let unhealthy: Vec<_> = status.iter().filter(|(_, row)| !row.all_up).collect();
        ensure!(unhealthy.is_empty(), "{} are not, such as {:?}", unhealthy.len(), unhealthy[0]);
        let mut servers = deployment.agents.addresses().into_iter();
        servers.try_for_each(|server| answers::check_primary(&deployment.client, server, services))
    })?;
    deployment.log("all services are healthy");
    Ok(())
}
