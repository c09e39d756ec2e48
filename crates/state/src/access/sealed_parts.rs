//! Finds all that is sealed in a view, so that a rotation of sealing keys misses nothing.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_ops::resource::Resource;
use holdfast_types::sealed::{Sealed, SealingKeyId};
use holdfast_types::zone::signing::ZoneKey;
use holdfast_types::zone::tsig::TsigKey;

use crate::resources::revision::Declaration;
use crate::view::View;

/// A part of an object that has sealed texts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SealedPart {
    /// A service or a resource: in force, in a revision, or as what a provisional change replaced.
    Declared(Declaration),
    /// A key that signs a zone or a message, with the context for which it is sealed.
    Key(Sealed, String),
}

impl SealedPart {
    /// Returns the sealed texts of the part.
    pub fn texts(&self) -> Vec<String> {
        match self {
            Self::Declared(declared) => declared.sealed_texts(),
            Self::Key(sealed, _) => Vec::from([sealed.to_text()]),
        }
    }
}

impl View {
    /// Returns all that is sealed in the state, by the name of its object.
    pub fn sealed_parts(&self) -> BTreeMap<String, Vec<SealedPart>> {
        let mut parts: BTreeMap<String, Vec<SealedPart>> = BTreeMap::new();
        for (apex, keys) in self.zone_keys.iter() {
            let part = |key: &ZoneKey| {
                SealedPart::Key(key.private.clone(), ZoneKey::sealing_context(apex))
            };
            parts.insert(format!("zone/{apex}"), keys.iter().map(part).collect());
        }
        for (name, key) in self.answers.tsig_keys.iter() {
            let part = SealedPart::Key(key.secret.clone(), TsigKey::context(name));
            parts.insert(format!("tsig/{name}"), Vec::from([part]));
        }
        let services = self.services.values().map(|one| Declaration::Service(one.spec.clone()));
        let resources = self.resources.iter().map(|(key, state)| {
            let resource = Resource { name: key.name.clone(), spec: state.spec.clone() };
            Declaration::Resource(resource.into())
        });
        let revisions = self.revisions.values().flat_map(|kept| kept.iter());
        let past = revisions.filter_map(|revision| revision.declared.clone());
        let undone = self.pending.values().flat_map(|run| &run.changes);
        let undone = undone.filter_map(|undo| undo.before.clone());
        for declared in services.chain(resources).chain(past).chain(undone) {
            if !declared.sealed_texts().is_empty() {
                let name = declared.key().to_string();
                parts.entry(name).or_default().push(SealedPart::Declared(declared));
            }
        }
        parts
    }

    /// Returns, for each key, the objects that have something sealed under it.
    pub fn sealed_under(&self) -> BTreeMap<SealingKeyId, BTreeSet<String>> {
        let mut under: BTreeMap<SealingKeyId, BTreeSet<String>> = BTreeMap::new();
        for (name, parts) in self.sealed_parts() {
            let texts = parts.iter().flat_map(SealedPart::texts);
            for sealed in texts.filter_map(|text| Sealed::from_text(&text)) {
                under.entry(sealed.key).or_default().insert(name.clone());
            }
        }
        under
    }
}
