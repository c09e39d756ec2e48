//! Checks that get their result from something other than the endpoint: Prometheus, a command,
//! or a domain registry.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::http::{validate_headers, validate_url};
use super::{Assertion, ResponsePart, TlsOptions};
use crate::name::DnsName;
use crate::spec::{SpecError, bounds, spec_error};

/// An instant PromQL query, with assertions on its samples.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromqlCheck {
    /// Base URLs of the Prometheus servers.
    pub servers: Vec<String>,
    /// The query. `{{service}}`, `{{endpoint}}`, `{{address}}` and `{{port}}` are replaced.
    pub expr: String,
    /// Request headers, such as `Authorization`.
    pub headers: Vec<(String, String)>,
    /// TLS options for `https` servers; the system's CAs if absent.
    pub tls: Option<TlsOptions>,
    /// Assertions on `value`; at least one.
    pub assertions: Vec<Assertion>,
}

impl PromqlCheck {
    /// Most servers of a check.
    pub const MAX_SERVERS: usize = 8;

    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        if self.servers.is_empty() {
            let problem = "list at least one, such as http://prometheus.example.com:9090";
            return Err(spec_error(field("servers"), problem));
        }
        bounds::count(field("servers"), self.servers.len(), Self::MAX_SERVERS)?;
        for (place, url) in self.servers.iter().enumerate() {
            validate_url(field(&format!("servers[{place}]")), url)?;
        }
        if self.expr.trim().is_empty() {
            return Err(spec_error(field("expr"), "the PromQL query is missing"));
        }
        bounds::text(field("expr"), &self.expr, bounds::LONGEST_TEXT)?;
        if self.assertions.is_empty() {
            let problem = "state the healthy result, such as \"value < 0.05\"";
            return Err(spec_error(field("expect.assertions"), problem));
        }
        Assertion::validate_all(&self.assertions, field, &[ResponsePart::Value])?;
        validate_headers(field, "headers", &self.headers)?;
        self.tls.iter().try_for_each(|tls| tls.validate(field))
    }
}

/// A program with Nagios exit codes, which each agent's own configuration allows by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandCheck {
    /// Name of the command in the agents' configuration.
    pub command: String,
    /// Port that is passed to the command; the endpoint's port if absent.
    pub port: Option<u16>,
    /// `true` if WARNING (exit code 1) is a failure.
    pub fail_on_warning: bool,
}

impl CommandCheck {
    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        bounds::port(field("port"), self.port)?;
        if !super::is_identifier(&self.command) {
            let problem = "write the name of a [probe.commands.NAME] table in the agents' \
                           configuration; a manifest cannot contain a path or arguments";
            return Err(spec_error(field("command"), problem));
        }
        Ok(())
    }
}

/// A query to a registry for the expiration of a domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainCheck {
    /// The registered domain, or a name below it.
    pub domain: DnsName,
    /// Number of days for which the domain must still be registered.
    pub min_days_left: u16,
    /// Base URL of an RDAP server, or that of a list of servers if it ends in `.json`; IANA's list
    /// if absent.
    pub rdap: Option<String>,
    /// TLS options for `https` servers; the system's CAs if absent.
    pub tls: Option<TlsOptions>,
}

impl DomainCheck {
    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        let is_top_level = self.domain.parent().is_none_or(|parent| parent.is_root());
        if is_top_level || DnsName::host(self.domain.as_str()).is_err() {
            let problem = "write a registered domain or a host in it, such as example.com";
            return Err(spec_error(field("domain"), problem));
        }
        self.rdap.iter().try_for_each(|url| validate_url(field("rdap"), url))?;
        if self.rdap.as_ref().is_some_and(|url| url.contains(['?', '#'])) {
            let problem = "a query or fragment is not allowed, because /domain/NAME is appended \
                to a base URL; remove everything from the ? or # on";
            return Err(spec_error(field("rdap"), problem));
        }
        self.tls.iter().try_for_each(|tls| tls.validate(field))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_rdap_url_has_no_query_or_fragment() {
        let validated = |url: &str| {
            let domain = DnsName::new("example.test").expect("a name");
            let check = DomainCheck { domain, min_days_left: 1, rdap: Some(url.into()), tls: None };
            check.validate(&|key: &str| format!("checks[d].{key}"))
        };
        for url in ["https://rdap.test/v1/", "https://rdap.test/dns.json"] {
            assert!(validated(url).is_ok(), "{url}");
        }
        for url in ["https://rdap.test?a=1", "https://rdap.test/#a", "http://a.test/dns.json?"] {
            let error = validated(url).expect_err(url);
            assert_eq!(error.field, "checks[d].rdap");
            assert!(error.problem.starts_with("a query or fragment is not allowed"), "{url}");
        }
    }
}
