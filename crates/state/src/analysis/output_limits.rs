//! Warnings about traffic rules that DNS providers and proxies cannot express.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_ops::resource::{DnsProvider, Resources};
use holdfast_types::id::ResourceName;
use holdfast_types::spec::{AllDown, Policy, Service};

const GUIDE: &str = "docs/guides/external-services.md#traffic-shares";
/// Largest ratio of two weights in HAProxy's agent check.
const HAPROXY_MAX_RATIO: u64 = 100;
/// Largest ratio of two weights in a Route 53 weighted set.
const PROVIDER_MAX_RATIO: u64 = 255;

/// Returns a warning if a provider's records cannot express a rule of the service.
pub fn provider_warning(
    name: &ResourceName,
    provider: &DnsProvider,
    service: &Service,
) -> Option<String> {
    let is_plain = !provider.uses_weighted_records(&service.dns.name);
    let mut lost = client_dependent_rules(service);
    if is_plain && exceeds_weight_ratio(service, 1) {
        lost.push("weights".into());
    } else if exceeds_weight_ratio(service, PROVIDER_MAX_RATIO) {
        lost.push(format!("weights beyond {PROVIDER_MAX_RATIO}:1"));
    }
    if is_plain && service.failover.without_headroom.spills_to_later_pools() {
        lost.push("traffic spillover between pools".into());
    }
    let has_only_hosts = service.endpoints().all(|(_, it)| it.address.host_name().is_some());
    let balances = service.policy != Policy::Failover && service.endpoints().count() > 1;
    if is_plain && balances && has_only_hosts && !service.dns.flatten {
        lost.push("more than one host name without dns.flatten".into());
    }
    if service.failover.all_down == AllDown::FailClosed {
        lost.push("fail_closed".into());
    }
    unsupported_rules_warning(service, &format!("dnsprovider {name}"), &lost)
}

/// Returns warnings about the rules of a service that proxies cannot express.
pub fn proxy_warnings(service: &Service) -> Vec<String> {
    let all = unsupported_rules_warning(
        service,
        "xDS, HAProxy and the decision URL",
        &client_dependent_rules(service),
    );
    let weights = exceeds_weight_ratio(service, HAPROXY_MAX_RATIO)
        .then(|| format!("weights beyond {HAPROXY_MAX_RATIO}:1"));
    all.into_iter()
        .chain(unsupported_rules_warning(service, "HAProxy", weights.as_slice()))
        .collect()
}

/// Returns a warning if a provider cannot shift a part of a service's traffic.
pub(crate) fn partial_shift_warning(resources: &Resources, service: &Service) -> Option<String> {
    let dns = Some(&service.dns).filter(|dns| dns.external)?;
    let mut providers = DnsProvider::providers_for_name(resources, &dns.name);
    let (name, _) = providers.find(|(_, provider)| !provider.uses_weighted_records(&dns.name))?;
    Some(format!(
        "dnsprovider {name} cannot express a partial share of {}, because plain records share \
         traffic equally; see {GUIDE}",
        service.id
    ))
}

/// Names the rules that give different clients different answers.
fn client_dependent_rules(service: &Service) -> Vec<String> {
    let mut rules = Vec::new();
    if matches!(service.policy, Policy::Sticky | Policy::Steered(_)) {
        rules.push(format!("the per-client steering of policy {}", service.policy.label()));
    }
    if service.failover.reroute.is_some() {
        rules.push("regional reroutes".into());
    }
    rules
}

/// Returns `true` if the policy uses weights, and two positive ones differ by more than a factor.
fn exceeds_weight_ratio(service: &Service, ratio: u64) -> bool {
    let weights =
        service.endpoints().map(|(pool, it)| u64::from(pool.weight) * u64::from(it.weight));
    let weights: Vec<u64> = weights.filter(|weight| *weight > 0).collect();
    let range = weights.iter().min().zip(weights.iter().max());
    service.policy.spread().is_one() && range.is_some_and(|(min, max)| *max > min * ratio)
}

fn unsupported_rules_warning(service: &Service, output: &str, lost: &[String]) -> Option<String> {
    (!lost.is_empty()).then(|| {
        format!(
            "service {}: {output} cannot express {}; see {GUIDE}",
            service.id,
            lost.join(", or ")
        )
    })
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::fixtures::service;
    use serde_json::json;

    use super::*;

    fn provider_says(service: &Service, weighted: &[&str]) -> String {
        let provider = json!({ "type": "route53", "zone": "example.test", "weighted": weighted });
        let provider = serde_json::from_value(provider).expect("valid");
        provider_warning(&"aws".parse().expect("valid"), &provider, service).unwrap_or_default()
    }

    #[test]
    fn only_rules_that_an_output_loses_are_reported() {
        let mut shop = service();
        shop.pools[0].weight = 200;
        assert_eq!(provider_says(&shop, &[]), "");
        assert!(proxy_warnings(&shop).is_empty());

        shop.failover.without_headroom = holdfast_types::spec::WithoutHeadroom::Spill;
        assert!(
            provider_says(&shop, &[])
                .contains("aws cannot express traffic spillover between pools;")
        );
        shop.policy = Policy::Weighted;
        assert!(provider_says(&shop, &[]).contains("cannot express weights,"));
        assert_eq!(provider_says(&shop, &["shop.example.test"]), "");
        assert!(proxy_warnings(&shop)[0].contains("HAProxy cannot express weights beyond 100:1"));

        shop.policy = Policy::Sticky;
        shop.failover.all_down = AllDown::FailClosed;
        assert!(provider_says(&shop, &["shop.example.test"]).contains("sticky, or fail_closed;"));
        assert!(proxy_warnings(&shop)[0].contains("policy sticky"));
    }
}
