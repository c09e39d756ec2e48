//! When a withdrawal expires. `holdfast-model leases` checks that this is never too early.

use alloc::sync::Arc;

use holdfast_types::spec::Address;
use holdfast_types::time::Timestamp;

use super::*;
use crate::decision::Served;
use crate::writer_lease::RenewalLog;

const LEASE: Duration = Duration::from_secs(20);
const ELECTED: Duration = Duration::from_secs(50);
const WITHDRAWN: Duration = Duration::from_secs(100);

fn service() -> ServiceId {
    "db".parse().expect("an id")
}

fn guard(endpoint: &str) -> LeaseHolder {
    LeaseHolder::Guard(service(), endpoint.parse().expect("a name"))
}

fn awaiting(agents: &[u64], endpoint: bool) -> Option<Withdrawal> {
    Some(Withdrawal {
        since: Timestamp(0),
        agents: agents.iter().copied().map(AgentId).collect(),
        endpoint,
        fence: None,
        overdue: false,
        restored: false,
    })
}

fn grants(guarded: bool, withdrawal: Option<Withdrawal>) -> Authorizations {
    let holder = Served {
        pool: "eu".parse().expect("a name"),
        endpoint: "primary".parse().expect("a name"),
        address: Address::Ip([192, 0, 2, 1].into()),
        port: 5432,
        weight: 1,
    };
    let grant = Authorization {
        epoch: Epoch(7),
        holder,
        since: Timestamp(0),
        lease: LEASE,
        guarded,
        withdrawal,
        generation: 0,
    };
    [(service(), Arc::new(grant))].into()
}

fn log() -> RenewalLog {
    let mut log = RenewalLog::default();
    log.record_election_win(1, ELECTED);
    log.record(guard("primary"), Duration::from_secs(91));
    log.record(LeaseHolder::Agent(AgentId(2)), Duration::from_secs(93));
    log.record(LeaseHolder::Agent(AgentId(3)), Duration::from_secs(98));
    log.record(guard("standby"), Duration::from_secs(99));
    log
}

fn watch_withdrawal(guarded: bool) -> LeaseWatch {
    let mut watch = LeaseWatch::new(AgentId(1));
    watch.see(&grants(guarded, None), 0, ELECTED);
    watch.see(&grants(guarded, awaiting(&[2, 3], true)), 0, WITHDRAWN);
    assert!(watch.needs_renewal_ages());
    assert_eq!(counts_from(&watch), 100);
    watch.apply_renewal_ages(&log().ages(1, WITHDRAWN), WITHDRAWN);
    assert!(!watch.needs_renewal_ages());
    watch
}

/// The second from which the lease is counted.
fn counts_from(watch: &LeaseWatch) -> u64 {
    (watch.next(true).expect("a withdrawal") - over_after(LEASE)).as_secs()
}

#[test]
fn only_holders_that_have_not_acknowledged_delay_the_expiry() {
    let mut watch = watch_withdrawal(true);
    for (agents, second) in [(&[2, 3][..], 98), (&[2], 93), (&[], 91)] {
        watch.see(&grants(true, awaiting(agents, true)), 0, WITHDRAWN);
        assert_eq!(counts_from(&watch), second, "{agents:?}");
    }
}

#[test]
fn a_fence_has_a_whole_lease_before_it_is_overdue() {
    let mut watch = watch_withdrawal(false);
    watch.see(&grants(false, awaiting(&[2], true)), 0, WITHDRAWN);
    assert_eq!(counts_from(&watch), 100);
    watch.see(&grants(false, awaiting(&[2], false)), 0, WITHDRAWN);
    assert_eq!(counts_from(&watch), 93, "the fence has succeeded");
}

#[test]
fn an_expiry_is_repeated_only_after_another_lease() {
    let mut watch = watch_withdrawal(false);
    let now = Duration::from_secs(121);
    watch.told(&watch.to_expire(now), now);
    watch.see(&grants(false, awaiting(&[], true)), 0, now);
    assert_eq!(counts_from(&watch), 121);
}

#[test]
fn a_grant_that_begins_withdrawn_may_have_been_renewed_in_another_group() {
    let mut watch = LeaseWatch::new(AgentId(1));
    watch.see(&grants(true, awaiting(&[], true)), 0, WITHDRAWN);
    watch.apply_renewal_ages(&log().ages(1, WITHDRAWN), WITHDRAWN);
    assert_eq!(counts_from(&watch), 100);
}

#[test]
fn a_full_log_counts_every_holder_as_renewed() {
    let mut log = log();
    for id in 0..RenewalLog::MAX_HOLDERS as u64 {
        log.record(LeaseHolder::Agent(AgentId(id)), WITHDRAWN);
    }
    assert_eq!(log.ages(1, WITHDRAWN + LEASE).of(&guard("primary")), LEASE);
}
