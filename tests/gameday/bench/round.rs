//! The rounds of the benchmark.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::time::Duration;

use anyhow::Result;
use holdfast_tests::poll;
use holdfast_tests::process::Process;
use rand::rngs::StdRng;

use super::table::{Row, Times};
use super::{Options, gdnsd};
use crate::claims;
use crate::deployment::services::{Addresses, Shape, Source};
use crate::deployment::site::PRIMARY;
use crate::deployment::{Deployment, Setup};
use crate::faults::{self, Fault, Outage, RELOADS};
use crate::judge::{self, Expected};
use crate::observe::answers::Answers;
use crate::trial::{self, Trial};

const QUERY_PAUSE: Duration = Duration::from_millis(40);
const GDNSD_QUERY_PAUSE: Duration = Duration::from_millis(200);
/// Independent faults are spread over this time.
const FAULT_WINDOW: Duration = Duration::from_secs(20);
/// How long services are watched after the last harmless fault has been injected.
const AFTERMATH: Duration = Duration::from_secs(30);
/// Lets the agents finish the work that the preparation has caused.
const REST: Duration = Duration::from_secs(3);

/// One deployment and its results.
pub(super) struct Round {
    title: String,
    options: Options,
    rows: Vec<Row>,
    findings: Vec<String>,
    gdnsd: Option<(Answers, Process)>,
    trials: Vec<Trial>,
    deployment: Deployment,
}

impl Round {
    pub(super) fn start(setup: &Setup, options: &Options, title: &str) -> Result<Self> {
        Ok(Self {
            title: title.to_owned(),
            options: options.clone(),
            rows: Vec::new(),
            findings: Vec::new(),
            gdnsd: None,
            trials: Vec::new(),
            deployment: Deployment::start(setup)?,
        })
    }

    /// Services fail independently. Records the median of each fault with the default check.
    pub(super) fn one(
        &mut self,
        medians: &mut BTreeMap<Outage, Duration>,
        random: &mut StdRng,
    ) -> Result<()> {
        let mut cases: Vec<_> =
            self.options.faults.iter().map(|&it| (Source::Create, it)).collect();
        if self.options.faults.contains(&Outage::Crash) {
            cases.push((Source::CreateFast, Outage::Crash));
        }
        let plan = cases.iter().flat_map(|&(source, outage)| {
            repeat_n((Shape::one(source), Fault::Outage(outage)), self.options.samples)
        });
        self.trials = trial::prepare(&self.deployment, &plan.collect::<Vec<_>>())?;
        let answers = self.watch()?;
        faults::inject(&self.deployment, &mut self.trials, FAULT_WINDOW, random)?;
        self.await_failovers(&answers);

        for (source, outage) in cases {
            let mut row = self.row(&answers, |trial| {
                trial.group.source == source && trial.fault == Fault::Outage(outage)
            });
            row.title += &format!(", {outage}");
            let median = row.times.median();
            let goal = if source == Source::CreateFast {
                row.title += ", `--fast`";
                Duration::from_secs(1)
            } else {
                medians.extend(median.map(|median| (outage, median)));
                Duration::from_secs(7)
            };
            row.goal(&format!("median at most {goal:?}"), median.is_some_and(|it| it <= goal));
            self.rows.push(row);
        }
        self.judge(&answers)
    }

    /// The server of many services fails, while gdnsd checks it too.
    pub(super) fn many(
        &mut self,
        outage: Outage,
        addresses: Addresses,
        single: Option<Duration>,
        random: &mut StdRng,
    ) -> Result<()> {
        let shape = Shape::many(self.options.services, addresses);
        self.trials = trial::prepare(&self.deployment, &[(shape, Fault::Outage(outage))])?;
        let services = trial::services(&self.trials);
        let process = gdnsd::start(&self.deployment, &services)?;
        let drill = self.drill(|deployment| claims::drill_outage(deployment, outage))?;
        let client = &self.deployment.client;
        let peer = Answers::watch(client, &[client.address], &services, GDNSD_QUERY_PAUSE)?;
        let answers = self.watch()?;
        faults::inject(&self.deployment, &mut self.trials, Duration::ZERO, random)?;
        self.gdnsd = Some((peer, process));
        self.measure_outage(&answers, drill, single, 1.5)
    }

    /// The site fails with its agent, which is the leader.
    pub(super) fn site(&mut self, single: Option<Duration>) -> Result<()> {
        let shape = Shape::many(self.options.site_services, self.options.site_addresses);
        self.trials = trial::prepare(&self.deployment, &[(shape, Fault::None)])?;
        let drill = self.drill(claims::drill_site)?;
        self.deployment.agents.lead_from(PRIMARY.region)?;
        let mut answers = self.watch()?;
        faults::kill_site(&mut self.deployment, &mut self.trials)?;
        answers.retain(&self.deployment.agents.addresses());
        self.measure_outage(&answers, drill, single, 3.0)
    }

