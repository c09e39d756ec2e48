//! The sockets, connections and threads of the DNS server, and the limits of connections.

pub(crate) mod admission;
pub(crate) mod batch;
pub(crate) mod bind;
pub(crate) mod certificate;
pub(crate) mod config;
pub(crate) mod connection;
mod deferred_reply;
pub(crate) mod encrypted;
pub(crate) mod https;
pub(crate) mod liveness;
mod poll_on_wake;
pub(crate) mod queue_drops;
pub(crate) mod quic;
pub(crate) mod server;
pub(crate) mod shared;
pub(crate) mod shared_connection;
pub(crate) mod socket_handover;
pub(crate) mod tcp;
mod thread_priority;
pub(crate) mod udp;
pub(crate) mod udp_socket;
pub(crate) mod udp_thread;
pub(crate) mod xdp;
