//! Refuses, without a cluster, a check that `apply` would refuse because no endpoint can pass it.

use holdfast_manifest::key_names::with_manifest_path;
use holdfast_types::spec::{Check, Service};
use holdfast_types::stored::needed_for;
use holdfast_wire::wording::reworded;

use crate::failure::Failure;

/// The logic version since which no agent stores a check that it has not validated.
const ALWAYS_VALIDATED: u32 = 18;

/// Validates a check as the agents do before they store it.
///
/// A check that an earlier release could store is accepted, because `apply` accepts it too if the
/// cluster has it already.
pub(crate) fn validate_probe(service: &Service, check: &Check) -> Result<(), Failure> {
    if needed_for(check) < ALWAYS_VALIDATED {
        return Ok(());
    }
    let subjects: Vec<_> = service.endpoints().map(|(_, one)| check.subject(one)).collect();
    holdfast_probe::possible(check, &subjects).map_err(|error| {
        let error = with_manifest_path(service, error);
        Failure::error(format!("service {}: {}", service.id, reworded(&error.to_string())))
            .next("correct the manifest; nothing was sent")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample::{SERVICE, service};

    fn refusal(check: &str) -> Option<String> {
        let service = service(&SERVICE.replace("type: tcp", check));
        let failure = validate_probe(&service, &service.checks[0]).err()?;
        Some(failure.message().to_owned())
    }

    #[test]
    fn a_check_that_cannot_pass_is_refused() {
        let step = r#"{ name: a, type: http, path: "/{{typo}}" }"#;
        for (check, cause) in [
            ("type: http, method: HEAD, expect: { assertions: [body exists] }".into(), "no body"),
            (format!("type: transaction, steps: [{step}]"), "{{typo}} is not defined"),
            (
                format!("type: transaction, steps: [{{ name: b, type: http }}], cleanup: [{step}]"),
                "cleanup[a]",
            ),
            (
                r#"type: promql, effect: advisory, servers: ["http://a.test"], expr: "{{typo}}",
                    expect: { assertions: [value > 0] } }, { name: port, type: tcp"#
                    .into(),
                "typo",
            ),
        ] {
            let message = refusal(&check).expect(&check);
            assert!(message.starts_with("service shop: checks[tcp]."), "{message}");
            assert!(message.contains(cause), "{message}");
        }
    }

    #[test]
    fn an_invalid_pattern_is_refused_under_its_manifest_key() {
        let check =
            "type: transaction, steps: [{ name: a, type: http, expect: { body_matches: '(' } }]";
        let message = refusal(check).expect("an unclosed group");
        assert!(message.contains("checks[tcp].steps[a].expect.body_matches"), "{message}");
    }

    #[test]
    fn a_check_of_an_earlier_release_is_left_to_the_cluster() {
        assert_eq!(refusal("type: http, method: HEAD, expect: { body_contains: ok }"), None);
    }
}