    /// Servers restart, reload and lose packets.
    pub(super) fn harmless(&mut self, random: &mut StdRng) -> Result<()> {
        let restarts = self.options.restarts;
        let mut faults: Vec<_> = (0..restarts).map(|_| Fault::restart(random)).collect();
        faults.extend(repeat_n(Fault::Reloads, restarts.div_ceil(RELOADS)));
        faults.extend(repeat_n(Fault::Loss(5), restarts.div_ceil(5)));
        let plan: Vec<_> = faults.into_iter().map(|it| (Shape::one(Source::Create), it)).collect();
        self.trials = trial::prepare(&self.deployment, &plan)?;
        let answers = self.watch()?;
        faults::inject(&self.deployment, &mut self.trials, FAULT_WINDOW, random)?;
        poll::pause(AFTERMATH);

        let mut kinds = BTreeMap::<String, Vec<&Trial>>::new();
        for trial in &self.trials {
            let title = match (trial.fault, judge::expected(trial)) {
                (_, Expected::Either) => "restart that overran 2 s, not judged".to_owned(),
                (Fault::Restart(_), _) => "restart of up to 2 s".to_owned(),
                (fault, _) => fault.to_string(),
            };
            kinds.entry(title).or_default().push(trial);
        }
        for (title, trials) in kinds {
            self.rows.push(Row { title, times: times(&trials, &answers), ..Row::default() });
        }
        self.judge(&answers)
    }

    /// Stops the cluster, and returns the findings.
    pub(super) fn stop_agents(&mut self, result: Result<()>) -> Vec<String> {
        self.note(result);
        for row in &self.rows {
            println!("{}", row.markdown());
        }
        if !self.findings.is_empty() {
            self.deployment.keep_logs();
        }
        self.deployment.agents.power_off_all();
        std::mem::take(&mut self.findings)
    }

    /// Waits for gdnsd, if it takes part, and returns the results.
    pub(super) fn finish(mut self) -> Vec<Row> {
        if let Some((answers, _)) = &self.gdnsd {
            self.await_failovers(answers);
            let last = self.row(answers, |_| true).times.last();
            for row in &mut self.rows {
                row.gdnsd = last;
                match last {
                    Some(_) => row.compare("gdnsd", last, 1.0),
                    None => row.goals.push("gdnsd did not finish within --limit".to_owned()),
                }
            }
        }
        self.rows
    }

    /// Turns an error into a finding.
    fn note<T>(&mut self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.findings.push(format!("{error:#}"))).ok()
    }

    fn drill(&mut self, run: impl Fn(&Deployment) -> Result<Duration>) -> Result<Option<Duration>> {
        if self.options.no_drills {
            return Ok(None);
        }
        let recovery = self.note(run(&self.deployment));
        trial::await_healthy(&self.deployment, &trial::services(&self.trials))?;
        Ok(recovery)
    }

    fn watch(&self) -> Result<Answers> {
        let servers = self.deployment.agents.addresses();
        let services = trial::services(&self.trials);
        let answers = Answers::watch(&self.deployment.client, &servers, &services, QUERY_PAUSE)?;
        let idle = idle_cores(REST)?;
        self.deployment.log(&format!("{idle:.2} cores are idle before the fault"));
        Ok(answers)
    }

    fn await_failovers(&self, answers: &Answers) {
        let services = self.trials.iter().map(|trial| trial.group.services.len()).sum();
        let limit = Duration::from_secs(self.options.limit);
        // The table shows how many services moved in time.
        drop(poll::until_equal("the failovers", limit, &services, || Ok(answers.changed())));
    }

    fn measure_outage(
        &mut self,
        answers: &Answers,
        drill: Option<Duration>,
        single: Option<Duration>,
        max_ratio: f64,
    ) -> Result<()> {
        self.await_failovers(answers);
        let mut row = Row { drill, ..self.row(answers, |_| true) };
        row.compare("one service", single, max_ratio);
        if let Some((drill, outage)) = drill.zip(row.times.last()) {
            let agrees = self.note(judge::drill(drill, outage, Duration::ZERO)).is_some();
            row.goal(&format!("drill {:.2} × outage", drill.div_duration_f64(outage)), agrees);
        }
        self.rows.push(row);
        self.judge(answers)
    }

    fn row(&self, answers: &Answers, select: impl Fn(&Trial) -> bool) -> Row {
        let trials: Vec<&Trial> = self.trials.iter().filter(|trial| select(trial)).collect();
        Row {
            title: self.title.clone(),
            times: times(&trials, answers),
            predicted: trials.iter().map(|trial| trial.prediction.answers).min(),
            ..Row::default()
        }
    }

    fn judge(&mut self, answers: &Answers) -> Result<()> {
        let status = claims::status(&self.deployment.agents)?;
        self.findings.extend(judge::each(&self.trials, |trial, service| {
            judge::answers(trial, service, answers)?;
            judge::status(trial, service, answers.moved_at(service).is_some(), &status)
        }));
        Ok(())
    }
}

fn times(trials: &[&Trial], answers: &Answers) -> Times {
    let moved = trials.iter().flat_map(|trial| trial.failover_times(answers));
    Times::new(moved.collect(), trials.iter().map(|trial| trial.group.services.len()).sum())
}

/// Waits, and returns how many cores of the machine were idle meanwhile.
fn idle_cores(span: Duration) -> Result<f64> {
    let idle_seconds = || {
        let uptime = std::fs::read_to_string("/proc/uptime")?;
        anyhow::Ok(uptime.split_whitespace().nth(1).unwrap_or_default().parse::<f64>()?)
    };
    let before = idle_seconds()?;
    poll::pause(span);
    Ok((idle_seconds()? - before) / span.as_secs_f64())
}
