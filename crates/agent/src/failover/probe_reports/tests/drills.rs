//! What the phase `seen` of a drill waits for.

use holdfast_failover::propagation::QueryType;
use holdfast_types::spec::Zone;
use holdfast_wire::lookup::Lookup;

use super::*;
use crate::context::peers::Peers;
use crate::failover::convergence::PropagationSource as _;
use crate::failover::propagation_monitor::PropagationMonitor;

#[tokio::test(start_paused = true)]
async fn an_absent_agent_is_reported_and_not_waited_for() {
    let cluster = Cluster::start().await;
    let (absent, _) = cluster.followers();
    cluster.net.cut(absent);
    cluster.until(|view| view.agents[&absent].heard.is_none()).await;

    let group = cluster.agents[&cluster.leader].group.clone();
    let wire = Arc::new(Way(cluster.net.clone()));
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
