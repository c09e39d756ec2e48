//! `holdfast service …`: what is declared, how it stands and why.

mod create;
mod diagram;
mod first_probe;
mod impact;
mod outage;
mod owners;
mod urgency;

use std::time::Duration;

pub(crate) use holdfast_client::reads::{get_service as get, list_services as list};
use holdfast_present::events::sentence;
pub(crate) use holdfast_present::service::{address, kind, policy};
use holdfast_types::ServiceId;
use holdfast_types::spec::{Prefix, Service};
use holdfast_wire::pb::v1 as pb;

use super::status::{self, Selector};
use crate::client::{Client, rpc};
use crate::command::recovery::safety;
use crate::command::resources::history::unconfirmed::Trial;
use crate::command::resources::{apply, export, history};
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, json};
use crate::session::{Outcome, Session};

/// Commands of `service`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Create or update resources from manifests; the same as `holdfast apply`.
    Apply(apply::Args),
    /// Create a failover service from one command line, without a manifest.
    Create(create::Args),
    /// Show one service.
    Get(GetArgs),
    /// List all services.
    List(ListArgs),
    /// Delete a service and its overrides.
    Delete(DeleteArgs),
    /// Explain a service's health and DNS answer, now or at a past time.
    Explain(super::explain::Args),
    /// Show what else fails with a service, dependency cycles and single points of failure.
    Impact(impact::Args),
    /// Show who owns each service.
    Owners(owners::Args),
    /// Approve one failover that is waiting for approval or blocked by a safety rule.
    Approve(safety::ApproveArgs),
    /// Unpin a service that a recovery plan has pinned.
    Unplace(safety::UnplaceArgs),
}

