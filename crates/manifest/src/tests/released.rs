//! Every key and keyword of a release is still accepted.

use std::collections::BTreeSet;

use serde_json::Value;

use super::*;
use crate::{released, released_keys};

/// Documents with kinds and keys that no release has.
const NEW: &str = include_str!("new.yaml");

/// The keys that the parser knows, those of new kinds too.
pub(super) fn present_keys() -> BTreeSet<String> {
    let (mut known, _) = keys();
    known.extend(keys_of(NEW, &NoFiles).0);
    known
}

/// The keys and words that the parser knows, and the samples that it was asked with.
pub(super) fn keys() -> (BTreeSet<String>, Vec<Value>) {
    let mut known = BTreeSet::new();
    let mut samples = Vec::new();
    for (release, text) in released::of_each_release("manifests.yaml") {
        let (keys, documents) = keys_of(&text, &released_files(&release));
        known.extend(keys);
        samples.extend(documents);
    }
    (known, samples)
}

fn keys_of(text: &str, files: &dyn Resolver) -> (BTreeSet<String>, Vec<Value>) {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).expect("it is YAML");
    let refusal = |changed: &Value| {
        parse(&changed.to_string(), Format::Yaml, files).err().map(|error| error.to_string())
    };
    let known = documents.iter().flat_map(|document| released_keys::known(document, &refusal));
    (known.collect(), documents)
}

#[test]
fn every_key_and_word_that_there_was_is_taken() {
    let (known, samples) = keys();
    released_keys::must_hold("manifest-keys.txt", &known, &samples);
}

/// Newer releases of the YAML parser refuse these.
#[test]
fn a_null_list_and_a_quoted_number_are_still_accepted() {
    let with = |line: &str| {
        service(&SMALL.replace("    - name: us\n", &format!("    - name: us\n      {line}\n")))
    };
    for null in ["", "~", "null"] {
        assert_eq!(with(&format!("endpoints: {null}")), service(SMALL), "{null}");
    }
    assert_eq!(with("priority: \"7\""), with("priority: 7"));
}
