//! Diagnosis: what is wrong with a writer that fails its checks, and what to do about it.
//!
//! A failover stops the writer, so it is the remedy only where another server would do better.
//! [`RULES`] is the whole policy, and `docs/guides/databases.md` prints it.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::EndpointName;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sample::FailureKind;

/// Time in which detaching standbys has to let commits continue.
pub const DETACH_WITHIN: Duration = Duration::from_secs(20);
/// Time limit of a test commit, and the pause between two.
pub const TEST_PERIOD: Duration = Duration::from_secs(10);
/// Time without its symptom after which a failover has helped.
const FAILOVER_SUCCESS_PERIOD: Duration = Duration::from_secs(120);
/// Time from a failover that did not help to the next. It doubles with each further one.
const INITIAL_FAILOVER_BACKOFF: Duration = Duration::from_secs(30);
/// The longest such time, which also applies while the writer passes test commits.
const MAX_FAILOVER_BACKOFF: Duration = Duration::from_secs(1800);

/// A row of the table.
#[derive(Debug)]
pub struct DiagnosisRule {
    /// Name under which the row is stored.
    pub fault: WriterFault,
    /// Completes the sentence "The writer …".
    pub symptom: &'static str,
    /// The row's condition in words.
    pub evidence: &'static str,
    applies: fn(&Evidence) -> bool,
    /// What the cluster does.
    pub remedy: Remedy,
}

/// The table of symptom, evidence and action. The first row that applies counts.
pub static RULES: [DiagnosisRule; 7] = [
    DiagnosisRule {
        fault: WriterFault::Dead,
        symptom: "is dead",
        evidence: "Its heartbeat is missing, it refuses connections, or there is no route to it.",
        applies: |it| it.symptom == Symptom::Dead,
        remedy: Remedy::FailOver,
    },
    DiagnosisRule {
        fault: WriterFault::AwaitsStandby,
        symptom: "is waiting for a standby",
        evidence: "Its check reports `awaits_standby`, or it reports `overloaded` while a standby \
                   is faulty and a test commit fails.",
        applies: |it| match it.symptom {
            Symptom::AwaitsStandby => it.can_detach && it.lasted < DETACH_WITHIN,
            Symptom::Overloaded => it.has_faulty_standby && it.test_commit.has_failed(),
            _ => false,
        },
        remedy: Remedy::Detach,
    },
    DiagnosisRule {
        fault: WriterFault::Overloaded,
        symptom: "is overloaded",
        evidence: "Its check reports `overloaded`, and test commits do not hang.",
        applies: |it| it.symptom == Symptom::Overloaded && it.test_commit != TestCommit::HungTwice,
        remedy: Remedy::Alert,
    },
    DiagnosisRule {
        fault: WriterFault::Recurring,
        symptom: "is failing as the previous writer did",
        evidence: "The symptom that caused the last failover returned within 2 minutes.",
        applies: |it| it.is_held,
        remedy: Remedy::Alert,
    },
    DiagnosisRule {
        fault: WriterFault::CannotDetach,
        symptom: "is waiting for a standby that cannot be detached",
        evidence: "Its check has reported `awaits_standby` for 20 s, or there is no hook to call.",
        applies: |it| it.symptom == Symptom::AwaitsStandby,
        remedy: Remedy::FailOver,
    },
    DiagnosisRule {
        fault: WriterFault::CannotWrite,
        symptom: "cannot write to its disk",
        evidence: "Its check reports `unwritable`, or two test commits in a row hang.",
        applies: |it| it.symptom == Symptom::Unwritable || it.test_commit == TestCommit::HungTwice,
        remedy: Remedy::FailOver,
    },
    DiagnosisRule {
        fault: WriterFault::Failing,
        symptom: "is failing its checks",
        evidence: "A check times out, or fails in any other way.",
        applies: |_| true,
        remedy: Remedy::FailOver,
    },
];

/// Returns what is wrong with a writer that is down.
pub fn diagnose(evidence: &Evidence) -> WriterFault {
    let rule = RULES.iter().find(|rule| (rule.applies)(evidence));
    rule.map_or(WriterFault::Failing, |rule| rule.fault)
}

