//! Upgrades under the real StatefulSet, disruption and Job controllers. The test acts as the kubelet.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use holdfast_tests::kubernetes::{Kubernetes, LIMIT};
use holdfast_tests::lab::Lab;
use holdfast_tests::poll;
use holdfast_tests::process::Process;

const CONTROLLERS: &str = "statefulset,disruption,job,serviceaccount,clusterrole-aggregation";

fn shell(k8s: &Kubernetes<'_>, script: &str) -> Result<String> {
    k8s.does(&format!(". \"$SOURCES/tests/fixtures/chart.sh\"\n{script}"))
}

/// Runs a script, and waits until the pods have these image tags.
fn leads_to(k8s: &Kubernetes<'_>, script: &str, tags: &str) -> Result<()> {
    shell(k8s, script)?;
    poll::until_equal(script, LIMIT, &tags.to_owned(), || shell(k8s, "tags"))
}

/// Waits until the rollout's last line gives this reason.
fn waits_because(rollout: &Process, reason: &str) -> Result<()> {
    poll::until(reason, LIMIT, || {
        let log = rollout.said();
        ensure!(log.lines().last().is_some_and(|line| line.contains(reason)), "{log}");
        Ok(())
    })
}

/// Serves an agent's `/readyz` while the file `N/readyz` exists.
fn serve_readiness(k8s: &Kubernetes<'_>, ordinal: u8) -> Result<Process> {
    let dir = k8s.reader.dir.join(ordinal.to_string());
    std::fs::create_dir(&dir)?;
    std::fs::write(dir.join("readyz"), "")?;
    let mut server = k8s.reader.host.command("python3");
    server.args(["-m", "http.server", "--bind", &format!("127.0.1.1{ordinal}"), "7480"]);
    Process::start("readyz", server.current_dir(&dir), &dir.join("log"))
}

fn a_failed_check_changes_nothing(k8s: &Kubernetes<'_>) -> Result<()> {
    let state = "kubectl get configmap,statefulset -o jsonpath='{..data}{..generation}'";
    let before = shell(k8s, state)?;
    shell(k8s, "finish holdfast-check Failed & ! upgrade --set agents.config.probe.typo=1")?;
    assert_eq!(shell(k8s, state)?, before);
    Ok(())
}

fn helm_alone_changes_no_agent(k8s: &Kubernetes<'_>) -> Result<()> {
    let config = "kubectl get configmap holdfast -o jsonpath={.data}";
    let before = shell(k8s, config)?;
    shell(k8s, "report 0 False; upgrade --no-hooks --set image.tag=b,agents.config.dns.threads=2")?;
    leads_to(k8s, "sleep 3; report 0 True", "a a a")?;
    assert_eq!(shell(k8s, config)?, before);
    Ok(())
}

fn an_interrupted_rollout_leaves_the_old_template(k8s: &Kubernetes<'_>) -> Result<()> {
    // A second disruption budget makes Kubernetes refuse the eviction.
    shell(k8s, "kubectl create pdb all --min-available=3 --selector=app.kubernetes.io/name")?;
    let mut rollout = k8s.start_rollout()?;
    waits_because(&rollout, "cannot restart holdfast-2")?;
    rollout.kill9()?;
    shell(k8s, "upgrade --no-hooks --set agents.rollout.wait=3s")?;
    ensure!(!k8s.start_rollout()?.ended(LIMIT)?.success());
    leads_to(k8s, "kubectl delete pdb/all pod/holdfast-1", "a a a")?;
    shell(k8s, "report 1 True; upgrade --no-hooks --set agents.rollout.wait=15m").map(drop)
}

