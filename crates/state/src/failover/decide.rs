//! Gathers the inputs of the [pipeline](holdfast_failover::pipeline) for one service.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::combine;
use holdfast_failover::intent::Intent;
use holdfast_failover::pipeline::{
    self, AutomationLimits, EndpointHealth, Inputs, PreviousDecision,
};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Admission, Decision, Families};
use holdfast_types::id::{EndpointName, PoolName, ServiceId};

use crate::pipeline::{ApplyContext, Touch};
use crate::{EndpointState, ServiceState, State};

/// The health of each endpoint of a service.
pub(super) type Health = BTreeMap<EndpointName, EndpointHealth>;

/// Why and under which limits a service is decided.
pub(super) struct DecisionContext<'a> {
    pub(super) touch: Touch,
    /// Endpoints with too few fresh opinions.
    pub(super) stale: &'a BTreeSet<EndpointName>,
    /// `true` if an operator has approved the held move.
    pub(super) is_approved: bool,
    /// The limits before that approval.
    pub(super) limits: AutomationLimits<'static>,
}

/// A decision, with what it was made from.
pub(super) struct DecisionWithInputs {
    pub(super) decision: Decision,
    pub(super) health: Health,
    /// The override records of the decision before.
    pub(super) former_records: Vec<Intent>,
}

impl State {
    pub(super) fn run_decision_pipeline(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        occasion: &DecisionContext<'_>,
    ) -> Option<DecisionWithInputs> {
        let now = self.data.at;
        let service = self.data.services.get(id)?;
        let allows_cname = service.allows_cname(&self.data);
        let records = self.service_intents(service);
        let is_paused = self.paused_until(id).is_some();
        self.record_evacuation_changes(work, id, &records);
        let excused = self.diagnose_writer(work, id);
        self.change_service(id, |service, _| {
            service.forget_old_moves(now);
            let report_expiry = service.expire_headroom(now);
            let mut health = service.observed_health(occasion.stale);
            service.treat_endpoints_as_up(&excused, &mut health);
            pipeline::apply_overrides(&service.spec, &records, &mut health);
            service.apply_roles(&mut health);
            let probation_end = service.apply_ejections(work, &mut health, &records, now);
            service.prefer_ready_standbys(&mut health);
            if !is_paused {
                service.activate_pool_chosen_by_plan(&health);
            }
            let decision = pipeline::decide(&Inputs {
                spec: &service.spec,
                is_edited: occasion.touch == Touch::Declared,
                families: Families { hosts: &service.hosts, allows_cname },
                health: &health,
                overrides: &records,
                capacities: &service.guidance.capacities,
                previous: PreviousDecision {
                    memory: &service.automatic,
                    answer: &service.selection,
                    overrides: &service.guidance.intents,
                    last_good: service.last_good.as_deref(),
                    moves: &service.moves,
                },
                limits: service.limits_after_approved_move(occasion),
                now,
            });
            let mut decision = service.with_role_cause(decision);
            let former_records = service.replace_intents(records);
            decision.recheck = decision
                .recheck
                .into_iter()
                .chain(service.evacuation_retry_time(now))
                .chain(report_expiry)
                .chain(probation_end)
                .min();
            DecisionWithInputs { decision, health, former_records }
        })
    }
}

impl ServiceState {
    /// Returns the health of each endpoint by its checks alone.
    pub(super) fn observed_health(&self, stale: &BTreeSet<EndpointName>) -> Health {
        let rules = &self.spec.failover;
        let health = |(name, state): (&EndpointName, &EndpointState)| {
            let stale = stale.contains(name);
            let is_up = state.verdict == Verdict::Up && !stale;
            let flap_penalty = state.flaps.hold_down(rules).saturating_sub(rules.hold_down);
            let health = EndpointHealth {
                judged: state.verdict,
                up_since: is_up.then(|| state.since + flap_penalty),
                stale,
                flapping: state.flaps.is_flapping(),
                weight_percent: combine::weight_percent(&self.spec, state.verdicts()),
                ..EndpointHealth::default()
            };
            (name.clone(), health)
        };
        self.endpoints.iter().map(health).collect()
    }

    /// Keeps endpoints that are down in the selection.
    fn treat_endpoints_as_up(&self, names: &[EndpointName], health: &mut Health) {
        for name in names {
            if let Some((health, state)) = health.get_mut(name).zip(self.endpoints.get(name)) {
                health.judged = Verdict::Up;
                health.up_since = (!health.stale).then_some(state.since);
            }
        }
    }

    /// The approval of one address family's move leaves the other family held.
    pub(super) fn limits_after_approved_move(
        &self,
        occasion: &DecisionContext<'_>,
    ) -> AutomationLimits<'_> {
        let mut limits: AutomationLimits<'_> = occasion.limits;
        if occasion.is_approved {
            limits.approved =
                self.blocked.as_ref().and_then(|it| self.selection.approval(&it.wanted));
            if limits.approved.is_none_or(|approved| approved.family.is_none()) {
                limits.hold = None;
            }
        }
        limits
    }

    /// Drops moves that the budget does not count, but keeps the last one for the cooldown.
    pub(super) fn forget_old_moves(&mut self, now: holdfast_types::time::Timestamp) {
        let rules = &self.spec.failover;
        let last = self.moves.last().copied();
        self.moves.retain(|&moved| {
            moved + rules.window > now || Some(moved) == last && moved + rules.cooldown > now
        });
    }

    /// Makes a pool home at an operator's request, which no gate holds.
    pub(crate) fn force_active_pool(&mut self, pool: &PoolName) {
        self.admit_healthy_endpoints(pool);
        self.automatic.active = Some(pool.clone());
    }

    /// Admits the endpoints of a pool that are up, even if a gate holds their return.
    pub(super) fn admit_healthy_endpoints(&mut self, pool: &PoolName) {
        for (_, endpoint) in self.spec.endpoints().filter(|(it, _)| it.name == *pool) {
            if self.awaits_admission(&endpoint.name) {
                self.automatic.admission.insert(endpoint.name.clone(), Admission::In);
            }
        }
    }

    /// Returns `true` if an endpoint is up, and has not passed the gates yet.
    pub(super) fn awaits_admission(&self, endpoint: &EndpointName) -> bool {
        let state = self.endpoints.get(endpoint);
        state.is_some_and(|state| state.verdict == Verdict::Up && !state.ejected)
            && self.automatic.admission.get(endpoint) != Some(&Admission::In)
    }
}
