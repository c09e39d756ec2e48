//! DNS providers (`kind: DnsProvider`): zones hosted elsewhere, in which the leader writes the
//! records of external services.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Policy, Service, SpecError, spec_error};
use holdfast_types::zone::tsig::TsigAlgorithm;
use serde::{Deserialize, Serialize};

use super::brief::serialize_briefly;
use super::sealed_text::{check_sealed, is_sealed};
use super::web_address::{check_url, is_host_name};
use super::{Period, Plain, ResourceKind, ResourceSpec, Resources};

/// The API through which a zone is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DnsProviderType {
    /// Dynamic updates and zone transfers, signed with TSIG.
    Rfc2136,
    /// Amazon Route 53.
    Route53,
    /// Cloudflare.
    Cloudflare,
}

impl DnsProviderType {
    /// Name of the type in manifests.
    pub fn label(self) -> &'static str {
        match self {
            Self::Rfc2136 => "rfc2136",
            Self::Route53 => "route53",
            Self::Cloudflare => "cloudflare",
        }
    }
}

/// A zone at another DNS provider, in which the leader writes the records of external services.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DnsProvider {
    /// The API through which the zone is changed.
    pub r#type: DnsProviderType,
    /// The zone. External services with a name in it are written. Value: DNS name.
    pub zone: DnsName,
    /// Only report the planned changes, and write nothing. Default: `false`.
    #[serde(default)]
    pub dry_run: bool,
    /// Names whose existing A, AAAA and CNAME records Holdfast may replace. Value: list of DNS names. Default: `[]`.
    #[serde(default)]
    pub adopt: Vec<DnsName>,
    /// Accept weighted, sticky and steered services, and give every client all of their served endpoints. Default: `false`.
    #[serde(default)]
    pub approximate: bool,
    /// The name with which records are marked. Clusters that share a zone need different ones. Value: text. Default: the agents' `cluster.id`.
    #[serde(default)]
    pub owner: String,
    /// The lowest TTL that is written. Value: time, `1s` to `1h`. Default: `1m` for `cloudflare`, else `1s`.
    #[serde(default)]
    pub min_ttl: Option<Period>,
    /// The time between two scans for drift. Value: time, `10s` to `1h`. Default: `5m`.
    #[serde(default)]
    pub scan_interval: Option<Period>,
    /// `rfc2136`: the primary server. Value: `HOST` or `HOST:PORT`.
    #[serde(default)]
    pub server: String,
    /// `rfc2136`: the name of the TSIG key. Value: DNS name.
    #[serde(default)]
    pub key_name: Option<DnsName>,
    /// `rfc2136`: the algorithm of the key. Value: `hmac-sha256`, `hmac-sha384` or `hmac-sha512`. Default: `hmac-sha256`.
    #[serde(default)]
    pub algorithm: String,
    /// `route53`, `cloudflare`: the provider's id of the zone. Value: text.
    #[serde(default)]
    pub zone_id: String,
    /// `route53`: the id of the access key. Value: text.
    #[serde(default)]
    pub access_key_id: String,
    /// The TSIG secret in base64, the secret access key, or the API token. It is stored sealed. Value: text.
    #[serde(default)]
    pub secret: String,
    /// `route53`: an IAM role, in place of an access key. Value: `web-identity`, `pod-identity` or `instance:URL`.
    #[serde(default)]
    pub role: String,
    /// `route53`: the region for which requests are signed. Value: text. Default: `us-east-1`.
    #[serde(default)]
    pub region: String,
    /// `route53`, `cloudflare`: the base URL of the API. Value: URL. Default: the provider's public API.
    #[serde(default)]
    pub url: String,
    /// `route53`: names that are written as weighted record sets. Value: list of DNS names. Default: `[]`.
    #[serde(default)]
    pub weighted: Vec<DnsName>,
    /// `route53`: domains with their hosted zone ids. Endpoints in them are written as aliases. Default: `{}`.
    #[serde(default)]
    pub alias_zones: BTreeMap<DnsName, String>,
}

serialize_briefly! { DnsProvider {
    "type": r#type, "zone": zone;
    "dry_run": dry_run,
    "adopt": adopt,
    "approximate": approximate,
    "owner": owner,
    "min_ttl": min_ttl,
    "scan_interval": scan_interval,
    "server": server,
    "key_name": key_name,
    "algorithm": algorithm,
    "zone_id": zone_id,
    "access_key_id": access_key_id,
    "secret": secret,
    "role": role,
    "region": region,
    "url": url,
    "weighted": weighted,
    "alias_zones": alias_zones
} }

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
/// Longest text of a key in bytes.
const LONGEST: usize = 2048;

