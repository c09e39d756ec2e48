//! Gives the console's sessions their keys, and the cluster's sign-outs and revocations.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_api::LocalApi;
use holdfast_console::{Session, SessionBackend};
use holdfast_seal::{KEY_LENGTH, SealingKeys};
use holdfast_state::Actor;
use holdfast_types::Timestamp;
use holdfast_types::logic_version::SEVERAL_ISSUERS;
use holdfast_watch::WatchExt as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::credential_service_client::CredentialServiceClient;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::single_sign_on::SingleSignOn;

/// The cluster, as the console's sessions use it.
pub(crate) struct ConsoleSessions {
    pub(crate) single_sign_on: Arc<SingleSignOn>,
    pub(crate) api: LocalApi,
    pub(crate) sealing_keys: SealingKeys,
    pub(crate) cluster_id: String,
}

impl ConsoleSessions {
    /// Sessions stay local to one process until the cluster can record that they have ended.
    fn are_shared(&self) -> bool {
        self.single_sign_on.group.logic_version() >= SEVERAL_ISSUERS
    }

    /// Returns the keys with which all agents seal and open sessions.
    pub(crate) fn shared_encryption_keys(&self) -> Vec<[u8; KEY_LENGTH]> {
        if !self.are_shared() {
            return Vec::new();
        }
        self.sealing_keys.derive(&format!("holdfast console {}", self.cluster_id))
    }
}

impl SessionBackend for ConsoleSessions {
    fn now(&self) -> Timestamp {
        self.single_sign_on.group.time()
    }

    fn impersonation_metadata(&self, user: &Actor) -> Result<MetadataMap, String> {
        Ok(LocalApi::acting_as(&self.single_sign_on.actor(user)?))
    }

    fn groups_with_role_bindings(&self, user: &Actor) -> Vec<String> {
        self.single_sign_on.group.view().current().rights.with_bound_groups(user).groups
    }

    fn has_ended(&self, session: &Session) -> bool {
        let view = self.single_sign_on.group.view().current();
        view.credentials.is_session_ended(&session.user(), session.started_at)
    }

    fn end<'a>(&'a self, session: &'a Session) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async move {
            if !self.are_shared() {
                return Ok(());
            }
            let mut request = Request::new(pb::RevokeApiTokenRequest {
                request_id: uuid::Uuid::new_v4().to_string(),
                session: Some(pb::ConsoleSession {
                    started_at_ms: session.started_at.0,
                    expires_at_ms: session.expires_at.0,
                }),
                ..Default::default()
            });
            *request.metadata_mut() =
                self.impersonation_metadata(&session.user()).map_err(Status::unavailable)?;
            CredentialServiceClient::new(self.api.channel()).revoke_api_token(request).await?;
            Ok(())
        })
    }
}
