//! Keeps the identity of a writer while its service is edited, deleted and declared again.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;

use holdfast_failover::decision::Served;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Admission, serve};
use holdfast_failover::writer::{FormerWriter, Standby, Writer, WriterHistory, WriterState};
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::DURABLE_WRITERS;
use holdfast_types::name::DnsName;
use holdfast_types::spec::Service;

use crate::log::command::Rejection;
use crate::pipeline::ApplyContext;
use crate::{ServiceState, State};

/// Most deleted services whose writers are remembered; the oldest is forgotten first.
const MOST_FORMER: usize = 10_000;

/// Finds a writer in a new declaration: by its address, else by its name, else by its pool.
///
/// A database is never found by its pool, nor any writer at the address of another endpoint.
fn find(writer: &Served, old: Option<&Service>, new: &Service) -> Option<Served> {
    let all = || new.endpoints().map(serve);
    let is_at =
        |one: &Served, other: &Served| (&one.address, one.port) == (&other.address, other.port);
    let is_fresh = |one: &Served| {
        let others = old.into_iter().flat_map(Service::endpoints).map(serve);
        others
            .filter(|it| it.endpoint != writer.endpoint)
            .all(|it| !is_at(&it, one) && it.endpoint != one.endpoint)
    };
    let by_address =
        all().filter(|one| is_at(one, writer)).min_by_key(|one| one.endpoint != writer.endpoint);
    by_address
        .or_else(|| all().filter(is_fresh).find(|one| one.endpoint == writer.endpoint))
        .or_else(|| {
            all().filter(is_fresh).find(|one| one.pool == writer.pool && new.switchover().is_none())
        })
}

impl ServiceState {
    /// Puts the pool of the writer in charge.
    pub(super) fn select_writer(&mut self) {
        let found = self.writer.as_ref().and_then(|it| self.spec.endpoint(it.selected()));
        if let Some((pool, endpoint)) = found {
            (self.automatic.active, self.automatic.detour) = (Some(pool.name.clone()), None);
            if self.automatic.admission.get(&endpoint.name) != Some(&Admission::Out) {
                self.automatic.admission.insert(endpoint.name.clone(), Admission::In);
            }
        }
    }
}

impl State {
    pub(super) fn writer_history(&mut self) -> &mut WriterHistory {
        Arc::make_mut(self.data.unindexed().writers)
    }

    /// Checks that a declaration keeps the writer, and takes no name whose last lease still runs.
    pub(crate) fn check_writer_kept(&self, new: &Service) -> Result<(), Rejection> {
        let (id, name) = (&new.id, &new.dns.name);
        let former = self.data.writers.former.get(name).filter(|it| it.service != *id);
        former.map_or(Ok(()), |former| self.check_stopped(name, former))?;
        let Some((stored, writer)) = self.data.services.get(id).zip(self.writer_of(id)) else {
            return Ok(());
        };
        let endpoint = &writer.endpoint.endpoint;
        if (writer.state == WriterState::Demoted || writer.switchover.is_some())
            && stored.spec.switchover().is_some()
            && new.switchover().is_none()
        {
            return Err(Rejection::Unsafe {
                problem: format!("a switchover of {id} is under way, and needs its hook"),
                next_step: format!(
                    "apply this once the switchover has ended: holdfast explain {id}"
                ),
            });
        }
        let found = find(&writer.endpoint, Some(&stored.spec), new);
        let is_elsewhere = found.is_some_and(|it| {
            (it.address, it.port) != (writer.endpoint.address.clone(), writer.endpoint.port)
        });
        let is_replaced = is_elsewhere && self.fresh_verdict(stored, endpoint) != Verdict::Up;
        if is_replaced
            && new.switchover().is_some()
            && writer.published
            && !writer.unknown
            && !writer.standbys.is_empty()
        {
            return Err(Rejection::Unsafe {
                problem: format!(
                    "the writer {endpoint} is not up, and a server at its new address may lack its data"
                ),
                next_step: format!(
                    "run `holdfast switchover {id}` first; if the data has moved with it, add that address as another pool, and use --force"
                ),
            });
        }
        if !new.is_exclusive()
            || writer.unknown && new.endpoints().next().is_some()
            || find(&writer.endpoint, Some(&stored.spec), new).is_some()
        {
            return Ok(());
        }
        Err(Rejection::Unsafe {
            problem: format!("{endpoint} is the writer of {id}, and this declaration removes it"),
            next_step: format!(
                "move the writer first with `holdfast switchover {id} --to POOL`, or change its name and its address in two steps"
            ),
        })
    }

