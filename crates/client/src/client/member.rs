//! The connection to one agent.

use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_wire::tls::TlsMaterial;
use parking_lot::Mutex;
use tonic::transport::{Channel, Endpoint};

use crate::connection::Security;
use crate::failure::Failure;

/// How long one member may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often an idle connection is probed, so that a stream from a member that is gone without a word ends.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How long the other side may take to answer that.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection, and the client certificate that it presents.
#[derive(Debug)]
pub(crate) struct Line {
    endpoint: Endpoint,
    channel: Option<Channel>,
    shown: Option<Arc<TlsMaterial>>,
}

impl Line {
    /// Closes the connection once its requests have finished. The next request opens a new one.
    pub(crate) fn close(&mut self) {
        self.channel = None;
    }
}

/// An agent. Clones share the connection.
#[derive(Debug, Clone)]
pub struct Member {
    pub address: String,
    line: Arc<Mutex<Line>>,
    /// Whether it has named the expected cluster.
    pub(super) is_verified: Arc<AtomicBool>,
}

impl Member {
    /// Prepares a connection, which the first request opens. Errors: the address is not usable.
    pub fn new(address: &str, security: &Security) -> Result<Self, Failure> {
        let line = Arc::new(Mutex::new(connect(address, security)?));
        if let Security::Mutual(files) = security {
            files.close_connection_on_change(&line);
        }
        Ok(Self { address: address.to_owned(), line, is_verified: Arc::default() })
    }

    /// Uses an existing channel.
    pub(super) fn from_channel(address: &str, channel: Channel) -> Self {
        let endpoint = Endpoint::from_static("http://holdfast.invalid");
        let line = Arc::new(Mutex::new(Line { endpoint, channel: Some(channel), shown: None }));
        Self { address: address.to_owned(), line, is_verified: Arc::default() }
    }

    /// Its connection, which is a new one after the certificate's files have changed.
    pub fn channel(&self, security: &Security) -> Channel {
        let mut line = self.line.lock();
        if let (Some(shown), Some(newest)) = (&line.shown, security.material())
            && !Arc::ptr_eq(shown, &newest)
            && let Ok(renewed) = connect(&self.address, security)
        {
            *line = renewed;
        }
        let Line { endpoint, channel, .. } = &mut *line;
        channel.get_or_insert_with(|| endpoint.connect_lazy()).clone()
    }
}

fn connect(address: &str, security: &Security) -> Result<Line, Failure> {
    let unusable = |error: tonic::transport::Error| {
        let cause = error.source().map_or_else(String::new, |cause| format!(": {cause}"));
        Failure::usage(format!("cannot use the endpoint {address}: {error}{cause}"))
    };
    let shown = security.material();
    let tls = match security {
        Security::Bearer(bearer) => Some(bearer.tls()),
        _ => shown.as_ref().map(|material| material.client(None)),
    };
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
        .map_err(unusable)?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    if let Some(tls) = tls {
        endpoint = endpoint.tls_config(tls).map_err(unusable)?;
    }
    Ok(Line { channel: Some(endpoint.connect_lazy()), endpoint, shown })
}
