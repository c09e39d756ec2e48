//! The group's log: its commands, the rights to send them, and the events and audit records that
//! they produce.

pub mod command;
pub mod event;
pub mod family;
