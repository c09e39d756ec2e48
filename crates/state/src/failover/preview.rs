//! Preview: computes how an order would change the DNS answers, and changes nothing.
//!
//! The order is applied to a copy of all that decides for its service. So the preview follows the
//! rules of `apply`, and costs the same however many services there are.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::answers::{NameAnswers, RecordSet};
use holdfast_failover::decision::BlockReason;
use holdfast_failover::overrides::Order;
use holdfast_failover::placement::SteerRequest;
use holdfast_ops::resource::ResourceKind;
use holdfast_types::id::ServiceId;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Mode, RecordData, Settings};

use crate::log::command::{Actor, Command, Entry, Rejection};
use crate::pipeline::{ApplyContext, Touch};
use crate::regions::registry::Ownership;
use crate::validate::not_found;
use crate::view::publish::zone_of;
use crate::view::{Dynamic, View};
use crate::{Snapshot, State, ZoneState};

/// Answers of one name before and after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerChange {
    /// The name.
    pub name: DnsName,
    /// Present answers.
    pub now: Arc<NameAnswers>,
    /// Answers after the change.
    pub then: Arc<NameAnswers>,
}

impl AnswerChange {
    /// Returns the change of a name between two views, if there is one.
    pub(super) fn between(
        name: &DnsName,
        before: &View,
        after: &View,
        is_uncached: bool,
    ) -> Option<Self> {
        let mut now = before.answers.of_service(name)?.clone();
        let mut then = after.answers.of_service(name)?.clone();
        if is_uncached {
            let sets = [&mut now, &mut then].map(|answers| &mut Arc::make_mut(answers).sets);
            let uncached = |sets: &mut Vec<RecordSet>| {
                sets.iter_mut().for_each(|set| set.ttl = Duration::ZERO)
            };
            sets.into_iter().for_each(|sets| sets.change(uncached));
        }
        let same = now.sets == then.sets && now.refused == then.refused;
        (!same).then(|| Self { name: name.clone(), now, then })
    }

    /// Returns the records that lead clients to endpoints, such as `A 203.0.113.1`.
    ///
    /// There are none if clients get SERVFAIL.
    pub fn ways(answers: &NameAnswers) -> Vec<String> {
        let sets = answers.sets.all();
        let sets = sets.iter().filter(|_| !answers.refused);
        let records = sets.flat_map(RecordSet::usual_records).map(|(data, _)| data);
        let ways = records.filter(|data| {
            matches!(data, RecordData::A(_) | RecordData::Aaaa(_) | RecordData::Cname(_))
        });
        ways.map(|data| format!("{} {data}", data.kind())).collect()
    }
}

impl State {
    /// Returns the answers that an order would change at once. Errors: the order is refused.
    pub fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection> {
        self.check_writer_override(service, order)?;
        let state = self.data.services.get(service).ok_or_else(|| not_found("service", service))?;
        let (dns, is_exclusive) = (&state.spec.dns, state.spec.is_exclusive());
        let change_at = |name: &DnsName| -> Result<Option<AnswerChange>, Rejection> {
            let mut data = self.snapshot_for_service(service)?;
            if is_exclusive
                && *name == dns.name
                && let Some(mut copy) = data.services.get(service).cloned()
            {
                Arc::make_mut(&mut copy).assume_promotion();
                data.services.insert(service.clone(), copy);
            }
            let mut alone = Self::restore(data);
            let before = alone.view();
            let after = self.order_in(&mut alone, service, order, lasting)?;
            Ok(AnswerChange::between(name, &before, &after, is_exclusive))
        };
        // The names of endpoints always lead to their own addresses.
        let own = change_at(&dns.name)?.filter(|_| state.writer.iter().all(|it| !it.unknown));
        // After a switchover, the readers depend on the roles that the hook leaves.
        let read_name = dns.read_name.as_ref().filter(|_| !is_exclusive || own.is_none());
        let reads = read_name.map(change_at).transpose()?.flatten();
        Ok(own.into_iter().chain(reads).collect())
    }

