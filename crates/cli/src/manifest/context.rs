//! `owner` and `depends_on` of a service.

use holdfast_core::ServiceId;
use holdfast_core::spec::{Dependency, ServiceContext, ServiceOwner};
use serde::{Deserialize, Serialize};

/// `owner`: the people who keep the service running.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct OwnerForm {
    #[serde(skip_serializing_if = "String::is_empty")]
    team: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    escalation: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    runbook: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    chat: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    steward: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    runbook_reviewed: String,
}

/// An element of `depends_on`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DependencyForm {
    service: ServiceId,
    #[serde(rename = "type", default)]
    kind: DependencyWord,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum DependencyWord {
    #[default]
    Hard,
    Soft,
}

/// The context that both keys declare.
pub(super) fn context(owner: Option<OwnerForm>, needed: Vec<DependencyForm>) -> ServiceContext {
    let OwnerForm { team, escalation, runbook, chat, steward, runbook_reviewed } =
        owner.unwrap_or_default();
    let need = |DependencyForm { service, kind }| Dependency {
        service,
        soft: kind == DependencyWord::Soft,
    };
    ServiceContext {
        owner: ServiceOwner { team, escalation, runbook, chat, steward, runbook_reviewed },
        depends_on: needed.into_iter().map(need).collect(),
        ..ServiceContext::default()
    }
}

/// The forms of a context; without an owner, there is no key for one.
pub(super) fn forms(context: &ServiceContext) -> (Option<OwnerForm>, Vec<DependencyForm>) {
    let owner = (context.owner != ServiceOwner::default()).then(|| {
        let ServiceOwner { team, escalation, runbook, chat, steward, runbook_reviewed } =
            context.owner.clone();
        OwnerForm { team, escalation, runbook, chat, steward, runbook_reviewed }
    });
    let need = |Dependency { service, soft }: &Dependency| DependencyForm {
        service: service.clone(),
        kind: if *soft { DependencyWord::Soft } else { DependencyWord::Hard },
    };
    (owner, context.depends_on.iter().map(need).collect())
}
