//! Tidiness as a test: which room may depend on which, which floor of a room on which, and where the guarded libraries
//! may be named. Every module says what it is for, public types have names of their own, and the manual has short sentences.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// The rooms and what each may depend on. An edge that is not here fails; a crate that is not here fails.
const EDGES: &[(&str, &[&str])] = &[
    ("holdfast-core", &[]),
    ("holdfast-alloc", &[]),
    ("holdfast-wire", &["holdfast-core"]),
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
            "holdfast-probe",
            "holdfast-seal",
            "holdfast-dns",
            "holdfast-api",
            "holdfast-notify",
            "holdfast-page",
        ],
    ),
    (
        "holdfast",
        &[
            "holdfast-agent",
            "holdfast-alloc",
            "holdfast-audit",
            "holdfast-backup",
            "holdfast-calendar",
            "holdfast-check",
            "holdfast-console",
            "holdfast-record",
            "holdfast-report",
            "holdfast-seal",
            "holdfast-wire",
            "holdfast-core",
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
    ("rusty-s3", &["holdfast-backup"]),
    ("hickory-server", &["holdfast-dns"]),
    // The CLI and the benchmarks are clients of the API like any other: they speak its messages.
    (
        "prost",
        &["holdfast-wire", "holdfast-api", "holdfast-consensus", "holdfast", "holdfast-bench"],
    ),
    ("prost-types", &["holdfast-wire", "holdfast-api"]),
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

/// The names of public types that several crates have because they mean the same thing, in alphabetical order.
const SAME_IN_ALL: &[&str] = &["Member"];

/// A file longer than this holds more than one idea; tests aside.
const MAX_LINES: usize = 700;

/// A sentence of the manual with more words says more than one thing.
const MAX_WORDS: usize = 30;

/// The same for the README and the guides, which people read while they work.
const MAX_WORDS_OF_GUIDES: usize = 20;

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

/// The names of the public types that a source declares at its top level.
fn public_types(text: &str) -> impl Iterator<Item = &str> {
    let public = text.lines().filter_map(|line| line.strip_prefix("pub "));
    public.filter_map(|line| {
        let (keyword, rest) = line.split_once(' ')?;
        let is_type = matches!(keyword, "struct" | "enum" | "trait" | "type");
        rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().filter(|_| is_type)
    })
}

#[test]
fn no_two_crates_have_a_public_type_of_the_same_name() {
    let source = "pub struct Zone<'a>(&'a str);\nenum Kind {}\npub fn main() {}\npub type Id = u8;";
    assert_eq!(public_types(source).collect::<Vec<_>>(), ["Zone", "Id"]);
    let crates = root().join("crates");
    let mut files = Vec::new();
    files_in(&crates, "rs", &mut files);
    let mut crates_of: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files {
        let inside = path.strip_prefix(&crates).expect("it was found there").to_string_lossy();
        let Some((name, rest)) = inside.split_once('/') else { continue };
        if !rest.starts_with("src/") {
            continue;
        }
        for declared in public_types(&read(&path)) {
            crates_of.entry(declared.to_owned()).or_default().insert(name.to_owned());
        }
    }
    assert!(crates_of.len() > 300, "{} names were found", crates_of.len());
    crates_of.retain(|_, crates| crates.len() > 1);
    let shared: Vec<&str> = crates_of.keys().map(String::as_str).collect();
    assert_eq!(shared, SAME_IN_ALL, "rename all but one, or correct the list: {crates_of:#?}");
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

/// The sentences of a page with more words than `most`, blocks of code aside. A span of code is one word, and so is the
/// last word of a link with its target. Items of lists and cells of tables are sentences of their own.
fn long_sentences(page: &str, most: usize) -> Vec<String> {
    let prose = page.split("```").step_by(2).collect::<Vec<_>>().join("\n\n");
    let spans = prose.split('`').enumerate();
    let prose: String = spans.map(|(at, part)| if at % 2 == 0 { part } else { "code" }).collect();
    let ends = |word: &&str| {
        word.trim_matches(['-', '|', '#']).is_empty()
            || word.trim_end_matches(['*', ')', '"']).ends_with(['.', '!', '?'])
    };
    let is_word = |word: &&&str| word.contains(char::is_alphanumeric);
    let mut found = Vec::new();
    for paragraph in prose.split("\n\n") {
        let words: Vec<&str> = paragraph.split_whitespace().collect();
        let long = words
            .split_inclusive(ends)
            .filter(|sentence| sentence.iter().filter(is_word).count() > most);
        found.extend(long.map(|sentence| sentence.join(" ")));
    }
    found
}

#[test]
fn the_manual_has_no_long_sentence() {
    assert_eq!(long_sentences("Two `a b`. One two three.", 2), ["One two three."]);
    let (readme, guides) = (root().join("README.md"), root().join("docs/guides"));
    let mut pages = vec![readme.clone()];
    files_in(&root().join("docs"), "md", &mut pages);
    assert!(pages.len() > 40 && guides.is_dir(), "the pages were found");
    let mut wrong = Vec::new();
    for path in pages {
        let is_guide = path == readme || path.starts_with(&guides);
        let most = if is_guide { MAX_WORDS_OF_GUIDES } else { MAX_WORDS };
        let (name, long) = (path.display(), long_sentences(&read(&path), most));
        wrong.extend(long.iter().map(|long| format!("{name} (at most {most} words): {long}")));
    }
    assert!(wrong.is_empty(), "sentences with too many words: {wrong:#?}");
}
