//! The messages that confirm changes. A link holds only a random key, so it cannot claim a change.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How long a browser has to follow the redirect after a change.
const LIFETIME: Duration = Duration::from_secs(60);
/// Most receipts that are kept; the oldest is dropped first.
const MOST_KEPT: usize = 256;

#[derive(Default)]
pub(crate) struct Receipts(Mutex<VecDeque<Receipt>>);

struct Receipt {
    key: String,
    user: String,
    message: &'static str,
    issued_at: Instant,
}

impl Receipts {
    /// Records that a user has made a change, and returns the key of the receipt.
    pub(crate) fn issue(&self, user: &str, message: &'static str) -> String {
        let (key, user) = (uuid::Uuid::new_v4().to_string(), user.to_owned());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == MOST_KEPT {
            all.pop_front();
        }
        all.push_back(Receipt { key: key.clone(), user, message, issued_at: Instant::now() });
        key
    }

    /// Returns the message of a receipt once, and only to the user who made the change.
    pub(crate) fn take(&self, user: &str, key: &str) -> Option<&'static str> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let at = all.iter().position(|one| one.key == key && one.user == user)?;
        all.remove(at).filter(|one| one.issued_at.elapsed() < LIFETIME).map(|one| one.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_change_is_confirmed_once_to_its_user_and_only_at_the_time() {
        let receipts = Receipts::default();
        let (key, late) = (receipts.issue("ann", "Drained."), receipts.issue("ann", "Pinned."));
        for (user, key) in [("ann", "drain"), ("ann", ""), ("vic", key.as_str())] {
            assert_eq!(receipts.take(user, key), None, "{user} {key}");
        }
        assert_eq!(receipts.take("ann", &key), Some("Drained."));
        assert_eq!(receipts.take("ann", &key), None);
        tokio::time::advance(LIFETIME).await;
        assert_eq!(receipts.take("ann", &late), None);
    }
}
