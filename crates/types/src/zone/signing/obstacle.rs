//! Reasons why a step of a key rollover must wait, and what to do about them.
//!
//! Invariant: every refusal says either until when to wait, or what to do first. It never advises
//! to wait for something that time alone does not bring.

use alloc::string::String;

const LOOK_AGAIN: &str = "ask for the step with `holdfast zone dnssec`, which looks at the parent first; `--resolver IP` of a \
                          server of the parent makes the wait the shortest";

/// Reason why a step of a key rollover cannot happen yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    /// Reason why the step is unsafe or invalid.
    pub problem: String,
    /// Advice for the operator.
    pub next_step: &'static str,
}

impl Obstacle {
    pub(super) fn new(problem: impl Into<String>, next_step: &'static str) -> Self {
        Self { problem: problem.into(), next_step }
    }

    /// Creates an obstacle that ends with time; the problem says when.
    pub(super) fn waiting(problem: String) -> Self {
        Self::new(problem, "ask again then; `holdfast zone dnssec status` shows what is awaited")
    }

    /// Creates an obstacle for missing or outdated data from the parent.
    pub(super) fn unseen(problem: impl Into<String>) -> Self {
        Self::new(problem, LOOK_AGAIN)
    }
}
