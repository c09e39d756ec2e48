//! Credentials for S3: from a file or from variables that the configuration names, and no others.

use std::collections::BTreeMap;
use std::path::PathBuf;

use rusty_s3::Credentials;

/// The ends of the names of the three values.
const PARTS: [&str; 3] = ["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"];

/// Where credentials are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CredentialSource {
    /// A file as AWS's tools write it, or with the lines `AWS_ACCESS_KEY_ID=…` and so on.
    File(PathBuf),
    /// Variables whose names begin with this word: `AWS` for `AWS_ACCESS_KEY_ID` and so on.
    Variables(String),
}

impl CredentialSource {
    /// Reads the credentials. Errors: what is missing, without any value.
    pub(super) fn read(&self) -> Result<Credentials, String> {
        match self {
            Self::File(path) => {
                let shown = path.display();
                let text = std::fs::read_to_string(path).map_err(|error| {
                    format!("cannot read {shown}: {error}; save it as UTF-8, for the agent's user")
                })?;
                in_text(&text).map_err(|why| format!("{shown} {why}"))
            }
            Self::Variables(word) => {
                let values = PARTS.map(|part| std::env::var(format!("{word}_{part}")).ok());
                complete(values).map_err(|part| {
                    format!("{word}_{part} is not set; set it in the environment of the agent")
                })
            }
        }
    }
}

/// Reads the profile `default` of a file, or its only one.
pub(super) fn in_text(text: &str) -> Result<Credentials, String> {
    let mut profiles: BTreeMap<&str, BTreeMap<String, &str>> = BTreeMap::new();
    let mut profile = "default";
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            profile = name.trim();
        } else if let Some((key, value)) = line.trim_start_matches("export ").split_once('=')
            && !line.starts_with(['#', ';'])
        {
            let value = value.trim().trim_matches(['"', '\'']);
            profiles.entry(profile).or_default().insert(key.trim().to_uppercase(), value);
        }
    }
    let values = match profiles.remove("default") {
        Some(values) => values,
        None if profiles.len() > 1 => {
            return Err("has several profiles; name one [default], or remove the others".into());
        }
        None => profiles.into_values().next().unwrap_or_default(),
    };
    let found = PARTS.map(|part| values.get(&format!("AWS_{part}")).map(|&text| text.to_owned()));
    complete(found).map_err(|part| {
        let key = format!("aws_{}", part.to_lowercase());
        format!("has no {key}; add the line `{key} = …`")
    })
}

/// Errors: the part that is missing.
fn complete(values: [Option<String>; 3]) -> Result<Credentials, &'static str> {
    let [key, secret, token] = values.map(|value| value.filter(|text| !text.is_empty()));
    let (key, secret) = (key.ok_or(PARTS[0])?, secret.ok_or(PARTS[1])?);
    Ok(match token {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    })
}
