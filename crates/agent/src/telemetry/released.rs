//! Dashboards and alerts find the metrics that they were written for.
//!
//! A running agent exports most metrics only once something happened. So the sources say what is recorded, and the
//! exporter what Prometheus is told of it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::exporter;
use crate::released::{self, List};

/// What is recorded in one place: the kind, the metric and the labels.
type Recorded = (&'static str, String, BTreeSet<String>);

/// The product's sources below a folder, each as text.
fn sources(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).expect("a folder of the checkout can be read");
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| entry.expect("an entry can be read").path()).collect();
    paths.retain(|path| {
        !["tests", "released"].iter().any(|test| path.file_stem().is_some_and(|stem| stem == *test))
    });
    let text = |path: PathBuf| {
        if path.is_dir() {
            return sources(&path);
        }
        let text = std::fs::read_to_string(&path).expect("a source is text");
        vec![text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned()]
    };
    paths.into_iter().flat_map(text).collect()
}

/// What stands between the brackets of each use of a macro.
fn uses<'a>(source: &'a str, name: &str) -> Vec<&'a str> {
    let arguments = |(at, found): (usize, &str)| {
        let rest = &source[at + found.len()..];
        let mut open = 1;
        let end = rest.find(|letter| {
            open += i32::from(letter == '(') - i32::from(letter == ')');
            open == 0
        });
        let whole =
            !source[..at].ends_with(|letter: char| letter.is_alphanumeric() || letter == '_');
        end.filter(|_| whole).map(|end| rest[..end].trim())
    };
    source.match_indices(&format!("{name}!(")).filter_map(arguments).collect()
}

/// What the sources of one crate record.
fn recorded(sources: &[String]) -> Vec<Recorded> {
    let constants: BTreeMap<&str, &str> = sources
        .iter()
        .flat_map(|source| source.lines())
        .filter_map(|line| line.split_once("const ")?.1.split_once(": &str = \""))
        .map(|(name, value)| (name, value.split('"').next().unwrap_or_default()))
        .collect();
    let named = |argument: &str| match argument.strip_prefix('"') {
        Some(literal) => literal.split('"').next().map(str::to_owned),
        None => constants.get(argument.rsplit(':').next()?).map(|name| (*name).to_owned()),
    };
    let first = |arguments: &str| arguments.split(',').next().unwrap_or_default().trim().to_owned();
    let mut recorded = Vec::new();
    for (source, kind) in sources
        .iter()
        .flat_map(|source| ["counter", "gauge", "histogram"].map(|kind| (source, kind)))
    {
        for arguments in uses(source, kind) {
            let before = arguments.rsplit_once("=>").map_or("", |(before, _)| before).split("=>");
            let labels =
                before.filter_map(|part| part.trim_end().strip_suffix('"')?.rsplit('"').next());
            let labels: BTreeSet<String> = labels.map(str::to_owned).collect();
            // A name that is handed over is one of those that the same file describes as of this kind.
            let described = || {
                uses(source, &format!("describe_{kind}"))
                    .into_iter()
                    .filter_map(|of| named(&first(of)))
                    .collect()
            };
            let names = named(&first(arguments)).map_or_else(described, |name| vec![name]);
            recorded.extend(names.into_iter().map(|name| (kind, name, labels.clone())));
        }
    }
    recorded
}

/// The types, and the labels, in what Prometheus reads.
fn exported(page: &str) -> List {
    let mut exported = List::new();
    for line in page.lines() {
        if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|told| told.split_once(' '))
        {
            exported.insert(name.to_owned(), kind.to_owned());
        } else if let Some((series, labels)) = line.split_once('{') {
            let labels = labels.split("=\"").filter_map(|part| part.rsplit(['"', ',']).next());
            let labels = labels.filter(|label| !label.is_empty() && !label.contains('}'));
            exported
                .extend(labels.map(|label| (format!("{series}{{{label}}}"), "label".to_owned())));
        }
    }
    exported
}

#[test]
fn every_metric_has_a_help_text_and_a_row_in_the_manual() {
    let recorder = exporter().expect("buckets").build_recorder();
    let manual = include_str!("../../../../docs/metrics.md");
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (mut names, mut described) = (BTreeSet::new(), BTreeSet::new());
    for one in std::fs::read_dir(crates).expect("the checkout has crates") {
        let sources = sources(&one.expect("an entry can be read").path().join("src"));
        names.extend(recorded(&sources).into_iter().map(|(_, name, _)| name));
        // In these copies of the sources, only descriptions look like records.
        let swapped = |text: &String| {
            let swap = |text: String, kind| {
                let hidden = text.replace(&format!("{kind}!("), &format!("{kind}?("));
                hidden.replace(&format!("describe_{kind}?("), &format!("{kind}!("))
            };
            ["counter", "gauge", "histogram"].into_iter().fold(text.clone(), swap)
        };
        let swapped: Vec<String> = sources.iter().map(swapped).collect();
        described.extend(recorded(&swapped).into_iter().map(|(_, name, _)| name));
    }
    metrics::with_local_recorder(&recorder, || {
        super::help::describe();
        names.iter().for_each(|name| metrics::gauge!(name.clone()).set(0.0));
    });
    let of_services = super::services::tests::sample()
        + &super::drills::tests::sample()
        + &super::backups::tests::sample()
        + &super::writers::tests::sample()
        + &super::readiness::tests::sample()
        + &super::objectives::tests::sample()
        + &super::runs::tests::sample();
    names.extend(exported(&of_services).into_keys().filter(|name| !name.contains('{')));
    let page = recorder.handle().render() + &of_services;
    assert!(names.len() > 70, "{names:?}");
    for name in names {
        let has_help = described.contains(&name) || page.contains(&format!("# HELP {name} "));
        assert!(has_help, "nothing describes {name}");
        assert!(manual.contains(&format!("`{name}`")), "docs/metrics.md lacks {name}");
    }
}

#[test]
fn every_metric_that_there_was_is_exported_with_its_labels() {
    let recorder = exporter().expect("buckets").build_recorder();
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for one in std::fs::read_dir(crates).expect("the checkout has crates") {
        let folder = one.expect("an entry can be read").path().join("src");
        for (kind, name, labels) in recorded(&sources(&folder)) {
            let labels: Vec<(String, String)> =
                labels.into_iter().map(|label| (label, "x".to_owned())).collect();
            metrics::with_local_recorder(&recorder, || match kind {
                "counter" => metrics::counter!(name, &labels).increment(1),
                "gauge" => metrics::gauge!(name, &labels).set(1.0),
                _ => metrics::histogram!(name, &labels).record(1.0),
            });
        }
    }
    let page = recorder.handle().render()
        + &super::services::tests::sample()
        + &super::drills::tests::sample()
        + &super::backups::tests::sample()
        + &super::writers::tests::sample()
        + &super::readiness::tests::sample()
        + &super::objectives::tests::sample()
        + &super::runs::tests::sample();
    released::must_hold("metrics.txt", &exported(&page));
}
