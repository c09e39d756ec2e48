//! The login of a CLI: chooses the flow, and does without `offline_access` if that is refused.

use crate::challenge::Challenge;
use crate::error::OidcError;
use crate::provider::Provider;
use crate::tokens::{Client, FlowError, OFFLINE_ACCESS, Tokens};

/// What the user must be shown during a login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoginStep {
    /// The user opens this URL in a browser on the same host.
    OpenLink(String),
    /// The user confirms a code in any browser.
    ConfirmCode {
        /// The page at which the code is confirmed.
        url: String,
        /// The code.
        code: String,
    },
    /// The provider has refused the scopes, so the login starts again without `offline_access`.
    RetryWithoutOfflineAccess,
}

impl Provider {
    /// Signs a user in: with the code flow if there is a redirect URI, or else the device flow.
    pub async fn log_in(
        &self,
        challenge: &Challenge,
        show: &(dyn Fn(LoginStep) + Sync),
    ) -> Result<Tokens, OidcError> {
        let mut client = challenge.client();
        let scope = client.login_scope(&*self.metadata().await?);
        let can_retry = !client.exact_scopes && scope.split(' ').any(|it| it == OFFLINE_ACCESS);
        match self.run_login_flow(challenge, &client, show).await {
            Err(FlowError::Refused(refusal)) if can_retry && refusal.is_scope_error() => {}
            result => return Ok(result?),
        }
        show(LoginStep::RetryWithoutOfflineAccess);
        client.scopes.retain(|scope| scope != OFFLINE_ACCESS);
        client.exact_scopes = true;
        Ok(self.run_login_flow(challenge, &client, show).await?)
    }

    async fn run_login_flow(
        &self,
        challenge: &Challenge,
        client: &Client,
        show: &(dyn Fn(LoginStep) + Sync),
    ) -> Result<Tokens, FlowError> {
        let Some(redirect_uri) = &challenge.redirect_uri else {
            let pending = self.start_device_flow(client).await?;
            let code = pending.user_code.clone();
            show(LoginStep::ConfirmCode { url: pending.url().to_owned(), code });
            return self.poll_for_tokens(client, &pending).await;
        };
        let mut pending = self.start_loopback_authorization(client, redirect_uri).await?;
        if let Some(prompt) = &challenge.prompt {
            pending.url.query_pairs_mut().append_pair("prompt", prompt);
        }
        show(LoginStep::OpenLink(pending.url.to_string()));
        self.await_redirect(client, pending).await
    }
}
