//! Observers that have far more opinions than one report takes.

use holdfast_watch::WatchExt as _;

use super::*;

/// Declares services that sort before `shop`, whose opinions fill so many pages.
async fn add_pages(cluster: &Cluster, count: usize, interval: Duration) {
    for number in 0..count / 5 {
        let mut service = probed(20);
        service.id = format!("a{number:03}").parse().expect("valid");
        service.dns.name = format!("a{number}.example.test").parse().expect("valid");
        service.checks[0].interval = interval;
        cluster.change(Command::ApplyService { service, if_revision: None }).await;
    }
}

/// Tells whether all of these services are up.
fn are_all_up(view: &View) -> bool {
    let others = view.services.values().filter(|one| one.spec.id != target().service);
    others.flat_map(|one| &one.endpoints).all(|one| one.verdict == Verdict::Up)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_failure_overtakes_the_first_opinions_on_many_services() {
    let cluster = Cluster::start().await;
    cluster.change(Command::ApplyService { service: probed(1), if_revision: None }).await;
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    cluster.faults.has_slow_reports.store(true, Ordering::SeqCst);
    add_pages(&cluster, 40, Duration::from_secs(1)).await;
    assert_eq!(cluster.until_down_within(Duration::from_secs(3)).await, None);
    cluster.faults.refuses.store(true, Ordering::SeqCst);
    assert!(cluster.until_down_within(Duration::from_secs(3)).await.is_some());
    cluster.until(are_all_up).await;
}

/// Returns a cluster, and its follower that has begun a resting digest of 20 pages.
async fn resting() -> (Cluster, AgentId) {
    let cluster = Cluster::start().await;
    add_pages(&cluster, 20, Duration::from_secs(120)).await;
    // The digests of a start do not rest, and are over by then.
    assert_eq!(cluster.until_down_within(Duration::from_secs(3)).await, None);
    cluster.until(are_all_up).await;
    let (first, _) = cluster.followers();
    *cluster.faults.paging.lock().expect("nobody panics") = Some((first, Vec::new()));
    until_pages(&cluster.faults, 2).await;
    (cluster, first)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_digest_rests_for_a_bounded_time() {
    let (cluster, _) = resting().await;
    let five_pages = async |from: usize| {
        let begun = until_pages(&cluster.faults, from).await;
        until_pages(&cluster.faults, from + 5).await - begun
    };
    let (early, late) = (five_pages(3).await, five_pages(15).await);
    assert!(early > 2 * late, "{early:?} and {late:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_resting_digest_gives_way_to_one_that_the_leader_needs() {
    let (cluster, agent) = resting().await;
    let group = &cluster.agents[&cluster.leader].group;
    let term = group.status().read(|status| status.term);
    let boot = group.view().current().agents[&agent].heard.expect("it is heard");
    cluster.change(Command::SilenceObserver { term, agent, boot }).await;
    cluster.until(|view| view.agents[&agent].heard.is_none()).await;
    let took = cluster.until(|view| view.agents[&agent].heard.is_some()).await;
    assert!(took < 30 * SLOW, "{took:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_slow_log_gets_each_report_once() {
    let entries_of_a_failure = async |commit| {
        let cluster = Cluster::start_on(SyncPolicy::After(commit)).await;
        cluster.change(Command::ApplyService { service: probed(1), if_revision: None }).await;
        let mut views = cluster.agents[&cluster.leader].group.view();
        let mut at_rest = async |wanted| {
            cluster.until(|view| verdict(view) == Some(wanted)).await;
            while timeout(Duration::from_secs(5), views.changed()).await.is_ok() {}
            views.current().answers.index
        };
        let before = at_rest(Verdict::Up).await;
        cluster.faults.refuses.store(true, Ordering::SeqCst);
        at_rest(Verdict::Down).await - before
    };
    let fast = entries_of_a_failure(Duration::from_millis(1)).await;
    let slow = entries_of_a_failure(Duration::from_millis(550)).await;
    assert!(slow <= fast, "{slow} entries, and {fast} on fast disks");
}

#[tokio::test(start_paused = true)]
async fn a_new_endpoint_is_reported_without_the_rest_of_its_pool() {
    let cluster = with_six_pages().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let (follower, _) = cluster.followers();
    *cluster.faults.paging.lock().expect("nobody panics") = Some((follower, Vec::new()));
    cluster.change(Command::ApplyService { service: probed(23), if_revision: None }).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let (_, reports) =
        cluster.faults.paging.lock().expect("nobody panics").take().expect("it is set");
    let observations = reports.iter().flat_map(|report| &report.observations);
    let reported: Vec<_> = observations.map(|it| it.target.endpoint.as_str()).collect();
    assert_eq!(reported, ["e23"]);
}
