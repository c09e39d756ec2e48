//! The lanes of a server, one for each group, and the one view that queries get of them.
//!
//! ```text
//! global group ─▶ lane ─┐
//! own region   ─▶ lane ─┼─▶ Directory: apex ─▶ lane ─▶ the joined view ─▶ queries, presigning
//! feed         ─▶ lane ─┘                         └──▶ leases, transfers, updates, `_holdfast`
//! ```
//!
//! A lane has its own position, leases, offline orders and history. While only the global group
//! has spoken, and no zone has moved, its view is the one that queries get. From then on each
//! publication of a lane also makes a joined view, in which every zone has the data of its owner.
//! Only that view is compiled and signed. So a query costs the same with any number of lanes, and
//! an alias is followed into the zone of another group.
//!
//! Invariant: a lane announces a view only when queries get it. A zone changes its lane in one
//! swap of the joined view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use holdfast_types::{DnsName, GroupId};
use holdfast_watch::WatchExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::joined::{Joined, Views};
use super::{AnswersSource, Compile, Position, Published, Publisher, Shared};
use crate::base::catch_panic::attempt;
use crate::dnssec::SigningContext;

/// The lanes of a server.
#[derive(Debug)]
pub(super) struct Lanes {
    pub(super) global: Arc<Shared>,
    all: watch::Sender<BTreeMap<GroupId, Arc<Shared>>>,
    /// True once queries get `joined`. It never becomes false again.
    is_joined: AtomicBool,
    joined: ArcSwapOption<Published>,
    /// The number of joined views so far. Whoever makes the next one holds the lock.
    joins: Mutex<u64>,
    /// Is told of each view that queries get.
    changed: watch::Sender<()>,
    /// The time until which servers ignore clients' queries.
    suspended_until: ArcSwapOption<Instant>,
}

impl Lanes {
    pub(super) fn new(signing: Option<SigningContext>, compile: Compile) -> Self {
        let global = Arc::new(Shared::new(GroupId::GLOBAL, signing, compile));
        Self {
            all: watch::Sender::new([(global.group, Arc::clone(&global))].into()),
            global,
            is_joined: AtomicBool::new(false),
            joined: ArcSwapOption::empty(),
            joins: Mutex::new(0),
            changed: watch::Sender::new(()),
            suspended_until: ArcSwapOption::empty(),
        }
    }

    pub(super) fn pair(self: &Arc<Self>, shared: Arc<Shared>) -> (Publisher, AnswersSource) {
        let source = AnswersSource { lanes: Arc::clone(self), shared: Arc::clone(&shared) };
        (Publisher { lanes: Arc::clone(self), shared }, source)
    }

    pub(super) fn is_joined(&self) -> bool {
        self.is_joined.load(Ordering::SeqCst)
    }

    /// Has queries get joined views from now on. It is called before a lane has a view that needs them.
    pub(super) fn begin_joining(&self) {
        let joins = self.joins.lock();
        if !self.is_joined() {
            self.joined.store(self.global.current.load_full());
            self.is_joined.store(true, Ordering::SeqCst);
            drop(joins);
            // The global lane may have published meanwhile, without seeing the flag.
            self.renew();
        }
    }

    /// Lets queries get the newest views of all lanes.
    pub(super) fn renew(&self) {
        if self.is_joined() {
            self.join();
        }
        self.announce();
    }

    /// Wakes the tasks that follow what queries get.
    pub(super) fn announce(&self) {
        self.changed.send_replace(());
    }

    fn join(&self) {
        let mut joins = self.joins.lock();
        let view_of = |lane: &Arc<Shared>| Some((lane.group, lane.current.load_full()?));
        let views: Views = self.all.read(|all| all.values().filter_map(view_of).collect());
        let before = self.joined.load_full();
        if views.is_empty() && before.is_none() {
            return;
        }
        let join = |before| attempt("joined view", || Joined::after(before, views.clone()));
        let Some((joined, answers, services)) = join(before.as_ref()).or_else(|| join(None)) else {
            return;
        };
        *joins += 1;
        // No lane has this generation, so no cache takes a joined view for that of a lane.
        let position = Position { generation: u64::MAX, index: *joins, live: true, overlay: 0 };
        let plain = self.global.uncompiled(Arc::new(answers), position);
        let compiled = self.global.compiled(before.as_deref(), plain);
        let next = Published { joined: Some(joined), services, ..compiled };
        self.joined.store(Some(Arc::new(next)));
        // The first one was the global lane's own, which that lane retires.
        if let Some(before) = before.filter(|before| before.joined.is_some()) {
            self.global.retired.keep(before);
        }
    }

    /// The newest view that queries get, also while it is withheld.
    pub(super) fn whole(&self) -> Option<Arc<Published>> {
        if self.is_joined() {
            return self.joined.load_full();
        }
        let own = self.global.current.load_full();
        // That may be the very view with which joining began.
        if self.is_joined() { self.joined.load_full() } else { own }
    }

    /// Frees the replaced views that nobody reads.
    pub(super) fn free_unread(&self) {
        // The global lane comes first: its joined views hold those of the others.
        let all: Vec<Arc<Shared>> = self.all.read(|all| all.values().cloned().collect());
        all.iter().for_each(|lane| lane.retired.free_unread());
    }

    pub(super) fn is_withheld(&self) -> bool {
        self.global.withheld.load(Ordering::Relaxed)
    }

    /// Tells whether any group may have declared a name, in wire form, that its view lacks.
    pub(super) fn is_unsure(&self, name: &[u8]) -> bool {
        let unsure = self.global.unsure.load();
        unsure.as_ref().is_some_and(|unsure| unsure.contains(&name.to_ascii_lowercase()))
    }

