//! Converts Route 53 record sets with a routing policy, and their health checks: one service per name.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_types::DnsName;
use serde_json::{Value, json};

use super::draft::{Draft, address, push, set};
use super::names::slug;
use super::request;
use super::tree::{Kind, Node};

/// The keys that select a routing policy.
const POLICIES: [&str; 5] = ["Failover", "Weight", "MultiValueAnswer", "Region", "GeoLocation"];
/// The port of endpoints without a health check.
const PORT: u16 = 443;
/// Latitude and longitude of the AWS regions, in whole degrees.
#[rustfmt::skip]
const REGIONS: [(&str, i16, i16); 29] = [
    ("af-south-1", -34, 18), ("ap-east-1", 22, 114), ("ap-northeast-1", 36, 140),
    ("ap-northeast-2", 38, 127), ("ap-northeast-3", 35, 136), ("ap-south-1", 19, 73),
    ("ap-south-2", 17, 78), ("ap-southeast-1", 1, 104), ("ap-southeast-2", -34, 151),
    ("ap-southeast-3", -6, 107), ("ap-southeast-4", -38, 145), ("ca-central-1", 46, -74),
    ("ca-west-1", 51, -114), ("eu-central-1", 50, 9), ("eu-central-2", 47, 9),
    ("eu-north-1", 59, 18), ("eu-south-1", 45, 9), ("eu-south-2", 42, -1), ("eu-west-1", 53, -6),
    ("eu-west-2", 52, 0), ("eu-west-3", 49, 2), ("il-central-1", 32, 35), ("me-central-1", 25, 55),
    ("me-south-1", 26, 51), ("sa-east-1", -24, -47), ("us-east-1", 39, -77), ("us-east-2", 40, -83),
    ("us-west-1", 37, -122), ("us-west-2", 46, -120),
];

type HealthChecks<'a> = BTreeMap<&'a str, &'a Node>;

/// A health check, split into what the endpoints of a service must share and where it connects.
struct Health<'a> {
    checks: Vec<Value>,
    /// How many of the checks must pass, if it is a calculated health check.
    quorum: Option<u8>,
    host: &'a str,
    port: u16,
}

fn peek<'a>(node: &'a Node, path: &str) -> Option<&'a str> {
    node.at(path)?.peek()
}

/// Returns the apex of each hosted zone.
pub(super) fn zones(documents: &[&Node]) -> Vec<DnsName> {
    let sets = documents.iter().flat_map(|document| document.items("ResourceRecordSets"));
    let apexes = sets.filter(|set| peek(set, "Type") == Some("SOA"));
    apexes.filter_map(|set| DnsName::host(peek(set, "Name")?).ok()).collect()
}

pub(super) fn convert<'a>(documents: &[&'a Node]) -> Vec<Draft<'a>> {
    let (mut health, mut names) = (HealthChecks::new(), BTreeMap::<_, Vec<_>>::new());
    for document in documents {
        document.ignore(&["MaxItems", "Marker"]);
        document.ignore_if("IsTruncated", "false");
        for key in ["NextToken", "NextRecordName", "NextMarker"] {
            document.omit_key(key, "the list is truncated; print it again without pagination");
        }
        let checks = document.items("HealthChecks").iter();
        health.extend(checks.filter_map(|check| Some((peek(check, "Id")?, check))));
        for set in document.items("ResourceRecordSets") {
            match (set.text("Name").map(DnsName::host), set.text("Type")) {
                _ if set.at("SetIdentifier").is_none() => {
                    set.omit(
                        "this record has no routing policy; import it with `holdfast zone import`",
                    );
                }
                (Some(Ok(name)), Some("A" | "AAAA" | "CNAME")) => {
                    names.entry(name).or_default().push(set);
                }
                _ => set.skip(
                    "only A, AAAA and CNAME records with a valid, non-wildcard name can \
                         become services",
                ),
            }
        }
    }
    let services = names.into_iter().filter_map(|(name, sets)| {
        let skip = |why: &str| sets.iter().for_each(|set| set.skip(why));
        service(name, sets.clone(), &health).map_err(skip).ok()
    });
    services.collect()
}

