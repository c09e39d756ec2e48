//! Protobuf conversions for credentials, access requests and sealed secrets.

pub(crate) mod credentials;
mod elevation;
mod key_rotation;
mod sealed;
