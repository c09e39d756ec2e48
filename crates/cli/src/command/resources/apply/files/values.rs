//! `--set` and `--variables`: what the variables in manifests stand for, and which mistakes with them are told.

use std::collections::BTreeSet;

use holdfast_host::variables::key_and_value;
use serde_json::Value;

use super::name_of;
use crate::failure::Failure;
use crate::humanize;
use crate::manifest::{self, Manifest};

/// Fields that a warning names.
const MAX_NAMED: usize = 8;

/// Values for manifests that serve several environments.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Values {
    /// Value for `${KEY}` in the manifests; repeatable.
    ///
    /// `${KEY:-DEFAULT}` has a default, and `$${` is a literal `${`. Without `--set` and `--variables`, `${` is literal
    /// as well.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value, requires = "file")]
    set: Vec<(String, String)>,
    /// Use the defaults of variables such as `${KEY:-DEFAULT}`, even without `--set`.
    #[arg(long, requires = "file")]
    variables: bool,
}

impl Values {
    /// The values by their keys; `None` where `${KEY}` is text.
    pub(super) fn given(&self) -> Option<&[(String, String)]> {
        (self.variables || !self.set.is_empty()).then_some(self.set.as_slice())
    }

    /// Warns of variables that stay text; `keys` are those that the documents have. Errors: `--set` gives another key.
    pub(super) fn judge(
        &self,
        keys: &BTreeSet<String>,
        documents: &[Manifest],
    ) -> Result<Option<String>, Failure> {
        let Some(set) = self.given() else {
            return Ok(if keys.is_empty() { None } else { unfilled(documents) });
        };
        let given = set.iter().map(|(key, _)| key.as_str());
        let unknown: Vec<&str> = given.filter(|key| !keys.contains(*key)).collect();
        if unknown.is_empty() {
            return Ok(None);
        }
        let known: Vec<&str> = keys.iter().map(String::as_str).collect();
        let known = match known.is_empty() {
            true => "they have no variables".to_owned(),
            false => format!("they have {}", known.join(", ")),
        };
        let unknown = unknown.join(", ");
        let message = format!("--set defines {unknown}, which the manifests do not use; {known}");
        Err(Failure::usage(message).next("correct the key, or omit it; nothing was sent"))
    }
}

/// Names the fields whose variables stay text, and says how to fill them.
fn unfilled(documents: &[Manifest]) -> Option<String> {
    let mut places = Vec::new();
    let mut first = None;
    for document in documents {
        let (kind, name) = name_of(document);
        let mut found = Vec::new();
        look_for_variables("", &manifest::spec_of(document).unwrap_or_default(), &mut found);
        for (field, key) in found {
            places.push(format!("${{{key}}} in {field} of {kind} {name}"));
            first.get_or_insert(key);
        }
    }
    let key = first?;
    Some(format!(
        "without --set, these variables are not substituted: {}; {}",
        humanize::first(&places, MAX_NAMED),
        manifest::unset_variable_advice(Some(&key))
    ))
}

