//! Removes secrets from what goes into a support bundle.
//!
//! This removes more than is sealed, because a secret in a header with a harmless name is one too.

use std::convert::Infallible;

use holdfast_ops::resource::ResourceSpec;
use holdfast_seal::change_texts;
use holdfast_types::sealed::Sealed;
use serde_json::Value;

use super::responses;
use crate::failure::Failure;
use crate::manifest::{Manifest, to_json};
use crate::output::SECRET;

/// Returns a manifest without any value of a field that can hold a secret.
pub(super) fn manifest(mut manifest: Manifest) -> Result<Value, Failure> {
    match &mut manifest {
        Manifest::Service(service) => {
            let annotations = service.context.metadata.annotations.values_mut();
            annotations.for_each(|value| *value = SECRET.into());
            for check in &mut service.checks {
                let Ok(()) =
                    change_texts(check, true, |_, _| Ok::<_, Infallible>(Some(SECRET.into())));
                let requests = check.kind.http_requests_mut().into_iter();
                let clients = requests.flat_map(|request| request.oauth2.iter_mut());
                let params = clients.flat_map(|client| client.params.iter_mut());
                params.for_each(|(_, value)| *value = SECRET.into());
            }
        }
        Manifest::Resource(resource) => mask_resource_secrets(&mut resource.spec),
        // Its keys are stored apart from it.
        Manifest::Zone(_) => {}
    }
    to_json(&manifest).map(json).map_err(|error| Failure::error(error.to_string()))
}

/// Replaces the values of a resource that can be sealed.
pub(super) fn mask_resource_secrets(spec: &mut ResourceSpec) {
    let secrets = spec.secrets().into_iter().filter(|(_, it)| !it.is_empty());
    secrets.for_each(|(_, secret)| *secret = SECRET.into());
}

/// Applies [`text`] to every string, and removes responses, request bodies and the values of parameters.
pub(super) fn json(value: Value) -> Value {
    match value {
        Value::String(one) => Value::String(sanitize_message(&one)),
        Value::Array(list) => list.into_iter().map(json).collect(),
        Value::Object(mut fields) => {
            // Only the failure of a probe and an abstention have both.
            if fields.contains_key("kind") && fields.contains_key("detail") {
                fields.insert("detail".to_owned(), Value::from(SECRET));
            }
            fields.into_iter().map(field).collect()
        }
        other => other,
    }
}

/// Webhook bodies, URL suffixes and hook parameters are never sealed, but people put keys in them.
fn field((key, value): (String, Value)) -> (String, Value) {
    let value = match (key.as_str(), value) {
        ("body", Value::String(body)) if !body.is_empty() => Value::from(SECRET),
        ("parameters", Value::Object(all)) => {
            all.into_iter().map(|(name, _)| (name, Value::from(SECRET))).collect()
        }
        ("on_acknowledged" | "on_resolved", Value::Object(mut request)) => {
            request.entry("path").and_modify(|path| *path = Value::from(SECRET));
            json(Value::Object(request))
        }
        (_, other) => json(other),
    };
    (key, value)
}

/// Applies [`text`] to a message, and removes the response that it quotes.
pub(super) fn sanitize_message(message: &str) -> String {
    text(&responses::removed(message))
}

/// Applies [`sanitize_message`] to each line of a command's warnings and errors.
pub(super) fn lines(output: &str) -> String {
    output.split('\n').map(sanitize_message).collect::<Vec<_>>().join("\n")
}

/// Removes sealed values, the queries of paths, and all of a URL except its scheme and host.
pub(super) fn text(text: &str) -> String {
    let mut kept = String::new();
    for piece in text.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        kept.push_str(redacted(word).as_deref().unwrap_or(word));
        kept.push_str(&piece[word.len()..]);
    }
    kept
}

