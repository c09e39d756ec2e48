//! Faults between a decision and its clients.

use anyhow::Result;
use rustix::process::Signal;

use super::bind::{Bind, Updates};
use super::subscribers::{Subscriber, Subscribers};
use crate::deployment::Deployment;
use crate::deployment::agents::Agent;
use crate::faults::{drop_packets, pass_packets};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum ProviderFault {
    /// BIND works.
    None,
    /// BIND refuses all updates.
    Refusal,
    /// No agent can reach BIND.
    Unreachable,
    /// The leader alone cannot reach BIND.
    LeaderCutOff,
    /// BIND is killed.
    Crash,
    /// BIND stops, and later handles the requests that it received meanwhile.
    Hang,
}

impl ProviderFault {
    pub(super) fn prevents_writes(self) -> bool {
        !matches!(self, Self::None | Self::LeaderCutOff)
    }

    pub(super) fn inject(
        self,
        deployment: &Deployment,
        bind: &mut Bind,
        leader: &Agent,
    ) -> Result<()> {
        let cut_off = |agent: &Agent| {
            let sender = format!("ip saddr {}", agent.host.address);
            drop_packets(&deployment.provider, &[("input", &sender)])
        };
        match self {
            Self::None => Ok(()),
            Self::Refusal => bind.restart(Updates::Denied),
            Self::Unreachable => deployment.agents.all().iter().try_for_each(cut_off),
            Self::LeaderCutOff => cut_off(leader),
            Self::Crash => bind.process.kill9(),
            Self::Hang => bind.process.signal(Signal::STOP),
        }
    }

    pub(super) fn end(self, deployment: &Deployment, bind: &mut Bind) -> Result<()> {
        match self {
            Self::None => Ok(()),
            Self::Refusal | Self::Crash => bind.restart(Updates::Granted),
            Self::Unreachable | Self::LeaderCutOff => pass_packets(&deployment.provider),
            Self::Hang => bind.process.signal(Signal::CONT),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum StreamFault {
    /// Envoy's agent is cut off from the other agents.
    EnvoyAgentIsolated,
    /// The watcher's agent is cut off from the other agents.
    WatcherAgentIsolated,
    /// Envoy's agent is killed.
    EnvoyAgentCrash,
    /// The watcher's agent is killed.
    WatcherAgentCrash,
    /// All packets between each subscriber and its agent are lost.
    BlackHole,
    /// Both subscribers are killed and started again.
    Restart,
}

impl StreamFault {
    pub(super) fn inject(
        self,
        deployment: &Deployment,
        subscribers: &mut Subscribers,
    ) -> Result<()> {
        let envoy = Subscriber::Envoy.agent(deployment)?;
        let watcher = Subscriber::Watcher.agent(deployment)?;
        deployment.log(&format!("Envoy is at {}, and the watcher at {}", envoy.name, watcher.name));
        match self {
            Self::EnvoyAgentIsolated => isolate(deployment, envoy),
            Self::WatcherAgentIsolated => isolate(deployment, watcher),
            Self::EnvoyAgentCrash => crash(envoy),
            Self::WatcherAgentCrash => crash(watcher),
            Self::BlackHole => {
                disconnect(deployment, Subscriber::Envoy, envoy)?;
                disconnect(deployment, Subscriber::Watcher, watcher)
            }
            Self::Restart => subscribers.restart(deployment),
        }
    }
}

/// Cuts an agent off from the other agents. Clients, sites and the provider still reach it.
pub(super) fn isolate(deployment: &Deployment, agent: &Agent) -> Result<()> {
    for peer in deployment.agents.all().iter().filter(|peer| peer.name != agent.name) {
        drop_packets(&agent.host, &[("input", &format!("ip saddr {}", peer.host.address))])?;
        drop_packets(&peer.host, &[("input", &format!("ip saddr {}", agent.host.address))])?;
    }
    Ok(())
}

fn crash(agent: &Agent) -> Result<()> {
    let script = "systemctl kill --kill-whom main --signal KILL holdfast; systemctl stop holdfast";
    agent.machine.sh(script).map(drop)
}

fn disconnect(deployment: &Deployment, subscriber: Subscriber, agent: &Agent) -> Result<()> {
    let port = subscriber.port();
    let requests = format!("ip saddr {} tcp dport {port}", deployment.client.address);
    let responses = format!("ip saddr {} tcp sport {port}", agent.host.address);
    drop_packets(&agent.host, &[("input", &requests)])?;
    drop_packets(&deployment.client, &[("input", &responses)])
}

/// Ends every [`StreamFault`].
pub(super) fn restore_agents(deployment: &Deployment) -> Result<()> {
    pass_packets(&deployment.client)?;
    for agent in deployment.agents.all() {
        pass_packets(&agent.host)?;
        agent.machine.sh("systemctl start holdfast")?;
    }
    Ok(())
}
