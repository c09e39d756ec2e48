//! Drills: what agents do for the one that runs. The group decides everything else.
//!
//! ```text
//! the agent that it names ─▶ cut: no messages to or from other agents, as long as these renew a lease
//! the leader that it names ─▶ kill: that cut, and then all but DNS stops until the lease ends
//! the leader ─────────────▶ sight: DNS queries from every agent ─▶ RecordDrillSight
//! ```

mod cut;
mod kill;
mod sight;

use std::net::SocketAddr;
use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_core::AgentName;
use holdfast_wire::peer::Wire;

use self::cut::{Cut, CutWire};
pub(crate) use self::kill::Kill;
use crate::config::AgentConfig;
use crate::convergence::Outside;
use crate::peers::Peers;
use crate::tasks::Tasks;

/// This agent's part in drills.
pub(crate) struct Drilling {
    /// Name of this agent.
    name: AgentName,
    /// An address at which this agent answers DNS.
    listener: Option<SocketAddr>,
    /// The group.
    group: Group,
    /// The other agents.
    peers: Peers,
    /// Queries name servers and resolvers.
    outside: Arc<dyn Outside>,
    /// Whether this agent is cut off.
    pub(crate) cut: Arc<Cut>,
}

impl std::fmt::Debug for Drilling {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Drilling").field("cut", &self.cut).finish_non_exhaustive()
    }
}

/// Lets a drill cut the wire of an agent.
pub(crate) fn cuttable(wire: &mut Arc<dyn Wire>) -> Arc<Cut> {
    let cut = Arc::<Cut>::default();
    *wire = Arc::new(CutWire { wire: wire.clone(), cut: cut.clone() });
    cut
}

impl Drilling {
    /// Begins to take part in drills.
    pub(crate) fn begin(
        config: &AgentConfig,
        tasks: &Tasks,
        group: &Group,
        peers: &Peers,
        outside: Arc<dyn Outside>,
        cut: Arc<Cut>,
    ) -> Arc<Self> {
        let (name, listener) = (config.node.name.clone(), config.listen.dns.first().copied());
        let (group, peers) = (group.clone(), peers.clone());
        let drilling = Arc::new(Self { name, listener, group, peers, outside, cut });
        tasks.run("drills", drilling.clone(), Self::run);
        drilling
    }

    async fn run(self: Arc<Self>) {
        tokio::join!(self.obey_cuts(), self.watch_answers());
        // The group has ended on this agent, and the task soon ends too.
        std::future::pending::<()>().await;
    }
}
