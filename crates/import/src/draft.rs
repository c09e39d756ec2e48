//! A service as a converter describes it, and its validation as a manifest.

use std::collections::BTreeMap;

use holdfast_manifest::json::pretty;
use holdfast_manifest::{Format, Manifest, ManifestError, Resolver};
use holdfast_types::DnsName;
use holdfast_types::control_chars::changes_direction;
use holdfast_types::spec::Metadata;
use serde_json::{Value, json};

use super::names::Names;
use super::tree::Node;

/// Total weight of the endpoints of a pool; most pool sizes divide it.
const POOL_SHARES: usize = 60;

/// A service before it has a unique name and a zone.
#[derive(Debug)]
pub(super) struct Draft<'a> {
    /// The entries of the input that it comes from.
    pub(super) origins: Vec<&'a Node>,
    pub(super) name: String,
    /// Its DNS name, if the input has one.
    pub(super) host: Option<DnsName>,
    pub(super) metadata: Value,
    pub(super) spec: Value,
    /// The place of each pool, by its name in the input.
    pool_places: BTreeMap<String, usize>,
    pool_names: Names,
}

/// Appends to a list, which is created if it is absent.
pub(super) fn push(list: &mut Value, item: impl Into<Value>) {
    match list {
        Value::Array(items) => items.push(item.into()),
        _ => *list = json!([item.into()]),
    }
}

/// Sets a key if there is a value.
pub(super) fn set(map: &mut Value, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        map[key] = value.into();
    }
}