/// What is known about a writer that is down.
#[derive(Debug, Clone, Copy)]
pub struct Evidence {
    /// What its checks show.
    pub symptom: Symptom,
    /// Time since [`Diagnosis::detach_start_time`].
    pub lasted: Duration,
    /// Result of the last test commit.
    pub test_commit: TestCommit,
    /// `true` if the service has a switchover hook and a standby.
    pub can_detach: bool,
    /// `true` if commits may wait for a standby that is down, lags, or cannot take over.
    pub has_faulty_standby: bool,
    /// `true` before [`LastFailover::backoff_end_time`].
    pub is_held: bool,
}

/// What the cluster does about a fault. `ServiceDown` fires in every case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Replace the writer, once a standby has proved that it can take over.
    FailOver,
    /// Keep the writer, and let it commit without the standby.
    Detach,
    /// Keep the writer.
    Alert,
}

impl Remedy {
    /// The action in the manual and in messages.
    pub fn label(self) -> &'static str {
        match self {
            Self::FailOver => "fail over",
            Self::Detach => "detach the standby",
            Self::Alert => "alert, no failover",
        }
    }
}

/// The rows of [`RULES`], in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriterFault {
    /// The server or its host has stopped.
    Dead,
    /// Commits wait for a standby.
    AwaitsStandby,
    /// The load would follow a failover.
    Overloaded,
    /// The last failover did not help.
    Recurring,
    /// Commits wait for a standby, and `detach` does not release them.
    CannotDetach,
    /// The disk is full, broken or stalled.
    CannotWrite,
    /// The cause is unknown.
    Failing,
}

impl WriterFault {
    /// Returns the fault's row.
    pub fn rule(self) -> &'static DiagnosisRule {
        &RULES[self as usize]
    }
}

/// How an endpoint fails its checks, from the mildest to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Symptom {
    /// It turns new clients away.
    Overloaded,
    /// Its commits wait for a standby.
    AwaitsStandby,
    /// Its storage takes no writes.
    Unwritable,
    /// It times out, or fails without naming a cause.
    Failing,
    /// Nothing runs there.
    Dead,
}

impl From<FailureKind> for Symptom {
    fn from(kind: FailureKind) -> Self {
        use FailureKind as Kind;
        match kind {
            Kind::Overloaded => Self::Overloaded,
            Kind::AwaitsStandby => Self::AwaitsStandby,
            Kind::Unwritable => Self::Unwritable,
            Kind::Refused | Kind::Unreachable | Kind::NoAddress | Kind::Silent => Self::Dead,
            Kind::Reset
            | Kind::Timeout
            | Kind::Certificate
            | Kind::Protocol
            | Kind::Status
            | Kind::Content
            | Kind::Slow => Self::Failing,
        }
    }
}

impl Symptom {
    /// Returns `true` if the server has answered, and named its problem.
    pub fn has_explicit_cause(self) -> bool {
        self < Self::Failing
    }

    /// Combines the observers of a check: more than half of them see this symptom or a worse one.
    pub fn majority_symptom(mut seen: Vec<Self>) -> Option<Self> {
        seen.sort_unstable();
        seen.get(seen.len().checked_sub(1)? / 2).copied()
    }

    /// Combines the failed checks of an endpoint. A named cause explains the other failures.
    pub fn combine_failed_checks(failed: impl Iterator<Item = Self>) -> Option<Self> {
        failed.max_by_key(|symptom| (*symptom != Self::Failing, *symptom))
    }
}

/// Result of asking the hook to commit on a writer that checks cannot see into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TestCommit {
    /// There is no result yet.
    Untested,
    /// The writer has committed.
    Passed,
    /// The hook failed, perhaps because it could not log in.
    Failed,
    /// The call timed out, which the loss of its agent could also cause.
    Hung,
    /// At least two calls in a row timed out.
    HungTwice,
}

impl TestCommit {
    fn has_failed(self) -> bool {
        !matches!(self, Self::Untested | Self::Passed)
    }
}

/// The diagnosis of a writer that is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The row that applies.
    pub fault: WriterFault,
    /// What the checks show.
    pub symptom: Symptom,
    /// Time since which they show that.
    pub since: Timestamp,
    /// Result of the last test commit since then.
    pub test_commit: TestCommit,
    /// Earliest time of the next one.
    pub next_test_at: Timestamp,
    /// Time at which commits began to wait for a standby, unless they have been released since.
    /// It outlasts other symptoms, because waiting commits also use up connection slots.
    pub waiting_since: Option<Timestamp>,
}

