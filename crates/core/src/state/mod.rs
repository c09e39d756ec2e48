//! The replicated state, which changes only through `apply`.
//!
//! ```text
//! apply(index, entry):  replayed? ─▶ what fell due ─▶ one command ─▶ decide for what it touched ─▶ alerts ─▶ audit records
//! ```
//!
//! `apply` is total: it returns an outcome for every entry, and a bad command leaves nothing but a
//! replicated rejection. Decisions are made here, in the log's order. So every replica makes the
//! same ones, a new leader has all evidence at once, and a replay of the log explains any of them.
//!
//! The data is a [`Snapshot`]. An index of it and the last publication are kept beside it; both
//! follow from the data.

mod access;
mod alerts;
mod announcing;
mod apply;
mod arming;
mod authorizations;
mod backups;
mod ballots;
mod breakglass;
mod calls;
mod causes;
mod change_notices;
mod conditions;
mod credentials;
mod drills;
mod endpoint_roles;
mod evaluate;
mod follow_ups;
mod freezes;
mod guidance;
mod incident_causes;
mod incidents;
mod index;
mod journeys;
mod judge;
mod keys;
mod lockdown;
mod notices;
mod objectives;
mod offline;
mod opinions;
mod outages;
mod ownership;
mod preview;
mod provisional;
mod publish;
mod quotas;
mod readiness;
mod receivers;
mod regions;
mod removals;
mod replies;
mod reroutes;
mod restoration;
mod revisions;
mod runs;
mod safety;
mod silence_ends;
mod snapshot;
mod sum;
#[cfg(test)]
mod testing;
mod ttl;
mod undelivered;
mod unjudged;
mod windows;
mod writers;
mod zone_changes;

pub use apply::Declared;
pub use conditions::{Condition, Conditions, conditions};
pub use opinions::{
    ObserverPanel, OpinionChange, OpinionHistory, OpinionKey, OpinionLog, OpinionStep,
};
pub use preview::AnswerChange;
pub use publish::dead_aliases;
pub use replies::StoredReply;
pub use safety::{check_order_rules, check_placement, rule_against_move};
pub use snapshot::{
    AgentState, CheckState, EndpointState, OpinionState, ServiceState, Snapshot, ZoneState,
};
pub use sum::Sum;

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::audit::{Content, Hash, Head, Record};
use crate::call::EndedCall;
use crate::command::{Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply};
use crate::event::{Event, Happening};
use crate::id::{GroupId, ServiceId};
use crate::stored;
use crate::time::Timestamp;
use crate::view::View;
use alerts::{Unchecked, WARNS_EARLY};
pub(crate) use evaluate::MOVES_CHANGE_POOLS;
use index::{Guarded, Index, Owner, indexed, zone_records};
pub(crate) use judge::HEARD_DECIDE;
pub(crate) use outages::outage_of;
use publish::Published;
pub(crate) use publish::SetBuilder;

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

/// The next time at which the state has something due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deadline {
    /// Time of the deadline.
    pub at: Timestamp,
    /// Reason for the deadline.
    pub reason: &'static str,
}

/// The replicated state of one group.
#[derive(Debug, Clone)]
pub struct State {
    data: Guarded<Snapshot>,
    index: Guarded<Index>,
    published: Published,
    /// Empty between two entries.
    unchecked: Unchecked,
    /// Likewise.
    opinions: Vec<OpinionChange>,
}

/// The entry in progress, with its results so far.
struct Work<'a> {
    index: u64,
    entry: &'a Entry,
    happenings: Vec<(By, Happening)>,
    touched: BTreeMap<ServiceId, Touch>,
    /// Calls of hooks that ended, until their owners take them.
    calls: Vec<EndedCall>,
}

/// Actor to which an event is attributed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum By {
    /// The sender of the entry.
    Sender,
    /// The group itself.
    Group,
}

/// Reason for which a service is evaluated again; the strongest one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Touch {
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

impl<'a> Work<'a> {
    fn new(index: u64, entry: &'a Entry) -> Self {
        Self { index, entry, happenings: Vec::new(), touched: BTreeMap::new(), calls: Vec::new() }
    }

    fn say(&mut self, service: Option<&ServiceId>, event: Event) {
        self.happenings.push((By::Sender, Happening { service: service.cloned(), event }));
    }

    fn say_of_itself(&mut self, service: Option<&ServiceId>, event: Event) {
        self.happenings.push((By::Group, Happening { service: service.cloned(), event }));
    }

