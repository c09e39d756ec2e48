//! Keeps the discovered members and the renewed certificate in an annotation of the election's Lease.
//!
//! A pod has no disk that outlives it, and its Secret is read-only. The annotation holds no secret,
//! but it names trusted CAs, so it is authenticated with the controller's private key.

use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use holdfast_client::store::{Documents, MEMBERS, Store};
use k8s_openapi::api::coordination::v1::Lease;
use ring::hmac;

/// The annotation: an HMAC, a space, and the documents in JSON.
const ANNOTATION: &str = "holdfast.internal/client-state";

/// The state of the controller's Holdfast client.
pub(crate) struct SavedState {
    key_file: PathBuf,
    store: Store,
}

impl SavedState {
    pub(crate) fn new(key_file: &Path) -> Self {
        Self { key_file: key_file.to_owned(), store: Store::default() }
    }

    /// Returns the store, with the documents of the Lease that can be trusted.
    pub(crate) fn restore(&self, lease: &Lease) -> Store {
        *self.store.in_memory_documents() = self.verified_documents(lease).unwrap_or_default();
        self.store.clone()
    }

    /// Writes the store's documents into the Lease.
    pub(crate) fn save(&self, lease: &mut Lease) {
        let Some(key) = self.read_hmac_key() else { return };
        let json = serde_json::json!(*self.store.in_memory_documents()).to_string();
        let tag = HEXLOWER.encode(hmac::sign(&key, json.as_bytes()).as_ref());
        let annotations = lease.metadata.annotations.get_or_insert_default();
        annotations.insert(ANNOTATION.to_owned(), format!("{tag} {json}"));
    }

    fn verified_documents(&self, lease: &Lease) -> Option<Documents> {
        let (tag, json) = lease.metadata.annotations.as_ref()?.get(ANNOTATION)?.split_once(' ')?;
        let mut documents: Documents = serde_json::from_str(json).ok()?;
        let tag = HEXLOWER.decode(tag.as_bytes()).unwrap_or_default();
        if hmac::verify(&self.read_hmac_key()?, json.as_bytes(), &tag).is_err() {
            tracing::info!(
                "the state in the Lease was signed with a different key; restoring only the \
                 member list"
            );
            // TLS verifies these.
            documents.retain(|name, _| name.starts_with(MEMBERS));
        }
        Some(documents)
    }

    /// Reads the key each time, because the Secret can change.
    fn read_hmac_key(&self) -> Option<hmac::Key> {
        Some(hmac::Key::new(hmac::HMAC_SHA256, &std::fs::read(&self.key_file).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_pod_restores_only_the_members_from_an_edited_state() {
        let key = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(key.path(), "a key").unwrap();
        let mut lease = Lease::default();
        let first = SavedState::new(key.path());
        first.restore(&lease).in_memory_documents().insert("members".into(), "ns4".into());
        first.store.in_memory_documents().insert("renewed".into(), "a CA".into());
        first.save(&mut lease);
        assert_eq!(
            SavedState::new(key.path()).restore(&lease).in_memory_documents()["renewed"],
            "a CA"
        );

        let saved = lease.metadata.annotations.as_mut().unwrap().get_mut(ANNOTATION).unwrap();
        *saved = saved.replace("a CA", "another CA");
        assert!(
            SavedState::new(key.path()).restore(&lease).in_memory_documents().keys().eq([MEMBERS])
        );
    }
}
