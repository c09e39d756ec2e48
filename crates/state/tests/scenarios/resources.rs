//! Commands about plain kinds, the same for each: `declare KIND NAME key=text key=2 key=[a,b] key={a:2}` and
//! `forget KIND NAME`.

use holdfast_ops::resource::{Resource, ResourceKey, ResourceSpec};
use holdfast_state::Command;
use serde_json::{Map, Value};

use crate::scenarios::parse::{Words, parse};

pub(crate) fn command(words: &Words) -> Command {
    let (kind, name) = (parse(words.nth(0)), parse(words.nth(1)));
    let if_revision = words.number("if_revision");
    if words.verb == "forget" {
        return Command::DeleteResource { key: ResourceKey { kind, name }, if_revision };
    }
    let given = words.all().filter(|(key, _)| !matches!(*key, "if_revision" | "by"));
    let spec: Map<String, Value> = given.map(|(key, text)| (key.to_owned(), value(text))).collect();
    let spec = ResourceSpec::read(kind, Value::Object(spec));
    let spec = spec.unwrap_or_else(|error| panic!("{} {}: {error}", words.verb, words.nth(1)));
    Command::ApplyResource { resource: Resource { name, spec }, if_revision }
}

fn value(text: &str) -> Value {
    if let Ok(number) = text.parse::<u64>() {
        return Value::from(number);
    }
    if let Ok(truth) = text.parse::<bool>() {
        return Value::from(truth);
    }
    if let Some(table) = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')) {
        let fields = table.split(',').filter_map(|field| field.split_once(':'));
        return Value::Object(fields.map(|(key, text)| (key.to_owned(), value(text))).collect());
    }
    match text.strip_prefix('[').and_then(|text| text.strip_suffix(']')) {
        Some("") => Value::Array(Vec::new()),
        Some(list) => list.split(',').map(Value::from).collect(),
        None => Value::from(text),
    }
}
