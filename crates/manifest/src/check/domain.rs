//! Checks of type `domain`.

use holdfast_types::DnsName;
use holdfast_types::spec::{DomainCheck, TlsOptions};

use super::keys::key_group;
use super::{CheckManifestKeys, Problem};

key_group! {
    struct DomainManifestKeys {
        /// domain: the [registered domain](guides/other-checks.md#domain-expiration), or a host in it. Default:
        /// required. Example check: `type: domain, effect: advisory, domain: example.com, min_days_left: 60, rdap:
        /// "https://rdap.example.net/"`.
        #[key(Domain)]
        domain: Option<DnsName>,
        /// domain: the days for which it must still be registered. Default: `30`.
        #[key(Domain)]
        min_days_left: Option<u16>,
        /// domain: the base URL of its registry's RDAP server. Default: the one that IANA lists.
        #[key(Domain)]
        rdap: Option<String>,
    }
}

pub(super) fn build(
    keys: CheckManifestKeys,
    tls: Option<TlsOptions>,
) -> Result<DomainCheck, Problem> {
    Ok(DomainCheck {
        domain: keys.domain.domain.ok_or(("domain", "the domain is missing".to_owned()))?,
        min_days_left: keys.domain.min_days_left.unwrap_or(30),
        rdap: keys.domain.rdap,
        tls,
    })
}

pub(super) fn export(check: &DomainCheck, keys: &mut CheckManifestKeys) {
    keys.domain.domain = Some(check.domain.clone());
    keys.domain.min_days_left = Some(check.min_days_left);
    keys.domain.rdap.clone_from(&check.rdap);
}
