//! The book and its file, under wrong clocks, floods and a damaged disk.

use std::time::Duration;

use holdfast_api::failover::offline_backend::OfflineRefusal;
use holdfast_failover::overrides::Order;
use holdfast_state::Actor;
use holdfast_state::audit::spool::Deed;
use holdfast_state::failover::offline_override::{
    OfflineMarks, OfflineOrder, SpoolMark, StandingOrder,
};
use holdfast_types::Timestamp;

use super::file;
use super::ledger::{
    COUNT_EVERY, MOST_EVENTS, MOST_REFUSALS, OfflineBook, OfflineHold, ValidityInputs,
};
use super::serials::SerialsByZone;

const MINUTE: Duration = Duration::from_secs(60);
const NOON: Timestamp = Timestamp(1_767_268_800_000);

fn pin(signed_at: Timestamp) -> OfflineOrder {
    OfflineOrder {
        cluster: "prod".into(),
        service: "shop".parse().expect("an id"),
        order: Some(Order::Pin("us".parse().expect("a name"))),
        signed_at,
        lasting: 10 * MINUTE,
        reason: "fire".into(),
        ticket: String::new(),
    }
}

fn clearing(signed_at: Timestamp) -> OfflineOrder {
    OfflineOrder { order: None, ..pin(signed_at) }
}

fn take(book: &mut OfflineBook, order: OfflineOrder, now: Timestamp) -> Result<(), OfflineRefusal> {
    if book.admit(&order, now, &OfflineMarks::default())?.is_some() {
        return Ok(());
    }
    let (key, by, left) = ("k".into(), "ann".into(), order.lasting);
    let standing = StandingOrder { order, key, by, taken_at: now, left };
    let hold = OfflineHold { standing, counted_at: now, computed_at: (0, 1), names: Vec::new() };
    book.take(hold, &Actor::system())
}

fn pinned() -> OfflineBook {
    let mut book = OfflineBook::new("prod", 1);
    take(&mut book, pin(NOON), NOON).expect("it is new");
    book
}

fn count(book: &mut OfflineBook, now: Timestamp, passed: Duration) {
    let (trusted, marks) = (["k".to_owned()], OfflineMarks::default());
    book.count(&ValidityInputs { now, passed, trusted: &trusted, marks: &marks }, 0);
}

fn kinds(book: &OfflineBook) -> Vec<&'static str> {
    book.events.iter().map(|event| event.deed.kind()).collect()
}

#[test]
fn an_order_ends_by_the_wall_clock_or_by_the_time_that_passed() {
    let yesterday = NOON.before(1440 * MINUTE);
    for (now, passed, holds) in [
        (NOON + 9 * MINUTE, 9 * MINUTE, true),
        (NOON + 10 * MINUTE, Duration::ZERO, false),
        (yesterday, 9 * MINUTE, true),
        (yesterday, 10 * MINUTE, false),
    ] {
        let mut book = pinned();
        count(&mut book, now, passed);
        assert_eq!(book.held.len(), usize::from(holds), "{now} {passed:?}");
        assert_eq!(kinds(&book).contains(&"offline.order_ended"), !holds);
    }
}

#[test]
fn restarts_with_a_clock_that_always_begins_anew_use_an_order_up() {
    let (mut book, boot) = (pinned(), Timestamp(5_000));
    let restarts = (10 * MINUTE).as_secs() / COUNT_EVERY.as_secs();
    for restart in 0..restarts {
        assert_eq!(book.held.len(), 1, "{restart}");
        book.resume(boot, 2);
        count(&mut book, boot, Duration::ZERO);
    }
    assert!(book.held.is_empty());
}

#[test]
fn a_key_that_is_no_longer_trusted_ends_its_order() {
    let (mut book, marks) = (pinned(), OfflineMarks::default());
    book.count(
        &ValidityInputs { now: NOON, passed: Duration::ZERO, trusted: &[], marks: &marks },
        0,
    );
    assert!(book.held.is_empty());
}

#[test]
fn an_order_is_void_elsewhere_at_another_time_and_after_a_newer_one() {
    let mut book = pinned();
    take(&mut book, pin(NOON), NOON).expect("a repetition is no fault");
    assert_eq!(kinds(&book), ["offline.order_taken"]);
    let now = NOON + MINUTE;
    take(&mut book, clearing(now), now).expect("it is newer");
    let cleared = book.clone();
    for (order, why) in [
        (pin(NOON), "cleared or replaced"),
        (pin(now), "cleared or replaced"),
        (pin(NOON.before(20 * MINUTE)), "expired"),
        (pin(now + 6 * MINUTE), "dated in the future"),
        (OfflineOrder { cluster: "test".into(), ..pin(now + MINUTE) }, "for cluster test"),
    ] {
        let refused = take(&mut book, order, now);
        assert!(
            matches!(&refused, Err(OfflineRefusal::Void(text)) if text.contains(why)),
            "{refused:?}"
        );
    }
    assert!(book == cleared && book.held.is_empty());
}

