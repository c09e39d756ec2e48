//! `ReportBackup`: keeps the record of scheduled backups, and raises the alerts about them.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_types::id::AgentId;
use holdfast_types::logic_version::LOST_BACKUPS;
use holdfast_types::time::Timestamp;

use crate::backup::ledger::{
    BackupClaim, BackupEntry, BackupFailure, BackupLedger, BackupNews, BackupRehearsal,
    BackupReport, BackupSchedule, BackupWork,
};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::monitoring::conditions::Condition;
use crate::pipeline::ApplyContext;
use crate::{Snapshot, State};

#[cfg(test)]
mod tests;

/// One report, with its sender and its place in the log.
struct ReportContext<'a> {
    ledger: &'a mut BackupLedger,
    agent: String,
    at: Timestamp,
    news: Vec<BackupNews>,
}

impl State {
    /// Carries out `ReportBackup`.
    pub(crate) fn report_backup(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
        report: &BackupReport,
    ) -> Result<Reply, Rejection> {
        let Some(state) = self.data.agents.get(&agent) else {
            return Err(Rejection::NotFound { kind: "agent".into(), name: agent.to_string() });
        };
        let (agent, at) = (state.agent.name.to_string(), self.data.at);
        let ledger = Arc::make_mut(self.data.unindexed().backups);
        let mut turn = ReportContext { ledger, agent, at, news: Vec::new() };
        match report {
            BackupReport::Plan(schedule) => turn.plan(schedule.as_ref()),
            BackupReport::Claim(what) => turn.claim(*what, work.index)?,
            BackupReport::Renew(number) => turn.renew(*number)?,
            BackupReport::Ended { taken, deleted, problem } => {
                turn.end(taken.as_deref(), deleted, problem);
            }
            BackupReport::Rehearsed(rehearsal) => turn.rehearsed(rehearsal),
        }
        for news in turn.news {
            work.emit(None, Event::Backup(news.into()));
        }
        Ok(Reply::Done)
    }

    /// Forgets the schedules and the local backups of agents that the group no longer has.
    pub(crate) fn forget_schedules(&mut self) {
        let agents = &self.data.agents;
        let is_gone = |name: &str| agents.values().all(|one| one.agent.name.as_str() != name);
        let gone = self.data.backups.schedules.iter().filter(|one| is_gone(&one.agent));
        let (gone, at) = (Vec::from_iter(gone.map(|one| one.agent.clone())), self.data.at);
        let forgets_backups = self.data.logic_version >= LOST_BACKUPS;
        for agent in gone {
            let ledger = Arc::make_mut(self.data.unindexed().backups);
            if forgets_backups
                && let Some(newest) = ledger.remove_lost_backups(|name| name == agent).pop()
            {
                // The replacement is due at once, but gets time to finish before an alert.
                ledger.since = ledger.since.max(newest.taken_at);
            }
            ReportContext { ledger, agent, at, news: Vec::new() }.plan(None);
        }
    }
}

