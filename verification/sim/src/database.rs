//! A run with the model's database, hook and random operator on real agents.
//!
//! The agents probe the servers and decide. The hook's results and the operator's commands are
//! proposed at the leader of the group that has the service.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use holdfast_model::ModelSabotage;
use holdfast_model::database::{Database, QuorumRead, ServerCondition};
use holdfast_state::{Actor, Command};
use holdfast_types::spec::Service;
use tokio::time::{Instant, sleep, timeout};

use crate::nemesis::Nemesis;
use crate::run::Measured;
use crate::sabotage::Sabotage;
use crate::stage::{Live, Stage};
use crate::trace::note;
use crate::world::Trouble;
use crate::{catalogue, liveness, regions, writers};

const STEP: Duration = Duration::from_millis(100);
/// Time for which a read or a proposal is awaited.
const PATIENCE: Duration = Duration::from_millis(800);
/// Seconds in which the operator declares the database, before the faults.
const DECLARING: u64 = 5;

struct Run<'a> {
    /// The global group, and the first region's if there is one.
    groups: Vec<&'a Stage>,
    service: Service,
    database: RefCell<Database>,
    begun: Instant,
    healed_at: Cell<Option<Duration>>,
}

/// Plays a whole run.
pub(crate) async fn script(
    stage: &Arc<Stage>,
    seconds: u64,
    measured: &mut Measured,
) -> Result<(), String> {
    let mut nemesis = regions::set_up(stage).await?;
    let service = catalogue::database();
    regions::declare_zone_of(stage, &service).await?;
    let groups: Vec<_> = regions::groups(stage).take(2).collect();
    let is_sabotaged = stage.plan.sabotage == Some(Sabotage::ReadOnlyWriter);
    let database = RefCell::new(Database::new(
        stage.plan.seed,
        DECLARING + seconds,
        &service,
        groups.iter().map(|group| group.group).collect(),
        is_sabotaged.then_some(ModelSabotage::ReadOnlyWriter),
    ));
    if !stage.regions.is_empty() {
        // A region group accepts hooks only from the global group.
        let hook = database.borrow().hook_declaration();
        regions::order(stage, hook).await?;
    }
    let run = Run { groups, service, database, begun: Instant::now(), healed_at: Cell::default() };
    let result = tokio::select! {
        biased;
        failed = try_join_all(run.groups.iter().map(|group| run.follow(group))) => failed.map(drop),
        ended = async { tokio::try_join!(run.strike(&mut nemesis), run.advance()) } => ended.map(drop),
    };
    run.trace();
    measured.database = run.database.into_inner().counts;
    result?;
    for group in regions::groups(stage) {
        measured.agreed = measured.agreed.max(liveness::agreement(group).await?);
    }
    Ok(())
}

impl Run<'_> {
    async fn strike(&self, nemesis: &mut Nemesis) -> Result<(), String> {
        sleep(Duration::from_secs(DECLARING)).await;
        nemesis.play().await?;
        self.healed_at.set(Some(self.begun.elapsed()));
        Ok(())
    }

    /// Lets the database's time pass until it has settled.
    async fn advance(&self) -> Result<(), String> {
        loop {
            sleep(STEP).await;
            self.trace();
            self.check_answers()?;
            let mut database = self.database.borrow_mut();
            database.advance(self.begun.elapsed())?;
            for (place, (address, condition)) in database.conditions().enumerate() {
                let trouble = match condition {
                    ServerCondition::Running => {
                        database.reported_failure(place).map(Trouble::Reports)
                    }
                    ServerCondition::Crashed => Some(Trouble::Refuses),
                    ServerCondition::Isolated => Some(Trouble::Hangs),
                };
                self.groups[0].world.set(address, trouble);
            }
            if self.healed_at.get().map_or(Ok(false), |at| database.has_settled(at))? {
                return Ok(());
            }
        }
    }

    /// S6: all agents that answer the name answer the same server.
    fn check_answers(&self) -> Result<(), String> {
        let servers = self.groups.iter().flat_map(|group| group.servers());
        let mut answers: Vec<_> =
            servers.filter_map(|(_, server)| writers::answered(&server, &self.service)).collect();
        answers.dedup();
        if answers.len() > 1 {
            Err(format!("S6: agents answer servers {answers:?}"))
        } else {
            Ok(())
        }
    }

    /// Shows the database a group's state, and proposes its commands. Ends only with a failure.
    async fn follow(&self, group: &Stage) -> Result<(), String> {
        loop {
            sleep(STEP).await;
            let Some(live) = group.leader().and_then(|leader| group.agent(leader)) else {
                continue;
            };
            let sent = self.begun.elapsed();
            let renewing_guard = || self.database.borrow().renewing_guard(&live.view(), [true; 3]);
            let guard = renewing_guard();
            let read = live.gone.run_until_cancelled(async {
                match guard.clone() {
                    Some(guard) => live.group.read_index_for_writer_lease(guard).await,
                    None => live.group.read_index().await,
                }
            });
            let is_confirmed = matches!(timeout(PATIENCE, read).await, Ok(Some(Ok(_))));
            if !is_confirmed || renewing_guard() != guard {
                continue;
            }
            let view = live.view();
            let read = QuorumRead { sent, view: &view, reached: [true; 3], can_judge: true };
            let proposals = self.database.borrow_mut().observe(read)?;
            join_all(
                proposals.into_iter().map(|(actor, command)| self.propose(&live, actor, command)),
            )
            .await;
        }
    }

    async fn propose(&self, live: &Live, actor: Actor, command: Command) {
        let proposed =
            live.gone.run_until_cancelled(live.group.propose(None, actor.clone(), command));
        if let Ok(Some(Ok(outcome))) = timeout(PATIENCE, proposed).await {
            self.database.borrow_mut().note_outcome(&actor, &outcome);
        }
    }

    fn trace(&self) {
        for line in self.database.borrow_mut().log.drain(..) {
            note!(self.groups[0].trace, "database: {line}");
        }
    }
}
