//! Letters that wait, fail and arrive, and leaders that die at every step.

use alloc::format;
use alloc::string::ToString;

use super::*;
use crate::alert::Labels;

/// Time after which no attempt of a former leader is under way any more.
const HELD: Duration = Duration::from_secs(22);
const NOT_TAKEN: AttemptResult =
    AttemptResult::Later { retry_at: Timestamp(0), perhaps_done: false, reason: String::new() };
const DONE: AttemptResult = AttemptResult::Done { message: None };

fn second(number: u64) -> Timestamp {
    Timestamp(number * 1000)
}

fn to(service: &str) -> Destination {
    let receiver = ResourceName::new("pager").expect("valid");
    let labels = Labels::new([("service", service)]).expect("valid");
    let group = GroupKey { receiver: receiver.clone(), route: "{}".into(), labels };
    Destination { receiver, group }
}

fn letter(number: u64, severity: Severity, firing: &[&str]) -> PendingNotification {
    let firing = firing.iter().map(|subject| AlertKey::new("Down", subject)).collect();
    PendingNotification { number, severity, firing, acknowledged: false }
}

fn write(outbox: &mut Outbox, service: &str, letter: PendingNotification) {
    let written = outbox.apply(second(0), &to(service), OutboxChange::Write(letter));
    assert_eq!(written, Ok(()));
}

/// The services and numbers of the letters that the leader of the first term may send.
fn due(outbox: &Outbox, at: Timestamp) -> Vec<(String, u64)> {
    let due = outbox.due(at, 1).into_iter();
    due.map(|(to, letter)| (to.group.labels.get("service").into(), letter.number)).collect()
}

/// Tries to send to a service in the first term.
fn attempt(
    outbox: &mut Outbox,
    service: &str,
    at: Timestamp,
    result: AttemptResult,
) -> Result<(), &'static str> {
    outbox.apply(at, &to(service), OutboxChange::Begin(1))?;
    outbox.apply(at, &to(service), OutboxChange::End(1, result))
}

#[test]
fn only_the_newest_letter_is_sent_and_one_at_a_time() {
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    write(&mut outbox, "shop", letter(2, Severity::Error, &["a", "b"]));
    assert_eq!(due(&outbox, second(1)), [("shop".to_string(), 2)]);
    assert_eq!(outbox.apply(second(1), &to("shop"), OutboxChange::Begin(1)), Ok(()));
    write(&mut outbox, "shop", letter(3, Severity::Error, &[]));
    assert!(due(&outbox, second(1)).is_empty());
    assert!(outbox.apply(second(1), &to("shop"), OutboxChange::Begin(1)).is_err());
    assert_eq!(outbox.apply(second(2), &to("shop"), OutboxChange::End(1, DONE)), Ok(()));
    assert_eq!(due(&outbox, second(2)), [("shop".to_string(), 3)]);
    assert_eq!(attempt(&mut outbox, "shop", second(3), DONE), Ok(()));
    assert_eq!(outbox, Outbox::default());
}

#[test]
fn a_new_leader_waits_for_the_attempt_of_the_former_one() {
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    let mut begin = |at, term| outbox.apply(at, &to("shop"), OutboxChange::Begin(term)).is_ok();
    assert!(begin(second(1), 2));
    assert!(!begin(second(1), 3));
    assert!(!begin(second(1) + HELD, 1), "a former leader sends nothing");
    assert!(begin(second(1) + HELD, 3));
    let late = outbox.apply(second(30), &to("shop"), OutboxChange::End(2, DONE));
    assert!(late.is_err(), "it does not end the attempt of another leader");
}

/// After two hours, people hear of what still matters, and of nothing else.
#[test]
fn a_receiver_that_was_away_gets_only_what_still_matters() {
    let mut outbox = Outbox::default();
    for (number, service) in [(1, "known"), (2, "brief"), (3, "lasting")] {
        write(&mut outbox, service, letter(number, Severity::Error, &["a"]));
    }
    assert_eq!(attempt(&mut outbox, "known", second(1), DONE), Ok(()));
    for minute in 1..120 {
        for service in ["brief", "lasting"] {
            assert_eq!(attempt(&mut outbox, service, second(60 * minute), NOT_TAKEN), Ok(()));
        }
    }
    write(&mut outbox, "known", letter(4, Severity::Error, &[]));
    write(&mut outbox, "brief", letter(5, Severity::Error, &[]));
    let expected = [("lasting".to_string(), 3), ("known".to_string(), 4)];
    assert_eq!(due(&outbox, second(7200)), expected);
}

