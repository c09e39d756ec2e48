//! What a restore keeps, skips and holds back. Runs, drills and writers have their tests beside them.

use core::time::Duration;

use holdfast_failover::overrides::Order;
use holdfast_ops::alert::{
    Destination, GroupState, Labels, OutboxChange, OutsideAlert, OutsideReport, PendingNotification,
};
use holdfast_types::id::GroupId;
use holdfast_types::sealed::{Sealed, SealingKeyId};
use holdfast_types::spec::KeyAlgorithm;
use holdfast_types::spec::fixtures::{service, zone};
use holdfast_types::zone::copied::is_newer;
use holdfast_types::zone::signing::ZoneKey;

use super::*;
use crate::cluster::membership::Member;
use crate::testing::{apply, restore_order, restored, with_route};

const NOON: Timestamp = Timestamp(1_800_000_000_000);
const HOUR: Duration = Duration::from_secs(3600);

fn lost() -> State {
    let mut state = with_route(NOON);
    apply(&mut state, NOON, Command::ApplyZone { zone: zone(), if_revision: None });
    apply(&mut state, NOON, Command::ApplyService { service: service(), if_revision: None });
    state
}

fn serial(state: &State) -> u32 {
    state.data.zones[&zone().name].serial()
}

fn members(all: &[(u64, &str)]) -> Membership {
    let member = |(id, address): &(u64, &str)| {
        let (name, region, api_address) = (format!("a{id}"), "eu".into(), String::new());
        let peer_address = String::from(*address);
        (AgentId(*id), Member { name, region, peer_address, api_address, directory: 1 })
    };
    let voters = all.iter().map(|(id, _)| AgentId(*id)).collect();
    Membership { members: all.iter().map(member).collect(), voters, ..Membership::default() }
}

