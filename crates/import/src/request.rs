//! Parts of a check that Gatus and `blackbox_exporter` share: targets, files, proxies and assertions.

use std::net::Ipv6Addr;
use std::path::Path;
use std::time::Duration;

use holdfast_manifest::duration;
use holdfast_types::spec::Address;
use serde_json::{Value, json};

use super::draft::{address, push};
use super::names::{ascii_host, slug};
use super::tree::{Kind, Node};

/// Redirects that Go's HTTP client follows.
pub(super) const REDIRECTS: u8 = 10;

/// `[SCHEME://][USER:PASSWORD@]HOST[:PORT][/PATH]`, in which the path may contain variables.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) scheme: String,
    login: Option<(String, String)>,
    pub(super) host: String,
    pub(super) port: Option<u16>,
    path: String,
}

fn percent_decoded(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            None => bytes.extend("%".bytes().chain(part.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Target {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("", text.trim()));
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.ends_with(':') && path.starts_with("//") {
            return Err("the URL has two schemes; remove one");
        }
        let (login, place) =
            authority.rsplit_once('@').map_or((None, authority), |(a, b)| (Some(a), b));
        let (host, port) = match place.rsplit_once(':') {
            Some((host, port)) if !place.ends_with(']') && place.parse::<Ipv6Addr>().is_err() => {
                (host, Some(port.parse().map_err(|_| "the port must be 1 to 65535")?))
            }
            _ => (place, None),
        };
        let host = host.trim_matches(['[', ']']);
        let encoded = if host.is_ascii() { None } else { ascii_host(host) };
        let host = encoded.as_deref().unwrap_or(host);
        host.parse::<Address>().map_err(|_| "the URL has no valid host name or IP address")?;
        let login = login.map(|login| login.split_once(':').unwrap_or((login, "")));
        Ok(Self {
            scheme: scheme.to_ascii_lowercase(),
            login: login.map(|(user, password)| (percent_decoded(user), percent_decoded(password))),
            host: host.into(),
            port,
            path: format!("/{}", path.strip_prefix('/').unwrap_or(path).replace(' ', "%20")),
        })
    }

    pub(super) fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// Returns the port, or else the usual one of the scheme.
    pub(super) fn port(&self) -> Result<u16, &'static str> {
        self.port.map(Ok).unwrap_or(match self.scheme.as_str() {
            // An endpoint needs a port, even if ICMP does not use it.
            "http" | "ws" | "icmp" => Ok(80),
            "https" | "wss" | "grpcs" => Ok(443),
            "dns" => Ok(53),
            "ssh" => Ok(22),
            _ => Err("the target has no port"),
        })
    }

    pub(super) fn address(&self) -> Result<String, &'static str> {
        Ok(address(&self.host, self.port()?))
    }

    pub(super) fn is_secure(&self) -> bool {
        matches!(self.scheme.as_str(), "https" | "wss" | "grpcs" | "tls" | "starttls")
    }

    /// Returns an HTTP check that requests this URL.
    pub(super) fn request(&self) -> Value {
        let kind = if self.is_secure() { "https" } else { "http" };
        let mut check = json!({"name": kind, "type": kind, "path": self.path});
        // Over TLS, the default is the name of the service.
        if self.is_secure() {
            let host = address(&self.host, self.port.unwrap_or(443));
            check["host"] = host.strip_suffix(":443").unwrap_or(&host).into();
        }
        if let Some((user, password)) = &self.login {
            (check["user"], check["password"]) = (json!(user), json!(password));
        }
        check
    }
}

pub(super) fn header(check: &mut Value, name: &str, value: &str) {
    let slot = match name.eq_ignore_ascii_case("host") {
        true => &mut check["host"],
        false => &mut check["headers"][name],
    };
    *slot = value.into();
}

/// Sets the proxy of a check from a URL.
pub(super) fn proxy(check: &mut Value, url: Option<&Node>) {
    let Some(url) = url.filter(|url| url.value() != Some("")) else { return };
    let target = url.value().and_then(|text| Target::parse(text).ok());
    let Some(target) = target.filter(|target| target.scheme == "http") else {
        return url.omit("only http:// proxies are supported, so the check connects directly");
    };
    let place = address(&target.host, target.port.unwrap_or(80));
    check["proxy"]["url"] = format!("http://{place}").into();
    let Some((user, password)) = target.login else { return };
    let login = format!("{user}:{password}");
    if login.contains("${") {
        return url.omit("the proxy's credentials cannot be encoded");
    }
    let basic = format!("Basic {}", data_encoding::BASE64.encode(login.as_bytes()));
    check["proxy"]["headers"]["Proxy-Authorization"] = basic.into();
}

