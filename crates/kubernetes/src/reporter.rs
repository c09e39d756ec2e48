//! Writes the reports to Kubernetes, as Events and as the status of HoldfastServices.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_watch::ReceiverExt as _;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::claim::{Problem, Reason};
use crate::inventory::Key;
use crate::report::{Report, Reports};
use crate::watcher::PATIENCE;

/// Time after which a lasting problem gets a new Event; Kubernetes keeps one for an hour.
const REMINDER: Duration = Duration::from_secs(30 * 60);
/// Longest note of an Event that the API server accepts.
const NOTE_BYTES: usize = 1024;

/// Follows the reports. What fails is tried again with the next ones.
pub(crate) async fn run(client: &Client, mut changes: watch::Receiver<Reports>) {
    let mut published: BTreeMap<Key, (Report, Instant)> = BTreeMap::new();
    while changes.changed().await.is_ok() {
        let reports = changes.current_and_update();
        published.retain(|key, (old, at)| {
            reports.get(key).is_some_and(|new| new.uid == old.uid)
                && (old.outcome.is_ok() || at.elapsed() < REMINDER)
        });
        for (key, report) in reports {
            if let Some(status) = &report.status
                && let Err(error) = write_status(client, &key, status).await
            {
                tracing::warn!(object = %key, %error, "cannot write the status");
            }
            // An outage of Holdfast would give every object an Event; `/readyz` shows it instead.
            if matches!(report.outcome, Err(Problem(Reason::Unavailable, _)))
                || published.get(&key).is_some_and(|(old, _)| old.outcome == report.outcome)
            {
                continue;
            }
            match publish(client, &key, &report).await {
                Ok(()) => drop(published.insert(key, (report, Instant::now()))),
                Err(error) => tracing::warn!(object = %key, %error, "cannot create an Event"),
            }
        }
    }
}

async fn write_status(client: &Client, key: &Key, status: &Value) -> Result<()> {
    let api: Api<DynamicObject> =
        Api::namespaced_with(client.clone(), &key.namespace, &key.kind.resource());
    let (params, patch) = (PatchParams::default(), Patch::Merge(json!({ "status": status })));
    timeout(PATIENCE, api.patch_status(&key.name, &params, &patch))
        .await
        .context("no response")??;
    Ok(())
}

async fn publish(client: &Client, key: &Key, report: &Report) -> Result<()> {
    let (type_, reason, note) = match &report.outcome {
        Ok(message) => (EventType::Normal, "Registered".to_owned(), message),
        Err(Problem(reason, message)) => (EventType::Warning, format!("{reason:?}"), message),
    };
    let note = Some(note[..note.floor_char_boundary(NOTE_BYTES)].to_owned());
    let event = Event { type_, reason, note, action: "Register".into(), secondary: None };
    let reference = ObjectReference {
        api_version: Some(key.kind.resource().api_version),
        kind: Some(key.kind.name().into()),
        namespace: Some(key.namespace.clone()),
        name: Some(key.name.clone()),
        uid: Some(report.uid.clone()),
        ..ObjectReference::default()
    };
    // A recorder that is kept would fold Events of one reason into the first, and lose their notes.
    let recorder = Recorder::new(client.clone(), "holdfast.internal/controller".into());
    Ok(timeout(PATIENCE, recorder.publish(&event, &reference)).await.context("no response")??)
}
