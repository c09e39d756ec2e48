//! Override commands that need the service's configuration or its list of overrides.

use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use super::resulting_status::{self, OverrideChange};
use super::{Scope, SetArgs, fetch};
use crate::client::rpc;
use crate::command::failover::service;
use crate::command::resources::export;
use crate::failure::Failure;
use crate::humanize;
use crate::output::Page;
use crate::session::{Outcome, Session};

/// Replaces a bare name in the arguments by the endpoint or pool of that name.
pub(super) async fn resolved(mut args: SetArgs, session: &Session) -> Result<SetArgs, Failure> {
    let order = &mut args.order;
    let given = order.force_up.as_mut().or(order.force_down.as_mut()).or(order.drain.as_mut());
    if let Some(scope @ Scope::Named(_)) = given {
        let read = async {
            service::get(&session.client()?, &args.service, args.offline.is_given()).await
        };
        let answer = read.await.map_err(|failure| match args.offline.is_given() {
            true => failure.instead(format!("write endpoint/{0} or pool/{0}", scope.name())),
            false => failure,
        })?;
        *scope =
            scope.resolve(&export::decode("service", answer.service.and_then(|it| it.spec))?)?;
    }
    Ok(args)
}

/// Clears every override of a service.
pub(super) async fn clear(id: &ServiceId, reason: &str, session: &Session) -> Outcome {
    let client = session.client()?.requiring_quorum();
    // A misspelt name must not look like a service without overrides.
    service::get(&client, id, false).await?;
    let listed = fetch(&client, Some(id), false).await?;
    let describe = |one: &pb::Override| {
        format!(
            "override {} ({}, by {})",
            one.id,
            humanize::describe_stored_override(one),
            one.actor
        )
    };
    let all: Vec<String> = listed.overrides.iter().map(describe).collect();
    if all.len() > 1 && session.terminal {
        session.confirm(&format!("clear {}", all.join(", ")))?;
    }
    for one in &listed.overrides {
        client.begin_again();
        let request_id = client.request_id_of_part(one.id as usize);
        let message = pb::ClearOverrideRequest { request_id, id: one.id, reason: reason.into() };
        let what = format!("clear override {}", one.id);
        rpc!(client.call(what), overrides.clear_override(message)).await?;
    }
    let lines: Vec<String> = all.iter().map(|one| format!("{one} cleared")).collect();
    let text = if all.is_empty() { format!("{id} has no overrides") } else { lines.join("\n") };
    let offline = listed.offline_orders.first().map(|_| {
        format!("an offline override is active: holdfast override clear --service {id} --offline-key FILE")
    });
    let cleared: Vec<u64> = listed.overrides.iter().map(|one| one.id).collect();
    let data = json!({ "service": id.to_string(), "cleared": cleared });
    let exit = session.finish(&Page::line(data, text).warnings(offline))?;
    resulting_status::report(&client, id, OverrideChange::Ended).await;
    Ok(exit)
}
