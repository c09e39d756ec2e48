//! The guide to letting an agent rejoin, command by command. The agent is removed, and comes back as a new one.

use anyhow::Result;
use holdfast_tests::cluster::Cluster;
use holdfast_tests::guide::Guide;
use holdfast_tests::scenario::scenario_in;

use crate::bad_input::ca;

const GUIDE: Guide = Guide(include_str!("../../../docs/guides/manual-cluster.md"));
/// The address of the agent in the guide.
const ADDRESS: &str = "10.0.0.2";
/// The place of a2, which the guide removes.
const REMOVED: usize = 1;

/// The words of a command after `holdfast`.
fn words(command: &str) -> Vec<&str> {
    command.split(' ').skip(1).collect()
}

/// Runs a command on the client's machine, and answers yes to its question.
fn does(cluster: &Cluster, command: &str) -> Result<()> {
    let words = [&words(command)[..], &["--yes"]].concat();
    cluster.cli(&words)?.ok().map(drop)
}

#[test]
fn an_agent_that_was_removed_rejoins_by_the_guide_and_votes() -> Result<()> {
    scenario_in(&["eu"; 3], |scene| {
        let address = scene.cluster.nodes()[REMOVED].address().to_string();
        let commands: [String; 4] = GUIDE.commands("Rejoin under a new name")?;
        let [remove, certify, add, promote] =
            commands.map(|command| command.replace(ADDRESS, &address));
        scene.cluster.terminate(REMOVED)?;
        scene.cluster.leader()?;
        does(&scene.cluster, &remove)?;
        let back = scene.cluster.configure_anew(REMOVED)?;
        ca(&scene.cluster.pki, &words(&certify)[1..])?;
        scene.cluster.start_node(back)?;
        does(&scene.cluster, &add)?;
        scene.cluster.await_ready_of(back)?;
        does(&scene.cluster, &promote)?;

        // Without the new vote, or with the old one still counted, there is no quorum.
        scene.cluster.kill9(2)?;
        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())
    })
}
