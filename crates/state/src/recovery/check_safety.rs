//! Asks the safety rules about changes of a service, for the state and for readers of a view.
//!
//! The rules themselves are in [`crate::recovery::safety`].

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::overrides::Order;
use holdfast_failover::placement::{GuidanceChange, PlaceRequest, RuleRefusal, Unplaceable};
use holdfast_ops::resource::{ResourceKey, ResourceKind, Verb};
use holdfast_types::id::{EndpointName, ResourceName, ServiceId};
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, Command, Rejection};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::safety::{Safeguard, Shift, Situation};
use crate::view::View;

/// Checks a placement on a view, as the state would. Errors: the reason for refusing it.
pub fn check_placement(
    view: &View,
    id: &ServiceId,
    request: &PlaceRequest<'_>,
) -> Result<(), Unplaceable> {
    allows_placement(view.situation(id), id, request).map(drop)
}

/// Checks an order against the safety rules of a view. Errors: a rule refuses it.
pub fn check_order_rules(
    view: &View,
    (id, order): (&ServiceId, &Order),
    overriding: &[ResourceName],
    now: Timestamp,
) -> Result<(), Rejection> {
    let Some(situation) = view.situation(id) else { return Ok(()) };
    let situation = Situation { at: situation.at.max(now), ..situation };
    situation.allows(Shift::Order(order), overriding).map(drop).map_err(Rejection::from)
}

/// Returns the safety rule that holds the automatic moves of a service, if one does.
pub fn rule_against_move(view: &View, id: &ServiceId) -> Option<RuleRefusal> {
    view.situation(id)?.allows(Shift::Move, &[]).err()
}

/// Returns the refusals that a placement overrides. Errors: the reason for refusing it.
pub(super) fn allows_placement(
    situation: Option<Situation<'_>>,
    id: &ServiceId,
    request: &PlaceRequest<'_>,
) -> Result<Vec<RuleRefusal>, Unplaceable> {
    let situation = situation.ok_or_else(|| missing(id))?;
    request
        .layout
        .check(situation.spec, situation.logic_version)
        .map_err(Unplaceable::Impossible)?;
    if let Some(until) = situation.paused_until {
        return Err(Unplaceable::Paused(until));
    }
    let shift = Shift::Layout(request.run, &request.layout);
    situation.allows(shift, request.overriding).map_err(Unplaceable::Rule)
}

pub(crate) fn missing(id: &ServiceId) -> Unplaceable {
    Unplaceable::Impossible(format!("service {id} does not exist"))
}

/// Returns the event that a rule was overridden.
pub(crate) fn overridden(RuleRefusal { rule, problem, .. }: RuleRefusal) -> Event {
    Event::Guided(GuidanceChange::RuleOverridden { rule, problem })
}

impl From<RuleRefusal> for Rejection {
    fn from(refusal: RuleRefusal) -> Self {
        let rule = &refusal.rule;
        Self::Unsafe {
            problem: format!("{refusal}"),
            next_step: format!(
                "read the rule (`holdfast get safetyrule {rule}`); to go on against it, add \
                 --override-rule {rule}"
            ),
        }
    }
}

impl State {
    /// Returns the safety rules that cover a service.
    pub(crate) fn rules_of(&self, id: &ServiceId) -> Vec<Safeguard> {
        let Some(service) = self.data.services.get(id) else { return Vec::new() };
        self.index.rules.covering(&service.spec, &self.data.resources, &self.data.owners)
    }

