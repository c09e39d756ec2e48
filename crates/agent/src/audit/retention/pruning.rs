//! The leader's task that chooses due records, archives them, and proposes their pruning.
//!
//! The global group's legal holds apply in every group. A region group prunes nothing until a global
//! quorum has confirmed them.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_audit::{AuditLog, DueSearch, Health, StoreError, record_to_json};
use holdfast_backup::store::Store;
use holdfast_consensus::Group;
use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::{
    LegalHold, Pruning, Retention, RetentionClass, RetentionReport,
};
use holdfast_types::{ResourceName, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep};

use super::Chain;

/// Pause between two looks at the rules.
const TICK: Duration = Duration::from_secs(1);
/// Longest time between two searches of a class.
const LONGEST_REST: Duration = Duration::from_secs(3600);
/// Longest time before a failed search is repeated.
const AGAIN: Duration = Duration::from_secs(60);
/// Pause between two prunings, so that other records do not wait for the writer.
const BETWEEN: Duration = Duration::from_millis(100);

/// Prunes while this agent leads.
pub(super) struct Pruner {
    pub(super) chain: Chain,
    /// The global group, if this is a region's pruner.
    pub(super) global: Option<Group>,
    pub(super) archive: Option<Store>,
    /// The streams of this agent's configuration.
    pub(super) streams: Vec<ResourceName>,
    /// Name of this agent.
    pub(super) agent: String,
}

/// How the pruning of one class stands.
#[derive(Default)]
struct Round {
    search: Option<DueSearch>,
    next: Option<Instant>,
    problem: String,
}

/// Why a round has ended early.
enum Stopped {
    /// The group did not take a pruning: a hold came first, or another agent leads.
    Overtaken(String),
    /// People have to know of this.
    Problem(String),
}

/// Searches on and takes a pruning, with the lines of its archive if they are wanted.
fn next_pruning(
    search: &mut DueSearch,
    audit: &AuditLog,
    retention: &Retention,
    now: Timestamp,
    archives: bool,
) -> Result<(Option<(Pruning, String)>, bool), StoreError> {
    let has_more = search.advance(audit, retention, now)?;
    let lines = |records: &[Record]| -> String {
        records.iter().filter(|_| archives).map(|record| record_to_json(record) + "\n").collect()
    };
    let found = search.take(retention.revision);
    Ok((found.map(|(pruning, records)| (pruning, lines(&records))), has_more))
}

impl Pruner {
    pub(super) async fn run(&self) {
        let mut rounds: BTreeMap<RetentionClass, Round> = BTreeMap::new();
        let mut decided = None;
        loop {
            sleep(TICK).await;
            // A new stream has no cursor yet, and must not be overtaken either.
            let has_cursors =
                |kept: &Retention| self.streams.iter().all(|one| kept.stream(one).is_some());
            let led = self.chain.led().filter(|kept| has_cursors(kept));
            let led = led.map(|kept| {
                let mut kept = Retention::clone(&kept);
                kept.holds.extend(self.global_holds());
                kept
            });
            let terms =
                led.as_ref().map(|it| (it.rules.clone(), it.holds.clone(), it.needs_archive));
            if terms != decided {
                (rounds, decided) = (BTreeMap::new(), terms);
            }
            if let Some(retention) = led {
                self.prune_all(retention, &mut rounds).await;
            }
        }
    }

    fn global_holds(&self) -> Vec<LegalHold> {
        let Some(global) = &self.global else { return Vec::new() };
        let view = global.view().current();
        view.retention.holds.clone()
    }

    /// Checks that the global group has no legal hold beyond those by which records were chosen.
    async fn confirm_holds(&self, retention: &Retention) -> Result<(), Stopped> {
        let Some(global) = &self.global else { return Ok(()) };
        if global.read_index().await.is_err() {
            let why = "the global group is unreachable, so its legal holds on audit records \
                cannot be checked";
            return Err(Stopped::Problem(why.to_owned()));
        }
        if self.global_holds().iter().all(|hold| retention.holds.contains(hold)) {
            return Ok(());
        }
        Err(Stopped::Overtaken("the global group has a new legal hold".to_owned()))
    }

