//! Amazon Route 53.
//!
//! A batch is one transaction. A DELETE fails unless it names the exact record set, and a CREATE
//! fails if the set exists, so the pair is a compare-and-swap.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_notify::aws::{AwsSigner, IamRole};
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quick_xml::escape::partial_escape;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::http::{Http, failure, unreadable};
use super::{Connections, Cursor, Failure, Found, Limits, Page, Provider};
use crate::records::{Change, Destination, Feature, Kind, Record, RecordSet, Route, Weight};

const PUBLIC: &str = "https://route53.amazonaws.com";
const NAMESPACE: &str = "https://route53.amazonaws.com/doc/2013-04-01/";

pub(super) struct Route53 {
    http: Http,
    signer: AwsSigner,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    resource_record_sets: Sets,
    is_truncated: bool,
    next_record_name: Option<String>,
    next_record_type: Option<String>,
    next_record_identifier: Option<String>,
}

#[derive(Deserialize)]
struct Sets {
    #[serde(default, rename = "ResourceRecordSet")]
    all: Vec<Listed>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    name: String,
    r#type: String,
    #[serde(default, rename = "TTL")]
    ttl: u32,
    #[serde(default)]
    resource_records: Values,
    alias_target: Option<AliasTarget>,
    set_identifier: Option<String>,
    weight: Option<u8>,
    health_check_id: Option<IgnoredAny>,
    traffic_policy_instance_id: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AliasTarget {
    #[serde(rename = "DNSName")]
    dns_name: String,
    #[serde(default)]
    hosted_zone_id: String,
    #[serde(default)]
    evaluate_target_health: bool,
}

/// A failed request.
struct ApiError {
    failure: Failure,
    /// `true` if the caller may make the changes, but they do not fit the zone's records.
    is_invalid_batch: bool,
}

impl From<Failure> for ApiError {
    fn from(failure: Failure) -> Self {
        Self { failure, is_invalid_batch: false }
    }
}

#[derive(Default, Deserialize)]
struct Values {
    #[serde(default, rename = "ResourceRecord")]
    all: Vec<Value>,
}

#[derive(Deserialize)]
struct Value {
    #[serde(rename = "Value")]
    text: String,
}

impl Route53 {
    pub(super) fn new(spec: &DnsProvider, with: &Connections<'_>) -> Result<Self, String> {
        let region = if spec.region.is_empty() { "us-east-1" } else { &spec.region };
        let signer = if spec.role.is_empty() {
            AwsSigner::with_key("route53", region, &spec.access_key_id, &spec.secret)
        } else {
            let role = IamRole::parse(&spec.role, &|name| std::env::var(name).ok());
            let role = role.ok_or("role: its URL is invalid")?;
            let courier = Arc::new((with.courier)(role.local_service()));
            AwsSigner::with_role("route53", region, role, courier)
        };
        let path = format!("2013-04-01/hostedzone/{}/rrset", spec.zone_id);
        Ok(Self { http: Http::new(spec, PUBLIC, &path, with)?, signer })
    }

    async fn call(&self, method: Method, query: Cursor, body: String) -> Result<String, ApiError> {
        let url = self.http.url("", query);
        let signed = self.signer.sign(method.as_str(), &url, body.as_bytes()).await;
        let (mut headers, secrets) = signed.map_err(|failed| Failure::unavailable(failed.why))?;
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        let answer = self.http.send(method, &url, headers, body.into_bytes()).await?;
        let text = String::from_utf8_lossy(&answer.body);
        if answer.status == 200 {
            return Ok(text.into_owned());
        }
        let (code, message) = (element(&text, "Code"), element(&text, "Message"));
        // Route 53 throttles with status 400.
        let is_throttled = code.starts_with("Throttling") || code == "PriorRequestNotComplete";
        // This message quotes the signed request.
        let message = if code == "SignatureDoesNotMatch" { "" } else { message.as_str() };
        Err(ApiError {
            failure: failure(&answer, is_throttled, format!("{code} {message}").trim(), &secrets),
            // This error is either a code or the root element.
            is_invalid_batch: code == "InvalidChangeBatch" || text.contains("<InvalidChangeBatch"),
        })
    }

