//! `holdfast zone name-servers`, and zones whose name servers follow the members.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use holdfast_apply::warnings::removed_name_servers_warning;
use holdfast_types::DnsName;
use holdfast_types::spec::{Soa, Zone};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::{Client, rpc};
use crate::command::resources::{drift, export};
use crate::failure::Failure;
use crate::output::Page;
use crate::polling::Polling;
use crate::session::{Outcome, Session};

/// TTL of a new zone, as in a manifest that sets none.
const TTL: Duration = Duration::from_secs(300);
/// Time in which a new member reports its DNS addresses.
pub(crate) const ADDRESS_REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments of `zone name-servers`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Apex of the zone, such as example.test.
    zone: DnsName,
    /// Delete the zone's name_servers, so that its NS and glue records follow the members.
    #[arg(long)]
    follow_members: bool,
}

pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = session.client()?.about(Some(format!("name/{}", args.zone)));
    let mut warning = None;
    if args.follow_members {
        let client = client.apart().requiring_quorum();
        warning = clear_declared_name_servers(&client, &args.zone, session).await?;
    }
    let answer = super::get(&client.apart(), args.zone.as_str(), false).await?;
    let records = delegation(&served(&answer)?);
    let declared: Zone = export::decode("zone", answer.zone)?;
    let data = json!({
        "zone": args.zone.as_str(),
        "follows_members": declared.uses_members_as_name_servers(),
        "records": records,
    });
    session.finish(&Page::line(data, records.join("\n")).warnings(warning))
}

/// Deletes the declared name servers. Returns a warning if that causes drift.
async fn clear_declared_name_servers(
    client: &Client,
    name: &DnsName,
    session: &Session,
) -> Result<Option<String>, Failure> {
    let stored = super::get(client, name.as_str(), false).await?;
    let mut zone: Zone = export::decode("zone", stored.zone)?;
    if zone.primaries.is_some() {
        return Err(Failure::error(format!(
            "zone {name} gets its name servers from its primaries"
        ))
        .next("change them on the primaries"));
    }
    if zone.uses_members_as_name_servers() {
        return Ok(None);
    }
    zone.name_servers.clear();
    let preview = apply(client, &zone, stored.revision, true).await?;
    if let Some(warning) = removed_name_servers_warning(&zone, &preview.removed_name_servers) {
        session.out.aside(&Page::new(json!(null)).warnings(Some(warning)));
    }
    session.confirm(&format!(
        "keep the name servers of zone {name} in sync with the cluster members"
    ))?;
    let client = client.apart();
    let applied = apply(&client, &zone, stored.revision, false).await?;
    Ok(drift::warning(&client, applied.index))
}

/// Creates a zone whose name servers follow the members, unless it exists. Returns it as served.
pub(crate) async fn create(client: &Client, name: &DnsName) -> Result<Zone, Failure> {
    let known = super::list(&client.apart(), false).await?.zones;
    if !known.iter().any(|zone| zone.name == name.as_str()) {
        let zone = empty_zone(name)?;
        let mut polling = Polling::within(ADDRESS_REPORT_TIMEOUT);
        // A new group refuses it until one of its agents has reported an address.
        while !polling.is_over()
            && let Err(failure) = apply(&client.apart(), &zone, 0, true).await
            && failure.reason() == Some("INVALID_SPEC")
        {
            polling.pause().await;
        }
        apply(&client.apart(), &zone, 0, false).await?;
    }
    served(&super::get(&client.apart(), name.as_str(), false).await?)
}

/// The zone that an empty `spec` declares. Errors: no zone can have this name.
pub(crate) fn empty_zone(name: &DnsName) -> Result<Zone, Failure> {
    let invalid = |why: String| {
        Failure::usage(format!("{name} cannot be a zone: {why}")).next("correct --zone")
    };
    let mailbox = name.child("hostmaster").map_err(|why| invalid(why.to_string()))?;
    let zone = Zone::new(name.clone(), Soa::new(mailbox), Vec::new(), TTL);
    zone.validate().map_err(|why| invalid(why.to_string()))?;
    Ok(zone)
}

/// Replaces the zone that is stored at `revision`, under a request id of its own.
pub(crate) async fn apply(
    client: &Client,
    zone: &Zone,
    revision: u64,
    validate_only: bool,
) -> Result<pb::ApplyZoneResponse, Failure> {
    let message = pb::ApplyZoneRequest {
        request_id: uuid::Uuid::new_v4().to_string(),
        zone: Some(zone.to_proto()),
        if_revision: Some(revision),
        validate_only,
    };
    let what = format!("apply zone {}", zone.name);
    rpc!(client.settle(what), registry.apply_zone(message)).await
}

/// The declaration, with the served name servers if it has none.
pub(crate) fn served(answer: &pb::GetZoneResponse) -> Result<Zone, Failure> {
    let mut zone = answer.zone.clone();
    if let Some(zone) = zone.as_mut().filter(|zone| zone.name_servers.is_empty()) {
        zone.name_servers.clone_from(&answer.name_servers);
    }
    export::decode("zone", zone)
}

/// Whether two zones have the same NS and glue records, in any order.
pub(super) fn have_same_name_servers(one: &Zone, other: &Zone) -> bool {
    BTreeSet::from_iter(delegation(one)) == BTreeSet::from_iter(delegation(other))
}

/// The NS and glue records that the parent zone needs, in zone file syntax.
pub(crate) fn delegation(zone: &Zone) -> Vec<String> {
    let whole = |name: &DnsName| format!("{}.", name.to_string().trim_end_matches('.'));
    let servers = zone.name_servers.iter();
    let ns = servers.clone().map(|one| format!("{} IN NS {}", whole(&zone.name), whole(&one.name)));
    let glue = servers.flat_map(|server| {
        server.addresses.iter().map(move |address| {
            let kind = if address.is_ipv4() { "A" } else { "AAAA" };
            format!("{} IN {kind} {address}", whole(&server.name))
        })
    });
    ns.chain(glue).collect()
}

/// Warns of glue that resolvers on the internet cannot reach.
pub(crate) fn private_glue(zones: &[Zone]) -> Option<String> {
    let servers = zones.iter().flat_map(|zone| &zone.name_servers);
    let private = servers.flat_map(|server| &server.addresses).find(|address| match address {
        IpAddr::V4(v4) => v4.is_private(),
        IpAddr::V6(v6) => v6.is_unique_local(),
    })?;
    Some(format!(
        "{private} is a private address; for a public zone, set node.public_addresses on its host, \
         and join further hosts with --public-address"
    ))
}
