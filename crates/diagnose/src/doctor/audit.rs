//! Checks the integrity of the audit log and the export of its checkpoints.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use holdfast_client::failure::Failure;
use holdfast_client::{Client, reads};
use holdfast_ops::resource::Verb;
use holdfast_present::humanize;
use holdfast_present::sanitize::shown;
use holdfast_wire::pb::v1 as pb;

use super::agents::{free_disk_advice, next_step};
use crate::Finding;
use crate::survey::Survey;

/// Finds altered audit stores, and stores that take no checkpoint.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (member, answer) in survey.responses() {
        let Some(node) = &answer.node else { continue };
        let name = &member.listed.name;
        if !node.audit_alteration.is_empty() {
            let text = format!("the audit store of {name} was altered: {}", node.audit_alteration);
            let next =
                "holdfast audit search --kind audit.altered; see docs/runbooks/audit-altered.md";
            findings.push(Finding::warning("audit", shown(&text).into_owned(), next));
        }
        if !node.checkpoint_problem.is_empty() {
            let text = format!("{name}: {}", shown(&node.checkpoint_problem));
            let next = format!(
                "fix that export destination, or audit.export in the configuration of {name}"
            );
            findings.push(Finding::warning("audit", text, next));
        }
    }
    findings
}

/// Has each agent verify its whole audit chain, and compares the results.
pub(super) async fn verify_chains(client: &Client, survey: &Survey) -> Vec<Finding> {
    let verified = join_all(survey.responses().map(async |(member, answer)| {
        let result = match client.only(&member.listed.api_address, client.timeout()) {
            Ok(client) => reads::verify_audit_log(&client, None, None).await,
            Err(failure) => Err(failure),
        };
        let name = member.listed.name.as_str();
        let is_full = answer.node.as_ref().is_some_and(|node| !node.disk_problem.is_empty());
        let mut parts = answer.node.iter().flat_map(|node| &node.readiness);
        let halt = parts.find(|part| part.name == "audit" && !part.ready).map(|part| &*part.detail);
        let next = match halt {
            _ if is_full => free_disk_advice(name),
            Some(why) => next_step("audit", why, name),
            None => format!("holdfast audit verify, with --endpoint set to the address of {name}"),
        };
        let result = result.and_then(|answer| fail_if_store_halted(answer, halt));
        (name, result.map_err(|failure| (failure, next)))
    }));
    compare_chains(&verified.await)
}

/// Errors: the chain only lacks its end, because the store is halted.
fn fail_if_store_halted(
    answer: pb::VerifyLogResponse,
    halt: Option<&str>,
) -> Result<pb::VerifyLogResponse, Failure> {
    let kind = answer.finding.as_ref().map(pb::Tampering::kind);
    let halt = halt.filter(|_| kind == Some(pb::TamperingKind::TruncatedTail));
    halt.map_or(Ok(answer), |why| Err(Failure::error(why)))
}

/// An agent's name and its result, or the error and the next step.
type ChainVerification<'a> = (&'a str, Result<pb::VerifyLogResponse, (Failure, String)>);

