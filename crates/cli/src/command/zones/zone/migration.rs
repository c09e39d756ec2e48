//! `holdfast zone move` and `zone owners`: the group that decides for each zone.
//!
//! The command only asks the owner for the release, and waits. The agents carry the zone, so a
//! command that ends early leaves nothing half done, and may be given again.

mod conflicts;
pub(crate) mod owners;

use std::cell::Cell;
use std::time::Duration;

use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_state::regions::zone_migration::can_merge_into_parent;
use holdfast_types::logic_version::REGION_SUBZONES;
use holdfast_types::{DnsName, RegionName};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;

pub(crate) use self::owners::owners;
use crate::client::{Client, rpc};
use crate::command::audit::retention::glance;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, json, note};
use crate::polling::Polling;
use crate::session::Session;

/// How long a zone may take to arrive, unless the user says otherwise.
const PATIENCE: Duration = Duration::from_secs(60);
/// Most moves of one command: one that was under way, one to the global group, and one from there.
const MOST_MOVES: usize = 3;

/// Arguments of `zone move`.
#[derive(Debug, clap::Args)]
pub(crate) struct MoveArgs {
    /// Apex of the zone; the zone does not have to exist yet.
    zone: DnsName,
    /// New owner: `global`, or a region that has a group.
    #[arg(long, value_name = "GROUP")]
    to: RegionName,
    /// Validate the move without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Reassign the apex to the global group without its data, from a region that has no members left.
    #[arg(long, conflicts_with = "dry_run")]
    reclaim: bool,
}

/// Asks a group for what its quorum confirms; a move never goes by an old state.
async fn list(
    client: &Client,
    with_services: bool,
) -> Result<pb::ListRegionGroupsResponse, Failure> {
    let consistency = pb::Consistency::Linearizable.into();
    let message = pb::ListRegionGroupsRequest { consistency, group: 0, with_services };
    let what = "list the owners of zones";
    rpc!(client.call_idempotent(what), regions.list_region_groups(message)).await
}

/// Moves a zone to another group, and waits until it has arrived.
pub(crate) async fn run(args: &MoveArgs, session: &Session) -> Result<(), Failure> {
    let (zone, to) = (&args.zone, args.to.as_str());
    let mover = ZoneMover { client: session.client()?, args, unasked: Cell::new(Some(session)) };
    if args.reclaim {
        if to != GLOBAL_NAME {
            return Err(Failure::usage("--reclaim can move a zone only to the global group")
                .next(format!("holdfast zone move {zone} --to global --reclaim")));
        }
        session.confirm(&format!("reclaim zone {zone} without its region's data"))?;
        mover.release(GLOBAL_NAME, GLOBAL_NAME, 0).await?;
    }
    let (arrived, has_moved) = mover.carry().await?;
    let mut text = match (args.dry_run && has_moved, has_moved || args.reclaim) {
        (true, _) => format!(
            "zone {zone} can move to group {to}; nothing was changed\n\
             the quotas of group {to} are checked only by the move itself"
        ),
        (_, true) => format!("zone {zone} moved to group {to} (owner epoch {})", arrived.epoch),
        (_, false) => format!("zone {zone} already belongs to group {to}"),
    };
    let has_returned = has_moved && to == GLOBAL_NAME;
    if !arrived.declared && !has_returned {
        text += "\nit does not exist yet; create it with `holdfast apply -f FILE`";
    }
    session.out.page(&Page::line(json::of(&arrived), text))
}

/// Moves a zone to the global group and waits for it, or only checks that it can move.
pub(crate) async fn give_back(client: Client, zone: &str, dry_run: bool) -> Result<(), Failure> {
    let zone = zone.parse().map_err(|why| Failure::error(format!("zone {zone}: {why}")))?;
    let to = GLOBAL_NAME.parse().expect("the name of the global group is a label");
    let args = MoveArgs { zone, to, dry_run, reclaim: false };
    ZoneMover { client, args: &args, unasked: Cell::new(None) }.carry().await.map(drop)
}

/// Moves a zone to a region's group without asking, and waits for it.
pub(crate) async fn move_to_region_group(
    client: Client,
    zone: DnsName,
    to: RegionName,
) -> Result<(), Failure> {
    let args = MoveArgs { zone, to, dry_run: false, reclaim: false };
    ZoneMover { client, args: &args, unasked: Cell::new(None) }.carry().await.map(drop)
}

struct ZoneMover<'a> {
    client: Client,
    args: &'a MoveArgs,
    /// Who is to confirm the first release.
    unasked: Cell<Option<&'a Session>>,
}

