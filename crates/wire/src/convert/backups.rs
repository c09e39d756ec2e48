//! The record of scheduled backups, and what agents report of them.

use holdfast_core::backups::{
    BackupClaim, BackupEntry, BackupFailure, BackupLedger, BackupNews, BackupRehearsal,
    BackupReport, BackupSchedule, BackupWork,
};
use holdfast_core::{AgentId, Command, Timestamp};

use super::Convert;
use super::primitive::{enumerated, enumeration, from_list, from_ms, list, ms, optional};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::report_backup::Report;
use crate::pb::v1 as pb;
use crate::pb::v1::backup_news::News;

enumeration!(BackupWork, BackupWork { Take, Rehearse });

impl Convert for BackupLedger {
    type Proto = pb::BackupLedger;

    fn to_proto(&self) -> pb::BackupLedger {
        pb::BackupLedger {
            origin_ms: self.origin.0,
            since_ms: self.since.0,
            schedules: list(&self.schedules),
            claim: self.claim.as_ref().map(Convert::to_proto),
            entries: list(&self.entries),
            failures: list(&self.failures),
            rehearsal: self.rehearsal.as_ref().map(Convert::to_proto),
            proven: self.proven.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: pb::BackupLedger) -> Result<Self, DecodeError> {
        Ok(Self {
            origin: Timestamp(proto.origin_ms),
            since: Timestamp(proto.since_ms),
            schedules: from_list("schedules", proto.schedules)?,
            claim: optional("claim", proto.claim)?,
            entries: from_list("entries", proto.entries)?,
            failures: from_list("failures", proto.failures)?,
            rehearsal: optional("rehearsal", proto.rehearsal)?,
            proven: optional("proven", proto.proven)?,
        })
    }
}

impl Convert for BackupSchedule {
    type Proto = pb::BackupSchedule;

    fn to_proto(&self) -> pb::BackupSchedule {
        pb::BackupSchedule {
            agent: self.agent.clone(),
            store: self.store.clone(),
            every_ms: ms(self.every),
            rehearse_ms: ms(self.rehearse),
            unrehearsed: self.unrehearsed.clone(),
        }
    }

    fn from_proto(proto: pb::BackupSchedule) -> Result<Self, DecodeError> {
        Ok(Self {
            agent: proto.agent,
            store: proto.store,
            every: from_ms(proto.every_ms),
            rehearse: from_ms(proto.rehearse_ms),
            unrehearsed: proto.unrehearsed,
        })
    }
}

impl Convert for BackupClaim {
    type Proto = pb::BackupClaim;

    fn to_proto(&self) -> pb::BackupClaim {
        pb::BackupClaim {
            agent: self.agent.clone(),
            work: self.work.to_proto(),
            number: self.number,
            at_ms: self.at.0,
            until_ms: self.until.0,
        }
    }

    fn from_proto(proto: pb::BackupClaim) -> Result<Self, DecodeError> {
        Ok(Self {
            agent: proto.agent,
            work: enumerated("work", proto.work)?,
            number: proto.number,
            at: Timestamp(proto.at_ms),
            until: Timestamp(proto.until_ms),
        })
    }
}

impl Convert for BackupEntry {
    type Proto = pb::BackupEntry;

    fn to_proto(&self) -> pb::BackupEntry {
        pb::BackupEntry {
            name: self.name.clone(),
            store: self.store.clone(),
            agent: self.agent.clone(),
            taken_at_ms: self.taken_at.0,
            index: self.index,
            bytes: self.bytes,
            sha256: self.sha256.clone(),
            state_hash: self.state_hash.clone(),
            audit_length: self.audit_length,
            audit_hash: self.audit_hash.clone(),
            follows: self.follows.clone(),
            passed: self.passed,
        }
    }

    fn from_proto(proto: pb::BackupEntry) -> Result<Self, DecodeError> {
        Ok(Self {
            name: proto.name,
            store: proto.store,
            agent: proto.agent,
            taken_at: Timestamp(proto.taken_at_ms),
            index: proto.index,
            bytes: proto.bytes,
            sha256: proto.sha256,
            state_hash: proto.state_hash,
            audit_length: proto.audit_length,
            audit_hash: proto.audit_hash,
            follows: proto.follows,
            passed: proto.passed,
        })
    }
}

impl Convert for BackupFailure {
    type Proto = pb::BackupFailure;

