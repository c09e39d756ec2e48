//! Declarations, clocks and retries for the tests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::sample::{AbstentionKind, Finding};
use holdfast_probe::ProbeSpec;
use holdfast_testkit::TestClock;
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Address, Check, CheckKind, Endpoint, HttpCheck, TcpCheck, TlsOptions};
use holdfast_types::{CheckName, DnsName, EndpointName, ServiceId, Timestamp};

/// The time of these tests: 2026-11-21.
pub(crate) const NOW: Timestamp = Timestamp(1_795_219_200_000);

/// The number of probes after which a test gives up on a busy host.
const MAX_ATTEMPTS: usize = 50;

pub(crate) fn clock() -> Arc<dyn Clock> {
    Arc::new(TestClock::fixed(NOW))
}

/// For probes that wait: with a fixed clock, a slow probe would look like a clock step.
pub(crate) fn running_clock() -> Arc<dyn Clock> {
    Arc::new(TestClock::running(NOW))
}

pub(crate) fn is_late(finding: &Finding) -> bool {
    matches!(finding, Finding::Abstain(why) if why.kind == AbstentionKind::Late)
}

/// Returns the first result that is not late, or that of the last attempt.
///
/// A prober that its host stalls abstains instead of reporting `Slow` or `Timeout`.
pub(crate) async fn retry_while_late<T>(
    probe: impl AsyncFn() -> T,
    is_late: impl Fn(&T) -> bool,
) -> T {
    for _ in 1..MAX_ATTEMPTS {
        let result = probe().await;
        if !is_late(&result) {
            return result;
        }
    }
    probe().await
}

pub(crate) fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

pub(crate) fn endpoint(name: &str, at: SocketAddr) -> Endpoint {
    Endpoint {
        name: EndpointName::new(name).expect("valid"),
        address: Address::Ip(at.ip()),
        port: at.port(),
        weight: 1,
        probe: None,
    }
}

pub(crate) fn check(kind: CheckKind) -> Check {
    Check {
        interval: ms(1000),
        timeout: ms(500),
        rise: 2,
        fall: 3,
        confirm: ms(100),
        ..Check::new(CheckName::new("c").expect("valid"), kind)
    }
}

pub(crate) fn tcp() -> TcpCheck {
    TcpCheck::default()
}

pub(crate) fn http() -> HttpCheck {
    HttpCheck::default()
}

pub(crate) fn trusting(ca_pem: &str) -> TlsOptions {
    TlsOptions {
        server_name: Some("shop.test".into()),
        ca_pem: Some(ca_pem.into()),
        verify: true,
        min_days_left: None,
        ..TlsOptions::default()
    }
}

pub(crate) fn spec(endpoint: Endpoint, kind: CheckKind, timeout: Duration) -> ProbeSpec {
    ProbeSpec {
        target: Target {
            service: ServiceId::new("shop").expect("valid"),
            endpoint: endpoint.name.clone(),
            check: CheckName::new("c").expect("valid"),
        },
        service: DnsName::new("shop.test").expect("valid"),
        endpoint,
        needs_ipv4: false,
        check: check(kind).into(),
        timeout,
    }
}
