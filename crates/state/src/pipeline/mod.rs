//! The replicated state, which changes only through `apply`.
//!
//! ```text
//! begin_apply:  repeated request? ─▶ deadlines ─▶ command ─▶ failover ─▶ recovery runs ─▶ DNS
//! finish:       SLOs ─▶ alerts ─▶ region plans, drills ─▶ incidents ─▶ notifications ─▶ audit records
//! ```
//!
//! `apply` is total: it returns an outcome for every entry, and a bad command leaves nothing but a
//! replicated rejection. Decisions are made here, in the log's order. So every replica makes the
//! same ones, a new leader has all evidence at once, and a replay of the log explains any of them.
//!
//! The data is a [`Snapshot`]. An index of it and the last publication are kept beside it; both
//! follow from the data.

pub(crate) mod deadlines;
mod rehearse;

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::{Cause, Selection};
use holdfast_types::id::{GroupId, ServiceId};
use holdfast_types::logic_version::{EARLY_WARNINGS, MONITORING_ISOLATION};
use holdfast_types::stored;

use self::deadlines::Timer;
pub use self::rehearse::StateFork;
use crate::audit::chain::{Content, Hash, Head, Record};
use crate::log::command::{Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply};
use crate::log::event::{Event, ServiceEvent};
use crate::monitoring::alerts::Unchecked;
use crate::recovery::hook_call::EndedCall;
use crate::store::index::{Guarded, Index, indexed};
use crate::view::View;
use crate::view::publish::Published;
use crate::{OpinionChange, Snapshot};

/// Result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// Result for the sender of the entry.
    pub outcome: Outcome,
    /// Audit records that the entry added, in order.
    pub records: Vec<Record>,
    /// Opinions and verdicts of checks that the entry changed, in order.
    pub opinions: Vec<OpinionChange>,
}

/// An entry whose failover decisions are made, and whose monitoring stages have not run yet.
#[must_use = "the entry is half applied until `finish` is called"]
pub struct Decided<'a> {
    pub(crate) state: &'a mut State,
    /// `None` for a repeated entry or request.
    pub(crate) work: Option<ApplyContext<'a>>,
    pub(crate) outcome: Outcome,
}

impl Decided<'_> {
    /// Returns a view for DNS if the entry moved traffic. Only its answers are final.
    ///
    /// There is none during a drill, which an alert can still revert in this entry. Declarations
    /// come in bulk, so they wait for the view of their batch.
    pub fn early_view(&mut self) -> Option<Arc<View>> {
        let data = &self.state.data;
        let is_final = self.work.as_ref()?.move_causes().any(|cause| cause != Cause::Declared)
            && data.logic_version >= MONITORING_ISOLATION
            && data.drills.running().is_none();
        is_final.then(|| self.state.view())
    }

    /// Runs the remaining stages.
    pub fn finish(self) -> Applied {
        let Self { state, work, outcome } = self;
        let applied = match work {
            Some(work) => state.conclude(work, outcome.result),
            None => Applied { outcome, records: Vec::new(), opinions: Vec::new() },
        };
        state.schedule_monitoring();
        applied
    }
}

impl core::fmt::Debug for Decided<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Decided").field("outcome", &self.outcome).finish_non_exhaustive()
    }
}

/// The replicated state of one group.
#[derive(Debug, Clone)]
pub struct State {
    pub(crate) data: Guarded<Snapshot>,
    pub(crate) index: Guarded<Index>,
    pub(crate) published: Published,
    /// Empty between two entries.
    pub(crate) unchecked: Unchecked,
    /// Likewise.
    pub(crate) opinions: Vec<OpinionChange>,
    /// `true` while monitoring runs, and after it has panicked.
    pub(crate) in_monitoring: bool,
    /// The next deadline of monitoring.
    pub(crate) monitoring_due: Option<Timer>,
}

