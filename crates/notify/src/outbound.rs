//! An agent's settings for outbound connections, and the files that they name.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_host::saved;
use holdfast_types::pem::why_no_certificate;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout};
use url::Url;

use crate::delivery::Delivery;
use crate::proxy::Proxies;
use crate::secret::Secret;
use crate::tls::{CERT_FILE_VARIABLE, authorities_in, identity_in, parse_ca_certificates};

/// The age at which files are read again.
const FRESH: Duration = Duration::from_secs(60);
/// The longest wait for the disk if the files were read before.
const DISK: Duration = Duration::from_secs(1);

/// How an agent reaches servers outside its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outbound {
    /// Proxies for HTTP and gRPC.
    pub proxies: Proxies,
    /// `true` if a proxy gets only names that the agent can resolve, and those in `servers`.
    pub must_resolve: bool,
    /// PEM of certificate authorities that are trusted beside those of the machine.
    pub ca: Option<PathBuf>,
    /// Credentials for single servers.
    pub servers: Vec<OutboundServer>,
}

/// What an agent presents to one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboundServer {
    /// The server.
    pub origin: Origin,
    /// PEM files of a client certificate chain and of its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Headers for each request that does not have them.
    pub headers: Vec<(String, HeaderSource)>,
    /// The declarations that get these credentials, as `KIND/NAME` with an optional `*` at the end.
    pub used_by: Vec<String>,
}

/// Where the value of a header comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeaderSource {
    /// The configuration.
    Text(Secret),
    /// A file.
    File(PathBuf),
}

/// A host and a port, with or without TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) is_tls: bool,
}

impl Origin {
    /// Reads a URL that names only a server. Errors: how to write it.
    pub fn parse(url: &str) -> Result<Self, &'static str> {
        let is_bare = |url: &Url| {
            matches!(url.scheme(), "http" | "https" | "tls")
                && matches!(url.path(), "" | "/")
                && url.query().is_none()
                && !url.authority().contains('@')
                && url.port_or_known_default().is_some()
        };
        Url::parse(url).ok().filter(is_bare).map(|url| Self::of(&url)).ok_or(
            "write https://HOST[:PORT] or http://HOST[:PORT] without a path, or tls://HOST:PORT \
             for mail and syslog",
        )
    }

    pub(crate) fn of(url: &Url) -> Self {
        let port = url.port_or_known_default().unwrap_or_default();
        let host = url.host_str().unwrap_or_default();
        Self { is_tls: url.scheme() != "http", ..Self::tls(host, port) }
    }

    pub(crate) fn tls(host: &str, port: u16) -> Self {
        Self { host: host.trim_matches(['[', ']']).to_ascii_lowercase(), port, is_tls: true }
    }

    /// Returns `HOST:PORT`.
    pub(crate) fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

/// The credentials for one server.
#[derive(Debug, Clone, Default)]
pub(crate) struct Credentials {
    /// A client certificate chain and its key, in PEM.
    pub(crate) identity: Option<Secret>,
    /// Headers, which are marked as sensitive.
    pub(crate) headers: HeaderMap,
}

/// The content of the files. A bad file fails only the connections that need it.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// The authorities of the machine, and those of `ca`.
    pub(crate) roots: Arc<RootCertStore>,
    pub(crate) ca: Result<Option<String>, String>,
    /// Why the file in `SSL_CERT_FILE` cannot be used.
    pub(crate) cert_file_problem: Option<String>,
    servers: Vec<Result<Credentials, String>>,
}

impl Outbound {
    /// Reads all files. Errors: the key, and what is wrong with its file.
    pub fn check(&self) -> Result<(), String> {
        self.read_ca()?;
        self.servers.iter().try_for_each(|server| server.read().map(drop))
    }

    pub(crate) fn place_of(&self, origin: &Origin) -> Option<usize> {
        self.servers.iter().position(|server| server.origin == *origin)
    }

    fn read_ca(&self) -> Result<Option<String>, String> {
        let pem = self.ca.as_deref().map(read_certificates).transpose();
        let pem = pem.map_err(|why| format!("outbound.ca: {why}"))?;
        parse_ca_certificates("outbound.ca", pem.as_deref())?;
        Ok(pem)
    }

