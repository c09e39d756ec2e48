//! An edit of a service renews and repeats only what it affects.

use holdfast_failover::latency::{band, micros};
use holdfast_failover::opinions::{CountedOpinions, OpinionState};
use holdfast_types::BootId;
use holdfast_types::small_map::SmallMap;

use super::*;

fn shop_status(view: &mut View) -> &mut ServiceStatus {
    Arc::make_mut(view.services.get_mut(&a().service).expect("declared"))
}

fn recorded(observation: &Observation) -> OpinionState {
    OpinionState {
        state: observation.state,
        failure: None,
        since: observation.since,
        band: band(observation.latency),
        sequence: 1,
        boot: BootId(1),
        recorded_at: Timestamp(0),
        abstention: None,
        latency_us: Some(micros(observation.latency)),
        vote: None,
        role: None,
        drill_fault: None,
        failure_percent: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn an_opinion_is_repeated_only_if_the_group_lacks_it() {
    let stage = Stage::of(&[one()]);
    let current = recorded(&stage.changes().await[0]);
    let outdated = OpinionState { state: ObserverState::Down, ..current.clone() };
    let region = Some(RegionName::new("eu").expect("valid"));
    for (case, observer, opinion, region, repeated) in [
        ("recorded", 1, &current, &region, 0),
        ("outdated", 1, &outdated, &region, 1),
        ("void", 1, &current, &None, 1),
        ("missing", 2, &current, &region, 1),
    ] {
        let opinions: SmallMap<_, _> = [(AgentId(observer), opinion.clone())].into_iter().collect();
        let mut latest = view(&[one()]);
        let status = shop_status(&mut latest);
        status.endpoints[0].checks[0].opinions =
            CountedOpinions::new(opinions.into(), Arc::from([region.clone()]));
        stage.digest.repeat_unrecorded(status, AgentId(1));
        assert_eq!(stage.digest.take_changes().len(), repeated, "{case}");
    }
}
