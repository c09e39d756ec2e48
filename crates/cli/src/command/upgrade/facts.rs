//! Asks the cluster what the checks before an upgrade judge.

use holdfast_backup::Series;
use holdfast_core::Timestamp;
use holdfast_core::resource::ResourceKind;
use holdfast_wire::pb::v1 as pb;

use super::Conditions;
use crate::client::{self, Client};
use crate::clock;
use crate::command::backup::refused;
use crate::command::planned;
use crate::failure::Failure;
use crate::survey::{Survey, survey};

/// First logic version with freezes, with runs and drills, and with backups.
const FREEZES_SINCE: u32 = 9;
const RUNS_SINCE: u32 = 13;
pub(super) const BACKUPS_SINCE: u32 = 14;

/// The state of the cluster. Without a quorum it has only the survey.
#[derive(Debug)]
pub(super) struct Facts {
    pub survey: Survey,
    pub now: Timestamp,
    /// The newest backup.
    pub saved: Option<Saved>,
    /// Freezes that are in force.
    pub freezes: Vec<String>,
    /// Open runs of plans and drills.
    pub under_way: Vec<String>,
}

/// A backup.
#[derive(Debug, Clone)]
pub(super) struct Saved {
    pub name: String,
    /// Its cluster, if it may be another one.
    pub cluster: Option<String>,
    /// Time up to which it has all changes.
    pub as_of: Timestamp,
    /// Time of the last rehearsal of a backup, or why that failed.
    pub rehearsal: Option<Result<Timestamp, String>>,
}

impl Saved {
    /// Verifies the backup that the command line names.
    pub(super) fn given(conditions: &Conditions) -> Result<Option<Self>, Failure> {
        let Some(file) = &conditions.backup else { return Ok(None) };
        let openers = conditions.keys.openers()?;
        let series = Series::open(std::slice::from_ref(file), &openers, None).map_err(refused)?;
        let header = series.read(&mut |_| Ok(())).map_err(refused)?.header;
        Ok(Some(Self {
            name: file.display().to_string(),
            cluster: Some(header.cluster),
            as_of: header.known_until,
            rehearsal: Some(Ok(clock::now())),
        }))
    }
}

impl Facts {
    /// Asks all members, and then the leader for what is replicated.
    pub(super) async fn gather(client: &Client, given: Option<&Saved>) -> Result<Self, Failure> {
        client.begin_again();
        let survey = survey(client, false).await?;
        let (now, saved) = (clock::now(), given.cloned());
        let mut facts = Self { survey, now, saved, freezes: Vec::new(), under_way: Vec::new() };
        if !facts.survey.cluster.quorum {
            return Ok(facts);
        }
        // An older program lacks the methods of rules that are not in force.
        let in_force = facts.survey.cluster.logic_version;
        let mut client = facts.survey.source(client).unwrap_or_else(|_| client.apart());
        if in_force >= FREEZES_SINCE {
            for (freeze, _) in planned::all(&mut client, ResourceKind::Freeze, false).await? {
                let (standing, _) = planned::told(&freeze, now);
                if standing.starts_with("now") {
                    facts.freezes.push(format!("{} ({standing})", freeze.key()));
                }
            }
        }
        if in_force >= RUNS_SINCE {
            facts.under_way = under_way(&client).await?;
        }
        if in_force >= BACKUPS_SINCE && given.is_none() {
            facts.saved = scheduled(&client).await?;
        }
        Ok(facts)
    }
}

async fn under_way(client: &Client) -> Result<Vec<String>, Failure> {
    client.begin_again();
    let runs = client.call("list the runs", async |channel| {
        client::plans(channel).list_runs(client.request(pb::ListRunsRequest::default())).await
    });
    let runs = runs.await?.value.runs.into_iter().filter(|run| run.ended_at_ms.is_none());
    let drills = client.call("list the drills", async |channel| {
        client::drills(channel).list_drills(client.request(pb::ListDrillsRequest::default())).await
    });
    let drills = drills.await?.value.runs.into_iter();
    let drills = drills.filter(|run| run.stage() != pb::DrillStage::Ended);
    let runs = runs.map(|run| format!("run {} of plan {}", run.id, run.plan));
    Ok(runs.chain(drills.map(|run| format!("drill {}", run.drill))).collect())
}

/// The newest backup that a schedule has taken.
async fn scheduled(client: &Client) -> Result<Option<Saved>, Failure> {
    let answer = client.call("list the backups", async |channel| {
        let request = client.request(pb::GetBackupsRequest::default());
        client::backups(channel).get_backups(request).await
    });
    let mut ledger = answer.await?.value.ledger.unwrap_or_default();
    let rehearsal =
        ledger.rehearsal.map(|last| last.failure.map_or(Ok(Timestamp(last.at_ms)), Err));
    Ok(ledger.entries.pop().map(|newest| Saved {
        name: newest.name,
        cluster: None,
        as_of: Timestamp(newest.taken_at_ms),
        rehearsal,
    }))
}
