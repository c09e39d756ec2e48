//! Days of follow-ups: a task is overdue once its day is over, in UTC.

use holdfast_types::time::Timestamp;

use super::FollowUp;

const DAY_MS: u64 = 86_400_000;

/// Returns the end of the day of a moment.
pub fn end_of_day(at: Timestamp) -> Timestamp {
    Timestamp((at.0 / DAY_MS).saturating_add(1).saturating_mul(DAY_MS))
}

impl FollowUp {
    /// Returns the time from which the task is overdue; `None` if it is done or has no day.
    pub fn overdue_from(&self) -> Option<Timestamp> {
        self.due.filter(|_| self.done_at.is_none()).map(end_of_day)
    }
}
