//! Reads that fall back to stale data without a quorum, and report its age.
//!
//! ```text
//! consistent read ─▶ answer
//!        └─ no quorum ─▶ local read ─▶ answer, a warning on stderr, `as_of` in the data
//! ```
//!
//! Operators need reads most when changes are impossible. `--stale` skips the wait for a quorum. A
//! watcher is warned when its member falls behind. A command that bases a change on what it reads
//! turns the fallback off with [`Client::requiring_quorum`].

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use holdfast_present::humanize;
pub use holdfast_present::notices::{age_in_words, last_contact};
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::exit::Exit;
use crate::failure::Failure;
use crate::{Client, note, rpc};

/// How long a read waits for a quorum before the members are asked whether there is one.
const QUORUM_CHECK_DELAY: Duration = Duration::from_secs(1);
/// A quorum that was missed this lately may come back at once: a new leader is being elected.
const ELECTION_MS: u64 = 4_000;
/// How long a member may take to say how it stands.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a member that is followed is asked whether it still hears a quorum.
const QUORUM_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Reads what is agreed on, or with `stale` what the member asked knows; `attempt` takes the consistency. Where no quorum
/// confirms the first, the second is read, and people are told how old it is. Errors: no member answers, or a refusal.
pub async fn read<T>(
    client: &Client,
    what: impl AsRef<str>,
    stale: bool,
    attempt: impl AsyncFn(Channel, i32) -> Result<Response<T>, Status>,
) -> Result<T, Failure> {
    let (answer, is_stale) = read_without_stale_warning(client, what, stale, attempt).await?;
    if is_stale {
        report_age(client).await;
    }
    Ok(answer)
}

/// The same, for whoever says itself how old it is; returns whether no quorum was asked.
pub async fn read_without_stale_warning<T>(
    client: &Client,
    what: impl AsRef<str>,
    stale: bool,
    attempt: impl AsyncFn(Channel, i32) -> Result<Response<T>, Status>,
) -> Result<(T, bool), Failure> {
    let what = what.as_ref();
    let consistent = async |channel| attempt(channel, pb::Consistency::Linearizable as i32).await;
    if stale {
        seek_quorum(client).await;
    } else if client.requires_quorum() {
        return Ok((client.call(what, consistent).await?.value, false));
    } else if client.as_of().get().is_none() {
        let fresh = client.call(what, consistent);
        tokio::select! {
            biased;
            answer = with_quorum(client, fresh) => {
                if let Some(answer) = answer? {
                    return Ok((answer.value, false));
                }
            }
            () = await_quorum_loss(client) => {}
        }
        seek_quorum(client).await;
        client.begin_again();
    }
    let answer =
        client.call(what, async |channel| attempt(channel, pb::Consistency::Stale as i32).await);
    Ok((answer.await?.value, true))
}

/// Awaits a call that needs a quorum. `None` if it failed, and a member may answer one that needs none.
///
/// Errors: a refusal, or no member answered anything meanwhile. A second try would only double that wait.
pub async fn with_quorum<T>(
    client: &Client,
    call: impl Future<Output = Result<T, Failure>>,
) -> Result<Option<T>, Failure> {
    let mut call = pin!(call);
    let mut is_heard = false;
    let meanwhile = async {
        tokio::time::sleep(QUORUM_CHECK_DELAY).await;
        any_member_responds(client, client.timeout()).await
    };
    let answer = tokio::select! {
        biased;
        answer = &mut call => answer,
        true = meanwhile => {
            is_heard = true;
            call.await
        }
    };
    match answer {
        Err(failure) if failure.exit() == Exit::Unavailable => {
            let is_heard = is_heard
                || failure.reason().is_some()
                || any_member_responds(client, client.remaining().max(STATUS_TIMEOUT)).await;
            if is_heard { Ok(None) } else { Err(failure) }
        }
        answer => answer.map(Some),
    }
}

/// Tells whether any member answers within this time.
async fn any_member_responds(client: &Client, limit: Duration) -> bool {
    let members = client.members();
    let looks = members.iter().map(|member| query_member_with_timeout(client, member, limit));
    looks.collect::<FuturesUnordered<_>>().any(async |seen| seen.is_ok()).await
}

/// Has a member asked that is in contact with a quorum; where none is, the one that knows most. An agent that was removed, or is
/// cut off, knows only what was true then.
pub async fn seek_quorum(client: &Client) {
    if client.is_in_process() || member_has_quorum(client).await {
        return;
    }
    let members = client.members();
    if let Some(place) =
        freshest_member(&join_all(members.iter().map(|member| member_view(client, member))).await)
    {
        client.prefer(&members[place]);
    }
}

/// Whether the member asked last is in contact with a quorum: what it does not know then does not exist.
pub async fn member_has_quorum(client: &Client) -> bool {
    member_view(client, &client.last_asked()).await.is_some_and(|seen| seen.quorum)
}

