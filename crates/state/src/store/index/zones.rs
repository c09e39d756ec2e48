//! Index of zones: their records, dependence on other zones, and key times.

use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::spec::Zone;
use holdfast_types::time::Timestamp;

use super::{Index, reschedule};
use crate::ZoneState;
use crate::view::Dynamic;
use crate::zones::record_diff::ZoneChanges;

/// Indexed parts of a zone, without copies of its records.
pub(super) struct IndexedZone {
    pub(super) zone: Arc<Zone>,
    /// Zone whose records are served, declared or copied.
    pub(super) served: Option<Arc<Zone>>,
    pub(super) dynamic: Dynamic,
    key_due: Option<Timestamp>,
}

impl IndexedZone {
    pub(super) fn of(state: &ZoneState) -> Self {
        Self {
            zone: state.zone.clone(),
            served: state.served().cloned(),
            dynamic: state.dynamic.clone(),
            key_due: state.key_due(),
        }
    }

    /// Returns `true` if only records of updates can differ.
    fn has_same_declaration(&self, other: &Self) -> bool {
        let served = |zone: &Self| zone.served.as_ref().map(Arc::as_ptr);
        Arc::ptr_eq(&self.zone, &other.zone) && served(self) == served(other)
    }
}

impl Index {
    /// Records that a zone comes, changes or goes.
    ///
    /// `changes` holds the records that differ between two declarations. Without it, all records
    /// are indexed again.
    pub(super) fn zone_changed(
        &mut self,
        before: Option<&IndexedZone>,
        after: Option<&IndexedZone>,
        changes: Option<&ZoneChanges>,
    ) {
        let Some(IndexedZone { zone, .. }) = before.or(after) else { return };
        let due = |zone: Option<&IndexedZone>| zone?.key_due;
        reschedule(&mut self.key_dues, &zone.name, [due(before), due(after)]);
        match (before, after, changes) {
            (Some(before), Some(after), _) if before.has_same_declaration(after) => {
                self.records_updated(before, after);
            }
            (Some(before), Some(after), Some(changes)) => {
                self.records_updated(before, after);
                self.records.change(&before.zone, &after.zone, changes);
                self.led_away.declare(after);
            }
            _ => self.replace_zone(before, after),
        }
    }

    /// Records what updates changed.
    fn records_updated(&mut self, before: &IndexedZone, after: &IndexedZone) {
        let zone = &before.zone;
        for (_, gone, come) in before.dynamic.differences(&after.dynamic) {
            let [gone, come] =
                [gone, come].map(|records| records.map(Vec::as_slice).unwrap_or_default());
            self.led_away.update(&zone.name, gone, come);
            self.records.update(&zone.name, gone, come);
        }
    }

    fn replace_zone(&mut self, before: Option<&IndexedZone>, after: Option<&IndexedZone>) {
        if let Some(before) = before {
            self.records.remove(&before.zone);
        }
        match (before, after) {
            (_, Some(after)) => {
                self.records.add(&after.zone, &after.dynamic);
                self.led_away.declare(after);
            }
            (Some(before), None) => self.led_away.remove(&before.zone.name),
            (None, None) => {}
        }
    }
}
