//! Safety rules bind declarations, deletions and endpoints that come and go.

use holdfast_types::id::RequestId;

use super::rules::{is_ruled, under};
use super::*;
use crate::log::command::ActorKind;
use crate::resources::revision::{Note, Provisional};

type Change = fn(&mut Service);

fn changed(shop: &Shop, change: Change) -> Command {
    let mut service = Service::clone(&shop.service().spec);
    change(&mut service);
    Command::ApplyService { service, if_revision: None }
}

fn against(rule: &str, command: Command) -> Command {
    command.noted(Note { override_rules: [named(rule)].into(), ..Note::default() })
}

fn deregister(endpoint: &str) -> Command {
    Command::DeregisterEndpoint { service: shop(), endpoint: named(endpoint) }
}

const WITHOUT_AP: Change = |service| service.pools.truncate(2);

#[test]
fn no_declaration_turns_a_needed_region_off_unless_it_names_the_rule() {
    let deletion = Command::DeleteService { id: shop(), if_revision: None };
    let mut shop = under(json!({ "min_regions": 3 }));
    let changes: [Change; 4] = [
        WITHOUT_AP,
        |service| service.pools[2].endpoints.clear(),
        |service| service.pools[2].region = Some(named("us")),
        |service| service.pools[2].endpoints[0].port += 1,
    ];
    for change in changes {
        let command = changed(&shop, change);
        is_ruled(shop.state.may(&Actor::system(), &command), "would keep 2 of the 3");
        is_ruled(shop.apply(command), "would keep 2 of the 3");
    }
    is_ruled(shop.apply(deregister("ap")), "would keep 2 of the 3");
    is_ruled(shop.apply(deletion.clone()), "would keep 0 of the 3");
    let unknown = shop.apply(against("other", changed(&shop, WITHOUT_AP)));
    assert!(matches!(unknown, Err(Rejection::NotFound { .. })));
    shop.apply(against("careful", changed(&shop, WITHOUT_AP))).expect("it is named");
    shop.down("us");
    shop.apply(deregister("us")).expect("it is off already");
    shop.apply(against("careful", deletion)).expect("it is named");
    assert_eq!(shop.told("rule.overridden"), 2);
}

#[test]
fn a_switch_that_is_off_refuses_only_declarations_that_can_move_clients() {
    let mut shop = under(json!({ "switch": "master" }));
    shop.switch(false);
    shop.down("eu");
    let moving: [Change; 5] = [
        |service| drop(service.pools.remove(0)),
        |service| service.pools[0].priority = 9,
        |service| service.pools[0].weight = 0,
        |service| service.pools[0].endpoints[0].weight = 0,
        |service| service.policy = Policy::Weighted,
    ];
    for change in moving {
        is_ruled(shop.apply(changed(&shop, change)), "switch master is off");
    }
    is_ruled(shop.apply(deregister("eu")), "switch master is off");
    shop.apply(changed(&shop, |service| service.failover.max_moves += 1)).expect("it moves nobody");
    assert_eq!((shop.serves(), shop.told("rule.overridden")), ("eu".into(), 0));
}

#[test]
fn the_group_reverts_an_unconfirmed_change_whatever_the_rules_say() {
    let mut shop = under(json!({ "switch": "master" }));
    let provisional = Some(Provisional { id: RequestId(7), within: MINUTE });
    let change = changed(&shop, |service| service.pools[2].priority = 9);
    shop.apply(change.noted(Note { provisional, ..Note::default() })).expect("the switch is on");
    shop.switch(false);
    shop.pass(2 * MINUTE);
    assert_eq!(shop.service().spec.pools[2].priority, 3);
}

#[test]
fn whoever_overrides_a_rule_needs_the_right_to_order() {
    let shop = under(json!({ "min_regions": 3 }));
    let deployer = Actor::new(ActorKind::Workload, "ci");
    let harmless = changed(&shop, |service| service.failover.max_moves += 1);
    shop.state.may(&deployer, &against("careful", harmless)).expect("it overrides nothing");
    let command = against("careful", changed(&shop, WITHOUT_AP));
    assert!(matches!(shop.state.may(&deployer, &command), Err(Rejection::Denied { .. })));
    shop.state.may(&Actor::new(ActorKind::Person, "ada"), &command).expect("an admin");
}