#[test]
fn a_letter_on_hold_is_not_sent_and_keeps_its_place() {
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    assert_eq!(outbox.apply(second(1), &to("shop"), OutboxChange::Begin(1)), Ok(()));
    outbox.hold(&to("shop"), true);
    assert_eq!(outbox.apply(second(2), &to("shop"), OutboxChange::End(1, NOT_TAKEN)), Ok(()));
    assert!(due(&outbox, second(9)).is_empty() && outbox.places.are_ranked());
    outbox.hold(&to("shop"), false);
    assert_eq!(due(&outbox, second(9)), [("shop".to_string(), 1)]);
    assert_eq!(outbox.apply(second(9), &to("shop"), OutboxChange::Begin(1)), Ok(()));
    outbox.hold(&to("shop"), true);
    assert_eq!(outbox.apply(second(9), &to("shop"), OutboxChange::End(1, DONE)), Ok(()));
    let place = outbox.places.get(&to("shop")).expect("the receiver knows the alert");
    assert_eq!(place.newest(), None, "it was delivered in spite of that");
}

#[test]
fn pauses_grow_to_a_minute_and_a_receiver_may_ask_for_an_hour() {
    let pause = |failures| OutboxPlace { failures, ..OutboxPlace::default() }.longest_pause();
    let pauses = [1, 2, 3, 6, 7, u32::MAX].map(|failures| pause(failures).as_secs());
    assert_eq!(pauses, [1, 2, 4, 32, 60, 60]);
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    let (retry_at, perhaps_done, reason) = (second(99_999), false, "it answered 503".to_string());
    let later = AttemptResult::Later { retry_at, perhaps_done, reason };
    assert_eq!(attempt(&mut outbox, "shop", second(10), later), Ok(()));
    let reason = outbox.places.get(&to("shop")).map(|place| place.reason.as_str());
    assert_eq!(reason, Some("it answered 503"));
    assert!(attempt(&mut outbox, "shop", second(3609), DONE).is_err());
    assert_eq!(attempt(&mut outbox, "shop", second(3610), DONE), Ok(()));
}

/// The end of an attempt after which only Bob misses the letter.
fn bob_misses_it(retry_at: Timestamp) -> AttemptResult {
    let missing = ["bob@example.com".to_string()].into();
    AttemptResult::Incomplete { retry_at, missing, reason: "451 greylisted".to_string() }
}

#[test]
fn a_letter_waits_for_those_who_miss_it_and_delays_no_newer_one() {
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    assert_eq!(attempt(&mut outbox, "shop", second(1), bob_misses_it(second(60))), Ok(()));
    assert!(due(&outbox, second(59)).is_empty());
    let place = outbox.places.get(&to("shop")).expect("Bob misses it");
    assert_eq!(place.missing().map(BTreeSet::len), Some(1));
    assert!(!place.is_unheard());

    let (retry_at, perhaps_done, reason) = (second(999), false, String::new());
    let later = AttemptResult::Later { retry_at, perhaps_done, reason };
    assert_eq!(outbox.apply(second(60), &to("shop"), OutboxChange::Begin(1)), Ok(()));
    write(&mut outbox, "shop", letter(2, Severity::Error, &[]));
    assert_eq!(outbox.apply(second(61), &to("shop"), OutboxChange::End(1, later)), Ok(()));
    assert_eq!(due(&outbox, second(61)), [("shop".to_string(), 2)]);
    assert!(outbox.places.get(&to("shop")).is_some_and(OutboxPlace::is_unheard), "it is for all");
    assert_eq!(attempt(&mut outbox, "shop", second(61), DONE), Ok(()));
    assert_eq!(outbox, Outbox::default());
}

