//! Reports role bindings that grant too much or restrict nothing.

use std::collections::BTreeMap;

use holdfast_apply::{RedundantBinding, find_redundant_bindings};
use holdfast_ops::resource::{Resource, ResourceSpec, Role, RoleBinding};
use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding};

/// The maximum number of names in a finding.
const MAX_NAMED: usize = 5;
const GUIDE_PATH: &str = "docs/guides/access-control.md";

/// Checks the role bindings.
pub(super) async fn check(facts: &Facts) -> Vec<Finding> {
    match facts.all_resources().await {
        Ok(resources) => {
            [check_broad_access(resources), check_redundant_bindings(resources)].concat()
        }
        Err(failure) if failure.is_denied() => vec![Finding::from_read_failure("access", &failure)],
        // Older releases have no bindings.
        Err(_) => Vec::new(),
    }
}

/// Warns of the permissions that an upgrade has kept.
pub(super) async fn check_open_registration(
    facts: &Facts,
    cluster: &pb::GetClusterResponse,
) -> Option<Finding> {
    if !cluster.settings?.open_registration {
        return None;
    }
    let entries = facts.services().await.unwrap_or_default();
    let services: Vec<_> = entries.iter().filter_map(|entry| entry.spec.clone()).collect();
    Some(registration_warning(&services))
}

fn registration_warning(services: &[pb::Service]) -> Finding {
    let mut text =
        "registration is open: any workload with `report` on a service can change its endpoints' \
         addresses and receive its sealed secrets; before you close it, admit or bind the \
         workloads that register or send heartbeats (docs/guides/register-endpoints.md)"
            .to_owned();
    let affected = services.iter().filter(|service| lacks_admission_rules(service));
    let names: Vec<String> = affected.map(|service| service.id.clone()).collect();
    if !names.is_empty() {
        text.push_str("; otherwise these services may lose endpoints: ");
        text.push_str(&humanize::first(&names, MAX_NAMED));
    }
    Finding::warning("access", text, "holdfast settings set --open-registration false")
}

/// Returns `true` if a pool depends on heartbeats or registrations, and lists no workloads.
fn lacks_admission_rules(service: &pb::Service) -> bool {
    let is_heartbeat =
        |check: &pb::Check| matches!(check.kind, Some(pb::check::Kind::Heartbeat(_)));
    let has_heartbeats = service.checks.iter().any(is_heartbeat);
    service.pools.iter().any(|pool| {
        (has_heartbeats || !pool.registered.is_empty())
            && pool.admit.as_ref().is_none_or(|admit| admit.workloads.is_empty())
    })
}

fn check_broad_access(declared: &[Resource]) -> Vec<Finding> {
    let bindings = declared.iter().filter_map(|one| match &one.spec {
        ResourceSpec::Binding(binding) => Some((&one.name, binding)),
        _ => None,
    });
    let bindings: Vec<_> = bindings.collect();
    let is_for = |binding: &RoleBinding, all: &str| binding.subjects.iter().any(|one| one == all);
    let named_admin = bindings
        .iter()
        .any(|(_, binding)| binding.is_lasting_admin() && !is_for(binding, "user:*"));
    let mut findings = Vec::new();
    for (name, binding) in bindings {
        let role = binding.role.as_str();
        if is_for(binding, "workload:*") && matches!(role, Role::PROGRAM | Role::ADMIN) {
            let text = format!(
                "binding {name} lets every service account override and pause (the legacy default \
                 from before roles)"
            );
            findings.push(Finding::warning("access", text, GUIDE_PATH));
        }
        if named_admin && is_for(binding, "user:*") && role == Role::ADMIN {
            let text =
                format!("binding {name} makes everyone an admin, not just the named subjects");
            findings.push(Finding::warning(
                "access",
                text,
                format!("holdfast delete binding {name}"),
            ));
        }
    }
    findings
}

/// The bindings that do not limit their subjects, by the one that allows more.
fn check_redundant_bindings(declared: &[Resource]) -> Vec<Finding> {
    let mut by_broader_binding: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for RedundantBinding { binding, by, .. } in find_redundant_bindings(declared) {
        by_broader_binding.entry(by).or_default().push(binding);
    }
    let finding = |(by, names): (String, Vec<String>)| {
        let text = format!(
            "binding {by} grants the same subjects more than these bindings, which therefore \
             restrict nothing: {}",
            humanize::first(&names, MAX_NAMED)
        );
        Finding::warning("access", text, format!("narrow or delete binding {by}: {GUIDE_PATH}"))
    };
    by_broader_binding.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample;
    use holdfast_ops::resource::ResourceKind;
    use serde_json::json;

    use super::*;

    fn binding(name: &str, role: &str, subject: &str) -> Resource {
        let spec = json!({ "role": role, "subjects": [subject] });
        holdfast_client::reads::resource(&sample::entry(ResourceKind::Binding, name, spec))
            .expect("readable")
    }

    #[test]
    fn open_registration_is_reported_with_the_command_that_closes_it() {
        let service =
            |id: &str, pool| pb::Service { id: id.into(), pools: vec![pool], ..Default::default() };
        let registered = pb::Pool { registered: vec!["web-1".into()], ..Default::default() };
        let admit = Some(pb::PoolAdmission { workloads: vec!["web".into()], ..Default::default() });
        let kind = Some(pb::check::Kind::Heartbeat(pb::HeartbeatCheck::default()));
        let checks = vec![pb::Check { kind, ..Default::default() }];
        let finding = registration_warning(&[
            service("probed", pb::Pool::default()),
            service("listed", pb::Pool { admit, ..registered.clone() }),
            service("leased", registered),
            pb::Service { checks, ..service("batch", pb::Pool::default()) },
        ]);
        let named = ["probed", "listed", "leased", "batch"].map(|id| finding.text.contains(id));
        assert_eq!(named, [false, false, true, true], "{finding:?}");
        assert_eq!(
            finding.next.as_deref(),
            Some("holdfast settings set --open-registration false")
        );
    }

    #[test]
    fn wide_rights_are_named_once_they_are_not_needed() {
        let people = binding("people", "admin", "user:*");
        let new = [people.clone(), binding("programs", "deployer", "workload:*")];
        assert_eq!(check_broad_access(&new).len(), 0, "a new cluster");
        let old = [people.clone(), binding("programs", "program", "workload:*")];
        assert_eq!(check_broad_access(&old).len(), 1, "an older one");
        let named = [people, binding("admins", "admin", "user:anna")];
        let found = check_broad_access(&named);
        assert!(
            found.len() == 1 && found[0].text.contains("binding people"),
            "everybody is still an admin"
        );
    }

    #[test]
    fn a_binding_that_limits_nobody_is_named_with_the_one_that_allows_more() {
        let people = binding("people", "admin", "user:*");
        let ben = binding("ben", "operator", "user:ben");
        let all = [people, binding("ada", "viewer", "user:ada"), ben];
        let found = check_redundant_bindings(&all);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].text.starts_with("binding people grants"), "{found:?}");
        assert!(found[0].text.ends_with("restrict nothing: ada, ben"), "{found:?}");
        assert_eq!(check_redundant_bindings(&all[1..]), []);
    }
}