impl ZoneMover<'_> {
    /// Returns what the last owner says of the zone, and whether the zone had to move.
    async fn carry(&self) -> Result<(pb::ZoneOwnership, bool), Failure> {
        let (zone, to) = (&self.args.zone, self.args.to.as_str());
        for part in 1..=MOST_MOVES + 1 {
            let known = list(&self.client.in_group(GLOBAL_NAME), false).await?;
            if to != GLOBAL_NAME && !known.groups.iter().any(|group| group.region == to) {
                let problem = format!("cannot move zone {zone}: region {to} has no group");
                return Err(Failure::new(Exit::Blocked, problem).next(format!(
                    "correct the name, or create the group: holdfast region add {to}"
                )));
            }
            self.check_apex(&known).await?;
            let owner = self.entry(known).owner;
            let said = self.ask(&owner).await?;
            let sender = (owner.as_str(), said.logic_version);
            let there = self.entry(said);
            if !there.moving_to.is_empty() && !self.args.dry_run {
                self.arrival(&owner, there.epoch + 1).await?;
                continue;
            }
            if owner == to {
                return Ok((pb::ZoneOwnership { owner, ..there }, part > 1));
            }
            let next = if owner == GLOBAL_NAME { to } else { GLOBAL_NAME };
            self.check_receiver(to, sender, &there).await?;
            if next != to {
                self.check_receiver(next, sender, &there).await?;
            }
            self.warn_of_holds(&owner, &there).await;
            self.confirm(&owner, &there)?;
            let epoch = self.release(&owner, next, part).await?;
            if self.args.dry_run {
                return Ok((pb::ZoneOwnership { owner, ..there }, true));
            }
            let after = self.arrival(&owner, epoch).await?;
            if !after.declined.is_empty() {
                let problem =
                    format!("group {next} rejected zone {zone}, so it stays with {owner}");
                return Err(Failure::new(Exit::Blocked, problem).next(reworded(&after.declined)));
            }
        }
        let problem = format!("someone else is also moving zone {zone}");
        Err(Failure::new(Exit::Blocked, problem).next("holdfast zone owners"))
    }

    /// Warns of legal holds that only the region has, and that cover the leaving services.
    async fn warn_of_holds(&self, owner: &str, zone: &pb::ZoneOwnership) {
        if owner == GLOBAL_NAME {
            return;
        }
        let next = "place the hold for all groups: holdfast audit hold place";
        for hold in glance(&self.client.in_group(owner)).await.retention.unwrap_or_default().holds {
            let service = hold.scope.and_then(|scope| scope.service);
            if service.is_none_or(|id| zone.services.contains(&id)) {
                note(&format!(
                    "! legal hold {} keeps records only in group {owner}; {next}",
                    hold.id
                ));
            }
        }
    }

    /// Checks that the name lies inside no zone, unless that zone can delegate it.
    async fn check_apex(&self, known: &pb::ListRegionGroupsResponse) -> Result<(), Failure> {
        let MoveArgs { zone, to, .. } = self.args;
        let live = known.zones.iter().filter(|one| one.declared || one.owner != GLOBAL_NAME);
        let apexes = live.filter_map(|one| Some((one.zone.parse::<DnsName>().ok()?, &one.owner)));
        let above = apexes.filter(|(apex, _)| apex != zone && zone.is_within(apex));
        let Some((apex, owner)) = above.max() else { return Ok(()) };
        if owner == GLOBAL_NAME && known.logic_version >= REGION_SUBZONES {
            let from = self.entry(known.clone()).owner;
            if from == GLOBAL_NAME || from == to.as_str() {
                return Ok(());
            }
            if to.as_str() == GLOBAL_NAME {
                return self.check_can_merge_into_parent(&from, &apex).await;
            }
            let problem = format!("cannot move {zone} between regions: it is inside zone {apex}");
            let next = format!("apply its services in a zone of region {to}, or move it to global");
            return Err(Failure::new(Exit::Blocked, problem).next(next));
        }
        let problem =
            format!("cannot move {zone}: it is inside zone {apex}, which moves as a whole");
        let next = format!("holdfast zone move {apex} --to {to}, or choose an apex outside it");
        Err(Failure::new(Exit::Blocked, problem).next(next))
    }

    /// Checks that the zone can merge into its parent, before it is frozen for that.
    async fn check_can_merge_into_parent(
        &self,
        owner: &str,
        parent: &DnsName,
    ) -> Result<(), Failure> {
        let zone = &self.args.zone;
        // The move itself reports a group that does not respond.
        let Ok(stored) = super::get(&self.client.in_group(owner), zone.as_str(), false).await
        else {
            return Ok(());
        };
        if stored.dynamic.is_empty()
            && can_merge_into_parent(&super::name_servers::served(&stored)?)
        {
            return Ok(());
        }
        let problem = format!("cannot move {zone}: only its services can merge into zone {parent}");
        let next =
            format!("remove its records and other settings first: holdfast edit zone {zone}");
        Err(Failure::new(Exit::Blocked, problem).next(next))
    }

    /// Asks a group for its zones and services, which shows that it has a quorum.
    async fn ask(&self, group: &str) -> Result<pb::ListRegionGroupsResponse, Failure> {
        let answer = list(&self.client.in_group(group), true).await;
        answer.map_err(|failure| match failure.exit() {
            Exit::Unavailable => failure.instead(format!(
                "a move needs a quorum of group {group}: holdfast status --in {group}"
            )),
            _ => failure,
        })
    }

    /// Returns the zone's entry; without one, it is an undeclared apex of the global group.
    fn entry(&self, answer: pb::ListRegionGroupsResponse) -> pb::ZoneOwnership {
        let zone = self.args.zone.to_string();
        let found = answer.zones.into_iter().find(|one| one.zone == zone);
        let owner = GLOBAL_NAME.to_owned();
        found.unwrap_or(pb::ZoneOwnership { zone, owner, owner_id: 1, ..Default::default() })
    }

    /// Checks that a group can take the zone, before the zone is frozen for it.
    async fn check_receiver(
        &self,
        group: &str,
        sender: (&str, u32),
        ours: &pb::ZoneOwnership,
    ) -> Result<(), Failure> {
        let pb::ListRegionGroupsResponse { zones: theirs, logic_version, .. } =
            self.ask(group).await?;
        conflicts::check_versions(ours, [sender, (group, logic_version)])?;
        conflicts::check_services(group, ours, &theirs)?;
        if ours.tsig_keys.is_empty() {
            return Ok(());
        }
        let keys = conflicts::keys_of(&self.client.in_group(group)).await?;
        conflicts::check_keys(group, ours, &theirs, &keys)
    }

    /// Asks a person at a terminal. Scripts go on without `--yes`, as they did before there was a question.
    fn confirm(&self, owner: &str, there: &pb::ZoneOwnership) -> Result<(), Failure> {
        let MoveArgs { zone, to, dry_run, reclaim } = self.args;
        let asks = |session: &&Session| session.terminal && !dry_run && !reclaim;
        let Some(session) = self.unasked.take().filter(asks) else { return Ok(()) };
        let what = match there.declared {
            true => humanize::count(there.services.len(), "service"),
            false => "not yet created".to_owned(),
        };
        session.confirm(&format!("move zone {zone} ({what}) from group {owner} to group {to}"))
    }

    /// Asks the owner for the release, and returns the epoch of the new owner.
    async fn release(&self, owner: &str, to: &str, part: usize) -> Result<u64, Failure> {
        let MoveArgs { zone, dry_run, reclaim, .. } = self.args;
        let client = self.client.in_group(owner);
        let message = pb::TransferZoneRequest {
            request_id: self.client.request_id_of_part(part),
            group: 0,
            zone: zone.to_string(),
            to: to.to_owned(),
            dry_run: *dry_run,
            reclaim: *reclaim,
        };
        let what = format!("move zone {zone}");
        Ok(rpc!(client.settle(what), regions.transfer_zone(message)).await?.epoch)
    }

    /// Waits until the old owner has learnt the outcome of its release.
    async fn arrival(&self, old: &str, epoch: u64) -> Result<pb::ZoneOwnership, Failure> {
        let mut waiting = self.client.apart();
        waiting.allow(PATIENCE);
        let mut polling = Polling::within(waiting.timeout());
        while !polling.is_over() {
            match list(&self.client.in_group(old), false).await {
                Ok(answer) => {
                    let entry = self.entry(answer);
                    if entry.epoch >= epoch {
                        return Ok(entry);
                    }
                }
                Err(failure) if failure.exit() == Exit::Unavailable => {}
                Err(failure) => return Err(failure),
            }
            polling.pause().await;
        }
        let MoveArgs { zone, to, .. } = self.args;
        let problem = format!(
            "zone {zone} is still moving; it is served, but may not fail over until the move completes"
        );
        Err(Failure::new(Exit::Unavailable, problem).next(format!(
            "the move continues once both groups have a quorum; to wait again: holdfast zone move \
             {zone} --to {to}"
        )))
    }
}
