use super::*;

/// The better heartbeat in milliseconds, of a group whose shortest is 50 ms.
fn better_ms(now: u64, members: &[(bool, Option<u64>)]) -> Option<u128> {
    let members: Vec<_> = members.iter().map(|(votes, trip)| (*votes, trip.map(ms))).collect();
    better((ms(50), ms(now)), &members).map(|step| step.as_millis())
}

#[test]
fn the_slowest_voter_sets_the_step_and_a_learner_only_the_second() {
    for (trip, voter, learner) in [
        (33, None, None),
        (34, Some(250), Some(250)),
        (166, Some(250), Some(250)),
        (167, Some(500), Some(250)),
        (1900, Some(1000), Some(250)),
    ] {
        assert_eq!(better_ms(50, &[(true, Some(1)), (true, Some(trip))]), voter, "{trip}");
        assert_eq!(better_ms(50, &[(true, None), (false, Some(trip))]), learner, "{trip}");
    }
}

#[test]
fn faster_timers_need_twice_the_room_and_every_member() {
    assert_eq!(better_ms(500, &[(true, Some(160))]), None, "near the edge it would flap");
    assert_eq!(better_ms(500, &[(true, Some(80))]), Some(250));
    assert_eq!(better_ms(500, &[(true, Some(80)), (true, None)]), None, "the far one is off");
    assert_eq!(better((ms(250), ms(250)), &[(true, Some(ms(1)))]), None, "never below the default");
}

#[tokio::test(start_paused = true)]
async fn one_fast_answer_in_ten_outweighs_load() {
    let samples = Samples::default();
    let add = |took| samples.add(AgentId(2), Sample { at: Instant::now(), took, ahead_ms: None });
    let counted = || samples.fastest(SAMPLES).get(&AgentId(2)).map(|sample| sample.took);
    add(ms(1));
    assert_eq!(counted(), None, "one is too few");
    (1..SAMPLES).for_each(|_| add(ms(900)));
    assert_eq!(counted(), Some(ms(1)));
    add(ms(900));
    assert_eq!(counted(), Some(ms(900)));
    tokio::time::advance(FRESH * 2).await;
    assert_eq!(counted(), None);
}
