//! Tracks whether each DNS provider has accepted the current answer of a service.
//!
//! The entry that changes an answer marks it as undelivered, and only a report about that entry or
//! a later one clears the mark. A reconciler that hangs therefore never looks successful.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::hash::Hash;
use holdfast_types::id::{Epoch, ResourceName, ServiceId};
use holdfast_types::spec::{Address, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::Served;
use crate::host_names::Hosts;

/// Lag after which a delivery is overdue.
pub const OVERDUE_AFTER: Duration = Duration::from_secs(30);
/// Time after which a failing provider alerts. It is shorter, because that alert explains the lags.
const FAILURE_ALERT_AFTER: Duration = Duration::from_secs(20);
/// Maximum length of a stored explanation, in bytes.
const MAX_DETAIL: usize = 400;

/// Why a provider lacks an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum LagCause {
    /// A write is queued, or has not been confirmed.
    Pending,
    /// Requests get no usable response.
    Unreachable,
    /// The provider limits the rate of requests.
    Throttled,
    /// The provider rejects the credentials or the change.
    Rejected,
    /// Records that Holdfast does not own are in the way.
    Conflict,
    /// The provider's records cannot express the service.
    Refused,
    /// The existing records are kept on purpose.
    Held,
}

impl LagCause {
    /// Returns the name in alerts and output.
    pub fn label(self) -> &'static str {
        self.into()
    }
}

/// A cause with its explanation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryProblem {
    /// The kind of problem.
    pub cause: LagCause,
    /// The first error of that kind.
    pub detail: String,
}

impl DeliveryProblem {
    /// Creates a problem, and truncates a long explanation.
    pub fn new(cause: LagCause, detail: &str) -> Self {
        let detail = if detail.is_empty() { cause.label() } else { detail };
        Self { cause, detail: truncate_text(detail).into() }
    }
}

impl fmt::Display for DeliveryProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

fn truncate_text(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_DETAIL)]
}

/// A problem that affects all names of a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderFailure {
    /// The problem.
    pub problem: DeliveryProblem,
    /// Time of the first report.
    pub since: Timestamp,
}

impl ProviderFailure {
    /// Returns the time from which the failure alerts.
    pub fn alert_time(&self) -> Timestamp {
        self.since + FAILURE_ALERT_AFTER
    }
}

/// Failures by provider.
pub type FailingProviders = BTreeMap<ResourceName, ProviderFailure>;

/// What the leader has found at one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderReport {
    /// The leader's term.
    pub term: u64,
    /// The provider.
    pub provider: ResourceName,
    /// Log index of the answers with which the records were compared.
    pub index: u64,
    /// A problem that affects all names.
    pub problem: Option<DeliveryProblem>,
    /// The services whose delivery has changed.
    pub services: Vec<DeliveryReport>,
}

impl ProviderReport {
    /// Maximum number of services in one report.
    pub const MAX_SERVICES: usize = 256;
}

/// The part of a report about one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryReport {
    /// The service.
    pub service: ServiceId,
    /// Why the records differ from the answer; `None` if they match.
    pub lag: Option<DeliveryProblem>,
    /// TTL of the matching records.
    pub ttl: Duration,
    /// TTL of the records that the last write replaced; zero if unknown.
    pub replaced_ttl: Duration,
    /// Why a failover could not be written.
    pub obstacle: Option<String>,
    /// Addresses and host names of the records that differ; empty if unknown.
    pub found: Vec<Address>,
    /// Whether the name has neither an address nor a CNAME; `None` if it has not been read.
    pub is_empty: Option<bool>,
}

impl DeliveryReport {
    /// Maximum length of `found`. More addresses count as unknown, because a part could mislead.
    pub const MAX_FOUND: usize = 32;

    /// Returns the addresses that replace those of an earlier report.
    pub fn addresses_to_store(&self) -> Option<&[Address]> {
        (1..=Self::MAX_FOUND).contains(&self.found.len()).then_some(self.found.as_slice())
    }

    /// Returns the obstacle as it is stored.
    pub fn truncated_error_text(&self) -> Option<&str> {
        self.obstacle.as_deref().map(truncate_text)
    }
}

/// A period in which a provider is not known to have the current answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryLag {
    /// Log index of the oldest change that the provider lacks.
    pub index: u64,
    /// Start of the period.
    pub since: Timestamp,
    /// `true` once it has lasted for [`OVERDUE_AFTER`].
    pub overdue: bool,
    /// The problem that was reported for this name.
    pub problem: Option<DeliveryProblem>,
    /// Addresses and host names that were last found at the provider; empty if unknown.
    pub found: Vec<Address>,
    /// `true` if the name was last found without an address or a CNAME.
    pub is_empty: bool,
}

