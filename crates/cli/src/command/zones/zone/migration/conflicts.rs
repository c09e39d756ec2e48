//! Finds conflicts in a zone's destination group before the zone is frozen.

use std::collections::BTreeSet;

use holdfast_types::logic_version::ZONE_MOVE_SERVICES;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;

/// Errors: by their logic versions, only one of two groups would record the move of our services.
pub(super) fn check_versions(
    ours: &pb::ZoneOwnership,
    mut groups: [(&str, u32); 2],
) -> Result<(), Failure> {
    groups.sort_by_key(|(_, version)| *version);
    let [(behind, old), (ahead, new)] = groups;
    let needed = ZONE_MOVE_SERVICES;
    // An older agent names no version.
    if ours.services.is_empty() || !(1..needed).contains(&old) || new < needed {
        return Ok(());
    }
    let problem = format!(
        "cannot move zone {}: group {behind} has cluster version {old} and group {ahead} has {new}, \
         so reports would miss outages of its services",
        ours.zone
    );
    Err(Failure::new(Exit::Blocked, problem)
        .next(format!("finish the upgrade first: holdfast cluster finalize-upgrade --in {behind}")))
}

/// Errors: another zone of the group has a service with the id of one of ours.
pub(super) fn check_services(
    group: &str,
    ours: &pb::ZoneOwnership,
    theirs: &[pb::ZoneOwnership],
) -> Result<(), Failure> {
    let own: BTreeSet<&String> = ours.services.iter().collect();
    for other in theirs.iter().filter(|one| one.zone != ours.zone) {
        if let Some(id) = other.services.iter().find(|id| own.contains(id)) {
            let problem = format!(
                "cannot move zone {}: group {group} has a service {id} already, in zone {}",
                ours.zone, other.zone
            );
            return Err(Failure::new(Exit::Blocked, problem).next("rename one of the two services"));
        }
    }
    Ok(())
}

/// The names of a group's TSIG keys.
pub(super) async fn keys_of(client: &Client) -> Result<Vec<String>, Failure> {
    let message = pb::ListTsigKeysRequest { consistency: pb::Consistency::Linearizable.into() };
    let what = "list TSIG keys";
    let answer = rpc!(client.call_idempotent(what), registry.list_tsig_keys(message)).await?;
    Ok(answer.keys.into_iter().map(|key| key.name).collect())
}

/// Errors: a key of the zone would replace one of the group's `keys`.
///
/// The group itself judges a key that one of its zones uses: it takes the same, and declines another.
pub(super) fn check_keys(
    group: &str,
    ours: &pb::ZoneOwnership,
    theirs: &[pb::ZoneOwnership],
    keys: &[String],
) -> Result<(), Failure> {
    let is_used = |key: &String| theirs.iter().any(|zone| zone.tsig_keys.contains(key));
    let Some(key) = ours.tsig_keys.iter().find(|key| keys.contains(key) && !is_used(key)) else {
        return Ok(());
    };
    let problem = format!(
        "cannot move zone {}: its TSIG key {key} would replace the unused key {key} of group {group}",
        ours.zone
    );
    Err(Failure::new(Exit::Blocked, problem).next(format!(
        "rename one of the keys, or remove the conflicting one: holdfast tsig remove {key} --in {group}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_replaces_no_unused_key() {
        let using = |zone: &str| pb::ZoneOwnership {
            zone: zone.to_owned(),
            tsig_keys: vec!["k1".to_owned()],
            ..Default::default()
        };
        let (ours, keys) = (using("eu.test"), ["k0".to_owned(), "k1".to_owned()]);
        let refused = check_keys("eu", &ours, &[], &keys).expect_err("it would be replaced");
        assert!(refused.next_step().is_some_and(|next| next.ends_with("tsig remove k1 --in eu")));
        assert_eq!(check_keys("eu", &ours, &[], &keys[..1]), Ok(()), "another name");
        assert_eq!(check_keys("eu", &ours, &[using("two.test")], &keys), Ok(()), "two share it");
    }

    #[test]
    fn services_move_only_where_both_groups_record_that_alike() {
        let ours = pb::ZoneOwnership { services: vec!["shop".to_owned()], ..Default::default() };
        for groups in [[("global", 16), ("eu", 17)], [("eu", 18), ("global", 15)]] {
            let refused = check_versions(&ours, groups).expect_err("one log would lack the move");
            assert!(refused.next_step().is_some_and(|next| next.ends_with("--in global")));
            assert_eq!(check_versions(&pb::ZoneOwnership::default(), groups), Ok(()), "no service");
        }
        for (one, other) in [(15, 16), (17, 17), (17, 18), (0, 17)] {
            assert_eq!(check_versions(&ours, [("global", one), ("eu", other)]), Ok(()));
        }
    }
}
