//! How the leader stores the heartbeats of periodic jobs.

use holdfast_state::State;
use holdfast_types::spec::{Check, CheckEffect, HeartbeatCheck};
use holdfast_watch::WatchExt as _;

use super::*;

/// Returns the verdict of the check `backup`, and the time of its stored heartbeat.
fn backup(view: &View) -> Option<(Verdict, u32)> {
    let endpoint = view.services.get(&target().service)?.endpoints.first()?;
    let check = endpoint.checks.iter().find(|it| it.check.as_str() == "backup")?;
    Some((check.verdict, check.reported_at_secs))
}

#[tokio::test(start_paused = true)]
async fn an_acknowledged_heartbeat_of_a_job_survives_the_leader() {
    let mut cluster = Cluster::start().await;
    let job = Target { check: "backup".parse().expect("valid"), ..target() };
    let kind = CheckKind::Heartbeat(HeartbeatCheck { ttl: Duration::from_secs(8 * 86_400) });
    let mut service = service();
    service
        .checks
        .push(Check { effect: CheckEffect::Advisory, ..Check::new(job.check.clone(), kind) });
    cluster.until(|view| view.answers.logic_version == State::LOGIC_VERSION).await;
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    cluster.until(|view| backup(view) == Some((Verdict::Down, 0))).await;

    let (follower, _) = cluster.followers();
    let heartbeats = cluster.agents[&follower].heartbeats.clone();
    heartbeats.beat(vec![job.clone()]).await.expect("it is stored");
    let lost = std::mem::replace(&mut cluster.leader, follower);
    cluster.net.disconnect(lost);
    cluster.until(|view| view.term.is_some_and(|(_, leader)| leader != lost)).await;
    let views = cluster.agents[&follower].group.view();
    let stored = backup(&views.current());
    assert!(matches!(stored, Some((Verdict::Up, 1..))), "{stored:?}");

    // Neither a repetition within a minute nor a report of failure is written.
    for is_failing in [false, true] {
        heartbeats.report(vec![job.clone()], is_failing).await.expect("it is accepted");
        tokio::time::sleep(BEAT_TTL).await;
        assert_eq!(backup(&views.current()), stored);
    }
}
