//! Gives and takes the answers of one region group.
//!
//! ```text
//! ask {place, hash} ─▶ the source waits ─┬─ other answers ─▶ news, with the changes, or a small snapshot
//!                                        └─ the poll is over ─▶ news of the index alone
//! news of a later place ─┬─ the hash is known ─▶ the same answers at that place
//!                        ├─ changes ─▶ lay them over the own snapshot, check, publish
//!                        └─ else: fetch piece by piece, check, publish
//! ```
//!
//! Invariant: a lane keeps the maximum of generation and index. Nothing is published whose hash,
//! cluster or group is not the expected one. `holdfast_dns` decides which of its zones are served.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_dns::lkg;
use holdfast_dns::{AnswersSource, Publisher, beside_other_tasks};
use holdfast_failover::answers::Answers;
use holdfast_state::audit::chain::Hash;
use holdfast_types::time::spelled;
use holdfast_types::{GroupId, SharedMap};
use holdfast_wire::feed::{AskLane, LaneNews, LogPlace};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::snapshots::{Snapshot, Snapshots, content_of};
use super::{LANE_AGE, LANE_INDEX, LOOK_EVERY, deltas};

/// The longest time for which a source holds a poll.
pub(super) const POLL: Duration = Duration::from_secs(10);
/// The age from which answers may be old, and people are told.
const STALE: Duration = Duration::from_secs(30);
/// The most bytes in one message. Heartbeats of Raft share its connection.
pub(super) const PIECE: usize = 256 << 10;
/// The largest snapshot that is fetched.
pub(super) const MOST_BYTES: u64 = 256 << 20;
/// The least pause between two polls of one source.
const LEAST_PAUSE: Duration = Duration::from_millis(20);
/// The pause of a source that has newer answers, and no room for their snapshot.
const NO_ROOM: Duration = Duration::from_millis(250);

/// An agent that is asked for a lane.
#[async_trait]
pub(super) trait LaneSource: Send + Sync {
    /// Sends a request. Errors: why there is no reply.
    async fn ask(&self, ask: AskLane) -> Result<LaneNews, String>;
}

/// The lane of a region group, as the feed sees it.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) id: GroupId,
    cluster: String,
    region: String,
    publisher: Publisher,
    pub(super) answers: AnswersSource,
    snapshots: tokio::sync::Mutex<Snapshots>,
    /// Is held while news is taken, so that one source is fetched from. It has the last snapshot
    /// that could not be used, with the reason.
    taking: tokio::sync::Mutex<Option<(Hash, String)>>,
    /// The number of requests that wait here for an index.
    eager: watch::Sender<usize>,
    heard: Mutex<LaneState>,
    begun: Instant,
}

#[derive(Debug, Default)]
struct LaneState {
    /// When the answers were last known to be the group's newest, and how old that was then.
    confirmed: Option<(Instant, Duration)>,
    /// When this agent's own group last filled the lane.
    home: Option<Instant>,
    /// Why the last request failed.
    failure: Option<String>,
}

/// What became of news.
#[derive(Debug, PartialEq, Eq)]
enum UpdateOutcome {
    /// The lane has these answers, or newer ones.
    Served,
    /// The changes do not lead to the hash of the news. The lane is as it was.
    Misfit,
}

/// Has a lane learn every new index, until this is dropped.
pub(super) struct Eager(Arc<Lane>);

impl Drop for Eager {
    fn drop(&mut self) {
        self.0.eager.send_modify(|waiting| *waiting -= 1);
    }
}

impl Lane {
    pub(super) fn new(cluster: &str, region: &str, pair: (Publisher, AnswersSource)) -> Self {
        let (publisher, answers) = pair;
        Self {
            id: answers.group(),
            cluster: cluster.to_owned(),
            region: region.to_owned(),
            publisher,
            answers,
            snapshots: tokio::sync::Mutex::default(),
            taking: tokio::sync::Mutex::default(),
            eager: watch::Sender::new(0),
            heard: Mutex::default(),
            begun: Instant::now(),
        }
    }

