//! Every certificate and the authority are replaced again and again. No request fails, and DNS answers every question.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::scenario::{SHOP, scenario_in};
use holdfast_tests::{Scene, load, poll};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::plan_service_client::PlanServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::tls::{CertificateFacts, TlsMaterial};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};

use super::{is_refused, with_pki};

/// Between two turns of the client.
const TURN_EVERY: Duration = Duration::from_millis(40);

/// The authorities, certificate and key of `op`, once the last two fit together.
fn files(pki: &Path) -> Result<[String; 3]> {
    poll::until("a whole pair", LIMIT, || {
        let [ca, cert, key] =
            ["ca.pem", "op.pem", "op.key"].map(|name| std::fs::read_to_string(pki.join(name)));
        let (ca, cert, key) = (ca?, cert?, key?);
        let valid_at = CertificateFacts::all_in(cert.as_bytes(), "op.pem")?[0].ends;
        TlsMaterial::from_pem(&cert, &key, &ca, valid_at)?;
        Ok([ca, cert, key])
    })
}

fn channel(agent: SocketAddr, [ca, cert, key]: &[String; 3]) -> Result<Channel> {
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(ca));
    let tls = tls.identity(Identity::from_pem(cert, key));
    let endpoint = Endpoint::from_shared(format!("https://{agent}"))?.tls_config(tls)?;
    Ok(endpoint.timeout(LIMIT).connect_lazy())
}

/// Asks the agents in turn, and repeats nothing: a change on a connection that lasts as long as the files, and a read
/// that a quorum confirms on a new connection. Returns the number of requests.
async fn ask(pki: &Path, agents: &[SocketAddr], over: &AtomicBool) -> Result<usize> {
    let (mut shown, mut lasting) = (None, Vec::new());
    let mut turn = 0;
    while !over.load(Ordering::Relaxed) {
        let now = files(pki)?;
        if shown.as_ref() != Some(&now) {
            lasting = agents.iter().map(|agent| channel(*agent, &now)).collect::<Result<_>>()?;
        }
        let place = turn % agents.len();
        let (service, pool, request_id) =
            (SHOP.to_owned(), "eu".to_owned(), format!("{:032x}", turn + 1));
        let change = pb::ReportHeadroomRequest { request_id, service, pool, percent: 50, group: 0 };
        let changed = PlanServiceClient::new(lasting[place].clone()).report_headroom(change).await;
        changed.with_context(|| format!("change {turn} at {}", agents[place]))?;
        let read = pb::GetServiceRequest { service: SHOP.to_owned(), ..Default::default() };
        let read =
            RegistryServiceClient::new(channel(agents[place], &now)?).get_service(read).await;
        read.with_context(|| format!("read {turn} at {}", agents[place]))?;
        (shown, turn) = (Some(now), turn + 1);
        tokio::time::sleep(TURN_EVERY).await;
    }
    Ok(2 * turn)
}

/// Waits until every agent shows the certificate in its file, and returns the authorities that the last trusts.
fn await_files(cluster: &Cluster) -> Result<Vec<pb::CertificateInfo>> {
    let mut trusted = Vec::new();
    for place in cluster.running() {
        let serial = CertificateFacts::read(&cluster.certificate(place))?.remove(0).serial;
        trusted = poll::until("the new certificate", LIMIT, || {
            let node = cluster.cluster_as_seen_by(place)?.node.unwrap_or_default();
            ensure!(
                node.certificate.is_some_and(|shown| shown.serial == serial),
                "it shows another"
            );
            Ok(node.authorities)
        })?;
    }
    Ok(trusted)
}

fn rotate(cluster: &Cluster) -> Result<()> {
    let renewed = with_pki(cluster, "ca renew --all -o json")?.json()?;
    ensure!(
        renewed["renewed"].as_array().map(Vec::len) == Some(cluster.nodes().len() + 2),
        "{renewed}"
    );
    let before = await_files(cluster)?;
    with_pki(cluster, "ca rotate begin")?.ok()?;
    is_refused(&with_pki(cluster, "ca rotate drop")?, 3, "reissue comes first")?;
    for step in ["reissue", "drop", "finish"] {
        with_pki(cluster, &format!("ca rotate {step} --timeout 30s"))?.ok()?;
    }
    let after = await_files(cluster)?;
    ensure!(after.len() == 1 && !before.contains(&after[0]), "{before:?} and then {after:?}");
    Ok(())
}

fn rotates(scene: &Scene, times: usize) -> Result<()> {
    let (cluster, over) = (&scene.cluster, AtomicBool::new(false));
    let agents: Vec<SocketAddr> = cluster.nodes().iter().map(|node| node.api()).collect();
    let (client, pki) = (&cluster.client, cluster.pki.as_path());
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| client.run(async || ask(pki, &agents, &over).await));
        let rotated = agents.iter().cycle().take(times).try_for_each(|agent| {
            load::during(client, (agent.ip(), 53).into(), scene.eu.address(), || rotate(cluster))
                .map(drop)
        });
        over.store(true, Ordering::Relaxed);
        let requests = asking.join().expect("the client does not panic")?;
        rotated?;
        println!("{times} rotations, {requests} requests");
        ensure!(requests > 4 * times, "only {requests} requests");
        Ok(())
    })
}

#[test]
fn no_request_fails_while_all_certificates_and_the_authority_rotate_twice() -> Result<()> {
    scenario_in(&["lab"; 3], |scene| rotates(scene, 2))
}

#[test]
fn no_request_fails_in_twenty_rotations_of_five_agents_long() -> Result<()> {
    scenario_in(&["lab"; 5], |scene| rotates(scene, 20))
}
