//! The services that a resource can affect, and the namespace that therefore owns it.

use alloc::string::String;

use super::ResourceSpec;
use crate::alert::Matchers;

impl ResourceSpec {
    /// Returns the matchers that bound the effect of a resource.
    pub fn scope(&self) -> Option<&[String]> {
        Some(match self {
            Self::Silence(one) => &*one.matchers,
            Self::Maintenance(one) => &*one.matchers,
            Self::AlertRoute(one) => &*one.matchers,
            Self::Exclusion(one) => &*one.matchers,
            _ => return None,
        })
    }

    /// Returns the namespace that owns the resource: the only one whose services it selects.
    pub fn namespace(&self) -> Option<String> {
        match self {
            Self::Slo(slo) => Some(slo.service.namespace().into()),
            Self::Plan(plan) => {
                let first = plan.services.first()?.namespace();
                plan.services.iter().all(|id| id.namespace() == first).then(|| first.into())
            }
            _ => Matchers::required(self.scope()?, "namespace"),
        }
    }
}
