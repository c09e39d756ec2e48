//! The manifest of a simple failover service, as `holdfast service create` and the console write it.

use std::str::FromStr;
use std::time::Duration;

use holdfast_types::time::millis;
use holdfast_types::{DnsName, PoolName, RegionName, ServiceId};
use serde_json::Value;

use crate::text::EndpointAddress;

/// The `confirm` gap of a new check, unless its interval is shorter.
const DEFAULT_CONFIRM_GAP: Duration = Duration::from_secs(1);
/// How long probes must fail before an endpoint is down. A restart of two seconds stays below it.
const TOLERANCE: Duration = Duration::from_secs(3);
/// The `confirm` gap of `--fast`. Three failures at this gap fit into a second, with the decision.
const FAST_CONFIRM_GAP: Duration = Duration::from_millis(300);
/// Share of failed probes at which a new service prefers another endpoint.
const MAX_FAILURE_PERCENT: u8 = 40;

/// The variants of the manifest that one command line can have created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultsVersion {
    Current,
    /// For a cluster whose version is below `FAILURE_RATIO`.
    WithoutFailureRatio,
    /// Those of 0.2.0: the timing of `--fast`, no `host` and no failure ratio.
    Legacy,
}

/// What a user enters to create a service.
#[derive(Debug, Clone)]
pub struct NewService {
    pub id: ServiceId,
    pub dns: Option<DnsName>,
    /// Whether other name servers answer for the name.
    pub external: bool,
    /// The preferred pool comes first.
    pub pools: Vec<NewPool>,
    pub check: NewCheck,
    /// Whether to fail over within a second, even for a brief restart.
    pub fast: bool,
    pub watch_connection: Option<bool>,
    pub interval: Option<Duration>,
    pub ttl: Option<Duration>,
    pub labels: Vec<(String, String)>,
}

/// Why a text is not a pool or a check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InputError {
    #[error("write NAME=ADDRESS:PORT, such as eu=203.0.113.21:80")]
    PoolSyntax,
    #[error("{0}")]
    Name(String),
    #[error("{0:?} is not ADDRESS:PORT, such as 192.0.2.10:80 or [2001:db8::1]:80")]
    Address(String),
    #[error("each endpoint is probed at its own address; write only the path: http:/healthz")]
    UrlAsPath,
    #[error("the path must start with a slash, such as http:/healthz")]
    RelativePath,
    #[error("write tcp, http:/PATH or https:/PATH; other checks need a manifest")]
    CheckSyntax,
}

/// A pool, written as `NAME[@REGION]=ADDRESS[:PORT][,...]`.
#[derive(Debug, Clone)]
pub struct NewPool {
    pub name: PoolName,
    pub region: Option<RegionName>,
    pub addresses: Vec<String>,
}

impl FromStr for NewPool {
    type Err = InputError;

    fn from_str(text: &str) -> Result<Self, InputError> {
        let (name, addresses) = text.split_once('=').ok_or(InputError::PoolSyntax)?;
        let (name, region) = name.split_once('@').map_or((name, None), |(a, b)| (a, Some(b)));
        let name = name.trim().parse::<PoolName>();
        let region = region.map(|region| region.trim().parse::<RegionName>()).transpose();
        let checked = |address: &str| match EndpointAddress::try_from(address.to_owned()) {
            Ok(_) => Ok(address.to_owned()),
            Err(_) => Err(InputError::Address(address.to_owned())),
        };
        Ok(Self {
            name: name.map_err(|error| InputError::Name(error.to_string()))?,
            region: region.map_err(|error| InputError::Name(error.to_string()))?,
            addresses: addresses
                .split(',')
                .map(str::trim)
                .map(checked)
                .collect::<Result<_, _>>()?,
        })
    }
}

/// A health check, written as `tcp`, `http[:PATH]` or `https[:PATH]`.
#[derive(Debug, Clone)]
pub struct NewCheck {
    protocol: String,
    path: Option<String>,
    /// The `Host` header and TLS server name, if not the DNS name of the service.
    pub host: Option<String>,
}

impl NewCheck {
    /// Returns `true` if the check only opens a connection.
    pub fn is_tcp(&self) -> bool {
        self.protocol == "tcp"
    }
}

impl FromStr for NewCheck {
    type Err = InputError;

    fn from_str(text: &str) -> Result<Self, InputError> {
        let (protocol, path) = text.split_once(':').map_or((text, None), |(a, b)| (a, Some(b)));
        match (protocol, path) {
            ("http" | "https", Some(path)) if path.starts_with("//") => Err(InputError::UrlAsPath),
            ("http" | "https", Some(path)) if !path.starts_with('/') => {
                Err(InputError::RelativePath)
            }
            ("http" | "https", _) | ("tcp", None) => Ok(Self {
                protocol: protocol.to_owned(),
                path: path.map(str::to_owned),
                host: None,
            }),
            _ => Err(InputError::CheckSyntax),
        }
    }
}

