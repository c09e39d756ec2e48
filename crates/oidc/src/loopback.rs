//! The code flow with PKCE for a CLI, which receives the code on loopback (RFC 8252).

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use axum::Router;
use axum::http::header::CONNECTION;
use axum::http::{StatusCode, Uri};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;
use url::{Host, Url, form_urlencoded};

use crate::code_flow::{SignInSecrets, random_secret};
use crate::error::{OidcError, quoted};
use crate::provider::Provider;
use crate::tokens::{Client, FlowError, Refusal, Tokens};

/// The longest wait for the user.
const MAX_WAIT: Duration = Duration::from_secs(900);

/// A sign-in that waits for the provider to redirect the user's browser to this host.
#[derive(Debug)]
pub(crate) struct LoopbackAuthorization {
    /// The URL that the user opens.
    pub(crate) url: Url,
    listener: TcpListener,
    redirect_uri: String,
    secrets: SignInSecrets,
}

/// Returns the address of a redirect URI, with port 0 if it has none; `None` unless it is a plain
/// HTTP URL on loopback.
pub fn loopback_address(redirect_uri: &str) -> Option<SocketAddr> {
    let url = Url::parse(redirect_uri).ok()?;
    let ip: IpAddr = match url.host()? {
        Host::Domain("localhost") => Ipv4Addr::LOCALHOST.into(),
        Host::Domain(_) => return None,
        Host::Ipv4(ip) => ip.into(),
        Host::Ipv6(ip) => ip.into(),
    };
    let is_plain = url.query().or(url.fragment()).is_none() && !url.authority().contains('@');
    let is_usable = url.scheme() == "http" && ip.is_loopback() && is_plain;
    is_usable.then(|| SocketAddr::new(ip, url.port().unwrap_or(0)))
}

/// Returns a listener for a redirect URI, and the URI with the listener's port.
async fn listen(redirect_uri: &str) -> Result<(TcpListener, String), OidcError> {
    let unusable = || {
        let problem = format!("the redirect URI {} is not on loopback", quoted(redirect_uri));
        OidcError::new(problem, "correct oidc.redirect_uri in the agents' configuration")
    };
    let address = loopback_address(redirect_uri).ok_or_else(unusable)?;
    let failed = |error: std::io::Error| {
        let problem = format!("cannot listen at {address}: {error}");
        OidcError::new(problem, "stop the program that uses the port, or add --device")
    };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    if address.port() != 0 {
        // Providers compare the text, so it is not normalized.
        return Ok((listener, redirect_uri.to_owned()));
    }
    let port = listener.local_addr().map_err(failed)?.port();
    let mut url = Url::parse(redirect_uri).map_err(|_| unusable())?;
    url.set_port(Some(port)).map_err(|()| unusable())?;
    Ok((listener, url.into()))
}

/// Returns the result in a request; `None` unless it is the redirect of this sign-in.
fn code_from_redirect(uri: &Uri, state: &str) -> Option<Result<String, Refusal>> {
    let mut query: BTreeMap<String, String> =
        form_urlencoded::parse(uri.query()?.as_bytes()).into_owned().collect();
    if query.get("state")? != state {
        return None;
    }
    Some(match query.remove("error") {
        Some(error) => Err(Refusal { error, error_description: query.remove("error_description") }),
        None => Ok(query.remove("code")?),
    })
}

/// Serves requests until one has the result of the sign-in.
async fn receive_code(listener: TcpListener, state: String) -> Option<Result<String, Refusal>> {
    let (sender, mut results) = mpsc::channel(1);
    let respond = move |uri: Uri| async move {
        // A retry on the same port must not reach this handler through an open connection.
        let close = [(CONNECTION, "close")];
        let Some(result) = code_from_redirect(&uri, &state) else {
            return (
                StatusCode::BAD_REQUEST,
                close,
                "Open the link that `holdfast login` printed last.",
            );
        };
        // Only the first result counts.
        let _ = sender.try_send(result);
        (StatusCode::OK, close, "Close this page, and return to your terminal for the result.")
    };
    let router: Router = Router::new().fallback(respond);
    tokio::select! {
        result = results.recv() => result,
        _ = axum::serve(listener, router).into_future() => None,
    }
}

impl Provider {
    /// Starts a sign-in. A redirect URI without a port gets a free one.
    pub(crate) async fn start_loopback_authorization(
        &self,
        client: &Client,
        redirect_uri: &str,
    ) -> Result<LoopbackAuthorization, OidcError> {
        let (listener, redirect_uri) = listen(redirect_uri).await?;
        let secrets = SignInSecrets::derive(&random_secret()?);
        let metadata = self.metadata().await?;
        let scope = client.login_scope(&metadata);
        let url =
            self.authorization_url_with_scope(client, &redirect_uri, &secrets, &scope).await?;
        Ok(LoopbackAuthorization { url, listener, redirect_uri, secrets })
    }

    /// Waits for the user's browser, and exchanges its code for tokens.
    pub(crate) async fn await_redirect(
        &self,
        client: &Client,
        authorization: LoopbackAuthorization,
    ) -> Result<Tokens, FlowError> {
        let LoopbackAuthorization { listener, redirect_uri, secrets, .. } = authorization;
        let received = timeout(MAX_WAIT, receive_code(listener, secrets.state.clone())).await;
        let code = received.ok().flatten().ok_or_else(|| {
            OidcError::new(
                format!("the browser was not redirected back to {redirect_uri}"),
                format!("{} with a browser on this host, or add --device", OidcError::SIGN_IN),
            )
        })??;
        self.exchange_code(client, &redirect_uri, &secrets, &code).await
    }
}
