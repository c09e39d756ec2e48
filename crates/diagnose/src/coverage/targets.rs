//! Compares the targets of SLOs with those of their dependencies, journeys and SLAs.
//!
//! The arithmetic assumes that services fail independently, and that each just meets its target.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::{Indicator, Journey, Percent, Slo, SloTerms};
use holdfast_present::figures::percent;
use holdfast_present::humanize;
use holdfast_types::spec::Service;
use holdfast_types::{ResourceName, ServiceId};

use super::backlog::{BacklogCandidate, Kind};
use super::inventory::Inventory;

/// Label of an SLO that is promised in a contract; its value names the contract.
pub(super) const SLA: &str = Slo::SLA_LABEL;
/// Label of an SLO that measures a whole journey; its value names the journey.
const JOURNEY: &str = "journey";
/// Differences below this are rounding errors.
const TOLERANCE: f64 = 1e-9;
/// Dependencies that a finding names.
const MAX_NAMED: usize = 5;
/// Shared dependencies of a journey that count, the weakest first. Each doubles the work.
const MAX_SHARED: usize = 8;

/// An SLO with its effective target.
#[derive(Debug, Clone, Copy)]
struct Objective<'a> {
    name: &'a ResourceName,
    slo: &'a Slo,
    target: Percent,
    /// The journeys of its group, if they could be read.
    journeys: Option<&'a BTreeMap<ResourceName, Journey>>,
}

impl Objective<'_> {
    /// Returns the journey that the SLO measures, by its key or its label.
    fn journey_name(&self) -> Option<&str> {
        let label = self.slo.labels.get(JOURNEY).map(String::as_str);
        self.slo.journey.as_ref().map(ResourceName::as_str).or(label)
    }

    fn finding(&self, kind: Kind, text: String, next: &str) -> BacklogCandidate {
        let services = vec![self.slo.service.clone()];
        let owner = self.slo.owner.clone();
        BacklogCandidate::new(kind, text, next).with_services(services).with_owner(owner)
    }

    /// Whether this SLO is missed before the SLA is.
    fn protects(&self, sla: &Self) -> bool {
        let own = self.slo;
        let other = sla.slo;
        !own.labels.contains_key(SLA)
            && own.indicator == other.indicator
            && self.journey_name() == sla.journey_name()
            && own.threshold <= other.threshold
            && (self.target > sla.target
                || self.target == sla.target && own.threshold < other.threshold)
    }
}

/// The services and SLOs of all groups.
#[derive(Debug)]
struct ServiceGraph<'a> {
    services: BTreeMap<&'a ServiceId, &'a Service>,
    objectives: BTreeMap<&'a ServiceId, Vec<Objective<'a>>>,
}

impl<'a> ServiceGraph<'a> {
    fn new(inventories: &'a [Inventory]) -> Self {
        let services = inventories.iter().flat_map(|inventory| &inventory.services);
        let services: BTreeMap<_, _> =
            services.map(|(objective, _)| (&objective.id, objective)).collect();
        let mut objectives: BTreeMap<&ServiceId, Vec<Objective<'a>>> = BTreeMap::new();
        for inventory in inventories {
            let journeys = inventory.signals.journeys.as_ref();
            for (name, slo) in &inventory.slos {
                let tier = services.get(&slo.service).and_then(|service| service.dns.tier);
                let Some(SloTerms { target, .. }) = SloTerms::of(slo, tier) else { continue };
                let objective = Objective { name, slo, target, journeys };
                objectives.entry(&slo.service).or_default().push(objective);
            }
        }
        Self { services, objectives }
    }

    /// Returns the highest availability that a service promises for itself.
    fn highest_availability_target(&self, service: &ServiceId) -> Option<Percent> {
        let own = self.objectives.get(service)?.iter().filter(|objective| {
            objective.slo.indicator != Indicator::Latency && objective.journey_name().is_none()
        });
        own.map(|objective| objective.target).max()
    }

