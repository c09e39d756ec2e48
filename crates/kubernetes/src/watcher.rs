//! Follows the API server, and keeps the inventory. No failure here changes the inventory.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::StreamExt as _;
use kube::api::DynamicObject;
use kube::runtime::watcher::{Config, Error, Event, watcher};
use kube::{Api, Client};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::inventory::{Inventory, Key, Kind, Object};
use crate::readiness::{API_SERVER, Readiness};

/// Time for which the API server keeps one watch open.
const WATCH_SECONDS: u32 = 60;
/// Pause before the first new list after a failure; it doubles up to `LONGEST_PAUSE`.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// Time that a watch must last before the pause starts over.
const STEADY: Duration = Duration::from_secs(30);
/// Time between two lists, which bounds what a hanging watch can hide.
const LIST_INTERVAL: Duration = Duration::from_secs(180);
/// Time that a single request to the API server may take, and between two pings.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// Lists and watches one kind, and starts over after every failure, such as a 410 in the watch.
pub(crate) async fn follow(
    client: &Client,
    kind: Kind,
    inventory: &watch::Sender<Inventory>,
    readiness: &Readiness,
) {
    let api = Api::<DynamicObject>::all_with(client.clone(), &kind.resource());
    let mut pause = Duration::ZERO;
    loop {
        let mut events = pin!(watcher(api.clone(), Config::default().timeout(WATCH_SECONDS)));
        let (mut listing, mut listed) = (BTreeMap::new(), None);
        let deadline = Instant::now() + LIST_INTERVAL;
        let error = loop {
            let event = match timeout_at(deadline, events.next()).await {
                Ok(Some(Ok(event))) => event,
                Ok(Some(Err(error))) => break Some(error),
                Ok(None) | Err(_) => break None,
            };
            if matches!(event, Event::InitDone) {
                listed = Some(Instant::now());
                readiness.set(kind.name(), None);
            }
            inventory.send_if_modified(|known| record(known, &mut listing, kind, event));
        };
        if let Some(error) = error {
            note(kind, &error, readiness);
        }
        pause = next_pause(pause, listed.map_or(Duration::ZERO, |at| at.elapsed()));
        sleep(pause).await;
    }
}

/// Returns the pause before the next list, after a watch that lasted for `watched`.
fn next_pause(last: Duration, watched: Duration) -> Duration {
    if watched >= STEADY { FIRST_PAUSE } else { (last * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE) }
}

fn note(kind: Kind, error: &Error, readiness: &Readiness) {
    match error {
        Error::WatchError(status) if status.code == 410 => {
            tracing::info!(kind = kind.name(), "the watch is too old (410); listing again");
        }
        Error::InitialListFailed(kube::Error::Api(status))
            if status.code == 404 && kind.is_custom() =>
        {
            readiness.set(kind.name(), None);
        }
        _ => readiness.set(kind.name(), Some(error.to_string())),
    }
}

/// Applies an event, and returns `true` if the inventory changed. A list counts only when complete.
fn record(
    inventory: &mut Inventory,
    listing: &mut BTreeMap<Key, Object>,
    kind: Kind,
    event: Event<DynamicObject>,
) -> bool {
    let (key, new) = match event {
        Event::Init => {
            listing.clear();
            return false;
        }
        Event::InitApply(object) => {
            listing.extend(Object::of(kind, &object).map(|it| (Key::of(kind, &object), it)));
            return false;
        }
        Event::InitDone => {
            inventory.insert(kind, std::mem::take(listing));
            return true;
        }
        Event::Apply(object) => (Key::of(kind, &object), Object::of(kind, &object)),
        Event::Delete(object) => (Key::of(kind, &object), None),
    };
    let Some(known) = inventory.get_mut(&kind) else { return false };
    let old = match &new {
        Some(new) => known.insert(key, new.clone()),
        None => known.remove(&key),
    };
    old != new
}

/// Returns the start of the UID of the namespace `kube-system`, which tells clusters apart.
async fn ask_id(client: &Client) -> Result<String> {
    let request = axum::http::Request::get("/api/v1/namespaces/kube-system").body(Vec::new())?;
    let asked = timeout(PATIENCE, client.request::<DynamicObject>(request));
    let namespace = asked.await.context("no response")??;
    Ok(namespace.metadata.uid.context("kube-system has no UID")?.chars().take(8).collect())
}

/// Waits for the id of the cluster, with which two clusters of one name still have their own leases.
pub(crate) async fn cluster_id(client: &Client) -> String {
    loop {
        match ask_id(client).await {
            Ok(id) => return id,
            Err(_) => sleep(FIRST_PAUSE).await,
        }
    }
}

/// Notices an API server that has fallen silent, which an idle watch does not.
pub(crate) async fn ping(client: &Client, readiness: &Readiness) {
    loop {
        readiness.set(API_SERVER, ask_id(client).await.err().map(|error| error.to_string()));
        sleep(PATIENCE).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(name: &str) -> DynamicObject {
        serde_json::from_value(json!({ "metadata": { "namespace": "web", "name": name } })).unwrap()
    }

    #[test]
    fn the_pause_grows_until_a_watch_lasts() {
        let brief = Duration::from_millis(10);
        assert_eq!(next_pause(Duration::ZERO, brief), FIRST_PAUSE);
        assert_eq!(next_pause(FIRST_PAUSE, brief), FIRST_PAUSE * 2);
        assert_eq!(next_pause(LONGEST_PAUSE, brief), LONGEST_PAUSE);
        assert_eq!(next_pause(LONGEST_PAUSE, STEADY), FIRST_PAUSE);
    }

    #[test]
    fn a_list_replaces_the_inventory_only_when_it_is_complete() {
        let (mut inventory, mut listing) = (Inventory::new(), BTreeMap::new());
        let mut after = |event| {
            let changed = record(&mut inventory, &mut listing, Kind::Service, event);
            let known = inventory.get(&Kind::Service);
            (changed, known.map(|it| it.keys().map(|key| key.name.as_str()).collect::<String>()))
        };
        assert_eq!(after(Event::InitApply(service("a"))), (false, None));
        assert_eq!(after(Event::InitDone), (true, Some("a".into())));
        for event in [Event::Init, Event::InitApply(service("b")), Event::Init] {
            assert_eq!(after(event), (false, Some("a".into())));
        }
        after(Event::InitApply(service("c")));
        assert_eq!(after(Event::InitDone), (true, Some("c".into())));
        assert_eq!(after(Event::Apply(service("c"))), (false, Some("c".into())));
        assert_eq!(after(Event::Delete(service("c"))), (true, Some(String::new())));
    }
}
