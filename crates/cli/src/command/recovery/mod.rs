//! Commands for recovery plans, hooks, drills and safety rules.

pub(crate) mod coverage;
pub(crate) mod drill;
pub(crate) mod hook;
pub(crate) mod plan;
pub(crate) mod safety;
