//! Handlers of the commands that change services, report their health, or override a decision.

pub(crate) mod apply_service;
mod clear_override;
mod delete_service;
mod deregister_endpoint;
mod pause;
mod record_addresses;
mod record_convergence;
mod record_delivery;
mod record_heartbeats;
mod record_observations;
pub(crate) mod register_endpoint;
mod resume;
pub(crate) mod set_override;
mod silence_observer;
mod steer;
