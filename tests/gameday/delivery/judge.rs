//! Compares what `status` says at every agent with what the clients of each route get.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::process::run;
use serde_json::Value;
use tokio::time::Instant;

use crate::claims::Prediction;
use crate::deployment::agents::{Agent, Agents};
use crate::deployment::services::Service;
use crate::deployment::site::STANDBY;
use crate::judge::TTL_ROUNDING;
use crate::observe::clients::{Outcome, Request};
use crate::parallel;

/// Time in which a subscriber must leave a failed agent, from the fault.
const RECONNECT_LIMIT: Duration = Duration::from_secs(20);
/// Time in which a decision must reach a connected subscriber.
const PUSH_LIMIT: Duration = Duration::from_secs(2);

/// How a client finds its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// It asks BIND, as a resolver with an empty cache would.
    Bind,
    Unbound,
    Envoy,
    Watcher,
}

/// The outage of one service's primary pool, and what `status` has said since.
#[derive(Debug)]
pub(super) struct Timeline {
    pub service: Service,
    pub began: Instant,
    /// When `status` first named the standby.
    pub decided: Option<Instant>,
    /// When it first did so without any warning about delivery.
    pub green: Option<Instant>,
    /// When the faults of the provider and the streams ended.
    pub repaired: Option<Instant>,
    /// When the last `status` was started that was green for the dead pool.
    last_green_primary: Instant,
    prediction: Prediction,
}

impl Timeline {
    pub(super) fn begin(service: Service, prediction: Prediction) -> Self {
        let began = Instant::now();
        Self {
            service,
            began,
            decided: None,
            green: None,
            repaired: None,
            last_green_primary: began,
            prediction,
        }
    }

    /// Runs `status` on every agent's host.
    pub(super) fn sample(&mut self, agents: &Agents) -> Result<()> {
        let asked = Instant::now();
        let claims = parallel::map(agents.all(), |agent| Claim::read(agent, &self.service))?;
        let mut claims: Vec<Claim> = claims.into_iter().flatten().collect();
        claims.sort_by_key(|claim| claim.received);
        for claim in claims {
            if claim.names_standby {
                self.decided.get_or_insert(claim.received);
                self.green = self.green.or(claim.is_green.then_some(claim.received));
            } else if claim.is_green {
                self.last_green_primary = asked;
            }
        }
        Ok(())
    }

    /// No agent vouches for the dead pool after the predicted time, or after another has left it.
    pub(super) fn check_status(&self) -> Result<()> {
        let predicted = self.began + self.prediction.answers;
        let deadline = self.decided.map_or(predicted, |decided| decided.min(predicted));
        ensure!(
            self.last_green_primary <= deadline,
            "status was green for the dead pool after {:.1?}, but had to change within {:.1?}",
            self.last_green_primary - self.began,
            deadline - self.began
        );
        Ok(())
    }

    /// Requests fail only between the outage and the route's deadline.
    pub(super) fn check_requests(&self, route: Route, requests: &[Request]) -> Result<()> {
        // The last request that started before the outage may have met it.
        let before = requests.iter().filter(|it| it.started < self.began).rev().skip(1);
        let failed = before.filter(|it| it.outcome == Outcome::Failed).count();
        ensure!(failed == 0, "{failed} requests failed before the outage");

        let Some(deadline) = self.deadline(route) else { return Ok(()) };
        for request in requests.iter().rev().take_while(|it| it.started > deadline) {
            // Later rounds stop BIND and the subscribers.
            let is_excused = request.outcome == Outcome::Unresolved
                && self.repaired.is_some_and(|repaired| request.started > repaired);
            ensure!(
                request.outcome == Outcome::Standby || is_excused,
                "status implied recovery within {:.1?}, but a request after {:.1?} was {:?}",
                deadline - self.began,
                request.started - self.began,
                request.outcome
            );
        }
        Ok(())
    }

    /// From when `status` implies that a route's clients reach the standby.
    fn deadline(&self, route: Route) -> Option<Instant> {
        let ttl = self.prediction.clients - self.prediction.answers;
        Some(match route {
            Route::Bind => self.green?,
            Route::Unbound => self.green? + ttl + TTL_ROUNDING,
            Route::Envoy | Route::Watcher => {
                (self.decided? + PUSH_LIMIT).max(self.began + RECONNECT_LIMIT)
            }
        })
    }
}

/// What one `status` says about a service.
struct Claim {
    received: Instant,
    names_standby: bool,
    /// It reports no provider as behind. The dead primary alone says nothing about clients.
    is_green: bool,
}

impl Claim {
    /// Returns `None` if the command fails or reports that there is no quorum.
    fn read(agent: &Agent, service: &Service) -> Result<Option<Self>> {
        let output = run(agent.machine.command("holdfast").args([
            "status",
            "-o",
            "json",
            "--timeout",
            "2s",
        ]))?;
        let received = Instant::now();
        let status = output.json().unwrap_or_default();
        if status["quorum"] != true {
            return Ok(None);
        }
        let line = items(&status["services"]).find(|line| line["id"] == service.name);
        let line = line.with_context(|| format!("status lacks {}: {status}", service.name))?;
        let is_green = items(&line["summary"]["deliveries"]).all(|it| it["delivered"] == true);
        Ok(Some(Self { received, names_standby: line["active"] == STANDBY.region, is_green }))
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
