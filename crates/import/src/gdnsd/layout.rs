//! Resolves a resource of gdnsd, and those that it refers to, into ordered pools of addresses.

use std::collections::{BTreeMap, BTreeSet};

use super::error::ResourceError;
use super::geoip;
use crate::tree::Node;

/// The plugins whose resources are converted.
pub(super) const PLUGINS: [&str; 5] = ["simplefo", "multifo", "weighted", "metafo", "geoip"];
/// Keys of a plugin or a resource that name neither a resource nor an address.
const OPTIONS: [&str; 6] =
    ["service_types", "up_thresh", "multi", "ignore_health", "plugin", "$include"];
/// Most datacenters of one service, including nested ones. This also ends a loop of references.
const MAX_DATACENTERS: usize = 128;

/// A node, followed by those from which it inherits options.
type OptionScope<'a> = [&'a Node];

pub(super) struct Member<'a> {
    pub(super) pool: String,
    pub(super) name: String,
    pub(super) host: &'a str,
    pub(super) weight: Option<u16>,
}

/// The pools for the clients in some places.
pub(super) struct GeoRule {
    /// The key of `match` in a manifest, such as `country`.
    pub(super) key: &'static str,
    pub(super) places: Vec<String>,
    pub(super) pools: Vec<String>,
}

/// The order in which clients get pools.
#[derive(Default)]
pub(super) struct PoolOrder {
    pub(super) rules: Vec<GeoRule>,
    pub(super) default: Vec<String>,
}

/// What has been found below one resource.
#[derive(Default)]
pub(super) struct ResourceLayout<'a> {
    plugins: Vec<&'a Node>,
    datacenters: usize,
    pub(super) members: Vec<Member<'a>>,
    /// Each group of addresses, with the names of its service types.
    pub(super) monitors: Vec<(&'a Node, Vec<&'a str>)>,
    pub(super) min_up: BTreeMap<String, usize>,
    /// Coordinates of the datacenters, if distance alone decides their order.
    pub(super) coordinates: Vec<(&'a str, [f64; 2])>,
}

pub(super) fn plugin_resources(plugin: &Node) -> Vec<&Node> {
    match plugin.key.as_str() {
        "metafo" | "geoip" => plugin.at("resources").into_iter().flat_map(members).collect(),
        _ => members(plugin).collect(),
    }
}

fn members(node: &Node) -> impl Iterator<Item = &Node> {
    node.children().iter().filter(|child| !OPTIONS.contains(&child.key.as_str()))
}

/// Returns the innermost node that has an option, or else the innermost one.
fn owner<'a>(scope: &OptionScope<'a>, key: &str) -> &'a Node {
    scope.iter().copied().find(|level| level.at(key).is_some()).unwrap_or(scope[0])
}

fn nested_scope<'a>(node: &'a Node, scope: &OptionScope<'a>) -> Vec<&'a Node> {
    [node].into_iter().chain(scope.iter().copied()).collect()
}

fn nested_name(prefix: &str, name: &str) -> String {
    format!("{prefix} {name}").trim().to_owned()
}

