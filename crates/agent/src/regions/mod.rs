//! Region groups: their membership, configuration sync, zone migration and the feed of their
//! answers.

pub(crate) mod answer_feed;
pub(crate) mod config_sync;
pub(crate) mod membership;
pub(crate) mod registration;
pub(crate) mod tier_config;
pub(crate) mod tier_handle;
pub(crate) mod zone_migration;
