//! The only way from a manifest to the content of a file.
//!
//! This crate opens no file and reads no environment variable; its `clippy.toml` enforces that.

use std::collections::BTreeMap;
use std::io;

/// The size limit of a file that a manifest names.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// Supplies the files that a manifest names, such as `tls.ca_file`.
pub trait Resolver {
    /// Returns the content of the file that the manifest calls `name`.
    ///
    /// An implementation may stop reading once it has more than [`MAX_FILE_BYTES`].
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;

    /// Returns the name of the file for error messages.
    fn display_name(&self, name: &str) -> String {
        name.to_owned()
    }
}

/// Refuses every file.
#[derive(Debug, Clone, Copy)]
pub struct NoFiles;

impl Resolver for NoFiles {
    fn read(&self, _: &str) -> io::Result<Vec<u8>> {
        Err(missing_attachment_error())
    }
}

/// The files that were sent with a manifest, by their names exactly as it writes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attachments(pub BTreeMap<String, Vec<u8>>);

impl Resolver for Attachments {
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.get(name).cloned().ok_or_else(missing_attachment_error)
    }
}

fn missing_attachment_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        "the file was not sent with the manifest; attach it under this name, or put its content \
         in ca_pem or client_pem",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::SERVICE;
    use crate::{Format, parse, with_variables};

    const PEM: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

    fn with_tls(keys: &str) -> String {
        SERVICE.replace("type: tcp", &format!("type: https, tls: {{ {keys} }}"))
    }

    fn attachments(names: &[&str]) -> Attachments {
        Attachments(names.iter().map(|name| ((*name).to_owned(), PEM.into())).collect())
    }

    #[test]
    fn a_local_file_is_not_read() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("ca.pem");
        std::fs::write(&path, PEM).expect("written");
        for key in ["ca_file", "client_cert_file", "client_cert_file: ca.pem, client_key_file"] {
            let text = with_tls(&format!("{key}: '{}'", path.display()));
            let error = parse(&text, Format::Yaml, &attachments(&["ca.pem"])).expect_err(key);
            assert!(error.to_string().contains("was not sent with the manifest"), "{error}");
        }
    }

    #[test]
    fn variables_do_not_come_from_the_environment() {
        let text = with_tls("server_name: '${CARGO_PKG_NAME}'");
        let (parsed, _) = with_variables(Some(&[]), || parse(&text, Format::Yaml, &NoFiles));
        assert!(parsed.expect_err("not set").to_string().contains("has no value"));
    }
}
