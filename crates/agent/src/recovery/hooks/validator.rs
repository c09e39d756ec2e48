//! Sends proposed changes to validating webhooks. These calls change nothing, so they need no claim.

use std::sync::Arc;

use async_trait::async_trait;
use holdfast_api::node::ChangeValidator;
use holdfast_notify::Courier;
use holdfast_ops::resource::{Hook, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_seal::SealingKeys;
use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use holdfast_types::ResourceName;
use holdfast_types::seam::Clock;
use serde_json::Value;
use uuid::Uuid;

use crate::access::secrets::unsealed;

pub(crate) struct WebhookValidator {
    pub(crate) cluster: String,
    pub(crate) keys: SealingKeys,
    pub(crate) courier: Courier,
    pub(crate) clock: Arc<dyn Clock>,
}

#[async_trait]
impl ChangeValidator for WebhookValidator {
    async fn validate(&self, name: &ResourceName, hook: &Hook, change: Value) -> CallResult {
        let key = ResourceKey { kind: ResourceKind::Hook, name: name.clone() };
        let sealed = ResourceSpec::Hook(hook.clone());
        let Ok(ResourceSpec::Hook(hook)) = unsealed(&key, &sealed, &self.keys) else {
            let why = "this agent cannot decrypt the secrets of the hook; check [secrets] keys";
            return CallResult::new(CallStatus::Failed, why);
        };
        let courier = self.courier.on_behalf_of("hook", name.as_str());
        let id = Uuid::new_v4().to_string();
        courier.call_validation_webhook(&hook, &self.cluster, id, change, self.clock.now()).await
    }
}
