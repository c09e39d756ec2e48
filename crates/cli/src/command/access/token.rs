//! `holdfast token create | list | revoke`: API tokens for scripts and HTTP clients.

use std::time::Duration;

use holdfast_ops::resource::Verb;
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
    /// Revoke an API token, and the tokens that were created with it.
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
    /// Act as this service account instead of as you. Only admins can do this.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    workload: Option<String>,
}

/// Arguments of `token revoke`.
#[derive(Debug, clap::Args)]
pub(crate) struct RevokeArgs {
    /// ID of the token, as shown by `holdfast token list`.
    #[arg(required_unless_present_any = ["holder", "name"])]
    id: Option<u64>,
    /// Revoke all tokens that act as this identity, such as user:ada or workload:ci.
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
    Ok(if table.is_empty() { page.text("no API tokens") } else { page.table(table) })
}

async fn revoke(args: RevokeArgs, client: &Client) -> Result<Page, Failure> {
    let ids = match args.id {
        Some(id) => vec![id],
        None => select(&args, &fetch(client).await?.tokens)?,
    };
    let mut lines = Vec::new();
    for (part, &id) in ids.iter().enumerate() {
        let reason = args.reason.clone().unwrap_or_default();
        let request_id = client.request_id_of_part(part);
        let message = pb::RevokeApiTokenRequest { request_id, id, reason };
        let what = format!("revoke token {id}");
        rpc!(client.settle(what), credentials.revoke_api_token(message)).await?;
        lines.push(format!("token {id} is revoked"));
    }
    Ok(Page::line(json!({ "revoked": ids }), lines.join("\n")))
}

/// Returns the matching tokens, the newest first, because revoking one revokes those that it created.
fn select(args: &RevokeArgs, tokens: &[pb::ApiToken]) -> Result<Vec<u64>, Failure> {
    let matches = |token: &&pb::ApiToken| {
        args.holder.as_ref().is_none_or(|subject| holder(token) == *subject)
            && args.name.as_ref().is_none_or(|name| token.name == *name)
    };
    let selected: Vec<&pb::ApiToken> = tokens.iter().rev().filter(matches).collect();
    let Some(first) = selected.first() else {
        let named = args.name.iter().map(|name| format!(" named {}", shown(name)));
        let held = args.holder.iter().map(|subject| format!(" of {}", shown(subject)));
        let problem = format!("you can see no API token{}", named.chain(held).collect::<String>());
        return Err(Failure::error(problem).next("write it as `holdfast token list` does"));
    };
    if selected.iter().any(|token| holder(token) != holder(first)) {
        let problem = format!("several identities have a token named {}", shown(&first.name));
        return Err(Failure::error(problem).next("choose one with --holder"));
    }
    Ok(selected.iter().map(|token| token.id).collect())
}