    /// Returns the hard dependencies with their targets. One without a target stands for its own.
    fn upstreams(&self, service: &'a ServiceId) -> BTreeMap<&'a ServiceId, Percent> {
        let mut seen = BTreeSet::from([service]);
        let mut open = vec![service];
        let mut found = BTreeMap::new();
        while let Some(id) = open.pop() {
            let Some(dependant) = self.services.get(id).copied() else { continue };
            let hard = dependant.context.depends_on.iter().filter(|needed| !needed.soft);
            for needed in hard.map(|needed| &needed.service).filter(|id| seen.insert(*id)) {
                if let Some(target) = self.highest_availability_target(needed) {
                    found.insert(needed, target);
                } else {
                    open.push(needed);
                }
            }
        }
        found
    }

    fn check_dependency_targets(&self, objective: &Objective<'a>) -> Option<BacklogCandidate> {
        if objective.slo.indicator == Indicator::Latency {
            return None;
        }
        let upstreams = self.upstreams(&objective.slo.service);
        let allowed = serial_availability(&upstreams);
        (objective.target.ratio() > allowed + TOLERANCE).then(|| {
            let named = upstreams.iter().map(|(id, target)| format!("{id} {target}%"));
            let named = humanize::first(&named.collect::<Vec<String>>(), MAX_NAMED);
            let name = objective.name;
            let target = objective.target;
            let allowed = percent(allowed);
            let text = format!(
                "SLO {name} targets {target}%, but its hard dependencies allow {allowed} ({named})"
            );
            let next =
                "lower the target, raise the dependencies' targets, or make a dependency soft";
            objective.finding(Kind::SloTarget, text, next)
        })
    }

    /// Returns the probability that a journey works. A dependency of several of its services counts once.
    fn achievable_availability(&self, journey: &'a Journey) -> f64 {
        let mut dependants: BTreeMap<(&ServiceId, Percent), Vec<usize>> = BTreeMap::new();
        for (index, id) in journey.services.iter().enumerate() {
            let own =
                self.highest_availability_target(id).map(|target| BTreeMap::from([(id, target)]));
            for needed in own.unwrap_or_else(|| self.upstreams(id)) {
                dependants.entry(needed).or_default().push(index);
            }
        }
        let mut own = vec![1.0; journey.services.len()];
        let mut shared = Vec::new();
        for ((_, target), indexes) in dependants {
            match indexes[..] {
                [only] => own[only] *= target.ratio(),
                _ => shared.push((target, indexes)),
            }
        }
        shared.sort();
        shared.truncate(MAX_SHARED);
        availability_with_shared_dependencies(journey, &own, &shared)
    }

    fn check_journey_target(&self, objective: &Objective<'a>) -> Option<BacklogCandidate> {
        let name = objective.name;
        let target = objective.target;
        let wanted = objective.journey_name()?;
        let Some((_, journey)) = objective.journeys?.iter().find(|(id, _)| id.as_str() == wanted)
        else {
            let text = format!("SLO {name} names journey {wanted}, which does not exist");
            let next = "correct its label `journey`, or define the journey in the same group";
            return Some(objective.finding(Kind::SloTarget, text, next));
        };
        let allowed = self.achievable_availability(journey);
        let is_comparable = objective.slo.indicator != Indicator::Latency;
        (is_comparable && target.ratio() > allowed + TOLERANCE).then(|| {
            let allowed = percent(allowed);
            let text = format!(
                "SLO {name} targets {target}%, but the services of journey {wanted} allow {allowed}"
            );
            objective.finding(
                Kind::SloTarget,
                text,
                "lower the target, or raise the targets of those services",
            )
        })
    }
}

/// Returns the availability of services that are all needed.
fn serial_availability(targets: &BTreeMap<&ServiceId, Percent>) -> f64 {
    targets.values().map(|target| target.ratio()).product()
}

/// As [`composite_availability`], with dependencies whose failure takes down the services at several places.
fn availability_with_shared_dependencies(
    journey: &Journey,
    own: &[f64],
    shared: &[(Percent, Vec<usize>)],
) -> f64 {
    let Some(((target, indexes), rest)) = shared.split_first() else {
        return composite_availability(journey, own);
    };
    let mut failed = own.to_vec();
    for index in indexes {
        failed[*index] = 0.0;
    }
    let up = target.ratio();
    up * availability_with_shared_dependencies(journey, own, rest)
        + (1.0 - up) * availability_with_shared_dependencies(journey, &failed, rest)
}

/// Returns the probability that a journey works, from that of each of its services in order.
fn composite_availability(journey: &Journey, availabilities: &[f64]) -> f64 {
    // The probability of each sum of the weights of working services.
    let mut sums = vec![1.0_f64];
    for (id, up) in journey.services.iter().zip(availabilities.iter().copied()) {
        let weight = usize::from(journey.weights.get(id).copied().unwrap_or(1));
        let mut next = vec![0.0_f64; sums.len() + weight];
        for (sum, probability) in sums.into_iter().enumerate() {
            next[sum] += (1.0 - up) * probability;
            next[sum + weight] += up * probability;
        }
        sums = next;
    }
    let needed = match (journey.at_least, journey.percent) {
        (Some(count), _) => usize::from(count),
        (None, share) => ((sums.len() - 1) * usize::from(share.unwrap_or(100))).div_ceil(100),
    };
    sums.iter().skip(needed).sum()
}

fn check_sla_margin(sla: &Objective<'_>, all: &[Objective<'_>]) -> Option<BacklogCandidate> {
    let name = sla.name;
    let target = sla.target;
    (sla.slo.labels.contains_key(SLA) && !all.iter().any(|objective| objective.protects(sla))).then(
        || {
            let text = format!("no internal SLO is stricter than SLA {name} ({target}%)");
            let next =
                format!("add an SLO with indicator {} and a higher target", sla.slo.indicator);
            sla.finding(Kind::SlaMargin, text, &next)
        },
    )
}

