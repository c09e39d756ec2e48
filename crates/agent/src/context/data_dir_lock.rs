//! Detects when this process has released the data directory.
//!
//! redb (Raft log) and sled (audit chain) hold file locks until their last handle drops, possibly
//! in an in-flight request. Briefly acquiring the same locks proves that they were released. A
//! directory without these files counts as released.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use tokio::sync::oneshot;

/// The files that are locked while they are in use.
const LOCKED: [&str; 4] = ["raft/log.redb", "audit/db", "region/raft/log.redb", "region/audit/db"];

/// Waits until nobody uses the stores of this directory. Errors: a file cannot be looked at.
pub(crate) async fn released(data_dir: &Path) -> io::Result<()> {
    for file in LOCKED {
        unlocked(data_dir.join(file)).await?;
    }
    Ok(())
}

async fn unlocked(path: PathBuf) -> io::Result<()> {
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let (told, unlocked) = oneshot::channel();
    // A thread of its own: a runtime would wait for it at its end, and the lock may never be given.
    std::thread::Builder::new().name("released".to_owned()).spawn(move || {
        // Nobody listens any more where the wait has ended.
        let _ = told.send(file.lock());
    })?;
    unlocked.await.map_err(io::Error::other)?
}
