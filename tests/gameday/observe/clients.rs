//! One HTTP client for each service. It looks up the address before every request.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use hickory_proto::rr::RData;
use holdfast_tests::process::run;
use holdfast_tests::{dns, resolver};
use tokio::time::Instant;

use super::Recorder;
use super::answers::address_query;
use crate::deployment::Deployment;
use crate::deployment::nginx::{CA_FILE, HTTPS};
use crate::deployment::services::Service;
use crate::deployment::site::{PRIMARY, STANDBY};

const PAUSE: Duration = Duration::from_millis(500);
const HTTP_TIMEOUT: Duration = Duration::from_secs(4);
/// The two attempts of glibc's resolver together.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Primary,
    Standby,
    Failed,
    /// The client has no address, or its local proxy is not running.
    Unresolved,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    pub started: Instant,
    pub outcome: Outcome,
}

#[derive(Debug)]
pub(crate) struct Clients(BTreeMap<String, Recorder<Vec<Request>>>);

impl Clients {
    /// Starts clients that resolve their names through unbound.
    pub(crate) fn start(deployment: &Deployment, services: &[Service]) -> Self {
        Self::start_with(deployment, services, |service| resolve(resolver::ADDRESS, service))
    }

    /// Starts clients that connect to the address that `locate` returns.
    pub(crate) fn start_with(
        deployment: &Deployment,
        services: &[Service],
        locate: impl Fn(&Service) -> Result<Ipv4Addr> + Clone + Send + 'static,
    ) -> Self {
        let start = |service: Service| {
            let name = service.name.clone();
            let ca = deployment.dir().join(CA_FILE);
            let locate = locate.clone();
            let recorder =
                Recorder::start(&deployment.client, PAUSE, Vec::new(), move |recorder| {
                    let started = Instant::now();
                    let outcome = locate(&service)
                        .map_or(Outcome::Unresolved, |address| request(&service, address, &ca));
                    recorder.log().push(Request { started, outcome });
                });
            (name, recorder)
        };
        Self(services.iter().cloned().map(start).collect())
    }

    /// The finished requests to a service, oldest first.
    pub(crate) fn requests(&self, service: &Service) -> Vec<Request> {
        self.0[&service.name].log().clone()
    }
}

fn request(service: &Service, address: Ipv4Addr, ca: &Path) -> Outcome {
    let body = match service.port {
        HTTPS => get_with_tls(service, address, ca),
        _ => get(service, address),
    };
    match body {
        Ok(region) if region == PRIMARY.region => Outcome::Primary,
        Ok(region) if region == STANDBY.region => Outcome::Standby,
        Err(error) if address.is_loopback() && !is_timeout(&error) => Outcome::Unresolved,
        _ => Outcome::Failed,
    }
}

fn is_timeout(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|it| it.kind() == io::ErrorKind::WouldBlock)
}

pub(crate) fn resolve(server: Ipv4Addr, service: &Service) -> Result<Ipv4Addr> {
    let mut query = address_query(service)?;
    query.metadata.recursion_desired = true;
    let response = dns::over_udp((server, 53).into(), query, DNS_TIMEOUT)?;
    match response.answers.first().map(|record| &record.data) {
        Some(RData::A(address)) => Ok(address.0),
        _ => bail!("the response has no address"),
    }
}

fn get(service: &Service, address: Ipv4Addr) -> Result<String> {
    let mut stream = TcpStream::connect_timeout(&(address, service.port).into(), HTTP_TIMEOUT)?;
    stream.set_read_timeout(Some(HTTP_TIMEOUT))?;
    let name = &service.dns_name;
    let head = format!("GET / HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response.split_once("\r\n\r\n").context("the response has no body")?.1.to_owned())
}

/// curl inherits the network namespace of the calling thread.
fn get_with_tls(service: &Service, address: Ipv4Addr, ca: &Path) -> Result<String> {
    let name = &service.dns_name;
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--noproxy", "*", "--cacert"]).arg(ca);
    curl.args(["--max-time", &HTTP_TIMEOUT.as_secs().to_string()]);
    curl.args(["--resolve", &format!("{name}:{HTTPS}:{address}"), &format!("https://{name}/")]);
    run(&mut curl)?.ok()
}
