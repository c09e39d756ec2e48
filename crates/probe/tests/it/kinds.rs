//! What a probe finds, for each kind of check. This file has the helpers and what all kinds share.

mod chains;
mod domains;
mod external;
mod grpc;
mod handshakes;
mod pages;
mod protocols;
mod records;
mod responses;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RData;
use hickory_proto::rr::rdata::A;
use holdfast_failover::sample::{AbstentionKind as Why, FailureKind as K, Finding, Phase as P};
use holdfast_probe::{AddressPolicy, NetProber, ProbeReport};
use holdfast_types::DnsName;
use holdfast_types::spec::{
    Address, BodyExpectation, CheckKind, DnsCheck, Endpoint, GrpcCheck, HttpCheck, HttpVersion,
    StatusRange, TcpCheck, TlsCheck, TlsOptions,
};
use hyper::Request;
use hyper::body::Incoming;
use rustls::version::{TLS12, TLS13};

use crate::fixture::{
    clock, endpoint, http, is_late, ms, retry_while_late, running_clock, spec, tcp, trusting,
};
use crate::servers::{self, Authority, Zone, grpc_health, redirect, text};

/// What a case expects.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Want {
    Pass,
    Fail(P, K),
    Abstain(Why),
}

const LOCAL: fn() -> AddressPolicy =
    || AddressPolicy { allow_loopback: true, ..Default::default() };

async fn probe(at: SocketAddr, kind: CheckKind, timeout: Duration) -> ProbeReport {
    let prober = NetProber::new(LOCAL(), clock());
    prober.probe_debug(&spec(endpoint("a", at), kind, timeout)).await
}

async fn probe_slow_server(at: SocketAddr, kind: CheckKind, timeout: Duration) -> ProbeReport {
    let prober = NetProber::new(LOCAL(), running_clock());
    let spec = spec(endpoint("a", at), kind, timeout);
    let probe = async || prober.probe_debug(&spec).await;
    retry_while_late(probe, |report| is_late(&report.sample.finding)).await
}

fn found(report: &ProbeReport) -> Want {
    match &report.sample.finding {
        Finding::Pass => Want::Pass,
        Finding::Fail(failure) => Want::Fail(failure.phase, failure.kind),
        Finding::Abstain(why) => Want::Abstain(why.kind),
    }
}

/// Long enough that a loaded machine does not time out where the server answers.
const AMPLE: Duration = Duration::from_secs(20);
/// For servers that never answer.
const SHORT: Duration = Duration::from_millis(300);

async fn expect(case: &str, at: SocketAddr, kind: impl Into<Kind>, want: Want) {
    let Kind(kind) = kind.into();
    let report = match want {
        Want::Fail(_, K::Timeout) => probe_slow_server(at, kind, SHORT).await,
        Want::Fail(_, K::Slow) => probe_slow_server(at, kind, AMPLE).await,
        _ => probe(at, kind, AMPLE).await,
    };
    assert_eq!(found(&report), want, "{case}: {report:#?}");
    if let Finding::Fail(failure) = &report.sample.finding {
        assert!(!failure.detail.is_empty(), "{case}: a failure has a detail");
    }
}

struct Kind(CheckKind);
impl From<TcpCheck> for Kind {
    fn from(check: TcpCheck) -> Self {
        Self(CheckKind::Tcp(check))
    }
}
impl From<HttpCheck> for Kind {
    fn from(check: HttpCheck) -> Self {
        Self(CheckKind::Http(check))
    }
}
impl From<GrpcCheck> for Kind {
    fn from(check: GrpcCheck) -> Self {
        Self(CheckKind::Grpc(check))
    }
}
impl From<DnsCheck> for Kind {
    fn from(check: DnsCheck) -> Self {
        Self(CheckKind::Dns(check))
    }
}
impl From<TlsCheck> for Kind {
    fn from(check: TlsCheck) -> Self {
        Self(CheckKind::Tls(check))
    }
}

#[tokio::test]
async fn denied_addresses_are_not_connected_to() {
    let at = servers::http(|_| text(200, "")).await;
    let prober = NetProber::new(AddressPolicy::default(), clock());
    let report = prober.probe_debug(&spec(endpoint("a", at), CheckKind::Http(http()), AMPLE)).await;
    assert_eq!(found(&report), Want::Abstain(Why::Denied));
    assert_eq!(report.address, None, "nothing was connected to");
    assert!(report.notes.iter().any(|note| note.contains("probe.allow_loopback")), "{report:?}");
    let mut named = endpoint("a", at);
    named.address = Address::Name(DnsName::new("localhost").expect("valid"));
    let report = prober.probe_debug(&spec(named, CheckKind::Tcp(tcp()), AMPLE)).await;
    assert_eq!(found(&report), Want::Abstain(Why::Denied), "by name: {report:?}");
}

#[tokio::test]
async fn a_debug_report_tells_phases_address_and_assertions() {
    let authority = Authority::new();
    let config = authority.server("shop.test", (2027, 6, 1), &["http/1.1"]);
    let at = servers::https(config, |_| text(200, "fine")).await;
    let check = HttpCheck {
        tls: Some(trusting(&authority.pem)),
        expect_body: Some(BodyExpectation::Contains("fine".into())),
        ..http()
    };
    let report = probe(at, CheckKind::Http(check), AMPLE).await;
    assert_eq!((found(&report), report.address), (Want::Pass, Some(at)));
    let phases: Vec<_> = report.timings.iter().map(|(phase, _)| *phase).collect();
    let wanted = [P::Resolve, P::Connect, P::Tls, P::Send, P::FirstByte, P::Body, P::Assert];
    assert_eq!(phases, wanted);
    let total: Duration = report.timings.iter().map(|(_, took)| *took).sum();
    assert!(total <= report.sample.latency + ms(50), "the phases add up to the whole");
    let notes = report.notes.join("\n");
    for wanted in ["handshake: TLSv1_3", "days left", "status 200", "contains \"fine\""] {
        assert!(notes.contains(wanted), "{wanted:?} is missing in:\n{notes}");
    }
}

#[tokio::test]
async fn a_name_without_an_address_fails_in_resolution() {
    let mut nowhere = endpoint("a", servers::nobody().await);
    nowhere.address = Address::Name(DnsName::new("no-such-host.invalid").expect("valid"));
    let prober = NetProber::new(LOCAL(), clock());
    let report = prober.probe_debug(&spec(nowhere, CheckKind::Tcp(tcp()), AMPLE)).await;
    match &report.sample.finding {
        Finding::Fail(failure) => {
            assert_eq!((failure.phase, failure.kind), (P::Resolve, K::NoAddress))
        }
        other => panic!("{other:?}"),
    }
}
