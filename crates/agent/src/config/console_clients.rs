//! The console's clients at the issuers, whose secrets must never be those that agents publish.

use std::path::Path;

use holdfast_oidc::{Challenge, Client, IssuerKind};

use super::validation::{Problem, problem};
use super::{AgentConfig, saved};

/// Why the console cannot use a configured client.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConsoleClientError {
    #[error("{key}: {why}")]
    PublishedSecret { key: String, why: String },
    #[error("{0}")]
    UnreadableSecret(String),
}

/// How the console signs users in at one issuer.
struct ConsoleOidcClient<'a> {
    /// What agents publish about the issuer, for the CLI.
    public: &'a Challenge,
    /// What precedes `client_id` and `client_secret` in the names of the console's keys.
    key_prefix: String,
    id: Option<&'a str>,
    secret_file: Option<&'a Path>,
}

impl ConsoleOidcClient<'_> {
    fn read(&self) -> Result<Client, ConsoleClientError> {
        let public = self.public.client();
        let Some(id) = self.id else { return Ok(public) };
        let key = format!("{}client_secret", self.key_prefix);
        let secret = self.secret_file.map(|file| saved::filled(&key, file)).transpose();
        let secret = secret.map_err(ConsoleClientError::UnreadableSecret)?;
        Ok(Client { id: id.to_owned(), secret, ..public })
    }
}

fn clients(config: &AgentConfig) -> Vec<ConsoleOidcClient<'_>> {
    let console = config.console.as_ref();
    let first = config.oidc.iter().map(|issuer| ConsoleOidcClient {
        public: &issuer.provider,
        key_prefix: "console.".to_owned(),
        id: console.and_then(|console| console.client_id.as_deref()),
        secret_file: console.and_then(|console| console.client_secret.as_deref()),
    });
    let people = config.issuers.iter().filter(|named| named.config.kind == IssuerKind::People);
    let further = people.enumerate().map(|(index, named)| ConsoleOidcClient {
        public: &named.config.provider,
        key_prefix: format!("oidc.people[{index}].console_"),
        id: named.console_client_id.as_deref(),
        secret_file: named.console_client_secret.as_deref(),
    });
    first.chain(further).collect()
}

/// Errors: agents would publish a secret of the console, or another secret of its client.
///
/// A file that cannot be read only stops the console, which checks again when it can.
pub(super) fn check(config: &AgentConfig) -> Result<(), Problem> {
    let clients = clients(config);
    let published: Vec<&String> =
        clients.iter().filter_map(|it| it.public.client_secret.as_ref()).collect();
    if published.is_empty() {
        return Ok(());
    }
    for client in &clients {
        let is_served = config.listen.console.is_some();
        let is_shared = client.id.map_or(is_served, |id| id == client.public.client_id);
        if is_shared && client.public.client_secret.is_some() {
            let why = "the console needs a client of its own, because agents publish the \
                       client_secret of the CLI; register a second client at the provider";
            return Err(problem(&format!("{}client_id", client.key_prefix), why));
        }
        let secret = client.secret_file.and_then(|_| client.read().ok()?.secret);
        if secret.is_some_and(|secret| published.contains(&&secret)) {
            let why = "it equals a client_secret in [oidc], which agents publish; remove it \
                       there, and replace the secret if an agent has run with it";
            return Err(problem(&format!("{}client_secret", client.key_prefix), why));
        }
    }
    Ok(())
}

/// Returns the console's client at each issuer for people, in the order of the issuers.
pub(crate) fn read(config: &AgentConfig) -> Result<Vec<Client>, ConsoleClientError> {
    check(config).map_err(|(key, why)| ConsoleClientError::PublishedSecret { key, why })?;
    clients(config).iter().map(ConsoleOidcClient::read).collect()
}
