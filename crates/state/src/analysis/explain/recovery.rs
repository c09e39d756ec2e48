//! Explains the predicted recovery of clients: its parts, the longest one, and what makes that
//! shorter.
//!
//! [`holdfast_failover::recovery_time`] computes the times.

use alloc::format;
use alloc::string::String;

use holdfast_failover::recovery_time::{GroupTimes, Part, Recovery, SiteOutage, Term, predict};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::RegionName;
use holdfast_types::spec::Mode;
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;
use crate::failover::budgets::outage_wait;
use crate::view::View;

/// Predicts how long clients would be without the service if its served endpoints died at `now`.
pub fn predicted_recovery(status: &ServiceStatus, group: GroupTimes, now: Timestamp) -> Reason {
    let recovery = predict(&status.spec, status.ttl.longest_at(now), group);
    describe(&recovery, group, recovery.remedy())
}

/// Predicts the same for a site outage, and names the limits that would delay it.
pub fn predicted_outage_recovery(
    view: &View,
    status: &ServiceStatus,
    group: GroupTimes,
    outage: SiteOutage,
    now: Timestamp,
) -> Reason {
    let mut recovery = outage.predict(&status.spec, status.ttl.longest_at(now), group);
    let site = serving_site(status);
    let neighbours = view.services.values().filter(|it| site.is_some() && serving_site(it) == site);
    let budget_wait = outage_wait(&view.settings, neighbours.count());
    let [_, commit, ..] = &mut recovery.terms;
    commit.worst += budget_wait;
    let remedy = if budget_wait.is_zero() || recovery.dominant() != Part::Commit {
        recovery.remedy()
    } else {
        "`holdfast settings set --exempt-outages true`"
    };
    let mut reason = describe(&recovery, group, remedy);
    if !budget_wait.is_zero() {
        let wait = spelled(budget_wait);
        reason.text +=
            &format!("; if its whole site fails, max_moves delays the commit by up to {wait}");
    }
    if let Some(limit) = outage.probes.limit {
        let wait = spelled(outage.probes.per_round);
        reason.text += &format!(
            "; if all endpoints hang at once, each probe waits up to {wait} for a slot: raise {limit}"
        );
    }
    reason
}

/// Returns the region, or else the name, of the pool from which a service would fail over.
fn serving_site(status: &ServiceStatus) -> Option<&str> {
    let spec = &status.spec;
    let can_fail_over = spec.failover.mode == Mode::Enforce && spec.pools.len() > 1;
    let active = status.selection.active.as_ref().filter(|_| can_fail_over)?;
    let pool = spec.pools.iter().find(|pool| pool.name == *active)?;
    Some(pool.region.as_ref().map_or(active.as_str(), RegionName::as_str))
}

fn describe(recovery: &Recovery, group: GroupTimes, remedy: &str) -> Reason {
    let (total, longest) = (recovery.total(), recovery.dominant());
    let part = |(part, term): (Part, &Term)| {
        let text = format!("{}: {}{}", part.label(), in_words(term), why(part, recovery));
        Reason::new("recovery_part", part.label(), text)
            .fact("worst_ms", term.worst.as_millis())
            .fact("median_ms", term.median.as_millis())
    };
    let mut text = format!(
        "clients recover within {}; {} takes longest; to shorten it, use {remedy}",
        in_words(&total),
        longest.label(),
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