/// The entry in progress, with its results so far.
pub(crate) struct ApplyContext<'a> {
    pub(crate) index: u64,
    pub(crate) entry: &'a Entry,
    pub(crate) happenings: Vec<(By, ServiceEvent)>,
    pub(crate) touched: BTreeMap<ServiceId, Touch>,
    /// Calls of hooks that ended, until their owners take them.
    pub(crate) calls: Vec<EndedCall>,
    /// Published answers of the services that the entry renamed, until they are decided.
    pub(crate) before_rename: BTreeMap<ServiceId, Arc<Selection>>,
    /// `true` in a dry run, whose events are discarded.
    pub(crate) is_rehearsal: bool,
}

/// Actor to which an event is attributed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum By {
    /// The sender of the entry.
    Sender,
    /// The group itself.
    Group,
}

/// Reason for which a service is evaluated again; the strongest one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Touch {
    /// Time passed, or opinions changed.
    Observed,
    /// A host name has other addresses.
    Resolved,
    /// An order began or ended.
    Ordered,
    /// An operator approved the held move.
    Approved,
    /// The service's declaration changed.
    Declared,
}

impl<'a> ApplyContext<'a> {
    pub(crate) fn new(index: u64, entry: &'a Entry) -> Self {
        Self {
            index,
            entry,
            happenings: Vec::new(),
            touched: BTreeMap::new(),
            calls: Vec::new(),
            before_rename: BTreeMap::new(),
            is_rehearsal: false,
        }
    }

    pub(crate) fn emit(&mut self, service: Option<&ServiceId>, event: Event) {
        self.happenings.push((By::Sender, ServiceEvent { service: service.cloned(), event }));
    }

    pub(crate) fn emit_as_group(&mut self, service: Option<&ServiceId>, event: Event) {
        self.happenings.push((By::Group, ServiceEvent { service: service.cloned(), event }));
    }

    /// Returns the cause of each change of a selection so far.
    fn move_causes(&self) -> impl Iterator<Item = Cause> {
        self.happenings.iter().filter_map(|(_, happening)| match happening.event {
            Event::SelectionChanged { cause, .. } => Some(cause),
            _ => None,
        })
    }

    #[cfg(debug_assertions)]
    pub(crate) fn has_failover(&self) -> bool {
        self.move_causes().any(|cause| matches!(cause, Cause::Failed | Cause::Ordered))
    }

    pub(crate) fn touch(&mut self, service: &ServiceId, touch: Touch) {
        let entry = self.touched.entry(service.clone()).or_insert(touch);
        *entry = touch.max(*entry);
    }
}

impl State {
    /// Creates the state before the first entry.
    pub fn new(group: GroupId) -> Self {
        Self::restore(Snapshot::empty(group))
    }

    /// Restores a state from a snapshot.
    pub fn restore(snapshot: Snapshot) -> Self {
        let (data, index) = indexed(snapshot);
        let mut published = Published::default();
        published.mark_all(&data);
        let mut state = Self {
            data,
            index,
            published,
            unchecked: Unchecked::default(),
            opinions: Vec::new(),
            in_monitoring: false,
            monitoring_due: None,
        };
        state.schedule_monitoring();
        state
    }

    /// Returns all replicated data.
    pub fn snapshot(&self) -> &Snapshot {
        &self.data
    }

    /// Returns the index of the last applied entry.
    pub fn index(&self) -> u64 {
        self.data.index
    }

    /// Returns the SHA-256 over the canonical encoding of all replicated data.
    pub fn hash(&self) -> Hash {
        stored::hash(&*self.data, self.data.logic_version)
    }

    /// Returns the head of the audit chain.
    pub fn audit_head(&self) -> Head {
        self.data.audit
    }

    /// Publishes the state as a view, which shares all unchanged parts with the one before.
    pub fn view(&mut self) -> Arc<View> {
        self.published.refresh(&self.data, &self.index)
    }

