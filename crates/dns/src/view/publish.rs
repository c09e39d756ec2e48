//! Publishes new views to the servers, with their compiled answers.
//!
//! Invariant: a served view is never replaced by an older one. (Generation, index) are compared in
//! the same step as the swap, so a delayed publisher cannot bring back an old view. A live view
//! replaces one from disk with the same index.
//!
//! The compiled answers are made before the swap, from the changes between the two views. If that
//! panics, which is a bug, the whole view is compiled again. If that panics too, the view is
//! published without a table, and the handler makes all answers.
//!
//! Replaced views are kept while a reader uses them (`retired`). So the last reference is dropped
//! here, and not in a thread that answers queries.
//!
//! Offline orders are laid over each view before it is compiled. Queries get the result. The
//! last-known-good file gets the group's own answers. So does a zone transfer, unless the overlay
//! gives the zone a newer serial.
//!
//! All of this holds for each group's lane by itself. `lanes` joins them for queries.

mod decisions;
mod directory;
mod joined;
mod lanes;
mod large;
mod overlay;
mod persisted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use futures_util::future::BoxFuture;
use holdfast_failover::answers::{Answers, NameAnswers};
use holdfast_failover::input::FailoverView;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::seam::Clock;
use holdfast_types::{DnsName, GroupId, ServiceId, SharedMap};
use holdfast_watch::ReceiverExt as _;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::joined::Joined;
use self::lanes::Lanes;
use self::overlay::Overlay;
use crate::base::blocking::beside_other_tasks;
use crate::base::catch_panic::attempt;
use crate::base::metric::{self, Counters, QueryCounters};
use crate::dnssec::{Signatures, Signers, SigningContext, Unsignable};
use crate::view::freshness::Freshness;
use crate::view::history::History;
use crate::view::leases::Leases;
use crate::view::retired::{LOOK_EVERY, Retired};
use crate::view::table::Table;

/// The position of a view in the group's history. Later ones compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The group's generation, which a forced recovery raises.
    pub generation: u64,
    /// The log index of the view.
    pub index: u64,
    /// True if the view came from the group, and false if it came from disk.
    pub live: bool,
    /// The number of times that this process has changed its offline orders.
    pub overlay: u64,
}

impl Position {
    /// The position of answers that came from the group.
    pub fn of(answers: &Answers) -> Self {
        Self { generation: answers.generation, index: answers.index, live: true, overlay: 0 }
    }
}

/// A view that is served.
#[derive(Debug)]
pub struct Published {
    answers: Arc<Answers>,
    agreed: Arc<Answers>,
    position: Position,
    since: Instant,
    counters: Arc<QueryCounters>,
    /// The counters of the table's zones, by their numbers.
    numbered: Arc<[Arc<Counters>]>,
    table: Option<Table>,
    history: History,
    signers: Signers,
    /// The signed zones that could not be signed when the view was published.
    refused: Vec<Unsignable>,
    services: Services,
    leases: Arc<Leases>,
    freshness: Arc<Freshness>,
    /// The group of the lane.
    group: GroupId,
    /// True if this agent is not in that group. A view from disk is served before that is known.
    foreign: Arc<AtomicBool>,
    /// The region of that group, once the register has named it.
    pub(crate) region: Arc<OnceLock<String>>,
    /// The views of the lanes, if this one joins them.
    joined: Option<Joined>,
}

/// The services behind a view, as far as they are known.
type Services = SharedMap<ServiceId, Arc<ServiceStatus>>;

impl Published {
    /// The answers of the view as the group decided them, without offline orders.
    pub fn agreed(&self) -> &Arc<Answers> {
        &self.agreed
    }

    /// The answers that queries get.
    pub fn answers(&self) -> &Arc<Answers> {
        &self.answers
    }

    /// Returns `true` if a zone has a serial of this agent instead of the group's.
    pub(crate) fn has_agent_local_serial(&self, apex: &DnsName) -> bool {
        let serial = |answers: &Answers| answers.zones.get(apex).map(|zone| zone.serial);
        serial(&self.answers) != serial(&self.agreed)
    }

