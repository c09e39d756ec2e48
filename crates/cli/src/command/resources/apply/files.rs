//! The documents that files and folders hold, in the order in which they are sent.

mod values;

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use holdfast_apply::{name_of, sort_by_dependency};
use serde::de::IgnoredAny;

use crate::failure::Failure;
use crate::manifest::{self, Format, Manifest, ManifestError};
use crate::output::note;
use crate::{humanize, text_input};

pub(crate) use values::Values;

/// A document, and the file that it is from.
type Source = (Manifest, String);

/// Keys without a value that a warning names.
const MAX_NAMED: usize = 8;

/// The documents of these files, in the order in which they are sent. Errors: one is wrong, a name is declared twice, or
/// no document has a key of `--set`.
pub(crate) fn documents(files: &[PathBuf], values: &Values) -> Result<Vec<Manifest>, Failure> {
    let read = || manifest::with_variables(values.given(), || read_all(files));
    let ((documents, keys), empty) = manifest::with_empty_keys(read);
    let documents = in_order(documents?)?;
    if !empty.is_empty() {
        let empty = humanize::first(&empty, MAX_NAMED);
        note(&format!("! these keys have no value and are treated as unset: {empty}"));
    }
    if let Some(doubt) = values.judge(&keys, &documents)? {
        note(&format!("! {doubt}"));
    }
    Ok(documents)
}

/// What a folder holds, each list in order of names.
#[derive(Debug, Default)]
struct Folder {
    manifests: Vec<PathBuf>,
    /// What has the ending of a manifest and is passed over, with the reason.
    others: Vec<(PathBuf, Unread)>,
}

/// Why a file with the ending of a manifest is passed over in a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Unread {
    /// Its ending has capitals.
    Capitals,
    /// It has no document, but comments at most.
    Empty,
    /// It belongs to another program.
    Foreign,
    /// It is what `-o json` or `-o yaml` prints; this command prints the manifest.
    Printed(String),
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Capitals => f.write_str("use a lowercase file extension"),
            Self::Empty => f.write_str("it defines no resources"),
            Self::Foreign => f.write_str("it has no `kind`, so it is not a manifest"),
            Self::Printed(command) => {
                write!(
                    f,
                    "it is `-o json` or `-o yaml` output, not a manifest; `{command}` prints \
                     manifests"
                )
            }
        }
    }
}

impl Unread {
    /// What to do where a folder holds nothing else.
    fn next_step(&self) -> String {
        match self {
            Self::Capitals => "use lowercase extensions for its files".to_owned(),
            Self::Empty | Self::Foreign => {
                "specify the directory that contains the manifests".to_owned()
            }
            Self::Printed(command) => format!("export manifests instead: {command}"),
        }
    }
}

/// Errors: a folder holds what is not read there, and what that declares would count as deleted.
pub(super) fn check_folders(files: &[PathBuf]) -> Result<(), Failure> {
    let mut folders = files.iter().filter(|file| file.is_dir());
    let other = folders.find_map(|folder| look_into(folder).ok()?.others.into_iter().next());
    if let Some((file, why)) = other {
        let next =
            "move it elsewhere, so that --prune does not delete the resources that it defines";
        return Err(Failure::usage(unread(&file, &why)).next(next));
    }
    let Some(folder) = files.iter().find(|file| has_folders(file, files)) else { return Ok(()) };
    let message = format!("{} has subfolders, which `apply` does not read", folder.display());
    let next =
        "pass each folder with -f, so that --prune does not delete the resources defined there";
    Err(Failure::usage(message).next(next))
}

/// Whether a folder has others with manifests in it that are not `given`, but for hidden ones.
fn has_folders(path: &Path, given: &[PathBuf]) -> bool {
    let is_given = |folder: &Path| {
        let place = folder.canonicalize().ok();
        place.is_some() && given.iter().any(|one| one.canonicalize().ok() == place)
    };
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.into_iter().any(|entry| {
        let folder = entry.path();
        let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
        let is_unread = folder.is_dir() && !is_hidden && !is_given(&folder);
        let has_manifests = || look_into(&folder).is_ok_and(|it| !it.manifests.is_empty());
        is_unread && (has_manifests() || has_folders(&folder, given))
    })
}