    async fn post(&self, changes: &[Change]) -> Result<(), ApiError> {
        let response = self.call(Method::POST, Vec::new(), batch(changes)).await?;
        if response.contains("<ChangeInfo>") { Ok(()) } else { Err(unreadable("Route 53").into()) }
    }
}

impl Listed {
    fn unsupported_feature(&self) -> Option<&'static str> {
        if self.traffic_policy_instance_id.is_some() {
            Some("a Route 53 traffic policy")
        } else if self.set_identifier.is_some() && self.weight.is_none() {
            Some("a Route 53 routing policy other than simple or weighted")
        } else {
            self.health_check_id.map(|_| "a Route 53 health check")
        }
    }

    fn into_records(self) -> Vec<Record> {
        // Only names that no service can have are escaped, and in octal, unlike in zone files.
        let is_plain = !self.name.contains('\\');
        let Some(name) = DnsName::new(&self.name).ok().filter(|_| is_plain) else {
            return Vec::new();
        };
        let kind = Kind::named(&self.r#type);
        let ttl = self.ttl;
        let record = |value: String, feature| Record {
            name: name.clone(),
            kind,
            ttl,
            handle: value.clone(),
            value,
            feature,
        };
        if let Some(feature) = self.unsupported_feature() {
            return vec![record(String::new(), Some(Feature::Unsupported(feature.into())))];
        }
        let values = self.resource_records.all.into_iter().map(|value| value.text);
        let weight = self.set_identifier.zip(self.weight);
        let weight = weight.map(|(identifier, value)| Weight { identifier, value });
        let destination = match self.alias_target {
            Some(alias) => Destination::Alias {
                host: Kind::Cname.canonical(&alias.dns_name),
                zone_id: alias.hosted_zone_id,
                evaluates_health: alias.evaluate_target_health,
            },
            None if weight.is_some() => Destination::Values { ttl, values: values.collect() },
            None => return values.map(|value| record(value, None)).collect(),
        };
        vec![record(String::new(), Some(Feature::Route(Route { weight, destination })))]
    }
}

/// Returns the text of the first element with this name, at any depth: errors have several shapes.
fn element(xml: &str, name: &str) -> String {
    let text = xml.split_once(&format!("<{name}>")).and_then(|(_, rest)| rest.split('<').next());
    let text = text.unwrap_or_default();
    quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), Into::into)
}

fn page(xml: &str) -> Option<Page> {
    let listing: Listing = quick_xml::de::from_str(xml).ok()?;
    let next = [
        ("name", listing.next_record_name),
        ("type", listing.next_record_type),
        ("identifier", listing.next_record_identifier),
    ];
    let next = next.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let next: Cursor = next.filter(|_| listing.is_truncated).collect();
    let records =
        listing.resource_record_sets.all.into_iter().flat_map(Listed::into_records).collect();
    (listing.is_truncated != next.is_empty()).then_some(Page { records, next })
}

/// Returns the text by which Route 53 orders a name, such as `com.example.www.`.
fn sort_key(name: &str) -> String {
    name.trim_end_matches('.').rsplit('.').flat_map(|label| [label, "."]).collect()
}

/// Returns how many of the names, from the first, are complete in a page that starts at the first.
fn count_fully_listed_names(names: &[DnsName], page: &Page) -> usize {
    let next = page.next.iter().find(|(key, _)| key == "name").map(|(_, name)| sort_key(name));
    let keys: Vec<String> = names.iter().map(|name| sort_key(name.as_str())).collect();
    let is_complete = |key: &String| *key >= keys[0] && next.as_ref().is_none_or(|next| key < next);
    keys.iter().take_while(|key| is_complete(key)).count()
}

/// Returns the Route 53 sets that make up a set of one name and type.
fn routes(set: &RecordSet) -> Vec<Route> {
    if !set.routes.is_empty() {
        return set.routes.clone();
    }
    let values = set.values.values().cloned().collect();
    vec![Route { weight: None, destination: Destination::Values { ttl: set.ttl, values } }]
}

