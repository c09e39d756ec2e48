//! Validates a whole run in a dry-run session, in which each change sees the earlier ones.

use holdfast_client::Client;
use holdfast_client::exit::Exit;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_ops::resource::ResourceKind;
use holdfast_state::regions::inherited_config::Descent;
use holdfast_wire::pb::metadata::{DRY_RUN_METADATA, INHERITED_SUFFIX, WRITE_SUFFIX};
use tokio::time::Instant;
use uuid::Uuid;

use crate::order::references;
use crate::prune::Surplus;
use crate::run::send_and_prune;
use crate::send::{self, SendOptions};
use crate::{Options, Report, Sent};

/// The number of records from which a zone may need the client's whole timeout.
pub(crate) const LARGE_ZONE: usize = 1000;
/// How often a validation starts over because its session was lost.
const MAX_RESTARTS: usize = 2;

fn is_session_expired(failure: &Failure) -> bool {
    failure.reason() == Some("DRY_RUN_EXPIRED")
}

/// Returns `true` if a session cannot continue after this failure.
pub(crate) fn interrupts_session(failure: &Failure) -> bool {
    failure.exit() == Exit::Unavailable || is_session_expired(failure)
}

/// The id of a dry-run session.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Session(Uuid);

impl Session {
    fn join(self, client: Client, suffix: &str) -> Client {
        let value = format!("{}{suffix}", self.0).parse().expect("a UUID is ASCII");
        client.with_metadata(DRY_RUN_METADATA, value)
    }

    /// Gives a region group's copy the global documents that `document` needs, which the group
    /// would inherit in a real run. Returns `false` if there are none.
    pub(crate) async fn copy_global_dependencies(
        self,
        owner: &Client,
        document: &Manifest,
        all: &[Manifest],
    ) -> bool {
        let Some(group) = owner.told().group.get() else { return false };
        let mut needed = references(document);
        // A document stands after those that it refers to.
        for other in all.iter().rev() {
            if matches!(other, Manifest::Resource(resource) if needed.contains(&resource.key())) {
                needed.extend(references(other));
            }
        }
        let mut has_inherited = false;
        for other in all {
            let Manifest::Resource(resource) = other else { continue };
            let key = resource.key();
            // The hooks of a service are not among its references.
            let is_needed = key.kind == ResourceKind::Hook || needed.contains(&key);
            if is_needed && Descent::of(key.kind) != Descent::Own {
                let region = self.join(owner.in_group(group), INHERITED_SUFFIX);
                has_inherited |= send::one(&region, other, 0, (None, true)).await.is_ok();
            }
        }
        has_inherited
    }
}

/// Validates a run. A session exists at one agent, so it starts over at the next if that one fails.
pub(crate) async fn validate(
    client: &Client,
    documents: &[Manifest],
    surplus: &Surplus,
    options: Options<'_>,
    progress: &dyn Fn(usize),
) -> Report {
    let mut attempts_left = client.members().len();
    let share = client.timeout() / u32::try_from(attempts_left.max(1)).unwrap_or(u32::MAX);
    let has_large_zone = documents
        .iter()
        .any(|one| matches!(one, Manifest::Zone(zone) if zone.records.len() >= LARGE_ZONE));
    let mut deadline = Instant::now() + client.timeout();
    let mut restarts = 0;
    // An agent that names a cause, such as a lost quorum, says more than a dead one after it.
    let mut explained: Option<Report> = None;
    let suffix = if options.dry_run { "" } else { WRITE_SUFFIX };
    loop {
        let session = Session(Uuid::new_v4());
        let mut agent = session.join(client.pinned_to_last_agent(), suffix);
        if !has_large_zone {
            agent.hurry(share + 2 * client.leeway());
        }
        let pass = SendOptions {
            condition: (options.if_revision, true),
            session: Some(session),
            registry: options.registry,
            progress,
        };
        let mut report = send_and_prune(&agent, documents, surplus, pass).await;
        if restarts < MAX_RESTARTS && report.failures().any(is_session_expired) {
            restarts += 1;
            continue;
        }
        attempts_left = attempts_left.saturating_sub(1);
        let is_silent =
            report.is_interrupted() && report.failures().any(|failure| failure.reason().is_none());
        if agent.was_answered() && is_silent {
            // The agent was lost midway, and waiting for it has used up the time.
            deadline = Instant::now() + client.timeout();
        }
        if !report.is_interrupted() || attempts_left == 0 || Instant::now() >= deadline {
            if is_silent {
                report = explained.unwrap_or(report);
            }
            clear_unknown_outcome_flags(&mut report.documents);
            clear_unknown_outcome_flags(&mut report.deletions);
            return report;
        }
        if !is_silent {
            explained = Some(report);
        }
        client.pass_over();
    }
}

/// A dry run without a response has changed nothing either.
fn clear_unknown_outcome_flags<T>(results: &mut [Sent<T>]) {
    for failure in results.iter_mut().flatten().filter_map(|result| result.as_mut().err()) {
        *failure = failure.clone().open(false);
    }
}
