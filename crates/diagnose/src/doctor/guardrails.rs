//! Estimates how long the group's limits would delay recovery from the loss of one site.
//!
//! A pool's site is its region, or else its name. The estimate assumes unused budgets and healthy standbys.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_failover::removals::is_panic;
use holdfast_failover::site_loss::SiteLoss;
use holdfast_present::humanize;
use holdfast_types::RegionName;
use holdfast_types::logic_version::{EXEMPT_OUTAGES, EXPECTED_DOWNTIME};
use holdfast_types::spec::{Pool, Service, Settings};
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::{Convert as _, DecodeError};

use crate::{Facts, Finding};

const CHECK: &str = "guardrails";

/// Reports what the limits would cost. A group without limits has no finding.
pub(super) async fn check(facts: &Facts, cluster: &pb::GetClusterResponse) -> Vec<Finding> {
    let settings = match Settings::from_proto(cluster.settings.unwrap_or_default()) {
        Ok(settings) => settings,
        Err(error) => return vec![Finding::skipped(CHECK, &error.to_string())],
    };
    if settings.max_moves.is_none()
        && settings.max_removed_percent.or(settings.panic_percent).is_none()
    {
        return Vec::new();
    }
    if settings.exempt_outages {
        return vec![Finding::ok(CHECK, "outages are exempt from the failover and removal limits")];
    }
    match facts.services().await {
        Ok(services) => findings(&settings, cluster.logic_version, services),
        Err(failure) => vec![Finding::from_read_failure(CHECK, &failure)],
    }
}

fn site_name(pool: &Pool) -> &str {
    pool.region.as_ref().map_or(pool.name.as_str(), RegionName::as_str)
}

/// Returns what the loss of each site would need.
fn impact_by_lost_site(
    services: &[pb::ServiceEntry],
) -> Result<BTreeMap<String, SiteLoss>, DecodeError> {
    let mut losses = BTreeMap::<String, SiteLoss>::new();
    let mut endpoints = 0;
    for entry in services {
        let selection = entry.status.as_ref().and_then(|status| status.selection.as_ref());
        let Some((spec, selection)) = entry.spec.clone().zip(selection) else { continue };
        let spec = Service::from_proto(spec)?;
        let active = selection.active.as_deref();
        let active = spec.pools.iter().find(|pool| Some(pool.name.as_str()) == active);
        for lost in spec.pools.iter().map(site_name).collect::<BTreeSet<_>>() {
            let loss = losses.entry(lost.to_owned()).or_default();
            loss.add(&spec, active, |pool, _| site_name(pool) == lost);
        }
        endpoints += spec.endpoints().count();
    }
    // The limits also count the endpoints of services that have no pool at the site.
    for loss in losses.values_mut() {
        loss.endpoints = endpoints;
    }
    Ok(losses)
}

