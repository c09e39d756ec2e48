//! The methods of [`Incident`] that read its timeline.
//!
//! Audit records are defined in `holdfast-state`, which depends on this crate. It implements the
//! traits below, so that these released methods work without an import.

use core::time::Duration;

use holdfast_types::id::IncidentId;
use holdfast_types::time::Timestamp;

use super::Incident;

/// The content of an audit record; see [`Incident::concerns`].
pub trait TimelineContent {
    /// Returns `true` if the record is part of the incident's timeline.
    fn belongs_to(&self, incident: &Incident, id: IncidentId) -> bool;
}

/// An audit record; see [`Incident::measured`] and [`Incident::impact`].
pub trait TimelineRecord: Sized {
    /// The result of [`Self::measure_times`].
    type Times;
    /// The result of [`Self::measure_impact`].
    type Impact;

    /// Implements [`Incident::measured`].
    fn measure_times(incident: &Incident, records: &mut dyn Iterator<Item = &Self>) -> Self::Times;
    /// Implements [`Incident::impact`].
    fn measure_impact(
        incident: &Incident,
        records: &mut dyn Iterator<Item = &Self>,
        now: Timestamp,
    ) -> Self::Impact;
}

/// The times measured on a timeline; see [`Incident::delays`].
pub trait TimelineTimes {
    /// The result of [`Self::response_times`].
    type ResponseTimes;

    /// Implements [`Incident::delays`].
    fn response_times(&self, incident: &Incident) -> Self::ResponseTimes;
}

impl Incident {
    /// How long before the incident its timeline starts, so that it shows what led up to it.
    pub const TIMELINE_LEAD: Duration = Duration::from_secs(15 * 60);

    /// Returns the start and the end of the timeline; an open incident has no end.
    pub fn period(&self) -> (Timestamp, Option<Timestamp>) {
        let after_close = self.closed_at.map(|at| Timestamp(at.0.saturating_add(1)));
        (self.began_at.before(Self::TIMELINE_LEAD), after_close)
    }

    /// Returns `true` if a record of that period belongs to the timeline.
    pub fn concerns(&self, id: IncidentId, content: &impl TimelineContent) -> bool {
        content.belongs_to(self, id)
    }

    /// Returns the measured times, from the records of the timeline in their order.
    pub fn measured<'a, R: TimelineRecord + 'a>(
        &self,
        records: impl IntoIterator<Item = &'a R>,
    ) -> R::Times {
        R::measure_times(self, &mut records.into_iter())
    }

    /// Returns the times to detect, acknowledge, mitigate and resolve the incident.
    pub fn delays<T: TimelineTimes>(&self, times: &T) -> T::ResponseTimes {
        times.response_times(self)
    }

    /// Returns the outages of the incident's services, from the records of the timeline.
    pub fn impact<'a, R: TimelineRecord + 'a>(
        &self,
        records: impl IntoIterator<Item = &'a R>,
        now: Timestamp,
    ) -> R::Impact {
        R::measure_impact(self, &mut records.into_iter(), now)
    }
}
