//! The sampler by tables of samples, and by properties over arbitrary ones.

use std::time::Duration;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::probe_round::ProbeRound;
use holdfast_failover::sample::{
    Abstention, AbstentionKind, Failure, FailureKind, Finding, Phase, Sample,
};
use holdfast_failover::sampler::{Recorded, Sampler};
use holdfast_types::spec::{Check, CheckKind, TcpCheck};
use holdfast_types::{CheckName, EndpointName, ServiceId, Timestamp};
use proptest::prelude::*;

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn check(rise: u16, fall: u16) -> Check {
    Check {
        interval: ms(5000),
        timeout: ms(2000),
        rise,
        fall,
        confirm: ms(100),
        ..Check::new(CheckName::new("tcp").expect("valid"), CheckKind::Tcp(TcpCheck::default()))
    }
}

fn target() -> Target {
    Target {
        service: ServiceId::new("shop").expect("valid"),
        endpoint: EndpointName::new("a").expect("valid"),
        check: CheckName::new("tcp").expect("valid"),
    }
}

fn pass(latency: u64) -> Sample {
    Sample { finding: Finding::Pass, latency: ms(latency), role: None }
}

fn fail(kind: FailureKind) -> Sample {
    Sample {
        finding: Finding::Fail(Failure::new(Phase::Connect, kind, "")),
        latency: ms(1),
        role: None,
    }
}

fn abstain() -> Sample {
    abstain_for(AbstentionKind::Late)
}

fn abstain_for(kind: AbstentionKind) -> Sample {
    Sample { finding: Finding::Abstain(Abstention::new(kind, "")), latency: ms(0), role: None }
}

/// `p`, `f` and `a` as samples one second apart. The trace has, per sample, the state (`u`, `d`, `?`), in upper case
/// where it changed, and `!` where it was suspect.
fn trace(rise: u16, fall: u16, samples: &str) -> String {
    let mut sampler = Sampler::new(&check(rise, fall));
    let mut out = String::new();
    for (second, sample) in samples.chars().enumerate() {
        let sample = match sample {
            'p' => pass(1),
            'f' => fail(FailureKind::Refused),
            _ => abstain(),
        };
        let Recorded { changed, suspect } =
            sampler.record(&sample, Timestamp(second as u64 * 1000));
        assert!(changed.is_none_or(|state| state == sampler.state()));
        out.push(match (sampler.state(), changed.is_some()) {
            (ObserverState::Up, false) => 'u',
            (ObserverState::Up, true) => 'U',
            (ObserverState::Down, false) => 'd',
            (ObserverState::Down, true) => 'D',
            (ObserverState::Unknown, false) => '?',
            (ObserverState::Unknown, true) => '#',
        });
        if suspect {
            out.push('!');
        }
    }
    out
}

#[test]
fn states_follow_runs() {
    for (rise, fall, samples, want) in [
        (1, 1, "pf", "UD!"),
        (2, 3, "pp", "?U"),
        (2, 3, "ppfff", "?Uu!uD"),
        (2, 3, "ppffpfff", "?Uu!uuu!uD"),
        (2, 3, "fff", "?!?D"),
        (2, 3, "fffffpp", "?!?DdddU"),
        (2, 3, "fffpfpp", "?!?DdddU"),
        (2, 3, "fffpfp", "?!?Dddd"),
        // Abstentions leave runs as they are, and states until there are three in a row.
        (2, 3, "ppfafaf", "?Uu!uuuD"),
        (2, 3, "ppaaapp", "?Uuu#?U"),
        (2, 3, "ppaapaa", "?Uuuuuu"),
        // After that a single probe decides nothing: a full round is needed.
        (1, 3, "pffaaaf", "Uu!uuu#?!"),
        (2, 3, "fffaaafff", "?!?Ddd#?!?D"),
        // Degenerate settings are those of 1.
        (0, 0, "pfp", "UD!U"),
        (2, 1, "f", "D!"),
    ] {
        assert_eq!(trace(rise, fall, samples), want, "rise {rise}, fall {fall}: {samples}");
    }
}

