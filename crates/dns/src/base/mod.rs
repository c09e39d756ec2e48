//! What everything stands on: bounds and parts of messages, who sends them, and what is counted.

pub(crate) mod blocking;
pub(crate) mod catch_panic;
pub(crate) mod class;
pub(crate) mod cursor;
pub(crate) mod hash_keys;
pub(crate) mod limits;
pub(crate) mod metric;
pub(crate) mod names;
pub(crate) mod opt;
pub(crate) mod peer;
pub(crate) mod query;
pub(crate) mod record;
