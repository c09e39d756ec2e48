//! The kinds of check, one plain `async fn` each: it returns when the answer is judged, or at the first reason to
//! stop. None of them knows about deadlines; whoever calls them cuts them off.

pub(crate) mod command;
mod connection_test;
pub(crate) mod database;
pub(crate) mod dns;
pub(crate) mod domain;
pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod icmp;
pub(crate) mod promql;
pub(crate) mod tcp;
pub(crate) mod tls;
pub(crate) mod transaction;
pub(crate) mod udp;

use holdfast_failover::sample::AbstentionKind;
use holdfast_types::spec::CheckKind;

use crate::attribution::{Step, abstained};
use crate::prober::{ProbeContext, ProbeSpec};

/// How much of a check a probe runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeDepth {
    Full,
    ConnectionTest,
}

/// Runs the probe of the check's kind. Rarer kinds are boxed, so that no probe copies the largest future.
pub(crate) async fn probe(
    mut course: ProbeContext<'_>,
    spec: &ProbeSpec,
    depth: ProbeDepth,
) -> Step {
    if depth == ProbeDepth::ConnectionTest {
        return Box::pin(connection_test::probe(&mut course)).await;
    }
    let endpoint = &spec.endpoint;
    match &spec.check.kind {
        CheckKind::Http(check) if check.is_plain() => http::probe(&mut course, spec, check).await,
        CheckKind::Http(check) => Box::pin(http::probe_session(&mut course, check)).await,
        CheckKind::Tcp(check) if tcp::only_connects(&course, check) => {
            tcp::handshake(&mut course, endpoint, check).await
        }
        CheckKind::Tcp(check) => Box::pin(tcp::probe(&mut course, endpoint, check)).await,
        CheckKind::Grpc(check) => Box::pin(grpc::probe(&mut course, endpoint, check)).await,
        CheckKind::Dns(check) => Box::pin(dns::probe(&mut course, endpoint, check)).await,
        CheckKind::Tls(check) => Box::pin(tls::probe(&mut course, endpoint, check)).await,
        CheckKind::Database(check) => Box::pin(database::probe(&mut course, endpoint, check)).await,
        CheckKind::Icmp(check) => Box::pin(icmp::probe(&mut course, endpoint, check)).await,
        CheckKind::Udp(check) => Box::pin(udp::probe(&mut course, endpoint, check)).await,
        CheckKind::Promql(check) => Box::pin(promql::probe(&mut course, check)).await,
        CheckKind::Command(check) => Box::pin(command::probe(&mut course, check)).await,
        CheckKind::Transaction(check) => Box::pin(transaction::probe(&mut course, check)).await,
        CheckKind::Domain(check) => Box::pin(domain::probe(&mut course, check)).await,
        CheckKind::Heartbeat(_) => {
            let why = "heartbeats are reported by the endpoint, not probed";
            Err(abstained(AbstentionKind::Invalid, why))
        }
    }
}
