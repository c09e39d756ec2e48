//! The worst case of a site outage, in which many endpoints, an observer and the leader fail together.
//!
//! [`predict`] looks at one declaration, and decides which manifests are accepted. This prediction
//! adds what only a running agent knows, and no replicated decision depends on it.

use core::fmt;
use core::time::Duration;

use holdfast_types::spec::{Check, CheckKind, Service};

use super::{GroupTimes, Recovery, Shortfall, detection, predict};
use crate::ttl::calm_ttl;

/// The failures after which an observer has also ruled out a fault of its own network.
const FAILURES_TO_RULE_OUT_ISOLATION: u16 = 3;

/// A limit on concurrent probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeLimit {
    /// `probe.per_host`.
    PerHost,
    /// `probe.max_concurrency`.
    MaxConcurrency,
    /// The share of the process's file descriptors that probes may use.
    OpenFiles,
}

impl fmt::Display for ProbeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PerHost => "probe.per_host",
            Self::MaxConcurrency => "probe.max_concurrency",
            Self::OpenFiles => "the open file limit (LimitNOFILE)",
        })
    }
}

/// How long a service's probes can wait for other probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProbeDelay {
    /// Longest wait before each round.
    pub per_round: Duration,
    /// The limit that causes most of the wait; `None` if no limit can fill up.
    pub limit: Option<ProbeLimit>,
}

/// What a site outage adds to the failure of one endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SiteOutage {
    /// The wait for other probes.
    pub probes: ProbeDelay,
    /// Time after an election until the leader has warmed up and ignores dead observers.
    pub takeover: Duration,
}

impl SiteOutage {
    /// Predicts how long clients are without a service, as [`predict`] does for a lone failure.
    pub fn predict_recovery(
        self,
        service: &Service,
        old_ttl: Duration,
        group: GroupTimes,
    ) -> Recovery {
        let mut recovery = predict(service, old_ttl, group);
        let checks =
            service.required_checks().map(|check| (self.detection_time(check, group), check));
        if let Some((worst, check)) = checks.max_by_key(|(worst, _)| *worst) {
            // Observers keep probing while a new leader takes over.
            recovery.terms[0].worst = worst.max(self.takeover);
            recovery.check = Some(check.name.clone());
            recovery.by_heartbeat = matches!(check.kind, CheckKind::Heartbeat(_));
        }
        recovery
    }

    /// Returns by what a service misses its recovery time objective, under this floor of TTLs.
    pub fn rto_shortfall(
        self,
        service: &Service,
        floor: Duration,
        group: GroupTimes,
    ) -> Option<Shortfall> {
        let rto = service.context.objectives.rto?;
        let recovery = self.predict_recovery(service, calm_ttl(&service.dns, floor), group);
        let limit = self.probes.limit;
        (recovery.total().worst > rto).then_some(Shortfall { rto, recovery, limit })
    }

    /// Assumes that no probes overlap, as when errors arrive just before the timeout.
    fn detection_time(self, check: &Check, group: GroupTimes) -> Duration {
        let declared = detection(check).worst;
        if matches!(check.kind, CheckKind::Heartbeat(_)) {
            return declared;
        }
        let least = if group.doubt.is_zero() { 1 } else { FAILURES_TO_RULE_OUT_ISOLATION };
        let rounds = u32::from(check.fall.max(least));
        let gap = check.confirm.min(check.interval).max(check.timeout);
        let first = check.interval.saturating_add(check.timeout);
        let sequential = first.saturating_add(gap.saturating_mul(rounds - 1));
        let jitter = check.interval / 20;
        let waiting = self.probes.per_round.saturating_mul(rounds);
        declared.max(sequential).saturating_add(jitter).saturating_add(waiting)
    }
}
