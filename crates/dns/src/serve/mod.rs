//! The sockets, connections and threads of the DNS server, and the limits of connections.

pub(crate) mod admission;
pub(crate) mod batch;
pub(crate) mod bind;
pub(crate) mod certificate;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod encrypted;
pub(crate) mod https;
pub(crate) mod inherit;
pub(crate) mod later;
pub(crate) mod parts;
pub(crate) mod precedence;
pub(crate) mod queue_drops;
pub(crate) mod quic;
pub(crate) mod seldom;
pub(crate) mod server;
pub(crate) mod shared;
pub(crate) mod shared_connection;
pub(crate) mod tcp;
pub(crate) mod udp;
pub(crate) mod udp_socket;
pub(crate) mod udp_thread;
pub(crate) mod xdp;
