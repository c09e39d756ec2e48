//! The sessions of signed-in browsers, in memory and bounded.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use holdfast_state::Actor;
use holdfast_types::hash::Hash;
use tokio::time::Instant;

/// The most sessions of one agent.
const MAX_SESSIONS: usize = 2048;
/// The most sessions of one user, so that no one can displace the others.
const MAX_SESSIONS_PER_USER: usize = 16;

/// Sessions by the hash of their id, so that the time of a lookup reveals nothing about ids.
pub(super) struct Sessions {
    lifetime: Duration,
    open: Mutex<BTreeMap<Hash, Session>>,
}

/// A signed-in user.
pub(super) struct User {
    pub actor: Actor,
    /// What the ID token said about groups, which explains why no binding matches.
    pub groups_note: String,
}

struct Session {
    user: Arc<User>,
    expires: Instant,
}

impl Sessions {
    pub(super) fn new(lifetime: Duration) -> Self {
        Self { lifetime, open: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Hash, Session>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a session. At a limit, the oldest one ends.
    pub(super) fn start(&self, id: &str, actor: Actor, groups_note: String) {
        let (mut open, now) = (self.lock(), Instant::now());
        open.retain(|_, session| now < session.expires);
        let is_own = |session: &Session| session.user.actor.name == actor.name;
        let has_enough = open.values().filter(|it| is_own(it)).count() >= MAX_SESSIONS_PER_USER;
        if has_enough || open.len() >= MAX_SESSIONS {
            let candidates = open.iter().filter(|(_, session)| !has_enough || is_own(session));
            if let Some((&oldest, _)) = candidates.min_by_key(|(_, session)| session.expires) {
                open.remove(&oldest);
            }
        }
        let session =
            Session { user: Arc::new(User { actor, groups_note }), expires: now + self.lifetime };
        open.insert(Hash::of(id.as_bytes()), session);
    }

    /// Returns the user of a session that has not expired.
    pub(super) fn user(&self, id: &str) -> Option<Arc<User>> {
        let open = self.lock();
        let session = open.get(&Hash::of(id.as_bytes()))?;
        (Instant::now() < session.expires).then(|| session.user.clone())
    }

    pub(super) fn end(&self, id: &str) {
        self.lock().remove(&Hash::of(id.as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    async fn start(sessions: &Sessions, id: &str, name: &str) {
        sessions.start(id, Actor::single_sign_on(name, &[]), String::new());
        advance(Duration::from_millis(1)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn at_a_limit_the_oldest_session_ends_and_one_user_displaces_no_other() {
        let sessions = Sessions::new(HOUR);
        start(&sessions, "ann", "ann").await;
        for number in 0..MAX_SESSIONS {
            start(&sessions, &format!("bob {number}"), "bob").await;
        }
        assert_eq!(sessions.lock().len(), 1 + MAX_SESSIONS_PER_USER);
        assert!(sessions.user("ann").is_some() && sessions.user("bob 0").is_none());
        for number in MAX_SESSIONS_PER_USER..MAX_SESSIONS {
            start(&sessions, &number.to_string(), &number.to_string()).await;
        }
        assert_eq!(sessions.lock().len(), MAX_SESSIONS);
        assert!(sessions.user("ann").is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn using_a_session_does_not_extend_it() {
        let sessions = Sessions::new(HOUR);
        start(&sessions, "id", "ann").await;
        advance(HOUR / 2).await;
        assert_eq!(sessions.user("id").expect("it is open").actor.name, "oidc:ann");
        advance(HOUR / 2).await;
        assert!(sessions.user("id").is_none());
    }
}