#[test]
fn a_group_is_as_new_until_something_is_declared() {
    let mut state = State::new(GroupId(1));
    apply(&mut state, NOON, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    assert_eq!(state.data.declared_summary(), None);
    let summary = lost().data.declared_summary();
    assert_eq!(summary.as_deref(), Some("zones: 1, services: 1, other declarations: 2"));
}

#[test]
fn the_audit_chain_goes_on_with_a_record_of_who_restored_which_backup() {
    let lost = lost();
    let order = restore_order(&lost, HOUR);
    let restore = || State::from_backup(lost.snapshot().clone(), &members(&[(1, "x")]), &order);
    let (state, records) = restore();
    let (first, head) = (&records[0], lost.audit_head());
    assert_eq!((first.sequence, first.previous), (head.length + 1, head.hash));
    assert_eq!(first.content.event, Event::GroupRestored(order.backup.clone()));
    assert_eq!((&first.content.actor, first.content.at), (&order.actor, NOON + HOUR));
    assert_eq!(records.last().map(Record::head), Some(state.audit_head()));
    assert_eq!(state.hash(), restore().0.hash(), "every member makes the same state");
}

#[test]
fn serials_and_epochs_pass_those_of_a_group_that_went_on_busily() {
    for age in [Duration::ZERO, HOUR, 60 * 24 * HOUR] {
        let lost = lost();
        let state = restored(&lost, age);
        let written = 1_000_000 + 100 * age.as_secs();
        let reached = serial(&lost).wrapping_add(u32::try_from(written).expect("it fits"));
        assert!(is_newer(serial(&state), reached), "{age:?}");
        assert!(is_newer(serial(&state), serial(&lost)), "{age:?}");
        let epoch = state.data.services.get(&service().id).expect("restored").epoch;
        assert!(epoch.0 > lost.index() + 10 * (written - 1_000_000), "{age:?}");
    }
    let (lost, years) = (lost(), 3000 * 24 * HOUR);
    assert!(is_newer(serial(&restored(&lost, years)), serial(&lost)), "it never wraps around");
}

#[test]
fn orders_that_ran_out_meanwhile_end_and_a_pause_begins_if_it_is_asked_for() {
    let mut lost = lost();
    for (pool, lasting) in [("eu", HOUR), ("us", 3 * HOUR)] {
        let (service, order) = (service().id, Order::Pin(pool.parse().expect("a name")));
        let (reason, ticket) = ("a test".into(), String::new());
        apply(&mut lost, NOON, Command::SetOverride { service, order, reason, lasting, ticket });
    }
    assert!(restored(&lost, 4 * HOUR).data.overrides.is_empty());
    let order = RestoreOrder { pause: Some(HOUR), ..restore_order(&lost, 2 * HOUR) };
    let (state, _) = State::from_backup(lost.snapshot().clone(), &members(&[]), &order);
    assert_eq!(state.data.overrides.len(), 1);
    assert_eq!(state.data.pause.as_ref().map(|pause| pause.expires_at), Some(NOON + 3 * HOUR));
}

#[test]
fn a_new_key_is_not_ready_for_the_parent_because_time_has_passed_without_answers() {
    let mut lost = lost();
    let private = Sealed { key: SealingKeyId([0; 8]), nonce: [0; 12], ciphertext: Vec::new() };
    let (algorithm, public) = (KeyAlgorithm::Ed25519, Vec::from([1; 32]));
    let key = ZoneKey { algorithm, public, private, created: NOON };
    lost.change_zone(&zone().name, |zone| zone.signing.add(key.clone(), NOON + HOUR));
    let state = restored(&lost, 100 * HOUR);
    let zone = &state.data.zones[&zone().name];
    assert_eq!((&zone.signing.keys, zone.signing.ready), (&Vec::from([key]), false));
    assert!(zone.key_due().is_some_and(|due| due > NOON + 100 * HOUR));
}

#[test]
fn a_notification_that_waited_is_sent_only_when_a_person_asks() {
    let mut lost = lost();
    let receiver = "chat".parse().expect("a name");
    let to = Destination::of_test(&receiver);
    let change = OutboxChange::Write(PendingNotification::of_test(&receiver));
    apply(&mut lost, NOON, Command::ChangeOutbox { to: to.clone(), change });
    let is_due = |state: &State| {
        state.data.outbox.due(state.data.at, 9).iter().any(|(place, _)| **place == to)
    };
    assert!(is_due(&lost));
    let mut state = restored(&lost, HOUR);
    assert!(!is_due(&state));
    let retry = Command::ChangeOutbox { to: to.clone(), change: OutboxChange::Retry };
    apply(&mut state, NOON + HOUR, retry);
    assert!(is_due(&state));
}

#[test]
fn new_members_may_have_the_numbers_and_addresses_of_lost_ones() {
    let mut lost = members(&[(1, "one"), (4, "four"), (5, "five")]);
    lost.retired.extend([AgentId(2), AgentId(3)]);
    let next = succeed(&lost, &members(&[(1, "one"), (2, "two"), (4, "moved")]), NOON);
    let used: Vec<u64> = (1..=6).filter(|id| next.is_former(AgentId(*id))).collect();
    assert_eq!(used, [3, 5]);
    let told: Vec<&str> = next.former.values().map(|one| one.peer_address.as_str()).collect();
    assert_eq!(told, ["four", "five"]);
}

#[test]
fn a_backup_under_older_rules_gets_those_of_the_empty_group() {
    for version in 2..State::LOGIC_VERSION {
        let mut lost = State::new(GroupId(1));
        apply(&mut lost, NOON, Command::RaiseLogicVersion { version });
        apply(&mut lost, NOON, Command::ApplyZone { zone: zone(), if_revision: None });
        apply(&mut lost, NOON, Command::ApplyService { service: service(), if_revision: None });
        let order = restore_order(&lost, HOUR);
        let (state, records) = State::from_backup(lost.snapshot().clone(), &members(&[]), &order);
        assert_eq!((state.data.logic_version, state.data.services.len()), (order.logic_version, 1));
        assert_eq!(records[0].content.event.kind(), "group.restored", "{version}");
    }
}

#[test]
fn a_delivered_alert_is_sent_again_under_its_key() {
    for reached in [true, false] {
        let mut lost = with_route(NOON);
        let labels = Labels::new([("severity", "critical")]).expect("valid");
        let report = OutsideReport { until: NOON + HOUR, ..OutsideReport::default() };
        let alerts = Vec::from([OutsideAlert { labels, report }]);
        apply(&mut lost, NOON, Command::ReportAlerts { alerts });
        let (key, group) = lost.data.groups.iter().next().expect("it has a page");
        let (key, mut group) = (key.clone(), GroupState::clone(group));
        group.told.values_mut().for_each(|last| last.reached = reached);
        lost.put_group(&key, Some(group));
        let state = restored(&lost, HOUR / 60);
        let due = state.data.outbox.due(state.data.at, 9);
        assert_eq!(due.iter().any(|(to, _)| to.group == key), reached);
    }
}
