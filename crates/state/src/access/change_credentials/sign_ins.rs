//! Revokes all bearer credentials of a subject, and signs a user out of one console session.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::time::Duration;

use holdfast_failover::overrides::LONGEST_REASON;

use super::invalid;
use crate::State;
use crate::access::api_tokens::ApiToken;
use crate::access::sign_ins::{
    ConsoleSession, MAX_SUBJECTS, RETENTION, is_federated, normalize_subject,
};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

/// Maximum length of a subject in bytes, as in a binding.
const MAX_SUBJECT_BYTES: usize = 320;
/// Allowed difference between the group's time and the clock of an agent that serves the console.
const SESSION_SKEW: Duration = Duration::from_secs(300);

impl State {
    pub(super) fn revoke_subject(
        &mut self,
        work: &mut ApplyContext<'_>,
        subject: &str,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        check_subject_syntax(subject)?;
        if reason.len() > LONGEST_REASON {
            return Err(invalid("reason", "it must have at most 500 bytes"));
        }
        let actor = &work.entry.actor;
        if actor.token.is_some() || actor.subject() != subject {
            self.check_right(actor, &ApiToken::to_manage())?;
        }
        let key = normalize_subject(subject);
        if is_federated(subject) {
            check_entry_limit(&self.data.credentials.revoked_subjects, &key, "revoked subjects")?;
            let now = self.data.at;
            self.credentials().revoked_subjects.insert(key.clone(), now);
        }
        work.emit(None, Event::SubjectRevoked { subject: subject.into(), reason: reason.into() });
        let is_held = |token: &ApiToken| normalize_subject(&token.holder.subject()) == key;
        self.revoke_api_tokens(work, is_held, reason);
        Ok(Reply::Done)
    }

    pub(super) fn end_session(
        &mut self,
        work: &mut ApplyContext<'_>,
        session: ConsoleSession,
    ) -> Result<Reply, Rejection> {
        let actor = &work.entry.actor;
        let now = self.data.at;
        if !actor.is_single_sign_on() || !actor.is_human_user() {
            return Err(invalid("session", "only a user of single sign-on has console sessions"));
        }
        // Future start times could otherwise end sessions that do not exist yet.
        if session.started_at > now + SESSION_SKEW {
            return Err(invalid("session", "it starts in the future; check the agents' clocks"));
        }
        let subject = actor.subject();
        check_entry_limit(
            &self.data.credentials.sign_outs,
            &subject,
            "users with signed-out sessions",
        )?;
        let expires_at = session.expires_at.clamp(now, now + RETENTION) + SESSION_SKEW;
        let sign_outs = self.credentials().sign_outs.entry(subject.clone()).or_default();
        sign_outs.insert(ConsoleSession { expires_at, ..session });
        work.emit(None, Event::SessionEnded { subject });
        Ok(Reply::Done)
    }
}

fn check_subject_syntax(subject: &str) -> Result<(), Rejection> {
    let name = subject.strip_prefix("user:").or_else(|| subject.strip_prefix("workload:"));
    let is_illegal = |letter: char| letter == '*' || letter.is_control();
    let is_name =
        |name: &str| !name.is_empty() && !name.ends_with(':') && !name.contains(is_illegal);
    if subject.len() > MAX_SUBJECT_BYTES || !name.is_some_and(is_name) {
        return Err(invalid("holder", "write one user:NAME or workload:NAME of at most 320 bytes"));
    }
    Ok(())
}

fn check_entry_limit<T>(
    stored: &BTreeMap<String, T>,
    key: &str,
    what: &str,
) -> Result<(), Rejection> {
    if stored.len() >= MAX_SUBJECTS && !stored.contains_key(key) {
        return Err(Rejection::LimitReached { what: what.into(), limit: MAX_SUBJECTS as u64 });
    }
    Ok(())
}
