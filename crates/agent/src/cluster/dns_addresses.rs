//! Records the addresses at which resolvers reach this agent, from which its group derives glue.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::logic_version::MEMBER_NAME_SERVERS;
use holdfast_types::spec::NameServer;
use holdfast_watch::ReceiverExt as _;
use tokio::time::sleep;

use crate::config::{AgentConfig, Listen, Node};
use crate::context::tasks::Tasks;

const DNS_PORT: u16 = 53;
const RETRY_EVERY: Duration = Duration::from_millis(250);

/// Begins the task `addresses`.
pub(super) fn begin(tasks: &Tasks, group: &Group, config: &AgentConfig) {
    tasks.run("addresses", (group.clone(), config.node.clone(), config.listen.clone()), declare);
}

/// Keeps the addresses in the state, also after a restore has forgotten them.
async fn declare((group, node, listen): (Group, Node, Listen)) {
    let mut views = group.steady_view();
    let mut status = group.status();
    let is_wildcard = listen.peer.ip().is_unspecified();
    loop {
        let advertised = status.read_and_update(|status| {
            status
                .members
                .iter()
                .find(|member| is_wildcard && member.id == node.id)
                .and_then(|member| member.address.parse::<SocketAddr>().ok())
        });
        let peer = advertised.unwrap_or(listen.peer).ip();
        let addresses =
            reachable_dns_addresses(&listen.dns, peer, is_wildcard, &node.public_addresses);
        let differs = {
            let view = views.current_and_update();
            view.answers.logic_version >= MEMBER_NAME_SERVERS
                && view.dns_addresses.get(&node.id).is_some_and(|known| *known != addresses)
        };
        if !differs || is_wildcard && advertised.is_none() {
            tokio::select! {
                biased;
                Ok(()) = views.changed() => continue,
                Ok(()) = status.changed(), if is_wildcard => continue,
                else => return std::future::pending().await,
            }
        }
        let actor = Actor::new(ActorKind::Agent, node.name.to_string());
        let command = Command::DeclareDnsAddresses { agent: node.id, addresses };
        if let Err(error) = group.propose(None, actor, command).await {
            tracing::debug!(%error, "cannot register this agent's DNS addresses with the cluster yet");
        }
        sleep(RETRY_EVERY).await;
    }
}

/// Returns the glue. `is_advertised` says that `peer` comes from the membership, not from a listener.
///
/// Glue has no port, so resolvers reach another port than 53 only through a translation, such as a
/// Kubernetes Service. Its address is taken to be the advertised one.
///
/// Loopback addresses count only in a cluster on one machine that has no others.
fn reachable_dns_addresses(
    listeners: &[SocketAddr],
    peer: IpAddr,
    is_advertised: bool,
    public: &[IpAddr],
) -> Vec<IpAddr> {
    if !listeners.is_empty() && !public.is_empty() {
        return public.to_vec();
    }
    let own = listeners.iter().map(|at| {
        let is_translated = is_advertised && at.port() != DNS_PORT && !at.ip().is_loopback();
        if at.ip().is_unspecified() || is_translated { peer } else { at.ip() }
    });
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
            let found = reachable_dns_addresses(
                &list(listeners),
                peer.parse().expect("valid"),
                false,
                &list(public),
            );
            assert_eq!(found, list::<IpAddr>(expected), "{listeners}");
        }
    }

    #[test]
    fn a_pod_publishes_the_address_of_its_service() {
        let service = IpAddr::from([10, 96, 0, 20]);
        for (listener, expected) in [
            ("10.244.0.7:5353", "10.96.0.20"),
            ("192.0.2.1:53", "192.0.2.1"),
            ("127.0.0.1:5353", ""),
        ] {
            assert_eq!(
                reachable_dns_addresses(&list(listener), service, true, &[]),
                list::<IpAddr>(expected)
            );
        }
    }
}
