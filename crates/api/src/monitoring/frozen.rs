//! Marks responses whose data is frozen because monitoring is stopped (ADR 16).

use holdfast_state::View;
use holdfast_wire::pb::metadata::STOPPED_METADATA;
use tonic::Response;

use crate::server::context::at;

/// Returns the response to a read of monitoring's data from this view.
pub(super) fn read_from<T>(view: &View, body: T) -> Response<T> {
    let mut response = at(view.answers.index, body);
    if let Some(index) = view.monitoring_stopped {
        response.metadata_mut().insert(STOPPED_METADATA, index.into());
    }
    response
}
