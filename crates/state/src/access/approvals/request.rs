//! Turns a covered command into a request, or executes it as an emergency, and keeps the requests.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_failover::placement::SteerRequest;
use holdfast_ops::resource::DeclarationKey;
use holdfast_types::spec::spec_error;
use holdfast_types::stored;
use holdfast_types::time::Timestamp;

use super::coverage::Covered;
use super::summary::Description;
use super::{Approval, ApprovalRequest, ApprovalStatus, HeldChange};
use crate::State;
use crate::failover::commands::set_override::check_scope;
use crate::failover::traffic::TrafficRequest;
use crate::log::command::{Actor, Command, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::history::check_note;
use crate::validate::{check_order, check_revision};

/// The comment of a request that a revocation has closed.
pub(super) const REQUESTER_REVOKED: &str = "a certificate of its requester was revoked";
/// The comment of a request that an emergency change has closed.
pub(super) const MADE_AS_EMERGENCY: &str = "its requester has made the change as an emergency";

impl State {
    /// Handles an authorized command that a policy covers. Errors: it waits for an approval, or
    /// it is invalid.
    pub(crate) fn execute_covered(
        &mut self,
        work: &mut ApplyContext<'_>,
        Covered { policy, expiry, permission }: Covered,
    ) -> Result<Reply, Rejection> {
        let (entry, at) = (work.entry, self.data.at);
        let Description { subject, summary, reason } = self.describe(&entry.command);
        let request = ApprovalRequest {
            id: work.index,
            requester: entry.actor.clone(),
            summary,
            subject,
            permission,
            policy,
            reason,
            requested_at: at,
            due_at: at + expiry,
            status: ApprovalStatus::Pending,
            reviewer: String::new(),
            comment: String::new(),
        };
        let reason = work.note().emergency;
        if reason.is_empty() {
            return Err(self.hold_change(work, request)?);
        }
        if reason.trim().is_empty() || reason.len() > LONGEST_REASON {
            let problem = format!("give the reviewer a reason of 1 to {LONGEST_REASON} bytes");
            return Err(Rejection::InvalidSpec(spec_error("emergency", problem)));
        }
        self.check_emergency_allowed(&entry.actor, &entry.command)?;
        let reply = self.execute_authorized(work)?;
        // An approval would make the change a second time. Summaries leave out the reason.
        self.outdate_pending(work, MADE_AS_EMERGENCY, |_, other, held| {
            other.is_by_holder(&request.requester)
                && (other.summary == request.summary
                    || held.command.change() == entry.command.change())
        });
        let (status, due_at) = (ApprovalStatus::Unreviewed, at + Approval::REVIEW_WITHIN);
        let request = ApprovalRequest { reason, due_at, status, ..request };
        let all = self.data.approvals.values();
        if all.filter(|one| one.request.status.needs_review()).count() < Approval::MOST {
            self.keep_approval(work, request, None);
        } else {
            // An emergency is never refused for lack of room, and the other alerts still fire.
            work.emit(request.service().as_ref(), Event::ApprovalChanged(request.into()));
        }
        Ok(reply)
    }

    /// Errors: one of the policies that cover the command reserves emergencies for people.
    fn check_emergency_allowed(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        if actor.is_human_user() {
            return Ok(());
        }
        let strict = self.required_approval_with_policy_filter(actor, command, |policy| {
            policy.emergency_needs_person
        });
        let Some(Covered { policy, .. }) = strict else { return Ok(()) };
        Err(Rejection::Denied {
            problem: format!("policy {policy} allows no emergency change by a workload or a token"),
            next_step: "omit --emergency to request an approval, or ask a user to make the change with their own login".into(),
        })
    }

    /// Stores a request, unless the same one is pending, and returns the requester's answer.
    /// Errors: the command is invalid, or there is no room.
    fn hold_change(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: ApprovalRequest,
    ) -> Result<Rejection, Rejection> {
        let command = &work.entry.command;
        self.check_held(command)?;
        let waits = |request: &ApprovalRequest| Rejection::ApprovalRequired {
            id: request.id,
            problem: format!(
                "nothing has changed yet: policy {} requires a second person for request {} ({}), \
                 which expires at {}",
                request.policy, request.id, request.summary, request.due_at
            ),
        };
        let basis = self.basis(command);
        let all = self.data.approvals.values();
        let pending: Vec<_> =
            all.filter_map(|one| Some((&*one.request, one.held.as_deref()?))).collect();
        let own = || pending.iter().filter(|(other, _)| other.is_by_holder(&request.requester));
        let same = own().find(|(other, it)| {
            other.requester == request.requester && it.basis == basis && it.command == *command
        });
        if let Some((same, _)) = same {
            return Ok(waits(same));
        }
        let bytes = stored::encode(command, self.data.logic_version).bytes.len() as u64;
        let all_bytes = pending.iter().map(|(_, held)| held.bytes).sum::<u64>() + bytes;
        for (what, wanted, limit) in [
            ("pending approval requests", pending.len() as u64 + 1, Approval::MOST as u64),
            (
                "pending approval requests of one requester",
                own().count() as u64 + 1,
                Approval::MOST_OF_ONE as u64,
            ),
            ("bytes of pending approval requests", all_bytes, Approval::MOST_BYTES),
        ] {
            if wanted > limit {
                return Err(Rejection::LimitReached { what: what.into(), limit });
            }
        }
        let answer = waits(&request);
        self.keep_approval(
            work,
            request,
            Some(HeldChange { command: command.clone(), basis, bytes }),
        );
        Ok(answer)
    }

    /// Refuses what no approval could make work. The approval checks everything again.
    fn check_held(&self, command: &Command) -> Result<(), Rejection> {
        if let Command::Noted { note, .. } = command {
            check_note(note)?;
            if note.provisional.is_some() {
                self.check_keeps_policies(command.change())?;
            }
        }
        self.check_ownership(command.change())?;
        match command.change() {
            Command::ApplyService { service, if_revision } => {
                self.check_service(service, *if_revision).map(drop)
            }
            Command::ApplyResource { resource, if_revision } => {
                self.check_resource(resource, *if_revision).map(drop)
            }
            Command::DeleteService { id, if_revision } => {
                check_revision(id, *if_revision, self.service(id)?.revision)?;
                self.check_unused(&DeclarationKey::Service(id.clone()))
            }
            Command::Steer {
                service,
                request: SteerRequest::Move { goal, lasting, ticket },
                reason,
                overriding,
            } => {
                let request = TrafficRequest {
                    service,
                    goal,
                    lasting: *lasting,
                    actor: "",
                    reason,
                    ticket,
                    overriding,
                };
                self.preview_traffic(&request).map(drop)
            }
            Command::SetOverride { service, order, reason, lasting, ticket }
            | Command::Steer {
                service,
                request: SteerRequest::Order { order, lasting, ticket, .. },
                reason,
                ..
            } => {
                check_scope(&self.service(service)?.spec, order)?;
                check_order(reason, ticket, *lasting)
            }
            _ => Ok(()),
        }
    }

    /// Stores and records a request, and forgets the oldest closed one above the limit.
    pub(super) fn keep_approval(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: ApprovalRequest,
        held: Option<HeldChange>,
    ) {
        let (service, event) = (request.service(), Event::ApprovalChanged(request.clone().into()));
        match request.status {
            ApprovalStatus::Expired | ApprovalStatus::Outdated | ApprovalStatus::Overdue => {
                work.emit_as_group(service.as_ref(), event);
            }
            _ => work.emit(service.as_ref(), event),
        }
        let id = request.id;
        self.put_approval(id, Some(Approval { request: request.into(), held: held.map(Arc::new) }));
        let all = &self.data.approvals;
        let closed =
            all.iter().filter(|(other, one)| **other != id && !one.request.status.is_open());
        let closed: Vec<u64> = closed.map(|(other, _)| *other).collect();
        if closed.len() >= Approval::MOST {
            self.put_approval(closed[0], None);
        }
        self.unchecked.changes = true;
    }

    /// Expires pending requests, and marks late reviews as overdue.
    pub(crate) fn expire_approvals(&mut self, work: &mut ApplyContext<'_>) {
        while let Some(&(due, id)) = self.index.approval_dues.first()
            && due <= self.data.at
        {
            let request = ApprovalRequest::clone(&self.data.approvals[&id].request);
            let status = match request.status {
                ApprovalStatus::Pending => ApprovalStatus::Expired,
                _ => ApprovalStatus::Overdue,
            };
            self.keep_approval(work, ApprovalRequest { status, ..request }, None);
        }
    }

    /// Closes the chosen pending requests in the name of the group.
    fn outdate_pending(
        &mut self,
        work: &mut ApplyContext<'_>,
        comment: &str,
        is_chosen: impl Fn(&Self, &ApprovalRequest, &HeldChange) -> bool,
    ) {
        let outdated = self.index.approval_dues.iter().filter_map(|(_, id)| {
            let Approval { request, held } = self.data.approvals.get(id)?;
            is_chosen(self, request, held.as_deref()?).then(|| ApprovalRequest {
                status: ApprovalStatus::Outdated,
                comment: comment.into(),
                ..ApprovalRequest::clone(request)
            })
        });
        for request in outdated.collect::<Vec<_>>() {
            self.keep_approval(work, request, None);
        }
    }

    /// Closes the pending requests that were made for an earlier revision of a resource.
    pub(crate) fn outdate_approvals(&mut self, work: &mut ApplyContext<'_>, key: &DeclarationKey) {
        let subject = key.to_string();
        self.outdate_pending(work, "", |state, request, held| {
            request.subject == subject && state.basis(&held.command) != held.basis
        });
    }

    /// Closes the pending requests of a revoked certificate's holder, such as `user ada`. A request
    /// does not record its certificate, so any of them may have been sent with that one.
    pub(crate) fn outdate_approvals_of(&mut self, work: &mut ApplyContext<'_>, holder: &str) {
        let subject = holder.replacen(' ', ":", 1);
        self.outdate_pending(work, REQUESTER_REVOKED, |_, request, _| {
            request.requester.subject() == subject
        });
    }

    /// Returns the next time at which a request expires or becomes overdue.
    pub(crate) fn next_approval_due(&self) -> Option<Timestamp> {
        self.index.approval_dues.first().map(|(due, _)| *due)
    }
}
