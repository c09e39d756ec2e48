//! Finds and replaces `{{name}}` in PromQL queries, the arguments of commands, and transactions.

/// Returns the text with each `{{name}}` replaced. Errors: a name has no value.
pub(crate) fn fill(text: &str, values: &[(&str, &str)]) -> Result<String, String> {
    let filled = substitute(text.as_bytes(), |name, filled| {
        let Some((_, value)) = values.iter().find(|(known, _)| *known == name) else {
            let known: Vec<_> = values.iter().map(|(name, _)| format!("{{{{{name}}}}}")).collect();
            return Err(format!("{{{{{name}}}}} is not a placeholder; use {}", known.join(", ")));
        };
        filled.extend_from_slice(value.as_bytes());
        Ok(())
    })?;
    Ok(String::from_utf8_lossy(&filled).into_owned())
}

/// Copies a text, and lets `append` write the value of each `{{name}}` to the end of the copy.
///
/// Braces around anything but a name stay as they are. A value is never searched for placeholders.
pub(crate) fn substitute<E>(
    mut text: &[u8],
    mut append: impl FnMut(&str, &mut Vec<u8>) -> Result<(), E>,
) -> Result<Vec<u8>, E> {
    let mut filled = Vec::with_capacity(text.len());
    while let [byte, rest @ ..] = text {
        if let Some((name, after)) = reference(text) {
            append(name, &mut filled)?;
            text = after;
        } else {
            filled.push(*byte);
            text = rest;
        }
    }
    Ok(filled)
}

/// Returns `true` for `1` to `9`, which in a dialogue refer to the groups of a match.
pub(crate) fn is_group(name: &str) -> bool {
    matches!(name.as_bytes(), [b'1'..=b'9'])
}

/// Returns the name in the reference with which a text starts, and the text after it.
fn reference(text: &[u8]) -> Option<(&str, &[u8])> {
    let text = text.strip_prefix(b"{{")?.trim_ascii_start();
    let is_legal = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let (name, rest) = text.split_at(text.iter().take_while(is_legal).count());
    let name = str::from_utf8(name).ok().filter(|name| !name.is_empty() && !is_group(name))?;
    Some((name, rest.trim_ascii_start().strip_prefix(b"}}")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_are_replaced_and_only_once() {
        let values = [("a", "{{b}}"), ("b", "2")];
        for (text, want) in [
            ("x{{a}}:{{b}}", Ok("x{{b}}:2")),
            ("{{{b}}} {{.State}} {{", Ok("{2} {{.State}} {{")),
            ("é{{ b }} {{1}} {{- end}}", Ok("é2 {{1}} {{- end}}")),
            ("{{c}}", Err("{{c}} is not a placeholder; use {{a}}, {{b}}")),
        ] {
            assert_eq!(fill(text, &values), want.map(String::from).map_err(String::from));
        }
    }
}
