//! `--wait`: follows a run through changes of the leader, until it ends or needs a person.

use std::time::Duration;

use holdfast_wire::pb::v1 as pb;

use super::render;
use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::output::note;
use crate::polling::Polling;
use crate::progress::Progress;
use crate::session::{Outcome, Session};

/// Time for which the cluster may give no answer before the command gives up.
const LONGEST_SILENCE: Duration = Duration::from_secs(120);

/// Prints each step of a run to standard error, and at last the run itself.
///
/// The command succeeds if the run ends in the `wanted` state.
pub(super) async fn follow(
    session: &Session,
    client: &Client,
    id: u64,
    wanted: pb::RunState,
) -> Outcome {
    let mut polling = Polling::within(session.options.timeout.unwrap_or(LONGEST_SILENCE));
    let (what, mut told, mut is_silent) = (format!("follow run {id}"), Vec::new(), false);
    let progress = Progress::start(format!("waiting for run {id}"));
    loop {
        client.begin_again();
        let message = pb::GetRunRequest { id, ..Default::default() };
        let looked = rpc!(client.call_idempotent(&what), plans.get_run(message));
        match looked.await {
            Ok(answer) => {
                news(&answer.steps, &mut told).iter().for_each(|line| note(line));
                if let Some(exit) = answer.run.as_ref().and_then(|run| ending(run, wanted)) {
                    drop(progress);
                    session.out.page(&render::brief(&answer))?;
                    return Ok(exit);
                }
                is_silent = false;
                polling.renew();
            }
            Err(failure) if failure.exit() != Exit::Unavailable => return Err(failure),
            Err(failure) if polling.is_over() => {
                let next = format!(
                    "the run continues once there is a quorum: holdfast plan status {id} --wait"
                );
                return Err(failure.instead(next));
            }
            Err(failure) if !is_silent => {
                note(&format!("{}; retrying", failure.message()));
                is_silent = true;
            }
            Err(_) => {}
        }
        polling.pause().await;
    }
}

/// Returns a line for each step whose state is new, and remembers the states in `told`.
pub(super) fn news(steps: &[pb::RunStepStatus], told: &mut Vec<i32>) -> Vec<String> {
    let is_new =
        |(place, step): &(usize, &pb::RunStepStatus)| told.get(*place) != Some(&step.state);
    let lines = steps.iter().enumerate().filter(is_new).map(|(_, step)| render::step_line(step));
    let lines = lines.collect();
    *told = steps.iter().map(|step| step.state).collect();
    lines
}

/// Returns how the command ends; `None` while the run goes on by itself.
pub(super) fn ending(run: &pb::RunStatus, wanted: pb::RunState) -> Option<Exit> {
    match run.ended_at_ms {
        Some(_) if run.state() == wanted => Some(Exit::Success),
        Some(_) => Some(Exit::Error),
        None => run.needs_person.then_some(Exit::Blocked),
    }
}
