//! Converts a map of gdnsd's geoip plugin to the rules of `policy.geo`.

use std::collections::{BTreeMap, BTreeSet};

use super::layout::{GeoRule, PoolOrder};
use crate::tree::{Kind, Node};

/// The keys of `match`, from the most specific, because the first matching rule wins.
const KEYS: [&str; 4] = ["cidr", "subdivision", "country", "continent"];

struct GeoMapConverter<'a> {
    map: &'a Node,
    /// The pools of each datacenter of the resource.
    pools: &'a BTreeMap<&'a str, Vec<String>>,
    skips_first: bool,
    rules: Vec<GeoRule>,
    seen: BTreeSet<(&'static str, String)>,
}

/// Returns the order of the pools for each place of a map.
pub(super) fn order(
    map: &Node,
    pools: &BTreeMap<&str, Vec<String>>,
    skips_first: bool,
) -> PoolOrder {
    for database in ["geoip2_db", "geoip_db"].into_iter().filter_map(|key| map.at(key)) {
        database.consume();
        database.remark(Kind::Note, "set dns.geo.database to a GeoIP2 file on each agent");
    }
    let uses_subnet = map.flag("ignore_ecs") != Some(true);
    map.remark(Kind::Note, format!("its zone needs client_subnet: {uses_subnet}"));
    if map.at("nets").is_some_and(|nets| !nets.is_map()) {
        map.omit_key("nets", "the file is not read; paste its content inline");
    }
    let mut converter =
        GeoMapConverter { map, pools, skips_first, rules: Vec::new(), seen: BTreeSet::new() };
    for network in map.entries("nets").iter().filter(|it| it.key != "$include") {
        converter.add("cidr", &network.key, network);
    }
    for continent in map.at("map").into_iter().flat_map(places) {
        converter.add("continent", &continent.key, continent);
        places(continent).for_each(|country| converter.add_country(country));
    }
    let default = map.at("map").and_then(|world| converter.pools_for_location(world));
    let default = default.unwrap_or_else(|| converter.datacenter_pools(map.texts("datacenters")));
    converter.rules.sort_by_key(|rule| KEYS.iter().position(|key| *key == rule.key));
    PoolOrder { rules: converter.rules, default }
}

/// Returns the coordinates of the datacenters, if nothing else in the service orders them.
pub(super) fn datacenter_coordinates(map: &Node, is_alone: bool) -> Vec<(&str, [f64; 2])> {
    let Some(all) = map.at("auto_dc_coords") else { return Vec::new() };
    if !is_alone || map.texts("map.default").iter().any(|name| *name != "auto") {
        all.omit(
            "when combined with other rules, `auto` falls back to the datacenter order; add \
             explicit rules",
        );
        return Vec::new();
    }
    all.change(
        "clients get the endpoints with the lowest latency from the nearest datacenter, which \
         needs agents in regions with matching names",
    );
    let located = all.children().iter().filter_map(|datacenter| {
        let [north, east] = datacenter.children() else { return None };
        Some((datacenter.key.as_str(), [north.as_number()?, east.as_number()?]))
    });
    located.collect()
}

/// Returns the places within a place.
fn places(node: &Node) -> impl Iterator<Item = &Node> {
    node.children()
        .iter()
        .filter(|child| !matches!(child.key.as_str(), "" | "default" | "$include"))
}

impl GeoMapConverter<'_> {
    fn add_country(&mut self, country: &Node) {
        const UNSUPPORTED_GRANULARITY: &str =
            "geo rules cannot match cities, so it uses the pools of the parent location";
        self.add("country", &country.key, country);
        for part in places(country) {
            let is_code = part.key.bytes().all(|it| it.is_ascii_uppercase() || it.is_ascii_digit());
            if is_code && part.key.len() <= 3 {
                self.map.remark(
                    Kind::Note,
                    "geo rules match only a country's top-level subdivisions, such as states",
                );
                self.add("subdivision", &format!("{}-{}", country.key, part.key), part);
                places(part).for_each(|city| city.omit(UNSUPPORTED_GRANULARITY));
            } else {
                part.omit(UNSUPPORTED_GRANULARITY);
            }
        }
    }

    fn add(&mut self, key: &'static str, place: &str, node: &Node) {
        let Some(pools) = self.pools_for_location(node) else { return };
        if !self.seen.insert((key, place.to_owned())) {
            return node.omit("an earlier entry has the same location");
        }
        match self.rules.iter_mut().find(|rule| rule.key == key && rule.pools == pools) {
            Some(rule) => rule.places.push(place.to_owned()),
            None => self.rules.push(GeoRule { key, places: vec![place.to_owned()], pools }),
        }
    }

    /// Returns the pools of a place; `None` if it inherits those of the enclosing place.
    fn pools_for_location(&self, place: &Node) -> Option<Vec<String>> {
        let default = place.children().iter().find(|child| child.key == "default");
        let list = if place.is_map() { default? } else { place };
        let mut names: Vec<&str> =
            [list].into_iter().chain(list.children()).filter_map(Node::value).collect();
        if names == ["auto"] {
            names = self.map.texts("datacenters");
        }
        let pools = self.datacenter_pools(names);
        if pools.is_empty() {
            list.omit(
                "empty answers are not supported, so it uses the pools of the parent location",
            );
            return None;
        }
        Some(pools)
    }

    fn datacenter_pools(&self, names: Vec<&str>) -> Vec<String> {
        let mut lists: Vec<_> = names.into_iter().filter_map(|name| self.pools.get(name)).collect();
        if self.skips_first && lists.len() > 1 {
            lists.remove(0);
        }
        if lists.len() < self.pools.len() {
            self.map.change(
                "if all datacenters of a list are down, a datacenter outside the list is served",
            );
        }
        lists.into_iter().flatten().cloned().collect()
    }
}
