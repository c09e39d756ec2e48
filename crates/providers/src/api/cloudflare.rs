//! Cloudflare's DNS records API.
//!
//! A batch is one transaction, and fails if it deletes an id that is gone; that is the fence. Its
//! records reach the edge one by one, so addresses are patched, never deleted and created again.
//!
//! Only some plans allow a TTL below 60 s. If `min_ttl` is lower, the fence is written with it, so
//! the first write shows whether the zone accepts it. If not, all TTLs are raised.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use holdfast_notify::{FileAnswer, Secret};
use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::http::{Http, failure, unreadable};
use super::{Connections, Cursor, Failure, FailureKind, Found, Limits, Page, Provider};
use crate::records::{CLOUDFLARE_MIN_TTL, Change, Feature, Kind, Record};

const PUBLIC: &str = "https://api.cloudflare.com/client/v4";
const PER_PAGE: usize = 5000;
/// The TTL that means "automatic". Proxied records have no other.
const AUTOMATIC_TTL: u32 = 1;
/// The TTL that resolvers get for an automatic one.
const AUTOMATIC_TTL_SECONDS: u32 = 300;
/// The longest that a write waits for the listing of its proxied names.
const PROXY_LOOKUP_LIMIT: Duration = Duration::from_secs(3);
/// The longest that it then waits for each batch of empty patches.
const PROXY_PATCH_LIMIT: Duration = Duration::from_millis(1500);
const PROXY_PATCH_ATTEMPTS: usize = 2;

pub(super) struct Cloudflare {
    http: Http,
    headers: HeaderMap,
    token: Secret,
    /// The lowest TTL that the zone has not rejected; `None` if every plan allows `min_ttl`.
    lowest_ttl: Option<AtomicU32>,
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
        let bearer = HeaderValue::from_bytes(format!("Bearer {}", spec.secret).as_bytes());
        let bearer = bearer.map_err(|_| "secret: it is not an API token")?;
        let json = HeaderValue::from_static("application/json");
        let min_ttl = u32::try_from(spec.min_ttl().as_secs()).unwrap_or(u32::MAX);
        Ok(Self {
            http: Http::new(spec, PUBLIC, &format!("zones/{}/dns_records", spec.zone_id), with)?,
            headers: [(AUTHORIZATION, bearer), (CONTENT_TYPE, json)].into_iter().collect(),
            token: Secret::new(&spec.secret),
            lowest_ttl: (min_ttl < CLOUDFLARE_MIN_TTL).then(|| AtomicU32::new(min_ttl)),
        })
    }

    /// Keeps a proxy that was turned on since the last read. A patch keeps it anyway, but the
    /// deletion of a proxied record would expose the origin.
    ///
    /// A failover must not depend on reads. If they fail, a batch of empty patches returns the
    /// records instead. If that fails too, the write relies on the last read.
    async fn preserve_new_proxy_flags(&self, changes: &mut [Change]) -> Result<(), Failure> {
        if optional_read_succeeds(PROXY_LOOKUP_LIMIT, self.read_proxy_flags_by_listing(changes))
            .await?
        {
            return Ok(());
        }
        for _ in 0..PROXY_PATCH_ATTEMPTS {
            if optional_read_succeeds(PROXY_PATCH_LIMIT, self.read_proxy_flags_by_patch(changes))
                .await?
            {
                return Ok(());
            }
        }
        tracing::warn!("cannot read Cloudflare's proxy settings; using those of the last scan");
        Ok(())
    }

    async fn read_proxy_flags_by_patch(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let answer = self.send_batch(&Batch::for_reading_proxy_flags(changes)).await?;
        copy_proxy_flags(&patched_records(&self.parse::<Value>(&answer)?), changes);
        Ok(())
    }

    async fn read_proxy_flags_by_listing(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let names = names_losing_unproxied_records(changes);
        let mut filter = vec![("proxied".to_owned(), "true".to_owned())];
        match names.first() {
            None => return Ok(()),
            Some(name) if names.len() == 1 => {
                filter.push(("name.exact".into(), name.as_str().into()))
            }
            Some(_) => {}
        }
        let mut cursor = Cursor::new();
        loop {
            let page = self.list([filter.clone(), cursor].concat()).await?;
            copy_proxy_flags(&page.records, changes);
            if page.next.is_empty() {
                return Ok(());
            }
            cursor = page.next;
        }
    }

    async fn post(&self, changes: &mut [Change]) -> Result<FileAnswer, Failure> {
        let mut batch = Batch::default();
        for change in changes {
            batch.add(change);
        }
        self.send_batch(&batch).await
    }

    async fn send_batch(&self, batch: &Batch) -> Result<FileAnswer, Failure> {
        let body = serde_json::to_vec(batch).map_err(|error| Failure::failed(error.to_string()))?;
        let url = self.http.url("/batch", Vec::new());
        self.http.send(Method::POST, &url, self.headers.clone(), body).await
    }

    /// Posts a batch, and repeats it with higher TTLs if a low one may have caused its rejection.
    async fn post_with_accepted_ttl(&self, changes: &mut [Change]) -> Result<FileAnswer, Failure> {
        let Some(lowest) = &self.lowest_ttl else { return self.post(changes).await };
        let ttl = lowest.load(Ordering::Relaxed);
        set_lowest_ttl(changes, ttl);
        let answer = self.post(changes).await?;
        if answer.status != 400 || ttl == CLOUDFLARE_MIN_TTL {
            return Ok(answer);
        }
        // The wording is not part of the API, so it only decides whether the low TTL is tried again.
        let names_ttl = answer.body.windows(3).any(|text| text.eq_ignore_ascii_case(b"ttl"));
        set_lowest_ttl(changes, CLOUDFLARE_MIN_TTL);
        let answer = self.post(changes).await?;
        if answer.status == 200 && names_ttl {
            lowest.store(CLOUDFLARE_MIN_TTL, Ordering::Relaxed);
        }
        Ok(answer)
    }

    fn parse<T: DeserializeOwned>(&self, answer: &FileAnswer) -> Result<T, Failure> {
        if answer.status == 200 {
            return serde_json::from_slice(&answer.body).map_err(|_| unreadable("Cloudflare"));
        }
        let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let message = said["errors"][0]["message"].as_str().unwrap_or_default();
        Err(failure(answer, false, message, std::slice::from_ref(&self.token)))
    }
}

