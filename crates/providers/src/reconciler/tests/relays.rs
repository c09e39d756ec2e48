//! A leader whose own route to the provider fails.

use async_trait::async_trait;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;

use super::*;
use crate::relay::{RelayError, Relays, Router, serve_relayed_request};

/// The provider as each agent finds it. The first agent leads.
struct Agents([Memory; 3]);

#[async_trait]
impl Relays for Agents {
    fn agents(&self) -> Vec<AgentId> {
        vec![AgentId(1), AgentId(2)]
    }

    async fn send(&self, agent: AgentId, request: Vec<u8>) -> Result<Vec<u8>, RelayError> {
        Ok(serve_relayed_request(&self.0[agent.0 as usize], &request).await.expect("well-formed"))
    }
}

fn broken(fault: Fault) -> Memory {
    let memory = Memory::default();
    memory.lock().read_faults.extend([fault; 1000]);
    memory.lock().write_faults.extend([fault; 1000]);
    memory
}

/// Replaces a leader by one that fails `shop` over, and returns that with its route.
fn elect(former: Leader, agents: [Memory; 3]) -> (Leader, watch::Receiver<Option<AgentId>>) {
    let mut first = former.desired.current();
    decide(&mut first, "shop", US);
    let (desired, follows) = watch::channel(first);
    let (reports, status) = watch::channel(Status::default());
    let (route, relay) = watch::channel(None);
    let task = tokio::spawn(async move {
        let agents = Agents(agents);
        let router = Router::new(&agents.0[0], &agents, &route);
        router.reconcile(&spec(&json!({})), "prod", follows, &reports).await.expect("it runs");
    });
    (Leader { desired, status, task }, relay)
}

#[tokio::test(start_paused = true)]
async fn each_provider_is_written_through_the_agent_that_reaches_it() {
    for (fault, able) in [(Fault::Never, 1), (Fault::Never, 2), (Fault::Error, 2)] {
        let (memory, former) = shop().await;
        let agents = [0, 1, 2].map(|id| if id == able { memory.clone() } else { broken(fault) });
        let (leader, relay) = elect(former, agents);
        assert!(time_until(&memory, "shop", US).await < Duration::from_secs(10));
        pass(600).await;
        assert_eq!((relay.current(), leader.status().behind_since), (Some(AgentId(able)), None));
    }
}

#[tokio::test(start_paused = true)]
async fn agents_that_may_read_but_not_write_are_passed_over() {
    for fault in [Fault::None, Fault::Error, Fault::Never] {
        let (memory, former) = shop().await;
        let read_only = Memory::default();
        read_only.lock().records = memory.lock().records.clone();
        read_only.lock().refuses_writes = true;
        read_only.lock().write_faults.extend([fault; 1000]);
        let (_leader, relay) = elect(former, [read_only.clone(), read_only, memory.clone()]);
        time_until(&memory, "shop", US).await;
        assert_eq!(relay.current(), Some(AgentId(2)), "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_for_all_agents_changes_no_route_and_causes_few_requests() {
    for fault in [Fault::Never, Fault::Error] {
        let (_, former) = shop().await;
        let down = broken(fault);
        let (leader, relay) = elect(former, [down.clone(), down.clone(), down.clone()]);
        pass(600).await;
        assert!(!relay.has_changed().expect("it runs") && leader.status().is_lagging());
        assert!(down.lock().requests.len() < 600);
    }
}

#[tokio::test(start_paused = true)]
async fn a_relayed_write_that_arrives_late_is_fenced() {
    let (memory, former) = shop().await;
    memory.lock().write_faults.push_back(Fault::Late(60));
    let (leader, _relay) = elect(former, [broken(Fault::Error), memory.clone(), memory.clone()]);
    pass(5).await;
    assert!(memory.lock().write_faults.is_empty(), "the write is on its way");
    let next = leader.successor(&memory);
    drop(leader);
    next.decide("shop", EU);
    pass(90).await;
    assert_eq!(address(&memory, "shop"), EU);
}