fn batch(changes: &[Change]) -> String {
    let mut xml =
        format!("<ChangeResourceRecordSetsRequest xmlns=\"{NAMESPACE}\"><ChangeBatch><Changes>");
    for change in changes {
        for (action, set) in [("DELETE", &change.before), ("CREATE", &change.after)] {
            for route in set.iter().flat_map(routes) {
                push_change(&mut xml, action, change, &route);
            }
        }
    }
    xml + "</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>"
}

fn push_change(xml: &mut String, action: &str, change: &Change, route: &Route) {
    let name = change.name.as_str();
    let kind = change.kind.label();
    let _ = write!(xml, "<Change><Action>{action}</Action><ResourceRecordSet>");
    let _ = write!(xml, "<Name>{name}.</Name><Type>{kind}</Type>");
    if let Some(Weight { identifier, value }) = &route.weight {
        let identifier = partial_escape(identifier.as_str());
        let _ = write!(xml, "<SetIdentifier>{identifier}</SetIdentifier><Weight>{value}</Weight>");
    }
    match &route.destination {
        Destination::Values { ttl, values } => {
            let _ = write!(xml, "<TTL>{ttl}</TTL><ResourceRecords>");
            for value in values {
                let value = partial_escape(value.as_str());
                let _ = write!(xml, "<ResourceRecord><Value>{value}</Value></ResourceRecord>");
            }
            xml.push_str("</ResourceRecords>");
        }
        Destination::Alias { host, zone_id, evaluates_health } => {
            let host = partial_escape(host.as_str());
            let _ = write!(
                xml,
                "<AliasTarget><HostedZoneId>{zone_id}</HostedZoneId><DNSName>{host}.</DNSName>\
                 <EvaluateTargetHealth>{evaluates_health}</EvaluateTargetHealth></AliasTarget>"
            );
        }
    }
    xml.push_str("</ResourceRecordSet></Change>");
}

/// Returns the deletion of a set that no zone has.
fn permission_test_deletion(name: &DnsName, kind: Kind) -> Change {
    let value = match kind {
        Kind::A => "192.0.2.0",
        Kind::Aaaa => "2001:db8::",
        _ => "holdfast.invalid",
    };
    let route = Route {
        weight: Some(Weight { identifier: "holdfast-permission-check".into(), value: 0 }),
        destination: Destination::Values { ttl: 1, values: vec![kind.spelled(value)] },
    };
    Change {
        name: name.clone(),
        kind,
        before: Some(RecordSet::from_routes(kind, vec![route])),
        after: None,
    }
}

#[async_trait]
impl Provider for Route53 {
    /// Half of the five requests that an account has each second, and as many of the longest values
    /// as fit into the 32,000 characters of a batch.
    fn limits(&self) -> Limits {
        Limits {
            gap: Duration::from_millis(400),
            records: 120,
            pages_by_offset: false,
            checks_absence: false,
            page: 300,
            lookups_per_name: 1,
            reads_ahead: true,
        }
    }

    async fn list(&self, cursor: Cursor) -> Result<Page, Failure> {
        let xml =
            self.call(Method::GET, cursor, String::new()).await.map_err(|error| error.failure)?;
        page(&xml).ok_or_else(|| unreadable("Route 53"))
    }

    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure> {
        let start = names.first().map(|name| ("name".to_owned(), format!("{}.", name.as_str())));
        let page = self.list(Vec::from_iter(start)).await?;
        match count_fully_listed_names(names, &page) {
            0 => Err(Failure::failed(
                "the records of one name do not fit on one page of the provider's API",
            )),
            names => Ok(Found { records: page.records, names }),
        }
    }

