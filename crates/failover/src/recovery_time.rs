//! Predicts how long clients are without a service after an endpoint died, from the declaration
//! alone.
//!
//! ```text
//! detection                                   + commit                      + publish + TTL
//! worst, checked at its interval:  fall·I + t   two election timeouts         given     the longest still cached
//! worst, confirmed every c:        I + t + (fall−1)·c + t
//! median: half an interval less                 one round trip                given     half of it
//! ```
//!
//! The prediction holds for clients whose resolvers keep to TTLs, for a failure that every observer
//! sees, and without brakes. The first observer that sees a failure makes all others probe at once,
//! so detection is mostly faster than its limit. A service is as slow as its slowest check, because
//! a failure may show in that one only.
//!
//! Replicated decisions use these formulas, so they cannot change without a new logic version.
//! [`SiteOutage`] adds what happens when many endpoints fail together.
//!
//! Nothing is measured here; the events hold the real duration of a failover.

mod outage;

use core::fmt;
use core::time::Duration;

use holdfast_types::id::CheckName;
use holdfast_types::spec::{Check, CheckKind, Service};

pub use self::outage::{ProbeDelay, ProbeLimit, SiteOutage};
use crate::ttl::calm_ttl;
use crate::writer_lease::{over_after, renew_every};

/// Times that the group adds to every failover.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GroupTimes {
    /// Longest election timeout.
    pub election: Duration,
    /// Round trip from the leader to a quorum.
    pub round_trip: Duration,
    /// Time from the decision until every agent answers by it.
    pub publish: Duration,
    /// Additional time if every anchor and every other agent fails together with the endpoint.
    ///
    /// It is zero if observers ask neither.
    pub doubt: Duration,
}

/// Duration of one part of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Term {
    /// Longest duration.
    pub worst: Duration,
    /// Median duration.
    pub median: Duration,
}

/// Part of a recovery, in the order of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Time until a quorum of observers calls the endpoint down.
    Detection,
    /// Time until the group has agreed on the change.
    Commit,
    /// Time until every agent answers by it.
    Publish,
    /// Time until caches have dropped the old answer.
    Ttl,
}

impl Part {
    /// All parts, in the order of time.
    pub const ALL: [Self; 4] = [Self::Detection, Self::Commit, Self::Publish, Self::Ttl];

    /// Name of the part.
    pub fn label(self) -> &'static str {
        match self {
            Self::Detection => "detection",
            Self::Commit => "commit",
            Self::Publish => "publish",
            Self::Ttl => "ttl",
        }
    }
}

/// Predicted duration of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// Slowest check; `None` if the service has none.
    pub check: Option<CheckName>,
    /// `true` if the slowest check is a heartbeat check, for which only its TTL counts.
    pub by_heartbeat: bool,
    /// `true` if the service is exclusive, so agents may publish only after the former lease.
    pub by_lease: bool,
    /// Duration of each part, in the order of [`Part::ALL`].
    pub terms: [Term; 4],
}

impl Recovery {
    /// Returns the sum of all parts.
    pub fn total(&self) -> Term {
        let sum = |of: fn(&Term) -> Duration| self.terms.iter().map(of).sum();
        Term { worst: sum(|term| term.worst), median: sum(|term| term.median) }
    }

    /// Returns the part with the longest duration; the earliest one among equals.
    pub fn dominant(&self) -> Part {
        let mut longest = 0;
        for place in 1..self.terms.len() {
            if self.terms[place].worst > self.terms[longest].worst {
                longest = place;
            }
        }
        Part::ALL[longest]
    }

    /// Returns the settings that make the longest part shorter.
    pub fn remedy(&self) -> &'static str {
        match self.dominant() {
            Part::Detection if self.by_heartbeat => "a shorter ttl of the check",
            Part::Detection => "a shorter interval, timeout or confirm, or a smaller fall",
            Part::Commit => "shorter election timeouts (raft.election_timeout_max)",
            Part::Publish if self.by_lease => "a shorter failover.exclusive.lease",
            Part::Publish => "agents nearer to each other",
            Part::Ttl => "a shorter dns.ttl",
        }
    }
}

