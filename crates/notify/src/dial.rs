//! Connections to receivers, where the agent's address policy permits.
//!
//! The policy is asked about each address that the name of a receiver has at that moment. The
//! connection leads to that very address, so a name cannot change in between.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::delivery::Delivery;

/// The most addresses of a name that are tried.
const MOST_ADDRESSES: usize = 4;
/// The longest time for looking up a name.
const LOOKUP: Duration = Duration::from_secs(5);
/// The longest time for connecting to one address, so that the next one gets its turn.
const CONNECT: Duration = Duration::from_secs(3);

/// Says whether agents may connect to an address. Errors: the reason why not.
type AddressRule = dyn Fn(IpAddr) -> Result<(), String> + Send + Sync;

/// Connects to receivers.
pub(crate) struct Dialer {
    rule: Box<AddressRule>,
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

impl Dialer {
    pub(crate) fn new(rule: Box<AddressRule>) -> Self {
        Self { rule }
    }

    /// Returns the addresses of a host that agents may connect to, at least one.
    pub(crate) async fn addresses(
        &self,
        host: &str,
        port: u16,
    ) -> Result<Vec<SocketAddr>, Delivery> {
        let found: Vec<SocketAddr> = match timeout(LOOKUP, lookup_host((host, port))).await {
            Ok(Ok(found)) => found.collect(),
            Ok(Err(error)) => {
                return Err(Delivery::later(format!("its name was not found: {error}")));
            }
            Err(_) => return Err(Delivery::later("no name server answered for its name")),
        };
        let mut denied = None;
        let mut permitted = Vec::new();
        for address in found {
            match (self.rule)(address.ip()) {
                Ok(()) => permitted.push(address),
                Err(why) => denied = Some(why),
            }
        }
        permitted.truncate(MOST_ADDRESSES);
        match denied {
            _ if !permitted.is_empty() => Ok(permitted),
            Some(why) => {
                Err(Delivery::Broken(format!("agents may not connect to its address: {why}")))
            }
            None => Err(Delivery::later("its name has no address")),
        }
    }

    /// Connects to the first address of a host that accepts the connection.
    pub(crate) async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Delivery> {
        connect_first(&self.addresses(host, port).await?).await
    }
}

/// Connects to the first of these addresses that accepts the connection.
pub(crate) async fn connect_first(addresses: &[SocketAddr]) -> Result<TcpStream, Delivery> {
    let mut reason = String::new();
    for address in addresses {
        match timeout(CONNECT, connect_to(*address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => reason = format!("it accepts no connection: {error}"),
            Err(_) => reason = format!("it accepts no connection in {} s", CONNECT.as_secs()),
        }
    }
    Err(Delivery::later(reason))
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    // Without it the end of a request can wait for a delayed acknowledgement.
    stream.set_nodelay(true)?;
    // Else the kernel sends a request for minutes after its attempt or its agent has ended, and a
    // trigger can arrive after its resolve.
    stream.set_zero_linger()?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_that_is_dropped_leaves_nothing_in_the_kernel() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let stream = connect_to(listener.local_addr().expect("bound")).await.expect("it listens");
        let (mut accepted, _) = listener.accept().await.expect("a connection");
        drop(stream);
        let ended = accepted.read_u8().await.expect_err("nothing was sent");
        assert_eq!(ended.kind(), io::ErrorKind::ConnectionReset);
    }
}
