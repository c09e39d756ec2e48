//! `holdfast token create | list | revoke`: API tokens for scripts and HTTP clients.

use std::time::Duration;

use holdfast_ops::resource::Verb;
use holdfast_state::access::sign_ins::{is_federated, normalize_subject};
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::{Client, rpc};
use crate::events::api_tokens::{holder, scope};
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, json as data, note, shown};
use crate::session::{Outcome, Session};

/// Commands of `token`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Create an API token and print it. It cannot be shown again.
    Create(CreateArgs),
    /// List your API tokens. Admins and auditors see all of them.
    List,
    /// Revoke an API token and those created with it, or all tokens and sessions of an identity.
    Revoke(RevokeArgs),
}

/// Arguments of `token create`.
#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
    /// Name that says what the token is for.
    name: String,
    /// Permissions that the token may use, such as read,report. Its holder must have them too.
    #[arg(long, required = true, value_delimiter = ',', value_name = "VERB")]
    allow: Vec<Verb>,
    /// Resource that it may read and change, such as service/shop (repeatable) [default: all].
    #[arg(long, value_name = "KIND/NAME")]
    on: Vec<String>,
    /// Time until it expires; at most 366d.
    #[arg(long = "for", value_parser = humanize::parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Act as this service account instead of as you. Requires an admin, or a binding on cluster/tokens/NAME.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    workload: Option<String>,
}

/// Arguments of `token revoke`.
#[derive(Debug, clap::Args)]
pub(crate) struct RevokeArgs {
    /// ID of the token, as shown by `holdfast token list`.
    #[arg(required_unless_present_any = ["holder", "name"])]
    id: Option<u64>,
    /// Revoke all tokens, logins and console sessions of this identity, such as user:oidc:ada or workload:ci.
    #[arg(long, conflicts_with = "id", value_name = "SUBJECT")]
    holder: Option<String>,
    /// Revoke the tokens with this name. Add --holder if several identities use the name.
    #[arg(long, conflicts_with = "id", value_name = "NAME")]
    name: Option<String>,
    /// Reason for the revocation, recorded in the audit log.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Runs the command.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let page = match args {
        Args::Create(args) => create(args, &client).await?,
        Args::List => list(&client).await?,
        Args::Revoke(args) => revoke(args, &client).await?,
    };
    session.finish(&page)
}

async fn create(args: CreateArgs, client: &Client) -> Result<Page, Failure> {
    let message = pb::CreateApiTokenRequest {
        request_id: client.request_id(),
        name: args.name,
        workload: args.workload.unwrap_or_default(),
        allow: args.allow.iter().map(ToString::to_string).collect(),
        on: args.on,
        lasting_ms: millis(args.lasting),
    };
    let what = "create the token";
    let response = rpc!(client.settle(what), credentials.create_api_token(message)).await?;
    let token = response.token.clone().unwrap_or_default();
    // Only the secret goes to standard output, so that `$(…)` captures it.
    note(&format!(
        "token {} acts as {} with {} until {}; store it now, it cannot be shown again",
        token.id,
        shown(&holder(&token)),
        shown(&scope(&token)),
        humanize::moment(token.expires_at_ms)
    ));
    Ok(Page::line(data::of(&response), response.secret))
}

async fn fetch(client: &Client) -> Result<pb::ListApiTokensResponse, Failure> {
    let message = pb::ListApiTokensRequest {};
    rpc!(client.call("list tokens"), credentials.list_api_tokens(message)).await
}

async fn list(client: &Client) -> Result<Page, Failure> {
    let response = fetch(client).await?;
    let mut table = Table::new(["ID", "NAME", "HOLDER", "SCOPE", "ISSUER", "EXPIRES"]);
    for token in &response.tokens {
        table.row([
            Cell::new(token.id),
            Cell::new(&token.name),
            Cell::new(holder(token)),
            Cell::new(scope(token)),
            Cell::new(&token.issuer),
            Cell::new(humanize::moment(token.expires_at_ms)),
        ]);
    }
    let page = Page::new(data::of(&response));
    Ok(page.table_or_placeholder(table, "no API tokens"))
}

async fn revoke(args: RevokeArgs, client: &Client) -> Result<Page, Failure> {
    if let Some(id) = args.id {
        return revoke_tokens(&[id], &args, client).await;
    }
    let tokens = fetch(client).await?.tokens;
    let subject = args.holder.as_deref().filter(|_| args.name.is_none());
    let page = match subject {
        Some(subject) if is_federated(subject) => {
            revoke_subject(subject, &tokens, &args, client).await?
        }
        _ => revoke_tokens(&select_tokens(&args, &tokens)?, &args, client).await?,
    };
    Ok(page.warnings(
        subject.map(|subject| issued_token_warnings(subject, &tokens)).unwrap_or_default(),
    ))
}