impl DnsProvider {
    /// Most names in each of `adopt`, `weighted` and `alias_zones`.
    pub const MOST_ADOPTED: usize = 1000;

    /// Returns all providers among the resources.
    pub fn all(resources: &Resources) -> impl Iterator<Item = (&ResourceName, &Self)> {
        ResourceKind::DnsProvider.among(resources).filter_map(|(key, state)| match &state.spec {
            ResourceSpec::DnsProvider(provider) => Some((&key.name, provider)),
            _ => None,
        })
    }

    /// Returns the providers that write a name. Dry runs write nothing.
    pub fn providers_for_name<'a>(
        resources: &'a Resources,
        name: &'a DnsName,
    ) -> impl Iterator<Item = (&'a ResourceName, &'a Self)> {
        Self::all(resources)
            .filter(move |(_, provider)| !provider.dry_run && name.is_within(&provider.zone))
            .filter(move |(_, provider)| provider.covers(name, &provider.subzones(resources)))
    }

    /// Returns the zones of other providers that lie below this one's, and take their names from it.
    ///
    /// A dry run takes names only from other dry runs.
    pub fn subzones(&self, resources: &Resources) -> Vec<DnsName> {
        let others = Self::all(resources).filter(|(_, other)| self.dry_run || !other.dry_run);
        let zones = others.map(|(_, other)| &other.zone);
        zones.filter(|zone| **zone != self.zone && zone.is_within(&self.zone)).cloned().collect()
    }

    /// Returns `true` if this provider writes the name, given its [subzones](Self::subzones).
    pub fn covers(&self, name: &DnsName, subzones: &[DnsName]) -> bool {
        name.is_within(&self.zone) && !subzones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns `true` if the name is declared to be written as weighted record sets.
    pub fn uses_weighted_records(&self, name: &DnsName) -> bool {
        self.weighted.contains(name)
    }

    /// Returns the hosted zone id of the closest domain in `alias_zones` that contains a host.
    pub fn alias_zone(&self, host: &DnsName) -> Option<&str> {
        let mut domains = core::iter::successors(Some(host.clone()), DnsName::parent);
        domains.find_map(|domain| self.alias_zones.get(&domain)).map(String::as_str)
    }

    /// Returns why a service cannot be written as plain records, with the next step.
    pub fn refusal(&self, service: &Service) -> Option<String> {
        if service.is_exclusive() {
            return Some(
                "records at a provider hold no lease, so an exclusive service could get two \
                 writers; use a name in a Holdfast zone, and point a CNAME at it"
                    .into(),
            );
        }
        let is_plain = matches!(service.policy, Policy::Failover | Policy::Multivalue { .. });
        let is_weighted =
            service.policy == Policy::Weighted && self.uses_weighted_records(&service.dns.name);
        (!is_plain && !is_weighted && !self.approximate).then(|| {
            format!(
                "plain records cannot express policy {}; use failover or multivalue, or set \
                 `approximate: true` in the DnsProvider to give every client all served endpoints",
                service.policy.label()
            )
        })
    }

    /// Returns `true` for a character that an owner may have.
    pub fn fits_owner(character: char) -> bool {
        character.is_ascii_alphanumeric() || "-_./".contains(character)
    }

    /// Returns the lowest TTL that is written.
    pub fn min_ttl(&self) -> Duration {
        let default = if self.r#type == DnsProviderType::Cloudflare { 60 * SECOND } else { SECOND };
        self.min_ttl.map_or(default, |ttl| ttl.0)
    }

    /// Returns the time between two scans for drift.
    pub fn scan_interval(&self) -> Duration {
        self.scan_interval.map_or(300 * SECOND, |interval| interval.0)
    }

    /// Returns the algorithm of the TSIG key. Errors: it is unknown.
    pub fn algorithm(&self) -> Result<TsigAlgorithm, String> {
        match self.algorithm.as_str() {
            "" => Ok(TsigAlgorithm::HmacSha256),
            named => named.trim_end_matches('.').to_ascii_lowercase().parse(),
        }
    }

    /// Returns the host and port of `server`; `None` if it is malformed.
    pub fn host_and_port(&self) -> Option<(&str, u16)> {
        let server = self.server.as_str();
        let (host, port) = match server.rsplit_once(':') {
            Some((host, port)) if server.parse::<IpAddr>().is_err() => (host, port.parse().ok()?),
            _ => (server, 53),
        };
        let host = host.strip_suffix('.').unwrap_or(host);
        let is_address = server.parse::<IpAddr>().is_ok() || server.parse::<SocketAddr>().is_ok();
        let is_valid = port > 0 && (is_address || is_host_name(host));
        is_valid.then(|| (host.trim_matches(['[', ']']), port))
    }

    /// Checks that the type has the keys that it requires, and no keys of other types.
    fn validate_keys(&self) -> Result<(), SpecError> {
        let (required, optional): (&[&str], &[&str]) = match self.r#type {
            DnsProviderType::Rfc2136 => (&["server", "key_name", "secret"], &["algorithm"]),
            DnsProviderType::Cloudflare => (&["zone_id", "secret"], &["url"]),
            DnsProviderType::Route53 if self.role.is_empty() => {
                (&["zone_id", "access_key_id", "secret"], &["region", "url"])
            }
            DnsProviderType::Route53 => (&["zone_id", "role"], &["region", "url"]),
        };
        let label = self.r#type.label();
        let with_role = if required.contains(&"role") { " with a role" } else { "" };
        for (key, text) in [
            ("server", self.server.as_str()),
            ("key_name", self.key_name.as_ref().map_or("", DnsName::as_str)),
            ("algorithm", self.algorithm.as_str()),
            ("zone_id", self.zone_id.as_str()),
            ("access_key_id", self.access_key_id.as_str()),
            ("secret", self.secret.as_str()),
            ("role", self.role.as_str()),
            ("region", self.region.as_str()),
            ("url", self.url.as_str()),
        ] {
            let problem = match (text.is_empty(), required.contains(&key)) {
                (true, true) => format!("type {label} requires it"),
                (false, false) if !optional.contains(&key) => {
                    format!("type {label}{with_role} does not use it; remove it")
                }
                _ => match text_problem(text) {
                    Some(problem) => problem,
                    None => continue,
                },
            };
            return Err(spec_error(key, problem));
        }
        Ok(())
    }

    fn validate_route53_records(&self) -> Result<(), SpecError> {
        for (key, count) in
            [("weighted", self.weighted.len()), ("alias_zones", self.alias_zones.len())]
        {
            if count > 0 && self.r#type != DnsProviderType::Route53 {
                let label = self.r#type.label();
                return Err(spec_error(key, format!("type {label} does not use it; remove it")));
            }
            if count > Self::MOST_ADOPTED {
                return Err(spec_error(key, format!("list at most {} names", Self::MOST_ADOPTED)));
            }
        }
        if let Some(name) = self.weighted.iter().find(|name| !name.is_within(&self.zone)) {
            let problem = format!("{name} is not in zone {}; write the full name", self.zone);
            return Err(spec_error("weighted", problem));
        }
        for (domain, id) in &self.alias_zones {
            if domain.is_wildcard() {
                let problem = format!("{domain} is a wildcard; write the domain without `*.`");
                return Err(spec_error("alias_zones", problem));
            }
            if !(1..=32).contains(&id.len()) || !id.bytes().all(|byte| byte.is_ascii_alphanumeric())
            {
                let problem = format!("{domain} needs a hosted zone id, such as Z2FDTNDATAQYW2");
                return Err(spec_error("alias_zones", problem));
            }
        }
        Ok(())
    }

    fn validate_access(&self) -> Result<(), SpecError> {
        if self.r#type == DnsProviderType::Rfc2136 {
            if self.host_and_port().is_none() {
                let problem = "write it like ns1.example.com, 192.0.2.1:53 or [2001:db8::1]:53";
                return Err(spec_error("server", problem));
            }
            self.algorithm().map_err(|problem| spec_error("algorithm", problem))?;
            if !is_base64(&self.secret) && !is_sealed(&self.secret) {
                let problem = "it is not base64; copy the secret from the server's key file";
                return Err(spec_error("secret", problem));
            }
        }
        if !self.zone_id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            let problem = "write only the id, which has letters and digits, without a path";
            return Err(spec_error("zone_id", problem));
        }
        match self.role.strip_prefix("instance:") {
            Some(url) => check_url(url).map_err(|problem| spec_error("role", problem))?,
            None if matches!(self.role.as_str(), "" | "web-identity" | "pod-identity") => {}
            None => {
                let problem = "write web-identity, pod-identity, or instance:URL with the URL of \
                               the metadata service";
                return Err(spec_error("role", problem));
            }
        }
        if !self.url.is_empty() {
            check_url(&self.url).map_err(|problem| spec_error("url", problem))?;
        }
        Ok(())
    }
}

