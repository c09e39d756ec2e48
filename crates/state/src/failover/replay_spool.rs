//! `ReplaySpool`: records what an agent did without a quorum, and adopts its offline overrides.
//!
//! The first report of an active offline override settles it for all agents. It becomes a regular
//! override unless it has expired or been superseded. As on the agents, safety rules do not apply;
//! the audit log lists each rule that it bypasses.

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::answers::NameAnswers;
use holdfast_failover::overrides::Order;
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::OFFLINE_OVERRIDES;
use holdfast_types::name::DnsName;

use crate::audit::spool::{Deed, SpoolReplay, SpooledEvent};
use crate::failover::offline_override::{
    LONGEST_OFFLINE, OfflineMark, OfflineOrder, SpoolMark, StandingOrder,
};
use crate::log::command::{ActorKind, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;
use crate::{AnswerChange, State};

/// Most spools whose marks are kept; the one that was silent for longest is forgotten first.
const MOST_SPOOLS: usize = 256;

impl State {
    /// Returns the data of a service's names under an offline order, by the rules of `apply`.
    ///
    /// Errors: the service is exclusive, or the order is impossible or would leave no address.
    pub fn names_under(
        &self,
        id: &ServiceId,
        order: &Order,
    ) -> Result<Vec<(DnsName, NameAnswers)>, Rejection> {
        let spec = &self.data.services.get(id).ok_or_else(|| not_found("service", id))?.spec;
        if spec.is_exclusive() {
            return Err(Rejection::Unsafe {
                problem: format!("service {id} is exclusive: without a quorum, an order could make a second writer"),
                next_step: "bring a majority of the agents back, or go on with one survivor: `holdfast cluster recover`".into(),
            });
        }
        let mut data = self.snapshot_for_service(id)?;
        // The group will end the override that an earlier offline order became.
        if let Some(adopted) = self.offline_mark(id).adopted {
            data.overrides.remove(&adopted);
        }
        let after = self.order_in(&mut Self::restore(data), id, order, LONGEST_OFFLINE)?;
        let own = after.answers.of_service(&spec.dns.name);
        if own.is_none_or(|own| AnswerChange::ways(own).is_empty()) {
            return Err(Rejection::Unsafe {
                problem: format!("after \"{order}\", service {id} would answer with no address"),
                next_step: "say what it answers with: --pin POOL".into(),
            });
        }
        let names = after.answers.names.iter().chain(&after.answers.external);
        let names = names.filter(|(_, at)| at.service.as_ref() == Some(id));
        Ok(names.map(|(name, at)| (name.clone(), NameAnswers::clone(at))).collect())
    }

    pub(crate) fn replay_spool(
        &mut self,
        work: &mut ApplyContext<'_>,
        replay: &SpoolReplay,
    ) -> Result<Reply, Rejection> {
        if work.entry.actor.kind != ActorKind::Agent {
            return Err(Rejection::InvalidOrder("only an agent replays its spool".into()));
        }
        if replay.events.len().max(replay.standing.len()) > SpoolReplay::MOST {
            let (what, limit) = ("events of one replay".into(), SpoolReplay::MOST as u64);
            return Err(Rejection::LimitReached { what, limit });
        }
        let mut override_ended = false;
        for event in &replay.events {
            let known = self.data.offline.spools.get(&replay.origin);
            if known.is_none_or(|known| known.sequence < event.sequence) {
                self.mark_spool(
                    replay.origin,
                    SpoolMark { sequence: event.sequence, index: work.index },
                );
                self.record_spooled(work, event);
                override_ended |= event.deed.ends_override();
            }
        }
        // A repeated replay records no event, and so causes no further transfer.
        if override_ended {
            for (apex, serial) in &replay.serials {
                self.resync_secondaries(apex, *serial, work.index);
            }
        }
        // An override has the index of its entry as its id, so an entry adopts one order at most.
        for standing in &replay.standing {
            if self.settle_standing(work, standing) {
                break;
            }
        }
        Ok(Reply::Done)
    }

    /// Records that somebody set or cleared an ordinary override, which outranks earlier offline
    /// orders.
    pub(super) fn note_ordered(&mut self, id: &ServiceId) {
        if self.data.logic_version >= OFFLINE_OVERRIDES {
            self.set_offline_mark(
                id,
                OfflineMark { ordered_at: self.data.at, ..self.offline_mark(id) },
            );
        }
    }

    fn offline_mark(&self, id: &ServiceId) -> OfflineMark {
        self.data.offline.services.get(id).cloned().unwrap_or_default()
    }

    fn set_offline_mark(&mut self, id: &ServiceId, mark: OfflineMark) {
        self.data.unindexed().offline.services.insert(id.clone(), mark);
    }

    fn mark_spool(&mut self, origin: u64, mark: SpoolMark) {
        let spools = Arc::make_mut(&mut self.data.unindexed().offline.spools);
        spools.insert(origin, mark);
        let oldest = spools.iter().min_by_key(|(_, mark)| mark.index).map(|(origin, _)| *origin);
        if let Some(oldest) = oldest.filter(|_| spools.len() > MOST_SPOOLS) {
            spools.remove(&oldest);
        }
    }

    fn record_spooled(&mut self, work: &mut ApplyContext<'_>, event: &SpooledEvent) {
        let agent = work.entry.actor.name.clone();
        work.emit(event.deed.service(), Event::Spooled { agent, event: Box::new(event.clone()) });
        if let Deed::OrderTaken { order, key } = &event.deed {
            self.learn_of(work, order, &event.actor.name, key);
        } else if event.deed.is_offline_data_loss() {
            self.resync_all_secondaries(work.index);
        }
    }

    /// Has an order replace all earlier offline orders on its service, and tells people of it once.
    fn learn_of(&mut self, work: &mut ApplyContext<'_>, order: &OfflineOrder, by: &str, key: &str) {
        let (id, mark) = (&order.service, self.offline_mark(&order.service));
        if order.signed_at <= mark.signed_at || !self.data.services.contains_key(id) {
            return;
        }
        if let Some(adopted) = mark.adopted {
            self.end_override(work, adopted, "a newer offline order replaces or clears it", false);
        }
        let (signed_at, settled) = (order.signed_at, order.order.is_none());
        self.set_offline_mark(id, OfflineMark { signed_at, settled, adopted: None, ..mark });
        let command = format!("offline_order service/{id}");
        let labels = [("user", by), ("key", key), ("command", command.as_str())];
        self.monitor(|monitor| {
            monitor.alert_of_use(work, &format!("offline-{}-{id}", signed_at.0), labels)
        });
    }

    /// Decides for all agents what becomes of an order. Returns `true` if it became an override.
    fn settle_standing(&mut self, work: &mut ApplyContext<'_>, standing: &StandingOrder) -> bool {
        let StandingOrder { order: signed, key, by, taken_at, left } = standing;
        let id = &signed.service;
        self.learn_of(work, signed, by, key);
        let mark = self.offline_mark(id);
        let (Some(order), Some(service)) = (&signed.order, self.data.services.get(id)) else {
            return false;
        };
        if mark.settles(signed.signed_at) {
            return false;
        }
        let placed_at = service.guidance.placement.as_ref().map(|placement| placement.set_at);
        let placed_at = placed_at.max(service.guidance.evacuations().map(|it| it.start).max());
        // Of the two clocks, the earlier one gives way to more of what people did since.
        let given_at = signed.signed_at.min(*taken_at);
        let is_outranked = mark.ordered_at > given_at || placed_at > Some(given_at);
        let mut adopted = None;
        if !is_outranked && !service.spec.is_exclusive() {
            let left = (*left).min(signed.ends_at().since(self.data.at)).min(signed.lasting);
            let rules: Vec<_> = self.rules_of(id).into_iter().map(|rule| rule.name).collect();
            let said = (by.as_str(), signed.reason.as_str(), signed.ticket.as_str());
            if let Ok(Reply::Ordered { id, .. }) =
                self.place_order(work, id, (order, false), &rules, said, left)
            {
                adopted = Some(id);
            }
        }
        self.set_offline_mark(id, OfflineMark { settled: true, adopted, ..mark });
        adopted.is_some()
    }
}
