//! What DNS gets of the group's views, and when it keeps silent.
//!
//! ```text
//! joins ─▶ views of a time when it was no member: nothing new ─▶ the first view that counts it ─▶ every view
//! ```
//!
//! An agent that joins applies the group's log from its beginning, when there was no zone yet. It would answer REFUSED for
//! zones that others serve, which resolvers take for "not authoritative". The entry that makes it a member comes
//! after all that was agreed on before, so a view that has it lacks nothing of that.
//!
//! An agent that starts has the last names of its log only once the group tells how far that is agreed on. Until then it does not
//! deny these names ([`catch_up`]).
//!
//! An agent that was removed refuses questions while members tell it so. A file keeps that over restarts: the next process
//! would answer from its last view until it is told again.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_dns::{Publisher, beside_other_tasks};
use holdfast_state::View;
use holdfast_types::AgentId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use tokio::fs;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::context::tasks::Tasks;

/// Has DNS answer what the group says to agent `me`, in tasks of the agent.
pub(crate) fn begin(
    tasks: &Tasks,
    me: AgentId,
    group: &Group,
    publisher: &Publisher,
    data_dir: &Path,
) {
    let (views, to, token) = (group.steady_view(), publisher.clone(), tasks.cancel_token());
    tasks.supervise("publish", move || follow(me, to.clone(), views.clone(), token.clone()));
    let (views, to, token) = (group.early_view(), publisher.clone(), tasks.cancel_token());
    tasks.supervise("publish_early", move || {
        publish_early(me, to.clone(), views.clone(), token.clone())
    });
    let (views, to, token) = (group.relayed(), publisher.clone(), tasks.cancel_token());
    tasks.supervise("relay", move || follow(me, to.clone(), views.clone(), token.clone()));
    let (told, to, token) = (group.clone(), publisher.clone(), tasks.cancel_token());
    tasks.supervise("catch_up", move || catch_up(me, told.clone(), to.clone(), token.clone()));
    let (told, to, token) = (group.clone(), publisher.clone(), tasks.cancel_token());
    let file = removed_file(data_dir);
    tasks.supervise("withhold", move || {
        withhold(told.clone(), to.clone(), file.clone(), token.clone())
    });
}

/// How often it is looked whether the group goes on without this agent.
const WITHHOLD_PAUSE: Duration = Duration::from_millis(500);
/// Members that live tell it within this time.
const TELL_WITHIN: Duration = Duration::from_secs(5);
/// How long the refusal of questions waits for its file.
const MARK_WITHIN: Duration = Duration::from_secs(2);

/// Publishes the views from the first one on in which this agent is a member.
async fn follow(
    me: AgentId,
    publisher: Publisher,
    mut views: watch::Receiver<Arc<View>>,
    cancel: CancellationToken,
) {
    let joined = views.wait_for(|view| view.members.contains(&me));
    if cancel.run_until_cancelled(joined).await.is_some_and(|joined| joined.is_ok()) {
        publisher.follow(views, cancel).await;
    }
}

/// Publishes each failover. Unlike [`follow`], it keeps no view, because the next may be months away.
async fn publish_early(
    me: AgentId,
    publisher: Publisher,
    mut views: watch::Receiver<Arc<View>>,
    cancel: CancellationToken,
) {
    while let Some(Ok(())) = cancel.run_until_cancelled(views.changed()).await {
        let view = views.current_and_update();
        if view.members.contains(&me) {
            beside_other_tasks(|| publisher.publish_view(&view));
        }
    }
    cancel.cancelled().await;
}

/// Between two questions whether the group has told all.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// Has names of the log's end not denied before the group tells whether they are agreed on.
async fn catch_up(me: AgentId, group: Group, publisher: Publisher, cancel: CancellationToken) {
    let names = group.names_ahead();
    publisher.doubt(&names);
    let all_told = async {
        while !names.is_empty() && group.read_index().await.is_err() {
            tokio::time::sleep(CATCH_UP_PAUSE).await;
        }
    };
    if cancel.run_until_cancelled(all_told).await.is_some() {
        // The names have to be answered before their absence can be.
        let view = group.view().current();
        if !names.is_empty() && view.members.contains(&me) {
            beside_other_tasks(|| publisher.publish_view(&view));
        }
        drop(view);
        publisher.doubt(&BTreeSet::new());
        cancel.cancelled().await;
    }
}

/// The file that is there while members say that the group goes on without this agent.
pub(crate) fn removed_file(data_dir: &Path) -> PathBuf {
    data_dir.join("removed")
}

/// Makes that file, or removes it. A new one outlasts a power cut.
async fn mark(file: &Path, is_removed: bool) -> io::Result<()> {
    if !is_removed {
        return fs::remove_file(file).await;
    }
    fs::write(file, "").await?;
    fs::File::open(file.with_file_name(".")).await?.sync_all().await
}

/// Refuses DNS questions as long as members of the group say that it goes on without this agent: they know better.
async fn withhold(group: Group, publisher: Publisher, file: PathBuf, cancel: CancellationToken) {
    // A group that is begun anew has to be told again.
    let begun = Instant::now();
    let was_told = file.exists();
    let mut kept = was_told;
    loop {
        let is_told = group.is_dismissed() || was_told && begun.elapsed() < TELL_WITHIN;
        if is_told != kept {
            kept = is_told;
            // The file comes first, so no restart answers what was refused before. A disk that hangs is not awaited.
            let marked = tokio::time::timeout(MARK_WITHIN, mark(&file, is_told)).await;
            if let Err(error) = marked.unwrap_or_else(|late| Err(late.into())) {
                tracing::warn!(%error, "after a restart, answers may differ until other members are reachable");
            }
        }
        publisher.withhold(is_told);
        tokio::select! {
            biased;
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(WITHHOLD_PAUSE) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_failover::answers::Answers;
    use tokio::time::timeout;

    use super::*;

    fn view(index: u64, member: AgentId) -> Arc<View> {
        let answers = Arc::new(Answers { index, ..Answers::default() });
        Arc::new(View { answers, members: Arc::new([member].into()), ..View::default() })
    }

    #[tokio::test(start_paused = true)]
    async fn no_view_from_before_this_agent_joined_is_published() {
        let (me, (publisher, answers)) = (AgentId(4), holdfast_dns::channel());
        let (views, seen) = watch::channel(view(1, AgentId(1)));
        tokio::spawn(follow(me, publisher, seen, CancellationToken::new()));
        let mut changes = answers.changes();
        let mut published = async || {
            timeout(Duration::from_secs(60), changes.wait_for(Option::is_some)).await.is_ok()
        };
        assert!(!published().await);
        views.send_replace(view(2, me));
        assert!(published().await);
    }

    #[tokio::test(start_paused = true)]
    async fn early_views_need_membership_never_go_back_and_are_not_retained() {
        let (me, (publisher, answers)) = (AgentId(4), holdfast_dns::channel());
        let (views, seen) = watch::channel(view(0, me));
        tokio::spawn(publish_early(me, publisher, seen, CancellationToken::new()));
        for (index, member, served) in [(1, AgentId(1), None), (3, me, Some(3)), (2, me, Some(3))] {
            views.send_replace(view(index, member));
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(answers.current().map(|view| view.position().index), served);
            assert_eq!(views.read(Arc::strong_count), 1);
        }
    }
}