/// Returns what is wrong with the text of a key, without quoting it.
fn text_problem(text: &str) -> Option<String> {
    const SET: &str = "write a variable, and pass its value with `holdfast apply --set NAME=VALUE`";
    if text.starts_with("file:") || text.starts_with("env:") {
        return Some(format!("a manifest reads neither files nor the environment; {SET}"));
    }
    if text.contains("${") {
        return Some("its variable has no value; pass one with `--set NAME=VALUE`".into());
    }
    if text.len() > LONGEST {
        return Some(format!("write at most {LONGEST} characters"));
    }
    let problem = match text.chars().find(|it| !it.is_ascii_graphic())? {
        '\n' => "it contains a line break; write it on one line, without YAML's `|` or `>`",
        '\r' => "it contains a carriage return, as from Windows line endings; remove it",
        '\u{feff}' => "it contains a byte order mark; save its file as UTF-8 without one",
        ' ' | '\t' => "it contains a space or tab; write only the value, without other words",
        _ => "it contains a character that is not printable ASCII; copy the value again",
    };
    Some(problem.into())
}

/// Returns `true` for padded base64 whose unused bits are zero (RFC 4648, sections 3.5 and 4).
fn is_base64(text: &str) -> bool {
    let data = text.trim_end_matches('=');
    let ends_well = match text.len() - data.len() {
        0 => true,
        1 => data.ends_with(|last: char| "AEIMQUYcgkosw048".contains(last)),
        2 => data.ends_with(['A', 'Q', 'g', 'w']),
        _ => false,
    };
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/".contains(&byte);
    ends_well && text.len().is_multiple_of(4) && data.bytes().all(is_digit)
}