/// Predicts how long clients are without a service whose old answers caches keep for `old_ttl`.
pub fn predict(service: &Service, old_ttl: Duration, group: GroupTimes) -> Recovery {
    let slowest = service.required_checks().map(|check| (detection(check), check));
    let slowest = slowest.max_by_key(|(term, _)| term.worst);
    let none = Term { worst: Duration::ZERO, median: Duration::ZERO };
    let (detection, check) = slowest.map_or((none, None), |(term, check)| (term, Some(check)));
    let by_heartbeat = check.is_some_and(|check| matches!(check.kind, CheckKind::Heartbeat(_)));
    let check = check.map(|check| check.name.clone());
    let commit = Term { worst: group.election * 2, median: group.round_trip };
    // A dead endpoint acknowledges nothing, and no cache keeps an exclusive name.
    let exclusive = service.failover.exclusive.as_ref();
    let by_lease = exclusive.is_some();
    let wait = exclusive.map_or(none, |rules| lease_expiry_wait(rules.lease, detection));
    let old_ttl = if by_lease { Duration::ZERO } else { old_ttl };
    let publish = Term { worst: group.publish + wait.worst, median: group.publish + wait.median };
    let ttl = Term { worst: old_ttl, median: old_ttl / 2 };
    Recovery { check, by_heartbeat, by_lease, terms: [detection, commit, publish, ttl] }
}

/// Returns the wait for a writer's lease after its failure was detected.
///
/// The lease of a dead host runs during the detection. At worst, it is renewed until the withdrawal.
fn lease_expiry_wait(lease: Duration, detection: Term) -> Term {
    let worst = over_after(lease);
    Term { worst, median: worst.saturating_sub(detection.median + renew_every(lease) / 2) }
}

/// A recovery time objective that the declaration of a service cannot reach.
///
/// It is displayed with its arithmetic and a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortfall {
    rto: Duration,
    recovery: Recovery,
    /// The limit that delays detection, if any.
    limit: Option<ProbeLimit>,
}

impl Shortfall {
    /// Returns the time by which the worst recovery exceeds the objective.
    pub fn excess(&self) -> Duration {
        self.recovery.total().worst.saturating_sub(self.rto)
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} cannot be reached: ", self.rto)?;
        for (part, term) in Part::ALL.into_iter().zip(&self.recovery.terms) {
            let plus = if part == Part::Detection { "" } else { " + " };
            write!(f, "{plus}{} {:?}", part.label(), term.worst)?;
        }
        let (total, remedy) = (self.recovery.total().worst, self.recovery.remedy());
        if let Some(limit) = self.limit {
            return write!(f, " = {total:?} if all endpoints hang at once; raise {limit}");
        }
        write!(f, " = {total:?} at the worst; it needs {remedy}, or a longer rto")
    }
}

/// Returns by what a service misses its recovery time objective, under this floor of TTLs.
pub fn shortfall(service: &Service, floor: Duration, group: GroupTimes) -> Option<Shortfall> {
    let rto = service.context.objectives.rto?;
    let recovery = predict(service, calm_ttl(&service.dns, floor), group);
    (recovery.total().worst > rto).then_some(Shortfall { rto, recovery, limit: None })
}

/// Returns the time until an observer calls a dead endpoint down.
fn detection(check: &Check) -> Term {
    if let CheckKind::Heartbeat(heartbeat) = &check.kind {
        return Term { worst: heartbeat.ttl, median: heartbeat.ttl };
    }
    let Check { interval, timeout, fall, confirm, .. } = check;
    let worst = if check.kind.has_side_effects() && confirm < interval {
        // Its probes never overlap, so each one waits for the timeout of the last.
        let again = (*confirm).max(*timeout).saturating_mul(fall.saturating_sub(1).into());
        interval.saturating_add(*timeout).saturating_add(again)
    } else if confirm < interval {
        let again = fall.saturating_sub(1);
        interval
            .saturating_add(*timeout)
            .saturating_add(confirm.saturating_mul(again.into()))
            .saturating_add(if again == 0 { Duration::ZERO } else { *timeout })
    } else {
        interval.saturating_mul((*fall).into()).saturating_add(*timeout)
    };
    Term { worst, median: worst.saturating_sub(*interval / 2) }
}

#[cfg(test)]
mod tests;
