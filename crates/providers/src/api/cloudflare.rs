//! Cloudflare's DNS records API.
//!
//! A batch is one transaction, and fails if it deletes an id that is gone; that is the fence. Its
//! records reach the edge one by one, so addresses are patched, never deleted and created again.

use std::time::Duration;

use async_trait::async_trait;
use holdfast_notify::Secret;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use url::Url;

use super::http::{Http, failure, unreadable};
use super::{Connections, Cursor, Failure, Limits, Page, Provider};
use crate::records::{Change, Kind, Record};

const PUBLIC: &str = "https://api.cloudflare.com/client/v4";
const PER_PAGE: usize = 5000;

pub(super) struct Cloudflare {
    http: Http,
    headers: HeaderMap,
    token: Secret,
}

#[derive(Deserialize)]
struct Listing {
    result: Vec<Listed>,
    result_info: Pages,
}

#[derive(Deserialize)]
struct Pages {
    page: u32,
    total_pages: u32,
}

#[derive(Deserialize)]
struct Listed {
    id: String,
    name: String,
    r#type: String,
    #[serde(default)]
    content: String,
    ttl: u32,
    #[serde(default)]
    proxied: bool,
}

#[derive(Debug, Default, Serialize)]
struct Batch {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deletes: Vec<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    patches: Vec<Value>,
    posts: Vec<Value>,
}

impl Cloudflare {
    pub(super) fn new(spec: &DnsProvider, with: &Connections<'_>) -> Result<Self, String> {
        let bearer = HeaderValue::from_str(&format!("Bearer {}", spec.secret));
        let bearer = bearer.map_err(|_| "secret: it is not an API token")?;
        let json = HeaderValue::from_static("application/json");
        Ok(Self {
            http: Http::new(spec, PUBLIC, &format!("zones/{}/dns_records", spec.zone_id), with)?,
            headers: [(AUTHORIZATION, bearer), (CONTENT_TYPE, json)].into_iter().collect(),
            token: Secret::new(&spec.secret),
        })
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        url: Url,
        body: Vec<u8>,
    ) -> Result<T, Failure> {
        let answer = self.http.send(method, &url, self.headers.clone(), body).await?;
        if answer.status == 200 {
            return serde_json::from_slice(&answer.body).map_err(|_| unreadable("Cloudflare"));
        }
        let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let message = said["errors"][0]["message"].as_str().unwrap_or_default();
        Err(failure(&answer, false, message, std::slice::from_ref(&self.token)))
    }
}

impl Batch {
    /// Adds a change, and fills in the ids of the records that it keeps or patches.
    fn add(&mut self, change: &mut Change) {
        let (kind, name) = (change.kind, change.name.as_str());
        let (old_ttl, mut old) =
            change.before.clone().map(|it| (it.ttl, it.values)).unwrap_or_default();
        if let Some(after) = &mut change.after {
            let ttl = after.ttl;
            let kept: Vec<_> = after.values.keys().map(|value| old.remove(value)).collect();
            for ((value, id), kept) in after.values.iter_mut().zip(kept) {
                let is_unchanged = kept.is_some() && old_ttl == ttl;
                // The fence needs a new id.
                let spare = || old.pop_first().map(|(_, id)| id);
                *id =
                    if kind == Kind::Txt { kept } else { kept.or_else(spare) }.unwrap_or_default();
                let content = kind.spelled(value);
                let mut record =
                    json!({ "name": name, "type": kind.label(), "content": content, "ttl": ttl });
                if id.is_empty() {
                    self.posts.push(record);
                } else if !is_unchanged {
                    record["id"] = id.as_str().into();
                    self.patches.push(record);
                }
            }
        }
        self.deletes.extend(old.into_values().map(|id| json!({ "id": id })));
    }
}

#[async_trait]
impl Provider for Cloudflare {
    /// A quarter of the 1,200 requests that an account has in five minutes, and a free plan's batch.
    fn limits(&self) -> Limits {
        Limits {
            gap: Duration::from_secs(1),
            records: 200,
            pages_by_offset: true,
            checks_absence: false,
        }
    }

    async fn list(&self, mut cursor: Cursor) -> Result<Page, Failure> {
        // In this order, a record that is replaced keeps its place.
        cursor.extend([("order", "name".to_owned()), ("per_page", PER_PAGE.to_string())]);
        let listing: Listing =
            self.call(Method::GET, self.http.url("", cursor), Vec::new()).await?;
        let read = |listed: Listed| {
            Some(Record {
                name: DnsName::new(&listed.name).ok()?,
                kind: Kind::named(&listed.r#type),
                ttl: listed.ttl,
                value: listed.content,
                handle: listed.id,
                feature: listed.proxied.then_some("Cloudflare's proxy"),
            })
        };
        let Pages { page, total_pages } = listing.result_info;
        Ok(Page {
            records: listing.result.into_iter().filter_map(read).collect(),
            next: Vec::from_iter((page < total_pages).then(|| ("page", (page + 1).to_string()))),
        })
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let mut batch = Batch::default();
        for change in &mut *changes {
            batch.add(change);
        }
        let body =
            serde_json::to_vec(&batch).map_err(|error| Failure::failed(error.to_string()))?;
        let said: Value =
            self.call(Method::POST, self.http.url("/batch", Vec::new()), body).await?;
        let sets = changes.iter_mut().filter_map(|change| change.after.as_mut());
        let posted = sets.flat_map(|set| set.values.values_mut()).filter(|id| id.is_empty());
        for (index, id) in posted.enumerate() {
            let new = said["result"]["posts"][index]["id"].as_str();
            *id = new.ok_or_else(|| unreadable("Cloudflare"))?.to_owned();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::RecordSet;

    /// The id of each old record is its value in capitals.
    fn batch(kind: Kind, before: &[&str], ttl: u32, after: &[&str]) -> String {
        let values = before.iter().map(|it| ((*it).to_owned(), it.to_uppercase())).collect();
        let mut change = Change {
            name: "www.example.com".parse().expect("a name"),
            kind,
            before: Some(RecordSet { ttl: 60, values, feature: None }),
            after: Some(RecordSet::new(ttl, after.iter().map(|it| (*it).to_owned()))),
        };
        let mut batch = Batch::default();
        batch.add(&mut change);
        let parts = [("delete", batch.deletes), ("patch", batch.patches), ("post", batch.posts)];
        let words = parts.iter().flat_map(|(verb, records)| {
            let text = |record: &Value, key: &str| record[key].as_str().unwrap_or("").to_owned();
            records
                .iter()
                .map(move |it| format!("{verb} {}{}", text(it, "id"), text(it, "content")))
        });
        words.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn addresses_are_patched_in_place_and_the_fence_is_replaced() {
        assert_eq!(batch(Kind::A, &["a"], 60, &["b"]), "patch Ab");
        assert_eq!(batch(Kind::A, &["b", "c"], 60, &["a", "b"]), "patch Ca");
        assert_eq!(batch(Kind::A, &["a", "b"], 60, &["c"]), "delete B, patch Ac");
        assert_eq!(batch(Kind::A, &["a"], 30, &["a", "b"]), "patch Aa, post b");
        assert_eq!(batch(Kind::Txt, &["a"], 60, &["b"]), "delete A, post \"b\"");
    }
}
