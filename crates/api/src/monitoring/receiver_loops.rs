//! Refuses receivers that would send the alerts of the cluster back to it.
//!
//! An agent knows only its own webhook address. If a receiver names that of another agent, the
//! other one refuses the alerts when they arrive (`http::post_alerts`).

use std::net::{IpAddr, SocketAddr};

use holdfast_ops::resource::{ReceiverType, Resource, ResourceSpec};
use holdfast_state::Rejection;
use holdfast_types::spec::SpecError;
use url::{Host, Url};

use crate::node::Addresses;
use crate::server::refusal::Refusal;

/// Refuses an Alertmanager that is this agent. Other resources pass.
pub(crate) fn check(resource: &Resource, own: &Addresses) -> Result<(), Refusal> {
    let ResourceSpec::Receiver(receiver) = &resource.spec else { return Ok(()) };
    let is_manager = receiver.program == ReceiverType::Alertmanager;
    match receiver.urls.iter().find(|url| is_manager && is_own(url, own)) {
        Some(url) => {
            let problem = format!(
                "{url} is listen.calls of this agent, so the cluster would get its own alerts; \
                 name another Alertmanager"
            );
            Err(Rejection::InvalidSpec(SpecError { field: "urls".to_owned(), problem }).into())
        }
        None => Ok(()),
    }
}

/// Returns `true` if a URL leads to the address where this agent takes calls.
fn is_own(url: &str, own: &Addresses) -> bool {
    let (Ok(url), Ok(calls)) = (Url::parse(url), own.calls.parse::<SocketAddr>()) else {
        return false;
    };
    let ip = match url.host() {
        Some(Host::Ipv4(ip)) => IpAddr::V4(ip),
        Some(Host::Ipv6(ip)) => IpAddr::V6(ip),
        Some(Host::Domain(_)) | None => return false,
    };
    let is_this = |address: &String| address.parse().is_ok_and(|own: SocketAddr| own.ip() == ip);
    let is_reached = match calls.ip().is_unspecified() {
        true => ip.is_loopback() || [&own.peer, &own.api].into_iter().any(is_this),
        false => ip == calls.ip(),
    };
    is_reached && url.port_or_known_default() == Some(calls.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_knows_its_own_address() {
        let own = |calls: &str| Addresses {
            calls: calls.to_owned(),
            peer: "203.0.113.11:7443".to_owned(),
            ..Addresses::default()
        };
        for (calls, url, expected) in [
            ("203.0.113.11:9093", "https://203.0.113.11:9093", true),
            ("203.0.113.11:9093", "https://203.0.113.11:9094", false),
            ("203.0.113.11:9093", "https://203.0.113.12:9093", false),
            ("203.0.113.11:443", "https://203.0.113.11/am", true),
            ("0.0.0.0:9093", "http://203.0.113.11:9093", true),
            ("0.0.0.0:9093", "http://127.0.0.1:9093", true),
            ("0.0.0.0:9093", "http://203.0.113.12:9093", false),
            ("[::1]:9093", "http://[::1]:9093/", true),
            ("", "http://203.0.113.11:9093", false),
        ] {
            assert_eq!(is_own(url, &own(calls)), expected, "{calls:?} {url}");
        }
    }
}