impl Listed {
    fn into_record(self) -> Option<Record> {
        Some(Record {
            name: DnsName::new(&self.name).ok()?,
            kind: Kind::named(&self.r#type),
            ttl: match self.ttl {
                _ if self.proxied => 0,
                AUTOMATIC_TTL => AUTOMATIC_TTL_SECONDS,
                ttl => ttl,
            },
            value: self.content,
            handle: self.id,
            feature: self.proxied.then_some(Feature::Proxied),
        })
    }
}

/// Returns `true` if an optional read succeeds in time. Errors: throttling, which covers writes too.
async fn optional_read_succeeds(
    limit: Duration,
    read: impl Future<Output = Result<(), Failure>>,
) -> Result<bool, Failure> {
    match tokio::time::timeout(limit, read).await {
        Ok(Err(failure)) if matches!(failure.kind, FailureKind::Throttled(_)) => Err(failure),
        result => Ok(matches!(result, Ok(Ok(())))),
    }
}

fn names_losing_unproxied_records(changes: &[Change]) -> BTreeSet<DnsName> {
    changes
        .iter()
        .filter(|change| change.kind != Kind::Txt && change.shrinks())
        .filter(|change| change.before.as_ref().is_some_and(|set| !set.is_proxied))
        .map(|change| change.name.clone())
        .collect()
}

fn patched_records(response: &Value) -> Vec<Record> {
    let patches = response["result"]["patches"].as_array().into_iter().flatten();
    patches.filter_map(|record| Listed::deserialize(record).ok()?.into_record()).collect()
}

/// Proxies the new sets at every name that has a proxied record.
fn copy_proxy_flags(records: &[Record], changes: &mut [Change]) {
    for record in records.iter().filter(|record| record.feature == Some(Feature::Proxied)) {
        let at_name = changes.iter_mut().filter(|change| change.name == record.name);
        for set in at_name.filter_map(|change| change.after.as_mut()) {
            set.is_proxied = true;
            set.ttl = 0;
        }
    }
}

/// Gives the fence, which is the first change, exactly this TTL, and no other set a lower one.
fn set_lowest_ttl(changes: &mut [Change], lowest: u32) {
    for (index, change) in changes.iter_mut().enumerate() {
        if let Some(set) = change.after.as_mut().filter(|set| !set.is_proxied) {
            set.ttl = if index == 0 { lowest } else { set.ttl.max(lowest) };
        }
    }
}

impl Batch {
    /// Creates a batch that returns the records which may have become proxied. It changes nothing,
    /// so it needs no fence.
    fn for_reading_proxy_flags(changes: &[Change]) -> Self {
        let names = names_losing_unproxied_records(changes);
        let at_names = changes.iter().filter(|change| names.contains(&change.name));
        let ids = at_names.flat_map(|change| &change.before).flat_map(|set| set.values.values());
        Self { patches: ids.map(|id| json!({ "id": id })).collect(), ..Self::default() }
    }

