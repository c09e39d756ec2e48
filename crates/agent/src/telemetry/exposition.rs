//! The page of `/metrics`: what the recorder holds and what the view says, within the limits of `[metrics]`.
//!
//! The limits apply to what the recorder renders. So they hold for every metric, and cost those who count nothing. A
//! metric with too many series keeps the first ones in the order of their labels, so each scrape has the same ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_dns::beside_other_tasks;
use holdfast_state::View;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;
use metrics_exporter_prometheus::PrometheusHandle;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{drills, groups, objectives, readiness, runs, samples, services, writers};
use crate::config::SeriesLimits;
use crate::context::clock::GroupClock;
use crate::telemetry::node_status::AgentFacts;
use crate::telemetry::region_status::RegionTierStatus;

/// Series that a scrape lacked, by metric.
pub(super) const SERIES_DROPPED: &str = "holdfast_series_dropped_total";

/// Makes the page for each scrape.
pub(crate) struct Exposition {
    handle: PrometheusHandle,
    limits: SeriesLimits,
    /// `None` while the agent does not run.
    view: Option<watch::Receiver<Arc<View>>>,
    clock: Arc<dyn Clock>,
    region: RegionTierStatus,
    /// One page is made at a time, however many clients ask.
    turn: Mutex<()>,
}

impl Exposition {
    /// Returns the maker of pages, if this agent collects metrics.
    pub(crate) fn of(
        limits: &SeriesLimits,
        view: Option<watch::Receiver<Arc<View>>>,
        clock: Arc<dyn Clock>,
    ) -> Option<Self> {
        Some(Self {
            handle: super::metrics()?,
            limits: limits.clone(),
            view,
            clock,
            region: RegionTierStatus::default(),
            turn: Mutex::new(()),
        })
    }

    /// The same for an agent that runs, with both its tiers.
    pub(crate) fn of_agent(facts: &AgentFacts) -> Option<Self> {
        let (view, clock) = (facts.group().view(), Arc::new(GroupClock(facts.group().clone())));
        let own = Self::of(&facts.config().metrics, Some(view), clock)?;
        Some(Self { region: facts.region().clone(), ..own })
    }

    /// Makes the page.
    pub(crate) fn render(&self) -> String {
        beside_other_tasks(|| {
            let _turn = self.turn.lock();
            let view = self.view.as_ref().map(|view| view.current());
            let Some(view) = view else { return limited(&self.handle.render(), &self.limits) };
            let (mut computed, mut services) = self.pages_of(&view, self.clock.now());
            if let Some(facts) = self.region.running() {
                let group = facts.group();
                let view = group.view().current();
                let more = self.pages_of(&view, group.known_until());
                computed = groups::joined(&computed, group.id(), &more.0);
                services = groups::joined(&services, group.id(), &more.1);
            }
            let recorded = groups::without(self.handle.render(), &self.region.ended());
            limited(&(recorded + &computed), &self.limits) + &services
        })
    }

    /// Returns the series that a view gives: those of services apart, which keep their limits themselves.
    fn pages_of(&self, view: &View, now: Timestamp) -> (String, String) {
        let now = now.max(view.answers.at);
        let computed = objectives::page_of(view, now)
            + &readiness::page_of(view)
            + &runs::page_of(view, now)
            + &drills::page_of(view, now)
            + &super::backups::page_of(&view.backups)
            + &writers::page_of(view, now);
        (computed, services::page_of(view, &self.limits))
    }
}

/// Counts series of a metric that a scrape lacks.
pub(super) fn count_dropped(metric: &str, series: usize) {
    metrics::counter!(SERIES_DROPPED, "metric" => metric.to_owned()).increment(series as u64);
}

