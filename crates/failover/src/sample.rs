//! Samples: the results of single probes, without thresholds.
//!
//! The [`Sampler`](crate::sampler::Sampler) turns them into an opinion.

use alloc::string::String;
use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};

/// Phase of a probe in which it failed.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum Phase {
    /// Resolving the endpoint's name.
    Resolve,
    /// Opening the connection.
    Connect,
    /// TLS handshake, and judging the certificate.
    Tls,
    /// Sending the request.
    Send,
    /// Waiting for the first byte of the response.
    FirstByte,
    /// Reading the rest of the response.
    Body,
    /// Judging the response.
    Assert,
    /// Waiting for a heartbeat of the endpoint.
    Heartbeat,
}

impl Phase {
    /// Name of the phase in evidence, metrics and the CLI's output.
    pub fn label(self) -> &'static str {
        self.into()
    }
}

/// Kind of a probe's failure.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum FailureKind {
    /// The endpoint refused the connection.
    Refused,
    /// The connection was reset or closed early.
    Reset,
    /// There was no response in time.
    Timeout,
    /// There is no route, or the network reported the endpoint as unreachable.
    Unreachable,
    /// The name has no address.
    NoAddress,
    /// The certificate is invalid, or expires too soon.
    Certificate,
    /// The response violates its protocol.
    Protocol,
    /// The response has an unexpected status.
    Status,
    /// The response has unexpected content.
    Content,
    /// The response was right but too slow.
    Slow,
    /// The endpoint sent no heartbeat within its TTL.
    Silent,
    /// A database's commits wait for a standby.
    AwaitsStandby,
    /// A database turns clients away for lack of connection slots or memory.
    Overloaded,
    /// A database's storage is full, broken or stalled.
    Unwritable,
}

impl FailureKind {
    /// Returns the kind without a database's diagnosis, as cluster versions before 19 know it.
    #[must_use]
    pub fn without_diagnosis(self) -> Self {
        match self {
            Self::AwaitsStandby | Self::Overloaded | Self::Unwritable => Self::Status,
            other => other,
        }
    }

    /// Returns `true` if the endpoint itself answered, so the network to it works.
    pub fn is_answer(self) -> bool {
        !matches!(self, Self::Timeout | Self::Unreachable | Self::NoAddress | Self::Silent)
    }

    /// Name of the kind in evidence, metrics and the CLI's output.
    pub fn label(self) -> &'static str {
        self.into()
    }
}

/// Failure of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Phase in which the probe failed.
    pub phase: Phase,
    /// Kind of the failure.
    pub kind: FailureKind,
    /// Detail in one line, at most [`Failure::MAX_DETAIL`] bytes; never a secret or a whole body.
    pub detail: String,
}

impl Failure {
    /// Longest `detail` in bytes; longer texts are cut.
    pub const MAX_DETAIL: usize = 200;

    /// Creates a failure, with its detail cut to size.
    pub fn new(phase: Phase, kind: FailureKind, detail: impl Into<String>) -> Self {
        Self { phase, kind, detail: cut(detail.into()) }
    }
}

/// Cuts a detail to the longest length.
fn cut(mut detail: String) -> String {
    let most = Failure::MAX_DETAIL.min(detail.len());
    let end = (0..=most).rev().find(|&i| detail.is_char_boundary(i));
    detail.truncate(end.unwrap_or(0));
    detail
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.phase.label(), self.kind.label())?;
        if self.detail.is_empty() { Ok(()) } else { write!(f, ": {}", self.detail) }
    }
}

/// Trouble of an observer that keeps it from judging an endpoint.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum AbstentionKind {
    /// This agent is overloaded and ran the probe too late or too slowly.
    Late,
    /// The wall clock jumped, or the process was suspended, during the probe.
    ClockStep,
    /// The address is on a deny list.
    Denied,
    /// This agent lacks a resource, such as descriptors, memory or a local port.
    Resources,
    /// The declared check cannot be carried out, for example because its pattern does not parse.
    Invalid,
    /// This agent's resolvers do not give the addresses of the endpoint's name.
    Unresolved,
    /// This agent has no route to the address, or does not support its family.
    NoRoute,
    /// No anchor and no other agent has answered this agent since the endpoint failed.
    CutOff,
    /// Something that the check relies on fails, such as a proxy, a token endpoint or Prometheus.
    Dependency,
    /// This agent or its host is not set up for the check, such as for ICMP or a command.
    NotEnabled,
}

impl AbstentionKind {
    /// Name of the kind in evidence, metrics and the CLI's output.
    pub fn label(self) -> &'static str {
        self.into()
    }

    /// Returns what an operator can do about it.
    pub fn next_step(self) -> &'static str {
        match self {
            Self::Late => {
                "raise the limit that the observer names; if it names none, give it more CPU, or \
                 give the check a longer timeout"
            }
            Self::ClockStep => {
                "check time synchronization on the observer's host: timedatectl, chronyc tracking"
            }
            Self::Denied => {
                "allow the address in [probe] of each agent's configuration, or use one that agents \
                 may probe"
            }
            Self::Resources => {
                "check file descriptors, memory and local ports on the observer's host, and its \
                 agent's log"
            }
            Self::Invalid => {
                "correct the check and apply it again; holdfast check run SERVICE CHECK --debug tries it"
            }
            Self::Unresolved => {
                "check the resolvers on the observer's host (/etc/resolv.conf), or define the \
                 endpoint by IP address"
            }
            Self::NoRoute => {
                "add a route to the address on the observer's host, or give the endpoint an address \
                 that the host can reach"
            }
            Self::CutOff => "check the network of the observer's host",
            Self::NotEnabled => {
                "change the setting that the observer names, on its host: docs/guides/other-checks.md"
            }
            Self::Dependency => {
                "repair the server or program that the observer names, or correct its address and \
                 credentials in the check"
            }
        }
    }
}

/// Reason why a probe says nothing about the endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abstention {
    /// Kind of the observer's trouble.
    pub kind: AbstentionKind,
    /// Detail in one line, at most [`Failure::MAX_DETAIL`] bytes; never a secret.
    pub detail: String,
}

impl Abstention {
    /// Creates an abstention, with its detail cut to size.
    pub fn new(kind: AbstentionKind, detail: impl Into<String>) -> Self {
        Self { kind, detail: cut(detail.into()) }
    }
}

impl fmt::Display for Abstention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.label())?;
        if self.detail.is_empty() { Ok(()) } else { write!(f, ": {}", self.detail) }
    }
}

/// Finding of one probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// The endpoint answered as expected.
    Pass,
    /// The endpoint failed.
    Fail(Failure),
    /// The observer itself has trouble, which says nothing about the endpoint.
    Abstain(Abstention),
}

/// Replication role of a healthy endpoint. Where checks differ, the later variant counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EndpointRole {
    /// The endpoint accepts writes.
    Primary,
    /// The endpoint replicates from a primary.
    Standby,
    /// A standby whose replication is broken, or behind by more than `max_lag`.
    Lagging,
}

impl EndpointRole {
    /// Returns `true` for a standby, whether it lags or not.
    pub fn is_standby(self) -> bool {
        self != Self::Primary
    }

    /// Name of the role in the CLI's output.
    pub fn label(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
            Self::Lagging => "lagging",
        }
    }
}

/// Result of one probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// Finding of the probe.
    pub finding: Finding,
    /// Time from the start of the connection to the judgement.
    pub latency: Duration,
    /// Role of the endpoint, if the probe passed and its check reports roles.
    pub role: Option<EndpointRole>,
}
