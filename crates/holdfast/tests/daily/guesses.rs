//! Command lines that new users try without reading the manual.

use super::{AP, EU, SERVICE, US, ZONE, apply, overrides, prints, resolves_to, start};
use crate::regions::{ends, until};
use crate::sandbox::Sandbox;

/// Adds the service `cart`, on the hosts of `shop` and with the label `env=prod`.
fn create_cart(sandbox: &Sandbox) {
    let manifest = SERVICE.replace("name: shop }", "name: cart, labels: { env: prod } }");
    apply(sandbox, &manifest.replace("shop", "cart").replace("TTL", "1h").replace("RULES", ""));
    for (name, address) in [("eu-1", EU), ("us-1", US), ("ap-1", AP)] {
        ends(sandbox, &format!("endpoint heartbeat cart {name} beat --once"), 0);
        until(sandbox, "get endpoints cart -o csv", &format!("{address}:80,UP"));
    }
}

#[test]
fn natural_spellings_run_the_intended_command() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    prints(sandbox, "status shop.c.test", 0, &["shop.c.test resolves to"]);
    prints(sandbox, "status ghost.c.test", 1, &["does not exist in zone c.test"]);
    prints(sandbox, "get service/shop", 0, &["eu-1"]);
    prints(sandbox, "members", 0, &["a1", "STATE"]);
    prints(sandbox, "history shop", 0, &["ada", "holdfast events --service shop"]);
    // Scripts read the subject and the kind from these columns.
    prints(sandbox, "get events --service shop", 0, &["Z shop service.applied "]);
    prints(sandbox, "delete shop", 64, &["holdfast delete service shop"]);
    prints(sandbox, "failover shop ap", 0, &["from pool eu to pool ap"]);
    prints(sandbox, "failback shop.c.test", 0, &["from pool ap to pool eu"]);
    until(sandbox, "zone create d.test", "d.test");
    prints(sandbox, "get zones", 0, &["RECORDS does not count services"]);
    prints(sandbox, "zone create c.test", 1, &["already exists"]);

    let wildcard = "records: [{ name: \"*\", type: CNAME, data: shop.c.test. }]";
    apply(sandbox, &ZONE.replace("name_servers", &format!("{wildcard}, name_servers")));
    until(sandbox, "status crat.c.test", "shop.c.test resolves to");
    prints(sandbox, "failover crat.c.test", 64, &["write shop in place of crat.c.test"]);
    assert_eq!(overrides(sandbox), 0);

    let receiver = "apiVersion: holdfast/v1\nkind: Receiver\nmetadata: { name: hook }\n\
                    spec: { type: webhook, url: \"https://hook.c.test/\" }\n";
    apply(sandbox, receiver);
    let listed = ends(sandbox, "get receivers", 0);
    assert!(listed.contains("(sealed)") && !listed.contains("sealed:"), "{listed}");
    until(sandbox, "events", "resource.applied Receiver hook by ");
    until(sandbox, "events -o csv", "Receiver hook {");
    until(sandbox, "events -o wide", r#""url":"(sealed)""#);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_host_is_drained_in_every_service_or_in_none() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    create_cart(sandbox);
    prints(sandbox, "drain 127.0.9.9", 1, &["no endpoint has the address"]);
    prints(sandbox, "drain shop", 64, &["holdfast drain SERVICE ENDPOINT"]);
    ends(sandbox, &format!("drain {EU} --dry-run"), 0);
    assert_eq!(sandbox.run(&format!("drain {EU}")).status.code(), Some(64), "scripts need --yes");
    assert_eq!(overrides(sandbox), 0);
    prints(sandbox, &format!("drain {EU}"), 0, &["undrain cart", "undrain shop"]);
    resolves_to(sandbox, US);
    until(sandbox, "dns answer cart.c.test", US);

    ends(sandbox, "drain shop ap", 0);
    prints(sandbox, &format!("drain {US}"), 3, &["would stay in DNS"]);
    prints(sandbox, "status cart", 0, &["drained: eu-1\n"]);

    ends(sandbox, &format!("undrain {EU}"), 0);
    resolves_to(sandbox, EU);
    until(sandbox, "dns answer cart.c.test", EU);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_window_mutes_by_default_and_drains_by_a_service_label() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    create_cart(sandbox);
    prints(sandbox, "maintenance add quiet --match service=shop --for 1h", 0, &["effects: mute"]);
    let drain = "maintenance add racks --effect drain --for 1h --match";
    prints(sandbox, &format!("{drain} evn=prod"), 64, &["no service has the label evn"]);
    prints(sandbox, &format!("{drain} env=prod --dry-run"), 0, &["DNS will not change for cart"]);
    prints(sandbox, &format!("{drain} env=prod --match pool=eu"), 0, &["matches cart (eu-1)"]);
    until(sandbox, "dns answer cart.c.test", US);
    resolves_to(sandbox, EU);
}
