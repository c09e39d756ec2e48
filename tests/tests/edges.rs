//! Structural rules: which crate may depend on which, which layer of a crate on which, and which crates may use the
//! restricted libraries. Every module has a doc comment.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Each crate and the workspace crates that it may depend on, without the prefix `holdfast-`.
/// `state` stands for all of [`STATE_MACHINE`].
const EDGES: &[(&str, &str)] = &[
    ("types", ""),
    ("failover", "types"),
    ("ops", "types failover"),
    ("state", "types failover ops"),
    ("core", "state"),
    ("seal", "types"),
    ("sign", "types"),
    ("probe", "types failover host"),
    ("dns", "types failover seal sign"),
    ("alloc", ""),
    ("watch", ""),
    ("proto", ""),
    ("host", "types"),
    ("wire", "state proto"),
    ("consensus", "state wire"),
    ("audit", "state host"),
    ("calendar", "state"),
    ("present", "state calendar wire"),
    ("manifest", "state host present seal wire"),
    ("import", "types ops host manifest present probe"),
    ("console", "state notify oidc calendar client diagnose host present wire manifest"),
    ("notify", "state host"),
    ("oidc", "types notify"),
    ("xds", "types failover"),
    ("decision", "types failover"),
    ("providers", "types failover ops dns notify"),
    ("gateway", "proto"),
    ("page", "state"),
    ("report", "state calendar"),
    ("backup", "state host notify seal wire"),
    (
        "api",
        "state apply audit calendar client consensus page seal sign wire present gateway manifest",
    ),
    (
        "agent",
        "state api audit backup calendar consensus dns host notify page probe seal wire xds console oidc decision providers",
    ),
    (
        "cli",
        "state apply audit backup calendar client console diagnose host import probe report seal wire notify oidc present gateway manifest",
    ),
    ("apply", "state calendar client host manifest present wire"),
    ("diagnose", "state apply calendar client host manifest present report seal wire"),
    ("client", "state host present wire"),
    ("holdfast", "state agent alloc check cli client host record wire"),
    ("check", ""),
    ("record", "check wire"),
    ("testkit", "state wire"),
    ("model", "state"),
    ("sim", "state agent consensus model probe"),
    ("tests", "state audit backup check notify record wire"),
    ("fuzz", "state dns seal sign wire"),
    ("bench", "state client wire"),
    ("kubernetes", "types failover client host present wire"),
];

/// The crates of the replicated state machine.
const STATE_MACHINE: &[&str] = &["types", "failover", "ops", "state"];

/// These crates depend only on each other, so none can reach an alert, even transitively.
/// Their tests may use the whole state machine.
const FAILOVER_PATH: &[&str] =
    &["types", "failover", "dns", "host", "probe", "seal", "sign", "watch"];

/// Libraries that only the listed crates may use.
const RESTRICTED: &[(&str, &str)] = &[
    ("openraft", "consensus"),
    ("openraft-rt", "consensus"),
    ("openraft-rt-tokio", "consensus"),
    ("redb", "consensus"),
    ("sled", "audit"),
    ("age", "backup"),
    ("object_store", "backup notify"),
    ("hickory-server", "dns"),
    ("kube", "kubernetes"),
    ("k8s-openapi", "kubernetes"),
    ("prost", "proto wire api apply gateway xds consensus cli client console bench"),
    ("prost-types", "proto wire api"),
];

/// The top-level modules of a crate in layers, lowest first. A module may use itself and lower layers.
const LAYERS: &[(&str, &[&str])] = &[
    ("dns", &["base", "dnssec", "view", "reply", "exchange", "serve"]),
    (
        "agent",
        &[
            "config",
            "context",
            "failover access zones regions resources backup",
            "audit recovery monitoring integrations",
            "cluster",
            "integrations",
            "telemetry",
            "supervisor",
        ],
    ),
];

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

fn short_name(package: &Value) -> &str {
    name_of(package).trim_start_matches("holdfast-")
}

fn has_word(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|listed| listed == word)
}

fn is_allowed(from: &str, edges: &str, dependency: &Value) -> bool {
    let to = short_name(dependency);
    if !name_of(dependency).starts_with("holdfast") {
        return dependency["kind"] == "build"
            || RESTRICTED.iter().all(|(library, users)| *library != to || has_word(users, from));
    }
    // Clippy sends every reader of a watch channel to this crate.
    if to == "watch" {
        return !STATE_MACHINE.contains(&from);
    }
    if to == "testkit" {
        return dependency["kind"] == "dev" || has_word("tests fuzz bench", from);
    }
    let may_use_state =
        has_word(edges, "state") || (dependency["kind"] == "dev" && FAILOVER_PATH.contains(&from));
    has_word(edges, to) || (may_use_state && STATE_MACHINE.contains(&to))
}

#[test]
fn crates_depend_only_on_what_the_table_allows() {
    let mut wrong = Vec::new();
    for package in packages() {
        let from = short_name(&package);
        let Some((_, edges)) = EDGES.iter().find(|(name, _)| *name == from) else {
            wrong.push(format!("{from} is not in the table"));
            continue;
        };
        for dependency in package["dependencies"].as_array().expect("a list") {
            if !is_allowed(from, edges, dependency) {
                wrong.push(format!("{from} -> {}", name_of(dependency)));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "forbidden dependencies (see docs/development/architecture.md): {wrong:#?}"
    );
}

#[test]
fn the_table_isolates_failover_and_excludes_the_facade() {
    for (from, edges) in EDGES {
        assert!(!has_word(edges, "core"), "{from}: holdfast-core is only for external programs");
        let is_isolated = edges.split_whitespace().all(|to| FAILOVER_PATH.contains(&to));
        assert!(is_isolated || !FAILOVER_PATH.contains(from), "{from} leaves the failover path");
    }
}

/// Collects the files with the given extension below a directory.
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

/// The first segment of each `crate::` path in a source file, excluding tests and comments.
fn names_of_its_crate(text: &str) -> impl Iterator<Item = &str> {
    let code = text.split("mod tests {").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let named = lines.flat_map(|line| line.split("crate::").skip(1));
    named.map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or(""))
}

#[test]
fn modules_use_only_lower_layers() {
    let mut wrong = Vec::new();
    for (name, layers) in LAYERS {
        let layer_of = |module: &str| layers.iter().position(|layer| has_word(layer, module));
        let source = root().join("crates").join(name).join("src");
        let (mut files, mut seen) = (Vec::new(), 0);
        files_in(&source, "rs", &mut files);
        for path in files {
            let file = path.strip_prefix(&source).expect("it was found there").to_string_lossy();
            let module = file.split(['/', '.']).next().unwrap_or_default();
            let is_test = file.contains("tests") || file.ends_with("released.rs");
            let Some(own) = layer_of(module).filter(|_| !is_test) else { continue };
            for used in names_of_its_crate(&read(&path)) {
                seen += 1;
                // A re-export from the crate root has no layer, and could hide a cycle.
                if used != module && layer_of(used).is_none_or(|layer| layer >= own) {
                    wrong.push(format!("{name}/src/{file} uses crate::{used}"));
                }
            }
        }
        assert!(seen > 100, "{name}: only {seen} imports were found");
    }
    assert!(wrong.is_empty(), "imports that do not name a module of a lower layer: {wrong:#?}");
}

#[test]
fn every_module_has_a_doc_comment() {
    let mut files = Vec::new();
    for folder in ["crates", "verification", "tests", "benches"] {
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
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
