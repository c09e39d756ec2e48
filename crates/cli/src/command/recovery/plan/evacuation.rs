//! `region evacuate` and `region return`: one call, and the result of each group.

use std::collections::HashMap;

use futures_util::future::join_all;
use holdfast_failover::overrides::with_ticket;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{StartArgs, fetch, follow, render, start};
use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::groups::RegionGroupAdvice as _;
use crate::output::{GroupPart, Page, note};
use crate::session::{Outcome, Session};

/// Evacuates a region, or returns to it. `what` completes "cannot …".
pub(crate) async fn evacuate(
    session: &Session,
    evacuation: pb::Evacuation,
    what: &str,
    args: StartArgs,
) -> Outcome {
    let client = session.client()?;
    let mut message = pb::EvacuateRegionRequest {
        request_id: client.request_id(),
        evacuation: Some(evacuation.clone()),
        reason: with_ticket(args.reason.as_deref().unwrap_or_default(), &args.ticket),
        ungraceful: args.ungraceful,
        override_rules: args.overriding.names(),
        // With `--yes` nobody reads a preview.
        dry_run: args.dry_run || !session.options.yes,
        ..Default::default()
    };
    let mut groups = match evacuate_in_all_groups(&client, what, &message).await {
        Err(failure) if failure.is_unsupported() => {
            let others = client.other_groups().join(", ");
            if !others.is_empty() {
                note(&format!(
                    "! this older agent covers only the global group; for a region group \
                     ({others}), add --in GROUP"
                ));
            }
            let of = pb::run_terms::Of::Evacuation(evacuation);
            return Box::pin(start(session, of, what, args)).await;
        }
        result => result?,
    };
    let report = Report { session, client: &client, what, waits: args.wait };
    if message.dry_run && !args.dry_run && groups.iter().any(|group| group.preview.is_some()) {
        match groups.as_slice() {
            [pb::GroupEvacuation { preview: Some(only), .. }] => {
                session.out.aside(&render::preview(only))
            }
            several => session.out.aside(&report.joined(several).await.0),
        }
        let group = client.group().map(|name| format!(" for the services of group {name}"));
        session.confirm(&format!("{what}{}", group.unwrap_or_default()))?;
        message.dry_run = false;
        groups = evacuate_in_all_groups(&client, what, &message).await?;
    }
    report.print(&groups).await
}

/// Sends the request. If the agent cannot reach a group, tries that group through the others.
async fn evacuate_in_all_groups(
    client: &Client,
    what: &str,
    message: &pb::EvacuateRegionRequest,
) -> Result<Vec<pb::GroupEvacuation>, Failure> {
    let groups = send(client, what, message).await?;
    let retried = groups.into_iter().map(async |first| {
        if first.error.as_ref().is_none_or(|error| Code::from(error.code) != Code::Unavailable) {
            return first;
        }
        note(&format!(
            "group {} is unavailable; retrying, without delaying other groups",
            first.group
        ));
        let what = format!("{what} in group {}", first.group);
        let again = send(&client.in_group(&first.group), &what, message).await;
        again.ok().and_then(|mut groups| groups.pop()).unwrap_or(first)
    });
    Ok(join_all(retried).await)
}

async fn send(
    client: &Client,
    what: &str,
    message: &pb::EvacuateRegionRequest,
) -> Result<Vec<pb::GroupEvacuation>, Failure> {
    client.begin_again();
    if !message.dry_run {
        return Ok(rpc!(client.settle(what), plans.evacuate_region(message)).await?.groups);
    }
    let response = rpc!(read(client, what, false), plans.evacuate_region(message));
    Ok(Box::pin(response).await?.groups)
}

struct Report<'a> {
    session: &'a Session,
    client: &'a Client,
    what: &'a str,
    waits: bool,
}

impl Report<'_> {
    async fn print(&self, groups: &[pb::GroupEvacuation]) -> Outcome {
        if let [only] = groups {
            let own = self.session_with_buffered_output(&only.group);
            let outcome = self.group(&own, only).await;
            own.out.release()?;
            return outcome;
        }
        let (page, outcome) = self.joined(groups).await;
        self.session.out.page(&page)?;
        outcome
    }

    /// Returns one page for all groups, and the outcome of the first that did not succeed.
    async fn joined(&self, groups: &[pb::GroupEvacuation]) -> (Page, Outcome) {
        let mut parts = Vec::new();
        let mut overall = Ok(Exit::Success);
        for result in groups {
            let name = &result.group;
            let own = self.session_with_buffered_output(name);
            let outcome = self.group(&own, result).await;
            let mut part = GroupPart::of(name.clone(), &own.out);
            let outcome = outcome.map_err(|failure| {
                let next = own.out.told.aim(failure.next_step().unwrap_or("holdfast doctor"));
                part.problem = Some(format!("{}; {next}", failure.message()));
                let next = format!("{next}; to repeat it for this group alone, add --in {name}");
                failure.fact("group:", name.clone()).instead(next)
            });
            if overall == Ok(Exit::Success) {
                overall = outcome;
            }
            parts.push(part);
        }
        (Page::joined(parts), overall)
    }

    /// Returns a session that holds its pages back, and whose advice names the group if it must.
    fn session_with_buffered_output(&self, group: &str) -> Session {
        let mut own = self.session.holding(self.client.in_group(group));
        if self.client.sole_group().is_some() {
            own.out.aims_advice = true;
            own.out.told.several.get_or_init(|| ());
            own.out.told.group.get_or_init(|| group.to_owned());
        }
        own
    }

    /// Prints the result of one group to its session.
    async fn group(&self, own: &Session, result: &pb::GroupEvacuation) -> Outcome {
        if let Some(error) = &result.error {
            return Err(Failure::refused(self.what, &status_from_group_error(error))
                .request(self.client.request_id()));
        }
        if let Some(preview) = &result.preview {
            return own.finish(&render::preview(preview));
        }
        let Some(id) = result.run_id else {
            return own.finish(&Page::line(json!({ "unaffected": true }), "nothing to move"));
        };
        if let Some(request) = result.emergency_request {
            note(&format!(
                "emergency change recorded as request {request}; another person must run \
                 `holdfast approval review {request} --in {}`",
                result.group
            ));
        }
        let client = own.client()?;
        if self.waits {
            note(&format!("run {id} has started; it continues if you interrupt this command"));
            return Box::pin(follow(own, &client, id, pb::RunState::Succeeded)).await;
        }
        let run = match &result.run {
            Some(run) => Ok(run.clone()),
            None => Box::pin(fetch(&client, id, false)).await,
        };
        own.finish(&match run {
            Ok(run) => render::brief(&run),
            Err(failure) => {
                Page::line(json!({ "run": { "id": id } }), format!("run {id} has started"))
                    .warnings([format!("{} (holdfast plan status {id})", failure.message())])
            }
        })
    }
}

fn status_from_group_error(error: &pb::GroupError) -> Status {
    let next_step = Some(error.next_step.clone()).filter(|step| !step.is_empty());
    let facts: HashMap<_, _> =
        next_step.map(|step| ("next_step".to_owned(), step)).into_iter().collect();
    let details = ErrorDetails::with_error_info(&error.reason, "holdfast", facts);
    Status::with_error_details(error.code.into(), &error.message, details)
}
