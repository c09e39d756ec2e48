//! Estimates how long the group's limits would delay recovery from the loss of one site.
//!
//! A pool's site is its region, or else its name. The estimate assumes unused budgets and healthy standbys.

use std::collections::BTreeMap;

use holdfast_failover::removals::MIN_PANIC_ENDPOINTS;
use holdfast_ops::resource::Verb;
use holdfast_types::logic_version::{EXEMPT_OUTAGES, EXPECTED_DOWNTIME};
use holdfast_wire::pb::v1 as pb;

use super::{Finding, Level};
use crate::client::Client;
use crate::command::failover::service;
use crate::humanize;

const CHECK: &str = "guardrails";

/// Reports what the limits would cost. A group without limits has no finding.
pub(super) async fn judge(client: &mut Client, cluster: &pb::GetClusterResponse) -> Vec<Finding> {
    let settings = cluster.settings.unwrap_or_default();
    if settings.max_moves.or(settings.max_removed_percent).or(settings.panic_percent).is_none() {
        return Vec::new();
    }
    if settings.exempt_outages {
        return vec![Finding::ok(CHECK, "outages are exempt from the failover and removal limits")];
    }
    match service::list(client, "", true).await {
        Ok(list) => findings(&settings, cluster.logic_version, &list.services),
        Err(failure) if failure.is_denied() => vec![Finding::unchecked(CHECK, Verb::Read)],
        Err(failure) => {
            let text = format!("not checked: {}", failure.message());
            vec![Finding { level: Level::Unchecked, ..Finding::ok(CHECK, text) }]
        }
    }
}

/// The changes that the loss of each site would need.
#[derive(Default)]
struct Exposure<'a> {
    /// Services that would fail over, by site.
    moves: BTreeMap<&'a str, usize>,
    /// Endpoints that would leave answers in which other sites remain, by site.
    removals: BTreeMap<&'a str, usize>,
    /// Endpoints by site.
    down: BTreeMap<&'a str, usize>,
    /// Endpoints of all services.
    endpoints: usize,
}

impl<'a> Exposure<'a> {
    fn add(&mut self, spec: &'a pb::Service, selection: &pb::Selection) {
        self.endpoints += spec.pools.iter().map(|pool| pool.endpoints.len()).sum::<usize>();
        for pool in &spec.pools {
            *self.down.entry(site(pool)).or_default() += pool.endpoints.len();
        }
        if spec.failover.as_ref().is_some_and(|rules| rules.mode() != pb::Mode::Enforce) {
            return;
        }
        for pool in &spec.pools {
            let is_elsewhere =
                |other: &pb::Pool| site(other) != site(pool) && !other.endpoints.is_empty();
            if !spec.pools.iter().any(is_elsewhere) {
                continue;
            }
            if selection.active.is_none() {
                let served = selection.served.iter().filter(|served| served.pool == pool.name);
                *self.removals.entry(site(pool)).or_default() += served.count();
            } else if selection.active.as_ref() == Some(&pool.name) {
                *self.moves.entry(site(pool)).or_default() += 1;
            }
        }
    }
}

fn site(pool: &pb::Pool) -> &str {
    pool.region.as_deref().unwrap_or(&pool.name)
}

