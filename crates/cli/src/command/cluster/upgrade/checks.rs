//! Supplies the preflight checks with their input, and renders their results.

use std::collections::BTreeMap;

use holdfast_backup::Series;
use holdfast_diagnose::Level;
use holdfast_diagnose::preflight::{
    self, Backup, CheckResult, ClusterState, GroupState, PreflightPolicy,
};
use holdfast_state::regions::registry::GLOBAL_NAME;
use serde_json::{Value, json};

use super::Conditions;
use crate::client::Client;
use crate::clock;
use crate::command::backup::refused;
use crate::failure::Failure;
use crate::groups::{GroupHints, RegionGroupAdvice as _, in_all};
use crate::output::{Cell, Tone};

/// The backups that the command line names, by group.
pub(super) type BackupsByGroup = BTreeMap<String, Backup>;

/// A check that can be waived. The quorum check cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Check {
    /// The quorum tolerates the loss of one more voter.
    Margin,
    /// Every member responds, is ready and has caught up.
    Agents,
    /// At most two binary versions are running, and both support the active cluster version.
    Versions,
    /// A recent backup exists, and its rehearsal did not fail.
    Backup,
    /// No change freeze is active.
    Freezes,
    /// No plan or drill is running.
    Runs,
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::Margin => preflight::MARGIN,
            Self::Agents => preflight::AGENTS,
            Self::Versions => preflight::VERSIONS,
            Self::Backup => preflight::BACKUP,
            Self::Freezes => preflight::FREEZES,
            Self::Runs => preflight::RUNS,
        }
    }
}

/// Verifies the backups that the command line names, and keeps the newest of each group.
pub(super) fn verify_backups(conditions: &Conditions) -> Result<BackupsByGroup, Failure> {
    let mut given = BackupsByGroup::new();
    if conditions.backup.is_empty() {
        return Ok(given);
    }
    let openers = conditions.keys.openers()?;
    for file in &conditions.backup {
        let series = Series::open(std::slice::from_ref(file), &openers, None).map_err(refused)?;
        let read = series.read(&mut |_| Ok(())).map_err(refused)?;
        let group = read.state.snapshot().group_name().to_owned();
        let backup = Backup {
            name: file.display().to_string(),
            cluster: Some(read.header.cluster),
            as_of: read.header.known_until,
            rehearsal: Some(Ok(clock::now())),
        };
        if given.get(&group).is_none_or(|other| other.as_of < backup.as_of) {
            given.insert(group, backup);
        }
    }
    Ok(given)
}

/// Reads the state of every group.
pub(super) async fn collect(
    client: &Client,
    given: &BackupsByGroup,
) -> Result<ClusterState, Failure> {
    let collect_group = async |group: Client| {
        let backup = given.get(group.group().unwrap_or(GLOBAL_NAME));
        Box::pin(GroupState::collect(&group, backup)).await
    };
    let mut regions = in_all(client, collect_group).await;
    let main = regions.remove(0).1?;
    Ok(ClusterState { main, regions })
}

/// Runs the checks, and adds `--in` to the advice for region groups.
pub(super) fn run(cluster: &ClusterState, conditions: &Conditions) -> Vec<CheckResult> {
    let waived = conditions.waive.iter().map(|check| check.name()).collect();
    let policy = PreflightPolicy { max_backup_age: conditions.backup_within, waived };
    let mut results = preflight::check(cluster, &policy);
    for result in &mut results {
        if let Some(region) = &result.region
            && let Some(next) = &mut result.finding.next
        {
            let hints = GroupHints { group: region.clone().into(), ..GroupHints::default() };
            *next = hints.aim(next);
        }
    }
    results
}

fn label(result: &CheckResult) -> (&'static str, Tone) {
    match result.finding.level {
        _ if result.is_waived => ("waived", Tone::Warn),
        Level::Ok => ("ok", Tone::Good),
        Level::Unchecked | Level::Warning => ("warn", Tone::Warn),
        Level::Bad => ("stop", Tone::Bad),
    }
}

pub(super) fn result_row(result: &CheckResult) -> [Cell; 3] {
    let (label, tone) = label(result);
    [
        Cell::new(result.finding.check),
        Cell::toned(label.to_uppercase(), tone),
        Cell::new(&result.finding.text),
    ]
}

/// Returns the warning for a check that did not pass.
pub(super) fn warning(result: &CheckResult) -> Option<String> {
    let finding = &result.finding;
    let next = if result.is_waived { "waived" } else { finding.next_step() };
    finding.is_problem().then(|| format!("{}: {}; {next}", finding.check, finding.text))
}

pub(super) fn to_json(result: &CheckResult) -> Value {
    let mut data = json!({
        "check": result.finding.check,
        "result": label(result).0,
        "detail": result.finding.text,
        "next_step": result.finding.next_step(),
    });
    if let Some(region) = &result.region {
        data["in"] = region.as_str().into();
    }
    data
}
