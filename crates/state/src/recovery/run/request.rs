//! What people ask of runs, and what a dry run tells them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_ops::resource::StepType;
use holdfast_types::id::{RegionName, ResourceName, ServiceId};
use serde::{Deserialize, Serialize};

use super::RunTarget;

/// A request to start a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRequest {
    /// The plan.
    pub of: RunOf,
    /// Reason for the run; not empty.
    pub reason: String,
    /// `true` if the old place counts as unable to answer, whatever its verdicts say.
    pub ungraceful: bool,
    /// Safety rules that the run overrides.
    pub override_rules: Vec<ResourceName>,
}

/// The plan that a run carries out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunOf {
    /// A declared plan.
    Plan(ResourceName),
    /// The built-in plan `evacuate`, or `return`. They move a writer only by its switchover hook.
    Region {
        /// Region that the services leave.
        region: RegionName,
        /// Place that they go to; if absent, the region's pools are only drained.
        to: Option<ResourceName>,
        /// `true` ends an evacuation of the region.
        back: bool,
        /// Most services in one wave.
        wave_size: Option<u16>,
    },
}

/// A change of a run that somebody orders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunChange {
    /// Gives an approval. It passes no gate, so one that comes late does no harm.
    Approve,
    /// Lets no further step begin.
    Pause,
    /// Ends a pause, or repeats a blocked step.
    Resume,
    /// Ends the run, and undoes nothing.
    Abort,
    /// Undoes the steps in reverse order.
    Rollback,
    /// Lets the run go on without a blocked step.
    Override,
}

impl RunChange {
    /// Name of the change in the CLI.
    pub fn label(self) -> &'static str {
        match self {
            Self::Approve => "approve",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Abort => "abort",
            Self::Rollback => "rollback",
            Self::Override => "override",
        }
    }
}

/// What a run would do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DryRun {
    /// Name of the plan.
    pub plan: ResourceName,
    /// Services that the run would move.
    pub targets: BTreeMap<ServiceId, RunTarget>,
    /// Services of the plan's region that it would not move.
    pub left_out: Vec<ServiceId>,
    /// Steps of all waves, in order.
    pub steps: Vec<DryStep>,
}

/// What a step would do now in one wave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DryStep {
    /// Wave of the step, from 0.
    pub wave: u16,
    /// Name of the step.
    pub step: String,
    /// Type of the step.
    pub kind: StepType,
    /// What the step would do.
    pub would: String,
    /// What would hold the step now.
    pub problem: Option<String>,
}
