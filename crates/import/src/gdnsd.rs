//! Converts the configuration of gdnsd: one service for each resource.

mod error;
mod geoip;
mod layout;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use self::error::ResourceError;
use self::layout::{GeoRule, Member, PLUGINS, PoolOrder, ResourceLayout, plugin_resources};
use super::draft::{Draft, address};
use super::names::{Names, slug};
use super::request::{self, LONG_TIMEOUT};
use super::tree::Node;

/// Highest `rise` and `fall` of a check.
const MAX_THRESHOLD: u16 = 100;

pub(super) fn convert<'a>(documents: &[&'a Node]) -> Vec<Draft<'a>> {
    let types: Vec<&Node> = documents.iter().flat_map(|it| it.entries("service_types")).collect();
    let plugins: Vec<&'a Node> = documents.iter().flat_map(|it| it.entries("plugins")).collect();
    let mut drafts = Vec::new();
    for plugin in plugins.iter().copied().filter(|plugin| plugin.key != "$include") {
        if !PLUGINS.contains(&plugin.key.as_str()) {
            plugin.omit(format!("only these plugins are converted: {}", PLUGINS.join(", ")));
            continue;
        }
        let resources = plugin_resources(plugin);
        if resources.is_empty() {
            plugin.omit("it has no resources, or they are in an included file, which is not read");
        }
        for resource in resources {
            let draft = service(plugin, resource, &plugins, &types);
            drafts.extend(draft.map_err(|why| resource.skip(why.to_string())).ok());
        }
    }
    drafts
}

fn service<'a>(
    plugin: &'a Node,
    resource: &'a Node,
    plugins: &[&'a Node],
    types: &[&Node],
) -> Result<Draft<'a>, ResourceError> {
    let mut layout = ResourceLayout::new(plugins);
    let order = layout.add(&plugin.key, &[resource, plugin], "")?;
    if order.default.is_empty() {
        return Err(ResourceError::NoDatacenters);
    }
    let mut draft = Draft::new(resource, &resource.key);
    draft.spec["checks"] = convert_checks(resource, &layout, types)?.into();
    let port = draft.spec["checks"][0]["port"].as_u64().and_then(|port| port.try_into().ok());
    // The order in which pools are created is their priority.
    for pool in &order.default {
        draft.pool(pool);
    }
    let mut names = Names::default();
    for Member { pool, name, host, weight } in &layout.members {
        let address = address(host, port.unwrap_or(80));
        draft.endpoint(
            pool,
            json!({"name": names.unique(name), "address": address, "weight": weight}),
        );
    }
    let policy = match plugin.key.as_str() {
        "weighted" => json!("weighted"),
        _ => steering_policy(&mut draft, &layout, order),
    };
    for (pool, count) in layout.min_up.iter().filter(|(_, count)| **count > 1) {
        if policy.is_null() {
            draft.pool(pool)["min_up"] = json!(count);
        } else {
            resource.change("a datacenter serves while any address is up, regardless of up_thresh");
        }
    }
    draft.spec["policy"] = policy;
    Ok(draft)
}

/// Returns the policy for datacenters; null if plain failover expresses it.
fn steering_policy(draft: &mut Draft<'_>, layout: &ResourceLayout<'_>, order: PoolOrder) -> Value {
    let then = layout.members.iter().any(|member| member.weight.is_some()).then_some("weighted");
    let mut pools = BTreeSet::new();
    let mut unweighted = layout.members.iter().filter(|member| member.weight.is_none());
    if then.is_some() && unweighted.any(|member| !pools.insert(&member.pool)) {
        draft.origins[0].change(
            "one datacenter is weighted, so every datacenter returns a single address per answer",
        );
    }
    if !layout.coordinates.is_empty() {
        let regions =
            layout.coordinates.iter().map(|(name, at)| json!({"region": slug(name), "at": at}));
        return json!({"nearest": {"regions": regions.collect::<Value>(), "then": then}});
    }
    if order.rules.is_empty() && then.is_none() {
        return Value::Null;
    }
    let mut named = |pools: &[String]| -> Value {
        pools.iter().map(|pool| draft.pool(pool)["name"].clone()).collect()
    };
    let mut rules = Vec::new();
    for GeoRule { key, places, pools } in order.rules {
        rules.push(json!({"match": {key: places}, "pools": named(&pools)}));
    }
    rules.push(json!({"pools": named(&order.default)}));
    json!({"geo": {"rules": rules, "then": then}})
}

/// Returns the checks of the first addresses that are monitored.
fn convert_checks(
    resource: &Node,
    layout: &ResourceLayout<'_>,
    types: &[&Node],
) -> Result<Vec<Value>, ResourceError> {
    let Some((_, names)) = layout.monitors.iter().find(|(_, names)| !names.is_empty()) else {
        resource.change(
            "it is not monitored, but every service needs a check, so TCP port 80 is probed",
        );
        return Ok(vec![json!({"name": "tcp", "type": "tcp"})]);
    };
    for (node, _) in layout.monitors.iter().filter(|(_, own)| own != names) {
        let service = &resource.key;
        node.change(format!(
            "in {service}, it uses the same checks as the first monitored addresses"
        ));
    }
    if layout.monitors.iter().any(|(_, own)| own.contains(&"down")) {
        return Err(ResourceError::DownServiceType);
    }
    let checks = names.iter().map(|name| {
        let definition = types.iter().find(|definition| definition.key == *name);
        check(definition.ok_or_else(|| ResourceError::UndefinedServiceType((*name).to_owned()))?)
    });
    checks.collect()
}

fn check(definition: &Node) -> Result<Value, ResourceError> {
    let name = slug(&definition.key);
    let port = || definition.number::<u16>("port");
    let mut check = match definition.at("plugin").and_then(Node::peek) {
        Some("tcp_connect") => json!({"name": name, "type": "tcp", "port": port()}),
        Some("http_status") => {
            let codes = definition.items("ok_codes").iter().filter_map(Node::as_number);
            let codes = Some(codes.collect::<Vec<u16>>()).filter(|codes| !codes.is_empty());
            json!({"name": name, "type": "http", "port": port().unwrap_or(80),
                "path": definition.text("url_path"), "host": definition.text("vhost"),
                "expect": {"status": codes.unwrap_or(vec![200])}})
        }
        Some("extmon") => {
            definition.omit_key("cmd", &format!("define [probe.commands.{name}] on each agent"));
            json!({"name": name, "type": "command", "command": name, "fail_on_warning": true})
        }
        _ => return Err(ResourceError::UnsupportedServiceType(definition.key.clone())),
    };
    definition.ignore(&["plugin"]);
    let seconds = |key| definition.number(key).map(|it: u8| Duration::from_secs(it.into()));
    let interval = seconds("interval").unwrap_or(Duration::from_secs(10));
    if !request::timing(&mut check, interval, seconds("timeout").unwrap_or(interval / 2)) {
        definition.change(LONG_TIMEOUT);
    }
    check["confirm"] = check["interval"].clone();
    for (key, theirs, default) in [("rise", "up_thresh", 20), ("fall", "down_thresh", 10)] {
        let count: u16 = definition.number(theirs).unwrap_or(default);
        if count > MAX_THRESHOLD {
            definition.change(format!("{theirs} is lowered to {MAX_THRESHOLD}"));
        }
        check[key] = count.min(MAX_THRESHOLD).into();
    }
    definition.omit_key("ok_thresh", "only consecutive failures count");
    Ok(check)
}
