//! The context file that `ca issue` writes beside the certificate of a user or workload.

use std::path::{Path, PathBuf};

use holdfast_types::RequestId;

use super::{CERT_MODE, write};
use crate::client::Client;
use crate::clock;
use crate::context;
use crate::durable;
use crate::failure::Failure;
use crate::options::Options;
use crate::refreshers::{EndpointDiscoveryMode, attach};
use crate::survey::{MEMBER_TIMEOUT, fetch_cluster};

/// Returns the API addresses from `--endpoint`. Without it, if the current context is of this
/// cluster, returns its addresses and those of all members, so that no single agent is needed.
pub(super) async fn known_endpoints(options: &Options, cluster: &str) -> Vec<String> {
    let given = options.endpoint.iter().map(|one| one.trim().to_owned());
    let given: Vec<String> = given.filter(|one| !one.is_empty()).collect();
    if !given.is_empty() {
        return given;
    }
    let current = context::connection(options, clock::now()).ok().filter(|connection| {
        let material = connection.security.material();
        material.is_some_and(|material| material.identity().cluster.as_deref() == Some(cluster))
    });
    let Some(connection) = current else { return Vec::new() };
    let mut endpoints = connection.members.clone();
    if let Ok(client) = Client::new(connection, RequestId(0), MEMBER_TIMEOUT)
        && let Ok(answer) =
            fetch_cluster(&attach(client, options, EndpointDiscoveryMode::Seeds), false).await
    {
        let members = answer.value.members.into_iter().map(|member| member.api_address);
        let others: Vec<String> = members.filter(|one| !endpoints.contains(one)).collect();
        endpoints.extend(others);
    }
    endpoints
}

/// Writes `NAME.context.toml` into `out`, and the CA certificates unless they are there.
///
/// Paths are relative, so that the files can be handed over together.
pub(super) fn write_beside(
    name: &str,
    ca_dir: &Path,
    out: &Path,
    endpoints: &[String],
) -> Result<PathBuf, Failure> {
    let read = |dir: &Path| std::fs::read_to_string(dir.join("ca.pem"));
    let trusted = read(ca_dir).map_err(|error| {
        Failure::error(format!("cannot read ca.pem in {}: {error}", ca_dir.display()))
    })?;
    let ca = match read(out) {
        Ok(there) if there == trusted => "ca.pem".to_owned(),
        other => {
            // The directory may hold the CA of another cluster.
            let ca = if other.is_ok() { format!("{name}.ca.pem") } else { "ca.pem".to_owned() };
            write((&out.join(&ca), &trusted), CERT_MODE)?;
            ca
        }
    };
    let (cert, key, endpoints) = (format!("{name}.pem"), format!("{name}.key"), endpoints.to_vec());
    let context = toml::toml! {
        endpoints = endpoints
        [tls]
        ca = ca
        cert = cert
        key = key
    };
    let path = out.join(format!("{name}.context.toml"));
    // The context of an earlier certificate names the same files, and may have been edited.
    match durable::write_new(&path, context.to_string().as_bytes(), CERT_MODE) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
            Err(durable::unwritten(&path, &error, "choose another directory with --out"))
        }
        _ => Ok(path),
    }
}

/// Says how to use a context that was just written.
pub(super) fn next_step(context: &Path, endpoints: &[String]) -> String {
    let export = format!(
        "copy the certificate, its key, the context file and ca.pem to the client; then export \
         HOLDFAST_CONTEXT={}",
        context.display()
    );
    match endpoints {
        [] => {
            format!(
                "next: add the agents' API addresses to `endpoints` in the context file; {export}"
            )
        }
        _ => format!("next: {export}"),
    }
}
