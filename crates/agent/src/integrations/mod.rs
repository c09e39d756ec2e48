//! Serves decisions through the DNS providers, proxies and health checks that users already run.

pub(crate) mod decision;
pub(crate) mod listener_status;
pub(crate) mod providers;
#[cfg(test)]
mod shares_tests;
pub(crate) mod xds;