    /// The position of the view in the group's history.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Tells whether this agent may give an answer of the view that needs this lease.
    pub fn holds(&self, lease: Option<Duration>) -> bool {
        lease.is_none_or(|lease| self.leases.hold(self.position, lease))
    }

    /// Tells whether this agent may answer a name, in wire form, that needs this lease of its lane.
    pub(crate) fn holds_at(&self, name: &[u8], lease: Option<Duration>) -> bool {
        match &self.joined {
            Some(joined) if lease.is_some() => {
                joined.view_of(name).is_some_and(|view| view.holds(lease))
            }
            _ => self.holds(lease),
        }
    }

    /// The view of the lane that answers a name in wire form. `None` if this agent lacks it.
    pub(crate) fn lane_of<'a>(self: &'a Arc<Self>, name: &[u8]) -> Option<&'a Arc<Self>> {
        self.joined.as_ref().map_or(Some(self), |joined| joined.view_of(name))
    }

    /// The view of the global lane.
    pub(crate) fn global(self: &Arc<Self>) -> Option<&Arc<Self>> {
        self.joined.as_ref().map_or(Some(self), |joined| joined.views.get(&GroupId::GLOBAL))
    }

    /// Tells whether the view joins those of several lanes.
    pub(crate) fn is_joined(&self) -> bool {
        self.joined.is_some()
    }

    /// Tells whether this agent lacks the view of the group that owns a name in wire form.
    pub(crate) fn lacks(&self, name: &[u8]) -> bool {
        self.joined.as_ref().is_some_and(|it| it.is_partial && it.view_of(name).is_none())
    }

    /// Tells whether the answers of a name in wire form come from a file, or are no longer fresh.
    pub(crate) fn is_stale(&self, name: &[u8]) -> bool {
        let is_old = |view: &Self| !view.position.live || view.freshness.is_over();
        match &self.joined {
            Some(joined) if joined.is_partial || joined.has_overdue() => {
                joined.view_of(name).is_some_and(|view| is_old(view))
            }
            Some(_) => false,
            None => is_old(self),
        }
    }

    /// The group of the view's lane.
    pub(crate) fn group(&self) -> GroupId {
        self.group
    }

    /// Tells whether this agent is known not to be in the group of the view's lane.
    pub(crate) fn is_foreign(&self) -> bool {
        self.foreign.load(Ordering::Relaxed)
    }

    /// Tells whether resolvers are referred to another region for a name in wire form.
    pub(crate) fn is_name_delegated(&self, name: &[u8]) -> bool {
        self.joined.as_ref().is_some_and(|joined| joined.is_name_delegated(name))
    }

    /// The time since which this process has served the view.
    pub fn since(&self) -> Instant {
        self.since
    }

    /// The compiled answers. `None` if they could not be made, so that the handler makes all
    /// answers.
    pub(crate) fn table(&self) -> Option<&Table> {
        self.table.as_ref()
    }

    /// The views that were served before, as far as they are kept.
    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    pub(crate) fn signers(&self) -> &Signers {
        &self.signers
    }

    /// The services of the same state. Empty if only answers were published.
    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    pub(crate) fn counters(&self) -> &QueryCounters {
        &self.counters
    }

    /// The counters of a zone in the table, or those for all other answers.
    pub(crate) fn counters_of(&self, zone: Option<usize>) -> &Counters {
        zone.and_then(|zone| self.numbered.get(zone)).unwrap_or(self.counters.at(None))
    }
}

/// The result of publishing a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublishOutcome {
    /// The view is served.
    Served,
    /// The served view is as new or newer, and stays.
    NotNewer,
}

/// The function that makes a view's table from the previous view and its table.
type Compile = fn(Option<(&Answers, &Table)>, &Answers) -> Table;

