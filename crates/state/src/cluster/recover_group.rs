//! `RecoverGroup`: records that one surviving agent continues as the whole group, with a new
//! generation.
//!
//! The generation distinguishes the group from the members that were left behind. Raft's own entry
//! before it names the members.
//!
//! Lost agents may have served zones under later serials than the survivor knows. So each zone
//! skips serials, and secondaries follow the survivor.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::generation::Generation;
use holdfast_types::id::AgentId;
use holdfast_types::logic_version::RECOVERY_SERIAL_SKIP;
use holdfast_types::name::DnsName;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

/// Number of serials that each zone skips at a recovery.
///
/// A group that writes one log entry per second writes as many in 12 days. A secondary that missed
/// 2000 recoveries still sees an increase (RFC 1982).
const SKIPPED_SERIALS: u32 = 1 << 20;

impl State {
    pub(crate) fn recover_group(
        &mut self,
        work: &mut ApplyContext<'_>,
        generation: u64,
        (survivor, left_out): (AgentId, &Vec<AgentId>),
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let present = self.data.generation;
        if generation <= present {
            return Err(Rejection::Superseded(format!(
                "the group is of generation {}",
                Generation(present)
            )));
        }
        *self.data.unindexed().generation = generation;
        if self.data.logic_version >= RECOVERY_SERIAL_SKIP {
            self.skip_serials(work.index);
        }
        self.doubt_authorizations(work, left_out);
        self.update_all_deliveries();
        let (left_out, reason) = (left_out.clone(), String::from(reason));
        work.emit(None, Event::GroupRecovered { generation, survivor, left_out, reason });
        Ok(Reply::Done)
    }

    /// Publishes each zone under a serial that lost agents have not reached, and skips the same
    /// number for deleted zones.
    pub(crate) fn skip_serials(&mut self, index: u64) {
        let zones: Vec<DnsName> = self.data.zones.keys().cloned().collect();
        for apex in &zones {
            // A released zone keeps the serial of its parcel.
            if self.is_frozen_name(apex) {
                continue;
            }
            self.change_zone(apex, |zone| {
                zone.serial_lead = zone.serial_lead.wrapping_add(SKIPPED_SERIALS);
            });
            self.touch_zone(apex, index);
        }
        let deleted = self.data.unindexed().deleted_serials;
        deleted.values_mut().for_each(|serial| *serial = serial.wrapping_add(SKIPPED_SERIALS));
    }

    /// Returns the number of serials that a zone skips if the group knows no serial of it.
    ///
    /// Lost agents may have served such a zone.
    pub(crate) fn skipped_if_unknown(&self) -> u32 {
        let may_be_lost =
            self.data.logic_version >= RECOVERY_SERIAL_SKIP && self.data.generation > 0;
        if may_be_lost { SKIPPED_SERIALS } else { 0 }
    }
}
