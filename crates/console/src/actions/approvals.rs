//! The second person's decision on a held change, or their review of an emergency change.

use holdfast_wire::pb::v1 as pb;
use pb::ApprovalDecision as Decision;
use tonic::Code;

use super::{Action, Plan, request_id};
use crate::api::{CONFIRMED, Problem, rpc};
use crate::command::CommandLine;
use crate::pages::approval_details;
use crate::view::Field;
use crate::visit::Visit;

pub(super) async fn decide(visit: &Visit<'_>, decision: Decision) -> Result<Action, Problem> {
    let (words, title, effect) = match decision {
        Decision::Approve => {
            ("approval approve", "Approve request", "The change is made immediately.")
        }
        Decision::Reject => ("approval reject", "Discard request", "The change is not made."),
        _ => (
            "approval review",
            "Review emergency change",
            "This records that you have looked at the change.",
        ),
    };
    let (form, id, api) = (&visit.query, visit.number("id")?, visit.named());
    let request = pb::ListApprovalsRequest { group: 0, id, consistency: CONFIRMED };
    let mut found = rpc!(api, approvals.list_approvals(request)).await?;
    let gone = || Problem::new(Code::NotFound, format!("there is no request {id}"), "");
    let entry = found.entries.pop().ok_or_else(gone)?;
    let request = pb::DecideApprovalRequest {
        request_id: request_id(form, words),
        id,
        decision: decision.into(),
        comment: form.get("comment").to_owned(),
        ..<_>::default()
    };
    let plan =
        Plan::of(approval_details(visit, &entry), rpc!(api, approvals.decide_approval(request)));
    let action = Action::new(format!("{title} {id}"), effect, "approvals".to_owned(), Ok(plan));
    let command = CommandLine::of(words).name(&id.to_string()).in_group(visit.group());
    Ok(action.asking(command, vec![Field::new("comment", "Comment", form.get("comment"))]))
}