#[derive(Debug)]
struct Shared {
    group: GroupId,
    current: ArcSwapOption<Published>,
    /// What the last-known-good file holds.
    filed: ArcSwapOption<Answers>,
    overlay: ArcSwap<Overlay>,
    /// True while servers answer SERVFAIL although there is a view. Only the global lane's counts.
    withheld: AtomicBool,
    /// True if this agent is not in the group.
    foreign: Arc<AtomicBool>,
    region: Arc<OnceLock<String>>,
    /// The names, in wire form, that the group may have declared although the view lacks them.
    doubted: ArcSwap<Vec<Vec<u8>>>,
    /// In the global lane, those of all lanes.
    unsure: ArcSwapOption<BTreeSet<Vec<u8>>>,
    retired: Retired<Published>,
    compile: Compile,
    changed: watch::Sender<Option<Position>>,
    presigned: watch::Sender<Option<Position>>,
    signing: Option<SigningContext>,
    signatures: Arc<Signatures>,
    leases: Arc<Leases>,
    freshness: Arc<Freshness>,
    /// The end of the time for which proxies and pollers get the decisions as current.
    decisions_freshness: Freshness,
}

/// Makes a publisher and the source that servers read, for an agent without sealing keys.
pub fn channel() -> (Publisher, AnswersSource) {
    make_channel(None, Table::of)
}

/// Makes a publisher and the source that servers read, for an agent that signs zones.
pub fn signing_channel(signing: SigningContext) -> (Publisher, AnswersSource) {
    make_channel(Some(signing), Table::of)
}

fn make_channel(signing: Option<SigningContext>, compile: Compile) -> (Publisher, AnswersSource) {
    let lanes = Arc::new(Lanes::new(signing, compile));
    lanes.pair(Arc::clone(&lanes.global))
}

/// Publishes views to servers. Clones publish to the same ones.
#[derive(Debug, Clone)]
pub struct Publisher {
    lanes: Arc<Lanes>,
    shared: Arc<Shared>,
}

impl Publisher {
    /// Publishes answers of the group, if they are newer than the served ones.
    pub fn publish(&self, answers: Arc<Answers>) -> PublishOutcome {
        self.shared.publish(&self.lanes, answers, Services::default(), true)
    }

    /// Publishes a view of the group's state, and signs the answers that its services may give
    /// later.
    pub fn publish_view(&self, view: &dyn FailoverView) -> PublishOutcome {
        self.shared.publish(&self.lanes, Arc::clone(view.answers()), view.services().clone(), true)
    }

    /// Has queries get this data at these names, in this view and all later ones.
    ///
    /// It replaces what was laid before. One caller at a time may do this.
    pub fn lay(&self, names: Vec<(DnsName, NameAnswers)>) {
        self.set_overlay_with_serials(names, BTreeMap::new());
    }

    /// As [`lay`](Self::lay). Secondaries get the data too, while a zone's serial in `serials` is
    /// newer than the group's.
    pub fn set_overlay_with_serials(
        &self,
        names: Vec<(DnsName, NameAnswers)>,
        serials: BTreeMap<DnsName, u32>,
    ) {
        let before = self.shared.overlay.load_full();
        if before.names != names || before.serials != serials {
            self.shared.overlay.store(Arc::new(Overlay {
                number: before.number + 1,
                names,
                serials,
            }));
            self.shared.catch_up_with_overlay(&self.lanes);
        }
    }

    /// Renews the lease of exclusive names by a read that a quorum confirmed.
    ///
    /// The read was sent at the uptime `sent` of `clock`, and gave the view at `position`.
    pub fn renew_lease(&self, position: Position, sent: Duration, clock: &Arc<dyn Clock>) {
        self.shared.leases.renew((position, sent), clock);
    }

    /// Lets the lane's answers count as fresh for this long. Later ones carry EDE 3 (Stale Answer).
    ///
    /// Before the first call they stay fresh.
    pub fn keep_fresh(&self, lasting: Duration) {
        self.shared.freshness.extend(lasting);
    }

    /// Ends the lease of older views, from which threads may still be answering.
    pub fn end_leases_before(&self, position: Position) {
        self.shared.leases.end_before(position);
    }

    /// Sets whether servers answer SERVFAIL, so that resolvers ask other agents.
    ///
    /// The global lane decides that for all, since an agent leaves every group with the global one.
    pub fn withhold(&self, withheld: bool) {
        if self.shared.withheld.swap(withheld, Ordering::Relaxed) != withheld {
            self.lanes.announce();
        }
    }

