//! The group's time, over changes of the leader and wrong clocks.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_leader_lets_time_pass_when_something_falls_due() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    let pause = Command::Pause { reason: "test".to_owned(), lasting: Duration::from_secs(5) };
    let paused = cluster.group(first).propose(Some(RequestId(1)), person(), pause).await;
    assert!(paused.expect("accepted").result.is_ok());
    let at = others(first)[0];
    cluster.wait_view(at, |view| view.pause.is_some()).await;
    cluster.kill(first);
    cluster.wait_view(at, |view| view.pause.is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_carries_the_groups_time_on_whatever_its_clock_says() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    // The declaration has its time after this moment.
    let begun = Instant::now();
    cluster.declare(first, 1).await;
    let at = cluster.view(first).answers.at;
    cluster.kill(first);
    cluster.put_clocks_ahead(&[1, 2, 3], Duration::from_secs(3600));
    let second = cluster.leader_among(&others(first)).await;
    let (passed, elapsed) = (cluster.view(second).answers.at.since(at), begun.elapsed());
    assert!(passed <= elapsed * 11 / 10, "{passed:?} passed in {elapsed:?}");
    assert!(passed >= elapsed / 2, "{passed:?} passed in {elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_that_applied_entries_late_does_not_set_the_time_back() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    let [behind, other] = others(first)[..] else { panic!("three members") };
    cluster.net.isolate(&[behind]);
    cluster.declare(first, 1).await;
    tokio::time::sleep(Duration::from_secs(7)).await;
    cluster.net.heal();
    cluster.wait_view(behind, |view| view.zones.len() == 1).await;
    cluster.group(other).stand_for_election(false);
    cluster.kill(first);
    cluster.leader_among(&[behind]).await;
    let wall = cluster.put_clocks_ahead(&[behind], Duration::ZERO);
    let late = wall.since(cluster.view(behind).answers.at);
    assert!(late < Duration::from_secs(1), "{late:?} behind the wall clock");
}

#[tokio::test(start_paused = true)]
async fn each_member_tells_the_time_of_the_group_whatever_its_own_clock_shows() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.declare(leader, 1).await;
    let second = Duration::from_secs(1);
    for wrong in 1..=3 {
        cluster.put_clocks_ahead(&[wrong], 86_400 * second);
        tokio::time::sleep(second).await;
        let (group, right) = (cluster.group(wrong), cluster.group(leader).wall_time());
        for time in [group.time(), group.known_until()] {
            assert!(time.since(right).max(right.since(time)) < second, "{wrong}: {time} {right}");
        }
        cluster.put_clocks_ahead(&[wrong], Duration::ZERO);
        tokio::time::sleep(second).await;
    }
    let (cut_off, contact) = (others(leader)[0], cluster.group(leader).time());
    cluster.net.isolate(&[cut_off]);
    tokio::time::sleep(6 * second).await;
    let known = cluster.group(cut_off).known_until();
    assert!(known.since(contact).max(contact.since(known)) < 3 * second, "{known} {contact}");
}

#[tokio::test(start_paused = true)]
async fn a_group_that_was_off_goes_on_from_the_wall_clock() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    cluster.declare(first, 1).await;
    cluster.agree().await;
    (1..=3).for_each(|id| cluster.kill(id));
    let morning = cluster.put_clocks_ahead(&[1, 2, 3], Duration::from_secs(8 * 3600));
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let leader = cluster.leader().await;
    assert!(cluster.view(leader).answers.at >= morning, "the night has passed");
}

#[tokio::test(start_paused = true)]
async fn one_wrong_clock_is_not_the_time_of_a_group_that_was_off() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    cluster.declare(first, 1).await;
    cluster.agree().await;
    for wrong in 1..=3 {
        (1..=3).for_each(|id| cluster.kill(id));
        let right = cluster.put_clocks_ahead(&others(wrong), Duration::from_secs(8 * 3600 * wrong));
        cluster.put_clocks_ahead(&[wrong], Duration::from_secs(30 * 86_400));
        for id in 1..=3 {
            cluster.start(id).await;
            cluster.group(id).stand_for_election(id == wrong);
        }
        let leader = cluster.leader_among(&[wrong]).await;
        let at = cluster.view(leader).answers.at;
        assert!(at >= right, "the night has passed");
        assert!(at.since(right) < Duration::from_secs(60), "by the clock of the two others");
        cluster.agree().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_contact_is_before_the_cut_and_not_when_it_was_noticed() {
    for leads in [true, false] {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        let cut_off = if leads { leader } else { leader % 3 + 1 };
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.net.isolate(&[cut_off]);
        let cut = Instant::now();
        cluster.wait_status(cut_off, |status| !status.quorum_ok).await;
        let contact = cluster.status(cut_off).quorum_until.expect("it had a quorum");
        assert!((cut - Duration::from_millis(200)..=cut).contains(&contact), "it leads: {leads}");
    }
}
