//! Credentials that were issued offline alert before they expire, and are revoked without a file.

use anyhow::{Result, ensure};
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::{poll, scenario};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;

use super::revocations::await_refusal_of_ada;
use super::{is_refused, with_pki};

fn cli(cluster: &Cluster, line: &str) -> Result<String> {
    cluster.cli(&line.split(' ').collect::<Vec<_>>())?.ok()
}

fn connect_as_ada(cluster: &Cluster, place: usize) -> Result<()> {
    let endpoint = cluster.endpoint(place, "ada")?;
    cluster.client.run(async || {
        let mut client = ClusterServiceClient::new(endpoint.connect().await?);
        client.get_cluster(pb::GetClusterRequest::default()).await?;
        Ok(())
    })
}

fn await_reports(cluster: &Cluster, expected: bool) -> Result<()> {
    for command in ["alert list", "doctor --quick"] {
        poll::until(command, LIMIT, || {
            let output = cli(cluster, command)?;
            for credential in ["certificate of workload:ada", "API token nightly"] {
                ensure!(output.contains(credential) == expected, "{output}");
            }
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn credentials_alert_until_they_are_replaced_and_are_revoked_by_name() -> Result<()> {
    scenario(|scene| {
        let cluster = &scene.cluster;
        let follower = (cluster.leader()? + 1) % 3;
        with_pki(cluster, "ca issue workload ada --days 1")?.ok()?;
        let unseen =
            cluster.cli(&["ca", "revoke", "--name", "ada", "--reason", "lost", "--yes"])?;
        is_refused(&unseen, 1, "add the role")?;
        connect_as_ada(cluster, follower)?;
        cli(cluster, "token create nightly --allow read --for 2d")?;
        await_reports(cluster, true)?;

        with_pki(cluster, "ca renew ada --days 365")?.ok()?;
        connect_as_ada(cluster, follower)?;
        cli(cluster, "token create nightly --allow read --for 90d")?;
        await_reports(cluster, false)?;
        ensure!(cli(cluster, "token revoke --name nightly")?.matches("is revoked").count() == 2);

        // The only agent that saw ada is gone, and no agent has seen the newest certificate.
        scene.cluster.kill9(follower)?;
        let cluster = &scene.cluster;
        let leader = cluster.leader()?;
        with_pki(cluster, "ca renew ada")?.ok()?;
        cli(cluster, "ca revoke --name ada --reason lost --yes")?;
        await_refusal_of_ada(cluster, leader)?;
        with_pki(cluster, "ca renew ada")?.ok()?;
        connect_as_ada(cluster, leader)
    })
}
