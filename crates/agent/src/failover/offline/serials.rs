//! The serials under which secondaries receive offline overrides.
//!
//! An agent counts up from the group's serial in odd numbers, so a majority that continues
//! elsewhere soon overtakes it. When its last override has ended, it reports its serials, and the
//! group resynchronizes the secondaries.

use std::collections::BTreeMap;
use std::ops::Bound;

use holdfast_failover::answer::zone_of;
use holdfast_failover::answers::Answers;
use holdfast_types::DnsName;
use holdfast_types::spec::RecordData;
use holdfast_types::zone::copied::is_newer;

use super::ledger::{OfflineBook, ValidityInputs};

/// Keeps offline serials odd. The group uses the even ones.
pub(super) const SERIAL_STEP: u32 = 2;

/// Serials by the apex of their zone.
pub(super) type SerialsByZone = BTreeMap<DnsName, u32>;

/// Returns the group's serials of the zones with secondaries whose records may depend on `names`.
pub(super) fn serials_of_affected_zones(answers: &Answers, names: &[&DnsName]) -> SerialsByZone {
    let served = names.iter().copied().filter(|name| answers.names.contains_key(*name));
    let owners: Vec<_> = served.filter_map(|name| enclosing_zone_apex(answers, name)).collect();
    if owners.is_empty() {
        return SerialsByZone::new();
    }
    let zones = answers.zones.iter().filter(|(apex, zone)| {
        zone.zone.transfer.has_secondaries() && (owners.contains(apex) || has_alias(answers, apex))
    });
    zones.map(|(apex, zone)| (apex.clone(), zone.serial)).collect()
}

fn enclosing_zone_apex<'a>(answers: &'a Answers, name: &DnsName) -> Option<&'a DnsName> {
    zone_of(answers, name).map(|zone| &zone.zone.name)
}

/// A transfer flattens each ALIAS, which may lead to an overridden name in another zone.
fn has_alias(answers: &Answers, apex: &DnsName) -> bool {
    answers
        .names
        .iter_from(Bound::Included(apex))
        .take_while(|(name, _)| name.is_within(apex))
        .flat_map(|(_, data)| data.sets.listed())
        .flat_map(|set| &set.records)
        .any(|(data, _)| matches!(data, RecordData::Alias(_)))
}

impl OfflineBook {
    /// Moves each zone's serial past the group's, and past its own if its records have `changed`.
    pub(super) fn advance_zone_serials(&mut self, agreed: &SerialsByZone, changed: bool) {
        for (apex, &agreed) in agreed {
            let own = self.serials.entry(apex.clone()).or_insert(agreed);
            if !is_newer(*own, agreed) {
                *own = agreed.wrapping_add(1) | 1;
            } else if changed {
                *own = own.wrapping_add(SERIAL_STEP);
            }
        }
    }

    /// Returns the serials to serve. They count overrides whose end is not on disk yet.
    pub(super) fn served_serials(&self, inputs: &ValidityInputs<'_>) -> SerialsByZone {
        let ended = self.held.values().filter(|hold| hold.in_force(inputs).is_err()).count();
        let ended = u32::try_from(ended).expect("the number of overrides is limited");
        self.serials
            .iter()
            .map(|(apex, serial)| (apex.clone(), serial.wrapping_add(ended * SERIAL_STEP)))
            .collect()
    }

    /// Returns the serials that the group must pass; none while an override can still raise them.
    pub(super) fn serials_after_overrides_end(&self) -> SerialsByZone {
        if self.held.is_empty() { self.serials.clone() } else { SerialsByZone::new() }
    }
}
