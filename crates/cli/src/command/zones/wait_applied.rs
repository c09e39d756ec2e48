//! `holdfast wait-applied`: waits until DNS answers from a log index, on one agent or on all.
//!
//! The first request only finds an agent. That agent then holds the requests until the index is
//! served, so the command ends at once. It asks the global group, whatever `--in` says: every agent
//! is in that one, and knows for itself what it answers of each region.

use std::time::Duration;

use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::time::millis;
use holdfast_wire::pb::v1::{self as pb, AppliedState};
use serde_json::json;
use tokio::time::Instant;

use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, Table, json, shown};
use crate::session::{Outcome, Session};

/// The longest wait of one request.
const LONGEST_WAIT: Duration = Duration::from_secs(20);
/// The time that a request may take beyond its wait, while agents are asked that do not reply.
const PATIENCE: Duration = Duration::from_secs(3);
/// The least time between two requests, for an agent that stops and holds none.
const LEAST_ROUND: Duration = Duration::from_millis(100);

/// Arguments of `wait-applied`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Log index of a change, as printed by its command with `-o json`; with region groups, --in selects its group.
    index: u64,
    /// Wait for every agent that serves DNS, in all regions [default: only the contacted agent].
    #[arg(long)]
    all: bool,
}

/// Waits, for as long as `--timeout` says.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = if args.all { session.client()? } else { session.client_for_named_agents()? };
    let until = Instant::now() + client.timeout();
    let group = client.group().unwrap_or(GLOBAL_NAME).to_owned();
    let index = args.index;
    let all = args.all;
    let mut message = pb::WaitAppliedRequest { index, all, of_group: group.clone(), wait_ms: 0 };
    let named = &client;
    let client = client.in_group(GLOBAL_NAME);
    // With --all, agents that do not reply would make this one look slow.
    let mut agents =
        ask(&client, &pb::WaitAppliedRequest { all: false, ..message.clone() }).await?;
    check_group_is_clear(index, &named.other_groups())?;
    let mut is_whole = !all;
    let member = client.last_asked();
    while !is_whole || agents.iter().any(is_awaited) && Instant::now() < until {
        let begun = Instant::now();
        let wait = until.saturating_duration_since(begun).min(LONGEST_WAIT);
        message.wait_ms = millis(wait);
        agents = hold(&client, &member, &message).await?;
        is_whole = true;
        if agents.iter().any(is_awaited) {
            tokio::time::sleep_until(until.min(begun + LEAST_ROUND)).await;
        }
    }
    let verdict = judge(&agents, &group, index, client.timeout());
    if verdict.is_ok() || !session.options.output.is_text() {
        session.out.page(&page(&agents, &group, index, verdict.is_ok()))?;
    }
    verdict.map(|()| Exit::Success)
}

/// Refuses to guess among groups: an index of one is usually long served in another.
fn check_group_is_clear(index: u64, others: &[String]) -> Result<(), Failure> {
    if others.is_empty() {
        return Ok(());
    }
    let message = format!(
        "cannot wait for index {index}: each Raft group has its own log indexes, and the groups \
         are {GLOBAL_NAME}, {}",
        others.join(", ")
    );
    let next = "add --in GROUP with the `in` value that was returned with the index, or --in \
        global if there was none";
    Err(Failure::usage(message).next(next))
}

/// Has one agent hold a request for as long as that says.
async fn hold(
    client: &Client,
    member: &str,
    message: &pb::WaitAppliedRequest,
) -> Result<Vec<pb::AgentApplied>, Failure> {
    let limit = Duration::from_millis(message.wait_ms) + PATIENCE;
    let mut client = client.only(member, limit)?;
    // An agent waits for half of a request's time at most.
    client.allow(2 * limit);
    tokio::time::timeout(limit, ask(&client, message)).await.unwrap_or_else(|_| {
        let message =
            format!("cannot wait for index {}: {member} stopped responding", message.index);
        Err(Failure::new(Exit::Unavailable, message).next("repeat the command"))
    })
}

async fn ask(
    client: &Client,
    message: &pb::WaitAppliedRequest,
) -> Result<Vec<pb::AgentApplied>, Failure> {
    let what = format!("wait for index {}", message.index);
    Ok(rpc!(client.call(what), dns.wait_applied(message)).await?.agents)
}

