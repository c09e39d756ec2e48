//! HTTP proxies: which servers are reached through one, and the tunnel to them.
//!
//! The proxy gets the server's name, because its access rules go by names. It may pick any address
//! of that name, so the address policy must permit all of them.

use std::net::{IpAddr, SocketAddr};

use holdfast_types::Timestamp;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::proxy::matcher::Matcher;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::delivery::Delivery;
use crate::dial::connect_first;
use crate::http::{Http, Stream};
use crate::outbound::Origin;
use crate::resolver::{BRIEF_LOOKUP, LOOKUP};
use crate::secret::Secret;
use crate::transfer_error::TransferError;

/// The most bytes of a proxy's response to `CONNECT`.
const LONGEST_HEAD: usize = 16 * 1024;

/// The proxies of an agent. The default is none, whatever the environment says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// For `http://` servers. An empty URL turns the proxy off.
    http: Option<Secret>,
    /// The same for `https://` servers.
    https: Option<Secret>,
    no_proxy: Vec<String>,
}

/// The proxy of one connection.
pub(crate) struct Proxy {
    pub(crate) origin: Origin,
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxies {
    /// Takes one proxy for both schemes, and its exceptions. Errors: what is wrong with the URL.
    pub fn new(url: Option<&str>, no_proxy: Vec<String>) -> Result<Self, &'static str> {
        let after_scheme = url.and_then(|url| url.splitn(2, "://").last());
        if after_scheme.is_some_and(|rest| rest.trim_end_matches('/').contains(['/', '?', '#'])) {
            return Err(
                "the URL must have only a host and a port; specify the proxy itself, not a PAC \
                 file, and percent-encode the password",
            );
        }
        let url = url.map(checked).transpose()?;
        Ok(Self { http: url.clone(), https: url, no_proxy })
    }

    /// Fills in what is not configured from the usual variables. Returns a warning for each
    /// variable that it cannot use.
    pub fn inherit(&mut self, variable: &dyn Fn(&str) -> Option<String>) -> Vec<String> {
        let filled = |name: &str| variable(name).filter(|value| !value.trim().is_empty());
        let read = |name: &str| filled(name).or_else(|| filled(&name.to_lowercase()));
        let mut warnings = Vec::new();
        for (name, url) in [("HTTP_PROXY", &mut self.http), ("HTTPS_PROXY", &mut self.https)] {
            match read(name).filter(|_| url.is_none()).map(|value| checked(value.trim())) {
                Some(Ok(value)) => *url = Some(value),
                Some(Err(why)) => warnings.push(format!("{name} is ignored: {why}")),
                None => {}
            }
        }
        self.no_proxy.extend(read("NO_PROXY"));
        warnings
    }

    /// Returns the proxy for a server, unless the server is an exception.
    pub(crate) fn of(&self, server: &Origin) -> Option<Proxy> {
        let url = if server.is_tls { self.https.as_ref() } else { self.http.as_ref() }?;
        // The matcher knows no ports, brackets or `*.`, and applies `*` to names only.
        let port = format!(":{}", server.port);
        let entries = self.no_proxy.iter().flat_map(|list| list.split([',', ' ']));
        let entries = entries.map(|entry| match entry {
            "*" => server.host.as_str(),
            _ => entry.strip_suffix(port.as_str()).unwrap_or(entry).trim_matches(['*', '[', ']']),
        });
        let uri = format!("http://{}", server.authority()).parse::<Uri>().ok()?;
        matched(url.reveal(), &entries.collect::<Vec<_>>().join(","), &uri)
    }
}

fn matched(url: &str, no_proxy: &str, server: &Uri) -> Option<Proxy> {
    let found = Matcher::builder().all(url).no(no_proxy).build_lossy().intercept(server)?;
    let origin = Origin::parse(&found.uri().to_string()).ok()?;
    Some(Proxy { origin, authorization: found.basic_auth().cloned() })
}

fn checked(url: &str) -> Result<Secret, &'static str> {
    let is_valid = url.is_empty() || matched(url, "", &Uri::from_static("http://any")).is_some();
    is_valid.then(|| Secret::new(url)).ok_or(
        "it is not the URL of an HTTP proxy; write http://HOST:PORT or \
         http://USER:PASSWORD@HOST:PORT, with a percent-encoded password",
    )
}

/// Returns `true` for an address that would mean another machine to a proxy.
fn is_local(address: &IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_loopback() || address.is_link_local(),
        IpAddr::V6(address) => {
            let is_aws_metadata = matches!(address.segments(), [0xfd00, 0xec2, ..]);
            address.is_loopback() || address.is_unicast_link_local() || is_aws_metadata
        }
    }
}

/// Returns the outcome for a proxy's refusal, which says nothing about the receiver.
pub(crate) fn refusal(status: u16) -> Delivery {
    let next = match status {
        // Tinyproxy answers a wrong password with 401.
        401 | 407 => "check the user and password in the proxy's URL",
        _ => {
            "check that the proxy allows and can reach this server, or list the server in \
             outbound.no_proxy"
        }
    };
    Delivery::later(format!("the proxy responded {status}; {next}"))
}

