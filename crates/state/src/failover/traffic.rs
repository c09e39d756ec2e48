//! `failover`, `failback`, `drain` and `undrain`: one log entry that reaches its goal or changes
//! nothing.
//!
//! ```text
//! goal ─▶ edits ─▶ made on a copy, which is decided ─▶ goal reached? ─▶ made on the state
//! ```
//!
//! A dry run stops before the last step. An approved request takes all steps when it executes.

mod edits;
mod routes;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, IntentSelector};
use holdfast_failover::overrides::{FAILOVER_REASON, Override, Scope, TrafficGoal};
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::placement::GuidanceChange;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_types::spec::AddressFamily::Ipv4;
use holdfast_types::spec::{Endpoint, Pool};

pub use self::routes::RouteChange;
use super::preview::AnswerChange;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::check_safety::overridden;
use crate::recovery::safety::Shift;
use crate::validate::check_order;
use crate::{ServiceState, State};

/// Duration of a failover or a drain, unless the request names one.
pub const DEFAULT_DURATION: Duration = Duration::from_secs(24 * 3600);

/// An operator's request to move the traffic of one service.
#[derive(Debug, Clone, Copy)]
pub struct TrafficRequest<'a> {
    /// The service.
    pub service: &'a ServiceId,
    /// Where its traffic should be.
    pub goal: &'a TrafficGoal,
    /// Duration of a failover or a drain.
    pub lasting: Option<Duration>,
    /// Who asks.
    pub actor: &'a str,
    /// Why; may be empty.
    pub reason: &'a str,
    /// Ticket in which the work is followed up; may be empty.
    pub ticket: &'a str,
    /// Safety rules to override.
    pub overriding: &'a [ResourceName],
}

/// The edits that reach a goal; none if it is reached already.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrafficEdits {
    /// Pool to which a failover or a failback leads.
    pub target: Option<PoolName>,
    /// `true` for a failback, which a failover to the preferred pool is too.
    pub is_failback: bool,
    /// Overrides that end.
    pub ended: Vec<Override>,
    /// Plan whose placement ends.
    pub ended_plan: Option<ResourceName>,
    /// Override that begins. In a dry run, its id is not final.
    pub created: Option<Override>,
    /// `true` if the target takes the traffic without the delays of a failback.
    pub skips_delays: bool,
    /// Pool to which the writer is switched over.
    pub switchover: Option<PoolName>,
}

/// What a request would do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficPreview {
    /// Its edits.
    pub edits: TrafficEdits,
    /// The resulting selection; for an exclusive service, after the switchover.
    pub selection: Arc<Selection>,
    /// The DNS answers that change.
    pub answers: Vec<AnswerChange>,
    /// The changes for regions that cannot reach an endpoint.
    pub routes: Vec<RouteChange>,
}

impl TrafficEdits {
    /// Returns `true` if the goal is reached already.
    pub fn is_empty(&self) -> bool {
        self.ended.is_empty()
            && self.ended_plan.is_none()
            && self.created.is_none()
            && !self.skips_delays
            && self.switchover.is_none()
    }
}

impl TrafficRequest<'_> {
    /// Returns the reason for the audit log. Older clients know a failover by its start.
    fn audit_reason(&self, edits: &TrafficEdits) -> String {
        match (edits.target.as_ref().filter(|_| !edits.is_failback), self.reason.trim()) {
            (Some(pool), "") => format!("{FAILOVER_REASON}{pool}"),
            (Some(pool), reason) => format!("{FAILOVER_REASON}{pool}: {reason}"),
            (None, "") if edits.is_failback => "manual failback".into(),
            (None, "") => format!("manual {}", self.goal.label()),
            (None, reason) => reason.into(),
        }
    }

    fn rejection(&self, why: impl core::fmt::Display, next_step: String) -> Rejection {
        let id = self.service;
        let action = match self.goal {
            TrafficGoal::Failover(None) => format!("fail {id} over"),
            TrafficGoal::Failover(Some(pool)) => format!("fail {id} over to pool {pool}"),
            TrafficGoal::Failback => format!("fail {id} back"),
            TrafficGoal::Drain(_) | TrafficGoal::Undrain(_) => format!("{} of {id}", self.goal),
        };
        Rejection::Unsafe { problem: format!("cannot {action}: {why}"), next_step }
    }

    fn conflicting_override_error(&self, record: &Intent) -> Rejection {
        self.rejection(record, record.owner.end_command(self.service))
    }

    fn explain_command_hint(&self) -> String {
        format!("holdfast explain {}", self.service)
    }
}

