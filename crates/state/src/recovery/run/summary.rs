//! Results of a run, as the audit log keeps them for good.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::Direction;
use holdfast_types::id::{ResourceName, RunId, ServiceId};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{PlanRun, RunState};

/// Times at which the phases of a recovery ended; absent for one that did not take place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunPhases {
    /// First failed probe of the old place.
    pub failed_at: Option<Timestamp>,
    /// Verdict that the old place is down.
    pub detected_at: Option<Timestamp>,
    /// Start of the run, or the approval that is its first step.
    pub decided_at: Option<Timestamp>,
    /// Begin of the last step that moves clients.
    pub acted_at: Option<Timestamp>,
    /// End of that step.
    pub switched_at: Option<Timestamp>,
    /// End of the last wait for caches or look from outside behind it.
    pub seen_at: Option<Timestamp>,
}

impl RunPhases {
    /// Returns the name and the duration of each phase.
    pub fn durations(&self) -> [(&'static str, Option<Duration>); 5] {
        let between = |from: Option<Timestamp>, to: Option<Timestamp>| Some(to?.since(from?));
        [
            ("detect", between(self.failed_at, self.detected_at)),
            ("decide", between(self.detected_at, self.decided_at)),
            ("act", between(self.decided_at, self.acted_at)),
            ("switch", between(self.acted_at, self.switched_at)),
            ("seen", between(self.switched_at, self.seen_at)),
        ]
    }
}

/// Results of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// Id of the run.
    pub run: RunId,
    /// Name of the plan.
    pub plan: ResourceName,
    /// Purpose of the plan.
    pub direction: Direction,
    /// State of the run.
    pub state: RunState,
    /// Reason why the run ended as it did; may be empty.
    pub note: String,
    /// Services of the run.
    pub services: Vec<ServiceId>,
    /// Time of the start.
    pub started_at: Timestamp,
    /// Time of the end.
    pub ended_at: Option<Timestamp>,
    /// Times at which the phases ended.
    pub phases: RunPhases,
    /// Achieved RPO: the longest lag that a gate measured last.
    pub rpo: Option<Duration>,
    /// Drill that caused the run.
    pub drill: Option<ResourceName>,
}

impl PlanRun {
    /// Returns the results of the run so far.
    pub fn summary(&self) -> RunSummary {
        RunSummary {
            run: self.id,
            plan: self.plan.clone(),
            direction: self.spec.direction,
            state: self.state,
            note: self.note.clone(),
            services: self.targets.keys().cloned().collect(),
            started_at: self.started_at,
            ended_at: self.ended_at,
            phases: self.phases,
            rpo: self.rpo(),
            drill: self.drill.clone(),
        }
    }
}
