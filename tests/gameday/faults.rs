//! The faults of the primary site, and their injection.

use std::fmt;
use std::time::Duration;

use anyhow::Result;
use holdfast_tests::lab::Host;
use holdfast_tests::poll;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::Instant;

use crate::deployment::Deployment;
use crate::deployment::services::Group;
use crate::deployment::site::{PRIMARY, Site};
use crate::parallel;
use crate::trial::Trial;

/// The longest restart that must not cause a failover.
pub(crate) const HARMLESS_RESTART: Duration = Duration::from_secs(2);
/// Reloads in one [`Fault::Reloads`], a second apart.
pub(crate) const RELOADS: usize = 10;

/// A complete and permanent failure of one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Outage {
    Crash,
    BlackHole,
    Hang,
    #[value(name = "503")]
    Unavailable,
}

impl Outage {
    pub(crate) const ALL: [Self; 4] = [Self::Crash, Self::BlackHole, Self::Hang, Self::Unavailable];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    Outage(Outage),
    /// The server is killed, and started again after this time.
    Restart(Duration),
    Reloads,
    /// This percentage of packets is lost in each direction.
    Loss(u8),
    /// This percentage of requests gets 503.
    Errors(u8),
}

impl Fault {
    /// Draws a restart that leaves nginx 100 ms of [`HARMLESS_RESTART`] to start.
    pub(crate) fn restart(random: &mut StdRng) -> Self {
        Self::Restart(HARMLESS_RESTART - Duration::from_millis(random.random_range(100..1500)))
    }

    pub(crate) fn inject(self, site: &Site, group: &mut Group) -> Result<()> {
        let server = &mut group.primary;
        let port = server.port;
        match self {
            Self::None => Ok(()),
            Self::Outage(Outage::Crash) => server.kill(),
            Self::Outage(Outage::BlackHole) => drop_packets(
                &site.host,
                &[
                    ("input", &format!("tcp dport {port}")),
                    ("output", &format!("tcp sport {port}")),
                ],
            ),
            Self::Outage(Outage::Hang) => server.freeze(),
            Self::Outage(Outage::Unavailable) => server.fail_requests(100),
            Self::Errors(percent) => server.fail_requests(percent),
            Self::Restart(pause) => {
                server.kill()?;
                poll::pause(pause);
                server.start()
            }
            Self::Reloads => (0..RELOADS).try_for_each(|_| {
                poll::pause(Duration::from_secs(1));
                server.reload()
            }),
            Self::Loss(percent) => lose_packets(site, group, percent),
        }
    }
}

/// Injects the fault of each trial at its own random moment within `window`.
pub(crate) fn inject(
    deployment: &Deployment,
    trials: &mut [Trial],
    window: Duration,
    random: &mut StdRng,
) -> Result<()> {
    let schedule = trials.iter_mut().map(|trial| (window.mul_f64(random.random()), trial));
    parallel::map(schedule, |(delay, trial)| {
        poll::pause(delay);
        trial.injected_at = Instant::now();
        trial.fault.inject(&deployment.primary, &mut trial.group)?;
        trial.injection_took = trial.injected_at.elapsed();
        Ok(())
    })?;
    deployment.log("the faults are injected");
    Ok(())
}

/// Cuts the power of the primary site and of its agent, which is the leader.
pub(crate) fn kill_site<'a>(
    deployment: &mut Deployment,
    affected: impl IntoIterator<Item = &'a mut Trial>,
) -> Result<()> {
    deployment.agents.lead_from(PRIMARY.region)?;
    let hosts = [&deployment.primary.host, &deployment.agents.in_region(PRIMARY.region)?.host];
    let now = Instant::now();
    // The network goes first, so that no peer sees a connection close.
    parallel::map(hosts, |host| drop_packets(host, &[("input", ""), ("output", "")]))?;
    deployment.log("the site is dark, with its agent and the leader");
    deployment.agents.power_off(PRIMARY.region);
    for trial in affected {
        trial.had_errors = matches!(trial.fault, Fault::Errors(_));
        trial.fault = Fault::Outage(Outage::BlackHole);
        trial.injected_at = now;
    }
    Ok(())
}

/// Drops packets on arrival, because TCP notices a drop on the sending host.
fn lose_packets(site: &Site, group: &Group, percent: u8) -> Result<()> {
    let addresses: Vec<_> = group.services.iter().map(|it| it.primary.to_string()).collect();
    let sample = format!("{{ {} }} numgen random mod 100 < {percent}", addresses.join(", "));
    drop_packets(&site.host, &[("input", &format!("ip daddr {sample}"))])?;
    let replies = format!("ip saddr {sample}");
    site.users.iter().try_for_each(|user| drop_packets(user, &[("input", &replies)]))
}

/// Adds nftables rules, each given as a hook and a match.
pub(crate) fn drop_packets(host: &Host, rules: &[(&str, &str)]) -> Result<()> {
    let mut script = "add table ip faults\n".to_owned();
    for (hook, matching) in rules {
        script +=
            &format!("add chain ip faults {hook} {{ type filter hook {hook} priority 0; }}\n");
        script += &format!("add rule ip faults {hook} {matching} drop\n");
    }
    host.nft(&script)
}

/// Removes all rules of [`drop_packets`].
pub(crate) fn pass_packets(host: &Host) -> Result<()> {
    host.nft("add table ip faults\ndelete table ip faults\n")
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Crash => "crash",
            Self::BlackHole => "black hole",
            Self::Hang => "hang",
            Self::Unavailable => "503",
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => write!(f, "no fault"),
            Self::Outage(outage) => write!(f, "{outage}"),
            Self::Restart(pause) => write!(f, "restart of {pause:.1?}"),
            Self::Reloads => write!(f, "{RELOADS} reloads"),
            Self::Loss(percent) => write!(f, "{percent}% loss"),
            Self::Errors(percent) => write!(f, "{percent}% errors"),
        }
    }
}