/// Adds the fields below a value whose texts have a variable, each with the first key.
fn look_for_variables(field: &str, value: &Value, found: &mut Vec<(String, String)>) {
    match value {
        Value::String(text) => {
            let key = manifest::keys_in(text).next();
            found.extend(key.map(|key| (field.to_owned(), key.to_owned())));
        }
        Value::Array(list) => {
            for (place, one) in list.iter().enumerate() {
                let name = one.get("name").and_then(Value::as_str);
                let name = name.map_or_else(|| place.to_string(), str::to_owned);
                look_for_variables(&format!("{field}[{name}]"), one, found);
            }
        }
        Value::Object(keys) => {
            for (key, one) in keys {
                let dot = if field.is_empty() { "" } else { "." };
                look_for_variables(&format!("{field}{dot}{key}"), one, found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;
    use crate::command::resources::apply::documents;
    use crate::exit::Exit;
    use crate::manifest::Format;
    use crate::manifest::sample::{SERVICE, ZONE};

    /// A manifest in a file of its own, and the folder that keeps it.
    fn saved(text: &str) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("shop.yaml");
        std::fs::write(&file, text).expect("written");
        (dir, file)
    }

    fn set(set: &[&str]) -> Values {
        let set = set.iter().map(|text| key_and_value(text).expect("a key and its value"));
        Values { set: set.collect(), variables: false }
    }

    #[test]
    fn one_file_serves_several_environments() {
        let (_dir, file) = saved(&SERVICE.replace("name: shop }", "name: \"shop-${ENV}\" }"));
        let name_in = |given: &[&str]| {
            let documents = documents(std::slice::from_ref(&file), &set(given));
            documents.map(|documents| name_of(&documents[0]).1)
        };
        assert_eq!(name_in(&["ENV=dev"]), Ok("shop-dev".to_owned()));
        let text = name_in(&["ENVIRONMENT=dev"]).expect_err("it has no value").to_string();
        assert!(text.contains("shop.yaml: line 3, column "), "{text}");
        assert!(text.contains("${ENV} has no value; --set gives ENVIRONMENT"), "{text}");
        assert!(text.contains("next:    add --set ENV=VALUE"), "{text}");
        assert_eq!(key_and_value("REGION=a=b"), Ok(("REGION".to_owned(), "a=b".to_owned())));
        for wrong in ["ENV", "=dev", "E NV=dev", "${ENV}=dev"] {
            assert!(key_and_value(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_misspelt_key_is_refused_though_every_variable_has_a_default() {
        let (_dir, file) =
            saved(&SERVICE.replace("name: eu,", "name: eu, weight: \"${WEIGHT:-1}\","));
        let read = |given: &[&str]| documents(std::slice::from_ref(&file), &set(given));
        let refused = read(&["WEIGTH=20"]).expect_err("no manifest has it");
        assert_eq!(refused.exit(), Exit::Usage);
        let told = "--set defines WEIGTH, which the manifests do not use; they have WEIGHT";
        assert_eq!(refused.message(), told);
        assert!(refused.to_string().contains("nothing was sent"), "{refused}");
        let documents = read(&["WEIGHT=20"]).expect("they have it");
        assert!(
            matches!(&documents[0], Manifest::Service(service) if service.pools[0].weight == 20)
        );
    }

    #[test]
    fn defaults_are_used_without_any_key() {
        let (_dir, file) = saved(&SERVICE.replace("type: tcp", "type: http, path: \"/${P:-up}\""));
        let path = |variables| {
            let values = Values { variables, ..Values::default() };
            let documents = documents(std::slice::from_ref(&file), &values).expect("right");
            let spec = manifest::spec_of(&documents[0]).expect("it can be written");
            spec["checks"][0]["path"].clone()
        };
        assert_eq!(path(true), "/up");
        assert_eq!(path(false), "/${P:-up}");
    }

    #[test]
    fn variables_that_stay_text_are_told_with_their_fields_and_the_next_step() {
        let judged = |text: &str| {
            let read = || manifest::parse(text, Format::Yaml, Path::new("."));
            let (documents, keys) = manifest::with_variables(None, read);
            Values::default().judge(&keys, &documents.expect("right")).expect("nothing is given")
        };
        let record =
            "spec: { records: [{ name: \"@\", type: TXT, data: \"${SPF:-v=spf1 -all}\" }],";
        let service = SERVICE.replace("type: tcp", "type: http, path: \"/${P:-up}\"");
        let told = judged(&format!("{}---\n{service}", ZONE.replace("spec: {", record)));
        let told = told.expect("two stay text");
        let places = "${SPF} in records[example.test].data[0] of zone example.test, ${P} in checks[tcp].path of service shop;";
        assert!(told.contains(places), "{told}");
        assert!(told.contains("add --set SPF=VALUE, or write ${SPF:-DEFAULT}"), "{told}");
        assert_eq!(judged(&format!("# ${{ENV}} is a comment\n{SERVICE}")), None);
        assert_eq!(judged(SERVICE), None);
    }
}
