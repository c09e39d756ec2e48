//! Commands for alerts, SLOs, incidents and status pages.

pub(crate) mod alert;
pub(crate) mod change;
pub(crate) mod deploy_gate;
pub(crate) mod exclusion;
pub(crate) mod incident;
pub(crate) mod label_values;
pub(crate) mod page;
pub(crate) mod silence;
pub(crate) mod slo;
