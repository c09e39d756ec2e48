//! Names the services whose checks have secrets that readers see in plain text.
//!
//! An agent without a sealing key stores and shows secrets so.

use holdfast_present::humanize;
use holdfast_seal::{hidden_in_path, is_sealed, secrets_of};
use holdfast_types::spec::{Check, Service};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding};

const CHECK: &str = "secrets";
/// The maximum number of names in a finding.
const MAX_NAMED: usize = 5;
const SEALING_ADVICE: &str = "give every agent a sealing key (holdfast secret new-key FILE), then apply the services again: \
    docs/guides/services.md#a-check-that-sends-a-secret";
const SECRET_PATH_ADVICE: &str =
    "send them as headers, such as Authorization, and apply the services again";

pub(super) async fn check(facts: &Facts) -> Vec<Finding> {
    match facts.services().await {
        Ok(services) => findings(services),
        Err(failure) if failure.is_denied() || facts.exceeds_service_limit() => {
            vec![Finding::from_read_failure(CHECK, &failure)]
        }
        Err(failure) => {
            let text = format!("the services cannot be listed: {}", failure.message());
            vec![Finding::warning(CHECK, text, "holdfast service list")]
        }
    }
}

fn findings(services: &[pb::ServiceEntry]) -> Vec<Finding> {
    let declared = services.iter().filter_map(|entry| entry.spec.clone());
    let readable: Vec<Service> =
        declared.filter_map(|spec| Service::from_proto(spec).ok()).collect();
    let finding = |is_exposed: fn(&Check) -> bool, what: &str, next: &str| {
        let exposed = readable.iter().filter(|service| service.checks.iter().any(is_exposed));
        let exposed: Vec<String> = exposed.map(|service| service.id.to_string()).collect();
        let text = format!(
            "users with read access can see {what}: {}",
            humanize::first(&exposed, MAX_NAMED)
        );
        (!exposed.is_empty()).then(|| Finding::warning(CHECK, text, next))
    };
    let found = [
        finding(shows_secret, "check secrets in plain text", SEALING_ADVICE),
        finding(has_secret_path, "what look like secrets in check paths", SECRET_PATH_ADVICE),
    ];
    let findings: Vec<Finding> = found.into_iter().flatten().collect();
    Finding::or_ok(findings, CHECK, "no check secret is readable in plain text")
}

fn shows_secret(check: &Check) -> bool {
    let mut secrets = secrets_of(check).into_iter();
    secrets.any(|(_, secret)| !std::str::from_utf8(&secret).is_ok_and(is_sealed))
}

fn has_secret_path(check: &Check) -> bool {
    check.kind.http_requests().iter().any(|http| hidden_in_path(&http.path, "").is_some())
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample::{SERVICE, service};

    use super::*;
    use crate::Level;

    fn entry(text: &str) -> pb::ServiceEntry {
        pb::ServiceEntry { spec: Some(service(text).to_proto()), ..pb::ServiceEntry::default() }
    }

    /// A service whose check sends this secret.
    fn with(name: &str, secret: &str) -> pb::ServiceEntry {
        let check = format!("type: http, headers: {{ Authorization: \"{secret}\" }} }}");
        let named = SERVICE.replace("name: shop }", &format!("name: {name} }}"));
        entry(&named.replace("type: tcp }", &check))
    }

    #[test]
    fn services_with_secrets_in_plain_text_are_named_with_the_next_step() {
        let sealed = with("well", "sealed:6fa6b3c1d2e4f508:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA");
        let found = findings(&[sealed.clone(), entry(SERVICE)]);
        assert_eq!((found.len(), found[0].level), (1, Level::Ok), "{found:?}");

        let found = findings(&[sealed, with("old", "hunter1"), with("new", "hunter2")]);
        assert_eq!((found.len(), found[0].level), (1, Level::Warning), "{found:?}");
        assert!(found[0].text.ends_with("in plain text: old, new"), "{found:?}");
        let next = found[0].next.as_deref().unwrap_or_default();
        assert!(next.contains("holdfast secret new-key"), "{next}");
    }

    #[test]
    fn a_service_with_a_secret_in_a_path_is_named_and_the_secret_is_not() {
        let check = "type: http, path: \"/up?token=hunter2\" }";
        let found = findings(&[entry(&SERVICE.replace("type: tcp }", check))]);
        assert_eq!((found.len(), found[0].level), (1, Level::Warning), "{found:?}");
        assert_eq!(
            found[0].text,
            "users with read access can see what look like secrets in check paths: shop"
        );
        assert!(found[0].next.as_ref().is_some_and(|next| next.contains("headers")), "{found:?}");
    }
}
