//! Health: probe results, opinions, verdicts, operators' orders, and the selection of what is
//! served.

pub mod authorization;
pub mod ballot;
pub mod call;
pub mod decision;
pub mod guidance;
pub mod hosts;
pub mod latency;
pub mod observation;
pub mod outages;
pub mod overrides;
pub mod pauses;
pub mod propagation;
pub mod quorum;
pub mod recovery;
pub mod removals;
pub mod reroute;
pub mod round;
pub mod safety;
pub mod sample;
pub mod sampler;
pub mod selection;
pub mod sight;
pub mod ttl;
pub mod writer;
