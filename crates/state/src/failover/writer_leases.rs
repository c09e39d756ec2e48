//! Moves an exclusive service's writer lease to follow its selection: withdraw, wait, grant.
//!
//! The selection follows the writer (`writers`). While nothing is up, the holder stays.
//! A withdrawal is never taken back, because the holder may have stopped already.
//!
//! The fence hook runs only if another endpoint is wanted. A grant puts its pool in charge, so the
//! end of an override never leads back to a former writer.

mod declared;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::selection::serve;
use holdfast_failover::writer::WriterState;
use holdfast_failover::writer_lease::{Authorization, AuthorizationStep, GrantKey, Withdrawal};
use holdfast_ops::resource::{Hook, HookType};
use holdfast_types::id::{AgentId, CallId, EndpointName, Epoch, ResourceName, ServiceId};
use holdfast_types::spec::{Exclusive, Service};

use crate::log::command::{ActorKind, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::hook_call::{CallOwner, CallSide, FENCE, NewCall};
use crate::{ServiceState, State};

impl ServiceState {
    /// Returns the endpoint that should write; `None` while nothing is up.
    pub(super) fn wanted_writer(&self) -> Option<&Served> {
        let Selection { active, served, basis, .. } = &*self.selection;
        served.iter().find(|one| Some(&one.pool) == active.as_ref() && *basis != Basis::AllDown)
    }
}

/// Returns `true` if both are the same writer, whatever their pools and weights.
fn is_same(one: &Served, other: &Served) -> bool {
    (&one.endpoint, &one.address, one.port) == (&other.endpoint, &other.address, other.port)
}

fn event(grant: &Authorization, step: AuthorizationStep) -> Event {
    let endpoint = grant.holder.endpoint.clone();
    Event::AuthorizationChanged { epoch: grant.epoch, endpoint, step }
}

/// Returns an active grant under the present declaration; `None` if it has to be withdrawn.
fn continued(grant: &Authorization, service: &ServiceState) -> Option<Authorization> {
    let Exclusive { lease, guarded, .. } = *service.spec.failover.exclusive.as_ref()?;
    let holder = serve(service.spec.endpoint(&grant.holder.endpoint)?);
    let stays = is_same(&holder, &grant.holder)
        && service.wanted_writer().is_none_or(|wanted| is_same(wanted, &holder))
        && service.writer.iter().all(|writer| *writer.selected() == holder.endpoint)
        && (guarded || !grant.guarded);
    stays.then(|| Authorization { holder, lease: lease.max(grant.lease), guarded, ..grant.clone() })
}

impl State {
    /// Returns `true` if the selected endpoint of a service may write, as any may in a shared one.
    pub fn is_authorized(&self, id: &ServiceId) -> bool {
        let service = self.data.services.get(id);
        let is_shared = service.is_none_or(|service| !service.spec.is_exclusive());
        let active = self.data.authorizations.get(id).and_then(|grant| grant.active());
        let active = active.filter(|_| self.writer_of(id).is_none_or(|it| it.published));
        is_shared
            || active.is_some_and(|active| {
                Some(active) == service.map(Arc::as_ref).and_then(ServiceState::wanted_writer)
            })
    }

    /// Takes the steps that lead the authorization of a service towards its selection.
    pub(crate) fn settle_authorization(&mut self, work: &mut ApplyContext<'_>, id: &ServiceId) {
        let service = self.data.services.get(id);
        let service = service.filter(|service| service.spec.is_exclusive()).cloned();
        let grant = self.data.authorizations.get(id).map(|grant| Authorization::clone(grant));
        if let Some(mut grant) = grant.or_else(|| self.unfenced_grant(service.as_ref()?)) {
            if grant.withdrawal.is_none() {
                if let Some(same) = service.as_ref().and_then(|one| continued(&grant, one)) {
                    return self.put_authorization(id, Some(same));
                }
                self.withdraw_grant(work, id, &mut grant);
            }
            if self.keeps_waiting(work, service.as_deref(), &mut grant) {
                return self.put_authorization(id, Some(grant));
            }
            self.put_authorization(id, None);
        }
        let Some(service) = service else { return };
        let unknown = service.writer.as_ref().filter(|it| it.unknown).map(|it| &it.endpoint);
        let holder = unknown.or(service.wanted_writer());
        let Some((holder, rules)) = holder.zip(service.spec.failover.exclusive.as_ref()) else {
            return;
        };
        let generation = service.writer.as_ref().map_or(0, |writer| writer.generation);
        let mut grant = self.new_grant(holder.clone(), rules, generation);
        if unknown.is_some() {
            self.withdraw_grant(work, id, &mut grant);
            grant.withdrawal.iter_mut().for_each(|open| open.restored = true);
            return self.put_authorization(id, Some(grant));
        }
        self.note_grant(work, id, holder);
        work.emit_as_group(Some(id), event(&grant, AuthorizationStep::Granted));
        self.change_service(id, |service, _| {
            service.automatic.active = Some(grant.holder.pool.clone());
            service.automatic.detour = None;
        });
        self.put_authorization(id, Some(grant));
    }

    /// Returns a grant to withdraw from a writer that lost its own without a fence, as in a
    /// deletion, and is now to be replaced.
    fn unfenced_grant(&self, service: &ServiceState) -> Option<Authorization> {
        let rules = service.spec.failover.exclusive.as_ref().filter(|rules| !rules.guarded)?;
        let writer = service.writer.as_ref().filter(|it| !it.stopped && !it.unknown)?;
        rules.fence.as_ref().or(writer.fence.as_ref())?;
        service.wanted_writer().filter(|next| !is_same(next, &writer.endpoint))?;
        Some(self.new_grant(writer.endpoint.clone(), rules, writer.generation))
    }

    /// Returns a grant that begins with the current entry.
    fn new_grant(&self, holder: Served, rules: &Exclusive, generation: u64) -> Authorization {
        let (epoch, since) = (Epoch(self.entry_number()), self.data.at);
        let Exclusive { lease, guarded, .. } = *rules;
        Authorization { epoch, holder, since, lease, guarded, withdrawal: None, generation }
    }

    fn withdraw_grant(
        &self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        grant: &mut Authorization,
    ) {
        work.emit_as_group(Some(id), event(grant, AuthorizationStep::Withdrawn));
        let agents = self.data.membership.members.keys().copied().collect();
        let (since, overdue, restored) = (self.data.at, false, false);
        grant.withdrawal =
            Some(Withdrawal { since, agents, endpoint: true, fence: None, overdue, restored });
    }

    /// Calls the fence hook if it is needed. Returns `true` while somebody may act under the grant.
    fn keeps_waiting(
        &mut self,
        work: &mut ApplyContext<'_>,
        service: Option<&ServiceState>,
        grant: &mut Authorization,
    ) -> bool {
        let Authorization { epoch, holder, guarded, withdrawal: Some(open), .. } = grant else {
            return false;
        };
        if open.restored && service.is_some() {
            return true;
        }
        let writer = service.and_then(|service| service.writer.as_ref());
        let is_demoted = writer.and_then(|it| it.switchover.as_ref()).is_some_and(|it| it.demoted);
        let fence = service.and_then(|it| it.spec.fence()).or_else(|| writer?.fence.as_ref());
        let fence = fence.filter(|_| !is_demoted);
        let next = service.and_then(ServiceState::wanted_writer);
        let is_renamed = |next: &Served| {
            writer.is_some_and(|it| it.endpoint == *next)
                && (&next.address, next.port) == (&holder.address, holder.port)
        };
        let stays = next.is_some_and(|next| is_same(next, holder) || is_renamed(next));
        if !*guarded && (fence.is_none() || stays && open.fence.is_none()) {
            open.endpoint = false;
        } else if !*guarded && writer.is_some_and(|it| !it.stopped) {
            // The wait was waived for a writer that was to stay, or for a deleted service.
            open.endpoint = true;
        }
        if !open.endpoint {
            // A late fence could stop the endpoint after its next grant.
            open.fence.take().into_iter().for_each(|call| self.cancel_call(work, call));
        } else if let Some((service, next)) = service.zip(next)
            && let Some(hook) = fence
            && writer.is_none_or(|it| it.fence_after <= self.data.at)
            && open.fence.is_none()
            && !stays
        {
            open.fence = self.call_fence(work, &service.spec, hook.clone(), *epoch, holder, next);
            // Even a fence that fails may have stopped its writes.
            if writer.is_some_and(|it| it.state == WriterState::Writable) {
                self.change_writer(&service.spec.id, |writer| writer.state = WriterState::Demoted);
            }
        }
        open.endpoint || !open.agents.is_empty()
    }

    /// Opens a call of the fence hook; `None` if there is no such hook, or no room for a call.
    fn call_fence(
        &mut self,
        work: &mut ApplyContext<'_>,
        spec: &Service,
        hook: ResourceName,
        epoch: Epoch,
        former: &Served,
        next: &Served,
    ) -> Option<CallId> {
        // It may have been changed into a query, which succeeds and stops nobody.
        Hook::named(&self.data.resources, &hook)
            .filter(|one| one.r#type != HookType::Prometheus)?;
        // The declaration may not have the former endpoint any more.
        let addresses = Vec::from([former.address.to_string()]);
        let ports = Vec::from([former.port]);
        let endpoints = Vec::from([former.endpoint.clone()]);
        let from = CallSide { addresses, ports, endpoints, ..CallSide::of(spec, &former.pool) };
        let call = NewCall {
            service: Some(spec.id.clone()),
            from,
            to: CallSide::of(spec, &next.pool),
            epoch: Some(epoch),
            ..NewCall::new(CallOwner::Fence(spec.id.clone()), hook, FENCE)
        };
        self.open_call(work, call).ok()
    }

    /// Ends the wait for endpoints that a fence hook has stopped in this entry.
    pub(crate) fn take_fences(&mut self, work: &mut ApplyContext<'_>) {
        for ended in work.take_calls(|owner| matches!(owner, CallOwner::Fence(_))) {
            let CallOwner::Fence(id) = &ended.owner else { continue };
            if !ended.result.succeeded() {
                let is_awaited = self.withdrawal(id).is_some_and(|it| it.fence == Some(ended.id));
                if is_awaited && self.writer_of(id).is_some() {
                    let problem = format!("fence of hook {} {}", ended.hook, ended.result);
                    self.change_writer(id, |writer| writer.fence_error = Some(problem));
                    work.touch(id, Touch::Observed);
                }
                continue;
            }
            let fenced = self.change_withdrawal(work, id, ended.epoch, |_, open| {
                core::mem::take(&mut open.endpoint).then_some(AuthorizationStep::Fenced)
            });
            fenced.into_iter().for_each(|event| work.emit_as_group(Some(id), event));
        }
    }

    /// `AcknowledgeWithdrawals`: records that an agent no longer answers under these grants.
    pub(crate) fn acknowledge_withdrawals(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
        grants: &[GrantKey],
    ) -> Reply {
        for (id, epoch) in grants {
            // An agent repeats itself until it sees its acknowledgement.
            if self.withdrawal(id).is_none_or(|open| !open.agents.contains(&agent)) {
                continue;
            }
            self.change_withdrawal(work, id, *epoch, |_, open| {
                open.agents.remove(&agent);
                None
            });
        }
        Reply::Done
    }

    /// `ExpireLeases`: ends the wait for all who hold a lease, and repeats a fence that has failed.
    pub(crate) fn expire_leases(
        &mut self,
        work: &mut ApplyContext<'_>,
        grants: &[GrantKey],
    ) -> Reply {
        for (id, epoch) in grants {
            let expired = self.change_withdrawal(work, id, *epoch, |guarded, open| {
                let agents = !core::mem::take(&mut open.agents).is_empty();
                let endpoint = guarded && core::mem::take(&mut open.endpoint);
                open.overdue = open.endpoint || open.restored;
                (agents || endpoint).then_some(AuthorizationStep::Expired)
            });
            expired.into_iter().for_each(|event| work.emit_as_group(Some(id), event));
            let last = self.withdrawal(id).and_then(|open| open.fence);
            if last.is_some_and(|call| !self.data.calls.open.contains_key(&call)) {
                self.change_withdrawal(work, id, *epoch, |_, open| {
                    open.fence = None;
                    None
                });
            }
        }
        Reply::Done
    }

    /// `ReleaseAuthorization`: records that the endpoint of a withdrawn grant has stopped.
    pub(crate) fn release_authorization(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        epoch: Epoch,
        endpoint: &EndpointName,
    ) -> Result<Reply, Rejection> {
        let grant = self.data.authorizations.get(id).filter(|grant| grant.epoch == epoch);
        let Some(grant) = grant else { return Ok(Reply::Done) };
        if grant.holder.endpoint != *endpoint {
            let name = format!("of {endpoint} in service {id} under epoch {epoch}");
            return Err(Rejection::NotFound { kind: "authorization".into(), name });
        }
        if grant.withdrawal.is_none() {
            return Err(Rejection::Superseded(format!(
                "{endpoint} is still the writer of {id}; move the service to another pool first"
            )));
        }
        let promotes_until = self.writer_of(id).map(|writer| writer.fence_after);
        if let Some(until) = promotes_until.filter(|until| !grant.guarded && *until > self.data.at)
        {
            return Err(Rejection::Unsafe {
                problem: format!(
                    "a cancelled promotion may make {endpoint} writable until {until}"
                ),
                next_step: format!(
                    "check after that time that {endpoint} is stopped, and try again"
                ),
            });
        }
        let was_restored = grant.withdrawal.as_ref().is_some_and(|open| open.restored);
        let is_person = work.entry.actor.kind == ActorKind::Person;
        let released = self.change_withdrawal(work, id, epoch, |_, open| {
            let confirms = is_person && core::mem::take(&mut open.restored);
            (core::mem::take(&mut open.endpoint) || confirms).then_some(AuthorizationStep::Released)
        });
        released.into_iter().for_each(|event| work.emit(Some(id), event));
        if is_person && was_restored {
            self.confirm_writer(id);
        }
        Ok(Reply::Done)
    }

    /// Records that an operator has named the writer.
    pub(super) fn confirm_writer(&mut self, id: &ServiceId) {
        self.change_writer(id, |writer| writer.unknown = false);
        if let Some(mut grant) = self.data.authorizations.get(id).map(|it| Authorization::clone(it))
        {
            grant.withdrawal.iter_mut().for_each(|open| open.restored = false);
            self.put_authorization(id, Some(grant));
        }
    }

    /// Withdraws every grant after a recovery by force, because lost entries may have had others.
    ///
    /// The agents that were left out never acknowledge, so a whole lease passes.
    pub(crate) fn doubt_authorizations(
        &mut self,
        work: &mut ApplyContext<'_>,
        left_out: &[AgentId],
    ) {
        for (id, grant) in &self.data.authorizations.clone() {
            let mut grant = Authorization::clone(grant);
            if grant.withdrawal.is_none() {
                self.withdraw_grant(work, id, &mut grant);
            }
            let is_unknown = self.doubt_promoted_writer(work, id);
            if let Some(open) = &mut grant.withdrawal {
                open.agents.extend(left_out);
                open.restored |= is_unknown;
            }
            self.put_authorization(id, Some(grant));
        }
    }

    /// Leaves every exclusive service without a writer after a restore, until a person says so.
    ///
    /// The lost group may have chosen another writer since, which no fence of this one would stop.
    /// Members acknowledge only a lease after their start, so the lost group's leases end too.
    pub(crate) fn doubt_writers(&mut self, work: &mut ApplyContext<'_>) {
        let mut grants = self.data.authorizations.clone();
        for (id, service) in &self.data.services {
            let Some(rules) = &service.spec.failover.exclusive else { continue };
            let first = || service.spec.endpoints().next().map(serve);
            let holder = service.selection.served.first().cloned().or_else(first);
            if let Some(holder) = holder.filter(|_| !grants.contains_key(id)) {
                grants.insert(id.clone(), Arc::new(self.new_grant(holder, rules, 0)));
            }
        }
        for (id, grant) in &grants {
            let mut grant = Authorization::clone(grant);
            self.withdraw_grant(work, id, &mut grant);
            grant.withdrawal.iter_mut().for_each(|open| open.restored = true);
            self.put_authorization(id, Some(grant));
        }
    }

    /// Returns the withdrawal that goes on in a service.
    pub(crate) fn withdrawal(&self, id: &ServiceId) -> Option<&Withdrawal> {
        self.data.authorizations.get(id)?.withdrawal.as_ref()
    }

    /// Changes the withdrawal of this grant, if it goes on, and returns the event of the step.
    ///
    /// `change` also learns whether the endpoint holds the lease.
    fn change_withdrawal(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        epoch: Epoch,
        change: impl FnOnce(bool, &mut Withdrawal) -> Option<AuthorizationStep>,
    ) -> Option<Event> {
        let grant = self.data.authorizations.get(id).filter(|grant| grant.epoch == epoch)?;
        let mut grant = Authorization::clone(grant);
        let step = change(grant.guarded, grant.withdrawal.as_mut()?);
        if matches!(step, Some(AuthorizationStep::Fenced | AuthorizationStep::Released)) {
            self.change_writer(id, |writer| writer.stopped = true);
        }
        let event = step.map(|step| event(&grant, step));
        self.put_authorization(id, Some(grant));
        match self.data.services.contains_key(id) {
            true => work.touch(id, Touch::Observed),
            false => self.settle_authorization(work, id),
        }
        event
    }

    fn put_authorization(&mut self, id: &ServiceId, grant: Option<Authorization>) {
        if self.data.authorizations.get(id).map(Arc::as_ref) == grant.as_ref() {
            return;
        }
        let all = self.data.unindexed().authorizations;
        match grant {
            Some(grant) => all.insert(id.clone(), Arc::new(grant)),
            None => all.remove(id),
        };
        self.published.mark(id);
        self.unchecked.add_service(id);
    }
}