/// Returns the targets that cannot be met, and the SLAs that no SLO protects.
pub(super) fn findings(inventories: &[Inventory]) -> Vec<BacklogCandidate> {
    let graph = ServiceGraph::new(inventories);
    let mut found = Vec::new();
    for objectives in graph.objectives.values() {
        for objective in objectives {
            found.extend(graph.check_dependency_targets(objective));
            found.extend(graph.check_journey_target(objective));
            found.extend(check_sla_margin(objective, objectives));
        }
    }
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::tests::inventory;
    use super::*;

    pub(crate) fn add_slo(cluster: &mut Inventory, name: &str, slo: Value) {
        let slo = serde_json::from_value(slo).expect("an SLO");
        cluster.slos.insert(name.parse().expect("a name"), slo);
    }

    /// Services with their dependencies and, unless it is 0, the target of an SLO of the same name.
    fn cluster(services: &[(&str, &str, f64)]) -> Inventory {
        let mut cluster = Inventory::default();
        for (name, needs, target) in services {
            let id = format!("name: {name} }}");
            let needs = format!("  depends_on: [{needs}]\n  owner:");
            let objective =
                inventory(&[("name: shop }", id.as_str()), ("  owner:", needs.as_str())]);
            cluster.services.extend(objective.services);
            if *target > 0.0 {
                add_slo(&mut cluster, name, json!({ "service": name, "target": target }));
            }
        }
        cluster
    }

    fn found(cluster: &Inventory) -> Vec<String> {
        findings(std::slice::from_ref(cluster))
            .into_iter()
            .map(|candidate| candidate.finding.text)
            .collect()
    }

    #[test]
    fn a_target_cannot_exceed_the_product_of_its_hard_dependencies() {
        let with = |needs: &str, target: f64| {
            let proxy = ("proxy", "{ service: db }, { service: shop }", 0.0);
            found(&cluster(&[("shop", needs, target), ("db", "", 99.9), ("pay", "", 99.9), proxy]))
        };
        let both = "{ service: db }, { service: pay }";
        let expected = [
            "SLO shop targets 99.95%, but its hard dependencies allow 99.8% (db 99.9%, pay 99.9%)",
        ];
        assert_eq!(with(both, 99.95), expected);
        assert_eq!(with("{ service: proxy }, { service: pay }", 99.95), expected);
        // 0.999² is exactly 0.998001.
        assert_eq!((with(both, 99.8001).len(), with(both, 99.8002).len()), (0, 1));
        assert_eq!(with("{ service: db }, { service: pay, type: soft }", 99.9), [""; 0]);
        assert_eq!(with("{ service: db }, { service: proxy }", 99.9), [""; 0], "db counts once");
    }

    #[test]
    fn a_journey_is_serial_parallel_or_weighted() {
        for (mut rule, expected) in [
            (json!({}), 0.9 * 0.8 * 0.7),
            (json!({ "at_least": 1 }), 1.0 - 0.1 * 0.2 * 0.3),
            (json!({ "at_least": 2 }), 0.504 + 0.216 + 0.126 + 0.056),
            (json!({ "percent": 67 }), 0.504),
            // The first has three fifths of the weight, so only it matters.
            (json!({ "percent": 60, "weights": { "a": 3 } }), 0.9),
        ] {
            rule["services"] = json!(["a", "b", "c"]);
            let journey: Journey = serde_json::from_value(rule).expect("a journey");
            let computed = composite_availability(&journey, &[0.9, 0.8, 0.7]);
            assert!((computed - expected).abs() < TOLERANCE, "{journey:?}: {computed}");
        }
    }

    #[test]
    fn the_slo_of_a_journey_is_compared_with_its_services() {
        let with = |name: &str, journey: Value| {
            let mut cluster = cluster(&[("shop", "", 99.0), ("pay", "", 99.0)]);
            let labels = json!({ "journey": "checkout" });
            let slo = json!({ "service": "shop", "target": 99.9, "labels": labels });
            add_slo(&mut cluster, "orders", slo);
            let journey = serde_json::from_value(journey).expect("a journey");
            cluster.signals.journeys = Some([(name.parse().expect("a name"), journey)].into());
            found(&cluster)
        };
        let both = || json!({ "services": ["shop", "pay"] });
        assert_eq!(
            with("checkout", both()),
            ["SLO orders targets 99.9%, but the services of journey checkout allow 98.01%"]
        );
        let either = json!({ "services": ["shop", "pay"], "at_least": 1 });
        assert_eq!(with("checkout", either), [""; 0]);
        let missing = "SLO orders names journey checkout, which does not exist";
        assert_eq!(with("other", both()), [missing]);
    }

    #[test]
    fn a_dependency_of_several_services_of_a_journey_counts_once() {
        let db = "{ service: db }";
        let both = "{ service: db }, { service: pay }";
        let all =
            [cluster(&[("a", db, 0.0), ("b", both, 0.0), ("db", "", 99.0), ("pay", "", 90.0)])];
        for (rule, expected) in [
            (json!({ "services": ["a", "b"] }), 0.99 * 0.9),
            (json!({ "services": ["a", "b"], "at_least": 1 }), 0.99),
            (json!({ "services": ["a", "db"] }), 0.99),
        ] {
            let journey: Journey = serde_json::from_value(rule).expect("a journey");
            let computed = ServiceGraph::new(&all).achievable_availability(&journey);
            assert!((computed - expected).abs() < TOLERANCE, "{journey:?}: {computed}");
        }
    }

    #[test]
    fn an_sla_needs_a_stricter_slo_with_the_same_indicator() {
        let with = |internal: f64, indicator: &str| {
            let mut cluster = cluster(&[("shop", "", internal)]);
            let labels = json!({ "sla": "acme" });
            let sla = json!({ "service": "shop", "target": 99.9, "indicator": indicator, "labels": labels });
            add_slo(&mut cluster, "contract", sla);
            found(&cluster)
        };
        assert_eq!(with(99.95, "time"), [""; 0]);
        for (internal, indicator) in [(99.9, "time"), (0.0, "time"), (99.95, "events")] {
            let expected = ["no internal SLO is stricter than SLA contract (99.9%)"];
            assert_eq!(with(internal, indicator), expected);
        }
    }

    #[test]
    fn the_key_journey_is_no_promise_of_the_service_itself() {
        let mut cluster = cluster(&[("shop", "", 99.0), ("pay", "", 99.0)]);
        add_slo(
            &mut cluster,
            "orders",
            json!({ "service": "shop", "target": 99.9, "journey": "buy" }),
        );
        let journey =
            serde_json::from_value(json!({ "services": ["shop", "pay"] })).expect("a journey");
        cluster.signals.journeys = Some([("buy".parse().expect("a name"), journey)].into());
        assert_eq!(
            found(&cluster),
            ["SLO orders targets 99.9%, but the services of journey buy allow 98.01%"]
        );
    }
}
