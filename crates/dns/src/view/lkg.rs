//! The last-known-good file: the last view, kept so that an agent restarted without quorum answers at once.
//!
//! ```text
//! "HOLDFLKG" │ version u32 │ length u64 │ SHA-256 of version, length and body │ body     (little endian)
//! ```
//!
//! The version is 2 more than that of the rules which brought the newest part of the body, so a file has a higher one only
//! where an older program could not read it. Each older version is read for good.
//!
//! A file is written beside its place, made durable, and exchanged with the old one; so there is always one whole file.
//! The old one stays beside, with some room to grow, and the next is written over it: a disk that has become full takes a
//! failover all the same, for nothing new is asked of it.
//!
//! A large file may have a journal of later changes, which [`load`] applies and [`save`] removes.
//!
//! Reading believes nothing: a file that is cut, changed, foreign, of another version or of another cluster or group
//! (a copied data directory) is an error that says so, and the agent starts without it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Read, Seek as _, SeekFrom, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use holdfast_failover::answers::Answers;
use holdfast_types::GroupId;
use holdfast_types::stored::{self, Encoded};
use ring::digest::{Context, SHA256};
use rustix::fs::{CWD, FallocateFlags, RenameFlags, fallocate, renameat_with};

use crate::view::lkg_body::{self, Layout, Versions};
use crate::view::lkg_journal;

const MAGIC: [u8; 8] = *b"HOLDFLKG";
/// The oldest version that is read: 2 more than the logic version whose parts the body has.
pub const OLDEST: u32 = 3;
/// The newest version that is read.
pub const NEWEST: u32 = OLDEST - 1 + stored::LOGIC_VERSION;
/// The bytes before the body.
const PREFIX: usize = 8 + 4 + 8 + 32;
/// The largest file that is read: many times the largest state.
pub const MAX_FILE: u64 = 1 << 30;
/// The longest body.
const MAX_BODY: u64 = MAX_FILE - PREFIX as u64;
/// The size of the buffers through which a body is streamed.
const BUFFER: usize = 128 << 10;
/// The least by which the next file may be longer than the last on a full disk; a quarter of a long one.
const GROWTH: u64 = 64 << 10;

/// Returns the next step after an error of the system.
fn advice(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EMFILE | libc::ENFILE) => "raise the limit of open files",
        _ => "check the disk and the directory's permissions",
    }
}

/// Why a last-known-good file was not written or read.
#[derive(Debug, thiserror::Error)]
pub enum LkgError {
    /// The system failed.
    #[error("cannot {action} the last-known-good file {}: {}", path.display(), advice(source))]
    Io {
        /// What was being done.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// It does not begin as such a file does.
    #[error("{} is not a last-known-good file: configure another path, or remove it", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// Its version is not ours.
    #[error(
        "the last-known-good file {} has version {found}, this release reads {OLDEST} to {NEWEST}: \
         the agent replaces it once it has answers", path.display()
    )]
    Version {
        /// The file.
        path: PathBuf,
        /// Its version.
        found: u32,
    },
    /// It has not the length that it says.
    #[error(
        "the last-known-good file {} is truncated: it has {found} bytes of {expected}; the \
         agent replaces it once it has answers", path.display()
    )]
    Truncated {
        /// The file.
        path: PathBuf,
        /// Its bytes.
        found: u64,
        /// The bytes it should have.
        expected: u64,
    },
    /// Its content is not what was written.
    #[error(
        "the last-known-good file {} is damaged: {why}; check the disk; \
         the agent replaces it once it has answers", path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// How that shows.
        why: &'static str,
    },
    /// It is of another cluster or group.
    #[error(
        "the last-known-good file {} belongs to cluster {found_cluster}, group {found_group}, \
         but this agent is in cluster {cluster}, group {group}: it was copied here, or \
         cluster.id was changed; the agent replaces it once it has answers", path.display()
    )]
    Elsewhere {
        /// The file.
        path: PathBuf,
        /// Its cluster.
        found_cluster: String,
        /// Its group.
        found_group: GroupId,
        /// This agent's cluster.
        cluster: String,
        /// This agent's group.
        group: GroupId,
    },
    /// The view cannot be written.
    #[error("the DNS data does not fit into a last-known-good file: {why}")]
    Encode {
        /// Why.
        why: String,
    },
}

