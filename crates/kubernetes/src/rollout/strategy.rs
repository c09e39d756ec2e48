//! The two update strategies of a rollout. Under neither does Kubernetes restart a pod by itself.

use anyhow::{Context as _, Result};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

#[derive(Debug, Clone, Copy)]
pub(super) enum Strategy {
    /// A lost pod returns with the last template under which all agents were ready. The manifests
    /// declare this one; server-side apply cannot change a defaulted strategy to `OnDelete`.
    Hold,
    /// A deleted pod returns with the new template.
    OnDelete,
}

impl Strategy {
    /// Sets the strategy, and returns `true` if the StatefulSet had another.
    pub(super) async fn apply(self, sets: &Api<StatefulSet>, set: &StatefulSet) -> Result<bool> {
        let spec = set.spec.as_ref().context("the StatefulSet has no spec")?;
        let current = json!(spec.update_strategy);
        let wanted = match self {
            Self::Hold => {
                json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": spec.replicas } })
            }
            Self::OnDelete => json!({ "type": "OnDelete", "rollingUpdate": null }),
        };
        let fields = ["/type", "/rollingUpdate/partition"];
        if fields.iter().all(|field| current.pointer(field) == wanted.pointer(field)) {
            return Ok(false);
        }
        let change = json!({
            "metadata": { "resourceVersion": set.metadata.resource_version },
            "spec": { "updateStrategy": wanted },
        });
        // The change makes this process the owner of the fields, which would fail Helm's next
        // server-side apply with a conflict.
        let former_owners = json!({ "metadata": { "managedFields": set.metadata.managed_fields } });
        for patch in [change, former_owners] {
            sets.patch(&set.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
        }
        Ok(true)
    }
}
