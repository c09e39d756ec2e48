//! `apply --prune`: what a set of declarations had before and has no more is deleted.
//!
//! A set has the name that `--owner` gives. What others declared is never touched. An empty folder, or a wrong one, would delete
//! everything, so a run that would delete much is refused unless it is told to.
//!
//! A set may lie in several groups. Each is asked, and nothing is sent unless all answer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use futures_util::future::join_all;
use holdfast_client::failure::Failure;
use holdfast_client::stubs::{registry, resources};
use holdfast_client::{Client, rpc};
use holdfast_manifest::Manifest;
use holdfast_ops::resource::ResourceKind;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::batch::Sent;
use crate::cluster::unanswered;
use crate::send::MAX_ERRORS;
use crate::validation::interrupts_session;
use crate::warnings::pair_with_warnings;

/// Of a set, one part in so many may go without a word.
const MOST_PART: usize = 5;

/// What a run deletes.
#[derive(Debug, Default)]
pub(crate) struct Surplus {
    /// In the order in which they are deleted.
    pub(crate) keys: Vec<DeclarationKey>,
    /// The groups in which each declaration of the set is.
    groups: BTreeMap<String, Vec<String>>,
}

/// What the set has beside these documents, in the order in which it is deleted. Errors: it is too much.
pub(crate) async fn surplus(
    client: &Client,
    owner: &str,
    documents: &[Manifest],
    however_many: bool,
) -> Result<Surplus, Failure> {
    let message = pb::ListOwnedRequest { owner: owner.to_owned(), ..Default::default() };
    let list = async |group: Client| {
        let what = format!("list the resources managed by {owner}");
        let answer = rpc!(group.call(what), resources.list_owned(message));
        answer.await.map(|answer| answer.names)
    };
    let first = client.group().unwrap_or(GLOBAL_NAME).to_owned();
    // The first response names the region groups.
    let mut listed = vec![(first, Ok(list(client.apart()).await?))];
    let regions = client.other_groups();
    let responses = join_all(regions.iter().map(|name| list(client.in_group(name)))).await;
    listed.extend(regions.into_iter().zip(responses));
    let (mut owned, mut groups) = (Vec::new(), BTreeMap::<String, Vec<String>>::new());
    for (group, names) in listed {
        let names = names.map_err(|failure: Failure| {
            Failure::new(failure.exit(), format!("cannot prune: {}", unanswered(&group, &failure)))
                .next("apply without --prune, or prune each reachable group with --in GROUP")
        })?;
        for name in names {
            if !groups.contains_key(&name) {
                owned.push(name.clone());
            }
            groups.entry(name).or_default().push(group.clone());
        }
    }
    let declared: BTreeSet<String> = documents.iter().map(|one| key_of(one).to_string()).collect();
    let surplus = select(&owned, &declared, however_many);
    surplus.map(|keys| Surplus { keys, groups }).map_err(|(gone, all)| {
        let message = format!(
            "{gone} of the {all} resources that belong to {owner} are not in these files, and would \
             be deleted"
        );
        Failure::error(message).next("check the files; if this is intended, add --prune-any")
    })
}

/// Errors: so many of so many would go.
fn select(
    owned: &[String],
    declared: &BTreeSet<String>,
    however_many: bool,
) -> Result<Vec<DeclarationKey>, (usize, usize)> {
    let gone: Vec<&String> = owned.iter().filter(|name| !declared.contains(*name)).collect();
    if !however_many && gone.len() * MOST_PART > owned.len() {
        return Err((gone.len(), owned.len()));
    }
    let mut keys: Vec<DeclarationKey> = gone.iter().filter_map(|name| name.parse().ok()).collect();
    // What refers to others goes first.
    keys.sort_by_key(|key| match key {
        DeclarationKey::Resource(key) if key.kind == ResourceKind::Hook => {
            (2, std::cmp::Reverse(None))
        }
        DeclarationKey::Resource(key) => (0, std::cmp::Reverse(Some(key.kind))),
        DeclarationKey::Service(_) => (1, std::cmp::Reverse(None)),
        DeclarationKey::Zone(_) => (2, std::cmp::Reverse(None)),
    });
    Ok(keys)
}

pub(crate) fn key_of(document: &Manifest) -> DeclarationKey {
    match document {
        Manifest::Zone(zone) => DeclarationKey::Zone(zone.name.clone()),
        Manifest::Service(service) => DeclarationKey::Service(service.id.clone()),
        Manifest::Resource(one) => DeclarationKey::Resource(one.key()),
    }
}

