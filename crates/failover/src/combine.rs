//! Combines the checks of one endpoint: into its health, and into the weight that it keeps.

use holdfast_types::id::CheckName;
use holdfast_types::spec::{CheckEffect, Service};

use crate::quorum::Verdict;

/// Returns the health that follows from the verdicts of an endpoint's checks.
///
/// Only required checks count. An unknown one counts neither as passing nor as failing.
pub fn health<'a>(
    spec: &Service,
    checks: impl Iterator<Item = (&'a CheckName, Verdict)>,
) -> Verdict {
    let (mut up, mut down) = (0, 0);
    for (_, verdict) in checks.filter(|(name, _)| spec.is_required(name)) {
        up += usize::from(verdict == Verdict::Up);
        down += usize::from(verdict == Verdict::Down);
    }
    if down >= spec.failures_needed() {
        Verdict::Down
    } else if up >= spec.passes_needed() {
        Verdict::Up
    } else {
        Verdict::Unknown
    }
}

/// Returns the lowest `weight_percent` of an endpoint's advisory checks that are down.
pub fn weight_percent<'a>(
    spec: &Service,
    checks: impl Iterator<Item = (&'a CheckName, Verdict)>,
) -> Option<u8> {
    let down = checks.filter(|(_, verdict)| *verdict == Verdict::Down);
    let declared = down.filter_map(|(name, _)| spec.check(name));
    let advisory = declared.filter(|check| check.effect == CheckEffect::Advisory);
    advisory.filter_map(|check| check.weight_percent).min()
}

/// Returns `true` if a check degrades its service: it is down, and has not taken its endpoint down.
///
/// A dependency is not part of an endpoint, so it counts whatever the endpoint's health.
pub fn degrades(spec: &Service, (name, check): (&CheckName, Verdict), endpoint: Verdict) -> bool {
    check == Verdict::Down
        && spec.check(name).is_some_and(|declared| {
            declared.effect != CheckEffect::Shadow
                && (endpoint != Verdict::Down || declared.address.is_some())
        })
}

/// Returns `true` if a check degrades its service by failing some probes of an endpoint that is up.
pub fn is_check_failing_intermittently(
    spec: &Service,
    (check, failure_percent): (&CheckName, u8),
    endpoint: Verdict,
) -> bool {
    failure_percent > 0 && endpoint == Verdict::Up && spec.is_required(check)
}
