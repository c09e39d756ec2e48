//! Protobuf conversions for region groups and zone ownership.

mod inherited_config;
mod ownership;
