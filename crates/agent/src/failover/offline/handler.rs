//! Accepts or rejects an offline override, and computes its answers from the latest local state.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_api::Consensus;
use holdfast_api::failover::offline_backend::{
    OfflineDesk, OfflineHoldings, OfflineRefusal, OrderDelivery, OrderReceipt,
};
use holdfast_consensus::Group;
use holdfast_dns::{AnswersSource, Position};
use holdfast_failover::answer;
use holdfast_failover::answers::Answers;
use holdfast_failover::serving::LazyServing;
use holdfast_state::audit::spool::{Deed, SpoolReplay, SpooledEvent};
use holdfast_state::failover::offline_override::{OfflineOrder, StandingOrder};
use holdfast_state::{Actor, ActorKind, Command, Rejection, State, View};
use holdfast_types::EndpointName;
use holdfast_types::logic_version::{OFFLINE_OVERRIDES, OFFLINE_SERIALS};
use holdfast_types::seam::Entropy as _;
use holdfast_types::spec::Address;
use holdfast_types::spec::RecordData;
use holdfast_types::{DnsName, ServiceId};
use holdfast_watch::WatchExt as _;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Offline;
use super::ledger::{Names, OfflineHold};
use super::serials::{SerialsByZone, serials_of_affected_zones};
use crate::config::AgentConfig;
use crate::context::AgentContext;
use crate::context::clock::SystemEntropy;

/// Time within which a quorum has to confirm that it is there.
const QUORUM_PATIENCE: Duration = Duration::from_secs(2);
/// Most refusals that wait for the disk, before an order.
const MOST_WAITING: usize = 16;

/// The offline orders and the spool, beside a running group.
#[derive(Debug, Clone)]
pub(crate) struct OfflineHandler {
    pub(super) offline: Arc<Offline>,
    pub(super) group: Group,
    /// This agent, as the group knows it.
    pub(super) me: Actor,
    answers: AnswersSource,
    waiting: Arc<Semaphore>,
}

impl OfflineHandler {
    /// Lets the file be written until the agent stops, and begins to replay it.
    pub(crate) fn open(offline: &Arc<Offline>, agent: &AgentContext, config: &AgentConfig) -> Self {
        let desk = Self {
            offline: offline.clone(),
            group: agent.group.clone(),
            me: Actor::new(ActorKind::Agent, config.node.name.as_str()),
            answers: agent.answers.clone(),
            waiting: Arc::new(Semaphore::new(MOST_WAITING)),
        };
        offline.is_open.store(true, Ordering::SeqCst);
        let (replaying, token) = (desk.clone(), agent.tasks.cancel_token());
        agent.tasks.supervise("offline", move || replaying.clone().run(token.clone()));
        desk
    }

    /// The newest view here: the replica's, or the one that other members told.
    pub(super) fn view(&self) -> Arc<View> {
        Consensus::served(&self.group)
    }

    /// Computes the names under an order, and returns the position of the state that gave them.
    pub(super) fn compute(&self, signed: &OfflineOrder) -> ((u64, u64), Result<Names, Rejection>) {
        self.group.read_newest(|state: &State| {
            let names =
                signed.order.as_ref().map(|order| state.names_under(&signed.service, order));
            ((state.snapshot().generation, state.index()), names.unwrap_or(Ok(Vec::new())))
        })
    }

    /// Returns the group's serials of the zones whose secondaries must learn of a change at `names`.
    pub(super) fn replicated_zone_serials(&self, view: &View, names: &[&DnsName]) -> SerialsByZone {
        // An older group would not resynchronize the secondaries afterwards.
        if view.answers.logic_version < OFFLINE_SERIALS {
            return SerialsByZone::new();
        }
        let served = self.answers.current();
        let served = served.as_ref().map(|served| served.agreed());
        let newer = served.filter(|served| Position::of(served) > Position::of(&view.answers));
        serials_of_affected_zones(newer.unwrap_or(&view.answers), names)
    }

    async fn has_quorum(&self) -> bool {
        let hears = self.group.status().read(|status| status.quorum_ok);
        let patience = QUORUM_PATIENCE + self.group.leeway();
        hears && matches!(timeout(patience, self.group.read_index()).await, Ok(Ok(_)))
    }

