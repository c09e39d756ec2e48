//! The contents of the replicated log: commands, and the events that they produce.

pub mod command;
pub mod event;
pub mod family;