#[test]
fn a_flood_of_refusals_crowds_nothing_out_and_a_full_spool_still_ends_orders() {
    let mut book = pinned();
    let mut fill = |deed: Deed| {
        let mut add = || book.record(NOON, Actor::system(), deed.clone());
        (0..=MOST_EVENTS).take_while(|_| add().is_ok()).count()
    };
    let (command, reason, message) = ("pause".into(), "DENIED".into(), "no".into());
    assert_eq!(fill(Deed::Refused { command, reason, message }), MOST_REFUSALS);
    assert_eq!(fill(Deed::BackupTaken { what: "all".into() }), MOST_EVENTS - MOST_REFUSALS - 1);
    let now = NOON + MINUTE;
    assert_eq!(take(&mut book, pin(now), now), Err(OfflineRefusal::Full));
    take(&mut book, clearing(now), now).expect("an end has room");

    let recorded = SpoolMark { sequence: book.sequence, index: 9 };
    let marks = OfflineMarks {
        spools: std::sync::Arc::new([(1, recorded)].into()),
        ..OfflineMarks::default()
    };
    book.count(&ValidityInputs { now, passed: Duration::ZERO, trusted: &[], marks: &marks }, 42);
    let left: Vec<_> = book.events.iter().map(|event| (event.sequence, &event.deed)).collect();
    assert_eq!(left, [(recorded.sequence + 1, &Deed::Dropped { count: 42 })]);
}

#[test]
fn a_spool_keeps_its_origin_as_long_as_the_group_may_have_a_part_of_it() {
    let mut book = pinned();
    book.resume(NOON, 2);
    assert_eq!(book.origin, 1);
    book.events.clear();
    book.resume(NOON, 2);
    assert_eq!(book.origin, 2);
}

#[test]
fn a_file_that_is_damaged_or_foreign_orders_nothing_and_its_loss_is_recorded() {
    let dir = tempfile::tempdir().expect("a directory");
    let (book, path) = (pinned(), dir.path().join(file::FILE));
    file::write(dir.path(), &book).expect("it can be written");
    assert_eq!(file::read(dir.path(), "prod").expect("whole"), Some(book));
    assert!(file::read(dir.path(), "test").is_err());
    let whole = std::fs::read(&path).expect("it is there");
    for place in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[place] ^= 1;
        for bytes in [&damaged[..], &whole[..place]] {
            std::fs::write(&path, bytes).expect("it can be written");
            assert!(
                matches!(file::read(dir.path(), "prod"), Err(file::LoadError::Useless(_))),
                "{place}"
            );
        }
    }
    let anew =
        file::read_or_set_aside(dir.path(), "prod", NOON).expect("it goes on").expect("a book");
    assert_eq!((kinds(&anew), anew.held.len()), (vec!["offline.refused"], 0));
    assert!(dir.path().join(file::SET_ASIDE).exists());
}

fn serials(serial: u32) -> SerialsByZone {
    [("example.test".parse().expect("a name"), serial)].into()
}

#[test]
fn an_offline_serial_stays_ahead_of_the_group_and_grows_only_with_a_change() {
    let mut book = pinned();
    for (agreed, changed, expected) in
        [(u32::MAX, true, 1), (6, false, 7), (6, false, 7), (6, true, 9), (10, false, 11)]
    {
        book.advance_zone_serials(&serials(agreed), changed);
        assert_eq!(book.serials, serials(expected));
    }
}

#[test]
fn an_offline_serial_survives_a_restart_and_an_expiry_until_the_group_has_recorded_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut book = pinned();
    book.advance_zone_serials(&serials(6), true);
    file::write(dir.path(), &book).expect("it can be written");
    let mut book = file::read(dir.path(), "prod").expect("intact").expect("a book");
    assert!(book.serials_after_overrides_end().is_empty());

    let marks = OfflineMarks::default();
    let expired = ValidityInputs { now: NOON, passed: 10 * MINUTE, trusted: &[], marks: &marks };
    assert_eq!(book.served_serials(&expired), serials(9), "before the end is stored");
    book.count(&expired, 0);
    assert_eq!(book.served_serials(&expired), serials(9));
    assert_eq!(book.serials_after_overrides_end(), serials(9));

    let recorded = SpoolMark { sequence: book.sequence, index: 9 };
    let marks = OfflineMarks {
        spools: std::sync::Arc::new([(1, recorded)].into()),
        ..OfflineMarks::default()
    };
    book.count(&ValidityInputs { marks: &marks, ..expired }, 0);
    assert!(book.serials.is_empty());
}
