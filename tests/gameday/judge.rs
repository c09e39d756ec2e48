//! The rules. Each compares one kind of observation or claim with what a fault should cause.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use crate::claims::Status;
use crate::deployment::services::Service;
use crate::deployment::site::{PRIMARY, STANDBY};
use crate::faults::{Fault, HARMLESS_RESTART};
use crate::observe::answers::{Answer, Answers};
use crate::observe::clients::{Clients, Outcome};
use crate::observe::receiver::Notifications;
use crate::trial::Trial;

/// New services leave an endpoint that fails this percentage of requests.
const MAX_FAILURE_PERCENT: u8 = 40;
/// How far a drill may be from the outage, as a share of the outage.
const DRILL_TOLERANCE: f64 = 0.25;
/// unbound counts a TTL in whole seconds.
pub(crate) const TTL_ROUNDING: Duration = Duration::from_secs(1);
const MAX_SILENCE: Duration = Duration::from_secs(10);
const FINDINGS_SHOWN: usize = 20;

/// What a fault should cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expected {
    /// No failed request, alert or failover.
    Nothing,
    /// Some requests may fail.
    NoFailover,
    /// A failover within the predicted time.
    Failover,
    /// A failover for which there is no prediction.
    EventualFailover,
    /// DEGRADED. A run of failed probes may also cause a failover.
    Degraded,
    /// A busy machine has prolonged a restart, so a failover is acceptable.
    Either,
}

pub(crate) fn expected(trial: &Trial) -> Expected {
    match trial.fault {
        Fault::None => Expected::Nothing,
        Fault::Restart(_) if trial.injection_took > HARMLESS_RESTART => Expected::Either,
        Fault::Restart(_) | Fault::Reloads | Fault::Loss(_) => Expected::NoFailover,
        Fault::Outage(_) => Expected::Failover,
        Fault::Errors(MAX_FAILURE_PERCENT..) => Expected::EventualFailover,
        Fault::Errors(_) => Expected::Degraded,
    }
}

/// Applies a rule to every service. Returns one finding for each trial that violates it.
pub(crate) fn each(trials: &[Trial], rule: impl Fn(&Trial, &Service) -> Result<()>) -> Vec<String> {
    let finding = |trial: &Trial| {
        let services = trial.group.services.iter();
        let mut violations = services.filter_map(|it| Some((it, rule(trial, it).err()?)));
        let (service, error) = violations.next()?;
        let others = match violations.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!("{}{others} ({}): {error:#}", service.name, trial.fault))
    };
    trials.iter().filter_map(finding).collect()
}

/// Fails if there are findings.
pub(crate) fn verdict(findings: &[String]) -> Result<()> {
    let shown = &findings[..findings.len().min(FINDINGS_SHOWN)];
    ensure!(findings.is_empty(), "findings ({}):\n{}", findings.len(), shown.join("\n"));
    Ok(())
}

/// Every agent changes its answer at most once, only when it should, and within the prediction.
pub(crate) fn answers(trial: &Trial, service: &Service, answers: &Answers) -> Result<()> {
    let silence = answers.longest_silence();
    ensure!(silence <= MAX_SILENCE, "an agent did not respond to DNS queries for {silence:.1?}");
    let expected = expected(trial);
    for changes in answers.changes(service) {
        let Some(first) = changes.first() else { continue };
        let sequence: Vec<Answer> = changes.iter().map(|change| change.to).collect();
        ensure!(sequence == [Answer::Standby], "an agent's answer went through {sequence:?}");
        ensure!(first.at > trial.injected_at, "it failed over before the fault");
        ensure!(!matches!(expected, Expected::Nothing | Expected::NoFailover), "it failed over");
    }
    match (expected, answers.moved_at(service)) {
        (Expected::Failover | Expected::EventualFailover, None) => {
            bail!("it has not failed over after {:.1?}", trial.injected_at.elapsed())
        }
        (Expected::Failover, Some(at)) => {
            within_prediction("the failover", at - trial.injected_at, trial.prediction.answers)
        }
        _ => Ok(()),
    }
}

/// Clients always get an address, and follow a failover within the prediction.
pub(crate) fn clients(
    trial: &Trial,
    service: &Service,
    moved: bool,
    clients: &Clients,
) -> Result<()> {
    let requests = clients.requests(service);
    let saw = |outcome| requests.iter().any(|request| request.outcome == outcome);
    ensure!(!saw(Outcome::Unresolved), "a client got no address");
    ensure!(saw(Outcome::Primary), "no client ever reached the primary site");
    match expected(trial) {
        Expected::Nothing => ensure!(!saw(Outcome::Failed), "a request failed"),
        Expected::NoFailover | Expected::Either => {}
        _ => ensure!(saw(Outcome::Failed), "no client noticed the fault"),
    }
    if !moved {
        ensure!(!saw(Outcome::Standby), "a client reached the standby site");
        return Ok(());
    }
    let recovered = requests.last().is_some_and(|request| request.outcome == Outcome::Standby);
    ensure!(recovered, "clients have not reached the standby site");
    match requests.iter().rfind(|request| request.outcome != Outcome::Standby) {
        Some(last) if expected(trial) == Expected::Failover => {
            let took = (last.started - trial.injected_at).saturating_sub(TTL_ROUNDING);
            within_prediction("the clients' recovery", took, trial.prediction.clients)
        }
        _ => Ok(()),
    }
}

fn within_prediction(what: &str, took: Duration, predicted: Duration) -> Result<()> {
    ensure!(took <= predicted, "{what} took {took:.1?}, but explain predicted {predicted:.1?}");
    Ok(())
}

/// The receiver gets one event for each failover, and no alert about an unaffected service.
pub(crate) fn notifications(
    trial: &Trial,
    service: &Service,
    moved: bool,
    notifications: &Notifications,
) -> Result<()> {
    let events = notifications.failovers.get(&service.name).copied().unwrap_or_default();
    let failovers = usize::from(moved);
    ensure!(events == failovers, "the receiver got {events} failover events, not {failovers}");
    if let Some(alerts) = notifications.alerts.get(&service.name) {
        ensure!(expected(trial) != Expected::Nothing, "the receiver got {alerts:?}");
    }
    Ok(())
}

/// `status` names the pool that DNS returns, and its state fits what clients get.
pub(crate) fn status(trial: &Trial, service: &Service, moved: bool, status: &Status) -> Result<()> {
    let row = status.get(&service.name).context("status does not list it")?;
    let pool = if moved { STANDBY.region } else { PRIMARY.region };
    ensure!(row.active_pool == pool, "DNS returns {pool}, but status shows {row:?}");
    let fits = match expected(trial) {
        Expected::Nothing => row.state == "UP" && row.all_up,
        // Its failure ratio can take such a server out of DNS before it is declared down.
        Expected::Failover if trial.had_errors => row.state == "DEGRADED",
        Expected::Failover => row.state == "DEGRADED" && !row.all_up,
        _ => row.state == "UP" || row.state == "DEGRADED",
    };
    ensure!(fits, "status shows {row:?}");
    Ok(())
}

/// A drill takes about as long as the outage that it rehearses.
pub(crate) fn drill(drill: Duration, outage: Duration, slack: Duration) -> Result<()> {
    ensure!(
        drill.abs_diff(outage) <= outage.mul_f64(DRILL_TOLERANCE) + slack,
        "the drill recovered in {drill:.1?}, but the outage took {outage:.1?}"
    );
    Ok(())
}
