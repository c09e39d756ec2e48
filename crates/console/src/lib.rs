//! Presents: the operator's console in a browser, at loopback.
//!
//! ```text
//! request ─▶ guard ─▶ pages ─▶ ConsoleSource: the CLI's own commands, with the operator's certificate
//!                       └─▶ Screen: panels of tables, trees and charts ─▶ one template ─▶ HTML
//! live: the index of the log, looked at while a browser listens ─▶ SSE ─▶ the browser asks for its page again
//! ```
//!
//! The console computes nothing that a command computes: a panel shows what the command under it prints. A change is a
//! command too, so the cluster checks its rights and audits it like any other. Every page works without its script,
//! which adds live updates and keys.

mod change;
mod chart;
mod command;
mod grafana;
mod grid;
mod guard;
mod lane;
mod live;
mod pages;
mod query;
mod screen;
mod server;
mod source;
#[cfg(test)]
mod tests;

pub use grafana::Grafana;
pub use server::ConsoleServer;
pub use source::{
    ClusterPulse, ClusterSummary, ConsoleSource, EndpointFacts, ExplainedLine, LaneState, Printed,
    PrintedBlock, PrintedTable, ServiceFacts, ServiceRow, Shade, StateMark,
};
