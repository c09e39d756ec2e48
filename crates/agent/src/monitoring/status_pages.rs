//! Publishes the files of each declared status page.
//!
//! ```text
//!                                            ┌▶ node.pages_dir/NAME/…   every agent with this key
//! a quorum confirms the state ─▶ page::render ┤
//!                                            └▶ signed webhook          the leader
//! ```
//!
//! Pages are timestamped. Without a quorum the files stay unchanged and show that they are stale.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_consensus::Group;
use holdfast_host::write_files;
use holdfast_notify::{Courier, Delivery, OpenReceiver, PublishedPage};
use holdfast_ops::resource::{ResourceSpec, StatusPage};
use holdfast_page::{PageFile, declared_page, public_page, render};
use holdfast_seal::SealingKeys;
use holdfast_state::View;
use holdfast_types::seam::Clock;
use holdfast_types::{ResourceName, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::{AgentContext, is_leader};
use crate::monitoring::notifier::open_receiver;

/// Longest time between two renewals of the pages.
const EVERY: Duration = Duration::from_secs(60);
/// Shortest time between two renewals, however often the state changes.
const LEAST: Duration = Duration::from_secs(2);

/// Begins to keep the pages of the agent's group.
pub(crate) fn begin(
    agent: &AgentContext,
    clock: Arc<dyn Clock>,
    keys: &SealingKeys,
    config: &AgentConfig,
) {
    let pages = StatusPagePublisher {
        group: agent.group.clone(),
        clock,
        keys: keys.clone(),
        courier: Arc::new(config.courier()),
        cluster: config.group_label().into(),
        directory: config.node.pages_dir.as_deref().map(Arc::from),
    };
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("pages", move || pages.clone().run(token.clone()));
}

/// The task that publishes status pages.
#[derive(Clone)]
struct StatusPagePublisher {
    group: Group,
    clock: Arc<dyn Clock>,
    keys: SealingKeys,
    courier: Arc<Courier>,
    cluster: Arc<str>,
    directory: Option<Arc<Path>>,
}

/// A page that is ready to be sent.
struct Ready<'a> {
    name: &'a ResourceName,
    receiver: &'a ResourceName,
    files: Vec<PageFile>,
}

impl StatusPagePublisher {
    /// Renews the pages at each change, and each minute, until cancelled.
    async fn run(self, cancel: CancellationToken) {
        let renewing = async {
            loop {
                let shown = self.renew().await;
                sleep(LEAST).await;
                // Without a change, the time on the pages is renewed.
                let _ = timeout(EVERY - LEAST, self.changed(&shown)).await;
            }
        };
        cancel.run_until_cancelled(renewing).await;
    }

    /// Renews the pages that this agent keeps, and returns the view that they show.
    async fn renew(&self) -> Arc<View> {
        let view = self.group.view().current();
        if pages(&view).all(|(_, page)| !self.keeps(page)) {
            return view;
        }
        if let Err(error) = self.group.read_index().await {
            tracing::debug!(%error, "cannot update the status pages");
            return view;
        }
        let view = self.group.view().current();
        let at = self.clock.now();
        let mut ready = Vec::new();
        let kept: Vec<_> = pages(&view).filter(|(_, page)| self.keeps(page)).collect();
        for (name, page) in kept {
            match self.write(&view, name, at).await {
                Ok(files) => {
                    let receiver = page.receiver.as_ref().filter(|_| is_leader(&self.group));
                    ready.extend(receiver.map(|receiver| Ready { name, receiver, files }));
                }
                Err(why) => tracing::error!(page = %name, why, "cannot write a status page"),
            }
        }
        join_all(ready.iter().map(|page| self.send(&view, page, at))).await;
        view.clone()
    }

    /// Returns `true` if this agent writes or sends a page.
    fn keeps(&self, page: &StatusPage) -> bool {
        self.directory.is_some() || page.receiver.is_some() && is_leader(&self.group)
    }

    /// Returns the files of a page, after it has written them to the directory, if there is one.
    async fn write(
        &self,
        view: &Arc<View>,
        name: &ResourceName,
        at: Timestamp,
    ) -> Result<Vec<PageFile>, String> {
        let (view, name, directory) = (view.clone(), name.clone(), self.directory.clone());
        let written = spawn_blocking(move || {
            let files = files_of(&view, &name, at)?;
            if let Some(directory) = directory {
                let texts = files.iter().map(|file| (file.path, file.text.as_str()));
                if let Err(error) = write_files(&directory.join(name.as_str()), texts) {
                    let to = directory.display();
                    tracing::error!(page = %name, %to, %error, "cannot write a status page");
                }
            }
            Ok(files)
        });
        written.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Sends a page to its webhook. The next renewal repairs a failure.
    async fn send(&self, view: &View, page: &Ready<'_>, at: Timestamp) {
        let Ready { name, receiver, files } = page;
        let delivery = match open_receiver(&view.resources, &self.keys, receiver) {
            Ok(OpenReceiver::Webhook(webhook)) => {
                let files = files.iter().map(|file| (file.path, file.text.as_str())).collect();
                let page = PublishedPage { cluster: &self.cluster, name: name.as_str(), at, files };
                let courier = self.courier.on_behalf_of("receiver", receiver.as_str());
                courier.publish(&page, &webhook).await
            }
            Ok(_) => Delivery::Refused("a status page needs a webhook receiver".to_owned()),
            Err(failed) => failed,
        };
        match delivery {
            Delivery::Done(_) => {}
            Delivery::Later { reason, .. }
            | Delivery::Incomplete { reason, .. }
            | Delivery::Partly(reason)
            | Delivery::Refused(reason)
            | Delivery::Broken(reason) => {
                tracing::warn!(page = %name, %receiver, reason, "cannot publish a status page");
            }
        }
    }

    /// Waits until a page may show something else.
    async fn changed(&self, shown: &View) {
        let is_other = |view: &Arc<View>| {
            shown.outages.differences(&view.outages).next().is_some()
                || shown.resources.differences(&view.resources).next().is_some()
                || shown.incidents.differences(&view.incidents).next().is_some()
                || shown.plans.differences(&view.plans).next().is_some()
        };
        let mut views = self.group.steady_view();
        let has_ended = views.wait_for(is_other).await.is_err();
        if has_ended {
            // The group has ended on this agent, and the task soon ends too.
            std::future::pending::<()>().await;
        }
    }
}

/// Returns all declared pages with their names.
fn pages(view: &View) -> impl Iterator<Item = (&ResourceName, &StatusPage)> {
    view.resources.iter().filter_map(|(key, state)| match &state.spec {
        ResourceSpec::StatusPage(page) => Some((&key.name, page)),
        _ => None,
    })
}

fn files_of(view: &View, name: &ResourceName, at: Timestamp) -> Result<Vec<PageFile>, String> {
    let declared = declared_page(view, name).ok_or("the status page is not defined")?;
    render(&public_page(view, (name, declared), at), at).map_err(|error| error.to_string())
}
