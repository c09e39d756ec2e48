//! New leaders, large zones and providers that fail in part.

use holdfast_types::Timestamp;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;

use super::memory::record;
use super::*;
use crate::api::Limits;
use crate::delivery::Decision;
use crate::records::Record;

const ROUTE53: Limits = Limits {
    gap: Duration::from_millis(400),
    records: 120,
    page: 300,
    lookups_per_name: 1,
    reads_ahead: true,
    pages_by_offset: false,
    checks_absence: false,
};
const CLOUDFLARE: Limits = Limits {
    gap: Duration::from_secs(1),
    records: 200,
    page: 5000,
    lookups_per_name: 2,
    reads_ahead: false,
    pages_by_offset: true,
    checks_absence: false,
};
const NAME_SERVER: Limits = Limits {
    gap: Duration::from_millis(50),
    records: 100,
    page: 1000,
    lookups_per_name: 1,
    reads_ahead: false,
    pages_by_offset: false,
    checks_absence: true,
};

/// A zone as a former leader has left it.
struct Inherited {
    records: Vec<Record>,
    desired: Desired,
}

fn label(number: usize) -> String {
    format!("s{number:05}")
}

fn fail_over(desired: &mut Desired, label: &str, tier: u8) {
    decide(desired, label, US);
    let has_moved = desired.decisions.names.get(&name(label)).is_some_and(|it| it.was_delivered);
    let decision =
        Decision { tier, has_moved, selected_at: Timestamp(3_600_000), ..Decision::default() };
    desired.decisions.names.insert(name(label), decision);
}

impl Inherited {
    /// The first names are managed. Below logic version 19, none is known to be delivered.
    fn new(names: usize, managed: usize, was_delivered: bool) -> Self {
        let fence = Owner::new(&spec(&json!({})), "prod").expect("an owner").fence;
        let text = "holdfast owner=prod generation=0 index=0 sequence=1";
        let mut records = vec![record(&fence, Kind::Txt, 300, text)];
        records.extend((0..names).map(|number| record(&name(&label(number)), Kind::A, 30, EU)));
        let mut desired = Desired::default();
        for label in (0..managed).map(label) {
            let marker = name(&format!("_holdfast.{label}"));
            records.push(record(&marker, Kind::Txt, 300, "holdfast owner=prod"));
            decide(&mut desired, &label, EU);
            let decision = Decision { tier: 1, was_delivered, ..Decision::default() };
            desired.decisions.names.insert(name(&label), decision);
        }
        records.sort_by(|one, other| one.name.cmp(&other.name));
        Self { records, desired }
    }

    fn provider(&self, limits: Limits, flaky_seed: Option<u64>) -> Memory {
        let memory = Memory::default();
        memory.lock().records = self.records.clone();
        memory.lock().limits = Some(limits);
        memory.lock().flakiness = flaky_seed.map(ChaCha8Rng::seed_from_u64);
        memory
    }
}

