//! What becomes of writers when a zone changes its group, or a group loses its data.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::writer::{WriterHistory, WriterState};
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::DURABLE_WRITERS;
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;

use super::{Promoter, WriterReconciler};
use crate::State;
use crate::log::command::Rejection;
use crate::pipeline::ApplyContext;

/// Time after a loss in which a new exclusive service may be one that the lost group had.
const DOUBTED_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Time for applying the services of a lost zone again, in which no name gets NXDOMAIN.
const INCOMPLETE_FOR: Duration = Duration::from_secs(900);
/// Time from which the serial of a lost zone counts seconds: 1 January 2020.
const SERIALS_FROM: Timestamp = Timestamp(1_577_836_800_000);

impl State {
    /// Returns the time at which the zone of a name was last declared after a loss.
    pub(super) fn lost_at(&self, name: &DnsName) -> Option<Timestamp> {
        let lost = self.data.writers.lost.iter().filter(|(apex, _)| name.is_within(apex));
        lost.map(|(_, at)| *at).max()
    }

    /// Returns `true` if a lost group may have had a later writer of a name than this one knows.
    pub(super) fn may_have_lost_writer(&self, name: &DnsName, known_at: Option<Timestamp>) -> bool {
        let loss = self.lost_at(name).max(self.data.writers.restored_at);
        loss.is_some_and(|loss| known_at.map_or(self.data.at < loss + DOUBTED_FOR, |at| at < loss))
    }

    /// Records that a zone is declared again after its group has lost it.
    pub(crate) fn note_lost_zone(&mut self, apex: &DnsName) {
        if self.data.logic_version < DURABLE_WRITERS {
            return;
        }
        let at = self.data.at;
        let history = self.writer_history();
        history.lost.insert(apex.clone(), at);
        history.incomplete.insert(apex.clone(), at + INCOMPLETE_FOR);
        let seconds = u32::try_from(at.since(SERIALS_FROM).as_secs()).unwrap_or_default();
        self.change_zone(apex, |zone| zone.serial_lead = zone.serial_lead.wrapping_add(seconds));
    }

    /// Lets the lost zones answer NXDOMAIN again whose time for applying services is over.
    pub(crate) fn complete_zones(&mut self, work: &ApplyContext<'_>) {
        let over = self.data.writers.incomplete.iter().filter(|(_, until)| **until <= self.data.at);
        for apex in over.map(|(apex, _)| apex.clone()).collect::<Vec<_>>() {
            self.writer_history().incomplete.remove(&apex);
            let apex = self.parent_zone(&apex).map_or(apex, |parent| parent.name.clone());
            self.published.mark_records(&apex);
            if !self.is_frozen_name(&apex) {
                self.touch_zone(&apex, work.index);
            }
        }
    }

    /// Makes every writer unknown after a restore, and ends its switchover.
    pub(crate) fn forget_writers(&mut self, work: &mut ApplyContext<'_>) {
        if self.data.logic_version < DURABLE_WRITERS {
            return;
        }
        self.writer_history().restored_at = Some(self.data.at);
        let known = self.data.services.iter().filter(|(_, it)| it.writer.is_some());
        for id in known.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.with_writer(work, &id, |pass| pass.doubt());
            self.change_service(&id, |service, _| service.select_writer());
        }
    }

    /// Makes the writer of a database unknown after a recovery by force, which may have lost its
    /// last switchover. Returns `true` if the service has such a writer.
    pub(crate) fn doubt_promoted_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
    ) -> bool {
        let is_doubted = self.with_writer(work, id, |pass| {
            match pass.promoter {
                // No lease stops a writer that the lost entries chose.
                _ if !pass.is_guarded() && pass.service.spec.fence().is_some() => pass.doubt(),
                Promoter::None => {}
                Promoter::Plan { .. } if !pass.is_guarded() => {}
                Promoter::Hook(_) => pass.doubt(),
                Promoter::Plan { .. } => {
                    pass.cancel_if(|_| true);
                    (pass.writer.state, pass.writer.revertible) = (WriterState::AwaitsPlan, false);
                }
            }
            pass.due = Some(pass.at);
            pass.writer.unknown
        });
        self.change_service(id, |service, _| service.select_writer());
        is_doubted.unwrap_or_default()
    }

    /// Checks that no writer of a deleted service in a zone may still write.
    pub(crate) fn check_writers_stopped(&self, apex: &DnsName) -> Result<(), Rejection> {
        let mut former = self.data.writers.former.iter().filter(|(name, _)| name.is_within(apex));
        former.try_for_each(|(name, former)| self.check_stopped(name, former))
    }

    /// Returns the part of the history that moves with a zone.
    pub(crate) fn writers_within(&self, apex: &DnsName) -> WriterHistory {
        let mut former = self.data.writers.former.clone();
        former.retain(|name, _| name.is_within(apex));
        for record in former.values_mut() {
            record.writer.generation = record.writer.generation.max(self.data.generation);
        }
        let loss = self.lost_at(apex).max(self.data.writers.restored_at);
        let lost = loss.map(|at| (apex.clone(), at)).into_iter().collect();
        WriterHistory { former, lost, ..WriterHistory::default() }
    }

    /// Replaces the history of a zone by the one that comes with it.
    pub(crate) fn replace_writers(&mut self, apex: &DnsName, new: WriterHistory) {
        let history = self.writer_history();
        history.former.retain(|name, _| !name.is_within(apex));
        history.former.extend(new.former);
        history.lost.extend(new.lost);
    }
}

impl WriterReconciler<'_, '_> {
    fn doubt(&mut self) {
        self.cancel_if(|_| true);
        let writer = &mut self.writer;
        (writer.unknown, writer.switchover, writer.revertible) = (true, None, false);
        writer.standbys.values_mut().for_each(|standby| standby.behind = true);
    }
}
