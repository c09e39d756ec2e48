//! `holdfast login` and `holdfast logout`: single sign-on through the cluster's identity provider.

use std::sync::Arc;

use holdfast_oidc::{Challenge, LoginStep, Tokens};
use holdfast_types::RequestId;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;
use tonic::{Code, Response};

use crate::bearer::logins::{Login, Logins, Target};
use crate::bearer::{Bearer, check_token_size, provider, provider_failure, token_from_environment};
use crate::client::{Client, cluster, rpc};
use crate::context::{Connection, Security, resolve_tls_files, without_credentials};
use crate::failure::Failure;
use crate::output::{Page, note, shown};
use crate::session::{Outcome, Session};
use crate::survey::fetch_cluster;

/// Arguments of `login`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name or URL of the identity provider, if the cluster has several [default: the first].
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Use the device flow, even if the cluster is set up for a browser on this host.
    #[arg(long)]
    device: bool,
}

/// Signs in, and stores the tokens if the cluster accepts them.
pub(crate) async fn login(session: &Session, args: Args) -> Outcome {
    let (members, anonymous) = without_credentials(&session.options)?;
    let logins = Logins::of_user()?;
    let mut target = Target::new(&anonymous.authorities, &members);
    let connect = |bearer: Bearer| {
        let security = Security::Bearer(Arc::new(bearer));
        let connection = Connection { members: members.clone(), security, group: None };
        let request_id = RequestId(uuid::Uuid::new_v4().as_u128());
        Client::new(connection, request_id, session.options.patience())
    };
    let providers = fetch_identity_providers(&connect(anonymous.without_token())?).await?;
    let mut challenge = choose_provider(&providers, args.issuer.as_deref())?.clone();
    if args.issuer.is_none() && providers.len() > 1 {
        note(&format!("Using the first of {}; choose another with --issuer.", labels(&providers)));
    }
    if args.device {
        challenge.redirect_uri = None;
    }
    let tokens = provider(&challenge).log_in(&challenge, &print_login_step).await;
    let tokens = tokens.map_err(|error| provider_failure("log in", &error))?;
    check_token_size(&tokens.bearer())?;

    let client = connect(anonymous.with_token(tokens.bearer()))?;
    let question = pb::CheckAccessRequest { verb: "read".to_owned(), ..Default::default() };
    let access = rpc!(client.call("log in"), resources.check_access(question)).await?;
    // A user without a binding cannot list the members.
    if let Ok(seen) = fetch_cluster(&client, false).await {
        target.endpoints.extend(seen.value.members.into_iter().map(|member| member.api_address));
    }
    let _lock = logins.lock().await?;
    logins.remove(&target)?;
    let login = Login { target, provider: challenge, tokens, started_at: None };
    logins.save(&login)?;

    let subject = format!("user:{}", access.name);
    let data = json!({ "subject": subject, "issuer": login.provider.issuer });
    let page = Page::line(data, format!("logged in as {}", shown(&subject)));
    session.finish(&page.warnings(warnings(session, &access, &login.tokens)?))
}

/// Returns the providers that an agent names when it refuses a request without credentials.
async fn fetch_identity_providers(client: &Client) -> Result<Vec<Challenge>, Failure> {
    let asked = client.call("log in", async |channel| {
        let request = client.request(pb::GetClusterRequest::default());
        match cluster(channel).get_cluster(request).await {
            Err(status) if status.code() == Code::Unauthenticated => {
                let header = status.metadata().get("www-authenticate");
                let header = header.and_then(|value| value.to_str().ok());
                Ok(Response::new(header.map(Challenge::parse_all)))
            }
            other => other.map(|response| response.map(|_| None)),
        }
    });
    asked.await?.value.filter(|providers| !providers.is_empty()).ok_or_else(|| {
        let agent = client.last_asked();
        Failure::error(format!("cannot log in: the agent at {agent} has no identity provider"))
            .next("add an [oidc] section to the agents' configuration, or use a client certificate")
    })
}

