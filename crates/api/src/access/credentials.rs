//! CredentialService: revokes certificates, and manages join tokens and API tokens.

use std::time::Duration;

use holdfast_state::access::credentials::{
    CredentialChange, Invitation, JoinToken, ReusableToken, Revocation, canonical_serial,
};
use holdfast_state::access::revocation_list::RevocationList;
use holdfast_state::{Command, View};
use holdfast_types::hash::Hash;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::metadata::TRUSTED_CAS_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::credential_service_server::CredentialService;
use holdfast_wire::tls::{CertificateFacts, ServerTls};
use tonic::{Code, Request, Response, Status};

use super::{api_tokens, renewal};
use crate::server::caller::Call;
use crate::server::client_certificate::certificate_of;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

/// CredentialService.
#[derive(Debug)]
pub(crate) struct Handler(pub(crate) Context);

impl CredentialService for Handler {
    async fn get_credentials(
        &self,
        _: Request<pb::GetCredentialsRequest>,
    ) -> Result<Response<pb::GetCredentialsResponse>, Status> {
        let view = self.0.latest();
        let (known, index) = (&view.credentials, view.answers.index);
        let page = pb::GetCredentialsResponse {
            revoked: known.revoked.values().map(Revocation::to_proto).collect(),
            revision: known.revision,
            tokens: known.tokens.values().map(open).collect(),
            clients: self.0.tls.as_ref().map(ServerTls::clients).unwrap_or_default(),
            index,
            reusable: known.reusable.as_ref().map(ReusableToken::to_proto),
            certificates: known.certificates.values().map(|one| one.to_proto()).collect(),
        };
        Ok(at(index, page))
    }

    async fn revoke_certificates(
        &self,
        request: Request<pb::RevokeCertificatesRequest>,
    ) -> Result<Response<pb::RevokeCertificatesResponse>, Status> {
        let own = certificate_of(&request);
        let call = Call::of(request)?;
        let command = revocation(&call.body, own.as_ref(), &self.0.latest());
        let done = self.0.change(&call, &call.body.request_id, command).await?;
        let (index, (_, changed)) = (done.index, done.stored());
        Ok(at(index, pb::RevokeCertificatesResponse { index, changed }))
    }

    async fn create_join_token(
        &self,
        request: Request<pb::CreateJoinTokenRequest>,
    ) -> Result<Response<pb::CreateJoinTokenResponse>, Status> {
        let call = Call::of(request)?;
        let invitation = Invitation::from_proto(call.body.invitation.clone().unwrap_or_default());
        let command = invitation
            .map(|invitation| Command::ChangeCredentials(CredentialChange::Invite(invitation)))
            .map_err(|error| Refusal::field("invitation", error.to_string()));
        let done = self.0.change(&call, &call.body.request_id, command).await?;
        Ok(at(done.index, pb::CreateJoinTokenResponse { id: done.stored().0 }))
    }

    async fn cancel_join_token(
        &self,
        request: Request<pb::CancelJoinTokenRequest>,
    ) -> Result<Response<pb::CancelJoinTokenResponse>, Status> {
        let call = Call::of(request)?;
        let name = match call.body.name.as_str() {
            ReusableToken::NAME => Ok(call.body.name.clone()),
            name => crate::server::services::named::<holdfast_types::AgentName>("name", name)
                .map(|name| name.to_string()),
        };
        let command =
            name.map(|name| Command::ChangeCredentials(CredentialChange::Cancel { name }));
        let done = self.0.change(&call, &call.body.request_id, command).await?;
        Ok(at(done.index, pb::CancelJoinTokenResponse {}))
    }

    async fn create_reusable_token(
        &self,
        request: Request<pb::CreateReusableTokenRequest>,
    ) -> Result<Response<pb::CreateReusableTokenResponse>, Status> {
        let call = Call::of(request)?;
        let body = &call.body;
        let command = renewal::authority(&self.0).and_then(|_| {
            let digest = <[u8; 32]>::try_from(body.digest.as_slice());
            Ok(Command::ChangeCredentials(CredentialChange::OpenReusable {
                digest: Hash(
                    digest.map_err(|_| Refusal::field("digest", "it must have 32 bytes"))?,
                ),
                voter: body.voter,
                uses: body.uses,
                lasting: Duration::from_millis(body.lasting_ms),
            }))
        });
        let done = self.0.change(&call, &body.request_id, command).await?;
        Ok(at(done.index, pb::CreateReusableTokenResponse {}))
    }

