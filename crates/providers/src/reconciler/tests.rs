//! The reconciler against a provider in memory, in paused time.

mod degraded;
mod deliveries;
mod memory;
mod relays;

use std::sync::Arc;

use holdfast_types::DnsName;
use holdfast_watch::WatchExt as _;
use proptest::prelude::*;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use self::memory::{Fault, GAP, Memory};
use super::*;
use crate::desired::{Position, RecordLayoutInputs, Target};
use crate::hold::Hold;
use crate::ownership::stamp;
use crate::records::{Feature, Kind, RecordSet};
use crate::status::NameState;

const EU: &str = "192.0.2.1";
const US: &str = "192.0.2.2";
const OTHER: &str = "203.0.113.9";

fn name(label: &str) -> DnsName {
    format!("{label}.example.test").parse().expect("a name")
}

async fn pass(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

fn address(memory: &Memory, label: &str) -> String {
    memory.lock().values(&name(label), Kind::A).join(" ")
}

/// Records a decision in the next log entry.
fn decide(desired: &mut Desired, label: &str, value: &str) {
    let kind = if value.ends_with(".test") { Kind::Cname } else { Kind::A };
    let sets = [(kind, RecordSet::new(30, [value.to_owned()]))].into();
    let target = Target::Records {
        sets,
        note: String::new(),
        hold: None,
        forms: RecordLayoutInputs::default(),
    };
    desired.names.insert(name(label), Arc::new(target));
    desired.position.index += 1;
}

fn spec(keys: &Value) -> DnsProvider {
    let mut written = json!({ "type": "route53", "zone": "example.test" });
    for (key, value) in keys.as_object().expect("keys") {
        written[key] = value.clone();
    }
    serde_json::from_value(written).expect("readable")
}

/// Waits until a name has this address, and returns how long that took.
async fn time_until(memory: &Memory, label: &str, value: &str) -> Duration {
    let start = Instant::now();
    while address(memory, label) != value {
        assert!(start.elapsed() < Duration::from_secs(600), "{label} never became {value}");
        sleep(Duration::from_millis(50)).await;
    }
    start.elapsed()
}

/// A running reconciler, which stops when it is dropped.
struct Leader {
    desired: watch::Sender<Desired>,
    status: watch::Receiver<Status>,
    task: JoinHandle<()>,
}

impl Drop for Leader {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Leader {
    fn start(memory: &Memory, keys: &Value, desired: Desired) -> Self {
        let spec = spec(keys);
        let (desired, follows) = watch::channel(desired);
        let (reports, status) = watch::channel(Status::default());
        let memory = memory.clone();
        let task = tokio::spawn(async move {
            reconcile(&spec, "prod", &memory, follows, &reports).await.expect("it runs");
        });
        Self { desired, status, task }
    }

    /// Starts a leader that serves these names from `EU`, and lets it finish.
    async fn settled(memory: &Memory, keys: &Value, labels: &[&str]) -> Self {
        let mut desired = Desired::default();
        for label in labels {
            decide(&mut desired, label, EU);
        }
        let leader = Self::start(memory, keys, desired);
        pass(30).await;
        leader
    }

    /// Starts the next leader, and leaves this one running.
    fn successor(&self, memory: &Memory) -> Self {
        let mut desired = self.desired.current();
        desired.position.index += 1;
        Self::start(memory, &json!({}), desired)
    }

    fn decide(&self, label: &str, value: &str) {
        self.desired.send_modify(|desired| decide(desired, label, value));
    }

    fn status(&self) -> Status {
        self.status.current()
    }

    fn note(&self, label: &str) -> (NameState, String) {
        let found = self.status().names.into_iter().find(|one| one.name == name(label));
        found.map_or((NameState::InSync, String::new()), |one| (one.state, one.note))
    }
}

async fn shop() -> (Memory, Leader) {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &["shop"]).await;
    assert_eq!(address(&memory, "shop"), EU);
    (memory, leader)
}

#[tokio::test(start_paused = true)]
async fn a_failover_takes_one_request_and_may_change_the_record_type() {
    let (memory, leader) = shop().await;
    assert_eq!(memory.lock().values(&name("_holdfast.shop"), Kind::Txt), ["holdfast owner=prod"]);
    let requests = memory.lock().requests.len();
    leader.decide("shop", "us.lb.test");
    pass(60).await;
    assert_eq!(memory.lock().requests.len(), requests + 1);
    assert_eq!(memory.lock().values(&name("shop"), Kind::Cname), ["us.lb.test"]);
    assert_eq!(address(&memory, "shop"), "");
    let Status { in_sync, out_of_sync, behind_since, problem, .. } = leader.status();
    assert_eq!((in_sync, out_of_sync, behind_since, problem), (1, 0, None, None));
}

#[tokio::test(start_paused = true)]
async fn a_late_write_fails_even_if_the_newer_decision_changes_no_record() {
    for changes_leader in [false, true] {
        let (memory, mut leader) = shop().await;
        memory.lock().write_faults.push_back(Fault::Late(60));
        leader.decide("shop", US);
        pass(1).await;
        leader.decide("shop", EU);
        if changes_leader {
            leader = leader.successor(&memory);
        }
        pass(90).await;
        assert_eq!(address(&memory, "shop"), EU);
        assert_eq!(leader.status().behind_since, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_cluster_outranks_the_lost_one_whatever_its_index() {
    let (memory, lost) = shop().await;
    let position = Position { generation: 7, index: 0 };
    let mut desired = Desired { position, ..Desired::default() };
    decide(&mut desired, "shop", US);
    let _restored = Leader::start(&memory, &json!({}), desired);
    pass(30).await;
    for _ in 0..10 {
        lost.decide("shop", OTHER);
    }
    pass(1000).await;
    assert_eq!(address(&memory, "shop"), US);
    assert!(lost.status().problem.expect("fenced").contains("ahead of this cluster"));
    assert!(lost.status().is_lagging());
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_of_the_same_owner_continues_once_the_fence_is_deleted() {
    let (memory, old) = shop().await;
    old.decide("shop", US);
    pass(1).await;
    drop(old);
    let new = Leader::settled(&memory, &json!({}), &["shop"]).await;
    let problem = new.status().problem.expect("fenced");
    assert_eq!(address(&memory, "shop"), US);
    let fence = problem.rsplit(' ').next().expect("a word").parse().expect("a name");
    memory.lock().set(&fence, Kind::Txt, 0, &[]);
    pass(90).await;
    assert_eq!(address(&memory, "shop"), EU);
}

#[tokio::test(start_paused = true)]
async fn two_clusters_share_a_zone_but_no_name() {
    let (memory, prod) = shop().await;
    let keys = json!({ "owner": "staging", "adopt": ["shop.example.test"] });
    let staging = Leader::settled(&memory, &keys, &["shop", "test"]).await;
    staging.decide("shop", OTHER);
    staging.decide("test", US);
    prod.decide("shop", US);
    pass(1000).await;
    assert_eq!([address(&memory, "shop"), address(&memory, "test")], [US, US]);
    let (state, note) = staging.note("shop");
    assert!(state == NameState::Conflict && note.starts_with("it belongs to prod;"), "{note}");
    assert_eq!((prod.status().behind_since, prod.status().drift), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn foreign_records_are_conflicts_and_only_plain_addresses_can_be_adopted() {
    let memory = Memory::default();
    for label in ["www", "adopted", "alias"] {
        memory.lock().set(&name(label), Kind::A, 300, &[OTHER]);
    }
    memory.lock().set(&name("child"), Kind::Ns, 300, &["ns"]);
    memory.lock().set(&name("mail"), Kind::Other, 300, &["mx"]);
    memory.lock().records[1].feature = Some(Feature::Unsupported("a health check".into()));
    let keys = json!({ "adopt": ["adopted.example.test", "alias.example.test"] });
    let labels = ["www", "adopted", "alias", "a.child", "mail"];
    let leader = Leader::settled(&memory, &keys, &labels).await;
    assert_eq!(labels.map(|label| address(&memory, label)), [OTHER, EU, OTHER, "", EU]);
    // This record is newer than the last scan.
    memory.lock().set(&name("new"), Kind::A, 300, &[OTHER]);
    leader.decide("new", EU);
    leader.decide("mail", "us.lb.test");
    pass(60).await;
    for (label, expected) in [
        ("www", "it has A 203.0.113.9 (TTL 300), which Holdfast does not own"),
        ("new", "it has A 203.0.113.9"),
        ("alias", "it uses a health check"),
        ("a.child", "child.example.test is delegated"),
        ("mail", "it has records of other types"),
    ] {
        let (state, note) = leader.note(label);
        assert!(state == NameState::Conflict && note.starts_with(expected), "{label}: {note}");
    }
    assert!(leader.status().is_lagging());
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_lists_the_changes_and_neither_writes_nor_alerts() {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({ "dry_run": true }), &["shop"]).await;
    pass(1000).await;
    let expected = [
        "create shop.example.test A 192.0.2.1 (TTL 30)",
        "create _holdfast.shop.example.test TXT holdfast owner=prod (TTL 300)",
    ];
    assert_eq!(leader.status().names[0].changes, expected);
    assert!(memory.lock().applied.is_empty() && !leader.status().is_lagging());
    assert_eq!(memory.lock().requests.len(), 4, "one scan every five minutes");
}

#[tokio::test(start_paused = true)]
async fn drift_is_counted_and_repaired_until_the_service_is_deleted() {
    let (memory, leader) = shop().await;
    for (drift, values) in [(1, &[EU, OTHER][..]), (2, &[])] {
        memory.lock().set(&name("shop"), Kind::A, 30, values);
        pass(301).await;
        assert_eq!((address(&memory, "shop").as_str(), leader.status().drift), (EU, drift));
    }
    leader.desired.send_modify(|desired| desired.names = Default::default());
    pass(1000).await;
    assert_eq!((address(&memory, "shop").as_str(), leader.status().in_sync), (EU, 0));
}

#[tokio::test(start_paused = true)]
async fn an_owned_name_without_a_service_is_orphaned_until_its_marker_is_deleted() {
    let (memory, leader) = shop().await;
    let staging = Leader::settled(&memory, &json!({ "owner": "staging" }), &[]).await;
    assert_eq!(staging.status().names, []);
    leader.desired.send_modify(|desired| desired.names = Default::default());
    pass(1).await;
    assert_eq!(leader.note("shop").0, NameState::Orphaned);
    let next = leader.successor(&memory);
    drop(leader);
    pass(100).await;
    assert_eq!(next.note("shop").0, NameState::Orphaned);
    let Status { in_sync, out_of_sync, behind_since, .. } = next.status();
    assert_eq!((in_sync, out_of_sync, behind_since), (0, 1, None));
    memory.lock().set(&name("_holdfast.shop"), Kind::Txt, 0, &[]);
    pass(301).await;
    assert_eq!(next.status().names, []);
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_answer_creates_a_name_or_changes_a_ttl_but_moves_no_traffic() {
    let memory = Memory::default();
    memory.lock().set(&name("adopted"), Kind::A, 300, &[EU]);
    let keys = json!({ "adopt": ["adopted.example.test"] });
    let leader = Leader::settled(&memory, &keys, &["shop", "same"]).await;
    leader.decide("same", US);
    pass(1).await;
    let sets = [(Kind::A, RecordSet::new(5, [US.to_owned()]))].into();
    let hold = Some(Hold { why: "unconfirmed", dead: Default::default() });
    let target = Arc::new(Target::Records {
        sets,
        note: String::new(),
        hold,
        forms: RecordLayoutInputs::default(),
    });
    let labels = ["shop", "adopted", "new", "same"];
    leader.desired.send_modify(|desired| {
        desired.names.extend(labels.map(|label| (name(label), target.clone())));
    });
    pass(30).await;
    assert_eq!(labels.map(|label| address(&memory, label)), [EU, EU, US, US]);
    assert_eq!(leader.note("same").0, NameState::InSync);
    assert_eq!(leader.note("shop").0, NameState::Held);
    leader.decide("shop", US);
    pass(1).await;
    assert_eq!(address(&memory, "shop"), US);
}

#[tokio::test(start_paused = true)]
async fn a_failover_does_not_wait_for_a_scan() {
    let (memory, leader) = shop().await;
    memory.lock().read_faults.extend([Fault::Never; 100]);
    for value in [US, EU, US] {
        pass(277).await;
        leader.decide("shop", value);
        pass(1).await;
        assert_eq!(address(&memory, "shop"), value);
    }
    assert!(leader.status().is_lagging(), "the zone cannot be read");
}

#[tokio::test(start_paused = true)]
async fn constant_writes_neither_stop_a_scan_nor_wait_for_its_pages() {
    let memory = Memory::default();
    let labels = ["a", "shop", "www"];
    let leader = Leader::settled(&memory, &json!({ "scan_interval": "10s" }), &labels).await;
    memory.lock().read_time = Duration::from_secs(2);
    memory.lock().set(&name("www"), Kind::A, 30, &[OTHER]);
    leader.decide("new", EU);
    let mut recent = Vec::new();
    for host in (1..=250).cycle().take(600) {
        let value = format!("198.51.100.{host}");
        leader.decide("a", &value);
        recent.push(value);
        sleep(GAP / 2).await;
        let written = address(&memory, "a");
        assert!(recent.len() < 10 || recent[recent.len() - 10..].contains(&written), "{written}");
    }
    assert_eq!([address(&memory, "www"), address(&memory, "new")], [EU, EU]);
    assert_eq!(leader.status().drift, 1, "its own writes are not drift");
    assert!(memory.lock().requests.windows(2).all(|pair| pair[1] - pair[0] >= GAP));
}

#[tokio::test(start_paused = true)]
async fn a_deletion_between_two_pages_hides_no_record() {
    let memory = Memory::default();
    let labels = ["a", "b", "c", "d", "e", "f"];
    let leader = Leader::settled(&memory, &json!({ "scan_interval": "10s" }), &labels).await;
    memory.lock().read_time = Duration::from_secs(1);
    for count in [2, 1].repeat(40) {
        let values = [EU, US].into_iter().take(count).map(str::to_owned);
        let sets = [(Kind::A, RecordSet::new(30, values))].into();
        let target = Arc::new(Target::Records {
            sets,
            note: String::new(),
            hold: None,
            forms: RecordLayoutInputs::default(),
        });
        leader.desired.send_modify(|desired| drop(desired.names.insert(name("a"), target)));
        sleep(Duration::from_millis(700)).await;
    }
    pass(30).await;
    let Status { in_sync, drift, .. } = leader.status();
    assert_eq!((in_sync, drift), (labels.len(), 0));
}

#[tokio::test(start_paused = true)]
async fn failovers_are_batched_and_paced_and_a_rejected_name_holds_up_no_other() {
    let labels: Vec<String> = (0..30).map(|number| format!("s{number}")).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &labels).await;
    let decide_all = |value| labels.iter().for_each(|label| leader.decide(label, value));
    let requests = memory.lock().requests.len();
    decide_all(US);
    pass(5).await;
    assert_eq!(memory.lock().requests.len(), requests + 3);
    memory.lock().forbidden = Some(name("s7"));
    decide_all(EU);
    pass(120).await;
    assert_eq!((leader.status().in_sync, address(&memory, "s7").as_str()), (29, US));
    assert_eq!(leader.note("s7"), (NameState::Pending, "rejected".into()));
    memory.lock().forbidden = None;
    pass(60).await;
    assert_eq!(address(&memory, "s7"), EU);
    assert!(memory.lock().requests.windows(2).all(|pair| pair[1] - pair[0] >= GAP));
}

#[tokio::test(start_paused = true)]
async fn the_retries_of_a_rejected_name_make_no_failover_wait_for_a_scan() {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &["shop", "bad"]).await;
    memory.lock().forbidden = Some(name("bad"));
    leader.decide("bad", US);
    pass(12).await;
    memory.lock().read_faults.extend([Fault::Never; 100]);
    pass(40).await;
    leader.decide("shop", US);
    pass(1).await;
    assert_eq!([address(&memory, "shop"), address(&memory, "bad")], [US, EU]);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_provider_is_left_alone_alerts_and_gets_only_the_newest_decision() {
    let (memory, leader) = shop().await;
    memory.lock().write_faults.push_back(Fault::Throttled(400));
    let requests = memory.lock().requests.len();
    leader.decide("shop", OTHER);
    pass(59).await;
    assert!(!leader.status().is_lagging());
    leader.decide("shop", US);
    pass(340).await;
    assert!(leader.status().is_lagging());
    assert_eq!(memory.lock().requests.len(), requests + 1);
    pass(2).await;
    assert_eq!((address(&memory, "shop").as_str(), leader.status().behind_since), (US, None));
}

#[tokio::test(start_paused = true)]
async fn a_name_whose_writes_time_out_is_isolated_and_reported() {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &["big", "shop"]).await;
    memory.lock().hanging = Some(name("big"));
    leader.decide("big", US);
    for value in [US, EU, US] {
        leader.decide("shop", value);
        pass(60).await;
        assert_eq!(address(&memory, "shop"), value);
    }
    assert!(leader.note("big").1.starts_with("it did not respond"));
    assert_eq!(leader.status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_all_writes_blames_no_name_and_splits_no_batch() {
    let memory = Memory::default();
    let labels = ["a", "b", "c", "d"];
    let leader = Leader::settled(&memory, &json!({}), &labels).await;
    memory.lock().write_faults.extend([Fault::Never; 8]);
    labels.iter().for_each(|label| leader.decide(label, US));
    pass(50).await;
    assert!(leader.status().problem.is_some());
    assert_eq!(leader.note("a"), (NameState::Pending, String::new()));
    pass(200).await;
    assert_eq!(memory.lock().applied.last().map(Vec::len), Some(1 + labels.len()));
}

#[tokio::test(start_paused = true)]
async fn with_prerequisites_a_new_name_takes_one_request_and_no_foreign_name() {
    let memory = Memory::default();
    memory.lock().checks_absence = true;
    let leader = Leader::settled(&memory, &json!({}), &["shop"]).await;
    let requests = memory.lock().requests.len();
    leader.decide("new", EU);
    pass(10).await;
    assert_eq!(address(&memory, "new"), EU);
    assert_eq!(memory.lock().requests.len(), requests + 1);
    // Each record is newer than the last scan.
    for (at, kind, label, expected) in [
        ("v6", Kind::Aaaa, "v6", "it has AAAA"),
        ("child", Kind::Ns, "x.child", "child.example.test is delegated"),
        ("d", Kind::Dname, "x.d", "d.example.test has a DNAME"),
    ] {
        memory.lock().set(&name(at), kind, 300, &["2001:db8::1"]);
        leader.decide(label, EU);
        pass(10).await;
        let (state, note) = leader.note(label);
        assert!(state == NameState::Conflict && note.starts_with(expected), "{label}: {note}");
        assert_eq!(address(&memory, label), "");
    }
}

#[derive(Debug, Clone)]
enum Event {
    Decide(usize, u8),
    /// The former leader keeps running if this is `true`.
    Elect(bool),
    Pass(u64),
}

const LABELS: [&str; 3] = ["a", "b", "c"];

fn faults() -> impl Strategy<Value = Vec<Fault>> {
    let fault = prop_oneof![
        3 => Just(Fault::None),
        3 => (0..120_u64).prop_map(Fault::Late),
        1 => (0..120_u64).prop_map(Fault::Twice),
        1 => Just(Fault::Lost),
        2 => Just(Fault::Error),
        1 => (0..30_u64).prop_map(Fault::Throttled),
        1 => Just(Fault::Never),
    ];
    prop::collection::vec(fault, 0..12)
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        4 => (0..LABELS.len(), 1..3_u8).prop_map(|(name, host)| Event::Decide(name, host)),
        1 => any::<bool>().prop_map(Event::Elect),
        2 => (0..1000_u64).prop_map(Event::Pass),
        2 => (0..40_000_u64).prop_map(Event::Pass),
    ];
    prop::collection::vec(event, 0..40)
}

/// No drift scan is due during this, so none can hide a stale write.
async fn play(memory: &Memory, events: Vec<Event>) -> Desired {
    let mut desired = Desired::default();
    for label in LABELS {
        decide(&mut desired, label, EU);
    }
    let keys = json!({ "scan_interval": "1h" });
    let mut leaders = vec![Leader::start(memory, &keys, desired.clone())];
    for event in events {
        match event {
            Event::Decide(index, host) => {
                decide(&mut desired, LABELS[index], &format!("192.0.2.{host}"));
                leaders.last().expect("one runs").desired.send_replace(desired.clone());
            }
            Event::Elect(keeps_former) => {
                leaders.retain(|_| keeps_former);
                desired.position.index += 1;
                leaders.push(Leader::start(memory, &keys, desired.clone()));
            }
            Event::Pass(millis) => sleep(Duration::from_millis(millis)).await,
        }
    }
    pass(1500).await;
    assert_eq!(leaders.last().expect("one runs").status().behind_since, None);
    desired
}

proptest! {
    #[test]
    fn under_any_faults_the_newest_decision_stays_and_foreign_records_are_untouched(
        writes in faults(), reads in faults(), events in events(), refuses_lookups: bool,
    ) {
        let memory = Memory::default();
        memory.lock().set(&name("www"), Kind::A, 300, &[OTHER]);
        memory.lock().refuses_lookups = refuses_lookups;
        memory.lock().write_faults = writes.into();
        memory.lock().read_faults = reads.into();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().expect("a runtime");
        let desired = runtime.block_on(play(&memory, events));
        for label in LABELS {
            let target = desired.names.get(&name(label)).expect("decided");
            let Target::Records { sets, .. } = &**target else { unreachable!() };
            prop_assert!(sets[&Kind::A].values.keys().eq([&address(&memory, label)]), "{label}");
        }
        prop_assert_eq!(address(&memory, "www"), OTHER);
        let applied = memory.lock().applied.clone();
        let mut last = Position::default();
        for batch in applied.iter().filter(|batch| batch.len() > 1) {
            let fence = batch[0].after.as_ref().and_then(|set| stamp(set.values.keys().next()?));
            let (position, _) = fence.expect("every batch starts with the fence");
            prop_assert!(position >= last, "an older decision was written after a newer one");
            prop_assert!(batch.iter().all(|change| change.after.is_some()), "a name was emptied");
            last = position;
        }
    }
}