/// Tells whether an agent may still give older answers. So may one whose state this release does not know.
fn is_awaited(agent: &pb::AgentApplied) -> bool {
    !matches!(agent.state(), AppliedState::Applied | AppliedState::NoDns)
}

/// Checks that some agent serves DNS, and that none lags. Errors: who lags, and how far.
fn judge(
    agents: &[pb::AgentApplied],
    group: &str,
    index: u64,
    waited: Duration,
) -> Result<(), Failure> {
    let lags = |agent: &pb::AgentApplied| format!("{} {}", shown(&agent.name), state(agent, index));
    let lagging: Vec<String> = agents.iter().filter(|it| is_awaited(it)).map(lags).collect();
    if !lagging.is_empty() {
        let waited = humanize::duration(millis(waited));
        let who = lagging.join("; ");
        let message = format!("index {index} of group {group} is not served after {waited}: {who}");
        let next = "wait again with a longer --timeout, or see `holdfast doctor`; each Raft group \
            has its own log indexes, and --in selects the group";
        return Err(Failure::new(Exit::Unavailable, message).next(next));
    }
    if agents.iter().all(|agent| agent.state() == AppliedState::NoDns) {
        let names: Vec<_> = agents.iter().map(|agent| shown(&agent.name)).collect();
        let message = format!("cannot wait for index {index}: no DNS on {}", names.join(", "));
        return Err(Failure::error(message).next("use an agent that has listen.dns, or add --all"));
    }
    Ok(())
}

fn state(agent: &pb::AgentApplied, wanted: u64) -> String {
    match (agent.state(), agent.index) {
        (AppliedState::NoDns, _) => "serves no DNS".to_owned(),
        (AppliedState::Applied, Some(index)) => format!("answers from index {index}"),
        (AppliedState::Behind, Some(index)) if index < wanted => {
            format!("answers from index {index}, {} behind", wanted - index)
        }
        (AppliedState::Behind, Some(_)) => {
            "serves data from before the last restore or recovery".to_owned()
        }
        (AppliedState::Behind, None) => "has no DNS data for the group".to_owned(),
        _ => format!("does not respond ({})", shown(&agent.problem)),
    }
}

fn page(agents: &[pb::AgentApplied], group: &str, index: u64, applied: bool) -> Page {
    let mut table = Table::new(["AGENT", "REGION", "STATE"]);
    for agent in agents {
        let state = state(agent, index);
        table.row([agent.name.as_str().into(), agent.region.as_str().into(), state.into()]);
    }
    let agents: Vec<_> = agents.iter().map(json::of).collect();
    let data = json!({ "group": group, "index": index, "applied": applied, "agents": agents });
    Page::line(data, format!("index {index} of group {group} is served")).table(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(name: &str, state: AppliedState, index: Option<u64>) -> pb::AgentApplied {
        let name = name.to_owned();
        let problem = "no answer within 2s".to_owned();
        pb::AgentApplied { name, state: state as i32, index, problem, ..Default::default() }
    }

    fn judged(agents: &[pb::AgentApplied]) -> Result<(), (Exit, String)> {
        let verdict = judge(agents, "eu", 9, Duration::from_secs(10));
        verdict.map_err(|failure| (failure.exit(), failure.message().to_owned()))
    }

    #[test]
    fn agents_without_dns_are_skipped_and_silent_ones_are_not() {
        let done = agent("a1", AppliedState::Applied, Some(9));
        let witness = agent("w", AppliedState::NoDns, None);
        assert_eq!(judged(&[done.clone(), witness.clone()]), Ok(()));
        assert_eq!(judged(&[witness]).expect_err("nobody answers").0, Exit::Error);
        let behind = agent("a2", AppliedState::Behind, Some(6));
        let silent = agent("a3", AppliedState::Unknown, None);
        let message = "index 9 of group eu is not served after 10.0s: a2 answers from index 6, 3 behind; a3 does \
         not respond (no answer within 2s)";
        assert_eq!(judged(&[done, behind, silent]), Err((Exit::Unavailable, message.to_owned())));
    }
}
