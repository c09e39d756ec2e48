//! Finds the local addresses from which this agent reaches endpoints.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::sync::Arc;

use holdfast_state::View;
use tokio::task::spawn_blocking;

/// A route lookup needs some port.
const DISCARD_PORT: u16 = 9;

/// Returns the distinct source addresses for all endpoints to which this host has a route.
pub(super) async fn find(view: Arc<View>) -> Vec<String> {
    let lookup = spawn_blocking(move || source_addresses(endpoint_addresses(&view)));
    lookup.await.unwrap_or_default()
}

fn endpoint_addresses(view: &View) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    for serving in view.answers.names.values().filter_map(|name| name.serving.as_ref()) {
        for (_, endpoint) in serving.get().endpoints() {
            addresses.extend(endpoint.ips().iter().copied());
        }
    }
    addresses
}

fn source_addresses(targets: BTreeSet<IpAddr>) -> Vec<String> {
    let sources: BTreeSet<IpAddr> = targets.into_iter().flat_map(source_address).collect();
    sources.iter().map(ToString::to_string).collect()
}

/// Connecting a UDP socket selects a route, and sends nothing.
fn source_address(target: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if target.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((target, DISCARD_PORT))?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_on_one_route_share_a_source_address() {
        let targets = [2, 3].map(|host| IpAddr::from([127_u8, 0, 0, host]));
        assert_eq!(source_addresses(targets.into()), ["127.0.0.1"]);
    }
}
