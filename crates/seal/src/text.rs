//! Sealed secrets as text: a value of a declaration, such as a header of a check, stands sealed in its own place. So it is
//! stored, shown, exported and declared again like any other value, and only agents with the key read it.
//!
//! `sealed:` is followed by the key's id, a colon, and nonce and ciphertext in base64.

use holdfast_types::Sealed;
use holdfast_types::sealed::SealingKeyId;
use ring::aead::AES_256_GCM;

use crate::{SealError, Sealer, SealingKeys};

/// Whether a value is a sealed secret.
pub fn is_sealed(value: &str) -> bool {
    Sealed::from_text(value).is_some()
}

/// The longest secret whose sealed text has at most so many bytes.
pub fn longest_secret(text: usize) -> usize {
    let before = Sealed::TEXT.len() + 2 * size_of::<SealingKeyId>() + 1;
    let sealed = text.saturating_sub(before) / 4 * 3;
    sealed.saturating_sub(Sealed::NONCE + AES_256_GCM.tag_len())
}

impl Sealer {
    /// Whether a text is sealed under another key than the one that the group has chosen.
    pub fn is_outdated(&self, text: &str) -> bool {
        let both = self.keys().chosen().zip(Sealed::from_text(text));
        both.is_some_and(|(chosen, sealed)| sealed.key != chosen)
    }

    /// Seals a value of any length for a context. Errors: there is no key.
    pub fn seal_text(&self, secret: &[u8], context: &str) -> Result<String, SealError> {
        self.keys().encrypt(secret, context, self.entropy()).map(|sealed| sealed.to_text())
    }
}

impl SealingKeys {
    /// Seals a value of any length for a context, always into the same text. Errors: there is no key.
    pub fn seal_text_alike(&self, secret: &[u8], context: &str) -> Result<String, SealError> {
        let key = self.sealing()?;
        key.encrypt(secret, context, key.nonce_of(secret, context)).map(|sealed| sealed.to_text())
    }

    /// Like [`SealingKeys::seal_text_alike`], with a different text for each revision. Sealing the
    /// secret again therefore shows at which revision a text was made.
    pub fn seal_text_for_revision(
        &self,
        secret: &[u8],
        context: &str,
        revision: u64,
    ) -> Result<String, SealError> {
        let key = self.sealing()?;
        let nonce = key.nonce_of(secret, &format!("{context} at revision {revision}"));
        key.encrypt(secret, context, nonce).map(|sealed| sealed.to_text())
    }

    /// Opens a value that is sealed for this context; `None` where it is not sealed. Errors: see [`SealingKeys::open`].
    pub fn open_text(&self, value: &str, context: &str) -> Option<Result<Vec<u8>, SealError>> {
        Sealed::from_text(value).map(|sealed| self.open(&sealed, context))
    }

    /// Like [`SealingKeys::open_text`], but tries each context in turn. Errors: that of the last context.
    pub fn open_any(&self, value: &str, contexts: &[String]) -> Option<Result<Vec<u8>, SealError>> {
        let sealed = Sealed::from_text(value)?;
        let mut opened = Err(SealError::Damaged(sealed.key));
        for context in contexts {
            opened = opened.or_else(|_| self.open(&sealed, context));
        }
        Some(opened)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_types::seam::Entropy;
    use holdfast_types::spec::{
        CheckKind, DatabaseCheck, DatabaseEngine, GrpcCheck, HttpCheck, TcpCheck, TlsCheck,
        TlsOptions,
    };

    use super::*;

    struct Four;

    impl Entropy for Four {
        fn next_u64(&self) -> u64 {
            4
        }
    }

    #[test]
    fn a_value_is_sealed_in_its_place() {
        let keys = SealingKeys::new([[9; 32]]);
        let sealer = Sealer::new(keys.clone(), Arc::new(Four));
        let long = "x".repeat(5000);
        for secret in ["Bearer abc", "", &long] {
            let text = sealer.seal_text(secret.as_bytes(), "shop").expect("there is a key");
            assert!(is_sealed(&text) && !text.contains("Bearer"));
            assert_eq!(keys.open_text(&text, "shop"), Some(Ok(secret.as_bytes().to_vec())));
            assert!(keys.open_text(&text, "other").expect("sealed").is_err());
        }
        for plain in ["Bearer abc", "sealed:", "sealed:abc", "sealed:00:AA=="] {
            assert_eq!(keys.open_text(plain, "shop"), None, "{plain}");
        }
        let none = Sealer::new(SealingKeys::new([]), Arc::new(Four));
        assert_eq!(none.seal_text(b"x", "shop"), Err(SealError::NoKey));
    }

    #[test]
    fn what_readers_see_differs_only_where_the_secret_or_its_place_does() {
        let keys = SealingKeys::new([[9; 32]]);
        let sealed = |secret: &[u8], context: &str| {
            let sealed = keys.seal_text_alike(secret, context);
            sealed.expect("there is a key")
        };
        let text = sealed(b"hunter2", "shop");
        assert_eq!(sealed(b"hunter2", "shop"), text);
        assert_eq!(keys.open_text(&text, "shop"), Some(Ok(b"hunter2".to_vec())));
        let nonce = |text: &str| Sealed::from_text(text).expect("it is sealed").nonce;
        for other in [sealed(b"hunter3", "shop"), sealed(b"hunter2", "pay")] {
            assert_ne!(nonce(&other), nonce(&text), "a nonce belongs to one secret");
        }
        let none = SealingKeys::new([]);
        assert_eq!(none.seal_text_alike(b"hunter2", "shop"), Err(SealError::NoKey));
    }

    #[test]
    fn the_longest_secret_fills_its_place() {
        let sealer = Sealer::new(SealingKeys::new([[9; 32]]), Arc::new(Four));
        for most in [4096, 65536] {
            let secret = vec![b'x'; longest_secret(most) + 1];
            let length =
                |secret: &[u8]| sealer.seal_text(secret, "shop").expect("there is a key").len();
            assert_eq!(length(&secret[1..]), most);
            assert!(length(&secret) > most);
        }
        assert_eq!(longest_secret(0), 0);
    }

    #[test]
    fn a_sealed_text_is_found_in_each_field_of_a_check() {
        let sealer = Sealer::new(SealingKeys::new([[9; 32]]), Arc::new(Four));
        let sealed = sealer.seal_text(b"secret", "shop").expect("there is a key");
        let http = HttpCheck { method: String::new(), path: String::new(), ..HttpCheck::default() };
        for text in [sealed.clone(), "clear".to_owned()] {
            let options = TlsOptions { client_pem: Some(text.clone()), ..TlsOptions::default() };
            let (port, tls) = (None, Some(options.clone()));
            let headers = vec![("a".to_owned(), "b".to_owned()), ("c".to_owned(), text.clone())];
            for kind in [
                CheckKind::Http(HttpCheck { headers, ..http.clone() }),
                CheckKind::Http(HttpCheck { tls: tls.clone(), ..http.clone() }),
                CheckKind::Tcp(TcpCheck { port, send: text.clone().into(), ..TcpCheck::default() }),
                CheckKind::Grpc(GrpcCheck { port, tls, ..GrpcCheck::default() }),
                CheckKind::Tls(TlsCheck { port, options }),
                CheckKind::Database(DatabaseCheck {
                    engine: DatabaseEngine::Redis,
                    port,
                    user: None,
                    password: Some(text.clone()),
                    database: None,
                    tls: None,
                    max_lag: None,
                }),
            ] {
                assert_eq!(crate::has_sealed(&kind), text == sealed, "{kind:?}");
            }
        }
    }
}
