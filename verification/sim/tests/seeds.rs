//! The simulation as it is used: a process per seed. Seeds pass, a seed repeats bit for bit, and a defect put in on
//! purpose is found.

use std::process::{Command, Output};

/// Virtual seconds of faults per run: enough for every kind of fault to come up in most.
const SECONDS: &str = "14";

fn sim(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast-sim"));
    command.args(arguments).args(["--seconds", SECONDS]);
    command.output().expect("the simulation starts")
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn seeds_pass() {
    let output = sim(&["run", "--seeds", "3", "--first", "1"]);
    assert!(output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("\n3 passed, 0 failed"), "{}", text(&output));
}

#[test]
fn a_seed_repeats_bit_for_bit() {
    let output = sim(&["meta", "--seeds", "1", "--first", "4"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn seeds_differ() {
    let (one, two) = (sim(&["replay", "--seed", "5"]), sim(&["replay", "--seed", "6"]));
    for output in [&one, &two] {
        assert_ne!(output.status.code(), Some(1), "{}", text(output));
    }
    assert_ne!(one.stdout, two.stdout);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn regions_with_groups_of_their_own_pass_and_repeat_bit_for_bit() {
    let output = sim(&["meta", "--regions", "--seeds", "1", "--first", "1"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn regions_with_groups_of_their_own_pass() {
    let output = sim(&["one", "--regions", "--seed", "1"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_lease_that_never_ends_is_found_in_a_region() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast-sim"));
    command.args("one --regions --seed 1 --seconds 0 --sabotage stopped-clocks".split(' '));
    let output = command.output().expect("the simulation starts");
    assert!(text(&output).contains("S6: two writers"), "{}", text(&output));
}

/// Runs a seed with a defect; it must fail for the reason expected, and by name of the command that shows it.
fn finds(sabotage: &str, seed: u64, expected: &str) {
    let output = sim(&["one", "--seed", &seed.to_string(), "--sabotage", sabotage]);
    let text = text(&output);
    assert_eq!(output.status.code(), Some(1), "{sabotage} was not found: {text}");
    assert!(
        text.contains(expected),
        "{sabotage} was found for another reason than {expected:?}: {text}"
    );
}

#[test]
fn made_up_opinions_are_found() {
    finds("lying-probers", 8, "none of its probes failed");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_endpoint_that_most_observers_reach_and_one_condemns_is_found() {
    finds("lone-witness", 11, "only 1 observers failed to reach");
}

#[test]
fn altered_audit_records_are_found() {
    finds("tampered-records", 7, "S14");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_wiped_disk_is_found() {
    finds("wiped-disk", 7, "does not start");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn silence_of_dns_is_found() {
    finds("forgotten-answers", 7, "L4");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn answers_that_stay_old_are_found() {
    finds("deaf-server", 8, "S5");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_minority_that_goes_on_is_found() {
    finds("leaky-partition", 7, "S7");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_failure_that_nobody_notices_is_found() {
    finds("blind-probers", 7, "L1");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_quorum_that_does_not_decide_is_found() {
    finds("wide-cut", 7, "L3");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_cluster_that_does_not_come_together_is_found() {
    finds("lasting-partition", 7, "L5");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_lease_that_never_ends_is_found() {
    finds("stopped-clocks", 7, "S6");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_failure_shrinks_to_the_faults_that_it_needs() {
    // Blind probers fail the run before its first fault.
    let output = sim(&["shrink", "--seed", "7", "--sabotage", "blind-probers"]);
    let text = text(&output);
    assert!(output.status.code() == Some(1) && text.starts_with("0 of "), "{text}");
    assert!(text.contains(" --keep\nFAILED") && text.contains("L1"), "{text}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_database_survives_its_operator() {
    let output = sim(&["one", "--database", "--seed", "4"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_database_that_stays_read_only_is_found() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast-sim"));
    command.args("one --database --seed 1 --seconds 0 --sabotage read-only-writer".split(' '));
    let output = command.output().expect("the simulation starts");
    assert!(text(&output).contains("L6: no writer"), "{}", text(&output));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn every_lease_trial_passes() {
    for seed in 1..=8 {
        let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast-sim"));
        command.args(format!("one --exclusive --seconds 0 --seed {seed}").split(' '));
        let output = command.output().expect("the simulation starts");
        // Without random faults, a run may not count.
        assert!(matches!(output.status.code(), Some(0 | 3)), "{}", text(&output));
    }
}

#[test]
fn a_renewal_that_the_leader_overlooks_is_found() {
    let output = sim(&["one", "--exclusive", "--seed", "1", "--sabotage", "misnamed-guards"]);
    assert!(text(&output).contains("S6: two writers"), "{}", text(&output));
}