fn read_all(files: &[PathBuf]) -> Result<Vec<Source>, Failure> {
    let mut documents = Vec::new();
    for file in files {
        if file.as_os_str() == "-" {
            let from = "standard input".to_owned();
            documents.extend(read_input()?.into_iter().map(|one| (one, from.clone())));
        } else {
            for file in files_of(file)? {
                let read = manifest::read(&file).map_err(|error| unusable(&error))?;
                let from = file.display().to_string();
                documents.extend(read.into_iter().map(|one| (one, from.clone())));
            }
        }
    }
    Ok(documents)
}

fn unusable(error: &ManifestError) -> Failure {
    Failure::error(error.to_string()).next(error.next_step())
}

fn read_input() -> Result<Vec<Manifest>, Failure> {
    let unreadable =
        |error: &dyn fmt::Display| Failure::error(format!("cannot read standard input: {error}"));
    let mut bytes = Vec::new();
    let mut input = std::io::stdin().lock().take(manifest::MAX_BYTES as u64 + 1);
    input.read_to_end(&mut bytes).map_err(|error| unreadable(&error))?;
    let text = text_input::text(bytes).map_err(|why| unreadable(&why))?;
    manifest::parse(&text, Format::Yaml, Path::new("."))
        .map_err(|error| Failure::error(format!("standard input: {error}")).next(error.next_step()))
}

/// The file itself, or the manifests of a folder; people are told what is passed over there. Errors: it has none.
fn files_of(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let Folder { manifests, others } = look_into(path)?;
    others.iter().for_each(|(file, why)| note(&format!("! {}", unread(file, why))));
    if manifests.is_empty() {
        let message = format!("there is no manifest in {}", path.display());
        let endings =
            || "give the manifest files the extension .yaml, .yml, .toml or .json".to_owned();
        let next = others.first().map_or_else(endings, |(_, why)| why.next_step());
        return Err(Failure::error(message).next(next));
    }
    Ok(manifests)
}

fn unread(file: &Path, why: &Unread) -> String {
    format!("{} is not read: {why}", file.display())
}

/// The files of a folder that have the ending of a manifest. Errors: it cannot be read.
fn look_into(path: &Path) -> Result<Folder, Failure> {
    let unreadable =
        |error: std::io::Error| Failure::error(format!("cannot read {}: {error}", path.display()));
    let entries = std::fs::read_dir(path).map_err(unreadable)?;
    let files = entries.map(|entry| entry.map(|entry| entry.path()));
    let mut files: Vec<PathBuf> = files.collect::<Result<_, _>>().map_err(unreadable)?;
    files.retain(|file| {
        manifest::language(file).is_some() && !is_left_behind(file) && file.is_file()
    });
    files.sort();
    let mut folder = Folder::default();
    for file in files {
        match why_unread(&file) {
            Some(why) => folder.others.push((file, why)),
            None => folder.manifests.push(file),
        }
    }
    Ok(folder)
}

/// Why a file is passed over, if it is: other programs have files in the same folder, like `package.json`.
fn why_unread(file: &Path) -> Option<Unread> {
    let ending = file.extension()?.to_str()?;
    if ending.contains(|letter: char| letter.is_ascii_uppercase()) {
        return Some(Unread::Capitals);
    }
    // Whoever reads it says what is wrong with it.
    let text = text_input::read(file).ok()?;
    let language = manifest::language(file)?;
    if manifest::is_empty(&text, language) {
        return Some(Unread::Empty);
    }
    let is_foreign = match ending {
        "json" => !has_kind(&text),
        _ => manifest::is_foreign(&text, language),
    };
    is_foreign.then(|| manifest::manifest_command(&text).map_or(Unread::Foreign, Unread::Printed))
}

