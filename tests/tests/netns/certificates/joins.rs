//! A token works once: against two machines at once, over a change of leader, and not after its end.

use std::path::Path;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::{Cluster, LIMIT};
use holdfast_tests::poll;
use holdfast_tests::process::Output;
use holdfast_tests::scenario::bare_scenario;

use super::{is_refused, with_pki};

/// Makes a token for `a4`, and returns it.
fn token(cluster: &Cluster, dir: &Path, lasting: &str) -> Result<String> {
    let line = "cluster token --name a4 --region lab --peer 10.77.0.4:7443 --api 10.77.0.4:7444";
    let token = with_pki(cluster, &format!("{line} --for {lasting}"))?.ok()?;
    std::fs::write(dir.join("token"), format!("\u{feff}{}\r\n", token.trim()))?;
    Ok(token.trim().to_owned())
}

/// Joins at an agent, as the machine whose files are in the folder `machine`.
fn join(cluster: &Cluster, place: usize, dir: &Path, machine: &str) -> Result<Output> {
    let (agent, dir) = (cluster.nodes()[place].api(), dir.display());
    let line = format!(
        "agent join {agent} --token-file {dir}/token --dir {dir}/{machine} --data-dir {dir}/{machine}/data --timeout 30s"
    );
    cluster.cli(&line.split(' ').collect::<Vec<_>>())
}

fn one_of_two_wins(cluster: &Cluster, dir: &Path) -> Result<()> {
    let (one, two) = std::thread::scope(|scope| {
        let one = scope.spawn(|| join(cluster, 0, dir, "one"));
        let two = join(cluster, 1, dir, "two");
        (one.join().expect("it does not panic"), two)
    });
    let (one, two) = (one?, two?);
    let ((won, winner), (lost, loser)) =
        if one.code == 0 { ((one, "one"), (two, "two")) } else { ((two, "two"), (one, "one")) };
    won.ok()?;
    is_refused(&lost, 5, "another machine has used the token")?;
    ensure!(dir.join(loser).read_dir()?.next().is_none(), "the loser has files");
    let key = |file: &Path| std::fs::read_to_string(file).map(|text| text.trim().to_owned());
    ensure!(
        key(&dir.join(winner).join("seal.key"))? == key(&cluster.pki.join("seal.key"))?,
        "other keys"
    );
    Ok(())
}

#[test]
fn a_token_works_once_and_a_join_that_died_is_finished() -> Result<()> {
    bare_scenario(|scene| {
        let dir = scene.dir().to_owned();
        let first = token(&scene.cluster, &dir, "1h")?;
        one_of_two_wins(&scene.cluster, &dir)?;

        token(&scene.cluster, &dir, "1s")?;
        poll::until("the revocation and the end of the token", LIMIT, || {
            let revoked =
                scene.cluster.cli(&["audit", "search", "--kind", "certificate.revoked"])?.ok()?;
            ensure!(revoked.contains("agent a4"), "the winner keeps a certificate: {revoked}");
            let ended = scene.cluster.cli(&["audit", "search", "--kind", "join.ended"])?.ok()?;
            ensure!(ended.contains("expired"), "{ended}");
            Ok(())
        })?;
        is_refused(&join(&scene.cluster, 0, &dir, "late")?, 5, "no such token")?;

        let last = token(&scene.cluster, &dir, "1h")?;
        let (leader, obstacle) = (scene.cluster.leader()?, dir.join("slow/a4.key"));
        std::fs::create_dir(dir.join("slow"))?;
        std::fs::write(&obstacle, "another key")?;
        is_refused(&join(&scene.cluster, leader, &dir, "slow")?, 1, "a4.key exists")?;
        scene.cluster.kill9(leader)?;
        let other = (leader + 1) % 3;
        is_refused(&join(&scene.cluster, other, &dir, "thief")?, 5, "another machine")?;
        std::fs::remove_file(obstacle)?;
        join(&scene.cluster, other, &dir, "slow")?.ok()?;

        for node in scene.cluster.nodes() {
            let log = std::fs::read_to_string(node.log())?;
            ensure!(
                ![&first, &last].iter().any(|token| log.contains(&token[50..70])),
                "a token is logged"
            );
        }
        Ok(())
    })
}