fn service<'a>(
    name: DnsName,
    mut sets: Vec<&'a Node>,
    health: &HealthChecks<'_>,
) -> Result<Draft<'a>, &'static str> {
    let policy = POLICIES.into_iter().find(|key| sets.iter().all(|set| set.at(key).is_some()));
    let policy = policy.ok_or(
        "the record sets of a name must all use failover, weighted, multivalue, latency or \
         geolocation",
    )?;
    // The primary comes first, and the most specific location.
    sets.sort_by_key(|set| {
        let country = peek(set, "GeoLocation.CountryCode");
        let is_whole = peek(set, "GeoLocation.SubdivisionCode").is_none();
        (peek(set, "Failover"), country == Some("*"), country.is_none(), is_whole)
    });
    let mut draft = Draft::new(sets[0], name.as_str());
    let shared = sets.iter().find_map(|set| health_check(set.at("HealthCheckId")?, health).ok());
    let ttl: u32 = sets.iter().filter_map(|set| set.number("TTL")).min().unwrap_or(60).max(1);
    for set in &sets {
        if set.number("TTL").is_some_and(|own: u32| own != ttl) {
            set.change(format!("a service has a single TTL, so {ttl}s is used"));
        }
        let pool = pool(&mut draft, set, policy)?;
        endpoints(&mut draft, set, &pool, (shared.as_ref(), health))?;
    }
    if let Some(Health { checks, quorum, .. }) = shared {
        draft.spec["checks"] = checks.into();
        set(&mut draft.spec, "quorum", quorum.map(|count| json!({"checks": count})));
    } else {
        push(&mut draft.spec["checks"], json!({"name": "tcp", "type": "tcp"}));
    }
    match policy {
        "Weight" => draft.weigh_pools(),
        "MultiValueAnswer" => draft.spec["policy"] = "multivalue".into(),
        "Region" => {
            sets[0].remark(Kind::Note, "it needs a GeoIP database and agents in regions with matching names");
        }
        "GeoLocation" => sets[0].change(
            "it needs a GeoIP database; if a location is down or unmatched, the default pool answers, \
             or else any other",
        ),
        _ => {}
    }
    draft.spec["dns"]["ttl"] = format!("{ttl}s").into();
    (draft.origins, draft.host) = (sets, Some(name));
    Ok(draft)
}

/// Creates the pool of a set with its part of the policy, and returns its name.
fn pool(draft: &mut Draft<'_>, set: &Node, policy: &str) -> Result<String, &'static str> {
    let id = set.text("SetIdentifier").unwrap_or_default();
    let code = |key: &str| set.text(&format!("GeoLocation.{key}Code"));
    let (continent, country, part) = (code("Continent"), code("Country"), code("Subdivision"));
    let (by, place) = match (continent, country, part) {
        (_, Some(country), Some(part)) => ("subdivision", format!("{country}-{part}")),
        (_, Some("*"), _) => ("default", String::new()),
        (_, Some(country), _) => ("country", country.to_owned()),
        _ => ("continent", continent.unwrap_or_default().to_owned()),
    };
    let name = match policy {
        "Failover" | "Region" => slug(set.text(policy).unwrap_or(id)),
        "GeoLocation" => slug(&format!("{by} {place}")),
        "Weight" => id.to_owned(),
        _ => "main".to_owned(),
    };
    set.ignore_if("MultiValueAnswer", "true");
    let pool = draft.pool(&name);
    let is_new = pool.get("endpoints").is_none();
    match policy {
        "Weight" if is_new => pool["weight"] = set.number::<u8>(policy).into(),
        "Weight" => set.ignore_if(policy, &pool["weight"].to_string()),
        "Region" if is_new => {
            pool["region"] = json!(name);
            let known = REGIONS.iter().find(|(region, ..)| *region == name);
            let (_, north, east) = known.ok_or("the location of one of the regions is unknown")?;
            let region = json!({"region": name, "at": [north, east]});
            push(&mut draft.spec["policy"]["nearest"]["regions"], region);
        }
        "GeoLocation" if is_new => {
            let matches = if by == "default" { json!(true) } else { json!([place]) };
            if by == "default" {
                pool["priority"] = 1.into();
            }
            let rule = json!({"match": {by: matches}, "pools": [name]});
            push(&mut draft.spec["policy"]["geo"]["rules"], rule);
        }
        _ => {}
    }
    Ok(name)
}

/// Adds the endpoints of a set, which are probed where its health check connects.
fn endpoints(
    draft: &mut Draft<'_>,
    set: &Node,
    pool: &str,
    (shared, all): (Option<&Health<'_>>, &HealthChecks<'_>),
) -> Result<(), &'static str> {
    let own = set.at("HealthCheckId").and_then(|id| {
        let own = health_check(id, all).map_err(|why| id.omit(why)).ok()?;
        if shared.is_some_and(|it| (&it.checks, it.quorum) != (&own.checks, own.quorum)) {
            id.change(
                "this health check differs from that of the first record set, which is used for \
                 all endpoints",
            );
        }
        Some(own)
    });
    match (&own, shared) {
        (None, None) => {
            set.change(format!("a service needs a check, so TCP port {PORT} is probed"))
        }
        (None, Some(_)) => {
            set.change("it is probed with the health check of the other record sets")
        }
        _ => {}
    }
    set.ignore(&["AliasTarget.HostedZoneId"]);
    set.ignore_if("AliasTarget.EvaluateTargetHealth", "false");
    if set.at("AliasTarget").is_some() {
        draft.spec["dns"]["flatten"] = true.into();
    }
    let records = set.items("ResourceRecords").iter().filter_map(|record| record.text("Value"));
    let hosts: Vec<&str> = records.chain(set.text("AliasTarget.DNSName")).collect();
    if hosts.len() > 1 && set.at("Weight").is_some() {
        set.change("each DNS answer contains only one of its addresses");
    }
    let port = own.as_ref().or(shared).map_or(PORT, |health| health.port);
    for host in &hosts {
        let served = address(host, port);
        let probed = own.as_ref().map(|own| address(own.host, port)).filter(|it| *it != served);
        // An alias has one set for A and one for AAAA.
        let known = draft.pool(pool).get("endpoints").and_then(Value::as_array);
        if !known.is_some_and(|known| known.iter().any(|one| one["address"] == served)) {
            draft.endpoint(pool, json!({"address": served, "probe_address": probed}));
        }
    }
    if hosts.is_empty() { Err("a record set with this name has no records") } else { Ok(()) }
}