    /// Returns what rules look at; `None` if there is no such service.
    pub(crate) fn situation(&self, id: &ServiceId) -> Option<Situation<'_>> {
        let service = self.data.services.get(id)?;
        Some(Situation {
            spec: &service.spec,
            selection: &service.selection,
            logic_version: self.data.logic_version,
            guidance: &service.guidance,
            verdicts: service.endpoints.iter().map(|(name, one)| (name, one.verdict)).collect(),
            orders: self.orders_of(id).map(|order| &order.order).collect(),
            rules: self.rules_of(id),
            paused_until: self.paused_until(id),
            at: self.data.at,
        })
    }

    /// Returns the refusals of the rules that are overridden. Errors: another rule refuses.
    pub(crate) fn ask_rules(
        &self,
        id: &ServiceId,
        shift: Shift<'_>,
        overriding: &[ResourceName],
    ) -> Result<Vec<RuleRefusal>, RuleRefusal> {
        let situation = (!self.index.rules.is_empty()).then(|| self.situation(id)).flatten();
        situation.map_or(Ok(Vec::new()), |situation| situation.allows(shift, overriding))
    }

    /// Returns the refusals that the note of a declaration overrides. Errors: another rule refuses.
    ///
    /// Only commands of clients are asked about, so the group still reverts what nobody confirmed.
    pub(crate) fn ask_rules_of_declaration<'a>(
        &self,
        command: &'a Command,
    ) -> Result<Vec<(&'a ServiceId, RuleRefusal)>, Rejection> {
        let (id, after) = match command.change() {
            Command::ApplyService { service, .. } => (&service.id, Some(service)),
            Command::DeleteService { id, .. } => (id, None),
            _ => return Ok(Vec::new()),
        };
        let stored = self.data.services.get(id).filter(|_| !self.index.rules.is_empty());
        let Some(stored) = stored else { return Ok(Vec::new()) };
        let overriding: &[ResourceName] = match command {
            Command::Noted { note, .. } => &note.override_rules,
            _ => &[],
        };
        self.check_rule_names(overriding)?;
        let deleted = Service { pools: Vec::new(), ..Service::clone(&stored.spec) };
        let after = after.map(|service| self.with_leased(service));
        let after = after.as_deref().unwrap_or(&deleted);
        let refusals = self.ask_rules(id, Shift::Declare(after), overriding)?;
        Ok(refusals.into_iter().map(|refusal| (id, refusal)).collect())
    }

    /// Returns the binding that lets an actor override a rule with a declaration, if it does so.
    ///
    /// Errors: a rule refuses the declaration, or the actor lacks the right `order`.
    pub(crate) fn may_override(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<Option<ResourceName>, Rejection> {
        let Some((id, _)) = self.ask_rules_of_declaration(command)?.pop() else { return Ok(None) };
        Ok(self.check_right(actor, &Ask::new(Verb::Order, "service", id))?.cloned())
    }

    /// Checks endpoints that come or go by themselves, and so name no rule. Errors: a rule refuses.
    pub(crate) fn ask_rules_of_endpoints(&self, after: &Service) -> Result<(), Rejection> {
        let id = &after.id;
        let Err(refusal) = self.ask_rules(id, Shift::Declare(after), &[]) else { return Ok(()) };
        let rule = &refusal.rule;
        let next_step = format!(
            "register another endpoint first; or change the manifest of {id}, and apply it with \
             --override-rule {rule}"
        );
        Err(Rejection::Unsafe { problem: format!("{refusal}"), next_step })
    }

    /// Narrows what windows want to drain to what rules allow, and returns when to ask again.
    ///
    /// What is drained stays so until its window ends: its machines may be off already.
    pub(crate) fn admit_window_drains(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        wanted: &mut BTreeSet<EndpointName>,
    ) -> Option<Timestamp> {
        let known = &self.data.services.get(id)?.guidance;
        if known.window_drains == *wanted && known.withheld_by.is_none() {
            return None;
        }
        let staying: BTreeSet<_> = known.window_drains.intersection(wanted).cloned().collect();
        let told = known.withheld_by.clone();
        // What has ended makes room for what begins in the same entry.
        self.change_service(id, |service, _| service.guidance.window_drains.clone_from(&staying));
        let refusal = self.ask_rules(id, Shift::Drain(wanted), &[]).err();
        let refusal = refusal.filter(|_| staying != *wanted);
        if refusal.is_some() {
            *wanted = staying;
        }
        self.change_service(id, |service, _| {
            service.guidance.window_drains.clone_from(wanted);
            service.guidance.withheld_by = refusal.as_ref().map(|refusal| refusal.rule.clone());
        });
        let RuleRefusal { rule, problem, until } = refusal?;
        if told.as_ref() != Some(&rule) {
            let change = GuidanceChange::DrainWithheld { rule, problem };
            work.emit_as_group(Some(id), Event::Guided(change));
        }
        until
    }

    /// Marks the services that safety rules hold back, if this resource is a rule or a switch.
    ///
    /// Those that wait for something else are marked too, because a new rule may come first.
    pub(crate) fn touch_ruled(&self, work: &mut ApplyContext<'_>, key: &ResourceKey) {
        if !matches!(key.kind, ResourceKind::SafetyRule | ResourceKind::Switch) {
            return;
        }
        for (id, service) in &self.data.services {
            let has_obstacle = service.guidance.intents.iter().any(|it| it.obstacle.is_some());
            if service.blocked.is_some() || service.guidance.withheld_by.is_some() || has_obstacle {
                work.touch(id, Touch::Observed);
            }
        }
    }
}
