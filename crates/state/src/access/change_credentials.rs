//! `ChangeCredentials`: revokes certificates, and takes tokens from their invitation to their end.

mod api_tokens;
mod reusable;
mod sign_ins;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_types::hash::Hash;
use holdfast_types::id::AgentId;
use holdfast_types::spec::SpecError;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::access::api_tokens::ApiToken;
use crate::access::credentials::{
    CredentialChange, Credentials, Invitation, JoinStep, JoinToken, ReusableToken, Revocation,
    canonical_serial,
};
use crate::access::expiry;
use crate::access::holder::holder_role;
use crate::cluster::membership::MembershipChange;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

/// Longest name of a certificate's holder, in bytes.
const LONGEST_HOLDER: usize = 200;
/// Largest difference between the time in a revocation by name and the group's time.
const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// Last end of a certificate that X.509 can express.
const LAST_END: Timestamp = Timestamp(253_402_300_799_000);

impl State {
    pub(crate) fn change_credentials(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &CredentialChange,
    ) -> Result<Reply, Rejection> {
        let reply = match change {
            CredentialChange::Revoke { certificates, if_revision } => {
                self.revoke(work, certificates, *if_revision)
            }
            CredentialChange::Invite(invitation) => self.invite(work, invitation),
            CredentialChange::Cancel { name } if name == ReusableToken::NAME => {
                let was_open = self.close_reusable(work, "cancelled");
                was_open.then_some(Reply::Done).ok_or_else(|| not_found("join token", name))
            }
            CredentialChange::Cancel { name } => match self.cancel_token(work, name, "cancelled") {
                true => Ok(Reply::Done),
                false => Err(not_found("join token", format!("{name:.80}"))),
            },
            CredentialChange::Claim { digest, claim } => self.claim_token(work, digest, *claim),
            CredentialChange::Finish { digest, problem } => self.finish_join(work, digest, problem),
            CredentialChange::OpenReusable { digest, voter, uses, lasting } => {
                self.open_reusable(work, *digest, (*voter, *uses, *lasting))
            }
            CredentialChange::Enroll { token, claim, invitation } => {
                self.enroll(work, (*token, *claim), invitation)
            }
            CredentialChange::CreateApiToken(new) => self.create_api_token(work, new),
            CredentialChange::RevokeApiToken { id, reason } => {
                self.revoke_api_token(work, *id, reason)
            }
            CredentialChange::RevokeSubject { subject, reason } => {
                self.revoke_subject(work, subject, reason)
            }
            CredentialChange::EndSession(session) => self.end_session(work, *session),
            CredentialChange::Observe { certificates, untrusted } => {
                if certificates.len().max(untrusted.len()) > Credentials::MOST_AT_ONCE {
                    return Err(invalid("certificates", "report at most 100 at once"));
                }
                let at = self.data.at;
                self.credentials().observe(certificates, untrusted, at);
                Ok(Reply::Done)
            }
        }?;
        self.find_credential_due();
        Ok(reply)
    }

    /// Forgets revocations and tokens that have ended.
    pub(crate) fn expire_credentials(&mut self, work: &mut ApplyContext<'_>) {
        let at = self.data.at;
        if self.data.credentials.due.is_none_or(|due| at < due) {
            return;
        }
        let credentials = self.credentials();
        credentials.revoked.retain(|_, revoked| at < revoked.forgotten_at());
        credentials.certificates.retain(|_, known| at < known.forgotten_at());
        credentials.expire_sign_ins(at);
        credentials.tokens.retain(|_, token| {
            if token.expires_at <= at {
                work.emit_as_group(None, told(token, JoinStep::Ended, "expired".into()));
            }
            at < token.expires_at
        });
        self.expire_reusable(work);
        self.expire_api_tokens(work);
        self.find_credential_due();
    }

    fn credentials(&mut self) -> &mut Credentials {
        Arc::make_mut(self.data.unindexed().credentials)
    }

    /// Schedules the next expiry, and has the alerts of credentials evaluated.
    pub(crate) fn find_credential_due(&mut self) {
        self.unchecked.credentials = true;
        let alerts = expiry::next_alert_change(&self.data);
        let credentials = self.credentials();
        let tokens = credentials.tokens.values().map(|token| token.expires_at);
        let tokens = tokens.chain(credentials.reusable.as_ref().map(|token| token.expires_at));
        let tokens = tokens.chain(credentials.api_tokens.values().map(|it| it.token.expires_at));
        let known = credentials.certificates.values().map(|one| one.forgotten_at());
        let revoked = credentials.revoked.values().map(Revocation::forgotten_at);
        let revoked = revoked.chain(credentials.next_sign_in_expiry());
        credentials.due = revoked.chain(tokens).chain(known).chain(alerts).min();
    }

