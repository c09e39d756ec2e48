//! Conversions between core values and protobuf messages, one file per subject.
//!
//! Most are generated from a list of fields; see `mapping`. `from_proto` accepts
//! what a later version may add (unknown fields are dropped by protobuf itself) and refuses what would be a guess:
//! an enumeration without a value, an alternative that is absent, a number that does not fit.

mod alert;
mod attestation;
mod audit;
mod authorization;
mod backups;
mod ballot;
mod call;
mod check;
mod command;
mod convergence;
mod copied;
mod credentials;
mod drill;
mod elevation;
mod guidance;
mod heritage;
mod hosts;
mod incident;
mod mapping;
mod membership;
mod objective;
mod observation;
mod offline;
mod opinions;
mod orders;
mod outages;
mod outbox;
mod outcome;
mod ownership;
mod parent;
mod plan;
mod policy;
mod primitive;
mod readiness;
mod reason;
mod record;
mod reroute;
mod resilience;
mod resource;
mod restoration;
mod retention;
mod revision;
mod run;
mod sealed;
mod sealing;
mod service;
mod settings;
mod signing;
mod snapshot;
mod status;
mod transfer;
mod tsig;
mod ttl;
mod update;
mod zone;

pub use authorization::writer_status;
pub use incident::{change_details, incident, outside_change};
pub use orders::part_pause;
pub use primitive::request_id;
pub(crate) use primitive::{from_list, from_request_id_bytes, list, request_id_bytes, required};
pub use readiness::plan_check;
pub use resource::{from_fields, spec_to_json};
pub use retention::retention_command;
pub use status::service_status;

use crate::error::DecodeError;

/// A core value and the message that carries it.
pub trait Convert: Sized {
    /// The message.
    type Proto;
    /// The message that carries this value.
    fn to_proto(&self) -> Self::Proto;
    /// The value that a message carries. Errors: what is wrong, and in which field.
    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError>;
}
