//! `kind: Service`: the shape of its manifest, the defaults, and the way there and back.

mod failover;

use std::time::Duration;

use holdfast_types::spec::{
    Check, CheckKind, Endpoint, Metadata, ObserverSelection, Pool, ProbeAddress, Quorum,
    RegionRule, Service, ServiceBinding, ServiceContext, ServiceDns, SpecError, Tier, default_ttl,
};
use holdfast_types::{AgentName, DnsName, EndpointName, PoolName, RegionName, ServiceId};
use serde::{Deserialize, Serialize};

use self::failover::{FailoverForm, ModeWord};
use super::Manifest;
use super::admission::AdmissionForm;
use super::check::CheckForm;
use super::context::{self, DependencyForm, OwnerForm};
use super::duration::Span;
use super::key_names::with_manifest_path;
use super::policy::PolicyForm;
use super::resilience::{self, ObjectivesForm, RedundancyForm};
use super::slos::{self, SloForm};
use super::text::EndpointAddress;
use crate::Resolver;

/// Between the priorities of pools that give none, so that one fits in between later.
const PRIORITY_STEP: u16 = 10;

/// `spec` of a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceForm {
    /// How critical the service is. Value: 0 (critical to safety) to 4 (best effort).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tier: Option<u8>,
    /// The tier also sets the [default check interval and failover mode](guides/services.md#use-tier-defaults).
    #[serde(default, skip_serializing)]
    tier_defaults: bool,
    #[serde(default)]
    dns: DnsForm,
    /// How the answer is chosen. Value: `failover`, `weighted`, `sticky`, `multivalue`, or one of the following.
    /// Default: `failover`.
    #[serde(default)]
    policy: PolicyForm,
    pools: Vec<PoolForm>,
    checks: Vec<CheckForm>,
    #[serde(default)]
    quorum: QuorumForm,
    #[serde(default)]
    failover: FailoverForm,
    #[serde(default, skip_serializing_if = "resilience::is_empty")]
    objectives: ObjectivesForm,
    #[serde(default, skip_serializing_if = "resilience::is_empty")]
    redundancy: RedundancyForm,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<OwnerForm>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    depends_on: Vec<DependencyForm>,
    /// List of [SLOs](guides/slos.md), each with a `name` and the keys of [Slo](#slo) except `service`.
    #[serde(default, skip_serializing)]
    slos: Vec<SloForm>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DnsForm {
    /// The name that clients resolve. Value: name in a configured zone, or any name with `dns.external`. Default: none,
    /// which makes the service external.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<DnsName>,
    /// Holdfast's DNS does not answer the name, so it [needs no zone](guides/external-services.md).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    external: bool,
    /// How long resolvers cache the answer. Value: time, `1s` to `24h`. Default: `30s`, or by `tier`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl: Option<Span>,
    /// The TTL while the answer may change soon. Value: time, `1s` to `dns.ttl`. Default: `5s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl_min: Option<Span>,
    /// TXT records to serve alongside the addresses. Default: `[]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    txt: Vec<String>,
    /// An HTTPS record to serve alongside the addresses. Value: text, such as `alpn=h2,h3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    https: Option<String>,
    /// Answer [host names](guides/services.md#endpoints-by-host-name) with their addresses, even where a CNAME is
    /// possible.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    flatten: bool,
    /// A second name in the same zone, which [resolves to the standbys](guides/databases.md#the-read-name).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read_name: Option<DnsName>,
}