    fn to_proto(&self) -> pb::BackupFailure {
        pb::BackupFailure { agent: self.agent.clone(), at_ms: self.at.0, why: self.why.clone() }
    }

    fn from_proto(proto: pb::BackupFailure) -> Result<Self, DecodeError> {
        Ok(Self { agent: proto.agent, at: Timestamp(proto.at_ms), why: proto.why })
    }
}

impl Convert for BackupRehearsal {
    type Proto = pb::BackupRehearsal;

    fn to_proto(&self) -> pb::BackupRehearsal {
        pb::BackupRehearsal {
            agent: self.agent.clone(),
            name: self.name.clone(),
            at_ms: self.at.0,
            took_ms: ms(self.took),
            records: self.records,
            secrets: self.secrets,
            failure: self.failure.clone(),
        }
    }

    fn from_proto(proto: pb::BackupRehearsal) -> Result<Self, DecodeError> {
        Ok(Self {
            agent: proto.agent,
            name: proto.name,
            at: Timestamp(proto.at_ms),
            took: from_ms(proto.took_ms),
            records: proto.records,
            secrets: proto.secrets,
            failure: proto.failure,
        })
    }
}

impl Convert for BackupNews {
    type Proto = pb::BackupNews;

    fn to_proto(&self) -> pb::BackupNews {
        let news = match self {
            Self::Taken(entry) => News::Taken(entry.to_proto()),
            Self::Failed(failure) => News::Failed(failure.to_proto()),
            Self::Deleted(names) => News::Deleted(pb::DeletedBackups { names: names.clone() }),
            Self::Rehearsed(rehearsal) => News::Rehearsed(rehearsal.to_proto()),
        };
        pb::BackupNews { news: Some(news) }
    }

    fn from_proto(proto: pb::BackupNews) -> Result<Self, DecodeError> {
        match proto.news.ok_or_else(|| DecodeError::missing("news"))? {
            News::Taken(entry) => Convert::from_proto(entry).map(Self::Taken),
            News::Failed(failure) => Convert::from_proto(failure).map(Self::Failed),
            News::Deleted(deleted) => Ok(Self::Deleted(deleted.names)),
            News::Rehearsed(rehearsal) => Convert::from_proto(rehearsal).map(Self::Rehearsed),
        }
    }
}

pub(super) fn report(agent: AgentId, report: &BackupReport) -> internal::ReportBackup {
    let report = match report {
        BackupReport::Plan(schedule) => {
            let schedule = schedule.as_ref().map(Convert::to_proto);
            Report::Plan(internal::BackupPlan { schedule })
        }
        BackupReport::Claim(work) => Report::Claim(work.to_proto()),
        BackupReport::Renew(number) => Report::Renew(*number),
        BackupReport::Ended { taken, deleted, problem } => Report::Ended(internal::BackupEnd {
            taken: taken.as_deref().map(Convert::to_proto),
            deleted: deleted.clone(),
            problem: problem.clone(),
        }),
        BackupReport::Rehearsed(rehearsal) => Report::Rehearsed(rehearsal.to_proto()),
    };
    internal::ReportBackup { agent: agent.0, report: Some(report) }
}

pub(super) fn from_report(proto: internal::ReportBackup) -> Result<Command, DecodeError> {
    let report = match proto.report.ok_or_else(|| DecodeError::missing("report"))? {
        Report::Plan(plan) => BackupReport::Plan(optional("schedule", plan.schedule)?),
        Report::Claim(work) => BackupReport::Claim(enumerated("claim", work)?),
        Report::Renew(number) => BackupReport::Renew(number),
        Report::Ended(internal::BackupEnd { taken, deleted, problem }) => {
            BackupReport::Ended { taken: optional("taken", taken)?.map(Box::new), deleted, problem }
        }
        Report::Rehearsed(rehearsal) => BackupReport::Rehearsed(Convert::from_proto(rehearsal)?),
    };
    Ok(Command::ReportBackup { agent: AgentId(proto.agent), report })
}
