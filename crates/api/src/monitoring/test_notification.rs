//! Sends a test notification through the normal delivery path and returns the result.

use holdfast_ops::alert::{Destination, OutboxChange, PendingNotification, is_login_failure};
use holdfast_ops::resource::{ReceiverType, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_state::{Command, View};
use holdfast_types::ResourceName;
use holdfast_wire::pb::v1 as pb;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::server::caller::Call;
use crate::server::context::Context;
use crate::server::services::named;

/// The next step after a failure. The stored address and keys are sealed, so people look at theirs.
const CORRECT: &str = "correct the receiver's type, address or key in your manifest, then holdfast apply -f FILE; \
    if it did not respond, check that the leader's host can reach it";
/// The next step if a mail server or its token endpoint refuses the login.
const LOG_IN: &str =
    "correct user, password or oauth in your manifest, then holdfast apply -f FILE";
/// The next step after Teams has accepted a test.
const LOOK: &str = "Teams accepts a request before it runs the workflow; if the channel has no \
                    card, read the workflow's run history";

/// Sends a receiver a test notice, and waits for the result as long as the caller does.
pub(crate) async fn test_receiver(
    context: &Context,
    call: &Call<pb::TestReceiverRequest>,
) -> Result<pb::TestReceiverResponse, Status> {
    let until = Instant::now() + call.within;
    let receiver: ResourceName = named("receiver", &call.body.receiver)?;
    let to = Destination::of_test(&receiver);
    let change = OutboxChange::Write(PendingNotification::of_test(&receiver));
    let command = Command::ChangeOutbox { to: to.clone(), change };
    let index = context.change(call, &call.body.request_id, Ok(command)).await?.index;
    let mut views = context.deps.agreement.view();
    let ended = views.wait_for(|view| result(view, &to, index).is_some());
    let ended = timeout_at(until, ended).await.ok().and_then(Result::ok);
    let ended = ended.and_then(|view| result(&view, &to, index));
    let (result, reason, next_step) = match ended {
        Some(Ok(())) if is_teams(&context.latest(), &receiver) => {
            (pb::TestResult::Delivered, String::new(), LOOK.to_owned())
        }
        Some(Err(reason)) if is_login_failure(&reason) => {
            (pb::TestResult::Failed, reason, LOG_IN.to_owned())
        }
        Some(Ok(())) => (pb::TestResult::Delivered, String::new(), String::new()),
        Some(Err(reason)) => (pb::TestResult::Failed, reason, CORRECT.to_owned()),
        None => {
            let reason = "the leader has no delivery result yet".to_owned();
            (pb::TestResult::Waiting, reason, "holdfast alert notifications".to_owned())
        }
    };
    Ok(pb::TestReceiverResponse { index, result: result as i32, reason, next_step })
}

fn is_teams(view: &View, name: &ResourceName) -> bool {
    let key = ResourceKey { kind: ResourceKind::Receiver, name: name.clone() };
    let spec = view.resources.get(&key).map(|state| &state.spec);
    matches!(spec, Some(ResourceSpec::Receiver(it)) if it.program == ReceiverType::Teams)
}

/// Returns the result of a test that the group recorded at this log index; `None` if it has none.
///
/// Errors: the reason of the failure.
fn result(view: &View, to: &Destination, index: u64) -> Option<Result<(), String>> {
    if view.answers.index < index {
        return None;
    }
    let place = view.outbox.places.get(to);
    let is_test = |letter: &PendingNotification| !letter.firing.is_empty();
    // After a delivery, the place has the end of the test or nothing.
    match place.filter(|place| place.letter.as_ref().is_some_and(is_test)) {
        Some(place) => place.refused.clone().map(Err),
        None => Some(Ok(())),
    }
}
