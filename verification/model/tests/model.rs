//! The model as it is used: seeds pass and repeat, every checker can fail, and a failure shrinks.

use std::process::Command;

use holdfast_model::ModelFault::{
    BlackHole, Crash, CutRegion, Isolate, KillRegion, Loss, MoveZone, Overload, Pin, Refuse,
    RegionVantage, Vantage,
};
use holdfast_model::operator::{OperatorSabotage, Purpose, Script};
use holdfast_model::shrink::property_of;
use holdfast_model::{
    ModelFault, ModelSabotage, ModelTotals, Offer, SECOND, Strike, Swarm, days, patterns, run,
    speeds,
};

/// The first site of `shop`, and of `vault`, among all services.
const SHOP: usize = 8;
const VAULT: usize = 10;

/// One agent in each region, with faults that begin and last in whole seconds.
fn small(offer: Offer, faults: &[(u64, u64, ModelFault)]) -> Swarm {
    let strike = |&(at, lasts, fault): &(u64, u64, ModelFault)| Strike {
        at: at * SECOND,
        lasts: lasts * SECOND,
        fault,
    };
    Swarm {
        agents: [1; 3],
        interval_ms: 1000,
        timeout_ms: 500,
        lease_ms: 5000,
        drift: true,
        strikes: faults.iter().map(strike).collect(),
        ..Swarm::calm(1, offer)
    }
}

fn passes(swarm: &Swarm) -> ModelTotals {
    let report = run(swarm, false);
    assert!(report.failure.is_none() && report.missed.is_empty(), "{swarm}\n{report}");
    report.totals
}

