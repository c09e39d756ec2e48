//! Translates the API's names for the fields of a check into manifest keys.

use holdfast_types::spec::{BodyExpectation, Check, CheckKind, HttpCheck, Service, SpecError};

/// The API's name and the manifest's key of the fields whose key does not depend on their value.
const FIXED_KEYS: [(&str, &str); 4] = [
    ("expect_status", "expect.status"),
    ("expect_rcode", "expect.rcode"),
    ("expect_data", "expect.data"),
    ("expect_body.pointer", "expect.body_pointer.pointer"),
];

/// Returns the manifest's path for a field such as `checks[web].expect_body`, if it differs.
pub fn manifest_field_path(service: &Service, field: &str) -> Option<String> {
    for (parent, request) in service.checks.iter().flat_map(check_and_step_paths) {
        let body = request.and_then(body_key).map(|key| ("expect_body", key));
        for (name, key) in FIXED_KEYS.into_iter().chain(body) {
            if field == format!("{parent}.{name}") {
                return Some(format!("{parent}.{key}"));
            }
        }
    }
    None
}

/// Returns the error with its field named as in a manifest.
pub fn with_manifest_path(service: &Service, error: SpecError) -> SpecError {
    let field = manifest_field_path(service, &error.field).unwrap_or(error.field);
    SpecError { field, problem: error.problem }
}

/// Returns the path of a check, or those of its steps, each with its HTTP request if it has one.
fn check_and_step_paths(check: &Check) -> Vec<(String, Option<&HttpCheck>)> {
    let path = format!("checks[{}]", check.name);
    match &check.kind {
        CheckKind::Http(request) => vec![(path, Some(request))],
        CheckKind::Transaction(transaction) => transaction
            .all_steps()
            .map(|(list, step)| (format!("{path}.{list}[{}]", step.name), Some(&step.request)))
            .collect(),
        _ => vec![(path, None)],
    }
}

fn body_key(request: &HttpCheck) -> Option<&'static str> {
    Some(match request.expect_body.as_ref()? {
        BodyExpectation::Contains(_) => "expect.body_contains",
        BodyExpectation::Matches(_) => "expect.body_matches",
        BodyExpectation::Pointer { .. } => "expect.body_pointer",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{SERVICE, service};
    use crate::{Format, NoFiles, parse};

    #[test]
    fn api_fields_become_manifest_keys() {
        let steps = "type: transaction, steps: [{ name: a, type: http }, \
                     { name: b, type: http, expect: { body_contains: x } }]";
        for (keys, field, key) in [
            ("type: http, expect: { body_matches: x }", "expect_body", Some("expect.body_matches")),
            (steps, "steps[b].expect_body", Some("steps[b].expect.body_contains")),
            ("type: http", "expect_status", Some("expect.status")),
            ("type: http", "path", None),
        ] {
            let service = service(&SERVICE.replace("type: tcp", keys));
            let path = manifest_field_path(&service, &format!("checks[tcp].{field}"));
            assert_eq!(path, key.map(|key| format!("checks[tcp].{key}")));
        }
    }

    #[test]
    fn a_refused_manifest_names_its_own_key() {
        let keys = "type: http, expect: { body_pointer: { pointer: ready, equals: ok } }";
        let text = SERVICE.replace("type: tcp", keys);
        let error = parse(&text, Format::Yaml, &NoFiles).expect_err("no slash").to_string();
        assert!(error.contains("checks[tcp].expect.body_pointer.pointer"), "{error}");
    }
}
