//! Secrets of declarations, sealed before they are proposed.
//!
//! What is shown and exported is the sealed text, which is taken again. A secret that is declared once more as it is stays
//! sealed as it was, so that nothing changes.

use holdfast_core::resource::{Resource, ResourceSpec};
use holdfast_seal::{Sealer, is_sealed, secret_context};
use tonic::Code;

use crate::refusal::Refusal;

/// Seals the secrets of one declaration.
pub(super) struct Sealing<'a> {
    pub(super) sealer: &'a Sealer,
    /// For what they are sealed.
    pub(super) context: String,
    /// The sealed texts of what is stored.
    pub(super) known: Vec<String>,
}

impl Sealing<'_> {
    /// What takes the place of a declared value; `None` where it stays, as what is not `needed` sealed does. Errors: a
    /// sealed text is of another declaration, or there is no key.
    pub(super) fn seal(
        &mut self,
        place: &str,
        value: &[u8],
        needed: bool,
    ) -> Result<Option<String>, Refusal> {
        let text = std::str::from_utf8(value).unwrap_or_default();
        if self.known.iter().any(|known| known == text) {
            return Ok(None);
        }
        let Self { sealer, context, known } = self;
        let open = |text: &str| sealer.keys().open_text(text, context);
        if let Some(opened) = open(text) {
            return opened.map(|_| None).map_err(|error| {
                let why = format!("{error}; write the secret itself, and it is sealed anew");
                Refusal::field(place, why)
            });
        }
        if !needed {
            return Ok(None);
        }
        let is_it =
            |known: &&String| open(known).is_some_and(|opened| opened.as_deref() == Ok(value));
        if let Some(known) = known.iter().find(is_it) {
            return Ok(Some(known.clone()));
        }
        let sealed = sealer.seal_text(value, context).map_err(|error| {
            let what = format!("{place}: it is only stored sealed");
            Refusal::new(Code::FailedPrecondition, "NO_SEALING_KEY", what, error.to_string())
        })?;
        // Equal secrets of a declaration get one text, so that the next declaration of them changes nothing.
        known.push(sealed.clone());
        Ok(Some(sealed))
    }

    /// Seals the secrets of a plain kind in their places. Errors: see [`Sealing::seal`].
    fn seal_all(&mut self, secrets: Vec<(&'static str, &mut String)>) -> Result<(), Refusal> {
        for (field, secret) in secrets {
            let place = format!("resource.spec.{field}");
            if let Some(sealed) = self.seal(&place, secret.as_bytes(), !secret.is_empty())? {
                *secret = sealed;
            }
        }
        Ok(())
    }
}

