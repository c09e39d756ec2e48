//! Decides whether a fault counts against the endpoint.
//!
//! What the endpoint did is evidence. The check's credentials, dependencies and limits are not, and
//! neither is the state of this host. A check type names the cause, and this module gives the result:
//!
//! | cause | result |
//! |---|---|
//! | [`failed`] | failure |
//! | [`misconfigured`], [`limit_exceeded_error`], [`dependency_failed`] | abstention |
//! | this host: [`abstained`], [`Spent::fault`] | abstention |
//!
//! An abstention must not hide evidence: see [`first_failure_or_abstention`] and [`needs_connection_test`].

use std::time::Duration;

use holdfast_failover::sample::{Abstention, AbstentionKind, Failure, FailureKind, Finding, Phase};
use holdfast_types::Timestamp;
use holdfast_types::spec::CheckKind;

use crate::tls::alerts::rejects_client_certificate;

/// The time by which a probe may exceed its deadline before this machine counts as overloaded.
const MAX_DEADLINE_OVERRUN: Duration = Duration::from_millis(250);
/// The largest difference between the wall clock and the monotonic clock during a probe.
const CLOCK_STEP: Duration = Duration::from_secs(1);

/// Why a probe ended without passing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The endpoint failed.
    Fail(Failure),
    /// This observer cannot tell.
    Abstain(Abstention),
}

impl std::fmt::Display for Stop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Fail(failure) => failure.fmt(f),
            Self::Abstain(why) => why.fmt(f),
        }
    }
}

impl Stop {
    /// Name of the finding in reports.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Fail(_) => "fail",
            Self::Abstain(_) => "abstain",
        }
    }

    /// Attributes this to a server that the check relies on, which makes it an abstention.
    pub(crate) fn attribute_to_dependency(self, server: &str) -> Self {
        match self.with_detail(|detail| format!("{server}: {detail}")) {
            Self::Fail(failure) => dependency_failed(failure.detail),
            own @ Self::Abstain(_) => own,
        }
    }

    pub(crate) fn with_detail(self, change: impl FnOnce(&str) -> String) -> Self {
        match self {
            Self::Fail(old) => failed(old.phase, old.kind, change(&old.detail)),
            Self::Abstain(old) => abstained(old.kind, change(&old.detail)),
        }
    }
}

/// What a step of a probe returns.
pub(crate) type Step<T = ()> = Result<T, Stop>;

/// A failure of the endpoint.
pub(crate) fn failed(phase: Phase, kind: FailureKind, detail: impl Into<String>) -> Stop {
    Stop::Fail(Failure::new(phase, kind, detail))
}

/// Trouble of this node.
pub(crate) fn abstained(kind: AbstentionKind, detail: impl Into<String>) -> Stop {
    Stop::Abstain(Abstention::new(kind, detail))
}

/// Trouble of something that the check relies on, such as a proxy.
pub(crate) fn dependency_failed(detail: impl Into<String>) -> Stop {
    abstained(AbstentionKind::Dependency, detail)
}

/// A fault in the check's own settings or credentials.
pub(crate) fn misconfigured(detail: impl Into<String>) -> Stop {
    abstained(AbstentionKind::Invalid, detail)
}

/// A response that may be correct, but is more than the check can read.
pub(crate) fn limit_exceeded_error(detail: impl Into<String>) -> Stop {
    abstained(AbstentionKind::Invalid, detail)
}

/// Turns a TLS alert about the check's own credentials into an abstention.
///
/// A demand for a certificate that the check lacks stays a failure, because it also stops clients
/// without one. A database makes that demand per account.
pub(crate) fn abstain_on_rejected_certificate(
    stop: Stop,
    kind: &CheckKind,
    has_certificate: bool,
) -> Stop {
    let is_own = has_certificate || matches!(kind, CheckKind::Database(_));
    match stop {
        Stop::Fail(failure) if is_own && rejects_client_certificate(&failure) => {
            misconfigured(failure.detail)
        }
        other => other,
    }
}