    /// Prunes each class whose turn it is, and tells the group what keeps it from that.
    async fn prune_all(
        &self,
        mut retention: Retention,
        rounds: &mut BTreeMap<RetentionClass, Round>,
    ) {
        for rule in retention.rules.clone() {
            let round = rounds.entry(rule.class).or_default();
            if round.next.is_some_and(|next| Instant::now() < next) {
                continue;
            }
            let mut rest = (rule.keep.unwrap_or_default() / 10).min(LONGEST_REST);
            let search = round.search.take().unwrap_or_else(|| DueSearch::new(rule.class));
            match self.prune(search, &mut retention).await {
                Ok(search) => (round.search, round.problem) = (Some(search), String::new()),
                Err(Stopped::Overtaken(why)) => {
                    tracing::info!(why, "audit pruning was not committed; retrying");
                    return;
                }
                Err(Stopped::Problem(why)) => (round.problem, rest) = (why, rest.min(AGAIN)),
            }
            round.next = Some(Instant::now() + rest);
        }
        let problem = rounds.values().map(|round| round.problem.as_str()).max();
        let problem = Retention::problem_of(problem.unwrap_or_default());
        if problem != retention.problem {
            if !problem.is_empty() {
                tracing::warn!(problem, "audit records cannot be pruned");
            }
            // The next tick repeats it.
            drop(self.chain.report(RetentionReport::Problem(problem)).await);
        }
    }

    /// Prunes all that is due of one class, and follows the revision that each pruning raises.
    async fn prune(
        &self,
        mut search: DueSearch,
        retention: &mut Retention,
    ) -> Result<DueSearch, Stopped> {
        if retention.needs_archive && self.archive.is_none() {
            let agent = &self.agent;
            let why = format!(
                "audit records must be archived first, but {agent} has no audit.archive_to"
            );
            return Err(Stopped::Problem(why));
        }
        if let Health::Backfilling { missing } = self.chain.audit.health() {
            let (agent, (first, last)) = (&self.agent, missing.into_inner());
            return Err(Stopped::Problem(format!("{agent} lacks audit records {first}..{last}")));
        }
        let (now, archives) = (self.chain.group.time(), self.archive.is_some());
        loop {
            let kept = retention.clone();
            let read = self.chain.read(move |audit| {
                next_pruning(&mut search, audit, &kept, now, archives).map(|next| (search, next))
            });
            let (advanced, (found, has_more)) = read.await.map_err(Stopped::Problem)?;
            search = advanced;
            match found {
                Some((pruning, lines)) => {
                    self.confirm_holds(retention).await?;
                    let pruning = self.archived(pruning, lines).await?;
                    // Archiving can take long.
                    self.confirm_holds(retention).await?;
                    let report = RetentionReport::Prune(pruning);
                    self.chain.report(report).await.map_err(Stopped::Overtaken)?;
                    retention.revision += 1;
                    sleep(BETWEEN).await;
                }
                None if has_more => {}
                None => return Ok(search),
            }
        }
    }

    /// Writes the records of a pruning to the archive, if there is one, and names the file in it.
    async fn archived(&self, pruning: Pruning, lines: String) -> Result<Pruning, Stopped> {
        let Some(store) = &self.archive else { return Ok(pruning) };
        // With the digest in its name, no file replaces one with other records.
        let Pruning { number, class, digest, .. } = &pruning;
        let archive = format!("audit-{number:010}-{class}-{digest:.16}.jsonl");
        store.put(&archive, lines.into_bytes()).await.map_err(|error| {
            Stopped::Problem(format!("{} cannot archive to {store}: {error}", self.agent))
        })?;
        Ok(Pruning { archive, ..pruning })
    }
}