/// Whether a text in JSON may be a manifest.
fn has_kind(text: &str) -> bool {
    #[derive(serde::Deserialize)]
    struct Head {
        kind: Option<IgnoredAny>,
    }
    let heads: Result<Vec<Head>, _> = match text.trim_start().starts_with('[') {
        true => serde_json::from_str(text),
        false => serde_json::Deserializer::from_str(text).into_iter().collect(),
    };
    match heads {
        Ok(heads) => heads.iter().any(|head| head.kind.is_some()),
        Err(_) => text.contains("kind"),
    }
}

/// Whether Emacs or macOS put the file beside another one, whose ending it has.
fn is_left_behind(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with(".#") || name.starts_with("._")
}

/// The documents in the order in which they are sent. Errors: a name is declared twice.
fn in_order(documents: Vec<Source>) -> Result<Vec<Manifest>, Failure> {
    let ordered = sort_by_dependency(documents, |(document, _)| document);
    let mut known = BTreeMap::new();
    for (document, from) in &ordered {
        let (kind, name) = name_of(document);
        if let Some(first) = known.insert((kind, name.clone()), from) {
            let places = if first == from { from.clone() } else { format!("{first} and {from}") };
            return Err(Failure::error(format!("{kind} {name} is defined twice: in {places}"))
                .next("leave one of the two documents out; nothing was sent"));
        }
    }
    Ok(ordered.into_iter().map(|(document, _)| document).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample::{SERVICE, ZONE};

    #[test]
    fn zones_come_first_and_nothing_is_declared_twice() {
        let read = |text: &str| {
            let documents = manifest::parse(text, Format::Yaml, Path::new(".")).expect("right");
            in_order(documents.into_iter().map(|one| (one, "shop.yaml".to_owned())).collect())
        };
        let documents = read(&format!("{SERVICE}---\n{ZONE}")).expect("right");
        assert_eq!(
            documents.iter().map(|one| name_of(one).0).collect::<Vec<_>>(),
            ["zone", "service"]
        );
        let failure = read(&format!("{SERVICE}---\n{SERVICE}")).expect_err("twice");
        assert!(
            failure.message().contains("service shop is defined twice: in shop.yaml"),
            "{failure}"
        );
    }

    #[test]
    fn a_folder_is_read_by_name_and_what_is_no_manifest_there_is_told() {
        let dir = tempfile::tempdir().expect("a directory");
        let place = |name: &str| dir.path().join(name);
        let write = |name: &str, text: &str| std::fs::write(place(name), text).expect("written");
        for (name, text) in [
            ("OLD.YAML", SERVICE),
            ("comments.yaml", "# kind: Zone\n"),
            ("empty.json", ""),
            ("empty.toml", "\n"),
            ("list.json", "[1]"),
            ("package.json", r#"{ "name": "web", "dependencies": { "kind": "1.0" } }"#),
            ("tsconfig.json", "{ // ours\n }"),
            ("context.toml", "endpoints = []\n"),
            ("compose.yaml", "services: { web: { image: x } }\n"),
            ("notes.txt", ""),
        ] {
            write(name, text);
        }
        let failure = files_of(dir.path()).expect_err("there is none");
        assert!(failure.message().starts_with("there is no manifest in "), "{failure}");
        for (name, text) in [
            ("b.toml", "kind = \"Zone\"\n"),
            ("a.yaml", "kind: Zone\n"),
            ("c.json", r#"{ "kind": "Zone" }"#),
            ("d.json", r#"[{ "kind": "Zone" }]"#),
            ("e.json", "{ kind: Zone }"),
            ("f.json", r#"{ "kind": "Zone" }{ "kind": "Zone" }"#),
        ] {
            write(name, text);
        }
        let folder = look_into(dir.path()).expect("readable");
        let expected = ["a.yaml", "b.toml", "c.json", "d.json", "e.json", "f.json"];
        assert_eq!(folder.manifests, expected.map(place));
        let others: Vec<PathBuf> = folder.others.into_iter().map(|(file, _)| file).collect();
        let names = [
            "OLD.YAML",
            "comments.yaml",
            "compose.yaml",
            "context.toml",
            "empty.json",
            "empty.toml",
            "list.json",
            "package.json",
            "tsconfig.json",
        ];
        assert_eq!(others, names.map(place));
    }

    #[test]
    fn what_a_command_printed_is_told_with_the_command_for_its_manifest() {
        let dir = tempfile::tempdir().expect("a directory");
        let printed = r#"{ "service": { "spec": { "id": "shop" } }, "index": 9 }"#;
        let command = "holdfast service get shop --manifest yaml";
        for name in ["shop.json", "shop.yaml"] {
            let file = dir.path().join(name);
            std::fs::write(&file, printed).expect("written");
            for given in [dir.path(), &file] {
                let read = documents(&[given.to_owned()], &Values::default());
                let text = read.expect_err("it is none").to_string();
                assert!(text.contains(command), "{name}: {text}");
            }
            std::fs::remove_file(&file).expect("removed");
        }
    }

    #[test]
    fn a_path_that_leads_nowhere_is_no_matter_of_the_manifest() {
        let dir = tempfile::tempdir().expect("a directory");
        let read = documents(&[dir.path().join("nodir")], &Values::default());
        let text = read.expect_err("it is not there").to_string();
        assert!(text.contains("next:    check the path"), "{text}");
    }

    #[test]
    fn what_is_passed_over_in_a_folder_may_not_count_as_deleted() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("shop.yaml"), SERVICE).expect("written");
        let folder = [dir.path().to_owned()];
        assert_eq!(check_folders(&folder), Ok(()));
        std::fs::write(dir.path().join("package.json"), "{}").expect("written");
        assert_eq!(documents(&folder, &Values::default()).expect("one is read").len(), 1);
        let text = check_folders(&folder).expect_err("it is not read").to_string();
        assert!(text.contains("package.json is not read: it has no `kind`"), "{text}");
    }

    #[test]
    fn an_empty_manifest_does_not_keep_the_others_of_its_folder_back() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("shop.yaml"), SERVICE).expect("written");
        let empty = dir.path().join("old.yaml");
        std::fs::write(&empty, "# was here\n").expect("written");
        let folder = [dir.path().to_owned()];
        assert_eq!(documents(&folder, &Values::default()).expect("one is read").len(), 1);
        // What was written there before would count as deleted.
        let text = check_folders(&folder).expect_err("it is not read").to_string();
        assert!(text.contains("old.yaml is not read: it defines no resources"), "{text}");
        let text = documents(&[empty], &Values::default()).expect_err("it is empty").to_string();
        assert!(text.contains("there is no document"), "{text}");
    }

    #[test]
    fn what_editors_leave_in_a_directory_is_not_read() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("shop.yaml"), SERVICE).expect("written");
        for name in [
            "shop.yaml~",
            ".shop.yaml.swp",
            "#shop.yaml#",
            ".#shop.yaml",
            "._shop.yaml",
            "shop.yaml.bak",
            "shop.yaml.orig",
            ".~lock.shop.yaml#",
        ] {
            std::fs::write(dir.path().join(name), b"\0\x05\x16\x07").expect("written");
        }
        let read = documents(&[dir.path().to_owned()], &Values::default());
        assert_eq!(read.expect("one is read").len(), 1);
    }

    #[test]
    fn a_folder_below_a_folder_is_told_unless_it_is_given_too() {
        let dir = tempfile::tempdir().expect("a directory");
        let (folder, below) = (dir.path().to_owned(), dir.path().join("eu"));
        std::fs::create_dir(&below).expect("made");
        std::fs::write(below.join("shop.yaml"), SERVICE).expect("written");
        let failure = check_folders(std::slice::from_ref(&folder)).expect_err("it is not read");
        assert!(failure.message().contains("has subfolders"), "{failure}");
        assert_eq!(check_folders(&[folder, below]), Ok(()));
    }
}
