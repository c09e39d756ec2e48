//! What Holdfast reports about itself, read through the CLI.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::deployment::Deployment;
use crate::deployment::agents::{Agents, resource};
use crate::deployment::services::Service;
use crate::deployment::site::PRIMARY;
use crate::faults::Outage;

/// The table of `holdfast status`, by service.
pub(crate) type Status = BTreeMap<String, Row>;

#[derive(Debug)]
pub(crate) struct Row {
    pub state: String,
    pub active_pool: String,
    pub all_up: bool,
}

pub(crate) fn status(agents: &Agents) -> Result<Status> {
    let table = agents.cli("status -o csv")?;
    let mut lines = table.lines();
    let header = lines.next().unwrap_or_default().to_lowercase();
    ensure!(header.starts_with("service,state,active,up,"), "status has new columns: {header}");
    let row = |line: &str| {
        let mut cells = line.split(',');
        let service = cells.next()?.to_owned();
        let state = cells.next()?.to_uppercase();
        let active_pool = cells.next()?.to_owned();
        let all_up = cells.next()? == "2/2";
        Some((service, Row { state, active_pool, all_up }))
    };
    lines.map(|line| row(line).with_context(|| format!("status has a short row: {line}"))).collect()
}

/// The worst case of `holdfast explain`, from the fault.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Prediction {
    /// Until every agent has the new answer.
    pub answers: Duration,
    /// Until clients have recovered, which includes the TTL.
    pub clients: Duration,
}

pub(crate) fn prediction(agents: &Agents, service: &Service) -> Result<Prediction> {
    let explained = agents.json(&format!("explain {}", service.name))?;
    let recovery = find(&explained["reason"]["children"], "rule", "recovery")?;
    let clients = worst_case(recovery)?;
    let ttl = worst_case(find(&recovery["children"], "outcome", "ttl")?)?;
    Ok(Prediction { answers: clients - ttl, clients })
}

fn worst_case(reason: &Value) -> Result<Duration> {
    let fact = find(&reason["facts"], "name", "worst_ms")?;
    Ok(Duration::from_millis(fact["value"].as_str().unwrap_or_default().parse()?))
}

fn find<'a>(list: &'a Value, key: &str, value: &str) -> Result<&'a Value> {
    let found = list.as_array().into_iter().flatten().find(|item| item[key] == value);
    found.with_context(|| format!("explain has no {key} {value} in {list}"))
}

/// Rehearses an outage of all servers in the primary site. Returns the drill's recovery time.
pub(crate) fn drill_outage(deployment: &Deployment, outage: Outage) -> Result<Duration> {
    let fails_at_once = matches!(outage, Outage::Crash | Outage::Unavailable);
    drill(deployment, &json!({ "region": PRIMARY.region, "refuse": fails_at_once }))
}

/// Rehearses the loss of the primary site with the leader. Returns the drill's recovery time.
pub(crate) fn drill_site(deployment: &Deployment) -> Result<Duration> {
    deployment.agents.lead_from(PRIMARY.region)?;
    drill(deployment, &json!({ "region": PRIMARY.region, "leader": true }))
}

fn drill(deployment: &Deployment, fault: &Value) -> Result<Duration> {
    let agents = &deployment.agents;
    agents.apply(&resource("Drill", "outage", &json!({ "fault": fault, "duration": "90s" })))?;
    let output = agents.attempt("drill run outage --wait -o json")?;
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
    let run = &report["run"];
    ensure!(output.code == 0, "the drill failed: {} {}", run["note"], output.stderr.trim_end());
    let recovery = run["recovery_ms"].as_u64().context("the drill has no recovery time")?;
    let recovery = Duration::from_millis(recovery);
    let phases = run["phases"].as_array().into_iter().flatten().map(|phase| {
        format!("{} {} ms", phase["phase"].as_str().unwrap_or_default(), phase["took_ms"])
    });
    let phases = phases.collect::<Vec<_>>().join(", ");
    deployment.log(&format!("the drill recovered in {recovery:.1?}: {phases}"));
    Ok(recovery)
}
