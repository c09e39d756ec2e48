//! Retention of audit records: rules, legal holds, prunings, and the cursors of streams.

use holdfast_state::Command;
use holdfast_state::audit::retention::{
    HoldScope, KeepRule, LegalHold, PrunedClass, Pruning, Retention, RetentionChange,
    RetentionClass, RetentionNews, RetentionReport, StreamCursor,
};
use holdfast_state::log::event::Event;

use crate::convert::Convert;
use crate::convert::mapping::{
    Inline, List, MapEntries, Millis, Nested, Required, Text, entry, message, oneof, oneof_message,
};
use crate::convert::primitive::{enumeration, from_list, list, parse};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::report_retention::Report;
use crate::pb::v1 as pb;
use crate::pb::v1::retention_change::Change;
use crate::pb::v1::retention_changed::News;

enumeration!(RetentionClass, RetentionClass { Audit, Incident, Alert, Probe, Notification });

message!(KeepRule => pb::KeepRule { class: Nested, keep as keep_ms: Option<Millis> });

message!(HoldScope => pb::HoldScope {
    from as from_ms: Option<Millis>,
    until as until_ms: Option<Millis>,
    service: Option<Text>,
});

message!(LegalHold => pb::LegalHold { id, scope: Required, reason, by, at as at_ms: Millis });

message!(PrunedClass => pb::PrunedClass { class: Nested, records, through as through_ms: Millis });

message!(StreamCursor => pb::StreamCursor { name: Text, sent, problem, rewinds });

message!(Retention => pb::Retention {
    revision,
    rules: List,
    needs_archive,
    holds: List,
    pruned: List,
    streams: List,
    problem,
});

message!(Pruning => pb::Pruning {
    number,
    class: Nested,
    ranges: MapEntries,
    through as through_ms: Millis,
    digest,
    archive,
});

entry!((u64, u64) => pb::SequenceRange { first => last });

oneof_message!(RetentionReport => internal::ReportRetention { report }, "report");
oneof!(RetentionReport => Report {
    Prune(pruning: Inline),
    Stream(cursor: Inline) as Cursor,
    Problem(problem),
});

pub(crate) fn change(change: &RetentionChange, reason: &str) -> pb::RetentionChange {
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

pub(crate) fn changed(news: &RetentionNews, reason: &str) -> pb::RetentionChanged {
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
