//! Decodes text files as the agent does its configuration.

use std::io;
use std::path::Path;

use holdfast_host::saved::decode_pem_file;
pub(crate) use holdfast_host::saved::{decode_text_or_keep_bytes, read, text};

/// The text of a PEM file. Errors: it cannot be read, or `why_not` says what it is instead.
pub(crate) fn pem(path: &Path, why_not: fn(&[u8]) -> &'static str) -> io::Result<String> {
    decode_pem_file(std::fs::read(path)?, why_not).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use holdfast_types::pem::{why_no_certificate, why_no_key};

    use super::*;

    #[test]
    fn a_binary_file_is_to_be_converted_and_a_text_to_be_saved_anew() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("ca.cer");
        let why = |bytes: &[u8], why_not: fn(&[u8]) -> &'static str| {
            std::fs::write(&file, bytes).expect("written");
            pem(&file, why_not).expect_err("it is no text").to_string()
        };
        let told = why(&[0x30, 0x82, 0x01, 0x30, 0x30, 0x81, 0xe3, 0xa0], why_no_certificate);
        assert!(told.ends_with("openssl x509 -inform DER -in FILE -out FILE.pem"), "{told}");
        let told = why(&[0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06], why_no_key);
        assert!(told.ends_with("openssl pkey -inform DER -in FILE -out FILE.pem"), "{told}");
        let told = why(b"# gr\xf6\xdfe\n-----BEGIN CERTIFICATE-----\n", why_no_certificate);
        assert_eq!(told, "line 1 is not UTF-8; save the file as UTF-8");
    }
}