/// Returns the replacement of a word that can hold a secret.
fn redacted(word: &str) -> Option<String> {
    let sealed = word.split_once(Sealed::TEXT).filter(|(_, rest)| !rest.is_empty());
    if let Some((before, _)) = sealed {
        return Some(format!("{}{SECRET}", text(before)));
    }
    if let Some((before, _)) = word.split_once('?').filter(|(path, _)| path.contains('/'))
        && !before.contains("://")
    {
        return Some(format!("{before}?{SECRET}"));
    }
    let (scheme, rest) = word.split_once("://")?;
    let (authority, path) = rest.split_once(['/', '?', '#']).unwrap_or((rest, ""));
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    Some(match path {
        "" => format!("{scheme}://{host}"),
        _ => format!("{scheme}://{host}/{SECRET}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{Format, parse};

    #[test]
    fn urls_queries_and_sealed_values_are_removed_from_text() {
        for (written, expected) in [
            ("POST https://ann:pw@a.test:8/T0?k=v failed", "POST https://a.test:8/(secret) failed"),
            ("https://a.test?k=v\nhttps://a.test", "https://a.test/(secret)\nhttps://a.test"),
            ("GET /up?next=https://a.test&k=v", "GET /up?(secret)"),
            ("token=sealed:5f0c:Zm9y", "token=(secret)"),
            ("is it sealed: no?  eu/shop → up", "is it sealed: no?  eu/shop → up"),
        ] {
            assert_eq!(text(written), expected);
        }
    }

    #[test]
    fn bodies_and_parameters_are_removed_at_any_depth() {
        let spec = |value: &str| {
            serde_json::json!({
                "body": value,
                "on_resolved": { "body": value, "path": value },
                "on_acknowledged": { "path": value },
                "steps": [{ "parameters": { "password": value } }],
            })
        };
        assert_eq!(json(spec("hunter2")), spec(SECRET));
    }

    #[test]
    fn responses_are_removed_from_data_and_from_warnings() {
        let data = |detail: &str| {
            serde_json::json!({
                "reason": format!("e1 fails check web: assert content: {detail}"),
                "unjudged": [{ "why": { "kind": "dependency", "detail": detail } }],
                "findings": [{ "check": "dns", "detail": "no zone is served" }],
            })
        };
        assert_eq!(json(data("got hunter2")), data(SECRET));
        let warnings = lines("shop is down (assert content: got hunter2)\nnext\n");
        assert_eq!(warnings, "shop is down (assert content: (secret)\nnext\n");
    }

    /// The examples have every key of every kind, so this covers each field that can be sealed.
    #[test]
    fn no_secret_field_of_any_kind_survives() {
        const PLANTED: &str = "hunter2";
        let page = include_str!("../../../../../../docs/examples/manifests.md");
        let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("\n```").next());
        let files = crate::released::root().join("7adf2b14");
        let read = |block: &str| parse(&format!("{block}\n"), Format::Yaml, &files).expect("valid");
        let mut planted = 0;
        for mut document in blocks.flat_map(read) {
            match &mut document {
                Manifest::Service(service) => service.checks.iter_mut().for_each(|check| {
                    check.kind.visit_texts_mut(|_, _, field| field.set(PLANTED.into()));
                    let requests = check.kind.http_requests_mut().into_iter();
                    for client in requests.flat_map(|request| request.oauth2.iter_mut()) {
                        client.params.extend([("assertion".into(), PLANTED.into())]);
                    }
                }),
                Manifest::Resource(resource) => {
                    let secrets = resource.spec.secrets().into_iter();
                    secrets.for_each(|(_, secret)| *secret = PLANTED.into());
                }
                Manifest::Zone(_) => {}
            }
            let before = to_json(&document).expect("writable").to_string();
            planted += before.matches(PLANTED).count();
            let after = manifest(document).expect("writable").to_string();
            assert!(!after.contains(PLANTED), "{after}");
        }
        assert!(planted > 30, "{planted} secrets were planted");
    }
}