fn findings(settings: &pb::Settings, version: u32, services: &[pb::ServiceEntry]) -> Vec<Finding> {
    let mut exposure = Exposure::default();
    for entry in services {
        let selection = entry.status.as_ref().and_then(|status| status.selection.as_ref());
        if let Some((spec, selection)) = entry.spec.as_ref().zip(selection) {
            exposure.add(spec, selection);
        }
    }
    let next = |flag: &str| match version >= EXEMPT_OUTAGES {
        true => "holdfast settings set --exempt-outages true".to_owned(),
        false => format!("holdfast settings set {flag} none"),
    };
    let delay = |flag: &str, budget: usize, sites: &BTreeMap<&str, usize>, change: &str| {
        let budget = budget.max(1);
        let (site, count) = sites.iter().max_by_key(|(_, count)| **count)?;
        let windows = count.saturating_sub(1) / budget;
        let text = format!(
            "if {site} fails, {count} {change}; {flag} allows {budget} per {}, so the last waits {}",
            humanize::seconds(settings.window_ms),
            humanize::duration(settings.window_ms * windows as u64),
        );
        (windows > 0).then(|| Finding::warning(CHECK, text, next(flag)))
    };
    let moves = settings.max_moves.and_then(|budget| {
        delay("--max-moves", budget as usize, &exposure.moves, "services must fail over")
    });
    let removals = settings.max_removed_percent.and_then(|percent| {
        let budget = exposure.endpoints * percent as usize / 100;
        delay("--max-removed-percent", budget, &exposure.removals, "endpoints must leave DNS")
    });
    let can_panic = exposure.endpoints >= MIN_PANIC_ENDPOINTS || version < EXPECTED_DOWNTIME;
    let panic = settings.panic_percent.filter(|_| can_panic).and_then(|percent| {
        let site = exposure.removals.keys().max_by_key(|site| exposure.down[*site])?;
        let share = exposure.down[site] * 100 / exposure.endpoints.max(1);
        let text = format!(
            "if {site} fails, {share}% of all endpoints are down; --panic-percent {percent} then keeps them in DNS indefinitely"
        );
        (share >= percent as usize).then(|| Finding::warning(CHECK, text, next("--panic-percent")))
    });
    let delays = panic.into_iter().chain(moves).chain(removals).collect();
    Finding::or_ok(delays, CHECK, "the loss of any one site fits the failover and removal limits")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A service whose pool `main` in region `eu` serves, with a pool named `standby`.
    fn entry(standby: &str, active: Option<&str>) -> pb::ServiceEntry {
        let pool = |name: &str, region: Option<&str>| pb::Pool {
            name: name.into(),
            region: region.map(Into::into),
            endpoints: vec![pb::Endpoint::default()],
            ..Default::default()
        };
        let pools = vec![pool("main", Some("eu")), pool(standby, None)];
        let selection = pb::Selection {
            active: active.map(Into::into),
            served: vec![pb::Served { pool: "main".into(), ..Default::default() }],
            ..Default::default()
        };
        pb::ServiceEntry {
            spec: Some(pb::Service { pools, ..Default::default() }),
            status: Some(pb::ServiceStatus { selection: Some(selection), ..Default::default() }),
            ..Default::default()
        }
    }

    fn only_finding(version: u32, entry: pb::ServiceEntry, copies: usize) -> Finding {
        let settings = pb::Settings {
            max_moves: Some(50),
            max_removed_percent: Some(10),
            window_ms: 60_000,
            ..Default::default()
        };
        let mut found = findings(&settings, version, &vec![entry; copies]);
        assert_eq!(found.len(), 1, "{found:?}");
        found.remove(0)
    }

    #[test]
    fn a_site_beyond_the_failover_limit_is_reported_with_its_wait() {
        let text = "if eu fails, 200 services must fail over; \
                    --max-moves allows 50 per 60s, so the last waits 3m00s";
        assert_eq!(
            only_finding(EXEMPT_OUTAGES, entry("us", Some("main")), 200),
            Finding::warning(CHECK, text, "holdfast settings set --exempt-outages true")
        );
    }

    #[test]
    fn removals_are_reported_and_an_older_cluster_gets_a_command_that_it_accepts() {
        let text = "if eu fails, 100 endpoints must leave DNS; \
                    --max-removed-percent allows 20 per 60s, so the last waits 4m00s";
        assert_eq!(
            only_finding(EXEMPT_OUTAGES - 1, entry("us", None), 100),
            Finding::warning(CHECK, text, "holdfast settings set --max-removed-percent none")
        );
    }

    #[test]
    fn a_site_whose_loss_causes_a_panic_is_reported() {
        for (percent, level) in [(50, Level::Warning), (51, Level::Ok)] {
            let settings = pb::Settings { panic_percent: Some(percent), ..Default::default() };
            let found = findings(&settings, EXEMPT_OUTAGES, &vec![entry("us", None); 10]);
            assert_eq!(found[0].level, level, "{found:?}");
        }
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