impl Diagnosis {
    /// Creates the record of a new symptom, for [`diagnose`] to refine.
    pub fn new(symptom: Symptom, since: Timestamp) -> Self {
        Self {
            fault: WriterFault::Failing,
            symptom,
            since,
            test_commit: TestCommit::Untested,
            next_test_at: since,
            waiting_since: (symptom == Symptom::AwaitsStandby).then_some(since),
        }
    }

    /// Returns the record for the symptom that the checks show now.
    #[must_use]
    pub fn with_symptom(self, symptom: Symptom, now: Timestamp) -> Self {
        if symptom == self.symptom {
            return self;
        }
        let new = Self::new(symptom, now);
        Self { waiting_since: self.waiting_since.or(new.waiting_since), ..new }
    }

    /// Returns the time from which [`DETACH_WITHIN`] counts.
    pub fn detach_start_time(&self) -> Timestamp {
        self.waiting_since.unwrap_or(self.since)
    }

    /// Returns `true` if a test commit could change the diagnosis.
    pub fn needs_test_commit(&self) -> bool {
        self.symptom == Symptom::Overloaded
            || self.symptom == Symptom::Failing && self.fault == WriterFault::Recurring
    }
}

/// A failover away from a writer that was not dead, until it is known to have helped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFailover {
    /// The writer that it replaced.
    pub from: EndpointName,
    /// That writer's symptom.
    pub symptom: Symptom,
    /// Time of the failover.
    pub at: Timestamp,
    /// Last time at which a writer had the symptom.
    pub seen_at: Timestamp,
    /// Number of failovers for the same symptom directly before it.
    pub repeats: u32,
}

impl LastFailover {
    /// Returns `true` if the symptom has stayed away for long enough.
    pub fn has_resolved_symptom(&self, now: Timestamp) -> bool {
        now >= self.seen_at + FAILOVER_SUCCESS_PERIOD
    }

    /// Returns the time until which a writer with the same symptom is kept.
    ///
    /// Every hold ends, because the second server may have failed for a reason of its own.
    pub fn backoff_end_time(&self, diagnosis: &Diagnosis) -> Timestamp {
        let hold = INITIAL_FAILOVER_BACKOFF.saturating_mul(2_u32.saturating_pow(self.repeats));
        let until = self.at + hold.min(MAX_FAILOVER_BACKOFF);
        match (diagnosis.symptom, diagnosis.test_commit) {
            (_, TestCommit::Passed) => diagnosis.since + MAX_FAILOVER_BACKOFF,
            (Symptom::Failing, TestCommit::Untested) => until.max(diagnosis.since + TEST_PERIOD),
            _ => until,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::String;

    use super::Symptom::{AwaitsStandby, Dead, Failing, Overloaded};
    use super::*;

    #[test]
    fn the_manual_prints_the_table() {
        let mut table = String::new();
        for DiagnosisRule { fault, symptom, evidence, remedy, .. } in &RULES {
            assert_eq!(fault.rule().symptom, *symptom);
            let row = format!("| {symptom} | {evidence} | {} |\n", remedy.label());
            table.push_str(&row);
        }
        assert!(include_str!("../../../docs/guides/databases.md").contains(&table), "{table}");
    }

    #[test]
    fn one_observer_neither_causes_nor_prevents_a_failover() {
        assert_eq!(
            Symptom::majority_symptom([Dead, Overloaded, Overloaded].into()),
            Some(Overloaded)
        );
        assert_eq!(Symptom::majority_symptom([Failing, Overloaded].into()), Some(Overloaded));
        assert_eq!(Symptom::majority_symptom([Failing, AwaitsStandby, Dead].into()), Some(Failing));
    }

    #[test]
    fn a_named_cause_explains_other_failures_but_not_a_missing_heartbeat() {
        assert_eq!(
            Symptom::combine_failed_checks([Overloaded, Failing].into_iter()),
            Some(Overloaded)
        );
        assert_eq!(Symptom::combine_failed_checks([Overloaded, Dead].into_iter()), Some(Dead));
    }
}
