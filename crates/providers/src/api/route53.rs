//! Amazon Route 53.
//!
//! A batch is one transaction. A DELETE fails unless it names the exact record set, and a CREATE
//! fails if the set exists, so the pair is a compare-and-swap.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_backup::store::{AwsSigner, IamRole};
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quick_xml::escape::partial_escape;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::http::{Http, failure, unreadable};
use super::{Connections, Cursor, Failure, Limits, Page, Provider};
use crate::records::{Change, Kind, Record, RecordSet};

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
    alias_target: Option<IgnoredAny>,
    set_identifier: Option<IgnoredAny>,
    health_check_id: Option<IgnoredAny>,
    traffic_policy_instance_id: Option<IgnoredAny>,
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

    async fn call(&self, method: Method, query: Cursor, body: String) -> Result<String, Failure> {
        let url = self.http.url("", query);
        let signed = self.signer.sign(method.as_str(), &url, body.as_bytes()).await;
        let (mut headers, secrets) = signed.map_err(|failed| Failure::failed(failed.why))?;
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
        Err(failure(&answer, is_throttled, format!("{code} {message}").trim(), &secrets))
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
    let next = next.into_iter().filter_map(|(key, value)| Some((key, value?)));
    let next: Cursor = next.filter(|_| listing.is_truncated).collect();
    let mut records = Vec::new();
    for set in listing.resource_record_sets.all {
        // Only names that no service can have are escaped, and in octal, unlike in zone files.
        let is_plain = !set.name.contains('\\');
        let Some(name) = DnsName::new(&set.name).ok().filter(|_| is_plain) else { continue };
        let has_policy = set.set_identifier.is_some()
            || set.health_check_id.is_some()
            || set.traffic_policy_instance_id.is_some();
        let feature = set.alias_target.map(|_| "a Route 53 alias");
        let feature = feature.or(has_policy.then_some("a Route 53 routing policy"));
        let values = set.resource_records.all.into_iter().map(|value| value.text);
        let (kind, ttl) = (Kind::named(&set.r#type), set.ttl);
        // An alias has no values.
        records.extend(values.chain(feature.map(|_| String::new())).map(|value| Record {
            name: name.clone(),
            kind,
            ttl,
            handle: value.clone(),
            value,
            feature,
        }));
    }
    (listing.is_truncated != next.is_empty()).then_some(Page { records, next })
}

fn push_change(xml: &mut String, action: &str, change: &Change, set: &RecordSet) {
    let (name, kind, ttl) = (change.name.as_str(), change.kind.label(), set.ttl);
    let _ = write!(
        xml,
        "<Change><Action>{action}</Action><ResourceRecordSet><Name>{name}.</Name>\
         <Type>{kind}</Type><TTL>{ttl}</TTL><ResourceRecords>"
    );
    for handle in set.values.values() {
        let value = partial_escape(handle.as_str());
        let _ = write!(xml, "<ResourceRecord><Value>{value}</Value></ResourceRecord>");
    }
    xml.push_str("</ResourceRecords></ResourceRecordSet></Change>");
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
        }
    }

    async fn list(&self, cursor: Cursor) -> Result<Page, Failure> {
        let xml = self.call(Method::GET, cursor, String::new()).await?;
        page(&xml).ok_or_else(|| unreadable("Route 53"))
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let mut xml = format!(
            "<ChangeResourceRecordSetsRequest xmlns=\"{NAMESPACE}\"><ChangeBatch><Changes>"
        );
        for change in changes {
            for (value, handle) in change.after.iter_mut().flat_map(|set| &mut set.values) {
                *handle = change.kind.spelled(value);
            }
            for (action, set) in [("DELETE", &change.before), ("CREATE", &change.after)] {
                if let Some(set) = set {
                    push_change(&mut xml, action, change, set);
                }
            }
        }
        xml.push_str("</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>");
        let response = self.call(Method::POST, Vec::new(), xml).await?;
        response.contains("<ChangeInfo>").then_some(()).ok_or_else(|| unreadable("Route 53"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(sets: &str, end: &str) -> Option<Page> {
        page(&format!("<R><ResourceRecordSets>{sets}</ResourceRecordSets>{end}</R>"))
    }

    #[test]
    fn aliases_and_routing_policies_are_recognized() {
        let values = "<TTL>5</TTL><ResourceRecords><ResourceRecord><Value>192.0.2.1</Value>\
                      </ResourceRecord></ResourceRecords>";
        let alias = "<AliasTarget><DNSName>lb.example.</DNSName></AliasTarget>";
        let weighted = format!("<SetIdentifier>eu</SetIdentifier><Weight>1</Weight>{values}");
        for (name, rest, expected) in [
            ("a", values, Some(None)),
            ("a", alias, Some(Some("a Route 53 alias"))),
            ("a", &weighted, Some(Some("a Route 53 routing policy"))),
            ("\\052", values, None),
        ] {
            let set = format!(
                "<ResourceRecordSet><Name>{name}.test.</Name><Type>A</Type>{rest}</ResourceRecordSet>"
            );
            let page = listing(&set, "<IsTruncated>false</IsTruncated>").expect("readable");
            assert_eq!(page.records.first().map(|record| record.feature), expected, "{set}");
        }
    }

    #[test]
    fn a_partial_listing_is_never_taken_for_the_whole_zone() {
        let truncated = "<IsTruncated>true</IsTruncated>";
        let next = "<NextRecordName>b.test.</NextRecordName><NextRecordType>A</NextRecordType>";
        let page_of_more = listing("", &format!("{truncated}{next}")).expect("readable");
        assert_eq!(page_of_more.next, [("name", "b.test.".into()), ("type", "A".into())]);
        assert!(listing("", truncated).is_none());
        assert!(page("<html><body>Sign in</body></html>").is_none());
    }
}
