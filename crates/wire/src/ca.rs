//! A certificate authority for people without a PKI: one key that signs agents, users and workloads.
//!
//! Each certificate names its holder in a SPIFFE URI (`spiffe://CLUSTER/agent/NAME`), good for both ends of a
//! connection. Agents' certificates also hold the addresses they are dialled at. The authority is a pair of PEM texts;
//! where to keep them is the caller's business.

mod endorsement;
mod terms;

use std::net::IpAddr;
use std::time::Duration;

use holdfast_state::ActorKind;
use holdfast_types::{Timestamp, pem};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber, SubjectPublicKeyInfo,
};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

pub use self::terms::{CertificateTerms, OPERATOR_PREFIX, host_operator_name};
use crate::tls::{CertificateFacts, provider};

/// The longest validity, in days: a hundred years.
pub const MAX_VALIDITY_DAYS: u32 = 36_500;
/// Validity of the certificates that agents sign for each other, in days.
pub const AGENT_DAYS: u32 = 365;
/// Certificates begin an hour before they are issued, for clocks that are behind.
pub(crate) const BACKDATED: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);

/// What a certificate entitles to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateRole {
    /// To be an agent of the cluster.
    Agent,
    /// To use the API as a person.
    User,
    /// To use the API as a program.
    Workload,
}

impl CertificateRole {
    /// The role in SPIFFE URIs: `agent`, `user` or `workload`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::User => "user",
            Self::Workload => "workload",
        }
    }
}

/// Whom a certificate is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// What it entitles to.
    pub role: CertificateRole,
    /// The holder's name.
    pub name: String,
    /// The groups that the holder is in, to which roles can be bound.
    pub groups: Vec<String>,
    /// Names that an agent is dialled by, beside its own.
    pub dns_names: Vec<String>,
    /// Addresses that an agent is dialled at.
    pub addresses: Vec<IpAddr>,
}

/// A certificate with its key, both PEM.
#[derive(Clone)]
pub struct Issued {
    /// The certificate.
    pub cert_pem: String,
    /// The key, PKCS#8.
    pub key_pem: String,
    /// When the certificate ends.
    pub expires: Timestamp,
}

impl std::fmt::Debug for Issued {
    /// Without the key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").field("expires", &self.expires).finish_non_exhaustive()
    }
}

/// Why there is no certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CaError {
    /// The authority's own files are not usable.
    #[error("the CA is not usable: {0}; name the directory of your cluster's CA with --dir")]
    Authority(String),
    /// It has ended.
    #[error(
        "the CA certificate expired at {0}, so certificates that it signs are rejected; `holdfast \
         ca rotate` replaces it and all certificates"
    )]
    Ended(Timestamp),
    /// A name cannot stand in a certificate.
    #[error("{what} {given:?} is not valid in a certificate: {why}")]
    Name {
        /// Such as `the cluster's name`.
        what: &'static str,
        /// What was given.
        given: String,
        /// What is allowed.
        why: &'static str,
    },
    /// The validity is not possible.
    #[error("a validity of {0} days is out of range: use 1 to 36500")]
    Validity(u32),
    /// The library failed.
    #[error("cannot create a certificate: {0}")]
    Library(String),
}

/// A certificate authority.
pub struct Authority {
    cluster: String,
    cert_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

impl Authority {
    /// Makes an authority for a cluster. Errors: the name or the validity is not possible.
    pub fn create(cluster: &str, now: Timestamp, days: u32) -> Result<Self, CaError> {
        Self::named(cluster, &format!("holdfast CA {cluster}"), None, now, days)
    }

    /// Makes the authority that replaces this one, under a name of its own. Errors: the validity is not possible.
    pub fn successor(&self, now: Timestamp, days: u32) -> Result<Self, CaError> {
        let mark = data_encoding::HEXLOWER.encode(&serial()?.to_bytes()[..4]);
        let name = format!("holdfast CA {mark} {:.43}", self.cluster);
        Self::named(&self.cluster, &name, Some(self), now, days)
    }

