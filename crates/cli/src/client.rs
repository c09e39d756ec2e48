//! The API client, and constructors of the gRPC clients.

pub use holdfast_client::stubs::*;
pub(crate) use holdfast_client::{Answer, Client, Member, rpc, should_try_next_member};

/// The serial of the certificate that new connections present.
pub(crate) fn certificate_serial(client: &Client) -> Option<String> {
    Some(client.connection().security.material()?.certificate().serial.clone())
}

/// Waits until the client has another certificate than this one.
pub(crate) async fn await_certificate_renewal(serial: Option<&String>, client: &Client) {
    while certificate_serial(client).as_ref() == serial {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}
