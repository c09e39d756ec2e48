//! Structural rules: which crate may depend on which, which layer of a crate on which, and which crates may use the
//! restricted libraries. Every module has a doc comment and a bounded length.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// The rooms and what each may depend on. An edge that is not here fails; a crate that is not here fails.
const EDGES: &[(&str, &[&str])] = &[
    ("holdfast-core", &[]),
    ("holdfast-alloc", &[]),
    ("holdfast-proto", &[]),
    ("holdfast-wire", &["holdfast-core", "holdfast-proto"]),
    ("holdfast-consensus", &["holdfast-core", "holdfast-wire"]),
    ("holdfast-audit", &["holdfast-core"]),
    ("holdfast-probe", &["holdfast-core"]),
    ("holdfast-seal", &["holdfast-core"]),
    ("holdfast-sign", &["holdfast-core"]),
    ("holdfast-dns", &["holdfast-core", "holdfast-seal", "holdfast-sign"]),
    (
        "holdfast-api",
        &[
            "holdfast-core",
            "holdfast-calendar",
            "holdfast-wire",
            "holdfast-consensus",
            "holdfast-audit",
            "holdfast-page",
            "holdfast-seal",
            "holdfast-sign",
        ],
    ),
    ("holdfast-notify", &["holdfast-core"]),
    ("holdfast-calendar", &["holdfast-core"]),
    ("holdfast-backup", &["holdfast-core", "holdfast-notify", "holdfast-seal", "holdfast-wire"]),
    ("holdfast-page", &["holdfast-core"]),
    ("holdfast-console", &["holdfast-core"]),
    ("holdfast-report", &["holdfast-core", "holdfast-calendar"]),
    (
        "holdfast-agent",
        &[
            "holdfast-core",
            "holdfast-calendar",
            "holdfast-wire",
            "holdfast-consensus",
            "holdfast-audit",
            "holdfast-backup",
            "holdfast-host",
            "holdfast-probe",
            "holdfast-seal",
            "holdfast-dns",
            "holdfast-api",
            "holdfast-notify",
            "holdfast-page",
        ],
    ),
    ("holdfast-host", &["holdfast-core"]),
    (
        "holdfast-cli",
        &[
            "holdfast-audit",
            "holdfast-backup",
            "holdfast-calendar",
            "holdfast-console",
            "holdfast-core",
            "holdfast-host",
            "holdfast-probe",
            "holdfast-report",
            "holdfast-seal",
            "holdfast-wire",
        ],
    ),
    (
        "holdfast",
        &[
            "holdfast-agent",
            "holdfast-alloc",
            "holdfast-check",
            "holdfast-cli",
            "holdfast-core",
            "holdfast-host",
            "holdfast-record",
            "holdfast-wire",
        ],
    ),
    ("holdfast-model", &["holdfast-core"]),
    (
        "holdfast-sim",
        &[
            "holdfast-agent",
            "holdfast-consensus",
            "holdfast-core",
            "holdfast-model",
            "holdfast-probe",
        ],
    ),
    (
        "holdfast-tests",
        &[
            "holdfast-core",
            "holdfast-wire",
            "holdfast-audit",
            "holdfast-backup",
            "holdfast-notify",
            "holdfast-check",
            "holdfast-record",
        ],
    ),
    ("holdfast-check", &[]),
    ("holdfast-record", &["holdfast-check", "holdfast-wire"]),
    (
        "holdfast-fuzz",
        &["holdfast-core", "holdfast-dns", "holdfast-seal", "holdfast-sign", "holdfast-wire"],
    ),
    ("holdfast-bench", &["holdfast-core", "holdfast-wire"]),
];

/// Libraries that only one room may name.
const GUARDED: &[(&str, &[&str])] = &[
    ("openraft", &["holdfast-consensus"]),
    ("openraft-rt", &["holdfast-consensus"]),
    ("openraft-rt-tokio", &["holdfast-consensus"]),
    ("redb", &["holdfast-consensus"]),
    ("sled", &["holdfast-audit"]),
    ("age", &["holdfast-backup"]),
    ("object_store", &["holdfast-backup"]),
    ("hickory-server", &["holdfast-dns"]),
    // The CLI and the benchmarks are clients of the API like any other: they speak its messages.
    (
        "prost",
        &[
            "holdfast-proto",
            "holdfast-wire",
            "holdfast-api",
            "holdfast-consensus",
            "holdfast-cli",
            "holdfast-bench",
        ],
    ),
    ("prost-types", &["holdfast-proto", "holdfast-wire", "holdfast-api"]),
];

/// The crates whose folders are floors, the lowest first. A module uses its own floor and those below.
const FLOORS: &[(&str, &[&str])] = &[
    (
        "core",
        &[
            "base",
            "spec",
            "zone",
            "alert",
            "resource",
            "health",
            "incident",
            "objective",
            "log",
            "served",
            "state",
            "reading",
        ],
    ),
    ("dns", &["base", "dnssec", "view", "reply", "exchange", "serve"]),
];

/// A file longer than this holds more than one idea; tests aside.
const MAX_LINES: usize = 700;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace").to_owned()
}

fn packages() -> Vec<Value> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--format-version=1", "--no-deps", "--offline"]).current_dir(root());
    let output = cargo.output().expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    metadata["packages"].as_array().expect("a list of packages").clone()
}

fn name_of(package: &Value) -> &str {
    package["name"].as_str().expect("a package has a name")
}

