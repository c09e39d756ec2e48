//! Arbitrary commands and events of approvals and of drift.

use holdfast_ops::resource::Verb;
use holdfast_state::access::approvals::{ApprovalDecision, ApprovalRequest, ApprovalStatus};
use holdfast_state::access::rbac::Ask;
use holdfast_state::resources::drift::Drift;
use holdfast_state::resources::revision::Note;

use super::*;

pub(super) fn approval_command() -> impl Strategy<Value = Command> {
    use ApprovalDecision as D;
    prop_oneof![
        (any::<u64>(), select(vec![D::Approve, D::Reject, D::Review]), text())
            .prop_map(|(id, decision, comment)| Command::DecideApproval { id, decision, comment }),
        text().prop_map(|resource| Command::ReleaseResource { resource }),
        (vec(resource_name(), 0..3), vec(resource_name(), 0..3), text())
            .prop_map(|(on, off, reason)| Command::SetSwitches { on, off, reason }),
        (any::<u64>(), text()).prop_map(|(id, emergency)| {
            let clear = Command::ClearOverride { id: OverrideId(id), reason: String::new() };
            clear.noted(Note { emergency, ..Note::default() })
        }),
    ]
}

pub(super) fn approval_event() -> impl Strategy<Value = Event> {
    use ApprovalStatus as S;
    let open = [S::Pending, S::Unreviewed, S::Overdue];
    let closed = [S::Approved, S::Rejected, S::Expired, S::Outdated, S::Reviewed];
    let status = select([&open[..], &closed[..]].concat());
    let texts = || (text(), text(), text());
    let request = (any::<u64>(), resource_name(), (stamp(), stamp()), status, texts(), texts());
    let drift = (texts(), stamp(), any::<[u64; 2]>(), any::<bool>(), vec(text(), 0..3));
    prop_oneof![
        request.prop_map(|(id, policy, (requested_at, due_at), status, what, who)| {
            let ((summary, subject, reason), (requester, reviewer, comment)) = (what, who);
            Event::ApprovalChanged(Box::new(ApprovalRequest {
                id,
                requester: Actor::new(ActorKind::Person, requester),
                summary,
                permission: Ask::new(Verb::Order, "service", &subject),
                subject,
                policy,
                reason,
                requested_at,
                due_at,
                status,
                reviewer,
                comment,
            }))
        }),
        drift.prop_map(|((resource, owner, actor), at, [first, revision], deleted, fields)| {
            let drift = Drift { resource, owner, actor, at, first, revision, deleted, fields };
            Event::DriftDetected(Box::new(drift))
        }),
        (text(), text()).prop_map(|(resource, how)| Event::DriftResolved { resource, how }),
    ]
}
