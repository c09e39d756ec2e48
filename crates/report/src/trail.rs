//! Finds the services that moved between groups, and keeps one log's records about them.
//!
//! A log shows that a service moved only when much of its history has passed. So a first reading
//! finds these services, and a second one keeps their trails for [`crate::journey`].
//!
//! Moves after the end of a report are not followed, so that they leave its bytes alone.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_failover::quorum::Verdict;
use holdfast_state::audit::chain::{Content, Record};
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::{GLOBAL_NAME, OwnershipNews, OwnershipStep};
use holdfast_types::ServiceId;

use crate::changes::Changes;

/// A record about a followed service.
#[derive(Debug)]
pub(crate) struct TrailStep {
    pub(crate) sequence: u64,
    pub(crate) content: Content,
    /// The change from outside that likeliest caused a failure which begins here.
    pub(crate) likely_change: Option<String>,
}

/// What one log says of services that moved.
#[derive(Debug, Default)]
pub(crate) struct Trails {
    /// Services that this log saw leave or arrive.
    pub(crate) moved: BTreeSet<ServiceId>,
    /// Services whose records are kept.
    pub(crate) followed: BTreeSet<ServiceId>,
    /// `true` if a service that arrives after the end of the report is looked for in other logs.
    pub(crate) seeks_latecomers: bool,
    pub(crate) steps: BTreeMap<ServiceId, Vec<TrailStep>>,
    pub(crate) kept: usize,
    /// Services that left after the end of the report; their alerts end without a recovery.
    gone: BTreeSet<ServiceId>,
}

/// Returns the step of a move that an event records for one service.
pub(crate) fn handover(event: &Event) -> Option<&OwnershipNews> {
    let Event::Ownership(news) = event else { return None };
    news.step.is_of_service().then_some(&**news)
}

/// Tells whether only the global group records this event.
pub(crate) fn is_of_global_log(event: &Event) -> bool {
    let Event::Ownership(news) = event else { return false };
    // A pruning may take the first of these, and never the second.
    news.step == OwnershipStep::RegionAdded
        || news.step == OwnershipStep::ServiceReleased && news.group != GLOBAL_NAME
}

impl Trails {
    /// Takes a step of a move after the end of the report; returns `true` if it changes the report.
    pub(crate) fn move_late(
        &mut self,
        service: &ServiceId,
        step: OwnershipStep,
        is_new: bool,
    ) -> bool {
        if step == OwnershipStep::ServiceForgotten {
            self.gone.insert(service.clone());
        }
        let comes = step == OwnershipStep::ServiceAcquired && is_new && self.seeks_latecomers;
        comes && self.moved.insert(service.clone())
    }

    pub(crate) fn is_gone(&self, service: &ServiceId) -> bool {
        self.gone.contains(service)
    }

    /// Takes a record that the history of a service reads.
    pub(crate) fn record(&mut self, service: &ServiceId, record: &Record, changes: &Changes) {
        if handover(&record.content.event).is_some() {
            self.moved.insert(service.clone());
        }
        if !self.followed.contains(service) {
            return;
        }
        let mut content = record.content.clone();
        let began = content.first_probe(holdfast_types::Timestamp(0)).unwrap_or(content.at);
        if let Event::VerdictChanged { to, evidence, probed_at, signed, .. } = &mut content.event {
            *signed = None;
            if probed_at.is_some() || *to == Verdict::Unknown {
                *evidence = Vec::new();
            }
        }
        let likely_change = changes.likeliest(service, began);
        let step = TrailStep { sequence: record.sequence, content, likely_change };
        self.steps.entry(service.clone()).or_default().push(step);
        self.kept += 1;
    }
}