#[test]
fn rooms_depend_only_on_what_the_table_allows() {
    let allowed: BTreeMap<&str, BTreeSet<&str>> =
        EDGES.iter().map(|(from, to)| (*from, to.iter().copied().collect())).collect();
    let mut wrong = Vec::new();
    for package in packages() {
        let Some(edges) = allowed.get(name_of(&package)) else {
            wrong.push(format!("{} is not in the table", name_of(&package)));
            continue;
        };
        for dependency in package["dependencies"].as_array().expect("a list") {
            let name = name_of(dependency);
            let ours = name == "holdfast" || name.starts_with("holdfast-");
            if ours && !edges.contains(name) {
                wrong.push(format!("{} -> {name}", name_of(&package)));
            }
            let guard = GUARDED.iter().find(|(library, _)| *library == name);
            let outside = guard.is_some_and(|(_, rooms)| !rooms.contains(&name_of(&package)));
            let build_only = dependency["kind"] == "build";
            if outside && !build_only {
                wrong.push(format!("{} names {name}", name_of(&package)));
            }
        }
    }
    assert!(wrong.is_empty(), "edges that architecture.md does not allow: {wrong:#?}");
}

/// The files below a folder whose names end so.
fn files_in(dir: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("a folder of the checkout can be read") {
        let path = entry.expect("an entry can be read").path();
        if path.is_dir() && path.file_name().is_some_and(|name| name != "target") {
            files_in(&path, ending, found);
        } else if path.extension().is_some_and(|extension| extension == ending) {
            found.push(path);
        }
    }
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a source is text")
}

/// What a source names behind `crate::`, its tests and comments aside.
fn names_of_its_crate(text: &str) -> impl Iterator<Item = &str> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let named = lines.flat_map(|line| line.split("crate::").skip(1));
    named.map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or(""))
}

/// The floor of each name that a crate has behind `crate::`, by its place among the floors.
fn floors_of_names(source: &Path, floors: &[&str]) -> BTreeMap<String, usize> {
    let mut floor_of: BTreeMap<String, usize> = BTreeMap::new();
    for (number, floor) in floors.iter().enumerate() {
        floor_of.insert((*floor).to_owned(), number);
        let text = read(&source.join(floor).join("mod.rs"));
        let modules = text.lines().filter_map(|line| {
            let seen = line.strip_prefix("pub ").or(line.strip_prefix("pub(crate) "))?;
            seen.strip_prefix("mod ")?.strip_suffix(';')
        });
        floor_of.extend(modules.map(|name| (name.to_owned(), number)));
    }
    // `crate::State` is `crate::state::State`.
    for line in read(&source.join("lib.rs")).split("pub use ").skip(1) {
        let Some((module, names)) = line.split_once("::") else { continue };
        let Some(number) = floor_of.get(module).copied() else { continue };
        let names = names.split(';').next().unwrap_or_default();
        let names = names.split(|c: char| !c.is_alphanumeric() && c != '_');
        let names = names.filter(|name| !name.is_empty());
        floor_of.extend(names.map(|name| (name.to_owned(), number)));
    }
    floor_of
}

/// What is wrong with a crate's floors, and how many uses were looked at.
fn uses_of_higher_floors(source: &Path, floors: &[&str]) -> (Vec<String>, usize) {
    let floor_of = floors_of_names(source, floors);
    let mut files = Vec::new();
    files_in(source, "rs", &mut files);
    let (mut wrong, mut seen) = (Vec::new(), 0);
    for path in files {
        let inside = path.strip_prefix(source).expect("it was found there");
        let floor = inside.iter().next().and_then(|first| first.to_str()).unwrap_or_default();
        let Some(number) = floors.iter().position(|one| *one == floor) else { continue };
        if inside.to_string_lossy().contains("tests") {
            continue;
        }
        for name in names_of_its_crate(&read(&path)) {
            seen += 1;
            match floor_of.get(name) {
                Some(used) if *used <= number => {}
                Some(_) => wrong.push(format!("{} uses {name}", inside.display())),
                None => wrong.push(format!("{}: on which floor is {name}?", inside.display())),
            }
        }
    }
    (wrong, seen)
}

#[test]
fn no_floor_uses_a_higher_one() {
    for (room, floors) in FLOORS {
        let source = root().join("crates").join(room).join("src");
        let (wrong, seen) = uses_of_higher_floors(&source, floors);
        assert!(seen > 250, "{room}: {seen} uses were found");
        assert!(wrong.is_empty(), "{room} has the floors {floors:?}, the lowest first: {wrong:#?}");
    }
}

#[test]
fn every_module_says_what_it_is_for_and_holds_one_idea() {
    let mut files = Vec::new();
    for folder in ["crates", "tests", "benches"] {
        files_in(&root().join(folder), "rs", &mut files);
    }
    assert!(files.len() > 50, "the sources were found");
    let mut wrong = Vec::new();
    for path in files {
        let text = std::fs::read_to_string(&path).expect("a source is text");
        let is_test = path.components().any(|part| part.as_os_str() == "tests")
            || path.file_name().is_some_and(|name| name.to_string_lossy().ends_with("tests.rs"));
        if !is_test && !text.starts_with("//!") {
            wrong.push(format!("{}: no //! at the top", path.display()));
        }
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        if !is_test && code.lines().count() > MAX_LINES {
            wrong.push(format!("{}: {} lines", path.display(), code.lines().count()));
        }
        for marker in ["TODO", "FIXME", "XXX"] {
            if text.contains(marker) && !path.ends_with("edges.rs") {
                wrong.push(format!("{}: {marker}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