/// Turns off the verification of certificates if the flag at this path is set.
pub(super) fn skip_verify(tls: &mut Value, options: &Node, path: &str) {
    if options.flag(path) == Some(true) {
        tls["verify"] = false.into();
        tls["allow_expired"] = true.into();
    }
}

/// Returns a variable for the content of the file that a node names. The file is not read.
pub(super) fn file_variable(file: &Node) -> Option<String> {
    let path = slug(file.value().filter(|path| !path.is_empty())?);
    let key = format!("FILE_{}", path.to_ascii_uppercase().replace('-', "_"));
    file.remark(Kind::Note, format!("pass the content of this file in the variable {key}"));
    Some(format!("${{{key}}}"))
}

/// Refers to PEM files by their keys if all exist, and otherwise by variables under `inline`.
pub(super) fn pem_files(tls: &mut Value, files: &[(&str, Option<&Node>)], inline: &str) {
    let given = || files.iter().filter_map(|(key, file)| Some((*key, (*file)?)));
    let path = |file: &Node| {
        let path = std::path::absolute(Path::new(file.value()?)).ok()?;
        path.to_str().filter(|_| path.is_file()).map(str::to_owned)
    };
    if given().all(|(_, file)| path(file).is_some()) {
        given().for_each(|(key, file)| tls[key] = path(file).into());
        return;
    }
    let variables: Vec<String> = given().filter_map(|(_, file)| file_variable(file)).collect();
    if !variables.is_empty() {
        tls[inline] = variables.join("\n").into();
    }
}

/// Adds an assertion such as `json /depth < 100`; `test` is all of it but the value.
pub(super) fn assert(check: &mut Value, test: &str, value: &str) {
    let is_bare = !value.is_empty() && value == value.trim() && !value.starts_with(['"', '\'']);
    let quote = if is_bare { "" } else { "\"" };
    push(&mut check["expect"]["assertions"], format!("{test} {quote}{value}{quote}"));
}

/// Returns a regular expression on one line.
fn one_line(pattern: &str) -> String {
    pattern.replace('\t', "\\t").replace('\n', "\\n").replace('\r', "\\r")
}

/// Returns a regular expression that matches this text.
pub(super) fn literal(text: &str) -> String {
    let escaped = text
        .chars()
        .flat_map(|one| "\\.+*?()|[]{}^$".contains(one).then_some('\\').into_iter().chain([one]));
    one_line(&escaped.collect::<String>())
}

/// Returns the JSON pointer for a path such as `.items[0].id`, as an assertion writes it.
pub(super) fn pointer(path: &str) -> Option<String> {
    let is_plain = |one: char| one.is_alphanumeric() || "._-[]@$:".contains(one);
    let keys = path.split(['.', '[', ']']).filter(|key| !key.is_empty());
    let pointer: String = keys.flat_map(|key| ["/", key]).collect();
    let is_path = path.chars().all(is_plain) && (path.is_empty() || path.starts_with(['.', '[']));
    is_path.then(|| if pointer.is_empty() { "\"\"".into() } else { pointer })
}

/// Sets the interval and the timeout. Returns `false` if the timeout had to be shortened.
pub(super) fn timing(check: &mut Value, interval: Duration, timeout: Duration) -> bool {
    let fitted = clamp_timeout(interval, timeout);
    check["interval"] = duration::format(interval).into();
    check["timeout"] = duration::format(fitted).into();
    fitted == timeout
}

/// Returns the timeout, shortened if the interval requires it.
pub(super) fn clamp_timeout(interval: Duration, timeout: Duration) -> Duration {
    if timeout < interval { timeout } else { interval / 10 * 9 }
}

/// Why a timeout was shortened.
pub(super) const LONG_TIMEOUT: &str =
    "a timeout must be shorter than the interval, so it is 90% of the interval";