    fn touch(&mut self, service: &ServiceId, touch: Touch) {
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
        Self { data, index, published, unchecked: Unchecked::default(), opinions: Vec::new() }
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

    /// Returns the next deadline, at which the leader proposes `AdvanceTime`.
    pub fn next_deadline(&self) -> Option<Deadline> {
        let service = self.index.due.iter().find(|(_, id)| !self.is_frozen(id));
        let service =
            service.map(|(at, _)| Deadline { at: *at, reason: "a held move or a TTL is due" });
        let order = self.index.orders.first();
        let order = order.map(|(at, _)| Deadline { at, reason: "an override expires" });
        let key = self.index.key_dues.iter().find(|(_, apex)| !self.is_frozen_name(apex));
        let key = key.map(|(at, _)| Deadline { at: *at, reason: "every cache knows a zone's key" });
        let pauses = self.data.pause.iter().chain(self.data.pauses.values());
        let pause = pauses.map(|p| Deadline { at: p.expires_at, reason: "the pause expires" });
        let end = self.index.ends.first();
        let end = end.map(|(at, _)| Deadline { at: *at, reason: "a declaration ends" });
        let call = self.index.call_dues.first();
        let call = call.map(|(at, _)| Deadline { at: *at, reason: "a call of a hook is due" });
        let end = end.into_iter().chain(call);
        let lockdown = self.data.elevations.lockdown.as_ref().map(|one| one.expires_at);
        let end = end.chain(lockdown.map(|at| Deadline { at, reason: "the lockdown ends" }));
        let token = self.data.credentials.due;
        let end = end.chain(token.map(|at| Deadline { at, reason: "a token or revocation ends" }));
        let pending = self.first_pending();
        let pending = pending.map(|at| Deadline { at, reason: "nobody has confirmed a change" });
        let warning = self.next_warning();
        let warning = warning.map(|at| Deadline { at, reason: "an order is near its end" });
        let reminder = self.next_reminder();
        let reminder = reminder.map(|at| Deadline { at, reason: "people are reminded of a pause" });
        let notice = self.index.groups.dues().next();
        let notice =
            notice.map(|(at, _)| Deadline { at: *at, reason: "people are told of an alert" });
        let window = self.index.windows.next_turn();
        let window = window.map(|at| Deadline { at, reason: "a maintenance window turns" });
        let outside = self.index.alerts.first_expiring();
        let outside =
            outside.map(|(at, _)| Deadline { at: *at, reason: "nobody repeats an alert" });
        let failure = self.data.outbox.next_confirmation();
        let failure = failure.map(|at| Deadline { at, reason: "a receiver accepts nothing" });
        let late = self.next_missed_deadline();
        let late = late.map(|at| Deadline { at, reason: "an incident misses a deadline" });
        let silence = self.next_silence_warning();
        let silence = silence.map(|at| Deadline { at, reason: "a silence is near its end" });
        let overdue = self.next_overdue();
        let overdue = overdue.map(|at| Deadline { at, reason: "a follow-up is overdue" });
        let drill = self.next_drill_turn().map(|at| Deadline { at, reason: "a drill goes on" });
        let late = late.into_iter().chain(overdue).chain(drill);
        let backup = self.data.backups.overdue_at().filter(|at| *at > self.data.at);
        let late = late.chain(backup.map(|at| Deadline { at, reason: "a backup is overdue" }));
        let used = breakglass::next_end(&self.data);
        let used = used.map(|at| Deadline { at, reason: "the use of a role was long ago" });
        let orders = order.into_iter().chain(pause).chain(pending).chain(warning).chain(silence);
        let burn = self.index.objectives.next_due();
        let burn = burn.map(|at| Deadline { at, reason: "an objective is judged again" });
        let run = self.next_run_due().into_iter().chain(self.next_trigger());
        let orders = orders.chain(run.map(|at| Deadline { at, reason: "a run goes on" }));
        let check = self.data.readiness.due.map(|at| Deadline { at, reason: "plans are checked" });
        let lost = self.data.writers.incomplete.values();
        let lost = lost.map(|at| Deadline { at: *at, reason: "a lost zone counts as complete" });
        let orders = orders.chain(check).chain(lost);
        let orders = orders.chain(used).chain(reminder).chain(burn);
        let orders = orders.chain(notice).chain(window).chain(outside).chain(failure).chain(late);
        service.into_iter().chain(orders).chain(key).chain(end).min_by_key(|deadline| deadline.at)
    }

    /// Publishes the state as a view, which shares all unchanged parts with the one before.
    pub fn view(&mut self) -> Arc<View> {
        let Index { names, records, rights, .. } = &*self.index;
        self.published.refresh(&self.data, (names, records), rights)
    }

    /// Applies the entry at `index`; a bad command gives a replicated rejection.
    ///
    /// Time never goes back, and an entry at or before the last applied index changes nothing. A
    /// repeated request gets its first result.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> Applied {
        if index <= self.data.index {
            let text =
                alloc::format!("entry {index} is past, entry {} is applied", self.data.index);
            let outcome = Outcome { index, result: Err(Rejection::Superseded(text)) };
            return Applied { outcome, records: Vec::new(), opinions: Vec::new() };
        }
        let data = self.data.unindexed();
        *data.index = index;
        *data.at = entry.at.max(*data.at);
        self.forget_replies();
        if let Some(outcome) = self.replay(entry) {
            return Applied { outcome, records: Vec::new(), opinions: Vec::new() };
        }
        let mut work = Work::new(index, entry);
        self.expire(&mut work);
        let result = self.execute(&mut work);
        if let Err(rejection) = &result
            && !replies::is_undecided(&entry.command, &result)
        {
            note_refusal(&mut work, rejection);
        }
        self.conclude(work, result)
    }

