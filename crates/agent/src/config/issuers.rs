//! The section `[oidc]`: the issuers whose ID tokens identify people and workloads.

use std::path::{Path, PathBuf};

use holdfast_oidc::{
    Challenge, ClaimNames, IssuerConfig, IssuerKind, RequiredClaims, check_url, loopback_address,
};
use serde::Deserialize;
use toml::{Table, Value};

use super::calls::file;
use super::validation::{Problem, problem};

/// The default scopes in addition to `openid`.
const SCOPES: [&str; 2] = ["email", "profile"];
/// The most named issuers.
const MAX_ISSUERS: usize = 16;
/// The longest name of an issuer.
const MAX_NAME: usize = 32;

/// An entry of `[[oidc.people]]` or `[[oidc.workloads]]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NamedIssuer {
    /// The issuer, and the tokens that are accepted from it.
    pub config: IssuerConfig,
    /// The console's own client there; that of the CLI if absent.
    pub console_client_id: Option<String>,
    /// The file with that client's secret.
    pub console_client_secret: Option<PathBuf>,
}

// The keys of `RawPeopleIssuer` are repeated, because `flatten` excludes `deny_unknown_fields`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawOidc {
    issuer: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    redirect_uri: Option<String>,
    prompt: Option<String>,
    scopes: Option<Vec<String>>,
    exact_scopes: Option<bool>,
    userinfo: Option<bool>,
    user_claim: Option<String>,
    groups_claim: Option<String>,
    require: Option<Table>,
    #[serde(default)]
    people: Vec<RawPeopleIssuer>,
    #[serde(default)]
    workloads: Vec<RawWorkloadIssuer>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawPeopleIssuer {
    name: String,
    issuer: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    redirect_uri: Option<String>,
    prompt: Option<String>,
    scopes: Option<Vec<String>>,
    exact_scopes: Option<bool>,
    userinfo: Option<bool>,
    user_claim: Option<String>,
    groups_claim: Option<String>,
    require: Option<Table>,
    console_client_id: Option<String>,
    console_client_secret: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawWorkloadIssuer {
    name: String,
    issuer: String,
    audience: String,
    name_claim: Option<String>,
    groups_claim: Option<String>,
    require: Option<Table>,
}

impl RawOidc {
    /// Returns the issuer of `[oidc]` itself, and the named ones.
    pub(super) fn check(
        self,
        base: &Path,
    ) -> Result<(Option<IssuerConfig>, Vec<NamedIssuer>), Problem> {
        let mut named = Vec::new();
        for (index, raw) in self.people.into_iter().enumerate() {
            named.push(
                raw.into_named_issuer(base).map_err(within(format!("oidc.people[{index}]")))?,
            );
        }
        for (index, raw) in self.workloads.into_iter().enumerate() {
            let config = raw.check().map_err(within(format!("oidc.workloads[{index}]")))?;
            named.push(NamedIssuer { config, ..NamedIssuer::default() });
        }
        if named.len() > MAX_ISSUERS {
            return Err(problem(
                "oidc",
                format!("at most {MAX_ISSUERS} named issuers are allowed"),
            ));
        }
        let own = RawPeopleIssuer {
            issuer: self.issuer,
            client_id: self.client_id,
            client_secret: self.client_secret,
            redirect_uri: self.redirect_uri,
            prompt: self.prompt,
            scopes: self.scopes,
            exact_scopes: self.exact_scopes,
            userinfo: self.userinfo,
            user_claim: self.user_claim,
            groups_claim: self.groups_claim,
            require: self.require,
            ..RawPeopleIssuer::default()
        };
        let has_own = named.is_empty() || own != RawPeopleIssuer::default();
        let own = has_own.then(|| own.check(None)).transpose().map_err(within("oidc".into()))?;
        let all: Vec<&IssuerConfig> = own.iter().chain(named.iter().map(|it| &it.config)).collect();
        for (index, issuer) in all.iter().enumerate() {
            all[..index].iter().try_for_each(|earlier| check_issuers_differ(earlier, issuer))?;
        }
        Ok((own, named))
    }
}

/// Puts the name of a table before the key of a problem.
fn within(table: String) -> impl FnOnce(Problem) -> Problem {
    move |(key, why)| (format!("{table}.{key}"), why)
}

fn check_issuers_differ(first: &IssuerConfig, second: &IssuerConfig) -> Result<(), Problem> {
    let Challenge { name, issuer, client_id, .. } = &second.provider;
    let why = if first.provider.name == *name {
        format!("two issuers are named {:?}; rename one", name.as_deref().unwrap_or_default())
    } else if first.provider.issuer != *issuer {
        return Ok(());
    } else if first.kind == IssuerKind::People && second.kind == IssuerKind::People {
        format!(
            "{issuer} is listed twice for user sign-in, so each user would have two names; remove \
         one entry"
        )
    } else if first.provider.client_id == *client_id {
        format!("{issuer} is listed twice with the audience {client_id:?}; give each entry its own")
    } else {
        return Ok(());
    };
    Err(problem("oidc", why))
}

impl RawPeopleIssuer {
    fn into_named_issuer(mut self, base: &Path) -> Result<NamedIssuer, Problem> {
        let name = validate_issuer_name(&self.name)?;
        let id = self.console_client_id.take();
        let secret = self.console_client_secret.take();
        if secret.is_some() && id.is_none() {
            return Err(problem("console_client_secret", "requires console_client_id"));
        }
        Ok(NamedIssuer {
            config: self.check(Some(name))?,
            console_client_id: id.map(|id| word("console_client_id", id)).transpose()?,
            console_client_secret: file(base, "console_client_secret", secret)?,
        })
    }

    fn check(self, name: Option<String>) -> Result<IssuerConfig, Problem> {
        let missing = |key: &str| problem(key, "it is missing");
        if self.prompt.is_some() && self.redirect_uri.is_none() {
            return Err(problem(
                "prompt",
                "it needs redirect_uri, because the device flow does not support prompt",
            ));
        }
        let scopes = self.scopes.unwrap_or_else(|| SCOPES.map(String::from).into());
        let provider = Challenge {
            name,
            issuer: validate_issuer_url(self.issuer.ok_or_else(|| missing("issuer"))?)?,
            client_id: word("client_id", self.client_id.ok_or_else(|| missing("client_id"))?)?,
            client_secret: self.client_secret.map(check_public_client_secret).transpose()?,
            redirect_uri: self.redirect_uri.map(validate_redirect_uri).transpose()?,
            scopes: scopes.into_iter().map(|it| word("scopes", it)).collect::<Result<_, _>>()?,
            exact_scopes: self.exact_scopes.unwrap_or(false),
            prompt: self.prompt.map(|text| word("prompt", text)).transpose()?,
            userinfo: self.userinfo.unwrap_or(false),
        };
        let usual = ClaimNames::default();
        let claims = ClaimNames {
            user: word("user_claim", self.user_claim.unwrap_or(usual.user))?,
            groups: word("groups_claim", self.groups_claim.unwrap_or(usual.groups))?,
        };
        let require = parse_required_claims(self.require)?;
        Ok(IssuerConfig { provider, claims, kind: IssuerKind::People, require })
    }
}

impl RawWorkloadIssuer {
    fn check(self) -> Result<IssuerConfig, Problem> {
        let require = parse_required_claims(self.require)?;
        if require.0.keys().all(|claim| matches!(claim.as_str(), "iss" | "aud")) {
            let why = "any user of this issuer can get a token with your audience; require a claim \
                       that only your workloads have, such as { repository_owner_id = \"4711\" }";
            return Err(problem("require", why));
        }
        let provider = Challenge {
            name: Some(validate_issuer_name(&self.name)?),
            issuer: validate_issuer_url(self.issuer)?,
            client_id: word("audience", self.audience)?,
            ..Challenge::default()
        };
        let usual = ClaimNames::default();
        let claims = ClaimNames {
            user: word("name_claim", self.name_claim.unwrap_or_else(|| "sub".to_owned()))?,
            groups: word("groups_claim", self.groups_claim.unwrap_or(usual.groups))?,
        };
        Ok(IssuerConfig { provider, claims, kind: IssuerKind::Workloads, require })
    }
}

pub(super) fn word(key: &str, text: String) -> Result<String, Problem> {
    if Challenge::is_valid_value(&text) {
        return Ok(text);
    }
    Err(problem(key, format!("{text:?} must be ASCII text without spaces, quotes or backslashes")))
}

fn validate_issuer_name(name: &str) -> Result<String, Problem> {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_plain && (1..=MAX_NAME).contains(&name.len()) {
        return Ok(name.to_owned());
    }
    let why = format!("{name:?} must be 1 to {MAX_NAME} lower-case letters, digits or hyphens");
    Err(problem("name", why))
}

fn validate_issuer_url(text: String) -> Result<String, Problem> {
    let url = check_url(&text).map_err(|why| problem("issuer", why))?;
    if url.query().or(url.fragment()).is_some() || url.path().contains("/.well-known/") {
        let why = "write the value of \"issuer\" in the provider's discovery document";
        return Err(problem("issuer", why));
    }
    word("issuer", text)
}

/// A file is refused, because it would suggest that the secret stays on this host.
fn check_public_client_secret(text: String) -> Result<String, Problem> {
    if text.starts_with("file:") || !Challenge::is_valid_value(&text) {
        let why = "write the secret itself, without spaces; agents give it to anyone who starts \
                   a login, so it must be that of a desktop or device client";
        return Err(problem("client_secret", why));
    }
    Ok(text)
}

fn validate_redirect_uri(text: String) -> Result<String, Problem> {
    match loopback_address(&text) {
        Some(_) => word("redirect_uri", text),
        None => Err(problem("redirect_uri", "write a URL such as http://127.0.0.1/callback")),
    }
}

fn parse_required_claims(table: Option<Table>) -> Result<RequiredClaims, Problem> {
    let exact = |value: &Value| match value {
        Value::String(text) if !text.is_empty() && !text.contains('*') => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Boolean(flag) => Some(flag.to_string()),
        _ => None,
    };
    let mut required = RequiredClaims::default();
    for (claim, value) in table.unwrap_or_default() {
        let listed = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
        let values: Option<Vec<String>> = listed.iter().map(exact).collect();
        let values = values.filter(|values| !values.is_empty()).ok_or_else(|| {
            let why = "write a value or a list of values, without wildcards, and quote the name \
                       of a claim that contains a dot";
            problem(&format!("require.{claim}"), why)
        })?;
        required.0.insert(claim, values);
    }
    Ok(required)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECIPES: &str = include_str!("../../../../docs/reference/identity-providers.md");
    const THREE_ISSUERS: &str = "
[oidc]
issuer = 'https://id.test'
client_id = 'cli'
[[oidc.people]]
name = 'partner'
issuer = 'https://partner.test'
client_id = 'guests'
[[oidc.workloads]]
name = 'ci'
issuer = 'https://id.test'
audience = 'jobs'
require = { owner = 7 }
";

    fn parse(text: &str) -> Result<(Option<IssuerConfig>, Vec<NamedIssuer>), Problem> {
        #[derive(Deserialize)]
        struct File {
            oidc: RawOidc,
        }
        toml::from_str::<File>(text).expect(text).oidc.check(Path::new("/etc"))
    }

    #[test]
    fn scopes_are_exact_only_on_request() {
        for (line, expected) in [("scopes = ['email']", false), ("exact_scopes = true", true)] {
            let text = THREE_ISSUERS.replace("'cli'", &format!("'cli'\n{line}"));
            let issuer = parse(&text).expect(line).0.expect("the issuer of [oidc]");
            assert_eq!(issuer.provider.exact_scopes, expected, "{line}");
        }
    }

    #[test]
    fn every_recipe_is_valid() {
        let blocks: Vec<&str> =
            RECIPES.split("```").filter_map(|it| it.strip_prefix("toml")).collect();
        assert_eq!(blocks.len(), 5);
        for block in blocks {
            match parse(block).expect(block) {
                (Some(people), _) => assert_eq!(people.kind, IssuerKind::People),
                (None, named) => assert_eq!(named[0].config.kind, IssuerKind::Workloads),
            }
        }
    }

    #[test]
    fn an_ambiguous_or_unrestricted_issuer_is_refused() {
        assert_eq!(parse(THREE_ISSUERS).expect("it is valid").1.len(), 2);
        for (from, to, expected) in [
            ("require = { owner = 7 }", "", "oidc.workloads[0].require: any user"),
            ("owner = 7", "aud = 'jobs'", "require: any user"),
            ("7", "'repo:*'", "require.owner: write a value"),
            ("7", "[]", "require.owner: write a value"),
            ("'ci'", "'partner'", "two issuers are named"),
            ("'partner'", "'ci:repo'", "oidc.people[0].name"),
            ("partner.test", "id.test", "twice for user sign-in"),
            ("'jobs'", "'cli'", "twice with the audience"),
            ("client_id = 'cli'", "", "oidc.client_id: it is missing"),
            ("'cli'", "'cli'\nclient_secret = 'file:s'", "oidc.client_secret: write the secret"),
            ("'cli'", "'cli'\nredirect_uri = 'http://0.0.0.0/'", "oidc.redirect_uri"),
            ("'cli'", "'cli'\nprompt = 'consent'", "oidc.prompt: it needs redirect_uri"),
            (
                "'guests'",
                "'guests'\nconsole_client_secret = 'file:s'",
                "requires console_client_id",
            ),
        ] {
            let (key, why) = parse(&THREE_ISSUERS.replace(from, to)).expect_err(expected);
            assert!(format!("{key}: {why}").contains(expected), "{expected}: {key}: {why}");
        }
    }
}
