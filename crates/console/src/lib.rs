//! The web console: its pages, and the two servers that host them.
//!
//! ```text
//! request ─▶ ConsoleServer (loopback) or SharedConsole (single sign-on) ─▶ Pages
//! Pages ─▶ gRPC API, as the user ─▶ Screen: summary, tables, charts ─▶ one template ─▶ HTML
//! live: one poller of the log index ─▶ SSE ─▶ the browser requests its page again
//! ```
//!
//! Pages are API clients like the CLI, so the cluster authorizes and audits their changes like any
//! other. Every page works without its script, which adds live updates and keys.

mod actions;
mod api;
mod app;
mod audit_cache;
mod browser;
mod command;
mod compat;
mod console_url;
mod diagnostics;
mod grafana;
mod guard;
mod live;
mod pages;
mod pulse;
mod query;
mod receipts;
mod sealing;
mod server;
mod shared;
mod view;
mod visit;

pub use app::{Agents, Pages, Viewer, asset};
pub use compat::SignInConfig;
pub use console_url::ConsoleUrl;
pub use grafana::Grafana;
pub use server::{ConsoleServer, Operator};
pub use shared::{ConsoleIssuer, Session, SessionBackend, SharedConsole, SharedConsoleConfig};
