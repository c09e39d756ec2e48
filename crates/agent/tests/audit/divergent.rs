//! An agent whose audit chain differs from that of most others: its group stops, and its last view stays.

use holdfast_watch::WatchExt as _;

use crate::cluster::Member;
use crate::{NEVER, serves, serving, version};

#[tokio::test(start_paused = true)]
async fn an_agent_whose_audit_chain_diverges_stops_its_group_and_keeps_its_view() {
    let cluster = serving(NEVER).await;
    let leader = cluster.leader().expect("somebody leads").id;
    let hurt = cluster.members.iter().find(|member| member.id != leader).expect("two follow");
    let halted = |member: &Member| member.agent.group.status().read(|status| status.halted.clone());
    cluster.mislead(hurt.id);
    cluster.until("its group stops", |_| halted(hurt).is_some()).await;
    let why = halted(hurt).expect("it has stopped");
    assert!(why.contains("have a different audit chain"), "{why}");
    assert!(serves(hurt, 0), "it answers from its last view");

    cluster.change(&version(1)).await;
    for member in cluster.members.iter().filter(|member| member.id != hurt.id) {
        assert_eq!(halted(member), None, "agent {}", member.id);
    }
}
