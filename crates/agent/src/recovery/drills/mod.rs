//! Drills: what agents do for the one that runs. The group decides everything else.
//!
//! ```text
//! the agent that it names ─▶ cut: no messages to or from other agents, as long as these renew a lease
//! the leader that it names ─▶ kill: that cut, and then all but DNS stops until the lease ends
//! the agent in fault.dns ──▶ no DNS responses, under that lease and while other name servers answer
//! the leader ─────────────▶ sight: DNS queries from every agent, and probes ─▶ RecordDrillSight
//! ```

mod dns_check;
mod dns_stop;
mod endpoint_check;
mod leader_kill;
mod partition;

use std::net::SocketAddr;
use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_dns::AnswersSource;
use holdfast_types::AgentName;
use holdfast_wire::peer::Wire;

use self::dns_stop::DnsOutageInjector;
pub(crate) use self::leader_kill::Kill;
use self::partition::{DrillPartition, PartitionedWire};
use crate::config::AgentConfig;
use crate::context::peers::Peers;
use crate::context::tasks::Tasks;
use crate::failover::probe_runner::ProbeRunner;
use crate::failover::propagation_monitor::PropagationMonitor;

/// This agent's part in drills.
pub(crate) struct DrillRunner {
    /// Name of this agent.
    name: AgentName,
    /// An address at which this agent answers DNS.
    listener: Option<SocketAddr>,
    /// The group.
    group: Group,
    /// The other agents.
    peers: Peers,
    /// Queries name servers and resolvers.
    outside: Arc<PropagationMonitor>,
    /// Probes the endpoints in the new answers.
    probing: Arc<ProbeRunner>,
    /// Whether this agent is cut off.
    pub(crate) cut: Arc<DrillPartition>,
}

impl std::fmt::Debug for DrillRunner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Drilling").field("cut", &self.cut).finish_non_exhaustive()
    }
}

/// Lets a drill cut the wire of an agent.
pub(crate) fn cuttable(wire: &mut Arc<dyn Wire>) -> Arc<DrillPartition> {
    let cut = Arc::<DrillPartition>::default();
    *wire = Arc::new(PartitionedWire { wire: wire.clone(), cut: cut.clone() });
    cut
}

impl DrillRunner {
    /// Begins to take part in drills.
    pub(crate) fn begin(
        config: &AgentConfig,
        tasks: &Tasks,
        group: &Group,
        peers: &Peers,
        outside: Arc<PropagationMonitor>,
        probing: Arc<ProbeRunner>,
        cut: Arc<DrillPartition>,
    ) -> Arc<Self> {
        let (name, listener) = (config.node.name.clone(), config.listen.dns.first().copied());
        let (group, peers) = (group.clone(), peers.clone());
        let drilling = Arc::new(Self { name, listener, group, peers, outside, probing, cut });
        tasks.run("drills", drilling.clone(), Self::run);
        drilling
    }

    /// Lets drills stop the DNS servers that answer from `answers`.
    pub(crate) fn start_dns_outage_injector(
        self: &Arc<Self>,
        tasks: &Tasks,
        answers: AnswersSource,
    ) {
        let stop = Arc::new(DnsOutageInjector { runner: self.clone(), answers });
        tasks.run("dns-drills", stop, DnsOutageInjector::run);
    }

    async fn run(self: Arc<Self>) {
        tokio::join!(self.obey_cuts(), self.watch_answers(), self.monitor_dns_outage_drills());
        // The group has ended on this agent, and the task soon ends too.
        std::future::pending::<()>().await;
    }
}
