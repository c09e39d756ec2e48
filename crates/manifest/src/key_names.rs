//! Translates the API's names for the fields of a check into manifest keys.

use holdfast_types::spec::{BodyExpectation, CheckKind, HttpCheck, Service, SpecError};

/// Returns the manifest's path for a field such as `checks[web].expect_body`, if it differs.
pub fn manifest_field_path(service: &Service, field: &str) -> Option<String> {
    let (parent, name) = field.rsplit_once("].expect_")?;
    let parent = format!("{parent}]");
    let key = match name {
        "status" | "rcode" | "data" => name,
        "body.pointer" => "body_pointer.pointer",
        "body" => match find_http_check(service, &parent)?.expect_body.as_ref()? {
            BodyExpectation::Contains(_) => "body_contains",
            BodyExpectation::Matches(_) => "body_matches",
            BodyExpectation::Pointer { .. } => "body_pointer",
        },
        _ => return None,
    };
    Some(format!("{parent}.expect.{key}"))
}

/// Returns the error with its field named as in a manifest.
pub fn with_manifest_path(service: &Service, error: SpecError) -> SpecError {
    let field = manifest_field_path(service, &error.field).unwrap_or(error.field);
    SpecError { field, problem: error.problem }
}

/// Finds the HTTP check or transaction step at a path such as `checks[order].steps[login]`.
fn find_http_check<'a>(service: &'a Service, path: &str) -> Option<&'a HttpCheck> {
    for check in &service.checks {
        let prefix = format!("checks[{}]", check.name);
        let Some(rest) = path.strip_prefix(prefix.as_str()) else { continue };
        match &check.kind {
            CheckKind::Http(request) => return Some(request),
            CheckKind::Transaction(transaction) => {
                let (_, step) = transaction
                    .all_steps()
                    .find(|(list, step)| rest == format!(".{list}[{}]", step.name))?;
                return Some(&step.request);
            }
            _ => {}
        }
    }
    None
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
