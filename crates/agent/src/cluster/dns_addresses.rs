//! Records the addresses at which resolvers reach this agent, from which its group derives glue.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::logic_version::MEMBER_NAME_SERVERS;
use holdfast_types::spec::NameServer;
use tokio::time::sleep;

use crate::config::{AgentConfig, Node};
use crate::context::tasks::Tasks;

const RETRY_EVERY: Duration = Duration::from_millis(250);

/// Begins the task `addresses`.
pub(super) fn begin(tasks: &Tasks, group: &Group, config: &AgentConfig) {
    let AgentConfig { node, listen, .. } = config;
    let addresses = reachable(&listen.dns, listen.peer.ip(), &node.public_addresses);
    tasks.run("addresses", (group.clone(), node.clone(), addresses), declare);
}

/// Keeps the addresses in the state, also after a restore has forgotten them.
async fn declare((group, node, addresses): (Group, Node, Vec<IpAddr>)) {
    let mut views = group.steady_view();
    loop {
        let differ = views.wait_for(|view| {
            view.answers.logic_version >= MEMBER_NAME_SERVERS
                && view.dns_addresses.get(&node.id).is_some_and(|known| *known != addresses)
        });
        if differ.await.is_err() {
            return std::future::pending().await;
        }
        let actor = Actor::new(ActorKind::Agent, node.name.to_string());
        let command = Command::DeclareDnsAddresses { agent: node.id, addresses: addresses.clone() };
        if let Err(error) = group.propose(None, actor, command).await {
            tracing::debug!(%error, "this agent's DNS addresses are not recorded yet");
        }
        sleep(RETRY_EVERY).await;
    }
}

/// Loopback addresses count only in a cluster on one machine that has no others.
fn reachable(listeners: &[SocketAddr], peer: IpAddr, public: &[IpAddr]) -> Vec<IpAddr> {
    if !listeners.is_empty() && !public.is_empty() {
        return public.to_vec();
    }
    let own = listeners.iter().map(|at| if at.ip().is_unspecified() { peer } else { at.ip() });
    let mut own: BTreeSet<IpAddr> = own.filter(|ip| !ip.is_unspecified()).collect();
    if !peer.is_loopback() || !own.iter().all(IpAddr::is_loopback) {
        own.retain(|ip| !ip.is_loopback());
    }
    own.into_iter().take(NameServer::MAX_AGENT_ADDRESSES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> Vec<T> {
        text.split_whitespace().map(|word| word.parse().expect("an address")).collect()
    }

    #[test]
    fn glue_has_only_addresses_that_resolvers_can_use() {
        for (listeners, peer, public, expected) in [
            ("10.0.0.1:53 10.0.0.1:54 127.0.0.1:53", "10.0.0.1", "", "10.0.0.1"),
            ("10.0.0.1:53", "10.0.0.1", "192.0.2.1", "192.0.2.1"),
            ("0.0.0.0:53", "10.0.0.1", "", "10.0.0.1"),
            ("127.0.0.1:53", "127.0.0.1", "", "127.0.0.1"),
            ("127.0.0.1:53", "10.0.0.1", "", ""),
            ("", "10.0.0.1", "192.0.2.1", ""),
        ] {
            let found = reachable(&list(listeners), peer.parse().expect("valid"), &list(public));
            assert_eq!(found, list::<IpAddr>(expected), "{listeners}");
        }
    }
}
