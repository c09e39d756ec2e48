//! `holdfast zone owners`: the group that decides for each zone.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_types::GroupId;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;

use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::humanize;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, json};
use crate::session::Session;

/// How long an owner may take to say which of its apexes are declared; the list does without.
const GLANCE: Duration = Duration::from_secs(1);

/// Shows the owner of each zone.
pub(crate) async fn owners(args: &StaleArgs, session: &Session) -> Result<(), Failure> {
    let client = session.client()?;
    let message = pb::ListRegionGroupsRequest::default();
    let mut answer = rpc!(
        read(client, "list the owners of zones", args.stale),
        regions.list_region_groups(message)
    )
    .await?;
    if let Some(name) = &client.connection().group {
        // A region's group knows its number only.
        let asked = answer.answered_by;
        for zone in answer.zones.iter_mut().filter(|zone| zone.owner_id == asked) {
            name.clone_into(&mut zone.owner);
        }
    }
    answer.zones.retain(|zone| !is_leftover(zone));
    let is_region = answer.answered_by != GroupId::GLOBAL.0;
    let undeclared = match is_region || args.stale {
        true => undeclared_in(&answer).collect(),
        false => ask_owners(&client, &answer).await,
    };
    let mut table = Table::new(["ZONE", "OWNER", "EPOCH", "NOTE"]);
    for zone in &answer.zones {
        let (name, owner) = (zone.zone.as_str().into(), zone.owner.as_str().into());
        table.row([name, owner, Cell::new(zone.epoch), note_on(zone, &undeclared).into()]);
    }
    let page = Page::new(json::of(&answer));
    session.out.page(
        &page.table_or_placeholder(table, "no zones; create one with `holdfast apply -f FILE`"),
    )
}

fn note_on(zone: &pb::ZoneOwnership, undeclared: &BTreeSet<String>) -> String {
    if !zone.moving_to.is_empty() {
        let since = humanize::moment(zone.moving_since_ms);
        format!("frozen since {since}, moving to {}", zone.moving_to)
    } else if zone.lost {
        "its data is lost, and its services cannot fail over until their manifests are applied \
         again"
            .to_owned()
    } else if undeclared.contains(&zone.zone) {
        format!("not yet created; if it is mistyped: holdfast zone move {} --to global", zone.zone)
    } else if zone.declined.is_empty() {
        "-".to_owned()
    } else {
        format!("the last move was declined: {}", reworded(&zone.declined))
    }
}

/// Whether only the owner epoch is left of an apex: undeclared names are the global group's anyway.
fn is_leftover(zone: &pb::ZoneOwnership) -> bool {
    let is_quiet = zone.moving_to.is_empty() && zone.declined.is_empty() && !zone.lost;
    zone.owner_id == GroupId::GLOBAL.0 && !zone.declared && is_quiet
}

/// The apexes that the answering group owns, and has no declaration of.
fn undeclared_in(answer: &pb::ListRegionGroupsResponse) -> impl Iterator<Item = String> {
    let own = answer.zones.iter().filter(|zone| zone.owner_id == answer.answered_by);
    own.filter(|zone| !zone.declared).map(|zone| zone.zone.clone())
}

/// Asks the region groups for their undeclared apexes, which the global group cannot know.
async fn ask_owners(client: &Client, known: &pb::ListRegionGroupsResponse) -> BTreeSet<String> {
    let owns = |group: &&pb::RegionGroup| known.zones.iter().any(|zone| zone.owner_id == group.id);
    let asked = known.groups.iter().filter(owns).map(|group| async move {
        let owner = client.in_group(&group.region);
        tokio::time::timeout(client.within(GLANCE), super::list(&owner, false)).await.ok()?.ok()
    });
    join_all(asked).await.iter().flatten().flat_map(undeclared_in).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_apex_shows_its_way_back_and_is_gone_after_it() {
        let zone = "eu.exmaple.test".to_owned();
        let away = pb::ZoneOwnership { zone, owner_id: 2, epoch: 1, ..Default::default() };
        let zones = vec![away.clone()];
        let mut answer = pb::ListRegionGroupsResponse { zones, ..Default::default() };
        answer.answered_by = 1;
        assert_eq!(undeclared_in(&answer).count(), 0, "the global group cannot tell");
        answer.answered_by = 2;
        let note = note_on(&away, &undeclared_in(&answer).collect());
        assert!(note.ends_with("holdfast zone move eu.exmaple.test --to global"), "{note}");
        assert!(!is_leftover(&away));

        let back = pb::ZoneOwnership { owner_id: 1, epoch: 2, ..away };
        assert!(is_leftover(&back));
        assert!(!is_leftover(&pb::ZoneOwnership { declared: true, ..back.clone() }));
        assert!(!is_leftover(&pb::ZoneOwnership { lost: true, ..back }));
    }
}
