//! `DecideApproval`: a second person approves or rejects a pending change, or reviews an emergency.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::mem::take;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_types::spec::spec_error;

use super::request::{MADE_AS_EMERGENCY, REQUESTER_REVOKED};
use super::{Approval, ApprovalDecision, ApprovalRequest, ApprovalStatus, HeldChange};
use crate::State;
use crate::log::command::{Entry, Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    /// Decides a request. The reply to an approval is that of the approved command.
    pub(crate) fn decide_approval(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: u64,
        decision: ApprovalDecision,
        comment: &str,
    ) -> Result<Reply, Rejection> {
        if comment.len() > LONGEST_REASON {
            let problem = format!("it is longer than {LONGEST_REASON} bytes");
            return Err(Rejection::InvalidSpec(spec_error("comment", problem)));
        }
        let stored = self.data.approvals.get(&id).cloned();
        let Approval { request, held } = stored.ok_or_else(|| not_found("approval request", id))?;
        let status = next_status(&request, decision)?;
        let actor = &work.entry.actor;
        let withdraws = decision == ApprovalDecision::Reject && request.is_from(actor);
        let mut binding = match withdraws {
            true => None,
            false => request.check_second_person(actor, &self.index.rights)?.cloned(),
        };
        let held = held.filter(|_| decision == ApprovalDecision::Approve);
        if let Some(held) = &held {
            self.check_basis(work, &request, held)?;
            binding = self.may_second(actor, &held.command)?;
        }
        self.record_use(work, binding.as_ref());
        let first_effect = work.happenings.len();
        let reply = match &held {
            Some(held) => self.execute_held(work, &request, held)?,
            None => Reply::Done,
        };
        let (reviewer, comment) = (actor.name.clone(), comment.into());
        let request =
            ApprovalRequest { status, reviewer, comment, ..Arc::unwrap_or_clone(request) };
        self.keep_approval(work, request, None);
        // The decision comes before its effects.
        work.happenings[first_effect..].rotate_right(1);
        Ok(reply)
    }

    /// Closes a request whose basis has changed. Errors: it has.
    fn check_basis(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &ApprovalRequest,
        held: &HeldChange,
    ) -> Result<(), Rejection> {
        if self.basis(&held.command) == held.basis {
            return Ok(());
        }
        let outdated = ApprovalRequest { status: ApprovalStatus::Outdated, ..request.clone() };
        let refusal = cannot_decide(&outdated);
        self.keep_approval(work, outdated, None);
        Err(refusal)
    }

    /// Executes a held command in the name of its requester, who must still be allowed to.
    fn execute_held(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &ApprovalRequest,
        held: &HeldChange,
    ) -> Result<Reply, Rejection> {
        let (actor, command) = (request.requester.clone(), held.command.clone());
        let entry = Entry { at: self.data.at, request_id: None, actor, command, digest: None };
        let mut own = ApplyContext {
            happenings: take(&mut work.happenings),
            touched: take(&mut work.touched),
            calls: take(&mut work.calls),
            before_rename: take(&mut work.before_rename),
            ..ApplyContext::new(work.index, &entry)
        };
        // Its own change must not make the request outdated.
        let stored = self.put_approval(request.id, None);
        let result = self.may(&entry.actor, &entry.command);
        let result = result.and_then(|_| self.execute_authorized(&mut own));
        self.put_approval(request.id, stored);
        (work.happenings, work.touched, work.calls) = (own.happenings, own.touched, own.calls);
        work.before_rename = own.before_rename;
        result
    }
}

/// Returns the status that a decision gives a request. Errors: the request has the wrong status.
fn next_status(
    request: &ApprovalRequest,
    decision: ApprovalDecision,
) -> Result<ApprovalStatus, Rejection> {
    match (decision, request.status) {
        (ApprovalDecision::Approve, ApprovalStatus::Pending) => Ok(ApprovalStatus::Approved),
        (ApprovalDecision::Reject, ApprovalStatus::Pending) => Ok(ApprovalStatus::Rejected),
        (ApprovalDecision::Review, status) if status.needs_review() => Ok(ApprovalStatus::Reviewed),
        _ => Err(cannot_decide(request)),
    }
}

fn cannot_decide(request: &ApprovalRequest) -> Rejection {
    let ApprovalRequest { id, subject, reviewer, status, .. } = request;
    let again = || format!("have {} request the change again", request.requester.name);
    let (state, next_step): (String, String) = match status {
        ApprovalStatus::Pending => {
            ("is not an emergency change".into(), format!("holdfast approval approve {id}"))
        }
        ApprovalStatus::Unreviewed | ApprovalStatus::Overdue => {
            ("was already made as an emergency".into(), format!("holdfast approval review {id}"))
        }
        ApprovalStatus::Expired => ("has expired".into(), again()),
        ApprovalStatus::Outdated if request.comment == REQUESTER_REVOKED => (
            format!("is outdated: {REQUESTER_REVOKED}"),
            format!(
                "check that {} sent it, and have it requested again with a valid certificate",
                request.requester.name
            ),
        ),
        ApprovalStatus::Outdated if request.comment == MADE_AS_EMERGENCY => (
            format!("is outdated: {MADE_AS_EMERGENCY}"),
            "review that change, which `holdfast approval list` shows".into(),
        ),
        ApprovalStatus::Outdated => {
            (format!("is outdated: {subject}, or something it depends on, has changed"), again())
        }
        ApprovalStatus::Approved | ApprovalStatus::Rejected | ApprovalStatus::Reviewed => (
            format!("was already {} by {reviewer}", status.label()),
            format!("holdfast approval show {id}"),
        ),
    };
    Rejection::Approval { problem: format!("request {id} {state}"), next_step }
}
