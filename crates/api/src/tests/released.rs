//! What programs were written against that read refusals, or exports of the audit chain.
//!
//! Refusals by the group's rules are made here; the reasons of all others are found in the sources, each after its code.

use std::path::{Path, PathBuf};

use holdfast_audit::{Contiguity, verify_export};
use holdfast_state::Rejection;
use holdfast_types::spec::SpecError;
use holdfast_types::zone::update::{UpdateCode, UpdateRefusal};
use tonic::Status;

#[path = "../../../../tests/released/list.rs"]
mod list;

use crate::server::refusal::Refusal;

/// The sources of this crate below a folder, without tests, each on one line.
fn sources(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).expect("a folder of the checkout can be read");
    let paths = entries.map(|entry| entry.expect("an entry can be read").path());
    let paths: Vec<PathBuf> = paths.filter(|path| !path.ends_with("tests")).collect();
    let text = |path: PathBuf| match path.is_dir() {
        true => sources(&path),
        false => {
            let text = std::fs::read_to_string(&path).expect("a source is text");
            vec![text.split_whitespace().collect::<Vec<_>>().join(" ")]
        }
    };
    paths.into_iter().flat_map(text).collect()
}

/// A refusal by the group's rules of every kind.
fn rejections() -> [Rejection; 18] {
    let text = || "x".to_owned();
    let stale = |expected| Rejection::StaleRevision { name: text(), expected, stored: 7 };
    [
        Rejection::InvalidSpec(SpecError { field: text(), problem: text() }),
        Rejection::NotFound { kind: text(), name: text() },
        stale(0),
        stale(6),
        Rejection::NameInUse { name: text(), owner: text(), next_step: text() },
        Rejection::OutsideZones { name: text(), zones: text() },
        Rejection::InUse { name: text(), user: text(), next_step: text() },
        Rejection::InvalidOrder(text()),
        Rejection::Superseded(text()),
        Rejection::LimitReached { what: text(), limit: 7 },
        Rejection::Signing { problem: text(), next_step: text() },
        Rejection::Update(UpdateRefusal { code: UpdateCode::NotOurs, problem: text() }),
        Rejection::Membership { problem: text(), next_step: text() },
        Rejection::Denied { problem: text(), next_step: text() },
        Rejection::Frozen { problem: text(), next_step: text() },
        Rejection::Run { problem: text(), next_step: text() },
        Rejection::Ownership { problem: text(), next_step: text() },
        Rejection::Unsafe { problem: text(), next_step: text() },
    ]
}

#[test]
fn every_reason_that_there_was_is_given_with_its_status() {
    let mut reasons = list::List::new();
    let mut add =
        |reason: &str, code: &str| reasons.insert(format!("{reason} {code}"), String::new());
    for rejection in rejections() {
        let reason = rejection.reason();
        add(reason, &format!("{:?}", Status::from(Refusal::from(rejection)).code()));
    }
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    for given in sources.iter().flat_map(|source| source.split("Code::").skip(1)) {
        let Some((code, rest)) = given.split_once(", \"") else { continue };
        let reason = rest.split('"').next().unwrap_or_default();
        let is_reason = reason.bytes().all(|letter| letter.is_ascii_uppercase() || letter == b'_');
        if is_reason && code.bytes().all(|letter| letter.is_ascii_alphabetic()) {
            add(reason, code);
        }
    }
    list::must_hold("refusals.txt", &reasons);
}

#[test]
fn an_export_of_a_release_is_read_and_proves_itself() {
    for (release, lines) in list::of_each_release("audit.jsonl") {
        let checked =
            verify_export(&mut lines.as_bytes(), Contiguity::Chain, None).expect("it is read");
        let finding = &checked.finding;
        assert!(checked.is_ok(), "the export of {release}: {finding:?}\n{}", list::ADVICE);
        assert_eq!(checked.checked, lines.lines().count() as u64);
    }
}
