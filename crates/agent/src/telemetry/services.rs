//! The series of each service, and of orders and pauses, as one view has them.
//!
//! They are written as text for each scrape. A recorder would keep the series of deleted services, and costs more.

use std::collections::BTreeMap;
use std::fmt::{Arguments, Display, Write as _};

use holdfast_failover::decision::Basis;
use holdfast_failover::observation::ObserverState;
use holdfast_failover::outages::Outage;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_state::View;
use holdfast_state::analysis::summary::DeliverySummary;
use metrics_exporter_prometheus::formatting::sanitize_label_value;

use super::exposition::count_dropped;
use crate::config::SeriesLimits;

/// Writes the series of one service.
type Fill = fn(&mut Series<'_>, &ServiceStatus, &View);

/// Name, help text and series of each gauge.
const SERVICE_GAUGES: [(&str, &str, Fill); 8] = [
    ("holdfast_service_info", "Always 1; labels give the team that owns a service", info),
    ("holdfast_service_state", "State of a service's DNS answer: 1 for the current state", state),
    ("holdfast_service_endpoints", "Endpoints of a service, by health status", verdicts),
    ("holdfast_service_served_endpoints", "Endpoints of a pool that are in the DNS answer", pools),
    ("holdfast_service_move_blocked", "1 while a guardrail blocks a failover", blocked),
    (
        "holdfast_service_changed_timestamp_seconds",
        "Time of the last change to the DNS answer",
        changed,
    ),
    (
        "holdfast_service_delivered",
        "1 if a DNS provider has the current answer",
        write_delivery_status,
    ),
    ("holdfast_service_provider_ttl_seconds", "TTL at a DNS provider", write_provider_ttl),
];
/// The gauges that `metrics.endpoints` asks for.
const ENDPOINT_GAUGES: [(&str, &str, Fill); 2] = [
    ("holdfast_endpoint_up", "1 if the endpoint is up, 0 if it is down, else NaN", endpoints),
    (
        "holdfast_service_reachable_ratio",
        "Ratio of served endpoints that a region's observers see as up",
        write_reachability,
    ),
];

/// The series of one gauge on a page.
struct Series<'a> {
    page: &'a mut String,
    name: &'static str,
    /// The service whose turn it is.
    service: &'a str,
    /// Series so far, with those beyond `most`.
    count: usize,
    most: usize,
}

impl Series<'_> {
    /// Writes a series if there is room. Each further label begins with a comma.
    fn add(&mut self, labels: Arguments<'_>, value: impl Display) {
        self.count += 1;
        if self.count <= self.most {
            let (name, service) = (self.name, self.service);
            // Writing to a String cannot fail.
            let _ = writeln!(self.page, "{name}{{service=\"{service}\"{labels}}} {value}");
        }
    }
}

/// Returns a view in the text format of Prometheus, and counts the series that the limits leave no room for.
pub(super) fn page_of(view: &View, limits: &SeriesLimits) -> String {
    let named = view.services.iter().map(|(id, status)| (id.to_string(), status));
    let mut allowed = named.filter(|(id, _)| limits.allows(id));
    let shown: Vec<_> = allowed.by_ref().take(limits.max_services).collect();
    let mut page = String::new();
    for (name, help, fill) in
        SERVICE_GAUGES.into_iter().chain(ENDPOINT_GAUGES.into_iter().filter(|_| limits.endpoints))
    {
        page += &head(name, help);
        let most = limits.max_series;
        let mut series = Series { page: &mut page, name, service: "", count: 0, most };
        for (service, status) in &shown {
            series.service = service;
            fill(&mut series, status, view);
        }
        count_dropped(name, series.count.saturating_sub(most));
        page.push('\n');
    }
    let pauses = view.pauses.len() + usize::from(view.pause.is_some());
    let undelivered = view
        .services
        .values()
        .filter(|status| status.deliveries.iter().any(|it| !it.is_delivered()));
    for (name, help, value) in [
        (
            "holdfast_dns_providers_failing",
            "DNS providers whose requests keep failing",
            view.failing_providers.len(),
        ),
        (
            "holdfast_services_undelivered",
            "Services that are out of sync at a DNS provider",
            undelivered.count(),
        ),
        ("holdfast_overrides", "Active overrides", view.overrides.len()),
        (
            "holdfast_pauses",
            "Active pauses of automatic failover (cluster, regions and services)",
            pauses,
        ),
        (
            "holdfast_services_without_series",
            "Services beyond metrics.max_services",
            allowed.count(),
        ),
    ] {
        page += &format!("{}{name} {value}\n\n", head(name, help));
    }
    page
}

pub(super) fn head(name: &str, help: &str) -> String {
    format!("# HELP {name} {help}\n# TYPE {name} gauge\n")
}

/// The team is the only free text among the labels; all others are names.
fn info(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    let team = sanitize_label_value(&status.spec.context.owner.team);
    series.add(format_args!(",team=\"{team}\""), 1);
}

/// What clients get, as status pages judge it, except that a lagging provider counts at once.
fn state(series: &mut Series<'_>, status: &ServiceStatus, view: &View) {
    let recorded = view.outages.get(&status.spec.id).map(|outages| outages.present);
    let at_providers = DeliverySummary::all(view, status).iter().map(DeliverySummary::outage).max();
    let present = match recorded.max(at_providers) {
        Some(Outage::Major) => "down",
        Some(Outage::Partial) => "degraded",
        Some(Outage::None) if status.selection.basis != Basis::Unjudged => "up",
        Some(Outage::None) | None => "unknown",
    };
    for state in ["up", "degraded", "down", "unknown"] {
        series.add(format_args!(",state=\"{state}\""), u8::from(state == present));
    }
}

