//! Refuses body templates that are not valid JSON. The core checks their placeholders.

use holdfast_ops::resource::{ContentType, Resource, ResourceSpec};
use holdfast_state::Rejection;
use holdfast_types::spec::SpecError;
use serde_json::Value;

use crate::server::refusal::Refusal;

/// Checks the templates of a webhook. Other resources pass.
pub(crate) fn check(resource: &Resource) -> Result<(), Refusal> {
    let ResourceSpec::Receiver(receiver) = &resource.spec else { return Ok(()) };
    if receiver.content_type.unwrap_or_default() != ContentType::Json {
        return Ok(());
    }
    for (field, body) in receiver.bodies() {
        if let Err(why) = serde_json::from_str::<Value>(body) {
            let problem = format!(
                "it is not JSON: {why}; put each placeholder inside a string, or set content_type"
            );
            return Err(Rejection::InvalidSpec(SpecError { field: field.into(), problem }).into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::ResourceKind;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_placeholder_in_json_stands_inside_a_string() {
        for (format, body, is_taken) in [
            ("json", r#"["{{.title}}"]"#, true),
            ("json", "[{{.title}}]", false),
            ("text", "[{{.title}}]", true),
        ] {
            let spec = json!({ "type": "webhook", "content_type": format, "body": body });
            let spec = ResourceSpec::read(ResourceKind::Receiver, spec).expect("it has these keys");
            let resource = Resource { name: "chat".parse().expect("a name"), spec };
            assert_eq!(check(&resource).is_ok(), is_taken, "{body}");
        }
    }
}
