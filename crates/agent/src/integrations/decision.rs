//! The listeners of the decision URL and of HAProxy's agent check.
//!
//! They start and stop with DNS, so they serve the last known view while the group does not run.
//! They share one thread of their own, which is all that a flood can occupy.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_decision::{AgentCheck, Source, router};
use holdfast_dns::AnswersSource;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use holdfast_wire::listener::{ConnectionLimits, LimitedListener, Port};
use holdfast_wire::tls::OpenTls;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use super::listener_status::ListenerStatus;
use crate::access::server_certificate;
use crate::config::{AgentConfig, DecisionConfig};
use crate::context::{http1, own_thread};

/// Connections of each listener. HAProxy opens one for each server that it polls.
const CONNECTIONS: ConnectionLimits = ConnectionLimits { total: 1024, local: 64, per_address: 256 };
/// Time within which a client must send the head of its next request.
const PATIENCE: Duration = Duration::from_secs(10);
/// Longest head of a request, in bytes.
const MOST_BYTES: usize = 8192;

/// The open sockets, which belong to no runtime yet, and the certificate.
struct Listeners {
    url: Option<std::net::TcpListener>,
    haproxy: Option<std::net::TcpListener>,
    tls: Option<Arc<OpenTls>>,
}

/// Serves the configured listeners until `stop`, and returns their status.
///
/// Errors: they cannot be opened on the agent's first start. On later starts that must not stop
/// DNS, so they are tried again.
pub(crate) fn start(
    config: &DecisionConfig,
    is_first_start: bool,
    has_predecessor: bool,
    answers: &AnswersSource,
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) -> Result<ListenerStatus, String> {
    let status = ListenerStatus::default();
    if config.sockets().next().is_none() {
        return Ok(status);
    }
    // An agent that replaces another one listens before that one stops.
    let mut first = match open(config, has_predecessor, clock.now()) {
        Err(problem) if is_first_start => return Err(problem),
        opened => Some(opened),
    };
    let (config, answers, opening) = (config.clone(), answers.clone(), status.clone());
    let serving = async move {
        let attempt = || ready(first.take().unwrap_or_else(|| open(&config, false, clock.now())));
        let listeners = opening.open(attempt).await;
        if let Err(error) = serve(listeners, config, answers, clock).await {
            opening.fail(&format!("decision: {error}; restart the agent"));
        }
    };
    let until_stop = async move {
        stop.run_until_cancelled(serving).await;
    };
    let running = status.clone();
    tokio::spawn(async move {
        if let Err(error) = own_thread::run("decision", until_stop).await {
            running.fail(&format!("decision: {error}; restart the agent"));
        }
    });
    Ok(status)
}

/// Checks the certificate of the decision URL. Errors: the key, and what is wrong with its file.
pub fn check_decision(config: &AgentConfig, now: Timestamp) -> Result<(), String> {
    certificate(&config.decision, now).map(drop)
}

fn certificate(config: &DecisionConfig, now: Timestamp) -> Result<Option<Arc<OpenTls>>, String> {
    let loaded =
        config.cert.as_ref().map(|[cert, key]| OpenTls::load(cert, key, now).map(Arc::new));
    loaded.transpose().map_err(|error| format!("decision.cert: {error}"))
}

fn open(config: &DecisionConfig, may_share: bool, now: Timestamp) -> Result<Listeners, String> {
    let listen = |key: &str, address: SocketAddr| {
        bind(address, may_share).map_err(|error| {
            format!("{key}: cannot listen on {address}: {error}; is another process using it? (ss -ltnp)")
        })
    };
    let haproxy = config.haproxy.as_ref().map(|it| listen("decision.haproxy_listen", it.listen));
    Ok(Listeners {
        tls: certificate(config, now)?,
        url: config.listen.map(|address| listen("decision.listen", address)).transpose()?,
        haproxy: haproxy.transpose()?,
    })
}

/// Listens on a port that an agent which replaces this one can share, so that it is never closed.
///
/// Errors: the port is in use, unless `may_share`.
fn bind(address: SocketAddr, may_share: bool) -> io::Result<std::net::TcpListener> {
    let new_socket = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        io::Result::Ok(socket)
    };
    if !may_share {
        // Other programs, such as HAProxy, set SO_REUSEPORT too and would get some of the requests.
        new_socket()?.bind(address)?;
    }
    let socket = new_socket()?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    socket.listen(1024)?.into_std()
}

async fn serve(
    listeners: Listeners,
    config: DecisionConfig,
    answers: AnswersSource,
    clock: Arc<dyn Clock>,
) -> io::Result<()> {
    let limited = |listener| {
        let listener = TcpListener::from_std(listener)?;
        io::Result::Ok(LimitedListener::new(listener, Port::Decision, CONNECTIONS, PATIENCE))
    };
    let leases = answers.clone();
    let source = Source::new(answers.decisions(), move |decision| leases.holds_lease(decision))
        .with_stale_group_lookup(move || answers.stale_groups());
    if let Some((listener, haproxy)) = listeners.haproxy.zip(config.haproxy) {
        let check = AgentCheck::new(source.clone(), haproxy.tokens, haproxy.overlap);
        tokio::spawn(serve_agent_checks(limited(listener)?, Arc::new(check)));
    }
    if let Some(listener) = listeners.url {
        let incoming = limited(listener)?.incoming();
        let routes = TowerToHyperService::new(router(source, config.tokens));
        if let Some(tls) = &listeners.tls {
            let incoming = tls.server().secure(incoming);
            tokio::spawn(http1::serve(incoming, PATIENCE, MOST_BYTES, routes));
        } else {
            tokio::spawn(http1::serve(incoming, PATIENCE, MOST_BYTES, routes));
        }
    }
    server_certificate::follow(listeners.tls, clock).await;
    Ok(())
}

async fn serve_agent_checks(listener: LimitedListener, check: Arc<AgentCheck>) {
    let accepting = async {
        loop {
            let ((connection, _), check) = (listener.accept().await, Arc::clone(&check));
            tokio::spawn(async move { check.respond(connection).await });
        }
    };
    tokio::join!(accepting, check.follow());
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::context::clock::SystemClock;

    async fn until(condition: impl Fn() -> bool) {
        let waiting = async {
            while !condition() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(30), waiting).await.expect("it becomes true");
    }

    #[tokio::test]
    async fn a_port_is_shared_only_with_a_predecessor() {
        let first = bind(SocketAddr::from(([127, 0, 0, 1], 0)), false).expect("a free port");
        let address = first.local_addr().expect("it is bound");
        let refusal = bind(address, false).expect_err("it is in use");
        assert_eq!(refusal.kind(), io::ErrorKind::AddrInUse);
        bind(address, true).expect("a successor shares it");
    }

    #[tokio::test]
    async fn a_port_in_use_is_reported_until_it_is_free() {
        let occupant = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = occupant.local_addr().expect("it is bound");
        let config = DecisionConfig { listen: Some(address), ..DecisionConfig::default() };
        let (_publisher, answers) = holdfast_dns::channel();
        let stop = CancellationToken::new();
        let _stop_on_drop = stop.clone().drop_guard();
        let begin = |is_first| {
            start(&config, is_first, false, &answers, Arc::new(SystemClock), stop.clone())
        };
        let refusal = begin(true).expect_err("a new agent exits");
        assert!(refusal.starts_with("decision.listen: cannot listen on "), "{refusal}");
        let status = begin(false).expect("an agent that has served continues");
        until(|| status.problem().as_ref() == Some(&refusal)).await;
        drop(occupant);
        until(|| status.problem().is_none()).await;
        TcpStream::connect(address).await.expect("it listens");
    }
}
