//! Commands under approval policies and freezes, and the removal of a user.

use super::*;

/// The options of a second person.
const BEN: &str = "--ca ca.pem --cert ben.pem --key ben.key";

pub(super) fn require_approvals(sandbox: &Sandbox) {
    ends(sandbox, "ca issue user ben", 0);
    let policy = "apiVersion: holdfast/v1\nkind: ApprovalPolicy\nmetadata: { name: all }\n\
                  spec: { matchers: [namespace=default], risk: high }\n";
    apply(sandbox, policy);
}

/// Returns the command that approves the only pending request of a group.
pub(super) fn approval(sandbox: &Sandbox, group: &str) -> String {
    let entries = json(sandbox, &format!("approval list --in {group}"))["entries"].take();
    assert_eq!(entries.as_array().map(Vec::len), Some(1), "{entries}");
    format!("approval approve {} --in {group} {BEN}", entries[0]["request"]["id"])
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn one_approval_moves_traffic_past_two_pools() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    require_approvals(sandbox);
    prints(sandbox, "failover shop --to ap", 3, &["APPROVAL_REQUIRED", "fail over to pool ap"]);
    assert_eq!(overrides(sandbox), 0);
    let approve = approval(sandbox, "global");
    assert!(!ends(sandbox, &approve.replace("approve", "show"), 0).contains("further steps"));
    ends(sandbox, &approve, 0);
    resolves_to(sandbox, AP);
    prints(sandbox, "failover shop --to ap --for 24h", 0, &["nothing changed"]);
    let text = ends(sandbox, "failback shop --emergency urgent", 0);
    assert_eq!(text.matches("holdfast approval review").count(), 1, "{text}");
    resolves_to(sandbox, EU);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_approval_does_not_fail_back_to_a_pool_that_has_died_since() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    create_shop(sandbox, "4s", "");
    let eu = keep_up(sandbox, "eu-1", EU);
    let _us = keep_up(sandbox, "us-1", US);
    ends(sandbox, "failover shop", 0);
    require_approvals(sandbox);
    prints(sandbox, "failback shop", 3, &["APPROVAL_REQUIRED"]);
    drop(eu);
    await_health(sandbox, EU, "DOWN");
    prints(sandbox, &approval(sandbox, "global"), 3, &["eu-1 is DOWN"]);
    prints(sandbox, "dns answer shop.c.test", 0, &[US]);
    assert_eq!(overrides(sandbox), 1);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_freeze_refuses_a_planned_failover_until_it_is_waived() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    ends(sandbox, "ca issue user ben", 0);
    ends(sandbox, "freeze add peak --traffic --for 1h --reason sale --ask ben", 0);
    for options in ["--dry-run", "--reason test", "--emergency urgent"] {
        prints(sandbox, &format!("failover shop {options}"), 3, &["FROZEN", "peak"]);
    }
    ends(sandbox, &format!("freeze waive peak --for 1h --match service=shop {BEN}"), 0);
    ends(sandbox, "failover shop", 0);
    resolves_to(sandbox, US);
}

#[test]
fn revoking_a_holder_without_tokens_ends_their_sessions() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    let revoked = json(sandbox, "token revoke --holder user:oidc:ann@example.com");
    assert_eq!(revoked["sessions_ended"], true, "{revoked}");
}
