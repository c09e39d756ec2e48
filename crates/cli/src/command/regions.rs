//! `holdfast region …`: region groups, and evacuations without a declared plan.

mod groups;
mod host_changes;
mod open_alerts;
mod own_zone;
mod rebuild;
mod register;
pub(crate) mod restore;
mod uncovered;

use futures_util::FutureExt as _;
use holdfast_types::{DnsName, RegionName, ResourceName};
use holdfast_wire::pb::v1 as pb;

pub(crate) use self::groups::check_may_leave;
pub(crate) use self::host_changes::{await_host_in_region_group, host_change_warnings};
use super::recovery::plan::{StartArgs, evacuate};
use crate::session::{Outcome, Session};

/// Commands of `region`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show each region with its agents, its group and its zones.
    List,
    /// Give a region its own Raft group, so that its zones keep failing over while the region is partitioned.
    Add {
        /// Region name. Agents must already be running in it.
        region: RegionName,
        /// Give the group this zone, which is created if necessary. It may lie below a global zone.
        #[arg(long, value_name = "NAME")]
        zone: Option<DnsName>,
    },
    /// Move a region's zones to the global group and remove the region's group.
    Remove(groups::RemoveArgs),
    /// Restore the quorum of a region's group after agents were permanently lost.
    Rebuild(rebuild::Args),
    /// Move all services out of a region in waves, until `region return`.
    Evacuate(EvacuateArgs),
    /// End the evacuation of a region, in waves.
    Return(RegionArgs),
}

/// Arguments of `region evacuate`.
#[derive(Debug, clap::Args)]
pub(crate) struct EvacuateArgs {
    #[command(flatten)]
    common: RegionArgs,
    /// Region or pool that receives the traffic [default: each service's other pools].
    #[arg(long, value_name = "PLACE")]
    to: Option<ResourceName>,
}

/// Arguments of both directions.
#[derive(Debug, clap::Args)]
pub(crate) struct RegionArgs {
    /// Region of the pools.
    region: RegionName,
    /// Maximum number of services per wave [default: all whose dependencies have moved].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), value_name = "NUMBER")]
    wave_size: Option<u16>,
    #[command(flatten)]
    start: StartArgs,
}

/// Runs a command about a region.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let (args, to, back) = match args {
        Args::List => return groups::list(session).boxed_local().await,
        Args::Add { region, zone } => {
            return groups::add(&region, zone.as_ref(), session).boxed_local().await;
        }
        Args::Remove(args) => return groups::remove(&args, session).boxed_local().await,
        Args::Rebuild(args) => return rebuild::run(&args, session).boxed_local().await,
        Args::Evacuate(EvacuateArgs { common, to }) => (common, to, false),
        Args::Return(common) => (common, None, true),
    };
    if !back {
        uncovered::warn(&args.region, session).boxed_local().await?;
    }
    let region = args.region.to_string();
    let what = format!("{} region {region}", if back { "return to" } else { "evacuate" });
    let to = to.map(|place| place.to_string()).unwrap_or_default();
    let wave_size = args.wave_size.unwrap_or_default().into();
    let evacuation = pb::Evacuation { region, to, back, wave_size };
    evacuate(session, evacuation, &what, args.start).boxed_local().await
}
