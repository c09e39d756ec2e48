//! The source commit of the running binary.
//!
//! The binary sets it at startup. A constant here would recompile every dependent crate for each commit.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Records the commit. Later calls have no effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// Returns the abbreviated commit, or `unknown`.
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}
