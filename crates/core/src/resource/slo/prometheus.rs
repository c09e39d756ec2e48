//! The server and the queries from which an objective gets its events.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use serde::Deserialize;

use crate::resource::brief::serialize_briefly;
use crate::resource::sealed_text::check_sealed;
use crate::resource::{Period, check_url};
use crate::spec::{SpecError, spec_error};

/// Longest URL, query, tenant and token, in bytes.
const LONGEST: usize = 8192;
/// Time between two scrapes if none is declared.
const USUAL_SCRAPE: Duration = Duration::from_secs(15);
/// Fewest scrapes in a slice.
const SCRAPES: u32 = 4;

/// A server with the query API of Prometheus, and the queries that count events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrometheusSource {
    /// URL of the server, without `/api/v1`.
    pub url: String,
    /// Query for all events.
    pub total: String,
    /// Query for the good events; it excludes `bad`.
    #[serde(default)]
    pub good: Option<String>,
    /// Query for the bad events; it excludes `good`.
    #[serde(default)]
    pub bad: Option<String>,
    /// `true` if the queries give counters, and not the events of one slice.
    #[serde(default)]
    pub counter: bool,
    /// Time between two scrapes of the series; 15 s if absent.
    #[serde(default)]
    pub scrape: Option<Period>,
    /// Value of the header `X-Scope-OrgID`.
    #[serde(default)]
    pub tenant: Option<String>,
    /// Bearer token, which is a secret.
    #[serde(default)]
    pub token: Option<String>,
}

serialize_briefly! { PrometheusSource {
    "url": url, "total": total;
    "good": good,
    "bad": bad,
    "counter": counter,
    "scrape": scrape,
    "tenant": tenant,
    "token": token
} }

impl PrometheusSource {
    /// Returns the time between two scrapes of the series.
    pub fn scrape(&self) -> Duration {
        self.scrape.map_or(USUAL_SCRAPE, |scrape| scrape.0)
    }

    /// Checks all fields for slices of this length. Errors: the first invalid field.
    pub(super) fn validate(&self, slice: Period) -> Result<(), SpecError> {
        check_url(&self.url).map_err(|problem| spec_error("prometheus.url", problem))?;
        check_sealed(self.token.iter().map(|token| ("prometheus.token", token)))?;
        if self.good.is_some() == self.bad.is_some() {
            return Err(spec_error("prometheus", "write one of the queries good and bad"));
        }
        for (key, text, is_line) in [
            ("url", Some(&self.url), true),
            ("total", Some(&self.total), false),
            ("good", self.good.as_ref(), false),
            ("bad", self.bad.as_ref(), false),
            ("tenant", self.tenant.as_ref(), true),
            ("token", self.token.as_ref(), true),
        ] {
            let Some(text) = text else { continue };
            let is_broken = is_line && text.contains(char::is_control);
            if text.trim().is_empty() || text.len() > LONGEST || is_broken {
                let what = if is_line { "one line" } else { "a query" };
                let problem = format!("write {what} of 1 to {LONGEST} bytes");
                return Err(spec_error(format!("prometheus.{key}"), problem));
            }
        }
        if self.scrape() < Duration::from_secs(1) {
            return Err(spec_error("prometheus.scrape", "must be 1s at least"));
        }
        let (scrape, least) = (Period(self.scrape()), self.scrape().saturating_mul(SCRAPES));
        if slice.0 < least {
            let least = Period(least);
            let problem = format!(
                "a slice needs {SCRAPES} scrapes, and {SCRAPES} × {scrape} is more than {slice}; \
                 write {least} at least"
            );
            return Err(spec_error("slice", problem));
        }
        Ok(())
    }
}
