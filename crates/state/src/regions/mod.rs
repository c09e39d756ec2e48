//! Region groups: zone ownership, zone migration, and configuration inherited from the global
//! group.

pub mod config_sync;
mod inherit;
pub mod inherited_config;
pub(crate) mod ownership;
pub mod registry;
pub mod zone_migration;
