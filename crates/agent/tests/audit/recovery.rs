//! A forced recovery of an agent that keeps running.

use std::time::Duration;

use holdfast_consensus::RecoveryOrder;
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::spec::Exclusive;
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use crate::{NEVER, address, serving, shop};

const LEASE: Duration = Duration::from_secs(30);

/// The lost majority may have completed the withdrawal, and given a lease to another writer.
#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn an_open_withdrawal_waits_a_whole_lease_after_the_recovery() {
    for was_leader in [true, false] {
        let cluster = serving(NEVER).await;
        let mut service = shop(1);
        service.failover.exclusive =
            Some(Exclusive { lease: LEASE, guarded: true, fence: None, switchover: None });
        cluster.change(&Command::ApplyService { service, if_revision: None }).await;
        let survivor =
            cluster.members.iter().find(|one| one.leads() == was_leader).expect("three run");
        let group = &survivor.agent.group;
        let is_withdrawn = || {
            group.view().current().authorizations.values().any(|grant| grant.withdrawal.is_some())
        };
        cluster.endpoints.refuse(address(0));
        cluster.until("the withdrawal", |_| is_withdrawn()).await;
        for lost in cluster.members.iter().filter(|one| one.id != survivor.id) {
            cluster.vanish(lost.id);
        }
        sleep(LEASE).await;

        let actor = Actor::new(ActorKind::Person, "ada");
        let order =
            RecoveryOrder { request_id: None, actor, reason: String::new(), lose_more: false };
        group.recover_alone(order).await.expect("it is alone");
        sleep(LEASE).await;
        assert!(survivor.leads() && is_withdrawn(), "was leader: {was_leader}");
        cluster.until("the next grant", |_| !is_withdrawn()).await;
    }
}
