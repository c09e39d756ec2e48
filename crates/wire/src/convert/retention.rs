//! Retention of audit records: rules, legal holds, prunings, and the cursors of streams.

use holdfast_core::event::Event;
use holdfast_core::retention::{
    HoldScope, KeepRule, LegalHold, PrunedClass, Pruning, Retention, RetentionChange,
    RetentionClass, RetentionNews, RetentionReport, StreamCursor,
};
use holdfast_core::{Command, Timestamp};

use super::Convert;
use super::primitive::{
    enumerated, enumeration, from_list, from_ms, list, ms, parse, parse_option, required,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::report_retention::Report;
use crate::pb::v1 as pb;
use crate::pb::v1::retention_change::Change;
use crate::pb::v1::retention_changed::News;

enumeration!(RetentionClass, RetentionClass { Audit, Incident, Alert, Probe, Notification });

impl Convert for KeepRule {
    type Proto = pb::KeepRule;

    fn to_proto(&self) -> pb::KeepRule {
        pb::KeepRule { class: self.class.to_proto(), keep_ms: self.keep.map(ms) }
    }

    fn from_proto(proto: pb::KeepRule) -> Result<Self, DecodeError> {
        Ok(Self { class: enumerated("class", proto.class)?, keep: proto.keep_ms.map(from_ms) })
    }
}

impl Convert for HoldScope {
    type Proto = pb::HoldScope;

    fn to_proto(&self) -> pb::HoldScope {
        pb::HoldScope {
            from_ms: self.from.map(|at| at.0),
            until_ms: self.until.map(|at| at.0),
            service: self.service.as_ref().map(ToString::to_string),
        }
    }

    fn from_proto(proto: pb::HoldScope) -> Result<Self, DecodeError> {
        Ok(Self {
            from: proto.from_ms.map(Timestamp),
            until: proto.until_ms.map(Timestamp),
            service: parse_option("service", proto.service.as_ref())?,
        })
    }
}

impl Convert for LegalHold {
    type Proto = pb::LegalHold;

    fn to_proto(&self) -> pb::LegalHold {
        pb::LegalHold {
            id: self.id,
            scope: Some(self.scope.to_proto()),
            reason: self.reason.clone(),
            by: self.by.clone(),
            at_ms: self.at.0,
        }
    }

    fn from_proto(proto: pb::LegalHold) -> Result<Self, DecodeError> {
        let pb::LegalHold { id, scope, reason, by, at_ms } = proto;
        Ok(Self { id, scope: required("scope", scope)?, reason, by, at: Timestamp(at_ms) })
    }
}

impl Convert for PrunedClass {
    type Proto = pb::PrunedClass;

    fn to_proto(&self) -> pb::PrunedClass {
        let class = self.class.to_proto();
        pb::PrunedClass { class, records: self.records, through_ms: self.through.0 }
    }

    fn from_proto(proto: pb::PrunedClass) -> Result<Self, DecodeError> {
        let class = enumerated("class", proto.class)?;
        Ok(Self { class, records: proto.records, through: Timestamp(proto.through_ms) })
    }
}

impl Convert for StreamCursor {
    type Proto = pb::StreamCursor;

    fn to_proto(&self) -> pb::StreamCursor {
        let (name, problem) = (self.name.to_string(), self.problem.clone());
        pb::StreamCursor { name, sent: self.sent, problem, rewinds: self.rewinds }
    }

    fn from_proto(proto: pb::StreamCursor) -> Result<Self, DecodeError> {
        let pb::StreamCursor { name, sent, problem, rewinds } = proto;
        Ok(Self { name: parse("name", &name)?, sent, problem, rewinds })
    }
}

impl Convert for Retention {
    type Proto = pb::Retention;

    fn to_proto(&self) -> pb::Retention {
        pb::Retention {
            revision: self.revision,
            rules: list(&self.rules),
            needs_archive: self.needs_archive,
            holds: list(&self.holds),
            pruned: list(&self.pruned),
            streams: list(&self.streams),
            problem: self.problem.clone(),
        }
    }

    fn from_proto(proto: pb::Retention) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: proto.revision,
            rules: from_list("rules", proto.rules)?,
            needs_archive: proto.needs_archive,
            holds: from_list("holds", proto.holds)?,
            pruned: from_list("pruned", proto.pruned)?,
            streams: from_list("streams", proto.streams)?,
            problem: proto.problem,
        })
    }
}

impl Convert for Pruning {
    type Proto = pb::Pruning;

    fn to_proto(&self) -> pb::Pruning {
        let range = |&(first, last): &(u64, u64)| pb::SequenceRange { first, last };
        pb::Pruning {
            number: self.number,
            class: self.class.to_proto(),
            ranges: self.ranges.iter().map(range).collect(),
            through_ms: self.through.0,
            digest: self.digest.clone(),
            archive: self.archive.clone(),
        }
    }

