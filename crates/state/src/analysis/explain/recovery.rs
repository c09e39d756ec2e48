//! Explains the predicted recovery of clients: its parts, the longest one, and what makes that
//! shorter.
//!
//! [`holdfast_failover::recovery_time`] computes the times.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::recovery_time::{GroupTimes, Part, Recovery, SiteOutage, Term, predict};
use holdfast_failover::site_loss::SiteLoss;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::RegionName;
use holdfast_types::spec::Pool;
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;
use crate::view::View;

/// Predicts how long clients would be without the service if its served endpoints died at `now`.
pub fn predicted_recovery(status: &ServiceStatus, group: GroupTimes, now: Timestamp) -> Reason {
    let recovery = predict(&status.spec, status.longest_ttl(now), group);
    describe_recovery(&recovery, group, recovery.remedy())
}

/// Predicts the same for a site outage, and names the limits that would delay it.
pub fn predicted_outage_recovery(
    view: &View,
    status: &ServiceStatus,
    group: GroupTimes,
    outage: SiteOutage,
    now: Timestamp,
) -> Reason {
    let mut recovery = outage.predict_recovery(&status.spec, status.longest_ttl(now), group);
    let served = status
        .spec
        .pools
        .iter()
        .filter(|pool| status.selection.served.iter().any(|one| one.pool == pool.name));
    let losses: Vec<_> =
        served.map(|pool| site_loss_impact(view, status, site_name(pool))).collect();
    let budget_wait = losses.iter().map(|it| it.wait(&view.settings)).max().unwrap_or_default();
    let [_, commit, ..] = &mut recovery.terms;
    commit.worst += budget_wait;
    let remedy = if budget_wait.is_zero() || recovery.dominant() != Part::Commit {
        recovery.remedy()
    } else {
        "the settings that `holdfast doctor` recommends"
    };
    let mut reason = describe_recovery(&recovery, group, remedy);
    if !budget_wait.is_zero() {
        let wait = spelled(budget_wait);
        reason.text += &format!(
            "; if its whole site fails, the cluster's limits delay the commit by up to {wait}"
        );
    }
    if losses.iter().any(|loss| loss.exceeds_panic_threshold(&view.settings)) {
        reason.text += "; a site outage would reach panic_percent, which keeps dead endpoints in DNS indefinitely";
    }
    if let Some(limit) = outage.probes.limit {
        let wait = spelled(outage.probes.per_round);
        reason.text += &format!(
            "; if all endpoints hang at once, each probe waits up to {wait} for a slot: raise {limit}"
        );
    }
    reason
}

/// Returns the region of a pool, or else its name.
fn site_name(pool: &Pool) -> &str {
    pool.region.as_ref().map_or(pool.name.as_str(), RegionName::as_str)
}

/// Returns the changes with which a service would compete if a site were lost.
fn site_loss_impact(view: &View, status: &ServiceStatus, lost: &str) -> SiteLoss {
    let mut loss = SiteLoss::default();
    for other in view.services.values().take_while(|_| !view.settings.exempt_outages) {
        let active =
            other.spec.pools.iter().find(|it| Some(&it.name) == other.selection.active.as_ref());
        loss.add(&other.spec, active, |pool, _| site_name(pool) == lost);
    }
    match status.selection.active {
        Some(_) => SiteLoss { removals: 0, ..loss },
        None => SiteLoss { failovers: 0, ..loss },
    }
}

fn describe_recovery(recovery: &Recovery, group: GroupTimes, remedy: &str) -> Reason {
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
            "; up to {later} longer if every probe.anchors address and every agent in other \
             regions fails together with the endpoint"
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
