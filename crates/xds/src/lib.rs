//! The xDS server for Envoy and proxyless gRPC: state-of-the-world ADS with LDS, RDS, CDS and EDS.
//!
//! ```text
//! Decisions ─▶ catalog (encoded once) ─▶ session per stream ─▶ subscription per type ─▶ client
//! ```
//!
//! A client gets the endpoints that this agent's DNS would answer and no others, so it cannot fail
//! over by itself. The agent supplies the connections, and with [`Client`] their permissions.

mod catalog;
mod dual_stack;
mod framing;
mod messages;
mod problems;
mod redirects;
mod resources;
mod server;
mod session;
mod subscription;
#[cfg(test)]
mod tests;
mod version;

use holdfast_types::{GroupId, ServiceId};
use metrics::{Unit, describe_counter, describe_gauge};
use tonic::Status;

pub use problems::Problems;
pub use server::Server;

const STREAMS: &str = "holdfast_xds_streams";
const REFUSED: &str = "holdfast_xds_streams_refused_total";
const RESPONSES: &str = "holdfast_xds_responses_total";
const NACKS: &str = "holdfast_xds_nacks_total";

fn describe_metrics() {
    describe_gauge!(STREAMS, Unit::Count, "Open xDS streams");
    describe_counter!(REFUSED, Unit::Count, "xDS streams that the agent ended, by gRPC code");
    describe_counter!(RESPONSES, Unit::Count, "xDS responses sent, by type");
    describe_counter!(NACKS, Unit::Count, "xDS responses that a client rejected, by type");
}

/// The state of the global group on this agent, from which it takes permissions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AgentState {
    /// Generation of the state.
    pub generation: u64,
    /// Log index of the state.
    pub index: u64,
    /// `true` if the agent is in contact with a quorum.
    pub has_quorum: bool,
}

/// The authenticated client of one stream.
pub trait Client: Send + 'static {
    /// Returns its identity, for messages.
    fn name(&self) -> String;
    /// Reads its permissions again, and returns `true` if they have changed.
    ///
    /// Errors: it may read nothing, or that is not known yet.
    fn refresh(&mut self) -> Result<bool, Status>;
    /// Returns `true` if it may read a service, as of the last refresh.
    fn may_read(&self, service: &ServiceId) -> bool;
    /// Returns the state that the last refresh read.
    fn agent_state(&self) -> AgentState;
    /// Returns the groups whose decisions may be out of date on this agent.
    fn stale_groups(&self) -> Vec<GroupId> {
        if self.agent_state().has_quorum { Vec::new() } else { vec![GroupId::GLOBAL] }
    }
}
