//! Matchers in declarations: texts such as `severity="critical"`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Deserializer};

use crate::alert::{Matcher, Matchers};
use crate::spec::{SpecError, spec_error};

/// Parses declared matchers. Errors: a text is no matcher, or there are too many.
pub(super) fn parsed(written: &[String]) -> Result<Matchers, SpecError> {
    let wrong = |problem: String| spec_error("matchers", problem);
    let mut all = Vec::new();
    for text in written {
        let found: Matchers = text.parse().map_err(wrong)?;
        if found.is_empty() {
            let problem = "an empty text is no matcher; write it like severity=\"critical\"";
            return Err(spec_error("matchers", problem));
        }
        all.extend(found.iter().cloned());
    }
    Matchers::new(all).map_err(wrong)
}

/// Checks that matchers compare only labels that the objects can have. Errors: another label.
pub(super) fn check_labels(
    matchers: &Matchers,
    (objects, known): (&str, &[&str]),
) -> Result<(), SpecError> {
    match matchers.iter().map(Matcher::name).find(|name| !known.contains(name)) {
        Some(odd) => {
            let known = known.join(", ");
            let problem = format!("{objects} have no label {odd:?}; they have {known}");
            Err(spec_error("matchers", problem))
        }
        None => Ok(()),
    }
}

/// Reads the matchers of a route.
///
/// A key without a value is an error, because it would mean every alert.
pub(super) fn of_route<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    given(
        deserializer,
        "`matchers` has no value; write which alerts take the route, or leave the key out for all \
         of them",
    )
}

/// Reads the matchers of a freeze or a waiver.
///
/// A key without a value is an error, because it would mean every service and zone.
pub(super) fn of_freeze<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    given(
        deserializer,
        "`matchers` has no value; write what is meant, or leave the key out for all services and \
         zones",
    )
}

/// Reads the matchers of a safety rule.
///
/// A key without a value is an error, because it would mean every service.
pub(super) fn of_safety_rule<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    given(
        deserializer,
        "`matchers` has no value; write what is meant, or leave the key out for all services",
    )
}

/// Reads a list that people wrote. Errors: the key has no value.
pub(super) fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
    missing: &str,
) -> Result<Vec<T>, D::Error> {
    if !deserializer.is_human_readable() {
        return Vec::deserialize(deserializer);
    }
    let matchers = Option::deserialize(deserializer)?;
    matchers.ok_or_else(|| serde::de::Error::custom(missing))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn one_text_may_hold_several_matchers() {
        for written in [&["severity=critical,team=db"][..], &["severity=critical", "{team=\"db\"}"]]
        {
            let written: Vec<String> = written.iter().map(ToString::to_string).collect();
            let parsed = parsed(&written).expect("they are right").to_string();
            assert_eq!(parsed, r#"{severity="critical",team="db"}"#);
        }
    }

    #[test]
    fn what_is_no_matcher_is_refused_with_its_reason() {
        for (written, reason) in [
            ("critical", "write it like severity=\"critical\""),
            ("", "write it like severity=\"critical\""),
            ("region=~\"(\"", "the pattern of label \"region\""),
        ] {
            let refused = parsed(&[written.to_string()]).expect_err(written);
            assert_eq!(refused.field, "matchers", "{written}");
            assert!(refused.problem.contains(reason), "{refused}");
        }
    }
}
