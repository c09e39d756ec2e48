//! Looks up the servers of receivers and watchdogs before they are needed.
//!
//! Every agent does, and keeps the addresses on disk. So one that becomes leader or restarts while
//! the resolver is down can still page.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_host::replace_files;
use holdfast_notify::{Courier, Secret};
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec, Resources};
use holdfast_seal::SealingKeys;
use holdfast_watch::ReceiverExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};

use super::receivers::receiver;
use crate::access::secrets::unsealed;
use crate::context::tasks::Tasks;

/// Name of the file in the data directory.
const FILE: &str = "receiver-names";
/// Time between two lookups of unchanged declarations.
const EVERY: Duration = Duration::from_secs(60);
/// Shortest time between two looks at the declarations.
const LEAST: Duration = Duration::from_secs(1);

/// Begins to keep the addresses that the courier may need.
pub(super) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    courier: &Arc<Courier>,
    data_dir: &Path,
) {
    let keeper =
        DnsPrefetcher { keys: keys.clone(), courier: courier.clone(), file: data_dir.join(FILE) };
    tasks.run("receiver-names", (keeper, group.clone()), |(keeper, group)| async move {
        keeper.follow(&group).await;
    });
}

#[derive(Clone)]
struct DnsPrefetcher {
    keys: SealingKeys,
    courier: Arc<Courier>,
    file: PathBuf,
}

impl DnsPrefetcher {
    async fn follow(&self, group: &Group) {
        let mut saved = self.restore().await;
        let (mut views, mut due) = (group.steady_view(), Instant::now());
        let mut known: Vec<(ResourceKey, ResourceSpec)> = Vec::new();
        loop {
            let view = views.current_and_update();
            let declared = declared(&view.resources);
            drop(view);
            if declared != known || Instant::now() >= due {
                self.refresh(&declared, &mut saved).await;
                (known, due) = (declared, Instant::now() + EVERY);
            }
            sleep(LEAST).await;
            let _ = timeout_at(due, views.changed()).await;
        }
    }

    /// Gives the courier the content of the file, and returns it.
    async fn restore(&self) -> String {
        let file = self.file.clone();
        let read = spawn_blocking(move || std::fs::read_to_string(file).unwrap_or_default());
        let saved = read.await.unwrap_or_default();
        self.courier.restore_addresses(&saved);
        saved
    }

    /// Looks up all servers, and writes the file if the addresses differ from `saved`.
    async fn refresh(&self, declared: &[(ResourceKey, ResourceSpec)], saved: &mut String) {
        let (mut receivers, mut urls) = (Vec::new(), Vec::new());
        for (key, spec) in declared {
            match unsealed(key, spec, &self.keys) {
                Ok(ResourceSpec::Receiver(open)) => receivers.push(receiver(open)),
                Ok(ResourceSpec::Watchdog(open)) => urls.push(Secret::new(open.url)),
                _ => {}
            }
        }
        self.courier.resolve_ahead(&receivers, &urls).await;
        let (file, text) = (self.file.clone(), self.courier.known_addresses());
        if text == *saved {
            return;
        }
        let write = move || {
            let written = replace_files(&[(file.as_path(), text.as_str(), 0o600)]);
            written.map(|()| text)
        };
        match spawn_blocking(write).await.unwrap_or_else(|error| Err(error.into())) {
            Ok(text) => *saved = text,
            Err(error) => tracing::warn!(%error, "cannot save the resolved addresses of receivers"),
        }
    }
}

fn declared(resources: &Resources) -> Vec<(ResourceKey, ResourceSpec)> {
    let kinds = [ResourceKind::Receiver, ResourceKind::Watchdog];
    let called = resources.iter().filter(|(key, _)| kinds.contains(&key.kind));
    called.map(|(key, state)| (key.clone(), state.spec.clone())).collect()
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn addresses_outlast_a_restart_without_a_resolver_and_show_no_name() {
        let dir = tempfile::tempdir().expect("a directory");
        let declared = [
            (ResourceKind::Receiver, json!({ "type": "slack", "url": "https://chat.test/a" })),
            (ResourceKind::Watchdog, json!({ "url": "https://ping.test/a" })),
        ]
        .map(|(kind, spec)| {
            let key = ResourceKey { kind, name: "a".parse().expect("a name") };
            (key, ResourceSpec::read(kind, spec).expect("valid"))
        });
        for answer in [vec![IpAddr::from([127, 0, 0, 7])], Vec::new()] {
            let courier = Courier::new(|_| Ok(())).with_resolver(move |_| Ok(answer.clone()));
            let (keys, file) = (SealingKeys::new([[1; 32]]), dir.path().join(FILE));
            let keeper = DnsPrefetcher { keys, courier: Arc::new(courier), file };
            let mut saved = keeper.restore().await;
            keeper.refresh(&declared, &mut saved).await;
            let known = keeper.courier.known_addresses();
            assert_eq!(known.matches(" 127.0.0.7\n").count(), 2, "{known}");
            assert!(!known.contains(".test"), "{known}");
        }
    }
}