    fn named(
        cluster: &str,
        name: &str,
        predecessor: Option<&Self>,
        now: Timestamp,
        days: u32,
    ) -> Result<Self, CaError> {
        check_name("the cluster's name", cluster)?;
        let key = generate_key()?;
        let (mut params, _) = parameters(name, now, CertificateTerms::valid_for_days(days)?)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.subject_alt_names = vec![uri(format!("spiffe://{cluster}"))?];
        if let Some(predecessor) = predecessor {
            params.subject_alt_names.push(endorsement::endorse(predecessor.issuer.key(), &key)?);
        }
        let cert_pem = params.self_signed(&key).map_err(library)?.pem();
        Ok(Self { cluster: cluster.to_owned(), cert_pem, issuer: Issuer::new(params, key) })
    }

    /// Takes up an authority that was made before; of a bundle, the one with this key. Errors: the texts are not one.
    pub fn load(cert_pem: &str, key_pem: &str) -> Result<Self, CaError> {
        let wrong = |why: String| CaError::Authority(why);
        let key = KeyPair::from_pem(key_pem)
            .map_err(|error| wrong(format!("its key: {}", why_no_key(key_pem, &error))))?;
        let bundle = CertificateFacts::all_in(cert_pem.as_bytes(), "").unwrap_or_default();
        let own = bundle.iter().find(|one| one.public_key.ends_with(key.der_bytes()));
        let own = own.map(CertificateFacts::pem);
        let cert_pem = own.as_deref().unwrap_or(cert_pem);
        let der = certificate(cert_pem).map_err(|why| wrong(format!("its certificate: {why}")))?;
        let (_, parsed) = X509Certificate::from_der(&der).map_err(|e| wrong(e.to_string()))?;
        if !parsed.is_ca() {
            return Err(wrong("its certificate is not allowed to sign certificates".to_owned()));
        }
        if parsed.public_key().subject_public_key.as_ref() != key.der_bytes() {
            return Err(wrong("its key does not belong to its certificate".to_owned()));
        }
        let cluster = cluster_of(&parsed)
            .ok_or_else(|| wrong("its certificate has no URI spiffe://CLUSTER".to_owned()))?;
        let issuer = Issuer::from_ca_cert_der(&der, key).map_err(library)?;
        Ok(Self { cluster, cert_pem: cert_pem.to_owned(), issuer })
    }

    /// The cluster it signs for.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Its certificate: what everybody is given to trust.
    pub fn cert_pem(&self) -> &str {
        &self.cert_pem
    }

    /// Its key: what nobody else may have.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// What its own certificate says. Errors: it cannot be read.
    pub fn facts(&self) -> Result<CertificateFacts, CaError> {
        let der = certificate(&self.cert_pem).map_err(|why| CaError::Authority(why.to_owned()))?;
        CertificateFacts::of(&der)
            .ok_or_else(|| CaError::Authority("its certificate is damaged".to_owned()))
    }

    /// Makes a key and signs a certificate for it, which ends with the authority's at the latest. Errors: a name or the
    /// validity is not possible, or the authority has ended.
    pub fn issue(&self, subject: &Subject, now: Timestamp, days: u32) -> Result<Issued, CaError> {
        self.issue_with_terms(subject, now, CertificateTerms::valid_for_days(days)?)
    }

    /// As [`Authority::issue`], on these terms.
    pub fn issue_with_terms(
        &self,
        subject: &Subject,
        now: Timestamp,
        terms: CertificateTerms,
    ) -> Result<Issued, CaError> {
        let key = generate_key()?;
        let (cert_pem, expires) = self.sign(subject, &key, now, terms)?;
        Ok(Issued { cert_pem, key_pem: key.serialize_pem(), expires })
    }

