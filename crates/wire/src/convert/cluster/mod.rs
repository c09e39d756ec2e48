//! Protobuf conversions for cluster membership and settings.

mod membership;
mod settings;