    /// Checks that the writer of a deleted service has lost its lease.
    pub(super) fn check_stopped(
        &self,
        name: &DnsName,
        former: &FormerWriter,
    ) -> Result<(), Rejection> {
        let grant = self.data.authorizations.get(&former.service);
        let Some(grant) = grant.filter(|grant| grant.withdrawal.is_some()) else { return Ok(()) };
        Err(Rejection::Unsafe {
            problem: format!(
                "{} of service {} may still write as {name}",
                grant.holder.endpoint, former.service
            ),
            next_step: format!(
                "try again when its lease of {} has expired",
                holdfast_types::time::spelled(grant.lease)
            ),
        })
    }

    /// Moves the writer of a service into the history, under this name.
    pub(crate) fn retire_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        name: &DnsName,
    ) {
        self.with_writer(work, id, |pass| pass.cancel_if(|_| true));
        let Some(writer) = self.change_service(id, |service, _| service.writer.take()).flatten()
        else {
            return;
        };
        self.remember_writer(id, name, Arc::unwrap_or_clone(writer));
    }

    /// Records that a writer goes on under another name, so that this one no longer follows it.
    fn leave_name(&mut self, id: &ServiceId, name: &DnsName, writer: Writer) {
        self.remember_writer(id, name, Writer { unknown: true, revertible: false, ..writer });
    }

    fn remember_writer(&mut self, id: &ServiceId, name: &DnsName, writer: Writer) {
        let writer = Writer {
            standbys: BTreeMap::new(),
            call: None,
            switchover: None,
            outage: None,
            retry: None,
            diagnosis: None,
            last_failover: None,
            guard_checks: BTreeMap::new(),
            ..writer
        };
        let record = FormerWriter { service: id.clone(), at: self.data.at, writer };
        let former = &mut self.writer_history().former;
        if former.len() >= MOST_FORMER {
            let oldest = former.iter().min_by_key(|(_, it)| it.at).map(|(name, _)| name.clone());
            oldest.and_then(|name| former.remove(&name));
        }
        former.insert(name.clone(), record);
    }

    /// Fits the writer to the stored declaration, which has replaced `old`.
    pub(crate) fn fit_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        old: Option<&Service>,
    ) {
        let Some(spec) = self.data.services.get(id).map(|it| it.spec.clone()) else { return };
        if let Some(old) = old.filter(|old| old.dns.name != spec.dns.name)
            && let Some(writer) = self.writer_of(id).cloned()
        {
            self.leave_name(id, &old.dns.name, writer);
        }
        if !spec.is_exclusive() {
            if self.with_writer(work, id, |pass| pass.record_outage(None)).is_some() {
                self.retire_writer(work, id, &spec.dns.name);
            }
            return;
        }
        let first = spec.endpoints().min_by_key(|(pool, _)| pool.priority).map(serve);
        let Some(first) = first.filter(|_| self.data.logic_version >= DURABLE_WRITERS) else {
            return;
        };
        if self.writer_of(id).is_none() {
            let writer = Arc::new(self.first_writer(&spec, old, &first));
            self.change_service(id, |service, _| service.writer = Some(writer));
        }
        self.with_writer(work, id, |pass| {
            let place = |spec: &Service, name: &_| {
                spec.endpoint(name).map(|(_, it)| (it.address.clone(), it.port))
            };
            let is_kept = |name: &_| {
                place(&spec, name).is_some()
                    && old.is_none_or(|old| place(old, name) == place(&spec, name))
            };
            let writer = &mut pass.writer;
            let is_call_kept = is_kept(&writer.endpoint.endpoint)
                && writer.call.iter().all(|call| is_kept(&call.other))
                && old.is_none_or(|old| old.switchover().is_some() == spec.switchover().is_some());
            let found = find(&writer.endpoint, old, &spec);
            writer.unknown |= found.is_none();
            writer.endpoint = found.unwrap_or(first);
            writer.switchover.take_if(|it| !is_kept(&it.to));
            writer.revertible &= writer.previous.iter().all(is_kept);
            // An endpoint that joins a running database has to catch up first.
            let known = core::mem::take(&mut writer.standbys);
            let others = spec
                .endpoints()
                .map(|(_, it)| &it.name)
                .filter(|it| **it != writer.endpoint.endpoint);
            for name in others.filter(|_| spec.switchover().is_some()) {
                let standby = known.get(name).filter(|_| is_kept(name)).cloned();
                let new = || Standby {
                    behind: writer.published || writer.unknown || writer.previous.is_some(),
                    ..Standby::default()
                };
                writer.standbys.insert(name.clone(), standby.unwrap_or_else(new));
            }
            pass.cancel_if(|_| !is_call_kept);
        });
        self.change_service(id, |service, _| service.select_writer());
    }

    /// Returns the writer of a service that has no record: the last one of its name, if there was one.
    fn first_writer(&mut self, spec: &Service, old: Option<&Service>, first: &Served) -> Writer {
        let (name, former) = (&spec.dns.name, &self.data.writers.former);
        let own = former.iter().filter(|(_, it)| it.service == spec.id);
        let known = former
            .get_key_value(name)
            .filter(|(_, it)| it.service != spec.id || !it.writer.unknown)
            .or_else(|| own.max_by_key(|(_, it)| (it.at, !it.writer.unknown)));
        let known = known.map(|(name, _)| name.clone());
        let former = known.as_ref().and_then(|name| self.writer_history().former.remove(name));
        if let Some((left, former)) = known.filter(|known| known != name).zip(former.as_ref()) {
            self.leave_name(&spec.id, &left, former.writer.clone());
        }
        let is_doubted = self.may_have_lost_writer(name, former.as_ref().map(|it| it.at));

        let selection = self.data.services.get(&spec.id).map(|it| &it.selection);
        let served = selection
            .and_then(|it| it.served.iter().find(|one| Some(&one.pool) == it.active.as_ref()));
        let served = served.and_then(|one| find(one, old, spec));
        let mut writer = former.map(|former| former.writer).unwrap_or_else(|| {
            let writer = Writer::new(served.clone().unwrap_or_else(|| first.clone()));
            Writer {
                state: WriterState::Unverified,
                published: spec.switchover().is_none(),
                ..writer
            }
        });
        // The service has moved while it was shared.
        writer.unknown |= served.is_some() && served != find(&writer.endpoint, old, spec);
        writer.unknown |= is_doubted && old.is_none() && spec.endpoints().count() > 1;
        writer.generation = writer.generation.max(self.lost_at(name).map_or(0, |at| at.0));
        writer
    }

    /// Creates the records of all writers from their grants, when the logic version brings them.
    pub(crate) fn adopt_writers(&mut self) {
        for (id, grant) in &self.data.authorizations.clone() {
            self.change_service(id, |service, _| {
                let Some(rules) = &service.spec.failover.exclusive else { return };
                // A move that is under way ends as it would have.
                let next = service.wanted_writer().filter(|_| grant.withdrawal.is_some());
                let Some(holder) =
                    next.cloned().or_else(|| find(&grant.holder, None, &service.spec))
                else {
                    return;
                };
                let unknown = grant.withdrawal.as_ref().is_some_and(|open| open.restored);
                let state =
                    if next.is_some() { WriterState::Unverified } else { WriterState::Writable };
                service.writer = Some(Arc::new(Writer {
                    unknown,
                    state,
                    stopped: grant.withdrawal.as_ref().is_some_and(|open| !open.endpoint),
                    fence: rules.fence.clone(),
                    ..Writer::new(holder)
                }));
                service.select_writer();
            });
        }
    }
}
