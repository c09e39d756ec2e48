//! Explains the predicted recovery of clients: its parts, the longest one, and what makes that
//! shorter.
//!
//! [`holdfast_failover::recovery_time`] computes the times.

use alloc::format;
use alloc::string::String;

use holdfast_failover::recovery_time::{GroupTimes, Part, Recovery, SiteOutage, Term, predict};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;

/// Predicts how long clients would be without the service if its served endpoints died at `now`.
pub fn predicted_recovery(status: &ServiceStatus, group: GroupTimes, now: Timestamp) -> Reason {
    describe(&predict(&status.spec, status.ttl.longest_at(now), group), group)
}

/// Predicts the same for a site outage, and names the limit that would delay detection.
pub fn predicted_outage_recovery(
    status: &ServiceStatus,
    group: GroupTimes,
    outage: SiteOutage,
    now: Timestamp,
) -> Reason {
    let recovery = outage.predict(&status.spec, status.ttl.longest_at(now), group);
    let mut reason = describe(&recovery, group);
    if let Some(limit) = outage.probes.limit {
        let wait = spelled(outage.probes.per_round);
        reason.text += &format!(
            "; if all endpoints hang at once, each probe waits up to {wait} for a slot: raise {limit}"
        );
    }
    reason
}

fn describe(recovery: &Recovery, group: GroupTimes) -> Reason {
    let (total, longest) = (recovery.total(), recovery.dominant());
    let part = |(part, term): (Part, &Term)| {
        let text = format!("{}: {}{}", part.label(), in_words(term), why(part, recovery));
        Reason::new("recovery_part", part.label(), text)
            .fact("worst_ms", term.worst.as_millis())
            .fact("median_ms", term.median.as_millis())
    };
    let mut text = format!(
        "clients recover within {}; {} takes longest; to shorten it, use {}",
        in_words(&total),
        longest.label(),
        recovery.remedy()
    );
    if !group.doubt.is_zero() {
        let later = spelled(group.doubt);
        text += &format!(
            "; up to {later} longer if every anchor and every agent in other regions fails together \
             with the endpoint"
        );
    }
    Reason::new("recovery", longest.label(), text)
        .fact("worst_ms", total.worst.as_millis())
        .fact("median_ms", total.median.as_millis())
        .with(Part::ALL.into_iter().zip(&recovery.terms).map(part))
}

fn in_words(term: &Term) -> String {
    let (worst, median) = (spelled(term.worst), spelled(term.median));
    format!("{worst} worst case, {median} median")
}

fn why(part: Part, recovery: &Recovery) -> String {
    match (part, &recovery.check) {
        (Part::Detection, Some(check)) => format!(", by check {check}"),
        (Part::Commit, _) => ", including a leader election in the worst case".into(),
        (Part::Ttl, _) => ", for resolvers that honor it".into(),
        (Part::Detection | Part::Publish, _) => String::new(),
    }
}
