//! Finds out whether pruning took records that a report needs.
//!
//! A pruning reaches from its oldest stub to its time `through`. It spoils a report whose two periods
//! it reaches into, unless a legal hold kept these. Older prunings leave the records that say how
//! things stand. So later reports lack only what began back then, such as the failure before their first.

use std::collections::BTreeMap;

use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::{Coverage, HoldScope, RetentionClass, RetentionNews};
use holdfast_state::log::event::Event;
use holdfast_types::Timestamp;

use crate::ReportError;
use crate::request::{Periods, ReportScope};

/// The prunings and holds of the chain so far.
#[derive(Debug, Default)]
pub(crate) struct Pruned {
    coverage: Coverage,
    /// Time of the oldest stub in the scope, by the number of its pruning.
    oldest: BTreeMap<u64, Timestamp>,
    holds: BTreeMap<u64, HoldScope>,
    /// `true` once a record of the scope from before the end of the report was a stub.
    pub(crate) has_older: bool,
}

impl Pruned {
    /// Takes the next record. Errors: a stub is forged, or a pruning spoils the report.
    pub(crate) fn record(
        &mut self,
        record: &Record,
        periods: &Periods,
        scope: &ReportScope,
    ) -> Result<(), ReportError> {
        self.coverage.see(record).map_err(|stub| ReportError::Changed(stub.sequence))?;
        let content = &record.content;
        match &content.event {
            Event::RecordPruned { class, pruning, .. }
                if *class != RetentionClass::Notification
                    && content.service.as_ref().is_none_or(|service| scope.covers(service)) =>
            {
                self.oldest.entry(*pruning).or_insert(content.at);
                self.has_older |= content.at < periods.present.until;
            }
            Event::RetentionChanged { news: RetentionNews::HoldPlaced(hold), .. } => {
                self.holds.insert(hold.id, hold.scope.clone());
            }
            Event::RetentionChanged { news: RetentionNews::HoldReleased(hold), .. } => {
                self.holds.remove(&hold.id);
            }
            Event::AuditPruned(pruning) => {
                let oldest = self.oldest.remove(&pruning.number);
                let reaches = oldest.is_some_and(|oldest| oldest < periods.present.until)
                    && pruning.through >= periods.previous.from;
                if reaches && !self.holds.values().any(|hold| keeps(hold, periods, scope)) {
                    let (class, through) = (pruning.class, pruning.through);
                    return Err(ReportError::Pruned { class, through });
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Errors: no record of pruning so far accounts for a stub.
    pub(crate) fn finish(&self) -> Result<(), ReportError> {
        self.coverage.finish().map_err(|stub| ReportError::Changed(stub.sequence))
    }
}

/// Tells whether a hold keeps both periods for all services of a scope.
fn keeps(hold: &HoldScope, periods: &Periods, scope: &ReportScope) -> bool {
    let is_only =
        |held| scope.services.as_ref().is_some_and(|all| all.iter().all(|one| one == held));
    hold.from.is_none_or(|from| from <= periods.previous.from)
        && hold.until.is_none_or(|until| until >= periods.present.until)
        && hold.service.as_ref().is_none_or(is_only)
}
