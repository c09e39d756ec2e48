//! Finds out whether the cluster still counts on a host that an earlier `join` configured.

use holdfast_state::log::command::RefusalCause;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::token::ClusterToken;
use toml::Table;

use super::files::{self, Files};
use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::options::Options;
use crate::session::Session;
use crate::survey::{MEMBER_TIMEOUT, fetch_cluster, leader_view};

/// Errors: the cluster says that the agent is neither a member nor joining. Silence is no error.
pub(super) async fn check(
    files: &Files<'_>,
    config: &Table,
    token: &ClusterToken,
    session: &Session,
) -> Result<(), Failure> {
    let id = config.get("node").and_then(|node| node.get("id")?.as_integer());
    let Some(id) = id.and_then(|id| u64::try_from(id).ok()) else { return Ok(()) };
    let operator = Options {
        endpoint: token.addresses.iter().map(ToString::to_string).collect(),
        timeout: Some(MEMBER_TIMEOUT),
        ..super::options(files, session)
    };
    // Until it is a member, an agent that reuses a lost host's name is refused like that host.
    if files.is_unfinished() && has_open_join_token(operator.clone(), id).await.unwrap_or(false) {
        return Ok(());
    }
    // The operator's certificate outlives a removal, and can be revoked without one.
    let options = Options {
        cert: Some(files.path(files::AGENT_CERT)),
        key: Some(files.path(files::AGENT_KEY)),
        ..operator
    };
    let is_refused = |failure: Failure| {
        // Cancelling a join revokes its certificate.
        failure.reason() == Some("CERTIFICATE_REVOKED")
            || failure.refusal_cause() == Some(RefusalCause::RemovedAgent)
    };
    let asked = async { is_unknown(&Session::new(options).client()?, id).await };
    if !asked.await.unwrap_or_else(is_refused) {
        return Ok(());
    }
    Err(Failure::error(
        "this host has the files of an agent that was removed or revoked, or whose join was cancelled",
    )
    .next(files.reset_advice("join again")))
}

/// Whether a token with this id is open.
async fn has_open_join_token(options: Options, id: u64) -> Result<bool, Failure> {
    let client = Session::new(options).client()?;
    let message = pb::GetCredentialsRequest {};
    let known = rpc!(client.call("read the tokens"), credentials.get_credentials(message)).await?;
    Ok(known.tokens.iter().any(|token| token.id == id))
}

/// Whether the leader knows neither an open token nor a member with this id.
async fn is_unknown(client: &Client, id: u64) -> Result<bool, Failure> {
    let seen = leader_view(client).await?;
    let Some(leader) = seen.members.iter().find(|member| member.leader) else { return Ok(false) };
    let leader = client.only(&leader.api_address, MEMBER_TIMEOUT)?;
    // In this order, because a token is closed after its agent has become a member.
    let message = pb::GetCredentialsRequest {};
    let known = rpc!(leader.call("read the tokens"), credentials.get_credentials(message)).await?;
    let seen = fetch_cluster(&leader, false).await?.value;
    Ok(seen.quorum
        && known.tokens.iter().all(|token| token.id != id)
        && seen.members.iter().all(|member| member.id != id))
}