/// Arguments of `service get`.
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Print only the resource, as a manifest that `apply` accepts.
    #[arg(long, value_enum, value_name = "LANGUAGE")]
    manifest: Option<export::Language>,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `service list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Show only the services of this namespace.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    #[command(flatten)]
    selector: Selector,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `service delete`.
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Delete only if this is the current revision.
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    #[command(flatten)]
    note: history::Note,
}

impl GetArgs {
    pub(crate) fn of(service: ServiceId, manifest: Option<export::Language>, stale: bool) -> Self {
        Self { service, manifest, stale }
    }
}

impl ListArgs {
    pub(crate) fn of(selector: Selector, stale: bool) -> Self {
        Self { namespace: None, selector, stale }
    }
}

impl DeleteArgs {
    pub(crate) fn of(service: ServiceId, if_revision: Option<u64>, note: history::Note) -> Self {
        Self { service, if_revision, note }
    }
}

/// Runs a command about services.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Apply(args) => apply::run(&args, session).await,
        Args::Create(args) => Box::pin(create::run(&args, session)).await,
        Args::Get(args) => show(&args, session).await,
        Args::List(args) => {
            let namespace = args.namespace.unwrap_or_default();
            let mut client = session.client()?;
            let selected = status::selected(&client, &args.selector, args.stale).await?;
            let mut answer = list(&mut client, &namespace, args.stale).await?;
            if let Some(ids) = selected {
                let is_selected = |spec: &pb::Service| ids.contains(&spec.id);
                answer.services.retain(|entry| entry.spec.as_ref().is_some_and(is_selected));
                if answer.services.is_empty() {
                    return session.finish(
                        &Page::new(json::of(&answer))
                            .table_or_placeholder(services_table(&answer), "no service matches"),
                    );
                }
            }
            session.finish(&list_page(&answer))
        }
        Args::Delete(args) => delete_confirmed(&args, session).await,
        Args::Explain(args) => super::explain::run(args, session).await,
        Args::Impact(args) => impact::run(&args, session).await,
        Args::Owners(args) => owners::run(&args, session).await,
        Args::Approve(args) => safety::approve(args, session).await,
        Args::Unplace(args) => safety::unplace(args, session).await,
    }
}

/// All services as they are declared.
pub(crate) async fn declared(
    client: &mut Client,
    namespace: &str,
    stale: bool,
) -> Result<Vec<Service>, Failure> {
    let services = list(client, namespace, stale).await?.services.into_iter();
    services.map(|entry| export::decode("service", entry.spec)).collect()
}

async fn show(args: &GetArgs, session: &Session) -> Outcome {
    let answer = get(&session.client()?, &args.service, args.stale).await?;
    if let Some(language) = args.manifest {
        let manifest = export::service_manifest(answer.service.unwrap_or_default())?;
        return export::print(session, &manifest, language);
    }
    session.finish(&get_page(&answer))
}

/// Deletes a service, where it has the revision that is given.
pub(crate) async fn delete(
    client: &Client,
    service: &ServiceId,
    if_revision: Option<u64>,
    request_id: String,
) -> Result<pb::DeleteServiceResponse, Failure> {
    let message =
        pb::DeleteServiceRequest { request_id, service: service.to_string(), if_revision };
    rpc!(client.settle(format!("delete service {service}")), registry.delete_service(message)).await
}

/// Returns a warning for each DNS provider that writes a service; `None` if it cannot be read promptly.
async fn orphaned_record_warnings(client: &Client, service: &ServiceId) -> Option<Vec<String>> {
    const TIME_LIMIT: Duration = Duration::from_secs(2);
    let consistency = pb::Consistency::Linearizable as i32;
    let message = pb::GetServiceRequest { service: service.to_string(), consistency };
    let request = rpc!(client.call("read the service"), registry.get_service(message));
    let entry = tokio::time::timeout(TIME_LIMIT, request).await.ok()?.ok()?.service?;
    let name = entry.spec?.dns?.name;
    let warnings = entry.status?.deliveries.into_iter().map(|delivery| {
        format!(
            "{name} is orphaned at dnsprovider {}, so its records stay and no longer fail over; \
             delete them and the TXT record _holdfast.{name} before you release their addresses",
            delivery.provider
        )
    });
    Some(warnings.collect())
}

async fn delete_confirmed(args: &DeleteArgs, session: &Session) -> Outcome {
    let service = &args.service;
    session.confirm(&format!("delete service {service}"))?;
    let orphans =
        Box::pin(orphaned_record_warnings(&session.client()?, service)).await.unwrap_or_default();
    let client = args.note.on(session.client()?).await?;
    let answer = delete(&client, service, args.if_revision, client.request_id()).await?;
    let text = format!("service {service} deleted (index {})", answer.index);
    let trial = Trial::of(&client, &args.note).await;
    let page = history::unconfirmed::line(json::of(&answer), text, trial.as_ref());
    let warning = crate::command::resources::drift::warning(&client, answer.index);
    session.finish(&page.warnings(warning).warnings(orphans))
}

/// The explanation of a service, and of its answer to the clients of a network.
pub(crate) async fn explained(
    client: &Client,
    service: &ServiceId,
    network: Option<Prefix>,
    stale: bool,
) -> Result<pb::ExplainServiceResponse, Failure> {
    let message = pb::ExplainServiceRequest {
        service: service.to_string(),
        client: network.map(|network| network.to_string()).unwrap_or_default(),
        ..Default::default()
    };
    rpc!(
        read(client, format!("explain service {service}"), stale),
        explain.explain_service(message)
    )
    .await
}

fn services_table(answer: &pb::ListServicesResponse) -> Table {
    let mut table = Table::new(["SERVICE", "NAME", "POLICY", "POOLS", "ENDPOINTS", "ANSWER"])
        .wide(["EPOCH"])
        .columns(["REVISION"])
        .wide(["LABELS"]);
    for entry in &answer.services {
        let spec = entry.spec.clone().unwrap_or_default();
        let status = entry.status.clone().unwrap_or_default();
        let endpoints: usize = spec.pools.iter().map(|pool| pool.endpoints.len()).sum();
        let labels: Vec<_> =
            spec.labels.iter().map(|one| format!("{}={}", one.name, one.value)).collect();
        table.row([
            spec.id.as_str().into(),
            super::external::shown_name(&spec).into(),
            policy(&spec).into(),
            Cell::new(spec.pools.len()),
            Cell::new(endpoints),
            Cell::new(sentence::answer(status.selection.as_ref()))
                .with_csv_value(&humanize::selection(status.selection.as_ref())),
            Cell::new(status.epoch),
            Cell::new(entry.revision),
            Cell::new(labels.join(",")),
        ]);
    }
    table
}

fn list_page(answer: &pb::ListServicesResponse) -> Page {
    let page = Page::new(json::of(answer));
    page.table_or_placeholder(
        services_table(answer),
        "no services; create one with `holdfast service create` or `holdfast apply -f FILE`",
    )
}

/// The recovery objectives on a line of their own; nothing for a service without any.
fn objectives(spec: &pb::Service) -> String {
    let Some(pb::RecoveryObjectives { rto_ms, rpo_ms, mtd_ms }) = spec.objectives else {
        return String::new();
    };
    let [rto, rpo, mtd] =
        [rto_ms, rpo_ms, mtd_ms].map(|ms| ms.map_or("-".into(), humanize::seconds));
    format!("\nrto {rto}  rpo {rpo}  mtd {mtd}")
}

fn get_page(answer: &pb::GetServiceResponse) -> Page {
    let entry = answer.service.clone().unwrap_or_default();
    let spec = entry.spec.unwrap_or_default();
    let status = entry.status.unwrap_or_default();
    let dns = spec.dns.clone().unwrap_or_default();
    let rules = spec.failover.clone().unwrap_or_default();
    let head = format!(
        "service {}  {}  ttl {}  policy {}  revision {}\nanswer {}  basis {}  epoch {}  since \
         {}\nmode {}  failback {}  hold-down {}  cooldown {}  at most {} failovers in {}",
        spec.id,
        super::external::shown_name(&spec),
        humanize::seconds(dns.ttl_ms),
        policy(&spec),
        entry.revision,
        sentence::answer(status.selection.as_ref()),
        status
            .selection
            .as_ref()
            .map_or_else(|| "-".to_owned(), |selection| humanize::basis(selection.basis)),
        status.epoch,
        humanize::moment(status.selected_at_ms),
        humanize::mode(rules.mode),
        humanize::failback(rules.failback),
        humanize::seconds(rules.hold_down_ms),
        humanize::seconds(rules.cooldown_ms),
        rules.max_moves,
        humanize::seconds(rules.window_ms),
    );
    let blocked = status.blocked.as_ref().map(|blocked| {
        format!(
            "{}: holdfast explain {}",
            sentence::blocked(blocked, crate::clock::now().0),
            spec.id
        )
    });
    let writer =
        status.authorization.as_ref().map(|grant| format!("\n{}", humanize::writer(grant)));
    Page::new(json::of(answer))
        .text(head + &writer.unwrap_or_default() + &objectives(&spec))
        .warnings(blocked)
        .warnings(apply::missed_rto_warning(&spec.id, &entry.recovery_shortfall))
        .table(endpoint_table(&spec, &status))
        .table(check_table(&spec))
}

pub(super) fn endpoint_table(spec: &pb::Service, status: &pb::ServiceStatus) -> Table {
    let has_leases = status.endpoints.iter().any(|one| one.lease.is_some());
    let mut table = Table::new(["POOL", "ENDPOINT", "ADDRESS", "HEALTH=verdict", "SERVED"])
        .wide(["PRIORITY", "WEIGHT", "SINCE"])
        .columns(has_leases.then_some("LEASE"));
    for pool in &spec.pools {
        for endpoint in &pool.endpoints {
            let stands = status.endpoints.iter().find(|one| one.endpoint == endpoint.name);
            let verdict =
                stands.map_or_else(|| "unknown".to_owned(), |one| humanize::verdict(one.verdict));
            let served = status.selection.as_ref().is_some_and(|selection| {
                selection.served.iter().any(|one| one.endpoint == endpoint.name)
            });
            let cells = [
                pool.name.as_str().into(),
                endpoint.name.as_str().into(),
                address(endpoint).into(),
                match stands.and_then(|one| one.role) {
                    Some(role) => format!("{verdict} ({})", humanize::endpoint_role(role)).into(),
                    None => Cell::state(&verdict),
                },
                if served {
                    "yes"
                } else if stands.is_some_and(|one| one.serves_reads) {
                    "reads"
                } else {
                    "-"
                }
                .into(),
                Cell::new(pool.priority),
                Cell::new(endpoint.weight),
                stands.map_or_else(|| "-".to_owned(), |one| humanize::moment(one.since_ms)).into(),
            ];
            let lease = has_leases.then(|| humanize::endpoint_lease(stands).into());
            table.row(cells.into_iter().chain(lease));
        }
    }
    table
}

fn check_table(spec: &pb::Service) -> Table {
    let mut table =
        Table::new(["CHECK", "KIND", "INTERVAL", "TIMEOUT", "RISE", "FALL"]).wide(["CONFIRM"]);
    for check in &spec.checks {
        table.row([
            check.name.as_str().into(),
            kind(check).into(),
            humanize::seconds(check.interval_ms).into(),
            humanize::seconds(check.timeout_ms).into(),
            Cell::new(check.rise),
            Cell::new(check.fall),
            humanize::seconds(check.confirm_ms).into(),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use holdfast_wire::Convert as _;

    use super::*;
    use crate::output::Format;

    fn entry() -> pb::ServiceEntry {
        let endpoint = |name: &str, ip: &str| pb::Endpoint {
            name: name.into(),
            address: Some(pb::endpoint::Address::Ip(ip.into())),
            port: 80,
            weight: 1,
            probe: None,
        };
        let pool = |name: &str, endpoint| pb::Pool {
            name: name.into(),
            endpoints: vec![endpoint],
            ..pb::Pool::default()
        };
        let http = pb::check::Kind::Http(holdfast_types::spec::HttpCheck::default().to_proto());
        let spec = pb::Service {
            id: "shop".into(),
            dns: Some(pb::ServiceDns {
                name: "shop.example.test".into(),
                ttl_ms: 5000,
                txt: vec![],
                ..pb::ServiceDns::default()
            }),
            policy: Some(pb::Policy {
                policy: Some(pb::policy::Policy::Failover(pb::FailoverPolicy {})),
            }),
            pools: vec![
                pool("eu", endpoint("e1", "192.0.2.1")),
                pool("us", endpoint("e2", "2001:db8::1")),
            ],
            checks: vec![pb::Check {
                name: "http".into(),
                interval_ms: 1500,
                timeout_ms: 500,
                rise: 2,
                fall: 3,
                kind: Some(http),
                ..pb::Check::default()
            }],
            ..pb::Service::default()
        };
        let served =
            pb::Served { pool: "us".into(), endpoint: "e2".into(), ..pb::Served::default() };
        let selection = pb::Selection {
            active: Some("us".into()),
            served: vec![served],
            ..pb::Selection::default()
        };
        let judged = |name: &str, verdict: pb::Verdict| pb::EndpointStatus {
            endpoint: name.into(),
            verdict: verdict as i32,
            ..pb::EndpointStatus::default()
        };
        let status = pb::ServiceStatus {
            epoch: 88,
            selection: Some(selection),
            endpoints: vec![judged("e1", pb::Verdict::Down), judged("e2", pb::Verdict::Up)],
            ..pb::ServiceStatus::default()
        };
        pb::ServiceEntry {
            spec: Some(spec),
            revision: 7,
            status: Some(status),
            ..Default::default()
        }
    }

    #[test]
    fn a_service_shows_its_endpoints_and_checks() {
        let answer = pb::GetServiceResponse { service: Some(entry()), index: 90 };
        let text = get_page(&answer).render(Format::Table, false).expect("printable");
        let expected = "POOL  ENDPOINT  ADDRESS           HEALTH  SERVED\n\
            eu    e1        192.0.2.1:80      DOWN    -\n\
            us    e2        [2001:db8::1]:80  UP      yes\n\
            CHECK  KIND  INTERVAL  TIMEOUT  RISE  FALL\n\
            http   http  1.5s      500ms    2     3\n";
        assert!(text.ends_with(expected), "{text}");
        assert!(text.starts_with("service shop  shop.example.test  ttl 5s  policy failover  revision 7\nanswer pool us (e2)"), "{text}");
    }

    #[test]
    fn a_list_is_one_line_each_and_csv_has_every_column() {
        let answer = pb::ListServicesResponse {
            services: vec![entry()],
            ..pb::ListServicesResponse::default()
        };
        let page = list_page(&answer);
        let text = page.render(Format::Table, false).expect("printable");
        assert!(
            text.contains(
                "shop     shop.example.test  failover  2      2          pool us (e2)  7\n"
            ),
            "{text}"
        );
        let csv = page.render(Format::Csv, false).expect("printable");
        assert_eq!(
            csv,
            "service,name,policy,pools,endpoints,answer,epoch,revision,labels\nshop,shop.example.test,failover,2,2,us[e2],88,7,\n"
        );
    }
}