fn failures_pause_the_rollout(k8s: &Kubernetes<'_>) -> Result<()> {
    let mut rollout = k8s.start_rollout()?;
    waits_because(&rollout, "holdfast-2 is not running")?;
    leads_to(k8s, "kubectl delete pod holdfast-0", "a a b")?;
    // Its node dies, which Kubernetes has not noticed yet.
    shell(k8s, "rm 0/readyz; report 0 True")?;
    waits_because(&rollout, "holdfast-0 fails /readyz")?;
    leads_to(k8s, "report 2 True", "b a b")?;
    shell(k8s, "touch 0/readyz; report 0 False")?;
    waits_because(&rollout, "holdfast-0 is not ready")?;
    leads_to(k8s, "sleep 2", "b a b")?;
    leads_to(k8s, "report 0 True", "b b b")?;
    shell(k8s, "report 1 True")?;
    ensure!(rollout.ended(LIMIT)?.success(), "{}", rollout.said());
    leads_to(k8s, "kubectl delete pod holdfast-1", "b b b")?;
    shell(k8s, "report 1 True").map(drop)
}

fn a_broken_image_costs_one_agent_until_the_rollback(k8s: &Kubernetes<'_>) -> Result<()> {
    shell(k8s, "upgrade --no-hooks --wait --set image.tag=c,agents.rollout.wait=8s")?;
    let mut rollout = k8s.start_rollout()?;
    ensure!(!rollout.ended(LIMIT)?.success());
    waits_because(&rollout, "the rollout stopped: holdfast-2 is not running")?;
    leads_to(k8s, "finish holdfast-rollout Succeeded & owner rollback holdfast", "b b c")?;
    let mut rollout = k8s.start_rollout()?;
    leads_to(k8s, "true", "b b b")?;
    shell(k8s, "report 2 True")?;
    ensure!(rollout.ended(LIMIT)?.success(), "{}", rollout.said());
    Ok(())
}

fn an_upgrade_repairs_agents_that_all_crash(k8s: &Kubernetes<'_>) -> Result<()> {
    shell(k8s, "for n in 0 1 2; do report $n False waiting; done")?;
    let _rollout = k8s.start_rollout()?;
    let upgrade =
        "upgrade --no-hooks --set image.tag=d -f $SOURCES/tests/fixtures/chart-listeners.yaml";
    leads_to(k8s, upgrade, "b b d")?;
    leads_to(k8s, "report 2 False", "b d d")?;
    leads_to(k8s, "report 1 True", "d d d")
}

fn upgrade_the_released_chart(server_side: bool) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut lab = Lab::new()?;
    let k8s = Kubernetes::start(&mut lab, ("eu", Ipv4Addr::new(10, 77, 0, 201)), dir.path())?;
    let _agents = (0..3).map(|n| serve_readiness(&k8s, n)).collect::<Result<Vec<_>>>()?;
    k8s.await_ready()?;
    let _manager = k8s.start_manager(CONTROLLERS)?;
    k8s.does("kubectl create rolebinding owner --clusterrole=admin --user=owner")?;
    k8s.until("kubectl auth can-i get statefulsets --as=owner", "yes")?;
    let install = format!(
        "owner install holdfast $SOURCES/tests/released/9d7a6a0d/chart.tgz --server-side={server_side} \
         -f $SOURCES/tests/fixtures/chart-agents.yaml --set image.tag=a"
    );
    leads_to(&k8s, &install, "a a a")?;
    shell(&k8s, "for n in 0 1 2; do report $n True; done")?;

    a_failed_check_changes_nothing(&k8s)?;
    helm_alone_changes_no_agent(&k8s)?;
    an_interrupted_rollout_leaves_the_old_template(&k8s)?;
    failures_pause_the_rollout(&k8s)?;
    a_broken_image_costs_one_agent_until_the_rollback(&k8s)?;
    an_upgrade_repairs_agents_that_all_crash(&k8s)?;

    let refusal = shell(&k8s, "kubectl scale statefulset holdfast --replicas=5; ! upgrade 2>&1")?;
    ensure!(refusal.contains("stopping 2 of 5 agents"), "{refusal}");
    Ok(())
}

#[test]
fn upgrades_keep_the_quorum_with_server_side_apply() -> Result<()> {
    upgrade_the_released_chart(true)
}

#[test]
fn upgrades_keep_the_quorum_with_client_side_patches() -> Result<()> {
    upgrade_the_released_chart(false)
}