    /// An IAM policy can limit names and types. It is evaluated before the batch, which is invalid.
    async fn check_permissions(&self, sets: &[(DnsName, Kind)]) -> Result<(), Failure> {
        let changes: Vec<_> =
            sets.iter().map(|(name, kind)| permission_test_deletion(name, *kind)).collect();
        match self.post(&changes).await {
            Err(error) if !error.is_invalid_batch => Err(error.failure),
            _ => Ok(()),
        }
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        for change in &mut *changes {
            for (value, handle) in change.after.iter_mut().flat_map(|set| &mut set.values) {
                *handle = change.kind.spelled(value);
            }
        }
        self.post(changes).await.map_err(|error| error.failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Zone;

    fn listing(sets: &str, end: &str) -> Option<Page> {
        page(&format!("<R><ResourceRecordSets>{sets}</ResourceRecordSets>{end}</R>"))
    }

    const VALUES: &str = "<TTL>5</TTL><ResourceRecords><ResourceRecord><Value>192.0.2.1</Value>\
                          </ResourceRecord></ResourceRecords>";

    fn name(text: &str) -> DnsName {
        text.parse().expect("a name")
    }

    fn set_xml(label: &str, rest: &str) -> String {
        format!(
            "<ResourceRecordSet><Name>{label}.test.</Name><Type>A</Type>{rest}</ResourceRecordSet>"
        )
    }

    fn read(xml: &str) -> Option<RecordSet> {
        let mut zone = Zone::default();
        for record in listing(xml, "<IsTruncated>false</IsTruncated>").expect("readable").records {
            zone.add(record);
        }
        let first = zone.names().next()?;
        zone.get(first, Kind::A).cloned()
    }

    #[test]
    fn a_deletion_names_a_set_exactly_as_it_was_listed() {
        let alias = "<AliasTarget><HostedZoneId>Z2</HostedZoneId><DNSName>lb.example.</DNSName>\
                     <EvaluateTargetHealth>true</EvaluateTargetHealth></AliasTarget>";
        for weight in ["", "<SetIdentifier>a &amp; b</SetIdentifier><Weight>0</Weight>"] {
            for destination in [VALUES, alias] {
                let xml = set_xml("a", &format!("{weight}{destination}"));
                let change =
                    Change { name: name("a.test"), kind: Kind::A, before: read(&xml), after: None };
                let request = batch(&[change]);
                assert!(
                    request.contains(&format!("DELETE</Action>{xml}</Change></Changes>")),
                    "{request}"
                );
            }
        }
    }

    #[test]
    fn other_policies_and_health_checks_are_unsupported_and_wildcards_are_skipped() {
        for rest in [
            "<SetIdentifier>eu</SetIdentifier><Failover>PRIMARY</Failover>",
            "<SetIdentifier>eu</SetIdentifier><Weight>1</Weight><HealthCheckId>1</HealthCheckId>",
            "<TrafficPolicyInstanceId>1</TrafficPolicyInstanceId>",
        ] {
            let set = read(&set_xml("a", &format!("{rest}{VALUES}"))).expect("a set");
            assert!(set.unsupported.is_some(), "{rest}");
        }
        assert_eq!(read(&set_xml("\\052", VALUES)), None);
    }

    #[test]
    fn a_lookup_counts_only_the_names_before_the_next_page() {
        let names = [name("a.test"), name("_holdfast.a.test")];
        for (next, expected) in
            [("a.test.", 0), ("1.a.test.", 1), ("_holdfast.a.test.", 1), ("b.a.test.", 2)]
        {
            let page = Page { records: Vec::new(), next: vec![("name".into(), next.into())] };
            assert_eq!(count_fully_listed_names(&names, &page), expected, "{next}");
        }
    }

    #[test]
    fn a_partial_listing_is_never_taken_for_the_whole_zone() {
        let truncated = "<IsTruncated>true</IsTruncated>";
        let next = "<NextRecordName>b.test.</NextRecordName><NextRecordType>A</NextRecordType>";
        let page_of_more = listing("", &format!("{truncated}{next}")).expect("readable");
        assert_eq!(
            page_of_more.next,
            [("name".into(), "b.test.".into()), ("type".into(), "A".into())]
        );
        assert!(listing("", truncated).is_none());
        assert!(page("<html><body>Sign in</body></html>").is_none());
    }
}
