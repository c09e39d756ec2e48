//! The messages that confirm changes. A link holds a sealed receipt, so it cannot claim a change,
//! and any agent can show it.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::actions::Kind;
use crate::sealing::Sealer;

/// How long a browser has to follow the redirect after a change, in milliseconds.
const LIFETIME_MS: u64 = 60_000;
/// The most shown receipts that are remembered; the oldest is dropped first.
const MAX_SHOWN: usize = 256;

pub(crate) struct Receipts {
    sealer: Arc<Sealer>,
    shown: Mutex<VecDeque<String>>,
}

impl Receipts {
    pub(crate) fn new(sealer: Arc<Sealer>) -> Self {
        Self { sealer, shown: Mutex::default() }
    }

    /// Returns the receipt for a change that a user has made.
    pub(crate) fn issue(&self, user: &str, kind: Kind, now_ms: u64) -> String {
        self.sealer.seal(&sealing_context(user), &(kind.name(), now_ms + LIFETIME_MS))
    }

    /// Returns the message of a receipt once per agent, and only to the user who made the change.
    pub(crate) fn take(&self, user: &str, receipt: &str, now_ms: u64) -> Option<&'static str> {
        let (kind, expires_at_ms): (String, u64) =
            self.sealer.open(&sealing_context(user), receipt)?;
        let mut shown = self.shown.lock();
        if expires_at_ms <= now_ms || shown.iter().any(|earlier| earlier == receipt) {
            return None;
        }
        shown.truncate(MAX_SHOWN - 1);
        shown.push_front(receipt.to_owned());
        Kind::named(&kind).map(Kind::done_message)
    }
}

fn sealing_context(user: &str) -> String {
    format!("receipt {user}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_confirmed_once_to_its_user_and_only_at_the_time() {
        let agent = || Receipts::new(Arc::new(Sealer::new(|| vec![[1; 32]])));
        let receipt = agent().issue("ann", Kind::Drain, 0);
        let other = agent();
        for (user, text) in [("ann", "drain"), ("ann", ""), ("vic", receipt.as_str())] {
            assert_eq!(other.take(user, text, 0), None, "{user} {text}");
        }
        assert_eq!(other.take("ann", &receipt, LIFETIME_MS), None);
        assert_eq!(other.take("ann", &receipt, 0), Some("Drained."));
        assert_eq!(other.take("ann", &receipt, 0), None);
    }
}
