//! Arbitrary objectives, and entries of their ledgers.

use holdfast_ops::resource::{
    BudgetMethod, ExclusionMode, ExclusionType, Indicator, Percent, Period, UnknownTime,
};
use holdfast_ops::slo::{
    BurnState, Burning, EventCount, Excluded, Fitness, Ledger, LedgerEntry, LevelStep, Objective,
    PartialWindow, PartialWindows, SliceCount, SloTerms, Trail, TrailTurn, Trails,
};
use proptest::array::uniform4;
use proptest::collection::btree_map;

use super::*;

fn terms() -> impl Strategy<Value = SloTerms> {
    let measure = (select(Indicator::ALL), select(BudgetMethod::ALL));
    let modes = (select(UnknownTime::ALL), select(ExclusionMode::ALL));
    (service_id(), measure, modes, (ms(), ms()), any::<([u32; 3], bool)>()).prop_map(
        |(service, (indicator, method), (unknown, exclusions), times, (numbers, alerts))| {
            SloTerms {
                service,
                indicator,
                target: Percent(numbers[0]),
                period: Period(times.0),
                slice: Period(times.1),
                method,
                slice_target: Percent(numbers[1]),
                unknown,
                exclusions,
                min_bad: numbers[2],
                alerts,
            }
        },
    )
}

fn count() -> impl Strategy<Value = EventCount> {
    any::<(u64, u64)>().prop_map(|(bad, total)| EventCount { bad, total })
}

fn slices() -> impl Strategy<Value = Vec<SliceCount>> {
    vec((stamp(), of(count())).prop_map(|(at, count)| SliceCount { at, count }), 0..3)
}

fn excluded() -> impl Strategy<Value = Excluded> {
    let spans = vec((stamp(), stamp()).prop_map(|(from, until)| Span { from, until }), 1..3);
    (resource_name(), select(ExclusionType::ALL), any::<bool>(), spans).prop_map(
        |(name, kind, retroactive, spans)| {
            let source = ResourceKey { kind: ResourceKind::Exclusion, name };
            Excluded { source, kind, retroactive, spans }
        },
    )
}

pub(super) fn objective_event() -> impl Strategy<Value = Event> {
    let step = (stamp(), any::<Option<u32>>()).prop_map(|(from, level)| LevelStep { from, level });
    let entry = prop_oneof![
        terms().prop_map(LedgerEntry::Began),
        terms().prop_map(LedgerEntry::Changed),
        vec(step, 0..3).prop_map(LedgerEntry::Levels),
        slices().prop_map(LedgerEntry::Events),
        excluded().prop_map(|Excluded { source, kind, retroactive, spans }| {
            LedgerEntry::Excluded { source, kind, span: spans[0], retroactive }
        }),
        (excluded(), stamp())
            .prop_map(|(one, from)| LedgerEntry::Included { source: one.source, from }),
    ];
    (resource_name(), entry).prop_map(|(slo, entry)| Event::ObjectiveRecorded { slo, entry })
}

pub(super) fn record_events() -> impl Strategy<Value = Command> {
    (resource_name(), any::<Option<u64>>(), slices())
        .prop_map(|(slo, term, slices)| Command::RecordEvents { slo, term, slices })
}

fn burning() -> impl Strategy<Value = Burning> {
    let rule = prop_oneof![
        Just(BurnState::Quiet),
        Just(BurnState::Firing),
        stamp().prop_map(BurnState::Recovering)
    ];
    (uniform4(rule), any::<bool>(), of(stamp())).prop_map(|(rules, unmeasured, due)| Burning {
        rules,
        unmeasured,
        due,
    })
}

fn trails() -> impl Strategy<Value = Trails> {
    let fitness = select(vec![Fitness::Unknown, Fitness::Good, Fitness::Bad]);
    let turn = (stamp(), any::<Option<u32>>(), fitness)
        .prop_map(|(at, weight, fitness)| TrailTurn { at, weight, fitness });
    let trail = (text(), vec(turn, 0..3)).prop_map(|(place, turns)| Trail { place, turns });
    (stamp(), btree_map(text(), trail, 0..3))
        .prop_map(|(settled, endpoints)| Trails { settled, endpoints })
}

fn partial_windows() -> impl Strategy<Value = PartialWindows> {
    let window = (excluded(), vec(text(), 0..3)).prop_map(|(one, endpoints)| PartialWindow {
        source: one.source,
        span: one.spans[0],
        endpoints: endpoints.into_iter().collect(),
    });
    (vec(window, 0..3), stamp())
        .prop_map(|(windows, excludes_from)| PartialWindows { windows, excludes_from })
}

pub(crate) fn objective() -> impl Strategy<Value = Objective> {
    let ledger = (vec(any::<[u64; 5]>(), 0..4), any::<Option<u32>>()).prop_map(Ledger::from);
    let measured = (ledger, stamp(), btree_map(stamp(), count(), 0..3));
    (
        terms().boxed(),
        stamp(),
        measured.boxed(),
        vec(excluded().boxed(), 0..3),
        burning(),
        trails().boxed(),
        partial_windows().boxed(),
    )
        .prop_map(
            |(
                terms,
                since,
                (ledger, heard_until, open),
                excluded,
                burning,
                trails,
                partial_windows,
            )| {
                Objective {
                    terms,
                    since,
                    ledger,
                    heard_until,
                    open,
                    excluded,
                    burning,
                    trails,
                    partial_windows,
                }
            },
        )
}
