//! The xDS listener (`listen.xds`).
//!
//! It runs on one thread of its own, which is all that its clients can occupy. It needs the
//! group's state for permissions but no quorum, and it stops with the API.

mod client;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use holdfast_consensus::Group;
use holdfast_dns::AnswersSource;
use holdfast_wire::listener::{ConnectionLimits, LimitedListener, Port};
use holdfast_wire::pb::v1::XdsProblem;
use holdfast_wire::tls::ServerTls;
use holdfast_xds::{Problems, Server};
use tokio::net::TcpListener;
use tonic::transport::server::Connected as _;

use self::client::XdsClient;
use super::listener_status::ListenerStatus;
use crate::config::AgentConfig;
use crate::context::{AgentContext, own_thread};

/// One host may run a client in each of hundreds of containers.
const CONNECTIONS: ConnectionLimits =
    ConnectionLimits { total: 4096, local: 64, per_address: 1024 };
/// Time for which a connection may be silent, which is longer than the server's pings take.
const SILENCE: Duration = Duration::from_secs(45);
/// gRPC's own limit. While all its calls fail, a Python client polls its sockets only every 5 s.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

/// What `doctor` reports of xDS.
#[derive(Debug, Default)]
pub(crate) struct XdsStatus {
    clients: Problems,
    listener: ListenerStatus,
}

impl XdsStatus {
    pub(crate) fn problems(&self) -> Vec<XdsProblem> {
        let next = "find the process that uses the port (ss -ltnp), or change listen.xds";
        let listener = self.listener.problem().map(|problem| (problem, next.to_owned()));
        let all = listener.into_iter().chain(self.clients.report());
        all.map(|(problem, next_step)| XdsProblem { problem, next_step }).collect()
    }
}

#[derive(Clone)]
struct XdsListener {
    address: SocketAddr,
    config: Arc<AgentConfig>,
    group: Group,
    answers: AnswersSource,
    tls: Option<ServerTls>,
    status: Arc<XdsStatus>,
}

/// Starts the listener if this agent has one.
pub(crate) fn begin(
    context: &AgentContext,
    config: &AgentConfig,
    tls: Option<ServerTls>,
    status: Arc<XdsStatus>,
) {
    let Some(address) = config.listen.xds else { return };
    let config = Arc::new(config.clone());
    let (group, answers) = (context.group.clone(), context.answers.clone());
    let listener = XdsListener { address, config, group, answers, tls, status };
    context.tasks.run("xds", listener, |listener| async {
        if let Err(error) = own_thread::run("xds", listener.serve()).await {
            tracing::error!(%error, "xDS is not served");
        }
    });
}

impl XdsListener {
    async fn serve(self) {
        let address = self.address;
        let bind = move || async move {
            let bound = TcpListener::bind(address).await;
            bound.map_err(|error| format!("xDS is not served: cannot listen on {address}: {error}"))
        };
        let listener = self.status.listener.open(bind).await;
        let listener = LimitedListener::new(listener, Port::Xds, CONNECTIONS, SILENCE);
        let decisions = self.answers.decisions();
        let (server, following) = Server::new(decisions, self.status.clients.clone());
        tokio::select! {
            biased;
            () = following => {}
            () = self.accept(listener, server) => {}
        }
    }

    async fn accept(&self, listener: LimitedListener, server: Server) {
        let (group, config) = (&self.group, &self.config);
        let Some(tls) = self.tls.clone() else {
            loop {
                let (connection, peer) = listener.accept().await;
                let client = XdsClient::anonymous(group, &self.answers, config);
                tokio::spawn(
                    server.for_peer(peer.ip()).serve(connection, move || Ok(client.for_stream())),
                );
            }
        };
        let tls = tls.with_handshake_timeout(HANDSHAKE_TIMEOUT);
        let mut connections = pin!(tls.clone().secure(listener.incoming()));
        while let Some(accepted) = connections.next().await {
            let Ok(connection) = accepted else { continue };
            let info = connection.connect_info();
            let Some(peer) = info.get_ref().remote_addr() else { continue };
            let chain = info.peer_certs();
            let Some(leaf) = chain.as_ref().and_then(|chain| chain.first()) else { continue };
            let client = XdsClient::certified(group, &self.answers, config, &tls, leaf);
            let authenticate =
                move || client.as_ref().map(XdsClient::for_stream).map_err(Clone::clone);
            tokio::spawn(server.for_peer(peer.ip()).serve(connection, authenticate));
        }
    }
}
