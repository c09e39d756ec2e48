//! What the phase `seen` of a drill waits for.

use holdfast_failover::propagation::QueryType;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_state::State;
use holdfast_state::recovery::drill::{DrillChange, DrillOutcome, DrillRun, DrillStage};
use holdfast_types::spec::{ObserverSelection, Zone};
use holdfast_watch::WatchExt as _;
use holdfast_wire::lookup::Lookup;
use serde_json::json;

use super::*;
use crate::context::peers::Peers;
use crate::failover::convergence::PropagationSource as _;
use crate::failover::propagation_monitor::PropagationMonitor;

#[tokio::test(start_paused = true)]
async fn an_absent_agent_is_reported_and_not_waited_for() {
    let cluster = Cluster::start().await;
    let (absent, _) = cluster.followers();
    cluster.net.disconnect(absent);
    cluster.until(|view| view.agents[&absent].heard.is_none()).await;

    let group = cluster.agents[&cluster.leader].group.clone();
    let wire = cluster.wire();
    let peers = Peers::new("c".to_owned(), cluster.leader, group.clone(), wire);
    let monitor = PropagationMonitor::new(&config(cluster.leader.0), group, peers);
    let zone = Zone { name_servers: Vec::new(), ..zone() };
    let lookup = Lookup {
        name: service().dns.name,
        asked: QueryType::A,
        zone: zone.name.clone(),
        targets: Vec::new(),
        parent: false,
    };
    let start = Instant::now();
    let results = monitor.sample(lookup, &zone).await;
    assert_eq!(results.silent, [format!("a{}", absent.0)]);
    assert_eq!(start.elapsed(), Duration::ZERO);
}

/// A service with a standby and rare probes. It is external, so a drill sends no DNS queries.
fn with_standby() -> Service {
    let mut service = probed(1);
    service.pools.push(pool("us", 2, "e2", "192.0.2.2"));
    service.checks[0].interval = Duration::from_secs(20);
    service.dns.external = true;
    service
}

async fn start_drill(cluster: &Cluster, service: Service) {
    let spec =
        json!({ "services": ["shop"], "fault": { "pool": "eu" }, "duration": "5m", "hold": "5s" });
    let spec = ResourceSpec::read(ResourceKind::Drill, spec).expect("valid");
    let resource = Resource { name: "lose".parse().expect("valid"), spec };
    let start = DrillChange::Start { drill: resource.name.clone(), reason: String::new() };
    cluster.until(|view| view.answers.logic_version == State::LOGIC_VERSION).await;
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    cluster.change(Command::ApplyResource { resource, if_revision: None }).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    cluster.change(Command::ChangeDrill(start)).await;
}

/// Waits until the drill has reached or passed a stage.
async fn until_stage(cluster: &Cluster, stage: DrillStage) -> Arc<DrillRun> {
    let reached = |view: &View| view.drills.runs.values().find(|run| run.stage >= stage).cloned();
    cluster.until(|view| reached(view).is_some()).await;
    reached(&cluster.agents[&cluster.leader].group.view().current()).expect("it was waited for")
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_working_standby_is_seen_at_once_whether_or_not_the_leader_observes_it() {
    for leader_observes in [true, false] {
        let cluster = Cluster::start().await;
        let observers =
            cluster.agents.keys().filter(|id| leader_observes || **id != cluster.leader);
        let agents = observers.map(|id| config(id.0).node.name).collect();
        let mut service = with_standby();
        service.quorum.observers =
            Some(Box::new(ObserverSelection { agents, ..Default::default() }));
        start_drill(&cluster, service).await;
        let run = until_stage(&cluster, DrillStage::Reverting).await;
        assert_eq!(run.outcome, DrillOutcome::Succeeded, "{}", run.note);
        let (seen, switched) = run.times.seen_at.zip(run.times.switched_at).expect("it recovered");
        assert!(seen.since(switched) < Duration::from_millis(500), "{:?}", run.times);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_standby_that_fails_at_the_switch_is_never_seen() {
    let cluster = Cluster::start().await;
    start_drill(&cluster, with_standby()).await;
    until_stage(&cluster, DrillStage::Propagating).await;
    cluster.faults.refuses.store(true, Ordering::SeqCst);
    let run = until_stage(&cluster, DrillStage::Reverting).await;
    assert_eq!((run.outcome, run.times.seen_at), (DrillOutcome::Interrupted, None));
    assert_eq!(run.note, "endpoint e2 of shop has really failed");
}