#[test]
fn an_observation_names_the_first_probe_of_its_run_and_the_last_failure() {
    let mut sampler = Sampler::new(&check(1, 3));
    sampler.record(&pass(7), Timestamp(1000));
    let up = sampler.observation(target(), 7);
    assert_eq!((up.state, up.since, up.latency), (ObserverState::Up, Timestamp(1000), ms(7)));
    assert_eq!(up.failure, None);
    for (at, kind) in
        [(2000, FailureKind::Refused), (3000, FailureKind::Reset), (4000, FailureKind::Timeout)]
    {
        sampler.record(&fail(kind), Timestamp(at));
    }
    let down = sampler.observation(target(), 7);
    assert_eq!((down.state, down.since), (ObserverState::Down, Timestamp(2000)));
    assert_eq!(down.failure.map(|failure| failure.kind), Some(FailureKind::Timeout));
}

#[test]
fn an_observer_without_an_opinion_says_why_and_does_not_change_its_reason_at_each_probe() {
    use AbstentionKind::{Late, Unresolved};
    let mut sampler = Sampler::new(&check(1, 1));
    let why = |sampler: &Sampler| sampler.observation(target(), 7).abstention.map(|why| why.kind);
    assert_eq!(why(&sampler), None, "it has not tried yet");
    for (sample, want) in [
        (abstain_for(Unresolved), Some(Unresolved)),
        (abstain_for(Late), Some(Unresolved)),
        (abstain_for(Unresolved), Some(Unresolved)),
        (abstain_for(Late), Some(Unresolved)),
        (abstain_for(Late), Some(Unresolved)),
        (abstain_for(Late), Some(Late)),
        (pass(1), None),
        (abstain_for(Unresolved), None),
        (abstain_for(Unresolved), None),
        (abstain_for(Unresolved), Some(Unresolved)),
        (fail(FailureKind::Refused), None),
    ] {
        sampler.record(&sample, Timestamp(1000));
        assert_eq!(why(&sampler), want, "after {sample:?}");
    }
}

#[test]
fn hurries_only_while_deciding() {
    let (hurry, calm) = (Some(ms(100)), None);
    for (samples, want) in [
        ("", hurry),
        ("p", hurry),
        ("pp", calm),
        ("ppp", calm),
        ("ppf", hurry),
        ("ppff", hurry),
        ("ppfff", calm),
        ("pppfp", calm),
        ("fffp", hurry),
        ("a", calm),
        ("ppfa", calm),
    ] {
        let mut sampler = Sampler::new(&check(2, 3));
        for sample in samples.chars() {
            let sample = match sample {
                'p' => pass(1),
                'f' => fail(FailureKind::Refused),
                _ => abstain(),
            };
            sampler.record(&sample, Timestamp(0));
        }
        assert_eq!(sampler.hurry(), want, "{samples}");
    }
}

#[test]
fn a_burst_ends_when_its_probes_agree_or_are_used_up() {
    for (samples, left) in
        [("p", true), ("pp", false), ("pf", true), ("pfp", false), ("aaa", false)]
    {
        let mut sampler = answering(&check(2, 3), 10);
        for sample in samples.chars() {
            sampler.confirm();
            assert_eq!(sampler.hurry(), Some(ms(100)));
            let sample = match sample {
                'p' => pass(1),
                'f' => fail(FailureKind::Refused),
                _ => abstain(),
            };
            sampler.record(&sample, Timestamp(0));
        }
        assert_eq!(sampler.is_bursting(), left, "{samples}");
    }
}

/// A sampler whose endpoint has long answered after this time.
fn answering(check: &Check, latency: u64) -> Sampler {
    let mut sampler = Sampler::new(check);
    for _ in 0..100 {
        sampler.record(&pass(latency), Timestamp(0));
    }
    sampler
}

/// The start and the time limit of each probe that joins a silent one, in milliseconds.
fn joining(sampler: &Sampler) -> Vec<(u128, u128)> {
    let mut round = ProbeRound::<()>::new(sampler.plan());
    let next = || Some((round.joins_at()?.as_millis(), round.join()?.1.as_millis()));
    std::iter::from_fn(next).collect()
}