    /// Sets the names of which one lane is unsure. Queries read those of all lanes in one place.
    pub(super) fn doubt(&self, lane: &Shared, names: Vec<Vec<u8>>) {
        let _turn = self.joins.lock();
        lane.doubted.store(Arc::new(names));
        let mut unsure = BTreeSet::new();
        for lane in self.all.current().values() {
            unsure.extend(lane.doubted.load().iter().cloned());
        }
        self.global.unsure.store(Some(Arc::new(unsure)).filter(|unsure| !unsure.is_empty()));
    }

    fn get(&self, group: GroupId) -> Option<Arc<Shared>> {
        self.all.read(|all| all.get(&group).cloned())
    }

    fn get_or_make(&self, group: GroupId) -> Arc<Shared> {
        let mut lane = Arc::new(Shared::new(group, None, self.global.compile));
        self.all.send_if_modified(|all| {
            let before = all.len();
            lane = Arc::clone(all.entry(group).or_insert_with(|| Arc::clone(&lane)));
            all.len() > before
        });
        lane
    }
}

impl Publisher {
    /// Keeps the lane's group out of [`AnswersSource::stale_groups`] for this long.
    pub fn mark_decisions_fresh(&self, lasting: Duration) {
        self.shared.decisions_freshness.extend(lasting);
    }

    /// The lane of a group, which is made if there is none.
    pub fn lane(&self, group: GroupId) -> (Self, AnswersSource) {
        self.lanes.pair(self.lanes.get_or_make(group))
    }

    /// Forgets the lane of a region group. The server removes its last-known-good file.
    pub fn drop_lane(&self, group: GroupId) {
        let Some(lane) = self.lanes.get(group).filter(|_| group != GroupId::GLOBAL) else { return };
        self.lanes.all.send_modify(|all| drop(all.remove(&group)));
        self.lanes.doubt(&lane, Vec::new());
        self.lanes.renew();
    }

    /// Gives the lane the name of its group's region, for the TXT at `_holdfast`.
    pub fn name_region(&self, region: &str) {
        self.shared.region.get_or_init(|| region.to_owned());
    }

    /// Says that this agent is not in the lane's group. Updates of its zones are refused here.
    pub fn mark_foreign(&self) {
        self.shared.foreign.store(true, Ordering::Relaxed);
        self.lanes.renew();
    }
}

impl AnswersSource {
    /// Makes servers ignore clients' queries until a deadline, for a drill. `None` resumes at once.
    pub fn suspend_until(&self, deadline: Option<Instant>) {
        self.lanes.suspended_until.store(deadline.map(Arc::new));
    }

    /// Returns `true` while servers ignore clients' queries.
    pub fn is_suspended(&self) -> bool {
        self.lanes.suspended_until.load().as_ref().is_some_and(|until| Instant::now() < **until)
    }

    /// The groups that may have made decisions which this agent does not know.
    pub fn stale_groups(&self) -> Vec<GroupId> {
        self.lanes.all.read(|all| {
            let stale = all.values().filter(|lane| lane.decisions_freshness.is_over());
            stale.map(|lane| lane.group).collect()
        })
    }

    /// The group of this lane.
    pub fn group(&self) -> GroupId {
        self.shared.group
    }

    /// The groups that have a lane.
    pub fn groups(&self) -> Vec<GroupId> {
        self.lanes.all.read(|all| all.keys().copied().collect())
    }

    /// The lane of a group, if there is one.
    pub fn of_group(&self, group: GroupId) -> Option<Self> {
        Some(self.lanes.pair(self.lanes.get(group)?).1)
    }

    /// The lane that answers a name.
    ///
    /// If that is no lane's newest view, the source has just the view that answers, or none.
    pub fn for_name(&self, name: &DnsName) -> Self {
        let whole = self.lanes.whole();
        let Some(joined) = whole.as_ref().and_then(|whole| whole.joined.as_ref()) else {
            return self.lanes.pair(Arc::clone(&self.lanes.global)).1;
        };
        let wire = name.to_wire();
        let lane = joined.group_of(&wire).and_then(|group| self.lanes.get(group));
        let lane = lane.unwrap_or_else(|| {
            let view = joined.view_of(&wire).cloned();
            let group = view.as_ref().map_or(GroupId::GLOBAL, |view| view.group);
            let left = Shared::new(group, None, self.lanes.global.compile);
            left.current.store(view);
            Arc::new(left)
        });
        self.lanes.pair(lane).1
    }

    /// The lane of a group, which is made if there is none.
    pub(crate) fn lane(&self, group: GroupId) -> Self {
        self.lanes.pair(self.lanes.get_or_make(group)).1
    }

    /// Waits for lanes that are made or dropped.
    pub(crate) fn lane_changes(&self) -> LaneChanges {
        LaneChanges(self.lanes.all.subscribe())
    }

    /// The newest view of all lanes together, also while it is withheld.
    pub(crate) fn whole(&self) -> Option<Arc<Published>> {
        self.lanes.whole()
    }

    /// The view from which queries are answered. `None` while servers answer SERVFAIL.
    pub(crate) fn whole_served(&self) -> Option<Arc<Published>> {
        if self.lanes.is_withheld() { None } else { self.whole() }
    }

    /// A channel that is told of each view that [`whole`](Self::whole) gives.
    pub(crate) fn whole_changes(&self) -> watch::Receiver<()> {
        self.lanes.changed.subscribe()
    }
}

/// Tells when a lane was made or dropped.
#[derive(Debug)]
pub(crate) struct LaneChanges(watch::Receiver<BTreeMap<GroupId, Arc<Shared>>>);

impl LaneChanges {
    /// Waits for the next change. The source that made this must be alive.
    pub(crate) async fn next(&mut self) {
        let _ = self.0.changed().await;
    }
}
