//! Keeps records at other DNS providers in step with failover decisions.
//!
//! ```text
//! answers of external services ─▶ Desired ─▶ reconciler ─▶ Provider: RFC 2136, Route 53, Cloudflare
//!                                               └─▶ Status
//! ```
//!
//! The caller runs one reconciler for each `DnsProvider`, on the leader. A [`Router`] sends its
//! requests through another agent if the leader cannot use the provider.
//!
//! Invariants:
//!
//! - Every write replaces the zone's fence record by its old value, in one transaction. So a write
//!   that comes late, twice or from a former leader fails as a whole.
//! - Only names with this owner's marker are changed, unless they are free or adopted.
//! - No name is emptied or deleted.
//! - No status or log shows a secret.

mod api;
mod delivery;
mod desired;
mod hold;
mod ownership;
mod plan;
mod reconciler;
mod records;
mod relay;
mod status;

pub use api::{Connections, Provider, connect};
pub use delivery::DeliveryOutcomes;
pub use desired::{Desired, Position};
pub use reconciler::reconcile;
pub use relay::{RelayError, Relays, Router, serve_relayed_request};
pub use status::{NameState, NameStatus, Status};