/// Waits until the member asked last tells nothing new while another one would, and says so. Where no other one would, it
/// says that once and waits on.
pub async fn wait_until_member_is_stale(client: &Client) {
    let mut has_warned = false;
    loop {
        tokio::time::sleep(QUORUM_POLL_INTERVAL).await;
        let member = client.last_asked();
        let problem = match member_view(client, &member).await {
            Some(seen) if !is_cut_off(&seen) => {
                has_warned = false;
                continue;
            }
            Some(seen) => describe_lag(&seen, crate::now()),
            None => format!("{member} does not report whether it can reach a quorum"),
        };
        if all_member_views(client).await.iter().flatten().any(|seen| seen.quorum) {
            note(&format!("! {problem}; switching to another member"));
            return;
        }
        if !has_warned {
            note(&format!(
                "! {problem}; no other member in the context can reach a quorum, so updates are \
                 delayed"
            ));
            has_warned = true;
        }
    }
}

/// Whether a member has heard no quorum for longer than an election takes.
pub fn is_cut_off(seen: &pb::GetClusterResponse) -> bool {
    let unnoticed =
        seen.timers.as_ref().map_or(0, |timers| timers.election_max_ms.saturating_mul(2));
    !seen.quorum
        && seen.quorum_lost_ms.is_none_or(|ago| ago.saturating_sub(unnoticed) > ELECTION_MS)
}

/// Since when a member hears nothing new.
fn describe_lag(seen: &pb::GetClusterResponse, now: Timestamp) -> String {
    let node = seen.node.as_ref().map_or("", |node| &node.name);
    let since = match seen.quorum_lost_ms {
        Some(ago) => humanize::near(now.0.saturating_sub(ago), now),
        None => "it started".to_owned(),
    };
    format!("{node} is behind: it has had no contact with a quorum since {since}")
}

/// The place of the member whose answers are the newest.
fn freshest_member(seen: &[Option<pb::GetClusterResponse>]) -> Option<usize> {
    let known = |seen: &pb::GetClusterResponse| (seen.quorum, seen.generation, seen.applied_index);
    let places =
        seen.iter().enumerate().filter_map(|(place, seen)| Some((known(seen.as_ref()?), place)));
    // Of equals the first.
    places.max_by_key(|(known, place)| (*known, std::cmp::Reverse(*place))).map(|(_, place)| place)
}

/// Says how old an answer is that the member asked last gave from its own state: once, and only without a quorum.
pub async fn report_age(client: &Client) {
    if client.is_in_process() || client.as_of().get().is_some() {
        return;
    }
    match query_last_used_member(client).await {
        Ok(seen) if !seen.quorum => {
            note(&age_in_words(&seen));
            note_age(client, &seen);
        }
        Err(failure) if failure.exit() == Exit::Unavailable => report_unknown_age(client),
        _ => {}
    }
}

/// Says that the member asked last gave an answer, and then did not tell how old that is.
pub fn report_unknown_age(client: &Client) {
    let member = client.last_asked();
    let as_of = json!({ "node": member, "index": null, "at_ms": null, "quorum_lost_ms": null });
    if client.as_of().set(as_of).is_ok() {
        note(&format!(
            "! this data is not confirmed by a quorum, and {member} does not report how stale it is"
        ));
    }
}

/// Warns if the audit store of the member asked last is halted, or lacks records.
pub async fn report_audit_problem(client: &Client) {
    let seen = last_used_member_view(client).await;
    if let Some(seen) = seen.filter(|seen| !seen.audit_problem.is_empty()) {
        let node = seen.node.as_ref().map_or("", |node| &node.name);
        note(&format!(
            "warning: the audit log of {node} may be missing records: {}; query another agent, or \
             see: holdfast doctor",
            seen.audit_problem
        ));
    }
}

/// The time up to which the member asked last knows what happened: now, or its last contact with a quorum.
pub async fn known_until(client: &Client) -> Timestamp {
    let seen = last_used_member_view(client).await;
    let now = crate::now();
    seen.map_or(now, |seen| contact_at(&seen, now))
}

fn contact_at(seen: &pb::GetClusterResponse, now: Timestamp) -> Timestamp {
    match seen.quorum_lost_ms {
        _ if seen.quorum => now,
        Some(ago) => now.before(Duration::from_millis(ago)),
        None => Timestamp(seen.dns_at_ms),
    }
}

/// Has the data say how old it is, as the member that gave it sees the cluster.
pub fn note_age(client: &Client, seen: &pb::GetClusterResponse) {
    let node = seen.node.as_ref().map_or("", |node| &node.name);
    let as_of = json!({
        "node": node,
        "index": seen.applied_index,
        "at_ms": seen.dns_at_ms,
        "quorum_lost_ms": seen.quorum_lost_ms,
    });
    // Somebody else may have told it meanwhile.
    let _ = client.as_of().set(as_of);
}

