//! The test: an operator's commands, a drill, faults of single servers, and the loss of the whole site.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::poll;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::Instant;

use crate::claims;
use crate::deployment::services::{Addresses, Service, Shape, Source};
use crate::deployment::site::PRIMARY;
use crate::deployment::{Deployment, Setup};
use crate::faults::{self, Fault, Outage};
use crate::judge::{self, Expected};
use crate::observe::answers::Answers;
use crate::observe::clients::Clients;
use crate::observe::receiver::Notifications;
use crate::operator;
use crate::trial::{self, Trial};

/// One default probe interval, so that a fault can fall anywhere between two probes.
const FAULT_WINDOW: Duration = Duration::from_secs(10);
/// Restarts for each other fault, because a probe hits only some of them.
const RESTARTS: usize = 5;
const QUERY_PAUSE: Duration = Duration::from_millis(250);
const JUDGE_PAUSE: Duration = Duration::from_secs(2);
/// Covers detection, the TTL and the receiver's `group_wait`.
const OUTAGE_LIMIT: Duration = Duration::from_secs(90);
const PARTIAL_LIMIT: Duration = Duration::from_secs(300);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Servers that get each fault.
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    servers: usize,
    /// Services that fail only with the site: this many at one address, and as many at their own.
    #[arg(long, default_value_t = 10, value_name = "COUNT")]
    services: u16,
    /// Add servers that fail 20% and 50% of requests, which takes up to five minutes.
    #[arg(long)]
    partial: bool,
    /// Further difference allowed between drill and outage, on a machine with changing load.
    #[arg(long, default_value_t = 0, value_name = "SECONDS")]
    drill_slack: u64,
}

pub(crate) fn run(setup: &Setup, options: &Options, random: &mut StdRng) -> Result<()> {
    let mut deployment = Deployment::start(setup)?;
    let trials = trial::prepare(&deployment, &plan(options, random));
    let result = trials.and_then(|mut trials| play(&mut deployment, &mut trials, options, random));
    match &result {
        Ok(()) => deployment.log("the game day passed"),
        Err(_) => deployment.keep_logs(),
    }
    result
}

fn plan(options: &Options, random: &mut StdRng) -> Vec<(Shape, Fault)> {
    let mut faults = Vec::new();
    for _ in 0..options.servers {
        faults.extend(Outage::ALL.map(Fault::Outage));
        faults.extend((0..RESTARTS).map(|_| Fault::restart(random)));
        faults.extend([Fault::Reloads, Fault::Loss(5)]);
        if options.partial {
            faults.extend([Fault::Errors(20), Fault::Errors(50)]);
        }
    }
    let readme_fault = faults.get(random.random_range(0..=faults.len())).copied();
    let mut plan = vec![
        (Shape::one(Source::Readme), readme_fault.unwrap_or(Fault::None)),
        (Shape::many(options.services, Addresses::Shared), Fault::None),
        (Shape::many(options.services, Addresses::Distinct), Fault::None),
    ];
    plan.extend(faults.into_iter().map(|fault| (Shape::one(Source::Create), fault)));
    plan
}

fn play(
    deployment: &mut Deployment,
    trials: &mut [Trial],
    options: &Options,
    random: &mut StdRng,
) -> Result<()> {
    let services = trial::services(trials);
    operator::play(deployment, services.last_chunk().context("there are too few services")?)?;
    let drill = claims::drill_site(deployment)?;
    trial::await_healthy(deployment, &services)?;
    deployment.agents.lead_from(PRIMARY.region)?;
    let mut evidence = Evidence::start(deployment, &services)?;

    faults::inject(deployment, trials, FAULT_WINDOW, random)?;
    let limit = if options.partial { PARTIAL_LIMIT } else { OUTAGE_LIMIT };
    evidence.settle(deployment, trials, limit)?;

    let before = Instant::now();
    let remaining = trials.iter_mut().filter(|it| it.failover_times(&evidence.answers).is_empty());
    faults::kill_site(deployment, remaining.collect::<Vec<_>>())?;
    evidence.answers.retain(&deployment.agents.addresses());
    evidence.settle(deployment, trials, OUTAGE_LIMIT)?;

    let affected = trials.iter().filter(|trial| trial.injected_at >= before);
    let outage = affected.flat_map(|trial| trial.failover_times(&evidence.answers)).max();
    let outage = outage.context("no service failed with the site")?;
    deployment.log(&format!("the site outage took {outage:.1?}, and its drill {drill:.1?}"));
    judge::drill(drill, outage, Duration::from_secs(options.drill_slack))
}

/// What has been seen since the drill.
struct Evidence {
    answers: Answers,
    clients: Clients,
    /// Services that `status` has shown as DEGRADED while the primary site served them.
    degraded: BTreeSet<String>,
    /// Findings about `status` after a failover, which a later `status` cannot correct.
    stale_status: Vec<String>,
}

impl Evidence {
    fn start(deployment: &Deployment, services: &[Service]) -> Result<Self> {
        let servers = deployment.agents.addresses();
        let answers = Answers::watch(&deployment.client, &servers, services, QUERY_PAUSE)?;
        let clients = Clients::start(deployment, services);
        poll::until_equal("the first request of every client", OUTAGE_LIMIT, &true, || {
            Ok(services.iter().all(|service| !clients.requests(service).is_empty()))
        })?;
        Ok(Self { answers, clients, degraded: BTreeSet::new(), stale_status: Vec::new() })
    }

    /// Waits until all rules hold. Observations are kept, so a late or wrong one still fails.
    fn settle(&mut self, deployment: &Deployment, trials: &[Trial], limit: Duration) -> Result<()> {
        let result = poll::until("the expected outcome", limit, || {
            poll::pause(JUDGE_PAUSE);
            self.judge(deployment, trials)
        });
        for trial in trials {
            let outcome = match trial.failover_times(&self.answers).iter().max() {
                Some(last) => format!("failed over after {last:.1?}"),
                None => "stayed".to_owned(),
            };
            deployment
                .log(&format!("{} ({}) {outcome}", trial.group.services[0].name, trial.fault));
        }
        result.and_then(|()| judge::verdict(&self.stale_status))
    }

    fn judge(&mut self, deployment: &Deployment, trials: &[Trial]) -> Result<()> {
        let asked_at = Instant::now();
        let status = claims::status(&deployment.agents)?;
        for (name, row) in &status {
            if row.state == "DEGRADED" && row.active_pool == PRIMARY.region {
                self.degraded.insert(name.clone());
            }
        }
        // `status` may be ahead of the observed answers, but never behind them.
        let stale = judge::each(trials, |trial, service| match self.answers.moved_at(service) {
            Some(at) if at < asked_at => judge::status(trial, service, true, &status),
            _ => Ok(()),
        });
        self.stale_status.extend(stale);

        let notifications = Notifications::at(&deployment.receiver);
        judge::verdict(&judge::each(trials, |trial, service| {
            let moved = self.answers.moved_at(service).is_some();
            judge::answers(trial, service, &self.answers)?;
            judge::clients(trial, service, moved, &self.clients)?;
            judge::notifications(trial, service, moved, &notifications)?;
            if judge::expected(trial) == Expected::Degraded {
                ensure!(self.degraded.contains(&service.name), "status never showed DEGRADED");
            }
            judge::status(trial, service, moved, &status)
        }))
    }
}