/// Seals the secrets that the kind of a resource names. Errors: see [`Sealing::seal`].
pub(super) fn seal_resource(
    mut resource: Resource,
    stored: Option<&ResourceSpec>,
    sealer: &Sealer,
) -> Result<Resource, Refusal> {
    let key = resource.key();
    let known_for = |context: &str| -> Vec<String> {
        let Some(stored) = stored else { return Vec::new() };
        let mut copy = stored.clone();
        let secrets = copy.secrets().into_iter();
        let alike = secrets.filter(|(field, _)| secret_context(&key, stored, field) == context);
        alike.map(|(_, secret)| secret.clone()).filter(|text| is_sealed(text)).collect()
    };
    let fields: Vec<&str> = resource.spec.secrets().into_iter().map(|(field, _)| field).collect();
    let mut sealing = Sealing { sealer, context: String::new(), known: Vec::new() };
    // One by one, because a secret may be sealed for the sealed text of an earlier one.
    for (place, field) in fields.into_iter().enumerate() {
        let context = secret_context(&key, &resource.spec, field);
        if context != sealing.context {
            sealing = Sealing { sealer, known: known_for(&context), context };
        }
        sealing.seal_all(resource.spec.secrets().into_iter().skip(place).take(1).collect())?;
    }
    Ok(resource)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use holdfast_core::resource::{Plain, ResourceKind};
    use holdfast_core::seam::Entropy;
    use holdfast_core::spec::SpecError;
    use holdfast_seal::SealingKeys;
    use serde_json::{Value, json};

    use super::*;

    /// A kind with a secret that must be there, and one that may.
    #[derive(Debug, Clone, PartialEq, Eq)]
    struct Receiver {
        url: String,
        token: String,
        signature: String,
    }

    impl Plain for Receiver {
        fn validate(&self) -> Result<(), SpecError> {
            Ok(())
        }

        fn secrets(&mut self) -> Vec<(&'static str, &mut String)> {
            vec![("token", &mut self.token), ("signature", &mut self.signature)]
        }
    }

    struct Counter(AtomicU64);

    impl Entropy for Counter {
        fn next_u64(&self) -> u64 {
            self.0.fetch_add(1, Ordering::Relaxed)
        }
    }

    fn sealer(keys: &SealingKeys) -> Sealer {
        Sealer::new(keys.clone(), Arc::new(Counter(AtomicU64::new(7))))
    }

    fn receiver(token: &str) -> Receiver {
        let url = "https://alerts.test".to_owned();
        Receiver { url, token: token.to_owned(), signature: String::new() }
    }

    /// What is proposed of a receiver of this name.
    fn sealed(
        mut declared: Receiver,
        (name, known): (&str, &[&str]),
        sealer: &Sealer,
    ) -> Result<Receiver, String> {
        let known = known.iter().map(|text| (*text).to_owned()).collect();
        let mut sealing = Sealing { sealer, context: name.to_owned(), known };
        sealing.seal_all(declared.secrets()).map_err(|refusal| refusal.text())?;
        Ok(declared)
    }

    #[test]
    fn the_secrets_that_a_kind_names_are_sealed_and_taken_again() {
        let keys = SealingKeys::new([[7; 32]]);
        let sealer = &sealer(&keys);
        let stored = sealed(receiver("hunter2"), ("pager", &[]), sealer).expect("it has a key");
        assert_eq!(keys.open_text(&stored.token, "pager"), Some(Ok(b"hunter2".to_vec())));
        assert_eq!(stored, receiver(&stored.token), "nothing else changes");

        let known = [&*stored.token];
        for declared in [receiver("hunter2"), stored.clone()] {
            assert_eq!(sealed(declared, ("pager", &known), sealer), Ok(stored.clone()));
        }
        let restored = sealed(stored.clone(), ("pager", &[]), sealer);
        assert_eq!(restored, Ok(stored.clone()), "an export is taken after a deletion, too");
        let other = sealed(receiver("hunter3"), ("pager", &known), sealer).expect("it has a key");
        assert_eq!(keys.open_text(&other.token, "pager"), Some(Ok(b"hunter3".to_vec())));
        let moved = sealed(stored.clone(), ("chat", &[]), sealer).expect_err("it is the pager's");
        assert!(moved.starts_with("resource.spec.token: "), "{moved}");
    }

    #[test]
    fn the_sealed_token_of_a_hook_goes_to_no_other_server() {
        let keys = SealingKeys::new([[7; 32]]);
        let sealer = sealer(&keys);
        let seal = |written: &Value, stored: Option<&ResourceSpec>| {
            let spec = ResourceSpec::read(ResourceKind::Hook, written.clone()).expect("a hook");
            let resource = Resource { name: "db".parse().expect("a name"), spec };
            seal_resource(resource, stored, &sealer).map_err(|refusal| refusal.text())
        };
        for kind in ["webhook", "grpc", "prometheus"] {
            let written = json!({ "type": kind, "url": "https://db.example", "token": "hunter2" });
            let stored = seal(&written, None).expect("it has a key");
            let context = secret_context(&stored.key(), &stored.spec, "token");
            let exported = stored.spec.write(serde_json::value::Serializer).expect("plain data");
            let token = exported["token"].as_str().expect("a text");
            assert_eq!(keys.open_text(token, &context), Some(Ok(b"hunter2".to_vec())));
            assert_eq!(seal(&written, Some(&stored.spec)).as_ref(), Ok(&stored));
            for before in [Some(&stored.spec), None] {
                assert_eq!(seal(&exported, before).as_ref(), Ok(&stored));
                for field in ["url", "ca_pem"] {
                    let mut moved = exported.clone();
                    moved[field] = json!("https://other.example");
                    let refused = seal(&moved, before).expect_err("it is for another server");
                    assert!(refused.starts_with("resource.spec.token: "), "{refused}");
                }
            }
        }
    }

    #[test]
    fn without_a_key_no_secret_is_taken_but_the_stored_one() {
        let keys = SealingKeys::new([[7; 32]]);
        let stored = sealed(receiver("hunter2"), ("pager", &[]), &sealer(&keys));
        let stored = stored.expect("it has a key");
        let without = sealer(&SealingKeys::new([]));
        let known = [&*stored.token];
        assert_eq!(sealed(stored.clone(), ("pager", &known), &without), Ok(stored.clone()));
        let refused = sealed(receiver("hunter2"), ("pager", &known), &without);
        let refused = refused.expect_err("it has no key");
        assert!(refused.contains("resource.spec.token: it is only stored sealed"), "{refused}");
        assert!(refused.contains("new-key") && !refused.contains("hunter2"), "{refused}");
        assert_eq!(sealed(receiver(""), ("pager", &[]), &without), Ok(receiver("")), "it has none");
    }
}
