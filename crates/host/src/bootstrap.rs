//! The files by which `holdfast init` lets its agent found a cluster exactly once.
//!
//! The permission is a file in the data directory, so a lost disk takes it along.

use std::path::Path;

/// The file in the data directory that permits founding. The agent deletes it afterwards.
pub const PERMIT_FILE: &str = "bootstrap";

/// Returns `true` if `holdfast init` created the configuration `text`, which is stored at `path`.
///
/// Existing files are marked only by a comment. Tools that rewrite TOML drop it, so the files
/// beside the configuration count too.
pub fn was_created_by_init(text: &str, path: &Path) -> bool {
    let is_beside = |name: &&str| path.with_file_name(name).exists();
    text.contains("# Created by `holdfast init`.")
        || ["join.token", "operator.pem", "tls/agent.pem"].iter().all(is_beside)
}