fn verdicts(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    for verdict in [Verdict::Up, Verdict::Down, Verdict::Unknown] {
        let count = status.endpoints.iter().filter(|one| one.verdict == verdict).count();
        series.add(format_args!(",verdict=\"{}\"", verdict.label()), count);
    }
}

fn pools(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    for pool in &status.spec.pools {
        let count = status.selection.served.iter().filter(|one| one.pool == pool.name).count();
        series.add(format_args!(",pool=\"{}\"", pool.name), count);
    }
}

fn blocked(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    series.add(format_args!(""), u8::from(status.blocked.is_some()));
}

fn changed(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    series.add(format_args!(""), status.selected_at.0 as f64 / 1000.0);
}

fn write_delivery_status(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    for it in &status.deliveries {
        series.add(format_args!(",provider=\"{}\"", it.provider), u8::from(it.is_delivered()));
    }
}

fn write_provider_ttl(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    for it in status.deliveries.iter().filter(|it| !it.accepted.is_empty()) {
        series.add(format_args!(",provider=\"{}\"", it.provider), it.ttl.as_secs());
    }
}

fn endpoints(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    for one in &status.endpoints {
        let up = match one.verdict {
            Verdict::Up => "1",
            Verdict::Down => "0",
            Verdict::Unknown => "NaN",
        };
        series.add(format_args!(",endpoint=\"{}\"", one.endpoint), up);
    }
}

/// Weighs the served endpoints by each region's own votes, whatever the quorum decided.
fn write_reachability(series: &mut Series<'_>, status: &ServiceStatus, _: &View) {
    let weights: BTreeMap<_, _> =
        status.selection.served.iter().map(|it| (&it.endpoint, it.weight.max(1))).collect();
    let mut regions: BTreeMap<&str, (f64, f64)> = BTreeMap::new();
    for endpoint in &status.endpoints {
        let Some(weight) = weights.get(&endpoint.endpoint).copied().map(f64::from) else {
            continue;
        };
        let required = endpoint.checks.iter().filter(|it| status.spec.is_required(&it.check));
        let votes = required.flat_map(|check| &check.tally.regions);
        let mut passes: BTreeMap<&str, bool> = BTreeMap::new();
        for it in votes.filter(|it| it.vote != ObserverState::Unknown) {
            *passes.entry(it.region.as_str()).or_insert(true) &= it.vote == ObserverState::Up;
        }
        for (region, is_up) in passes {
            let (up, total) = regions.entry(region).or_default();
            *up += if is_up { weight } else { 0.0 };
            *total += weight;
        }
    }
    for (region, (up, total)) in regions {
        series.add(format_args!(",observer_region=\"{region}\""), up / total);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use holdfast_failover::delivery::Delivery;
    use holdfast_failover::outages::Outages;
    use holdfast_failover::quorum::RegionTally;
    use holdfast_types::Timestamp;
    use holdfast_types::hash::Hash;

    use super::*;
    use crate::testing::{pool, service, view_of};

    /// A page with every gauge: the only served endpoint of `shop` is down.
    pub(in crate::telemetry) fn sample() -> String {
        let pools = vec![pool("eu", 1, "e", "192.0.2.1"), pool("us", 2, "u", "192.0.2.2")];
        let mut shop = service(Duration::from_secs(5), pools);
        shop.context.owner.team = "the \"A\" team".into();
        let (id, mut view) = (shop.id.clone(), view_of([shop]));
        let status = Arc::make_mut(view.services.get_mut(&id).expect("declared"));
        status.endpoints[0].verdict = Verdict::Down;
        let votes = [("eu", ObserverState::Up), ("us", ObserverState::Down)];
        let regions = votes.map(|(region, vote)| RegionTally {
            region: region.parse().expect("a name"),
            observers: 1,
            up: u32::from(vote == ObserverState::Up),
            down: u32::from(vote == ObserverState::Down),
            vote,
        });
        Arc::make_mut(&mut status.endpoints[0].checks[0].tally).regions = regions.into();
        status.deliveries.push(Delivery {
            accepted: status.selection.served.clone(),
            ttl: Duration::from_secs(60),
            ..Delivery::new("corp".parse().expect("a name"), Hash([0; 32]), 1, Timestamp(1))
        });
        view.outages.insert(id, Arc::new(Outages::new(Outage::Major, Timestamp(1))));
        page_of(&view, &SeriesLimits { endpoints: true, ..SeriesLimits::default() })
    }

    #[test]
    fn a_service_shows_its_state_and_its_team_stays_text() {
        let page = sample();
        for line in [
            r#"holdfast_service_info{service="shop",team="the \"A\" team"} 1"#,
            r#"holdfast_service_state{service="shop",state="down"} 1"#,
            r#"holdfast_service_state{service="shop",state="up"} 0"#,
            r#"holdfast_service_endpoints{service="shop",verdict="down"} 1"#,
            r#"holdfast_service_served_endpoints{service="shop",pool="eu"} 1"#,
            r#"holdfast_service_served_endpoints{service="shop",pool="us"} 0"#,
            r#"holdfast_service_changed_timestamp_seconds{service="shop"} 0.001"#,
            r#"holdfast_service_delivered{service="shop",provider="corp"} 0"#,
            r#"holdfast_service_provider_ttl_seconds{service="shop",provider="corp"} 60"#,
            "holdfast_services_undelivered 1",
            r#"holdfast_service_reachable_ratio{service="shop",observer_region="eu"} 1"#,
            r#"holdfast_service_reachable_ratio{service="shop",observer_region="us"} 0"#,
            r#"holdfast_endpoint_up{service="shop",endpoint="e"} 0"#,
            r#"holdfast_endpoint_up{service="shop",endpoint="u"} NaN"#,
        ] {
            assert!(page.lines().any(|one| one == line), "{line} is not in\n{page}");
        }
    }
}