    fn revoke(
        &mut self,
        work: &mut ApplyContext<'_>,
        certificates: &[Revocation],
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        if !(1..=Credentials::MOST_AT_ONCE).contains(&certificates.len()) {
            return Err(invalid("certificates", "name 1 to 100 at once"));
        }
        certificates.iter().try_for_each(|one| check_revocation(one, self.data.at))?;
        let known = &self.data.credentials;
        if let Some(expected) = if_revision.filter(|expected| *expected != known.revision) {
            let name = "the list of revoked certificates".into();
            return Err(Rejection::StaleRevision { name, expected, stored: known.revision });
        }
        let is_new = |one: &&Revocation| !known.revoked.contains_key(one.id());
        if known.revoked.len() + certificates.iter().filter(is_new).count()
            > Credentials::MOST_REVOKED
        {
            let limit = Credentials::MOST_REVOKED as u64;
            return Err(Rejection::LimitReached { what: "revoked certificates".into(), limit });
        }
        for one in certificates {
            self.store_revocation(work, one.clone());
        }
        self.credentials().remove_revoked_certificates();
        let revision = self.data.credentials.revision;
        Ok(Reply::Stored { revision, changed: revision == work.index })
    }

    /// Stores a revocation, unless a stored one covers as much.
    fn store_revocation(&mut self, work: &mut ApplyContext<'_>, mut one: Revocation) {
        let at = self.data.at;
        one.issued_before =
            one.issued_before.map(|time| time.clamp(at.before(CLOCK_SKEW), at + CLOCK_SKEW));
        let credentials = self.credentials();
        credentials.extend_to_renewed_certificates(&mut one, at);
        if let Some(known) = credentials.revoked.get(one.id()) {
            let adds_key = known.key.is_empty() && !one.key.is_empty();
            if known.until >= one.until && known.issued_before >= one.issued_before && !adds_key {
                return;
            }
            one.until = one.until.max(known.until);
            one.issued_before = one.issued_before.max(known.issued_before);
            if !adds_key {
                one.key.clone_from(&known.key);
            }
        }
        credentials.revision = work.index;
        credentials.revoked.insert(one.id().into(), one.clone());
        work.emit(None, Event::CertificateRevoked(one.clone()));
        let subject = one.holder.replacen(' ', ":", 1);
        let is_holders =
            |token: &ApiToken| !token.certificate.is_empty() && token.holder.subject() == subject;
        if one.issued_before.is_some() {
            self.revoke_api_tokens(
                work,
                is_holders,
                &format!("the certificates of {} were revoked", one.holder),
            );
        } else {
            let reason = format!("certificate {}, which created it, was revoked", one.serial);
            // A certificate that has left the inventory may have been an earlier copy.
            let known = self.data.credentials.certificates.values();
            let others = known.filter(|other| other.holder == one.holder && other.key != one.key);
            let others: Vec<String> = others.map(|other| other.serial.clone()).collect();
            let is_of_copy = |token: &ApiToken| {
                !one.key.is_empty() && is_holders(token) && !others.contains(&token.certificate)
            };
            self.revoke_api_tokens(
                work,
                |token| token.certificate == one.serial || is_of_copy(token),
                &reason,
            );
        }
        self.outdate_approvals_of(work, &one.holder);
    }

    fn invite(
        &mut self,
        work: &mut ApplyContext<'_>,
        invitation: &Invitation,
    ) -> Result<Reply, Rejection> {
        check_lifetime(invitation.lasting)?;
        if !(1..=Invitation::LARGEST_PARCEL).contains(&invitation.parcel.len()) {
            return Err(invalid("parcel", "it must have 1 to 8192 bytes"));
        }
        check_revocation(&revocation_of(invitation, "checked"), self.data.at)?;
        let (name, known) = (&invitation.member.name, &self.data.credentials);
        if known.token(&invitation.digest).is_some() {
            return Err(invalid("digest", "an open token has it; make a new secret"));
        }
        let others: Vec<&JoinToken> =
            known.tokens.values().filter(|token| token.invitation.member.name != *name).collect();
        if others.len() >= Credentials::MOST_TOKENS {
            let limit = Credentials::MOST_TOKENS as u64;
            return Err(Rejection::LimitReached { what: "open join tokens".into(), limit });
        }
        // Invited agents hold their ids and addresses like members.
        let mut then = self.data.membership.clone();
        for token in others {
            then.members.entry(token.id).or_insert_with(|| token.invitation.member.clone());
        }
        let id = AgentId(then.unused());
        let add = MembershipChange::Add { id, member: invitation.member.clone() };
        then.check(&add, (self.data.logic_version, false))?;

        self.cancel_token(work, name, "replaced by a new token");
        let expires_at = self.data.at + invitation.lasting;
        let token = JoinToken { id, invitation: invitation.clone(), expires_at, claim: None };
        let member = &invitation.member;
        let note = format!(
            "in {} at {}, certificate {}, until {expires_at}",
            member.region, member.peer_address, invitation.serial
        );
        work.emit(None, told(&token, JoinStep::Invited, note));
        self.credentials().tokens.insert(name.clone(), token);
        Ok(Reply::Stored { revision: id.0, changed: true })
    }

