//! Protobuf conversions for alerts, notifications, SLOs and incidents.

pub(crate) mod alert;
pub(crate) mod incident;
pub(crate) mod outages;
pub(crate) mod outbox;
pub(crate) mod slo;