    /// As [`Authority::issue`], for a public key in DER whose private key stays with its holder. Returns the certificate.
    pub fn certify(
        &self,
        subject: &Subject,
        public_key: &[u8],
        now: Timestamp,
        days: u32,
    ) -> Result<String, CaError> {
        self.certify_with_terms(subject, public_key, now, CertificateTerms::valid_for_days(days)?)
    }

    /// As [`Authority::certify`], on these terms.
    pub fn certify_with_terms(
        &self,
        subject: &Subject,
        public_key: &[u8],
        now: Timestamp,
        terms: CertificateTerms,
    ) -> Result<String, CaError> {
        let key = SubjectPublicKeyInfo::from_der(public_key).map_err(library)?;
        Ok(self.sign(subject, &key, now, terms)?.0)
    }

    fn sign(
        &self,
        subject: &Subject,
        key: &impl PublicKeyData,
        now: Timestamp,
        terms: CertificateTerms,
    ) -> Result<(String, Timestamp), CaError> {
        check_name("the holder's name", &subject.name)?;
        let (mut params, mut expires) = parameters(&subject.name, now, terms)?;
        let ends = self.facts()?.ends;
        if ends <= now {
            return Err(CaError::Ended(ends));
        }
        if ends < expires {
            // Nobody would take it afterwards.
            expires = ends;
            params.not_after =
                rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(ends.0 / 1000);
        }
        let is_unusual = terms.lifetime != terms::USUAL_LIFETIME || expires == ends;
        if terms.temporary || is_unusual && subject.role != CertificateRole::Agent {
            let mark = if terms.temporary { terms::NOT_RENEWABLE } else { terms::RENEWABLE };
            params.distinguished_name.push(DnType::from_oid(&terms::DESCRIPTION), mark);
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let (role, name) = (subject.role.label(), &subject.name);
        params.subject_alt_names.push(uri(format!("spiffe://{}/{role}/{name}", self.cluster))?);
        for group in &subject.groups {
            check_name("a group's name", group)?;
            params.distinguished_name.push(DnType::OrganizationalUnitName, group);
        }
        if subject.role == CertificateRole::Agent {
            params.subject_alt_names.push(dns_name(name)?);
        }
        for name in &subject.dns_names {
            params.subject_alt_names.push(dns_name(name)?);
        }
        params.subject_alt_names.extend(subject.addresses.iter().map(|ip| SanType::IpAddress(*ip)));
        let certificate = params.signed_by(key, &self.issuer).map_err(library)?;
        Ok((certificate.pem(), expires))
    }
}

impl Subject {
    /// Whom a certificate is for, so that another can say the same; `None` if no certificate of ours could.
    pub fn of(certificate: &CertificateFacts) -> Option<Self> {
        let identity = certificate.identity.clone()?;
        let role = match identity.kind {
            // The subject of a new certificate has room for one group.
            _ if identity.cluster.is_none() || identity.groups.len() > 1 => return None,
            ActorKind::Agent => CertificateRole::Agent,
            ActorKind::Person => CertificateRole::User,
            ActorKind::Workload => CertificateRole::Workload,
            ActorKind::System => return None,
        };
        let (_, parsed) = X509Certificate::from_der(certificate.der()).ok()?;
        let (mut dns_names, mut addresses) = (Vec::new(), Vec::new());
        for name in &parsed.subject_alternative_name().ok()??.value.general_names {
            match name {
                GeneralName::DNSName(name)
                    if role != CertificateRole::Agent || *name != identity.name =>
                {
                    dns_names.push((*name).to_owned());
                }
                GeneralName::IPAddress(octets) => {
                    let v4 = <[u8; 4]>::try_from(*octets).map(IpAddr::from);
                    addresses.push(v4.or(<[u8; 16]>::try_from(*octets).map(IpAddr::from)).ok()?);
                }
                _ => {}
            }
        }
        Some(Self { role, name: identity.name, groups: identity.groups, dns_names, addresses })
    }
}

/// Whether [`Authority::create`] or [`Authority::successor`] gives a CA of this cluster such a name.
pub fn is_authority_name(name: &str, cluster: &str) -> bool {
    name.strip_prefix("holdfast CA ")
        .is_some_and(|rest| rest == cluster || rest.ends_with(&format!(" {cluster:.43}")))
}

/// Generates a P-256 key, because Envoy's defaults accept no other curve.
fn generate_key() -> Result<KeyPair, CaError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(library)
}

/// Generates a private key in PEM, for [`Authority::certify`].
pub fn new_key() -> Result<String, CaError> {
    Ok(generate_key()?.serialize_pem())
}

/// Returns the public key in DER of a private key in PEM.
pub fn public_key(key_pem: &str) -> Result<Vec<u8>, CaError> {
    let key = KeyPair::from_pem(key_pem);
    Ok(key
        .map_err(|error| CaError::Library(why_no_key(key_pem, &error)))?
        .subject_public_key_info())
}

fn certificate(text: &str) -> Result<CertificateDer<'static>, &'static str> {
    let text = text.as_bytes();
    CertificateDer::from_pem_slice(text).map_err(|_| pem::why_no_certificate(text))
}

/// Says why a key cannot be used. Errors of the PEM reader may quote it, so they are not shown.
fn why_no_key(text: &str, error: &rcgen::Error) -> String {
    let text = text.as_bytes();
    let is_pem = PrivateKeyDer::from_pem_slice(text).is_ok();
    match error {
        rcgen::Error::PemError(_) => pem::why_no_key(text).to_owned(),
        other if is_pem => other.to_string(),
        _ => pem::why_no_key(text).to_owned(),
    }
}

fn parameters(
    name: &str,
    now: Timestamp,
    terms: CertificateTerms,
) -> Result<(CertificateParams, Timestamp), CaError> {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let begins = Duration::from_secs(now.before(BACKDATED).0 / 1000);
    let ends = Duration::from_secs(now.0 / 1000) + terms.lifetime;
    let mut params = CertificateParams::default();
    params.not_before = epoch + begins;
    params.not_after = epoch + ends;
    params.serial_number = Some(serial()?);
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    Ok((params, Timestamp(ends.as_secs() * 1000)))
}

/// A random serial of 127 bits: positive, as RFC 5280 4.1.2.2 asks.
fn serial() -> Result<SerialNumber, CaError> {
    let mut bytes = [0; 16];
    provider()
        .secure_random
        .fill(&mut bytes)
        .map_err(|_| CaError::Library("the system's random number generator failed".to_owned()))?;
    bytes[0] &= 0x7f;
    Ok(SerialNumber::from_slice(&bytes))
}

fn cluster_of(certificate: &X509Certificate<'_>) -> Option<String> {
    let names = certificate.subject_alternative_name().ok().flatten()?;
    names.value.general_names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => uri.strip_prefix("spiffe://").map(ToOwned::to_owned),
        _ => None,
    })
}

fn check_name(what: &'static str, given: &str) -> Result<(), CaError> {
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.' | b'@');
    let fail = |why| Err(CaError::Name { what, given: given.chars().take(80).collect(), why });
    if given.is_empty() || given.len() > 64 {
        return fail("it must have 1 to 64 characters");
    }
    if !given.bytes().all(legal) {
        return fail("only letters, digits, '-', '_', '.' and '@' are allowed");
    }
    Ok(())
}

fn uri(text: String) -> Result<SanType, CaError> {
    Ok(SanType::URI(text.try_into().map_err(library)?))
}

fn dns_name(text: &str) -> Result<SanType, CaError> {
    Ok(SanType::DnsName(text.to_owned().try_into().map_err(library)?))
}

fn library(error: rcgen::Error) -> CaError {
    CaError::Library(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_key_is_on_the_curve_p256() {
        let key = KeyPair::from_pem(&new_key().expect("a key")).expect("it is PEM");
        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}
