//! `--set KEY=VALUE`: the values that `${KEY}` stands for in manifests.
//!
//! ```text
//! parser ─▶ text of one value ─▶ variables filled ─▶ name, duration, number
//! ```
//!
//! The parser has found keys, lists and documents before, so no value can add any. Without `--set` and `--variables`
//! nothing is filled: then `${KEY}` is text like any other.

mod unset;

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::unset::{attribute_to_variable, explain_variable_error, key_in_field};
use crate::ErrorCause;

/// What begins a variable.
const OPEN: &str = "${";
/// What is said of a variable where nothing is filled.
const NOT_EXPANDED_MESSAGE: &str = "is not expanded without --set or --variables";

thread_local! {
    /// The variables of what this thread reads. Serde's `Deserialize` has no parameter that could bring them.
    static CURRENT: RefCell<Variables> =
        const { RefCell::new(Variables { values: None, met: RefCell::new(BTreeSet::new()) }) };
    /// The bytes that variables may still insert; 0 once the limit is exceeded.
    static BYTES_LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
    /// The cause of the last failed substitution. Serde passes on only an error's message.
    static LAST_ERROR: Cell<Option<ErrorCause>> = const { Cell::new(None) };
}

/// The values of variables, and the variables that manifests have.
#[derive(Debug, Default)]
pub(super) struct Variables {
    /// The values by their keys; `None` where `${KEY}` is text.
    values: Option<BTreeMap<String, String>>,
    /// The keys that were met in manifests.
    met: RefCell<BTreeSet<String>>,
}

/// Reads manifests with these variables; with `None`, `${KEY}` is text. Returns also the keys that the manifests have.
pub fn with_variables<T>(
    set: Option<&[(String, String)]>,
    read: impl FnOnce() -> T,
) -> (T, BTreeSet<String>) {
    let values = set.map(|set| set.iter().cloned().collect());
    CURRENT.set(Variables { values, met: RefCell::default() });
    let came = read();
    (came, CURRENT.take().met.into_inner())
}

/// Calls `read` with the variables of what this thread reads.
pub(super) fn current<T>(read: impl FnOnce(&Variables) -> T) -> T {
    CURRENT.with_borrow(read)
}

/// Calls `read`. Returns `None` if its variables insert more than `limit` bytes.
pub(super) fn with_expansion_limit<T>(limit: usize, read: impl FnOnce() -> T) -> Option<T> {
    BYTES_LEFT.set(limit + 1);
    let result = read();
    (BYTES_LEFT.replace(usize::MAX) > 0).then_some(result)
}

/// Whether a key may have this character.
fn is_of_key(one: char) -> bool {
    one.is_ascii_alphanumeric() || one == '_'
}

/// The keys of the variables in a text.
pub fn keys_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(OPEN).skip(1).filter_map(|rest| {
        let (key, behind) = rest.split_at(rest.find(|one: char| !is_of_key(one))?);
        let is_whole = behind.starts_with('}') || behind.starts_with(":-");
        (is_whole && !key.is_empty()).then_some(key)
    })
}

/// Calls `read`. Also returns the cause if it met a variable that cannot be filled.
pub(super) fn catch_error<T>(read: impl FnOnce() -> T) -> (T, Option<ErrorCause>) {
    LAST_ERROR.set(None);
    let result = read();
    (result, LAST_ERROR.take())
}

fn record_error(key: Option<&str>) {
    LAST_ERROR.set(Some(ErrorCause::Variable { key: key.map(str::to_owned) }));
}

/// Returns the next step for a variable that cannot be filled.
pub fn unset_variable_advice(key: Option<&str>) -> String {
    let key = key.unwrap_or("KEY");
    format!(
        "add --set {key}=VALUE, or write ${{{key}:-DEFAULT}} and use --variables; to keep a \
         literal ${{, write $${{"
    )
}

impl Variables {
    /// Whether `${KEY}` is text.
    pub(super) fn are_text(&self) -> bool {
        self.values.is_none()
    }