#[test]
fn a_probe_is_overdue_by_the_latency_and_keeps_its_timeout() {
    assert_eq!(Sampler::new(&check(1, 3)).plan().overdue, None, "before any answer");
    for (timeout, latency, overdue) in [
        (4000, 10, Some(500)),
        (1500, 10, Some(250)),
        (400, 10, Some(100)),
        (100, 10, Some(50)),
        (40, 10, None),
        (2000, 900, Some(900)),
    ] {
        let plan = answering(&Check { timeout: ms(timeout), ..check(1, 3) }, latency).plan();
        let found = plan.overdue.map(|overdue| overdue.as_millis());
        assert_eq!((plan.timeout, found), (ms(timeout), overdue));
    }
}

#[test]
fn a_pass_that_waited_for_the_end_of_an_outage_is_not_measured() {
    let mut sampler = answering(&check(1, 3), 10);
    sampler.record(&fail(FailureKind::Timeout), Timestamp(0));
    sampler.record(&pass(1000), Timestamp(0));
    assert_eq!(sampler.plan().overdue, Some(ms(250)));
    sampler.record(&pass(1000), Timestamp(0));
    assert!(sampler.plan().overdue > Some(ms(1000)), "the next one is");
}

#[test]
fn as_many_probes_join_as_the_run_lacks_if_they_have_time() {
    for (fall, confirm, latency, want) in [
        (1, 100, 10, vec![(500, 1500)]),
        (2, 100, 10, vec![(500, 1500), (1000, 1000)]),
        (9, 100, 10, vec![(500, 1500), (1000, 1000), (1500, 500)]),
        (3, 800, 10, vec![(800, 1200)]),
        (3, 100, 600, vec![(900, 1099)]),
        (3, 100, 900, vec![]),
    ] {
        let sampler = answering(&Check { confirm: ms(confirm), ..check(1, fall) }, latency);
        assert_eq!(joining(&sampler), want, "fall {fall}, confirm {confirm}, latency {latency}");
    }
    let mut sampler = answering(&check(1, 3), 10);
    for want in [2, 1, 0] {
        sampler.record(&fail(FailureKind::Timeout), Timestamp(0));
        assert_eq!(joining(&sampler).len(), want);
    }
    assert_eq!(sampler.plan().overdue, None, "what is down is not overdue");
}

#[test]
fn probes_of_a_slow_endpoint_overlap_after_a_failure_or_a_prompt_answer() {
    let slow = answering(&Check { confirm: ms(100), ..check(1, 4) }, 1500);
    assert_eq!(joining(&slow), []);

    let mut failing = slow.clone();
    failing.record(&fail(FailureKind::Timeout), Timestamp(0));
    assert_eq!(joining(&failing), [(500, 2000), (1000, 2000)], "each has time to pass");

    let mut recovered = slow;
    recovered.record(&pass(10), Timestamp(0));
    assert_eq!(joining(&recovered), [(500, 1500), (1000, 1000), (1500, 500)]);
}

#[test]
fn an_overdue_probe_asks_the_others_unless_they_have_been_asked() {
    let calm = answering(&check(2, 3), 10);
    let (mut asked, mut failing) = (calm.clone(), calm.clone());
    asked.confirm();
    failing.record(&fail(FailureKind::Refused), Timestamp(0));
    assert_eq!([calm, asked, failing].map(|sampler| sampler.plan().hints), [true, false, false]);
}

/// Results are a place and a timeout, refusal, pass or abstention. The last one ends the round.
#[test]
fn probes_that_joined_count_only_after_the_first_has_timed_out() {
    for (results, want) in [
        ("2t 1t 0t", vec![0, 1, 2]),
        ("0t 2r 1t", vec![0, 1, 2]),
        ("1a 0t 2t", vec![0, 2]),
        ("1t 2t 0p", vec![0]),
        ("1t 2t 0r", vec![0]),
        ("1t 2t 0a", vec![0]),
        ("1p", vec![1]),
        ("0t 1t 2p", vec![2]),
    ] {
        let mut round = ProbeRound::new(answering(&check(2, 2), 10).plan());
        while round.join().is_some() {}
        let mut counted = None;
        for result in results.split(' ') {
            assert!(counted.is_none(), "{results} ended before {result}");
            let sample = match &result[1..] {
                "t" => fail(FailureKind::Timeout),
                "r" => fail(FailureKind::Refused),
                "p" => pass(1),
                _ => abstain(),
            };
            let place: usize = result[..1].parse().expect("a digit");
            counted = round.end(place, sample, place);
        }
        let places = counted.expect("it ends").into_iter().map(|(_, place)| place);
        assert_eq!(places.collect::<Vec<_>>(), want, "{results}");
    }
}