impl State {
    /// Carries out `Steer` with a goal.
    pub(crate) fn move_traffic(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &TrafficRequest<'_>,
    ) -> Result<Reply, Rejection> {
        let edits = self.preview_traffic(request)?.edits;
        self.apply_traffic_edits(work, request, &edits)?;
        Ok(match &edits.created {
            Some(created) => Reply::Ordered { id: created.id, expires_at: created.expires_at },
            None => Reply::Stored { revision: work.index, changed: !edits.is_empty() },
        })
    }

    /// Returns what a request would do now. Errors: it would be refused.
    pub fn preview_traffic(
        &self,
        request: &TrafficRequest<'_>,
    ) -> Result<TrafficPreview, Rejection> {
        let id = request.service;
        let service = self.service(id)?;
        self.check_rule_names(request.overriding)?;
        self.check_service_unfrozen(id)?;
        let mut edits = self.traffic_edits(service, request)?;
        let lasting = request.lasting.unwrap_or(DEFAULT_DURATION);
        check_order(&request.audit_reason(&edits), request.ticket, lasting)?;
        if let Some(created) = &edits.created {
            self.check_writer_override(id, &created.order)?;
            self.check_override_limit()?;
        }

        let mut copy = Self::restore(self.snapshot_for_service(id)?);
        let before = copy.view();
        copy.preview_decision_after_change(id, |copy, work| {
            // The copy has no writer, so it shows where a switchover ends.
            if let Some(pool) = edits.target.as_ref().filter(|_| service.spec.is_exclusive()) {
                copy.change_service(id, |service, _| service.force_active_pool(pool));
            }
            copy.apply_traffic_edits(
                work,
                request,
                &TrafficEdits { switchover: None, ..edits.clone() },
            )
        })?;
        let after = copy.service(id)?;
        let selection = after.selection.clone();
        let routes = RouteChange::between(service, after);
        match (&edits.target, request.goal) {
            (Some(target), _) => after.check_served_from_pool(target, request)?,
            (None, TrafficGoal::Drain(scope))
                if service.first_served_endpoint_in_scope(scope).is_some() =>
            {
                copy.check_drain_took_effect(after, scope, request)?;
                edits.switchover =
                    selection.active.clone().filter(|it| service.needs_switchover(it));
            }
            (None, _) => {}
        }
        if edits.switchover.is_some() {
            self.dry_run_switchover(request, &edits)?;
        }

        let dns = &service.spec.dns;
        let is_exclusive = service.spec.is_exclusive();
        let after = copy.view();
        let own = (!is_exclusive || edits.switchover.is_some()).then_some(&dns.name);
        // After a switchover, the readers depend on the roles that the hook leaves.
        let readers = dns.read_name.as_ref().filter(|_| edits.switchover.is_none());
        let names = own.into_iter().chain(readers);
        let answers =
            names.filter_map(|it| AnswerChange::between(it, &before, &after, is_exclusive));
        Ok(TrafficPreview { edits, selection, answers: answers.collect(), routes })
    }