/// Returns a page without the series that the limits exclude. An empty line ends each metric.
fn limited(page: &str, limits: &SeriesLimits) -> String {
    let shorter = (!limits.keeps("*")).then(|| samples::added_up(page, |it| limits.keeps(it)));
    let page = shorter.as_deref().unwrap_or(page);
    let mut limited = String::with_capacity(page.len());
    for metric in page.split_terminator("\n\n") {
        let (head, samples): (Vec<&str>, Vec<&str>) =
            metric.lines().partition(|line| line.starts_with('#'));
        let name = head.first().and_then(|line| line.split(' ').nth(2)).unwrap_or_default();
        let is_allowed = |labels: &&str| service_in(labels).is_none_or(|id| limits.allows(id));
        let all: BTreeSet<&str> =
            samples.iter().copied().map(labels_of).filter(is_allowed).collect();
        let most = if name == SERIES_DROPPED { usize::MAX } else { limits.max_series };
        if all.len() > most {
            count_dropped(name, all.len() - most);
        }
        let kept: BTreeSet<&str> = all.into_iter().take(most).collect();
        let samples = samples.into_iter().filter(|sample| kept.contains(labels_of(sample)));
        limited.extend(head.into_iter().chain(samples).chain([""]).flat_map(|line| [line, "\n"]));
    }
    limited
}

/// Returns the labels of a sample, without the last one of a bucket or a quantile.
fn labels_of(sample: &str) -> &str {
    let labels = sample.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
    let labels = labels.map_or("", |(labels, _)| labels);
    let (others, last) = labels.rsplit_once(',').unwrap_or(("", labels));
    if last.starts_with("le=\"") || last.starts_with("quantile=\"") { others } else { labels }
}