    /// Decides all that follows from the command of an entry, and records its events.
    fn conclude(&mut self, mut work: Work<'_>, result: Result<Reply, Rejection>) -> Applied {
        let (index, entry) = (work.index, work.entry);
        self.settle_calls(&mut work);
        self.take_fences(&mut work);
        Self::touch_writers(&mut work);
        self.evaluate_touched(&mut work);
        if self.published.take_zone_marked() {
            self.touch_led_away(index);
            // Its own marks lead to no further zones.
            self.published.take_zone_marked();
        }
        self.advance_runs(&mut work);
        self.measure_objectives(&mut work);
        self.check_plans(&mut work);
        self.compare_alerts(&mut work);
        self.fire_for_regions(&mut work);
        if self.advance_drill(&mut work) {
            self.check_plans(&mut work);
            self.compare_alerts(&mut work);
        }
        self.gather_incidents(&mut work);
        self.tell_people(&mut work);
        self.tell_changes(&mut work);
        self.tell_overdue(&mut work);
        if self.data.logic_version >= WARNS_EARLY {
            *self.data.unindexed().warned_at = self.data.at;
        }
        let outcome = Outcome { index, result };
        self.remember(entry, &outcome);
        Applied {
            outcome,
            records: self.chain(work),
            opinions: core::mem::take(&mut self.opinions),
        }
    }

    fn execute(&mut self, work: &mut Work<'_>) -> Result<Reply, Rejection> {
        self.authorize(work)?;
        let entry = work.entry;
        let overridden = self.ask_rules_of_declaration(&entry.command)?;
        let reply = self.perform(work, &entry.command)?;
        for (id, refusal) in overridden {
            work.say(Some(id), safety::overridden(refusal));
        }
        self.settle_unchanged(work, &reply);
        Ok(reply)
    }