    /// Ends the token of an agent. Returns `false` if there is none.
    fn cancel_token(&mut self, work: &mut ApplyContext<'_>, name: &str, why: &str) -> bool {
        let Some(token) = self.credentials().tokens.remove(name) else { return false };
        work.emit(None, told(&token, JoinStep::Ended, why.into()));
        // Whoever claimed it has the certificate, and may be a thief.
        let has_room = self.data.credentials.revoked.len() < Credentials::MOST_REVOKED;
        if token.claim.is_some() && !self.has_joined(&token) && has_room {
            let reason = format!("its join token was {why}");
            self.store_revocation(work, revocation_of(&token.invitation, &reason));
        }
        true
    }

    fn claim_token(
        &mut self,
        work: &mut ApplyContext<'_>,
        digest: &Hash,
        claim: Hash,
    ) -> Result<Reply, Rejection> {
        let mut token = self.token(digest)?;
        let name = token.invitation.member.name.clone();
        match token.claim {
            Some(first) if first == claim => return Ok(Reply::Done),
            Some(_) => {
                return Err(Rejection::Membership {
                    problem: format!("another machine has used the token of agent {name}"),
                    next_step: format!(
                        "if it is not yours, see `holdfast cluster status`, and take the token back: holdfast \
                         cluster token --cancel --name {name}"
                    ),
                });
            }
            None => {}
        }
        token.claim = Some(claim);
        token.expires_at = self.data.at + JoinToken::TO_FINISH;
        work.emit(None, told(&token, JoinStep::Claimed, String::new()));
        self.credentials().tokens.insert(name, token);
        Ok(Reply::Done)
    }

    fn finish_join(
        &mut self,
        work: &mut ApplyContext<'_>,
        digest: &Hash,
        problem: &str,
    ) -> Result<Reply, Rejection> {
        let token = self.token(digest)?;
        let step = if self.has_joined(&token) { JoinStep::Joined } else { JoinStep::Ended };
        work.emit(None, told(&token, step, problem.chars().take(LONGEST_REASON).collect()));
        self.credentials().tokens.remove(&token.invitation.member.name);
        Ok(Reply::Done)
    }

    fn token(&self, digest: &Hash) -> Result<JoinToken, Rejection> {
        let token = self.data.credentials.token(digest).cloned();
        token.ok_or_else(|| not_found("join token", &digest.to_string()[..8]))
    }

    fn has_joined(&self, token: &JoinToken) -> bool {
        let member = self.data.membership.members.get(&token.id);
        member.is_some_and(|member| member.name == token.invitation.member.name)
    }
}

fn told(token: &JoinToken, step: JoinStep, note: String) -> Event {
    Event::JoinChanged { agent: token.id, name: token.invitation.member.name.clone(), step, note }
}

fn revocation_of(invitation: &Invitation, reason: &str) -> Revocation {
    Revocation {
        serial: invitation.serial.clone(),
        holder: format!("agent {:.80}", invitation.member.name),
        until: invitation.certificate_ends,
        reason: reason.into(),
        ..Revocation::default()
    }
}

fn check_lifetime(lasting: Duration) -> Result<(), Rejection> {
    if !(Duration::from_secs(1)..=Invitation::LONGEST).contains(&lasting) {
        return Err(invalid("lasting", "a token lasts 1s to 7d"));
    }
    Ok(())
}

fn check_revocation(one: &Revocation, now: Timestamp) -> Result<(), Rejection> {
    if !one.key.is_empty() && Hash::from_hex(&one.key).is_none_or(|key| key.to_string() != one.key)
    {
        return Err(invalid("key", "write 64 lower-case hexadecimal digits"));
    }
    if one.issued_before.is_some() {
        if !one.serial.is_empty() || holder_role(&one.holder).is_none() {
            return Err(invalid("holder", "name a holder such as `user ada`, and no serial"));
        }
    } else if canonical_serial(&one.serial).as_ref() != Some(&one.serial) {
        return Err(invalid(
            "serial",
            "write 1 to 64 hexadecimal digits, as `holdfast ca list` does",
        ));
    }
    if one.holder.len() > LONGEST_HOLDER {
        return Err(invalid("holder", "it is longer than 200 bytes"));
    }
    if one.reason.trim().is_empty() || one.reason.len() > LONGEST_REASON {
        return Err(invalid("reason", "it must have 1 to 500 bytes"));
    }
    if one.until > LAST_END || one.forgotten_at() <= now {
        return Err(invalid("until", "give the end of a certificate that has not ended"));
    }
    Ok(())
}

fn invalid(field: &str, problem: &str) -> Rejection {
    Rejection::InvalidSpec(SpecError { field: field.into(), problem: problem.into() })
}