/// Revokes the API tokens, ID tokens and console sessions of a subject of single sign-on.
async fn revoke_subject(
    subject: &str,
    tokens: &[pb::ApiToken],
    args: &RevokeArgs,
    client: &Client,
) -> Result<Page, Failure> {
    let is_held =
        |token: &&pb::ApiToken| normalize_subject(&holder(token)) == normalize_subject(subject);
    let ids: Vec<u64> = tokens.iter().rev().filter(is_held).map(|token| token.id).collect();
    let message = pb::RevokeApiTokenRequest {
        // The earlier parts are those of `revoke_tokens`.
        request_id: client.request_id_of_part(ids.len()),
        holder: subject.to_owned(),
        reason: args.reason.clone().unwrap_or_default(),
        ..Default::default()
    };
    let sessions = format!("the logins and console sessions of {}", shown(subject));
    let what = format!("revoke {sessions}");
    let result = rpc!(client.settle(what), credentials.revoke_api_token(message)).await;
    let Err(failure) = result else {
        let mut lines: Vec<String> =
            ids.iter().map(|id| format!("token {id} is revoked")).collect();
        lines.push(format!("{sessions} are revoked"));
        lines.push(
            "next: disable the account at the identity provider, or it can sign in again"
                .to_owned(),
        );
        return Ok(Page::line(json!({ "revoked": ids, "sessions_ended": true }), lines.join("\n")));
    };
    let requirement = match failure.reason() {
        // An older agent ignores `holder`, and looks for the token with id 0.
        Some("NEEDS_UPGRADE" | "NOT_FOUND") => "cluster version 19",
        Some("PERMISSION_DENIED") => "`administer` on cluster/tokens",
        _ => return Err(failure),
    };
    let warning = format!("{sessions} remain valid: revoking them requires {requirement}");
    if ids.is_empty() {
        return Err(failure.instead(warning));
    }
    let page = revoke_tokens(&ids, args, client).await?;
    Ok(page.with("sessions_ended", false.into()).warnings([warning]))
}

/// Warns of the workload tokens that a subject created. Revoking them could stop those workloads.
fn issued_token_warnings(subject: &str, tokens: &[pb::ApiToken]) -> Vec<String> {
    let is_subject = |other: &str| normalize_subject(other) == normalize_subject(subject);
    let issued =
        tokens.iter().filter(|token| is_subject(&token.issuer) && !is_subject(&holder(token)));
    let warning = |token: &pb::ApiToken| {
        let workload = holder(token);
        format!("{subject} created token {} of {workload}, which stays valid; replace it", token.id)
    };
    issued.map(warning).collect()
}

async fn revoke_tokens(ids: &[u64], args: &RevokeArgs, client: &Client) -> Result<Page, Failure> {
    let mut lines = Vec::new();
    for (part, &id) in ids.iter().enumerate() {
        let reason = args.reason.clone().unwrap_or_default();
        let request_id = client.request_id_of_part(part);
        let message = pb::RevokeApiTokenRequest { request_id, id, reason, ..Default::default() };
        let what = format!("revoke token {id}");
        rpc!(client.settle(what), credentials.revoke_api_token(message)).await?;
        lines.push(format!("token {id} is revoked"));
    }
    Ok(Page::line(json!({ "revoked": ids }), lines.join("\n")))
}

/// Returns the matching tokens, the newest first, because revoking one revokes those that it created.
fn select_tokens(args: &RevokeArgs, tokens: &[pb::ApiToken]) -> Result<Vec<u64>, Failure> {
    let matches = |token: &&pb::ApiToken| {
        args.holder.as_ref().is_none_or(|subject| holder(token) == *subject)
            && args.name.as_ref().is_none_or(|name| token.name == *name)
    };
    let selected: Vec<&pb::ApiToken> = tokens.iter().rev().filter(matches).collect();
    let Some(first) = selected.first() else {
        let named = args.name.iter().map(|name| format!(" named {}", shown(name)));
        let held = args.holder.iter().map(|subject| format!(" of {}", shown(subject)));
        let problem =
            format!("no API token is visible to you{}", named.chain(held).collect::<String>());
        return Err(
            Failure::error(problem).next("specify the token as `holdfast token list` shows it")
        );
    };
    if selected.iter().any(|token| holder(token) != holder(first)) {
        let problem = format!("several identities have a token named {}", shown(&first.name));
        return Err(Failure::error(problem).next("choose one with --holder"));
    }
    Ok(selected.iter().map(|token| token.id).collect())
}