/// The seed also chooses the API, and whether the former or the new leader decides.
async fn assert_fast_failovers(managed: usize, was_delivered: bool, seeds: u64) {
    let zone = Inherited::new(10_000, managed, was_delivered);
    let last = label(managed - 1);
    for seed in 0..seeds {
        let limits = if seed % 4 == 3 { CLOUDFLARE } else { ROUTE53 };
        let memory = zone.provider(limits, Some(seed));
        let leader = Leader::start(&memory, &json!({}), zone.desired.clone());
        if seed % 3 > 0 {
            sleep(Duration::from_millis(seed * 137 % 2000)).await;
        }
        leader.desired.send_modify(|desired| fail_over(desired, &last, 1));
        let took = time_until(&memory, &last, US).await;
        assert!(took <= Duration::from_secs(5), "seed {seed}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_new_leader_writes_within_five_seconds_while_a_quarter_of_requests_fail() {
    assert_fast_failovers(20, true, 300).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn ten_thousand_managed_names_do_not_delay_one_failover() {
    assert_fast_failovers(10_000, true, 4).await;
}

#[tokio::test(start_paused = true)]
async fn one_failover_is_as_fast_without_recorded_deliveries() {
    assert_fast_failovers(200, false, 24).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_mass_failover_takes_no_longer_than_a_scan_and_its_batches() {
    for (limits, names, moved) in
        [(ROUTE53, 500, 500), (ROUTE53, 10_000, 500), (ROUTE53, 3000, 30), (CLOUDFLARE, 500, 500)]
    {
        let mut zone = Inherited::new(names, 500, true);
        (0..moved).for_each(|number| fail_over(&mut zone.desired, &label(number), 1));
        let memory = zone.provider(limits, None);
        let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
        let mut took = Duration::ZERO;
        for number in 0..moved {
            took += time_until(&memory, &label(number), US).await;
        }
        let pages = zone.records.len().div_ceil(limits.page);
        let batches = moved.div_ceil(limits.records / 2 - 1);
        assert!(took <= limits.gap * (pages + batches - 1) as u32, "{moved} of {names}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn failovers_are_written_in_tier_order_and_the_first_waits_for_no_scan() {
    let mut zone = Inherited::new(3000, 200, true);
    for (numbers, tier) in [(0..150, 3), (150..199, 1), (199..200, 0)] {
        numbers.for_each(|number| fail_over(&mut zone.desired, &label(number), tier));
    }
    let memory = zone.provider(ROUTE53, None);
    let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    time_until(&memory, &label(199), US).await;
    assert!(memory.lock().pages.is_empty());
    pass(30).await;
    let applied = memory.lock().applied.clone();
    let changes = applied.iter().flat_map(|batch| &batch[1..]);
    let tiers: Vec<_> = changes.map(|change| zone.desired.decisions.tier(&change.name)).collect();
    assert!(tiers.len() == 200 && tiers.is_sorted(), "{tiers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_scan_resumes_at_the_failed_page_and_keeps_the_average_rate() {
    let zone = Inherited::new(10_000, 1, true);
    let memory = zone.provider(ROUTE53, Some(1));
    let leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    pass(10).await;
    assert!(memory.lock().requests.len() <= 30);
    pass(50).await;
    assert!(leader.status().scanned_at.is_some());
    assert_eq!(memory.lock().pages, Vec::from_iter((0..10_002).step_by(300)));
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_needs_either_lookups_or_a_scan() {
    for refuses_lookups in [false, true] {
        let mut zone = Inherited::new(10, 10, true);
        (0..10).for_each(|number| fail_over(&mut zone.desired, &label(number), 1));
        let memory = zone.provider(ROUTE53, None);
        memory.lock().refuses_lookups = refuses_lookups;
        memory.lock().read_time = Duration::from_secs(if refuses_lookups { 0 } else { 3600 });
        let leader = Leader::start(&memory, &json!({}), zone.desired.clone());
        pass(10).await;
        assert!((0..10).all(|number| address(&memory, &label(number)) == US));
        assert_eq!(leader.status().problem, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_never_takes_effect_causes_no_loop() {
    for is_ignored in [false, true] {
        let (memory, leader) = shop().await;
        memory.lock().ignored = is_ignored.then(|| name("shop"));
        memory.lock().forbidden = (!is_ignored).then(|| name("shop"));
        leader.decide("shop", US);
        pass(60).await;
        let writes = memory.lock().applied.len();
        let pages = memory.lock().pages.len();
        assert!(writes <= 12, "{writes}");
        pass(120).await;
        assert!(memory.lock().applied.len() <= writes + if is_ignored { 4 } else { 0 });
        assert_eq!(memory.lock().pages.len(), pages);
        assert_eq!(leader.note("shop").1, if is_ignored { "ignored" } else { "rejected" });
    }
}

#[tokio::test(start_paused = true)]
async fn a_small_top_tier_goes_ahead_of_a_long_scan() {
    let mut zone = Inherited::new(10_000, 50, true);
    (0..50).for_each(|number| fail_over(&mut zone.desired, &label(number), u8::from(number >= 5)));
    let memory = zone.provider(ROUTE53, None);
    let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    assert!(time_until(&memory, &label(4), US).await <= Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn a_name_server_gets_a_new_cname_only_after_the_transfer() {
    let mut zone = Inherited::new(1, 1, false);
    decide(&mut zone.desired, &label(0), "us.lb.test");
    let memory = zone.provider(ROUTE53, None);
    memory.lock().read_time = Duration::from_secs(2);
    let _leader = Leader::start(&memory, &json!({ "type": "rfc2136" }), zone.desired.clone());
    assert_eq!(time_until(&memory, &label(0), "").await.as_secs(), 2);
}

#[tokio::test(start_paused = true)]
async fn refused_lookups_are_tried_again_for_a_failover() {
    let zone = Inherited::new(1, 1, true);
    let memory = zone.provider(ROUTE53, None);
    memory.lock().refuses_lookups = true;
    memory.lock().read_time = Duration::from_secs(3600);
    let leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    pass(10).await;
    memory.lock().refuses_lookups = false;
    leader.decide(&label(0), US);
    assert!(time_until(&memory, &label(0), US).await <= Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_site_outage_reads_only_the_pages_that_have_failovers() {
    for (moved, spacing) in [(17, 1), (500, 1), (30, 50)] {
        let mut zone = Inherited::new(10_000, moved * spacing, true);
        let labels: Vec<_> = (0..moved).map(|number| label(number * spacing)).collect();
        labels.iter().for_each(|label| fail_over(&mut zone.desired, label, 1));
        let memory = zone.provider(ROUTE53, None);
        let leader = Leader::start(&memory, &json!({}), zone.desired.clone());
        let mut took = Duration::ZERO;
        for label in &labels {
            took += time_until(&memory, label, US).await;
        }
        assert!(took <= Duration::from_secs(5), "{moved}: {took:?}");
        assert_eq!(leader.status().scanned_at, None, "{moved}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_whose_marker_is_on_the_next_page_gets_its_own_lookup() {
    let mut zone = Inherited::new(20, 20, true);
    (0..20).for_each(|number| fail_over(&mut zone.desired, &label(number), 1));
    let memory = zone.provider(Limits { page: 5, ..ROUTE53 }, None);
    let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    time_until(&memory, &label(19), US).await;
    assert_eq!(memory.lock().applied[0].len(), 1 + 20);
    assert!(memory.lock().pages.is_empty());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_new_leader_writes_a_site_outage_to_each_flaky_provider() {
    let mut zone = Inherited::new(10_000, 300, true);
    (0..300).for_each(|number| fail_over(&mut zone.desired, &label(number), 1));
    for limits in [ROUTE53, CLOUDFLARE, NAME_SERVER] {
        for seed in 0..2 {
            let memory = zone.provider(limits, Some(seed));
            let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
            pass(30).await;
            let moved = (0..300).filter(|number| address(&memory, &label(*number)) == US);
            assert_eq!(moved.count(), 300, "seed {seed}, {limits:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_scans_the_first_failovers_do_not_wait_for_a_full_batch() {
    let mut zone = Inherited::new(100, 100, true);
    (0..100).for_each(|number| fail_over(&mut zone.desired, &label(number), 1));
    let memory = zone.provider(CLOUDFLARE, None);
    memory.lock().fails_pages = true;
    let _leader = Leader::start(&memory, &json!({}), zone.desired.clone());
    let took = time_until(&memory, &label(0), US).await;
    assert!(took <= Duration::from_secs(15), "{took:?}");
    time_until(&memory, &label(99), US).await;
}
