//! Closed loop over QUIC: as many connections as over TCP, one question under way on each, a stream for each question.
//!
//! A connection that gets no more streams is replaced. Knot 3.4 gives it 1,024 in all.

use std::future::ready;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, Endpoint, NoneTokenStore, RecvStream, SendStream};
use rustls::ClientConfig;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::tcp::{CONNECT_TIMEOUT, CONNECTIONS};
use super::{DnsQuery, Outcome, REPLY};
use crate::encrypted::NAME;

/// How long the last answers may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// One connection at a time.
struct Client {
    endpoint: Endpoint,
    connection: Connection,
}

impl Client {
    async fn connect(endpoint: Endpoint, server: SocketAddr) -> Result<Self> {
        let connecting = endpoint.connect(server, NAME)?;
        let connection = timeout(CONNECT_TIMEOUT, connecting).await.context("no handshake")??;
        Ok(Self { endpoint, connection })
    }

    /// Opens a stream, on a new connection if this one has none left.
    async fn open(&mut self) -> Result<(SendStream, RecvStream)> {
        tokio::select! {
            biased;
            opened = self.connection.open_bi() => return Ok(opened?),
            () = ready(()) => {}
        }
        self.connection.close(0_u32.into(), b"");
        *self = Self::connect(self.endpoint.clone(), self.connection.remote_address()).await?;
        Ok(self.connection.open_bi().await?)
    }
}

/// Asks these questions, over and over, for this long. Errors: a server that closes a connection or falls silent.
pub(crate) fn run(
    server: SocketAddr,
    tls: Arc<ClientConfig>,
    questions: &Arc<Vec<DnsQuery>>,
    span: Duration,
) -> Result<Outcome> {
    let mut config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
    // With the token of an earlier connection, the handshake with Knot 3.4 fails.
    config.token_store(Arc::new(NoneTokenStore));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut endpoint = Endpoint::client((Ipv4Addr::LOCALHOST, 0).into())?;
        endpoint.set_default_client_config(config);
        let mut connections = Vec::new();
        for _ in 0..CONNECTIONS {
            connections.push(Client::connect(endpoint.clone(), server).await?);
        }
        let asked = timeout(span + PATIENCE, ask_all(connections, questions, span)).await;
        // Connections that the server still holds would cost it time while another one is measured.
        endpoint.close(0_u32.into(), b"");
        drop(timeout(PATIENCE, endpoint.wait_idle()).await);
        asked.context("a question got no reply")?
    })
}

async fn ask_all(
    connections: Vec<Client>,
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
    mut client: Client,
    questions: Arc<Vec<DnsQuery>>,
    mut next: usize,
    until: Instant,
) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    while Instant::now() < until {
        let question = &questions[next % questions.len()];
        next += CONNECTIONS;
        let (mut send, mut receive) = client.open().await?;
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