    /// Adds a change, and fills in the ids of the records that it keeps or patches.
    fn add(&mut self, change: &mut Change) {
        let (kind, name) = (change.kind, change.name.as_str());
        let (old_ttl, mut old) =
            change.before.clone().map(|it| (it.ttl, it.values)).unwrap_or_default();
        if let Some(after) = &mut change.after {
            let is_proxied = after.is_proxied;
            let ttl = if is_proxied { AUTOMATIC_TTL } else { after.ttl };
            let kept: Vec<_> = after.values.keys().map(|value| old.remove(value)).collect();
            for ((value, id), kept) in after.values.iter_mut().zip(kept) {
                let is_unchanged = kept.is_some() && old_ttl == ttl && !is_proxied;
                // The fence needs a new id.
                let spare = || old.pop_first().map(|(_, id)| id);
                *id =
                    if kind == Kind::Txt { kept } else { kept.or_else(spare) }.unwrap_or_default();
                let content = kind.spelled(value);
                let mut record =
                    json!({ "name": name, "type": kind.label(), "content": content, "ttl": ttl });
                // Never `false`: a patch must keep a proxy that was turned on since the last read.
                if is_proxied {
                    record["proxied"] = true.into();
                }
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
            page: PER_PAGE,
            lookups_per_name: 2,
            reads_ahead: false,
        }
    }

    async fn list(&self, mut cursor: Cursor) -> Result<Page, Failure> {
        // In this order, a record that is replaced keeps its place.
        cursor.push(("order".into(), "name".into()));
        cursor.push(("per_page".into(), PER_PAGE.to_string()));
        let url = self.http.url("", cursor);
        let answer = self.http.send(Method::GET, &url, self.headers.clone(), Vec::new()).await?;
        let listing: Listing = self.parse(&answer)?;
        let Pages { page, total_pages } = listing.result_info;
        let next = (page < total_pages).then(|| ("page".to_owned(), (page + 1).to_string()));
        Ok(Page {
            records: listing.result.into_iter().filter_map(Listed::into_record).collect(),
            next: Vec::from_iter(next),
        })
    }

    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure> {
        let filter = names.first().map(|name| ("name.exact".to_owned(), name.as_str().to_owned()));
        let page = self.list(Vec::from_iter(filter)).await?;
        if !page.next.is_empty() {
            return Err(Failure::failed(
                "the records of one name do not fit on one page of the provider's API",
            ));
        }
        Ok(Found { records: page.records, names: 1 })
    }

    /// A token's permissions cover a whole zone, so a write of the fence has tested them.
    async fn check_permissions(&self, _: &[(DnsName, Kind)]) -> Result<(), Failure> {
        Ok(())
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        self.preserve_new_proxy_flags(changes).await?;
        let answer = self.post_with_accepted_ttl(changes).await?;
        let said: Value = self.parse(&answer)?;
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
            before: Some(RecordSet { ttl: 60, values, ..RecordSet::default() }),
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
    fn a_change_of_type_keeps_a_proxy_that_the_plan_did_not_know() {
        let name: DnsName = "www.example.com".parse().expect("a name");
        let set = Some(RecordSet::new(60, ["a".to_owned()]));
        let mut changes = [
            Change { name: name.clone(), kind: Kind::A, before: set.clone(), after: None },
            Change { name: name.clone(), kind: Kind::Cname, before: None, after: set },
        ];
        assert_eq!(names_losing_unproxied_records(&changes), BTreeSet::from([name]));
        for proxied in [false, true] {
            let listed = json!({
                "id": "A", "name": "www.example.com", "type": "A", "ttl": 1, "proxied": proxied,
            });
            let listed: Listed = serde_json::from_value(listed).expect("readable");
            copy_proxy_flags(listed.into_record().as_slice(), &mut changes);
            assert_eq!(changes[1].after.as_ref().map(|set| set.is_proxied), Some(proxied));
        }
    }

    #[test]
    fn empty_patches_reveal_a_proxy_and_leave_the_fence_alone() {
        let deletion = |name: &str, kind| {
            let values = [("a".to_owned(), format!("id of {name}"))].into();
            let before = Some(RecordSet { ttl: 60, values, ..RecordSet::default() });
            Change { name: name.parse().expect("a name"), kind, before, after: None }
        };
        let after = Some(RecordSet::new(60, ["lb.test".to_owned()]));
        let mut changes = [
            deletion("fence.test", Kind::Txt),
            deletion("www.test", Kind::A),
            Change { before: None, after, ..deletion("www.test", Kind::Cname) },
        ];
        let expected = json!({ "patches": [{ "id": "id of www.test" }], "posts": [] });
        assert_eq!(json!(Batch::for_reading_proxy_flags(&changes)), expected);
        let record =
            json!({ "id": "A", "name": "www.test", "type": "A", "ttl": 1, "proxied": true });
        copy_proxy_flags(
            &patched_records(&json!({ "result": { "patches": [record] } })),
            &mut changes,
        );
        assert!(changes[2].after.as_ref().is_some_and(|set| set.is_proxied));
    }

    #[test]
    fn proxied_records_are_patched_and_created_with_the_proxy() {
        let proxied = |values: &[&str]| RecordSet {
            values: values.iter().map(|it| ((*it).to_owned(), it.to_uppercase())).collect(),
            is_proxied: true,
            ..RecordSet::default()
        };
        let mut batch = Batch::default();
        batch.add(&mut Change {
            name: "www.example.com".parse().expect("a name"),
            kind: Kind::A,
            before: Some(proxied(&["a"])),
            after: Some(proxied(&["b", "c"])),
        });
        for record in [&batch.patches[0], &batch.posts[0]] {
            assert_eq!((&record["proxied"], &record["ttl"]), (&json!(true), &json!(1)));
        }
    }

    #[test]
    fn addresses_are_patched_in_place_and_the_fence_is_replaced() {
        assert_eq!(batch(Kind::A, &["a"], 60, &["b"]), "patch Ab");
        assert_eq!(batch(Kind::A, &["b", "c"], 60, &["a", "b"]), "patch Ca");
        assert_eq!(batch(Kind::A, &["a", "b"], 60, &["c"]), "delete B, patch Ac");
        assert_eq!(batch(Kind::A, &["a"], 30, &["a", "b"]), "patch Aa, post b");
        assert_eq!(batch(Kind::Txt, &["a"], 60, &["b"]), "delete A, post \"b\"");
    }

    #[tokio::test(start_paused = true)]
    async fn only_throttling_of_a_proxy_read_stops_the_write() {
        let throttled = Failure { kind: FailureKind::Throttled(Duration::ZERO), why: "429".into() };
        for (result, expected) in [
            (Ok(()), Ok(true)),
            (Err(Failure::unavailable("502")), Ok(false)),
            (Err(Failure::failed("400")), Ok(false)),
            (Err(throttled.clone()), Err(throttled)),
        ] {
            assert_eq!(
                optional_read_succeeds(PROXY_PATCH_LIMIT, std::future::ready(result)).await,
                expected
            );
        }
        assert_eq!(
            optional_read_succeeds(PROXY_PATCH_LIMIT, std::future::pending()).await,
            Ok(false)
        );
    }
}
