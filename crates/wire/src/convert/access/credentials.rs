//! Revoked certificates and join tokens.

use std::sync::Arc;

use holdfast_state::access::api_tokens::StoredApiToken;
use holdfast_state::access::credentials::{
    CredentialChange, Credentials, Invitation, JoinStep, JoinToken, ReusableToken, Revocation,
};
use holdfast_state::access::inventory::KnownCertificate;
use holdfast_state::access::sign_ins::{ConsoleSession, SignOuts};
use holdfast_state::cluster::membership::Member;
use holdfast_types::{AgentId, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{
    Inline, List, MapEntries, MapValues, Millis, Raw, Required, entry, keyed, message, oneof,
    oneof_message,
};
use crate::convert::primitive::{enumeration, from_ms, hash, ms, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::change_credentials::Change;
use crate::pb::v1 as pb;

enumeration!(JoinStep, JoinStep { Invited, Claimed, Joined, Ended });

message!(Revocation => pb::Revocation {
    serial,
    holder,
    until as until_ms: Millis,
    reason,
    key,
    issued_before as issued_before_ms: Option<Millis>,
});

message!(KnownCertificate => pb::KnownCertificate {
    serial,
    key,
    holder,
    issued_at as issued_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
    root,
    ca,
    ca_expires_at as ca_expires_at_ms: Millis,
    first_used as first_used_ms: Millis,
    last_used as last_used_ms: Millis,
});

impl Convert for Invitation {
    type Proto = pb::Invitation;

    fn to_proto(&self) -> pb::Invitation {
        pb::Invitation {
            member: Some((AgentId(0), self.member.clone()).to_proto()),
            voter: self.voter,
            digest: self.digest.0.to_vec(),
            parcel: self.parcel.clone(),
            serial: self.serial.clone(),
            certificate_ends_at_ms: self.certificate_ends.0,
            lasting_ms: ms(self.lasting),
        }
    }

    fn from_proto(proto: pb::Invitation) -> Result<Self, DecodeError> {
        let (_, member) = required::<(AgentId, Member)>("member", proto.member)?;
        Ok(Self {
            member,
            voter: proto.voter,
            digest: hash("digest", &proto.digest)?,
            parcel: proto.parcel,
            serial: proto.serial,
            certificate_ends: Timestamp(proto.certificate_ends_at_ms),
            lasting: from_ms(proto.lasting_ms),
        })
    }
}

message!(JoinToken => internal::JoinToken {
    id: Raw,
    invitation: Required,
    expires_at as expires_at_ms: Millis,
    claim: Option<Raw>,
});

message!(ReusableToken => pb::ReusableToken {
    digest: Raw,
    voter,
    uses,
    created_at as created_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
});

message!(ConsoleSession => pb::ConsoleSession {
    started_at as started_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
});

message!(Credentials => internal::Credentials {
    revoked: MapValues,
    revision,
    tokens: MapValues,
    due as due_ms: Option<Millis>,
    api_tokens: MapValues,
    certificates: MapValues<Arc<Inline>>,
    reusable: Option<Inline>,
    revoked_subjects: MapEntries,
    sign_outs: MapEntries,
});

keyed!(Revocation => String, |revocation| revocation.id().to_owned());
keyed!(JoinToken => String, |token| token.invitation.member.name.clone());
keyed!(StoredApiToken => u64, |stored| stored.token.id);
keyed!(Arc<KnownCertificate> => String, |certificate| certificate.serial.clone());
entry!((String, Timestamp) => internal::RevokedSubject { subject => revoked_at_ms: Millis });

entry!((String, SignOuts) => internal::SignOuts {
    subject => {
        sessions as sessions_ms: Vec<Millis>,
        through as through_ms: Option<Millis>,
        until as until_ms: Millis,
    },
});

/// The credentials in a snapshot; absent while nothing was ever revoked and no token is open.
pub(crate) fn state(credentials: &Credentials) -> Option<internal::Credentials> {
    (*credentials != Credentials::default()).then(|| credentials.to_proto())
}

oneof_message!(CredentialChange => internal::ChangeCredentials { change }, "change");
oneof!(CredentialChange => Change {
    Revoke { certificates: List, if_revision } in internal::RevokeCertificates,
    Observe { certificates: List, untrusted } in internal::ObserveCertificates,
    Invite(invitation: Inline),
    CreateApiToken(token: Inline),
    RevokeApiToken { id, reason } in internal::RevokeApiToken,
    RevokeSubject { subject, reason } in internal::RevokeSubject,
    EndSession(session: Inline),
    Cancel { name },
    Claim { digest: Raw, claim: Raw } in internal::ClaimToken,
    Finish { digest: Raw, problem } in internal::FinishJoin,
    OpenReusable {
        digest: Raw,
        voter,
        uses,
        lasting as lasting_ms: Millis,
    } in internal::OpenReusableToken,
    Enroll { token: Raw, claim: Raw, invitation: Required } in internal::Enroll,
});