fn findings(settings: &Settings, version: u32, services: &[pb::ServiceEntry]) -> Vec<Finding> {
    let losses = match impact_by_lost_site(services) {
        Ok(losses) => losses,
        Err(error) => return vec![Finding::skipped(CHECK, &error.to_string())],
    };
    let next = |flag: &str| match version >= EXEMPT_OUTAGES {
        true => "holdfast settings set --exempt-outages true".to_owned(),
        false => format!("holdfast settings set {flag} none"),
    };
    let delay = |flag: &str, budget: String, need: String, loss: SiteLoss| {
        let wait = loss.wait(settings);
        let text = format!(
            "{need}; {flag} allows {budget} per {}, so some are delayed by {}",
            humanize::seconds(millis(settings.window)),
            humanize::duration(millis(wait)),
        );
        (!wait.is_zero()).then(|| Finding::warning(CHECK, text, next(flag)))
    };
    let moves = settings.max_moves.and_then(|budget| {
        let (site, loss) = losses.iter().max_by_key(|(_, loss)| loss.failovers)?;
        let need = format!("if {site} fails, {} services must fail over", loss.failovers);
        delay("--max-moves", budget.to_string(), need, SiteLoss { removals: 0, ..*loss })
    });
    let removals = settings.max_removed_percent.and_then(|percent| {
        let (site, loss) = losses.iter().max_by_key(|(_, loss)| loss.removals)?;
        let need = format!("if {site} fails, {} endpoints must leave DNS", loss.removals);
        let budget = format!("{percent}% of {}", loss.endpoints);
        delay("--max-removed-percent", budget, need, SiteLoss { failovers: 0, ..*loss })
    });
    let panic = settings.panic_percent.and_then(|percent| {
        let removing = losses.iter().filter(|(_, loss)| loss.removals > 0);
        let (site, loss) = removing.max_by_key(|(_, loss)| loss.down)?;
        // Older clusters panic however few endpoints they have.
        let panics = loss.exceeds_panic_threshold(settings) || version < EXPECTED_DOWNTIME && is_panic(settings, loss.down, loss.endpoints);
        let share = loss.down * 100 / loss.endpoints;
        let text = format!(
            "if {site} fails, {share}% of all endpoints are down; --panic-percent {percent} then keeps them in DNS indefinitely"
        );
        panics.then(|| Finding::warning(CHECK, text, next("--panic-percent")))
    });
    let delays = panic.into_iter().chain(moves).chain(removals).collect();
    Finding::or_ok(
        delays,
        CHECK,
        "the failover and removal limits are high enough for the loss of any one site",
    )
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample;

    use super::*;
    use crate::Level;

    /// A service whose pool `main` in region `eu` serves, with a pool named `standby`.
    fn entry(standby: &str, active: Option<&str>) -> pb::ServiceEntry {
        let spec = sample::service(&format!(
            "
apiVersion: holdfast/v1
kind: Service
metadata: {{ name: shop }}
spec:
  dns: {{ name: shop.example.test }}
  pools:
    - {{ name: main, region: eu, endpoints: [{{ name: a, address: '192.0.2.1:80' }}] }}
    - {{ name: {standby}, endpoints: [{{ name: b, address: '192.0.2.2:80' }}] }}
  checks: [{{ name: tcp, type: tcp }}]
"
        ));
        let selection = pb::Selection { active: active.map(Into::into), ..Default::default() };
        pb::ServiceEntry {
            spec: Some(spec.to_proto()),
            status: Some(pb::ServiceStatus { selection: Some(selection), ..Default::default() }),
            ..Default::default()
        }
    }

    fn only_finding(version: u32, entry: pb::ServiceEntry, copies: usize) -> Finding {
        let settings =
            Settings { max_moves: Some(50), max_removed_percent: Some(10), ..Default::default() };
        let mut found = findings(&settings, version, &vec![entry; copies]);
        assert_eq!(found.len(), 1, "{found:?}");
        found.remove(0)
    }

    #[test]
    fn a_site_beyond_the_failover_limit_is_reported_with_its_wait() {
        let text = "if eu fails, 200 services must fail over; \
                    --max-moves allows 50 per 60s, so some are delayed by 3m00s";
        assert_eq!(
            only_finding(EXEMPT_OUTAGES, entry("us", Some("main")), 200),
            Finding::warning(CHECK, text, "holdfast settings set --exempt-outages true")
        );
    }

    #[test]
    fn removals_are_reported_and_an_older_cluster_gets_a_command_that_it_accepts() {
        let text = "if us fails, 100 endpoints must leave DNS; \
                    --max-removed-percent allows 10% of 200 per 60s, so some are delayed by 4m00s";
        assert_eq!(
            only_finding(EXEMPT_OUTAGES - 1, entry("us", None), 100),
            Finding::warning(CHECK, text, "holdfast settings set --max-removed-percent none")
        );
    }

    #[test]
    fn a_site_whose_loss_causes_a_panic_is_reported() {
        for (percent, level) in [(50, Level::Warning), (51, Level::Ok)] {
            let settings = Settings { panic_percent: Some(percent), ..Default::default() };
            let found = findings(&settings, EXEMPT_OUTAGES, &vec![entry("us", None); 10]);
            assert_eq!(found[0].level, level, "{found:?}");
        }
    }

    #[test]
    fn observed_services_do_not_count_towards_a_panic() {
        let settings = Settings { panic_percent: Some(50), ..Default::default() };
        let mut services = vec![entry("us", None); 10];
        let rules = services[0].spec.as_mut().and_then(|spec| spec.failover.as_mut());
        rules.expect("declared").set_mode(pb::Mode::Observe);
        assert_eq!(findings(&settings, EXEMPT_OUTAGES, &services)[0].level, Level::Ok);
    }

    #[test]
    fn only_services_with_another_site_count_towards_the_limit() {
        for (standby, copies, level) in
            [("us", 50, Level::Ok), ("us", 51, Level::Warning), ("eu", 51, Level::Ok)]
        {
            let found = only_finding(EXEMPT_OUTAGES, entry(standby, Some("main")), copies);
            assert_eq!(found.level, level, "{found:?}");
        }
    }
}
