//! The order in which agents claim work that is due. Each waits one step longer than the one before.
//!
//! Followers take backups in turn, so that each store is tried, and the leader comes last. An agent
//! that failed in an earlier period comes first, since only its success ends its alert. A rehearsal
//! is best done by a follower that did not take the backup.

use std::time::Duration;

use holdfast_state::backup::ledger::{BackupLedger, BackupWork};

/// Bounds of a step.
const STEPS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(10)];

/// Returns the time that an agent leaves to the one before it.
pub(super) fn step(ledger: &BackupLedger) -> Duration {
    ledger.every().map_or(STEPS[1], |every| (every / 8).clamp(STEPS[0], STEPS[1]))
}

/// Returns how long an agent leaves some work to others; `None` if it never does that work.
pub(super) fn wait(
    ledger: &BackupLedger,
    work: BackupWork,
    agent: &str,
    leader: Option<&str>,
) -> Option<Duration> {
    let able = ledger.schedules.iter();
    let able = able.filter(|schedule| work == BackupWork::Take || !schedule.rehearse.is_zero());
    let mut agents: Vec<&str> = able.map(|schedule| schedule.agent.as_str()).collect();
    let last_of = |agent: &str| ledger.entries.iter().rposition(|entry| entry.agent == agent);
    agents.sort_by_key(|&agent| {
        let standing = match (work, ledger.failure_of(agent)) {
            (BackupWork::Take, Some(failure)) if Some(failure.at) < ledger.due(work) => 0,
            (BackupWork::Take, Some(_)) => 2,
            _ => 1,
        };
        (standing, Some(agent) == leader, last_of(agent))
    });
    let place = agents.iter().position(|other| *other == agent)?;
    Some(step(ledger) * u32::try_from(place).ok()?)
}

#[cfg(test)]
mod tests {
    use holdfast_state::backup::ledger::{BackupEntry, BackupFailure, BackupSchedule};
    use holdfast_types::Timestamp;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// The agents `a`, `b` and `c`, of which `b` took the backup of the first minute.
    fn ledger() -> BackupLedger {
        let schedule = |agent: &str| BackupSchedule {
            agent: agent.into(),
            store: String::new(),
            every: MINUTE,
            rehearse: MINUTE,
            unrehearsed: String::new(),
        };
        let entry = BackupEntry {
            name: String::new(),
            store: String::new(),
            agent: "b".into(),
            taken_at: Timestamp(1),
            index: 1,
            bytes: 1,
            sha256: String::new(),
            state_hash: String::new(),
            audit_length: 1,
            audit_hash: String::new(),
            follows: String::new(),
            passed: None,
        };
        let schedules = ["a", "b", "c"].map(schedule).into();
        BackupLedger { schedules, entries: vec![entry], ..BackupLedger::default() }
    }

    /// The agents that would do some work, in their order, while `a` leads.
    fn order(ledger: &BackupLedger, work: BackupWork) -> String {
        let wait_of = |agent| Some((wait(ledger, work, agent, Some("a"))?, agent));
        let mut waits: Vec<_> = ["a", "b", "c", "d"].into_iter().filter_map(wait_of).collect();
        waits.sort();
        waits.into_iter().map(|(_, agent)| agent).collect()
    }

    #[test]
    fn followers_take_turns_and_the_leader_comes_last() {
        let mut ledger = ledger();
        assert_eq!(order(&ledger, BackupWork::Take), "cba");
        assert_eq!(order(&ledger, BackupWork::Rehearse), "cba");
        ledger.schedules[2].rehearse = Duration::ZERO;
        assert_eq!(order(&ledger, BackupWork::Rehearse), "ba");
    }

    #[test]
    fn an_agent_that_failed_comes_last_in_that_period_and_first_in_the_next() {
        let failed = |agent: &str, second: u64| {
            let at = Timestamp(second * 1000);
            let failures = vec![BackupFailure { agent: agent.into(), at, why: "full".into() }];
            order(&BackupLedger { failures, ..ledger() }, BackupWork::Take)
        };
        assert_eq!(failed("c", 61), "bac");
        assert_eq!(failed("a", 0), "acb");
    }
}
