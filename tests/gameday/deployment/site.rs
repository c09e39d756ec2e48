//! A site: one host that answers for a whole network.
//!
//! The network is routed through the host and filtered without connection tracking, so thousands
//! of addresses need neither neighbour nor conntrack entries.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result};
use holdfast_tests::lab::Host;
use holdfast_tests::process::run;

/// The site that every service prefers.
pub(crate) const PRIMARY: Location = Location {
    region: "eu",
    network: Ipv4Addr::new(198, 18, 0, 0),
    readme_address: Ipv4Addr::new(198, 51, 100, 10),
};
pub(crate) const STANDBY: Location = Location {
    region: "us",
    network: Ipv4Addr::new(198, 19, 0, 0),
    readme_address: Ipv4Addr::new(198, 51, 100, 20),
};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Location {
    /// Also the name of each pool in the site.
    pub region: &'static str,
    /// A /16.
    network: Ipv4Addr,
    /// The site's endpoint in the README's manifest.
    pub readme_address: Ipv4Addr,
}

impl Location {
    pub(super) fn address(self, number: u16) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.network.to_bits() + u32::from(number))
    }
}

#[derive(Debug)]
pub(crate) struct Site {
    pub location: Location,
    pub host: Host,
    /// The hosts that have a route to the site.
    pub users: Vec<Host>,
}

impl Site {
    pub(super) fn create(location: Location, host: Host, users: &[Host]) -> Result<Self> {
        for network in [format!("{}/16", location.network), location.readme_address.to_string()] {
            shell(&host, &format!("ip route add local {network} dev lo"))?;
            for user in users {
                shell(user, &format!("ip route add {network} via {}", host.address))?;
            }
        }
        // A hanging server with a full backlog would look like a black hole.
        shell(&host, "echo 65535 >/proc/sys/net/core/somaxconn")?;
        Ok(Self { location, host, users: users.to_vec() })
    }
}

fn shell(host: &Host, script: &str) -> Result<()> {
    run(host.command("sh").args(["-c", script]))?.ok().context(script.to_owned()).map(drop)
}
