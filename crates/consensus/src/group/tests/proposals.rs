//! What a proposer is told: the first answer, that nothing happened, or that nobody knows.

use holdfast_watch::WatchExt as _;

use super::*;

/// The end of a member's log. Its status shows that only after a pause.
fn last_index(group: &Group) -> u64 {
    group.0.log.as_ref().expect("it has a log").last_index()
}

#[tokio::test(start_paused = true)]
async fn a_replay_after_a_leader_change_gets_the_first_answer() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    let outcome = cluster.declare(first, 7).await;
    cluster.kill(first);
    let second = cluster.leader_among(&others(first)).await;
    assert_ne!(first, second);
    for at in others(first) {
        assert_eq!(cluster.declare(at, 7).await, outcome, "asked at agent {at}");
    }
    assert_eq!(cluster.view(second).zones.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_appends_no_proposal_until_its_warm_up_has_started() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    cluster.net.delay(Duration::from_millis(20));
    cluster.kill(first);
    let leads = |id: &u64| {
        let proposer = cluster.group(*id).proposer().expect("it runs");
        proposer.roles.read(|roles| roles.state) == openraft::ServerState::Leader
    };
    let second = loop {
        match others(first).into_iter().find(leads) {
            Some(second) => break second,
            None => tokio::time::sleep(Duration::from_millis(1)).await,
        }
    };
    let mut refused = 0;
    while cluster.view(second).term.is_none_or(|(_, leader)| leader != AgentId(second)) {
        match propose(&cluster, second, Duration::from_millis(1)).await {
            Err(ProposeError::NoLeader(_) | ProposeError::NoQuorum(_)) => refused += 1,
            other => panic!("it may be in the log: {other:?}"),
        }
    }
    assert!(refused > 0);
    propose(&cluster, second, Duration::from_secs(1)).await.expect("is committed");
}

#[tokio::test(start_paused = true)]
async fn who_misses_the_leader_says_that_nothing_happened() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let cut_off = others(leader)[0];
    cluster.net.isolate_silently(&[cut_off]);
    cluster.wait_status(cut_off, |status| !status.quorum_ok).await;
    for patience in [Duration::from_millis(300), Duration::from_secs(4)] {
        let begun = Instant::now();
        let refused = propose(&cluster, cut_off, patience).await;
        assert!(matches!(refused, Err(ProposeError::NoLeader(_))), "{refused:?}");
        assert!(begun.elapsed() <= patience, "it is told in time");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_misses_its_quorum_says_that_nothing_happened() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let last = last_index(cluster.group(leader));
    cluster.net.isolate_silently(&[leader]);
    cluster.wait_status(leader, |status| !status.quorum_ok).await;
    let refused = propose(&cluster, leader, Duration::from_secs(4)).await;
    assert!(matches!(refused, Err(ProposeError::NoQuorum(_))), "{refused:?}");
    assert_eq!(last_index(cluster.group(leader)), last, "nothing is left in its log");
}

#[tokio::test(start_paused = true)]
async fn what_a_silent_leader_was_asked_for_goes_to_the_next_one() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.net.isolate_silently(&[leader]);
    for at in others(leader) {
        let outcome = propose(&cluster, at, Duration::from_secs(5)).await;
        assert!(outcome.is_ok(), "asked at agent {at}: {outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn what_may_have_been_committed_stays_unknown_whatever_the_next_leader_says() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for other in others(leader) {
        cluster.nodes[&other].audit.refuse(Some("the audit disk is full"));
    }
    cluster.net.isolate_silently(&[leader]);
    let unknown = propose(&cluster, others(leader)[0], Duration::from_secs(5)).await;
    assert!(matches!(unknown, Err(ProposeError::Unknown(_))), "{unknown:?}");
}

#[tokio::test(start_paused = true)]
async fn what_a_leader_had_in_its_log_when_it_stopped_stays_unknown() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let stop = cluster.stop_with_more_in_its_log(leader);
    let (unknown, ()) = tokio::join!(propose(&cluster, leader, Duration::from_secs(5)), stop);
    assert!(matches!(unknown, Err(ProposeError::Unknown(_))), "{unknown:?}");
    let next = cluster.leader_among(&others(leader)).await;
    assert!(cluster.view(next).zones.contains_key(&zone_name(77)), "it was committed");
}

#[tokio::test(start_paused = true)]
async fn an_audit_that_does_not_keep_up_refuses_changes_only() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.nodes[&leader].audit.refuse(Some("the audit disk is full"));
    let at = others(leader)[0];
    let refused = cluster.group(at).propose(Some(RequestId(1)), person(), declaration(1)).await;
    assert_eq!(refused, Err(ProposeError::AuditRefused("the audit disk is full".to_owned())));
    let time = cluster.group(leader).propose(None, Actor::system(), Command::AdvanceTime).await;
    assert!(time.is_ok(), "{time:?}");
    cluster.nodes[&leader].audit.refuse(None);
    cluster.declare(at, 1).await;
}

/// Members of two versions: what the older ones do not know never comes to the log.
#[tokio::test(start_paused = true)]
async fn a_command_of_newer_rules_waits_until_they_are_in_force() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let change = SettingsChange { upgrade_after: Some(Duration::ZERO), ..Default::default() };
    let newer = Command::ChangeSettings(change);
    for id in [leader, others(leader)[0]] {
        let group = cluster.group(id);
        let before = last_index(group);
        let refused = group.propose(None, person(), newer.clone()).await;
        assert_eq!(refused, Err(ProposeError::Gated { needed: 2, in_force: 1 }));
        assert_eq!(last_index(group), before);
    }
    let follower = cluster.group(others(leader)[0]);
    let raise = Command::RaiseLogicVersion { version: 2 };
    for command in [raise, newer] {
        let outcome = follower.propose(None, person(), command).await.expect("it is agreed on");
        assert!(outcome.result.is_ok(), "{outcome:?}");
    }
}

/// It could not be sent to the other members, and would hold up every later command.
#[tokio::test(start_paused = true)]
async fn a_command_that_fits_into_no_message_never_comes_to_the_log() {
    let cluster = Cluster::formed(3).await;
    let group = cluster.group(cluster.leader().await);
    let before = last_index(group);
    let reason = "x".repeat(holdfast_wire::peer::MAX_MESSAGE_BYTES);
    let command = Command::Pause { reason, lasting: Duration::from_secs(60) };
    let refused = group.propose(None, person(), command).await;
    let Err(ProposeError::Invalid(why)) = refused else { panic!("{refused:?}") };
    assert!(why.ends_with("the limit for a command is 16711680"), "{why}");
    assert_eq!(last_index(group), before);
}