    fn heard(&self) -> MutexGuard<'_, LaneState> {
        self.heard.lock()
    }

    pub(super) fn place(&self) -> Option<LogPlace> {
        let position = self.answers.current()?.position();
        Some((position.generation, position.index))
    }

    async fn snapshot(&self) -> Option<Snapshot> {
        let mut snapshots = self.snapshots.lock().await;
        let current = self.answers.current()?;
        snapshots.of(&self.cluster, current.agreed())
    }

    /// Answers the request of another agent. Errors: why this agent has nothing to give.
    pub(super) async fn give(&self, ask: AskLane) -> Result<LaneNews, &'static str> {
        if let (Some(offset), Some(hash)) = (ask.offset, ask.hash) {
            let snapshot = self.snapshots.lock().await.fetch(hash);
            let snapshot = snapshot.ok_or("the peer's snapshot changed during the transfer")?;
            return Ok(self.news(&snapshot, usize::try_from(offset).unwrap_or(usize::MAX)));
        }
        let (until, mut changes) = (Instant::now() + ask.wait.min(POLL), self.answers.changes());
        loop {
            changes.mark_unchanged();
            let snapshot = self.snapshot().await;
            let later = snapshot.as_ref().filter(|it| it.place > ask.place);
            let differs = later.is_some_and(|it| Some(it.hash) != ask.hash);
            if differs || later.is_some() && ask.any_index || Instant::now() >= until {
                let snapshot = snapshot.ok_or("the peer has no DNS data for the group yet")?;
                return Ok(match differs {
                    true => self.offer(&snapshot, ask.hash.filter(|_| ask.takes_changes)).await,
                    false => self.news(&snapshot, usize::MAX),
                });
            }
            let is_behind = snapshot.map(|it| it.place) < self.place();
            let wake = if is_behind { until.min(Instant::now() + NO_ROOM) } else { until };
            let _ = timeout_at(wake, changes.changed()).await;
        }
    }

    /// News of other answers: the changes since `base`, a small snapshot, or one that stays to be fetched.
    async fn offer(&self, snapshot: &Snapshot, base: Option<Hash>) -> LaneNews {
        let mut snapshots = self.snapshots.lock().await;
        let changes = base.and_then(|base| snapshots.changes(&self.cluster, base, snapshot));
        if changes.is_some() {
            return LaneNews { changes, ..self.news(snapshot, usize::MAX) };
        }
        if snapshot.bytes.len() <= PIECE {
            return self.news(snapshot, 0);
        }
        snapshots.fetch(snapshot.hash);
        self.news(snapshot, usize::MAX)
    }

    fn news(&self, snapshot: &Snapshot, offset: usize) -> LaneNews {
        let rest = snapshot.bytes.get(offset..).unwrap_or_default();
        LaneNews {
            place: snapshot.place,
            at: snapshot.at,
            hash: snapshot.hash,
            length: snapshot.bytes.len() as u64,
            age: self.age(),
            piece: rest[..rest.len().min(PIECE)].to_vec(),
            changes: None,
        }
    }

    /// Polls a source once, and takes its news. Returns the age of the source's answers.
    ///
    /// A pause follows, twice as long as taking the news took. Errors: why there is no news.
    pub(super) async fn poll(
        &self,
        source: &dyn LaneSource,
        wait: Duration,
    ) -> Result<Option<Duration>, String> {
        let polled = async {
            let own = self.snapshot().await;
            let ask = AskLane {
                group: self.id,
                place: self.place().unwrap_or_default(),
                hash: own.as_ref().map(|own| own.hash),
                wait,
                any_index: false,
                offset: None,
                takes_changes: true,
            };
            // The bytes are not needed while the poll waits.
            let base = own.map(|own| own.content);
            let news = self.next_news(source, ask).await?;
            let (mut age, begun) = (news.age, Instant::now());
            if self.take(news, base.as_deref(), source).await? == UpdateOutcome::Misfit {
                let whole = AskLane { wait: Duration::ZERO, takes_changes: false, ..ask };
                let news = source.ask(whole).await?;
                age = news.age;
                if self.take(news, None, source).await? == UpdateOutcome::Misfit {
                    return Err(
                        "the peer sent incremental changes instead of a snapshot".to_owned()
                    );
                }
            }
            self.confirm(age.map(|age| age.saturating_add(begun.elapsed())));
            sleep(LEAST_PAUSE.max(2 * begun.elapsed())).await;
            Ok::<_, String>(age)
        };
        polled.await.inspect_err(|why| self.heard().failure = Some(why.clone()))
    }

    async fn next_news(&self, source: &dyn LaneSource, ask: AskLane) -> Result<LaneNews, String> {
        let mut eager = self.eager.subscribe();
        let is_awaited = async { eager.wait_for(|waiting| *waiting > 0).await.is_ok() };
        tokio::select! {
            biased;
            true = is_awaited => {}
            news = source.ask(ask) => return news,
        }
        source.ask(AskLane { any_index: true, ..ask }).await
    }

    /// Publishes what news tell of, unless the lane has something as new. `base` is what was asked with.
    async fn take(
        &self,
        news: LaneNews,
        base: Option<&Answers>,
        source: &dyn LaneSource,
    ) -> Result<UpdateOutcome, String> {
        let mut unusable = self.taking.lock().await;
        let served = self.answers.current().map(|served| served.position());
        if served.is_some_and(|it| ((it.generation, it.index), it.live) >= (news.place, true)) {
            return Ok(UpdateOutcome::Served);
        }
        let (hash, place, at) = (news.hash, news.place, news.at);
        let known = self.snapshots.lock().await.find(hash);
        if let Some(known) = known {
            self.publish(&Snapshot { place, at, ..known });
            return Ok(UpdateOutcome::Served);
        }
        if let Some((_, why)) = unusable.as_ref().filter(|(unusable, _)| *unusable == hash) {
            return Err(why.clone());
        }
        let (content, bytes) = if let Some(changes) = &news.changes {
            let laid = beside_other_tasks(|| deltas::lay(&self.cluster, base?, changes, hash));
            let Some(laid) = laid else {
                tracing::debug!(
                    group = self.region,
                    "incremental changes do not apply; fetching a snapshot"
                );
                return Ok(UpdateOutcome::Misfit);
            };
            laid
        } else {
            let bytes = self.fetch(news, source).await?;
            let content = beside_other_tasks(|| self.read(&bytes)).map_err(|why| {
                tracing::warn!(group = self.region, why, "cannot load a region's DNS data");
                let why = format!("the peer's snapshot cannot be used: {why}");
                *unusable = Some((hash, why.clone()));
                why
            })?;
            (content, bytes)
        };
        let (content, bytes) = (Arc::new(content), Arc::new(bytes));
        let snapshot = Snapshot { content, bytes, hash, place, at };
        let mut snapshots = self.snapshots.lock().await;
        snapshots.keep(&snapshot);
        self.publish(&snapshot);
        Ok(UpdateOutcome::Served)
    }

    fn publish(&self, snapshot: &Snapshot) {
        beside_other_tasks(|| self.publisher.publish(Arc::new(snapshot.answers())));
    }

    /// The bytes of the snapshot that news tell of. Errors: they did not arrive as they were.
    async fn fetch(&self, news: LaneNews, source: &dyn LaneSource) -> Result<Vec<u8>, String> {
        let LaneNews { place, hash, length, piece: mut bytes, .. } = news;
        if length > MOST_BYTES {
            return Err(format!(
                "the peer's snapshot has {length} bytes; the limit is {MOST_BYTES}"
            ));
        }
        let (group, wait, any_index, takes_changes) = (self.id, Duration::ZERO, false, false);
        while (bytes.len() as u64) < length {
            let offset = Some(bytes.len() as u64);
            let ask =
                AskLane { group, place, hash: Some(hash), wait, any_index, offset, takes_changes };
            let piece = source.ask(ask).await?.piece;
            if piece.is_empty() {
                break;
            }
            bytes.extend(piece);
        }
        match beside_other_tasks(|| Hash::of(&bytes)) == hash {
            true => Ok(bytes),
            false => Err("the peer's snapshot failed checksum verification".to_owned()),
        }
    }

    /// The answers in a snapshot. They share with the served ones what is the same.
    fn read(&self, bytes: &[u8]) -> Result<Answers, &'static str> {
        let mut content = content_of(&lkg::unpack(bytes, &self.cluster, self.id)?);
        if let Some(served) = self.answers.current() {
            let served = served.agreed();
            content.zones = sharing(&served.zones, &content.zones);
            content.names = sharing(&served.names, &content.names);
        }
        Ok(content)
    }

    /// Has polls return with every new index, although the answers are the same.
    pub(super) fn eager(self: Arc<Self>) -> Eager {
        self.eager.send_modify(|waiting| *waiting += 1);
        Eager(self)
    }

    /// Records that the lane has answers that were the group's newest so long ago.
    fn confirm(&self, age: Option<Duration>) {
        let Some(age) = age.filter(|age| self.age().is_none_or(|own| *age < own)) else { return };
        let mut heard = self.heard();
        (heard.confirmed, heard.failure) = (Some((Instant::now(), age)), None);
    }

    /// Records that this agent's own group fills the lane, and has a leader.
    pub(super) fn note_home(&self) {
        self.confirm(Some(Duration::ZERO));
        self.heard().home = Some(Instant::now());
    }

    /// Tells whether this agent's own group has filled the lane within this time.
    pub(super) fn home_within(&self, time: Duration) -> bool {
        self.heard().home.is_some_and(|at| at.elapsed() < time)
    }

    /// The time since the answers were known to be the group's newest. `None` if they never were.
    fn age(&self) -> Option<Duration> {
        self.heard().confirmed.map(|(at, age)| age.saturating_add(at.elapsed()))
    }

    /// The age, or the time for which this agent has tried in vain.
    fn unconfirmed_for(&self) -> Duration {
        self.age().unwrap_or_else(|| self.begun.elapsed())
    }

    /// Has the answers marked as stale from this age on, not counting the wait for the next poll.
    pub(super) fn keep_fresh(&self, bound: Duration) {
        let left = self.age().map(|age| (bound + POLL + 2 * LOOK_EVERY).saturating_sub(age));
        self.publisher.keep_fresh(left.unwrap_or_default());
    }

    /// Has proxies and pollers get the decisions as current until they are [`STALE`].
    pub(super) fn mark_decisions_current(&self) {
        self.publisher.mark_decisions_fresh(STALE.saturating_sub(self.age().unwrap_or(STALE)));
    }

    /// Says that the answers may be old, if that is so.
    pub(super) fn problem(&self) -> Option<String> {
        let age = Some(self.unconfirmed_for()).filter(|age| *age >= STALE)?;
        let (region, age) = (&self.region, spelled(Duration::from_secs(age.as_secs())));
        let what = match self.place() {
            Some((_, index)) => {
                format!(
                    "serves DNS data of group {region} from index {index}, last confirmed {age} \
                     ago"
                )
            }
            None => {
                format!("has had no DNS data for group {region} for {age}, and answers SERVFAIL")
            }
        };
        let failure = self.heard().failure.clone();
        Some(format!(
            "{what} ({})",
            failure.as_deref().unwrap_or("the group's leader is unreachable")
        ))
    }

    pub(super) fn measure(&self) {
        self.set_gauges(self.place().map_or(0, |(_, index)| index), self.unconfirmed_for());
    }

    /// Ends alerts about a group that was removed.
    pub(super) fn end_measuring(&self) {
        self.set_gauges(0, Duration::ZERO);
    }

    fn set_gauges(&self, index: u64, age: Duration) {
        // Exact up to 2^53 entries.
        metrics::gauge!(LANE_INDEX, "owner" => self.region.clone()).set(index as f64);
        metrics::gauge!(LANE_AGE, "owner" => self.region.clone()).set(age.as_secs_f64());
    }
}

/// The map `new`, made of `old` and the differences. Whoever compares the two then finds these at once.
fn sharing<K: Ord + Clone, V: Clone + PartialEq>(
    old: &SharedMap<K, V>,
    new: &SharedMap<K, V>,
) -> SharedMap<K, V> {
    let mut shared = old.clone();
    for (key, _, value) in old.differences(new) {
        match value {
            Some(value) => shared.insert(key.clone(), value.clone()),
            None => shared.remove(key),
        };
    }
    shared
}
