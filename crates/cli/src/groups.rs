//! Brings each command to its groups: one cluster, whatever agent is asked.
//!
//! ```text
//! command line ─┬─ --in GROUP ─────────────────▶ that group
//!               ├─ names a service, zone, name ▶ its owner, which the agent finds
//!               ├─ names a run, an incident ───▶ the only group that has this id
//!               ├─ a list, a pause of all ─────▶ every group at once ─▶ one page
//!               └─ anything else ──────────────▶ the global group
//! ```
//!
//! [`scope`] declares this for every command. A list runs once for each group, and its pages are joined.
//! `apply`, `diff`, `export` and `coverage` have many objects, and aim at each themselves.

mod hints;
mod intent;
mod locate;
mod reach;
mod scope;

use std::cell::RefCell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::{ArgMatches, FromArgMatches as _};
use futures_util::future::{join, join_all};
pub(crate) use holdfast_apply::cluster::unanswered;
use holdfast_state::log::command::RefusalCause;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::pb::v1 as pb;
use tokio_util::sync::CancellationToken;

pub(crate) use holdfast_client::GroupHints;

pub(crate) use self::hints::RegionGroupAdvice;
use self::reach::{Reach, is_of, reach_of};
use self::scope::Scope;
use crate::cli::{Cli, Command};
use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{AsOf, GroupPart, Output, Page, note};
use crate::session::{Outcome, Session};
use crate::survey::fetch_cluster;

/// How long the global group may take before an agent is asked which other groups there are.
const SLOW: Duration = Duration::from_millis(300);
/// How long finished groups wait for a slow one, so that their order is usually the same.
const SHOWN_AFTER: Duration = Duration::from_secs(1);
/// How long a region group may take to show that it is there, unless a timeout was chosen.
const PRESENT_WITHIN: Duration = Duration::from_millis(2500);
/// Commands that print stored texts, in which advice stays as it was written.
const VERBATIM: [&str; 11] = [
    "audit",
    "describe",
    "diff",
    "events",
    "get",
    "history",
    "incident export",
    "incident postmortem",
    "report",
    "service get",
    "zone",
];

/// Runs a parsed command line in the groups that it concerns. `execute` runs it in one.
pub(crate) async fn run(
    line: &ArgMatches,
    mut session: Session,
    execute: impl AsyncFn(Command, &Session) -> Outcome,
) -> Outcome {
    let once = async |session: &Session| {
        let cli = Cli::from_arg_matches(line).map_err(|error| Failure::usage(error.to_string()))?;
        Box::pin(execute(cli.command, session)).await
    };
    session.intent = intent::intent_of(line);
    let is_for_people = session.out.format.is_text();
    let (command, reach) = (reach::leaf(line).0, reach_of(line, is_for_people));
    if Scope::of(&command) == Scope::Cluster {
        // Its failure may be any group's, unless one was named.
        let outcome = once(&session).await;
        return match session.out.told.group.get() {
            Some(_) => hinted(outcome, &command, &session),
            None => outcome,
        };
    }
    session.out.aims_advice = !VERBATIM.iter().any(|family| is_of(&command, family));
    Box::pin(address(&reach, &mut session)).await?;
    let Reach::All { changes } = reach else {
        let outcome = match (once(&session).await, &reach) {
            (Err(failure), Reach::Owner(object)) if failure.is_about_absence() => {
                let doubt = Box::pin(locate::unconfirmed(object, &failure, &session)).await;
                Err(doubt.unwrap_or(failure))
            }
            (outcome, _) => outcome,
        };
        return hinted(outcome, &command, &session);
    };
    let client = session.client()?;
    session.shared = Some(client.apart());
    if client.group().is_some() {
        return hinted(once(&session).await, &command, &session);
    }
    let finished = RefCell::new(Vec::new());
    let all = in_all(&client, async |group: Client| {
        let name = group.group().unwrap_or(GLOBAL_NAME).to_owned();
        let own = session.holding(group);
        let outcome = once(&own).await;
        if outcome.is_ok() {
            finished.borrow_mut().push((name, own.out.clone()));
        }
        Ok((outcome, own.out))
    });
    let mut parts = tokio::select! {
        biased;
        parts = all => parts,
        failure = show_early(&client, &session, &finished) => return Err(failure),
    };
    if parts.len() == 1
        && let Some((_, Ok((outcome, out)))) = parts.pop()
    {
        out.release()?;
        return outcome;
    }
    let parts = parts.into_iter().map(|(name, came)| match came {
        Ok((outcome, out)) => (GroupPart::of(name, &out), outcome),
        Err(failure) => (GroupPart::empty(name), Err(failure)),
    });
    let is_strict =
        reach::leaf(line).1.try_get_one::<bool>("exit_code").ok().flatten() == Some(&true);
    conclude(parts.collect(), &session, changes, is_strict)
}

/// Directs a session to the group that has the object of its command.
async fn address(reach: &Reach, session: &mut Session) -> Result<(), Failure> {
    match reach {
        Reach::Owner(object) => session.about = Some(object.clone()),
        Reach::Holder { id, is_strict } => {
            // The command reports a missing context itself, after it has checked its arguments.
            if let Ok(client) = session.client()
                && client.group().is_none()
                && let Some(group) = id.locate(&client, *is_strict).await?
            {
                session.shared = Some(client.in_group(&group));
            }
        }
        Reach::Partial => {
            session.out.told.owes_warning.store(true, Ordering::Relaxed);
            return Ok(());
        }
        Reach::Global | Reach::All { .. } => return Ok(()),
    }
    session.out.names_group = true;
    Ok(())
}

