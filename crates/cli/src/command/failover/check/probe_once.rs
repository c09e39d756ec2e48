//! One probe by hand, with everything that was seen on the way: what `holdfast check run --debug` does.

use std::sync::Arc;

use holdfast_failover::observation::Target;
use holdfast_host::SystemClock;
use holdfast_probe::{AddressPolicy, NetProber, ProbeReport, ProbeSpec};
use holdfast_types::spec::{Check, Endpoint, Service};

/// Probes an endpoint from this machine, once, under the given address policy. Nothing is reported to anybody.
pub(super) async fn probe_once(
    service: &Service,
    check: &Check,
    endpoint: &Endpoint,
    policy: AddressPolicy,
) -> ProbeReport {
    let spec = ProbeSpec {
        target: Target {
            service: service.id.clone(),
            endpoint: endpoint.name.clone(),
            check: check.name.clone(),
        },
        service: service.probed_name(check).clone(),
        endpoint: check.subject(endpoint),
        needs_ipv4: service.dns.flatten && check.address.is_none(),
        check: check.clone().into(),
        timeout: check.timeout,
    };
    NetProber::new(policy, Arc::new(SystemClock)).probe_debug(&spec).await
}
