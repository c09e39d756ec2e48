//! Services from `service create` and from the README, with their web servers.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result};
use holdfast_tests::guide::Guide;
use holdfast_tests::manifest::ZONE;
use serde_json::{Value, json};

use super::Deployment;
use super::agents::{Agents, resource};
use super::nginx::{HTTPS, Nginx};
use super::site::{PRIMARY, STANDBY};

const README: Guide = Guide(include_str!("../../../README.md"));
pub(super) const README_ZONE: &str = "example.test";
/// The zone at the DNS provider.
pub(crate) const EXTERNAL_ZONE: &str = "provider.test";
const README_SERVICE: &str = "store";
const FIRST_PORT: u16 = 10_000;

/// Where the definition of a service comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Create,
    CreateFast,
    CreateExternal,
    Readme,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Addresses {
    /// All services are virtual hosts at one address in each site.
    Shared,
    /// Every endpoint has its own address.
    Distinct,
}

/// The services of a [`Group`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    source: Source,
    count: u16,
    addresses: Addresses,
}

impl Shape {
    pub(crate) fn one(source: Source) -> Self {
        Self { source, count: 1, addresses: Addresses::Distinct }
    }

    pub(crate) fn many(count: u16, addresses: Addresses) -> Self {
        Self { source: Source::Create, count, addresses }
    }
}

/// A service with one endpoint in each site.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub name: String,
    pub dns_name: String,
    pub primary: Ipv4Addr,
    pub standby: Ipv4Addr,
    pub port: u16,
}

/// Services that share one nginx in each site, and therefore fail together.
#[derive(Debug)]
pub(crate) struct Group {
    pub source: Source,
    pub services: Vec<Service>,
    pub primary: Nginx,
    _standby: Nginx,
}

/// Starts the web servers of a deployment, and declares its services.
pub(crate) fn create(deployment: &Deployment, shapes: &[Shape]) -> Result<Vec<Group>> {
    let mut groups = Vec::new();
    let mut first: u16 = 1;
    for (shape, port) in shapes.iter().zip(FIRST_PORT..) {
        let end = first.checked_add(shape.count).context("a site has only 65,534 addresses")?;
        let zone = if shape.source == Source::CreateExternal { EXTERNAL_ZONE } else { ZONE };
        let services = match (shape.source, shape.addresses) {
            (Source::Readme, _) => vec![Service::of_readme()],
            (_, Addresses::Shared) => {
                (first..end).map(|n| Service::new(n, zone, first, port)).collect()
            }
            (_, Addresses::Distinct) => {
                (first..end).map(|n| Service::new(n, zone, n, port)).collect()
            }
        };
        first = end;
        let port = services.first().context("a group needs at least one service")?.port;
        let start = |site| Nginx::create(site, deployment.dir(), port, services.len());
        let primary = start(&deployment.primary)?;
        let standby = start(&deployment.standby)?;
        groups.push(Group { source: shape.source, services, primary, _standby: standby });
    }

    let agents = &deployment.agents;
    let from = |source| {
        groups.iter().filter(move |group| group.source == source).flat_map(|group| &group.services)
    };
    create_alike(agents, from(Source::CreateFast), "--fast")?;
    create_alike(agents, from(Source::Create), "")?;
    create_alike(agents, from(Source::CreateExternal), "--external")?;
    if from(Source::Readme).next().is_some() {
        agents.apply(&resource("Zone", README_ZONE, &json!({})))?;
        agents.apply(&README.block("Define a service", "yaml")?)?;
    }
    deployment.log(&format!("{} services are declared", first - 1));
    Ok(groups)
}

/// Runs `service create` for the first service, and applies copies of its export for the others.
fn create_alike<'a>(
    agents: &Agents,
    mut services: impl Iterator<Item = &'a Service>,
    options: &str,
) -> Result<()> {
    let Some(first) = services.next() else { return Ok(()) };
    let Service { name, dns_name, primary, standby, port } = first;
    agents.cli(&format!(
        "service create {name} --dns {dns_name} --check http:/healthz {options} \
         --pool {0}@{0}={primary}:{port} --pool {1}@{1}={standby}:{port}",
        PRIMARY.region, STANDBY.region
    ))?;
    let template = export(agents, name)?.to_string();
    let copy = |service: &Service| {
        template
            .replace(name, &service.name)
            .replace(&format!("{primary}:"), &format!("{}:", service.primary))
            .replace(&format!("{standby}:"), &format!("{}:", service.standby))
            .replace(&format!(":{port}\""), &format!(":{}\"", service.port))
    };
    let copies: Vec<String> = services.map(copy).collect();
    if copies.is_empty() {
        return Ok(());
    }
    agents.apply(&format!("[{}]", copies.join(",")))
}

pub(crate) fn export(agents: &Agents, service: &str) -> Result<Value> {
    let all = agents.json("export")?;
    let found = all.as_array().into_iter().flatten().find(|it| it["metadata"]["name"] == service);
    found.cloned().with_context(|| format!("the export lacks {service}"))
}

impl Service {
    fn new(number: u16, zone: &str, address: u16, port: u16) -> Self {
        let name = format!("web{number:05}");
        Self {
            dns_name: format!("{name}.{zone}"),
            name,
            primary: PRIMARY.address(address),
            standby: STANDBY.address(address),
            port,
        }
    }

    fn of_readme() -> Self {
        Self {
            name: README_SERVICE.to_owned(),
            dns_name: format!("{README_SERVICE}.{README_ZONE}"),
            primary: PRIMARY.readme_address,
            standby: STANDBY.readme_address,
            port: HTTPS,
        }
    }
}