    /// Makes the edits on a copy that has the writer. Errors: the switchover is refused.
    fn dry_run_switchover(
        &self,
        request: &TrafficRequest<'_>,
        edits: &TrafficEdits,
    ) -> Result<(), Rejection> {
        let id = request.service;
        let mut data = self.snapshot_for_service(id)?;
        data.services.insert(id.clone(), Arc::new(self.service(id)?.clone()));
        data.resources = self.data.resources.clone();
        data.runs = self.data.runs.clone();
        let entry = self.placeholder_log_entry();
        let mut work = ApplyContext::new(self.data.index, &entry);
        Self::restore(data).apply_traffic_edits(&mut work, request, edits)
    }

    /// Makes the edits. Errors: a safety rule or the switchover refuses, which a copy has ruled out.
    fn apply_traffic_edits(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &TrafficRequest<'_>,
        edits: &TrafficEdits,
    ) -> Result<(), Rejection> {
        if edits.is_empty() {
            return Ok(());
        }
        let TrafficRequest { service: id, overriding, .. } = *request;
        let reason = request.audit_reason(edits);
        for ended in &edits.ended {
            self.end_override(work, ended.id, &reason, true);
        }
        if edits.ended_plan.is_some()
            && let Some(event) = self.end_placement(work, id, false, &reason)
        {
            work.emit(Some(id), event);
        }
        if let Some(pool) = &edits.switchover {
            self.request_switchover(work, id, pool, false, &reason, overriding)?;
            self.change_writer(id, |writer| {
                writer.ended_overrides.clone_from(&edits.ended);
                writer.created_override = edits.created.as_ref().map(|created| created.id);
            });
        }
        if let Some(created) = &edits.created {
            self.store_override(work, created.clone(), overriding)?;
        }
        match edits.target.as_ref().filter(|_| edits.skips_delays) {
            Some(pool) if edits.is_failback => self.fail_back(work, request, pool, reason)?,
            Some(pool) => {
                self.change_service(id, |service, _| service.admit_healthy_endpoints(pool));
            }
            None => {}
        }
        self.note_ordered(id);
        work.touch(id, Touch::Ordered);
        Ok(())
    }

    fn fail_back(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &TrafficRequest<'_>,
        pool: &PoolName,
        reason: String,
    ) -> Result<(), Rejection> {
        let id = request.service;
        for refusal in self.ask_rules(id, Shift::Move, request.overriding)? {
            work.emit(Some(id), overridden(refusal));
        }
        let record = Intent {
            owner: IntentOwner::Failback,
            selector: IntentSelector::pool(pool),
            effect: IntentEffect::Prefer,
            start: self.data.at,
            expiry: Some(self.data.at),
            actor: request.actor.to_string(),
            reason: reason.clone(),
            obstacle: None,
        };
        self.change_service(id, |service, _| service.guidance.intents.push(record));
        let event = self.guide(work, id, GuidanceChange::FailedBack { pool: pool.clone(), reason });
        work.emit(Some(id), event);
        Ok(())
    }

    /// Checks that a drain has moved its traffic to something healthy that is not drained itself.
    fn check_drain_took_effect(
        &self,
        service: &ServiceState,
        scope: &Scope,
        request: &TrafficRequest<'_>,
    ) -> Result<(), Rejection> {
        let records = &service.guidance.intents;
        let is_fit = |pool: &Pool, endpoint: &EndpointName| {
            self.forced_or_fresh_verdict(service, pool, endpoint) == Verdict::Up
                && strongest_avoiding_intent(records, &pool.name, endpoint).is_none()
        };
        let can_serve = |it: &Served| {
            service.pool_named(&it.pool).is_some_and(|pool| is_fit(pool, &it.endpoint))
        };
        let answer = &service.selection;
        if answer.served.iter().any(can_serve) {
            return service
                .first_served_endpoint_in_scope(scope)
                .map_or(Ok(()), |it| Err(missing_ipv4_rejection(it, request)));
        }
        if let Some((pin, _)) = pin_in_force(&service.spec, records) {
            return Err(request.conflicting_override_error(pin));
        }
        let mut drains = answer
            .served
            .iter()
            .filter_map(|it| strongest_avoiding_intent(records, &it.pool, &it.endpoint));
        if answer.basis != Basis::AllDown
            && let Some(failover) = drains.find(|it| matches!(it.owner, IntentOwner::Failover(_)))
        {
            let why = format!("nothing else is healthy and undrained, because {failover}");
            return Err(request.rejection(
                why,
                format!("move the traffic first: holdfast failover {} --to POOL", request.service),
            ));
        }
        if let Some(blocked) = &service.blocked
            && let Some((_, fit)) =
                service.spec.endpoints().find(|(pool, it)| is_fit(pool, &it.name))
        {
            let reason = blocked.reason.explanation();
            let why = format!("{} is healthy but cannot take over, because {reason}", fit.name);
            return Err(request.rejection(why, request.explain_command_hint()));
        }
        Err(request.rejection(
            "nothing else is healthy and undrained, so it would stay in DNS",
            format!(
                "repair or undrain another endpoint first: holdfast status {}",
                request.service
            ),
        ))
    }
}