#[test]
fn retuning_keeps_the_opinion() {
    let mut sampler = Sampler::new(&check(2, 3));
    sampler.record(&pass(1), Timestamp(0));
    sampler.record(&pass(1), Timestamp(0));
    sampler.retune(&Check { interval: ms(900), timeout: ms(80), ..check(1, 1) });
    assert_eq!((sampler.state(), sampler.plan().timeout), (ObserverState::Up, ms(80)));
    assert_eq!(
        sampler.record(&fail(FailureKind::Reset), Timestamp(1)).changed,
        Some(ObserverState::Down)
    );
}

#[test]
fn the_latency_that_is_told_follows_slowly_and_seldom() {
    let mut sampler = Sampler::new(&check(1, 3));
    let told = |sampler: &Sampler| sampler.observation(target(), 1).latency;
    let mut probe = |latency: u64, times: u16| {
        let mut changes = 0;
        for _ in 0..times {
            let before = told(&sampler);
            sampler.record(&pass(latency), Timestamp(0));
            sampler.follow_latency(&[]);
            changes += u32::from(told(&sampler) != before);
        }
        (changes, told(&sampler))
    };
    assert_eq!(probe(10, 1), (1, ms(10)), "the probe that decides tells its own");
    assert_eq!(probe(11, 200), (0, ms(10)), "a tenth more is the same band");
    let (changes, latency) = probe(40, 200);
    assert!(changes <= 200 / u32::from(Sampler::LATENCY_HOLD), "{changes} changes");
    assert!(latency.abs_diff(ms(40)) < ms(10), "{latency:?}");
    let (changes, _) = probe(10, Sampler::LATENCY_HOLD - 1);
    assert!(changes <= 1, "what was told stands for a while");
    assert!(probe(10, 200).1 < ms(15));
}

/// Returns the numbers of the passes that moved the reported latency across 300 ms.
fn crossings(latencies: impl Iterator<Item = u64>) -> Vec<usize> {
    let mut sampler = Sampler::new(&check(1, 3));
    let is_slow = |sampler: &Sampler| sampler.observation(target(), 1).latency > ms(300);
    let crosses = |(number, latency)| {
        let before = is_slow(&sampler);
        sampler.record(&pass(latency), Timestamp(0));
        sampler.follow_latency(&[ms(300)]);
        (is_slow(&sampler) != before).then_some(number)
    };
    latencies.enumerate().filter_map(crosses).collect()
}

#[test]
fn three_passes_beyond_a_threshold_are_told_however_near_they_are() {
    for (runs, expected) in [
        ([(300, 100), (301, 100), (300, 100)], vec![102, 202]),
        ([(20, 5), (900, 5), (20, 200)], vec![7, 12]),
        ([(20, 100), (9000, 2), (20, 200)], vec![]),
    ] {
        let latencies = runs.iter().flat_map(|&(latency, times)| vec![latency; times]);
        assert_eq!(crossings(latencies), expected, "{runs:?}");
    }
}

#[test]
fn a_jitter_around_a_threshold_is_told_seldom() {
    let told = crossings((0..3200_u64).map(|number| 280 + 40 * (number / 3 % 2)));
    let hold = usize::from(Sampler::LATENCY_HOLD);
    assert!(told.len() > 50 && told.windows(2).all(|two| two[1] - two[0] >= hold), "{told:?}");
}

#[test]
fn a_named_cause_gives_way_to_failures_that_vary() {
    use FailureKind::{Overloaded, Refused, Timeout, Unreachable};
    let mut sampler = Sampler::new(&check(1, 1));
    for kind in [Overloaded, Timeout, Unreachable, Refused] {
        let finding = Finding::Fail(Failure::new(Phase::Connect, kind, ""));
        sampler.record(&Sample { finding, latency: ms(1), role: None }, Timestamp(0));
    }
    assert_eq!(sampler.opinion().failure.map(|failure| failure.kind), Some(Refused));
}

