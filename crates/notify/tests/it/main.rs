//! The courier against little servers on loopback, which answer as the receivers' documentation
//! says.

mod declared;
mod fixture;
mod hook;
mod http;
mod otlp;
mod outbound;
mod prometheus;
mod recipes;
mod server;
mod siem;
mod slack;
mod smtp;