/// Waits until the members that answer agree that there is no quorum, and has not been one for longer than an election.
async fn await_quorum_loss(client: &Client) {
    loop {
        tokio::time::sleep(QUORUM_CHECK_DELAY).await;
        let seen = all_member_views(client).await;
        let mut seen = seen.iter().flatten().peekable();
        if seen.peek().is_some() && seen.all(is_cut_off) {
            return;
        }
    }
}

/// How each member of the context sees the cluster, in its order.
async fn all_member_views(client: &Client) -> Vec<Option<pb::GetClusterResponse>> {
    let members = client.members();
    join_all(members.iter().map(|member| member_view(client, member))).await
}

/// How a member sees the cluster, where it answers.
pub async fn member_view(client: &Client, member: &str) -> Option<pb::GetClusterResponse> {
    query_member_with_timeout(client, member, STATUS_TIMEOUT).await.ok()
}

/// How the member asked last sees the cluster. One that has just answered may take the whole timeout.
pub async fn last_used_member_view(client: &Client) -> Option<pb::GetClusterResponse> {
    query_last_used_member(client).await.ok()
}

async fn query_last_used_member(client: &Client) -> Result<pb::GetClusterResponse, Failure> {
    let limit = if client.was_answered() { client.timeout() } else { STATUS_TIMEOUT };
    query_member_with_timeout(client, &client.last_asked(), limit).await
}

async fn query_member_with_timeout(
    client: &Client,
    member: &str,
    limit: Duration,
) -> Result<pb::GetClusterResponse, Failure> {
    let member = client.only(member, limit)?;
    let message = pb::GetClusterRequest::default();
    rpc!(member.call("read the cluster status"), cluster.get_cluster(message)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_knows_nothing_of_the_time_after_its_last_contact() {
        for (quorum, quorum_lost_ms, known) in
            [(true, None, 9000), (false, Some(2000), 7000), (false, None, 500)]
        {
            let seen = pb::GetClusterResponse {
                quorum,
                quorum_lost_ms,
                dns_at_ms: 500,
                ..Default::default()
            };
            assert_eq!(contact_at(&seen, Timestamp(9000)), Timestamp(known));
        }
    }

    #[test]
    fn without_a_quorum_the_member_that_knows_most_is_asked() {
        let knows = |quorum, generation, applied_index| {
            Some(pb::GetClusterResponse { quorum, generation, applied_index, ..Default::default() })
        };
        assert_eq!(freshest_member(&[None, knows(false, 0, 121), knows(false, 0, 127)]), Some(2));
        assert_eq!(freshest_member(&[knows(false, 0, 9), knows(false, 0, 9)]), Some(0));
        assert_eq!(freshest_member(&[knows(false, 0, 127), knows(true, 0, 9)]), Some(1));
        assert_eq!(freshest_member(&[knows(false, 0, 127), knows(false, 1, 9)]), Some(1));
        assert_eq!(freshest_member(&[None]), None);
    }

    #[test]
    fn a_member_is_behind_once_an_election_would_be_over() {
        let seen = |quorum, quorum_lost_ms| pb::GetClusterResponse {
            quorum,
            quorum_lost_ms,
            node: Some(pb::Node { name: "a1".into(), ..pb::Node::default() }),
            ..pb::GetClusterResponse::default()
        };
        assert!(!is_cut_off(&seen(true, None)) && !is_cut_off(&seen(false, Some(ELECTION_MS))));
        assert!(is_cut_off(&seen(false, Some(ELECTION_MS + 1))) && is_cut_off(&seen(false, None)));
        let timers = Some(pb::RaftTimers { election_max_ms: 6_000, ..Default::default() });
        assert!(!is_cut_off(&pb::GetClusterResponse { timers, ..seen(false, Some(13_000)) }));
        let now = Timestamp(1_795_227_886_123);
        assert_eq!(
            describe_lag(&seen(false, Some(6_000)), now),
            "a1 is behind: it has had no contact with a quorum since 02:24:40.123Z"
        );
        let told = describe_lag(&seen(false, None), now);
        assert_eq!(told, "a1 is behind: it has had no contact with a quorum since it started");
    }

    #[test]
    fn how_old_it_is_is_said_in_one_line() {
        let seen = pb::GetClusterResponse {
            applied_index: 812,
            node: Some(pb::Node { name: "a1".into(), ..pb::Node::default() }),
            quorum_lost_ms: Some(252_000),
            dns_at_ms: 1_795_227_886_123,
            ..pb::GetClusterResponse::default()
        };
        assert_eq!(
            age_in_words(&seen),
            "! no quorum: this is the local state of a1 at index 812, last changed \
             2026-11-21T02:24:46.123Z; last contact with a quorum was 4m12s ago"
        );
        let new = pb::GetClusterResponse { quorum_lost_ms: None, dns_at_ms: 0, ..seen };
        let expected = "! no quorum: a1 has not loaded any cluster data yet; no contact with a quorum since it started";
        assert_eq!(age_in_words(&new), expected);
    }
}