fn any_sample() -> impl Strategy<Value = Sample> {
    let kind = prop_oneof![
        Just(FailureKind::Timeout),
        Just(FailureKind::Refused),
        Just(FailureKind::Slow),
        Just(FailureKind::Status),
    ];
    let finding = prop_oneof![
        4 => Just(Finding::Pass),
        4 => kind.prop_map(|kind| Finding::Fail(Failure::new(Phase::Connect, kind, "x"))),
        1 => Just(Finding::Abstain(Abstention::new(AbstentionKind::Late, ""))),
    ];
    let latency = prop_oneof![0..5_000_u64, Just(u64::MAX)];
    (finding, latency).prop_map(|(finding, latency)| Sample {
        finding,
        latency: Duration::from_millis(latency),
        role: None,
    })
}

fn any_check() -> impl Strategy<Value = Check> {
    (0..5_u16, 0..5_u16, 0..10_000_u64, 0..20_000_u64, 0..20_000_u64).prop_map(
        |(rise, fall, interval, timeout, confirm)| Check {
            interval: ms(interval),
            timeout: ms(timeout),
            confirm: ms(confirm),
            ..check(rise, fall)
        },
    )
}

fn is_failure(sample: &Sample) -> bool {
    matches!(sample.finding, Finding::Fail(_))
}

proptest! {
    /// A change to up or down has a whole run behind it; a change to unknown has three abstentions.
    #[test]
    fn every_change_has_its_run(check in any_check(), samples in prop::collection::vec(any_sample(), 0..200)) {
        let mut sampler = Sampler::new(&check);
        for (i, sample) in samples.iter().enumerate() {
            let before = sampler.state();
            let recorded = sampler.record(sample, Timestamp(i as u64));
            prop_assert_eq!(recorded.changed.is_some(), before != sampler.state());
            let judged: Vec<_> = samples[..=i]
                .iter()
                .rev()
                .filter(|s| !matches!(s.finding, Finding::Abstain(_)))
                .collect();
            match recorded.changed {
                Some(ObserverState::Up) => {
                    let run = usize::from(check.rise.max(1));
                    prop_assert!(judged.len() >= run && judged[..run].iter().all(|s| !is_failure(s)));
                }
                Some(ObserverState::Down) => {
                    let run = usize::from(check.fall.max(1));
                    prop_assert!(judged.len() >= run && judged[..run].iter().all(|s| is_failure(s)));
                }
                Some(ObserverState::Unknown) => {
                    let run = &samples[i - 2..=i];
                    prop_assert!(run.iter().all(|s| matches!(s.finding, Finding::Abstain(_))));
                }
                None => {}
            }
            prop_assert!(!recorded.suspect || is_failure(sample) && before != ObserverState::Down);
        }
    }

    /// Whatever the settings and the samples, no gap and no timeout is zero or beyond what was declared.
    #[test]
    fn gaps_and_timeouts_stay_in_their_bounds(check in any_check(), samples in prop::collection::vec(any_sample(), 0..100)) {
        let mut sampler = Sampler::new(&check);
        for sample in &samples {
            let gap = sampler.hurry().unwrap_or(Sampler::MIN_GAP);
            prop_assert!(gap >= Sampler::MIN_GAP && gap <= check.interval.max(Sampler::MIN_GAP));
            let (timeout, joining) = (sampler.plan().timeout, joining(&sampler));
            prop_assert_eq!(timeout, check.timeout.max(Sampler::MIN_GAP));
            prop_assert!(joining.len() <= usize::from(check.fall.clamp(1, 3)));
            prop_assert!(joining.iter().all(|(_, limit)| *limit >= timeout.as_millis() / 4));
            sampler.record(sample, Timestamp(0));
        }
    }

    /// An observation carries a failure exactly while the opinion is down.
    #[test]
    fn only_down_has_a_failure(samples in prop::collection::vec(any_sample(), 0..100)) {
        let mut sampler = Sampler::new(&check(2, 3));
        for sample in &samples {
            sampler.record(sample, Timestamp(0));
            let observation = sampler.observation(target(), 7);
            prop_assert_eq!(observation.failure.is_some(), observation.state == ObserverState::Down);
        }
    }
}
