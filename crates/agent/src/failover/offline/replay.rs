//! The task `offline`: tells the group what this agent did by itself, and ends the orders that the
//! group has settled.
//!
//! An event leaves the spool when a view shows it as recorded, so a lost reply repeats it and the
//! state drops the repetition. An order is lifted only after DNS has the view with the group's
//! decision, so the answer does not flicker.

use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_dns::beside_other_tasks;
use holdfast_state::audit::spool::SpoolReplay;
use holdfast_state::{Actor, Command, View};
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::ledger::{COUNT_EVERY, Names};
use super::{LOOK_EVERY, OfflineHandler};

/// Pause after a failure of the disk or the group.
const AFTER_FAILURE: Duration = Duration::from_secs(1);

impl OfflineHandler {
    /// Runs until cancelled, and leaves no write behind.
    pub(super) async fn run(self, cancel: CancellationToken) {
        // A proposal may wait for long, and the end of an order must not wait with it.
        cancel
            .run_until_cancelled(async { tokio::join!(self.keep_book(), self.keep_replaying()) })
            .await;
        self.offline.is_open.store(false, Ordering::SeqCst);
        drop(self.offline.pen.lock().await);
    }

    /// Waits until there is an order or an event; an idle agent only looks now and then.
    async fn await_work(&self) {
        let mut kept = self.offline.kept.subscribe();
        let has_work =
            kept.wait_for(|kept| !kept.book.held.is_empty() || !kept.book.events.is_empty());
        let _ = tokio::time::timeout(COUNT_EVERY, async { has_work.await.is_ok() }).await;
    }

    async fn keep_book(&self) {
        // The first round stores what the restart has cost each order.
        let mut is_first = true;
        loop {
            let view = self.view();
            self.learn(&view);
            let is_kept = match is_first || self.is_behind(&view) {
                true => self.bring_up_to(&view).await,
                false => true,
            };
            drop(view);
            is_first &= !is_kept;
            sleep(if is_kept { LOOK_EVERY } else { AFTER_FAILURE }).await;
            self.await_work().await;
        }
    }

    /// Takes the group's marks, once DNS has their view.
    fn learn(&self, view: &View) {
        let kept = self.offline.kept();
        if view.answers.index == 0 || kept.marks == view.offline {
            return;
        }
        if !kept.book.held.is_empty() || !kept.book.serials.is_empty() {
            beside_other_tasks(|| self.offline.publisher.publish_view(view));
        }
        self.offline.kept.send_modify(|kept| kept.marks = view.offline.clone());
        self.offline.lay();
    }

    /// Tells whether the file lacks something.
    fn is_behind(&self, view: &View) -> bool {
        let kept = self.offline.kept();
        let (book, bearings) = (&kept.book, self.offline.bearings(&kept));
        let seen = kept.marks.spools.get(&book.origin).map_or(0, |mark| mark.sequence);
        let is_due = bearings.passed >= COUNT_EVERY;
        let place = (view.answers.generation, view.answers.index);
        book.events.first().is_some_and(|event| event.sequence <= seen)
            || book
                .held
                .values()
                .any(|hold| is_due || hold.computed_at < place || hold.in_force(&bearings).is_err())
            || is_due
                && (kept.problem.is_some() || self.offline.dropped.load(Ordering::Relaxed) > 0)
    }

    /// Counts the book, and computes its orders anew where the state has moved on.
    async fn bring_up_to(&self, view: &View) -> bool {
        let place = (view.answers.generation, view.answers.index);
        let book = self.offline.kept().book;
        let old = book.held.values().filter(|hold| hold.computed_at < place);
        let computed: Vec<_> = beside_other_tasks(|| {
            old.map(|hold| (hold.standing.order.clone(), self.compute(&hold.standing.order)))
                .collect()
        });
        let names = computed.iter().filter_map(|(_, (_, names))| names.as_ref().ok());
        let names: Vec<_> = names.flatten().map(|(name, _)| name).collect();
        let agreed = self.replicated_zone_serials(view, &names);
        let now = self.offline.clock.now();
        let changing = self.offline.change(move |book| {
            let mut changed = false;
            for (order, (computed_at, names)) in computed {
                let hold = book.held.get_mut(&order.service);
                let Some(hold) = hold
                    .filter(|hold| hold.standing.order == order && hold.computed_at < computed_at)
                else {
                    continue;
                };
                match names {
                    Ok(names) => {
                        changed |= !have_same_records(&hold.names, &names);
                        hold.computed_at = computed_at;
                        hold.names = names;
                    }
                    Err(why) => book.end(&order.service, now, Actor::system(), why.to_string()),
                }
            }
            if !book.held.is_empty() {
                book.advance_zone_serials(&agreed, changed);
            }
            Ok(())
        });
        changing.await.is_ok()
    }

    async fn keep_replaying(&self) {
        loop {
            self.await_work().await;
            let has_quorum = self.group.status().read(|status| status.quorum_ok);
            let Some(replay) = has_quorum.then(|| self.next_replay()).flatten() else {
                sleep(LOOK_EVERY).await;
                continue;
            };
            let proposed =
                self.group.propose(None, self.me.clone(), Command::ReplaySpool(replay)).await;
            let problem = match proposed {
                Ok(outcome) => outcome.result.err().map(|rejection| rejection.to_string()),
                Err(error) => Some(error.to_string()),
            };
            if let Some(problem) = &problem {
                tracing::info!(problem, "this agent's offline audit events are not replicated yet");
            }
            // The next replay begins behind this one only if the view here has it.
            if problem.is_some() || self.group.read_index().await.is_err() {
                sleep(AFTER_FAILURE).await;
            }
        }
    }

    /// Returns what the group lacks.
    fn next_replay(&self) -> Option<SpoolReplay> {
        let (book, view) = (self.offline.kept().book, self.view());
        let seen = view.offline.spools.get(&book.origin).map_or(0, |mark| mark.sequence);
        let mut unseen = book.events.iter().filter(|event| event.sequence > seen).cloned();
        let events: Vec<_> = unseen.by_ref().take(SpoolReplay::MOST).collect();
        let mut standing =
            if unseen.next().is_none() { self.offline.standing() } else { Vec::new() };
        standing.retain(|one| {
            let id = &one.order.service;
            let is_settled =
                view.offline.services.get(id).is_some_and(|mark| mark.settles(one.order.signed_at));
            view.services.contains_key(id) && !is_settled
        });
        standing.truncate(SpoolReplay::MOST);
        (!events.is_empty() || !standing.is_empty()).then_some(SpoolReplay {
            origin: book.origin,
            events,
            standing,
            serials: book.serials_after_overrides_end(),
        })
    }
}

/// Ignores epochs, which change with every computation.
fn have_same_records(before: &Names, after: &Names) -> bool {
    before.len() == after.len()
        && before.iter().zip(after).all(|((old_name, old), (new_name, new))| {
            old_name == new_name && old.sets == new.sets && old.flattened == new.flattened
        })
}
