//! The listener of the shared console (`listen.console`).
//!
//! It is a supervised task on low-priority threads. A port that is in use or a missing file is
//! retried, and never stops the agent.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use holdfast_console::{ConsoleIssuer, Pages, SharedConsole, SharedConsoleConfig};
use holdfast_oidc::Client;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use holdfast_wire::listener::{ConnectionLimits, LimitedListener, Port};
use holdfast_wire::tls::OpenTls;
use hyper::body::Incoming;
use hyper::service::service_fn;
use tokio::net::TcpListener;

use super::lifecycle::listeners::listen;
use crate::access::console_sessions::ConsoleSessions;
use crate::access::server_certificate;
use crate::config::{AgentConfig, ConsoleConfig, Tls, console_clients};
use crate::context::tasks::Tasks;
use crate::context::{http1, low_priority};

/// A whole office can be behind one address, and each browser opens several connections.
const CONNECTIONS: ConnectionLimits = ConnectionLimits { total: 1024, local: 32, per_address: 512 };
/// The time for which a browser may send nothing, which is longer than a stream of updates lasts.
const SILENCE: Duration = Duration::from_secs(120);
/// The time within which a browser must send the head of its next request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest head of a request in bytes. Cookies of other sites in the same domain count too.
const MAX_HEAD: usize = 64 * 1024;

/// What the console is served from.
#[derive(Clone)]
struct ConsoleListener {
    address: SocketAddr,
    config: ConsoleConfig,
    agent: Arc<AgentConfig>,
    sessions: Arc<ConsoleSessions>,
    clock: Arc<dyn Clock>,
}

/// Starts the console if this agent serves it.
pub(super) fn begin(
    tasks: &Tasks,
    agent: &AgentConfig,
    sessions: ConsoleSessions,
    clock: Arc<dyn Clock>,
) {
    let Some((address, config)) = agent.listen.console.zip(agent.console.clone()) else { return };
    if sessions.sealing_keys.are_known() && sessions.sealing_keys.is_empty() {
        tracing::warn!("console sessions work only at this agent, because secrets.keys is empty");
    }
    let agent = Arc::new(agent.clone());
    let listener = ConsoleListener { address, config, agent, sessions: Arc::new(sessions), clock };
    tasks.run("console", listener, |listener| async {
        let serving = async {
            if let Err(problem) = listener.serve().await {
                tracing::error!(problem, "the console is not served");
            }
        };
        if let Err(error) = low_priority::run("console", serving).await {
            tracing::error!(%error, "the console is not served");
        }
    });
}

/// Checks the files that the console needs. Errors: the key, and what is wrong with its file.
pub fn check_console(agent: &AgentConfig, now: Timestamp) -> Result<(), String> {
    let served = agent.console.as_ref().filter(|_| agent.listen.console.is_some());
    served.map_or(Ok(()), |config| read_files(config, agent, now).map(drop))
}

/// Reads the certificate, and the client for each issuer for people, in the order of the issuers.
fn read_files(
    config: &ConsoleConfig,
    agent: &AgentConfig,
    now: Timestamp,
) -> Result<(OpenTls, Vec<Client>), String> {
    let (name, cert, key) = match (&config.cert, &agent.tls) {
        (Some([cert, key]), _) => ("console.cert", cert, key),
        (None, Tls::Mutual { cert, key, .. }) => ("tls.cert", cert, key),
        (None, Tls::Plaintext) => return Err("console.cert: it is missing".to_owned()),
    };
    let tls = OpenTls::load(cert, key, now).map_err(|error| format!("{name}: {error}"))?;
    Ok((tls, console_clients::read(agent).map_err(|error| error.to_string())?))
}

impl ConsoleListener {
    async fn serve(self) -> Result<(), String> {
        let (tls, clients) = read_files(&self.config, &self.agent, self.clock.now())?;
        let listener = listen("listen.console", self.address).await;
        let (listener, tls) = (listener.map_err(|error| error.to_string())?, Arc::new(tls));
        tokio::select! {
            () = accept(listener, &tls, Arc::new(self.console(clients))) => {}
            () = server_certificate::follow(Some(tls.clone()), self.clock.clone()) => {}
        }
        Ok(())
    }

    fn console(&self, clients: Vec<Client>) -> SharedConsole {
        let issuers = self.sessions.single_sign_on.issuers.user_issuers().cloned().zip(clients);
        let config = SharedConsoleConfig {
            url: self.config.url.clone(),
            issuers: issuers.map(|(issuer, client)| ConsoleIssuer { issuer, client }).collect(),
            session_lifetime: self.config.session_lifetime,
        };
        let sessions = self.sessions.clone();
        let api = Arc::new(sessions.api.channel());
        let keys = move || sessions.shared_encryption_keys();
        let pages = Pages::with_session_keys(api, self.config.grafana.clone(), keys);
        SharedConsole::with_session_backend(config, pages, self.sessions.clone())
    }
}

async fn accept(listener: TcpListener, tls: &OpenTls, console: Arc<SharedConsole>) {
    let accepted = LimitedListener::new(listener, Port::Console, CONNECTIONS, SILENCE).incoming();
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let console = console.clone();
        async move { Ok::<_, Infallible>(console.respond(request.map(Body::new)).await) }
    });
    http1::serve(tls.server().secure(accepted), HEAD_TIMEOUT, MAX_HEAD, service).await;
}
