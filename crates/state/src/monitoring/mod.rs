//! Alerts, notifications, SLOs and incidents. They read failover state and write only their own.

pub(crate) mod alerts;
mod causes;
mod change_alerts;
mod change_notifications;
mod commands;
pub(crate) mod conditions;
mod failing_receivers;
mod follow_ups;
mod group_conditions;
mod incident_causes;
mod incidents;
mod journeys;
pub(crate) mod monitor;
mod notifications;
pub(crate) mod region_outages;
mod silence_expiry;
mod slos;
mod undelivered;
mod unmet_overrides;
