//! `region evacuate` and `region return`.

use super::admission::{approval, require_approvals};
use super::*;

/// Creates a service whose first pool is in region `west`, and marks these endpoints as up.
fn create(sandbox: &Sandbox, name: &str, zone: &str, healthy: &[(&str, &str)]) {
    let service = SERVICE.replace("TTL", "1h").replace("RULES", "").replace("shop", name);
    let service = service.replace("name: eu,", "name: eu, region: west,");
    apply(sandbox, &format!("{ZONE}---{service}").replace("c.test", zone));
    for (endpoint, address) in healthy {
        until(sandbox, &format!("endpoint heartbeat {name} {endpoint} beat --once"), "");
        until(sandbox, &format!("endpoint list {name} -o csv"), &format!("{address}:80,UP"));
    }
}

#[test]
fn a_service_that_has_left_already_is_not_listed_as_a_move() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    create(sandbox, "shop", "c.test", &[("eu-1", EU), ("us-1", US)]);
    ends(sandbox, "override set shop --force-down eu --for 1h --reason dead", 0);
    prints(sandbox, "region evacuate west --dry-run", 0, &["served from us: shop\n"]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_service_that_cannot_move_is_a_warning_and_with_wait_an_error() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    create(sandbox, "shop", "c.test", &[("eu-1", EU), ("us-1", US)]);
    create(sandbox, "wiki", "c.test", &[("eu-1", EU), ("us-1", US)]);
    for pool in ["us", "ap"] {
        ends(sandbox, &format!("override set wiki --force-down {pool} --for 1h --reason dead"), 0);
    }
    let expected = ["eu -> us: shop\n", "would stay until they can move: wiki", "no other pool"];
    prints(sandbox, "region evacuate west --dry-run", 0, &expected);
    assert_eq!(sandbox.run("region evacuate west --reason flood").status.code(), Some(64));
    resolves_to(sandbox, EU);

    let expected = ["eu -> us: shop\n", "! still in the region: wiki (no other pool can serve)"];
    prints(sandbox, "region evacuate west --reason flood", 0, &expected);
    resolves_to(sandbox, US);
    assert_eq!(json(sandbox, "plan status evacuate")["remaining"][0]["service"], "wiki");
    assert_eq!(
        json(sandbox, "region return west --reason dry --wait --yes")["run"]["state"],
        "succeeded"
    );
    resolves_to(sandbox, EU);
    prints(sandbox, "region return west --reason dry", 3, &["is not evacuated"]);

    prints(sandbox, "region evacuate west --reason flood --wait", 1, &expected);
    ends(sandbox, "override clear --service wiki", 0);
    until(sandbox, "dns answer wiki.c.test", US);
    assert!(!ends(sandbox, "plan status evacuate", 0).contains("still in the region"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn one_command_covers_every_group_and_each_group_approves_alone() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    until(sandbox, "region add eu", "");
    until(sandbox, "zone move d.test --to eu", "");
    create(sandbox, "shop", "c.test", &[("eu-1", EU), ("us-1", US)]);
    create(sandbox, "cart", "d.test", &[("eu-1", EU), ("us-1", US)]);
    let answers = |shop: &str, cart: &str| {
        until(sandbox, "dns answer shop.c.test", shop);
        until(sandbox, "dns answer cart.d.test", cart);
    };
    let result = json(sandbox, "region evacuate west --reason flood --wait --yes");
    assert_eq!(result["run"]["state"], "succeeded");
    assert_eq!(result["region_groups"][0]["run"]["state"], "succeeded");
    assert_eq!(result["services"][1]["in"], "eu");
    answers(US, US);
    ends(sandbox, "region return west --reason dry --wait --in eu", 0);
    answers(US, EU);
    prints(sandbox, "region return west --reason dry --wait", 0, &["group eu\nnothing to move"]);
    answers(EU, EU);

    require_approvals(sandbox);
    let expected = ["holdfast --in global approval approve", "holdfast --in eu approval approve"];
    prints(sandbox, "region evacuate west --reason flood", 3, &expected);
    ends(sandbox, &approval(sandbox, "eu"), 0);
    answers(EU, US);
    ends(sandbox, &approval(sandbox, "global"), 0);
    answers(US, US);
    let text = ends(sandbox, "region return west --reason dry --emergency urgent", 0);
    assert_eq!(text.matches("holdfast approval review").count(), 2, "{text}");
    answers(EU, EU);
}
