//! Errors of values in which a variable stayed text: they are told as a missing `--set`.

use holdfast_ops::resource::Resource;
use holdfast_types::spec::SpecError;

use super::{NOT_EXPANDED_MESSAGE, OPEN, current, keys_in};
use crate::{ErrorCause, Manifest, ManifestError, TextPosition, parse_errors, to_json};

/// The error of a manifest, in words about the variable that its value has.
pub(crate) fn explain_variable_error(error: ManifestError, text: &str) -> ManifestError {
    let key = unexpanded_key(&error, text).map(str::to_owned);
    attribute_to_variable(error, key)
}

/// Makes a variable the cause of an error, if there is one and it was left as text.
pub(crate) fn attribute_to_variable(
    mut error: ManifestError,
    key: Option<String>,
) -> ManifestError {
    let Some(key) = key.filter(|_| current(|variables| variables.are_text())) else { return error };
    if let ManifestError::Shape { message, cause, .. }
    | ManifestError::Impossible { error: SpecError { problem: message, .. }, cause, .. } =
        &mut error
    {
        *message = format!("{OPEN}{key}}} {NOT_EXPANDED_MESSAGE}");
        *cause = ErrorCause::Variable { key: Some(key) };
    }
    error
}

/// Returns the key of a variable in a field. Errors do not quote a value that may be secret.
pub(crate) fn key_in_field(resource: Resource, field: &str) -> Option<String> {
    let document = to_json(&Manifest::Resource(resource)).ok()?;
    let pointer = format!("/spec/{}", field.replace(['.', '['], "/").replace(']', ""));
    let value = document.pointer(&pointer)?.to_string();
    keys_in(&value).next().map(str::to_owned)
}

/// Returns the key of a variable in the rejected value.
///
/// Neither serde's errors nor the stored [`SpecError`] have a field for that value. They quote it,
/// so this looks for the user's `${KEY}` in them, whatever their wording.
fn unexpanded_key<'a>(error: &'a ManifestError, text: &'a str) -> Option<&'a str> {
    match error {
        ManifestError::Shape { place, message, cause: ErrorCause::WrongType } => {
            keys_in(message).next().or_else(|| key_at(text, *place))
        }
        ManifestError::Shape { message, .. } => keys_in(message).next(),
        ManifestError::Impossible { error, .. } => {
            keys_in(&error.problem).chain(keys_in(&error.field)).next()
        }
        _ => None,
    }
}

/// Returns the key of the variable in the value at a position.
fn key_at(text: &str, place: TextPosition) -> Option<&str> {
    let (_, behind) = parse_errors::value_at(text, place.0?)?;
    let value = match behind.chars().next() {
        Some(quote @ ('"' | '\'')) => behind[1..].split(quote).next(),
        _ => behind.split([',', ' ']).next(),
    };
    keys_in(value?).next()
}

#[cfg(test)]
mod tests {

    use crate::sample::{SERVICE, ZONE};
    use crate::{Format, NoFiles, parse};

    /// What is said of a text without `--set`, and the next step.
    fn refusal(text: &str) -> (String, String) {
        let error = parse(text, Format::Yaml, &NoFiles).expect_err(text);
        (error.to_string(), error.next_step())
    }

    fn receiver(spec: &str) -> String {
        format!(
            "apiVersion: holdfast/v1\nkind: Receiver\nmetadata: {{ name: chat }}\nspec: {{ {spec} }}\n"
        )
    }

    #[test]
    fn a_forgotten_value_is_told_in_place_of_what_is_wrong_with_the_text() {
        let zone =
            |record: &str| ZONE.replace("spec: {", &format!("spec: {{ records: [{record}],"));
        for text in [
            receiver("type: slack, url: \"${ENV}\""),
            receiver("type: pagerduty, routing_key: \"${ENV}\""),
            receiver("type: alertmanager, urls: [\"http://am.example\", \"${ENV}\"]"),
            receiver("type: webhook, url: \"https://example.test\", secrets: [\"${ENV}\"]"),
            SERVICE.replace("shop.example.test", "\"web.${ENV}.example.test\""),
            SERVICE.replace("name: shop }", "name: \"shop-${ENV}\" }"),
            SERVICE.replace("192.0.2.10:80", "${ENV}:80"),
            SERVICE.replace("name: eu,", "name: eu, weight: \"${ENV}\","),
            SERVICE.replace("type: tcp", "type: \"${ENV}\""),
            SERVICE.replace("type: tcp", "type: tcp, interval: \"${ENV}\""),
            SERVICE.replace("type: tcp", "type: http, path: \"${ENV}\""),
            zone("{ name: \"${ENV}\", type: A, data: 192.0.2.7 }"),
            zone("{ name: www, type: A, data: \"${ENV}\" }"),
            ZONE.replace("name: example.test", "name: \"${ENV}.test\""),
            ZONE.replace("[192.0.2.1]", "[\"${ENV}\"]"),
        ] {
            let (told, next) = refusal(&text);
            assert!(
                told.ends_with("${ENV} is not expanded without --set or --variables"),
                "{text}{told}"
            );
            assert!(
                next.starts_with(
                    "add --set ENV=VALUE, or write ${ENV:-DEFAULT} and use --variables"
                ),
                "{next}"
            );
        }
    }

    #[test]
    fn an_error_beside_a_variable_is_told_as_it_is() {
        let check = "type: http, path: \"/${P}\", rise: x";
        let (told, next) = refusal(&SERVICE.replace("type: tcp", check));
        assert!(told.contains("rise: expected a whole number"), "{told}");
        assert_eq!(next, "correct the manifest; nothing was sent");
        let (told, _) = refusal(&SERVICE.replace("type: tcp", "type: http, pathh: \"/${P}\""));
        assert!(told.contains("unknown field `pathh`"), "{told}");
        let webhook = "type: webhook, url: \"https://example.test/${P}\", secrets: [hunter2]";
        let (told, _) = refusal(&receiver(webhook));
        assert!(told.contains("secrets") && !told.contains("${P}"), "{told}");
        assert!(!told.contains("hunter2"), "{told}");
    }
}
