//! Steps of an escalation: the time from which a receiver hears of an alert, after others did.

use core::time::Duration;

use holdfast_types::time::Timestamp;

use super::{Candidate, LastNotice};

/// Time without a successful delivery after which the next step of the escalation begins.
const UNREACHED: Duration = Duration::from_secs(120);

/// Receivers that hear of an alert before the next one does.
#[derive(Clone, Copy, Default)]
pub(super) struct Before<'a>(Option<Steps<'a>>);

/// What the first and the last receiver of several steps were told.
#[derive(Clone, Copy)]
struct Steps<'a> {
    first: Option<&'a LastNotice>,
    last: Option<&'a LastNotice>,
    /// Declared time of the last step.
    after: Duration,
}

impl<'a> Before<'a> {
    /// Returns `true` if nobody hears of the alert before.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Adds a receiver that hears of an alert after this time, with what it was told.
    pub(super) fn add(&mut self, after: Duration, told: Option<&'a LastNotice>) {
        let first = self.0.map_or(told, |steps| steps.first);
        self.0 = Some(Steps { first, last: told, after });
    }

    /// Returns the time from which the next receiver hears of an alert, if it has to.
    pub(super) fn ready_at(&self, alert: &Candidate<'_>, after: Duration) -> Option<Timestamp> {
        let Some(steps) = self.0 else { return Some(alert.ready_at) };
        let pause = after.saturating_sub(steps.after);
        escalates_at(alert, after, pause, steps.first?, steps.last?)
    }
}

/// Returns the time at which a further receiver is told of an alert, if nobody acknowledges it.
///
/// The time counts from the notice to the first receiver. The receiver before this one keeps its
/// declared pause to answer, even if the group was away meanwhile. If that receiver cannot be
/// reached, the next is told sooner.
fn escalates_at(
    alert: &Candidate<'_>,
    after: Duration,
    pause: Duration,
    first: &LastNotice,
    before: &LastNotice,
) -> Option<Timestamp> {
    let told_at = first.firing.get(alert.key);
    let told_at = told_at.filter(|_| first.knows(alert) && !alert.acknowledged)?;
    let declared = (*told_at + after).max(*before.firing.get(alert.key)? + pause);
    let unreached = (!before.reached).then(|| before.at + UNREACHED);
    Some(unreached.map_or(declared, |at| at.min(declared)))
}