/// A file that this process has written, from which the next one copies the unchanged names.
#[derive(Debug)]
pub(crate) struct SavedFile {
    pub(super) path: PathBuf,
    pub(super) prefix: Vec<u8>,
    layout: Layout,
}

impl SavedFile {
    /// Returns the size of the file in bytes.
    pub(super) fn size_bytes(&self) -> u64 {
        PREFIX as u64 + self.layout.length
    }

    /// Returns `true` if the file on disk still has this size and prefix.
    pub(super) fn matches_file_on_disk(&self) -> io::Result<bool> {
        let mut file = File::open(&self.path)?;
        let mut prefix = [0_u8; PREFIX];
        file.read_exact(&mut prefix)?;
        Ok(self.prefix == prefix && file.metadata()?.len() == self.size_bytes())
    }

    /// Reserves disk space for a next file that is longer by `growth`. Returns `true` on success.
    pub(super) fn reserve_space_for_next_file(&self, growth: u64) -> bool {
        open_beside(&beside(&self.path))
            .is_ok_and(|next| reserve_disk_space(&next, self.size_bytes() + growth))
    }

    /// Runs `copy` with a reader at the first name. Errors: the body is not the one that was written.
    ///
    /// The check covers the very bytes that `copy` has read. Otherwise, the next file could give
    /// damaged bytes a valid checksum.
    fn read_names<T>(
        &self,
        path: &Path,
        copy: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<T> {
        let file = File::open(path)?;
        let mut body = BodyReader::open(&file, &self.layout)?;
        io::copy(&mut body.by_ref().take(self.layout.head), &mut io::sink())?;
        let copied = copy(&mut body)?;
        if BodyReader::finish(body)? != self.prefix {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum does not match"));
        }
        Ok(copied)
    }
}

/// Reads the body of a file and computes the prefix that belongs to it.
struct BodyReader<'a> {
    body: io::Take<&'a File>,
    fields: Vec<u8>,
    hash: Context,
}

impl<'a> BodyReader<'a> {
    fn open(mut file: &'a File, layout: &Layout) -> io::Result<BufReader<Self>> {
        file.seek(SeekFrom::Start(PREFIX as u64))?;
        let fields = fields(layout.versions.of_body, layout.length);
        let mut hash = Context::new(&SHA256);
        hash.update(&fields[MAGIC.len()..]);
        Ok(BufReader::with_capacity(BUFFER, Self { body: file.take(layout.length), fields, hash }))
    }

    /// Reads the rest of the body, and returns the prefix.
    fn finish(mut reader: BufReader<Self>) -> io::Result<Vec<u8>> {
        io::copy(&mut reader, &mut io::sink())?;
        let Self { fields: mut prefix, hash, .. } = reader.into_inner();
        prefix.extend_from_slice(hash.finish().as_ref());
        Ok(prefix)
    }
}

impl Read for BodyReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.body.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

/// Writes a view of `cluster` durably over what was at `path`. Blocks on the disk.
pub fn save(path: &Path, cluster: &str, answers: &Answers) -> Result<(), LkgError> {
    save_after(None, path, cluster, answers).map(drop)
}

