//! `holdfast endpoint list`: the endpoints of one or all services, with their health.

use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use crate::command::failover::service;
use crate::humanize;
use crate::output::{Cell, Page, Table};
use crate::session::{Outcome, Session};

/// Arguments of `endpoint list`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Service, as `name` or `namespace/name` [default: all].
    service: Option<ServiceId>,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let mut client = session.client()?;
    let entries = match &args.service {
        Some(id) => Vec::from_iter(service::get(&client, id, args.stale).await?.service),
        None => service::list(&mut client, "", args.stale).await?.services,
    };
    let mut statuses = entries.iter().flat_map(|it| &it.status).flat_map(|it| &it.endpoints);
    let has_leases = statuses.any(|one| one.lease.is_some());
    let mut table = Table::new(["SERVICE", "POOL", "ENDPOINT", "ADDRESS", "HEALTH", "SERVED"])
        .columns(has_leases.then_some("LEASE"));
    let rows: Vec<Value> = entries.iter().flat_map(|it| add(&mut table, it, has_leases)).collect();
    let page = Page::new(json!({ "endpoints": rows }));
    session.finish(&page.table_or_placeholder(table, "no endpoints"))
}

/// Adds the endpoints of a service to the table, and returns them as data.
fn add(table: &mut Table, entry: &pb::ServiceEntry, has_leases: bool) -> Vec<Value> {
    let (Some(spec), Some(status)) = (&entry.spec, &entry.status) else { return Vec::new() };
    let mut rows = Vec::new();
    for pool in &spec.pools {
        for endpoint in &pool.endpoints {
            let (name, address) = (&endpoint.name, service::address(endpoint));
            let state = status.endpoints.iter().find(|one| one.endpoint == *name);
            let health = state.map_or("unknown".to_owned(), |one| humanize::verdict(one.verdict));
            let mut served = status.selection.iter().flat_map(|selection| &selection.served);
            let served = served.any(|one| one.endpoint == *name);
            let names = [&spec.id, &pool.name, name, &address].map(Cell::new);
            let states = [Cell::state(&health), Cell::new(if served { "yes" } else { "-" })];
            let lease = has_leases.then(|| humanize::endpoint_lease(state).into());
            table.row(names.into_iter().chain(states).chain(lease));
            let mut row = json!({
                "service": spec.id, "pool": pool.name, "name": name, "address": address,
                "health": health, "served": served,
            });
            if let Some(lease) = state.and_then(|one| one.lease.as_ref()) {
                row["lease"] = json!({ "id": lease.id, "expired": lease.expired });
            }
            rows.push(row);
        }
    }
    rows
}
