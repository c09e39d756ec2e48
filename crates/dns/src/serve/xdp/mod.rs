//! Answers UDP past the kernel's network stack, through AF_XDP, beside the sockets.
//!
//! ```text
//! frame ─▶ program ─┬─ all else ─▶ kernel ─▶ sockets ◀─ replies above the MTU, and late ones ─┐
//!                   └─ a query ──▶ ring ─▶ worker: frame ─▶ Responder ─▶ frame ─▶ ring ─▶ wire ┘
//! ```
//!
//! | module | job |
//! |---|---|
//! | `kernel` | system calls and shared memory; the only `unsafe` |
//! | `program` | which frames are redirected |
//! | `shares` | whose frames are dropped in a flood |
//! | `frame` | Ethernet, IP and UDP |
//! | `port` | setting up an interface, and the reasons why it fails |
//! | `keeper` | the thread that attaches, watches and detaches |
//! | `worker` | the threads that answer |
//!
//! Invariants:
//!
//! - The sockets are always open. No failure here stops the server, or makes it unready.
//! - A frame is redirected only while a worker serves its queue.
//! - The program is attached by a link, so it ends with the process.
//! - The payload of a reply is that of the sockets: both come from a `Responder`.

mod frame;
mod kernel;
mod port;
mod program;
mod shares;
mod supervisor;
mod worker;

pub(crate) use supervisor::{InterfaceSupervisor, XdpShared};
pub use supervisor::{XdpFallback, XdpStatus};