impl DeliveryLag {
    fn new(index: u64, since: Timestamp) -> Self {
        Self { index, since, overdue: false, problem: None, found: Vec::new(), is_empty: false }
    }
}

/// Where a provider sends clients in place of the current answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutdatedAnswer {
    /// The endpoints, under their current names.
    pub endpoints: Vec<Served>,
    /// Number of addresses that belong to no endpoint, so that their health is unknown.
    pub unknown: usize,
    /// `true` if the name has lost its records, so that clients get no address.
    pub is_empty: bool,
}

impl OutdatedAnswer {
    /// Returns the number of endpoints and unknown addresses.
    pub fn destination_count(&self) -> usize {
        self.endpoints.len() + self.unknown
    }
}

fn served_addresses(endpoints: &[Served]) -> BTreeSet<&Address> {
    endpoints.iter().map(|it| &it.address).collect()
}

/// Returns `true` if a record's value leads to the endpoint with this address.
fn points_to_address(value: &Address, endpoint: &Address, hosts: &Hosts) -> bool {
    match value {
        Address::Ip(ip) => hosts.ips(endpoint).contains(ip),
        // The AWS console puts this label before the name of a load balancer.
        Address::Name(name) => endpoint.host_name().is_some_and(|host| {
            name == host || name.as_str().strip_prefix("dualstack.") == Some(host.as_str())
        }),
    }
}

/// The state of one service at one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The provider.
    pub provider: ResourceName,
    /// Hash of everything from which the records are derived.
    pub digest: Hash,
    /// Log index at which that hash last changed.
    pub decided_index: u64,
    /// `None` if the provider has the current answer.
    pub lag: Option<DeliveryLag>,
    /// Value of `decided_index` when the provider last had the current answer.
    pub accepted_index: u64,
    /// Epoch of the last accepted answer; 0 before the first.
    pub accepted_epoch: Epoch,
    /// Time at which that answer was accepted.
    pub accepted_at: Timestamp,
    /// Endpoints of that answer.
    pub accepted: Vec<Served>,
    /// TTL at the provider. It is zero for proxied records, which a new leader restores as such.
    pub ttl: Duration,
    /// Time until which resolvers may cache earlier answers.
    pub cached_until: Timestamp,
    /// Why a failover could not be written.
    pub obstacle: Option<String>,
}

impl Delivery {
    /// Creates the state at a provider that has accepted nothing yet.
    pub fn new(provider: ResourceName, digest: Hash, index: u64, now: Timestamp) -> Self {
        Self {
            provider,
            digest,
            decided_index: index,
            lag: Some(DeliveryLag::new(index, now)),
            accepted_index: 0,
            accepted_epoch: Epoch(0),
            accepted_at: Timestamp(0),
            accepted: Vec::new(),
            ttl: Duration::ZERO,
            cached_until: Timestamp(0),
            obstacle: None,
        }
    }

    /// Returns `true` if the provider has the current answer.
    pub fn is_delivered(&self) -> bool {
        self.lag.is_none()
    }

    /// Returns `true` if the provider has lacked the answer for [`OVERDUE_AFTER`].
    pub fn is_overdue(&self) -> bool {
        self.lag.as_ref().is_some_and(|lag| lag.overdue)
    }

    /// Returns the time at which the delivery will become overdue.
    pub fn overdue_time(&self) -> Option<Timestamp> {
        self.lag.as_ref().filter(|lag| !lag.overdue).map(|lag| lag.since + OVERDUE_AFTER)
    }

    /// Starts a lag unless there is one, and returns it.
    pub fn get_or_start_lag(&mut self, now: Timestamp) -> &mut DeliveryLag {
        let index = self.decided_index;
        self.lag.get_or_insert_with(|| DeliveryLag::new(index, now))
    }

    /// Returns the problem of this name, or else that of the whole provider.
    pub fn problem<'a>(&'a self, failing: &'a FailingProviders) -> Option<&'a DeliveryProblem> {
        let own = self.lag.as_ref().and_then(|lag| lag.problem.as_ref());
        let shared = failing.get(&self.provider).map(|failure| &failure.problem);
        own.filter(|own| own.cause != LagCause::Pending).or(shared).or(own)
    }