    #[expect(
        clippy::too_many_lines,
        reason = "one alternative each: the compiler finds a missing one"
    )]
    fn perform(&mut self, work: &mut Work<'_>, command: &Command) -> Result<Reply, Rejection> {
        self.check_ownership(command)?;
        match command {
            Command::ApplyZone { zone, if_revision } => {
                self.apply_zone(work, Cow::Borrowed(zone), *if_revision)
            }
            Command::PatchZone { patch, if_revision } => self.patch_zone(work, patch, *if_revision),
            Command::DeleteZone { name } => self.delete_zone(work, name),
            Command::Noted { note, change } => self.change_noted(work, note, change),
            Command::SettleChange { id, keep } => self.settle_change(work, *id, *keep),
            Command::CheckRight(_) => Ok(Reply::Done),
            Command::Attest(attestation) => Ok(Self::attest(work, attestation)),
            Command::ApplyResource { resource, if_revision } => {
                self.apply_resource(work, resource, *if_revision)
            }
            Command::DeleteResource { key, if_revision } => {
                self.delete_resource(work, key, *if_revision)
            }
            Command::ApplyTsigKey { name, key, replace } => {
                self.apply_tsig_key(work, (name, key), *replace)
            }
            Command::RemoveTsigKey { name } => self.remove_tsig_key(work, name),
            Command::UpdateZone(update) => self.update_zone(work, update),
            Command::ChangeSigning { zone, change } => self.change_signing(work, zone, change),
            Command::RecordZoneCopy { term, zone, declared, fetched } => {
                self.record_zone_copy(work, *term, (zone, *declared), fetched)
            }
            Command::RecordZoneSource { term, zone, declared, problem } => {
                self.record_zone_source(work, *term, (zone, *declared), problem.as_deref())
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
            Command::RecordObservations(report) => self.record_observations(work, report),
            Command::RecordHeartbeats { term, beats } => self.record_heartbeats(work, *term, beats),
            Command::AcknowledgeWithdrawals { agent, grants } => {
                Ok(self.acknowledge_withdrawals(work, *agent, grants))
            }
            Command::ExpireLeases { grants } => Ok(self.expire_leases(work, grants)),
            Command::ReleaseAuthorization { service, endpoint, epoch } => {
                self.release_authorization(work, (service, *epoch), endpoint)
            }
            Command::RecordConvergence { term, service, convergence } => {
                self.record_convergence(work, *term, (service, convergence))
            }
            Command::SilenceObserver { term, agent, boot } => {
                self.silence_observer(work, *term, *agent, *boot)
            }
            Command::SetOverride { service, order, reason, lasting, ticket } => {
                self.set_override(work, (service, order, &[]), (reason, ticket), *lasting)
            }
            Command::Steer { service, request, reason, overriding } => {
                self.steer(work, (service, request), reason, overriding)
            }
            Command::ClearOverride { id, reason } => self.clear_override(work, *id, reason),
            Command::Pause { reason, lasting } => self.pause(work, None, (reason, ""), *lasting),
            Command::SetPause { part, reason, ticket, lasting } => {
                self.pause(work, part.as_ref(), (reason, ticket), *lasting)
            }
            Command::EndPause { part, reason } => self.resume_part(work, part, reason),
            Command::Resume { reason } => self.resume(work, reason),
            Command::AdmitAgent { id, name, region, observer } => {
                self.admit_agent(work, *id, (name, region), *observer)
            }
            Command::RemoveAgent { id } => self.remove_agent(work, *id),
            Command::RequestMembership(change) => self.request_membership(work, change),
            Command::BeginTerm { term, leader } => self.begin_term(work, *term, *leader),
            Command::ChangeSettings(settings) => self.change_settings(work, settings),
            Command::AdvanceTime => Ok(Reply::Done),
            Command::ReplaySpool(replay) => self.replay_spool(work, replay),
            Command::KeepWatch => Ok(self.keep_watch()),
            Command::StartRun(request) => {
                let by = work.entry.actor.clone();
                let id = self.start_run(work, request, by, None)?;
                Ok(Reply::Stored { revision: id.0, changed: true })
            }
            Command::ChangeRun { id, change, reason, override_rules } => {
                self.order_run(work, (*id, *change), reason, override_rules)
            }
            Command::ReportHeadroom { service, pool, percent } => {
                self.report_headroom((service, pool), *percent)
            }
            Command::ReportBackup { agent, report } => self.report_backup(work, *agent, report),
            Command::RecordSeen { run, seen } => Ok(self.record_seen(*run, seen)),
            Command::ChangeCall { agent, id, change } => {
                self.change_call(work, (*agent, *id), change)
            }
            Command::TestHook(test) => self.test_hook(work, test),
            Command::RaiseLogicVersion { version } => self.raise_logic_version(work, *version),
            Command::AcknowledgeAlert { key, comment, withdraw } => {
                self.acknowledge_alert(work, key, (comment, *withdraw))
            }
            Command::RecordAddresses { agent, lookups } => {
                Ok(self.record_addresses(work, *agent, lookups))
            }
            Command::DeclareRoles { agent, roles } => self.declare_roles(work, *agent, *roles),
            Command::ReportConditions { agent, reported } => self.take_conditions(*agent, reported),
            Command::ChangeOutbox { to, change } => self.change_outbox(work, to, change),
            Command::RecordPlan { term, key, plan } => self.record_plan(work, *term, (key, plan)),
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
            Command::OpenIncident(new) => self.open_incident(work, new),
            Command::ChangeIncident { id, change } => self.change_incident(work, *id, change),
            Command::ReportChange(report) => self.report_change(work, report),
            Command::ReportAlerts { alerts } => self.report_alerts(work, alerts),
            Command::RecordEvents { slo, term, slices } => {
                self.record_events(work, slo, *term, slices)
            }
            Command::RecoverGroup { generation, survivor, left_out, reason } => {
                self.recover_group(work, *generation, (*survivor, left_out), reason)
            }
        }
    }

    /// Carries out everything that is due.
    fn expire(&mut self, work: &mut Work<'_>) {
        let at = self.data.at;
        self.notice_standstill();
        self.expire_orders(work, at);
        self.expire_resources(work, at);
        self.expire_lockdown(work);
        self.expire_credentials(work);
        self.turn_windows(work);
        self.take_back_overdue(work);
        self.tell_ready_keys(work);
        self.start_due_drills(work);
        self.forget_schedules();
        self.complete_zones(work);
        for (_, id) in self.index.due.iter().take_while(|(due, _)| *due <= at) {
            work.touch(id, Touch::Observed);
        }
    }

    /// Adds the events of an entry to the audit chain.
    fn chain(&mut self, work: Work<'_>) -> Vec<Record> {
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
fn note_refusal(work: &mut Work<'_>, rejection: &Rejection) {
    if matches!(rejection, Rejection::Update(refusal) if refusal.code.is_unmet()) {
        return;
    }
    if matches!(work.entry.actor.kind, ActorKind::Person | ActorKind::Workload) {
        let event = Event::CommandRefused {
            command: work.entry.command.label().into(),
            reason: rejection.reason().into(),
            message: alloc::format!("{rejection}"),
        };
        work.say(None, event);
    }
}
