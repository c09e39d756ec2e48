//! Checks the table against the sources, and what is and is not reworded.

use std::fs;
use std::path::Path;

use holdfast_state::Rejection;

use super::*;

/// Appends the Rust files under `dir`, with each string literal on one line and quotes unescaped.
fn read_sources(dir: &Path, all: &mut String) {
    for entry in fs::read_dir(dir).expect("a source directory") {
        let path = entry.expect("a directory entry").path();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            read_sources(&path, all);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("a source file").replace("\\\"", "\"");
            all.extend(text.split("\\\n").map(str::trim_start));
        }
    }
}

#[test]
fn every_stored_template_is_a_literal_of_the_state_machine() {
    let mut sources = String::new();
    for name in ["types", "failover", "ops", "state"] {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        read_sources(&crates.join(name).join("src"), &mut sources);
    }
    let stored = pairs().map(|(stored, _)| stored);
    let is_literal = |text: &str| sources.contains(&format!("\"{text}\""));
    // `Rejection::NotFound` joins two literals.
    let is_composed = |text: &str| {
        let parts = text.strip_suffix(" does not exist").and_then(|it| it.split_once(' '));
        parts.is_some_and(|(kind, name)| is_literal(kind) && is_literal(name))
    };
    let missing: Vec<&str> = stored.filter(|&it| !is_literal(it) && !is_composed(it)).collect();
    assert!(missing.is_empty(), "not in the sources: {missing:#?}");
}

#[test]
fn the_table_consists_of_pairs_with_the_same_placeholders() {
    let lines = MESSAGES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<&str> = lines.collect();
    for pair in lines.chunks(2) {
        assert!(matches!(pair, [a, b] if a.starts_with("- ") && b.starts_with("+ ")), "{pair:?}");
    }
    for (stored, shown) in pairs() {
        assert!(Rule::new(stored, shown).is_some(), "{stored}");
    }
    assert!(Rule::new("{a} and {b}", "{a}").is_none(), "a value would be lost");
    assert!(Rule::new("{a}", "{a} and {b}").is_none(), "a value is unknown");
}

#[test]
fn no_pair_is_hidden_by_an_earlier_one() {
    let filled = |template| {
        let template = Template::parse(template).expect("a template");
        let parts = template.parts.iter().flat_map(|(_, text)| ["x", text]);
        [template.start].into_iter().chain(parts).collect::<String>()
    };
    for (stored, shown) in pairs() {
        assert_eq!(reworded(&filled(stored)), filled(shown));
    }
}

#[test]
fn a_rejection_is_reworded_with_its_values() {
    let stale = Rejection::StaleRevision { name: "service shop".into(), expected: 3, stored: 7 };
    assert_eq!(
        reworded(&stale.to_string()),
        "service shop is at revision 7, not 3: it was changed after it was read"
    );
}

#[test]
fn a_missing_object_without_a_name_is_reworded() {
    for (kind, name, shown) in [
        ("pause", "in force", "there is no cluster-wide pause"),
        ("pause", "of region eu", "there is no pause of region eu"),
        ("lockdown", "of the cluster", "the cluster is not locked down"),
        ("placement", "of service shop", "service shop is not pinned by a plan"),
        ("owner", "of service/blog", "service/blog has no owner"),
        ("service", "shop", "service shop does not exist"),
    ] {
        let missing = Rejection::NotFound { kind: kind.into(), name: name.into() };
        assert_eq!(reworded(&missing.to_string()), shown);
    }
}

#[test]
fn nested_messages_are_reworded() {
    assert_eq!(
        reworded(
            "run 4 of plan away: step room failed: shop: nobody has reported the headroom of pool us"
        ),
        "run 4 of plan away: step room failed: shop: no headroom has been reported for pool us"
    );
    assert_eq!(
        reworded("plan away is not ready: the certificate of agent a1 is about to end"),
        "plan away is not ready: the certificate of agent a1 is about to expire"
    );
}

#[test]
fn what_a_user_wrote_is_not_reworded() {
    assert_eq!(reworded("agent a3 is silent"), "agent a3 is not reporting");
    for reason in
        ["agent a3 is silent", "it failed: agent a3 is silent", "Zoë waits for an approval"]
    {
        for (stored, shown) in [
            ("a rollback was ordered", "a rollback was requested"),
            ("ci began a change of shop", "ci started a change of shop"),
            ("ann aborted it", "ann aborted it"),
            ("approved by ann", "approved by ann"),
        ] {
            assert_eq!(reworded(&format!("{stored}: {reason}")), format!("{shown}: {reason}"));
        }
    }
}

#[test]
fn only_a_whole_template_matches() {
    for text in [
        "",
        "agent a3 is silent today",
        "the agent a3 is silent",
        "agent a3 or a4 is silent",
        "an unknown message with {braces} and ünïcödé",
    ] {
        assert_eq!(reworded(text), text);
    }
}

#[test]
fn very_deep_or_long_messages_are_shown_as_stored() {
    let deep = format!("{}agent a3 is silent", "a: ".repeat(MAX_DEPTH));
    let long = format!("agent {} is silent", "a".repeat(MAX_LENGTH));
    for text in [deep, long] {
        assert_eq!(reworded(&text), text);
    }
}
