//! The services, one per file.

mod alerts;
mod applied;
mod audit;
mod authorization;
mod backup;
mod check_secrets;
mod cluster;
mod credentials;
mod dns;
mod drills;
mod elevations;
mod explain;
mod groups;
mod health;
mod heartbeat;
mod hooks;
mod incidents;
mod journeys;
mod name_loops;
mod offline;
mod overrides;
mod own_calls;
mod pages;
mod proofs;
mod propagation;
mod readiness;
mod receiver_tests;
mod recovery;
mod recovery_time;
mod regions;
mod registry;
mod resources;
pub(crate) mod restore;
mod retention;
mod revisions;
mod runs;
mod sealing;
mod secrets;
mod slos;
mod status;
mod templates;
mod tsig_keys;
mod watch;
mod zone_signing;
mod zones;

use holdfast_core::ServiceId;
use holdfast_core::id::NameError;
use holdfast_core::overrides::LONGEST_REASON;
use holdfast_core::spec::{Prefix, PrefixError};
use holdfast_core::steer::Client;
use holdfast_core::view::ServiceStatus;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::service_status;
use holdfast_wire::pb::v1 as pb;
use tonic::Code;

use crate::context::Context;
use crate::refusal::Refusal;

/// What gRPC health answers for.
pub(crate) const NAMES: [&str; 23] = [
    "holdfast.v1.RegistryService",
    "holdfast.v1.ResourceService",
    "holdfast.v1.RestoreService",
    "holdfast.v1.OverrideService",
    "holdfast.v1.OfflineService",
    "holdfast.v1.PlanService",
    "holdfast.v1.ExplainService",
    "holdfast.v1.StatusService",
    "holdfast.v1.AuditService",
    "holdfast.v1.RetentionService",
    "holdfast.v1.RegionService",
    "holdfast.v1.AuthorizationService",
    "holdfast.v1.BackupService",
    "holdfast.v1.ClusterService",
    "holdfast.v1.CredentialService",
    "holdfast.v1.DnsService",
    "holdfast.v1.AlertService",
    "holdfast.v1.HookService",
    "holdfast.v1.AccessService",
    "holdfast.v1.SecretService",
    "holdfast.v1.DrillService",
    "holdfast.v1.IncidentService",
    "holdfast.v1.SloService",
];

/// Records on a page when the client does not say, and at the most.
const PAGE: usize = 100;
const MAX_PAGE: usize = 1000;

/// All services over one context.
pub(crate) struct Services {
    pub(crate) registry: registry::Registry,
    pub(crate) resources: resources::Declarations,
    pub(crate) restore: restore::Restores,
    pub(crate) overrides: overrides::Overrides,
    pub(crate) offline: offline::Offline,
    pub(crate) runs: runs::Runs,
    pub(crate) explain: explain::Explain,
    pub(crate) status: status::Overview,
    pub(crate) audit: audit::Audit,
    pub(crate) backup: backup::Backups,
    pub(crate) retention: retention::Keeper,
    pub(crate) regions: regions::Regions,
    pub(crate) leases: authorization::Leases,
    pub(crate) cluster: cluster::Cluster,
    pub(crate) credentials: credentials::Keeper,
    pub(crate) dns: dns::Dns,
    pub(crate) alerts: alerts::Alerts,
    pub(crate) hooks: hooks::Hooks,
    pub(crate) grants: elevations::Grants,
    pub(crate) rotation: secrets::Rotation,
    pub(crate) drills: drills::Rehearsals,
    pub(crate) incidents: incidents::Incidents,
    pub(crate) slos: slos::Slos,
    pub(crate) health: health::Health,
}

impl Services {
    pub(crate) fn new(context: &Context) -> Self {
        Self {
            registry: registry::Registry(context.clone()),
            resources: resources::Declarations(context.clone()),
            restore: restore::Restores(context.clone()),
            overrides: overrides::Overrides(context.clone()),
            offline: offline::Offline(context.clone()),
            runs: runs::Runs(context.clone()),
            explain: explain::Explain(context.clone()),
            status: status::Overview(context.clone()),
            audit: audit::Audit(context.clone()),
            backup: backup::Backups(context.clone()),
            retention: retention::Keeper(context.clone()),
            regions: regions::Regions(context.clone()),
            leases: authorization::Leases(context.clone()),
            cluster: cluster::Cluster(context.clone()),
            credentials: credentials::Keeper(context.clone()),
            dns: dns::Dns(context.clone()),
            alerts: alerts::Alerts(context.clone()),
            hooks: hooks::Hooks(context.clone()),
            grants: elevations::Grants(context.clone()),
            rotation: secrets::Rotation(context.clone()),
            drills: drills::Rehearsals(context.clone()),
            incidents: incidents::Incidents(context.clone()),
            slos: slos::Slos(context.clone()),
            health: health::Health(context.clone()),
        }
    }
}

/// A service as readers get it, and how it stands.
fn entry(context: &Context, status: &ServiceStatus) -> pb::ServiceEntry {
    let sealer = (&context.deps.sealer, context.latest().answers.logic_version);
    pb::ServiceEntry {
        spec: Some(check_secrets::shown(&status.spec, sealer).to_proto()),
        revision: status.revision,
        status: Some(service_status(status)),
        recovery_shortfall: recovery_time::arithmetic(context, &status.spec),
    }
}

/// Reads a name in a field.
fn named<T>(field: &str, text: &str) -> Result<T, Refusal>
where
    T: std::str::FromStr<Err = NameError>,
{
    if text.is_empty() {
        return Err(Refusal::field(field, "it is missing"));
    }
    text.parse().map_err(|error: NameError| Refusal::field(field, error.to_string()))
}

/// The client of this network, where this node's DNS server looks clients up.
fn client_of(context: &Context, text: &str, turn: u32) -> Result<Client, Refusal> {
    let network: Prefix =
        text.parse().map_err(|error: PrefixError| Refusal::field("client", error.to_string()))?;
    let address = network.address.to_canonical();
    let place = context.deps.facts.place(address);
    Ok(Client { length: network.length, place, ..Client::at(address, turn) })
}

fn service_id(text: &str) -> Result<ServiceId, Refusal> {
    named("service", text)
}

/// Whether a service is in the namespace that was asked for; every one is where none was.
fn in_namespace(id: &ServiceId, namespace: &str) -> bool {
    namespace.is_empty() || id.namespace() == namespace
}

/// Errors: the reason is longer than any may be.
fn check_reason(reason: &str) -> Result<(), Refusal> {
    match reason.len() {
        0..=LONGEST_REASON => Ok(()),
        bytes => Err(Refusal::new(
            Code::InvalidArgument,
            "INVALID_ORDER",
            format!("the reason has {bytes} bytes, and at most {LONGEST_REASON} are taken"),
            "shorten it, and name where the rest can be read",
        )),
    }
}

/// How many to put on a page.
fn page_size(asked: u32) -> usize {
    match usize::try_from(asked).unwrap_or(MAX_PAGE) {
        0 => PAGE,
        asked => asked.min(MAX_PAGE),
    }
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
