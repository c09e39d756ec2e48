//! Checks of type `tls`, the `tls` table of all types, and the PEM files that it names.

use holdfast_host::saved;
use holdfast_types::pem;
use holdfast_types::spec::{TlsCheck, TlsOptions};
use serde::{Deserialize, Serialize};

use super::{CheckManifestKeys, Problem};
use crate::{MAX_FILE_BYTES, Resolver, guards};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TlsForm {
    /// A name that the certificate covers, without `*`. Value: name. Default: `host`, else the service's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    server_name: Option<String>,
    /// The trusted root or intermediate CA, or the certificate itself, which is then accepted for any name. Value: path
    /// relative to the manifest. Default: the system CAs.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::ca_file"
    )]
    ca_file: Option<String>,
    /// The content of `ca_file`, inline. Default: the system CAs.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "guards::ca_pem")]
    ca_pem: Option<String>,
    /// Whether the CA and the name are verified; for the validity dates, see `allow_expired`. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    verify: Option<bool>,
    /// The check fails if the certificate or [its chain](#certificate-expiry) expires sooner.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::min_days_left"
    )]
    min_days_left: Option<u16>,
    /// The client certificate that the check presents; the file may contain the key too. Value: path relative to the
    /// manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_cert_file: Option<String>,
    /// The unencrypted private key of that certificate. Value: path relative to the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_key_file: Option<String>,
    /// Certificate and key inline, as `export` prints them.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_pem: Option<String>,
    /// With `verify: false`: the validity dates are ignored, unless `min_days_left` is set. Example check: `type: https,
    /// tls: {verify: false, allow_expired: true}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    allow_expired: Option<bool>,
    /// Whether `min_days_left` applies only to the final server's own certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    leaf_only: Option<bool>,
}

pub(super) fn build(keys: CheckManifestKeys, tls: Option<TlsOptions>) -> TlsCheck {
    TlsCheck { port: keys.common.port, options: tls.unwrap_or_else(default_options) }
}

/// The options of a check that uses TLS and has no `tls` table.
pub(super) fn default_options() -> TlsOptions {
    TlsOptions { verify: true, ..TlsOptions::default() }
}

impl From<&TlsOptions> for TlsForm {
    fn from(options: &TlsOptions) -> Self {
        Self {
            server_name: options.server_name.clone(),
            ca_file: None,
            ca_pem: options.ca_pem.clone(),
            verify: Some(options.verify),
            min_days_left: options.min_days_left,
            client_cert_file: None,
            client_key_file: None,
            client_pem: options.client_pem.clone(),
            allow_expired: options.allow_expired.then_some(true),
            leaf_only: options.leaf_only.then_some(true),
        }
    }
}

impl TlsForm {
    pub(super) fn into_options(self, files: &dyn Resolver) -> Result<TlsOptions, Problem> {
        let ca_pem = match (self.ca_file, self.ca_pem) {
            (Some(_), Some(_)) => return Err(("tls", "give ca_file or ca_pem, not both".into())),
            (Some(file), None) => Some(read_ca(files, &file).map_err(|why| ("tls.ca_file", why))?),
            (None, pem) => pem.map(|pem| TlsOptions::without_keys(&pem)),
        };
        let names = (self.client_cert_file, self.client_key_file);
        let client_pem = match (names, self.client_pem) {
            ((None, None), pem) => pem,
            ((Some(cert), key), None) => Some(read_pair(files, &cert, key.as_deref())?),
            ((None, Some(_)), None) => {
                return Err(("tls", "client_key_file needs client_cert_file".into()));
            }
            (_, Some(_)) => {
                return Err(("tls", "give client_cert_file or client_pem, not both".into()));
            }
        };
        Ok(TlsOptions {
            client_pem,
            server_name: self.server_name,
            ca_pem,
            verify: self.verify.unwrap_or(true),
            min_days_left: self.min_days_left,
            allow_expired: self.allow_expired.unwrap_or(false),
            leaf_only: self.leaf_only.unwrap_or(false),
        })
    }
}

fn read_ca(files: &dyn Resolver, name: &str) -> Result<String, String> {
    let text = read_pem(files, name, pem::why_no_certificate)?;
    let kept = TlsOptions::without_keys(&text);
    if kept.contains("-----BEGIN CERTIFICATE-----") {
        return Ok(kept);
    }
    let why = pem::why_no_certificate(text.as_bytes());
    Err(format!("{} contains no PEM certificate: {why}", files.display_name(name)))
}

/// Reads a client's certificate with its private key, which may stand in a file of its own.
fn read_pair(files: &dyn Resolver, cert: &str, key: Option<&str>) -> Result<String, Problem> {
    let chain = read_pem(files, cert, pem::why_no_certificate);
    let chain = chain.map_err(|why| ("tls.client_cert_file", why))?;
    let private = key.map_or(Ok(String::new()), |key| read_pem(files, key, pem::why_no_key));
    let private = private.map_err(|why| ("tls.client_key_file", why))?;
    let both = format!("{chain}\n{private}");
    if both.contains("PRIVATE KEY-----") {
        return Ok(both);
    }
    let (file, why) = match key {
        Some(key) => (key, pem::why_no_key(private.as_bytes())),
        None => (cert, "specify the file that contains it"),
    };
    Err((
        "tls.client_key_file",
        format!("{} contains no private key: {why}", files.display_name(file)),
    ))
}

fn read_pem(
    files: &dyn Resolver,
    name: &str,
    why_not: fn(&[u8]) -> &'static str,
) -> Result<String, String> {
    if pem::holds_key(name) {
        return Err(pem::NO_FILE.to_owned());
    }
    let unreadable =
        |why: &dyn std::fmt::Display| format!("{} cannot be read: {why}", files.display_name(name));
    let bytes = files.read(name).map_err(|e| unreadable(&e))?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(unreadable(&format_args!("it has more than {MAX_FILE_BYTES} bytes")));
    }
    saved::decode_pem_file(bytes, why_not).map_err(|e| unreadable(&e))
}
