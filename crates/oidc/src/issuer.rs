//! The issuers that a cluster trusts, and the conditions under which it accepts their tokens.

use std::sync::Arc;

use serde_json::Value;
use url::Url;

use crate::challenge::Challenge;
use crate::claims::{ClaimNames, Identity, RequiredClaims, strings};
use crate::code_flow::SignInSecrets;
use crate::error::{OidcError, quoted};
use crate::provider::Provider;
use crate::tokens::Client;
use crate::userinfo::{UserinfoCache, split_bearer_token};
use crate::verify::{read_header, unverified_claims};

/// Whom the tokens of an issuer identify.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum IssuerKind {
    /// People, who sign in with the CLI or the console.
    #[default]
    People,
    /// Programs, which get their tokens from the platform that runs them.
    Workloads,
}

/// The configuration of an issuer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IssuerConfig {
    /// The issuer, and the client or audience whose ID tokens the API accepts.
    pub provider: Challenge,
    /// The claims that identify a user or a workload.
    pub claims: ClaimNames,
    /// Whom its tokens identify.
    pub kind: IssuerKind,
    /// The claims that an ID token must have.
    pub require: RequiredClaims,
}

/// A trusted issuer. Clones share its caches.
#[derive(Debug, Clone)]
pub struct Issuer {
    /// Its configuration.
    pub config: IssuerConfig,
    /// Its endpoints and signing keys.
    pub provider: Arc<Provider>,
    userinfo: UserinfoCache,
}

impl Issuer {
    /// Creates an issuer without contacting it.
    pub fn new(config: IssuerConfig, provider: Arc<Provider>) -> Self {
        Self { config, provider, userinfo: UserinfoCache::default() }
    }

    /// Returns its name in the cluster; `None` for that of `[oidc]`.
    pub fn name(&self) -> Option<&str> {
        self.config.provider.name.as_deref()
    }

    /// Returns the URL at which a browser signs in to the console.
    pub async fn authorization_url(
        &self,
        client: &Client,
        redirect_uri: &str,
        secrets: &SignInSecrets,
    ) -> Result<Url, OidcError> {
        self.check_user_names_match_cli(client).await?;
        self.provider.authorization_url(client, redirect_uri, secrets).await
    }

    /// Returns the user who has signed in to the console with this code.
    pub async fn redeem_code(
        &self,
        client: &Client,
        redirect_uri: &str,
        secrets: &SignInSecrets,
        code: &str,
    ) -> Result<Identity, OidcError> {
        self.check_user_names_match_cli(client).await?;
        let tokens = self.provider.exchange_code(client, redirect_uri, secrets, code).await?;
        let mut claims = self.provider.await_verified_claims(&tokens.id_token, &client.id).await?;
        self.config.require.check(&claims)?;
        if let Some(access_token) = &tokens.access_token {
            claims = self.provider.add_userinfo_claims(claims, access_token).await?;
        }
        self.config.claims.read(&claims)
    }

    /// Errors: users would have another name with this client than with that of the CLI.
    async fn check_user_names_match_cli(&self, client: &Client) -> Result<(), OidcError> {
        let has_two_clients = client.id != self.config.provider.client_id;
        // Keycloak lists both types, and uses public subjects unless a client is set up otherwise.
        let is_pairwise = self.provider.metadata().await?.subject_types_supported == ["pairwise"];
        if has_two_clients && is_pairwise && self.config.claims.user == "sub" {
            return Err(OidcError::new(
                "the identity provider's claim \"sub\" differs between the clients of the CLI and \
                 the console, so users could approve their own requests",
                "set user_claim to a claim that is the same for both, such as \"oid\" at Entra ID",
            ));
        }
        Ok(())
    }

    /// Errors: an issuer for people has no way to sign in, so its tokens are those of programs.
    ///
    /// `[oidc]` is exempt, because released configurations may use it for such an issuer.
    fn check_supports_sign_in(&self) -> Result<(), OidcError> {
        let has_sign_in = self.provider.cached_metadata().is_some_and(|metadata| {
            metadata.authorization_endpoint.is_some()
                || metadata.device_authorization_endpoint.is_some()
        });
        if has_sign_in || self.config.kind == IssuerKind::Workloads || self.name().is_none() {
            return Ok(());
        }
        Err(OidcError::new(
            format!("users cannot sign in at {}", self.provider.issuer),
            "move this issuer from [[oidc.people]] to [[oidc.workloads]]",
        ))
    }

    fn verify(&self, id_token: &str, access_token: Option<String>) -> Result<Identity, OidcError> {
        let IssuerConfig { provider, claims: names, kind, require } = &self.config;
        let claims = self.provider.verified_claims(id_token, &provider.client_id, *kind)?;
        self.check_supports_sign_in()?;
        require.check(&claims)?;
        match access_token.filter(|_| provider.userinfo) {
            Some(token) => self.userinfo.identity(&self.provider, names, claims, token),
            None => names.read(&claims),
        }
    }
}

/// All trusted issuers.
#[derive(Debug, Clone)]
pub struct Issuers(pub Vec<Issuer>);

impl Issuers {
    /// Returns the issuers for people.
    pub fn user_issuers(&self) -> impl Iterator<Item = &Issuer> {
        self.0.iter().filter(|issuer| issuer.config.kind == IssuerKind::People)
    }

    /// Returns the `www-authenticate` value that names the issuers for people.
    pub fn www_authenticate_header(&self) -> String {
        let all: Vec<String> =
            self.user_issuers().map(|it| it.config.provider.to_string()).collect();
        if all.is_empty() { "Bearer".to_owned() } else { all.join(", ") }
    }

    /// Returns the first failure to fetch an issuer's keys.
    pub fn failure(&self) -> Option<OidcError> {
        self.0.iter().find_map(|issuer| issuer.provider.failure())
    }

    /// Verifies a bearer token without waiting for its issuer. Must be called on a Tokio runtime.
    pub fn verify(&self, bearer: &str) -> Result<(&Issuer, Identity), OidcError> {
        let (id_token, access_token) = split_bearer_token(bearer)?;
        read_header(id_token)?;
        let issuer = self.find_by_claims(&unverified_claims(id_token)?)?;
        Ok((issuer, issuer.verify(id_token, access_token)?))
    }

    /// Finds the issuer of a token. One with the audiences of both kinds is a workload's.
    fn find_by_claims(&self, claims: &Value) -> Result<&Issuer, OidcError> {
        let url = claims["iss"].as_str().unwrap_or_default();
        let candidates = self.0.iter().filter(|issuer| issuer.provider.issuer == url);
        let best = candidates.max_by_key(|issuer| {
            let audience = issuer.config.provider.client_id.as_str();
            let has_audience = strings(&claims["aud"]).any(|listed| listed == audience);
            (has_audience, issuer.config.kind == IssuerKind::Workloads)
        });
        best.ok_or_else(|| {
            let trusted: Vec<String> =
                self.0.iter().map(|it| quoted(&it.provider.issuer)).collect();
            OidcError::new(
                format!("the token's issuer is {}, not {}", quoted(url), trusted.join(" or ")),
                "use a token of this cluster's provider, or have oidc.issuer match the token's \
                 issuer exactly",
            )
        })
    }
}