impl Http {
    /// Returns the proxy that leads to a server, if any. Errors: the policy denies the server.
    pub(crate) async fn proxy_to(&self, server: &Origin) -> Result<Option<Proxy>, Delivery> {
        let outbound = &self.tls.files.outbound;
        let Some(proxy) = outbound.proxies.of(server) else { return Ok(None) };
        let must_resolve = outbound.must_resolve && outbound.place_of(server).is_none();
        let limit = if must_resolve { LOOKUP } else { BRIEF_LOOKUP };
        match self.dialer.names.resolve(&server.host, limit).await {
            Ok(found) if found.iter().any(is_local) => return Ok(None),
            Ok(found) => found.into_iter().try_for_each(|address| self.dialer.check(address))?,
            Err(why) if must_resolve => {
                return Err(Delivery::later(format!(
                    "probe.deny cannot be checked, because {why}; if only the proxy resolves \
                     the name, list the server in outbound.servers"
                )));
            }
            Err(_) => {}
        }
        Ok(Some(proxy))
    }

    /// Connects to a proxy. The operator chose it, so neither address policy nor `used_by` applies.
    pub(crate) async fn reach(
        &self,
        proxy: &Proxy,
        at: Timestamp,
    ) -> Result<Box<dyn Stream>, TransferError> {
        let Origin { host, port, .. } = &proxy.origin;
        let reached = async {
            let found = self.dialer.names.resolve(host, LOOKUP).await.map_err(Delivery::later)?;
            let found: Vec<_> = found.into_iter().map(|ip| SocketAddr::new(ip, *port)).collect();
            let tcp = Box::new(connect_first(&found).await?);
            let mut tls = self.tls.clone();
            tls.files.declaration = None;
            tls.secure(tcp, &proxy.origin, None, &None, at).await
        };
        reached.await.map_err(|error| error.at_proxy(&proxy.origin.authority()))
    }
}

impl Proxy {
    /// Turns a connection to the proxy into one to the server (RFC 9110, 9.3.6).
    pub(crate) async fn tunnel(
        &self,
        mut stream: Box<dyn Stream>,
        server: &Origin,
    ) -> Result<Box<dyn Stream>, Delivery> {
        let login = self.authorization.as_ref().and_then(|value| value.to_str().ok());
        let login = login.map(|it| format!("Proxy-Authorization: {it}\r\n")).unwrap_or_default();
        let to = server.authority();
        let request =
            format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\nUser-Agent: holdfast\r\n{login}\r\n");
        let broken = |error: std::io::Error| {
            Delivery::later(format!("the connection to the proxy was interrupted: {error}"))
        };
        stream.write_all(request.as_bytes()).await.map_err(broken)?;
        stream.flush().await.map_err(broken)?;
        // Unbuffered, because the bytes behind the head are the server's.
        let mut head: Vec<u8> = Vec::new();
        while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") && head.len() < LONGEST_HEAD {
            head.push(stream.read_u8().await.map_err(broken)?);
        }
        let is_http = head.starts_with(b"HTTP/") && head.len() < LONGEST_HEAD;
        let head = String::from_utf8_lossy(&head);
        let status = head.split_whitespace().nth(1).and_then(|word| word.parse::<u16>().ok());
        match status.filter(|_| is_http) {
            Some(200..=299) => Ok(stream),
            Some(status) => Err(refusal(status)),
            None => Err(Delivery::later("the proxy does not speak HTTP; check its URL")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(mut proxies: Proxies, variables: &[(&str, &str)], url: &str) -> Option<String> {
        proxies.inherit(&|name| variables.iter().find(|it| it.0 == name).map(|it| it.1.into()));
        proxies.of(&Origin::parse(url).expect(url)).map(|proxy| proxy.origin.authority())
    }

    #[test]
    fn the_configuration_outranks_the_variable_of_the_scheme() {
        let set = [("HTTPS_PROXY", ""), ("https_proxy", "tls:1"), ("HTTP_PROXY", "http://plain")];
        for (configured, url, want) in [
            (None, "https://a.test", Some("tls:1")),
            (None, "http://a.test", Some("plain:80")),
            (Some("https://own"), "http://a.test", Some("own:443")),
            (Some(""), "https://a.test", None),
        ] {
            let proxies = Proxies::new(configured, Vec::new()).expect("valid");
            assert_eq!(chosen(proxies, &set, url).as_deref(), want, "{configured:?} {url}");
        }
    }

    #[test]
    fn no_proxy_takes_domains_networks_and_ports() {
        for (list, url, is_direct) in [
            ("x.test, a.test", "https://b.a.test", true),
            ("*.a.test", "https://b.a.test", true),
            ("a.test", "https://ba.test", false),
            ("a.test:443", "https://a.test", true),
            ("a.test:8443", "https://a.test", false),
            ("192.0.2.0/24", "https://192.0.2.7", true),
            ("[2001:db8::1]:443", "https://[2001:db8::1]", true),
            ("*", "https://192.0.2.7", true),
        ] {
            let set = [("HTTPS_PROXY", "proxy:1"), ("no_proxy", list)];
            assert_eq!(chosen(Proxies::default(), &set, url).is_none(), is_direct, "{list}");
        }
    }

    #[test]
    fn a_refused_login_points_to_the_password() {
        for status in [401, 407] {
            assert!(format!("{:?}", refusal(status)).contains("password"), "{status}");
        }
    }

    #[test]
    fn an_unusable_variable_is_named_without_its_password() {
        let mut proxies = Proxies::default();
        let socks = |name: &str| (name == "HTTPS_PROXY").then(|| "socks5://a:hush@p:1".to_owned());
        let warning = proxies.inherit(&socks).concat();
        assert!(warning.starts_with("HTTPS_PROXY is ignored") && !warning.contains("hush"));
        assert_eq!(proxies, Proxies::default());
    }
}
