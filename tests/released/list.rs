//! What a release had, one thing a line: every later version has it too.
//!
//! `RELEASE/KIND.txt` is the list of one release. A line is a name, or `name = what it is`. The tests of several crates
//! include this file by its path, make the same list of the code as it stands, and compare. New names never fail.
//!
//! `HOLDFAST_WRITE_RELEASED=RELEASE` makes them write the lists of a new release. A list that exists is never written
//! again: it is what users' programs were written against.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Names the release whose lists are to be written.
const WRITE: &str = "HOLDFAST_WRITE_RELEASED";

/// What to do where a test fails.
pub(crate) const ADVICE: &str = "users' programs and files were written for it: keep it working as it was, and add what is \
                                 new beside it";

/// Where the releases are.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released")
}

/// The releases, and the logic versions between them, that have a file of this name, each with its text.
pub(crate) fn of_each_release(file: &str) -> Vec<(String, String)> {
    let list = |folder| std::fs::read_dir(folder).expect("the checkout has tests/released");
    let entries = list(root()).chain(list(root().join("between")));
    let folders = entries.map(|entry| entry.expect("an entry can be read").path());
    let name = |folder: &Path| folder.strip_prefix(root()).unwrap_or(folder).display().to_string();
    let text = |folder: PathBuf| {
        std::fs::read_to_string(folder.join(file)).ok().map(|text| (name(&folder), text))
    };
    let mut files: Vec<(String, String)> = folders.filter_map(text).collect();
    files.sort();
    assert!(!files.is_empty(), "no release has {file}");
    files
}

/// What the code has, by name.
pub(crate) type List = BTreeMap<String, String>;

/// Fails where a release had something that is not in `now`, or is something else there, if the list says what it was.
pub(crate) fn must_hold(file: &str, now: &List) {
    must_hold_of_each(file, &|_| now.clone());
}

/// The same, where what the code has depends on samples that the release brought.
pub(crate) fn must_hold_of_each(file: &str, now: &dyn Fn(&str) -> List) {
    if let Ok(release) = std::env::var(WRITE) {
        write(&root().join(&release), file, &now(&release));
    }
    let mut broken = Vec::new();
    for (release, text) in of_each_release(file) {
        let now = now(&release);
        for line in text.lines() {
            let (name, was) = line.split_once(" = ").unwrap_or((line, ""));
            match now.get(name) {
                Some(is) if was.is_empty() || is == was => {}
                Some(is) => broken.push(format!("{name}: is `{is}`, was `{was}` in {release}")),
                None => broken.push(format!("{name}: is gone, was there in {release}")),
            }
        }
    }
    assert!(
        broken.is_empty(),
        "{file} of a release does not hold:\n  {}\n{ADVICE}",
        broken.join("\n  ")
    );
}

fn write(release: &Path, file: &str, now: &List) {
    std::fs::create_dir_all(release).expect("a folder can be made");
    let path = release.join(file);
    let mut list = std::fs::File::create_new(&path)
        .unwrap_or_else(|error| panic!("{} is not written: {error}", path.display()));
    for (name, is) in now {
        let said = if is.is_empty() { String::new() } else { format!(" = {is}") };
        writeln!(list, "{name}{said}").expect("a list can be written");
    }
}
