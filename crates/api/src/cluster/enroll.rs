//! Admits a host that has the reusable join token: signs its public key, and opens its one-time token.
//!
//! The certificate leaves this agent only after the log has accepted the name. The CA key is added
//! to the response here, so it is never part of a command or of the state.

use std::net::SocketAddr;

use holdfast_state::access::credentials::{CredentialChange, Credentials, Invitation, JoinToken};
use holdfast_state::cluster::membership::{Member, shared_address};
use holdfast_types::hash::Hash;
use holdfast_types::{AgentName, RegionName};
use holdfast_wire::ca::{AGENT_DAYS, Authority, CertificateRole, Subject};
use holdfast_wire::pb::internal::v1::{Enrollment, JoinGrant, JoinRefusal};
use holdfast_wire::tls::CertificateFacts;
use prost::Message as _;
use tokio::time::Instant;

use super::join::{JoinHandler, PATIENCE, later, unknown};

impl JoinHandler {
    pub(super) async fn admit(
        &self,
        token: Hash,
        claim: Hash,
        request: Enrollment,
    ) -> Result<JoinGrant, JoinRefusal> {
        // The same request from the same host finds its own token again, and uses up nothing.
        let digest = Hash::of(&[&token.0[..], &claim.0, &request.encode_to_vec()].concat());
        let known = self.context.latest().credentials.clone();
        let is_known = known.reusable(&token).is_some() || known.token(&digest).is_some();
        let share = if is_known { "*" } else { "?" };
        self.limiter.take(share, Instant::now()).map_err(|_| later("too many attempts"))?;
        let known = self.read().await?;
        let (pending, reusable) = (known.token(&digest), known.reusable(&token));
        if pending.is_none() && reusable.is_none() {
            return Err(unknown());
        }
        let facts = &self.context.deps.facts;
        let authority = facts
            .authority()
            .map_err(|why| later(&format!("this agent cannot sign certificates: {why}")))?;
        if let (None, Some(reusable)) = (pending, reusable) {
            let invitation = self.invitation(&authority, &request, digest, reusable.voter)?;
            let advice = reserved_address_advice(&known, &invitation.member).unwrap_or_default();
            self.propose(&request.name, CredentialChange::Enroll { token, claim, invitation })
                .await
                .map_err(|refusal| JoinRefusal {
                    next_step: refusal.next_step + &advice,
                    ..refusal
                })?;
        }
        let known = self.read().await?;
        let opened = known.token(&digest).ok_or_else(unknown)?;
        let mut grant = self.grant(opened);
        grant.backup = facts.local_backups();
        grant.notes.retain(|key| grant.backup.is_empty() || !key.starts_with("backup."));
        if opened.invitation.voter {
            grant.ca_key = authority.key_pem();
        }
        Ok(grant)
    }

    async fn read(&self) -> Result<std::sync::Arc<Credentials>, JoinRefusal> {
        let view = self.context.read(PATIENCE).await;
        Ok(view.map_err(|_| later("the agent has no quorum"))?.credentials.clone())
    }

    fn invitation(
        &self,
        authority: &Authority,
        request: &Enrollment,
        digest: Hash,
        may_vote: bool,
    ) -> Result<Invitation, JoinRefusal> {
        let name = AgentName::new(&request.name).map_err(invalid)?.to_string();
        let region = RegionName::new(&request.region).map_err(invalid)?.to_string();
        let peer: SocketAddr = request.peer_address.parse().map_err(invalid)?;
        let api: SocketAddr = request.api_address.parse().map_err(invalid)?;
        if peer.ip() != api.ip() || peer.ip().is_unspecified() || peer == api {
            return Err(invalid("an agent needs one IP address with two ports"));
        }
        let subject = Subject {
            role: CertificateRole::Agent,
            name: name.clone(),
            groups: Vec::new(),
            dns_names: Vec::new(),
            addresses: vec![peer.ip()],
        };
        let now = self.context.deps.clock.now();
        let pem = authority.certify(&subject, &request.public_key, now, AGENT_DAYS);
        let pem = pem.map_err(invalid)?;
        let certificate = CertificateFacts::all_in(pem.as_bytes(), "").map_err(invalid)?.remove(0);
        let (peer_address, api_address) = (peer.to_string(), api.to_string());
        Ok(Invitation {
            member: Member { name, region, peer_address, api_address, directory: 0 },
            voter: may_vote && request.voter,
            digest,
            parcel: pem.into_bytes(),
            serial: certificate.serial,
            certificate_ends: certificate.ends,
            lasting: JoinToken::TO_FINISH,
        })
    }
}

/// Says how to free an address of this host, if another host's unfinished join reserves it.
fn reserved_address_advice(known: &Credentials, host: &Member) -> Option<String> {
    let mut invited = known.tokens.values().map(|token| &token.invitation.member);
    let name =
        &invited.find(|it| it.name != host.name && shared_address([it, host]).is_some())?.name;
    Some(format!(
        "; if the join of {name} was abandoned: holdfast cluster token --cancel --name {name}"
    ))
}

fn invalid(why: impl std::fmt::Display) -> JoinRefusal {
    JoinRefusal {
        problem: format!("the cluster cannot issue a certificate for this host: {why}"),
        next_step: "check --name, --region and --address, and run the command again".into(),
        again: false,
    }
}