fn labels(providers: &[Challenge]) -> String {
    let labels: Vec<&str> =
        providers.iter().map(|it| it.name.as_ref().unwrap_or(&it.issuer).as_str()).collect();
    labels.join(", ")
}

fn choose_provider<'a>(
    providers: &'a [Challenge],
    wanted: Option<&str>,
) -> Result<&'a Challenge, Failure> {
    let found = providers.iter().find(|provider| {
        wanted.is_none_or(|text| provider.name.as_deref() == Some(text) || provider.issuer == text)
    });
    found.ok_or_else(|| {
        let wanted = wanted.unwrap_or_default();
        Failure::usage(format!(
            "cannot log in: the cluster has no issuer {wanted:?} for interactive logins"
        ))
        .next(format!("set --issuer to one of {}", labels(providers)))
    })
}

fn print_login_step(step: LoginStep) {
    note(&match step {
        LoginStep::OpenLink(url) => {
            format!("Open this page in a browser on this host.\n  page: {url}")
        }
        LoginStep::ConfirmCode { url, code } => format!(
            "Open this page in any browser, and confirm the code.\n  page: {}\n  code: {}",
            shown(&url),
            shown(&code)
        ),
        LoginStep::RetryWithoutOfflineAccess => {
            "The identity provider refused the scopes; trying again without offline_access. \
             With oidc.exact_scopes, an admin can skip the first attempt."
                .to_owned()
        }
    });
}

fn warnings(
    session: &Session,
    access: &pb::CheckAccessResponse,
    tokens: &Tokens,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    if !access.allowed {
        warnings.push(format!("{}; {}", access.problem, access.next_step));
    }
    if tokens.refresh_token.is_none() {
        warnings.push(format!(
            "the identity provider issued no refresh token, so the login expires at {}; \
             providers can require the scope offline_access, and with oidc.redirect_uri also \
             oidc.prompt = \"consent\"",
            tokens.expires_at
        ));
    }
    let has_certificate = resolve_tls_files(&session.options)?.has_certificate();
    if token_from_environment(has_certificate)?.is_some() {
        warnings.push("commands use HOLDFAST_TOKEN instead of this login while it is set".into());
    } else if has_certificate {
        warnings.push(
            "commands use your client certificate instead of this login; to use the login, \
             remove cert and key from the context"
                .into(),
        );
    }
    Ok(warnings)
}

/// Deletes the stored tokens, and revokes the refresh token at the provider.
pub(crate) async fn logout(session: &Session) -> Outcome {
    let (members, anonymous) = without_credentials(&session.options)?;
    let logins = Logins::of_user()?;
    let lock = logins.lock().await?;
    let removed = logins.remove(&Target::new(&anonymous.authorities, &members))?;
    drop(lock);
    let mut warnings = Vec::new();
    for Login { provider: challenge, tokens, .. } in &removed {
        let Some(token) = &tokens.refresh_token else { continue };
        if let Err(error) = provider(challenge).revoke(&challenge.client(), token).await {
            warnings
                .push(format!("the refresh token was deleted but not revoked: {}", error.problem));
        }
    }
    let text = if removed.is_empty() { "you are not logged in" } else { "logged out" };
    let page = Page::line(json!({ "logged_out": !removed.is_empty() }), text);
    session.finish(&page.warnings(warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issuer_is_chosen_by_name_or_url_and_the_first_is_the_default() {
        let providers = [
            Challenge { issuer: "https://id.test".into(), ..Challenge::default() },
            Challenge { name: Some("partner".into()), ..Challenge::default() },
        ];
        for (wanted, index) in [(None, 0), (Some("https://id.test"), 0), (Some("partner"), 1)] {
            assert_eq!(choose_provider(&providers, wanted), Ok(&providers[index]));
        }
        assert!(choose_provider(&providers, Some("github")).is_err());
    }
}
