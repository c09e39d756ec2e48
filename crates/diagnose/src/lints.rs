//! Runs the manifest lints on stored services and resources.
//!
//! `apply` prints a warning once, and other API clients may never see it. The rules themselves are
//! in `holdfast_manifest::lints`, because admission needs them without a client.

use holdfast_client::failure::Failure;
use holdfast_client::reads::decode;
use holdfast_manifest::lints::{self, Floor};
use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_present::humanize;
use holdfast_types::Timestamp;
use holdfast_types::spec::{Service, Settings};
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding};

const CHECK: &str = "lints";

/// Returns a warning for each likely mistake.
pub async fn check(facts: &Facts, cluster: &pb::GetClusterResponse) -> Vec<Finding> {
    let warnings = lint_stored_resources(facts, cluster).await;
    warnings.unwrap_or_else(|failure| vec![Finding::from_read_failure(CHECK, &failure)])
}

/// Condenses the warnings into a note, which does not change the exit code of `doctor`.
pub(crate) fn summarize(findings: &[Finding]) -> Option<Finding> {
    let first = findings.first().filter(|finding| finding.is_problem())?;
    let count = humanize::count(findings.len(), "manifest warning");
    Some(Finding::note(CHECK, format!("{count}, starting with {}", first.text), first.next_step()))
}

async fn lint_stored_resources(
    facts: &Facts,
    cluster: &pb::GetClusterResponse,
) -> Result<Vec<Finding>, Failure> {
    let settings: Settings = decode("settings", cluster.settings)?;
    let services = facts.service_specs().await?;
    let resources = facts.all_resources().await?;
    Ok(lint(&services, resources, Floor::Set(settings.ttl_floor), facts.now))
}

fn lint(
    services: &[Service],
    resources: &[Resource],
    floor: Floor,
    now: Timestamp,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for service in services {
        for text in lints::of_service(service, floor, now) {
            findings.push(Finding::warning(
                CHECK,
                text,
                format!("holdfast edit service {}", service.id),
            ));
        }
    }
    // A silence may name an external alert, which no lint knows.
    for resource in
        resources.iter().filter(|resource| resource.spec.kind() != ResourceKind::Silence)
    {
        for text in lints::matcher_value_warnings(resource) {
            let next = format!("holdfast edit {} {}", resource.spec.kind().noun(), resource.name);
            findings.push(Finding::warning(CHECK, text, next));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample::{SERVICE, service};

    use super::*;

    #[test]
    fn a_stored_service_is_linted_without_failing_doctor() {
        let services = [service(SERVICE), service(&format!("{SERVICE}  tier: 0\n"))];
        let findings = lint(&services, &[], Floor::Usual, Timestamp(0));
        assert_eq!(findings.len(), 1, "{findings:?}");
        let summary = summarize(&findings).expect("one warning");
        assert!(summary.text.contains("owner.team"), "{summary}");
        assert_eq!(summary.next_step(), "holdfast edit service shop");
        assert!(!summary.is_problem());
        assert_eq!(summarize(&[]), None);
    }
}