impl ReportContext<'_> {
    fn plan(&mut self, schedule: Option<&BackupSchedule>) {
        let before = self.ledger.every();
        self.ledger.schedules.retain(|one| one.agent != self.agent);
        self.ledger.failures.retain(|one| one.agent != self.agent);
        self.ledger.schedules.extend(schedule.map(|schedule| BackupSchedule {
            agent: self.agent.clone(),
            store: cut(&schedule.store),
            every: schedule.every.max(BackupLedger::SHORTEST_PERIOD),
            rehearse: schedule.rehearse,
            unrehearsed: cut(&schedule.unrehearsed),
        }));
        self.ledger.schedules.sort_by(|one, other| one.agent.cmp(&other.agent));
        if self.ledger.every() != before {
            self.ledger.since = self.at;
        }
        if self.ledger.origin == Timestamp(0) && schedule.is_some() {
            self.ledger.origin = self.at;
        }
    }

    fn is_planned(&self) -> bool {
        self.ledger.schedules.iter().any(|one| one.agent == self.agent)
    }

    /// An agent may take over its own claim, which it had before a restart.
    fn claim(&mut self, work: BackupWork, number: u64) -> Result<(), Rejection> {
        let claim = self.ledger.claim.as_ref();
        if let Some(other) = claim.filter(|one| one.agent != self.agent && one.until > self.at) {
            return Err(Rejection::Superseded(format!("agent {} has the turn", other.agent)));
        }
        if !self.is_planned() || self.ledger.due(work).is_none_or(|due| due > self.at) {
            return Err(Rejection::Superseded("no such work is due for this agent".into()));
        }
        let (agent, at, until) = (self.agent.clone(), self.at, self.at + self.ledger.lease());
        self.ledger.claim = Some(BackupClaim { agent, work, number, at, until });
        Ok(())
    }

    fn renew(&mut self, number: u64) -> Result<(), Rejection> {
        let until = self.at + self.ledger.lease();
        match &mut self.ledger.claim {
            Some(claim) if claim.number == number && claim.agent == self.agent => {
                claim.until = until;
                Ok(())
            }
            _ => Err(Rejection::Superseded(format!("claim {number} has ended"))),
        }
    }

    /// A file exists even if its agent has lost the turn meanwhile, so it is recorded all the same.
    fn end(&mut self, taken: Option<&BackupEntry>, deleted: &[String], problem: &str) {
        let is_own = self.ledger.claim.take_if(|claim| claim.agent == self.agent).is_some();
        let mut taken = taken.map(|entry| self.own(entry));
        let entries = &self.ledger.entries;
        let is_known = taken.take_if(|new| entries.iter().any(|it| it.name == new.name)).is_some();
        if is_known && !is_own {
            return;
        }
        if let Some(entry) = taken {
            let place = entries.partition_point(|other| other.taken_at <= entry.taken_at);
            self.ledger.entries.insert(place, entry.clone());
            self.news.push(BackupNews::Taken(entry));
        }
        let deleted = deleted.iter().take(BackupLedger::MOST_DELETED);
        let deleted: Vec<String> = deleted.map(|name| cut(name)).collect();
        self.ledger.entries.retain(|entry| !deleted.contains(&entry.name));
        let beyond = self.ledger.entries.len().saturating_sub(BackupLedger::MOST_ENTRIES);
        self.ledger.entries.drain(..beyond);
        if !deleted.is_empty() {
            self.news.push(BackupNews::Deleted(deleted));
        }
        let before = self.ledger.failure_of(&self.agent).map(|failure| failure.at);
        self.ledger.failures.retain(|failure| failure.agent != self.agent);
        if !problem.is_empty() && self.is_planned() {
            let (agent, at, why) = (self.agent.clone(), self.at, cut(problem));
            let failure = BackupFailure { agent, at, why };
            if before < self.ledger.period_of(at) {
                self.news.push(BackupNews::Failed(failure.clone()));
            }
            self.ledger.failures.push(failure);
        }
    }

    fn own(&self, entry: &BackupEntry) -> BackupEntry {
        BackupEntry {
            name: cut(&entry.name),
            store: cut(&entry.store),
            agent: self.agent.clone(),
            taken_at: entry.taken_at.min(self.at),
            sha256: cut(&entry.sha256),
            state_hash: cut(&entry.state_hash),
            audit_hash: cut(&entry.audit_hash),
            follows: cut(&entry.follows),
            passed: None,
            ..*entry
        }
    }

    /// Only the agent that has the turn is heard: another one may have deleted the file since.
    fn rehearsed(&mut self, told: &BackupRehearsal) {
        if self.ledger.claim.take_if(|claim| claim.agent == self.agent).is_none() {
            return;
        }
        let rehearsal = BackupRehearsal {
            agent: self.agent.clone(),
            name: cut(&told.name),
            at: self.at,
            failure: told.failure.as_deref().map(cut),
            ..*told
        };
        let passed = rehearsal.failure.is_none();
        for entry in self.ledger.entries.iter_mut().filter(|entry| entry.name == rehearsal.name) {
            entry.passed = Some(passed);
        }
        if passed {
            self.ledger.proven = Some(rehearsal.clone());
        }
        self.ledger.rehearsal = Some(rehearsal.clone());
        self.news.push(BackupNews::Rehearsed(rehearsal));
    }
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(BackupLedger::LONGEST_TEXT)].into()
}

/// Returns the conditions that backups fail, are overdue, or could not be restored.
pub(crate) fn conditions(data: &Snapshot) -> Vec<(AlertKey, Condition)> {
    let ledger = &data.backups;
    let alert = |family: AlertFamily, agent: Option<&str>| {
        let labels = agent.map(|agent| ("agent", agent));
        let key = AlertKey::new(family.label(), agent.unwrap_or("cluster"));
        (key, Condition::new(family, family.severity(None), labels))
    };
    let failing = ledger.failures.iter();
    let mut all: Vec<_> =
        failing.map(|one| alert(AlertFamily::BackupFails, Some(one.agent.as_str()))).collect();
    if ledger.overdue_at().is_some_and(|overdue| overdue <= data.at) {
        all.push(alert(AlertFamily::BackupOverdue, None));
    }
    if ledger.rehearsed().is_some_and(|last| last.failure.is_some()) && ledger.rehearse().is_some()
    {
        all.push(alert(AlertFamily::RehearsalFailed, None));
    }
    all
}