impl DnsForm {
    fn into_dns(self, id: &ServiceId, tier: Option<Tier>) -> Result<ServiceDns, SpecError> {
        let https = self
            .https
            .map(|text| text.parse())
            .transpose()
            .map_err(|problem| SpecError { field: "dns.https".to_owned(), problem })?;
        let https = https.map(|params| ServiceBinding { params });
        let ttl = self.ttl.map_or(default_ttl(tier), |span| span.0);
        let ttl_min = self.ttl_min.map(|span| span.0);
        Ok(ServiceDns {
            txt: self.txt,
            flatten: self.flatten,
            read_name: self.read_name,
            https,
            ttl_min,
            tier,
            external: self.external || self.name.is_none(),
            ..ServiceDns::new(self.name.unwrap_or_else(|| ServiceDns::placeholder(id)), ttl)
        })
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PoolForm {
    /// A group of endpoints that serve together.
    name: PoolName,
    /// The pool's region.
    #[serde(skip_serializing_if = "Option::is_none")]
    region: Option<RegionName>,
    /// Which pool is preferred. Value: number, the lowest first. Default: 10, 20, … in their order.
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    /// The factor for the weight of each of its endpoints; 0 makes all of them spares. Example: of two pools with
    /// weight 1, one with three endpoints and one with one, the first gets three quarters. Default: `1`.
    #[serde(default = "one")]
    weight: u16,
    /// With fewer endpoints up, the next pool serves. Default: `1`.
    #[serde(default = "one")]
    min_up: u16,
    /// How much of the service's traffic the healthy pool [can carry](guides/steering.md#plan-for-capacity). Value: percent, 1 to 10000.
    /// Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    capacity: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    admit: Option<AdmissionForm>,
    #[serde(default)]
    endpoints: Vec<EndpointForm>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EndpointForm {
    /// The endpoint's name, unique in the service.
    name: EndpointName,
    /// The [address](guides/services.md#host-names-and-ipv6) for clients and probes; probes of a name that loses its addresses use the last
    /// ones for 30 s. With HTTP or HTTPS checks, the port defaults to 80 or 443. Value: `IP:PORT` or `NAME:PORT`.
    address: EndpointAddress,
    /// The address for probes, if it differs. Value: `IP:PORT` or `NAME:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    probe_address: Option<EndpointAddress>,
    /// Its share of the answers under `weighted` and `sticky`, multiplied by that of its pool. An endpoint with 0 is a
    /// spare: it is served only while none with a higher weight is. Under other policies, only SRV records have
    /// weights. Default: `1`.
    #[serde(default = "one")]
    weight: u16,
}

fn one() -> u16 {
    1
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct QuorumForm {
    /// How many regions must report an endpoint as down. Value: `any`, `majority`, `all`, `{at_least: 2}` or
    /// `{percent: 60}`. Default: `majority`.
    regions: Regions,
    /// An endpoint is not down while more observers see it up. Default: `33`.
    veto_percent: u8,
    /// How many of the required checks [must be up](guides/other-checks.md#require-some-of-the-checks). Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    checks: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    observers: Option<ObserversForm>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ObserversForm {
    /// Regions whose agents [probe the service](guides/other-checks.md#choose-the-observers). Default: all, unless
    /// `agents` is set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    regions: Vec<RegionName>,
    /// Agents that probe the service, in addition to those of `regions`. Default: `[]`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    agents: Vec<AgentName>,
    /// Whether agents skip the pools of their own region; every pool needs its `region`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    outside_region: bool,
}

/// `any`, `majority`, `all`, `{at_least: 2}` or `{percent: 60}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Regions {
    Any,
    Majority,
    All,
    AtLeast(u8),
    Percent(u8),
}

impl Default for QuorumForm {
    fn default() -> Self {
        Self::from(&Quorum::default())
    }
}

/// Reads a key that is there, so that one without a value does not count as absent.
fn present<'de, D: serde::Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

impl ServiceForm {
    /// The service, and after it the objectives in its `slos`.
    pub(super) fn into_manifests(
        mut self,
        id: ServiceId,
        metadata: Metadata,
        files: &dyn Resolver,
    ) -> Result<Vec<Manifest>, SpecError> {
        let objectives = slos::expanded(std::mem::take(&mut self.slos), &id)?;
        let timeouts = if self.tier_defaults { self.fill_from_tier()? } else { Vec::new() };
        let tier = self.tier.unwrap_or_default();
        let service = self.into_service(id, metadata, files).map_err(|mut error| {
            if timeouts.contains(&error.field) {
                error.problem = format!(
                    "{}, the default of tier {tier}; change `timeout`, or set `interval`",
                    error.problem
                );
            }
            error
        });
        let service = Manifest::Service(service?);
        Ok([service].into_iter().chain(objectives).collect())
    }

    /// Sets the check intervals and the failover mode that the manifest leaves out.
    ///
    /// Returns the paths of the timeouts that must fit into such an interval.
    fn fill_from_tier(&mut self) -> Result<Vec<String>, SpecError> {
        let tier = tier(self.tier)?.ok_or_else(|| SpecError {
            field: "tier_defaults".into(),
            problem: "this key requires a tier; add `tier` with 0 to 4, or remove this key".into(),
        })?;
        let (seconds, mode) = match tier.number() {
            0 => (5, ModeWord::Enforce),
            1 => (10, ModeWord::Enforce),
            2 => (30, ModeWord::Approve),
            3 => (60, ModeWord::Manual),
            _ => (300, ModeWord::Observe),
        };
        let mut timeouts = Vec::new();
        for check in &mut self.checks {
            if let Some(name) = check.set_default_interval(Duration::from_secs(seconds)) {
                timeouts.push(format!("checks[{name}].timeout"));
            }
        }
        // Only the failover policy has moves between pools that these modes could hold.
        let holds_moves = matches!(mode, ModeWord::Approve | ModeWord::Manual);
        if !holds_moves || self.policy == PolicyForm::Failover {
            self.failover.mode.get_or_insert(mode);
        }
        Ok(timeouts)
    }

    /// The service, with defaults, and found possible by the core's own rules.
    fn into_service(
        self,
        id: ServiceId,
        metadata: Metadata,
        files: &dyn Resolver,
    ) -> Result<Service, SpecError> {
        let checks: Vec<Check> =
            self.checks.into_iter().map(|c| c.into_check(files)).collect::<Result<_, _>>()?;
        let default_port = implied_http_port(&checks);
        let service = Service {
            dns: self.dns.into_dns(&id, tier(self.tier)?)?,
            id,
            policy: self.policy.into_policy()?,
            pools: self
                .pools
                .into_iter()
                .enumerate()
                .map(|(place, pool)| pool.into_pool(place, default_port))
                .collect::<Result<_, _>>()?,
            checks,
            quorum: self.quorum.into(),
            failover: self.failover.try_into()?,
            context: ServiceContext {
                objectives: self.objectives.into(),
                redundancy: self.redundancy.into(),
                metadata,
                ..context::context(self.owner, self.depends_on)
            }
            .into(),
        };
        service.validate().map_err(|error| with_manifest_path(&service, error))?;
        Ok(service)
    }
}

fn tier(number: Option<u8>) -> Result<Option<Tier>, SpecError> {
    let known = |number| {
        let problem =
            format!("{number} is not a tier from 0 (critical to safety) to 4 (best effort)");
        Tier::new(number).ok_or(SpecError { field: "tier".into(), problem })
    };
    number.map(known).transpose()
}

/// The port that a service's HTTP or HTTPS checks imply, if it has some and they agree.
///
/// A check with its own port or address says nothing about the port for clients.
fn implied_http_port(checks: &[Check]) -> Option<u16> {
    let mut ports = checks.iter().filter_map(|check| match &check.kind {
        CheckKind::Http(http) if http.port.is_none() && check.address.is_none() => {
            Some(if http.tls.is_some() { 443 } else { 80 })
        }
        _ => None,
    });
    let first = ports.next()?;
    ports.all(|port| port == first).then_some(first)
}

impl EndpointForm {
    fn into_endpoint(
        self,
        pool: &PoolName,
        default_port: Option<u16>,
    ) -> Result<Endpoint, SpecError> {
        let port = self.address.port.or(default_port).ok_or_else(|| SpecError {
            field: format!("pools[{pool}].endpoints[{}].address", self.name),
            problem: "the port is missing, and the checks imply neither 80 nor 443; write \
                      ADDRESS:PORT, such as 203.0.113.7:443"
                .into(),
        })?;
        let probe = self.probe_address.map(|probe| {
            Box::new(ProbeAddress { address: probe.address, port: probe.port.unwrap_or(port) })
        });
        Ok(Endpoint {
            name: self.name,
            address: self.address.address,
            port,
            weight: self.weight,
            probe,
        })
    }
}

impl PoolForm {
    fn into_pool(self, place: usize, default_port: Option<u16>) -> Result<Pool, SpecError> {
        let position = u16::try_from(place + 1).unwrap_or(u16::MAX);
        let endpoints =
            self.endpoints.into_iter().map(|form| form.into_endpoint(&self.name, default_port));
        let endpoints = endpoints.collect::<Result<_, _>>()?;
        Ok(Pool {
            name: self.name,
            region: self.region,
            priority: self.priority.unwrap_or(position.saturating_mul(PRIORITY_STEP)),
            weight: self.weight,
            min_up: self.min_up,
            capacity: self.capacity,
            admit: self.admit.map(|form| Box::new(form.into())),
            endpoints,
        })
    }
}

impl From<QuorumForm> for Quorum {
    fn from(form: QuorumForm) -> Self {
        let regions = match form.regions {
            Regions::Any => RegionRule::Any,
            Regions::Majority => RegionRule::Majority,
            Regions::All => RegionRule::All,
            Regions::AtLeast(count) => RegionRule::AtLeast(count),
            Regions::Percent(share) => RegionRule::Percent(share),
        };
        let observers = form.observers.map(|ObserversForm { regions, agents, outside_region }| {
            Box::new(ObserverSelection { regions, agents, outside_region })
        });
        Self { regions, veto_percent: form.veto_percent, checks: form.checks, observers }
    }
}

impl From<&Service> for ServiceForm {
    fn from(service: &Service) -> Self {
        let (owner, depends_on) = context::forms(&service.context);
        Self {
            tier: service.dns.tier.map(Tier::number),
            tier_defaults: false,
            dns: DnsForm {
                name: (!service.dns.is_nameless()).then(|| service.dns.name.clone()),
                external: service.dns.external,
                ttl: Some(Span(service.dns.ttl)),
                ttl_min: service.dns.ttl_min.map(Span),
                txt: service.dns.txt.clone(),
                flatten: service.dns.flatten,
                read_name: service.dns.read_name.clone(),
                https: service.dns.https.as_ref().map(|https| https.params.to_string()),
            },
            policy: PolicyForm::from(&service.policy),
            pools: service.pools.iter().map(PoolForm::from).collect(),
            checks: service.checks.iter().map(CheckForm::from).collect(),
            quorum: QuorumForm::from(&service.quorum),
            failover: FailoverForm::from(&service.failover),
            objectives: service.context.objectives.into(),
            redundancy: service.context.redundancy.clone().into(),
            owner,
            depends_on,
            slos: Vec::new(),
        }
    }
}

impl From<&Pool> for PoolForm {
    fn from(pool: &Pool) -> Self {
        let endpoint = |endpoint: &Endpoint| EndpointForm {
            name: endpoint.name.clone(),
            address: EndpointAddress {
                address: endpoint.address.clone(),
                port: Some(endpoint.port),
            },
            probe_address: endpoint
                .probe
                .clone()
                .map(|it| EndpointAddress { address: it.address, port: Some(it.port) }),
            weight: endpoint.weight,
        };
        Self {
            name: pool.name.clone(),
            region: pool.region.clone(),
            priority: Some(pool.priority),
            weight: pool.weight,
            min_up: pool.min_up,
            capacity: pool.capacity,
            admit: pool.admit.as_deref().map(AdmissionForm::from),
            endpoints: pool.endpoints.iter().map(endpoint).collect(),
        }
    }
}

impl From<&Quorum> for QuorumForm {
    fn from(quorum: &Quorum) -> Self {
        let regions = match quorum.regions {
            RegionRule::Any => Regions::Any,
            RegionRule::Majority => Regions::Majority,
            RegionRule::All => Regions::All,
            RegionRule::AtLeast(count) => Regions::AtLeast(count),
            RegionRule::Percent(share) => Regions::Percent(share),
        };
        let observers = quorum.observers.as_deref().map(|it| ObserversForm {
            regions: it.regions.clone(),
            agents: it.agents.clone(),
            outside_region: it.outside_region,
        });
        Self { regions, veto_percent: quorum.veto_percent, checks: quorum.checks, observers }
    }
}
