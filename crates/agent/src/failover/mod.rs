//! From probe to DNS answer: runs probes, reports their results to the leader, and publishes
//! decisions to DNS.

pub(crate) mod convergence;
pub(crate) mod dns_publisher;
pub(crate) mod endpoint_resolver;
pub(crate) mod isolation_check;
pub(crate) mod latency_collector;
pub(crate) mod offline;
pub(crate) mod probe_demand;
pub(crate) mod probe_reports;
pub(crate) mod probe_runner;
pub(crate) mod propagation_monitor;
pub(crate) mod stale_answers;
pub(crate) mod traces;
pub(crate) mod writer_leases;