/// As [`save`], but encodes only the names that differ from those of the `previous` file at `path`.
pub(crate) fn save_after(
    previous: Option<&SavedFile>,
    path: &Path,
    cluster: &str,
    answers: &Answers,
) -> Result<SavedFile, LkgError> {
    let versions = Versions::of(answers, previous.map(|saved| &saved.layout));
    let previous = previous.filter(|saved| saved.layout.versions.of_body == versions.of_body);
    let view = (cluster, answers);
    let failed = |action| move |source| LkgError::Io { action, path: path.to_owned(), source };
    let directory = directory_of(path);
    fs::create_dir_all(directory).map_err(failed("create the directory of"))?;
    let beside = beside(path);
    let mut file = open_beside(&beside).map_err(failed("create"))?;
    let copied = previous.map(|saved| {
        write_over(&mut file, path, &|out| {
            saved.read_names(path, |names| {
                lkg_body::write(out, view, &versions, Some((&saved.layout, names)), MAX_BODY)
            })
        })
    });
    let saved = match copied {
        Some(Ok(saved)) => saved,
        // A previous file that is missing, damaged or unreadable must not delay this one.
        Some(Err(_)) | None => write_over(&mut file, path, &|out| {
            lkg_body::write(out, view, &versions, None, MAX_BODY)
        })
        .map_err(failed("write"))?,
    };
    // A body that is too long is never used, and must not keep its room on the disk.
    check_length(saved.layout.length).inspect_err(|_| drop(file.set_len(0)))?;
    file.sync_all().map_err(failed("make durable"))?;
    put_in_place(&beside, path).map_err(failed("put in place"))?;
    File::open(directory).and_then(|opened| opened.sync_all()).map_err(failed("make durable"))?;
    remove_file(&lkg_journal::journal_path(path));
    reserve_disk_space(
        &open_beside(&beside).map_err(failed("reserve space for"))?,
        saved.size_bytes(),
    );
    Ok(saved)
}

/// Reads the view of this cluster and group at `path`; `None` when there is no file. Blocks on the disk.
pub fn load(path: &Path, cluster: &str, group: GroupId) -> Result<Option<Answers>, LkgError> {
    let failed = |source| LkgError::Io { action: "read", path: path.to_owned(), source };
    // The journal is read first, because a concurrent compaction removes it last.
    let journal = lkg_journal::read(path);
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let mut bytes = Vec::new();
    file.take(MAX_FILE + 1).read_to_end(&mut bytes).map_err(failed)?;
    let (found, mut answers) = decode(path, &bytes)?;
    if (found.as_str(), answers.group) != (cluster, group) {
        let (path, cluster) = (path.to_owned(), cluster.to_owned());
        let (found_cluster, found_group) = (found, answers.group);
        return Err(LkgError::Elsewhere { path, found_cluster, found_group, cluster, group });
    }
    let path = lkg_journal::journal_path(path);
    let journal =
        journal.map_err(|source| LkgError::Io { action: "read", path: path.clone(), source })?;
    lkg_journal::replay(&mut answers, &bytes[..PREFIX], &journal)
        .map_err(|why| LkgError::Damaged { path, why })?;
    Ok(Some(answers))
}

/// Reads the generation and index of a file without verifying it. Blocks on the disk.
pub(super) fn peek_position(path: &Path) -> Option<(u64, u64)> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(BUFFER as u64).read_to_end(&mut bytes).ok()?;
    let (head, _) = stored::decode_part(bytes.get(PREFIX..)?, 1)?;
    let (_, _, generation, index): (String, GroupId, _, _) = head;
    Some((generation, index))
}

/// The bytes of a view as a file has them, with their checksum.
pub fn pack(cluster: &str, answers: &Answers) -> Result<Vec<u8>, LkgError> {
    encode(cluster, answers)
}

/// The view in bytes that [`pack`] made. Errors: why they are none of this cluster and group.
pub fn unpack(bytes: &[u8], cluster: &str, group: GroupId) -> Result<Answers, &'static str> {
    match decode(Path::new(""), bytes) {
        Ok((found, answers)) if (found.as_str(), answers.group) == (cluster, group) => Ok(answers),
        Ok(_) => Err("it belongs to another cluster or group"),
        Err(LkgError::Version { .. }) => Err("a newer release wrote it; upgrade this agent"),
        Err(LkgError::Damaged { why, .. }) => Err(why),
        Err(_) => Err("it is incomplete"),
    }
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The file that is written next.
pub(crate) fn beside(path: &Path) -> PathBuf {
    with_suffix(path, ".new")
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

/// Removes a file, its reserved space and its journal.
pub(super) fn remove(path: PathBuf) {
    let journal = lkg_journal::journal_path(&path);
    for path in [beside(&path), path, journal] {
        remove_file(&path);
    }
}

fn remove_file(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        let path = path.display();
        tracing::warn!(%path, %error, "cannot remove an unused last-known-good file");
    }
}

/// Opens the file that is written next, with all the room it has.
fn open_beside(beside: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create(true).truncate(false).open(beside)
}

