//! Makes the first state of a restored group from a backup.
//!
//! ```text
//! backup ─▶ members of the empty group, no observers ─▶ record ─▶ stop what was under way ─▶ time catches up ─▶ decide
//! ```
//!
//! No log has this step. Each member takes it by itself, and stores the result as a snapshot. Like
//! `apply`, it is total and depends on its arguments alone.
//!
//! The lost group may have gone on with whatever was under way. So nothing of that goes on by itself:
//!
//! | in the backup | after the restore |
//! |---|---|
//! | opinions | none; verdicts stay, and move nothing until observers confirm them |
//! | runs, calls of hooks, a drill | ended, and nothing is undone |
//! | notifications that wait | held, until a person has them tried again |
//! | delivered alerts that nobody acknowledged | sent again, because the lost group may have resolved them |
//! | writers of exclusive services | none, until a person releases the former one |
//! | waits of a key rollover | begin again |
//! | tokens for joining | void |

#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{Alert, AlertKey};
use holdfast_ops::resource::ResourceKind;
use holdfast_types::id::{AgentId, CallId, Epoch, GroupId, RunId, ServiceId};
use holdfast_types::logic_version::{OUTAGE_PAGES, THIRD_REGION_DEFAULTS};
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;

use crate::audit::chain::Record;
use crate::backup::restoration::{RestoreOrder, skipped_serials};
use crate::cluster::membership::{Former, Membership};
use crate::log::command::{Command, Entry, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::hook_call::CallOwner;
use crate::recovery::run::RunChange;
use crate::{Snapshot, State, View};

/// Reason that everything gets which a restore stops.
const RESTORED: &str = "the cluster was restored from a backup";
/// Names of the bindings that every new group has.
const FIRST_BINDINGS: [&str; 2] = ["people", "programs"];

impl Snapshot {
    /// Returns the name of the group: `global`, or the region of its members.
    pub fn group_name(&self) -> &str {
        if !self.group.is_regional() {
            return crate::regions::registry::GLOBAL_NAME;
        }
        self.membership.members.values().next().map_or("unknown", |member| member.region.as_str())
    }

    /// Gives a region's backup the id that the region's group has now.
    ///
    /// The ids of other regions may have changed too, so their zones are left to the global group.
    #[must_use]
    pub fn renumbered(mut self, group: GroupId) -> Self {
        let former = core::mem::replace(&mut self.group, group);
        if former == group {
            return self;
        }
        let ownership = Arc::make_mut(&mut self.ownership);
        let owners = Arc::make_mut(&mut ownership.owners);
        owners.retain(|_, owner| owner.group == former || !owner.group.is_regional());
        for owner in owners.values_mut().filter(|owner| owner.group == former) {
            owner.group = group;
        }
        ownership.releases.values_mut().for_each(|release| release.proof.from = group);
        self
    }

    /// Says what is declared, such as `zones: 1, services: 20`; `None` for a group that is as new.
    pub fn declared_summary(&self) -> Option<String> {
        let others = self.resources.keys().filter(|key| {
            key.kind != ResourceKind::Binding || !FIRST_BINDINGS.contains(&key.name.as_str())
        });
        let inherited = self.inheritance.as_deref().map(|had| &had.keys);
        let others = others.filter(|key| inherited.is_none_or(|all| !all.contains(*key)));
        let counts = [
            ("zones", self.zones.len()),
            ("services", self.services.len()),
            ("TSIG keys", self.tsig_keys.len()),
            ("other declarations", others.count()),
        ];
        let some = counts.iter().filter(|(_, count)| *count > 0);
        let some: Vec<String> = some.map(|(what, count)| format!("{what}: {count}")).collect();
        (!some.is_empty()).then(|| some.join(", "))
    }
}

impl View {
    /// Returns the start of the pause that a restore has set, while that pause is in force.
    ///
    /// Released agents mark such a pause only by its stored reason.
    pub fn restore_pause_start(&self) -> Option<Timestamp> {
        self.pause.as_ref().filter(|pause| pause.reason == RESTORED).map(|pause| pause.set_at)
    }
}

impl State {
    /// Continues a backup with the members of an empty group. Returns the new audit records too.
    pub fn from_backup(
        mut backup: Snapshot,
        members: &Membership,
        order: &RestoreOrder,
    ) -> (Self, Vec<Record>) {
        let index = order.index.max(backup.index.saturating_add(1));
        let at = order.at.max(backup.at);
        skip_serials(&mut backup, index, at);
        let had_three =
            backup.membership.had_three_regions || backup.membership.regions().len() >= 3;
        backup.membership = succeed(&backup.membership, members, at);
        backup.membership.had_three_regions |=
            had_three && order.logic_version >= THIRD_REGION_DEFAULTS;
        forget_observers(&mut backup, index);
        (backup.generation, backup.index, backup.at) = (order.backup.generation, index, at);
        (backup.term, backup.warm_up_until) = (None, at + backup.settings.warm_up);
        Arc::make_mut(&mut backup.outbox).hold_back(RESTORED);
        backup.audit_base = Some(order.audit_after).filter(|after| after.length > 0);
        // A token may have been used since.
        let credentials = Arc::make_mut(&mut backup.credentials);
        credentials.tokens.clear();
        credentials.reusable = None;
        let mut state = Self::restore(backup);

        // For objectives and hooks, a restore is the start of a group that was off.
        let command = Command::BeginTerm { term: 0, leader: AgentId(0) };
        let entry =
            Entry { at, request_id: None, actor: order.actor.clone(), command, digest: None };
        let mut work = ApplyContext::new(index, &entry);
        work.emit(None, Event::GroupRestored(order.backup.clone()));
        // It is refused only if the backup has these rules already.
        let _in_force = state.raise_logic_version(&mut work, order.logic_version);
        state.repeat_delivered_alerts();
        state.restart_key_waits();
        state.drop_drills(&mut work, RESTORED);
        state.stop_effects(&mut work);
        state.expire(&mut work);
        state.doubt_writers(&mut work);
        state.forget_writers(&mut work);
        if let Some(lasting) = order.pause
            && state.data.pause.as_ref().is_none_or(|pause| pause.expires_at < at + lasting)
        {
            // The API has checked the duration.
            let _valid = state.pause(&mut work, None, RESTORED, "", lasting);
        }
        for id in state.data.services.keys() {
            work.touch(id, Touch::Observed);
        }
        state.decide_failover(&mut work);
        let records = state.conclude(work, Ok(Reply::Done)).records;
        state.schedule_monitoring();
        (state, records)
    }

    /// Sends open alerts again under their keys, as a withdrawn acknowledgement does.
    fn repeat_delivered_alerts(&mut self) {
        if self.data.logic_version < OUTAGE_PAGES {
            return;
        }
        let notices = self.data.groups.iter().flat_map(|(_, group)| group.told.values());
        let delivered = notices.filter(|last| last.reached).flat_map(|last| last.firing.keys());
        for key in delivered.cloned().collect::<Vec<AlertKey>>() {
            let Some(alert) = self.data.alerts.get(&key) else { continue };
            if alert.is_firing() && alert.acknowledged.is_none() {
                let alert = Alert { withdrawn_at: Some(self.data.at), ..Alert::clone(alert) };
                self.put_alert(&key, alert);
            }
        }
    }

    /// Aborts every run, and cancels every call of a hook that may have an effect.
    fn stop_effects(&mut self, work: &mut ApplyContext<'_>) {
        let runs: Vec<RunId> = self.data.runs.keys().copied().collect();
        for id in runs {
            // It is refused only if the run has ended.
            let _ended = self.change_run(work, id, RunChange::Abort, RESTORED);
        }
        // A check of readiness only asks, and would wait for the answers of cancelled calls.
        let calls = self.data.calls.open.values();
        let calls = calls.filter(|call| !matches!(call.owner, CallOwner::Readiness(_)));
        let calls: Vec<CallId> = calls.map(|call| call.id).collect();
        calls.into_iter().for_each(|id| self.cancel_call(work, id));
    }

    /// Starts the waits of key rollovers again: nobody knows what caches got meanwhile.
    fn restart_key_waits(&mut self) {
        let signed = self.data.zones.iter().filter(|(_, zone)| !zone.signing.keys.is_empty());
        for apex in signed.map(|(apex, _)| apex.clone()).collect::<Vec<DnsName>>() {
            let until = self.unsigned_until(&apex);
            self.change_zone(&apex, |zone| {
                let signing = &mut zone.signing;
                if !signing.ready {
                    signing.cached_until = signing.cached_until.max(until);
                }
                signing.parent.iter_mut().for_each(|parent| parent.seen_at = None);
            });
        }
    }
}

/// Gives each zone a serial that the lost group has not reached, whatever the log index skips.
fn skip_serials(backup: &mut Snapshot, index: u64, at: Timestamp) {
    let skipped = skipped_serials(at.since(backup.at));
    // A released zone keeps the serial of its parcel.
    let zones = backup.zones.values_mut();
    for zone in zones.filter(|zone| backup.ownership.release_of(&zone.zone.name).is_none()) {
        zone.touched = backup.index;
        let wanted = zone.serial().wrapping_add(skipped);
        (zone.touched, zone.serial_lead) = (index, 0);
        zone.serial_lead = wanted.wrapping_sub(zone.serial());
    }
    backup.deleted_serials.values_mut().for_each(|serial| *serial = serial.wrapping_add(skipped));
}

/// Removes the lost agents with their opinions, and gives each answer the epoch of the restore.
fn forget_observers(backup: &mut Snapshot, index: u64) {
    backup.agents.clear();
    backup.failing_providers = Arc::default();
    Arc::make_mut(&mut backup.sealing).held.clear();
    // The global group may be another one by now, whose log is shorter.
    if let Some(had) = backup.inheritance.as_mut().map(Arc::make_mut) {
        (had.generation, had.index, had.sum) = (0, 0, holdfast_types::hash::Hash([0; 32]));
    }
    for id in backup.services.keys().cloned().collect::<Vec<ServiceId>>() {
        let Some(service) = backup.services.get_mut(&id).map(Arc::make_mut) else { continue };
        service.epoch = Epoch(index.saturating_add(backup.ownership.lead));
        // The providers may have accepted other answers since the backup.
        service.deliveries.clear();
        let checks = service.endpoints.values_mut().flat_map(|one| one.checks.values_mut());
        checks.for_each(|check| check.opinions.clear());
    }
}

/// Returns the membership of the empty group, which remembers the lost members as former ones.
///
/// A new member may have the number of a lost one. That number is in use again, and the lost
/// member is remembered only if it had another address.
fn succeed(lost: &Membership, new: &Membership, at: Timestamp) -> Membership {
    let mut next = Membership { requested: None, ..new.clone() };
    next.retired = lost.retired.iter().chain(lost.members.keys()).copied().collect();
    next.retired.retain(|id| !new.members.contains_key(id));
    let lowest = new.members.keys().next().map_or(0, |id| id.0);
    next.retired_through = lost.retired_through.min(lowest.saturating_sub(1));
    next.former = lost.former.clone();
    next.former.retain(|id, _| !new.members.contains_key(id));
    for (id, member) in &lost.members {
        let (name, peer_address) = (member.name.clone(), member.peer_address.clone());
        if new.members.get(id).is_none_or(|new| new.peer_address != peer_address) {
            next.former.insert(*id, Former { name, peer_address, since: at });
        }
    }
    while next.former.len() > Membership::FORMER {
        next.former.pop_first();
    }
    next
}
