//! Seals the secrets of one object anew, under the key that seals now.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::Resource;
use holdfast_ops::resource::secret_context::{former_context, secret_context, stored_contexts};
use holdfast_seal::{SealError, Sealer, check_context, is_sealed};
use holdfast_state::access::sealed_parts::SealedPart;
use holdfast_state::resources::revision::Declaration;

/// The sealed texts of an object, each with the one that takes its place.
#[derive(Debug, Default)]
pub(super) struct SealedAnew {
    /// New texts by the old ones; a text that stays is listed with itself.
    pub(super) texts: BTreeMap<String, String>,
    /// Why some stay that should not.
    pub(super) errors: Vec<SealError>,
}

impl SealedAnew {
    /// Returns the text that takes the place of `old`, which `make` makes once.
    fn put(&mut self, old: &str, make: impl FnOnce() -> Result<String, SealError>) -> String {
        let Self { texts, errors } = self;
        let made = || {
            make().unwrap_or_else(|error| {
                errors.push(error);
                old.to_owned()
            })
        };
        texts.entry(old.to_owned()).or_insert_with(made).clone()
    }
}

/// Seals all parts of one object anew.
pub(super) fn seal_anew(sealer: &Sealer, parts: &[SealedPart]) -> SealedAnew {
    let (mut anew, shared) = (SealedAnew::default(), shared_texts(parts));
    for part in parts {
        let context = match part {
            SealedPart::Key(_, context) => context.clone(),
            SealedPart::Declared(Declaration::Service(service)) => check_context(&service.id),
            SealedPart::Declared(Declaration::Resource(resource)) => {
                seal_resource_anew(sealer, resource, &shared, &mut anew);
                continue;
            }
            SealedPart::Declared(Declaration::Zone(_)) => continue,
        };
        for old in part.texts() {
            let Some(opened) = sealer.keys().open_text(&old, &context) else { continue };
            anew.put(&old, || sealer.seal_text(&opened?, &context));
        }
    }
    anew
}

/// One field after the other, because a secret may be sealed for the sealed text of an earlier one.
fn seal_resource_anew(
    sealer: &Sealer,
    resource: &Resource,
    shared: &BTreeSet<String>,
    anew: &mut SealedAnew,
) {
    let (key, mut after) = (resource.key(), resource.spec.clone());
    for (place, (field, old)) in resource.spec.clone().secrets().into_iter().enumerate() {
        let opened = sealer.keys().open_any(old, &stored_contexts(&key, &resource.spec, field));
        let Some(opened) = opened else { continue };
        let former = former_context(&key, &after, field).filter(|_| shared.contains(&*old));
        let context = former.unwrap_or_else(|| secret_context(&key, &after, field));
        let new = anew.put(old, || sealer.seal_text(&opened?, &context));
        if let Some((_, text)) = after.secrets().into_iter().nth(place) {
            *text = new;
        }
    }
}

/// The texts that revisions have for several servers. They stay sealed for the name alone, so that all of these open.
fn shared_texts(parts: &[SealedPart]) -> BTreeSet<String> {
    let mut contexts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for part in parts {
        let SealedPart::Declared(Declaration::Resource(resource)) = part else { continue };
        for (field, text) in resource.spec.clone().secrets() {
            let context = secret_context(&resource.key(), &resource.spec, field);
            contexts.entry(text.clone()).or_default().insert(context);
        }
    }
    let shared = contexts.into_iter().filter(|(text, all)| all.len() > 1 && is_sealed(text));
    shared.map(|(text, _)| text).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use holdfast_ops::resource::secret_context::resource_context;
    use holdfast_ops::resource::{ResourceKind, ResourceSpec};
    use holdfast_seal::SealingKeys;
    use holdfast_types::seam::Entropy;
    use serde_json::{Value, json};

    use super::*;

    struct Counter(AtomicU64);

    impl Entropy for Counter {
        fn next_u64(&self) -> u64 {
            self.0.fetch_add(1, Ordering::Relaxed)
        }
    }

    fn old() -> Sealer {
        Sealer::new(SealingKeys::new([[1; 32], [2; 32]]), Arc::new(Counter(AtomicU64::new(7))))
    }

    fn resource(kind: ResourceKind, written: Value) -> Resource {
        let spec = ResourceSpec::read(kind, written).expect("it can be read");
        Resource { name: "it".parse().expect("a name"), spec }
    }

    /// Rotates the revisions of a resource, and returns what an agent with the new key alone opens.
    fn rotated(revisions: &[Resource]) -> (Vec<Resource>, Vec<String>) {
        let only_new = SealingKeys::new([[2; 32]]);
        let declared = revisions.iter().map(|one| Declaration::Resource(one.clone().into()));
        let parts: Vec<SealedPart> = declared.clone().map(SealedPart::Declared).collect();
        let sealer = old().with_key(only_new.ids().next().expect("one key"));
        let anew = seal_anew(&sealer, &parts);
        assert_eq!(anew.errors, []);
        let texts = anew.texts.iter().map(|(old, new)| (&**old, &**new)).collect();
        let (mut after, mut secrets) = (Vec::new(), Vec::new());
        for mut one in declared {
            one.reseal(&texts);
            let Declaration::Resource(one) = one else { unreachable!("it was one") };
            for (field, text) in one.spec.clone().secrets() {
                let opened =
                    only_new.open_any(text, &stored_contexts(&one.key(), &one.spec, field));
                let opened = opened.map(|opened| opened.expect("the new key opens it"));
                secrets.extend(opened.map(|bytes| String::from_utf8(bytes).expect("a text")));
            }
            after.push(*one);
        }
        (after, secrets)
    }

    #[test]
    fn the_token_of_a_hook_follows_the_sealed_text_of_its_url() {
        let hook = |url: &str, token: &str| {
            resource(ResourceKind::Hook, json!({ "type": "webhook", "url": url, "token": token }))
        };
        let key = hook("", "").key();
        let url = old().seal_text(b"https://db", &resource_context(&key)).expect("a key");
        let context = secret_context(&key, &hook(&url, "").spec, "token");
        let sealed = |token: &str| old().seal_text(token.as_bytes(), &context).expect("a key");
        let revisions = ["now", "then"].map(|token| hook(&url, &sealed(token)));
        assert_eq!(rotated(&revisions).1, ["https://db", "now", "https://db", "then"]);
    }

    #[test]
    fn an_older_secret_gets_its_server_unless_revisions_have_it_for_several() {
        let bot = |url: &str, token: &str| {
            let written = json!({ "type": "slack_bot", "url": url, "token": token });
            resource(ResourceKind::Receiver, written)
        };
        let key = bot("", "").key();
        let token = old().seal_text(b"xoxb", &resource_context(&key)).expect("a key");
        let (after, secrets) = rotated(&[bot("https://a", &token)]);
        assert_eq!(secrets, ["xoxb"]);
        let ResourceSpec::Receiver(stored) = &after[0].spec else { unreachable!("it was one") };
        let moved = bot("https://b", &stored.token).spec;
        let opened = old().keys().open_any(&stored.token, &stored_contexts(&key, &moved, "token"));
        assert!(matches!(opened, Some(Err(SealError::Damaged(_)))), "{opened:?}");
        assert_eq!(rotated(&[bot("https://a", &token), bot("https://b", &token)]).1, ["xoxb"; 2]);
    }
}