    fn from_proto(proto: pb::Pruning) -> Result<Self, DecodeError> {
        Ok(Self {
            number: proto.number,
            class: enumerated("class", proto.class)?,
            ranges: proto.ranges.iter().map(|range| (range.first, range.last)).collect(),
            through: Timestamp(proto.through_ms),
            digest: proto.digest,
            archive: proto.archive,
        })
    }
}

impl Convert for RetentionReport {
    type Proto = internal::ReportRetention;

    fn to_proto(&self) -> internal::ReportRetention {
        let report = match self {
            Self::Prune(pruning) => Report::Prune(pruning.to_proto()),
            Self::Stream(cursor) => Report::Cursor(cursor.to_proto()),
            Self::Problem(problem) => Report::Problem(problem.clone()),
        };
        internal::ReportRetention { report: Some(report) }
    }

    fn from_proto(proto: internal::ReportRetention) -> Result<Self, DecodeError> {
        match proto.report.ok_or_else(|| DecodeError::missing("report"))? {
            Report::Prune(pruning) => Pruning::from_proto(pruning).map(Self::Prune),
            Report::Cursor(cursor) => StreamCursor::from_proto(cursor).map(Self::Stream),
            Report::Problem(problem) => Ok(Self::Problem(problem)),
        }
    }
}

pub(super) fn change(change: &RetentionChange, reason: &str) -> pb::RetentionChange {
    let change = match change {
        RetentionChange::Keep { rules, needs_archive, below_floor } => {
            Change::Keep(pb::KeepRules {
                rules: list(rules),
                needs_archive: *needs_archive,
                below_floor: *below_floor,
            })
        }
        RetentionChange::PlaceHold(scope) => Change::PlaceHold(scope.to_proto()),
        RetentionChange::ReleaseHold(id) => Change::ReleaseHold(*id),
        RetentionChange::ForgetStream(name) => Change::ForgetStream(name.to_string()),
        RetentionChange::RewindStream { name, from } => {
            Change::RewindStream(pb::StreamRewind { name: name.to_string(), from_sequence: *from })
        }
    };
    pb::RetentionChange { change: Some(change), reason: reason.into() }
}

/// Returns the command for a change of retention. Errors: what is wrong, and in which field.
pub fn retention_command(proto: pb::RetentionChange) -> Result<Command, DecodeError> {
    let change = match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
        Change::Keep(pb::KeepRules { rules, needs_archive, below_floor }) => {
            RetentionChange::Keep { rules: from_list("rules", rules)?, needs_archive, below_floor }
        }
        Change::PlaceHold(scope) => RetentionChange::PlaceHold(HoldScope::from_proto(scope)?),
        Change::ReleaseHold(id) => RetentionChange::ReleaseHold(id),
        Change::ForgetStream(name) => RetentionChange::ForgetStream(parse("name", &name)?),
        Change::RewindStream(pb::StreamRewind { name, from_sequence }) => {
            RetentionChange::RewindStream { name: parse("name", &name)?, from: from_sequence }
        }
    };
    Ok(Command::ChangeRetention { change, reason: proto.reason })
}

pub(super) fn changed(news: &RetentionNews, reason: &str) -> pb::RetentionChanged {
    let news = match news {
        RetentionNews::Kept { rules, needs_archive } => News::Kept(pb::KeepRules {
            rules: list(rules),
            needs_archive: Some(*needs_archive),
            below_floor: false,
        }),
        RetentionNews::HoldPlaced(hold) => News::HoldPlaced(hold.to_proto()),
        RetentionNews::HoldReleased(hold) => News::HoldReleased(hold.to_proto()),
        RetentionNews::StreamForgotten(cursor) => News::StreamForgotten(cursor.to_proto()),
        RetentionNews::StreamRewound(cursor) => News::StreamRewound(cursor.to_proto()),
    };
    pb::RetentionChanged { news: Some(news), reason: reason.into() }
}

pub(super) fn from_changed(proto: pb::RetentionChanged) -> Result<Event, DecodeError> {
    let news = match proto.news.ok_or_else(|| DecodeError::missing("news"))? {
        News::Kept(kept) => RetentionNews::Kept {
            needs_archive: kept.needs_archive.unwrap_or_default(),
            rules: from_list("rules", kept.rules)?,
        },
        News::HoldPlaced(hold) => RetentionNews::HoldPlaced(LegalHold::from_proto(hold)?),
        News::HoldReleased(hold) => RetentionNews::HoldReleased(LegalHold::from_proto(hold)?),
        News::StreamForgotten(cursor) => {
            RetentionNews::StreamForgotten(StreamCursor::from_proto(cursor)?)
        }
        News::StreamRewound(cursor) => {
            RetentionNews::StreamRewound(StreamCursor::from_proto(cursor)?)
        }
    };
    Ok(Event::RetentionChanged { news, reason: proto.reason })
}