    /// Notes the keys of a text whose variables stay text.
    pub(super) fn pass_over(&self, text: &str) {
        if self.are_text() {
            self.met.borrow_mut().extend(keys_in(text).map(str::to_owned));
        }
    }

    /// The text as the parser passes it on: with its variables filled, unless they are text or have no value.
    pub(super) fn filled<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let filled = if self.are_text() { None } else { self.fill(text).ok() };
        filled.unwrap_or(Cow::Borrowed(text))
    }

    /// The text with its variables filled. Errors: one has no value, or no end.
    pub(super) fn fill<'t>(&self, text: &'t str) -> Result<Cow<'t, str>, String> {
        if !text.contains(OPEN) {
            return Ok(Cow::Borrowed(text));
        }
        let (mut filled, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once(OPEN) {
            if let Some(before) = before.strip_suffix('$') {
                filled.extend([before, OPEN]);
                rest = after;
                continue;
            }
            let Some((variable, behind)) = after.split_once('}') else {
                record_error(None);
                // What follows may be a secret.
                return Err(format!("{OPEN} has no closing }}"));
            };
            let value = self.value(variable)?;
            BYTES_LEFT.set(BYTES_LEFT.get().saturating_sub(value.len()));
            if BYTES_LEFT.get() == 0 {
                return Err("the values of the variables are too large".to_owned());
            }
            filled.extend([before, value]);
            rest = behind;
        }
        Ok(Cow::Owned(filled + rest))
    }

    /// The value of `KEY`, or of `KEY:-DEFAULT`. Errors: there is none.
    fn value<'t>(&'t self, variable: &'t str) -> Result<&'t str, String> {
        let (key, default) = match variable.split_once(":-") {
            Some((key, default)) => (key, Some(default)),
            None => (variable, None),
        };
        self.met.borrow_mut().insert(key.to_owned());
        let given = self.values.as_ref().and_then(|values| values.get(key)).map(String::as_str);
        // As in a shell, an empty value gives way to a default.
        let given = given.filter(|value| default.is_none() || !value.is_empty());
        given.or(default).ok_or_else(|| {
            let known = self.values.iter().flat_map(BTreeMap::keys);
            let known: Vec<&str> = known.map(String::as_str).collect();
            // What is no key may be a part of a secret.
            let key = key.chars().all(is_of_key).then_some(key);
            record_error(key.filter(|key| !key.is_empty()));
            let key = key.unwrap_or("…");
            match known.is_empty() {
                true => format!("{OPEN}{key}}} has no value and no default"),
                false => format!("{OPEN}{key}}} has no value; --set gives {}", known.join(", ")),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use crate::released;
    use crate::sample::SERVICE;
    use crate::{Format, Manifest, ManifestError, NoFiles, parse, to_json, with_variables};

    const MANIFEST: &str = r#"
apiVersion: holdfast/v1
kind: ${KIND}
metadata: { name: "shop-${ENV}" }
spec:
  tier: ${TIER}
  dns:
    name: shop.${ENV}.example.test
    ttl: ${TTL:-20s}
    txt: ["${TEXT}", "$${ENV} costs $5", "${NONE:-}"]
  policy: ${POLICY}
  pools:
    - name: eu
      weight: ${WEIGHT:-7}
      endpoints: [{ name: e1, address: "${HOST}:443" }]
  checks:
    - { name: web, type: "${TYPE}", expect: { status: ["${CODE}"] }, tls: { verify: "${VERIFY}" } }
"#;

    const SET: [(&str, &str); 9] = [
        ("KIND", "Service"),
        ("ENV", "dev"),
        ("TIER", "3"),
        ("TEXT", "a: [b\"\n  - ${ENV}"),
        ("POLICY", "weighted"),
        ("HOST", "203.0.113.7"),
        ("TYPE", "https"),
        ("CODE", "301"),
        ("VERIFY", "false"),
    ];

    type Read = Result<Vec<Manifest>, ManifestError>;

    /// What comes of a text, and the keys that it has.
    fn read_with(set: &[(&str, &str)], text: &str, format: Format) -> (Read, BTreeSet<String>) {
        let set = set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let set: Vec<(String, String)> = set.collect();
        with_variables(Some(&set), || parse(text, format, &NoFiles))
    }

    /// What comes of a text where nothing is filled, and the keys that it has.
    fn read_as_text(text: &str) -> (Read, BTreeSet<String>) {
        with_variables(None, || parse(text, Format::Yaml, &NoFiles))
    }

    fn keys(keys: &[&str]) -> BTreeSet<String> {
        keys.iter().map(|key| (*key).to_owned()).collect()
    }

    fn at(manifest: &Manifest, pointer: &str) -> Value {
        let document = to_json(manifest).expect("it can be written");
        document.pointer(pointer).cloned().unwrap_or_default()
    }

    #[test]
    fn every_value_can_have_variables_and_stays_one_value() {
        let (read, met) = read_with(&SET, MANIFEST, Format::Yaml);
        let read = read.unwrap_or_else(|error| panic!("{error}"));
        let given = SET.iter().map(|(key, _)| *key);
        let expected: Vec<&str> = given.chain(["NONE", "TTL", "WEIGHT"]).collect();
        assert_eq!(met, keys(&expected));
        for (pointer, expected) in [
            ("/metadata/name", json!("shop-dev")),
            ("/spec/tier", json!(3)),
            ("/spec/dns/name", json!("shop.dev.example.test")),
            ("/spec/dns/ttl", json!("20s")),
            ("/spec/dns/txt", json!(["a: [b\"\n  - ${ENV}", "${ENV} costs $5", ""])),
            ("/spec/policy", json!("weighted")),
            ("/spec/pools/0/weight", json!(7)),
            ("/spec/pools/0/endpoints/0/address", json!("203.0.113.7:443")),
            ("/spec/checks/0/type", json!("https")),
            ("/spec/checks/0/expect/status", json!([301])),
            ("/spec/checks/0/tls/verify", json!(false)),
        ] {
            assert_eq!(at(&read[0], pointer), expected, "{pointer}");
        }
    }

    #[test]
    fn toml_and_json_have_the_same_variables() {
        let toml = "apiVersion = \"holdfast/v1\"\nkind = \"Zone\"\nmetadata.name = \"${ENV}.test\"\n\
                    [spec]\nsoa.serial = \"${SERIAL}\"\nname_servers = [{ name = \"ns.other.example\" }]\n";
        let document = json!({
            "apiVersion": "holdfast/v1",
            "kind": "Zone",
            "metadata": { "name": "${ENV}.test" },
            "spec": { "soa": { "serial": "${SERIAL}" }, "name_servers": [{ "name": "ns.other.example" }] },
        });
        let json = document.to_string();
        let set = [("ENV", "dev"), ("SERIAL", "2026013101")];
        for (text, format) in [(toml, Format::Toml), (json.as_str(), Format::Yaml)] {
            let read = read_with(&set, text, format).0.unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(at(&read[0], "/metadata/name"), json!("dev.test"), "{text}");
            assert_eq!(at(&read[0], "/spec/soa/serial"), json!(2_026_013_101), "{text}");
        }
    }

    #[test]
    fn a_variable_that_cannot_be_filled_is_told_with_its_line_and_the_next_step() {
        let refusal = |text: &str| {
            let refused = read_with(&SET, text, Format::Yaml).0.expect_err("it has no value");
            (refused.to_string(), refused.next_step())
        };
        let (told, next) = refusal(&MANIFEST.replace("${TTL:-20s}", "${anchor}"));
        let known = "CODE, ENV, HOST, KIND, POLICY, TEXT, TIER, TYPE, VERIFY";
        let expected = format!("line 9, column 10: ${{anchor}} has no value; --set gives {known}");
        assert_eq!(told, expected);
        assert!(next.starts_with("add --set anchor=VALUE") && next.ends_with("nothing was sent"));
        let (told, _) = refusal(&MANIFEST.replace("${TIER}", "${TIER"));
        assert_eq!(told, "line 6, column 9: ${ has no closing }");
        for (secret, told) in [("a${hunter2", "${ has no"), ("a${hunter2 ?}", "${…} has no")] {
            let check = format!("type: http, headers: {{ Authorization: \"Bearer {secret}\" }}");
            let (error, next) = refusal(&SERVICE.replace("type: tcp", &check));
            assert!(error.contains(told) && !error.contains("hunter2"), "{error}");
            assert!(next.starts_with("add --set KEY=VALUE, or write ${KEY:-DEFAULT}"), "{next}");
        }
    }

    #[test]
    fn a_missing_variable_does_not_affect_the_next_error() {
        for (text, format, step) in [
            ("kind = \"${KIND}\"", Format::Toml, "add --set KIND=VALUE"),
            ("kind = ", Format::Toml, "correct the manifest"),
            ("kind: ${KIND}", Format::Yaml, "add --set KIND=VALUE"),
            ("kind: Unknown", Format::Yaml, "correct the manifest"),
        ] {
            let error = read_with(&[], text, format).0.expect_err(text);
            assert!(error.next_step().starts_with(step), "{text}: {}", error.next_step());
        }
    }

    #[test]
    fn without_variables_nothing_is_filled() {
        let text = MANIFEST.replace("\"${TEXT}\"", "\"${A:-b} $${C}\"");
        let text = SET.iter().fold(text, |text, (key, value)| match *key {
            "TEXT" => text,
            key => text.replace(&format!("${{{key}}}"), value),
        });
        let text = text.replace("${TTL:-20s}", "20s").replace("${WEIGHT:-7}", "7");
        let (read, met) = read_as_text(&text);
        let read = read.unwrap_or_else(|error| panic!("{error}\n{text}"));
        let expected = json!(["${A:-b} $${C}", "$dev costs $5", "${NONE:-}"]);
        assert_eq!(at(&read[0], "/spec/dns/txt"), expected);
        assert_eq!(met, keys(&["A", "C", "NONE"]));
    }

    #[test]
    fn defaults_are_filled_without_a_value_for_any_key() {
        let text = SERVICE.replace("type: tcp", "type: http, path: \"/${P:-up}\"");
        let (read, met) = read_with(&[], &text, Format::Yaml);
        let read = read.unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(at(&read[0], "/spec/checks/0/path"), json!("/up"));
        assert_eq!(met, keys(&["P"]));
        let (read, _) = read_with(&[], &text.replace(":-up", ""), Format::Yaml);
        let told = read.expect_err("it has no value").to_string();
        assert!(told.ends_with("${P} has no value and no default"), "{told}");
    }

    #[test]
    fn an_impossible_value_is_told_as_it_is_filled() {
        let text = SERVICE.replace("name: eu,", "name: eu, weight: \"${WEIGHT:-1}\",");
        let told = |set: &[(&str, &str)], text: &str| {
            read_with(set, text, Format::Yaml).0.expect_err("no number").to_string()
        };
        let number = "weight: expected a whole number from 0 to 65535";
        let given = told(&[("WEIGHT", "ten")], &text);
        assert!(given.contains(&format!("{number}, found \"ten\"")), "{given}");
        let default = told(&[], &text.replace(":-1", ":-x"));
        assert!(default.contains(&format!("{number}, found \"x\"")), "{default}");
    }

    #[test]
    fn a_manifest_without_variables_means_the_same_beside_them() {
        for (release, text) in released::of_each_release("manifests.yaml") {
            let files = crate::tests::released_files(&release);
            let alone =
                parse(&text, Format::Yaml, &files).unwrap_or_else(|error| panic!("{error}"));
            let set = [("ENV".to_owned(), "dev".to_owned())];
            let (beside, met) = with_variables(Some(&set), || parse(&text, Format::Yaml, &files));
            assert_eq!(beside.unwrap_or_else(|error| panic!("{error}")), alone);
            assert_eq!(met, keys(&[]));
        }
    }
}
