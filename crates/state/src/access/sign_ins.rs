//! Revoked ID tokens and console sessions.
//!
//! Both are self-contained, so the cluster has no list of the valid ones. It stores the time at
//! which a subject was revoked, and the sessions that were signed out. Every agent checks its own
//! copy, which needs no quorum.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::access::credentials::Credentials;
use crate::log::command::Actor;

/// How long a revocation is stored. ID tokens and sessions must not last longer.
pub const RETENTION: Duration = Duration::from_secs(90 * 86_400);
/// Maximum number of revoked subjects, and of users with signed-out sessions.
pub const MAX_SUBJECTS: usize = 4096;
/// Maximum number of signed-out sessions that are stored individually for one user.
pub const MAX_SIGN_OUTS: usize = 16;

/// A console session. Its user and its start identify it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsoleSession {
    /// Time of the sign-in.
    pub started_at: Timestamp,
    /// Time at which the session expires.
    pub expires_at: Timestamp,
}

/// The sessions that one user has signed out of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOuts {
    /// Start times of the latest sessions, in ascending order.
    pub sessions: Vec<Timestamp>,
    /// Every session that started at or before this time has ended.
    pub through: Option<Timestamp>,
    /// Time at which the last of these sessions expires.
    pub until: Timestamp,
}

impl SignOuts {
    /// Adds a session. Above the limit, the oldest one and all before it count as signed out.
    pub(super) fn insert(&mut self, session: ConsoleSession) {
        self.until = self.until.max(session.expires_at);
        if let Err(position) = self.sessions.binary_search(&session.started_at) {
            self.sessions.insert(position, session.started_at);
        }
        if self.sessions.len() > MAX_SIGN_OUTS {
            let oldest = self.sessions.remove(0);
            self.through = self.through.max(Some(oldest));
        }
    }

    fn contains(&self, started_at: Timestamp) -> bool {
        Some(started_at) <= self.through || self.sessions.contains(&started_at)
    }
}

/// Returns `true` if a subject, such as `user:oidc:ann`, comes from an identity provider.
pub fn is_federated(subject: &str) -> bool {
    subject.split_once(':').is_some_and(|(_, name)| Actor::issuer_prefix(name).is_some())
}

/// Returns the form in which revocations compare a subject. Providers vary the case of addresses.
pub fn normalize_subject(subject: &str) -> String {
    if is_federated(subject) { subject.to_ascii_lowercase() } else { subject.into() }
}

impl Credentials {
    /// Returns the time at which an actor's ID tokens and sessions were last revoked.
    pub fn subject_revocation_time(&self, actor: &Actor) -> Option<Timestamp> {
        self.revoked_subjects.get(&normalize_subject(&actor.subject())).copied()
    }

    /// Returns `true` if the actor's ID token that was issued at this time is revoked.
    pub fn is_subject_revoked(&self, actor: &Actor, issued_at: Timestamp) -> bool {
        self.subject_revocation_time(actor).is_some_and(|revoked_at| issued_at <= revoked_at)
    }

    /// Returns `true` if the actor's session that started at this time is revoked or signed out.
    pub fn is_session_ended(&self, actor: &Actor, started_at: Timestamp) -> bool {
        let sign_outs = self.sign_outs.get(&actor.subject());
        self.is_subject_revoked(actor, started_at)
            || sign_outs.is_some_and(|ended| ended.contains(started_at))
    }

    pub(super) fn expire_sign_ins(&mut self, now: Timestamp) {
        self.revoked_subjects.retain(|_, revoked_at| now < *revoked_at + RETENTION);
        self.sign_outs.retain(|_, ended| now < ended.until);
    }

    pub(super) fn next_sign_in_expiry(&self) -> Option<Timestamp> {
        let revocations = self.revoked_subjects.values().map(|revoked_at| *revoked_at + RETENTION);
        revocations.chain(self.sign_outs.values().map(|ended| ended.until)).min()
    }
}
