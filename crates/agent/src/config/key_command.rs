//! `[secrets.command]`: the program that gets sealing keys from a key management service.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::hooks::HookCommand;
use super::validation::{Problem, problem};

/// A program that prints sealing keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyCommand {
    /// The program, with its arguments and variables.
    pub program: HookCommand,
    /// File of the key under which the agent keeps what the program printed last.
    pub cache_key: PathBuf,
}

/// These keys as they are written.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawKeyCommand {
    argv: Vec<String>,
    #[serde(default)]
    env: BTreeMap<String, String>,
    cache_key: String,
}

impl RawKeyCommand {
    pub(super) fn check(self, base: &Path) -> Result<KeyCommand, Problem> {
        let program = HookCommand { argv: self.argv, env: self.env };
        program.check("secrets.command.argv", "secrets.command.env")?;
        let path = self.cache_key.strip_prefix("file:").filter(|path| !path.is_empty());
        let why = "is not a file: write \"file:/path/to/cache.key\"";
        let path = path.ok_or_else(|| problem("secrets.command.cache_key", why))?;
        Ok(KeyCommand { program, cache_key: base.join(path) })
    }
}
