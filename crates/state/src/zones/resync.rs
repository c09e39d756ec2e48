//! Returns secondaries to the group's zone after an agent has served them offline overrides.
//!
//! The group uses even serials and such an agent odd ones, so that the group never starts an
//! incremental transfer from records that it does not know.

use alloc::vec::Vec;

use holdfast_types::logic_version::OFFLINE_SERIALS;
use holdfast_types::name::DnsName;
use holdfast_types::zone::copied::is_newer;

use crate::{State, ZoneState};

/// Exceeds the distance that an agent's serials can advance before its spool is full.
const UNREPORTED_SERIALS: u32 = 8192;

impl ZoneState {
    /// Rounds a new serial up to an even one, if agents may use the odd ones.
    pub(crate) fn round_serial_up_to_even(&mut self, logic_version: u32) {
        if self.allows_agent_assigned_serials(logic_version) {
            self.serial_lead = self.serial_lead.wrapping_add(self.serial() % 2);
        }
    }

    fn allows_agent_assigned_serials(&self, logic_version: u32) -> bool {
        logic_version >= OFFLINE_SERIALS && self.zone.transfer.has_secondaries()
    }
}

impl State {
    /// Makes secondaries transfer the whole zone, under a serial that is newer than `served`.
    pub(crate) fn resync_secondaries(&mut self, apex: &DnsName, served: u32, index: u64) {
        // A zone that is moving to another group is resynchronized when the move ends.
        if !self.data.zones.contains_key(apex) || self.is_frozen_name(apex) {
            return;
        }
        self.touch_zone(apex, index);
        self.change_zone(apex, |zone| {
            zone.resyncs = zone.resyncs.wrapping_add(1);
            if !is_newer(zone.serial(), served) {
                let missing = served.wrapping_sub(zone.serial()).wrapping_add(1);
                zone.serial_lead = zone.serial_lead.wrapping_add(missing);
            }
        });
    }

    /// Moves all zones past the serials of a silent agent, so that secondaries follow the group.
    ///
    /// Transfers stay incremental, because a failover may be about to need one.
    pub(crate) fn skip_unreported_serials(&mut self, index: u64) {
        for apex in self.zones_allowing_agent_assigned_serials() {
            self.touch_zone(&apex, index);
            self.change_zone(&apex, |zone| {
                zone.serial_lead = zone.serial_lead.wrapping_add(UNREPORTED_SERIALS);
            });
        }
    }

    /// Resynchronizes the secondaries of all zones, because an agent's serials are lost.
    pub(crate) fn resync_all_secondaries(&mut self, index: u64) {
        for apex in self.zones_allowing_agent_assigned_serials() {
            self.touch_zone(&apex, index);
            self.resync_after_unreported_serials(&apex);
        }
    }

    /// Resynchronizes a zone that this entry has changed, whatever serials agents have given it.
    pub(crate) fn resync_after_unreported_serials(&mut self, apex: &DnsName) {
        if self
            .data
            .zones
            .get(apex)
            .is_some_and(|zone| zone.allows_agent_assigned_serials(self.data.logic_version))
        {
            self.change_zone(apex, |zone| {
                zone.resyncs = zone.resyncs.wrapping_add(1);
                zone.serial_lead = zone.serial_lead.wrapping_add(UNREPORTED_SERIALS);
            });
        }
    }

    fn zones_allowing_agent_assigned_serials(&self) -> Vec<DnsName> {
        self.data
            .zones
            .iter()
            .filter(|(apex, zone)| {
                zone.allows_agent_assigned_serials(self.data.logic_version)
                    && !self.is_frozen_name(apex)
            })
            .map(|(apex, _)| apex.clone())
            .collect()
    }
}