fn service_in(labels: &str) -> Option<&str> {
    labels.split(',').find_map(|label| label.strip_prefix("service=\"")?.strip_suffix('"'))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_types::spec::{Pool, Service};

    use super::*;
    use crate::testing::{pool, service, view_of};

    /// Services `s0`, `s1` …, each with so many endpoints.
    fn view(services: usize, endpoints: usize) -> Arc<View> {
        let endpoint = |number: usize| {
            let address = format!("10.0.{}.{}", number / 250, number % 250 + 1);
            pool("eu", 1, &format!("e{number}"), &address).endpoints.remove(0)
        };
        let endpoints = (0..endpoints).map(endpoint).collect();
        let pool = Pool { endpoints, ..pool("eu", 1, "e", "10.0.0.1") };
        let numbered = |number| -> Service {
            let mut service = service(Duration::from_secs(5), vec![pool.clone()]);
            service.id = format!("s{number}").parse().expect("valid");
            service.dns.name = format!("s{number}.example.test").parse().expect("valid");
            service
        };
        Arc::new(view_of((0..services).map(numbered)))
    }

    /// The page after one scrape of each view, by an agent in which `record` has counted.
    fn scraped(limits: SeriesLimits, views: &[Arc<View>], record: fn()) -> String {
        let recorder = super::super::exporter().expect("buckets").build_recorder();
        let _local = metrics::set_default_local_recorder(&recorder);
        record();
        let (publish, view) = watch::channel(Arc::default());
        let exposition = Exposition {
            handle: recorder.handle(),
            limits,
            view: Some(view),
            clock: Arc::new(crate::context::clock::SystemClock),
            region: RegionTierStatus::default(),
            turn: Mutex::new(()),
        };
        let mut page = String::new();
        for view in views {
            publish.send_replace(view.clone());
            page = exposition.render();
        }
        page
    }

    fn series<'a>(page: &'a str, start: &str) -> BTreeSet<&'a str> {
        page.lines().filter(|line| line.starts_with(start)).collect()
    }

    #[test]
    fn ten_thousand_endpoints_have_no_series_until_asked_and_then_no_more_than_the_limit() {
        let views = [view(100, 100)];
        let page = scraped(SeriesLimits::default(), &views, || {});
        assert!(!page.contains("endpoint=\""), "{page}");
        assert_eq!(series(&page, "holdfast_service_state{").len(), 400);

        let asked = SeriesLimits { endpoints: true, ..SeriesLimits::default() };
        let page = scraped(asked.clone(), &views, || {});
        assert_eq!(series(&page, "holdfast_endpoint_up{").len(), 10_000);

        let twice = [views[0].clone(), views[0].clone()];
        let page = scraped(SeriesLimits { max_series: 250, ..asked }, &twice, || {});
        for metric in ["holdfast_endpoint_up{", "holdfast_service_state{"] {
            assert_eq!(series(&page, metric).len(), 250, "{metric}");
        }
        for (metric, count) in
            [("holdfast_endpoint_up", 2 * 9750), ("holdfast_service_state", 2 * 150)]
        {
            let line = format!("{SERIES_DROPPED}{{metric=\"{metric}\"}} {count}\n");
            assert!(page.contains(&line), "{:?}", series(&page, SERIES_DROPPED));
        }
    }

    #[test]
    fn only_allowed_services_appear_in_any_metric_and_deleted_ones_go() {
        let record = || {
            for service in ["s1", "s2"] {
                metrics::gauge!("holdfast_slo_target_ratio", "slo" => "a", "service" => service)
                    .set(1);
            }
        };
        let limits = SeriesLimits { services: vec!["s1*".into()], ..SeriesLimits::default() };
        let services = |page: &str| -> BTreeSet<String> {
            page.lines().map(labels_of).filter_map(service_in).map(str::to_owned).collect()
        };
        let page = scraped(limits.clone(), &[view(13, 1), view(11, 1)], record);
        assert_eq!(Vec::from_iter(services(&page)), ["s1", "s10"]);
        assert_eq!(series(&page, "holdfast_slo_target_ratio").len(), 1);

        let page = scraped(SeriesLimits { max_services: 1, ..limits }, &[view(13, 1)], record);
        assert_eq!(Vec::from_iter(services(&page)), ["s1"]);
        assert!(page.contains("\nholdfast_services_without_series 3\n"), "{page}");
    }

    #[test]
    fn counters_and_histograms_are_added_up_over_labels_that_are_not_listed() {
        let record = || {
            for (zone, rcode, count) in
                [("a", "NOERROR", 1), ("b", "NOERROR", 2), ("b", "REFUSED", 4)]
            {
                metrics::counter!("asked_total", "zone" => zone, "rcode" => rcode).increment(count);
            }
            for (zone, took) in [("a", 0.25), ("b", 2.0)] {
                metrics::histogram!("took_seconds", "zone" => zone).record(took);
                metrics::gauge!("ready", "zone" => zone).set(1);
            }
        };
        let limits = SeriesLimits { labels: vec!["rcode".into()], ..SeriesLimits::default() };
        let page = scraped(limits, &[view(0, 1)], record);
        let asked = ["asked_total{rcode=\"NOERROR\"} 3", "asked_total{rcode=\"REFUSED\"} 4"];
        assert_eq!(series(&page, "asked_total"), BTreeSet::from(asked));
        let buckets = "took_seconds_bucket{le=\"1\"} 1\ntook_seconds_bucket{le=\"2.5\"} 2\n";
        let end = "{le=\"+Inf\"} 2\ntook_seconds_sum 2.25\ntook_seconds_count 2\n\n";
        assert!(page.contains(buckets) && page.contains(end), "{page}");
        assert_eq!(series(&page, "ready{zone=").len(), 2);
    }

    #[test]
    fn a_histogram_stays_or_goes_with_all_its_buckets_and_the_defaults_change_no_page() {
        let recorder = super::super::exporter().expect("buckets").build_recorder();
        metrics::with_local_recorder(&recorder, || {
            for kind in ["tcp", "dns", "http"] {
                metrics::histogram!("holdfast_probe_duration_seconds", "kind" => kind).record(0.1);
            }
            metrics::histogram!("holdfast_raft_log_group_writes").record(1.0);
        });
        let page = recorder.handle().render();
        assert_eq!(limited(&page, &SeriesLimits::default()), page);
        let short = limited(&page, &SeriesLimits { max_series: 1, ..SeriesLimits::default() });
        let expected = page.lines().filter(|line| !line.contains("tcp") && !line.contains("http"));
        assert_eq!(Vec::from_iter(short.lines()), Vec::from_iter(expected));
    }
}
