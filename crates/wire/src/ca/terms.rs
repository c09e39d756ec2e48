//! How long a certificate lasts, and whether its holder may renew it.

use std::time::Duration;

use holdfast_state::ActorKind;
use holdfast_types::Timestamp;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::{BACKDATED, CaError, DAY, MAX_VALIDITY_DAYS, cluster_of};
use crate::tls::CertificateFacts;

/// The attribute `description` of a subject (RFC 4519, 2.5).
pub(super) const DESCRIPTION: [u64; 4] = [2, 5, 4, 13];
/// The description of a temporary certificate.
pub(super) const NOT_RENEWABLE: &str = "not renewable";
/// The description of a certificate that has an unusual lifetime, but is not temporary.
pub(super) const RENEWABLE: &str = "renewable";
/// Earlier releases had no descriptions, and another lifetime than this was the way to limit access.
pub(super) const USUAL_LIFETIME: Duration = Duration::from_secs(365 * 86_400);
/// What precedes the host in the name of the administrator that `init` and `join` create.
pub const OPERATOR_PREFIX: &str = "operator@";

/// Returns the name of a host's administrator, cut to the 64 characters that a certificate holds.
pub fn host_operator_name(host: &str) -> String {
    format!("{OPERATOR_PREFIX}{host:.55}")
}

/// The terms on which a certificate is issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateTerms {
    /// Time from issue to expiry.
    pub lifetime: Duration,
    /// Whether the issuer has forbidden the holder to renew it.
    pub temporary: bool,
}

impl CertificateTerms {
    /// The usual terms. Errors: the validity is not possible.
    pub fn valid_for_days(days: u32) -> Result<Self, CaError> {
        if days == 0 || days > MAX_VALIDITY_DAYS {
            return Err(CaError::Validity(days));
        }
        Ok(Self { lifetime: DAY * days, temporary: false })
    }

    /// Reads the terms of a certificate.
    pub fn of(certificate: &CertificateFacts) -> Self {
        let span = Duration::from_millis(certificate.ends.0.saturating_sub(certificate.begins.0));
        let lifetime = if span > BACKDATED { span - BACKDATED } else { span };
        let is_marked = |mark| {
            X509Certificate::from_der(certificate.der()).is_ok_and(|(_, parsed)| {
                parsed.subject().iter_attributes().any(|one| {
                    one.as_str().ok() == Some(mark)
                        && one.attr_type().iter().is_some_and(|arcs| arcs.eq(DESCRIPTION))
                })
            })
        };
        let is_agent = certificate.identity.as_ref().is_some_and(|it| it.kind == ActorKind::Agent);
        let is_unusual = !is_agent && lifetime != USUAL_LIFETIME;
        let temporary = is_marked(NOT_RENEWABLE) || is_unusual && !is_marked(RENEWABLE);
        Self { lifetime: lifetime.min(DAY * MAX_VALIDITY_DAYS), temporary }
    }
}

impl CertificateFacts {
    /// Whether a client may renew it: it is a workload's or a host operator's, and not temporary.
    pub fn is_renewable_by_client(&self) -> bool {
        let qualifies = self.identity.as_ref().is_some_and(|identity| match identity.kind {
            ActorKind::Workload => true,
            ActorKind::Person => identity.name.starts_with(OPERATOR_PREFIX),
            ActorKind::Agent | ActorKind::System => false,
        });
        qualifies && !CertificateTerms::of(self).temporary
    }

    /// When a client starts to renew it: with a third of its lifetime left.
    pub fn renewal_start_time(&self) -> Timestamp {
        self.ends.before(CertificateTerms::of(self).lifetime / 3)
    }

    /// Whether this is a CA that Holdfast created for this cluster.
    pub fn is_cluster_authority(&self, cluster: &str) -> bool {
        let named = X509Certificate::from_der(self.der()).ok().and_then(|(_, it)| cluster_of(&it));
        self.holder.starts_with("holdfast CA ") && named.as_deref() == Some(cluster)
    }

    /// Whether this CA comes before another in a bundle. A rotation appends the new CA.
    pub fn is_earlier_in_bundle(&self, other: &Self, bundle: &[Self]) -> bool {
        bundle.iter().skip_while(|one| *one != self).skip(1).any(|one| one == other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::{parameters, uri};

    #[test]
    fn a_certificate_of_an_earlier_release_renews_only_with_the_default_lifetime() {
        for (days, is_renewable) in [(7, false), (365, true), (400, false)] {
            let terms = CertificateTerms::valid_for_days(days).unwrap();
            let (mut unmarked, _) = parameters("db", Timestamp(1_795_000_000_000), terms).unwrap();
            unmarked.subject_alt_names.push(uri("spiffe://c/workload/db".to_owned()).unwrap());
            let signed = unmarked.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            let certificate = CertificateFacts::of(signed.der()).unwrap();
            assert_eq!(certificate.is_renewable_by_client(), is_renewable, "{days} days");
        }
    }
}
