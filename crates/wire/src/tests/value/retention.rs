//! Arbitrary commands and events of retention.

use holdfast_state::audit::retention::{
    HoldScope, KeepRule, LegalHold, Pruning, RetentionChange, RetentionClass, RetentionNews,
    RetentionReport, StreamCursor,
};

use super::*;

fn class() -> impl Strategy<Value = RetentionClass> {
    select(RetentionClass::ALL.to_vec())
}

fn keep_rules() -> impl Strategy<Value = Vec<KeepRule>> {
    vec((class(), of(ms())).prop_map(|(class, keep)| KeepRule { class, keep }), 0..3)
}

fn scope() -> impl Strategy<Value = HoldScope> {
    let parts = (of(stamp()), of(stamp()), of(service_id()));
    parts.prop_map(|(from, until, service)| HoldScope { from, until, service })
}

fn hold() -> impl Strategy<Value = LegalHold> {
    let parts = (any::<u64>(), scope(), text(), text(), stamp());
    parts.prop_map(|(id, scope, reason, by, at)| LegalHold { id, scope, reason, by, at })
}

fn cursor() -> impl Strategy<Value = StreamCursor> {
    let parts = (resource_name(), any::<u64>(), text(), any::<u64>());
    parts.prop_map(|(name, sent, problem, rewinds)| StreamCursor { name, sent, problem, rewinds })
}

fn pruning() -> impl Strategy<Value = Pruning> {
    let parts = (any::<u64>(), class(), vec(any::<(u64, u64)>(), 0..3), stamp(), text(), text());
    parts.prop_map(|(number, class, ranges, through, digest, archive)| Pruning {
        number,
        class,
        ranges,
        through,
        digest,
        archive,
    })
}

pub(super) fn retention_command() -> impl Strategy<Value = Command> {
    let keep = |(rules, (needs_archive, below_floor))| RetentionChange::Keep {
        rules,
        needs_archive,
        below_floor,
    };
    let change = prop_oneof![
        (keep_rules(), any::<(Option<bool>, bool)>()).prop_map(keep),
        scope().prop_map(RetentionChange::PlaceHold),
        any::<u64>().prop_map(RetentionChange::ReleaseHold),
        resource_name().prop_map(RetentionChange::ForgetStream),
        (resource_name(), any::<u64>())
            .prop_map(|(name, from)| RetentionChange::RewindStream { name, from }),
    ];
    let report = prop_oneof![
        pruning().prop_map(RetentionReport::Prune),
        cursor().prop_map(RetentionReport::Stream),
        text().prop_map(RetentionReport::Problem),
    ];
    prop_oneof![
        (change, text()).prop_map(|(change, reason)| Command::ChangeRetention { change, reason }),
        report.prop_map(Command::ReportRetention),
    ]
}

pub(super) fn retention_event() -> impl Strategy<Value = Event> {
    let news = prop_oneof![
        (keep_rules(), any::<bool>())
            .prop_map(|(rules, needs_archive)| RetentionNews::Kept { rules, needs_archive }),
        hold().prop_map(RetentionNews::HoldPlaced),
        hold().prop_map(RetentionNews::HoldReleased),
        cursor().prop_map(RetentionNews::StreamForgotten),
        cursor().prop_map(RetentionNews::StreamRewound),
    ];
    prop_oneof![
        (news, text()).prop_map(|(news, reason)| Event::RetentionChanged { news, reason }),
        pruning().prop_map(Event::AuditPruned),
        (class(), any::<u64>(), text()).prop_map(|(class, pruning, before)| Event::RecordPruned {
            class,
            pruning,
            before
        }),
    ]
}