impl Plain for DnsProvider {
    fn validate(&self) -> Result<(), SpecError> {
        check_sealed([("secret", &self.secret)])?;
        let is_reserved = self.zone.as_str().rsplit('.').next() == Some("invalid");
        if self.zone.is_root() || self.zone.is_wildcard() || self.zone.is_unusual() || is_reserved {
            return Err(spec_error("zone", "write the name of a zone, such as example.com"));
        }
        self.validate_keys()?;
        self.validate_access()?;
        self.validate_route53_records()?;
        if self.owner.len() > 63 || !self.owner.chars().all(Self::fits_owner) {
            return Err(spec_error("owner", "write at most 63 letters, digits and -_./"));
        }
        if self.adopt.len() > Self::MOST_ADOPTED {
            let problem = format!("at most {}; remove adopted names", Self::MOST_ADOPTED);
            return Err(spec_error("adopt", problem));
        }
        if let Some(name) = self.adopt.iter().find(|name| !name.is_within(&self.zone)) {
            let problem = format!("{name} is not in zone {}; write the full name", self.zone);
            return Err(spec_error("adopt", problem));
        }
        // For Cloudflare, a TTL of 1 means "automatic", and only enterprises get less than 60.
        let lowest = if self.r#type == DnsProviderType::Cloudflare { 30 * SECOND } else { SECOND };
        for (key, value, least) in [
            ("min_ttl", self.min_ttl(), lowest),
            ("scan_interval", self.scan_interval(), 10 * SECOND),
        ] {
            if !(least..=HOUR).contains(&value) {
                return Err(spec_error(key, format!("must be {} to 1h", Period(least))));
            }
        }
        Ok(())
    }