/// Adds the group to the advice of a command that failed in one.
fn hinted(outcome: Outcome, command: &str, session: &Session) -> Outcome {
    outcome.map_err(|failure| session.out.told.advise(command, failure))
}

/// Shows people the groups that have finished while another is slow. Returns why it cannot print.
async fn show_early(
    client: &Client,
    session: &Session,
    finished: &RefCell<Vec<(String, Output)>>,
) -> Failure {
    client.await_region_groups().await;
    if !session.out.format.is_text() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(SHOWN_AFTER).await;
        let parts = finished.take().into_iter().map(|(name, out)| GroupPart::of(name, &out));
        let parts: Vec<GroupPart> = parts.collect();
        if !parts.is_empty()
            && let Err(failure) = session.out.page(&Page::joined(parts).text("\n"))
        {
            return failure;
        }
    }
}

/// Does work in the global group, and beside it in each region group. Returns what came of it, the global group first.
///
/// Where the client names a group, that is the only one.
pub(crate) fn in_all<T>(
    client: &Client,
    work: impl AsyncFn(Client) -> Result<T, Failure>,
) -> impl Future<Output = Vec<(String, Result<T, Failure>)>> {
    query_all_groups_with_timeout(client, first_response_timeout, work)
}

/// As [`in_all`], with another limit for the first response of a region group.
pub(crate) async fn query_all_groups_with_timeout<T>(
    client: &Client,
    limit: fn(&Client) -> Duration,
    work: impl AsyncFn(Client) -> Result<T, Failure>,
) -> Vec<(String, Result<T, Failure>)> {
    let done = CancellationToken::new();
    let first = async {
        let own = client.apart();
        let came = work(if own.group().is_none() { own.one_of_all() } else { own }).await;
        done.cancel();
        (client.group().unwrap_or(GLOBAL_NAME).to_owned(), came)
    };
    let regions = async {
        done.run_until_cancelled(learn_groups(client)).await;
        join_all(client.other_groups().into_iter().map(async |name: String| {
            let came = match connect_with_timeout(client, &name, limit(client)).await {
                Ok(group) => work(group.one_of_all()).await,
                Err(failure) => Err(failure),
            };
            (name, came)
        }))
        .await
    };
    let (first, regions) = join(first, regions).await;
    std::iter::once(first).chain(regions).collect()
}

/// Waits until region groups are known. A global group without a quorum does not delay that.
async fn learn_groups(client: &Client) {
    let asking = async {
        tokio::time::sleep(SLOW).await;
        if client.group().is_none() {
            // Any answer names them.
            let _ = fetch_cluster(&client.in_group(GLOBAL_NAME), false).await;
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = client.await_region_groups() => {}
        () = asking => {}
    }
}

fn first_response_timeout(client: &Client) -> Duration {
    if client.has_explicit_timeout() { client.timeout() } else { PRESENT_WITHIN + client.leeway() }
}

/// A client of a region group, whose answers have an age of their own. Errors: it does not answer soon.
async fn connect_with_timeout(
    client: &Client,
    name: &str,
    within: Duration,
) -> Result<Client, Failure> {
    let group = client.in_group(name).with_as_of(AsOf::default());
    let what = "reach the group";
    let look = rpc!(group.call(what), cluster.get_cluster(pb::GetClusterRequest::default()));
    let Ok(seen) = tokio::time::timeout(within, look).await else {
        let message = format!("cannot reach the group within {}ms", within.as_millis());
        return Err(Failure::new(Exit::Unavailable, message));
    };
    seen.map(|_| group.apart())
}

/// Prints the pages of all groups as one, and says how the command ends.
fn conclude(
    came: Vec<(GroupPart, Outcome)>,
    session: &Session,
    changes: bool,
    is_strict: bool,
) -> Outcome {
    // What one group lacks, such as a pause to end or a service that matches, another may have.
    let lacks = |failure: &Failure| {
        failure.is_about_absence()
            || failure.is_unmatched_filter()
            || failure.refusal_cause() == Some(RefusalCause::NoPoolInRegion)
    };
    if came.iter().all(|(_, outcome)| outcome.is_err()) {
        let failures = came.into_iter().filter_map(|(_, outcome)| outcome.err());
        return failures.min_by_key(lacks).map_or(Ok(Exit::Success), Err);
    }
    let (mut parts, mut exit, mut failed) = (Vec::new(), Exit::Success, None);
    for (mut part, outcome) in came {
        match outcome {
            Ok(Exit::Success) => {}
            Ok(other) => exit = other,
            Err(failure) if lacks(&failure) => continue,
            Err(failure) => {
                part.problem = Some(unanswered(&part.name, &failure));
                if changes || failure.exit() != Exit::Unavailable {
                    let again = format!("repeat the command for that group: --in {}", part.name);
                    failed.get_or_insert(failure.fact("group:", part.name.clone()).also(again));
                } else if is_strict {
                    exit = Exit::Differs;
                }
            }
        }
        parts.extend(Some(part).filter(GroupPart::has_news));
    }
    if !session.out.format.is_text() {
        parts
            .iter()
            .filter_map(|part| part.problem.as_ref())
            .for_each(|text| note(&format!("! {text}")));
    }
    session.out.page(&Page::joined(parts))?;
    failed.map_or(Ok(exit), Err)
}
