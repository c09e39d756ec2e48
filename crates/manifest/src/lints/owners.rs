//! Missing owners and overdue runbook reviews.

use holdfast_types::Timestamp;
use holdfast_types::spec::{Service, ServiceOwner, Tier};

/// The keys of its owner that a service of tier 0 lacks; others may do without them.
pub fn missing_owner_fields(service: &Service) -> Vec<&'static str> {
    let ServiceOwner { team, runbook, .. } = &service.context.owner;
    let keys = [("owner.team", team), ("owner.runbook", runbook)];
    let is_needed = service.dns.tier.map(Tier::number) == Some(0);
    let missing = keys.into_iter().filter(|(_, text)| is_needed && text.is_empty());
    missing.map(|(key, _)| key).collect()
}

/// That somebody has to check the runbook of a service again.
pub fn review_due(service: &Service, now: Timestamp) -> Option<String> {
    let owner = &service.context.owner;
    owner.is_review_due(now).then(|| {
        format!(
            "service {}: its runbook was last reviewed on {}; review it again, and update \
             owner.runbook_reviewed",
            service.id, owner.runbook_reviewed
        )
    })
}
