//! `holdfast drill …`: runs drills, and shows what they measured and what is overdue.

mod evidence;
mod lists;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use holdfast_state::recovery::drill::{DrillOutcome, DrillRun, DrillStage};
use holdfast_types::ResourceName;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::clock;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::groups::RegionGroupAdvice as _;
use crate::output::{Page, json, note};
use crate::polling::Polling;
use crate::session::{Outcome, Session};

/// Time for which no agent may answer before a run is no longer awaited.
const SILENCE: Duration = Duration::from_secs(30);

/// Commands of `drill`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// List all drills with their next start, last outcome and recovery time trend.
    List(ListArgs),
    /// Start a drill now.
    Run(RunArgs),
    /// Abort a running drill and revert it immediately.
    Abort(AbortArgs),
    /// Show the outcome of a run, and its recovery time by phase.
    Report(ReportArgs),
    /// Record that you have reviewed a run.
    Sign(SignArgs),
    /// Export the evidence of a run, which is its part of the audit log, to a file.
    Evidence(EvidenceArgs),
    /// Verify an evidence file offline, and show its report and timeline.
    Verify(VerifyArgs),
    /// List the services that have not passed a drill within the cadence of their tier.
    Overdue(OverdueArgs),
}

/// Arguments of `drill list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// List runs instead of drills, newest first.
    #[arg(long)]
    runs: bool,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `drill run`.
#[derive(Debug, clap::Args)]
pub(crate) struct RunArgs {
    /// Name of the drill.
    name: ResourceName,
    /// Reason for running the drill.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Wait for the drill to finish and show the report; exits with 1 unless it succeeds.
    #[arg(long)]
    wait: bool,
}

/// Arguments of `drill abort`.
#[derive(Debug, clap::Args)]
pub(crate) struct AbortArgs {
    /// Run number, or a drill name for its latest run.
    run: String,
    /// Reason for aborting.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Arguments of `drill report`.
#[derive(Debug, clap::Args)]
pub(crate) struct ReportArgs {
    /// Run number, or a drill name for its latest run.
    run: String,
    /// Wait for the run to finish; exits with 1 unless the drill succeeds.
    #[arg(long)]
    wait: bool,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long, conflicts_with = "wait")]
    stale: bool,
}

/// Arguments of `drill sign`.
#[derive(Debug, clap::Args)]
pub(crate) struct SignArgs {
    /// Run number, or a drill name for its latest run.
    run: String,
    /// Comment for auditors.
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
}

/// Arguments of `drill evidence`.
#[derive(Debug, clap::Args)]
pub(crate) struct EvidenceArgs {
    /// Run number, or a drill name for its latest run.
    run: String,
    /// File to create for the evidence; it must not exist.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// Arguments of `drill verify`.
#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// File written by `holdfast drill evidence`.
    path: PathBuf,
    /// Expected last hash, from a source that you trust; proves that the file was not rewritten.
    #[arg(long, value_name = "HASH")]
    head: Option<String>,
}

/// Arguments of `drill overdue`.
#[derive(Debug, clap::Args)]
pub(crate) struct OverdueArgs {
    /// Also show the services that are not overdue.
    #[arg(long)]
    all: bool,
    /// Exit with 2 if a service is overdue.
    #[arg(long)]
    exit_code: bool,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Runs a command about drills.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::List(args) => {
            let answer = list(&session.client()?, args.stale).await?;
            let page = if args.runs { lists::runs } else { lists::drills };
            session.finish(&page(&answer, clock::now().0))
        }
        Args::Run(args) => start(args, session).await,
        Args::Abort(args) => abort(args, session).await,
        Args::Report(args) => show(&args, session).await,
        Args::Sign(args) => sign(args, session).await,
        Args::Evidence(args) => evidence::write(&args.run, &args.out, session).await,
        Args::Verify(args) => evidence::verify(&args.path, args.head.as_deref(), session),
        Args::Overdue(args) => {
            let answer = list(&session.client()?, args.stale).await?;
            let differs = args.exit_code && answer.services.iter().any(|one| one.overdue);
            session.out.page(&lists::overdue(answer, args.all, clock::now().0))?;
            Ok(if differs { Exit::Differs } else { Exit::Success })
        }
    }
}

async fn list(client: &Client, stale: bool) -> Result<pb::ListDrillsResponse, Failure> {
    let message = pb::ListDrillsRequest::default();
    rpc!(read(client, "list drills", stale), drills.list_drills(message)).await
}

