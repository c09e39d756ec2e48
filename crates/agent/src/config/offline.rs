//! `[offline]`: the keys whose orders this agent follows without a quorum.

use holdfast_wire::offline_key::OfflinePublicKey;
use serde::Deserialize;

use super::validation::{Problem, problem};

/// Most keys.
const MAX_OFFLINE_KEYS: usize = 16;

/// These keys as they are written.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawOffline {
    keys: Vec<String>,
}

impl RawOffline {
    pub(super) fn check(self) -> Result<Vec<OfflinePublicKey>, Problem> {
        if self.keys.len() > MAX_OFFLINE_KEYS {
            return Err(problem("offline.keys", format!("at most {MAX_OFFLINE_KEYS}")));
        }
        let key = |text: &String| {
            text.parse::<OfflinePublicKey>().map_err(|why| problem("offline.keys", why))
        };
        self.keys.iter().map(key).collect()
    }
}
