//! Keeps a declaration from sending a check's sealed secret to a new destination.
//!
//! Anyone who reads a service has its sealed texts, so a text proves nothing. It may go only where
//! the stored service or one of its revisions sends the same secret. Two forms prove that the caller
//! knows the secret: plain text, and a text from `SealSecret` that no revision has used yet.
//!
//! The state machine applies the same rule to registrations. Other kinds seal a secret for its
//! server, as [`super::sealing`] describes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_failover::registration::with_leased;
use holdfast_ops::resource::Verb;
use holdfast_seal::{Sealer, check_context, secrets_of};
use holdfast_state::access::rbac::Ask;
use holdfast_state::resources::revision::{Declaration, DeclarationKey, Revision};
use holdfast_state::{Actor, View};
use holdfast_types::ServiceId;
use holdfast_types::spec::{Check, Destination, Service};
use tonic::Code;

use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// Returns the revisions that are kept of a service, oldest first.
pub(crate) fn service_revisions<'a>(view: &'a View, id: &ServiceId) -> &'a [Revision] {
    let revisions = view.revisions.get(&DeclarationKey::Service(id.clone()).to_string());
    revisions.map(|kept| kept.as_slice()).unwrap_or_default()
}

/// Checks a service as the caller sent it, before its plain secrets are sealed.
pub(crate) async fn check(
    context: &Context,
    actor: &Actor,
    declared: &Service,
    within: Duration,
) -> Result<(), Refusal> {
    if !declared.checks.iter().any(Check::has_sealed_secret) {
        return Ok(());
    }
    let view = context.read(within).await?;
    if !view.settings.restricts_registration(view.answers.logic_version) {
        return Ok(());
    }
    let result = match view.rights.require(actor, &Ask::to_declare("service", &declared.id)) {
        Ok(_) => authorize_secret_destinations(&view, &context.deps.sealer, actor, declared),
        Err(denied) => Err(denied.into()),
    };
    if let Err(refusal) = &result {
        context.attester.denied(actor, "ApplyService", &refusal.text());
    }
    result
}

fn authorize_secret_destinations(
    view: &View,
    sealer: &Sealer,
    actor: &Actor,
    declared: &Service,
) -> Result<(), Refusal> {
    let stored = view.services.get(&declared.id);
    let revisions = service_revisions(view, &declared.id);
    let is_unknown = stored.is_none() && revisions.is_empty();
    // An export must be able to rebuild a cluster. This caller could also open registration.
    let change_settings = Ask::new(Verb::Administer, "cluster", "settings");
    if is_unknown && view.rights.check(actor, &change_settings).is_ok() {
        return Ok(());
    }
    let merged = stored.map(|stored| with_leased(declared, &stored.spec, &stored.leased));
    let service = merged.as_deref().unwrap_or(declared);
    let past = SecretUsageHistory::new(sealer, &declared.id, stored.map(|it| &*it.spec), revisions);
    for check in &service.checks {
        let wanted = service.destinations(check);
        let mut checked = BTreeSet::new();
        for (field, text) in secrets_of(check) {
            let Some(secret) = past.open(&text) else { continue };
            if past.is_secret_unused(&text, &secret) || !checked.insert(secret.clone()) {
                continue;
            }
            let allowed = past.destinations(&secret);
            let is_allowed =
                |new| allowed.contains(&new) || allowed.iter().any(|it| it.includes(new));
            if let Some(destination) = wanted.iter().find(|new| !is_allowed(**new)) {
                let refusal = Refusal::new(
                    Code::FailedPrecondition,
                    "SECRET_DESTINATION",
                    format!(
                        "checks[{}].{field}: the sealed secret was not configured for {destination}",
                        check.name
                    ),
                    format!(
                        "supply the secret again, in plain text or from `holdfast secret seal {}`",
                        service.id
                    ),
                );
                return Err(match is_unknown {
                    true => refusal.or("have an admin apply the service first"),
                    false => refusal,
                });
            }
        }
    }
    Ok(())
}

/// How a service and its revisions use secrets.
struct SecretUsageHistory<'a> {
    sealer: &'a Sealer,
    context: String,
    /// The secrets as they are stored.
    texts: BTreeSet<Vec<u8>>,
    /// The checks that send each secret.
    senders: BTreeMap<Vec<u8>, Vec<(&'a Service, &'a Check)>>,
    /// Revisions after which every declaration is known. 0 is the time before the first.
    known_since: Vec<u64>,
}

impl<'a> SecretUsageHistory<'a> {
    fn new(
        sealer: &'a Sealer,
        id: &ServiceId,
        stored: Option<&'a Service>,
        revisions: &'a [Revision],
    ) -> Self {
        let mut past = Self {
            sealer,
            context: check_context(id),
            texts: BTreeSet::new(),
            senders: BTreeMap::new(),
            known_since: revisions_with_known_history(revisions),
        };
        let earlier = revisions.iter().filter_map(|revision| match &revision.declared {
            Some(Declaration::Service(service)) => Some(&**service),
            _ => None,
        });
        for service in earlier.chain(stored) {
            for check in &service.checks {
                for (_, text) in secrets_of(check) {
                    let secret = past.open(&text).unwrap_or_else(|| text.clone());
                    past.senders.entry(secret).or_default().push((service, check));
                    past.texts.insert(text);
                }
            }
        }
        past
    }

    /// Returns the secret of a sealed text, or `None` for plain text. If this agent lacks the key,
    /// the text stands for its secret.
    fn open(&self, text: &[u8]) -> Option<Vec<u8>> {
        let opened =
            self.sealer.keys().open_text(std::str::from_utf8(text).ok()?, &self.context)?;
        Some(opened.unwrap_or_else(|_| text.to_vec()))
    }

    /// Returns `true` if `SealSecret` made the text, and no declaration since then has used it.
    fn is_secret_unused(&self, text: &[u8], secret: &[u8]) -> bool {
        let was_sealed_at = |revision: &u64| {
            let sealed =
                self.sealer.keys().seal_text_for_revision(secret, &self.context, *revision);
            sealed.is_ok_and(|sealed| sealed.as_bytes() == text)
        };
        !self.texts.contains(text) && self.known_since.iter().any(was_sealed_at)
    }

    fn destinations(&self, secret: &[u8]) -> BTreeSet<Destination<'a>> {
        let senders = self.senders.get(secret).into_iter().flatten();
        senders.flat_map(|&(service, check)| service.destinations(check)).collect()
    }
}

fn revisions_with_known_history(revisions: &[Revision]) -> Vec<u64> {
    let mut known = Vec::new();
    for (age, revision) in revisions.iter().rev().enumerate() {
        known.push(revision.revision);
        // The content of the latest revision is the stored service.
        if age > 0 && revision.declared.is_none() && !revision.deleted {
            return known;
        }
    }
    if revisions.first().is_none_or(|first| first.created) {
        known.push(0);
    }
    known
}
