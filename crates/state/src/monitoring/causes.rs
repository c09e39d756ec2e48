//! Causes: which alerts explain those of a service.
//!
//! ```text
//! EndpointDown ─▶ PoolDown, ServiceDegraded, FailedOver … ─▶ ServiceDown ─▶ RegionDown
//! ```
//!
//! The alert of a service that it needs explains each of them, too. People hear of the last one.

use alloc::vec::Vec;

use holdfast_ops::alert::{AlertFamily, AlertKey, Labels};
use holdfast_types::id::RegionName;

use super::conditions::{needed, service_down};
use super::region_outages::region_down;
use crate::ServiceState;
use crate::store::index::RegionIndex;

/// Returns the alerts of the service itself that explain one with these labels.
pub(super) fn own_causes(
    service: &ServiceState,
    family: AlertFamily,
    labels: &Labels,
    warns_early: bool,
) -> Vec<AlertKey> {
    use AlertFamily as F;
    let id = &service.spec.id;
    let whole: &[F] = match family {
        // Diverging data is worse than a missing standby.
        F::ServiceDegraded if labels.get("cause") == "several_primaries" => &[],
        // A lost spare explains none of these.
        F::ServiceDegraded
            if ["check", "capacity", "observers", "unreachable"].contains(&labels.get("cause")) =>
        {
            &[F::ServiceDown]
        }
        F::EndpointDown | F::PoolDown | F::ServiceDegraded => &[F::ServiceDown, F::RedundancyLost],
        F::AllDown | F::FailoverBlocked | F::RedundancyLost => &[F::ServiceDown],
        _ => &[],
    };
    let has_pool = family == F::EndpointDown && warns_early;
    // An endpoint has up to three more causes here, and its region.
    let mut causes = Vec::with_capacity(whole.len() + if has_pool { 4 } else { 0 });
    causes.extend(whole.iter().map(|cause| AlertKey::new(cause.label(), id.as_str())));
    if family == F::OverrideUnmet && !labels.get("pool").is_empty() {
        causes.push(AlertKey::of_part(F::FailedOver.label(), id, labels.get("pool")));
    }
    if family == F::DnsProviderLags {
        causes.push(AlertKey::new(family.label(), labels.get("provider")));
    }
    if has_pool {
        let pool = labels.get("pool");
        if service.selection.active.as_ref().is_none_or(|active| active.as_str() == pool) {
            causes.push(AlertKey::new(F::ServiceDegraded.label(), id.as_str()));
        }
        causes.extend(
            [F::FailedOver, F::PoolDown].map(|one| AlertKey::of_part(one.label(), id, pool)),
        );
    }
    causes
}

/// Returns the alerts outside the service that explain one of it with these labels.
pub(super) fn outer_causes(
    service: &ServiceState,
    labels: &Labels,
    regions: Option<&RegionIndex>,
) -> impl Iterator<Item = AlertKey> {
    let region = match labels.get("pool") {
        "" => regions.and_then(|regions| regions.behind(service)).map_or("", RegionName::as_str),
        _ => regions.map_or("", |_| labels.get("region")),
    };
    let region = (!region.is_empty()).then(|| region_down(region));
    region.into_iter().chain(needed(&service.spec).map(service_down))
}
