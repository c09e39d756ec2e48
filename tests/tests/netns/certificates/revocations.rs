//! Revoked certificates are refused: on open streams, among agents, and after a restart without a quorum.

use anyhow::{Result, ensure};
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::scenario::NAME;
use holdfast_tests::{Scene, poll, scenario};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;

use super::{is_refused, with_pki};

pub(super) fn await_refusal_of_ada(cluster: &Cluster, place: usize) -> Result<()> {
    poll::until("that ada is refused", LIMIT, || {
        let endpoint = cluster.endpoint(place, "ada")?;
        let said = cluster.client.run(async || {
            let mut client = ClusterServiceClient::new(endpoint.connect().await?);
            Ok(client.get_cluster(pb::GetClusterRequest::default()).await.map(drop))
        })?;
        ensure!(
            said.as_ref().is_err_and(|status| status.message().contains("is revoked")),
            "{said:?}"
        );
        Ok(())
    })
}

fn a_stream_ends(cluster: &Cluster) -> Result<()> {
    with_pki(cluster, "ca issue user ada")?.ok()?;
    let endpoint = cluster.endpoint(1, "ada")?;
    let revoke = format!("ca revoke {} --reason lost --yes", cluster.pki.join("ada.pem").display());
    cluster.client.run(async || {
        let mut client = RegistryServiceClient::new(endpoint.connect().await?);
        let mut stream =
            client.watch_services(pb::WatchServicesRequest::default()).await?.into_inner();
        ensure!(stream.message().await?.is_some(), "the stream is open");
        with_pki(cluster, &revoke)?.ok()?;
        let end = async { while let Ok(Some(_)) = stream.message().await {} };
        ensure!(tokio::time::timeout(LIMIT, end).await.is_ok(), "the stream goes on");
        Ok(())
    })?;
    cluster.running().into_iter().try_for_each(|place| await_refusal_of_ada(cluster, place))?;
    cluster.await_audited(&["--kind", "certificate.revoked"], &["user ada", "lost"])?;
    let listed = with_pki(cluster, "ca list")?.ok()?;
    ensure!(
        listed.lines().any(|line| line.contains("user ada") && line.contains("revoked")),
        "{listed}"
    );
    Ok(())
}

/// The leader's certificate is revoked: the others go on without it, until it has a new one.
fn a_leader_is_cut_off(scene: &mut Scene) -> Result<()> {
    let leader = scene.cluster.leader()?;
    let others: Vec<usize> = (0..3).filter(|place| *place != leader).collect();
    let revoke = |place: usize| format!("ca revoke --name a{} --reason stolen --yes", place + 1);
    with_pki(&scene.cluster, &revoke(leader))?.ok()?;
    scene.cluster.leader_among(&others)?;
    is_refused(&with_pki(&scene.cluster, &revoke(others[0]))?, 3, "leave 1 of 3 voters")?;
    scene.eu.kill()?;
    scene.cluster.await_answer(&others, NAME, &scene.answer_us())?;
    ensure!(scene.cluster.ask(leader, NAME)? == scene.answer_eu(), "somebody has told it");
    with_pki(&scene.cluster, &format!("ca renew a{}", leader + 1))?.ok()?;
    scene.await_everywhere(&scene.answer_us())
}

#[test]
fn a_revoked_certificate_is_refused_everywhere_and_for_good() -> Result<()> {
    scenario(|scene| {
        let cluster = &scene.cluster;
        is_refused(&with_pki(cluster, "ca revoke --name op --reason r --yes")?, 3, "--own")?;
        let two = "ca revoke --name a1 --name a2 --reason r --yes";
        is_refused(&with_pki(cluster, two)?, 3, "leave 1 of 3 voters")?;
        a_stream_ends(cluster)?;
        a_leader_is_cut_off(scene)?;
        (0..3).try_for_each(|place| scene.cluster.kill9(place))?;
        scene.cluster.start_node(2)?;
        await_refusal_of_ada(&scene.cluster, 2)
    })
}