/// Writes a body, as often as it is called.
type WriteBody<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<Layout>;

/// Writes in the room that a file has already.
fn write_over(file: &mut File, path: &Path, body: WriteBody<'_>) -> io::Result<SavedFile> {
    let before = file.metadata()?;
    let saved = match write_whole(file, path, body) {
        // Some file systems write elsewhere and free the old place later: they get that room back first.
        Err(error)
            if error.kind() == io::ErrorKind::StorageFull
                && room(&before) >= PREFIX as u64 + body(&mut io::sink())?.length =>
        {
            file.set_len(0)?;
            write_whole(file, path, body)?
        }
        written => written?,
    };
    let length = saved.size_bytes();
    if before.len() > length {
        // Whatever is behind the end goes as well; it is taken back before others have it.
        file.set_len(length)?;
        reserve_disk_space(file, length);
    }
    Ok(saved)
}

/// Writes the body, and then the prefix, whose checksum begins with the body's length.
fn write_whole(mut file: &File, path: &Path, body: WriteBody<'_>) -> io::Result<SavedFile> {
    file.seek(SeekFrom::Start(PREFIX as u64))?;
    let mut out = BufWriter::with_capacity(BUFFER, file);
    let layout = body(&mut out)?;
    out.flush()?;
    let prefix = BodyReader::finish(BodyReader::open(file, &layout)?)?;
    file.rewind()?;
    file.write_all(&prefix)?;
    Ok(SavedFile { path: path.to_owned(), prefix, layout })
}

/// The prefix without its checksum.
fn fields(logic_version: u32, length: u64) -> Vec<u8> {
    let version = OLDEST - 1 + logic_version;
    [&MAGIC[..], &version.to_le_bytes()[..], &length.to_le_bytes()[..]].concat()
}

fn check_length(length: u64) -> Result<(), LkgError> {
    if length > MAX_BODY {
        return Err(LkgError::Encode { why: format!("it has more than {MAX_FILE} bytes") });
    }
    Ok(())
}

/// Puts a file in the place of another, which takes that of the first.
fn put_in_place(beside: &Path, path: &Path) -> io::Result<()> {
    match renameat_with(CWD, beside, CWD, path, RenameFlags::EXCHANGE) {
        Ok(()) => Ok(()),
        // There is no other yet, or the file system cannot exchange.
        Err(_) => fs::rename(beside, path),
    }
}

/// Reserves disk space for a file that is somewhat longer than `length`. Returns `true` on success.
fn reserve_disk_space(file: &File, length: u64) -> bool {
    let wanted = length + GROWTH.max(length / 4);
    let taken = file.metadata().and_then(|before| match room(&before) {
        room if room >= wanted => Ok(()),
        _ => Ok(fallocate(file, FallocateFlags::KEEP_SIZE, 0, wanted)?),
    });
    if let Err(error) = &taken {
        tracing::debug!(%error, "cannot reserve disk space for the last-known-good file to grow");
    }
    taken.is_ok()
}

/// The bytes of disk that a file has.
fn room(file: &fs::Metadata) -> u64 {
    file.blocks() * 512
}

/// Returns `true` if a view has data for integrations, which needs logic version 18.
pub(super) fn has_serving(answers: &Answers) -> bool {
    answers.external.values().chain(answers.names.values()).any(|name| name.serving.is_some())
}

fn encode(cluster: &str, answers: &Answers) -> Result<Vec<u8>, LkgError> {
    let (content, version) = ((cluster, answers), answers.logic_version.max(1));
    // Both give the same bytes, but the first pass of `encode` is in vain if a name has new parts.
    let Encoded { bytes: body, version, .. } = match has_serving(answers) {
        true => stored::encode_whole(&content, version),
        false => stored::encode(&content, version),
    };
    let length = body.len() as u64;
    check_length(length)?;
    let mut bytes = fields(version, length);
    let digest = digest(&bytes[MAGIC.len()..], &body);
    bytes.extend_from_slice(&digest);
    bytes.extend_from_slice(&body);
    Ok(bytes)
}

