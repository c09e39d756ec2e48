//! Context files, which name the agents and the credentials for them.

use std::path::{Path, PathBuf};

use holdfast_host::{mistakes, saved};
use serde::Deserialize;

use crate::failure::Failure;

/// The context that `holdfast init` and `holdfast join` write, for users who have none of their own.
pub const SYSTEM_CONTEXT: &str = "/etc/holdfast/context.toml";

/// A context file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextFile {
    /// Members, `host:port`.
    #[serde(default)]
    pub endpoints: Vec<String>,
    /// Speak without TLS.
    #[serde(default)]
    pub plaintext: bool,
    /// The group that answers, as `--in` names it.
    #[serde(default, rename = "in")]
    pub group: Option<String>,
    /// Paths of the PEM files, relative to this file.
    #[serde(default)]
    pub tls: ContextTls,
}

/// The PEM files of a context.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextTls {
    /// The authorities to trust.
    pub ca: Option<PathBuf>,
    /// The certificate to show.
    pub cert: Option<PathBuf>,
    /// Its key.
    pub key: Option<PathBuf>,
}

impl ContextTls {
    /// Whether it names a client certificate or its key.
    pub fn has_certificate(&self) -> bool {
        self.cert.is_some() || self.key.is_some()
    }

    /// Takes the files that it does not name from `defaults`.
    #[must_use]
    pub fn or(self, defaults: Self) -> Self {
        Self {
            ca: self.ca.or(defaults.ca),
            cert: self.cert.or(defaults.cert),
            key: self.key.or(defaults.key),
        }
    }
}

impl ContextFile {
    /// Reads a context file; relative paths in it are relative to it. Errors: what is wrong, with line and column.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let text = saved::read(path).map_err(|error| {
            Failure::error(format!("cannot read the context file {}: {error}", path.display()))
                .next("pass --context FILE, or --endpoint HOST:PORT with --ca, --cert and --key")
        })?;
        let mut context: Self = toml::from_str(&text).map_err(|error| {
            Failure::error(format!("{}: {}", path.display(), mistakes::in_toml(&text, &error)))
                .next("a context has endpoints = [\"HOST:PORT\"] and [tls] with ca, cert and key")
        })?;
        let base = path.parent().unwrap_or(Path::new("."));
        for file in
            [&mut context.tls.ca, &mut context.tls.cert, &mut context.tls.key].into_iter().flatten()
        {
            *file = base.join(&*file);
        }
        Ok(context)
    }

    /// The context of this host's agent if it runs without TLS, as the package's trial agent does.
    pub fn for_trial_agent() -> Option<Self> {
        let path = Path::new(SYSTEM_CONTEXT).with_file_name("holdfast.toml");
        let config: toml::Table = std::fs::read_to_string(path).ok()?.parse().ok()?;
        let plaintext = config.get("tls")?.get("insecure_plaintext")?.as_bool()?;
        let endpoints = vec![config.get("listen")?.get("api")?.as_str()?.to_owned()];
        plaintext.then(|| Self { endpoints, plaintext, ..Self::default() })
    }
}

/// The user's context file if it exists, or else the host's.
pub fn default_path() -> Option<PathBuf> {
    let own = config_directory().map(|directory| directory.join("context.toml"));
    own.into_iter().chain([SYSTEM_CONTEXT.into()]).find(|path| path.exists())
}

/// `$XDG_CONFIG_HOME/holdfast`, else `~/.config/holdfast`.
pub fn config_directory() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")))?;
    Some(config.join("holdfast"))
}
