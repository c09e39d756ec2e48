//! `holdfast drain ADDRESS` and `undrain ADDRESS`: one host in every service that uses it.
//!
//! Each service has a write of its own, and none is sent before all dry runs have passed.

use holdfast_types::RequestId;
use holdfast_types::hash::Hash;
use holdfast_types::spec::Service;

use super::target::Host;
use super::{Args, DrainArgs, TrafficMove, UndrainArgs, confirm_changes};
use crate::client::Client;
use crate::command::failover::service;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::groups::in_all;
use crate::humanize;
use crate::output::note;
use crate::session::{Outcome, Session};

pub(super) async fn run(args: &Args, host: Host, session: &Session) -> Outcome {
    let verb = match args {
        Args::Drain(DrainArgs { target: None, .. }) => "drain",
        Args::Undrain(UndrainArgs { target: None, .. }) => "undrain",
        Args::Drain(_) | Args::Failover(_) => return Err(not_a_service_error("drain", host)),
        Args::Undrain(_) | Args::Failback(_) => return Err(not_a_service_error("undrain", host)),
    };
    let common = args.common();
    let moves = plan(args, verb, host, &session.client()?).await?;
    if common.dry_run {
        for (_, planned) in &moves {
            session.out.one_of_several(&planned.preview(common))?;
        }
        return Ok(Exit::Success);
    }
    let effective: Vec<&TrafficMove> =
        moves.iter().map(|(_, planned)| planned).filter(|planned| planned.has_effect).collect();
    for planned in &effective {
        session.out.aside(&planned.preview(common));
    }
    if !effective.is_empty() {
        let action = format!("{verb} {host} in {}", humanize::count(effective.len(), "service"));
        let changes: Vec<_> = effective.iter().map(|planned| &planned.change).collect();
        confirm_changes(session, &action, &changes)?;
    }
    // A service that waits for an approval must not keep the others from asking for theirs.
    let mut exit = Exit::Success;
    let mut unfinished = Vec::new();
    for (client, planned) in moves {
        let id = planned.before.spec.id.to_string();
        match planned.execute(&client, common, true).await {
            // Output that cannot be written is no reason to leave the host half drained.
            Ok(page) => drop(session.out.one_of_several(&page)),
            Err(failure) => {
                note(&failure.to_string());
                exit = failure.exit();
                unfinished.push(id);
            }
        }
    }
    if unfinished.is_empty() {
        return Ok(Exit::Success);
    }
    let message = format!("the {verb} of {host} is not complete in: {}", unfinished.join(", "));
    Err(Failure::new(exit, message).next("resolve the errors above, and repeat the command"))
}

fn not_a_service_error(verb: &str, host: Host) -> Failure {
    Failure::usage(format!("{host} is an address, not a service"))
        .next(format!("to {verb} it in every service: holdfast {verb} {host}"))
}

/// Runs the dry run of each service. Errors: one of them is refused, or cannot be predicted.
async fn plan(
    args: &Args,
    verb: &str,
    host: Host,
    client: &Client,
) -> Result<Vec<(Client, TrafficMove)>, Failure> {
    let services = services_using_host(host, client).await?;
    let one_by_one = |why: String| {
        Failure::error(format!("cannot {verb} {host} in one command: {why}"))
            .next(commands_per_endpoint(verb, host, &services))
    };
    let mut moves = Vec::new();
    for service in &services {
        let id = &service.id;
        // Separate dry runs would each count on the other endpoint to keep serving.
        if host.matching_endpoints(service).len() > 1 {
            return Err(one_by_one(format!("service {id} has several endpoints at that address")));
        }
        // Derived from the name, so that a retry with --request-id survives a new service.
        let hash = Hash::of(format!("{}/{id}", client.request_id()).as_bytes());
        let request_id = RequestId(u128::from_be_bytes(std::array::from_fn(|index| hash.0[index])));
        let owner = client.apart().numbered(request_id).about(Some(format!("service/{id}")));
        let planned = TrafficMove::plan(args, &owner, id).await;
        let planned = planned.map_err(|failure| failure.fact("changed:", "nothing".to_owned()))?;
        let planned =
            planned.ok_or_else(|| one_by_one("that needs cluster version 19".to_owned()))?;
        moves.push((owner, planned));
    }
    Ok(moves)
}

/// Errors: no service uses the host, or a group that may have one does not respond.
async fn services_using_host(host: Host, client: &Client) -> Result<Vec<Service>, Failure> {
    let groups =
        in_all(client, async |mut group: Client| service::declared(&mut group, "", false).await);
    let mut services = Vec::new();
    let mut with_host_names: Vec<String> = Vec::new();
    for (name, declared) in groups.await {
        let declared = declared.map_err(|failure| failure.fact("group:", name))?;
        let named = declared.iter().filter(|service| service.host_names().next().is_some());
        with_host_names.extend(named.map(|service| service.id.to_string()));
        services.extend(
            declared.into_iter().filter(|service| !host.matching_endpoints(service).is_empty()),
        );
    }
    if !with_host_names.is_empty() {
        let names = humanize::first(&with_host_names, 5);
        note(&format!("warning: endpoints declared by host name are not matched; check {names}"));
    }
    if services.is_empty() {
        let message = format!("no endpoint has the address {host}");
        return Err(Failure::error(message).next("holdfast get endpoints"));
    }
    Ok(services)
}

fn commands_per_endpoint(verb: &str, host: Host, services: &[Service]) -> String {
    let mut commands = Vec::new();
    for service in services {
        for endpoint in host.matching_endpoints(service) {
            commands.push(format!("holdfast {verb} {} endpoint/{}", service.id, endpoint.name));
        }
    }
    commands.join(" && ")
}
