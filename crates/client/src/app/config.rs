//! The agents that an application uses, and its credentials.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures_util::future::BoxFuture;
use holdfast_wire::tls::{CertificateFacts, TlsError, TlsFiles};
use tonic::metadata::{Ascii, MetadataValue};

use crate::connection::{Connection, Security, TokenSource, check_address, check_plaintext};
use crate::context::{ContextFile, ContextTls};
use crate::failure::Failure;
use crate::store::Store;

/// How to reach a cluster.
#[derive(Clone, Default)]
pub struct Config {
    /// The agents, the CA, and the client certificate if there is one.
    pub context: ContextFile,
    /// An API token, which takes precedence over a certificate.
    pub token: Option<String>,
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config").field("context", &self.context).finish_non_exhaustive()
    }
}

impl Config {
    /// Reads the context file that `HOLDFAST_CONTEXT` names. `HOLDFAST_ENDPOINT`, `HOLDFAST_CA`,
    /// `HOLDFAST_CERT`, `HOLDFAST_KEY` and `HOLDFAST_TOKEN` override it.
    ///
    /// The CLI's default context is not used, because it has an operator's credentials.
    pub fn from_env() -> Result<Self, Failure> {
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let path = |name| variable(name).map(PathBuf::from);
        let text = |name| variable(name).map(|value| value.to_string_lossy().trim().to_owned());
        let mut context = match path("HOLDFAST_CONTEXT") {
            Some(file) => ContextFile::read(&file)?,
            None => ContextFile::default(),
        };
        if let Some(list) = text("HOLDFAST_ENDPOINT") {
            let addresses = list.split(',').map(str::trim).filter(|address| !address.is_empty());
            context.endpoints = addresses.map(str::to_owned).collect();
        }
        let files = ContextTls {
            ca: path("HOLDFAST_CA"),
            cert: path("HOLDFAST_CERT"),
            key: path("HOLDFAST_KEY"),
        };
        context.plaintext &= files == ContextTls::default();
        context.tls = files.or(context.tls);
        let token = crate::token::from_environment(context.tls.has_certificate())?;
        Ok(Self { context, token })
    }

    pub(super) fn connection(&self) -> Result<Connection, Failure> {
        let members = self.context.endpoints.clone();
        if members.is_empty() {
            return Err(Failure::usage("no agent address is configured").next(
                "set HOLDFAST_CONTEXT to a context file, or HOLDFAST_ENDPOINT to HOST:PORT",
            ));
        }
        let security = self.transport_security()?;
        for member in &members {
            check_address(member)?;
            check_plaintext(member, &security)?;
        }
        // Each request goes to the group that has its service.
        Ok(Connection { members, security, group: None })
    }

    pub(super) fn state_store(&self) -> Store {
        let ContextTls { ca, cert, .. } = &self.context.tls;
        cert.as_deref().or(ca.as_deref()).map(Store::beside).unwrap_or_default()
    }

    fn transport_security(&self) -> Result<Security, Failure> {
        if self.context.plaintext {
            return Ok(Security::Plaintext);
        }
        let unusable = |error: TlsError| Failure::error(error.to_string());
        let ContextTls { ca, cert, key } = self.context.tls.clone();
        let ca = ca.ok_or_else(|| {
            Failure::usage("no CA is configured").next("set HOLDFAST_CA to the cluster's ca.pem")
        })?;
        if let Some(token) = &self.token {
            let authorities = CertificateFacts::read(&ca).map_err(unusable)?;
            return Ok(Security::Bearer(Arc::new(ApiToken::new(token, authorities)?)));
        }
        let (cert, key) = cert.zip(key).ok_or_else(|| {
            Failure::usage("no credentials are configured")
                .next("set HOLDFAST_TOKEN, or HOLDFAST_CERT and HOLDFAST_KEY")
        })?;
        Security::mutual_tls(TlsFiles { cert, key, ca: vec![ca] }, crate::now())
    }
}

#[derive(Debug)]
struct ApiToken {
    header: MetadataValue<Ascii>,
    authorities: Vec<CertificateFacts>,
    has_waited: AtomicBool,
}

impl ApiToken {
    fn new(token: &str, authorities: Vec<CertificateFacts>) -> Result<Self, Failure> {
        let mut header: MetadataValue<Ascii> = format!("Bearer {token}").parse().map_err(|_| {
            Failure::usage("the API token contains control characters")
                .next("use the token exactly as `holdfast token create` printed it")
        })?;
        header.set_sensitive(true);
        Ok(Self { header, authorities, has_waited: AtomicBool::new(false) })
    }
}

impl TokenSource for ApiToken {
    fn authorities(&self) -> &[CertificateFacts] {
        &self.authorities
    }

    fn authorization(&self) -> Option<MetadataValue<Ascii>> {
        Some(self.header.clone())
    }

    fn mark_refused(&self) -> bool {
        false
    }

    fn refresh(&self) -> BoxFuture<'_, Result<bool, Failure>> {
        Box::pin(async { Ok(false) })
    }

    fn signing_key_timeout_flag(&self) -> &AtomicBool {
        &self.has_waited
    }
}