pub(super) fn digest(fields: &[u8], body: &[u8]) -> [u8; 32] {
    let mut hash = Context::new(&SHA256);
    hash.update(fields);
    hash.update(body);
    hash.finish().as_ref().try_into().expect("a SHA-256 has 32 bytes")
}

/// The cluster and the view that a file holds.
fn decode(path: &Path, bytes: &[u8]) -> Result<(String, Answers), LkgError> {
    let path = || path.to_owned();
    let found = bytes.len() as u64;
    let cut = |expected| LkgError::Truncated { path: path(), found, expected };
    if bytes.get(..MAGIC.len()) != Some(&MAGIC) {
        let short = MAGIC.starts_with(bytes);
        return Err(if short { cut(PREFIX as u64) } else { LkgError::Foreign { path: path() } });
    }
    let version = bytes.get(8..12).and_then(|field| field.first_chunk()).copied();
    let version = version.map(u32::from_le_bytes).ok_or_else(|| cut(PREFIX as u64))?;
    if !(OLDEST..=NEWEST).contains(&version) {
        return Err(LkgError::Version { path: path(), found: version });
    }
    let (prefix, body) = bytes.split_at_checked(PREFIX).ok_or_else(|| cut(PREFIX as u64))?;
    let length: [u8; 8] = *prefix[12..].first_chunk().expect("the prefix has 52 bytes");
    let expected = u64::from_le_bytes(length).saturating_add(PREFIX as u64);
    if found < expected {
        return Err(cut(expected));
    }
    let damaged = |why| LkgError::Damaged { path: path(), why };
    if found > expected {
        return Err(damaged("it is longer than its header declares"));
    }
    if digest(&prefix[8..20], body) != prefix[20..] {
        return Err(damaged("its checksum does not match"));
    }
    let content = stored::decode(body, version + 1 - OLDEST);
    content.ok_or_else(|| damaged("its content cannot be decoded, although its checksum matches"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_failover::answers::{NameAnswers, NameTerms};
    use holdfast_types::{DnsName, Epoch};

    use super::*;

    fn written() -> Vec<u8> {
        let name = DnsName::new("shop.example.test").expect("valid");
        let here = NameAnswers::new(
            NameTerms { epoch: Epoch(2), refused: true, ..NameTerms::default() },
            vec![].into(),
        );
        let names = [(name, Arc::new(here))].into();
        encode("prod", &Answers { generation: 1, index: 7, names, ..Answers::default() })
            .expect("encodes")
    }

    fn error_of(bytes: &[u8]) -> LkgError {
        decode(Path::new("lkg"), bytes).expect_err("damaged")
    }

    fn view(logic_version: u32, names: &[(&str, u64)]) -> Answers {
        let entry = |&(name, epoch): &(&str, u64)| {
            let terms = NameTerms { epoch: Epoch(epoch), ..NameTerms::default() };
            let here = NameAnswers::new(terms, vec![].into());
            (DnsName::new(name).expect("valid"), Arc::new(here))
        };
        Answers { logic_version, names: names.iter().map(entry).collect(), ..Answers::default() }
    }

    #[test]
    fn a_file_made_from_changes_equals_the_view_encoded_at_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("answers.lkg");
        let newest = stored::LOGIC_VERSION;
        let plain = view(newest, &[("b.test", 1), ("d.test", 1)]);
        // A label with any bytes and an external name each need a later version.
        let binary = DnsName::new(r"\255.test").expect("valid");
        let mut with_binary = plain.clone();
        with_binary.names.insert(binary, Arc::new(NameAnswers::of_zone(vec![].into())));
        let views = [
            view(0, &[]),
            view(1, &[("b.test", 1), ("c.test", 1), ("d.test", 1)]),
            view(1, &[("a.test", 1), ("b.test", 1 << 40), ("d.test", 1), ("e.test", 2)]),
            plain.clone(),
            with_binary.clone(),
            Answers { index: 1 << 20, ..with_binary },
            plain.clone(),
            Answers { external: plain.names.clone(), ..plain.clone() },
            plain,
            view(newest, &[]),
        ];
        let (mut previous, mut versions) = (None, std::collections::BTreeSet::new());
        for (step, answers) in views.iter().enumerate() {
            let saved = save_after(previous.as_ref(), &path, "prod", answers).expect("saved");
            let expected = encode("prod", answers).expect("encodes");
            assert_eq!(fs::read(&path).expect("written"), expected, "step {step}");
            saved.read_names(&path, |_| Ok(())).expect("the next file can copy from it");
            versions.insert(saved.layout.versions.of_body);
            previous = Some(saved);
        }
        assert_eq!(versions.len(), 3, "{versions:?}");
    }

    #[test]
    fn damage_is_not_copied_into_the_next_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("answers.lkg");
        let answers = view(1, &[("a.test", 1), ("b.test", 2)]);
        let whole = encode("prod", &answers).expect("encodes");
        let mut flipped = whole.clone();
        flipped[whole.len() - 3] ^= 1;
        let mut saved = save_after(None, &path, "prod", &answers).expect("saved");
        for damaged in [&flipped[..], &whole[..whole.len() - 3], &whole[..0]] {
            fs::write(&path, damaged).expect("written");
            saved = save_after(Some(&saved), &path, "prod", &answers).expect("saved");
            assert_eq!(fs::read(&path).expect("written"), whole);
        }
        fs::remove_file(&path).expect("removed");
        save_after(Some(&saved), &path, "prod", &answers).expect("saved");
        assert_eq!(fs::read(&path).expect("written"), whole);
    }

    #[test]
    fn damage_during_the_copy_is_found() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("answers.lkg");
        let names: Vec<String> = (0..BUFFER / 50).map(|at| format!("{at:060}.test")).collect();
        let names: Vec<(&str, u64)> = names.iter().map(|name| (name.as_str(), 1)).collect();
        let saved = save_after(None, &path, "prod", &view(1, &names)).expect("saved");
        let mut flipped = fs::read(&path).expect("written");
        *flipped.last_mut().expect("not empty") ^= 1;
        let error = saved.read_names(&path, |_| fs::write(&path, &flipped)).expect_err("damaged");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn every_flipped_bit_is_found() {
        let bytes = written();
        for place in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[place] ^= 1 << bit;
                let error = error_of(&damaged);
                let proper = match place {
                    0..8 => matches!(error, LkgError::Foreign { .. }),
                    // Another version that is known reads the rest otherwise.
                    8..12 => {
                        matches!(error, LkgError::Version { .. } | LkgError::Damaged { .. })
                    }
                    12..20 => {
                        matches!(error, LkgError::Truncated { .. } | LkgError::Damaged { .. })
                    }
                    _ => matches!(error, LkgError::Damaged { .. }),
                };
                assert!(proper, "byte {place}: {error:?}");
            }
        }
    }

    #[test]
    fn the_advice_fits_the_error_of_the_system() {
        let told = |code: i32| {
            let source = io::Error::from_raw_os_error(code);
            LkgError::Io { action: "create", path: PathBuf::from("a"), source }.to_string()
        };
        assert!(told(libc::EMFILE).ends_with("a: raise the limit of open files"));
        assert!(told(libc::ENOSPC).ends_with("a: check the disk and the directory's permissions"));
    }

    /// `/dev/null` takes every write and cannot make it durable.
    #[test]
    fn what_is_not_durable_takes_the_place_of_nothing() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("answers.lkg");
        fs::write(&path, written()).expect("written");
        std::os::unix::fs::symlink("/dev/null", beside(&path)).expect("a link");
        let error = save(&path, "prod", &Answers::default()).expect_err("it is not on the disk");
        assert!(matches!(error, LkgError::Io { action: "make durable", .. }), "{error:?}");
        assert_eq!(fs::read(&path).expect("it is there"), written());
    }

    #[test]
    fn every_cut_is_found_and_so_is_a_tail() {
        let bytes = written();
        for length in 0..bytes.len() {
            let error = error_of(&bytes[..length]);
            let cut = matches!(error, LkgError::Truncated { found, .. } if found == length as u64);
            assert!(cut, "{length} bytes: {error:?}");
        }
        let longer = [bytes.as_slice(), b"!"].concat();
        assert!(matches!(error_of(&longer), LkgError::Damaged { .. }));
    }
}