impl<'a> ResourceLayout<'a> {
    pub(super) fn new(plugins: &[&'a Node]) -> Self {
        Self { plugins: plugins.to_vec(), ..Self::default() }
    }

    /// Adds the first node of the scope. `prefix` names its datacenter, if it is in one.
    pub(super) fn add(
        &mut self,
        plugin: &str,
        scope: &OptionScope<'a>,
        prefix: &str,
    ) -> Result<PoolOrder, ResourceError> {
        match plugin {
            "metafo" => self.add_metafo_resource(scope, prefix),
            "geoip" => self.add_geoip_resource(scope, prefix),
            _ if PLUGINS.contains(&plugin) => self.add_addresses(plugin, scope, prefix),
            _ => Err(ResourceError::UnsupportedPlugin(plugin.to_owned())),
        }
    }

    fn add_metafo_resource(
        &mut self,
        scope: &OptionScope<'a>,
        prefix: &str,
    ) -> Result<PoolOrder, ResourceError> {
        let mut names = owner(scope, "datacenters").texts("datacenters");
        if owner(scope, "skip_first").flag("skip_first") == Some(true) && names.len() > 1 {
            names.remove(0);
        }
        let mut order = PoolOrder::default();
        for name in names {
            let next = self.add_datacenter("metafo", scope, prefix, name)?;
            if !order.rules.is_empty() && !next.rules.is_empty() {
                return Err(ResourceError::SeveralGeoipResources);
            }
            order.rules.iter_mut().for_each(|rule| rule.pools.extend_from_slice(&next.default));
            for rule in next.rules {
                let pools = [order.default.clone(), rule.pools].concat();
                order.rules.push(GeoRule { pools, ..rule });
            }
            order.default.extend(next.default);
        }
        Ok(order)
    }

    fn add_geoip_resource(
        &mut self,
        scope: &OptionScope<'a>,
        prefix: &str,
    ) -> Result<PoolOrder, ResourceError> {
        let name = owner(scope, "map").text("map").ok_or(ResourceError::NoMap)?;
        let map = owner(scope, "maps").entries("maps").iter().find(|map| map.key == name);
        let map = map.ok_or_else(|| ResourceError::UndefinedMap(name.to_owned()))?;
        let is_set = |key: &str| owner(scope, key).flag(key) == Some(true);
        let may_lack = is_set("undefined_datacenters_ok");
        let mut pools = BTreeMap::new();
        for name in map.texts("datacenters") {
            if may_lack && find_datacenter(scope, name).is_none() {
                continue;
            }
            let order = self.add_datacenter("geoip", scope, prefix, name)?;
            if !order.rules.is_empty() {
                return Err(ResourceError::NestedGeoipResource);
            }
            pools.insert(name, order.default);
        }
        let skips_first = is_set("skip_first");
        let order = geoip::order(map, &pools, skips_first);
        let is_alone = prefix.is_empty() && order.rules.is_empty() && !skips_first;
        self.coordinates = geoip::datacenter_coordinates(map, is_alone);
        Ok(order)
    }

    fn add_datacenter(
        &mut self,
        parent: &str,
        scope: &OptionScope<'a>,
        prefix: &str,
        name: &str,
    ) -> Result<PoolOrder, ResourceError> {
        self.datacenters += 1;
        if self.datacenters > MAX_DATACENTERS {
            return Err(ResourceError::TooManyDatacenters(MAX_DATACENTERS));
        }
        let node = find_datacenter(scope, name)
            .ok_or_else(|| ResourceError::MissingDatacenter(name.to_owned()))?;
        let scope = nested_scope(node, scope);
        let prefix = nested_name(prefix, name);
        let inherited = owner(&scope, "plugin").text("plugin").filter(|plugin| *plugin != parent);
        let inherited = inherited.unwrap_or("multifo");
        let Some(reference) = node.value().filter(|text| text.starts_with(['%', '!'])) else {
            return self.add(if node.is_map() { inherited } else { "multifo" }, &scope, &prefix);
        };
        let unknown = || ResourceError::UndefinedResource(name.to_owned());
        let (plugin, resource) = reference.split_once('!').ok_or_else(unknown)?;
        let plugin = plugin.strip_prefix('%').unwrap_or(inherited);
        let plugin =
            self.plugins.iter().copied().find(|it| it.key == plugin).ok_or_else(unknown)?;
        let resource = plugin_resources(plugin).into_iter().find(|it| it.key == resource);
        self.add(&plugin.key, &[resource.ok_or_else(unknown)?, plugin], &prefix)
    }

    fn add_addresses(
        &mut self,
        plugin: &str,
        scope: &OptionScope<'a>,
        prefix: &str,
    ) -> Result<PoolOrder, ResourceError> {
        let resource = scope[0];
        let start = self.members.len();
        let mut families: Vec<&Node> =
            ["addrs_v4", "addrs_v6"].iter().filter_map(|key| resource.at(key)).collect();
        if families.is_empty() {
            families.push(resource);
        }
        for family in families {
            let scope = nested_scope(family, scope);
            owner(&scope, "multi").ignore_if("multi", "false");
            owner(&scope, "ignore_health").ignore_if("ignore_health", "false");
            if prefix.is_empty() {
                let reason = "unhealthy endpoints are served only if all are down";
                owner(&scope, "up_thresh").omit_key("up_thresh", reason);
            }
            let mut types = owner(&scope, "service_types").texts("service_types");
            let mut seen = BTreeSet::from(["up"]);
            types.retain(|name| seen.insert(*name));
            self.monitors.push((family, types));
            self.add_address_family(plugin, family, prefix)?;
        }
        let added = &self.members[start..];
        if added.is_empty() {
            return Err(ResourceError::NoAddresses);
        }
        if !prefix.is_empty() && plugin != "simplefo" {
            self.min_up.insert(prefix.to_owned(), min_healthy_addresses(scope, added));
        }
        let mut seen = BTreeSet::new();
        let pools = added.iter().map(|member| &member.pool).filter(|pool| seen.insert(*pool));
        Ok(PoolOrder { rules: Vec::new(), default: pools.cloned().collect() })
    }

    fn add_address_family(
        &mut self,
        plugin: &str,
        family: &'a Node,
        prefix: &str,
    ) -> Result<(), ResourceError> {
        let pool = |own: &str| String::from(if prefix.is_empty() { own } else { prefix });
        if plugin == "simplefo" {
            for role in ["primary", "secondary"] {
                let node = family.at(role).ok_or(ResourceError::IncompletePair)?;
                self.add_pool_member(nested_name(prefix, role), prefix, node)?;
            }
            return Ok(());
        }
        if family.peek().is_some() {
            return self.add_pool_member(pool("main"), "", family);
        }
        for member in members(family) {
            if !member.is_map() {
                self.add_pool_member(pool("main"), prefix, member)?;
                continue;
            }
            family.change("each DNS answer contains only one address of a group");
            for node in member.children() {
                self.add_pool_member(pool(&member.key), prefix, node)?;
            }
        }
        Ok(())
    }

    fn add_pool_member(
        &mut self,
        pool: String,
        prefix: &str,
        node: &'a Node,
    ) -> Result<(), ResourceError> {
        let (host, weight) = match node.children() {
            [host, weight] => (host.value(), weight.as_number()),
            _ => (node.value(), None),
        };
        let host = host.ok_or(ResourceError::InvalidAddress)?;
        if !host.ends_with('.') && host.parse::<std::net::IpAddr>().is_err() {
            node.change(
                "a name without a trailing dot is treated as fully qualified; append its zone",
            );
        }
        let name = nested_name(prefix, if node.key.is_empty() { "address" } else { &node.key });
        self.members.push(Member { pool, name, host, weight });
        Ok(())
    }
}

fn find_datacenter<'a>(scope: &OptionScope<'a>, name: &str) -> Option<&'a Node> {
    owner(scope, "dcmap").entries("dcmap").iter().find(|node| node.key == name)
}

/// Returns how many addresses of a datacenter must be up for it to serve.
fn min_healthy_addresses(scope: &OptionScope<'_>, members: &[Member<'_>]) -> usize {
    let share: f64 = owner(scope, "up_thresh").number("up_thresh").unwrap_or(0.5);
    let kind = |member: &Member<'_>| (member.weight, member.host.contains(':'));
    if members.iter().any(|member| kind(member) != kind(&members[0])) {
        scope[0].change(
            "up_thresh counts all addresses equally, regardless of weight or address family",
        );
    }
    ((share * members.len() as f64).ceil() as usize).clamp(1, members.len())
}