    /// Sets the names that the group may have declared although the view lacks them, such as after
    /// a restart.
    ///
    /// For such a name servers answer SERVFAIL in place of NXDOMAIN. So resolvers ask other agents,
    /// and cache no denial.
    pub fn doubt(&self, names: &BTreeSet<DnsName>) {
        self.lanes.doubt(&self.shared, names.iter().map(DnsName::to_wire).collect());
    }

    /// Publishes each new view until `shutdown`, or until the sender is dropped.
    ///
    /// If views arrive faster than they can be published, only the newest is. Between them, it frees the
    /// replaced views of all lanes.
    #[inline(never)]
    pub fn follow<V: FailoverView>(
        self,
        views: watch::Receiver<Arc<V>>,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let publishing = self.publish_each(views, &shutdown);
            let freeing = async {
                while !shutdown.is_cancelled() {
                    tokio::time::sleep(LOOK_EVERY).await;
                    self.lanes.free_unread();
                }
            };
            tokio::select! {
                biased;
                () = publishing => {}
                () = freeing => {}
            }
        })
    }

    async fn publish_each<V: FailoverView>(
        &self,
        mut views: watch::Receiver<Arc<V>>,
        shutdown: &CancellationToken,
    ) {
        let mut published: Arc<Answers> = Arc::default();
        loop {
            let view = views.current_and_update();
            // A state that has applied nothing has nothing to say; what was restored from disk stays.
            if view.answers().index > 0 {
                // For a few names, another thread would cost more than the work.
                match large::takes_long(&published, view.answers()) {
                    true => beside_other_tasks(|| self.publish_view(&view)),
                    false => self.publish_view(&view),
                };
            }
            published = Arc::clone(view.answers());
            tokio::select! {
                () = shutdown.cancelled() => return,
                changed = views.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// The source of the views from which servers answer.
#[derive(Debug, Clone)]
pub struct AnswersSource {
    lanes: Arc<Lanes>,
    shared: Arc<Shared>,
}

impl AnswersSource {
    /// The newest view. `None` before the first one.
    pub fn current(&self) -> Option<Arc<Published>> {
        self.shared.current.load_full()
    }

    /// The view from which queries are answered. `None` while servers answer SERVFAIL.
    pub fn served(&self) -> Option<Arc<Published>> {
        if self.lanes.is_withheld() { None } else { self.current() }
    }

    /// Tells whether the group may have declared a name, in wire form, although the view lacks it.
    pub(crate) fn is_unsure(&self, name: &[u8]) -> bool {
        self.lanes.is_unsure(name)
    }

    /// Tells whether the time for which the lane's answers counted as fresh is over.
    pub fn is_overdue(&self) -> bool {
        self.shared.freshness.is_over()
    }

    /// Publishes answers from disk, unless newer ones are served.
    pub fn restore(&self, answers: Arc<Answers>) -> PublishOutcome {
        self.note_filed(Arc::clone(&answers));
        self.shared.publish(&self.lanes, answers, Services::default(), false)
    }

    /// The signed zones that this agent cannot sign at the moment.
    pub fn unsignable(&self) -> Vec<Unsignable> {
        let Some(current) = self.whole() else { return Vec::new() };
        self.lanes.global.unsignable(&current.signers, &current.answers)
    }

    /// Tells whether a clock that is ahead by this time makes signatures that are not valid yet.
    pub fn signs_early(&self, ahead: Duration) -> bool {
        self.whole().is_some_and(|current| current.signers.are_early(ahead))
    }

    /// The keys and the cache for signatures, if this agent signs zones.
    pub(crate) fn signing(&self) -> Option<(&SigningContext, &Arc<Signatures>)> {
        Some((self.lanes.global.signing.as_ref()?, &self.lanes.global.signatures))
    }

    /// A channel with the position of the last view that was completely signed in advance.
    pub fn presigned(&self) -> watch::Receiver<Option<Position>> {
        self.shared.presigned.subscribe()
    }

    /// Tells the lanes that a view which queries get is signed.
    pub(crate) fn note_presigned(&self, whole: &Published) {
        let note = |view: &Published| {
            let position = view.position;
            if view.group == GroupId::GLOBAL {
                // Exact up to 2^53 entries.
                metrics::gauge!(metric::PRESIGNED_INDEX).set(position.index as f64);
            }
            let Some(lane) = self.of_group(view.group) else { return };
            lane.shared.presigned.send_if_modified(|it| it.replace(position) != Some(position));
        };
        match &whole.joined {
            Some(joined) => joined.views.values().for_each(|view| note(view)),
            None => note(whole),
        }
    }

    /// A channel with the position of the newest published view.
    pub fn changes(&self) -> watch::Receiver<Option<Position>> {
        self.shared.changed.subscribe()
    }
}

impl Shared {
    fn new(group: GroupId, signing: Option<SigningContext>, compile: Compile) -> Self {
        Self {
            group,
            current: ArcSwapOption::empty(),
            filed: ArcSwapOption::empty(),
            overlay: ArcSwap::default(),
            withheld: AtomicBool::new(false),
            foreign: Arc::default(),
            region: Arc::default(),
            doubted: ArcSwap::default(),
            unsure: ArcSwapOption::empty(),
            retired: Retired::default(),
            compile,
            changed: watch::Sender::new(None),
            presigned: watch::Sender::new(None),
            signing,
            signatures: Arc::default(),
            leases: Arc::default(),
            freshness: Arc::default(),
            decisions_freshness: Freshness::expired(),
        }
    }

    fn publish(
        &self,
        lanes: &Lanes,
        answers: Arc<Answers>,
        services: Services,
        live: bool,
    ) -> PublishOutcome {
        if self.group != GroupId::GLOBAL || !answers.owners.is_empty() {
            lanes.begin_joining();
        }
        let outcome = self.swap_in(lanes, &answers, &services, live);
        self.catch_up_with_overlay(lanes);
        outcome
    }

    /// Publishes the served view again if the overlay has changed since it was made.
    fn catch_up_with_overlay(&self, lanes: &Lanes) {
        let is_behind = |view: &Arc<Published>| view.position.overlay < self.overlay.load().number;
        // Each further turn is another publisher's success, or another overlay.
        while let Some(current) = self.current.load_full().filter(is_behind) {
            self.swap_in(lanes, &current.agreed, &current.services, current.position.live);
        }
    }

    fn swap_in(
        &self,
        lanes: &Lanes,
        agreed: &Arc<Answers>,
        services: &Services,
        live: bool,
    ) -> PublishOutcome {
        let overlay = self.overlay.load_full();
        let position = Position { live, overlay: overlay.number, ..Position::of(agreed) };
        let mut next: Option<Arc<Published>> = None;
        // Each turn of this loop is another publisher's success, so it ends with theirs.
        loop {
            let current = self.current.load();
            if current.as_ref().is_some_and(|current| position <= current.position) {
                return PublishOutcome::NotNewer;
            }
            let current_view = current.as_deref();
            let next = next.get_or_insert_with(|| {
                let answers = overlay.apply(agreed, services);
                let view = Published {
                    history: attempt("history", || history(current_view, agreed))
                        .unwrap_or_default(),
                    agreed: Arc::clone(agreed),
                    services: services.clone(),
                    ..self.uncompiled(answers, position)
                };
                // Of joined lanes only the joined view is compiled.
                Arc::new(if lanes.is_joined() { view } else { self.compiled(current_view, view) })
            });
            let found = self.current.compare_and_swap(&*current, Some(Arc::clone(next)));
            if same(&found, &current) {
                lanes.renew();
                if let Some(replaced) = Guard::into_inner(found) {
                    self.retired.keep(replaced);
                }
                self.announce(position);
                return PublishOutcome::Served;
            }
        }
    }

    /// A view of this lane with nothing but its answers.
    fn uncompiled(&self, answers: Arc<Answers>, position: Position) -> Published {
        Published {
            agreed: Arc::clone(&answers),
            answers,
            position,
            since: Instant::now(),
            counters: Arc::clone(QueryCounters::without_view()),
            numbered: Arc::default(),
            table: None,
            history: History::default(),
            signers: Signers::default(),
            refused: Vec::new(),
            services: Services::default(),
            leases: Arc::clone(&self.leases),
            freshness: Arc::clone(&self.freshness),
            group: self.group,
            foreign: Arc::clone(&self.foreign),
            region: Arc::clone(&self.region),
            joined: None,
        }
    }

    /// Adds what queries need to a view, from the changes since the one that they got before.
    fn compiled(&self, before: Option<&Published>, view: Published) -> Published {
        let table = self.table(before, &view.answers);
        let counters = counters(before, &view.answers);
        let (signers, refused) = self.ready(before, &view.answers);
        let numbered = numbered(before, table.as_ref(), &counters);
        Published { table, counters, signers, refused, numbered, ..view }
    }

    /// Prepares the signed zones of a view, and logs those that this agent cannot sign.
    fn ready(&self, current: Option<&Published>, answers: &Answers) -> (Signers, Vec<Unsignable>) {
        let before = current.map(|current| (&*current.answers, &current.signers));
        let signers = Signers::of(self.signing.as_ref(), before, answers);
        let refused = self.unsignable(&signers, answers);
        metrics::gauge!(metric::UNSIGNABLE).set(refused.len() as f64);
        let known = |zone: &DnsName| {
            current.is_some_and(|current| current.refused.iter().any(|known| known.zone == *zone))
        };
        for Unsignable { zone, why } in refused.iter().filter(|refused| !known(&refused.zone)) {
            let next = why.next_step();
            tracing::error!(%zone, %why, next, "this agent cannot sign a DNSSEC zone; its signed answers are refused");
        }
        (signers, refused)
    }

    fn unsignable(&self, signers: &Signers, answers: &Answers) -> Vec<Unsignable> {
        let now = self.signing.as_ref().map_or(answers.at, |signing| signing.clock.now());
        signers.unable(now, answers.at)
    }

    fn table(&self, current: Option<&Published>, answers: &Answers) -> Option<Table> {
        let before = current.and_then(|current| Some((&*current.answers, current.table()?)));
        let table = attempt("table", || (self.compile)(before, answers));
        let anew = || attempt("whole table", || (self.compile)(None, answers));
        // From nothing there is no second way to make the same.
        if before.is_some() { table.or_else(anew) } else { table }
    }

    fn announce(&self, served: Position) {
        self.changed.send_if_modified(|known| {
            let newer = Some(served) > *known;
            if newer {
                *known = Some(served);
            }
            if newer && self.group == GroupId::GLOBAL {
                // Exact up to 2^53 entries.
                metrics::gauge!(metric::VIEW_INDEX).set(served.index as f64);
            }
            newer
        });
    }
}

fn history(current: Option<&Published>, answers: &Answers) -> History {
    match current {
        Some(current) => current.history.after(&current.agreed, answers),
        None => History::of(answers),
    }
}

fn counters(current: Option<&Published>, answers: &Answers) -> Arc<QueryCounters> {
    match current {
        Some(current) if current.counters.fit(answers) => Arc::clone(&current.counters),
        _ => Arc::new(QueryCounters::of(answers)),
    }
}

fn numbered(
    current: Option<&Published>,
    table: Option<&Table>,
    counters: &Arc<QueryCounters>,
) -> Arc<[Arc<Counters>]> {
    let Some(table) = table else { return Arc::default() };
    let fit = |current: &&Published| {
        let same_zones = current.table().is_some_and(|before| before.numbers_zones_as(table));
        same_zones && Arc::ptr_eq(&current.counters, counters)
    };
    match current.filter(fit) {
        Some(current) => Arc::clone(&current.numbered),
        None => table.zones().map(|zone| Arc::clone(counters.at(Some(zone.name())))).collect(),
    }
}

fn same(a: &Option<Arc<Published>>, b: &Option<Arc<Published>>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => Arc::ptr_eq(a, b),
        (None, None) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