/// Deletes one after the other, until one is not deleted. A plan in use is tried again after the other plans.
pub(crate) async fn delete(
    client: &Client,
    surplus: &Surplus,
    is_validation: bool,
) -> Vec<Sent<Vec<String>>> {
    let keys = &surplus.keys;
    let is_plan = |place: usize| matches!(&keys[place], DeclarationKey::Resource(key) if key.kind == ResourceKind::Plan);
    let mut came: Vec<Sent<Vec<String>>> = keys.iter().map(|_| None).collect();
    let mut places: VecDeque<usize> = (0..keys.len()).collect();
    let mut refused = 0;
    let mut stops = |failure: &Failure| {
        refused += 1;
        match is_validation {
            true => refused >= MAX_ERRORS || interrupts_session(failure),
            false => !failure.awaits_approval(),
        }
    };
    while let Some(place) = places.pop_front() {
        let outcome = delete_in_groups(client, surplus, &keys[place], is_validation).await;
        let is_in_use = outcome.as_ref().is_err_and(|failure| failure.reason() == Some("IN_USE"));
        if is_in_use && is_plan(place) && came[place].is_none() {
            let plans = places.iter().take_while(|next| is_plan(**next)).count();
            places.insert(plans, place);
        } else if outcome.as_ref().is_err_and(&mut stops) {
            places.clear();
        }
        came[place] = Some(outcome);
    }
    came
}

/// Returns the warnings of the deletion.
async fn delete_in_groups(
    client: &Client,
    surplus: &Surplus,
    key: &DeclarationKey,
    is_validation: bool,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for group in surplus.groups.get(&key.to_string()).into_iter().flatten() {
        let request_id = match is_validation {
            // An agent that does not know dry-run sessions refuses this, and so deletes nothing.
            true => String::new(),
            // A repeated run lists the set again, so its id does not identify this deletion.
            false => uuid::Uuid::new_v4().to_string(),
        };
        match delete_one(&client.in_group(group), key, &request_id).await {
            // Without an id, a retried request finds its own deletion.
            Err(failure) if is_validation && failure.is_about_absence() => {}
            // An interrupted run may still be deleting. With region groups, it may have moved instead.
            Err(failure) if failure.is_about_absence() && client.sole_group().is_none() => {}
            deleted => warnings.extend(deleted?),
        }
    }
    Ok(warnings)
}

async fn delete_one(
    client: &Client,
    key: &DeclarationKey,
    request_id: &str,
) -> Result<Vec<String>, Failure> {
    let what = format!("delete {}", key.to_string().replacen('/', " ", 1));
    let deleted = client.settle(what, async |channel| {
        let request_id = request_id.to_owned();
        let response = match key {
            DeclarationKey::Zone(name) => {
                let message = pb::DeleteZoneRequest { request_id, zone: name.to_string() };
                registry(channel).delete_zone(client.request(message)).await?.map(drop)
            }
            DeclarationKey::Service(id) => {
                let message = pb::DeleteServiceRequest {
                    request_id,
                    service: id.to_string(),
                    if_revision: None,
                };
                registry(channel).delete_service(client.request(message)).await?.map(drop)
            }
            DeclarationKey::Resource(key) => {
                let message = pb::DeleteResourceRequest {
                    request_id,
                    key: Some(key.to_proto()),
                    ..Default::default()
                };
                resources(channel).delete_resource(client.request(message)).await?.map(drop)
            }
        };
        Ok(pair_with_warnings(response))
    });
    let ((), warnings) = deleted.await?.value;
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_loses_a_fifth_at_most_and_what_refers_to_others_first() {
        let names = |list: &str| -> Vec<String> { list.split(' ').map(str::to_owned).collect() };
        let select = |owned: &str, declared: &str, any| {
            let declared = names(declared).into_iter().collect();
            let keys = select(&names(owned), &declared, any)?;
            Ok::<_, (usize, usize)>(keys.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let all = "zone/a.test service/b role/c binding/d";
        assert_eq!(select(all, all, false), Ok(vec![]));
        assert_eq!(select(all, "zone/a.test service/b role/c", false), Err((1, 4)));
        let five = format!("{all} role/e");
        assert_eq!(select(&five, all, false), Ok(names("role/e")));
        let gone = Ok(names("binding/d role/c service/b zone/a.test"));
        assert_eq!(select(all, "zone/other.test", true), gone);
    }
}