/// Combines conditions that must all hold: the first failure, or else the first abstention.
pub(crate) fn first_failure_or_abstention(first: Step, second: Step) -> Step {
    match (first, second) {
        (Ok(()), second) | (Err(Stop::Abstain(_)), second @ Err(Stop::Fail(_))) => second,
        (first, _) => first,
    }
}

/// Returns `true` if a probe that abstained before it connected could have connected all the same.
///
/// The other reasons, such as a missing route or a dead proxy, would stop a connection test too.
pub(crate) fn needs_connection_test(kind: &CheckKind, why: &Abstention) -> bool {
    why.kind == AbstentionKind::Invalid
        || kind.http_requests().first().is_some_and(|request| request.oauth2.is_some())
}

/// Returns the finding of a probe that could only test the connection.
///
/// It is never a pass: traffic must not return to an endpoint merely because its port is open.
pub(crate) fn connection_test_finding(why: Abstention, test: Finding) -> Finding {
    match test {
        Finding::Fail(failure) if failure.phase <= Phase::Tls => Finding::Fail(failure),
        _ => Finding::Abstain(why),
    }
}

/// The duration of a probe by both clocks, and the time that this machine lost.
pub(crate) struct ProbeTiming {
    pub(crate) latency: Duration,
    /// The time during which this machine did not run the probe.
    pub(crate) lost: Duration,
    pub(crate) limit: Duration,
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
}

impl ProbeTiming {
    /// The abstention that replaces a failure, if this machine caused it.
    pub(crate) fn fault(&self, failure: &Failure) -> Option<Abstention> {
        let wall = Duration::from_millis(self.to.0.abs_diff(self.from.0));
        let stepped = self.to < self.from || wall.abs_diff(self.latency) > CLOCK_STEP;
        let own = self.latency.saturating_sub(self.lost);
        let late = match failure.kind {
            // It was cut off before it had its time.
            FailureKind::Timeout => self.lost > Duration::ZERO && own < self.limit * 3 / 4,
            FailureKind::Slow => self.lost > self.latency / 8,
            _ => false,
        };
        if late || self.latency > self.limit + self.lost + MAX_DEADLINE_OVERRUN {
            let lost = self.lost.as_millis();
            let latency = self.latency.as_millis();
            let why = format!(
                "this host is overloaded: the agent was stalled for {lost} of {latency} ms"
            );
            Some(Abstention::new(AbstentionKind::Late, why))
        } else if stepped {
            let why = "the clock of this host jumped during the probe";
            Some(Abstention::new(AbstentionKind::ClockStep, why))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_of_this_node_are_told_apart() {
        use AbstentionKind::{ClockStep, Late};
        use FailureKind::{Refused, Slow, Timeout};
        let ms = Duration::from_millis;
        for (kind, latency, lost, (from, to), want) in [
            (Refused, 100, 0, (1000, 1100), None),
            (Refused, 100, 0, (1000, 1900), None),
            (Timeout, 1200, 0, (1000, 2200), None),
            (Refused, 5000, 0, (1000, 6000), Some(Late)),
            (Refused, 100, 0, (1000, 999), Some(ClockStep)),
            (Refused, 100, 0, (1000, 9000), Some(ClockStep)),
            // The deadline was put off, and the endpoint had all its time.
            (Timeout, 1600, 600, (1000, 2600), None),
            (Timeout, 4000, 3400, (1000, 5000), Some(Late)),
            (Refused, 800, 700, (1000, 1800), None),
            (Slow, 800, 700, (1000, 1800), Some(Late)),
            (Slow, 800, 10, (1000, 1800), None),
        ] {
            let spent = ProbeTiming {
                latency: ms(latency),
                lost: ms(lost),
                limit: ms(1000),
                from: Timestamp(from),
                to: Timestamp(to),
            };
            let fault = spent.fault(&Failure::new(Phase::Connect, kind, ""));
            assert_eq!(
                fault.map(|why| why.kind),
                want,
                "{kind:?} after {latency} ms, {lost} ms lost, {from} to {to}"
            );
        }
    }
}