    /// Applies the entry at `index`; a bad command gives a replicated rejection.
    ///
    /// Time never goes back, and an entry at or before the last applied index changes nothing. A
    /// repeated request gets its first result.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> Applied {
        self.begin_apply(index, entry).finish()
    }

    /// Runs the stages of [`State::apply`] that decide DNS answers.
    pub fn begin_apply<'a>(&'a mut self, index: u64, entry: &'a Entry) -> Decided<'a> {
        if index <= self.data.index {
            let text =
                alloc::format!("entry {index} is past, entry {} is applied", self.data.index);
            let outcome = Outcome { index, result: Err(Rejection::Superseded(text)) };
            return Decided { state: self, work: None, outcome };
        }
        let data = self.data.unindexed();
        *data.index = index;
        *data.at = entry.at.max(*data.at);
        self.forget_replies();
        if let Some(outcome) = self.replay(entry) {
            return Decided { state: self, work: None, outcome };
        }
        let mut work = ApplyContext::new(index, entry);
        self.expire(&mut work);
        let result = self.execute(&mut work);
        if let Err(rejection) = &result
            && !crate::store::replies::is_undecided(&entry.command, &result)
        {
            note_refusal(&mut work, rejection);
        }
        self.decide_failover(&mut work);
        Decided { state: self, work: Some(work), outcome: Outcome { index, result } }
    }

    /// Selects endpoints for the services that the entry touched, and advances recovery runs.
    pub(crate) fn decide_failover(&mut self, work: &mut ApplyContext<'_>) {
        self.detect_drill_fault(work);
        self.settle_calls(work);
        self.take_fences(work);
        Self::touch_writers(work);
        self.evaluate_touched(work);
        if self.published.take_zone_marked() {
            self.touch_led_away(work.index);
            // Its own marks lead to no further zones.
            self.published.take_zone_marked();
        }
        self.advance_runs(work);
        #[cfg(debug_assertions)]
        holdfast_types::failpoint::FAILOVER.panic_if(|| work.has_failover());
    }

    /// Runs the stages after failover, and records the entry's events.
    ///
    /// Of these stages, only a running drill may change a DNS answer: see [`Decided::early_view`].
    pub(crate) fn conclude(
        &mut self,
        mut work: ApplyContext<'_>,
        result: Result<Reply, Rejection>,
    ) -> Applied {
        let (index, entry) = (work.index, work.entry);
        if self.data.monitoring_stopped == Some(index) {
            work.emit_as_group(
                None,
                Event::MonitoringChanged { running: false, reason: "it panicked".into() },
            );
        }
        self.monitor(|monitor| monitor.measure_objectives(&mut work));
        self.assess_health(&mut work);
        self.fire_for_regions(&mut work);
        if self.advance_drill(&mut work) {
            self.assess_health(&mut work);
        }
        self.monitor(|monitor| {
            monitor.update_incidents(&mut work);
            monitor.queue_alert_notifications(&mut work);
            monitor.queue_change_notifications(&mut work);
            monitor.queue_overdue_follow_ups(&mut work);
            if monitor.data.logic_version >= EARLY_WARNINGS {
                *monitor.data_mut().warned_at = monitor.data.at;
            }
        });
        let outcome = Outcome { index, result };
        self.remember(entry, &outcome);
        Applied {
            outcome,
            records: self.chain(work),
            opinions: core::mem::take(&mut self.opinions),
        }
    }

    /// Updates the readiness of plans, the health of regions, and then the alerts.
    fn assess_health(&mut self, work: &mut ApplyContext<'_>) {
        self.check_plans(work);
        self.update_region_health();
        if self.monitor(|monitor| monitor.evaluate_alerts(work)).is_none() {
            // Everything is evaluated again when monitoring resumes.
            self.unchecked = Unchecked::default();
        }
    }

    pub(crate) fn execute(&mut self, work: &mut ApplyContext<'_>) -> Result<Reply, Rejection> {
        self.authorize(work)?;
        match self.coverage(&work.entry.actor, &work.entry.command) {
            Some(covered) => self.execute_covered(work, covered),
            None => self.execute_authorized(work),
        }
    }

    /// Executes a command that is allowed and needs no further approval.
    pub(crate) fn execute_authorized(
        &mut self,
        work: &mut ApplyContext<'_>,
    ) -> Result<Reply, Rejection> {
        let entry = work.entry;
        let key = entry.command.declaration();
        let member = key.as_ref().and_then(|key| self.set_member(key));
        let overridden = self.ask_rules_of_declaration(&entry.command)?;
        let reply = self.perform(work, &entry.command)?;
        for (id, refusal) in overridden {
            work.emit(Some(id), crate::recovery::check_safety::overridden(refusal));
        }
        if let Some(key) = &key {
            self.settle_unchanged(work, key, &reply)?;
            if let Some(member) = member {
                self.track_drift(work, key, member, &reply);
            }
            self.outdate_approvals(work, key);
        }
        Ok(reply)
    }

    pub(crate) fn perform(
        &mut self,
        work: &mut ApplyContext<'_>,
        command: &Command,
    ) -> Result<Reply, Rejection> {
        self.check_ownership(command)?;
        match command {
            Command::ApplyZone { zone, if_revision } => {
                self.apply_zone(work, Cow::Borrowed(zone), *if_revision)
            }
            Command::PatchZone { patch, if_revision } => self.patch_zone(work, patch, *if_revision),
            Command::DeleteZone { name } => self.delete_zone(work, name),
            Command::Noted { note, change } => self.change_noted(work, note, change),
            Command::SettleChange { id, keep } => self.settle_change(work, *id, *keep),
            Command::DecideApproval { id, decision, comment } => {
                self.decide_approval(work, *id, *decision, comment)
            }
            Command::ReleaseResource { resource } => self.release_resource(work, resource),
            Command::SetSwitches { on, off, reason } => self.set_switches(work, on, off, reason),
            Command::CheckRight(_) | Command::RecordAcceptance => Ok(Reply::Done),
            Command::Attest(attestation) => Ok(Self::attest(work, attestation)),
            Command::ApplyResource { resource, if_revision } => {
                self.apply_resource(work, resource, *if_revision)
            }
            Command::DeleteResource { key, if_revision } => {
                self.delete_resource(work, key, *if_revision)
            }
            Command::ApplyTsigKey { name, key, replace } => {
                self.apply_tsig_key(work, name, key, *replace)
            }
            Command::RemoveTsigKey { name } => self.remove_tsig_key(work, name),
            Command::UpdateZone(update) => self.update_zone(work, update),
            Command::ChangeSigning { zone, change } => self.change_signing(work, zone, change),
            Command::RecordZoneCopy { term, zone, declared, fetched } => {
                self.record_zone_copy(work, *term, zone, *declared, fetched)
            }
            Command::RecordZoneSource { term, zone, declared, problem } => {
                self.record_zone_source(work, *term, zone, *declared, problem.as_deref())
            }
            Command::ApplyService { service, if_revision } => {
                self.apply_service(work, service, *if_revision)
            }
            Command::DeleteService { id, if_revision } => {
                self.delete_service(work, id, *if_revision)
            }
            Command::RegisterEndpoint { service, pool, endpoint } => {
                self.register_endpoint(work, service, pool, endpoint)
            }
            Command::DeregisterEndpoint { service, endpoint } => {
                self.deregister_endpoint(work, service, endpoint)
            }
            Command::RegisterLeased(request) => self.register_leased(work, request),
            Command::RenewLease { lease } => Ok(self.renew_lease(&work.entry.actor, lease)),
            Command::RecordObservations(report) => self.record_observations(work, report),
            Command::RecordHeartbeats { term, beats } => self.record_heartbeats(work, *term, beats),
            Command::AcknowledgeWithdrawals { agent, grants } => {
                Ok(self.acknowledge_withdrawals(work, *agent, grants))
            }
            Command::ExpireLeases { grants } => Ok(self.expire_leases(work, grants)),
            Command::ReleaseAuthorization { service, endpoint, epoch } => {
                self.release_authorization(work, service, *epoch, endpoint)
            }
            Command::RecordConvergence { term, service, convergence } => {
                self.record_convergence(work, *term, service, convergence)
            }
            Command::RecordDelivery(report) => self.record_delivery(report),
            Command::SilenceObserver { term, agent, boot } => {
                self.silence_observer(work, *term, *agent, *boot)
            }
            Command::SetOverride { service, order, reason, lasting, ticket } => {
                self.set_override(work, service, (order, false), &[], (reason, ticket), *lasting)
            }
            Command::Steer { service, request, reason, overriding } => {
                self.steer(work, service, request, reason, overriding)
            }
            Command::ClearOverride { id, reason } => self.clear_override(work, *id, reason),
            Command::Pause { reason, lasting } => self.pause(work, None, reason, "", *lasting),
            Command::SetPause { part, reason, ticket, lasting } => {
                self.pause(work, part.as_ref(), reason, ticket, *lasting)
            }
            Command::EndPause { part, reason } => self.resume_part(work, part, reason),
            Command::Resume { reason } => self.resume(work, reason),
            Command::AdmitAgent { id, name, region, observer } => {
                self.admit_agent(work, *id, name, region, *observer)
            }
            Command::RemoveAgent { id } => self.remove_agent(work, *id),
            Command::RequestMembership(change) => self.request_membership(work, change),
            Command::BeginTerm { term, leader } => self.begin_term(work, *term, *leader),
            Command::ChangeSettings(settings) => self.change_settings(work, settings),
            Command::AdvanceTime => {
                self.continue_sweep(work);
                Ok(Reply::Done)
            }
            Command::ReplaySpool(replay) => self.replay_spool(work, replay),
            Command::KeepWatch => self.monitor_command(|monitor| Ok(monitor.keep_watch())),
            Command::ResumeMonitoring { reason } => self.resume_monitoring(work, reason),
            Command::StartRun(request) => {
                let by = work.entry.actor.clone();
                let id = self.start_run(work, request, by, None)?;
                Ok(Reply::Stored { revision: id.0, changed: true })
            }
            Command::ChangeRun { id, change, reason, override_rules } => {
                self.order_run(work, *id, *change, reason, override_rules)
            }
            Command::ReportHeadroom { service, pool, percent } => {
                self.report_headroom(work, service, pool, *percent)
            }
            Command::ReportBackup { agent, report } => self.report_backup(work, *agent, report),
            Command::RecordSeen { run, seen } => Ok(self.record_seen(*run, seen)),
            Command::ChangeCall { agent, id, change } => {
                self.change_call(work, *agent, *id, change)
            }
            Command::ChangeGuardCall { service, endpoint, id, change } => {
                self.change_guard_call(work, service, endpoint, *id, change)
            }
            Command::TestHook(test) => self.test_hook(work, test),
            Command::RaiseLogicVersion { version } => self.raise_logic_version(work, *version),
            Command::AcknowledgeAlert { key, comment, withdraw } => {
                self.monitor_command(|monitor| {
                    monitor.acknowledge_alert(work, key, comment, *withdraw)
                })
            }
            Command::RecordAddresses { agent, lookups } => {
                Ok(self.record_addresses(work, *agent, lookups))
            }
            Command::DeclareRoles { agent, roles } => self.declare_roles(work, *agent, *roles),
            Command::DeclareDnsAddresses { agent, addresses } => {
                self.declare_dns_addresses(work, *agent, addresses)
            }
            Command::ReportConditions { agent, reported } => self.take_conditions(*agent, reported),
            Command::ChangeOutbox { to, change } => {
                self.monitor_command(|monitor| monitor.change_outbox(work, to, change))
            }
            Command::RecordPlan { term, key, plan } => self.record_plan(work, *term, key, plan),
            Command::ChangeRetention { change, reason } => {
                self.change_retention(work, change, reason)
            }
            Command::ReportRetention(report) => self.report_retention(work, report),
            Command::ChangeCredentials(change) => self.change_credentials(work, change),
            Command::ChangeDrill(change) => self.change_drill(work, change),
            Command::ChangeSealing(change) => self.change_sealing(work, change),
            Command::ChangeAccess(change) => self.change_access(work, change),
            Command::ChangeRegion(change) => self.change_region(work, change),
            Command::MoveZone(step) => self.move_zone(work, step),
            Command::Inherit(heritage) => self.inherit(work, heritage),
            Command::RecordDrillSight { run, sight } => self.record_drill_sight(*run, sight),
            Command::OpenIncident(new) => {
                self.monitor_command(|monitor| monitor.open_incident(work, new))
            }
            Command::ChangeIncident { id, change } => {
                self.monitor_command(|monitor| monitor.change_incident(work, *id, change))
            }
            Command::ReportChange(report) => {
                self.monitor_command(|monitor| monitor.report_change(work, report))
            }
            Command::ReportAlerts { alerts } => {
                self.monitor_command(|monitor| monitor.report_alerts(work, alerts))
            }
            Command::RecordEvents { slo, term, slices } => {
                self.monitor_command(|monitor| monitor.record_events(work, slo, *term, slices))
            }
            Command::RecoverGroup { generation, survivor, left_out, reason } => {
                self.recover_group(work, *generation, (*survivor, left_out), reason)
            }
        }
    }

    /// Carries out everything that is due.
    pub(crate) fn expire(&mut self, work: &mut ApplyContext<'_>) {
        let at = self.data.at;
        self.notice_standstill();
        self.expire_orders(work, at);
        self.expire_resources(work, at);
        self.expire_lockdown(work);
        self.expire_approvals(work);
        self.expire_credentials(work);
        self.turn_windows(work);
        self.take_back_overdue(work);
        self.emit_ready_keys(work);
        self.start_due_drills(work);
        self.forget_schedules();
        self.complete_zones(work);
        self.expire_registration_leases(work);
        self.remove_abandoned(work);
        for id in self.due_services() {
            work.touch(id, Touch::Observed);
        }
    }

    /// Adds the events of an entry to the audit chain.
    pub(crate) fn chain(&mut self, work: ApplyContext<'_>) -> Vec<Record> {
        let mut records = Vec::with_capacity(work.happenings.len());
        for (by, happening) in work.happenings {
            let sender = by == By::Sender;
            let actor = match &happening.event {
                Event::Spooled { event, .. } => event.actor.clone(),
                _ if sender => work.entry.actor.clone(),
                _ => Actor::system(),
            };
            let content = Content {
                index: work.index,
                at: self.data.at,
                actor,
                request_id: work.entry.request_id.filter(|_| sender),
                service: happening.service,
                event: happening.event,
            };
            if let Some(record) =
                Record::if_known(&self.data.audit, content, self.data.logic_version)
            {
                *self.data.unindexed().audit = record.head();
                records.push(record);
            }
        }
        records
    }
}

/// Records the refusal of a person's or program's command.
///
/// Superseded reports of the cluster itself are not recorded, nor are updates whose prerequisites
/// fail.
fn note_refusal(work: &mut ApplyContext<'_>, rejection: &Rejection) {
    if matches!(rejection, Rejection::Update(refusal) if refusal.code.is_unmet()) {
        return;
    }
    if matches!(work.entry.actor.kind, ActorKind::Person | ActorKind::Workload) {
        let event = Event::CommandRefused {
            command: work.entry.command.label().into(),
            reason: rejection.reason().into(),
            message: alloc::format!("{rejection}"),
        };
        work.emit(None, event);
    }
}