    fn secrets(&mut self) -> Vec<(&'static str, &mut String)> {
        Vec::from_iter((!self.secret.is_empty()).then_some(("secret", &mut self.secret)))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use serde_json::{Value, json};

    use super::*;
    use crate::resource::secret_context::stored_contexts;
    use crate::resource::tests::spec;

    fn provider(kind: &str, changes: &Value) -> ResourceSpec {
        let mut written = match kind {
            "rfc2136" => json!({ "server": "ns1.example.com", "key_name": "k", "secret": "c2Vj" }),
            "route53" => json!({ "zone_id": "Z1", "access_key_id": "AKID", "secret": "hush" }),
            _ => json!({ "zone_id": "0a1b", "secret": "hush" }),
        };
        (written["type"], written["zone"]) = (kind.into(), "example.com".into());
        for (key, value) in changes.as_object().expect("keys") {
            written[key] = value.clone();
        }
        spec(ResourceKind::DnsProvider, written).expect("it is readable")
    }

    #[test]
    fn an_invalid_provider_is_refused_with_its_key_and_without_its_secret() {
        for (kind, changes, expected) in [
            ("rfc2136", json!({}), ""),
            ("rfc2136", json!({ "server": "[2001:db8::1]:5353" }), ""),
            ("rfc2136", json!({ "server": "2001:db8::1" }), ""),
            ("rfc2136", json!({ "server": "" }), "server: type rfc2136 requires it"),
            ("rfc2136", json!({ "server": "ns1:0" }), "server: write it like"),
            ("rfc2136", json!({ "server": "tcp://ns1" }), "server: write it like"),
            ("rfc2136", json!({ "algorithm": "hmac-md5" }), "algorithm: "),
            ("rfc2136", json!({ "secret": "hush!" }), "secret: it is not base64"),
            ("rfc2136", json!({ "zone_id": "Z1" }), "zone_id: type rfc2136 does not use it"),
            ("rfc2136", json!({ "adopt": ["www"] }), "adopt: www is not in zone"),
            ("rfc2136", json!({ "owner": "a b" }), "owner: "),
            ("rfc2136", json!({ "zone": "invalid" }), "zone: "),
            ("rfc2136", json!({ "scan_interval": "9s" }), "scan_interval: must be 10s to 1h"),
            ("route53", json!({ "role": "web-identity", "access_key_id": "", "secret": "" }), ""),
            ("route53", json!({ "role": "web-identity" }), "access_key_id: type route53 with a"),
            ("route53", json!({ "role": "x", "access_key_id": "", "secret": "" }), "role: write"),
            ("route53", json!({ "zone_id": "/hostedzone/Z1" }), "zone_id: write only the id"),
            ("route53", json!({ "weighted": ["example.com"] }), ""),
            ("route53", json!({ "weighted": ["www"] }), "weighted: www is not in zone"),
            ("route53", json!({ "alias_zones": { "lb.test": "Z2" } }), ""),
            ("route53", json!({ "alias_zones": { "lb.test": "" } }), "alias_zones: lb.test needs"),
            ("cloudflare", json!({ "weighted": ["example.com"] }), "weighted: type cloudflare"),
            ("cloudflare", json!({ "min_ttl": "30s" }), ""),
            ("cloudflare", json!({ "min_ttl": "1s" }), "min_ttl: must be 30s to 1h"),
            ("cloudflare", json!({ "secret": "hush\n" }), "secret: it contains a line break"),
            ("cloudflare", json!({ "secret": "hush\r" }), "secret: it contains a carriage"),
            ("cloudflare", json!({ "secret": "\u{feff}hush" }), "secret: it contains a byte"),
            ("cloudflare", json!({ "secret": "Bearer hush" }), "secret: it contains a space"),
            ("cloudflare", json!({ "secret": "file:hush" }), "secret: a manifest reads"),
            ("route53", json!({ "secret": "env:hush" }), "secret: a manifest reads"),
            ("rfc2136", json!({ "secret": "${hush}" }), "secret: its variable has no"),
            ("rfc2136", json!({ "secret": "ab=dabcd" }), "secret: it is not base64"),
            ("rfc2136", json!({ "secret": "YR==" }), "secret: it is not base64"),
            ("rfc2136", json!({ "secret": "YWI=", "algorithm": "HMAC-SHA256." }), ""),
            ("rfc2136", json!({ "secret": "YQ==", "server": "ns1.example.com.:53" }), ""),
            ("cloudflare", json!({ "url": "api.example" }), "url: "),
        ] {
            let checked = provider(kind, &changes).plain().validate();
            let refused = checked.err().map(|error| error.to_string()).unwrap_or_default();
            assert_eq!(refused.is_empty(), expected.is_empty(), "{changes}: {refused}");
            assert!(refused.starts_with(expected) && !refused.contains("hush"), "{refused}");
        }
    }

    #[test]
    fn the_secret_opens_only_for_its_server() {
        let key = "dnsprovider/main".parse().expect("a key");
        let contexts = |kind, changes| stored_contexts(&key, &provider(kind, &changes), "secret");
        let sealed_for = contexts("cloudflare", json!({}));
        assert_eq!(sealed_for.len(), 1);
        assert_eq!(contexts("cloudflare", json!({ "dry_run": true })), sealed_for);
        assert_ne!(contexts("cloudflare", json!({ "url": "https://a.test" })), sealed_for);
        assert_ne!(contexts("route53", json!({})), sealed_for);
        assert_ne!(contexts("rfc2136", json!({ "server": "b" })), contexts("rfc2136", json!({})));
    }
}
