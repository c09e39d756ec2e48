//! Proof tier C: nine agents and a witness under faults, with clients whose whole history is checked.
//!
//! ```text
//! plan (a seed ─▶ faults) ─▶ nemesis (one fault after the other, on a stage) ─▶ history.jsonl ─▶ holdfast_check
//! ```
//!
//! A plan repeats the faults and their targets. Real processes never repeat their timing, so a failure may need several runs.

mod far;
mod nemesis;
mod plan;
mod speeds;
mod stage;

use std::net::Ipv4Addr;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use holdfast_check::{Transcript, judge};
use holdfast_record::Recorder;
use holdfast_tests::holdfast;
use holdfast_tests::lab::Lab;
use holdfast_tests::process::Process;
use holdfast_tests::scenario::logs;

use nemesis::Nemesis;
use plan::Plan;
use stage::Stage;

/// The demo's whole story, on a busy machine as well.
const DEMO: Duration = Duration::from_secs(300);

/// A variable of the environment, if it is set. Errors: it cannot be read.
fn setting<T: FromStr<Err: std::fmt::Display>>(name: &str) -> Result<Option<T>> {
    let read = |text: String| text.parse().map_err(|why| anyhow!("{name}={text}: {why}"));
    std::env::var(name).ok().map(read).transpose()
}

/// Stops the clients, also if the story panics.
struct Stopper<'a>(&'a Recorder);

impl Drop for Stopper<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

fn record(stage: &mut Stage, recorder: &Recorder, plan: &Plan) -> Result<Transcript> {
    let client = stage.scene.cluster.client.clone();
    let run = async || {
        recorder.run().await;
        Ok(())
    };
    std::thread::scope(|scope| {
        let _stopper = Stopper(recorder);
        scope.spawn(|| client.run(run));
        Nemesis::new(stage, recorder).carry_out(plan)
    })?;
    client.run(async || recorder.finish().await)
}

/// Checks a history as its file has it.
fn check(text: &str) -> Result<()> {
    let history = Transcript::from_jsonl(text).map_err(|why| anyhow!(why))?;
    let rulings = judge(&history);
    rulings.iter().for_each(|ruling| println!("{:>7} checked  {ruling}", ruling.checked));
    let broken: Vec<String> =
        rulings.iter().filter(|one| !one.holds()).map(ToString::to_string).collect();
    ensure!(broken.is_empty(), "{}", broken.join("\n"));
    Ok(())
}

/// Runs a plan on a new cluster. Errors: the cluster cannot be set up. Returns why the plan failed, if it did.
fn run(plan: &Plan) -> Result<Option<String>> {
    let mut stage = Stage::start()?;
    let dir = stage.scene.dir().to_owned();
    let recorder = stage.set().map_err(|error| anyhow!("{error:#}{}", logs(&dir)))?;
    let recorded = record(&mut stage, &recorder, plan);
    let text = recorder.history().clone().into_jsonl();
    let Err(error) = recorded.and_then(|_| check(&text)) else { return Ok(None) };
    let kept = tempfile::Builder::new().prefix("holdfast-chaos-").tempdir()?.keep();
    std::fs::write(kept.join("history.jsonl"), text)?;
    for node in stage.scene.cluster.nodes() {
        std::fs::copy(node.log(), kept.join(format!("{}.log", node.name)))?;
    }
    Ok(Some(format!("{error:#}\nThe history and the agents' logs are in {}", kept.display())))
}

fn prove(plan: Plan) -> Result<()> {
    let Some(mut failure) = run(&plan)? else { return Ok(()) };
    let plan = match setting::<u8>("HOLDFAST_SHRINK")? {
        None | Some(0) => plan,
        Some(_) => plan.shrink(|shorter| Ok(run(shorter)?.map(|why| failure = why).is_some()))?,
    };
    bail!(
        "{failure}\nTo repeat and shrink it: HOLDFAST_FAULTS={plan} HOLDFAST_SHRINK=1 tests/e2e chaos::faults"
    )
}

#[test]
fn a_cut_and_a_power_cut_break_no_promise_long() -> Result<()> {
    prove("cut:0,blackout:0".parse()?)
}

/// `HOLDFAST_SEED` and `HOLDFAST_ROUNDS` choose the faults, unless `HOLDFAST_FAULTS` names them.
#[test]
fn faults_of_a_seed_break_no_promise_long() -> Result<()> {
    let plan = match setting("HOLDFAST_FAULTS")? {
        Some(plan) => plan,
        None => {
            let rounds = setting("HOLDFAST_ROUNDS")?.unwrap_or(plan::KINDS.len());
            Plan::of(setting("HOLDFAST_SEED")?.unwrap_or(1), rounds)
        }
    };
    println!("HOLDFAST_FAULTS={plan}");
    prove(plan)
}

#[test]
fn the_demo_cuts_a_region_off_and_judges_its_history() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut lab = Lab::new()?;
    let host = lab.host("newcomer", Ipv4Addr::new(10, 77, 0, 60))?;
    let files = dir.path().join("tmp");
    std::fs::create_dir(&files)?;
    let mut command = host.command(holdfast()?);
    command.args(["demo", "--regions", "3", "--once"]).env("TMPDIR", &files);
    // It must not follow the environment to another cluster.
    command.env("HOLDFAST_ENDPOINT", "127.0.0.1:9");
    let mut demo = Process::start("demo", &mut command, &dir.path().join("demo.log"))?;
    let (ended, said) = (demo.ended(DEMO), demo.said());
    println!("{said}");
    ensure!(
        ended?.success() && std::fs::read_dir(&files)?.count() == 0,
        "it failed, or left files"
    );
    for told in ["✓ S6", "✓ S7", "✓ L3", "✓ result"] {
        ensure!(said.contains(told), "it does not say {told}");
    }
    Ok(())
}
