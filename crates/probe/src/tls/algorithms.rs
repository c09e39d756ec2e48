//! Which signatures of servers are verified: those of ring, and those of keys on the curve P-521, which ring does not know.

use std::sync::LazyLock;

use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::ecdsa::{DerSignature, Signature, VerifyingKey};
use rustls::SignatureScheme;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use sha2::{Digest as _, Sha256, Sha384, Sha512};

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// ECDSA on P-521 over a digest.
#[derive(Debug)]
struct P521 {
    signature: AlgorithmIdentifier,
    digest: fn(&[u8]) -> Vec<u8>,
}

static WITH_SHA256: P521 =
    P521 { signature: alg_id::ECDSA_SHA256, digest: |text| Sha256::digest(text).to_vec() };
static WITH_SHA384: P521 =
    P521 { signature: alg_id::ECDSA_SHA384, digest: |text| Sha384::digest(text).to_vec() };
static WITH_SHA512: P521 =
    P521 { signature: alg_id::ECDSA_SHA512, digest: |text| Sha512::digest(text).to_vec() };

/// For TLS 1.3, where a scheme stands for one algorithm.
static IN_HANDSHAKES: [Algorithm; 1] = [&WITH_SHA512];

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let known = ring_provider().signature_verification_algorithms;
    let more: [Algorithm; 3] = [&WITH_SHA512, &WITH_SHA384, &WITH_SHA256];
    let all: Vec<Algorithm> = known.all.iter().copied().chain(more).collect();
    let scheme = (SignatureScheme::ECDSA_NISTP521_SHA512, &IN_HANDSHAKES[..]);
    let mapping: Vec<_> = known.mapping.iter().copied().chain([scheme]).collect();
    // Made once for the process.
    WebPkiSupportedAlgorithms { all: all.leak(), mapping: mapping.leak() }
});

#[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// What probes speak TLS with.
pub(super) fn provider() -> CryptoProvider {
    CryptoProvider { signature_verification_algorithms: *ALGORITHMS, ..ring_provider() }
}

impl SignatureVerificationAlgorithm for P521 {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = DerSignature::from_bytes(signature).map_err(|_| InvalidSignature)?;
        let signature = Signature::try_from(signature).map_err(|_| InvalidSignature)?;
        key.verify_prehash(&(self.digest)(message), &signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The signatures are from `printf holdfast | openssl dgst -sha256 -sign KEY`, and so on.
    #[test]
    fn signatures_of_openssl_verify_with_each_digest() {
        let key = include_bytes!("../../tests/p521/public-key");
        for (algorithm, signature) in [
            (&WITH_SHA256, &include_bytes!("../../tests/p521/sha256.der")[..]),
            (&WITH_SHA384, include_bytes!("../../tests/p521/sha384.der")),
            (&WITH_SHA512, include_bytes!("../../tests/p521/sha512.der")),
        ] {
            assert!(algorithm.verify_signature(key, b"holdfast", signature).is_ok());
            assert!(algorithm.verify_signature(key, b"other", signature).is_err());
        }
    }
}
