//! Quorum reads that renew a writer lease, and the leader's record of them.
//!
//! [`RenewalLog`] has the two ordering rules that make the record safe.

use std::time::Duration;

use bytes::Bytes;
use holdfast_failover::writer_lease::{LeaseHolder, RenewalAges, RenewalLog};
use holdfast_types::AgentId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Group;
use crate::codec::{decode, encode};
use crate::error::ReadError;

/// A [`RenewalLog`] with its clock.
pub(crate) struct LeaseRenewals {
    started: Instant,
    log: Mutex<RenewalLog>,
}

impl LeaseRenewals {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), log: Mutex::default() }
    }

    /// Reads the clock under the lock, so that times in the log never decrease.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut RenewalLog, Duration) -> T) -> T {
        let mut log = self.log.lock();
        change(&mut log, self.started.elapsed())
    }
}

impl Group {
    /// As [`Group::read_index`], for a holder that takes a writer lease from the result.
    ///
    /// No other read gives a lease, because the leader would not wait for its end.
    pub async fn read_index_for_writer_lease(&self, holder: LeaseHolder) -> Result<u64, ReadError> {
        self.quorum_read(Some(holder)).await
    }

    /// Returns the ages of the leases under all grants whose withdrawal was committed before the
    /// call. `None` unless a quorum confirms in time that this agent leads.
    pub async fn lease_renewal_ages(&self, within: Duration) -> Option<RenewalAges> {
        let term = self.confirm_leadership(Instant::now() + within).await.ok()?.term;
        Some(self.0.link.renewals.update(|log, now| log.ages(term, now)))
    }
}

/// The body of a read-index request. Older agents send an empty one, and ignore it as leaders.
#[derive(Clone, PartialEq, prost::Message)]
struct ReadIndexRequest {
    /// Set if the read renews no lease.
    #[prost(bool, tag = "1")]
    is_plain: bool,
    /// The agent that renews its lease.
    #[prost(uint64, optional, tag = "2")]
    agent: Option<u64>,
    /// The service whose guard renews its lease.
    #[prost(string, tag = "3")]
    service: String,
    /// The endpoint of that guard.
    #[prost(string, tag = "4")]
    endpoint: String,
}

pub(super) fn encode_read_request(holder: Option<&LeaseHolder>) -> Bytes {
    let mut call = ReadIndexRequest::default();
    match holder {
        None => call.is_plain = true,
        Some(LeaseHolder::Agent(agent)) => call.agent = Some(agent.0),
        Some(LeaseHolder::Guard(service, endpoint)) => {
            call.service = service.to_string();
            call.endpoint = endpoint.to_string();
        }
        Some(LeaseHolder::Unknown) => {}
    }
    encode(&call).into()
}

/// Returns whose lease a read renews. A body that does not say may renew anybody's.
pub(super) fn decode_read_request(body: &[u8]) -> Option<LeaseHolder> {
    let call: ReadIndexRequest = decode("read", body).unwrap_or_default();
    if call.is_plain {
        return None;
    }
    Some(match (call.agent, call.service.parse(), call.endpoint.parse()) {
        (Some(agent), ..) => LeaseHolder::Agent(AgentId(agent)),
        (None, Ok(service), Ok(endpoint)) => LeaseHolder::Guard(service, endpoint),
        _ => LeaseHolder::Unknown,
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::testing_net::Cluster;

    const SECOND: Duration = Duration::from_secs(1);

    fn guard() -> LeaseHolder {
        LeaseHolder::Guard("shop/db".parse().expect("an id"), "eu-1".parse().expect("a name"))
    }

    async fn age(cluster: &Cluster, leader: u64, holder: &LeaseHolder) -> u64 {
        cluster
            .group(leader)
            .lease_renewal_ages(SECOND)
            .await
            .expect("it leads")
            .of(holder)
            .as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn the_leader_records_renewals_through_any_member_and_no_other_reads() {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        for member in 1..=3 {
            let group = cluster.group(member);
            let agent = LeaseHolder::Agent(AgentId(member));
            for holder in [guard(), agent.clone()] {
                group.read_index_for_writer_lease(holder).await.expect("a quorum");
                sleep(SECOND).await;
            }
            group.read_index().await.expect("a quorum");
            assert_eq!(age(&cluster, leader, &guard()).await, 2);
            assert_eq!(age(&cluster, leader, &agent).await, 1);
        }
    }

    #[test]
    fn the_read_of_an_older_agent_may_renew_any_lease() {
        assert_eq!(decode_read_request(b""), Some(LeaseHolder::Unknown));
        assert_eq!(decode_read_request(b"\xff"), Some(LeaseHolder::Unknown));
        assert!(encode_read_request(Some(&LeaseHolder::Unknown)).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_is_recorded_before_its_quorum_responds() {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        sleep(2 * SECOND).await;
        cluster.net.delay(SECOND / 100);
        let read = cluster.group(leader).read_index_for_writer_lease(guard());
        assert!(timeout(SECOND / 1000, read).await.is_err());
        assert_eq!(age(&cluster, leader, &guard()).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deposed_leader_has_no_ages_and_its_successor_counts_from_the_election() {
        let cluster = Cluster::formed(3).await;
        let deposed = cluster.leader().await;
        sleep(3 * SECOND).await;
        cluster.net.isolate(&[deposed]);
        let others: Vec<u64> = (1..=3).filter(|id| *id != deposed).collect();
        let successor = cluster.leader_among(&others).await;
        sleep(SECOND).await;
        assert_eq!(age(&cluster, successor, &guard()).await, 1);
        assert!(cluster.group(deposed).lease_renewal_ages(SECOND).await.is_none());
    }
}
