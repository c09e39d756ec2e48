//! The fields of a link or a form, and links with such fields. Links are relative: all pages lie side by side.

use std::collections::BTreeMap;

use holdfast_ops::alert::{Matcher, Matchers};
use url::form_urlencoded::{Serializer, parse};

/// Fields by their names, without space around their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query(BTreeMap<String, String>);

impl Query {
    pub(crate) fn parse(text: &[u8]) -> Self {
        let fields = parse(text).map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        Self(fields.collect())
    }

    /// Returns the value of a field; an absent one is empty.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns the value of a field, or `default` for an empty one.
    pub(crate) fn or<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        Some(self.get(name)).filter(|value| !value.is_empty()).unwrap_or(default)
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.to_owned());
    }

    /// Returns a link to `page` with these fields, one of them changed.
    pub(crate) fn with(&self, page: &str, name: &str, value: &str) -> String {
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let kept = kept.filter(|one| ![name, "done", "embed", "v"].contains(&one.0));
        let fields: Vec<_> = kept.chain([(name, value)]).collect();
        link(page, &fields)
    }
}

/// Returns a link to a page with the fields that are not empty.
pub(crate) fn link(page: &str, fields: &[(&str, &str)]) -> String {
    let given = fields.iter().filter(|(_, value)| !value.is_empty());
    let query = Serializer::new(String::new()).extend_pairs(given).finish();
    if query.is_empty() { page.to_owned() } else { format!("{page}?{query}") }
}

/// Splits a field into matchers, at semicolons, commas and spaces between them.
pub(crate) fn split_matchers(text: &str) -> Vec<String> {
    let mut matchers = Vec::new();
    for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
        match part.parse::<Matchers>() {
            Ok(list) if part.contains(',') => matchers.extend(list.iter().map(ToString::to_string)),
            _ if is_space_separated_list(part) => {
                matchers.extend(part.split_whitespace().map(str::to_owned))
            }
            _ => matchers.push(part.to_owned()),
        }
    }
    matchers
}

fn is_space_separated_list(text: &str) -> bool {
    text.split_whitespace()
        .all(|word| word.matches('"').count().is_multiple_of(2) && word.parse::<Matcher>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_matchers_unless_it_is_part_of_a_value() {
        assert_eq!(split_matchers("service=shop; pool=eu;"), ["service=shop", "pool=eu"]);
        assert_eq!(split_matchers("service=shop pool=eu"), ["service=shop", "pool=eu"]);
        for list in ["service=shop, pool=eu", r#"service="shop", pool="eu""#] {
            assert_eq!(split_matchers(list), [r#"service="shop""#, r#"pool="eu""#]);
        }
        for single in [r#"note="a, b=c""#, "pool=~e{1,2}", "pool = eu", "note=a b", "invalid"] {
            assert_eq!(split_matchers(single), [single]);
        }
    }
}
