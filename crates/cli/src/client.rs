//! The API client, and constructors of the gRPC clients.

pub use holdfast_client::stubs::*;
pub(crate) use holdfast_client::{Answer, Client, Member, passes_over, rpc};