/// Returns the configuration of the health check with this id. Errors: it cannot be used.
fn config<'a>(id: &Node, all: &HealthChecks<'a>) -> Result<(&'a Node, &'a Node), &'static str> {
    let missing =
        "this health check is missing; add the output of `aws route53 list-health-checks`";
    let entry = *id.value().and_then(|id| all.get(id)).ok_or(missing)?;
    let config = entry.at("HealthCheckConfig").ok_or(missing)?;
    if ["Inverted", "Disabled"].iter().any(|key| peek(config, key) == Some("true")) {
        return Err("its health check is inverted or disabled");
    }
    Ok((entry, config))
}

fn health_check<'a>(id: &Node, all: &HealthChecks<'a>) -> Result<Health<'a>, &'static str> {
    let (entry, config) = config(id, all)?;
    let health = match peek(config, "Type") {
        Some("CALCULATED") => calculated(config, all)?,
        _ => probing(config)?,
    };
    consume_common(entry, config);
    Ok(health)
}

fn consume_common(entry: &Node, config: &Node) {
    entry.ignore(&["Id", "CallerReference", "HealthCheckVersion"]);
    config.ignore(&["Type", "Inverted", "Disabled", "MeasureLatency"]);
}

fn calculated<'a>(parent: &Node, all: &HealthChecks<'a>) -> Result<Health<'a>, &'static str> {
    let (mut checks, mut first) = (Vec::new(), None);
    for (id, number) in parent.items("ChildHealthChecks").iter().zip(1..) {
        let (entry, config) = config(id, all)?;
        let Health { checks: own, host, port, .. } = probing(config)?;
        if first.get_or_insert((host, port)).0 != host {
            return Err("the child checks of its calculated health check probe different hosts");
        }
        consume_common(entry, config);
        for mut check in own {
            (check["name"], check["port"]) = (json!(format!("child-{number}")), json!(port));
            checks.push(check);
        }
    }
    let (host, port) = first.ok_or("its calculated health check has no child checks")?;
    Ok(Health { checks, quorum: parent.number("HealthThreshold"), host, port })
}

fn probing(config: &Node) -> Result<Health<'_>, &'static str> {
    let (kind, usual_port, timeout) = match peek(config, "Type") {
        Some("HTTP" | "HTTP_STR_MATCH") => ("http", 80, 6),
        Some("HTTPS" | "HTTPS_STR_MATCH") => ("https", 443, 6),
        Some("TCP") => ("tcp", PORT, 10),
        _ => return Err("its health check probes no endpoint; write a PromQL or command check"),
    };
    let (ip, domain) = (config.text("IPAddress"), config.text("FullyQualifiedDomainName"));
    let host = ip.or(domain).ok_or("its health check has no address")?;
    let mut check = json!({"name": kind, "type": kind});
    if kind != "tcp" {
        let path = config.text("ResourcePath").unwrap_or_default();
        check["path"] = format!("/{}", path.strip_prefix('/').unwrap_or(path)).into();
        check["host"] = ip.and(domain).into();
        check["expect"] =
            json!({"status": ["200-399"], "body_contains": config.text("SearchString")});
    }
    if kind == "https" {
        check["tls"] = json!({"verify": false, "allow_expired": true});
        if ip.and(domain).is_none() {
            config.change("the Host header is set to the service's DNS name");
        }
    }
    config.ignore_if("EnableSNI", if kind == "https" { "true" } else { "false" });
    let interval = config.number::<u8>("RequestInterval").unwrap_or(30);
    let (interval, timeout) = (Duration::from_secs(interval.into()), Duration::from_secs(timeout));
    if !request::timing(&mut check, interval, timeout) {
        config.change(request::LONG_TIMEOUT);
    }
    let count = json!(config.number::<u8>("FailureThreshold").unwrap_or(3));
    check["confirm"] = check["interval"].clone();
    (check["rise"], check["fall"]) = (count.clone(), count);
    let port = config.number("Port").unwrap_or(usual_port);
    Ok(Health { checks: vec![check], quorum: None, host, port })
}
