//! Closed loop over QUIC: as many connections as over TCP, one question under way on each, a stream for each question.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, Endpoint, NoneTokenStore};
use rustls::ClientConfig;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::tcp::{CONNECT_TIMEOUT, CONNECTIONS};
use super::{DnsQuery, Outcome, REPLY};
use crate::encrypted::NAME;

/// How long the last answers may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Asks these questions, over and over, for this long. Errors: a server that closes a connection or falls silent.
pub(crate) fn run(
    (server, tls): (SocketAddr, Arc<ClientConfig>),
    questions: &Arc<Vec<DnsQuery>>,
    span: Duration,
) -> Result<Outcome> {
    let mut config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
    // With the token of an earlier connection, the handshake with Knot 3.4 fails.
    config.token_store(Arc::new(NoneTokenStore));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let endpoint = Endpoint::client((Ipv4Addr::LOCALHOST, 0).into())?;
        let mut connections = Vec::new();
        for _ in 0..CONNECTIONS {
            let connecting = endpoint.connect_with(config.clone(), server, NAME)?;
            connections.push(timeout(CONNECT_TIMEOUT, connecting).await.context("no handshake")??);
        }
        let asked = timeout(span + PATIENCE, ask_all(connections, questions, span)).await;
        // Connections that the server still holds would cost it time while another one is measured.
        endpoint.close(0_u32.into(), b"");
        drop(timeout(PATIENCE, endpoint.wait_idle()).await);
        asked.context("a question got no reply")?
    })
}

async fn ask_all(
    connections: Vec<Connection>,
    questions: &Arc<Vec<DnsQuery>>,
    span: Duration,
) -> Result<Outcome> {
    let began = Instant::now();
    let mut askers = JoinSet::new();
    for (number, connection) in connections.into_iter().enumerate() {
        askers.spawn(ask(connection, Arc::clone(questions), number, began + span));
    }
    let mut all = Outcome::default();
    while let Some(one) = askers.join_next().await {
        let one = one??;
        all.answered += one.answered;
        all.wrong += one.wrong;
    }
    Ok(Outcome { span: began.elapsed(), ..all })
}

/// Asks the share of one connection, with the id 0 (RFC 9250, 4.2.1).
async fn ask(
    connection: Connection,
    questions: Arc<Vec<DnsQuery>>,
    mut next: usize,
    until: Instant,
) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    while Instant::now() < until {
        let question = &questions[next % questions.len()];
        next += CONNECTIONS;
        let (mut send, mut receive) = connection.open_bi().await?;
        send.write_all(&question.framed(0)?).await?;
        send.finish()?;
        let reply = receive.read_to_end(REPLY).await?;
        if reply.get(2..).is_some_and(|reply| question.is_answered_by(0, reply)) {
            outcome.answered += 1;
        } else {
            outcome.wrong += 1;
        }
    }
    Ok(outcome)
}
