//! What the reconciler needs from a provider's API, and the client for each type.

mod cloudflare;
mod http;
mod rfc2136;
mod route53;

use std::cmp::Ordering;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_notify::{Courier, Delivery};
use holdfast_ops::resource::{DnsProvider, DnsProviderType};
use holdfast_types::DnsName;
use holdfast_types::seam::Clock;
use serde::{Deserialize, Serialize};

use crate::records::{Change, Kind, Record};

/// Most records of a zone.
pub(crate) const MOST_RECORDS: usize = 200_000;

/// One zone at a provider. Each call counts as one request, and may be dropped at any moment.
///
/// Several calls may be in progress together.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Returns how much the API tolerates.
    fn limits(&self) -> Limits;

    /// Returns a page of the zone's records; an empty cursor asks for the first.
    async fn list(&self, cursor: Cursor) -> Result<Page, Failure>;

    /// Returns the records at the first name, and at as many of the following as one request shows.
    ///
    /// `names` is the fence, a name, its marker, or a name and its marker.
    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure>;

    /// Checks that these sets may be written, without changing them. A rejection is a denial.
    async fn check_permissions(&self, sets: &[(DnsName, Kind)]) -> Result<(), Failure>;

    /// Applies all changes or none, and fills in the handles of the new records.
    ///
    /// It must fail unless the first change, the fence, finds its former value.
    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure>;
}

/// The query parameters of a page.
pub(crate) type Cursor = Vec<(String, String)>;

/// How much an API tolerates.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The least average time between two requests.
    pub(crate) gap: Duration,
    /// Most old and new records in one write.
    pub(crate) records: usize,
    /// Number of records that a scan reads at the cost of one lookup.
    pub(crate) page: usize,
    /// Number of lookups that a name and its marker usually take.
    pub(crate) lookups_per_name: usize,
    /// `true` if a lookup returns the page that starts at its name, in [`listing_order`].
    pub(crate) reads_ahead: bool,
    /// `true` if pages start at an offset, so that a deletion makes a listing skip a record.
    pub(crate) pages_by_offset: bool,
    /// `true` if a write can require that a set is absent, so that a new name needs no scan.
    pub(crate) checks_absence: bool,
}

/// Compares names as Route 53 lists them: by their reversed labels, each followed by a dot.
pub(crate) fn listing_order(one: &DnsName, other: &DnsName) -> Ordering {
    fn reversed_label_bytes(name: &DnsName) -> impl Iterator<Item = u8> {
        name.as_str().rsplit('.').flat_map(|label| label.bytes().chain(*b"."))
    }
    reversed_label_bytes(one).cmp(reversed_label_bytes(other))
}

/// A part of a zone.
#[derive(Debug)]
pub struct Page {
    pub(crate) records: Vec<Record>,
    /// Empty after the last page.
    pub(crate) next: Cursor,
}

/// The result of a lookup.
#[derive(Debug)]
pub struct Found {
    /// Records at names that were not asked for are ignored, except with [`Limits::reads_ahead`].
    pub(crate) records: Vec<Record>,
    /// Number of leading names whose records are complete; at least one.
    pub(crate) names: usize,
}

/// Why a request did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub(crate) kind: FailureKind,
    /// The cause and the next step, without a secret.
    pub(crate) why: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FailureKind {
    /// The provider wants no request for at least this long.
    Throttled(Duration),
    /// There was no usable response. A write may have been applied, or may still be.
    Unavailable,
    /// Like `Unavailable`, after the whole time limit.
    TimedOut,
    /// The request was rejected, and has changed nothing.
    Failed,
}

impl Failure {
    pub(crate) fn failed(why: impl Into<String>) -> Self {
        Self { kind: FailureKind::Failed, why: why.into() }
    }

    pub(crate) fn unavailable(why: impl Into<String>) -> Self {
        Self { kind: FailureKind::Unavailable, why: why.into() }
    }

    pub(crate) fn is_rejection(&self) -> bool {
        self.kind == FailureKind::Failed
    }

    pub(crate) fn too_many_records() -> Self {
        Self::failed(format!(
            "the zone has more than {MOST_RECORDS} records; move the services to a smaller zone"
        ))
    }
}

impl From<Delivery> for Failure {
    fn from(delivery: Delivery) -> Self {
        Self::unavailable(delivery.into_reason())
    }
}

/// What the agent provides for reaching a provider.
pub struct Connections<'a> {
    /// Returns a client that obeys the agent's address policy. It may also reach the given address,
    /// which is that of the service that issues the credentials of an IAM role.
    pub courier: &'a dyn Fn(Option<IpAddr>) -> Courier,
    /// Wall time, for signatures and certificates.
    pub clock: Arc<dyn Clock>,
}

impl fmt::Debug for Connections<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connections").finish_non_exhaustive()
    }
}

/// Creates the client of a provider whose secret is open. Errors: the key that is unusable.
pub fn connect(spec: &DnsProvider, with: &Connections<'_>) -> Result<Box<dyn Provider>, String> {
    Ok(match spec.r#type {
        DnsProviderType::Rfc2136 => Box::new(rfc2136::Rfc2136::new(spec, with)?),
        DnsProviderType::Route53 => Box::new(route53::Route53::new(spec, with)?),
        DnsProviderType::Cloudflare => Box::new(cloudflare::Cloudflare::new(spec, with)?),
    })
}