    /// Has the group record an event as a spool of its own, so a full disk costs no backup.
    async fn record_directly(&self, event: SpooledEvent) -> bool {
        let (origin, events) = (SystemEntropy.next_u64(), vec![event]);
        let command = Command::ReplaySpool(SpoolReplay {
            origin,
            events,
            standing: Vec::new(),
            serials: SerialsByZone::new(),
        });
        let hears = self.group.status().read(|status| status.quorum_ok);
        hears
            && self
                .group
                .propose(None, self.me.clone(), command)
                .await
                .is_ok_and(|outcome| outcome.result.is_ok())
    }

    /// Checks that this agent can follow orders at all.
    fn check_able(&self, view: &View) -> Result<(), OfflineRefusal> {
        let why = if self.answers.served().is_none() {
            "this agent answers no queries: it has no DNS data, or is no longer in the Raft group"
                .into()
        } else if view.answers.index == 0 {
            "this agent has no service data: it cannot read its Raft log or reach another agent"
                .into()
        } else if view.answers.logic_version < OFFLINE_OVERRIDES {
            format!(
                "offline overrides need cluster version {OFFLINE_OVERRIDES}, but the cluster \
                 is at version {}",
                view.answers.logic_version
            )
        } else {
            return Ok(());
        };
        Err(OfflineRefusal::Unable(why))
    }

    /// Checks that the state has the endpoints that DNS answers. It is older after a panic during log replay.
    fn check_current(&self, view: &View, id: &ServiceId) -> Result<(), OfflineRefusal> {
        let Some(served) = self.answers.current() else { return Ok(()) };
        let (known, served) = (&view.answers, served.agreed());
        if known.index >= served.index
            || endpoint_records(known, id) == endpoint_records(served, id)
                && external_endpoints(known, id) == external_endpoints(served, id)
        {
            return Ok(());
        }
        let problem = format!(
            "this agent's state ends at log index {}, and the endpoints of {id} have changed since",
            known.index
        );
        let next_step = "if the agent panicked after an upgrade, start its previous version; otherwise try again".into();
        Err(OfflineRefusal::Rejected(Rejection::Unsafe { problem, next_step }))
    }

    fn receipt(
        &self,
        view: &View,
        order: &OfflineOrder,
        names: &Names,
        left: Duration,
    ) -> OrderReceipt {
        let id = &order.service;
        let (Some(status), Some(served)) = (view.services.get(id), self.answers.current()) else {
            return OrderReceipt { left, ..OrderReceipt::default() };
        };
        let (name, agreed) = (&status.spec.dns.name, served.agreed());
        let answers = agreed.overlaid(names, &view.services);
        let mut notes = Vec::new();
        let zone = answer::zone_of(agreed, name)
            .filter(|_| !status.spec.dns.external)
            .map(|zone| &zone.zone);
        if let Some(zone) = zone.filter(|zone| zone.transfer.has_secondaries()) {
            notes.push(secondaries_note(&zone.name, name, view.answers.logic_version));
        }
        let adopted = view.offline.services.get(id).and_then(|mark| mark.adopted);
        if let Some(adopted) =
            adopted.filter(|id| order.order.is_none() && view.overrides.contains_key(id))
        {
            notes.push(format!(
                "the offline override became regular override {adopted}, which stays active until \
                 the quorum is restored; a new offline override replaces it immediately"
            ));
        }
        let answer = answers.of_service(name).map(|answer| answer.as_ref().clone());
        OrderReceipt { answer, left, notes }
    }
}

/// Warns that secondaries may keep their answer. The agent cannot know which serials it has missed.
fn secondaries_note(apex: &DnsName, name: &DnsName, logic_version: u32) -> String {
    if logic_version < OFFLINE_SERIALS {
        return format!(
            "secondaries of zone {apex} are not updated until the group has a quorum again"
        );
    }
    format!(
        "secondaries of zone {apex} may ignore this change if this agent was down or cut off \
         while the others had a quorum; query each secondary for {name}, and force a zone \
         transfer from this agent where the answer differs"
    )
}

/// Returns the records at the names of a service's endpoints, which do not depend on their health.
fn endpoint_records(answers: &Answers, id: &ServiceId) -> Vec<(DnsName, Vec<(RecordData, u32)>)> {
    let own = answers.names.iter().filter(|(_, data)| data.service.as_ref() == Some(id));
    let mut records = Vec::new();
    // The service's own name sorts before those below it.
    for (name, data) in own.skip(1) {
        for set in data.sets.all().iter().chain(&data.flattened) {
            records.push((name.clone(), set.records.clone()));
        }
    }
    records
}

