//! Steering: chooses, among the served records, those that a client gets.
//!
//! Verdicts, brakes and orders decide what is served at all (`selection`). Steering only chooses
//! among that, and never chooses nothing. It is a pure function of a published set and a
//! [`Client`], so equal clients get equal answers from every agent. Each answer says for how large
//! a network it holds (the scope of RFC 7871).

pub(crate) mod choices;
pub(crate) mod choose;
mod client;
mod earth;
pub(crate) mod explain;
mod latencies;
mod rerouted;
mod ring;
mod rules;
mod shares;
mod steering;
#[cfg(test)]
mod tests;

pub use choices::choices;
pub use choose::{asks_for_place, choose, varies};
pub use client::{Client, Place};
pub use explain::explain;
pub use latencies::Latencies;
pub use rerouted::RegionRoutes;
pub use rerouted::reroute;
pub use ring::Ring;
pub use rules::{Ground, RuleMatch};
pub use shares::Shares;
pub(crate) use steering::{Compiled, Placed, pick};
pub use steering::{Route, Steering};
