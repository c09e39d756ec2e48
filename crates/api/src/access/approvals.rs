//! `ApprovalService`: lists the changes that need a second person, and passes decisions to the group.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::access::approvals::{Approval, ApprovalDecision};
use holdfast_state::resources::revision::{Declaration, Note};
use holdfast_state::{Command, Rejection, View};
use holdfast_types::logic_version::SECOND_PERSON_APPROVAL;
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::approval_service_server::ApprovalService;
use tonic::{Request, Response, Status};

use super::check_secrets;
use crate::audit::attester::has_secret;
use crate::resources::revisions::in_force;
use crate::server::bearer::{INVALID_TOKEN, recheck_api_token};
use crate::server::caller::Caller;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

/// The service.
#[derive(Debug)]
pub(crate) struct Approvals(pub(crate) Context);

/// Adds to a command the parts of the caller's note that apply to it.
pub(crate) fn with_note(command: Command, note: &Note, logic_version: u32) -> Command {
    // An emergency must not fail because the group is too old to have policies.
    let can_wait = logic_version >= SECOND_PERSON_APPROVAL && command.can_need_approval();
    let emergency = if can_wait { note.emergency.clone() } else { String::new() };
    let rest = if command.declaration().is_some() { note.clone() } else { Note::default() };
    command.noted(Note { emergency, ..rest })
}

fn is_visible(caller: &Caller, approval: &Approval) -> bool {
    let request = &approval.request;
    request.is_from(&caller.actor)
        || caller.scope.as_ref().is_none_or(|scope| scope.has(&request.permission.on))
}

fn entry(view: &View, caller: &Caller, approval: &Approval) -> pb::ApprovalEntry {
    let request = &approval.request;
    let refusal = request.check_second_person(&caller.actor, &view.rights).err();
    let obstacle = refusal.filter(|_| request.status.is_open()).map(|why| why.to_string());
    pb::ApprovalEntry {
        request: Some(request.to_proto()),
        obstacle: obstacle.unwrap_or_default(),
        ..Default::default()
    }
}

impl Approvals {
    /// Returns an entry with the stored and the proposed resource, as far as the caller reads them.
    fn detailed(&self, view: &View, caller: &Caller, approval: &Approval) -> pb::ApprovalEntry {
        let command = approval.held.as_ref().map(|held| &held.command);
        let current = command.and_then(|command| in_force(view, &command.declaration()?));
        let both = [current.map(|(_, declared)| declared), command.and_then(Command::proposed)];
        let is_read = |declared: &Declaration| match (&caller.scope, declared) {
            (None, _) => true,
            (Some(scope), Declaration::Resource(one)) => {
                scope.has_resource(&one.name, &one.spec, &view.resources)
            }
            (Some(scope), _) => scope.has(&approval.request.subject),
        };
        if !both.iter().flatten().all(is_read) {
            return entry(view, caller, approval);
        }
        if both.iter().flatten().any(has_secret) {
            self.0.attester.secret_read(&caller.actor, &approval.request.subject);
        }
        let (sealer, version) = (&self.0.deps.sealer, view.answers.logic_version);
        let [current, proposed] = both.map(|declared| {
            let shown = match declared? {
                Declaration::Service(service) => {
                    let shown = check_secrets::shown(&service, sealer, version);
                    Declaration::Service(Arc::new(shown.into_owned()))
                }
                other => other,
            };
            Some(shown.to_proto())
        });
        pb::ApprovalEntry { current, proposed, ..entry(view, caller, approval) }
    }

    /// Waits for the freezes that might refuse a pending change. Errors: one is not scheduled, or
    /// the requester's token is revoked, which the state of a region group cannot know.
    async fn prepare_approval(&self, id: u64, within: Duration) -> Result<(), Refusal> {
        // The request must not be missed because this agent lags.
        let stored = self.0.read(within).await?.approvals.get(&id).cloned();
        let Some(Approval { request, held: Some(held) }) = stored else { return Ok(()) };
        let global = self.0.heir.as_ref().map_or(&self.0.deps.agreement, |heir| &heir.global);
        let credentials = Arc::clone(&global.view().current().credentials);
        if credentials.is_subject_revoked(&request.requester, request.requested_at) {
            return Err(Refusal::from(Rejection::Approval {
                problem: format!(
                    "the login session that created approval request {id} was revoked"
                ),
                next_step: format!("holdfast approval reject {id}"),
            }));
        }
        match recheck_api_token(&**global, &request.requester) {
            Ok(()) => self.0.await_freezes(&held.command, within).await,
            Err(refusal) if refusal.reason() != INVALID_TOKEN => Err(refusal),
            Err(_) => Err(Refusal::from(Rejection::Approval {
                problem: format!("the API token that sent request {id} has expired or was revoked"),
                next_step: format!("holdfast approval reject {id}"),
            })),
        }
    }
}

impl ApprovalService for Approvals {
    async fn list_approvals(
        &self,
        request: Request<pb::ListApprovalsRequest>,
    ) -> Result<Response<pb::ListApprovalsResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let caller = &call.caller;
        let mut visible = view.approvals.values().filter(|one| is_visible(caller, one));
        let entries = match call.body.id {
            0 => visible.map(|one| entry(&view, caller, one)).collect(),
            id => {
                let found = visible.find(|one| one.request.id == id);
                let missing = || Refusal::not_found("approval request", &id.to_string());
                vec![self.detailed(&view, caller, found.ok_or_else(missing)?)]
            }
        };
        let index = view.answers.index;
        Ok(at(index, pb::ListApprovalsResponse { entries, index }))
    }

    async fn decide_approval(
        &self,
        request: Request<pb::DecideApprovalRequest>,
    ) -> Result<Response<pb::DecideApprovalResponse>, Status> {
        let call = self.0.call(request)?;
        let (id, comment) = (call.body.id, call.body.comment.clone());
        let decision = ApprovalDecision::from_proto(call.body.decision)
            .map_err(|_| Refusal::field("decision", "must be approve, reject or review"));
        if matches!(decision, Ok(ApprovalDecision::Approve)) {
            self.prepare_approval(id, call.within).await?;
        }
        let command = decision.map(|decision| Command::DecideApproval { id, decision, comment });
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        let view = self.0.including(index).await;
        let request = view.and_then(|view| Some(view.approvals.get(&id)?.request.to_proto()));
        Ok(at(index, pb::DecideApprovalResponse { index, request }))
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::OverrideId;

    use super::*;

    #[test]
    fn an_emergency_is_passed_on_only_where_a_policy_could_apply() {
        let note = Note { emergency: "fire".into(), owner: "git".into(), ..Note::default() };
        let clear = || Command::ClearOverride { id: OverrideId(7), reason: String::new() };
        let urgent = clear().noted(Note { emergency: "fire".into(), ..Note::default() });
        assert_eq!(with_note(clear(), &note, SECOND_PERSON_APPROVAL), urgent);
        assert_eq!(with_note(clear(), &note, SECOND_PERSON_APPROVAL - 1), clear());
        let resume = || Command::Resume { reason: String::new() };
        assert_eq!(with_note(resume(), &note, SECOND_PERSON_APPROVAL), resume());
    }
}