    /// Applies an order to a copy of what decides for its service. Errors: the order is refused.
    pub(super) fn order_in(
        &self,
        alone: &mut Self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Arc<View>, Rejection> {
        // Whether a safety rule refuses the order is the caller's question.
        let command = Command::Steer {
            service: service.clone(),
            request: SteerRequest::Order {
                order: order.clone(),
                lasting,
                ticket: String::new(),
                failover: false,
            },
            reason: "a preview".into(),
            overriding: self.rules_of(service).into_iter().map(|rule| rule.name).collect(),
        };
        let entry = Entry { command, ..self.placeholder_log_entry() };
        // Only the stages that decide answers run, so offline overrides survive a bug in monitoring.
        let mut work = ApplyContext::new(self.data.index + 1, &entry);
        *alone.data.unindexed().index = work.index;
        alone.expire(&mut work);
        alone.execute(&mut work)?;
        alone.evaluate_touched(&mut work);
        Ok(alone.view())
    }

    /// Returns an entry for a change that is only tried on a copy.
    pub(super) fn placeholder_log_entry(&self) -> Entry {
        Entry {
            at: self.data.at,
            request_id: None,
            actor: Actor::system(),
            command: Command::AdvanceTime,
            digest: None,
        }
    }

    /// Changes a copy of a service's data, and decides for it. Errors: the change is refused.
    pub(crate) fn preview_decision_after_change(
        &mut self,
        id: &ServiceId,
        change: impl FnOnce(&mut Self, &mut ApplyContext<'_>) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let entry = self.placeholder_log_entry();
        let mut work = ApplyContext::new(self.data.index + 1, &entry);
        *self.data.unindexed().index = work.index;
        change(self, &mut work)?;
        work.touch(id, Touch::Ordered);
        self.evaluate_touched(&mut work);
        Ok(())
    }

    /// Returns the data that decides for a service. Errors: there is no such service.
    pub(crate) fn snapshot_for_service(&self, id: &ServiceId) -> Result<Snapshot, Rejection> {
        let data = &*self.data;
        let mut service = data.services.get(id).ok_or_else(|| not_found("service", id))?.clone();
        // People ask where the answer ends up, and not for the withdrawal on the way.
        Arc::make_mut(&mut Arc::make_mut(&mut service).spec).failover.exclusive = None;
        Arc::make_mut(&mut service).writer = None;
        let apex = zone_of(data, &service.spec.dns.name);
        let zone = apex.and_then(|apex| {
            let zone = without_records(data.zones.get(&apex)?);
            Some((apex, zone))
        });
        // The copy has neither a writer nor dependencies, so it could not find their obstacles.
        let mut evacuations = data.evacuations.clone();
        evacuations.retain(|region, _| {
            service.evacuation_drain_intent(region).is_some_and(|it| it.obstacle.is_none())
        });
        let kinds = [ResourceKind::Maintenance, ResourceKind::SafetyRule, ResourceKind::Switch];
        let windows = data.resources.iter().filter(|(key, _)| kinds.contains(&key.kind));
        let mut service = service.clone();
        // The copy has no plans, and this mode holds the same moves.
        if self.leader_of_moves(id) == Some(BlockReason::AwaitsPlan)
            && service.spec.failover.mode != Mode::Observe
        {
            Arc::make_mut(&mut Arc::make_mut(&mut service).spec).failover.mode = Mode::Manual;
        }
        // The copy cannot count the endpoints of other services; a threshold of 0 holds the same.
        let brake = service.blocked.as_ref().map(|blocked| blocked.reason);
        let is_kept = matches!(brake, Some(BlockReason::Panic | BlockReason::RemovalBudget));
        let panic_percent = is_kept.then_some(0);
        Ok(Snapshot {
            index: data.index,
            at: data.at,
            logic_version: data.logic_version,
            settings: Settings {
                max_removed_percent: None,
                panic_percent,
                ..data.settings.clone()
            },
            term: data.term,
            warm_up_until: data.warm_up_until,
            pause: data.pause.clone(),
            membership: data.membership.clone(),
            agents: data.agents.clone(),
            sweeps: data.sweeps.clone(),
            zones: zone.into_iter().collect::<BTreeMap<_, _>>(),
            services: [(id.clone(), service)].into(),
            overrides: self.orders_of(id).map(|order| (order.id, order.clone())).collect(),
            evacuations,
            moves: data.moves.clone(),
            resources: windows.map(|(key, state)| (key.clone(), state.clone())).collect(),
            owners: data.owners.clone(),
            plans: data.plans.clone(),
            turned_at: data.turned_at,
            pauses: data.pauses.clone(),
            ownership: Arc::new(Ownership { lead: data.ownership.lead, ..Ownership::default() }),
            ..Snapshot::empty(data.group)
        })
    }
}

/// Returns a zone without its records, which decide nothing for a service.
fn without_records(state: &ZoneState) -> ZoneState {
    let zone = Arc::new(state.zone.head());
    ZoneState { zone, copied: None, dynamic: Dynamic::new(), ..state.clone() }
}
