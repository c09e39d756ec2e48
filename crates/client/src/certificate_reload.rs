//! Reloads the client's certificate files while a command runs.
//!
//! `guard`, `endpoint heartbeat` and `ui` outlast certificates and authorities. A thread of its own
//! reads the files, so that no request waits for a disk. Files that cannot be used change nothing.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use holdfast_types::Timestamp;
use holdfast_wire::tls::{TlsError, TlsFiles, TlsMaterial};

/// Pause between two looks at the files.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time in which `ca renew` replaces the second half of a pair.
const OTHER_HALF: Duration = Duration::from_millis(200);

/// The newest usable certificate of some files.
#[derive(Debug)]
pub struct Following(Mutex<Arc<TlsMaterial>>);

impl Following {
    /// Reads the files now, and again until the result is dropped. Errors: what is wrong with them now.
    pub fn begin(files: TlsFiles, now: Timestamp) -> Result<Arc<Self>, TlsError> {
        let first = TlsMaterial::load(&files, now).or_else(|error| match error {
            TlsError::KeyMismatch { .. } => {
                std::thread::park_timeout(OTHER_HALF);
                TlsMaterial::load(&files, now)
            }
            other => Err(other),
        })?;
        let following = Arc::new(Self(Mutex::new(Arc::new(first))));
        let weak = Arc::downgrade(&following);
        // Without a thread the command goes on with what it has.
        let _ = std::thread::Builder::new().spawn(move || follow(&weak, &files));
        Ok(following)
    }

    /// What new connections are made with.
    pub fn material(&self) -> Arc<TlsMaterial> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn follow(following: &Weak<Following>, files: &TlsFiles) {
    loop {
        std::thread::park_timeout(LOOK_EVERY);
        let Some(following) = following.upgrade() else { return };
        if let Ok(new) = TlsMaterial::load(files, crate::now())
            && !new.is_same(&following.material())
        {
            *following.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
        }
    }
}