/// Returns the endpoints of an external service, which have no names in DNS.
fn external_endpoints(answers: &Answers, id: &ServiceId) -> Vec<(EndpointName, Address, u16)> {
    let own = answers.external.values().filter(|data| data.service.as_ref() == Some(id));
    let own: Vec<_> = own.filter_map(|data| data.serving.as_ref()).map(LazyServing::get).collect();
    let endpoints = own.iter().flat_map(|serving| serving.endpoints());
    endpoints.map(|(_, one)| (one.name.clone(), one.address.clone(), one.port)).collect()
}

impl OfflineDesk for OfflineHandler {
    fn take(&self, delivery: OrderDelivery) -> BoxFuture<'_, Result<OrderReceipt, OfflineRefusal>> {
        Box::pin(async move {
            let OrderDelivery { order, key, by, dry_run } = delivery;
            if !self.offline.keys.contains(&key) {
                return Err(OfflineRefusal::Untrusted(key));
            }
            let book = self.offline.kept().book;
            // Whoever ends an order is never sent to a group that has yet to hear of it.
            let ends_one = order.order.is_none() && book.held.contains_key(&order.service);
            if !ends_one && self.has_quorum().await {
                return Err(OfflineRefusal::HasQuorum);
            }
            let (view, now) = (self.view(), self.offline.clock.now());
            // The group's time has been, so a clock that is behind it revives no order.
            let known_now = now.max(view.answers.at);
            book.admit(&order, known_now, &view.offline)?;
            if !ends_one {
                self.check_able(&view)?;
                self.check_current(&view, &order.service)?;
                if !view.services.contains_key(&order.service) {
                    let (kind, name) = ("service".into(), order.service.to_string());
                    return Err(OfflineRefusal::Rejected(Rejection::NotFound { kind, name }));
                }
            }
            let (computed_at, names) = self.compute(&order);
            let names = names.map_err(OfflineRefusal::Rejected)?;
            let mut left = order.ends_at().since(known_now).min(order.lasting);
            if order.order.is_none() {
                left = Duration::ZERO;
            }
            if !dry_run {
                let (key, name) = (key.to_string(), by.name.clone());
                let standing =
                    StandingOrder { order: order.clone(), key, by: name, taken_at: now, left };
                let hold =
                    OfflineHold { standing, counted_at: now, computed_at, names: names.clone() };
                let marks = view.offline.clone();
                let overridden: Vec<_> = names.iter().map(|(name, _)| name).collect();
                let agreed = self.replicated_zone_serials(&view, &overridden);
                let taking = self.offline.change(move |book| {
                    match book.admit(&hold.standing.order, known_now, &marks)? {
                        Some(left) => Ok(left),
                        None => book
                            .take(hold, &by)
                            .inspect(|()| book.advance_zone_serials(&agreed, true))
                            .map(|()| left),
                    }
                });
                left = taking.await?;
            }
            Ok(self.receipt(&view, &order, &names, left))
        })
    }

    fn record(&self, actor: Actor, deed: Deed) -> BoxFuture<'_, Result<(), OfflineRefusal>> {
        Box::pin(async move {
            // A book that was written before shows the version to an agent without its log.
            if self.view().answers.logic_version < OFFLINE_OVERRIDES
                && self.offline.kept().book.sequence == 0
            {
                return Ok(());
            }
            let (is_refusal, now) =
                (matches!(deed, Deed::Refused { .. }), self.offline.clock.now());
            let event =
                SpooledEvent { sequence: 1, at: now, actor: actor.clone(), deed: deed.clone() };
            let recorded = match is_refusal.then(|| self.waiting.try_acquire()).transpose() {
                Ok(_place) => self.offline.change(move |book| book.record(now, actor, deed)).await,
                Err(_) => Err(OfflineRefusal::Full),
            };
            if recorded.is_err() && is_refusal {
                self.offline.dropped.fetch_add(1, Ordering::Relaxed);
            } else if recorded.is_err() && self.record_directly(event).await {
                return Ok(());
            }
            recorded
        })
    }

    fn holdings(&self) -> OfflineHoldings {
        let kept = self.offline.kept();
        OfflineHoldings {
            keys: self.offline.keys.clone(),
            orders: self.offline.standing(),
            spooled: kept.book.events.len(),
            problem: kept.problem,
        }
    }
}