    /// Reads the files. One that has gone bad, as during a rotation, keeps its last content.
    fn load(&self, last: Option<&Loaded>) -> Loaded {
        let ca = self.read_ca().or_else(|why| last.and_then(|it| it.ca.clone().ok()).ok_or(why));
        let mut roots = RootCertStore::empty();
        let mut certificates = rustls_native_certs::load_native_certs().certs;
        // The library reads this file too, but only as plain PEM, and without a useful error.
        let file = std::env::var_os(CERT_FILE_VARIABLE).filter(|file| !file.is_empty());
        let named = file.map(|file| certificates_in(Path::new(&file))).transpose();
        let cert_file_problem =
            named.as_ref().err().map(|why| format!("{CERT_FILE_VARIABLE}: {why}"));
        certificates.extend(named.ok().flatten().unwrap_or_default());
        certificates.sort_unstable_by(|one, other| one[..].cmp(&other[..]));
        certificates.dedup();
        // Some machines have certificates that rustls cannot read. The others are still good.
        roots.add_parsable_certificates(certificates);
        if let Ok(Some(added)) = authorities_in(ca.as_ref().ok().and_then(Option::as_deref)) {
            roots.extend(added.roots.iter().cloned());
        }
        let roots = match last {
            Some(last) if roots.is_empty() => last.roots.clone(),
            _ => Arc::new(roots),
        };
        let servers = self.servers.iter().enumerate().map(|(place, server)| {
            let before = last.and_then(|last| last.servers[place].clone().ok());
            server.read().or_else(|why| before.ok_or(why))
        });
        Loaded { roots, ca, cert_file_problem, servers: servers.collect() }
    }
}

impl OutboundServer {
    fn serves(&self, declaration: &str) -> bool {
        self.used_by.iter().any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => declaration.starts_with(prefix),
            None => pattern == declaration,
        })
    }

    fn read(&self) -> Result<Credentials, String> {
        let wrong = |why: String| format!("outbound.servers: {}: {why}", self.origin.authority());
        let mut identity = None;
        if let Some((cert, key)) = &self.identity {
            let pem = [read_text(cert).map_err(wrong)?, read_text(key).map_err(wrong)?];
            identity_in(identity.insert(Secret::new(pem.join("\n")))).map_err(wrong)?;
        }
        let mut headers = Vec::new();
        for (name, source) in &self.headers {
            let value = match source {
                HeaderSource::Text(value) => value.clone(),
                HeaderSource::File(file) => Secret::new(read_text(file).map_err(wrong)?),
            };
            headers.push((name.clone(), value));
        }
        Ok(Credentials { identity, headers: header_map(&headers).map_err(wrong)? })
    }
}

fn read_text(file: &Path) -> Result<String, String> {
    let name = file.display();
    let text = saved::read(file).map_err(|why| format!("cannot read {name}: {why}"))?;
    match text.trim() {
        "" => Err(format!("{name} is empty")),
        text => Ok(text.to_owned()),
    }
}

/// Reads a file of PEM certificates, whose comments may have any encoding.
fn read_certificates(file: &Path) -> Result<String, String> {
    read_text(file).or_else(|why| {
        let bytes = std::fs::read(file).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        if text.contains("-----BEGIN ") {
            Ok(text.into_owned())
        } else if bytes.trim_ascii().is_empty() {
            Err(why)
        } else {
            Err(format!("{}: {}", file.display(), why_no_certificate(&bytes)))
        }
    })
}

/// Returns the certificates in a file. Errors: its name, and why it has none.
fn certificates_in(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = read_certificates(file)?;
    let all: Vec<_> =
        CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect();
    if all.is_empty() {
        return Err(format!("{}: {}", file.display(), why_no_certificate(text.as_bytes())));
    }
    Ok(all)
}

/// Converts custom headers. Errors: the name of an invalid one.
pub(crate) fn header_map(headers: &[(String, Secret)]) -> Result<HeaderMap, String> {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        let wrong = || format!("headers: {name} is not valid in HTTP; write one line of text");
        let mut value = HeaderValue::from_bytes(value.reveal().as_bytes()).map_err(|_| wrong())?;
        value.set_sensitive(true);
        map.insert(HeaderName::from_bytes(name.as_bytes()).map_err(|_| wrong())?, value);
    }
    Ok(map)
}

/// Keeps the content of the files, so that a disk that hangs stops no notification.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files {
    pub(crate) outbound: Arc<Outbound>,
    /// The declaration that chose the server; none if the agent's configuration did.
    pub(crate) declaration: Option<String>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Debug, Default)]
struct Cache {
    last: Option<(Instant, Arc<Loaded>)>,
    reading: Option<JoinHandle<Loaded>>,
}

