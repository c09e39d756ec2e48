//! The fields that differ between two manifests.
//!
//! ```text
//! manifest ─┐
//!           ├─ as `export` writes both ─▶ fields that differ: `pools[eu].endpoints[e1].weight: 1 → 2`
//! stored ───┘
//! ```
//!
//! Nothing of a secret is shown: the result says only whether it differs. One that was not compared counts as a difference.

mod derived;
mod proposal;
mod resource_secrets;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::Resource;
use holdfast_present::sanitize::SECRET;
use holdfast_types::spec::Service;
use serde_json::Value;

pub use self::derived::following;
pub use self::proposal::proposed_changes;
use crate::json::shown;
use crate::{Manifest, spec_of};

/// A field that differs.
#[derive(Debug, PartialEq, Eq)]
pub struct Change {
    pub field: String,
    pub before: Option<Value>,
    pub after: Option<Value>,
}

/// What is said of a declaration with these changes: one of two words, the first if only secrets may differ.
pub fn verdict(changes: &[Change], [may_differ, differs]: [&'static str; 2]) -> &'static str {
    match changes {
        [] => "is unchanged",
        changes if changes.iter().all(is_open) => may_differ,
        _ => differs,
    }
}

/// The fields that differ between two manifests, without their secrets.
///
/// `ask` returns whether a dry run of its argument would change what is stored, or `None` if that is unknown.
pub async fn between<E>(
    before: &Manifest,
    after: &Manifest,
    ask: impl AsyncFn(Service) -> Result<Option<bool>, E>,
) -> Result<Vec<Change>, E> {
    if let (Manifest::Service(before), Manifest::Service(after)) = (before, after) {
        let (before, after) = secrets::hidden(before, after, ask).await?;
        return Ok(spec_changes(&Manifest::Service(before), &Manifest::Service(after)));
    }
    if let (Manifest::Resource(before), Manifest::Resource(after)) = (before, after) {
        return of_resources(before, after, async |_: Resource| Ok(None)).await;
    }
    Ok(spec_changes(before, after))
}

/// As [`between`], of a plain kind.
pub async fn of_resources<E>(
    before: &Resource,
    after: &Resource,
    ask: impl AsyncFn(Resource) -> Result<Option<bool>, E>,
) -> Result<Vec<Change>, E> {
    let (before, after) = resource_secrets::hidden(before, after, ask).await?;
    Ok(spec_changes(&Manifest::Resource(before), &Manifest::Resource(after)))
}

fn spec_changes(before: &Manifest, after: &Manifest) -> Vec<Change> {
    let spec = |manifest| spec_of(manifest).expect("a manifest is plain data with text keys");
    changes(&spec(before), &spec(after))
}

/// Whether all that may differ is a secret that was not compared.
pub fn is_open(change: &Change) -> bool {
    let [before, after] = [&change.before, &change.after].map(|value| match value {
        Some(value) => value.to_string(),
        None => String::new(),
    });
    after.contains(secrets::NOT_COMPARED) && after.replace(secrets::NOT_COMPARED, SECRET) == before
}

/// Describes a change in one line.
pub fn line(change: &Change) -> String {
    let Change { field, before, after } = change;
    if is_open(change) {
        return format!("{field}: {}", secrets::NOT_COMPARED);
    }
    match (before, after) {
        (Some(before), Some(after)) => format!("{field}: {before} → {after}"),
        (None, Some(after)) => format!("{field}: {after} added"),
        (Some(before), None) => format!("{field}: {before} removed"),
        (None, None) => field.clone(),
    }
}

/// The fields that differ, in the order of their names.
pub fn changes(before: &Value, after: &Value) -> Vec<Change> {
    let mut found = Vec::new();
    compare(String::new(), Some(before), Some(after), &mut found);
    found
}

fn compare(field: String, before: Option<&Value>, after: Option<&Value>, found: &mut Vec<Change>) {
    if before == after {
        return;
    }
    let below = |name: &str| match field.as_str() {
        "" => name.to_owned(),
        field => format!("{field}.{name}"),
    };
    match (before, after) {
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for name in names {
                compare(below(name), old.get(name), new.get(name), found);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if are_named(old) && are_named(new) => {
            for (name, alike) in grouped((old.iter().collect(), new.iter().collect()), "name") {
                compare_alike(&field, &name, alike, &["type", "data"], found);
            }
        }
        _ => found.push(Change { field, before: before.cloned(), after: after.cloned() }),
    }
}

fn are_named(values: &[Value]) -> bool {
    values.iter().all(|value| value.get("name").is_some_and(Value::is_string))
}

/// Elements of the list before, and of the list after, that are not told apart yet.
type UnmatchedElements<'a> = (Vec<&'a Value>, Vec<&'a Value>);

/// The elements by what they have under a key.
fn grouped<'a>(
    (old, new): UnmatchedElements<'a>,
    key: &str,
) -> BTreeMap<String, UnmatchedElements<'a>> {
    let mut groups: BTreeMap<String, UnmatchedElements<'a>> = BTreeMap::new();
    for one in old {
        groups.entry(shown(one.get(key))).or_default().0.push(one);
    }
    for one in new {
        groups.entry(shown(one.get(key))).or_default().1.push(one);
    }
    groups
}

/// Compares elements that share a name, as records do; the first of `keys` that differs tells them apart.
fn compare_alike(
    field: &str,
    name: &str,
    (old, new): UnmatchedElements<'_>,
    keys: &[&str],
    found: &mut Vec<Change>,
) {
    let are_shared = old.len() > 1 || new.len() > 1;
    let Some((key, rest)) = keys.split_first().filter(|_| are_shared) else {
        for place in 0..old.len().max(new.len()) {
            let before = old.get(place).copied();
            let after = new.get(place).copied();
            compare(format!("{field}[{name}]"), before, after, found);
        }
        return;
    };
    for (value, alike) in grouped((old, new), key) {
        // Data of a record that comes or goes are told in any case.
        let is_told = *key == "data" && (alike.0.is_empty() || alike.1.is_empty());
        let name = if is_told { name.to_owned() } else { format!("{name} {value}") };
        compare_alike(field, &name, alike, rest, found);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_that_differ_are_named_with_both_values() {
        let before =
            json!({ "ttl": "5m", "pools": [{ "name": "eu", "weight": 1 }, { "name": "us" }] });
        let after = json!({ "ttl": "1m", "pools": [{ "name": "eu", "weight": 2 }], "tier": 1 });
        let lines: Vec<String> = changes(&before, &after).iter().map(line).collect();
        assert_eq!(
            lines,
            [
                "pools[eu].weight: 1 → 2",
                "pools[us]: {\"name\":\"us\"} removed",
                "tier: 1 added",
                "ttl: \"5m\" → \"1m\"",
            ]
        );
        assert_eq!(changes(&before, &before), []);
    }

    #[test]
    fn records_that_share_a_name_are_told_one_by_one() {
        let record = |name: &str, kind: &str, data: Value| json!({ "name": name, "ttl": "5m", "type": kind, "data": data });
        let before = [
            record("a.test", "A", json!("192.0.2.1")),
            record("b.test", "A", json!("192.0.2.2")),
            record("b.test", "AAAA", json!("2001:db8::2")),
            record("c.test", "TXT", json!(["one"])),
            record("c.test", "TXT", json!(["two"])),
        ];
        let told = |change: &dyn Fn(&mut Vec<Value>)| -> Vec<String> {
            let mut after = before.to_vec();
            change(&mut after);
            let before = json!({ "records": before });
            let after = json!({ "records": after });
            changes(&before, &after).iter().map(line).collect()
        };
        assert_eq!(told(&|records| records.reverse()), [""; 0], "only their order differs");
        assert_eq!(
            told(&|records| records[0]["data"] = json!("192.0.2.9")),
            ["records[a.test].data: \"192.0.2.1\" → \"192.0.2.9\""]
        );
        assert_eq!(
            told(&|records| records[1]["data"] = json!("192.0.2.9")),
            ["records[b.test A].data: \"192.0.2.2\" → \"192.0.2.9\""]
        );
        assert_eq!(
            told(&|records| records[3]["ttl"] = json!("1m")),
            ["records[c.test TXT one].ttl: \"5m\" → \"1m\""]
        );
        let gone = record("c.test", "TXT", json!(["two"]));
        assert_eq!(
            told(&|records| drop(records.pop())),
            [format!("records[c.test TXT]: {gone} removed")]
        );
    }
}