    /// Returns the cause of the lag, if there is a lag.
    pub fn cause(&self, failing: &FailingProviders) -> Option<LagCause> {
        self.lag.as_ref().map(|_| self.problem(failing).map_or(LagCause::Pending, |it| it.cause))
    }

    /// Returns why a failover could not be written now.
    pub fn failover_blocked_reason<'a>(&'a self, failing: &'a FailingProviders) -> Option<&'a str> {
        let problem = self.problem(failing);
        let problem = problem.filter(|it| !matches!(it.cause, LagCause::Pending | LagCause::Held));
        problem.map(|it| it.detail.as_str()).or(self.obstacle.as_deref())
    }

    /// Returns what the provider answers in place of `served`, the endpoints of `epoch`.
    ///
    /// That is what was found there, or else what it last accepted.
    pub fn outdated_answer(
        &self,
        spec: &Service,
        hosts: &Hosts,
        epoch: Epoch,
        served: &[Served],
    ) -> OutdatedAnswer {
        let Some(lag) = &self.lag else { return OutdatedAnswer::default() };
        // A wildcard may still answer for a name that has never been written.
        if lag.is_empty && self.accepted_epoch != Epoch(0) {
            return OutdatedAnswer { is_empty: true, ..OutdatedAnswer::default() };
        }
        let accepted = self.previously_accepted_endpoints(spec, epoch);
        if lag.found.is_empty() {
            return OutdatedAnswer { endpoints: accepted, ..OutdatedAnswer::default() };
        }
        let is_unknown = |value: &&Address| {
            !spec.endpoints().any(|(_, it)| points_to_address(value, &it.address, hosts))
        };
        let unknown = lag.found.iter().filter(is_unknown).count();
        if unknown == lag.found.len() && accepted.iter().any(|it| it.address.host_name().is_some())
        {
            // A flattened host may have changed its addresses since they were written.
            return OutdatedAnswer { endpoints: accepted, ..OutdatedAnswer::default() };
        }
        let endpoints: Vec<_> = spec
            .endpoints()
            .filter(|(_, it)| {
                lag.found.iter().any(|value| points_to_address(value, &it.address, hosts))
            })
            .map(|(pool, it)| Served {
                pool: pool.name.clone(),
                endpoint: it.name.clone(),
                address: it.address.clone(),
                port: it.port,
                weight: 1,
            })
            .collect();
        if unknown == 0 && served_addresses(&endpoints) == served_addresses(served) {
            return OutdatedAnswer::default();
        }
        OutdatedAnswer { endpoints, unknown, is_empty: false }
    }

    /// Returns `true` if these are the endpoints of the last accepted answer, or some of them.
    pub fn has_accepted(&self, endpoints: &[Served]) -> bool {
        served_addresses(endpoints).is_subset(&served_addresses(&self.accepted))
    }

    /// Returns the accepted endpoints under their current names, unless they are those of `epoch`.
    fn previously_accepted_endpoints(&self, spec: &Service, epoch: Epoch) -> Vec<Served> {
        if self.accepted_epoch == epoch {
            return Vec::new();
        }
        let names: BTreeMap<_, _> = spec
            .endpoints()
            .map(|(pool, it)| ((&it.address, it.port), (&pool.name, &it.name)))
            .collect();
        let renamed = |served: &Served| match names.get(&(&served.address, served.port)) {
            Some(&(pool, endpoint)) => {
                Served { pool: pool.clone(), endpoint: endpoint.clone(), ..served.clone() }
            }
            None => served.clone(),
        };
        self.accepted.iter().map(renamed).collect()
    }

    /// Returns `true` if a report about the answers at `index` would change this state.
    pub fn is_changed_by(&self, index: u64, report: &DeliveryReport) -> bool {
        if index < self.decided_index {
            return report.lag.is_none() && self.lag.as_ref().is_some_and(|lag| lag.index <= index);
        }
        let known = self.lag.as_ref().and_then(|lag| lag.problem.as_ref());
        let known_addresses = self.lag.as_ref().map(|lag| lag.found.as_slice());
        let was_empty = self.lag.as_ref().is_some_and(|lag| lag.is_empty);
        let differs = match &report.lag {
            Some(problem) => {
                known.is_none_or(|known| known.cause != problem.cause)
                    || report.addresses_to_store().is_some_and(|it| Some(it) != known_addresses)
                    || report.is_empty.is_some_and(|is_empty| is_empty != was_empty)
            }
            None => !self.is_delivered() || self.ttl != report.ttl,
        };
        differs || self.obstacle.as_deref() != report.truncated_error_text()
    }
}