/// Returns `HOST:PORT` as manifests write it.
pub(super) fn address(host: &str, port: u16) -> String {
    let host = host.trim_end_matches('.');
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl<'a> Draft<'a> {
    pub(super) fn new(origin: &'a Node, name: &str) -> Self {
        // The keys are in the order in which they are printed; nulls are removed later.
        let spec = json!({"dns": {"name": null}, "policy": null, "pools": [], "checks": []});
        let annotations = (!name.is_ascii()).then(|| json!({"imported_name": name.trim()}));
        let metadata = json!({"name": null, "annotations": annotations});
        Self {
            origins: vec![origin],
            name: name.into(),
            host: None,
            metadata,
            spec,
            pool_places: BTreeMap::new(),
            pool_names: Names::default(),
        }
    }

    /// Creates a service with one endpoint and one check.
    pub(super) fn single(origin: &'a Node, name: &str, address: &str, check: Value) -> Self {
        let mut draft = Self::new(origin, name);
        draft.endpoint("main", json!({"address": address}));
        push(&mut draft.spec["checks"], check);
        draft
    }

    /// Returns the pool that has this name in the input. It is appended if it is new.
    pub(super) fn pool(&mut self, name: &str) -> &mut Value {
        let count = self.pool_places.len();
        let place = *self.pool_places.entry(name.to_owned()).or_insert(count);
        if place == count {
            push(&mut self.spec["pools"], json!({"name": self.pool_names.unique(name)}));
        }
        &mut self.spec["pools"][place]
    }

    /// Adds an endpoint to a pool. Without a name, it is named after the pool.
    pub(super) fn endpoint(&mut self, pool: &str, keys: Value) {
        let pool = self.pool(pool);
        let pool_name = pool["name"].as_str().unwrap_or_default().to_owned();
        let endpoints = &mut pool["endpoints"];
        let number = endpoints.as_array().map_or(0, Vec::len) + 1;
        let mut endpoint = json!({"name": format!("{pool_name}-{number}")});
        for (key, value) in keys.as_object().into_iter().flatten() {
            endpoint[key] = value.clone();
        }
        push(endpoints, endpoint);
    }

    /// Makes the policy `weighted`, with shares that depend on the weights of the pools alone.
    pub(super) fn weigh_pools(&mut self) {
        self.spec["policy"] = "weighted".into();
        let pools = self.spec["pools"].as_array_mut().into_iter().flatten();
        let lists: Vec<_> =
            pools.filter_map(|it| it.get_mut("endpoints")?.as_array_mut()).collect();
        if lists.iter().all(|endpoints| endpoints.len() == 1) {
            return;
        }
        let is_v6 = |one: &Value| one["address"].as_str().is_some_and(|it| it.starts_with('['));
        for endpoints in lists {
            let (all, v6) = (endpoints.len(), endpoints.iter().filter(|one| is_v6(one)).count());
            for endpoint in endpoints {
                let peers = if is_v6(endpoint) { v6 } else { all - v6 };
                endpoint["weight"] = (POOL_SHARES / peers).max(1).into();
            }
        }
    }

    /// Adds a label with the key and the value of a node, if they are valid.
    pub(super) fn label(&mut self, node: &Node) {
        let Some(value) = node.value() else { return };
        let labels = BTreeMap::from([(node.key.clone(), value.to_owned())]);
        match (Metadata { labels, annotations: BTreeMap::new() }).validate() {
            Ok(()) => self.metadata["labels"][&node.key] = value.into(),
            Err(_) => node.omit("not a valid label in Holdfast"),
        }
    }

    /// Returns the manifest. Errors: why `apply` would refuse it.
    pub(super) fn manifest(
        &self,
        name: &str,
        host: &DnsName,
        resolver: &dyn Resolver,
    ) -> Result<Value, String> {
        let mut document = json!({"apiVersion": "holdfast/v1", "kind": "Service",
            "metadata": self.metadata, "spec": self.spec});
        document["metadata"]["name"] = name.into();
        document["spec"]["dns"]["name"] = host.as_str().into();
        document["spec"]["failover"]["mode"] = "observe".into();
        remove(&mut document, &|_, value| value.is_null());
        // These keys are variables here, so their certificates cannot be checked yet.
        let mut known = document.clone();
        remove(&mut known, &|key, _| matches!(key, "ca_pem" | "client_pem"));
        validate(&known, resolver).map(|()| document)
    }
}

fn remove(value: &mut Value, is_unwanted: &dyn Fn(&str, &Value) -> bool) {
    match value {
        Value::Object(map) => {
            map.retain(|key, value| !is_unwanted(key, value));
            map.values_mut().for_each(|value| remove(value, is_unwanted));
        }
        Value::Array(list) => list.iter_mut().for_each(|value| remove(value, is_unwanted)),
        _ => {}
    }
}

/// Validates a document as the client and the agents do. Errors: the reason, without any value.
pub(super) fn validate(document: &Value, resolver: &dyn Resolver) -> Result<(), String> {
    let text = serde_saphyr::to_string(document).map_err(|error| error.to_string())?;
    // Validate the text that is printed: only JSON escapes these characters.
    let text = if text.contains(changes_direction) { pretty(document) } else { text };
    let parsed = holdfast_manifest::parse(&text, Format::Yaml, resolver);
    let manifests = parsed.map_err(|error| match error {
        ManifestError::Impossible { error, .. } => error.to_string(),
        // The parser would quote the value, which may be a secret.
        ManifestError::Shape { .. } if holdfast_manifest::has_typographic_quotes(&text) => {
            "a value is in typographic quotes; use straight ones".into()
        }
        ManifestError::Shape { message, .. } => message,
        other => other.to_string(),
    });
    let probed = manifests.and_then(|manifests| {
        let [Manifest::Service(service)] = &manifests[..] else { return Ok(()) };
        let endpoints = || service.endpoints().map(|(_, endpoint)| endpoint);
        let mut checks = service.checks.iter();
        let possible = checks.try_for_each(|check| holdfast_probe::possible(check, endpoints()));
        possible.map_err(|error| error.to_string())
    });
    probed.map_err(|reason| without_values(&reason))
}

/// Removes what a message quotes, since that may be a secret.
fn without_values(message: &str) -> String {
    let (mut kept, mut is_quoted, mut is_escaped) = (String::new(), false, false);
    for one in message.chars() {
        let is_quote = one == '"' && !is_escaped;
        is_escaped = one == '\\' && !is_escaped;
        is_quoted ^= is_quote;
        match (is_quote, is_quoted) {
            (true, true) => kept.push_str("\"…\""),
            (false, false) => kept.push(one),
            _ => {}
        }
    }
    kept
}