    async fn create_api_token(
        &self,
        request: Request<pb::CreateApiTokenRequest>,
    ) -> Result<Response<pb::CreateApiTokenResponse>, Status> {
        api_tokens::create(&self.0, request).await
    }

    async fn list_api_tokens(
        &self,
        request: Request<pb::ListApiTokensRequest>,
    ) -> Result<Response<pb::ListApiTokensResponse>, Status> {
        api_tokens::list(&self.0, request)
    }

    async fn revoke_api_token(
        &self,
        request: Request<pb::RevokeApiTokenRequest>,
    ) -> Result<Response<pb::RevokeApiTokenResponse>, Status> {
        api_tokens::revoke(&self.0, request).await
    }

    async fn renew_certificate(
        &self,
        request: Request<pb::RenewCertificateRequest>,
    ) -> Result<Response<pb::RenewCertificateResponse>, Status> {
        let listed = request.metadata().get(TRUSTED_CAS_METADATA).and_then(|it| it.to_str().ok());
        let trusted: Vec<_> =
            listed.unwrap_or_default().split_terminator(',').map(str::to_owned).collect();
        let shown = certificate_of(&request);
        let call = Call::of(request)?;
        let shown = shown.filter(|_| !call.caller.has_token());
        if let (Some(tls), Some(shown)) = (&self.0.tls, &shown)
            && call.body.authorities_only
        {
            tls.record_trusted_cas(&shown.serial, &trusted);
        }
        let mut response = renewal::trusted_authorities(&self.0);
        if !call.body.authorities_only {
            response.certificate = renewal::renew(&self.0, shown, call.within).await?;
            tracing::info!(holder = %call.caller.actor.name, "signed a renewed certificate");
        }
        Ok(Response::new(response))
    }
}

fn open(token: &JoinToken) -> pb::OpenToken {
    pb::OpenToken {
        id: token.id.0,
        name: token.invitation.member.name.clone(),
        region: token.invitation.member.region.clone(),
        expires_at_ms: token.expires_at.0,
        claimed: token.claim.is_some(),
    }
}

/// The command of a request. Errors: a serial is none, or is the caller's `own` without leave.
fn revocation(
    body: &pb::RevokeCertificatesRequest,
    own: Option<&CertificateFacts>,
    view: &View,
) -> Result<Command, Refusal> {
    let read = |one: &pb::Revocation| -> Result<Revocation, Refusal> {
        let mut revocation = Revocation::from_proto(one.clone())?;
        if revocation.issued_before.is_none() {
            revocation.serial = canonical_serial(&one.serial)
                .ok_or_else(|| Refusal::field("serial", "write 1 to 64 hexadecimal digits"))?;
        }
        let mut stored = revocation.clone();
        view.credentials.extend_to_renewed_certificates(&mut stored, view.answers.at);
        let list: RevocationList = stored.rules().collect();
        // The cluster may move the time of a revocation by name.
        let is_hit =
            |own: &&CertificateFacts| list.covers(own.id()) || own.holder == revocation.id();
        if let Some(CertificateFacts { serial, .. }) = own.filter(is_hit)
            && !body.own
        {
            return Err(Refusal::new(
                Code::FailedPrecondition,
                "OWN_CERTIFICATE",
                format!(
                    "this request uses certificate {serial}, so revoking it would lock you out"
                ),
                "use a new certificate from `holdfast ca renew`, or confirm with --own",
            ));
        }
        Ok(revocation)
    };
    let certificates = body.certificates.iter().map(read).collect::<Result<_, _>>()?;
    let change = CredentialChange::Revoke { certificates, if_revision: body.if_revision };
    Ok(Command::ChangeCredentials(change))
}
