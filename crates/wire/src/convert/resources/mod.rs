//! Protobuf conversions for declared resources, their revisions and window schedules.

pub(crate) mod resource;
pub(crate) mod revision;
pub(crate) mod window_schedule;
