//! Agents that cannot run for now: they try again by themselves, say why, and their DNS follows the others.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::guide::Guide;
use holdfast_tests::scenario::NAME;
use holdfast_tests::site::issue_expired;
use holdfast_tests::{poll, scenario};
use holdfast_wire::ca::{CertificateRole, Subject};

use crate::bad_input::ca;

const RUNBOOK: Guide = Guide(include_str!("../../../docs/runbooks/certificate-ends.md"));
/// The agent that cannot run.
const HURT: usize = 2;

/// Starts the hurt agent, which says that it tries again.
fn start_in_vain(cluster: &mut Cluster) -> Result<()> {
    let log = cluster.nodes()[HURT].log();
    let read = |log: &Path| std::fs::read_to_string(log);
    let before = read(&log)?.len();
    cluster.start_node(HURT)?;
    poll::until("word that it tries again", LIMIT, || {
        let said = read(&log)?.split_off(before);
        if said.contains("will retry") { Ok(()) } else { bail!("{said}") }
    })
}

fn await_reason(cluster: &Cluster, why: &str) -> Result<()> {
    poll::until("that it is not ready, and why", LIMIT, || {
        let (code, body) = cluster.readiness(HURT)?;
        ensure!(code == 503 && body.contains("is not running and will retry"), "{body}");
        ensure!(body.contains(why), "{body}");
        Ok(())
    })
}

#[test]
fn an_agent_whose_certificate_is_away_comes_back_by_itself() -> Result<()> {
    scenario(|scene| {
        scene.cluster.terminate(HURT)?;
        let certificate = scene.cluster.certificate(HURT);
        let away = certificate.with_extension("away");
        std::fs::rename(&certificate, &away)?;
        start_in_vain(&mut scene.cluster)?;
        scene.cluster.await_answer(&[HURT], NAME, &scene.answer_eu())?;
        await_reason(&scene.cluster, "tls:")?;
        std::fs::rename(&away, &certificate)?;
        scene.cluster.await_ready()
    })
}

/// Gives the hurt agent a certificate that has expired, in place of its own.
fn expire_certificate(cluster: &Cluster) -> Result<()> {
    let node = &cluster.nodes()[HURT];
    let subject = Subject {
        role: CertificateRole::Agent,
        name: node.name.clone(),
        groups: Vec::new(),
        dns_names: Vec::new(),
        addresses: vec![node.address().into()],
    };
    issue_expired(&cluster.pki, &cluster.pki, &subject)
}

/// Gives the hurt agent a new certificate, as the runbook says.
fn renew_by_the_runbook(cluster: &Cluster) -> Result<()> {
    let [_, _, renew] = RUNBOOK.commands("Renew it")?;
    let renew = renew.replace("NAME", &cluster.nodes()[HURT].name);
    ca(&cluster.pki, &renew.split(' ').skip(2).collect::<Vec<_>>())?;
    Ok(())
}

#[test]
fn an_agent_whose_certificate_has_expired_goes_on_with_a_new_one() -> Result<()> {
    scenario(|scene| {
        scene.cluster.terminate(HURT)?;
        expire_certificate(&scene.cluster)?;
        start_in_vain(&mut scene.cluster)?;
        await_reason(&scene.cluster, "expired at")?;
        scene.eu.kill()?;
        scene.cluster.await_answer(&[0, 1], NAME, &scene.answer_us())?;
        // No other agent talks to it, so it answers from its last view.
        scene.cluster.await_answer(&[HURT], NAME, &scene.answer_eu())?;
        renew_by_the_runbook(&scene.cluster)?;
        scene.cluster.await_ready()?;
        scene.await_everywhere(&scene.answer_us())
    })
}

#[test]
fn an_agent_whose_port_is_taken_answers_what_the_others_decide() -> Result<()> {
    scenario(|scene| {
        scene.cluster.kill9(HURT)?;
        scene.eu.kill()?;
        scene.cluster.await_answer(&[0, 1], NAME, &scene.answer_us())?;
        let node = &scene.cluster.nodes()[HURT];
        let api = node.api();
        let squatter = node.host.inside(|| Ok(std::net::TcpListener::bind(api)?))?;
        start_in_vain(&mut scene.cluster)?;
        await_reason(&scene.cluster, "listen.api")?;
        scene.cluster.await_answer(&[HURT], NAME, &scene.answer_us())?;
        // What is decided from here on as well.
        scene.eu.revive()?;
        scene.await_everywhere(&scene.answer_eu())?;
        drop(squatter);
        scene.cluster.await_ready()
    })
}
