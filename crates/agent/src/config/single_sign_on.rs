//! The section `[console]`, and what the shared console needs of the other sections.

use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_console::{ConsoleUrl, Grafana};
use holdfast_oidc::IssuerKind;
use serde::Deserialize;

use super::calls::file;
use super::issuers::word;
use super::validation::{Problem, problem};
use super::{AgentConfig, Tls, console_clients, parse_duration};

/// The default lifetime of a browser session.
const SESSION_LIFETIME: Duration = Duration::from_secs(8 * 3600);

/// The shared console.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsoleConfig {
    /// The URL at which browsers reach it. Notifications link to it.
    pub url: ConsoleUrl,
    /// PEM files of the certificate chain and its key; the agent's own if absent.
    pub cert: Option<[PathBuf; 2]>,
    /// Its own client at the provider; that of `[oidc]` if absent.
    pub client_id: Option<String>,
    /// The file with that client's secret.
    pub client_secret: Option<PathBuf>,
    /// The time after which a user must sign in again.
    pub session_lifetime: Duration,
    /// The Grafana instance that pages link to.
    pub grafana: Option<Grafana>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawConsole {
    url: String,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    client_id: Option<String>,
    client_secret: Option<String>,
    session_lifetime: Option<String>,
    grafana: Option<String>,
}

impl RawConsole {
    pub(super) fn check(self, base: &Path) -> Result<ConsoleConfig, Problem> {
        let cert = match (self.cert, self.key) {
            (Some(cert), Some(key)) => Some([cert, key].map(|file| base.join(file))),
            (None, None) => None,
            _ => return Err(problem("console.cert", "set both console.cert and console.key")),
        };
        if self.client_secret.is_some() && self.client_id.is_none() {
            let why = "it needs console.client_id, because the client of [oidc] is public";
            return Err(problem("console.client_secret", why));
        }
        let lifetime = self.session_lifetime.as_deref().map(session_lifetime).transpose();
        let lifetime = lifetime.map_err(|why| problem("console.session_lifetime", why))?;
        let grafana = self.grafana.map(|url| url.parse::<Grafana>()).transpose();
        Ok(ConsoleConfig {
            url: self.url.parse::<ConsoleUrl>().map_err(|why| problem("console.url", why))?,
            cert,
            client_id: self.client_id.map(|id| word("console.client_id", id)).transpose()?,
            client_secret: file(base, "console.client_secret", self.client_secret)?,
            session_lifetime: lifetime.unwrap_or(SESSION_LIFETIME),
            grafana: grafana.map_err(|why| problem("console.grafana", why))?,
        })
    }
}

fn session_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = parse_duration(text).map_err(|why| why.to_string())?;
    match lifetime.as_secs() {
        60..=604_800 => Ok(lifetime),
        _ => Err("it must be 1m to 7d".to_owned()),
    }
}

/// Checks that an agent which serves the console has what that needs.
pub(super) fn check(config: &AgentConfig) -> Result<(), Problem> {
    let has_people = config.oidc.is_some()
        || config.issuers.iter().any(|issuer| issuer.config.kind == IssuerKind::People);
    let has_client = config.console.as_ref().is_some_and(|console| console.client_id.is_some());
    if has_client && has_people && config.oidc.is_none() {
        let why = "it applies only to oidc.issuer; set console_client_id in [[oidc.people]]";
        return Err(problem("console.client_id", why));
    }
    console_clients::check(config)?;
    let missing = match (has_people, &config.console) {
        _ if config.listen.console.is_none() => return Ok(()),
        (false, _) => "an [oidc] section with an issuer at which users sign in",
        (_, None) => "console.url, the address at which browsers reach it",
        (_, Some(ConsoleConfig { cert: None, .. })) if config.tls == Tls::Plaintext => {
            "console.cert and console.key, because it is served only over TLS"
        }
        _ => return Ok(()),
    };
    Err(problem("listen.console", format!("it needs {missing}")))
}

#[cfg(test)]
mod tests {
    use holdfast_oidc::ClaimNames;

    use super::*;

    const CONFIG: &str = r#"
[node]
name = "a1"
data_dir = "data"
[listen]
peer = "127.0.0.1:7443"
api = "127.0.0.1:7444"
dns = ["127.0.0.1:5353"]
console = "0.0.0.0:7470"
[cluster]
id = "prod"
members = [{ name = "a1", region = "eu", peer = "127.0.0.1:7443", api = "127.0.0.1:7444" }]
[tls]
insecure_plaintext = true
[console]
url = "https://console.test:7470"
cert = "c.pem"
key = "c.key"
"#;
    const OIDC: &str = "[oidc]\nissuer = \"https://id.test/\"\nclient_id = \"holdfast\"\n";

