//! A simulated network partition for unprivileged agents in one process, as in the demo.
//!
//! Messages and probes to a partitioned address are dropped. No file or flag enables this.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{Abstention, Failure, FailureKind, Finding, Phase, Sample};
use holdfast_probe::{ProbeSpec, Prober};
use holdfast_types::spec::Address;
use holdfast_wire::peer::{Message, PeerAddress, Wire, WireError};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

/// The addresses of agents and endpoints that an agent does not reach. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Barrier(Arc<Mutex<BTreeSet<SocketAddr>>>);

impl PartialEq for Barrier {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Barrier {
    /// Bars these addresses, and no others.
    pub fn bar(&self, addresses: BTreeSet<SocketAddr>) {
        *self.0.lock() = addresses;
    }

    /// Puts an agent's messages and probes behind this barrier.
    pub(crate) fn wrap(&self, wire: &mut Arc<dyn Wire>, prober: &mut Arc<dyn Prober>) {
        let barred = Arc::new(PartitionedNetwork {
            barrier: self.clone(),
            wire: wire.clone(),
            prober: prober.clone(),
        });
        *wire = barred.clone();
        *prober = barred;
    }

    fn bars(&self, address: SocketAddr) -> bool {
        self.0.lock().contains(&address)
    }

    /// Lets an exchange time out if the barrier stands at its beginning or its end.
    async fn pass(
        &self,
        to: &PeerAddress,
        timeout: Duration,
        exchange: impl Future<Output = Result<Bytes, WireError>>,
    ) -> Result<Bytes, WireError> {
        let is_barred = || to.address.parse().is_ok_and(|address| self.bars(address));
        let end = Instant::now() + timeout;
        if !is_barred() {
            let answer = exchange.await;
            if !is_barred() {
                return answer;
            }
        }
        sleep_until(end).await;
        Err(WireError::Timeout(timeout))
    }
}

struct PartitionedNetwork {
    barrier: Barrier,
    wire: Arc<dyn Wire>,
    prober: Arc<dyn Prober>,
}

#[async_trait]
impl Wire for PartitionedNetwork {
    async fn call(
        &self,
        to: &PeerAddress,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.barrier.pass(to, timeout, self.wire.call(to, message, timeout)).await
    }

    async fn snapshot(
        &self,
        to: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.barrier.pass(to, timeout, self.wire.snapshot(to, head, chunks, timeout)).await
    }
}

impl Prober for PartitionedNetwork {
    fn resolve<'a>(
        &'a self,
        name: &'a holdfast_types::DnsName,
    ) -> BoxFuture<'a, Vec<std::net::IpAddr>> {
        self.prober.resolve(name)
    }

    fn identity(&self, spec: &ProbeSpec) -> Option<holdfast_probe::ProbeIdentity> {
        self.prober.identity(spec)
    }

    fn watch<'a>(&'a self, target: &'a Target) -> BoxFuture<'a, bool> {
        self.prober.watch(target)
    }

    fn enable_write_tests(&self) {
        self.prober.enable_write_tests();
    }

    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        match self.probe_blocked_by_partition(&spec) {
            Some(timeout) => timeout,
            None => self.prober.probe(spec),
        }
    }

    fn test_connection<'a>(
        &'a self,
        spec: &'a ProbeSpec,
        why: Abstention,
    ) -> BoxFuture<'a, Sample> {
        match self.probe_blocked_by_partition(spec) {
            Some(timeout) => timeout,
            None => self.prober.test_connection(spec, why),
        }
    }
}

impl PartitionedNetwork {
    /// Returns a probe that times out, if the endpoint is behind the barrier.
    fn probe_blocked_by_partition(&self, spec: &ProbeSpec) -> Option<BoxFuture<'static, Sample>> {
        let port = spec.endpoint.port;
        if !matches!(spec.endpoint.address, Address::Ip(ip) if self.barrier.bars((ip, port).into()))
        {
            return None;
        }
        let failure =
            Failure::new(Phase::Connect, FailureKind::Timeout, "simulated network partition");
        let sample = Sample { finding: Finding::Fail(failure), latency: spec.timeout, role: None };
        Some(sleep(spec.timeout).map(|()| sample).boxed())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::AgentId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_is_on_its_way_when_the_barrier_rises_is_lost() {
        let to = PeerAddress { id: AgentId(2), address: "127.0.0.1:7443".into() };
        let (barrier, limit) = (Barrier::default(), Duration::from_secs(1));
        assert!(barrier.pass(&to, limit, async { Ok(Bytes::new()) }).await.is_ok());
        let rising = async {
            barrier.bar(BTreeSet::from([to.address.parse().expect("an address")]));
            Ok(Bytes::new())
        };
        assert!(matches!(barrier.pass(&to, limit, rising).await, Err(WireError::Timeout(_))));
        let mut sent = false;
        let sending = async {
            sent = true;
            Ok(Bytes::new())
        };
        assert!(barrier.pass(&to, limit, sending).await.is_err());
        assert!(!sent);
    }
}
