//! Secrets of checks are [sealed](super::sealing) where this agent has a sealing key and the group's rules know of it.
//!
//! There, readers get a secret that is stored in plain text as a sealed text too, which can be declared again.

use std::borrow::Cow;
use std::convert::Infallible;

use holdfast_seal::{Sealer, change_secrets, check_context, is_sealed, longest_secret, secrets_of};
use holdfast_state::{Rejection, View};
use holdfast_types::logic_version::SEALED_CHECKS;
use holdfast_types::spec::{Check, Service, SpecError, TlsOptions};
use holdfast_types::{CheckName, ServiceId};
use tonic::Code;

use super::sealing::Sealing;
use super::secret_destinations::service_revisions;
use crate::server::refusal::Refusal;

/// Seals a text for the checks of a service. Errors: there is no key, or not every agent would open it.
pub(crate) fn seal_for(
    service: &ServiceId,
    secret: &[u8],
    sealer: &Sealer,
    view: &View,
) -> Result<String, Refusal> {
    let unable = |why, next| Refusal::new(Code::FailedPrecondition, "NO_SEALING_KEY", why, next);
    if view.answers.logic_version < SEALED_CHECKS {
        let why = "older agents cannot decrypt the secret";
        return Err(unable(why.to_owned(), "holdfast cluster finalize-upgrade".to_owned()));
    }
    let revision = service_revisions(view, service).last().map_or(0, |latest| latest.revision);
    let sealed = sealer.keys().seal_text_for_revision(secret, &check_context(service), revision);
    sealed.map_err(|error| unable("the secret cannot be sealed".to_owned(), error.to_string()))
}

/// Seals what is declared in clear. Errors: a sealed text is not this service's, or a secret cannot be sealed.
pub(crate) fn seal(
    mut service: Service,
    stored: Option<&Service>,
    sealer: &Sealer,
    logic_version: u32,
) -> Result<Service, Refusal> {
    let known = stored.map(sealed_in).unwrap_or_default();
    let mut sealing = Sealing { sealer, context: check_context(&service.id), known };
    let is_possible = seals(sealer, logic_version);
    for check in &mut service.checks {
        let name = check.name.clone();
        drop_stray_keys(check);
        change_secrets(check, |field, value| {
            let place = format!("service.checks[{name}].{field}");
            let needed = is_possible || field == "tls.client_pem";
            let sealed = sealing.seal(&place, value, needed)?;
            sealed.iter().try_for_each(|sealed| check_length(&name, field, sealed))?;
            Ok::<_, Refusal>(sealed.map(String::into_bytes))
        })?;
    }
    Ok(service)
}

/// Whether this agent seals secrets of checks.
fn seals(sealer: &Sealer, logic_version: u32) -> bool {
    !sealer.keys().is_empty() && logic_version >= SEALED_CHECKS
}

/// A service as readers get it: where this agent seals secrets, none is in plain text.
pub(crate) fn shown<'a>(
    service: &'a Service,
    sealer: &Sealer,
    logic_version: u32,
) -> Cow<'a, Service> {
    if !seals(sealer, logic_version) {
        return Cow::Borrowed(service);
    }
    let (keys, context) = (sealer.keys(), check_context(&service.id));
    let mut checks = service.checks.clone();
    for check in &mut checks {
        drop_stray_keys(check);
        let Ok(()) = change_secrets(check, |_, secret| {
            let sealed = is_plain(secret).then(|| keys.seal_text_alike(secret, &context));
            Ok::<_, Infallible>(sealed.and_then(Result::ok).map(String::into_bytes))
        });
    }
    if checks == service.checks {
        return Cow::Borrowed(service);
    }
    Cow::Owned(Service { checks, ..service.clone() })
}

/// The secrets that a service has in plain text, such as `checks[web].headers[Authorization]`.
pub(crate) fn in_clear(service: &Service) -> Vec<String> {
    let secrets = service.checks.iter().flat_map(|check| {
        let plain = secrets_of(check).into_iter().filter(|(_, secret)| is_plain(secret));
        plain.map(move |(field, _)| format!("checks[{}].{field}", check.name))
    });
    secrets.collect()
}

fn is_plain(secret: &[u8]) -> bool {
    !std::str::from_utf8(secret).is_ok_and(is_sealed)
}

/// Takes private keys out of the authorities that a check trusts, where none belongs.
fn drop_stray_keys(check: &mut Check) {
    if let Some(pem) = check.kind.tls_mut().and_then(|tls| tls.ca_pem.as_mut()) {
        *pem = TlsOptions::without_keys(pem);
    }
}

/// Errors: a sealed text is longer than this field of a check may be.
fn check_length(check: &CheckName, field: &str, sealed: &str) -> Result<(), Refusal> {
    let most = if field.starts_with("headers[") { Check::MAX_LINE } else { Check::MAX_BLOB };
    if sealed.len() <= most {
        return Ok(());
    }
    let field = format!("checks[{check}].{field}");
    let problem = format!("a sealed secret may have at most {} bytes", longest_secret(most));
    Err(Rejection::InvalidSpec(SpecError { field, problem }).into())
}

/// Whether a check is declared as it is stored. That its secrets stand sealed there makes it no other one.
pub(crate) fn is_stored(stored: &Service, declared: &Check, sealer: &Sealer) -> bool {
    let context = check_context(&stored.id);
    let opened = |check: &Check| {
        let mut check = check.clone();
        drop_stray_keys(&mut check);
        let Ok(()) = change_secrets(&mut check, |_, value| {
            let text = std::str::from_utf8(value).unwrap_or_default();
            let opened = sealer.keys().open_text(text, &context);
            Ok::<_, Infallible>(opened.and_then(Result::ok))
        });
        check
    };
    let alike = || {
        let declared = opened(declared);
        stored.checks.iter().any(|known| opened(known) == declared)
    };
    stored.checks.contains(declared) || alike()
}

/// The sealed texts in the checks of a service.
fn sealed_in(service: &Service) -> Vec<String> {
    let secrets = service.checks.iter().flat_map(secrets_of);
    let texts = secrets.filter_map(|(_, secret)| String::from_utf8(secret).ok());
    texts.filter(|text| is_sealed(text)).collect()
}