impl ServiceState {
    fn first_served_endpoint_in_scope(&self, scope: &Scope) -> Option<&Served> {
        self.selection.served.iter().find(|it| scope.covers(&it.endpoint, Some(&it.pool)))
    }

    /// Returns `true` if the writer is unknown, or neither in a pool nor on its way there.
    fn needs_switchover(&self, pool: &PoolName) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.unknown)
            || self.next_writer_pool().is_some_and(|next| next != pool)
    }

    /// Returns the pool to which a switchover is under way, or else the writer's.
    fn next_writer_pool(&self) -> Option<&PoolName> {
        let writer = self.writer.as_ref()?;
        let next = writer.switchover.as_ref().map_or(&writer.endpoint.endpoint, |it| &it.to);
        self.spec.endpoint(next).map(|(pool, _)| &pool.name)
    }

    /// Checks that a pool has the traffic, and that no client stays where a failover has left.
    fn check_served_from_pool(
        &self,
        pool: &PoolName,
        request: &TrafficRequest<'_>,
    ) -> Result<(), Rejection> {
        let records = &self.guidance.intents;
        if let Some(serving) = self.selection.active.as_ref().filter(|serving| *serving != pool) {
            let preferences =
                records.iter().filter(|record| record.has_active_effect(IntentEffect::Prefer));
            let preferences = preferences.filter(|record| record.selector.covers_pool(serving));
            return Err(match preferences.max_by_key(|record| record.precedence()) {
                Some(record) => request.conflicting_override_error(record),
                None => request.rejection(
                    format!("pool {serving} would get the traffic"),
                    request.explain_command_hint(),
                ),
            });
        }
        let has_live_ipv4 = |(_, it): (_, &Endpoint)| {
            self.hosts.has(&it.address, Ipv4)
                && self.endpoints.get(&it.name).is_some_and(|state| state.verdict == Verdict::Up)
        };
        if self.selection.is_all_down_in(Ipv4) && self.spec.endpoints().any(has_live_ipv4) {
            return Err(request.rejection(
                format!("pool {pool} has no working IPv4 endpoint"),
                request.explain_command_hint(),
            ));
        }
        let was_left = |served: &&Served| {
            let record = strongest_avoiding_intent(records, &served.pool, &served.endpoint);
            record.is_some_and(|record| matches!(record.owner, IntentOwner::Failover(_)))
        };
        self.selection
            .served
            .iter()
            .find(was_left)
            .map_or(Ok(()), |it| Err(missing_ipv4_rejection(it, request)))
    }
}

/// Beside usable endpoints, only the last resort of IPv4 serves an avoided one.
fn missing_ipv4_rejection(served: &Served, request: &TrafficRequest<'_>) -> Rejection {
    let why = format!("{} would stay in DNS for lack of another IPv4 endpoint", served.endpoint);
    request.rejection(why, "add an IPv4 endpoint, or bring one back".into())
}