fn run_in(answer: &pb::GetDrillRunResponse) -> Result<DrillRun, Failure> {
    DrillRun::from_proto(answer.run.clone().unwrap_or_default()).map_err(|error| {
        Failure::error(format!("cannot read the run of the drill: {error}"))
            .next("use the same release as the agents")
    })
}

async fn get(
    client: &Client,
    wanted: &str,
    stale: bool,
) -> Result<(pb::GetDrillRunResponse, DrillRun), Failure> {
    let message = pb::GetDrillRunRequest { run: wanted.to_owned(), ..Default::default() };
    let what = "read the run of a drill";
    let answer = rpc!(read(client, what, stale), drills.get_drill_run(message)).await?;
    run_in(&answer).map(|run| (answer, run))
}

async fn start(args: RunArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::StartDrillRequest {
        request_id: client.request_id(),
        drill: args.name.to_string(),
        reason: args.reason.unwrap_or_default(),
        ..Default::default()
    };
    let what = format!("start drill {}", args.name);
    let answer = rpc!(client.settle(what), drills.start_drill(message)).await?;
    let (name, run) = (&args.name, answer.run);
    let text =
        format!("run {run} of drill {name} has started; to revert it: holdfast drill abort {run}");
    if args.wait {
        note(&client.told().aim(&text));
        return wait(&client, run, session).await;
    }
    let text = format!("{text}\nits outcome: holdfast drill report {run} --wait");
    session.finish(&Page::line(json::of(&answer), text))
}

/// Shows the report of a run once it has ended.
///
/// It asks one agent after the other for its own state, because the drill may cut any of them off.
async fn wait(client: &Client, id: u64, session: &Session) -> Outcome {
    let message = pb::GetDrillRunRequest {
        consistency: pb::Consistency::Stale.into(),
        run: id.to_string(),
        ..Default::default()
    };
    let mut polling = Polling::within(SILENCE);
    let (answer, run) = loop {
        client.begin_again();
        let looked = rpc!(client.call("follow the drill"), drills.get_drill_run(message));
        match looked.await {
            Ok(answer) => {
                let run = run_in(&answer)?;
                if run.stage == DrillStage::Ended {
                    break (answer, run);
                }
                polling.renew();
            }
            Err(failure) => {
                let may_pass = failure.exit() == Exit::Unavailable || failure.is_about_absence();
                if !may_pass || polling.is_over() {
                    return Err(failure);
                }
            }
        }
        client.pass_over();
        polling.pause().await;
    };
    session.out.page(&report::page(json::of(&answer), &run, &answer.earlier_recoveries_ms))?;
    Ok(if run.outcome == DrillOutcome::Succeeded { Exit::Success } else { Exit::Error })
}

async fn show(args: &ReportArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let (answer, run) = get(&client, &args.run, args.stale).await?;
    if args.wait {
        return wait(&client, run.id, session).await;
    }
    session.finish(&report::page(json::of(&answer), &run, &answer.earlier_recoveries_ms))
}

async fn abort(args: AbortArgs, session: &Session) -> Outcome {
    let client = session.client()?.requiring_quorum();
    let (id, drill) = match (get(&client, &args.run, false).await, args.run.parse::<u64>()) {
        (Ok((_, run)), _) => (run.id, format!("drill {}", run.drill)),
        // A team with limited reads may abort its drill, although it cannot read it.
        (Err(failure), Ok(id)) if failure.is_denied() => (id, "the drill".to_owned()),
        (Err(failure), _) => return Err(failure),
    };
    let message = pb::AbortDrillRequest {
        request_id: client.request_id(),
        run: id,
        reason: args.reason.unwrap_or_default(),
        ..Default::default()
    };
    client.begin_again();
    let answer = rpc!(client.settle(format!("abort {drill}")), drills.abort_drill(message)).await?;
    let text =
        format!("run {id} of {drill} is reverting\nits outcome: holdfast drill report {id} --wait");
    session.finish(&Page::line(json::of(&answer), text))
}

async fn sign(args: SignArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let (_, run) = get(&client, &args.run, false).await?;
    let message = pb::SignDrillRequest {
        request_id: client.request_id(),
        run: run.id,
        comment: args.comment.unwrap_or_default(),
        ..Default::default()
    };
    let what = format!("sign off drill {}", run.drill);
    let answer = rpc!(client.settle(what), drills.sign_drill(message)).await?;
    let text =
        format!("run {} of drill {} is signed off: {}", run.id, run.drill, run.outcome.label());
    session.finish(&Page::line(json::of(&answer), text))
}
