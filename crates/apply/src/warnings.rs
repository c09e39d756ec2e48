//! Warnings that follow from the responses of the cluster.

use holdfast_client::Client;
use holdfast_types::spec::Zone;
use holdfast_wire::pb::metadata::WARNING_METADATA;
use holdfast_wire::pb::v1 as pb;
use tonic::Response;

use crate::Applied;

/// Returns a warning if the client's change at this log index made a resource drift.
pub fn drift_warning(client: &Client, index: u64) -> Option<String> {
    let pb::Drift { resource, owner, .. } =
        client.told().drift.get().filter(|drift| drift.revision == index)?;
    Some(format!(
        "{resource} belongs to the manifest set {owner}, whose next apply undoes this change; \
         make it in that set's manifests too, or run `holdfast drift release {resource}`"
    ))
}

/// Warns of the name servers and addresses that a declaration removes.
pub fn removed_name_servers_warning(zone: &Zone, removed: &[pb::NameServer]) -> Option<String> {
    if removed.is_empty() {
        return None;
    }
    let shown = removed.iter().map(|server| match server.addresses.as_slice() {
        [] => server.name.clone(),
        addresses => format!("{} at {}", server.name, addresses.join(" and ")),
    });
    let remedy = match zone.uses_members_as_name_servers() {
        true => {
            "an agent is listed only if its name has no static address records; behind NAT, \
             set node.public_addresses"
        }
        false => "to keep every agent as a name server, omit name_servers",
    };
    Some(format!(
        "zone {}: this removes the name servers {}; if that is intended, update the parent zone; {remedy}",
        zone.name,
        shown.collect::<Vec<_>>().join(", ")
    ))
}

/// The warnings of a document among those of its run: one may bring what an ALIAS of another one leads to.
pub fn warnings_of(one: &Applied, run: &[Applied]) -> Vec<String> {
    let comes = |target: &String| run.iter().any(|other| other.answers.as_ref() == Some(target));
    let dead = one.dead.iter().filter(|dead| !comes(&dead.target)).map(|dead| {
        let pb::DeadAlias { name, target } = dead;
        format!(
            "zone {}: the ALIAS at {name} points to {target}, which has no address: resolvers get \
             SERVFAIL for {name} until it has one",
            one.name
        )
    });
    // Providers are applied after the services.
    let zones = || run.iter().rev().filter_map(|other| other.provider_zone.as_ref());
    let uncovered =
        one.uncovered_name.iter().filter(|name| !zones().any(|zone| name.is_within(zone)));
    let uncovered = uncovered.map(|name| {
        format!(
            "service {}: no DnsProvider covers {name}, so its DNS records do not fail over; unless \
             only proxies follow the service, correct the name or add a provider for its zone",
            one.name
        )
    });
    one.warnings.iter().cloned().chain(dead).chain(uncovered).collect()
}

/// Warns of a missing TSIG key, with a command that reaches the zone's group.
pub(crate) fn missing_key(client: &Client, zone: &Zone, key: &pb::MissingKey) -> String {
    let group = client.told().group.get().map(String::as_str);
    crate::lints::missing_tsig_key_warning(group, &zone.name, key)
}

/// Pairs a response's message with the warnings in its metadata.
pub(crate) fn pair_with_warnings<T>(response: Response<T>) -> Response<(T, Vec<String>)> {
    let values = response.metadata().get_all_bin(WARNING_METADATA);
    let decoded = values.iter().filter_map(|value| value.to_bytes().ok());
    let warnings = decoded.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).collect();
    response.map(|message| (message, warnings))
}