impl NewService {
    /// The manifest in YAML, without the keys that keep their defaults.
    ///
    /// A pool that is named after one of `regions` is in that region, unless it names another.
    pub fn to_manifest(&self, defaults: DefaultsVersion, regions: &[String]) -> String {
        let mut lines = vec!["apiVersion: holdfast/v1".to_owned(), "kind: Service".to_owned()];
        let name = quoted(self.id.name());
        let labels = self.labels.iter().map(|(key, it)| format!("{}: {}", quoted(key), quoted(it)));
        let labels = match labels.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => none,
            labels => format!(", labels: {{ {labels} }}"),
        };
        lines.push(match self.id.namespace() {
            ServiceId::DEFAULT_NAMESPACE => format!("metadata: {{ name: {name}{labels} }}"),
            other => format!("metadata: {{ name: {name}, namespace: {}{labels} }}", quoted(other)),
        });
        let name = self.dns.iter().map(|name| format!("name: {}", quoted(name.as_str())));
        let dns: Vec<String> = name.chain(self.external.then(|| "external: true".into())).collect();
        let dns = dns.join(", ");
        let ttl =
            self.ttl.map(|ttl| format!(", ttl: {}", format_duration(ttl))).unwrap_or_default();
        lines.push(format!("spec:\n  dns: {{ {dns}{ttl} }}\n  pools:"));
        for NewPool { name, region, addresses } in &self.pools {
            lines.push(format!("    - name: {}", quoted(name.as_str())));
            let implied = regions.iter().map(String::as_str).find(|it| *it == name.as_str());
            let region = region.as_ref().map(RegionName::as_str).or(implied);
            lines.extend(region.map(|it| format!("      region: {}", quoted(it))));
            lines.push("      endpoints:".to_owned());
            lines.extend(addresses.iter().zip(1..).map(|(address, number)| {
                let name = quoted(&format!("{name}-{number}"));
                let address = quoted(address);
                format!("        - {{ name: {name}, address: {address} }}")
            }));
        }
        lines.push(format!(
            "  checks:\n    - {{ {} }}",
            self.health_check_yaml_fields(defaults).join(", ")
        ));
        if defaults == DefaultsVersion::Current {
            lines.push(format!("  failover: {{ max_failure_percent: {MAX_FAILURE_PERCENT} }}"));
        }
        lines.join("\n") + "\n"
    }

    fn health_check_yaml_fields(&self, defaults: DefaultsVersion) -> Vec<String> {
        let NewCheck { protocol, path, host } = &self.check;
        let mut keys = vec![format!("name: {protocol}"), format!("type: {protocol}")];
        keys.extend(path.iter().map(|path| format!("path: {}", quoted(path))));
        if let Some(host) = host {
            keys.push(format!("host: {}", quoted(host)));
        } else if !self.check.is_tcp() && defaults != DefaultsVersion::Legacy {
            let host = self.dns.iter().map(|name| name.as_str().trim_end_matches('.'));
            keys.extend(host.map(|host| format!("host: {}", quoted(host))));
        }
        keys.extend(
            self.interval.map(|interval| format!("interval: {}", format_duration(interval))),
        );
        let is_fast = self.fast || defaults == DefaultsVersion::Legacy;
        if !is_fast {
            let confirm = self
                .interval
                .map_or(DEFAULT_CONFIRM_GAP, |interval| interval.min(DEFAULT_CONFIRM_GAP));
            let gaps = millis(TOLERANCE).div_ceil(millis(confirm).max(1));
            keys.push(format!("confirm: {}", format_duration(confirm)));
            keys.push(format!("fall: {}", gaps + 1));
        } else if self.interval.is_none_or(|interval| interval / 10 > FAST_CONFIRM_GAP) {
            // The default gap is a tenth of the interval, which may be shorter.
            keys.push(format!("confirm: {}", format_duration(FAST_CONFIRM_GAP)));
        }
        // Only HTTP lets a server decline an idle connection.
        if self.watch_connection.unwrap_or(is_fast && !self.check.is_tcp()) {
            keys.push("watch_connection: true".to_owned());
        }
        keys
    }
}

/// A duration as manifests write it.
fn format_duration(duration: Duration) -> String {
    match millis(duration) {
        ms if ms.is_multiple_of(1000) => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

/// A YAML string that is never read as a number, a boolean or syntax.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}
