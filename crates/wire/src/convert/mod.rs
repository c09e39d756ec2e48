//! Conversions between core values and protobuf messages, one file per subject.
//!
//! Most are generated from a list of fields; see `mapping`. `from_proto` accepts
//! what a later version may add (unknown fields are dropped by protobuf itself) and refuses what would be a guess:
//! an enumeration without a value, an alternative that is absent, a number that does not fit.

mod access;
mod audit;
mod backup;
mod cluster;
mod command;
mod failover;
mod mapping;
pub(crate) mod monitoring;
mod outcome;
mod primitive;
mod recovery;
mod regions;
mod resources;
pub(crate) mod snapshot;
mod zones;

pub use audit::retention::retention_command;
pub use failover::overrides::part_pause;
pub use failover::status::service_status;
pub use failover::writer_lease::writer_status;
pub use monitoring::incident::{change_details, incident, outside_change};
pub use primitive::request_id;
pub(crate) use primitive::{from_list, from_request_id_bytes, list, request_id_bytes, required};
pub use recovery::readiness::plan_check;
pub use resources::resource::{from_fields, spec_to_json};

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
