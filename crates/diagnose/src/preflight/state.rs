//! Collects the input of the preflight checks.

use std::time::Duration;

use holdfast_calendar::window_of;
use holdfast_client::failure::Failure;
use holdfast_client::{AsOf, Client, reads, rpc};
use holdfast_ops::resource::ResourceKind;
use holdfast_present::notices::standing;
use holdfast_types::Timestamp;
use holdfast_types::logic_version::{BACKUP_RESTORE, CHANGE_FREEZES, RECOVERY_PLANS};
use holdfast_wire::pb::v1 as pb;

use crate::Facts;
use crate::survey::{Survey, survey};

/// The state of all groups.
#[derive(Debug)]
pub struct ClusterState {
    /// The global group, or the only group that the caller has named.
    pub main: GroupState,
    pub regions: Vec<(String, Result<GroupState, Failure>)>,
}

/// The state of one group. Without a quorum, it has only the survey.
#[derive(Debug)]
pub struct GroupState {
    pub survey: Survey,
    pub(super) now: Timestamp,
    pub(super) newest_backup: Option<Backup>,
    /// Descriptions of the active change freezes.
    pub(super) freezes: Vec<String>,
    /// Descriptions of the running plans and drills.
    pub(super) active_runs: Vec<String>,
}

impl GroupState {
    /// Surveys the agents, then reads from the leader. A given backup replaces the scheduled ones.
    pub async fn collect(client: &Client, backup: Option<&Backup>) -> Result<Self, Failure> {
        client.begin_again();
        let survey = survey(client, false).await?;
        // A lost quorum must not make the later attempts of a rolling upgrade read stale data.
        let client = client.apart().with_as_of(AsOf::default());
        let facts = Facts::from_survey(&client, &survey, false);
        let mut state = Self {
            survey,
            now: facts.now,
            newest_backup: backup.cloned(),
            freezes: Vec::new(),
            active_runs: Vec::new(),
        };
        if !state.survey.cluster.quorum {
            return Ok(state);
        }
        // Older agents lack the methods of later cluster versions.
        let version = state.survey.cluster.logic_version;
        if version >= CHANGE_FREEZES {
            state.freezes = active_freezes(&facts).await?;
        }
        if version >= BACKUP_RESTORE && backup.is_none() {
            state.newest_backup = newest_scheduled_backup(facts.backups().await?);
        }
        if version >= RECOVERY_PLANS {
            state.active_runs = running_plans_and_drills(&facts).await?;
        }
        Ok(state)
    }
}

/// A backup.
#[derive(Debug, Clone)]
pub struct Backup {
    pub name: String,
    /// Its cluster, if it may be another one.
    pub cluster: Option<String>,
    /// Time up to which it has all changes.
    pub as_of: Timestamp,
    /// Time of the last rehearsal of a backup, or why that failed.
    pub rehearsal: Option<Result<Timestamp, String>>,
}

async fn active_freezes(facts: &Facts) -> Result<Vec<String>, Failure> {
    let freezes =
        reads::list_resources_without_inherited(&mut facts.client(), ResourceKind::Freeze, false)
            .await?;
    let active = freezes.iter().filter_map(|(freeze, _)| {
        let window = window_of(&freeze.spec)?.ok()?;
        let current = window.intervals(facts.now, facts.now + Duration::from_millis(1));
        (!current.is_empty())
            .then(|| format!("{} ({})", freeze.key(), standing(&window, facts.now)))
    });
    Ok(active.collect())
}

async fn running_plans_and_drills(facts: &Facts) -> Result<Vec<String>, Failure> {
    let drills = facts.drills().await?.runs.into_iter();
    let drills = drills.filter(|run| run.stage() != pb::DrillStage::Ended);
    // This last read has no stale fallback, so it fails if the quorum was lost since the survey.
    let client = facts.client();
    let message = pb::ListRunsRequest::default();
    let response = rpc!(client.call("list the runs"), plans.list_runs(message)).await?;
    let runs = response.runs.into_iter().filter(|run| run.ended_at_ms.is_none());
    let runs = runs.map(|run| format!("run {} of plan {}", run.id, run.plan));
    Ok(runs.chain(drills.map(|run| format!("drill {}", run.drill))).collect())
}

/// The newest backup that a schedule has taken.
fn newest_scheduled_backup(response: pb::GetBackupsResponse) -> Option<Backup> {
    let mut ledger = response.ledger.unwrap_or_default();
    let rehearsal =
        ledger.rehearsal.map(|last| last.failure.map_or(Ok(Timestamp(last.at_ms)), Err));
    ledger.entries.pop().map(|newest| Backup {
        name: newest.name,
        cluster: None,
        as_of: Timestamp(newest.taken_at_ms),
        rehearsal,
    })
}
