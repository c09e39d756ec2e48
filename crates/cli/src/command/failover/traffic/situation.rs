//! Reads the current state of a service, as far as moving its traffic depends on it.

use holdfast_present::traffic::Situation;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::clock;
use crate::command::failover::status::detail::Detail;
use crate::command::resources::export;
use crate::exit::Exit;
use crate::failure::Failure;

/// Errors: there is no such service, or no quorum.
pub(super) async fn read(client: &Client, id: &ServiceId) -> Result<Situation, Failure> {
    let Detail { entry, overrides } = Detail::read(client, id, false).await?;
    if client.as_of().get().is_some() {
        let message = format!("cannot change the traffic of {id}: there is no quorum");
        return Err(Failure::new(Exit::Unavailable, message).next(format!(
            "holdfast doctor; in an emergency: holdfast override set {id} --drain NAME --for 1h \
                 --reason TEXT --offline-key FILE"
        )));
    }
    client.begin_again();
    let message = pb::GetStatusRequest {
        consistency: pb::Consistency::Linearizable.into(),
        namespace: id.namespace().to_owned(),
        service: id.to_string(),
        ..Default::default()
    };
    let all = rpc!(client.call("read the status"), status.get_status(message)).await?;
    let spec = export::decode("service", entry.spec)?;
    Ok(Situation::new(spec, entry.status.unwrap_or_default(), overrides, all, clock::now().0))
}