#[test]
fn a_refused_letter_stays_until_a_person_or_a_newer_one_moves_it() {
    let refused = || AttemptResult::Refused("400: invalid event".into());
    let mut outbox = Outbox::default();
    write(&mut outbox, "shop", letter(1, Severity::Error, &["a"]));
    assert_eq!(attempt(&mut outbox, "shop", second(1), refused()), Ok(()));
    assert!(due(&outbox, second(9)).is_empty());
    let reason = outbox.places.get(&to("shop")).and_then(|place| place.refused.as_deref());
    assert_eq!(reason, Some("400: invalid event"));
    assert_eq!(outbox.apply(second(9), &to("shop"), OutboxChange::Retry), Ok(()));
    assert_eq!(due(&outbox, second(9)), [("shop".to_string(), 1)]);
    assert_eq!(attempt(&mut outbox, "shop", second(9), refused()), Ok(()));
    write(&mut outbox, "shop", letter(2, Severity::Error, &["b"]));
    assert_eq!(due(&outbox, second(9)), [("shop".to_string(), 2)]);
}

#[test]
fn of_a_thousand_letters_the_pages_go_first() {
    let mut outbox = Outbox::default();
    for number in 0..1000 {
        let severity = if number % 100 == 7 { Severity::Critical } else { Severity::Warning };
        write(&mut outbox, &format!("service-{number}"), letter(number, severity, &["a"]));
    }
    let numbers: Vec<u64> = due(&outbox, second(1)).into_iter().map(|(_, number)| number).collect();
    assert_eq!(numbers[..12], [7, 107, 207, 307, 407, 507, 607, 707, 807, 907, 0, 1]);
    assert_eq!(numbers.len(), 1000);
}

#[test]
fn what_fires_goes_before_what_ended() {
    let mut outbox = Outbox::default();
    write(&mut outbox, "over", letter(1, Severity::Critical, &["a"]));
    assert_eq!(attempt(&mut outbox, "over", second(1), DONE), Ok(()));
    write(&mut outbox, "over", letter(2, Severity::Critical, &[]));
    write(&mut outbox, "mild", letter(3, Severity::Warning, &["a"]));
    write(&mut outbox, "severe", letter(4, Severity::Critical, &["a"]));
    let expected = [("severe", 4), ("mild", 3), ("over", 2)];
    assert_eq!(due(&outbox, second(2)), expected.map(|(name, number)| (name.to_string(), number)));
}

#[test]
fn a_full_outbox_drops_the_oldest_of_the_least_severe_and_counts_it() {
    let mut outbox = Outbox::default();
    let mut number = 0;
    let mut write = |outbox: &mut Outbox, severity| {
        number += 1;
        write(outbox, &format!("{number:05}"), letter(number, severity, &["a"]));
    };
    write(&mut outbox, Severity::Info);
    assert_eq!(attempt(&mut outbox, "00001", second(1), DONE), Ok(()));
    for _ in 1..Outbox::MOST {
        write(&mut outbox, Severity::Info);
    }
    assert_eq!((outbox.places.len(), outbox.dropped), (Outbox::MOST, 0));
    write(&mut outbox, Severity::Critical);
    write(&mut outbox, Severity::Info);
    assert_eq!((outbox.places.len(), outbox.dropped), (Outbox::MOST, 2));
    let is_there = |number: &str| outbox.places.contains_key(&to(number));
    let present = ["00001", "00002", "00003", "20001", "20002"].map(is_there);
    assert_eq!(present, [true, false, true, true, false]);
}

#[test]
fn a_flood_of_external_letters_leaves_room_for_own_ones() {
    let mut outbox = Outbox::default();
    let firing = [AlertKey::new("Outside", "Slow:1")].into();
    let flood = PendingNotification { firing, ..letter(1, Severity::Critical, &[]) };
    for number in 0..Outbox::MOST {
        assert_eq!(outbox.write_with_reserve(&to(&format!("{number}")), flood.clone()), None);
    }
    assert_eq!(outbox.write_with_reserve(&to("shop"), letter(2, Severity::Error, &["a"])), None);
    assert_eq!(outbox.write_with_reserve(&to("more"), flood), Some(to("more")));
}

/// A look at all letters for each new one would take minutes.
#[test]
#[ignore = "slow; .ci/long runs it"]
fn as_many_severe_letters_as_there_is_room_for_replace_all_others() {
    let mut outbox = Outbox::default();
    let most = Outbox::MOST as u64;
    for number in 0..2 * most {
        let severity = if number < most { Severity::Info } else { Severity::Critical };
        write(&mut outbox, &format!("{number}"), letter(number, severity, &["a"]));
    }
    assert_eq!((outbox.places.len(), outbox.dropped), (Outbox::MOST, most));
    let mut letters = outbox.places.values().filter_map(|place| place.letter.as_ref());
    assert!(letters.all(|letter| letter.severity == Severity::Critical));
}