fn compare_chains(verified: &[ChainVerification<'_>]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut is_denied = false;
    let mut heads: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
    for (name, result) in verified {
        let answer = match result {
            Ok(answer) => answer,
            Err((failure, _)) if failure.is_denied() => {
                is_denied = true;
                continue;
            }
            Err((failure, next)) => {
                let text = format!("{name} cannot verify its audit log: {}", failure.message());
                findings.push(Finding::bad("audit", text, next.clone()));
                continue;
            }
        };
        if let Some(head) = &answer.head {
            heads.entry(head.length).or_default().insert(&head.hash);
        }
        let missing = answer.missing_first.zip(answer.missing_last);
        if let Some((first, last)) = missing.filter(|_| answer.finding.is_none()) {
            let text = format!(
                "{name} lacks audit records {first}..{last} and is fetching them from its \
                     peers"
            );
            let next = "if this persists, bring the other agents back; if all of them lack the records, restart one";
            findings.push(Finding::bad("audit", text, next));
        } else if !answer.intact {
            let text = answer.finding.as_ref().map_or_else(
                || format!("the audit chain of {name} is not intact"),
                |bad| {
                    let kind = humanize::tampering(bad.kind);
                    format!(
                        "the audit chain of {name} is not intact: {kind} at record {}: {}",
                        bad.sequence, bad.detail
                    )
                },
            );
            let next = format!(
                "restart {name}: it keeps the store as audit.broken-N and rebuilds a new one from \
                 its peers"
            );
            findings.push(Finding::bad("audit", text, next));
        }
    }
    for (length, _) in heads.iter().filter(|(_, hashes)| hashes.len() > 1) {
        let text =
            format!("members have different audit logs of the same length ({length} records)");
        findings.push(Finding::bad(
            "audit",
            text,
            "run holdfast audit export on each member, and compare the files",
        ));
    }
    if is_denied {
        findings.push(Finding::denied("audit", Verb::Audit));
    }
    let length = heads.keys().max().copied().unwrap_or(0);
    Finding::or_ok(
        findings,
        "audit",
        format!(
            "the audit chain is intact on {}, up to record {length}",
            humanize::count(verified.len(), "agent")
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;
    use crate::testing::{denied, worst};

    #[test]
    fn chains_are_judged_by_what_verification_said() {
        let good = |hash: &str| pb::VerifyLogResponse {
            intact: true,
            checked: 9,
            head: Some(pb::AuditHead { length: 9, hash: hash.into() }),
            ..pb::VerifyLogResponse::default()
        };
        let bad = pb::VerifyLogResponse {
            finding: Some(pb::Tampering {
                sequence: 4,
                kind: pb::TamperingKind::Delete as i32,
                detail: "gap".into(),
            }),
            ..pb::VerifyLogResponse::default()
        };
        assert_eq!(
            worst(&compare_chains(&[("a1", Ok(good("h"))), ("a2", Ok(good("h")))])),
            Level::Ok
        );
        assert_eq!(
            worst(&compare_chains(&[("a1", Ok(good("h"))), ("a2", Ok(good("x")))])),
            Level::Bad
        );
        let findings = compare_chains(&[("a1", Ok(bad))]);
        assert!(findings[0].text.contains("delete at record 4: gap"), "{findings:?}");
        assert_eq!(
            worst(&compare_chains(&[("a1", Err((Failure::error("gone"), String::new())))])),
            Level::Bad
        );
    }

    #[test]
    fn chains_that_the_caller_may_not_verify_are_no_fault() {
        let verified = ["a1", "a2"].map(|name| (name, Err((denied(), String::new()))));
        assert_eq!(compare_chains(&verified), [Finding::denied("audit", Verb::Audit)]);
    }

    #[test]
    fn a_store_that_is_halted_or_awaits_records_is_not_called_damaged() {
        let with = |kind: pb::TamperingKind| pb::VerifyLogResponse {
            finding: Some(pb::Tampering { kind: kind as i32, ..pb::Tampering::default() }),
            ..pb::VerifyLogResponse::default()
        };
        let halt = "halted: Too many open files (os error 24)";
        assert!(fail_if_store_halted(with(pb::TamperingKind::TruncatedTail), Some(halt)).is_err());
        assert!(fail_if_store_halted(with(pb::TamperingKind::TruncatedTail), None).is_ok());
        assert!(fail_if_store_halted(with(pb::TamperingKind::Flip), Some(halt)).is_ok());
        assert!(next_step("audit", halt, "a1").contains("limit of open files"));
        let missing_first = Some(4);
        let missing_last = Some(6);
        let holed = pb::VerifyLogResponse { missing_first, missing_last, ..Default::default() };
        assert!(compare_chains(&[("a1", Ok(holed))])[0].text.contains("lacks audit records 4..6"));
    }
}
