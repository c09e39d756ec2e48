//! Encrypts and authenticates what browsers keep for the console, so that any agent can read it.

use data_encoding::BASE64URL_NOPAD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns the keys that the agents currently share. The first seals, and all open.
type SealingKeySource = dyn Fn() -> Vec<[u8; 32]> + Send + Sync;

pub(crate) struct Sealer {
    shared_keys: Box<SealingKeySource>,
    /// Seals while there is no shared key.
    local_key: [u8; 32],
}

impl Sealer {
    pub(crate) fn new(keys: impl Fn() -> Vec<[u8; 32]> + Send + Sync + 'static) -> Self {
        Self { shared_keys: Box::new(keys), local_key: random_bytes() }
    }

    /// Returns text that is safe in URLs and cookies, and opens only with the same context.
    pub(crate) fn seal(&self, context: &str, value: &impl Serialize) -> String {
        let key = (self.shared_keys)().first().copied().unwrap_or(self.local_key);
        let nonce = random_bytes::<NONCE_LEN>();
        let mut bytes = serde_json::to_vec(value).expect("texts and numbers are valid JSON");
        cipher(&key)
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(context),
                &mut bytes,
            )
            .expect("the value is far below the limit of AES-GCM");
        bytes.extend(nonce);
        BASE64URL_NOPAD.encode(&bytes)
    }

    pub(crate) fn open<T: DeserializeOwned>(&self, context: &str, text: &str) -> Option<T> {
        let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).ok()?;
        let (sealed, nonce) = bytes.split_last_chunk::<NONCE_LEN>()?;
        (self.shared_keys)().into_iter().chain([self.local_key]).find_map(|key| {
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let mut buffer = sealed.to_vec();
            let opened = cipher(&key).open_in_place(nonce, Aad::from(context), &mut buffer).ok()?;
            serde_json::from_slice(opened).ok()
        })
    }
}

fn cipher(key: &[u8; 32]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).expect("AES-256 takes 32 bytes"))
}

fn random_bytes<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    SystemRandom::new().fill(&mut bytes).expect("the system provides random bytes");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_opens_only_unchanged_and_with_its_key_and_context() {
        let sealed = Sealer::new(|| vec![[1; 32]]).seal("session", &7);
        let rotated = Sealer::new(|| vec![[2; 32], [1; 32]]);
        assert_eq!(rotated.open::<u8>("session", &sealed), Some(7));
        assert_eq!(rotated.open::<u8>("receipt", &sealed), None);
        for start in 1..=sealed.len() {
            assert_eq!(rotated.open::<u8>("session", &sealed[start..]), None);
        }
        let alone = Sealer::new(Vec::new);
        assert_eq!(alone.open::<u8>("session", &sealed), None);
        let local = alone.seal("session", &7);
        assert_eq!(alone.open::<u8>("session", &local), Some(7));
        assert_eq!(Sealer::new(Vec::new).open::<u8>("session", &local), None);
    }
}