/// An outbox, its leader, and a receiver that opens and closes one incident.
struct Story {
    outbox: Outbox,
    to: Destination,
    at: Timestamp,
    term: u64,
    written: u64,
    /// Letter that the leader is sending.
    sending: Option<PendingNotification>,
    /// Letter of a dead leader, which still arrives.
    late: Option<PendingNotification>,
    /// Number of the last letter that arrived.
    heard: u64,
    /// The receiver has an open incident.
    open: bool,
    /// The receiver may have an open incident, as far as the leaders can tell.
    may_be_open: bool,
}

impl Story {
    fn new() -> Self {
        Self {
            outbox: Outbox::default(),
            to: to("shop"),
            at: second(1),
            term: 1,
            written: 0,
            sending: None,
            late: None,
            heard: 0,
            open: false,
            may_be_open: false,
        }
    }

    fn write(&mut self, firing: &[&str]) {
        self.written += 1;
        let letter = letter(self.written, Severity::Error, firing);
        assert_eq!(self.outbox.apply(self.at, &self.to, OutboxChange::Write(letter)), Ok(()));
    }

    fn begin(&mut self) {
        if self.outbox.apply(self.at, &self.to, OutboxChange::Begin(self.term)).is_ok() {
            let place = self.outbox.places.get(&self.to);
            let attempt = place.and_then(|place| place.attempt.clone());
            let letter = attempt.expect("it has begun").letter;
            assert!(self.may_be_open || !letter.firing.is_empty(), "the end of an unknown alert");
            self.sending = Some(letter);
        }
    }

    fn arrive(&mut self, letter: &PendingNotification) {
        assert!(letter.number >= self.heard, "{} after {}", letter.number, self.heard);
        self.heard = letter.number;
        self.open = !letter.firing.is_empty();
    }

    /// The attempt ends, and the leader records its result.
    fn end(&mut self, arrives: bool, result: AttemptResult) {
        let Some(letter) = self.sending.take() else { return };
        let fires = !letter.firing.is_empty();
        if arrives {
            self.arrive(&letter);
            self.may_be_open = fires || (self.may_be_open && result != DONE);
        }
        let change = OutboxChange::End(self.term, result);
        assert_eq!(self.outbox.apply(self.at, &self.to, change), Ok(()));
    }

    /// The leader dies. What it was sending arrives later.
    fn die(&mut self) {
        self.term += 1;
        if let Some(letter) = self.sending.take() {
            self.may_be_open |= !letter.firing.is_empty();
            self.late = Some(letter);
        }
    }

    /// Time passes. No attempt of a living leader takes as long.
    fn pass(&mut self) {
        if let Some(letter) = self.late.take() {
            self.arrive(&letter);
        }
        if self.sending.is_none() {
            self.at = self.at + HELD;
        }
    }

    fn step(&mut self, step: u32) {
        let (retry_at, perhaps_done, reason) = (Timestamp(0), true, String::new());
        let perhaps = AttemptResult::Later { retry_at, perhaps_done, reason };
        match step {
            0 => self.write(&["a"]),
            1 => self.write(&[]),
            2 => self.begin(),
            3 => self.end(true, DONE),
            4 => self.end(true, perhaps),
            5 => self.end(false, NOT_TAKEN),
            6 => self.die(),
            _ => self.pass(),
        }
    }
}

/// At last, the alert ends. Then no incident stays open, whatever happened before.
#[test]
fn a_leader_may_die_at_every_step() {
    const STEPS: u32 = 8;
    for steps in 0..STEPS.pow(5) {
        let mut story = Story::new();
        story.write(&["a"]);
        for place in 0..5 {
            story.step(steps / STEPS.pow(place) % STEPS);
            assert!(story.outbox.places.are_ranked(), "after the steps {steps:o}");
        }
        story.write(&[]);
        for step in [6, 7, 2, 3] {
            story.step(step);
        }
        assert!(!story.open, "an incident stays open after the steps {steps:o}");
        assert_eq!(story.outbox, Outbox::default(), "after the steps {steps:o}");
    }
}
