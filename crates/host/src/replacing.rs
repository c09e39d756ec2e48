//! Replaces small files so that a reader and a power cut find the old content or the new one.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

/// Writes files, each given with its text and with the mode that it gets if it is new.
///
/// All are on disk before the first takes its place. One that exists keeps its mode and owner, and
/// a link keeps leading to it. Errors: the system's, with the file.
pub fn replace_files(files: &[(&Path, &str, u32)]) -> io::Result<()> {
    let mut places: Vec<(PathBuf, PathBuf)> = Vec::new();
    let replaced = prepare_and_rename(files, &mut places);
    if replaced.is_err() {
        // The failure to write is what is told.
        places.iter().for_each(|(beside, _)| drop(fs::remove_file(beside)));
    }
    replaced
}

fn prepare_and_rename(
    files: &[(&Path, &str, u32)],
    places: &mut Vec<(PathBuf, PathBuf)>,
) -> io::Result<()> {
    let named = |path: &Path, error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", path.display()))
    };
    for (path, text, mode) in files {
        let place = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let name = place.file_name().unwrap_or_default().to_string_lossy();
        let beside = place.with_file_name(format!(".{name}.new"));
        places.push((beside.clone(), place.clone()));
        write_beside(&beside, &place, text, *mode).map_err(|error| named(path, error))?;
    }
    for (beside, place) in places.iter() {
        fs::rename(beside, place).map_err(|error| named(place, error))?;
    }
    let mut directories = places.iter().filter_map(|(_, place)| place.parent());
    directories.try_for_each(|directory| File::open(directory)?.sync_all())
}

fn write_beside(beside: &Path, place: &Path, text: &str, mode: u32) -> io::Result<()> {
    // What a run that died has left may have any mode.
    let _ = fs::remove_file(beside);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(beside)?;
    if let Ok(old) = fs::metadata(place) {
        // Whoever may not give it to the old group must not open it to another.
        let _ = fchown(&file, Some(old.uid()), None);
        if fchown(&file, None, Some(old.gid())).is_ok() {
            file.set_permissions(old.permissions())?;
        }
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn a_file_keeps_its_mode_and_link_and_none_changes_unless_all_can() {
        let dir = tempfile::tempdir().expect("a directory");
        let [key, link, nowhere] = ["key", "link", "absent/pem"].map(|name| dir.path().join(name));
        replace_files(&[(&key, "one", 0o600)]).expect("written");
        fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).expect("ours");
        symlink(&key, &link).expect("a link");
        replace_files(&[(&link, "two", 0o600)]).expect("written");
        assert_eq!(fs::metadata(&key).expect("there").mode() & 0o777, 0o640);

        let error = replace_files(&[(&key, "three", 0o600), (&nowhere, "", 0o644)]);
        assert!(error.expect_err("no directory").to_string().contains("absent/pem"));
        assert_eq!(fs::read_to_string(&key).expect("there"), "two");
        assert_eq!(fs::read_dir(dir.path()).expect("there").count(), 2);
    }
}
