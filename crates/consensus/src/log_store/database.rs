//! The database of the log in redb: its tables, and what damage to its file looks like.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bytes::Bytes;
use redb::{
    Database, Durability, ReadableDatabase as _, ReadableTable as _, Table, TableDefinition,
    WriteTransaction,
};

use super::file::LogFile;
use super::io::{Stored, Write};
use super::rescue::Named;
use crate::codec;
use crate::files::{put_in_place, remove_file};

pub(super) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";
/// The last run of the journal whose writes the database has.
const RUN: &str = "run";

/// The page cache of one group's database, in bytes. It is small, because recent entries are
/// read from memory, and the system caches the file too.
const CACHE_BYTES: usize = 1 << 20;

/// The error for a damaged log file. Other agents can replace a damaged entry, but not the file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unreadable(String);

impl Unreadable {
    /// Tells whether an error means a damaged file, and not a missing or locked one or a full disk.
    pub(crate) fn is(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<Self>())
    }

    pub(super) fn error(why: impl Into<String>) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, Self(why.into()))
    }
}

/// Converts an error of redb into an error of the system, or into [`Unreadable`].
pub(super) fn io_error(error: redb::Error) -> io::Error {
    match error {
        redb::Error::Io(error)
            if !matches!(
                error.kind(),
                io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
            ) =>
        {
            error
        }
        redb::Error::DatabaseAlreadyOpen
        | redb::Error::UpgradeRequired(_)
        | redb::Error::Unsupported => io::Error::other(error),
        error => Unreadable::error(error.to_string()),
    }
}

/// Runs redb, and converts a panic over a damaged page into an error.
pub(super) fn guarded<T>(run: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let ran = catch_unwind(AssertUnwindSafe(run));
    ran.unwrap_or_else(|_| Err(Unreadable::error("the storage engine panicked while reading it")))
}

/// Opens the log's file, or creates it. An empty file counts as damaged.
///
/// A new file is prepared under another name, so that a crash never leaves an incomplete one.
pub(super) fn open_or_create(path: &Path) -> io::Result<Named> {
    let io_error = |error: redb::DatabaseError| io_error(error.into());
    if !path.exists() {
        let new = path.with_extension("new");
        remove_file(&new)?;
        let database =
            LogFile::open(&new).and_then(|file| Database::builder().create_with_backend(file));
        let database = database.map_err(io_error)?;
        load(&database).map_err(self::io_error)?;
        drop(database);
        put_in_place(&new, path)?;
    }
    Named::open(path)
}

pub(super) fn open(path: &Path) -> io::Result<Database> {
    if std::fs::metadata(path)?.len() == 0 {
        return Err(Unreadable::error("its file is empty"));
    }
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    let opened = LogFile::open(path).and_then(|file| builder.create_with_backend(file));
    opened.map_err(|error| io_error(error.into()))
}

/// Stores the writes in one transaction, and with it the run of the journal that has them.
///
/// Entries that the same transaction purges are not written.
pub(super) fn commit<'a>(
    database: &Database,
    writes: impl Iterator<Item = &'a Write>,
    run: Option<u64>,
) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    {
        let mut log = transaction.open_table(LOG)?;
        let mut appended = BTreeMap::<u64, &Bytes>::new();
        for write in writes {
            match write {
                Write::Vote(bytes) => note(&transaction, VOTE, bytes)?,
                Write::Committed(bytes) => note(&transaction, COMMITTED, bytes)?,
                Write::Append(entries) => {
                    appended.extend(entries.iter().map(|(index, bytes)| (*index, bytes)));
                }
                Write::Truncate { from } => {
                    appended.retain(|index, _| index < from);
                    log.retain_in(*from.., |_, _| false)?;
                }
                Write::Purge { upto, mark } => {
                    appended.retain(|index, _| index > upto);
                    log.retain_in(..=*upto, |_, _| false)?;
                    note(&transaction, PURGED, mark)?;
                }
            }
        }
        insert_entries(&mut log, appended)?;
    }
    if let Some(run) = run {
        note(&transaction, RUN, &run.to_le_bytes())?;
    }
    transaction.commit()?;
    Ok(())
}

/// Inserts entries. Those behind the end of the log go through a cursor, which fills whole pages.
fn insert_entries(
    log: &mut Table<'_, u64, &'static [u8]>,
    mut entries: BTreeMap<u64, &Bytes>,
) -> Result<(), redb::Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let next = log.last()?.map_or(0, |(index, _)| index.value().saturating_add(1));
    let new = entries.split_off(&next);
    for (index, bytes) in entries {
        log.insert(index, codec::seal(bytes).as_slice())?;
    }
    let mut cursor = log.upper_bound_mut(Bound::<u64>::Unbounded)?;
    for (index, bytes) in new {
        cursor.insert_before(index, codec::seal(bytes).as_slice())?;
    }
    cursor.close()?;
    Ok(())
}

/// Returns the last run of the journal whose writes the database has.
pub(super) fn last_run(database: &Database) -> Result<u64, redb::Error> {
    let meta = database.begin_read()?.open_table(META)?;
    let run = meta.get(RUN)?.and_then(|guard| guard.value().try_into().ok());
    Ok(run.map_or(0, u64::from_le_bytes))
}

/// The table is opened only where it is written to: a commit pays for every table that was open.
fn note(transaction: &WriteTransaction, key: &str, value: &[u8]) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(key, value)?;
    Ok(())
}

/// Opening a table in a read transaction fails when nothing was ever written.
fn create_tables(database: &Database) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    drop((transaction.open_table(LOG)?, transaction.open_table(META)?));
    transaction.commit()?;
    Ok(())
}

pub(super) fn load(database: &Database) -> Result<Stored, redb::Error> {
    create_tables(database)?;
    let transaction = database.begin_read()?;
    let meta = transaction.open_table(META)?;
    let value = |key: &str| -> Result<Option<Vec<u8>>, redb::Error> {
        Ok(meta.get(key)?.map(|guard| guard.value().to_vec()))
    };
    let log = transaction.open_table(LOG)?;
    let last = log.last()?;
    let last = last.map(|(index, guard)| (index.value(), Bytes::copy_from_slice(guard.value())));
    Ok(Stored { vote: value(VOTE)?, committed: value(COMMITTED)?, purged: value(PURGED)?, last })
}

pub(super) fn read(
    database: &Database,
    from: u64,
    to: u64,
    max_bytes: usize,
) -> Result<Vec<(u64, Bytes)>, redb::Error> {
    let transaction = database.begin_read()?;
    let log = transaction.open_table(LOG)?;
    let mut entries = Vec::new();
    let mut bytes = 0;
    for item in log.range(from..to)? {
        let (index, value) = item?;
        bytes += value.value().len();
        if !entries.is_empty() && bytes > max_bytes {
            break;
        }
        entries.push((index.value(), Bytes::copy_from_slice(value.value())));
    }
    Ok(entries)
}
