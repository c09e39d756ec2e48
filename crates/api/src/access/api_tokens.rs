//! The methods of CredentialService that create, list and revoke API tokens.

use std::time::Duration;

use holdfast_state::access::api_tokens::{ApiToken, NewApiToken, TokenScope};
use holdfast_state::access::credentials::CredentialChange;
use holdfast_state::access::sign_ins::ConsoleSession;
use holdfast_state::{ActorKind, Command};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::CertificateFacts;
use tonic::{Code, Request, Response, Status};

use crate::server::bearer::{INVALID_TOKEN, TokenSecret};
use crate::server::caller::{Call, Caller};
use crate::server::client_certificate::certificate_of;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

/// Longest lifetime of a token that acts as a user of single sign-on. The cluster does not learn
/// when the identity provider removes that user, or takes them out of a group.
const LONGEST_AFTER_SIGN_ON: Duration = Duration::from_hours(24);

pub(super) async fn create(
    context: &Context,
    request: Request<pb::CreateApiTokenRequest>,
) -> Result<Response<pb::CreateApiTokenResponse>, Status> {
    let certificate = certificate_of(&request);
    let call = Call::of(request)?;
    let certificate = certificate.filter(|_| !call.caller.has_token());
    let secret = TokenSecret::generate();
    let revoked_at = context.latest().credentials.subject_revocation_time(&call.caller.actor);
    let command = new_token(context, &call, certificate, &secret)
        .map(|new| Command::ChangeCredentials(CredentialChange::CreateApiToken(new)));
    let done = context.change(&call, &call.body.request_id, command).await?;
    let (id, view) = (done.stored().0, context.agreed(call.within).await?);
    // This agent may have admitted the caller before it applied their revocation.
    if view.credentials.subject_revocation_time(&call.caller.actor) != revoked_at {
        let problem = "your credentials were revoked during this request";
        let next_step = "run `holdfast login`";
        return Err(Refusal::new(Code::Unauthenticated, INVALID_TOKEN, problem, next_step).into());
    }
    // A repeated request gets the reply of the first one, whose secret was another.
    let stored = view.credentials.api_tokens.get(&id).filter(|it| it.digest == secret.digest());
    let stored = stored.ok_or_else(|| {
        Refusal::new(
            Code::AlreadyExists,
            "SECRET_ALREADY_ISSUED",
            format!("an earlier attempt created API token {id}, and its secret is not stored"),
            format!(
                "if you did not save the secret, run `holdfast token revoke {id}` and create \
                 another token"
            ),
        )
    })?;
    let (token, secret) = (Some(stored.token.to_proto()), secret.token(id));
    Ok(at(done.index, pb::CreateApiTokenResponse { token, secret }))
}

fn new_token(
    context: &Context,
    call: &Call<pb::CreateApiTokenRequest>,
    certificate: Option<CertificateFacts>,
    secret: &TokenSecret,
) -> Result<NewApiToken, Refusal> {
    let body = call.body.clone();
    let lasting = Duration::from_millis(body.lasting_ms);
    // A workload's token is independent of the administrator who creates it.
    let is_own = body.workload.is_empty();
    let certificate = certificate.filter(|_| is_own);
    if is_own {
        check_lifetime(context, &call.caller, certificate.as_ref(), lasting)?;
    }
    Ok(NewApiToken {
        name: body.name,
        workload: body.workload,
        scope: TokenScope::from_proto(pb::TokenScope { allow: body.allow, on: body.on })?,
        lasting,
        digest: secret.digest(),
        certificate: certificate.map(|facts| facts.serial).unwrap_or_default(),
    })
}

/// Errors: the token would keep its holder's access for longer than their credential vouches for it.
fn check_lifetime(
    context: &Context,
    caller: &Caller,
    certificate: Option<&CertificateFacts>,
    lasting: Duration,
) -> Result<(), Refusal> {
    let actor = &caller.actor;
    let now = context.deps.clock.now();
    let outlasts_id_token = caller.expires_at.is_some_and(|end| lasting > end.since(now));
    let problem = match certificate {
        Some(facts) if lasting > facts.ends.since(now) => {
            format!("the token would outlast your certificate, which expires at {}", facts.ends)
        }
        _ if actor.kind == ActorKind::Workload && outlasts_id_token => {
            "the token would outlast the workload's ID token".to_owned()
        }
        _ if actor.is_single_sign_on() && lasting > LONGEST_AFTER_SIGN_ON => {
            "a token of a single sign-on user must expire within 24h".to_owned()
        }
        _ => return Ok(()),
    };
    let next_step = "choose an earlier expiry, or have an admin create a token with --workload";
    Err(Refusal::field("lasting_ms", problem).instead(next_step.to_owned()))
}

pub(super) fn list(
    context: &Context,
    request: Request<pb::ListApiTokensRequest>,
) -> Result<Response<pb::ListApiTokensResponse>, Status> {
    let actor = Call::of(request)?.caller.actor;
    let global = context.heir.as_ref().map_or(&context.deps.agreement, |heir| &heir.global);
    let view = global.view().current();
    let now = global.time();
    let all = ApiToken::may_list_all(&view.rights, &actor);
    let tokens = view.credentials.api_tokens.values().map(|stored| &stored.token);
    let tokens = tokens.filter(|token| {
        now < token.expires_at && (all || view.rights.is_token_owner(&actor, token))
    });
    let (tokens, index) = (tokens.map(ApiToken::to_proto).collect(), view.answers.index);
    Ok(at(index, pb::ListApiTokensResponse { tokens, index }))
}

pub(super) async fn revoke(
    context: &Context,
    request: Request<pb::RevokeApiTokenRequest>,
) -> Result<Response<pb::RevokeApiTokenResponse>, Status> {
    let call = Call::of(request)?;
    let command = revocation(&call.body).map(Command::ChangeCredentials);
    let index = context.change(&call, &call.body.request_id, command).await?.index;
    Ok(at(index, pb::RevokeApiTokenResponse { index }))
}

fn revocation(body: &pb::RevokeApiTokenRequest) -> Result<CredentialChange, Refusal> {
    let reason = body.reason.clone();
    match (body.id, body.holder.as_str(), body.session) {
        (id, "", None) => Ok(CredentialChange::RevokeApiToken { id, reason }),
        (0, subject, None) => {
            Ok(CredentialChange::RevokeSubject { subject: subject.to_owned(), reason })
        }
        (0, "", Some(session)) => {
            Ok(CredentialChange::EndSession(ConsoleSession::from_proto(session)?))
        }
        _ => Err(Refusal::field("holder", "set only one of id, holder and session")),
    }
}