/// The run passes, and fails for this property with the sabotage.
fn finds(property: &str, sabotage: ModelSabotage, swarm: &Swarm) {
    passes(swarm);
    let report = run(&Swarm { sabotage: Some(sabotage), ..swarm.clone() }, false);
    assert_eq!(
        report.failure.as_deref().map(property_of),
        Some(property),
        "{sabotage:?}: {report}"
    );
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_checker_of_safety_can_fail() {
    let refusal = (3, 6, Refuse { site: 0 });
    let failover = small(Offer::Global, &[refusal]);
    let restart = small(Offer::Global, &[refusal, (6, 1, Crash { agent: 2 })]);
    finds(
        "S1",
        ModelSabotage::OtherOrder,
        &small(Offer::Everything, &[(3, 1, Pin { site: VAULT + 1 })]),
    );
    finds("S2", ModelSabotage::LostDisk, &restart);
    finds("S3", ModelSabotage::HastyObservers, &failover);
    finds("S4", ModelSabotage::OldAnswers, &restart);
    finds("S5", ModelSabotage::DeafServer, &small(Offer::Global, &[(3, 10, Refuse { site: 0 })]));
    let cut = [(3, 20, CutRegion { region: 0 })];
    finds("S6", ModelSabotage::StoppedClocks, &small(Offer::Everything, &cut));
    finds("S7", ModelSabotage::MinorityCommits, &small(Offer::Global, &cut));
    finds("S8", ModelSabotage::LostNames, &failover);
    finds(
        "S9",
        ModelSabotage::IgnoredBudget,
        &small(Offer::Global, &[refusal, (15, 1, Loss { permille: 500 })]),
    );
    finds("S13", ModelSabotage::OtherTime, &failover);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_checker_of_liveness_can_fail() {
    let hole = (3, 15, BlackHole { site: 0 });
    finds("L1", ModelSabotage::BlindProbers, &small(Offer::Global, &[hole]));
    finds(
        "L2",
        ModelSabotage::LoneWitness,
        &small(Offer::Global, &[(10, 6, RegionVantage { region: 2 })]),
    );
    let alone = small(Offer::Regional, &[(2, 18, CutRegion { region: 0 }), hole]);
    finds("L3", ModelSabotage::BlindProbers, &alone);
    let crash = small(Offer::Global, &[(3, 1, Crash { agent: 2 })]);
    finds("L4", ModelSabotage::ForgottenAnswers, &crash);
    finds("L5", ModelSabotage::LastingFaults, &crash);
}

#[test]
fn a_fault_that_nothing_meets_does_not_count() {
    let swarm = small(Offer::Global, &[(3, 9, Crash { agent: 2 }), (5, 2, Vantage { agent: 2 })]);
    assert_eq!(Vec::from_iter(run(&swarm, false).missed), ["Vantage"]);
}

#[test]
fn a_writer_in_a_region_that_is_cut_off_has_stopped_before_the_next_one_begins() {
    let cut = small(Offer::Everything, &[(3, 35, CutRegion { region: 0 })]);
    let totals = passes(&Swarm { lease_ms: 20_000, ..cut });
    assert_eq!((totals.grants, totals.expiries), (1, 1), "{totals}");
}

#[test]
fn a_zone_has_one_owner_while_it_moves_there_and_back() {
    let there =
        [(3, 0, MoveZone { region: 1 }), (4, 4, Isolate { agent: 1 }), (4, 20, Refuse { site: 6 })];
    let back = [
        (16, 0, MoveZone { region: 1 }),
        (17, 3, Crash { agent: 1 }),
        (20, 5, Refuse { site: SHOP }),
    ];
    let totals = passes(&small(Offer::Everything, &[there, back].concat()));
    assert_eq!(totals.zone_moves, 2, "{totals}");
}

#[test]
fn one_observer_moves_nothing_while_the_others_cannot_judge() {
    let late = [1, 2].map(|agent| (3, 20, Overload { agent }));
    let swarm = small(Offer::Global, &[late[0], late[1], (10, 6, RegionVantage { region: 0 })]);
    assert_eq!(passes(&swarm).verdicts_down, 0);
}

#[test]
fn a_dead_region_with_the_leader_is_left() {
    let totals = passes(&small(Offer::Global, &[(3, 20, KillRegion { region: 0 })]));
    assert_eq!((totals.elections, totals.outages_ended), (1, [1, 0]), "{totals}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn seeds_pass_and_repeat() {
    let swarms = [11, 2].map(|seed| Swarm::draw(seed, 20));
    let reports = swarms.each_ref().map(|swarm| run(swarm, false));
    assert_eq!(reports.each_ref().map(|report| &report.failure), [&None, &None]);
    assert_ne!(reports[0].states, reports[1].states);
    assert_eq!(run(&swarms[0], false), reports[0]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn one_command_shrinks_a_failure_and_prints_the_one_that_repeats_it() {
    let model = |line: &str| {
        let output =
            Command::new(env!("CARGO_BIN_EXE_holdfast-model")).args(line.split(' ')).output();
        let output = output.expect("the model starts");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let (code, shrunk) = model("shrink --seed 10 --seconds 10 --sabotage forgotten-answers");
    assert!(code == Some(1) && shrunk.starts_with("1 of "), "{shrunk}");
    let again = shrunk.lines().find_map(|line| line.split_once(" -- ")).expect("a command").1;
    let (code, replayed) = model(again);
    assert_eq!((code, replayed.lines().last()), (Some(1), shrunk.lines().last()));
    assert_eq!(model("replay --seed 1 --keep 9999").0, Some(2));
}

#[test]
fn every_pattern_of_observers_is_decided_as_the_manual_says() {
    let count = patterns::all_patterns([2, 2, 1]).expect("all agree");
    assert_eq!(count.moved + count.stayed, 512 + 3 * 64 + 3 * 8 + 1);
    assert!(count.moved > 100 && count.stayed > 100, "{count:?}");
}

#[test]
fn loss_and_faults_of_vantage_points_move_nothing() {
    let totals = days::without_false_failover(1, 2).expect("no failover");
    assert!(totals.opinions_down > 0, "{totals:?}");
}

#[test]
fn the_timing_of_service_create_moves_nothing_under_loss() {
    let totals = days::at_default_interval(1, 2, 300).expect("all properties hold");
    assert!(totals.probes > 0 && totals.failovers == 0, "{totals:?}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn observers_say_down_at_the_rate_of_the_formula() {
    let [observers, _] =
        days::rates(1, 12, 2, days::ProbeManner::Textbook).expect("all properties hold");
    assert!(observers.agrees(), "{observers}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_region_decides_within_three_seconds_after_a_refusal() {
    let figures = speeds::cases()[0].measure(12).expect("each trial has a failover");
    assert!(figures.p99 <= 3000, "{figures:?}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_black_hole_is_left_within_five_seconds_with_the_default_timeout() {
    for name in ["region, black hole", "leader's region dies"] {
        let case = speeds::cases().into_iter().find(|case| case.name == name).expect("a case");
        let figures = case.measure(4).expect("each trial has a failover");
        assert!(figures.p99 <= 5000, "{name}: {figures:?}");
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_setup_of_a_database_survives_its_operator() {
    let reports = [1, 2, 3, 4, 5, 6].map(|seed| run(&Swarm::database(seed, 20), false));
    for (seed, report) in (1..).zip(&reports) {
        assert_eq!(report.failure, None, "seed {seed}");
    }
    for count in ["writer changes", "hook faults", "hook demote", "hook rejoin", "server repaired"]
    {
        assert!(reports.iter().any(|report| report.database.0.contains_key(count)), "{count}");
    }
    assert_eq!(run(&Swarm::database(1, 20), false), reports[0]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_checker_of_a_database_can_fail() {
    // Seed 4 has two servers, a switchover hook and a fence.
    let failover = small(Offer::Database { seconds: 0 }, &[(8, 10, BlackHole { site: 0 })]);
    let swarm = Swarm { seed: 4, ..failover };
    finds("S6", ModelSabotage::FalseFence, &swarm);
    finds("S15", ModelSabotage::LostReplication, &swarm);
    finds("L6", ModelSabotage::ReadOnlyWriter, &swarm.keeping(&[]));
    finds("L7", ModelSabotage::FailingPromotion, &swarm);
}

#[test]
fn every_outage_and_failover_reaches_a_receiver() {
    let failover = small(Offer::Global, &[(3, 6, Refuse { site: 0 })]);
    finds("L8", ModelSabotage::LostFailovers, &failover);
    let outage = small(Offer::Global, &[0, 1].map(|site| (3, 22, Refuse { site })));
    finds("L8", ModelSabotage::LostPages, &outage);
}

/// The seeds of the random operator that every test run checks.
const OPERATOR_SEEDS: std::ops::RangeInclusive<u64> = 1..=40;

/// Runs those seeds, and checks that they have exercised all of `expected`.
fn scripts_pass(purpose: Purpose, expected: impl IntoIterator<Item = String>) {
    let mut missing = Vec::from_iter(expected);
    for seed in OPERATOR_SEEDS {
        let script = Script::draw(seed, purpose);
        let report = script.run();
        assert_eq!(report.failure, None, "seed {seed}\n{script}{:#?}", script.shrunk().run().trace);
        missing.retain(|name| !report.counts.contains_key(name));
    }
    assert!(missing.is_empty(), "no seed has {missing:?}");
}

#[test]
fn an_operators_commands_are_atomic_and_never_undo_each_other() {
    let commands = "Failover Failback Drain Undrain Pin Unpin ForceUp ForceDown Window EndWindow Pause \
                    Resume Evacuate Return Release Canary ChangeRun Edit Rename Delete Reapply MoveZone";
    scripts_pass(Purpose::Invariants, commands.split(' ').map(|name| format!("accepted {name}")));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_operator_sees_only_the_intended_differences_between_versions() {
    scripts_pass(Purpose::Versions, ["equal answers", "upgrades"].map(String::from));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_checker_of_the_operator_can_fail() {
    for (property, purpose, sabotage) in [
        ("O1", Purpose::Invariants, OperatorSabotage::PartialRefusal),
        ("O2", Purpose::Invariants, OperatorSabotage::ForgetfulRename),
        ("O3", Purpose::Invariants, OperatorSabotage::GreedyReturn),
        ("O4", Purpose::Invariants, OperatorSabotage::IgnoredDrain),
        ("O5", Purpose::Invariants, OperatorSabotage::IdleFailback),
        ("O6", Purpose::Invariants, OperatorSabotage::IgnoredFailure),
        ("O7", Purpose::Versions, OperatorSabotage::ForgetfulUpgrade),
        ("O8", Purpose::Versions, OperatorSabotage::IgnoredPin),
    ] {
        let mut failures = OPERATOR_SEEDS.filter_map(|seed| {
            let mut script = Script::draw(seed, purpose);
            script.sabotage = Some(sabotage);
            script.run().failure
        });
        assert!(failures.any(|failure| property_of(&failure) == property), "{sabotage:?}");
    }
}