    fn parse(text: &str) -> Result<AgentConfig, String> {
        AgentConfig::parse(text, Path::new("/etc/a1.toml")).map_err(|error| error.to_string())
    }

    #[test]
    fn an_issuer_is_kept_as_written_and_the_rest_has_defaults() {
        let config = parse(&format!("{CONFIG}{OIDC}")).expect("it is valid");
        let oidc = config.oidc.expect("it is configured");
        let challenge =
            r#"Bearer issuer="https://id.test/", client_id="holdfast", scope="email profile""#;
        assert_eq!(
            (oidc.provider.to_string(), oidc.claims),
            (challenge.into(), ClaimNames::default())
        );
        assert_eq!(config.console.expect("it is configured").session_lifetime, SESSION_LIFETIME);
    }

    #[test]
    fn a_secret_of_the_console_is_never_published() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("a1.toml");
        let text = format!(
            "{CONFIG}client_id = 'web'\nclient_secret = 'file:first'\n{OIDC}client_secret = 'open'\n\
             [[oidc.people]]\nname = 'p'\nissuer = 'https://p.test'\nclient_id = 'cli'\n\
             client_secret = 'known'\nconsole_client_id = 'site'\nconsole_client_secret = 'file:second'"
        );
        let without_files = AgentConfig::parse(&text.replace("open", "one"), &file);
        std::fs::write(dir.path().join("first"), "one\r\n").expect("it is writable");
        std::fs::write(dir.path().join("second"), "two").expect("it is writable");
        let late = console_clients::read(&without_files.expect("only the console needs them"));
        assert!(late.expect_err("it is published").to_string().contains("it equals"));

        let config = AgentConfig::parse(&text, &file).expect("the secrets differ");
        let clients = console_clients::read(&config).expect("the files exist");
        let secrets: Vec<String> = clients.into_iter().filter_map(|it| it.secret).collect();
        assert_eq!(secrets, ["one", "two"]);
        for (from, to, expected) in [
            ("open", "one", "console.client_secret: it equals"),
            ("known", "one", "console.client_secret: it equals"),
            ("known", "two", "oidc.people[0].console_client_secret: it equals"),
            ("'web'", "'holdfast'", "console.client_id: the console needs"),
            ("'site'", "'cli'", "console_client_id: the console needs"),
            ("client_id = 'web'\nclient_secret = 'file:first'", "", "a client of its own"),
            ("[oidc]", "[[oidc.people]]\nname = 'q'", "console.client_id: it applies only"),
        ] {
            let error = AgentConfig::parse(&text.replace(from, to), &file).expect_err(expected);
            assert!(error.to_string().contains(expected), "{expected}: {error}");
        }
    }

    #[test]
    fn a_mistake_is_reported_with_its_key() {
        for (from, to, expected) in [
            (OIDC, "", "listen.console: it needs an [oidc] section"),
            ("cert = \"c.pem\"\nkey = \"c.key\"\n", "", "listen.console: it needs console.cert"),
            ("key = \"c.key\"\n", "", "console.cert: set both"),
            ("0.0.0.0:7470", "0.0.0.0:7444", "listen.console: 0.0.0.0:7444 uses the same port"),
            (
                "https://id",
                "http://id",
                "oidc.issuer: \"http://id.test/\" must start with https://",
            ),
            (
                "id.test/",
                "id.test/.well-known/openid-configuration",
                "oidc.issuer: write the value",
            ),
            ("[oidc]", "[oidc]\nscopes = [\"email groups\"]", "oidc.scopes: \"email groups\" must"),
            ("test:7470", "test/holdfast", "console.url: write https://HOST"),
            (
                "[oidc]",
                "session_lifetime = \"30d\"\n[oidc]",
                "session_lifetime: it must be 1m to 7d",
            ),
            (
                "[oidc]",
                "client_secret = \"file:s\"\n[oidc]",
                "client_secret: it needs console.client_id",
            ),
        ] {
            let error = parse(&format!("{CONFIG}{OIDC}").replace(from, to)).expect_err(expected);
            assert!(error.contains(expected), "{expected}: {error}");
        }
    }
}