impl Files {
    pub(crate) fn new(outbound: Outbound) -> Self {
        Self { outbound: Arc::new(outbound), declaration: None, cache: Arc::default() }
    }

    pub(crate) async fn loaded(&self) -> Result<Arc<Loaded>, Delivery> {
        let mut cache = self.cache.lock().await;
        let mut loaded = match &cache.last {
            Some((at, loaded)) if at.elapsed() < FRESH => return Ok(loaded.clone()),
            last => last.as_ref().map(|(_, loaded)| loaded.clone()),
        };
        let (outbound, last) = (self.outbound.clone(), loaded.clone());
        let limit = if last.is_some() { DISK } else { FRESH };
        let read = || spawn_blocking(move || outbound.load(last.as_deref()));
        let read = timeout(limit, cache.reading.get_or_insert_with(read)).await;
        if let Ok(read) = read {
            cache.reading = None;
            loaded = read.ok().map(Arc::new).or(loaded);
        }
        cache.last = loaded.clone().map(|loaded| (Instant::now(), loaded));
        loaded.ok_or_else(|| Delivery::later("the agent cannot read certificates; check its disk"))
    }

    /// Returns a note for errors if a server has credentials that the declaration may not use.
    pub(crate) fn withheld(&self, origin: &Origin) -> Option<String> {
        let server = &self.outbound.servers[self.outbound.place_of(origin)?];
        let declaration = self.declaration.as_deref().filter(|it| !server.serves(it))?;
        (server.identity.is_some() || !server.headers.is_empty()).then(|| {
            format!("; to send the credentials in outbound.servers, add {declaration} to used_by")
        })
    }

    /// Returns the credentials for a server; none if it is not configured, or they are withheld.
    pub(crate) async fn credentials(&self, origin: &Origin) -> Result<Credentials, Delivery> {
        let place = self.outbound.place_of(origin).filter(|_| self.withheld(origin).is_none());
        let Some(place) = place else { return Ok(Credentials::default()) };
        self.loaded().await?.servers[place].clone().map_err(Delivery::later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_may_have_any_script_but_no_line_break() {
        let header = |value: &str| header_map(&[("x-team".into(), Secret::new(value))]);
        assert_eq!(header("Zürich").expect("valid")["x-team"].as_bytes(), "Zürich".as_bytes());
        assert!(header("a\r\nb: c").is_err());
    }

    #[test]
    fn a_ca_file_is_read_in_any_encoding_or_its_format_is_named() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("ca");
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).expect("it is writable");
            certificates_in(&file).map(|all| all.len())
        };
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        let marked = format!("\u{feff}{pem}");
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let latin = [b"# gr\xf6\xdfe\n".as_slice(), pem.as_bytes()].concat();
        for bytes in [marked.into_bytes(), wide, latin] {
            assert_eq!(read(&bytes), Ok(1));
        }
        let der = read(&[0x30, 0x82, 0x01, 0x30, 0x30, 0x81, 0xe3, 0xa0]);
        assert!(der.is_err_and(|why| why.contains("ca: it is DER")));
        let indented = read(format!("  {}", pem.replace('\n', "\n  ")).as_bytes());
        assert!(indented.is_err_and(|why| why.contains("ca: the PEM is indented")));
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_is_read_again_and_a_bad_one_keeps_its_last_content() {
        let dir = tempfile::tempdir().expect("a directory");
        let (file, origin) = (dir.path().join("key"), Origin::tls("otel.test", 443));
        let headers = vec![("X-Key".to_owned(), HeaderSource::File(file.clone()))];
        let servers = vec![OutboundServer {
            origin: origin.clone(),
            identity: None,
            headers,
            used_by: Vec::new(),
        }];
        let files = Files::new(Outbound { servers, ..Outbound::default() });
        for (written, sent) in [("one\n", "one"), ("two", "two"), ("", "two")] {
            std::fs::write(&file, written).expect("it is writable");
            assert_eq!(files.credentials(&origin).await.expect(sent).headers["x-key"], sent);
            tokio::time::advance(FRESH).await;
        }
        assert!(files.outbound.check().expect_err("no value").ends_with("is empty"));
        for other in ["http://otel.test:443", "https://otel.test:444", "https://a.otel.test"] {
            let credentials = files.credentials(&Origin::parse(other).expect(other)).await;
            assert!(credentials.expect(other).headers.is_empty(), "{other}");
        }
    }
}
